//! redb files whose damage becomes an error, never a wrong row or a panic.

mod checked;
mod deferred;
pub(super) mod guard;
mod header;
mod live;
mod page;
pub(super) mod raw;
pub(super) mod schema;
mod scratch;
mod steps;

pub(super) use live::LiveFile;
pub(super) use page::checksum;
pub(super) use scratch::Scratch;
pub(super) use steps::{STEP_ROWS, SteppedWrite};

use super::file_lock::FileLock;
use super::rename::rename_durably;
use super::{LongWork, StoreError, StoreFile};
use crate::bounds::BLOCKS_CACHE_BYTES;
use crate::platform::link_target;
use checked::Checked;
use deferred::Deferred;
use redb::backends::FileBackend;
use redb::{Builder, Database, DatabaseError, Durability, StorageBackend, WriteTransaction};
use std::fs::{File, TryLockError};
use std::ops::{Bound, Deref, DerefMut};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// A position far beyond all data. Its lock still conflicts with one of the whole file.
const UNUSED_BYTE: Bound<u64> = Bound::Included(1 << 62);
/// Size of the ledger's page cache, in bytes. Misses are served by the system's file cache.
const LEDGER_CACHE_BYTES: usize = 64 * 1024 * 1024;

/// Begins a write transaction whose commit is on the disk when it returns.
///
/// Quick-repair commits in two phases and saves the allocator's state, 128 KiB for each GiB of the
/// file. Reopening after a kill then takes milliseconds instead of a walk over all pages.
pub(crate) fn durable_write(database: &Database) -> Result<WriteTransaction, redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    transaction.set_quick_repair(true);
    Ok(transaction)
}

/// A database with checked reads, which can be dropped safely even if it is damaged.
#[derive(Debug)]
pub struct DatabaseFile {
    file: StoreFile,
    /// Always `Some` until dropped.
    database: Option<Database>,
    damage: Arc<OnceLock<String>>,
    is_abandoned: Arc<AtomicBool>,
    disk: Deferred,
    lock: Option<FileLock>,
}

impl DatabaseFile {
    /// Opens a database that exists.
    ///
    /// # Errors
    /// The file is missing or damaged, or the disk failed.
    pub fn open(file: StoreFile, path: &Path) -> Result<Self, StoreError> {
        if path.metadata().map_err(|error| file.failed(error))?.len() == 0 {
            return Err(file.corrupt("it is empty"));
        }
        Self::at(file, path)
    }

    /// Opens a database without modifying it. Returns `None` if there is no file.
    ///
    /// # Errors
    /// The file is damaged, or the disk failed.
    pub(crate) fn look_at(file: StoreFile, dir: &Path) -> Result<Option<Self>, StoreError> {
        Scratch::open(&dir.join(file.name()))?.map(|disk| Self::on(file, disk)).transpose()
    }

    /// Opens or creates a database. A new file is renamed into place when complete, so a full disk
    /// cannot leave a partial file that looks damaged.
    ///
    /// # Errors
    /// The file is damaged, or the disk failed.
    pub fn create(file: StoreFile, path: &Path) -> Result<Self, StoreError> {
        if !path.metadata().is_ok_and(|file| file.len() > 0) {
            let path = &link_target(path);
            let part = path.with_extension("part");
            let failed = |source| StoreError::Io { what: "create", path: path.to_owned(), source };
            if part.exists() {
                std::fs::remove_file(&part).map_err(failed)?;
            }
            drop(Self::at(file, &part)?);
            rename_durably(&part, path).map_err(failed)?;
        }
        Self::at(file, path)
    }

    fn at(file: StoreFile, path: &Path) -> Result<Self, StoreError> {
        let (lock, disk) = file.tried(|| {
            let opened = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
            let lock = FileLock(opened.try_clone()?);
            let disk = FileBackend::new(opened)?;
            let is_in_use = if cfg!(windows) {
                // On Windows, locking the whole file would block a live backup's reads, so lock a byte beyond the data.
                matches!(disk.try_lock_range(UNUSED_BYTE, UNUSED_BYTE), Ok(false))
            } else {
                matches!(lock.0.try_lock(), Err(TryLockError::WouldBlock))
            };
            if is_in_use { Err(DatabaseError::DatabaseAlreadyOpen) } else { Ok((lock, disk)) }
        })?;
        let mut database = Self::on(file, disk)?;
        database.lock = Some(lock);
        Ok(database)
    }

    /// Opens or creates a database on any storage backend.
    ///
    /// # Errors
    /// The database is damaged, or the disk failed.
    pub fn on(file: StoreFile, disk: impl StorageBackend) -> Result<Self, StoreError> {
        let mut builder = Builder::new();
        builder.set_cache_size(if file == StoreFile::Ledger { LEDGER_CACHE_BYTES } else { BLOCKS_CACHE_BYTES });
        file.tried(|| raw::recover(&disk))?;
        let damage = Arc::default();
        let disk = Checked::new(file, disk, Arc::clone(&damage));
        let is_abandoned = Arc::clone(&disk.is_abandoned);
        let disk = Deferred::new(disk);
        let database = file.tried(|| builder.create_with_backend(disk.clone()))?;
        Ok(Self { file, database: Some(database), damage, is_abandoned, disk, lock: None })
    }

    /// Ends all writes, even those that close the database. They would damage a backup that was copied over it,
    /// outlast a stop, or make a part of a write durable.
    pub fn abandon(&self) {
        self.is_abandoned.store(true, Ordering::Relaxed);
    }

    /// Returns the first damage that a read has found.
    pub fn damage(&self) -> Option<StoreError> {
        self.damage.get().map(|reason| self.file.corrupt(reason))
    }

    /// Returns the damage in place of redb's complaint about an earlier error.
    pub fn cause(&self, error: StoreError) -> StoreError {
        let is_sequel =
            matches!(&error, StoreError::Database { source, .. } if matches!(**source, redb::Error::PreviousIo));
        if is_sequel { self.damage().unwrap_or(error) } else { error }
    }

    /// Checks the checksums of all pages, and the list of free ones.
    pub fn check(&mut self) -> Result<(), StoreError> {
        let file = self.file;
        let _work = LongWork::begin(&format!("reading all pages of {file}"));
        match file.tried(|| self.check_integrity()) {
            Ok(true) => Ok(()),
            Ok(false) => Err(StoreError::FreePages { file }),
            Err(error) => Err(self.cause(error)),
        }
    }

    /// Returns unused space to the file system.
    pub(crate) fn shrink(&mut self) -> Result<(), StoreError> {
        let _work = LongWork::begin(&format!("compacting {}", self.file));
        self.file.tried(|| {
            self.compact()?;
            // Compaction does not save redb's allocator state, which the next start would rebuild by reading all pages.
            // An empty commit saves it.
            Ok::<_, redb::Error>(durable_write(self)?.commit()?)
        })
    }
}

impl Deref for DatabaseFile {
    type Target = Database;

    fn deref(&self) -> &Database {
        match &self.database {
            Some(database) => database,
            None => unreachable!("only a drop takes it"),
        }
    }
}

impl DerefMut for DatabaseFile {
    fn deref_mut(&mut self) -> &mut Database {
        match &mut self.database {
            Some(database) => database,
            None => unreachable!("only a drop takes it"),
        }
    }
}

impl Drop for DatabaseFile {
    fn drop(&mut self) {
        let database = self.database.take();
        // Closing a damaged database can fail or panic. Ignore that: committed data is on disk, and the next start
        // detects the damage.
        let _ = self.file.tried(|| {
            drop(database);
            Ok::<_, redb::Error>(())
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: a node did not start while its program started another process.
    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_a_closed_database_locked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blocks.redb");
        let database = DatabaseFile::create(StoreFile::Blocks, &path).unwrap();
        assert!(DatabaseFile::open(StoreFile::Blocks, &path).is_err());
        let _inherited = database.lock.as_ref().unwrap().0.try_clone().unwrap();
        drop(database);
        DatabaseFile::open(StoreFile::Blocks, &path).unwrap();
    }
}
