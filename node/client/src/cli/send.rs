//! `time-cli send` and `refund`.

use super::draft_file::read_draft;
use super::node_args::NodeArgs;
use super::output::Output;
use super::paying::{FeeArgs, INPUTS_THAT_FIT, Printer, amount, free_text};
use super::source::WalletSource;
use crate::exit::Exit;
use crate::keys::{BuildError, Draft, SelectionError, format_time, read_address};
use crate::text::clean_text;
use crate::{Error, Order, Wallet};
use clap::Args;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::TransactionBody;

/// Arguments of `send`.
#[derive(Clone, Debug, Args)]
pub struct SendArgs {
    /// The address to pay.
    address: String,
    /// Decimal TIME (1.5), whole units with a u (150000000u), or `all`.
    #[arg(allow_negative_numbers = true)]
    amount: String,
    /// A short public note, at most 80 bytes (256 from rule set 2 on).
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    memo: String,
    #[command(flatten)]
    fee: FeeArgs,
}

impl SendArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        // Mistakes on the command line are reported before the passphrase is asked for.
        let address = read_address(&self.address)?;
        let is_all = clean_text(&self.amount).eq_ignore_ascii_case("all");
        let order = if is_all { Order::everything(address.0) } else { Order::new(address.0, amount(&self.amount)?) };
        let order = order.with_memo(self.memo.as_str());
        let wallet = self.fee.open(source, node, output).await?;
        wallet.chain().owner(address)?;
        let printer = &mut Printer::new(output);
        let mut paid = self.fee.pay(&wallet, order.clone(), printer).await?;
        // With an id, the wallet has merged its coins into one payment.
        while is_all && self.fee.id.is_none() && paid.is_some_and(|paid| paid.body.inputs.len() >= INPUTS_THAT_FIT) {
            paid = match self.fee.pay(&wallet, order.clone(), printer).await {
                Err(Error::Build(BuildError::Coins(_))) => break,
                paid => paid?,
            };
        }
        // The payment is made, so nothing may fail now.
        if is_all && let Ok(Some(rest)) = self.remainder(&wallet).await {
            output.warn(&format!("the wallet keeps {rest}"));
        }
        Ok(Exit::Ok)
    }

    /// Names the money that `send all` has not taken.
    async fn remainder(&self, wallet: &Wallet) -> Result<Option<String>, Error> {
        let draft = self.fee.unsigned.as_deref().map(read_draft).transpose()?;
        let bodies = || draft.iter().flat_map(Draft::transactions).map(|transaction| &transaction.body);
        let spent = Amount::checked_sum(bodies().filter_map(TransactionBody::input_sum)).unwrap_or_default();
        // Each further output returns to the wallet, for the next transaction to spend.
        let links = bodies().flat_map(|body| body.outputs.iter().skip(1)).map(|output| output.amount);
        let drafted = spent.checked_sub(Amount::checked_sum(links).unwrap_or_default()).unwrap_or_default();
        let balance = wallet.known_balance().await?;
        let parts = [
            (balance.spendable.saturating_sub(drafted.units()), "spendable"),
            (balance.pending, "pending"),
            (balance.rewards, "of rewards"),
            (balance.bonded, "bonded"),
            (balance.unbonding, "unbonding"),
        ];
        let left = parts.into_iter().filter(|(units, _)| *units > 0);
        let texts: Vec<String> =
            left.map(|(units, kind)| format!("{} TIME {kind}", format_time(Amount(units)))).collect();
        Ok((!texts.is_empty()).then(|| texts.join(", ")))
    }
}

/// Arguments of `refund`.
#[derive(Clone, Debug, Args)]
pub struct RefundArgs {
    /// The payment that this wallet received.
    txid: Txid,
    /// The part to pay back [default: all of it, unless the transaction paid the wallet several times].
    #[arg(value_parser = amount)]
    amount: Option<Amount>,
    /// Pay back what earlier refunds have left.
    #[arg(long, conflicts_with_all = ["amount", "again"])]
    rest: bool,
    #[command(flatten)]
    fee: FeeArgs,
}

impl RefundArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let wallet = self.fee.open(source, node, output).await?;
        let mut order = wallet.refund(self.txid, self.amount).await?;
        order.rest = self.rest;
        let (payer, amount) = order.payee();
        let part = if self.rest { "the rest".to_owned() } else { format!("{} TIME", format_time(amount)) };
        output.detail(&format!("refund of {part} to {}", wallet.chain().address(&payer)));
        let mut printer = Printer::new(output);
        (printer.is_refund, printer.is_rest) = (true, self.rest);
        let result = self.fee.pay(&wallet, order, &mut printer).await;
        let owed = printer.earlier.and_then(|earlier| earlier.paying).unwrap_or(amount).units();
        match result {
            Err(Error::AlreadyPaid(txid)) => {
                Err(match printer.earlier.filter(|earlier| earlier.rest() > Amount::ZERO) {
                    Some(earlier) => {
                        let rest = format_time(earlier.rest());
                        output.note(&format!("a further refund of up to {rest} TIME needs its own --id"));
                        Error::PartlyPaid { txid, paid: earlier.paid, rest: earlier.rest() }
                    }
                    None => Error::AlreadyPaid(txid),
                })
            }
            Err(Error::Build(BuildError::Coins(error @ SelectionError::Insufficient { needed, available }))) => {
                let possible =
                    format_time(Amount(available.units().saturating_sub(needed.units().saturating_sub(owed))));
                Err(Error::input(format!(
                    "{error}; add money, or write an amount of at most {possible} after the txid"
                )))
            }
            paid => paid.map(|_| Exit::Ok),
        }
    }
}
