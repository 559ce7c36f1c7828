//! The files that a running node writes, and whether a restart would find them (`FORMATS.md` D-32).
//!
//! The system lets a process write on into a file that was deleted, and every later block would be lost at the next
//! start. So the writer looks at the files around each block, and once a second. A renamed file stays in use. If one
//! is *lost*, that is deleted, replaced or overwritten, the node [saves what it can](super::rescued), and stops.

use super::blocks::segment::{has_place, is_vacant};
use super::blocks::{BlockStore, folder::name_of};
use super::database::LiveFile;
use super::open_file::{OpenFile, Place};
use super::{ChainReader, JournalFile, StoreError, StoreFile, rescued};
use crate::mutex::lock;
use arc_swap::ArcSwap;
use redb::backends::FileBackend;
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use timecoin_common::files::directory_of;
use timecoin_protocol::validator::Height;

/// Number of the latest segments that are held open. They have all blocks above the ledger's checkpoint.
pub(super) const SEGMENTS_HELD: usize = 2;

/// The databases and the latest segments of a data directory.
#[derive(Debug, Default)]
pub(crate) struct WatchedFiles {
    /// Locked during a look, which may hang. So readers get the findings from the other fields.
    held: Mutex<BTreeMap<PathBuf, Held>>,
    /// The findings of the last look, also about the vote history, each with its remedy.
    pub warnings: ArcSwap<Vec<String>>,
    is_lost: AtomicBool,
}

#[derive(Debug)]
pub(super) struct Held {
    pub open: OpenFile,
    pub content: Content,
    pub is_overwritten: bool,
}

/// A file with its progress at the last look. `cp` of a backup keeps the inode, but undoes that progress.
#[derive(Debug)]
pub(super) enum Content {
    Database { file: StoreFile, disk: LiveFile, last_commit: Option<u64> },
    Segment { number: u64, disk: FileBackend, last_block: Option<Height>, modified: Option<SystemTime> },
}

impl Held {
    /// Returns a warning if the file was renamed, and the mishap as an error if it is lost.
    pub(super) fn look(&mut self, blocks: &BlockStore) -> Result<Option<String>, String> {
        self.is_overwritten |= match &mut self.content {
            Content::Database { disk, last_commit, .. } => {
                let found = disk.last_commit().or(*last_commit);
                found < std::mem::replace(last_commit, found)
            }
            Content::Segment { number, disk, last_block, modified } => {
                let end = blocks.end_of(*number);
                let date = self.open.file.metadata().and_then(|file| file.modified()).ok();
                // Read the segment file only if its modification time or last block has changed. This check runs every
                // second on the thread that writes votes, so a read from a hung disk would keep even an idle node from
                // answering its peers. An open file's metadata normally needs no disk access.
                let has_changed = std::mem::replace(modified, date) != date || end != *last_block;
                has_changed
                    && std::mem::replace(last_block, end.filter(|end| has_place(disk, *end)))
                        .is_some_and(|before| is_vacant(disk, before))
            }
        };
        let path = self.open.path.display();
        match self.open.place() {
            _ if self.is_overwritten => Err(format!("{path} was overwritten or emptied")),
            Place::Elsewhere(name) if !self.open.path.exists() => Ok(Some(self.open.moved_to(&name))),
            Place::AtPath => Ok(None),
            _ if self.open.has_name(&self.open.path) => Ok(None), // the file was moved back since `place` looked
            _ => Err(format!("{path} was deleted, replaced or moved to another disk")),
        }
    }
}

impl WatchedFiles {
    pub(super) fn watch_database(&self, file: StoreFile, dir: &Path) -> Result<(), StoreError> {
        let path = dir.join(file.name());
        let disk = LiveFile::open(file, dir)?;
        let open = OpenFile::new(File::open(&path).map_err(|error| file.failed(error))?, &path, &path);
        let content = Content::Database { file, last_commit: disk.last_commit(), disk };
        lock(&self.held).insert(path, Held { open, content, is_overwritten: false });
        Ok(())
    }

    /// Watches a segment if it is among the latest. A lost file of that name stays, so that it is still saved.
    pub(super) fn watch_segment(&self, number: u64, dir: &Path) -> io::Result<()> {
        let path = dir.join(name_of(number));
        let name = self.find_segment(&path);
        let open = OpenFile::new(File::open(&name)?, &path, &name);
        let disk = FileBackend::new(open.file.try_clone()?).map_err(io::Error::other)?;
        let content = Content::Segment { number, disk, last_block: None, modified: None };
        let mut held = lock(&self.held);
        held.entry(path).or_insert(Held { open, content, is_overwritten: false });
        let segments = held.iter().filter(|(_, held)| matches!(held.content, Content::Segment { .. }));
        if let Some(oldest) = segments.map(|(path, _)| path.clone()).nth_back(SEGMENTS_HELD) {
            held.remove(&oldest);
        }
        Ok(())
    }

    /// Lets go of a segment that the node is about to delete.
    pub(super) fn forget_segment(&self, path: &Path) {
        lock(&self.held).remove(path);
    }

    /// Returns the present name of the segment that belongs at `path`, so that a renamed folder stays whole.
    pub(super) fn find_segment(&self, path: &Path) -> PathBuf {
        let renamed = |(own, held): (&PathBuf, &Held)| match held.open.place() {
            Place::Elsewhere(name) if own == path => Some(name),
            Place::Elsewhere(name) if !directory_of(own).exists() => {
                Some(directory_of(&name).join(path.strip_prefix(directory_of(own)).ok()?))
            }
            _ => None,
        };
        let found = if path.exists() { None } else { lock(&self.held).iter().find_map(renamed) };
        found.unwrap_or_else(|| path.to_owned())
    }

    /// Returns whether the node is stopping because a file is lost. Never blocks.
    pub(crate) fn is_lost(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed)
    }

    /// Checks that the node's files are still in place, and logs any that were moved. If one was deleted or
    /// overwritten, rescues the data that is still open or cached, and returns an error. Later calls do nothing.
    pub(crate) fn check(
        chain: &ChainReader,
        journal: &mut JournalFile,
        is_hurried: impl Fn() -> bool,
    ) -> Result<(), StoreError> {
        let Some((files, dir)) = chain.files().filter(|files| !files.is_lost()).zip(chain.dir()) else { return Ok(()) };
        let of_history = journal.secure().map_err(|error| error.to_string());
        let mut held = lock(&files.held);
        let of_data = held.values_mut().map(|file| file.look(&chain.blocks));
        let found: Result<Vec<_>, _> = std::iter::once(of_history).chain(of_data).collect();
        let Err(mishap) = found.map(|moved| files.show(moved.into_iter().flatten())) else { return Ok(()) };
        let tell = |state: &str| {
            files.is_lost.store(true, Ordering::Relaxed);
            files.show([state.to_owned()]);
        };
        let text = rescued::save_all(chain, dir, journal, &mut held, &mishap, tell, is_hurried);
        Err(StoreError::Lost { dir: dir.to_owned(), text })
    }

    fn show(&self, warnings: impl IntoIterator<Item = String>) {
        let mut warnings = Vec::from_iter(warnings);
        warnings.dedup(); // all files of a renamed directory yield the same warning
        let before = self.warnings.swap(Arc::new(warnings.clone()));
        warnings.iter().filter(|warning| !before.contains(warning)).for_each(|warning| tracing::error!("{warning}"));
        if warnings.is_empty() && !before.is_empty() {
            tracing::info!("the node's files are in their places again");
        }
    }
}
