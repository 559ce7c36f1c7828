//! `time-cli unfinished`, `cancel` and `wallet move`.

use super::draft_file::DraftFile;
use super::node_args::NodeArgs;
use super::output::{GOOD, Output, styled, table};
use super::paying::id;
use super::source::WalletSource;
use super::stop_list;
use crate::chain::history::memo_text;
use crate::exit::Exit;
use crate::keys::format_time;
use crate::payments::journal::Stage;
use crate::payments::payer::HeldId;
use crate::payments::payer::Unfinished;
use crate::payments::payroll::find_list;
use crate::text::{date, printable};
use crate::{Chain, Error, Wallet};
use clap::Args;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Output as Payee;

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

/// Runs `unfinished`.
pub async fn list(node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let wallet = source.open_locked(node, output).await?;
    let payments = wallet.unfinished().await?;
    let chain = wallet.chain();
    output.result(&payments.iter().map(|payment| to_json(payment, chain)).collect(), || to_text(&payments, chain));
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
        moved + if payments.is_empty() { "" } else { advice }
    });
    Ok(Exit::Ok)
}

/// Arguments of `cancel`.
#[derive(Clone, Debug, Args)]
pub struct CancelArgs {
    /// The payment, as `time-cli unfinished` lists it.
    #[arg(required_unless_present = "id")]
    txid: Option<Txid>,
    /// The payment's id, instead of its txid. It may be one for which nothing was signed.
    #[arg(long, value_name = "TEXT", conflicts_with = "txid", allow_hyphen_values = true, value_parser = id)]
    id: Option<String>,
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

fn too_late(txid: Txid) -> Error {
    Error::Limit(format!("too late: the payment is final as {txid}"))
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
        // Its hint is about paying.
        result
            .map(|()| Exit::Ok)
            .map_err(|error| if let Error::AlreadyPaid(paid) = error { too_late(paid) } else { error })
    }

    /// Returns the payment that the arguments name, or `None` for an id without one.
    async fn payment(&self, wallet: &Wallet) -> Result<Option<Txid>, Error> {
        let Some(id) = &self.id else { return Ok(self.txid) };
        let found = wallet.unfinished().await?.into_iter().find(|payment| payment.id == self.id);
        match (found, wallet.journal.lock().await?.payment_of_id(id).await?) {
            (None, Some(done)) => Err(Error::AlreadyPaid(done.paid.txid)),
            (found, _) => Ok(found.map(|payment| payment.txid)),
        }
    }

    async fn forget(&self, wallet: &Wallet, output: Output) -> Result<(), Error> {
        let id = self.id.as_deref().unwrap_or_default();
        let txid = match find_list(wallet, self.id.as_deref(), None).await? {
            Some(mut list) => list.next().await?.and_then(|next| next.latest),
            None => self.payment(wallet).await?,
        };
        let txid = txid.ok_or_else(|| unknown(&format!("id {id:?}")))?;
        wallet.journal.keep_attempts(txid).await?;
        if !wallet.forget_record(txid).await? {
            return Err(unknown(&format!("txid {txid}, or a process is working on it")));
        }
        output.result(&json!({"txid": txid, "status": "forgotten"}), || {
            format!("forgot {txid}; this stops no signed payment")
        });
        Ok(())
    }

    async fn cancel(&self, wallet: &Wallet, file: Option<DraftFile<'_>>, output: Output) -> Result<(), Error> {
        if let Some(list) = find_list(wallet, self.id.as_deref(), self.txid).await? {
            let stop = async |txid| self.stop(wallet, txid).await;
            return Box::pin(stop_list::cancel(list, file, self.fee_rate, stop, output)).await;
        }
        let held = match &self.id {
            Some(id) => Some(HeldId::new(wallet, id, None).await?),
            None => None,
        };
        let txid = self.payment(wallet).await?;
        let by = match (txid, file) {
            (None, _) => None,
            (Some(txid), None) => self.stop(wallet, txid).await?,
            (Some(txid), Some(file)) => {
                return file.export(wallet, &wallet.draft_cancellation(txid, self.fee_rate).await?, output).await;
            }
        };
        if let Some(held) = held {
            held.ensure_unpaid(false, &|text| output.warn(text)).await?;
        }
        output.result(&json!({"txid": txid, "status": "cancelled", "by": by}), || {
            let cause = by.map_or_else(|| "other payments have".to_owned(), |by| format!("{by} has"));
            let fact = txid.map_or_else(
                || "no payment of this id is final or under way".to_owned(),
                |txid| format!("{txid} can never be final, since {cause} spent its coins"),
            );
            format!("{}: {fact}", styled(GOOD, "cancelled"))
        });
        if self.id.is_some() {
            output.detail("the id is free, so a later try would pay it");
        }
        Ok(())
    }

    /// Spends the coins of a payment, and returns the transaction that rules it out.
    async fn stop(&self, wallet: &Wallet, txid: Txid) -> Result<Option<Txid>, Error> {
        wallet.cancel(txid, self.fee_rate, Duration::from_secs(self.wait)).await.map_err(|error| match error {
            Error::NotFinal { reason, .. } => Error::Limit(format!(
                "{reason}; {txid} is not cancelled yet. Repeat this command, with another --rpc if needed, or give the \
                 payment up with --forget"
            )),
            other => other,
        })
    }
}
