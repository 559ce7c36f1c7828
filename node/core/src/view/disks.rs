//! The state of the node's disks, which readers get even while a disk hangs.

use crate::mutex::lock;
use arc_swap::{ArcSwap, ArcSwapOption};
use dashmap::DashMap;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use timecoin_protocol::validator::Height;
use tokio::sync::Notify;

/// Time that health checks and metrics wait for a read, in milliseconds. Then they use the previous result.
const DISK_READ_WAIT_MS_MAX: u64 = 1_000;

/// The result of the health checks' read of the data directory.
#[derive(Clone, Debug)]
pub(crate) struct DataRead {
    /// The reason why the database cannot be read, if it cannot.
    pub(crate) error: Option<String>,
    /// The free bytes on its fullest disk, and a path on that disk.
    pub(crate) fullest: Option<(u64, PathBuf)>,
    /// The height from which on all blocks are kept, and its date in milliseconds.
    pub(crate) first_block: Option<(Height, u64)>,
    /// The bytes that count against `node.prune`, if that is set.
    pub(crate) prunable_bytes: Option<u64>,
}

/// The disks of the data directory and the vote history.
#[derive(Debug, Default)]
pub(crate) struct Disks {
    /// Paths whose disks do not complete a write.
    hung: Mutex<BTreeSet<PathBuf>>,
    pub(crate) data: DiskRead<DataRead>,
    /// The value of `node.prune`, if it is in force.
    pub(crate) prune_bytes: OnceLock<u64>,
    /// Free space on the disk of the vote history at the last check.
    pub(crate) history_free_bytes: ArcSwapOption<u64>,
    /// Paths beside which no file can be created, each with the cause and the remedy.
    pub(crate) unwritable: DashMap<PathBuf, String>,
    /// Tells the snapshot writer, which also prunes, that a disk with data is low.
    pub(crate) space_wanted: Notify,
    /// Warnings about keys and other files that the next start would miss.
    pub(crate) missing_files: ArcSwap<Vec<String>>,
}

impl Disks {
    /// Records whether the disk of `place` hangs.
    pub(crate) fn set_hung(&self, place: &Path, is_hung: bool) {
        let mut hung = lock(&self.hung);
        if is_hung {
            hung.insert(place.to_owned());
        } else {
            hung.remove(place);
        }
    }

    /// Returns the paths whose disks do not complete a write.
    pub(crate) fn hung(&self) -> Vec<PathBuf> {
        lock(&self.hung).iter().cloned().collect()
    }

    /// Returns whether a write or a read hangs.
    pub(crate) fn is_any_hung(&self) -> bool {
        !lock(&self.hung).is_empty()
    }
}

/// A repeated read that may hang. It occupies at most one thread, and callers wait only briefly.
#[derive(Clone, Debug)]
pub(crate) struct DiskRead<T> {
    progress: Arc<Mutex<Progress<T>>>,
    ended: Arc<Condvar>,
}

#[derive(Debug)]
struct Progress<T> {
    /// Start of the read in progress.
    since: Option<Instant>,
    last: Option<T>,
}

impl<T> Default for DiskRead<T> {
    fn default() -> Self {
        Self { progress: Arc::new(Mutex::new(Progress { since: None, last: None })), ended: Arc::default() }
    }
}

impl<T: Clone + Send + 'static> DiskRead<T> {
    /// Starts `read` unless an earlier one still runs. Returns its result, or the previous result
    /// if it is slow.
    pub(crate) fn get(&self, read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let mut progress = lock(&self.progress);
        if progress.since.is_none() {
            let shared = Arc::clone(&self.progress);
            let ended = Arc::clone(&self.ended);
            let thread = std::thread::Builder::new().name("disk read".to_owned()).spawn(move || {
                let result = read();
                *lock(&shared) = Progress { since: None, last: Some(result) };
                ended.notify_all();
            });
            progress.since = thread.is_ok().then(Instant::now);
        }
        let since = progress.since;
        let waited = since.map_or(Duration::MAX, |since| since.elapsed());
        let left = Duration::from_millis(DISK_READ_WAIT_MS_MAX).saturating_sub(waited);
        let waiting = self.ended.wait_timeout_while(progress, left, |progress| progress.since == since);
        waiting.unwrap_or_else(PoisonError::into_inner).0.last.clone()
    }

    /// Waits for the end of the read in progress, however long that takes.
    pub(crate) fn join(&self) {
        let progress = lock(&self.progress);
        let since = progress.since;
        drop(self.ended.wait_while(progress, |progress| since.is_some() && progress.since == since));
    }
}
