//! Fits a journal to blocks that are not of the same moment (`SPEC.md` D-16).

use super::signer::was_away;
use crate::store::StoreError;
use crate::store::blocks::{BlockFiles, Written};
use crate::store::journal::{JournalHead, StoredJournal};
use crate::store::ledger::base::Base;
use crate::store::staleness::{Site, Stale, StoredChain, judge};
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

/// The reach and the origin of the stored blocks.
#[derive(Clone, Copy, Debug)]
pub(in crate::store) struct Extent {
    written: Written,
    checkpoint: Height,
    /// Whether the last block is that of a snapshot (D-21).
    is_snapshot: bool,
    /// Whether the journal's key took no part in the later blocks of this directory.
    are_from_others: bool,
}

impl Extent {
    /// Describes the `written` blocks that the owner of `journal` may use.
    pub(in crate::store) fn of(
        files: &BlockFiles,
        base: &Base,
        written: Written,
        journal: &JournalHead,
    ) -> Result<Self, StoreError> {
        let is_snapshot = base.begin().0 > 0 && base.begin() == base.height() && base.begin() == written.last;
        let are_from_others = is_snapshot || was_away(files.signer()?, journal);
        Ok(Self { written, checkpoint: base.height(), is_snapshot, are_from_others })
    }

    /// Returns whether a journal that ends at `tip` has missed turns of this chain.
    pub(in crate::store) fn is_newer_than(self, tip: Height) -> bool {
        mismatch(tip, self.written, self.checkpoint) == Some(Cause::OlderThanBlocks)
    }

    /// Returns whether these blocks can be newer than `history` although that is the real one.
    pub(in crate::store) fn may_outrun(self, history: &StoredJournal) -> bool {
        self.are_from_others || history.provenance().is_some()
    }

    /// Returns the lowest tip of a vote history that these blocks do not expose as stale.
    pub(super) fn lowest_fitting_tip(self) -> Height {
        if self.is_snapshot { Height(0) } else { self.written.recorded(self.checkpoint) }
    }
}

/// Refuses a stale vote history if the files of `site` name the real one. Otherwise resets it, which disables signing.
pub(super) fn check_files(journal: &mut StoredJournal, site: Site<'_>, extent: Extent) -> Result<(), StoreError> {
    match judge(journal, Some(site), None)? {
        None => Ok(()),
        Some(Stale::Noted(real_tip)) => {
            tracing::warn!("the vote history is stale: it lacks a signature that this node has made");
            journal.reset(last_durable(real_tip, extent.written, extent.checkpoint), Cause::OlderThanBlocks)
        }
        Some(stale) => Err(stale.refusal(site.file)),
    }
}

/// Returns the relation of a journal to the blocks, and the last usable height. A journal that has no votes to keep is
/// reset to the blocks.
pub(super) fn fit(journal: &mut StoredJournal, extent: Extent) -> Result<(Fit, Height), StoreError> {
    let head = journal.filled_head()?;
    let is_complete = head.history().is_some_and(|history| history.doubt.is_none());
    let tip = last_durable(head.tip, extent.written, extent.checkpoint);
    let fit = match mismatch(head.tip, extent.written, extent.checkpoint) {
        None => Fit::Aligned,
        Some(Cause::NewerThanBlocks) if is_complete => Fit::Ahead,
        Some(Cause::OlderThanBlocks) if is_complete => return Ok((Fit::Behind, tip)),
        Some(cause) => {
            journal.reset(tip, cause)?;
            Fit::Aligned
        }
    };
    journal.forget_provenance()?;
    Ok((fit, tip))
}

/// Continues a vote history at the last block, with all its records. A stale one is reset instead, which disables
/// signing.
pub(super) fn catch_up(journal: &mut StoredJournal, chain: StoredChain<'_>) -> Result<(), StoreError> {
    match judge(journal, None, Some(chain)) {
        Ok(None) => return journal.continue_at(chain.blocks.tip()),
        Ok(Some(_)) => tracing::warn!("the vote history is stale: the data directory has later blocks of this key"),
        // Only a running node can fetch a damaged block again (D-27). So start anyway, but with signing disabled.
        Err(error) if error.is_of_blocks() => {
            tracing::warn!(%error, "cannot check the vote history against the later blocks");
        }
        Err(error) => return Err(error),
    }
    journal.reset(chain.blocks.tip(), Cause::OlderThanBlocks)
}

/// Returns whether the journal is older or newer than the blocks, if they differ (D-16). Blocks are
/// written first (D-3), so those of the last turn may lack a journal entry.
fn mismatch(tip: Height, written: Written, checkpoint: Height) -> Option<Cause> {
    if written.last < tip {
        return Some(Cause::NewerThanBlocks);
    }
    let is_behind = written.last > tip && written.batch.is_some_and(|first| first > tip.next());
    (is_behind || checkpoint > tip).then_some(Cause::OlderThanBlocks)
}

/// Returns the height of the last usable block, given the journal's `tip`.
pub(in crate::store) fn last_durable(tip: Height, written: Written, checkpoint: Height) -> Height {
    if mismatch(tip, written, checkpoint).is_some() { written.last } else { tip }
}
