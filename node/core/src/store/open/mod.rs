//! Opening a data directory (`SPEC.md` D-5, D-8).

mod fit;
mod signer;

pub(super) use fit::{is_behind, last_durable};
pub use signer::confirm_last_block;
pub(super) use signer::usable_blocks;

use super::blocks::folder::{FOLDER, InDirectory, SegmentFolder, segment_files};
use super::blocks::{BlockFiles, BlockStore, damage};
use super::database::schema::{self, Layout, META};
use super::database::{DatabaseFile, durable_write};
use super::directory::{DirectoryLock, failed, remove};
use super::disks::fill_reserve;
use super::journal::history::{HistoryAt, HistoryHead};
use super::journal::notes::Notes;
use super::journal::open_history::{OpenHistory, discard_copy};
use super::journal::{JournalFile, Owner, StoredJournal, history_files, replay};
use super::ledger::backlog::{CheckpointThread, Checkpoints};
use super::ledger::base::Base;
use super::ledger::published::Published;
use super::ledger::rebuild::rebuild;
use super::ledger::tables::META_SPARSE;
use super::ledger::{LedgerStore, checkpoint};
use super::maintenance::check_ledger;
use super::reader::ChainReader;
use super::snapshots::{adoption, load};
use super::{StoreError, StoreFile, rescued};
use crate::bounds::LAYERS_MAX;
use fit::Fit;
use redb::StorageBackend;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::block::Commit;
use timecoin_protocol::bounds::tip_age_ms_max;
use timecoin_protocol::engine::{Cause, Past, Record};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{ChainState, genesis_state};
use timecoin_protocol::validator::Height;

/// File in the data directory that makes the next start check the whole ledger (D-25).
const SUSPECT_FILE: &str = "ledger.suspect";

/// Makes the next start in `dir` check the whole ledger, so that a node which stopped at damage is
/// not reported ready again.
pub(crate) fn suspect_ledger(dir: &Path) {
    // Ignore a failure: without this marker, the next start merely runs until it meets the damage again.
    let _ = std::fs::write(dir.join(SUSPECT_FILE), "");
}

/// The opened storage, and the state to resume from.
#[derive(Debug)]
pub struct Opened {
    /// The journal, for committing turns.
    pub journal: JournalFile,
    /// The engine's ledger. It is at `state` until the blocks in `records` are pushed.
    pub ledger: LedgerStore,
    /// Read access for all other components.
    pub reader: Arc<ChainReader>,
    /// The chain state at the checkpoint.
    pub state: ChainState,
    /// The commit of the checkpoint's block; `None` at genesis.
    pub last_commit: Option<Commit>,
    /// The records to replay, in order, including the blocks above the checkpoint. May include
    /// records of heights up to the checkpoint.
    pub records: Vec<Record>,
    /// State of the vote history (D-14…D-19). Empty for a node without a validator key.
    ///
    /// If the history is newer than the blocks, its records are not in `records`, and `doubt` says
    /// so. `Consensus::restore` keeps them until the blocks are back. Any other user of the journal
    /// drops them with its first write, and must disable signing.
    pub past: Past,
}

/// Ways to open storage.
#[derive(Debug)]
pub struct Store;

impl Store {
    /// Opens the data directory `dir`; a new one is filled with the genesis UTXO set.
    ///
    /// # Errors
    /// [`StoreError`]: the directory is in use, foreign or damaged, or the disk failed.
    pub fn open(dir: &Path, genesis: &Genesis) -> Result<Opened, StoreError> {
        Self::open_with(dir, genesis, None)
    }

    /// Opens the data directory `dir` of a validator, whose journal is its vote history.
    ///
    /// # Errors
    /// [`StoreError`] as from [`open`](Self::open), and if the history is in use, of another key or
    /// network, or retired.
    pub fn open_with(dir: &Path, genesis: &Genesis, history: Option<&HistoryAt>) -> Result<Opened, StoreError> {
        Self::open_noting(dir, genesis, history, &Notes::directories(genesis.network))
    }

    /// Like [`open_with`](Self::open_with), on a machine that keeps its notes in `directories` (D-33).
    ///
    /// # Errors
    /// As from [`open_with`](Self::open_with).
    pub fn open_noting(
        dir: &Path,
        genesis: &Genesis,
        history: Option<&HistoryAt>,
        directories: &[PathBuf],
    ) -> Result<Opened, StoreError> {
        genesis.check().map_err(StoreError::Genesis)?;
        let lock = Arc::new(DirectoryLock::acquire(dir)?);
        if rescued::adopt(dir, genesis.hash())? {
            tracing::warn!("an earlier run has lost files; the data that it saved is put back");
        }
        adoption::finish(dir, genesis)?;
        let create = |file: StoreFile| {
            let database = DatabaseFile::create(file, &dir.join(file.name()))?;
            lock.files.watch_database(file, dir).map(|()| database)
        };
        let notes = history.map(|at| (Notes::of(at.key, genesis.hash(), dir, directories), at.path.clone()));
        let owner = history.map(HistoryAt::current);
        let (journal, history) = match history.zip(owner.as_ref()) {
            Some((configured, at)) => {
                if !at.path.exists() {
                    // The key may have signed with a history that is lost, so create one that disables signing (D-16).
                    history_files::create_file(&at.path, at.key, Some(Cause::Missing))?;
                }
                let file = history_files::lock_file(&at.path)?;
                let watched = file.try_clone().map_err(failed("open", &at.path))?;
                let watched = OpenHistory::new(watched, &configured.path, &at.path);
                let journal = StoredJournal::read_file(StoreFile::History, file)?;
                discard_copy(&configured.path, &at.path, &journal);
                (journal, Some(watched))
            }
            None => (open_journal(dir)?, None),
        };
        let files = Files {
            journal,
            owner,
            notes,
            blocks: create(StoreFile::Blocks)?,
            folder: Some(Box::new(InDirectory::locked(&lock))),
            ledger: create(StoreFile::Ledger)?,
            lock: Some(lock),
        };
        let mut opened = files.open(genesis, |published| {
            let failed =
                |source| StoreError::Io { what: "start a checkpoint thread for", path: dir.to_owned(), source };
            CheckpointThread::start(published).map(Checkpoints::Background).map_err(failed)
        })?;
        opened.journal.history = history;
        if let Err(error) = fill_reserve(dir) {
            tracing::warn!(%error, "no space was reserved for pruning on a full disk");
        }
        Ok(opened)
    }

    /// Opens storage on custom backends, such as simulated disks, with the vote history of any `owner` as the journal.
    /// Checkpoints run inside `publish`, to keep runs deterministic. Without a `folder` in place of `blocks/`, all blocks
    /// stay in the one backend.
    ///
    /// # Errors
    /// As from [`open_with`](Self::open_with), except for errors of files and directories.
    pub fn open_on<B: StorageBackend>(
        disks: Disks<B>,
        folder: Option<Box<dyn SegmentFolder>>,
        genesis: &Genesis,
        owner: Option<PublicKey>,
    ) -> Result<Opened, StoreError> {
        let files = Files {
            folder,
            journal: StoredJournal::read(StoreFile::Journal, disks.journal)?,
            blocks: DatabaseFile::on(StoreFile::Blocks, disks.blocks)?,
            ledger: DatabaseFile::on(StoreFile::Ledger, disks.ledger)?,
            owner: owner.map(|key| HistoryAt { path: PathBuf::new(), key }),
            notes: None,
            lock: None,
        };
        files.open(genesis, |_| Ok(Checkpoints::Inline))
    }
}

/// Storage backends that replace the files of a data directory.
#[derive(Clone, Debug)]
pub struct Disks<B> {
    /// Replaces `journal.log`.
    pub journal: B,
    /// Replaces `blocks.redb`.
    pub blocks: B,
    /// Replaces `ledger.redb`.
    pub ledger: B,
}

/// Returns whether a data directory is missing, or has neither databases nor anything to adopt.
pub fn is_unused(dir: &Path) -> bool {
    let is_missing = |name: &&str| dir.join(name).try_exists().is_ok_and(|exists| !exists);
    [StoreFile::Blocks.name(), StoreFile::Ledger.name(), adoption::FINISHED, rescued::RESCUED_BLOCKS]
        .iter()
        .all(is_missing)
}

/// Opens the journal of a node without a validator key. The directory lock protects it.
fn open_journal(dir: &Path) -> Result<StoredJournal, StoreError> {
    let path = dir.join(StoreFile::Journal.name());
    let opened = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
    let file = opened.map_err(|source| StoreError::Io { what: "open", path, source })?;
    StoredJournal::read_file(StoreFile::Journal, file)
}

/// The opened files, not yet checked for consistency.
struct Files {
    journal: StoredJournal,
    /// The validator, if the journal is a vote history.
    owner: Option<HistoryAt>,
    /// The validator's notes, and the configured path, which a rescued history has left. `None` on custom backends.
    notes: Option<(Notes, PathBuf)>,
    blocks: DatabaseFile,
    folder: Option<Box<dyn SegmentFolder>>,
    ledger: DatabaseFile,
    lock: Option<Arc<DirectoryLock>>,
}

impl Files {
    fn open(
        self,
        genesis: &Genesis,
        checkpoints: impl FnOnce(&Arc<Published>) -> Result<Checkpoints, StoreError>,
    ) -> Result<Opened, StoreError> {
        let Self { mut journal, owner, notes, blocks, folder, ledger: mut database, lock } = self;
        let dir = lock.as_deref().map(DirectoryLock::dir);
        let network = genesis.hash();
        let layout = schema::layout_of(StoreFile::Ledger, &database, network)?;
        let is_new_ledger = layout != Layout::Current;
        if !is_new_ledger && schema::layout_of(StoreFile::Blocks, &blocks, network)? == Layout::None {
            let base = Base::of(&database)?;
            if base.height().0 > 0 {
                return Err(base.block_gone());
            }
        }
        let files = BlockFiles::new(blocks, folder, network)?;
        if is_new_ledger {
            begin_ledger(&database, &files, genesis, layout)?;
        }
        begin_journal(&mut journal, owner.as_ref(), network)?;
        let suspect = dir.map(|dir| dir.join(SUSPECT_FILE)).filter(|file| file.exists());
        if suspect.is_some() {
            tracing::info!("the last run stopped at a damaged ledger; checking all of it");
            database.check()?;
        }
        load::discard_staged(&database)?;
        shrink_if_sparse(&mut database)?;

        let base = Base::of(&database)?;
        dir.map_or(Ok(()), |dir| check_mounted(dir, &files, base.height()))?;
        let written = files.written(base.height())?;
        // Warn if intact blocks lie beyond a damaged or missing one. Searching for them lists the whole folder, so do
        // it only where trouble is likely: reading the next block fails, or the ledger must be rebuilt from all blocks.
        if (is_new_ledger || files.read(written.last.next()).is_err())
            && let Some(last) = files.last_beyond(written)?
        {
            let missing = written.last.next();
            tracing::warn!(
                "block {missing} is damaged or missing; the stored blocks up to {last} wait until a peer sends it. If no \
                 peer has the later ones, restart the node then"
            );
        }
        let written = usable_blocks(&files, written, base.height(), journal.head.as_ref())?;
        let mut is_quick_restart = false;
        let mut open_notes = None;
        if let Some((at, (notes, configured))) = owner.as_ref().zip(notes) {
            fit::check_notes(&mut journal, &at.path, &notes, written, base.height())?;
            // A validator signs each block, so its note is as old as its last block at most.
            let quick = Duration::from_millis(tip_age_ms_max(genesis.params.block_interval_ms));
            is_quick_restart = notes.has_signed_within(quick);
            open_notes = Some(notes.hold(&configured, journal.vouching())?);
        }
        let (fit, tip) = fit::fit(&mut journal, written, base.height())?;
        // A block above the tip may hold our unrecorded precommit, and we may now sign another at its height. If the
        // history were lost later, we would serve that block, and so prove our own equivocation (D-3). Without a
        // complete history the block stays: the real history may have recorded it, and may still be imported.
        if fit == Fit::Aligned && journal.is_complete() {
            files.forget_above(tip, written)?;
        }
        // `blocks.redb` stores a height up to which all blocks are in the write-ahead log (D-10). If blocks below that
        // height were lost, lower it to the tip. Otherwise a block that we fetch again would count as logged as soon as
        // it is stored, even if a crash then prevents its log entry.
        if files.is_migrated() && files.recorded_tip()? > written.last {
            files.record_tip(tip)?;
        }
        // Only now, since the checks above must see whether the last run has written to `blocks/` (D-26).
        files.migrate()?;
        let blocks = base.blocks(files, tip)?;
        if let Some(file) = suspect {
            check_ledger(&database, &blocks, genesis)?;
            remove(&file)?;
        }
        let (mut state, mut last_commit) = base.resume(&blocks)?;
        list_damage(&blocks, dir);
        let published = Arc::new(Published::new(database, base));
        let checkpoints = checkpoints(&published)?;
        let mut ledger = LedgerStore::new(Arc::clone(&published), Arc::clone(&blocks), checkpoints, lock.clone());
        // The vote history may be older than the blocks for a valid reason, such as its import from another machine.
        // The votes in it must then be replayed after the last block (D-16). So bring the ledger up to that block now:
        // on an older state, the consensus engine would drop those votes and locks as being for a future height.
        if state.height < tip && (is_new_ledger || is_far_behind(&state, tip) || fit == Fit::Behind) {
            state = rebuild(&mut ledger, &blocks, &genesis.params, state)?;
            last_commit = blocks.block(tip)?.map(|block| block.commit.clone());
        }
        let reader = Arc::new(ChainReader::new(published, Arc::clone(&blocks), lock.clone()));
        if fit == Fit::Behind {
            fit::catch_up(&mut journal, &blocks, &reader.ledger())?;
        }
        signer::record(blocks.files(), journal.filled_head()?)?;
        let mut past = Past { is_quick_restart, ..past_of(journal.filled_head()?.history()) };
        if fit == Fit::Ahead {
            past.doubt = Some(Cause::NewerThanBlocks);
            let (first, last) = (tip.next(), journal.filled_head()?.tip);
            tracing::warn!(
                "the data lacks blocks {first} to {last}, which are lost unless a peer or a backup has them"
            );
        }
        let (journal, log) = journal.opened(Arc::clone(&blocks), lock, open_notes)?;
        let records = replay::records(&blocks, log, state.height)?;
        Ok(Opened { journal, ledger, reader, state, last_commit, records, past })
    }
}

/// Initializes a new journal, and refuses one of another network or owner (D-8).
fn begin_journal(
    journal: &mut StoredJournal,
    owner: Option<&HistoryAt>,
    network: GenesisHash,
) -> Result<(), StoreError> {
    match (owner, journal.head.as_ref().map(|head| &head.owner)) {
        (Some(at), _) => history_files::prepare(journal, at, network),
        (None, None) => journal.begin(Owner::Node(network)),
        (None, Some(Owner::Node(found))) if *found == network => Ok(()),
        (None, Some(Owner::Node(found))) => {
            Err(StoreError::OtherGenesis { file: StoreFile::Journal, found: *found, expected: network })
        }
        (None, Some(Owner::Validator(head))) => Err(StoreError::IsHistory(head.key)),
    }
}

/// Fills the ledger with the genesis UTXO set, so that all blocks are applied to it (D-8).
fn begin_ledger(ledger: &DatabaseFile, files: &BlockFiles, genesis: &Genesis, found: Layout) -> Result<(), StoreError> {
    let has_beginning = files.first_from(Height(1))?.is_none_or(|first| first == Height(1));
    match found {
        Layout::Earlier(version) if has_beginning => {
            tracing::info!(version, "the ledger has the layout of an earlier version; rebuilding it");
        }
        // The ledger is outdated, and cannot be rebuilt because the first blocks are not stored.
        Layout::Earlier(version) => return Err(StoreFile::Ledger.other_version(version)),
        _ if has_beginning => {}
        _ => tracing::warn!("the ledger and the first blocks are missing; fetching the chain again"),
    }
    let state = genesis_state(genesis)?;
    StoreFile::Ledger.tried(|| checkpoint::write_genesis(ledger, genesis, &state))
}

/// Refuses an empty `blocks/` that should have the last block of a checkpoint or a stop, unless a repair has accepted
/// the loss. New blocks in a bare mount point would vanish when the disk is mounted (D-8).
fn check_mounted(dir: &Path, files: &BlockFiles, checkpoint: Height) -> Result<(), StoreError> {
    let folder = dir.join(FOLDER);
    let last = checkpoint.max(files.recorded_tip()?);
    let is_lost = files.is_migrated() && last.0 > 0 && !files.has_place(last);
    if !is_lost || !folder.exists() || !segment_files(dir)?.is_empty() {
        return Ok(());
    }
    // Start only if the operator has accepted the loss by running `timed db repair`, which lists lost blocks as
    // damaged. Look up one block that it must have listed: the one at the ledger's height if that is lost, or else the
    // first lost one above it.
    let has_checkpoint = checkpoint.0 == 0 || files.has_place(checkpoint);
    let listed = if has_checkpoint { files.written(checkpoint)?.last.next() } else { checkpoint };
    if damage::load(dir).range_with(listed).is_none() {
        let cause =
            "it has none; is its disk mounted? If they are lost, run `timed db repair`, and the node fetches them";
        return Err(failed("find the blocks in", &folder)(std::io::Error::other(cause)));
    }
    Ok(())
}

/// Compacts a ledger that pruning has left mostly unused. That needs a file without readers.
fn shrink_if_sparse(ledger: &mut DatabaseFile) -> Result<(), StoreError> {
    if !StoreFile::Ledger.read(|| Base::open(ledger, None)?.is_sparse())? {
        return Ok(());
    }
    tracing::info!("compacting the ledger, since many blocks were removed");
    shrink_ledger(ledger)
}

/// Compacts the ledger. An interrupted compaction does not delay the next start again.
pub(super) fn shrink_ledger(ledger: &mut DatabaseFile) -> Result<(), StoreError> {
    StoreFile::Ledger.tried(|| {
        let transaction = durable_write(ledger)?;
        transaction.open_table(META)?.remove(META_SPARSE)?;
        Ok::<_, redb::Error>(transaction.commit()?)
    })?;
    ledger.shrink()
}

/// Lists the blocks that an earlier run or a repair found damaged (D-27).
fn list_damage(blocks: &BlockStore, dir: Option<&Path>) {
    // So far, opening has read only one block: the one at the ledger's checkpoint. If that is damaged, the end of the
    // block files may be lost. So mark all blocks from the last intact one up to the checkpoint as damaged.
    if let Some(checkpoint) = blocks.damaged().iter().next() {
        let last = blocks.files().last().ok().flatten().unwrap_or_default();
        blocks.list_damaged(&std::iter::once(last.next()..=checkpoint).collect());
    }
    blocks.list_damaged(&dir.map(damage::load).unwrap_or_default());
}

fn past_of(head: Option<&HistoryHead>) -> Past {
    let past = |head: &HistoryHead| Past {
        doubt: head.doubt,
        voted: head.voted.map(|voted| voted.epoch),
        // Always ask a quorum which of our signatures it has seen before signing anything (D-18). The vote history
        // could be a restored backup that lacks our latest votes.
        asks_quorum: true,
        is_quick_restart: false,
    };
    head.map(past).unwrap_or_default()
}

/// Returns whether more blocks are above the checkpoint than a running node allows, as after an
/// interrupted rebuild. Replaying them in the engine would load them all into memory.
fn is_far_behind(state: &ChainState, tip: Height) -> bool {
    let layers_max = u64::try_from(LAYERS_MAX).unwrap_or(u64::MAX);
    tip.0.saturating_sub(state.height.0) > layers_max
}
