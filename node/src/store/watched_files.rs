//! The files that a running node writes, and whether a restart would find them (`STORE.md` D-32).
//!
//! The system lets a process write on into a file that was deleted. Every later block would be lost at the next
//! start, and with a sole validator for good. Stopping is no better, since that destroys the file. Nor does the
//! node copy it, as it does with the vote history: a database may be huge, and deleted to make room.
//!
//! So the node *pauses*. It keeps the files open and unchanged, and prints the command that saves them.

use super::database::LiveFile;
use super::journal::history_disk::HistoryDisk;
use super::open_file::{Displacement, OpenFile};
use super::{StoreFile, segment_files};
use crate::mutex::lock;
use arc_swap::ArcSwapOption;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// Number of the latest segments that are held open. They have all blocks above the ledger's checkpoint.
const SEGMENTS_HELD: usize = 2;

/// The files of one data directory, and its vote history.
#[derive(Debug, Default)]
pub(crate) struct WatchedFiles {
    /// Weak, so that the history's lock ends with the journal.
    history: OnceLock<Weak<HistoryDisk>>,
    /// `None` until a node runs on the directory. Maintenance replaces files on purpose.
    data: Mutex<Option<Data>>,
    data_warning: ArcSwapOption<String>,
}

#[derive(Debug)]
struct Data {
    databases: Vec<Database>,
    segments: BTreeMap<PathBuf, OpenFile>,
}

#[derive(Debug)]
struct Database {
    open: OpenFile,
    content: LiveFile,
    /// The file's last commit at the previous check. `cp` of a backup keeps the inode, but sets this number back.
    last_commit: Option<u64>,
    was_overwritten: bool,
}

impl Database {
    fn hold(file: StoreFile, dir: &Path) -> Option<Self> {
        let content = LiveFile::open(file, dir).ok()?;
        let last_commit = content.last_commit();
        Some(Self { open: hold(&dir.join(file.name()))?, content, last_commit, was_overwritten: false })
    }

    /// Returns a warning once the file has been emptied, or overwritten with an older copy.
    fn check_content(&mut self) -> Option<String> {
        let found = self.content.last_commit().or(self.last_commit);
        self.was_overwritten |= found < self.last_commit;
        self.last_commit = found;
        self.was_overwritten.then(|| {
            format!(
                "{} was overwritten or emptied, and its content cannot be saved. The node has paused. Stop it, run \
                 `timed db repair`, and start it: blocks that no peer and no backup has are lost",
                self.open.path().display()
            )
        })
    }
}

fn hold(path: &Path) -> Option<OpenFile> {
    OpenFile::new(File::open(path).ok()?, path).ok()
}

impl WatchedFiles {
    pub(super) fn watch_history(&self, history: &Arc<HistoryDisk>) {
        self.history.get_or_init(|| Arc::downgrade(history));
    }

    pub(super) fn history(&self) -> Option<Arc<HistoryDisk>> {
        self.history.get()?.upgrade()
    }

    /// Begins to watch the databases and the latest segments in `dir`.
    pub(crate) fn watch_data(&self, dir: &Path) {
        let databases = [StoreFile::Blocks, StoreFile::Ledger].map(|file| Database::hold(file, dir));
        let databases = databases.into_iter().flatten().collect();
        *lock(&self.data) = Some(Data { databases, segments: BTreeMap::new() });
        let segments = segment_files(dir).unwrap_or_default();
        segments.iter().rev().take(SEGMENTS_HELD).for_each(|path| self.watch_segment(path));
    }

    /// Watches a segment if it is among the latest.
    pub(super) fn watch_segment(&self, path: &Path) {
        if let Some(Data { segments, .. }) = &mut *lock(&self.data) {
            segments.extend(hold(path).map(|file| (path.to_owned(), file)));
            if segments.len() > SEGMENTS_HELD {
                segments.pop_first();
            }
        }
    }

    /// Lets go of a segment that the node is about to delete.
    pub(super) fn forget_segment(&self, path: &Path) {
        if let Some(data) = &mut *lock(&self.data) {
            data.segments.remove(path);
        }
    }

    /// Looks for all files, and logs any change.
    pub(crate) fn check(&self) {
        if let Some(history) = self.history() {
            history.check();
        }
        self.check_data();
    }

    /// Looks for the databases and segments. Returns whether they are in place.
    pub(crate) fn check_data(&self) -> bool {
        let Some(Data { databases, segments }) = &mut *lock(&self.data) else { return true };
        let overwritten = databases.iter_mut().find_map(Database::check_content);
        let files = databases.iter().map(|database| &database.open).chain(segments.values());
        let mut found: Vec<_> = files.filter_map(OpenFile::displacement).collect();
        found.dedup(); // the files of a directory that was moved
        let warning = (!found.is_empty()).then(|| warning_of(&found)).or(overwritten);
        if warning.as_ref() != self.data_warning.load().as_deref() {
            match &warning {
                Some(warning) => tracing::error!("{warning}"),
                None => tracing::info!("the data is in its place again"),
            }
            self.data_warning.store(warning.map(Arc::new));
        }
        self.data_warning.load().is_none()
    }

    /// Returns whether the last check has found that the node must not write or sign. Never blocks.
    pub(crate) fn is_paused(&self) -> bool {
        let is_unsaved = |history: Arc<HistoryDisk>| history.is_unsaved.load(Ordering::Acquire);
        self.data_warning.load().is_some() || self.history().is_some_and(is_unsaved)
    }

    /// Returns the findings of the last check, each with its remedy. Never blocks.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        let of_history = self.history().and_then(|history| history.warning.load_full());
        self.data_warning.load_full().into_iter().chain(of_history).map(Arc::unwrap_or_clone)
    }
}

fn warning_of(found: &[Displacement]) -> String {
    let mishaps = found.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
    let commands = found.iter().map(Displacement::remedy).collect::<Option<Vec<_>>>().map(|all| all.join(" && "));
    let is_deleted = found.iter().any(|one| matches!(one, Displacement::Deleted { .. }));
    let remedy = match commands {
        Some(commands) if is_deleted => format!(
            "It holds the only current copy, so before you stop it, run `{commands}` as the node's user. If you have \
             moved a directory, bring its other files back with `cp -an`, which overwrites nothing. Then restart the \
             node; this message stays until then. Older files of blocks/ are not open: blocks that no peer and no \
             backup has are lost"
        ),
        Some(commands) => format!("Run `{commands}`, and it resumes"),
        None => "Move back what you have moved. If the node does not resume, restart it: blocks that no peer and no \
                 backup has are lost"
            .to_owned(),
    };
    format!("{mishaps}. The node has paused, because a restart would not find what it writes. {remedy}")
}
