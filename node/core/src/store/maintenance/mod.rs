//! Maintenance of a node's files, for `timed db` (`SPEC.md` D-22).

mod backup;
mod chain_check;
mod ledger_check;
mod repair;
mod salvage;
mod saved;
mod space;
mod statistics;
mod verify;

pub use backup::{Backup, BackupError, back_up};
pub(super) use ledger_check::check_ledger;
pub use repair::{Remedy, Repair};
pub(super) use saved::save;
pub use statistics::{FileUse, Statistics};
pub use verify::MaintenanceReport;

use super::blocks::BlockFiles;
use super::database::schema::network_of;
use super::database::{DatabaseFile, Scratch};
use super::directory::DirectoryLock;
use super::journal::StoredJournal;
use super::{StoreError, StoreFile, current_history, rescued};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use timecoin_protocol::genesis::Genesis;

/// The files of a stopped node, locked until this is dropped.
#[derive(Debug)]
pub struct Maintenance {
    lock: DirectoryLock,
    /// The vote history file, if the node is a validator.
    history: Option<PathBuf>,
}

impl Maintenance {
    /// Locks the data directory `dir`; `history` is the vote history of a validator.
    ///
    /// # Errors
    /// [`StoreError::NoData`], or [`StoreError::InUse`].
    pub fn of(dir: &Path, history: Option<PathBuf>) -> Result<Self, StoreError> {
        Ok(Self { lock: DirectoryLock::of_data(dir)?, history: history.as_deref().map(current_history) })
    }

    /// Puts back the data that the node has saved when it lost files (D-32). Returns whether there is any.
    pub fn adopt_rescued(&self, genesis: &Genesis) -> Result<bool, StoreError> {
        rescued::adopt(self.lock.dir(), genesis.hash())
    }

    /// Opens the existing blocks for changes.
    fn open_blocks(&self, genesis: &Genesis) -> Result<BlockFiles, StoreError> {
        BlockFiles::in_directory(self.open(StoreFile::Blocks)?, self.lock.dir(), genesis.hash())
    }

    /// Opens an existing database for changes.
    fn open(&self, file: StoreFile) -> Result<DatabaseFile, StoreError> {
        self.lock.check_writable()?;
        rescued::check_adopted(self.lock.dir())?;
        if !self.path(file).exists() {
            let source =
                io::Error::new(ErrorKind::NotFound, "it does not exist; start the node once, which creates it");
            return Err(StoreError::Io { what: "open", path: self.path(file), source });
        }
        DatabaseFile::open(file, &self.path(file))
    }

    /// Returns all storage files with their paths.
    fn files(&self) -> [(StoreFile, PathBuf); 3] {
        let in_directory = |file: StoreFile| (file, self.lock.dir().join(file.name()));
        let journal = match &self.history {
            Some(path) => (StoreFile::History, path.clone()),
            None => in_directory(StoreFile::Journal),
        };
        [journal, in_directory(StoreFile::Blocks), in_directory(StoreFile::Ledger)]
    }

    fn path(&self, file: StoreFile) -> PathBuf {
        self.lock.dir().join(file.name())
    }

    /// Opens a database without modifying it. Returns `None` if there is no file.
    fn look_at(&self, file: StoreFile) -> Result<Option<DatabaseFile>, StoreError> {
        DatabaseFile::look_at(file, self.lock.dir())
    }

    /// Opens the blocks of any network without modifying them, if there are any.
    fn look_at_blocks(&self) -> Result<Option<BlockFiles>, StoreError> {
        let Some(database) = self.look_at(StoreFile::Blocks)? else { return Ok(None) };
        let Some((_, network)) = network_of(StoreFile::Blocks, &database)? else { return Ok(None) };
        BlockFiles::in_directory(database, self.lock.dir(), network).map(Some)
    }

    /// Reads the journal without modifying it. Returns `None` if there is no file.
    fn read_journal(&self) -> Result<Option<StoredJournal>, StoreError> {
        let [(name, path), ..] = self.files();
        let Some(disk) = Scratch::open(&path)? else { return Ok(None) };
        StoredJournal::read(name, disk).map(Some)
    }
}
