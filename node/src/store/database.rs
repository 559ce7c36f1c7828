//! A database wrapper that catches redb's panics on damaged pages.

use super::rename::rename_durably;
use super::{StoreError, StoreFile};
use crate::bounds::{BLOCKS_CACHE_BYTES, LEDGER_CACHE_BYTES};
use redb::{Builder, Database, StorageBackend};
use std::ops::{Deref, DerefMut};
use std::path::Path;

/// A database that can be dropped safely even if it is damaged.
#[derive(Debug)]
pub struct DatabaseFile {
    file: StoreFile,
    /// Always `Some` until dropped.
    database: Option<Database>,
}

impl DatabaseFile {
    /// Opens a database that exists.
    ///
    /// # Errors
    /// The file is missing or damaged, or the disk failed.
    pub fn open(file: StoreFile, path: &Path) -> Result<Self, StoreError> {
        Self::of(file, |builder| builder.open(path))
    }

    /// Opens or creates a database. A new file is renamed into place when complete, so a full disk
    /// cannot leave a partial file that looks damaged.
    ///
    /// # Errors
    /// The file is damaged, or the disk failed.
    pub fn create(file: StoreFile, path: &Path) -> Result<Self, StoreError> {
        if !path.exists() {
            let part = path.with_extension("part");
            let failed = |source| StoreError::Io { what: "create", path: path.to_owned(), source };
            if part.exists() {
                std::fs::remove_file(&part).map_err(failed)?;
            }
            drop(Self::of(file, |builder| builder.create(&part))?);
            rename_durably(&part, path).map_err(failed)?;
        }
        Self::of(file, |builder| builder.create(path))
    }

    /// Opens or creates a database on any storage backend.
    ///
    /// # Errors
    /// The database is damaged, or the disk failed.
    pub fn on(file: StoreFile, disk: impl StorageBackend) -> Result<Self, StoreError> {
        Self::of(file, |builder| builder.create_with_backend(disk))
    }

    fn of(
        file: StoreFile,
        open: impl FnOnce(&mut Builder) -> Result<Database, redb::DatabaseError>,
    ) -> Result<Self, StoreError> {
        let mut builder = Builder::new();
        builder.set_cache_size(if file == StoreFile::Ledger { LEDGER_CACHE_BYTES } else { BLOCKS_CACHE_BYTES });
        Ok(Self { file, database: Some(file.tried(|| open(&mut builder))?) })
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
        // Ignore errors: committed data is on disk, and the next start detects the damage.
        let _ = self.file.tried(|| {
            drop(database);
            Ok::<_, redb::Error>(())
        });
    }
}
