//! Remembers under which validator key a data directory runs (`SPEC.md` D-16, `STORE.md` D-3).
//!
//! A validator's journal is its vote history, which lies beside the key. A start without that key may not find
//! it, so the directory itself must tell two things:
//!
//! - Its last blocks may be missing from that history. The validator would sign others in their place, so a run
//!   under another key, or none, must not pass them on.
//! - Later blocks came while the validator was away. They are then no sign that its history is an old copy.

use crate::store::blocks::{BlockFiles, Signer, Written};
use crate::store::journal::JournalHead;
use crate::store::journal::history_files::durable_head;
use crate::store::{DirectoryLock, StoreError, StoreFile};
use std::path::Path;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Returns whether the blocks have outrun a journal only because its key was not in use here. Its validator
/// is then in the position of one that was switched off for as long.
pub(super) fn was_away(signer: Option<Signer>, journal: &JournalHead) -> bool {
    signer.is_some_and(|signer| signer.key != key_of(journal) && journal.tip >= signer.since)
}

/// Records the key of this start, if it has changed. Call it once the journal fits the blocks, and before the
/// node signs or stores anything: a mark that outlived a signature would excuse an old copy of the history.
pub(super) fn record(files: &BlockFiles, journal: &JournalHead, since: Height) -> Result<(), StoreError> {
    let key = key_of(journal);
    if files.signer()?.is_some_and(|signer| signer.key == key) {
        Ok(())
    } else {
        files.set_signer(Signer { key, since })
    }
}

/// Returns the validator key to which a journal belongs.
fn key_of(journal: &JournalHead) -> Option<PublicKey> {
    journal.history().map(|history| history.key)
}

/// Returns the part of the `written` blocks that the owner of `journal` may use, without those that another
/// validator may have left unrecorded. Ignored blocks stay on the disk for a start with that validator's key.
pub(in crate::store) fn usable_blocks(
    files: &BlockFiles,
    written: Written,
    checkpoint: Height,
    journal: Option<&JournalHead>,
) -> Result<Written, StoreError> {
    let last_key = files.signer()?.and_then(|signer| signer.key);
    if last_key.is_none() || last_key == journal.and_then(key_of) {
        return Ok(written);
    }
    let known = checkpoint.max(journal.map(|journal| journal.tip).unwrap_or_default());
    Ok(Written { last: written.recorded(known), ..written })
}

/// Prepares the validator's directory `dir` for a start without its key. If `history` has recorded the last
/// block, that start need not withhold it. After a power failure, this node may be the only one that has it.
pub(crate) fn confirm_last_block(dir: &Path, history: &Path, network: GenesisHash) -> Result<(), StoreError> {
    let _lock = DirectoryLock::of_data(dir)?;
    let Some(head) = durable_head(history) else { return Ok(()) };
    if !dir.join(StoreFile::Blocks.name()).exists() {
        return Ok(());
    }
    let files = BlockFiles::open(dir, network)?;
    let is_its_history = files.signer()?.is_some_and(|signer| signer.key.is_some() && signer.key == key_of(&head));
    if is_its_history && files.last()? <= Some(head.tip) {
        files.set_signer(Signer { key: None, since: head.tip })?;
    }
    Ok(())
}
