//! `time-cli unfinished`, `cancel` and `wallet move`.

use super::draft_file::DraftFile;
use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled, table};
use super::parts::PartObserver;
use super::paying::id;
use super::program::quoted;
use super::source::WalletSource;
use super::stop_list;
use crate::chain::history::memo_text;
use crate::exit::Exit;
use crate::keys::format_time;
use crate::payments::journal::{Record, Stage};
use crate::payments::order::list_id;
use crate::payments::payer::{Unfinished, pays_order, refuse_id_of_other};
use crate::payments::payroll::{Access, ListFiles, Progress, Tally, sum};
use crate::text::{date, printable};
use crate::{Chain, Error, Order, Wallet};
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Output as Payee, Transaction};

fn total(payment: &Unfinished) -> Amount {
    Amount::checked_sum(payment.outputs.iter().map(|output| output.amount)).unwrap_or_default()
}

fn to_json(payment: &Unfinished, chain: &Chain) -> Value {
    let payee = |payee: &Payee| json!({"address": chain.address(payee.lock.owner()), "amount": payee.amount});
    json!({
        "txid": payment.txid, "id": payment.id, "stage": payment.stage, "amount": total(payment),
        "payees": Vec::from_iter(payment.outputs.iter().map(payee)), "memo": memo_text(&payment.memo),
        "tried_ms": payment.tried_ms, "running": payment.is_running, "earlier_network": payment.is_of_earlier_network,
    })
}

fn to_text(payments: &[Unfinished], chain: &Chain) -> String {
    let row = |payment: &Unfinished| {
        let stage = json!(payment.stage).as_str().unwrap_or_default().to_owned();
        let stage = match payment {
            Unfinished { is_of_earlier_network: true, .. } => format!("{stage} on the earlier network"),
            Unfinished { is_running: true, .. } => format!("{stage}, running"),
            _ => stage,
        };
        let payee = match &payment.outputs[..] {
            [only] => chain.address(only.lock.owner()),
            several => format!("{} payees", several.len()),
        };
        let [id, memo] =
            [payment.id.clone().unwrap_or_default(), memo_text(&payment.memo)].map(|text| printable(&text));
        let tried = payment.tried_ms.map(date).unwrap_or_default();
        vec![payment.txid.to_string(), stage, tried, format_time(total(payment)), payee, id, memo]
    };
    match payments {
        [] => "no unfinished payments".to_owned(),
        _ => table(&["TRANSACTION", "STAGE", "LAST TRY", "TIME", "PAYEE", "ID", "MEMO"], payments.iter().map(row)),
    }
}

fn list_json(tally: &Tally) -> Value {
    json!({
        "txid": null, "id": tally.id, "stage": "list", "amount": sum(tally.unpaid().map(|(_, row)| row.amount)),
        "rows": tally.rows().len(), "paid": tally.paid_count(),
    })
}

fn list_text(tally: &Tally) -> String {
    let id = printable(&tally.id);
    format!(
        "list {id}: {} of {} rows are known to be paid; repeat its `send-many`, or run `time-cli cancel --id {}`",
        tally.paid_count(),
        tally.rows().len(),
        quoted(&id)
    )
}

/// Runs `unfinished`.
pub async fn list(node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let wallet = source.open_locked(node, output).await?;
    let mut lists = Vec::new();
    for id in ListFiles::ids(&wallet, true).await? {
        match Box::pin(Progress::of(ListFiles::of(&wallet, &id, Access::Read).await?, None)).await {
            // Another payment took the id before the list had signed anything.
            Err(Error::IdInUse(_)) => {}
            progress => lists.extend(Some(progress?.tally).filter(|tally| tally.unpaid_count() > 0)),
        }
    }
    let payments = wallet.unfinished().await?;
    let chain = wallet.chain();
    let values = payments.iter().map(|payment| to_json(payment, chain)).chain(lists.iter().map(list_json));
    output.result(&values.collect(), || {
        let table = (lists.is_empty() || !payments.is_empty()).then(|| to_text(&payments, chain));
        Vec::from_iter(table.into_iter().chain(lists.iter().map(list_text))).join("\n")
    });
    if payments.iter().any(|payment| payment.stage == Stage::Proved) {
        output.note(
            "a proved payment is final. `time-cli cancel TXID --forget` takes it off this list; its id stays paid",
        );
    }
    Ok(Exit::Ok)
}

/// Runs `wallet move`.
pub async fn move_wallet(node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    if node.genesis.is_none() {
        return Err(Error::input("name the new network with --genesis HASH or --genesis FILE"));
    }
    let wallet = source.open_locked(node, output).await?;
    wallet.take_over().await?;
    let mut payments = wallet.unfinished().await?;
    let chain = wallet.chain();
    payments.retain(|payment| payment.is_of_earlier_network);
    let genesis = chain.network().genesis_hash;
    let unfinished: Vec<Value> = payments.iter().map(|payment| to_json(payment, chain)).collect();
    output.result(&json!({"genesis_hash": genesis, "unfinished": unfinished}), || {
        let moved = format!("the wallet is on the network {genesis}\n{}", to_text(&payments, chain));
        let advice = "\nThese are not paid again. Look each up in carried.json and on the old chain; `time-cli cancel TXID \
                      --forget` frees one that was not made.";
        let next = "\nnext: `time-cli wallet publish` tells the new network which ids are used";
        moved + if payments.is_empty() { "" } else { advice } + next
    });
    Ok(Exit::Ok)
}

/// Arguments of `cancel`.
#[derive(Clone, Debug, Args)]
pub struct CancelArgs {
    /// The payment, as `time-cli unfinished` lists it.
    #[arg(required_unless_present = "id")]
    txid: Option<Txid>,
    /// Close this id for good, for a fee, unless it is paid. It may be one for which nothing was signed.
    #[arg(long, value_name = "TEXT", conflicts_with = "txid", allow_hyphen_values = true, value_parser = id)]
    id: Option<String>,
    /// Close the --id although this state directory knows no try of it.
    #[arg(long, requires = "id", conflicts_with = "forget")]
    force: bool,
    /// Until `wallet publish`, accept the wallet's payments that the state directory lacks.
    #[arg(long, conflicts_with = "forget")]
    again: bool,
    /// Only drop the wallet's record. If anyone has the signed payment, it can still become final.
    #[arg(long)]
    forget: bool,
    /// Fee in units per byte [default: the network's minimum, and at least the payment's fee].
    #[arg(long, value_name = "UNITS", conflicts_with = "forget")]
    fee_rate: Option<u64>,
    /// Seconds to wait for the outcome.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=600))]
    wait: u64,
    /// Write the cancellation into a file for `time-cli sign` and `time-cli submit`.
    #[arg(long, value_name = "FILE", conflicts_with = "forget")]
    unsigned: Option<PathBuf>,
}

fn unknown(name: &str) -> Error {
    Error::input(format!("no unfinished payment has the {name}; see `time-cli unfinished`"))
}

impl CancelArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let file = self.unsigned.as_deref().map(DraftFile::new).transpose()?;
        let wallet =
            if self.forget { source.open_locked(node, output).await? } else { source.open(node, output).await? };
        let result = match self.forget {
            true => self.forget(&wallet, output).await,
            false => Box::pin(self.cancel(&wallet, file, output)).await,
        };
        // The hints of these errors are about paying.
        result.map(|()| Exit::Ok).map_err(|error| match error {
            Error::AlreadyPaid(paid) => Error::Limit(format!("too late: the payment is final as {paid}")),
            Error::NotFinal { reason, .. } => Error::Limit(format!(
                "{reason}; the payment is not cancelled yet. Repeat this command, with another --rpc if needed"
            )),
            other => other,
        })
    }

    async fn forget(&self, wallet: &Wallet, output: Output) -> Result<(), Error> {
        let txid = match (&self.id, self.txid) {
            (Some(id), _) => {
                let has_id =
                    |payment: &Unfinished| payment.id.as_deref().is_some_and(|own| own == id || list_id(own) == id);
                let found = wallet.unfinished().await?.into_iter().find(has_id);
                match (found, wallet.journal.peek().await?.payment_of_id(id).await?) {
                    (Some(payment), _) => payment.txid,
                    (None, Some(done)) if pays_order(&done.paid.body) => {
                        return Err(Error::AlreadyPaid(done.paid.txid));
                    }
                    (None, _) => return Err(unknown(&format!("id {id:?}"))),
                }
            }
            (None, txid) => txid.ok_or_else(|| unknown("txid"))?,
        };
        if !wallet.forget_record(txid).await? {
            return Err(unknown(&format!("txid {txid}, or a process is working on it")));
        }
        output.result(&json!({"txid": txid, "status": "forgotten"}), || {
            format!("forgot {txid}; this stops no signed payment")
        });
        Ok(())
    }

    async fn cancel(&self, wallet: &Wallet, file: Option<DraftFile<'_>>, output: Output) -> Result<(), Error> {
        let options = Order {
            fee_rate: self.fee_rate,
            wait: Duration::from_secs(self.wait),
            again: self.again,
            ..Order::many([])
        };
        let is_named = |record: &Record| match self.txid {
            Some(txid) => record.has(txid),
            None => record.facts.id == self.id,
        };
        let record = wallet.journal.peek().await?.take(is_named);
        let txid = self.txid.or(record.as_ref().and_then(Record::latest).map(Transaction::txid));
        let id = self.id.clone().or(record.and_then(|record| record.facts.id));
        for id in id.iter().flat_map(|id| [id.as_str(), list_id(id)]) {
            if ListFiles::of(wallet, id, Access::Read).await?.exist().await? {
                match Box::pin(Progress::of(ListFiles::of(wallet, id, Access::Write).await?, None)).await {
                    // Another payment took the id before the list had signed anything.
                    Err(Error::IdInUse(_)) => {}
                    progress => return Box::pin(stop_list::cancel(progress?, file, &options, output)).await,
                }
            }
        }
        let (fact, by) = match (&self.id, self.txid, file) {
            (Some(id), _, file) => {
                let Some(by) = Box::pin(self.cancel_id(wallet, id, &options, file, output)).await? else {
                    return Ok(());
                };
                let by_whom = if wallet.regime().await?.has_coins() { "" } else { " with this state directory" };
                (format!("the id {id:?} can never be paid{by_whom}, since {by} has closed it"), Some(by))
            }
            (None, Some(txid), Some(file)) => {
                return file.export(wallet, &wallet.draft_cancellation(txid, self.fee_rate).await?, output).await;
            }
            (None, Some(txid), None) => {
                let by = wallet.cancel(txid, self.fee_rate, options.wait).await?;
                let cause = by.map_or_else(|| "other payments have".to_owned(), |by| format!("{by} has"));
                (format!("{txid} can never be final, since {cause} spent its coins"), by)
            }
            (None, None, _) => return Err(unknown("txid")),
        };
        wallet.journal.flush().await;
        output.result(&json!({"txid": txid, "status": "cancelled", "by": by}), || {
            format!("{}: {fact}", styled(GOOD, "cancelled"))
        });
        Ok(())
    }

    /// Returns the final cancellation of an id, or `None` after writing one into `file`.
    async fn cancel_id(
        &self,
        wallet: &Wallet,
        id: &str,
        options: &Order,
        file: Option<DraftFile<'_>>,
        output: Output,
    ) -> Result<Option<Txid>, Error> {
        refuse_id_of_other(wallet, id, |_| true, &|text| output.warn(text)).await?;
        if let Some(by) = wallet.ensure_may_cancel(id, self.force).await? {
            return Ok(Some(by));
        }
        let mut observer = PartObserver::new(output);
        let Some(file) = file else { return Ok(Some(wallet.cancel_id(id, options, &mut observer).await?.txid)) };
        match wallet.draft(&Order::cancellation(id, options), &mut observer).await {
            Err(Error::Cancelled(by)) => Ok(Some(by)),
            draft => file.export(wallet, &draft?, output).await.map(|()| None),
        }
    }
}
