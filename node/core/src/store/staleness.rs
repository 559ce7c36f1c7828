//! Decides whether a vote history is stale (`SPEC.md` D-16, `FORMATS.md` D-33).
//!
//! An old copy of a history looks like the real one, and a validator that used it could sign twice. The rule is: **a
//! history is stale if a [note](super::journal::notes) or a stored block has a signature that it lacks.** A start and
//! all commands apply it. A machine that was restored as a whole has neither, so only peers can expose it (D-17, D-18).

use super::blocks::{BlockFiles, BlockStore};
use super::database::DatabaseFile;
use super::journal::StoredJournal;
use super::journal::history_files::{durable_head, peek, read_exported};
use super::journal::notes::{Note, Notes};
use super::ledger::base::Base;
use super::ledger::overlay::Overlay;
use super::ledger::rebuild::replay;
use super::open::{is_behind, usable_blocks};
use super::open_file::id_at;
use super::{HistoryHead, StoreError, StoreFile, current_history, rescued};
use crate::platform::link_target;
use redb::backends::InMemoryBackend;
use std::fmt;
use std::path::{Path, PathBuf};
use timecoin_common::text::quoted;
use timecoin_protocol::engine::has_unrecorded_precommit;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// The proof that a vote history is stale.
#[derive(Debug)]
pub enum Stale {
    /// A node is running with the real history, which is this file.
    InUse(PathBuf),
    /// The real history is at hand, and belongs at `target`. It has run with the data directory `from`, and `to` is
    /// this node's.
    #[expect(missing_docs, reason = "the variant describes them")]
    Outrun { real: PathBuf, target: PathBuf, from: PathBuf, to: PathBuf },
    /// A note names a later signature, made at this tip.
    Noted(Height),
    /// The stored blocks are later.
    Blocks,
}

/// The vote history that a command is about.
#[derive(Clone, Copy, Debug)]
pub enum Candidate<'a> {
    /// The one that a start would use now.
    Present,
    /// The present history in a relaunch. Its export promises to list all votes, so any later block makes it stale.
    Relaunched,
    /// The one that an import of this file would leave.
    Imported(&'a Path),
    /// The one that vouching for this key would leave.
    Vouched(PublicKey),
}

/// Returns what a start would find about `candidate`, with the history `configured`. Changes nothing. An unreadable
/// file proves nothing, since a validator must be able to leave a broken disk.
pub fn staleness(candidate: Candidate<'_>, configured: &Path, notes: &Notes, params: Option<Params>) -> Option<Stale> {
    let file = &current_history(configured);
    let mut history = StoredJournal::read(StoreFile::History, InMemoryBackend::new()).ok()?;
    match candidate {
        Candidate::Present | Candidate::Relaunched => history = peek(file).ok()??,
        Candidate::Imported(export) => history.import(read_exported(export).ok()?.0).ok()?,
        Candidate::Vouched(key) => history.begin_vouched(key).ok()?,
    }
    let by_blocks = || {
        let head = history.head.as_ref()?;
        let files = BlockFiles::look_at(&notes.dir, notes.network).ok()??;
        let database = DatabaseFile::look_at(StoreFile::Ledger, &notes.dir).ok()??;
        let base = Base::of(&database).ok()?;
        let written = usable_blocks(&files, files.written(base.height()).ok()?, base.height(), Some(head)).ok()?;
        if head.history()?.is_retired || !is_behind(head.tip, written, base.height()) {
            return None;
        }
        if matches!(candidate, Candidate::Relaunched) {
            return Some(Stale::Blocks);
        }
        let blocks = base.blocks(files, written.last).ok()?;
        // The search needs each block's validator set, which the ledger on disk may lack after a crash.
        let lacks_epochs = base.height() < written.last;
        let ledger = if lacks_epochs { replay(base, &blocks, &params?).ok()?.0 } else { Overlay::new(base) };
        lacks_precommit(&history, &blocks, &ledger).ok()?.then_some(Stale::Blocks)
    };
    by_notes(&history, file, notes).or_else(by_blocks)
}

/// Returns the proof that `history`, which is or will be in `file`, is behind the key's last noted signature.
pub(super) fn by_notes(history: &StoredJournal, file: &Path, notes: &Notes) -> Option<Stale> {
    if let Some(real) = notes.holder() {
        return Some(Stale::InUse(real));
    }
    let note = notes.latest()?;
    let lags = history.progress() < note.progress;
    // A copy's own note is never ahead of it, but leads to its original, which may have run under another user or
    // version. A whole copy of a devnet is a network of its own.
    let real = if lags || !notes.machine.is_empty() { real_history(history, &note, file, notes) } else { None };
    let used_vouching = note.origin.as_ref().and_then(|origin| origin.vouching);
    let is_void = history.vouching().is_some_and(|vouching| Some(vouching) != used_vouching);
    // A history that may not sign does no harm, and one that replaces a lost history begins behind the note.
    real.or_else(|| (lags && history.is_complete() && !is_void).then_some(Stale::Noted(note.progress.0)))
}

/// Returns the history that has made the signature of `note`, if that is another file and is in use or further.
fn real_history(history: &StoredJournal, note: &Note, file: &Path, notes: &Notes) -> Option<Stale> {
    let origin = note.origin.as_ref()?;
    let real = current_history(&origin.history);
    let is_of_validator = |head: &HistoryHead| (head.key, head.genesis) == (notes.key, Some(notes.network));
    if is_same_file(&real, file) || !durable_head(&real)?.history().is_some_and(is_of_validator) {
        return None;
    }
    let other = match peek(&real) {
        Err(StoreError::HistoryInUse { .. }) => return Some(Stale::InUse(real)),
        other => other.ok()??,
    };
    let is_further = other.progress() >= note.progress && other.progress() > history.progress();
    (is_further && other.is_complete()).then(|| Stale::Outrun {
        real: link_target(&real),
        target: link_target(file),
        from: origin.dir.clone(),
        to: notes.dir.clone(),
    })
}

/// Returns whether two paths lead to one file. Some systems have no ids, and a mount gives a file a second real path.
fn is_same_file(first: &Path, second: &Path) -> bool {
    id_at(first).is_some_and(|id| id_at(second) == Some(id))
        || first.canonicalize().is_ok_and(|real| second.canonicalize().is_ok_and(|other| real == other))
}

/// Returns whether a block above the tip of `history` has a precommit that it lacks, and for which nobody has vouched.
/// `ledger` must know the epochs of those blocks.
pub(super) fn lacks_precommit(
    history: &StoredJournal,
    blocks: &BlockStore,
    ledger: &Overlay,
) -> Result<bool, StoreError> {
    let head = history.filled_head()?;
    let Some(key) = head.history().filter(|it| it.doubt.is_none() && history.vouching().is_none()).map(|it| it.key)
    else {
        return Ok(false);
    };
    let records: Vec<_> = history.records().cloned().collect();
    // If signing is suspended (D-15), ignore precommits in blocks up to the suspension's time. The suspension already
    // assumes that the vote history lacks signatures from that period.
    let excused_ms = history.suspension().map_or(0, |suspension| suspension.after_ms);
    let epoch = |epoch| StoreFile::Ledger.read(|| ledger.epoch(epoch));
    let mut height = head.tip.next().max(blocks.first());
    while height <= blocks.tip() {
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} or its validators are missing"));
        let block = blocks.block(height)?.ok_or_else(missing)?;
        let header = &block.block.header;
        let Some(own) = epoch(header.epoch)?.ok_or_else(missing)?.validators.index_of(&key) else {
            // The key is no validator in this epoch, so it signed none of its blocks. Skip the epoch. Otherwise, a node
            // that starts with a new key and an empty vote history would read every block of the chain.
            let Some(next) = epoch(header.epoch.next())? else { break };
            height = next.first;
            continue;
        };
        // Precommits that arrived after the quorum are only in the next block's `parent_commit`, so check both.
        let next = blocks.block(height.next())?;
        let mut commits = next.iter().flat_map(|next| &next.block.parent_commit).chain([&block.commit]);
        if header.time_ms > excused_ms && commits.any(|commit| has_unrecorded_precommit(commit, own, &records)) {
            return Ok(true);
        }
        height = height.next();
    }
    Ok(false)
}

impl Stale {
    /// Returns whether the real history is known. A start then refuses, since disabling the key would halt a small
    /// network without need.
    pub const fn names_real(&self) -> bool {
        matches!(self, Self::InUse(_) | Self::Outrun { .. })
    }

    /// Returns the refusal of the history in `file`, with the remedy.
    pub fn refusal(self, file: &Path) -> StoreError {
        match self {
            Self::InUse(path) => StoreError::HistoryInUse { path },
            stale => StoreError::Stale { path: file.to_owned(), text: stale.to_string() },
        }
    }
}

impl fmt::Display for Stale {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const REMEDY: &str = "Put the real history in its place. If that is lost, start the validator without a history, \
                              and see \"Signing is disabled\" in RECOVERY.md";
        let word = |path: &Path| quoted(&path.to_string_lossy());
        match self {
            Self::InUse(real) => write!(f, "a node runs with the real one, {}", word(real)),
            Self::Outrun { real, target, from, to } => {
                let is_elsewhere = !is_same_file(from, to);
                let has_saved = is_elsewhere && rescued::is_waiting(from);
                let can_run = is_elsewhere && from.join(StoreFile::Blocks.name()).exists();
                let [real, target, from, to] = [real, target, from, to].map(|path| word(path));
                write!(f, "the validator has voted on with {real}, so any other history is an old copy. ")?;
                let bring = format!("Make sure that no node runs with that file, and run `mv {real} {target}`");
                if has_saved {
                    write!(f, "{bring}. Bring the blocks that it has saved with `cp -Rp {from}/*.rescued {to}`")
                } else if can_run {
                    // With the history alone, the validator could sign in neither place (D-16): the original would
                    // have no history, and the copy would lack blocks that the history has recorded.
                    write!(
                        f,
                        "Its blocks are in {from}. Start it there. Or give that place up, and replace the files here: \
                         run `cp -Rp {from}/. {to}` and `mv {real} {target}`"
                    )
                } else {
                    write!(f, "{bring}, or set validator.history_file to it")
                }
            }
            Self::Noted(_) => write!(f, "it is an old copy: it lacks a signature that this key has made. {REMEDY}"),
            Self::Blocks => write!(f, "it is an old copy: the data directory has later blocks. {REMEDY}"),
        }
    }
}
