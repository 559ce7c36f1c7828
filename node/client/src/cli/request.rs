//! `time-cli request` and `time-cli pay`.

use super::NodeArgs;
use super::money::{FeeArgs, Session};
use super::receipt::qr_code;
use super::source::WalletSource;
use crate::Error;
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::wallet::{PaymentRequest, format_time, parse_amount};
use clap::Args;
use serde_json::json;
use timecoin_protocol::address::{address_text, parse_any_address};
use timecoin_protocol::amount::Amount;

/// Arguments of `request`.
#[derive(Clone, Debug, Args)]
pub struct RequestArgs {
    /// The address that is to be paid.
    address: String,
    /// Amount to be paid; without it the payer chooses.
    #[arg(long, value_parser = parse_amount)]
    amount: Option<Amount>,
    /// Text by which you recognize the payment, such as an order number. It becomes the memo, which everybody can read.
    #[arg(long, default_value = "", hide_default_value = true)]
    reference: String,
    /// Text that the payer is shown, such as the name of a shop.
    #[arg(long, default_value = "", hide_default_value = true)]
    label: String,
    /// Show a QR code as well.
    #[arg(long)]
    qr: bool,
}

impl RequestArgs {
    pub fn run(self, output: Output) -> Result<Exit, Error> {
        let (to, network) = parse_any_address(&self.address)?;
        let Self { amount, reference, label, .. } = self;
        let uri = PaymentRequest { to, network, amount, reference, label }.uri()?;
        let code = if self.qr { Some(qr_code(&uri)?) } else { None };
        output.result(&json!({"uri": uri}), || code.map_or_else(|| uri.clone(), |code| format!("{code}\n{uri}")));
        Ok(Exit::Ok)
    }
}

/// Arguments of `pay`.
#[derive(Clone, Debug, Args)]
pub struct PayArgs {
    /// The payment request: `timecoin:…`, in quotation marks.
    request: PaymentRequest,
    /// Amount, if the request names none.
    #[arg(value_parser = parse_amount)]
    amount: Option<Amount>,
    #[command(flatten)]
    fee: FeeArgs,
}

impl PayArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let PaymentRequest { to, network, reference, label, .. } = &self.request;
        let amount = match (self.request.amount, self.amount) {
            (Some(amount), None) | (None, Some(amount)) => amount,
            (None, None) => return Err(Error::input("the request names no amount; write one after it")),
            (Some(_), Some(_)) => return Err(Error::input("the request names the amount; leave yours away")),
        };
        let session = Session::open(node, source, &self.fee, output).await?;
        let address = address_text(to, *network);
        let payee = if label.is_empty() { address.clone() } else { format!("{label:?}, {address}") };
        output.detail(&format!("paying {} TIME to {payee}", format_time(amount)));
        session.pay(&address, amount, reference, output).await
    }
}
