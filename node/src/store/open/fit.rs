//! Fits a journal to blocks that are not of the same moment (`SPEC.md` D-16).

use super::signer::{usable_blocks, was_away};
use crate::store::blocks::{BlockFiles, Written};
use crate::store::database::DatabaseFile;
use crate::store::journal::{JournalHead, Owner, Provenance, StoredJournal};
use crate::store::journal::{history_files::peek, last_signed::exposed_tip};
use crate::store::ledger::base::Base;
use crate::store::{ChainReader, StoreError, StoreFile};
use std::path::Path;
use timecoin_protocol::engine::{Cause, has_unrecorded_precommit};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// The relation of a journal to the stored blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// The journal continues the blocks.
    Aligned,
    /// The vote history is complete, but its latest blocks are missing.
    Ahead,
    /// The vote history is behind blocks that came from elsewhere; see [`adopt`].
    Moved(Provenance),
}

/// Returns the relation of a journal to the blocks, and the last usable height. A journal that
/// cannot be continued is reset, which disables signing. `are_from_others` says that the
/// journal's key took no part in the later blocks of this directory, so that it counts as imported.
pub(super) fn fit(
    journal: &mut StoredJournal,
    written: Written,
    checkpoint: Height,
    are_from_others: bool,
) -> Result<(Fit, Height), StoreError> {
    let head = journal.filled_head()?;
    let is_complete = head.history().is_some_and(|history| history.doubt.is_none());
    let provenance = journal.provenance().or(are_from_others.then_some(Provenance::Imported));
    let tip = last_durable(head.tip, written, checkpoint);
    let fit = match (mismatch(head.tip, written, checkpoint), provenance) {
        (None, _) => Fit::Aligned,
        (Some(Cause::NewerThanBlocks), _) if is_complete => Fit::Ahead,
        (Some(Cause::OlderThanBlocks), Some(provenance)) if is_complete => return Ok((Fit::Moved(provenance), tip)),
        (Some(cause), _) => {
            journal.reset(tip, cause)?;
            Fit::Aligned
        }
    };
    journal.forget_provenance()?;
    Ok((fit, tip))
}

/// Returns whether the last block is that of a snapshot, which is newer than a journal only because it came from
/// others (D-21).
pub(super) fn is_snapshot(base: &Base, written: Written) -> bool {
    let begin = base.begin();
    begin.0 > 0 && begin == base.height() && begin == written.last
}

/// Returns whether a start in `dir` would find that the vote history in `file` is an old copy. Changes nothing.
/// Unreadable data proves nothing, since a validator must be able to leave a broken disk.
pub(crate) fn is_stale(file: &Path, dir: &Path, network: GenesisHash) -> bool {
    let Some(journal) = peek(file).ok().flatten().filter(StoredJournal::is_complete) else { return false };
    let is_behind_blocks = || {
        let head = journal.head.as_ref().filter(|_| journal.provenance().is_none())?;
        let files = BlockFiles::look_at(dir, network).ok()??;
        let ledger = DatabaseFile::look_at(StoreFile::Ledger, dir).ok()??;
        let base = Base::of(&ledger).ok()?;
        let written = usable_blocks(&files, files.written(base.height()).ok()?, base.height(), Some(head)).ok()?;
        let are_from_others = is_snapshot(&base, written) || was_away(files.signer().ok()?, head);
        Some(!are_from_others && mismatch(head.tip, written, base.height()) == Some(Cause::OlderThanBlocks))
    };
    exposed_tip(dir, &journal, network).is_some() || is_behind_blocks() == Some(true)
}

/// Continues a moved vote history at the last block, with all its records. If a block shows that
/// the history is stale, it is reset instead, which disables signing.
///
/// The ledger behind `chain` must hold all stored blocks.
pub(super) fn adopt(
    journal: &mut StoredJournal,
    chain: &ChainReader,
    provenance: Provenance,
) -> Result<(), StoreError> {
    let stale_at = match (provenance, journal.filled_head()?) {
        (Provenance::Imported, JournalHead { owner: Owner::Validator(history), tip }) => {
            match unrecorded_precommit(journal, chain, &history.key, tip.next()) {
                // Only a running node repairs a damaged block (D-27), so the start must go on without the proof.
                Err(error) if error.damaged() == Some(StoreFile::Blocks) => {
                    tracing::warn!(%error, "cannot check the vote history against the later blocks");
                    return journal.reset(chain.tip(), Cause::OlderThanBlocks);
                }
                found => found?,
            }
        }
        _ => None,
    };
    let Some(height) = stale_at else { return journal.continue_at(chain.tip()) };
    tracing::warn!(%height, "the vote history is stale: this key signed a later block, which the history lacks");
    journal.reset(chain.tip(), Cause::OlderThanBlocks)
}

/// Returns the first stored height, from `from` on, with a precommit of `key` that the journal
/// lacks.
fn unrecorded_precommit(
    journal: &StoredJournal,
    chain: &ChainReader,
    key: &PublicKey,
    from: Height,
) -> Result<Option<Height>, StoreError> {
    let records: Vec<_> = journal.records().cloned().collect();
    // Signatures from before a suspension are expected (D-15).
    let excused_ms = journal.suspension().map_or(0, |suspension| suspension.after_ms);
    let mut height = from.max(chain.first_block());
    while height <= chain.tip() {
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} or its validators are missing"));
        let block = chain.block(height)?.ok_or_else(missing)?;
        let epoch = chain.epoch(block.block.header.epoch)?.ok_or_else(missing)?;
        let Some(own) = epoch.validators.index_of(key) else {
            // A new key on an old node would otherwise wait for every block to be read.
            let Some(next) = chain.epoch(block.block.header.epoch.next())? else { break };
            height = next.first;
            continue;
        };
        // The next block carries the late precommits, too.
        let next = chain.block(height.next())?;
        let mut commits = next.iter().flat_map(|next| &next.block.parent_commit).chain([&block.commit]);
        if block.block.header.time_ms > excused_ms
            && commits.any(|commit| has_unrecorded_precommit(commit, own, &records))
        {
            return Ok(Some(height));
        }
        height = height.next();
    }
    Ok(None)
}

/// Returns whether the journal is older or newer than the blocks, if they differ (D-16). Blocks are
/// written first (D-3), so those of the last turn may lack a journal entry.
pub(in crate::store) fn mismatch(tip: Height, written: Written, checkpoint: Height) -> Option<Cause> {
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
