//! `time-cli send`, `send-many` and `refund`, and the options of all commands that pay.

use super::NodeArgs;
use super::output::{GOOD, Output, styled, table};
use super::source::WalletSource;
use super::terminal::confirm;
use crate::exit::Exit;
use crate::text::{clean_text, decode, read_bytes};
use crate::wallet::{AmountError, BuildError, SelectionError, format_time, parse_amount, parse_payees, read_address};
use crate::{Error, Order, Paid, Wallet};
use clap::Args;
use serde_json::json;
use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Number of inputs that always fit one transaction. A sweep with fewer has taken every coin.
const INPUTS_THAT_FIT: usize = 100;

/// Options of all commands that pay.
#[derive(Clone, Debug, Args)]
pub struct FeeArgs {
    /// Fee in units per byte. A payment counts as at least 1,000 bytes, plus 10,000 for each output
    /// beyond the number of inputs [default: the network's minimum].
    #[arg(long, value_name = "UNITS")]
    pub fee_rate: Option<u64>,
    /// Highest fee to sign [default: ten times the fee at 1 unit per byte, and at least 0.1 TIME].
    #[arg(long, value_name = "AMOUNT", value_parser = amount)]
    pub max_fee: Option<Amount>,
    /// Seconds to wait for finality; 0 does not wait.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(0..=600))]
    pub wait: u64,
    /// Pay even though the same request or refund was paid before.
    #[arg(long)]
    again: bool,
    /// Give up this unfinished payment and use other coins. If a node kept it, you may pay twice.
    #[arg(long, value_name = "TXID")]
    forget: Option<Txid>,
}

/// Parses an amount on the command line.
pub fn amount(text: &str) -> Result<Amount, AmountError> {
    parse_amount(clean_text(text))
}

impl FeeArgs {
    fn apply(&self, order: Order) -> Order {
        Order {
            fee_rate: self.fee_rate,
            max_fee: self.max_fee,
            wait: Duration::from_secs(self.wait),
            again: self.again,
            ..order
        }
    }

    /// Pays an order and prints the result.
    pub async fn pay(&self, wallet: &Wallet, order: Order, output: Output) -> Result<Paid, Error> {
        if let Some(txid) = self.forget {
            wallet.forget(txid).await?;
        }
        let mut sent = None;
        let paid =
            wallet.pay_with(&self.apply(order), |transaction| sent = Some(announce(transaction, output))).await?;
        report(&paid, sent, output);
        Ok(paid)
    }
}

/// Prints the txid, which the user needs whatever happens next. Returns the time of sending.
pub fn announce(transaction: &Transaction, output: Output) -> Instant {
    let (txid, body, bytes) = (transaction.txid(), &transaction.body, transaction.encoded_len());
    output.detail(&format!("{} input(s), {bytes} bytes, fee {}", body.inputs.len(), body.fee().unwrap_or_default()));
    output.announce(&json!({"sending": txid}), &format!("sending {txid}"));
    Instant::now()
}

/// Prints a payment. `sent` is `None` if an earlier command sent it.
pub fn report(paid: &Paid, sent: Option<Instant>, output: Output) {
    let (txid, fee) = (paid.txid, paid.body.fee().unwrap_or_default());
    let waited_ms = sent.map_or(0, |sent| sent.elapsed().as_millis());
    let status = paid.proven.map_or("sent", |proven| if proven.height.is_some() { "committed" } else { "final" });
    let value = json!({
        "txid": txid, "fee": fee, "status": status, "earlier": sent.is_none(),
        "final_in_ms": paid.proven.map(|_| waited_ms), "finality_ms": paid.finality_ms,
    });
    let fee = format_time(fee);
    let text = match (paid.proven, sent) {
        (None, _) => format!("sent, fee {fee} TIME; `time-cli receipt {txid}` succeeds once it is final"),
        (_, None) => {
            format!("{}, fee {fee} TIME; an earlier try paid this, so nothing new was sent", styled(GOOD, "final"))
        }
        _ => format!("{}, fee {fee} TIME", styled(GOOD, &format!("final in {waited_ms} ms"))),
    };
    output.payment(&value, &format!("{txid}\n{text}"));
}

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

/// Accepts text that begins with a hyphen, but not the next option in place of a forgotten value.
pub fn free_text(text: &str) -> Result<String, &'static str> {
    let is_separate = || std::env::args_os().any(|word| word == text);
    if text.starts_with("--") && !text.contains(' ') && is_separate() {
        return Err("this looks like an option; if it is the text, join it with =");
    }
    Ok(text.to_owned())
}

impl SendArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        // Mistakes on the command line are reported before the passphrase is asked for.
        let address = read_address(&self.address)?;
        let is_all = clean_text(&self.amount).eq_ignore_ascii_case("all");
        let order = if is_all { Order::everything(address.0) } else { Order::new(address.0, amount(&self.amount)?) };
        let order = order.with_memo(self.memo.as_str());
        let wallet = source.open(node, output).await?;
        wallet.chain().owner(address)?;
        let mut paid = self.fee.pay(&wallet, order.clone(), output).await?;
        while is_all && paid.body.inputs.len() >= INPUTS_THAT_FIT {
            paid = match self.fee.pay(&wallet, order.clone(), output).await {
                Err(Error::Build(BuildError::Coins(_))) => break,
                paid => paid?,
            };
        }
        Ok(Exit::Ok)
    }
}

/// Arguments of `send-many`.
#[derive(Clone, Debug, Args)]
pub struct SendManyArgs {
    /// CSV file with an address and an amount in TIME in each row; at most 255 payees.
    file: PathBuf,
    /// A short public note for all payees, at most 80 bytes (256 from rule set 2 on).
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    memo: String,
    /// Pay without asking for confirmation.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    fee: FeeArgs,
}

impl SendManyArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let bytes = File::open(&self.file).and_then(read_bytes).map_err(Error::io("read", &self.file))?;
        // Excel saves CSV in a legacy encoding. Addresses and amounts are ASCII in all of them.
        let text = decode(&bytes).unwrap_or_else(|_| bytes.iter().copied().map(char::from).collect::<String>().into());
        let wallet = source.open(node, output).await?;
        let chain = wallet.chain();
        let payees = parse_payees(&text, chain.network().kind)
            .map_err(|error| Error::input(format!("{}, {error}", self.file.display())))?;
        let total = Amount::checked_sum(payees.iter().map(|(_, amount)| *amount)).ok_or(AmountError::TooLarge)?;
        let order = self.fee.apply(Order::many(payees.clone()).with_memo(self.memo.as_str()));
        // A retry needs no money of its own, so a lack of it is reported only when paying.
        let fee = wallet.estimate_fee(&order).await.ok();
        let rows = payees.iter().map(|(to, amount)| {
            let is_repeated = payees.iter().filter(|(other, _)| other == to).count() > 1;
            vec![
                chain.address(to),
                format_time(*amount),
                if is_repeated { "listed more than once" } else { "" }.to_owned(),
            ]
        });
        let listed: Vec<_> =
            payees.iter().map(|(to, amount)| json!({"address": chain.address(to), "amount": amount})).collect();
        let cost = fee.map(|fee| format!(", fee {} TIME", format_time(fee))).unwrap_or_default();
        let summary = format!(
            "{}\n{} payee(s), total {} TIME{cost}",
            table(&["PAYEE", "TIME", ""], rows),
            payees.len(),
            format_time(total)
        );
        output.announce(&json!({"payees": listed, "total": total, "fee": fee}), &summary);
        if !self.yes && !confirm("Pay?") {
            return Err(Error::input("nothing was signed; confirm the summary at a terminal, or add --yes"));
        }
        self.fee.pay(&wallet, order, output).await.map(|_| Exit::Ok)
    }
}

/// Arguments of `refund`.
#[derive(Clone, Debug, Args)]
pub struct RefundArgs {
    /// The payment that this wallet received.
    txid: Txid,
    /// The part to pay back [default: all of it].
    #[arg(value_parser = amount)]
    amount: Option<Amount>,
    #[command(flatten)]
    fee: FeeArgs,
}

impl RefundArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let wallet = source.open(node, output).await?;
        let order = wallet.refund(self.txid, self.amount).await?;
        for back in &order.outputs {
            output.detail(&format!(
                "refund of {} TIME to {}",
                format_time(back.amount),
                wallet.chain().address(back.lock.owner())
            ));
        }
        let owed = order.outputs.first().map_or(0, |back| back.amount.units());
        match self.fee.pay(&wallet, order, output).await {
            Err(Error::Build(BuildError::Coins(error @ SelectionError::Insufficient { needed, available }))) => {
                let possible = format_time(Amount(available.units().saturating_sub(needed.units() - owed)));
                Err(Error::input(format!(
                    "{error}; add money, or write an amount of at most {possible} after the txid"
                )))
            }
            paid => paid.map(|_| Exit::Ok),
        }
    }
}
