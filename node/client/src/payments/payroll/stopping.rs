//! Rules out the unpaid parts of a list.
//!
//! A part that is final cannot be taken back. So only a list without one is cancelled, and frees its id. Any other is
//! stopped for good, and its unpaid rows are written out.

use super::{ListFiles, Progress, list_id};
use crate::keys::Draft;
use crate::payments::payer::HeldId;
use crate::{Error, Wallet};
use timecoin_protocol::hash::Txid;

/// The result of [`stop_list`].
pub(crate) enum Ending {
    /// The cancellation of a part awaits its signatures.
    Drafted(Box<Draft>),
    /// No row is paid, and the id is free.
    Cancelled,
    /// Some rows are paid, and the others never will be.
    Stopped,
}

/// Returns the list that has this id, or to which the part with this id or this unfinished attempt belongs.
pub(crate) async fn find_list<'a>(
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

/// Rules out the unpaid parts. `stop` cancels one payment, unless its cancellation is to be a draft.
pub(crate) async fn stop_list(
    progress: &mut Progress<'_>,
    is_draft: bool,
    fee_rate: Option<u64>,
    stop: impl AsyncFn(Txid) -> Result<Option<Txid>, Error>,
    warn: &dyn Fn(&str),
) -> Result<Ending, Error> {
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
        let result = match next.latest {
            None => Ok(()),
            Some(txid) if next.live.is_empty() => wallet.forget(txid).await,
            Some(txid) if !is_draft => stop(txid).await.map(drop),
            Some(txid) => match wallet.draft_cancellation(txid, fee_rate).await {
                Ok(draft) => {
                    let drafted = draft.transactions().iter().map(|transaction| (next.part, transaction.clone()));
                    progress.files.save_draft(&Vec::from_iter(drafted)).await?;
                    return Ok(Ending::Drafted(Box::new(draft)));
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
    held.as_ref().unwrap_or(&list).ensure_unpaid(!progress.payments().is_empty(), warn).await?;
    if progress.payments().is_empty() {
        progress.files.remove().await?;
        return Ok(Ending::Cancelled);
    }
    progress.files.stop().await?;
    Ok(Ending::Stopped)
}
