//! The file of a vote history that is in use. It outlasts `mv`, `rm` and `cp` (`STORE.md` D-32).
//!
//! A sync into a deleted file succeeds, but makes nothing durable. So after each sync, and before its votes leave,
//! the file must still have a name. If it has none, it is the last complete copy: its content is *rescued* into a
//! new file, and the validator votes on with that.

use super::history::HistoryHead;
use super::{JournalHead, StoredJournal};
use crate::mutex::lock;
use crate::platform::{create_link, with_suffix};
use crate::store::directory::create_durably;
use crate::store::open_file::{Displacement, OpenFile};
use crate::store::{StoreError, StoreFile};
use crate::wallet::{directory_of, sync_directory};
use arc_swap::ArcSwapOption;
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::fs::File;
use std::io::{self, ErrorKind, Seek};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// Maximum number of rescued histories beside one whose path is taken.
const RESCUES_MAX: u8 = 9;
/// The end of each warning about a history that the node has written again.
const COPIES_ARE_STALE: &str = "Every copy of it is stale: delete those, and stop the node before you move a vote \
                                history. A restart ends this warning";

/// The offset and the first bytes of a write. Those hold an entry's number and checksum, which no older copy has.
type Sample = (u64, [u8; 32]);

/// Returns the names that a rescued history gets if another file has taken `path`.
pub(crate) fn rescue_names(path: &Path) -> impl Iterator<Item = PathBuf> {
    (1..=RESCUES_MAX).map(move |number| with_suffix(path, &format!(".rescued-{number}")))
}

/// An open vote history.
#[derive(Debug)]
pub(in crate::store) struct HistoryDisk {
    /// Locked during each write, which may hang. So readers get the findings from the other fields.
    state: Mutex<State>,
    /// The last mishap, with its remedy.
    pub warning: ArcSwapOption<String>,
    /// Whether the file has no name, and its rescue has failed. Nothing may leave the node then.
    pub is_unsaved: AtomicBool,
    /// Whether another program has written to the file. Only a compaction makes it complete again.
    pub is_overwritten: Arc<AtomicBool>,
}

#[derive(Debug)]
struct State {
    open: OpenFile,
    disk: FileBackend,
    last_written: Option<Sample>,
    last_synced: Option<Sample>,
    /// The warning about a mishap that the node has made good by itself.
    repair: Option<String>,
    /// A link to the renamed file, beside another file that has taken its path.
    signpost: Option<PathBuf>,
}

fn backend_of(file: &File) -> io::Result<FileBackend> {
    FileBackend::new(file.try_clone()?).map_err(io::Error::other)
}

impl HistoryDisk {
    /// Reads the history in a locked file.
    pub(in crate::store) fn read(file: File, path: &Path) -> Result<(Arc<Self>, StoredJournal), StoreError> {
        let failed = |error| StoreFile::History.failed(error);
        let disk = backend_of(&file).map_err(failed)?;
        let open = OpenFile::new(file, path).map_err(failed)?;
        let history = Arc::new(Self {
            state: Mutex::new(State {
                open,
                disk,
                last_written: None,
                last_synced: None,
                repair: None,
                signpost: None,
            }),
            warning: ArcSwapOption::empty(),
            is_unsaved: AtomicBool::new(false),
            is_overwritten: Arc::default(),
        });
        Ok((Arc::clone(&history), StoredJournal::read(StoreFile::History, Backend(history))?))
    }

    /// Looks for the file, rescues it if necessary, and logs any change.
    pub(in crate::store) fn check(&self) {
        let mut state = lock(&self.state);
        if state.has_lost_a_write() {
            state.last_synced = None;
            state.repair = Some(format!(
                "the vote history {} was overwritten; the node writes it again from its memory. {COPIES_ARE_STALE}",
                state.open.path().display()
            ));
            self.is_overwritten.store(true, Ordering::Relaxed);
        }
        let (warning, is_unsaved) = match state.keep_named() {
            Ok(warning) => (warning.or_else(|| state.repair.clone()), false),
            Err(warning) => (Some(warning), true),
        };
        if warning.as_ref() != self.warning.load().as_deref() {
            match &warning {
                Some(warning) => tracing::error!("{warning}"),
                None => tracing::info!("the vote history is in its place again"),
            }
            self.warning.store(warning.map(Arc::new));
        }
        self.is_unsaved.store(is_unsaved, Ordering::Release);
    }
}

impl State {
    fn has_lost_a_write(&self) -> bool {
        let Some((offset, written)) = self.last_synced else { return false };
        let mut found = written;
        let read = self.disk.read(offset, &mut found);
        read.map_or_else(|error| error.kind() == ErrorKind::UnexpectedEof, |()| found != written)
    }

    /// Rescues a deleted file. Returns a warning if the history is not at its path, as an error if it has no name.
    fn keep_named(&mut self) -> Result<Option<String>, String> {
        while let Some(found) = self.open.displacement() {
            let command = found.remedy().map(|command| format!(" with `{command}`")).unwrap_or_default();
            let Displacement::Deleted { path, .. } = &found else {
                self.leave_signpost(&found);
                return Ok(Some(format!(
                    "the next start would not find the vote history that the node writes to: {found}. Any file in its \
                     place is stale. Put it back{command}, or set validator.history_file before the next start"
                )));
            };
            match self.rescue(path) {
                Ok(name) if name == *path => {
                    self.repair = Some(format!(
                        "the vote history {found}; the node has written it there again. {COPIES_ARE_STALE}"
                    ));
                }
                Ok(name) => {
                    tracing::error!("the vote history was replaced; the node has saved it as {}", name.display())
                }
                Err(error) => {
                    return Err(format!(
                        "the vote history {found}, and cannot be written again: {}. The node has paused. Do not stop it, \
                         since it holds the last complete copy: make that directory writable, and the node resumes",
                        error.kind()
                    ));
                }
            }
        }
        if let Some(link) = self.signpost.take().filter(|link| link.is_symlink()) {
            let _ = std::fs::remove_file(link);
        }
        Ok(None)
    }

    /// Lets the next start find the real history if a copy has taken its place. If the whole directory was swapped
    /// for a backup, nothing else in it would show that the copy is stale.
    fn leave_signpost(&mut self, found: &Displacement) {
        let Some(real) = self.open.name_after(found) else { return };
        let Ok(copy) = self.open.path().canonicalize() else { return };
        if !rescue_names(&copy).any(|name| name.canonicalize().is_ok_and(|target| target == real)) {
            self.signpost = rescue_names(&copy).find(|link| create_link(&real, link).is_ok());
        }
    }

    /// Continues in a copy at `path`, or beside it if that name is taken. Returns the copy's name.
    fn rescue(&mut self, path: &Path) -> io::Result<PathBuf> {
        let directory = directory_of(path);
        create_durably(directory)?;
        let mut names = std::iter::once(path.to_owned()).chain(rescue_names(path));
        let name = names.find(|name| name.symlink_metadata().is_err()).ok_or(ErrorKind::AlreadyExists)?;
        let mut copy = tempfile::NamedTempFile::new_in(directory)?; // mode 0600
        let mut original = self.open.file();
        original.rewind()?;
        io::copy(&mut original, &mut copy)?;
        copy.as_file().sync_all()?;
        copy.as_file().try_lock()?;
        let disk = backend_of(copy.as_file())?;
        let copy = copy.persist_noclobber(&name)?;
        sync_directory(directory)?;
        self.disk = disk;
        // The original may have a name that this node cannot find, such as a hard link (D-19).
        if let Err(error) = retire(self.open.replace(copy, name.clone())) {
            tracing::debug!(%error, "the deleted vote history was not retired");
        }
        Ok(name)
    }
}

fn retire(file: File) -> Result<(), StoreError> {
    let mut history = StoredJournal::read_file(StoreFile::History, file)?;
    let head = history.head.as_ref().and_then(JournalHead::history).cloned();
    head.map_or(Ok(()), |head| history.update(HistoryHead { is_retired: true, ..head }))
}

/// The journal's access to the file.
#[derive(Debug)]
struct Backend(Arc<HistoryDisk>);

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        lock(&self.0.state).disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        lock(&self.0.state).disk.read(offset, out)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        lock(&self.0.state).disk.set_len(len)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut state = lock(&self.0.state);
        state.last_written = data.first_chunk().map(|start| (offset, *start));
        state.disk.write(offset, data)
    }

    fn sync_data(&self) -> io::Result<()> {
        lock(&self.0.state).disk.sync_data()?;
        // This looks at the write of the sync before, which the log never overwrites with the next one.
        self.0.check();
        let mut state = lock(&self.0.state);
        state.last_synced = state.last_written;
        Ok(())
    }
}
