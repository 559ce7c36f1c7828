//! Decides whether a vote history is stale (`SPEC.md` D-16, `STORE.md` D-33).
//!
//! An old copy of a history looks like the real one, and a validator that used it could sign twice. The rule is: **a
//! history is stale if anything on this machine shows that its key has signed more.** A start and all commands ask
//! [`judge`], which hears three witnesses:
//!
//! | Witness | Exposes |
//! |---|---|
//! | the history with which this data last ran, at its own path | a copy or move of a running node, a changed setting |
//! | the [notes](super::journal::last_signed) of this data directory, and of the one that it was copied from | a restore, down to one vote |
//! | the blocks | a restore that has reached the notes too |
//!
//! Each witness is only a path to look at, and is believed for its content: the same key and network, and more progress.
//! So none depends on whether another file exists, or on what another defence has done.
//!
//! A machine that was restored as a whole has no witness. Only peers can expose it (D-17, D-18).

use super::blocks::{BlockFiles, BlockStore};
use super::database::DatabaseFile;
use super::journal::history_files::{durable_head, peek, read_exported};
use super::journal::last_signed::{noted_entries, noted_role};
use super::journal::{JournalHead, Provenance, StoredJournal};
use super::ledger::base::Base;
use super::ledger::overlay::Overlay;
use super::ledger::rebuild::replay;
use super::open::{Extent, usable_blocks};
use super::open_file::id_at;
use super::{HistoryHead, Role, StoreError, StoreFile, current_history, rescued};
use crate::platform::link_target;
use redb::backends::InMemoryBackend;
use std::fmt;
use std::path::{Path, PathBuf};
use timecoin_client::text::quoted;
use timecoin_protocol::engine::has_unrecorded_precommit;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// The proof that a vote history is stale.
#[derive(Debug)]
pub(crate) enum Stale {
    /// A node is running with the real history, which is this file.
    InUse(PathBuf),
    /// The real history is at hand, and belongs at `target`.
    Outrun { real: PathBuf, target: PathBuf, data: RealData },
    /// A note names a later signature, made at this tip.
    Noted(Height),
    /// The stored blocks are later.
    Blocks,
}

/// The place of the blocks that belong to the real history.
#[derive(Debug)]
pub(crate) enum RealData {
    /// They are in this node's data directory, or are lost.
    Here,
    /// Its node has saved them in `from` (D-32), and this node needs them in `to`.
    Saved { from: PathBuf, to: PathBuf },
    /// They are in `from`, the original of this node's data directory `to`, which can still run.
    Original { from: PathBuf, to: PathBuf },
}

/// The files of a validator.
#[derive(Clone, Copy, Debug)]
pub(super) struct Site<'a> {
    /// The file that has the history, or is going to get it.
    pub file: &'a Path,
    /// The data directory.
    pub dir: &'a Path,
    pub network: GenesisHash,
}

/// The stored blocks. If they may outrun a real history, `ledger` must know their epochs.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredChain<'a> {
    pub extent: Extent,
    pub blocks: &'a BlockStore,
    pub ledger: &'a Overlay,
}

/// The vote history that a command is about.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Candidate<'a> {
    /// The one that a start would use now.
    Present,
    /// The present history in a relaunch. Its export promises to list all votes, so no excuse for later blocks counts.
    Relaunched,
    /// The one that an import of this file would leave.
    Imported(&'a Path),
    /// The one that vouching for this key would leave.
    Vouched(PublicKey),
}

/// Returns what a start would find about `candidate`, with the history `configured` and the data in `dir`. Changes
/// nothing. An unreadable file proves nothing, since a validator must be able to leave a broken disk.
pub(crate) fn staleness(
    candidate: Candidate<'_>,
    configured: &Path,
    dir: &Path,
    network: GenesisHash,
    params: impl FnOnce() -> Option<Params>,
) -> Option<Stale> {
    let file = &current_history(configured);
    let history = &match candidate {
        Candidate::Present | Candidate::Relaunched => peek(file).ok()??,
        Candidate::Imported(export) => {
            let mut history = StoredJournal::read(StoreFile::History, InMemoryBackend::new()).ok()?;
            history.import(read_exported(export).ok()?.0).ok()?;
            history
        }
        Candidate::Vouched(key) => {
            let mut history = StoredJournal::read(StoreFile::History, InMemoryBackend::new()).ok()?;
            history.begin_vouched(key).ok()?;
            history
        }
    };
    let by_blocks = || {
        let files = BlockFiles::look_at(dir, network).ok()??;
        let database = DatabaseFile::look_at(StoreFile::Ledger, dir).ok()??;
        let base = Base::of(&database).ok()?;
        let head = history.head.as_ref()?;
        let written = usable_blocks(&files, files.written(base.height()).ok()?, base.height(), Some(head)).ok()?;
        let extent = Extent::of(&files, &base, written, head).ok()?;
        if matches!(candidate, Candidate::Relaunched) && !head.history()?.is_retired && extent.is_newer_than(head.tip) {
            return Some(Stale::Blocks);
        }
        let blocks = base.blocks(files, written.last).ok()?;
        // If the blocks are newer than the vote history, `judge` may search them for a precommit of ours that the
        // history lacks. It needs each block's validator set, which the ledger on disk may lack after a crash. In that
        // case, first replay the remaining blocks into the ledger.
        let needs_epochs = extent.is_newer_than(head.tip) && extent.may_outrun(history) && base.height() < written.last;
        let ledger = if needs_epochs { replay(base, &blocks, &params()?).ok()?.0 } else { Overlay::new(base) };
        judge(history, None, Some(StoredChain { extent, blocks: &blocks, ledger: &ledger })).ok()?
    };
    judge(history, Some(Site { file, dir, network }), None).ok()?.or_else(by_blocks)
}

/// Returns the proof that `history` is stale, if the files of `site` or the blocks of `chain` hold one. A start asks
/// about each in turn, since it must know of the files before it chooses its last block.
///
/// # Errors
/// A block that would have to clear the history cannot be read.
pub(super) fn judge(
    history: &StoredJournal,
    site: Option<Site<'_>>,
    chain: Option<StoredChain<'_>>,
) -> Result<Option<Stale>, StoreError> {
    let Some((tip, head)) = history.head.as_ref().and_then(|it| Some((it.tip, it.history()?))) else { return Ok(None) };
    // `history` may be a copy, so look for its original at the paths that the data directory has saved: the one used
    // for the last signature, and the one used at the last start. Earlier releases save only the second.
    let roles = Vec::from_iter(site.iter().flat_map(|it| [noted_role(it.dir), Role::at_last_start(it.dir)]).flatten());
    if let Some(proof) = site.and_then(|site| roles.iter().find_map(|role| real_history(history, head, site, role))) {
        return Ok(Some(proof));
    }
    // Skip the remaining checks if signing with this vote history is disabled anyway. Also skip them if the operator
    // has declared that the key's earlier signatures no longer count.
    if head.doubt.is_some() || head.is_retired || history.provenance() == Some(Provenance::Vouched) {
        return Ok(None);
    }
    // After each signature, the node saves the vote history's tip and entry number in a separate file. A saved number
    // above the history's own proves that the history lacks a signature. But numbering restarts when a lost history is
    // replaced. So skip a replacement that may not sign yet (`is_complete` is false), and ignore numbers saved at a
    // lower tip, which may stem from the lost history.
    if let Some(site) = site
        && history.is_complete()
    {
        let dirs = roles.iter().map(|role| role.dir.as_path()).chain([site.dir]);
        let noted = dirs.flat_map(|dir| noted_entries(dir, site.file, head.key, site.network));
        if let Some((later, _)) = noted.filter(|(at, number)| *at >= tip && *number > history.last_number()).max() {
            return Ok(Some(Stale::Noted(later)));
        }
    }
    let Some(chain) = chain.filter(|chain| chain.extent.is_newer_than(tip)) else { return Ok(None) };
    let is_stale = !chain.extent.may_outrun(history) || has_later_precommit(history, &head.key, tip, chain)?;
    Ok(is_stale.then_some(Stale::Blocks))
}

/// Returns the history of `role` as a proof, if it is another file of the same validator that is in use or further.
fn real_history(history: &StoredJournal, head: &HistoryHead, site: Site<'_>, role: &Role) -> Option<Stale> {
    let real = current_history(role.history.as_ref()?);
    if is_same_file(&real, site.file) {
        return None;
    }
    let is_of_validator = |other: &&HistoryHead| other.key == head.key && other.genesis == Some(site.network);
    let other = match peek(&real) {
        Err(StoreError::HistoryInUse { .. }) => {
            let is_ours = durable_head(&real)?.history().filter(is_of_validator).is_some();
            return is_ours.then_some(Stale::InUse(real));
        }
        other => other.ok()?.filter(StoredJournal::is_complete)?,
    };
    let voted = other.head.as_ref().and_then(JournalHead::history).filter(is_of_validator)?.voted?;
    if (Some(voted), other.last_number()) <= (head.voted, history.last_number()) {
        return None;
    }
    let data = match role.dir.clone() {
        dir if is_same_file(&dir, site.dir) => RealData::Here,
        from if rescued::is_waiting(&from) => RealData::Saved { from, to: site.dir.to_owned() },
        from if from.join(StoreFile::Blocks.name()).exists() => RealData::Original { from, to: site.dir.to_owned() },
        _ => RealData::Here,
    };
    Some(Stale::Outrun { real: link_target(&real), target: link_target(site.file), data })
}

/// Returns whether two paths lead to one file. Some systems have no ids, and a mount gives a file a second real path.
fn is_same_file(first: &Path, second: &Path) -> bool {
    id_at(first).is_some_and(|id| id_at(second) == Some(id))
        || first.canonicalize().is_ok_and(|real| second.canonicalize().is_ok_and(|other| real == other))
}

/// Returns whether a block above `tip` has a precommit of `key` that `history` lacks.
fn has_later_precommit(
    history: &StoredJournal,
    key: &PublicKey,
    tip: Height,
    StoredChain { blocks, ledger, .. }: StoredChain<'_>,
) -> Result<bool, StoreError> {
    let records: Vec<_> = history.records().cloned().collect();
    // If signing is suspended (D-15), ignore precommits in blocks up to the suspension's time. The suspension already
    // assumes that the vote history lacks signatures from that period.
    let excused_ms = history.suspension().map_or(0, |suspension| suspension.after_ms);
    let epoch = |epoch| StoreFile::Ledger.read(|| ledger.epoch(epoch));
    let mut height = tip.next().max(blocks.first());
    while height <= blocks.tip() {
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} or its validators are missing"));
        let block = blocks.block(height)?.ok_or_else(missing)?;
        let header = &block.block.header;
        let Some(own) = epoch(header.epoch)?.ok_or_else(missing)?.validators.index_of(key) else {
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
    pub(crate) const fn names_real(&self) -> bool {
        matches!(self, Self::InUse(_) | Self::Outrun { .. })
    }

    /// Returns the refusal of the history in `file`, with the remedy.
    pub(crate) fn refusal(self, file: &Path) -> StoreError {
        match self {
            Self::InUse(path) => StoreError::HistoryInUse { path },
            stale => StoreError::stale(file, stale.to_string()),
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
            Self::Outrun { real, target, data } => {
                let (real, target) = (word(real), word(target));
                write!(f, "the validator has voted on with {real}, so any other history is an old copy. ")?;
                let bring = format!("Make sure that no node runs with that file, and run `mv {real} {target}`");
                match data {
                    RealData::Here => write!(f, "{bring}, or set validator.history_file to it"),
                    RealData::Saved { from, to } => {
                        let (from, to) = (word(from), word(to));
                        write!(f, "{bring}. Bring the blocks that it has saved with `cp -Rp {from}/*.rescued {to}`")
                    }
                    // This data directory is a copy, so advise bringing the original's blocks along with its vote
                    // history. With the history alone, the validator could sign in neither place (D-16): the original
                    // would have no history, and the copy would lack blocks that the history has recorded.
                    RealData::Original { from, to } => {
                        let (from, to) = (word(from), word(to));
                        write!(
                            f,
                            "Its blocks are in {from}. Start it there. Or give that place up, and replace the files here: \
                             run `cp -Rp {from}/. {to}` and `mv {real} {target}`"
                        )
                    }
                }
            }
            Self::Noted(_) => write!(f, "it is an old copy: it lacks a signature that this node has made. {REMEDY}"),
            Self::Blocks => write!(f, "it is an old copy: the data directory has later blocks. {REMEDY}"),
        }
    }
}
