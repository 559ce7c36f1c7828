//! Identifies and locks the data directory (`SPEC.md` D-8).

use super::file_lock::FileLock;
use super::{StoreError, StoreFile};
use crate::wallet::create_private_directory;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The file that marks a data directory of TimeCoin and is locked while a node uses it.
pub const LOCK_FILE: &str = "LOCK";
const LOCK_TEXT: &[u8] = b"A running TimeCoin node locks this file. It marks the directory: leave it here.\n";

/// A directory found on freshly formatted disks.
const NEW_DISK: &str = "lost+found";

/// Suffixes of files allowed in a directory before the first start: keys, vote histories, settings,
/// genesis, the RPC cookie and logs.
const EARLY_SUFFIXES: [&str; 7] = ["key", "history", "toml", "json", "cookie", "log", "env"];

/// A data directory that belongs to this process until the value is dropped, or the process dies.
#[derive(Debug)]
pub struct DirectoryLock {
    dir: PathBuf,
    _file: FileLock,
}

impl DirectoryLock {
    /// Creates the directory if there is none (mode 0700) and takes its lock.
    ///
    /// # Errors
    /// [`StoreError::InUse`], [`StoreError::Foreign`], or [`StoreError::Io`].
    pub fn acquire(dir: &Path) -> Result<Self, StoreError> {
        create_private_directory(dir).map_err(failed("create the directory", dir))?;
        let path = dir.join(LOCK_FILE);
        if !path.exists()
            && let Some(found) = foreign_file(dir).map_err(failed("read the directory", dir))?
        {
            return Err(StoreError::Foreign { dir: dir.to_owned(), found });
        }
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(failed("open the lock file", &path))?;
        lock(&file, dir)?;
        file.write_all(LOCK_TEXT).map_err(failed("write the lock file", &path))?;
        check_access(dir)?;
        Ok(Self { dir: dir.to_owned(), _file: FileLock(file) })
    }

    /// Takes the lock of a directory with data. Writes nothing, so it works on a read-only mount.
    pub(super) fn of_data(dir: &Path) -> Result<Self, StoreError> {
        let path = dir.join(LOCK_FILE);
        if is_missing(&path) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        // NFS locks only files that are open for writing.
        let file = File::options().read(true).write(true).open(&path).or_else(|_| File::open(&path));
        let file = file.map_err(failed("open the lock file", &path))?;
        lock(&file, dir)?;
        check_access(dir)?;
        Ok(Self { dir: dir.to_owned(), _file: FileLock(file) })
    }

    /// Returns an error unless this process may change the files.
    pub(super) fn check_writable(&self) -> Result<(), StoreError> {
        let path = self.dir.join(LOCK_FILE);
        File::options().write(true).open(&path).map(drop).map_err(failed("open the lock file", &path))
    }

    /// Returns the directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

fn lock(file: &File, dir: &Path) -> Result<(), StoreError> {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => StoreError::InUse { dir: dir.to_owned() },
        TryLockError::Error(error) => failed("lock", &dir.join(LOCK_FILE))(error),
    })
}

/// Returns whether a file is known not to exist. One in a forbidden directory may exist.
pub(super) fn is_missing(path: &Path) -> bool {
    path.metadata().is_err_and(|error| error.kind() != ErrorKind::PermissionDenied)
}

/// Removes a file, or a directory with its content, if it exists.
pub(super) fn remove(path: &Path) -> Result<(), StoreError> {
    let removed = if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    removed
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(failed("delete", path)(error)) })
}

/// Reports files that this process cannot use with their path, which the errors of redb lack.
fn check_access(dir: &Path) -> Result<(), StoreError> {
    for path in [StoreFile::Blocks, StoreFile::Ledger].map(|file| dir.join(file.name())) {
        let error = OpenOptions::new().read(true).write(true).open(&path).err();
        if let Some(error) = error.filter(|error| error.kind() == ErrorKind::PermissionDenied) {
            return Err(failed("open", &path)(error));
        }
    }
    // A link to a disk that is not mounted does not mean that the blocks are lost.
    let folder = dir.join(super::SEGMENT_FOLDER);
    match folder.symlink_metadata() {
        Ok(_) => std::fs::read_dir(&folder).map(drop).map_err(failed("read the directory", &folder)),
        Err(_) => Ok(()),
    }
}

/// Returns the first unexpected file name, in sorted order.
fn foreign_file(dir: &Path) -> std::io::Result<Option<String>> {
    let mut foreign = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        let name = PathBuf::from(entry?.file_name());
        let suffix = name.extension().and_then(|suffix| suffix.to_str()).unwrap_or_default();
        let is_of_disk = name == Path::new(NEW_DISK) || name.to_string_lossy().starts_with('.');
        if !is_of_disk && !EARLY_SUFFIXES.contains(&suffix) {
            foreign.push(name.to_string_lossy().into_owned());
        }
    }
    Ok(foreign.into_iter().min())
}

/// Returns a function that adds the operation and the path to an I/O error.
pub(super) fn failed(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> StoreError + use<> {
    let path = path.to_owned();
    move |source| StoreError::Io { what, path, source }
}
