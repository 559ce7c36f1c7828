//! Fits a journal to blocks that are not of the same moment (`SPEC.md` D-16).

use crate::store::StoreError;
use crate::store::blocks::{BlockStore, Written};
use crate::store::journal::StoredJournal;
use crate::store::journal::notes::Notes;
use crate::store::ledger::overlay::Overlay;
use crate::store::staleness::{Stale, by_notes, lacks_precommit};
use std::path::Path;
use timecoin_protocol::engine::Cause;
use timecoin_protocol::validator::Height;

/// The relation of a journal to the stored blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// The journal continues the blocks.
    Aligned,
    /// The vote history is complete, but its latest blocks are missing.
    Ahead,
    /// The vote history is behind the blocks, and may be stale; see [`catch_up`].
    Behind,
}

/// Refuses a stale vote history in `file` if a note names the real one. Otherwise resets it, which disables signing.
pub(super) fn check_notes(
    journal: &mut StoredJournal,
    file: &Path,
    notes: &Notes,
    written: Written,
    checkpoint: Height,
) -> Result<(), StoreError> {
    match by_notes(journal, file, notes) {
        None => Ok(()),
        Some(Stale::Noted(real_tip)) => {
            tracing::warn!("the vote history is stale: it lacks a signature that this key has made");
            journal.reset(last_durable(real_tip, written, checkpoint), Cause::OlderThanBlocks)
        }
        Some(stale) => Err(stale.refusal(file)),
    }
}

/// Returns the relation of a journal to the blocks, and the last usable height. A journal that has no votes to keep is
/// reset to the blocks.
pub(super) fn fit(
    journal: &mut StoredJournal,
    written: Written,
    checkpoint: Height,
) -> Result<(Fit, Height), StoreError> {
    let head = journal.filled_head()?;
    let is_complete = head.history().is_some_and(|history| history.doubt.is_none());
    let tip = last_durable(head.tip, written, checkpoint);
    let fit = match mismatch(head.tip, written, checkpoint) {
        None => Fit::Aligned,
        Some(Cause::NewerThanBlocks) if is_complete => Fit::Ahead,
        Some(Cause::OlderThanBlocks) if is_complete => return Ok((Fit::Behind, tip)),
        Some(cause) => {
            journal.reset(tip, cause)?;
            Fit::Aligned
        }
    };
    journal.forget_vouching()?;
    Ok((fit, tip))
}

/// Continues a vote history at the last block, with all its records. A stale one is reset instead, which disables
/// signing.
pub(super) fn catch_up(journal: &mut StoredJournal, blocks: &BlockStore, ledger: &Overlay) -> Result<(), StoreError> {
    match lacks_precommit(journal, blocks, ledger) {
        Ok(false) => return journal.continue_at(blocks.tip()),
        Ok(true) => tracing::warn!("the vote history is stale: the data directory has later blocks of this key"),
        // Only a running node can fetch a damaged block again (D-27). So start anyway, but with signing disabled.
        Err(error) if error.is_of_blocks() => {
            tracing::warn!(%error, "cannot check the vote history against the later blocks");
        }
        Err(error) => return Err(error),
    }
    journal.reset(blocks.tip(), Cause::OlderThanBlocks)
}

/// Returns whether the journal is older or newer than the blocks, if they differ (D-16). Blocks are
/// written first (D-3), so those of the last turn may lack a journal entry.
fn mismatch(tip: Height, written: Written, checkpoint: Height) -> Option<Cause> {
    if written.last < tip {
        return Some(Cause::NewerThanBlocks);
    }
    is_behind(tip, written, checkpoint).then_some(Cause::OlderThanBlocks)
}

/// Returns whether a journal that ends at `tip` has missed turns of this chain.
pub(in crate::store) fn is_behind(tip: Height, written: Written, checkpoint: Height) -> bool {
    checkpoint > tip || (written.last > tip && written.batch.is_some_and(|first| first > tip.next()))
}

/// Returns the height of the last usable block, given the journal's `tip`.
pub(in crate::store) fn last_durable(tip: Height, written: Written, checkpoint: Height) -> Height {
    if mismatch(tip, written, checkpoint).is_some() { written.last } else { tip }
}
