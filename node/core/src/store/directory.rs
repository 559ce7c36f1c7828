//! Identifies and locks the data directory (`SPEC.md` D-8).

use super::file_lock::FileLock;
use super::{StoreError, StoreFile, WatchedFiles};
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use timecoin_common::files::directory_of;
use timecoin_common::platform::{create_private_directory, sync_directory};

/// The file that marks a data directory of TimeCoin and is locked while a node uses it.
pub const LOCK_FILE: &str = "LOCK";
const LOCK_TEXT: &[u8] = b"A running TimeCoin node locks this file. It marks the directory: leave it here.\n";

/// The files of the store that are in the data directory. Each may be a link to another disk.
pub(super) const STORE_FILES: [StoreFile; 3] = [StoreFile::Blocks, StoreFile::Ledger, StoreFile::Journal];

/// A directory found on freshly formatted disks.
const NEW_DISK: &str = "lost+found";

/// Suffixes of files allowed in a directory before the first start: keys, vote histories, settings,
/// genesis, the RPC cookie and logs.
const EARLY_SUFFIXES: [&str; 7] = ["key", "history", "toml", "json", "cookie", "log", "env"];

/// A data directory that belongs to this process until the value is dropped, or the process dies.
#[derive(Debug)]
pub struct DirectoryLock {
    dir: PathBuf,
    /// The locks of [`LOCK_FILE`], which all releases respect, and of the directory, which outlasts that file.
    _locks: [Option<FileLock>; 2],
    pub(super) files: WatchedFiles,
    /// The lock of `blocks/`, to which another directory may have a link.
    folder: OnceLock<FileLock>,
}

impl DirectoryLock {
    /// Creates the directory if there is none (mode 0700) and takes its lock.
    ///
    /// # Errors
    /// [`StoreError::InUse`], [`StoreError::Foreign`], or [`StoreError::Io`].
    pub fn acquire(dir: &Path) -> Result<Self, StoreError> {
        create_durably(dir).map_err(failed("create the directory", dir))?;
        let path = dir.join(LOCK_FILE);
        let is_new = !path.exists();
        if !has_data(dir)
            && let Some(found) = foreign_file(dir).map_err(failed("read the directory", dir))?
        {
            return Err(StoreError::Foreign { dir: dir.to_owned(), found });
        }
        let directory = lock_directory(dir)?;
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)
            .map_err(failed("open the lock file", &path))?;
        lock(&file, dir)?;
        file.write_all(LOCK_TEXT).map_err(failed("write the lock file", &path))?;
        if is_new {
            sync_directory(dir).map_err(failed("sync the directory", dir))?;
        }
        Self::holding([Some(FileLock(file)), directory], dir)
    }

    /// Takes the lock of a directory with data. Writes nothing, so it works on a read-only mount.
    pub(crate) fn of_data(dir: &Path) -> Result<Self, StoreError> {
        if !has_data(dir) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        let directory = lock_directory(dir)?;
        let path = dir.join(LOCK_FILE);
        if is_missing(&path) {
            return Self::holding([None, directory], dir);
        }
        // NFS locks only files that are open for writing. Fall back to reading for a read-only mount.
        let file = File::options().read(true).write(true).open(&path).or_else(|_| File::open(&path));
        let file = file.map_err(failed("open the lock file", &path))?;
        lock(&file, dir)?;
        Self::holding([Some(FileLock(file)), directory], dir)
    }

    fn holding(locks: [Option<FileLock>; 2], dir: &Path) -> Result<Self, StoreError> {
        let lock = Self { dir: dir.to_owned(), _locks: locks, files: WatchedFiles::default(), folder: OnceLock::new() };
        check_access(dir)?;
        lock.lock_folder()?;
        Ok(lock)
    }

    /// Locks `blocks/`, if it exists and the system can lock a directory.
    pub(super) fn lock_folder(&self) -> Result<(), StoreError> {
        let dir = self.dir.join(super::SEGMENT_FOLDER);
        if self.folder.get().is_none()
            && let Ok(folder) = File::open(&dir)
        {
            if matches!(folder.try_lock(), Err(TryLockError::WouldBlock)) {
                return Err(StoreError::InUse { dir });
            }
            self.folder.get_or_init(|| FileLock(folder));
        }
        Ok(())
    }

    /// Returns an error unless this process may change the files.
    pub(super) fn check_writable(&self) -> Result<(), StoreError> {
        let path = self.dir.join(LOCK_FILE);
        let opened = File::options().write(true).create(true).truncate(false).open(&path);
        opened.map(drop).map_err(failed("open the lock file", &path))
    }

    /// Returns the directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Creates a private directory with its parents, whose names survive a power failure.
pub(super) fn create_durably(dir: &Path) -> std::io::Result<()> {
    let new: Vec<_> = dir.ancestors().take_while(|part| part.file_name().is_some() && !part.exists()).collect();
    create_private_directory(dir)?;
    new.into_iter().try_for_each(|part| sync_directory(directory_of(part)))
}

/// Returns whether `dir` is a data directory. Operators delete lock files after a crash, so any file counts whose
/// name only a node would choose.
pub(super) fn has_data(dir: &Path) -> bool {
    let names = [
        LOCK_FILE,
        StoreFile::Blocks.name(),
        StoreFile::Ledger.name(),
        "ledger.reserve",
        super::rescued::RESCUED_BLOCKS,
    ];
    names.iter().any(|name| !is_missing(&dir.join(name)))
        || super::segment_files(dir).is_ok_and(|segments| !segments.is_empty())
        || super::snapshots::retained::files_in(dir).next().is_some()
}

/// Locks the directory itself, if the system can. Fails if a node runs in it whose lock file was deleted.
fn lock_directory(dir: &Path) -> Result<Option<FileLock>, StoreError> {
    match File::open(dir).map(|file| (file.try_lock(), file)) {
        Ok((Ok(()), file)) => Ok(Some(FileLock(file))),
        Ok((Err(TryLockError::WouldBlock), _)) => Err(StoreError::InUse { dir: dir.to_owned() }),
        _ => Ok(None),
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
    check_links(dir)
}

/// Refuses dangling links. A disk that is not mounted does not mean that its files are lost.
pub(super) fn check_links(dir: &Path) -> Result<(), StoreError> {
    let needs_target = |path: &PathBuf| path.is_symlink() && !super::rescued::copy_of(path).exists();
    for path in STORE_FILES.map(|file| dir.join(file.name())).into_iter().filter(needs_target) {
        path.metadata().map_err(failed("open", &path))?;
    }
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
        let is_empty_folder = [super::SEGMENT_FOLDER, "snapshots"].iter().any(|folder| name == Path::new(folder))
            && dir.join(&name).read_dir().is_ok_and(|mut entries| entries.next().is_none());
        if !is_of_disk && !is_empty_folder && !EARLY_SUFFIXES.contains(&suffix) {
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
