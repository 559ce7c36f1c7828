//! The storage of a [`Host`](crate::host::Host) as files.
//!
//! One thread does all operations in the order of their calls, so no async thread waits for a disk.

use crate::Error;
use crate::host::{Claim, Task};
use crate::keys::{PrivateFileError, directory_of, replace_private};
use crate::platform::{claim, create_private_directory, sync_directory};
use crate::text::{decode, read_bytes_within};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::mem::take;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use tokio::sync::oneshot;
use zeroize::Zeroizing;

/// Size of the largest file, in bytes. That holds the rows of the longest list.
const FILE_BYTES_MAX: usize = 256 << 20;

/// Number of files that are remembered as linked.
const LINKED_MAX: usize = 64;

type Job = Box<dyn FnOnce() + Send>;

thread_local! {
    /// The files that this storage thread has claimed.
    static CLAIMS: RefCell<BTreeMap<PathBuf, Weak<Locked>>> = RefCell::default();
    /// The last files to which it has appended. Their entries in their directories are durable.
    static LINKED: RefCell<Vec<PathBuf>> = RefCell::default();
}

/// The queue of the storage thread, which starts with its first job.
#[derive(Clone, Debug, Default)]
pub(super) struct Storage(Arc<OnceLock<mpsc::Sender<Job>>>);

/// A claimed file.
#[derive(Debug)]
struct Claimed {
    storage: Storage,
    path: PathBuf,
    /// `None` only while it is dropped.
    file: Option<Arc<Locked>>,
}

#[derive(Debug)]
struct Locked {
    file: File,
}

impl Drop for Locked {
    fn drop(&mut self) {
        // A child process that is being started shares the descriptor, and would keep the lock.
        let _ = self.file.unlock();
    }
}

/// Returns `None` in place of an error about a missing file.
fn if_present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

/// Reads a file. SMB mounts serve a locked file only through the descriptor that holds the lock.
fn read_file(path: &Path, offset: usize) -> io::Result<Zeroizing<Vec<u8>>> {
    let read = |mut file: &File| {
        file.seek(SeekFrom::Start(offset as u64))?;
        read_bytes_within(file, FILE_BYTES_MAX)
    };
    read(&File::open(path)?)
        .or_else(|error| read(&CLAIMS.with_borrow(|claims| claims.get(path)?.upgrade()).ok_or(error)?.file))
}

/// Creates a private directory with its parents, and makes their entries durable.
fn create_directory(directory: &Path) -> Result<(), Error> {
    let is_new = |path: &&Path| !path.as_os_str().is_empty() && !path.exists();
    let new: Vec<&Path> = directory.ancestors().take_while(is_new).collect();
    let created = if new.is_empty() { Ok(()) } else { create_private_directory(directory) };
    let synced = created.and_then(|()| new.iter().try_for_each(|path| sync_directory(directory_of(path))));
    synced.map_err(Error::io("create", directory))
}

/// Makes a file's entry in its directory durable, unless that is known. Its creator may have been killed before doing so.
fn link(path: &Path, file: &File) -> io::Result<()> {
    LINKED.with_borrow_mut(|linked| {
        // An empty file may be a new one with an old name.
        if file.metadata()?.len() == 0 || !linked.iter().any(|known| known == path) {
            sync_directory(directory_of(path))?;
            linked.truncate(LINKED_MAX);
            linked.insert(0, path.to_owned());
        }
        Ok(())
    })
}

impl Storage {
    fn queue(&self, job: Job) {
        let start = || {
            let (sender, jobs) = mpsc::channel::<Job>();
            // Without the thread, each job is dropped, and its task fails.
            let _ =
                std::thread::Builder::new().name("storage".to_owned()).spawn(|| jobs.into_iter().for_each(|job| job()));
            sender
        };
        let _ = self.0.get_or_init(start).send(job);
    }

    pub(super) fn run<T: Send + 'static>(
        &self,
        path: PathBuf,
        operation: impl FnOnce(&Path) -> Result<T, Error> + Send + 'static,
    ) -> Task<'static, Result<T, Error>> {
        let (sender, result) = oneshot::channel();
        let lost = Error::io("use", path.clone());
        self.queue(Box::new(move || drop(sender.send(operation(&path)))));
        Box::pin(async { result.await.map_err(|_| lost(io::Error::other("the storage thread does not run")))? })
    }

    pub(super) fn read(&self, file: PathBuf) -> Task<'static, Result<Option<String>, Error>> {
        self.read_from(file, 0)
    }

    pub(super) fn read_from(&self, file: PathBuf, offset: usize) -> Task<'static, Result<Option<String>, Error>> {
        self.run(file, move |path| {
            let unreadable = |source| PrivateFileError::Io { action: "read", path: path.to_owned(), source };
            let bytes = if_present(read_file(path, offset)).map_err(unreadable)?;
            // A crash may leave any bytes at the end of a record.
            let text = |bytes: &[u8]| {
                decode(bytes).map_or_else(|_| String::from_utf8_lossy(bytes).into(), |mut text| take(&mut *text))
            };
            // State files hold no keys, so taking the buffers saves the time of wiping them.
            Ok(bytes.map(|mut bytes| text(&take(&mut *bytes))))
        })
    }

    pub(super) fn write(&self, file: PathBuf, text: String) -> Task<'static, Result<(), Error>> {
        self.run(file, move |path| {
            create_directory(directory_of(path))?;
            Ok(replace_private(path, text.as_bytes())?)
        })
    }

    pub(super) fn remove(&self, file: PathBuf) -> Task<'static, Result<(), Error>> {
        self.run(file, |path| {
            let removed = std::fs::remove_file(path).and_then(|()| sync_directory(directory_of(path)));
            if_present(removed).map(drop).map_err(Error::io("remove", path))
        })
    }

    pub(super) fn list(&self, directory: PathBuf) -> Task<'static, Result<Vec<String>, Error>> {
        self.run(directory, |path| {
            let name = |entry: io::Result<std::fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into_owned());
            let names = path.read_dir().and_then(|entries| entries.map(name).collect());
            Ok(if_present(names).map_err(Error::io("read", path))?.unwrap_or_default())
        })
    }

    pub(super) fn claim(&self, file: PathBuf, create: bool) -> Task<'static, Result<Option<Box<dyn Claim>>, Error>> {
        let storage = self.clone();
        self.run(file, move |path| {
            if create && !path.exists() {
                // Each time, because systems remove temporary directories that are idle.
                create_directory(directory_of(path))?;
                match File::create_new(path) {
                    Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                        return Err(Error::io("create", path)(error));
                    }
                    _ => {}
                }
            }
            let file = if_present(claim(path)).map_err(Error::io("lock", path))?.flatten();
            let locked = file.map(|file| Arc::new(Locked { file }));
            CLAIMS.with_borrow_mut(|claims| {
                claims.retain(|_, claim| claim.strong_count() > 0);
                claims.extend(locked.as_ref().map(|locked| (path.to_owned(), Arc::downgrade(locked))));
            });
            Ok(locked.map(|file| Box::new(Claimed { storage, path: path.to_owned(), file: Some(file) }) as _))
        })
    }
}

impl Claim for Claimed {
    fn append(&self, text: String) -> Task<'static, Result<(), Error>> {
        let locked = self.file.clone();
        self.storage.run(self.path.clone(), move |path| {
            let append = |Locked { file }: &Locked| {
                link(path, file)?;
                (&*file).write_all(text.as_bytes())?;
                file.sync_data()
            };
            locked.as_deref().map_or(Ok(()), append).map_err(Error::io("write", path))
        })
    }
}

impl Drop for Claimed {
    fn drop(&mut self) {
        let file = self.file.take();
        self.storage.queue(Box::new(move || drop(file)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[tokio::test]
    async fn a_claimed_file_is_read_although_a_second_descriptor_is_refused() {
        let (storage, directory) = (Storage::default(), tempfile::tempdir().unwrap());
        let path = directory.path().join("record");
        let claim = storage.claim(path.clone(), true).await.unwrap().unwrap();
        claim.append("a".to_owned()).await.unwrap();
        std::fs::remove_file(&path).unwrap();
        assert_eq!(storage.read(path.clone()).await.unwrap(), None);
        // Like a locked file on SMB, a directory opens and cannot be read.
        std::fs::create_dir(&path).unwrap();
        assert_eq!(storage.read(path.clone()).await.unwrap().as_deref(), Some("a"));
        drop(claim);
        assert!(storage.read(path).await.is_err());
    }

    #[tokio::test]
    async fn operations_whose_tasks_are_dropped_still_take_effect_in_order() {
        let (storage, directory) = (Storage::default(), tempfile::tempdir().unwrap());
        let path = directory.path().join("deep/record");
        let claim = storage.claim(path.clone(), true).await.unwrap().unwrap();
        assert!(Storage::default().claim(path.clone(), true).await.unwrap().is_none());
        ["a", "b"].into_iter().for_each(|text| drop(claim.append(text.to_owned())));
        drop(claim);
        assert!(storage.claim(path.clone(), false).await.unwrap().is_some());
        assert_eq!(storage.read(path.clone()).await.unwrap().as_deref(), Some("ab"));
        drop(storage.remove(path.clone()));
        assert!(storage.claim(path.clone(), false).await.unwrap().is_none());
        assert_eq!(storage.read(path).await.unwrap(), None);
    }
}
