//! `time-cli request`, `pay` and `status`.

use super::id_status::{self, UNPAID};
use super::list_file::ListArgs;
use super::node_args::NodeArgs;
use super::output::{Output, checked};
use super::paying::{FeeArgs, Printer, amount, free_text, id};
use super::receipt::qr_code;
use super::source::WalletSource;
use crate::exit::Exit;
use crate::keys::{PaymentRequest, format_time, read_address};
use crate::{Chain, Error, Invoice, InvoiceState, Order};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;
use timecoin_protocol::amount::Amount;

/// Longest wait for a node's time, after which this machine's clock is used. A TLS connection and two
/// calls take up to five round trips, which may last 1.5 s each.
const DATING_WAIT: Duration = Duration::from_secs(10);

/// Connects to the node. The cutoffs of requests are kept, so that later commands count the same payments.
async fn connect(node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Chain, Error> {
    let mut chain = source.chain(node, output).await?;
    chain.cutoffs.directory = source.shared_state().map(|state| state.join("requests"));
    Ok(chain)
}

/// Dates a request by the chain if a node answers, and otherwise by this machine's clock.
async fn dated(
    request: PaymentRequest,
    lifetime: Duration,
    node: &NodeArgs,
    source: &WalletSource,
    output: Output,
) -> Invoice {
    let by_chain = async { Invoice::issued_on(&connect(node, source, output).await?, request.clone(), lifetime).await };
    if let Ok(Ok(invoice)) = tokio::time::timeout(DATING_WAIT, by_chain).await {
        return invoice;
    }
    output.detail("no node has given the time, so this machine's clock dates the request");
    Invoice::new(request, Some(lifetime))
}

/// Returns whether a request has expired. A node is asked only if this machine's clock says so.
async fn has_expired(invoice: &Invoice, node: &NodeArgs, output: Output) -> bool {
    if !invoice.is_expired() {
        return false;
    }
    let Ok(client) = node.client(output) else { return true };
    let _ = tokio::time::timeout(DATING_WAIT, client.view()).await;
    client.network_time_ms() > invoice.deadline_ms()
}

/// Arguments of `request`.
#[derive(Clone, Debug, Args)]
pub struct RequestArgs {
    /// The recipient's address.
    address: String,
    /// Amount to be paid; without it the payer chooses.
    #[arg(long, value_parser = amount)]
    amount: Option<Amount>,
    /// Text that identifies the payment, such as an order number. It becomes the public memo.
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    reference: String,
    /// Text shown to the payer, such as the name of a shop.
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    label: String,
    /// Lifetime of the request, such as 15m, 2h or 7d. The node gives the date, if one answers.
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    expires: Option<Duration>,
    /// Show a QR code as well.
    #[arg(long)]
    qr: bool,
}

impl RequestArgs {
    pub async fn run(self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let (to, network) = read_address(&self.address)?;
        let Self { amount, reference, label, .. } = self;
        let request = PaymentRequest { to, network, amount, reference, label };
        request.uri()?;
        let invoice = match self.expires {
            Some(lifetime) if !request.reference.is_empty() => dated(request, lifetime, node, source, output).await,
            lifetime => Invoice::new(request, lifetime),
        };
        let uri = invoice.to_string();
        let code = if self.qr { Some(qr_code(&uri)?) } else { None };
        output.result(&json!({"uri": uri}), || code.map_or_else(|| uri.clone(), |code| format!("{code}\n{uri}")));
        Ok(Exit::Ok)
    }
}

/// Arguments of `pay`.
#[derive(Clone, Debug, Args)]
pub struct PayArgs {
    /// The payment request: `timecoin:…`, in quotation marks.
    request: Invoice,
    /// Amount, if the request names none.
    #[arg(value_parser = amount)]
    amount: Option<Amount>,
    /// Pay only what earlier payments of the request have left.
    #[arg(long, conflicts_with_all = ["amount", "again"])]
    rest: bool,
    #[command(flatten)]
    fee: FeeArgs,
}

impl PayArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let PaymentRequest { to, network, label, .. } = &self.request.request;
        // An id that was paid in time still has its result.
        if self.fee.id.is_none() && has_expired(&self.request, node, output).await {
            return Err(Error::input(
                "the payment request has expired; if you have not tried to pay it before, ask for a new one. `time-cli \
                 status` shows whether it was paid",
            ));
        }
        let mut order = Order::for_request(&self.request, self.amount)?;
        order.rest = self.rest;
        if order.memo.is_empty() {
            output.note(
                "this request has no reference; a shell cuts a link at its first & unless it is in quotation marks",
            );
        }
        let wallet = self.fee.open(source, node, output).await?;
        let address = wallet.chain().address(&wallet.chain().owner((*to, *network))?);
        let payee = if label.is_empty() { address.clone() } else { format!("{label:?}, {address}") };
        let part = if self.rest { "the rest of " } else { "" };
        output.detail(&format!("paying {part}{} TIME to {payee}", format_time(order.payee().1)));
        let mut printer = Printer::new(output);
        printer.is_rest = self.rest;
        self.fee.pay(&wallet, order, &mut printer).await.map(|_| Exit::Ok)
    }
}

/// Arguments of `status`.
#[derive(Clone, Debug, Args)]
pub struct StatusArgs {
    /// The payment request: `timecoin:…`, in quotation marks.
    #[arg(required_unless_present = "id")]
    request: Option<Invoice>,
    /// Show the state of this wallet's id instead. The exit code is 0 only if a receipt shows it as paid.
    #[arg(long, value_name = "TEXT", conflicts_with_all = ["request", "wait"], allow_hyphen_values = true, value_parser = id)]
    id: Option<String>,
    /// The rows of that id's list [default: those that the state directory has].
    #[arg(long, value_name = "FILE", requires = "id")]
    list: Option<PathBuf>,
    /// Seconds to wait for the full amount. It implies --exit-code.
    #[arg(long, value_name = "SECONDS")]
    wait: Option<u64>,
    /// Exit with 6 unless the request is paid or overpaid.
    #[arg(long)]
    exit_code: bool,
    #[command(flatten)]
    columns: ListArgs,
}

impl StatusArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<ExitCode, Error> {
        let Some(request) = &self.request else {
            let wallet = source.open(node, output).await?;
            let list = self.list.as_deref().map(|path| (path, &self.columns));
            return Box::pin(id_status::show(&wallet, self.id.as_deref().unwrap_or_default(), list, output)).await;
        };
        let wait = Duration::from_secs(self.wait.unwrap_or_default());
        let status = request.status(&connect(node, source, output).await?, wait).await?;
        output.result(&json!(status), || {
            let due = request.request.amount.map(|due| format!(" of {}", format_time(due))).unwrap_or_default();
            let state = json!(status.state);
            let line =
                format!("{}: {}{due} TIME received", state.as_str().unwrap_or_default(), format_time(status.received));
            status.txids.iter().fold(line, |text, txid| format!("{text}\n{txid}"))
        });
        for txid in &status.earlier {
            output.note(&format!(
                "{txid} has the reference too, but is older than the request and does not count. It is an earlier \
                 customer's, unless the clock that dated the request was fast"
            ));
        }
        let is_paid = matches!(status.state, InvoiceState::Paid | InvoiceState::Overpaid);
        let must_be_paid = self.exit_code || self.wait.is_some();
        Ok(if must_be_paid && !is_paid { UNPAID.into() } else { checked(Exit::Ok).into() })
    }
}
