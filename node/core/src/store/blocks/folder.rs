//! The place of the segment files: `blocks/`, or a simulated disk.

use super::segment::SEGMENT_BLOCKS;
use crate::store::directory::failed;
use crate::store::watched_files::SEGMENTS_HELD;
use crate::store::{DirectoryLock, StoreError};
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use timecoin_common::files::directory_of;
use timecoin_common::platform::{create_private_directory, sync_directory};

/// Subdirectory of the data directory with the segments.
pub const FOLDER: &str = "blocks";
/// File extension of segments.
const SUFFIX: &str = ".blocks";

/// Numbered files that hold the segments of blocks.
pub trait SegmentFolder: Debug + Send + Sync + 'static {
    /// Opens a file for reading, if it exists.
    ///
    /// # Errors
    /// The disk failed.
    fn open(&self, number: u64) -> io::Result<Option<Box<dyn StorageBackend>>>;

    /// Opens or creates a file for writing. Its name is durable when this returns.
    ///
    /// # Errors
    /// The disk failed.
    fn create(&self, number: u64) -> io::Result<Box<dyn StorageBackend>>;

    /// Removes a file.
    ///
    /// # Errors
    /// The disk failed.
    fn remove(&self, number: u64) -> io::Result<()>;

    /// Returns the numbers of all files, in any order.
    ///
    /// # Errors
    /// The disk failed.
    fn numbers(&self) -> io::Result<Vec<u64>>;

    /// Returns the data directory that errors name, if there is one.
    fn dir(&self) -> &Path {
        Path::new("")
    }
}

/// Returns the path of a segment within the data directory. It is named after its first height.
pub(crate) fn name_of(number: u64) -> PathBuf {
    Path::new(FOLDER).join(format!("{:010}{SUFFIX}", number.saturating_mul(SEGMENT_BLOCKS)))
}

/// Returns the paths of the segments of a data directory, in ascending order. Their folder may be a
/// disk with other files.
pub fn segment_files(dir: &Path) -> Result<Vec<PathBuf>, StoreError> {
    let mut numbers = InDirectory::new(dir).numbers().map_err(failed("list", &dir.join(FOLDER)))?;
    numbers.sort_unstable();
    Ok(numbers.into_iter().map(|number| dir.join(name_of(number))).collect())
}

/// The segments of a data directory.
#[derive(Debug)]
pub struct InDirectory {
    dir: PathBuf,
    /// The lock of a running node, which takes in the folder once that exists.
    lock: Option<Arc<DirectoryLock>>,
}

impl InDirectory {
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), lock: None }
    }

    /// Returns the folder of a running node, and has its latest segments watched (D-32).
    pub fn locked(lock: &Arc<DirectoryLock>) -> Self {
        let folder = Self { dir: lock.dir().to_owned(), lock: Some(Arc::clone(lock)) };
        for number in BTreeSet::from_iter(folder.numbers().unwrap_or_default()).into_iter().rev().take(SEGMENTS_HELD) {
            // Ignore a failure to monitor the file for deletion. If it cannot be opened, the first read reports that.
            let _ = lock.files.watch_segment(number, &folder.dir);
        }
        folder
    }

    fn find(&self, number: u64) -> PathBuf {
        let path = self.dir.join(name_of(number));
        self.lock.as_ref().map(|lock| lock.files.find_segment(&path)).unwrap_or(path)
    }
}

fn backend(file: File) -> io::Result<Box<dyn StorageBackend>> {
    Ok(Box::new(FileBackend::new(file).map_err(io::Error::other)?))
}

fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    result.map(Some).or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(None) } else { Err(error) })
}

impl SegmentFolder for InDirectory {
    fn dir(&self) -> &Path {
        &self.dir
    }

    fn open(&self, number: u64) -> io::Result<Option<Box<dyn StorageBackend>>> {
        if_exists(File::open(self.find(number)))?.map(backend).transpose()
    }

    fn create(&self, number: u64) -> io::Result<Box<dyn StorageBackend>> {
        let path = self.find(number);
        create_private_directory(directory_of(&path))?;
        self.lock.as_deref().map_or(Ok(()), DirectoryLock::lock_folder).map_err(io::Error::other)?;
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&path)?;
        sync_directory(directory_of(&path))?;
        sync_directory(directory_of(directory_of(&path)))?;
        if let Some(lock) = &self.lock {
            // Monitor the file for deletion if possible. Running out of file descriptors must not fail a block's write.
            let _ = lock.files.watch_segment(number, &self.dir);
        }
        backend(file)
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        let path = self.dir.join(name_of(number));
        if let Some(lock) = &self.lock {
            lock.files.forget_segment(&path);
        }
        if_exists(std::fs::remove_file(path)).map(drop)
    }

    fn numbers(&self) -> io::Result<Vec<u64>> {
        let mut numbers = Vec::new();
        for entry in if_exists(std::fs::read_dir(self.dir.join(FOLDER)))?.into_iter().flatten() {
            let name = entry?.file_name();
            let first = name.to_str().and_then(|name| name.strip_suffix(SUFFIX)?.parse::<u64>().ok());
            let number = first.map(|first| first / SEGMENT_BLOCKS);
            numbers.extend(number.filter(|number| name_of(*number).file_name() == Some(&name)));
        }
        Ok(numbers)
    }
}
