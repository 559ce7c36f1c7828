//! Remembers under which validator key a data directory runs (`FORMATS.md` D-3).
//!
//! A start without the validator's key may not find its vote history, and so cannot know whether that has the last
//! blocks. If it lacks them, the validator would sign others in their place, so such a run must not pass them on.

use crate::store::blocks::{BlockFiles, Signer, Written};
use crate::store::journal::JournalHead;
use crate::store::journal::history_files::durable_head;
use crate::store::{DirectoryLock, StoreError, StoreFile};
use std::path::Path;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Records the key of this start, if it has changed. Call it before the node stores any block.
pub(super) fn record(files: &BlockFiles, journal: &JournalHead) -> Result<(), StoreError> {
    let signer = Signer { key: key_of(journal), since: journal.tip };
    if files.signer()?.is_some_and(|last| last.key == signer.key) { Ok(()) } else { files.set_signer(signer) }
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
pub fn confirm_last_block(dir: &Path, history: &Path, network: GenesisHash) -> Result<(), StoreError> {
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
