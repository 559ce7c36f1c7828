//! Opening a data directory (`SPEC.md` D-5, D-8).

mod fit;

pub(super) use fit::{last_durable, mismatch};

use super::block_file::{self, BlockFile};
use super::database::DatabaseFile;
use super::directory::DirectoryLock;
use super::history::{HistoryAt, HistoryHead};
use super::history_files;
use super::journal::{JournalFile, Origin, Owner, StoredJournal};
use super::ledger_store::LedgerStore;
use super::published::{CheckpointThread, Checkpoints, Published};
use super::reader::ChainReader;
use super::rebuild::rebuild;
use super::replay;
use super::schema::{self, Layout};
use super::snapshot::Snapshot;
use super::take_over;
use super::{StoreError, StoreFile};
use crate::bounds::LAYERS_MAX;
use fit::Fit;
use redb::StorageBackend;
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use timecoin_protocol::block::Commit;
use timecoin_protocol::engine::{Cause, Past, Record};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{ChainState, genesis_state};
use timecoin_protocol::validator::Height;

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
        let lock = Arc::new(DirectoryLock::acquire(dir)?);
        take_over::finish(dir)?;
        let create = |file: StoreFile| DatabaseFile::create(file, &dir.join(file.name()));
        let journal = match history {
            Some(at) => {
                if !at.path.exists() {
                    // A missing history disables signing (D-16).
                    history_files::create_file(&at.path, at.key, Some(Cause::Missing))?;
                }
                history_files::open_file(&at.path)?
            }
            None => open_journal(dir)?,
        };
        let files = Files {
            journal,
            owner: history.cloned(),
            blocks: create(StoreFile::Blocks)?,
            ledger: create(StoreFile::Ledger)?,
            lock: Some(lock),
        };
        files.open(genesis, |published| {
            let failed =
                |source| StoreError::Io { what: "start a checkpoint thread for", path: dir.to_owned(), source };
            CheckpointThread::start(published).map(Checkpoints::Background).map_err(failed)
        })
    }

    /// Opens storage on custom backends, such as simulated disks. Checkpoints run inside `publish`,
    /// to keep runs deterministic.
    ///
    /// # Errors
    /// [`StoreError`] as from [`open`](Self::open), except for directory errors.
    pub fn open_on<B: StorageBackend>(disks: Disks<B>, genesis: &Genesis) -> Result<Opened, StoreError> {
        Self::open_on_with(disks, genesis, None)
    }

    /// Opens storage on custom backends, with the vote history of `owner` as the journal.
    ///
    /// # Errors
    /// As from [`open_with`](Self::open_with), except for file errors.
    pub fn open_on_with<B: StorageBackend>(
        disks: Disks<B>,
        genesis: &Genesis,
        owner: Option<PublicKey>,
    ) -> Result<Opened, StoreError> {
        let files = Files {
            journal: StoredJournal::read(StoreFile::Journal, disks.journal)?,
            blocks: DatabaseFile::on(StoreFile::Blocks, disks.blocks)?,
            ledger: DatabaseFile::on(StoreFile::Ledger, disks.ledger)?,
            owner: owner.map(|key| HistoryAt { path: PathBuf::new(), key }),
            lock: None,
        };
        files.open(genesis, |_| Ok(Checkpoints::Inline))
    }

    /// Treats the vote history on a custom backend as just imported (D-19).
    ///
    /// # Errors
    /// Storage failed, or holds no history.
    pub fn import_history_on(disk: impl StorageBackend) -> Result<(), StoreError> {
        StoredJournal::read(StoreFile::History, disk)?.note_origin(Origin::Imported)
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
    blocks: DatabaseFile,
    ledger: DatabaseFile,
    lock: Option<Arc<DirectoryLock>>,
}

impl Files {
    fn open(
        mut self,
        genesis: &Genesis,
        checkpoints: impl FnOnce(&Arc<Published>) -> Result<Checkpoints, StoreError>,
    ) -> Result<Opened, StoreError> {
        let is_new_ledger = self.fill(genesis)?;
        let base = StoreFile::Ledger.tried(|| Snapshot::open(&self.ledger))?;
        let mut state = base.state().clone();
        let begin = StoreFile::Ledger.tried(|| base.begin())?;
        let written = StoreFile::Blocks.tried(|| block_file::written(&self.blocks))?;
        let (fit, tip) = fit::fit(&mut self.journal, written, &state, begin)?;
        let first = StoreFile::Ledger.tried(|| base.first_block())?;
        let blocks = Arc::new(BlockFile::new(self.blocks, first, tip));
        let mut last_commit = commit_of(&blocks, &state)?;
        if last_commit.is_some()
            && let Some(block) = blocks.block(state.height)?
        {
            state.rules = schema::rules_after(&block)?;
        }
        let published = Arc::new(Published::new(self.ledger, base));
        let checkpoints = checkpoints(&published)?;
        let mut ledger = LedgerStore::new(Arc::clone(&published), Arc::clone(&blocks), checkpoints, self.lock.clone());
        if state.height < tip && (is_new_ledger || is_far_behind(&state, tip) || matches!(fit, Fit::Moved(_))) {
            state = rebuild(&mut ledger, &blocks, &genesis.params, state)?;
            last_commit = commit_of(&blocks, &state)?;
        }
        let reader = Arc::new(ChainReader::new(published, Arc::clone(&blocks), self.lock.clone()));
        if let Fit::Moved(origin) = fit {
            fit::adopt(&mut self.journal, &reader, origin)?;
        }
        let mut past = past_of(self.journal.filled_head()?.history());
        if fit == Fit::Ahead {
            past.doubt = Some(Cause::NewerThanBlocks);
        }
        let (journal, log) = self.journal.opened(Arc::clone(&blocks), self.lock)?;
        let records = replay::records(&blocks, log, state.height)?;
        Ok(Opened { journal, ledger, reader, state, last_commit, records, past })
    }

    /// Initializes new files and refuses those of other networks (D-8). Returns whether the ledger
    /// was new.
    fn fill(&mut self, genesis: &Genesis) -> Result<bool, StoreError> {
        let network = genesis.hash();
        let found = schema::update(StoreFile::Ledger, &self.ledger, network)?;
        match schema::update(StoreFile::Blocks, &self.blocks, network)? {
            Layout::Current => {}
            Layout::None => StoreFile::Blocks.tried(|| schema::fill_blocks(&self.blocks, network))?,
            Layout::Earlier(found) => return Err(StoreFile::Blocks.other_version(found)),
        }
        let is_new_ledger = found != Layout::Current;
        if is_new_ledger {
            self.begin_ledger(genesis, found)?;
        }
        match (&self.owner, self.journal.head.as_ref().map(|head| &head.owner)) {
            (Some(at), _) => history_files::prepare(&mut self.journal, at, network)?,
            (None, None) => self.journal.begin(Owner::Node(network))?,
            (None, Some(Owner::Node(found))) if *found == network => {}
            (None, Some(Owner::Node(found))) => {
                return Err(StoreError::OtherGenesis { file: StoreFile::Journal, found: *found, expected: network });
            }
            (None, Some(Owner::Validator(head))) => return Err(StoreError::IsHistory(head.key)),
        }
        Ok(is_new_ledger)
    }

    /// Fills the ledger with the genesis UTXO set, so that all blocks are applied to it (D-8).
    fn begin_ledger(&self, genesis: &Genesis, found: Layout) -> Result<(), StoreError> {
        let has_beginning = StoreFile::Blocks.tried(|| block_file::has_beginning(&self.blocks))?;
        match found {
            Layout::Earlier(version) if has_beginning => {
                tracing::info!(version, "the ledger has the layout of an earlier version; rebuilding it");
            }
            // The ledger cannot be rebuilt from the stored blocks.
            Layout::Earlier(version) => return Err(StoreFile::Ledger.other_version(version)),
            _ if has_beginning => {}
            _ => {
                tracing::warn!("the ledger and the first blocks are missing; fetching the chain again");
                StoreFile::Blocks.tried(|| block_file::remove_all(&self.blocks))?;
            }
        }
        let state = genesis_state(genesis)?;
        StoreFile::Ledger.tried(|| schema::fill_ledger(&self.ledger, genesis, &state))
    }
}

fn past_of(head: Option<&HistoryHead>) -> Past {
    let past = |head: &HistoryHead| Past {
        doubt: head.doubt,
        voted: head.voted.map(|voted| voted.epoch),
        asks_quorum: true, // recover our signatures after every start (D-18)
    };
    head.map(past).unwrap_or_default()
}

/// Returns whether more blocks are above the checkpoint than a running node allows, as after an
/// interrupted rebuild. Replaying them in the engine would load them all into memory.
pub(super) fn is_far_behind(state: &ChainState, tip: Height) -> bool {
    let layers_max = u64::try_from(LAYERS_MAX).unwrap_or(u64::MAX);
    tip.0.saturating_sub(state.height.0) > layers_max
}

/// Returns the commit of the checkpoint's block. Checkpoints cover only durable blocks, so a
/// missing block means that the files do not belong together (D-8).
fn commit_of(blocks: &BlockFile, state: &ChainState) -> Result<Option<Commit>, StoreError> {
    if state.height.0 == 0 {
        return Ok(None);
    }
    match blocks.block(state.height)? {
        Some(block) if block.block.header.hash() == state.hash => Ok(Some(block.commit.clone())),
        _ => Err(block_gone(state)),
    }
}

/// Returns the error for a checkpoint whose block is missing.
pub(super) fn block_gone(state: &ChainState) -> StoreError {
    StoreFile::Blocks.corrupt(format!(
        "it does not have block {} ({}), which ledger.redb was built from: the files are not of one moment",
        state.height, state.hash
    ))
}
