//! `time-cli cancel` for a [list](crate::payroll) of several parts.
//!
//! A part that is final cannot be taken back. So only a list without one is cancelled, and frees its id. Any other is
//! stopped for good, and its unpaid rows are written out.

use super::draft_file::DraftFile;
use super::give_up::HeldId;
use super::output::{GOOD, Output, styled};
use super::row_files::list_text;
use crate::payroll::{ListFiles, Progress, Row, list_id};
use crate::{Error, Wallet};
use serde_json::json;
use timecoin_protocol::hash::Txid;

/// Returns the list that has this id, or to which the part with this id or this unfinished attempt belongs.
pub(super) async fn find<'a>(
    wallet: &'a Wallet,
    id: Option<&str>,
    txid: Option<Txid>,
) -> Result<Option<Progress<'a>>, Error> {
    let record = wallet.journal.peek().await?.take(|record| txid.is_some_and(|txid| record.has(txid)));
    let Some(id) = id.map(str::to_owned).or_else(|| record?.facts.id) else { return Ok(None) };
    for id in [id.as_str(), list_id(&id)] {
        if let Some(files) = ListFiles::find(wallet, id).await? {
            return match Progress::of_saved(files).await {
                // Another payment took the id before the list had signed anything.
                Err(Error::IdInUse(taken)) if taken == id => Ok(None),
                progress => progress.map(Some),
            };
        }
    }
    Ok(None)
}

/// Rules out the unpaid parts. `stop` cancels one payment, unless its cancellation is to be written into `file`.
pub(super) async fn cancel(
    mut progress: Progress<'_>,
    file: Option<DraftFile<'_>>,
    fee_rate: Option<u64>,
    stop: impl AsyncFn(Txid) -> Result<Option<Txid>, Error>,
    output: Output,
) -> Result<(), Error> {
    let wallet = progress.wallet();
    let id = progress.payroll.id.clone();
    let list = HeldId::new(wallet, &id, Some(&progress.payroll.key(0))).await?;
    let mut lost_to = None;
    // A part may win against its cancellation, and a signed file may hold its successor.
    let held = loop {
        let Some(next) = progress.next().await? else {
            return Err(Error::Limit(format!(
                "too late: all {} rows of the list are paid",
                progress.payroll.row_count()
            )));
        };
        let part_id = progress.payroll.part_id(next.part);
        if lost_to == Some(next.part) {
            return Err(Error::Limit(format!(
                "{part_id:?} has become final, but its proof is missing; repeat this command"
            )));
        }
        let key = progress.payroll.key(next.part);
        let held = if next.part > 0 { Some(HeldId::new(wallet, &part_id, Some(&key)).await?) } else { None };
        let result = match (next.latest, &file) {
            (None, _) => Ok(()),
            (Some(txid), _) if next.live.is_empty() => wallet.forget(txid).await,
            (Some(txid), None) => stop(txid).await.map(drop),
            (Some(txid), Some(file)) => match wallet.draft_cancellation(txid, fee_rate).await {
                Ok(draft) => {
                    let drafted = draft.transactions().iter().map(|transaction| (next.part, transaction.clone()));
                    progress.files.save_draft(&Vec::from_iter(drafted)).await?;
                    return file.export(wallet, &draft, output).await;
                }
                Err(error) => Err(error),
            },
        };
        match result {
            Err(Error::AlreadyPaid(_)) => lost_to = Some(next.part),
            other => break other.map(|()| held)?,
        }
    };
    let copied = progress.copied().await?;
    if let Some(text) = progress.describe(&copied).await? {
        return Err(Error::Limit(format!(
            "the unpaid rows are unknown: {text}. Record them for the list that they paid, with `send-many --paid-by`"
        )));
    }
    held.as_ref().unwrap_or(&list).ensure_unpaid(!progress.payments().is_empty(), output).await?;
    if progress.payments().is_empty() {
        progress.files.remove().await?;
        let text = format!("{}: no row of this list can be paid any more", styled(GOOD, "cancelled"));
        output.result(&json!({"txid": null, "status": "cancelled", "by": null}), || text);
        output.detail("the id is free, so a later try would pay it");
        return Ok(());
    }
    progress.files.stop().await?;
    Err(write_out(&progress, output))
}

/// Prints the unpaid rows of a stopped list. Returns the error that keeps a script from booking the whole list as unpaid.
fn write_out(progress: &Progress<'_>, output: Output) -> Error {
    let chain = progress.wallet().chain();
    let row = |row: &Row| json!({"address": chain.address(&row.to), "amount": row.amount, "memo": row.memo});
    let unpaid: Vec<_> = progress.unpaid_rows().map(row).collect();
    let (rest, all) = (unpaid.len(), progress.payroll.row_count());
    let value = json!({"id": progress.payroll.id, "status": "stopped", "unpaid": unpaid});
    output.result(&value, || list_text(progress.unpaid_rows(), chain));
    Error::Limit(format!(
        "too late for {} of the {all} rows, which are paid. The list is stopped, and keeps its id. Standard output has the \
         other {rest}, which it will never pay",
        all - rest
    ))
}
