//! The options and the output of all commands that pay.

use super::draft_file::{DRAFT_BYTES_MAX, DraftFile};
use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled};
use super::source::WalletSource;
use super::terminal::{confirm, is_interactive};
use crate::chain::sending::is_cancellation;
use crate::keys::{AmountError, BuildError, SelectionError, format_time, has_id_coin, parse_amount};
use crate::payments::order::Kind;
use crate::payments::payer::{PayFailure, refuse_id_of_other};
use crate::text::clean_text;
use crate::{Balance, Earlier, Error, Observer, Order, Paid, Wallet};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Number of inputs that always fit one transaction. A sweep with fewer has taken every coin.
pub(super) const INPUTS_THAT_FIT: usize = 100;

/// Options of all commands that pay.
#[derive(Clone, Debug, Args)]
pub struct FeeArgs {
    /// Your name for this payment, such as an invoice number. An id pays once, for ever, so the command
    /// can be repeated. From rule set 5 on, the network enforces that for all copies of the wallet.
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, value_parser = id)]
    pub id: Option<String>,
    /// Fee in units per byte. A payment counts as at least 1,000 bytes, plus 10,000 for each output
    /// beyond the number of inputs [default: the network's minimum].
    #[arg(long, value_name = "UNITS")]
    pub fee_rate: Option<u64>,
    /// Highest fee to sign [default: ten times the fee at 1 unit per byte, and at least 0.1 TIME].
    #[arg(long, value_name = "AMOUNT", value_parser = amount)]
    pub max_fee: Option<Amount>,
    /// Seconds to wait for the wallet's other payments and for finality; 0 waits only until a node accepts.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(0..=600))]
    pub wait: u64,
    /// Pay even though the same request, refund, list or row was paid before. Until `wallet publish`, also
    /// accept the wallet's payments that the state directory lacks. An --id that is known still pays only once.
    #[arg(long)]
    pub again: bool,
    /// Pay nothing, and record this payment, which the state directory lacks, as that of the --id. Repeat
    /// it for each transaction of a list. Only for ids that were paid without their coin.
    #[arg(long, value_name = "TXID", requires = "id", conflicts_with_all = ["again", "unsigned"], value_delimiter = ',')]
    pub paid_by: Vec<Txid>,
    /// Give up this unfinished payment and use other coins. If a node kept it, you may pay twice;
    /// `time-cli cancel` is safe.
    #[arg(long, value_name = "TXID")]
    forget: Option<Txid>,
    /// Write the payment into a file for `time-cli sign` and `time-cli submit`, instead of sending it.
    #[arg(long, value_name = "FILE")]
    pub unsigned: Option<PathBuf>,
}

/// Parses an amount on the command line.
pub fn amount(text: &str) -> Result<Amount, AmountError> {
    parse_amount(clean_text(text))
}

/// Accepts text that begins with a hyphen, but not the next option in place of a forgotten value.
pub fn free_text(text: &str) -> Result<String, &'static str> {
    let is_separate = || std::env::args_os().any(|word| word == text);
    if text.starts_with("--") && !text.contains(' ') && is_separate() {
        return Err("this looks like an option; if it is the text, join it with =");
    }
    Ok(text.to_owned())
}

/// Parses an id. A line end that a script left on it must not make it another one.
pub fn id(text: &str) -> Result<String, &'static str> {
    match clean_text(&free_text(text)?) {
        "" => Err("it is empty; is a variable not set?"),
        id => Ok(id.to_owned()),
    }
}

impl FeeArgs {
    /// Unlocks the wallet for a payment with these options.
    pub async fn open(&self, source: &WalletSource, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        source.open_for(self.id.as_deref(), &node.within(self.wait), output).await
    }

    pub fn apply(&self, order: Order) -> Order {
        Order {
            id: self.id.clone(),
            fee_rate: self.fee_rate,
            max_fee: self.max_fee,
            wait: Duration::from_secs(self.wait),
            again: self.again,
            ..order
        }
    }

    /// Pays an order and prints the result. Returns `None` if it wrote a draft instead.
    pub async fn pay(&self, wallet: &Wallet, order: Order, printer: &mut Printer) -> Result<Option<Paid>, Error> {
        let result = self.pay_or_draft(wallet, order, printer).await;
        // Programs may read all of standard error as one object, and have `balance`.
        if matches!(result, Err(Error::Build(BuildError::Coins(SelectionError::Insufficient { .. }))))
            && !printer.output.json
            && let Ok(balance) = wallet.known_balance().await
        {
            locked_money(&balance).iter().for_each(|text| printer.output.warn(text));
        }
        result
    }

    /// Gives up the payment of `--forget`, if there is one.
    pub async fn forget_first(&self, wallet: &Wallet) -> Result<(), Error> {
        if let Some(txid) = self.forget {
            wallet.forget(txid).await?;
        }
        Ok(())
    }

    async fn pay_or_draft(&self, wallet: &Wallet, order: Order, printer: &mut Printer) -> Result<Option<Paid>, Error> {
        let order = self.apply(order);
        let file = self.unsigned.as_deref().map(DraftFile::new).transpose()?;
        self.forget_first(wallet).await?;
        if let Some(id) = &self.id {
            let key = order.key();
            refuse_id_of_other(wallet, id, |other| other == key, &|text| printer.output.warn(text)).await?;
        }
        for txid in &self.paid_by {
            wallet.adopt(&order, *txid).await?;
        }
        if let Some(file) = file {
            let mut draft = wallet.draft(&order, printer).await.map_err(|error| for_unsigned(error, wallet, &order))?;
            let may_leave_coins = draft.transactions().iter().any(|one| one.body.inputs.len() >= INPUTS_THAT_FIT);
            // An id names one transaction, so its draft has failed unless that takes all.
            if order.kind == Kind::Everything && order.id.is_none() && may_leave_coins {
                draft = wallet.sweep(&order, draft, DRAFT_BYTES_MAX).await?;
                wallet.journal.flush().await;
            }
            return file.export(wallet, &draft, printer.output).await.map(|()| None);
        }
        printer.id.clone_from(&self.id);
        let paid = wallet.pay_keeping_cause(&order, printer).await.map_err(|failure| shown(failure, printer.output))?;
        wallet.journal.flush().await;
        Ok(Some(paid))
    }
}

/// Returns the error of a draft with advice that fits `--unsigned`.
pub fn for_unsigned(error: Error, wallet: &Wallet, order: &Order) -> Error {
    match error {
        // Its hint names --again, which does not apply to an id.
        Error::AlreadyPaid(txid) if order.id.is_some() => {
            Error::Limit(format!("this was already paid by {txid}; there is nothing to sign"))
        }
        Error::Build(BuildError::Coins(SelectionError::TooManyPieces { .. })) => Error::Limit(format!(
            "the money is in too many coins for one transaction; merge them with `send {} all --unsigned FILE`, sign and submit \
             that, and repeat this command",
            wallet.chain().address(&wallet.home())
        )),
        other => other,
    }
}

/// Returns the error with which a payment's command ends. Scripts act on the exit code of the cause, and people on its hint.
pub fn shown(PayFailure { error, cause, .. }: PayFailure, output: Output) -> Error {
    let Some(cause) = cause else { return error };
    if cause.exit() != error.exit() {
        output.warn(&error.to_string());
        return *cause;
    }
    cause.hint().iter().for_each(|hint| output.warn(hint));
    error
}

/// Names the money that a wallet owns, but has at stake.
fn locked_money(balance: &Balance) -> Vec<String> {
    let free = balance.unbonding_until.map(|height| format!(", and not all free before block {height}"));
    let parts =
        [(balance.bonded, "bonded".to_owned()), (balance.unbonding, format!("unbonding{}", free.unwrap_or_default()))];
    let held = parts.into_iter().filter(|(units, _)| *units > 0);
    held.map(|(units, state)| format!("a further {} TIME are {state}", format_time(Amount(units)))).collect()
}

/// Prints the progress and the result of a payment.
pub struct Printer {
    output: Output,
    /// Whether the payment is a refund.
    pub is_refund: bool,
    /// Whether the order pays only a remainder.
    pub is_rest: bool,
    pub id: Option<String>,
    /// The last transaction that was sent, and when.
    sent: Option<(Txid, Instant)>,
    /// The earlier payments of the request or refund.
    pub earlier: Option<Earlier>,
    /// Number of results that were printed.
    pub reported: usize,
}

impl Printer {
    pub const fn new(output: Output) -> Self {
        Self { output, is_refund: false, is_rest: false, id: None, sent: None, earlier: None, reported: 0 }
    }
}

impl Observer for Printer {
    fn earlier(&mut self, earlier: &Earlier) -> bool {
        self.earlier = Some(*earlier);
        let Some(paying) = earlier.paying else { return true };
        let [paid, due, rest, now] = [earlier.paid, earlier.due, earlier.rest(), paying].map(format_time);
        let verb = if self.is_refund { "refunded" } else { "paid" };
        let before = format!("{paid} of {due} TIME were {verb} before, as by {}", earlier.txid);
        let Some(excess) = paying.checked_sub(earlier.rest()).filter(|excess| *excess > Amount::ZERO) else {
            self.output
                .detail(&format!("{before}; paying {}{now} TIME", if self.is_rest { "the remaining " } else { "" }));
            return true;
        };
        let advice = if earlier.rest() > Amount::ZERO {
            format!("; --rest pays only the remaining {rest} TIME")
        } else {
            String::new()
        };
        self.output
            .warn(&format!("{before}, so this payment exceeds the amount by {} TIME{advice}", format_time(excess)));
        // Only --again lets a refund get here, and only a request for many payers. A person may know that it is not one.
        self.is_refund || !is_interactive() || confirm(&format!("Pay {now} TIME anyway?"))
    }

    fn warning(&mut self, text: &str) {
        self.output.warn(text);
    }

    fn merged(&mut self, merge: &Paid, gathered: Amount, needed: Amount) {
        let coins = merge.body.inputs.len();
        let fee = merge.body.fee().unwrap_or_default();
        let value = json!({"merged": merge.txid, "coins": coins, "fee": fee, "gathered": gathered, "needed": needed});
        let [fee, gathered, needed] = [fee, gathered, needed].map(format_time);
        self.output
            .announce(&value, &format!("merged {coins} coins for a fee of {fee} TIME: {gathered} of {needed} TIME"));
    }

    /// Prints the txid, which the user needs whatever happens next.
    fn sending(&mut self, transaction: &Transaction) {
        let txid = transaction.txid();
        let body = &transaction.body;
        let bytes = transaction.encoded_len();
        self.output.detail(&format!(
            "{} input(s), {bytes} bytes, fee {} TIME",
            body.inputs.len(),
            format_time(body.fee().unwrap_or_default())
        ));
        self.output.announce(&json!({"sending": txid}), &format!("sending {txid}"));
        self.sent = Some((txid, Instant::now()));
    }

    fn paid(&mut self, paid: &Paid) {
        self.reported += 1;
        let txid = paid.txid;
        let fee = paid.body.fee().unwrap_or_default();
        let sent = self.sent.take().and_then(|(sent, at)| (sent == txid).then_some(at));
        let waited_ms = sent.map_or(0, |sent| sent.elapsed().as_millis());
        let status = paid.proven.map_or("sent", |proven| if proven.height.is_some() { "committed" } else { "final" });
        let value = json!({
            "txid": txid, "id": self.id, "fee": fee, "status": status, "earlier": paid.earlier,
            "final_in_ms": paid.proven.map(|_| waited_ms), "finality_ms": paid.finality_ms,
        });
        let fee = format_time(fee);
        let again = if paid.earlier { "; this is the payment of an earlier try, sent again" } else { "" };
        let text = match paid.proven {
            None => format!("sent, fee {fee} TIME{again}; `time-cli receipt {txid}` succeeds once it is final"),
            Some(_) if is_cancellation(&paid.body) => {
                format!(
                    "{}: no payment with {} can ever be final; fee {fee} TIME",
                    styled(GOOD, "cancelled"),
                    if has_id_coin(&paid.body) { "this id" } else { "these coins" }
                )
            }
            Some(_) if paid.earlier && sent.is_none() => {
                format!("{}, fee {fee} TIME; an earlier try paid this, so nothing new was sent", styled(GOOD, "final"))
            }
            Some(_) => format!("{}, fee {fee} TIME{again}", styled(GOOD, &format!("final in {waited_ms} ms"))),
        };
        self.output.payment(&value, &format!("{txid}\n{text}"));
    }
}
