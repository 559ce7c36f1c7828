//! Maintenance of a stopped node's files, for `timed db` (`SPEC.md` D-22).

mod chain_check;
mod compact;
mod ledger_check;
mod repair;
mod scratch;
mod statistics;
mod verify;

pub use repair::Remedy;
pub use statistics::{FileUse, Statistics, TableUse};
pub use verify::UpkeepReport;

use super::database::DatabaseFile;
use super::directory::{DirectoryLock, LOCK_FILE};
use super::journal::StoredJournal;
use super::{StoreError, StoreFile};
use scratch::Scratch;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The files of a stopped node, locked until this is dropped.
#[derive(Debug)]
pub struct Upkeep {
    lock: DirectoryLock,
    /// The vote history file, if the node is a validator.
    history: Option<PathBuf>,
}

impl Upkeep {
    /// Locks the data directory `dir`; `history` is the vote history of a validator.
    ///
    /// # Errors
    /// [`StoreError::NoData`], or [`StoreError::InUse`].
    pub fn of(dir: &Path, history: Option<PathBuf>) -> Result<Self, StoreError> {
        if is_missing(&dir.join(LOCK_FILE)) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        Ok(Self { lock: DirectoryLock::acquire(dir)?, history })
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
        let Some(disk) = opened(&self.path(file))? else { return Ok(None) };
        DatabaseFile::on(file, disk).map(Some)
    }

    /// Reads the journal without modifying it. Returns `None` if there is no file.
    fn read_journal(&self) -> Result<Option<StoredJournal>, StoreError> {
        let [(name, path), ..] = self.files();
        let Some(disk) = opened(&path)? else { return Ok(None) };
        StoredJournal::read(name, disk).map(Some)
    }
}

/// Returns whether a file is known not to exist. One in a forbidden directory may exist.
fn is_missing(path: &Path) -> bool {
    path.metadata().is_err_and(|error| error.kind() != ErrorKind::PermissionDenied)
}

/// Opens a file for inspection, if it exists.
fn opened(path: &Path) -> Result<Option<Scratch>, StoreError> {
    if is_missing(path) {
        return Ok(None);
    }
    let failed = |source| StoreError::Io { what: "read", path: path.to_owned(), source };
    let file = File::open(path).map_err(failed)?;
    match file.try_lock_shared() {
        Ok(()) => Scratch::of(file).map(Some).map_err(failed),
        Err(TryLockError::WouldBlock) => Err(StoreError::HistoryInUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(failed(source)),
    }
}
