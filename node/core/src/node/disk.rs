//! Watches the disks: reports one that hangs or takes no files, and stops the node before one is full.

use crate::bounds::{
    DISK_CHECK_INTERVAL_MS, DISK_FREE_BYTES_PRUNED, HISTORY_FREE_BYTES_MIN, HISTORY_FREE_BYTES_WARNED,
};
use crate::config::Retention;
use crate::failure::Failure;
use crate::platform::{DiskSpace, free_bytes};
use crate::store::{Maintenance, StoreError, fullest_disk};
use crate::view::{DiskRead, View};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use timecoin_protocol::genesis::Genesis;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Duration of a write or read from which its disk counts as hung, in milliseconds.
const DISK_HANG_MS_MIN: u64 = 8_000;
const _: () = assert!(DISK_CHECK_INTERVAL_MS + DISK_HANG_MS_MIN < 15_000, "a hung disk is reported within 15 s");

/// A path that the node writes to.
#[derive(Debug)]
pub(super) enum WrittenPath {
    /// The data directory, or a part of it on another disk.
    Data(PathBuf),
    /// The vote history. It is compacted in place, so its disk needs a smaller reserve.
    History(PathBuf),
}

impl WrittenPath {
    fn path(&self) -> &Path {
        let (Self::Data(path) | Self::History(path)) = self;
        path
    }
}

/// Returns an error if any of these paths is on a disk that is too full to run a node.
pub(super) fn check(paths: &[WrittenPath]) -> Result<(), StoreError> {
    paths.iter().try_for_each(|written| look(written, free_bytes(written.path())).map(drop))
}

/// Prunes a stopped node that has a budget, if a disk with its data is too full for a start (D-24).
pub(super) fn prune_full(dir: &Path, genesis: &Genesis, retention: Option<Retention>) {
    let Some(budget @ Retention::Bytes(_)) = retention else { return };
    let is_full = fullest_disk(dir).is_some_and(|(free_bytes, _)| DiskSpace::of(free_bytes) == DiskSpace::Exhausted);
    if is_full && let Err(error) = Maintenance::of(dir, None).and_then(|files| files.prune(genesis, budget)) {
        tracing::warn!(%error, "the disk is full, and old blocks were not removed");
    }
}

/// Checks the disk of `written` periodically. Tells `view` while it hangs, and reports a failure when
/// it is nearly full, so that the node stops cleanly. A node with a budget prunes first.
pub(super) async fn watch(
    written: WrittenPath,
    retention: Option<Retention>,
    view: Arc<View>,
    failure: Failure,
    stop: CancellationToken,
) {
    let can_prune = matches!((&written, retention), (WrittenPath::Data(_), Some(Retention::Bytes(_))));
    let was_exhausted = AtomicBool::new(false);
    let shown = std::path::absolute(written.path()).unwrap_or_else(|_| written.path().to_owned());
    // A probe that hangs must not keep the databases open.
    let watcher = Arc::downgrade(&view);
    // A read of the health checks that hangs keeps this probe waiting, and so is reported like a write.
    let read = (Some(written.path()) == view.chain.dir()).then(|| view.disks.data.clone());
    let probe = move || {
        let obstacle = write_beside(written.path()).err().and_then(|error| obstacle(&written, &error));
        read.iter().for_each(DiskRead::join);
        let free_bytes = free_bytes(written.path());
        if let Some(view) = watcher.upgrade() {
            show_obstacle(&view, written.path(), obstacle);
            if matches!(written, WrittenPath::History(_)) {
                view.disks.history_free_bytes.store(free_bytes.map(Arc::new));
            }
            if view.chain.files().is_some_and(|files| files.is_lost()) {
                // The node stops by itself. Hurrying it would destroy what it has not saved yet (D-32).
                return look(&written, free_bytes).or(Ok(DiskSpace::Low));
            }
            if can_prune {
                let space = DiskSpace::of(free_bytes.unwrap_or(u64::MAX));
                if free_bytes.is_some_and(|free_bytes| free_bytes < DISK_FREE_BYTES_PRUNED) {
                    view.disks.space_wanted.notify_one();
                }
                // Another program can fill a disk between two checks, so pruning gets one interval to help.
                let is_exhausted = space == DiskSpace::Exhausted;
                if !was_exhausted.swap(is_exhausted, Ordering::Relaxed) && is_exhausted {
                    return Ok(DiskSpace::Low);
                }
            }
        }
        look(&written, free_bytes)
    };
    let set_hung = |is_hung| {
        view.disks.set_hung(&shown, is_hung);
        let path = shown.display();
        match is_hung {
            true => tracing::error!(%path, "the disk hangs; check it and its mount, the node resumes by itself"),
            false => tracing::info!(%path, "the disk answers again"),
        }
    };
    let interval = Duration::from_millis(DISK_CHECK_INTERVAL_MS);
    stop.run_until_cancelled(watch_by(probe, set_hung, interval, failure)).await;
}

async fn watch_by<F>(probe: F, set_hung: impl Fn(bool), interval: Duration, failure: Failure)
where
    F: Fn() -> Result<DiskSpace, StoreError> + Send + Sync + 'static,
{
    let probe = Arc::new(probe);
    let mut was_low = false;
    loop {
        sleep(interval).await;
        let probe = Arc::clone(&probe);
        let mut probing = tokio::task::spawn_blocking(move || probe());
        let result = tokio::select! {
            biased;
            result = &mut probing => result,
            () = sleep_while_running(Duration::from_millis(DISK_HANG_MS_MIN)) => {
                set_hung(true);
                let result = probing.await;
                set_hung(false);
                result
            }
        };
        match result {
            Ok(Ok(space)) => {
                let is_low = space == DiskSpace::Low;
                if is_low && !was_low {
                    tracing::warn!("the disk is nearly full; free some space, or the node will stop");
                }
                was_low = is_low;
            }
            Ok(Err(error)) => return failure.report_as(error.exit(), error.to_string()),
            Err(_) => return,
        }
    }
}

/// Sleeps until the process could have run for `duration`. While it is stopped or starved of processor time, so is the
/// probe, and the disk is not to blame.
async fn sleep_while_running(mut duration: Duration) {
    const STEP: Duration = Duration::from_millis(250);
    while !duration.is_zero() {
        let begin = Instant::now();
        sleep(STEP).await;
        if begin.elapsed() < 2 * STEP {
            duration = duration.saturating_sub(begin.elapsed());
        }
    }
}

/// Returns the cause and the remedy if the error of a probe will also stop the node.
fn obstacle(written: &WrittenPath, error: &io::Error) -> Option<String> {
    let remedy = match (error.kind(), written) {
        (ErrorKind::StorageFull | ErrorKind::QuotaExceeded, _) => {
            "if its disk has free space, it has run out of inodes (`df -i`) or quota; delete files of other programs"
        }
        // The check `files` reports a missing path. A history may be mounted alone, in a read-only directory.
        (ErrorKind::NotFound, _) | (_, WrittenPath::History(_)) => return None,
        (_, WrittenPath::Data(path)) if !path.is_dir() => return None,
        _ => "check its permissions, its mount and its disk (`dmesg`), or the node will stop",
    };
    Some(format!("no file can be created at {} ({}); {remedy}", written.path().display(), error.kind()))
}

fn show_obstacle(view: &View, path: &Path, obstacle: Option<String>) {
    let Some(text) = obstacle else { return drop(view.disks.unwritable.remove(path)) };
    if view.disks.unwritable.insert(path.to_owned(), text.clone()).is_none() {
        tracing::warn!("{text}");
    }
}

/// Syncs a nameless file in the directory of `written`. The node's own writes may be a block interval
/// apart, which is too long to notice a hang.
fn write_beside(written: &Path) -> io::Result<()> {
    let written = written.canonicalize()?;
    let directory = if written.is_file() { written.parent().unwrap_or(&written) } else { &written };
    let mut file = tempfile::tempfile_in(directory)?;
    file.write_all(&[0])?;
    file.sync_data()
}

/// Classifies the free space on the disk of `written`. An unknown amount counts as enough.
fn look(written: &WrittenPath, free_bytes: Option<u64>) -> Result<DiskSpace, StoreError> {
    let free_bytes = free_bytes.unwrap_or(u64::MAX);
    let space = match (written, free_bytes) {
        (WrittenPath::Data(_), _) => DiskSpace::of(free_bytes),
        (WrittenPath::History(_), ..HISTORY_FREE_BYTES_MIN) => DiskSpace::Exhausted,
        (WrittenPath::History(_), HISTORY_FREE_BYTES_MIN..HISTORY_FREE_BYTES_WARNED) => DiskSpace::Low,
        (WrittenPath::History(_), HISTORY_FREE_BYTES_WARNED..) => DiskSpace::Enough,
    };
    match space {
        DiskSpace::Exhausted => Err(StoreError::DiskFull { path: written.path().to_owned(), free_bytes }),
        space => Ok(space),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::{DISK_FREE_BYTES_MIN, DISK_FREE_BYTES_WARNED};
    use std::sync::atomic::AtomicU64;
    use timecoin_common::exit::Exit;

    #[test]
    fn a_node_is_warned_before_it_stops() {
        let look = |free| look(&WrittenPath::Data("data".into()), free);
        assert_eq!(look(None).unwrap(), DiskSpace::Enough);
        assert_eq!(look(Some(DISK_FREE_BYTES_WARNED)).unwrap(), DiskSpace::Enough);
        assert_eq!(look(Some(DISK_FREE_BYTES_WARNED - 1)).unwrap(), DiskSpace::Low);
        assert_eq!(look(Some(DISK_FREE_BYTES_MIN)).unwrap(), DiskSpace::Low);
        let error = look(Some(DISK_FREE_BYTES_MIN - 1)).unwrap_err();
        assert_eq!(error.exit(), Exit::Database);
        assert!(error.to_string().contains("free some space"), "{error}");
    }

    #[test]
    fn the_disk_of_a_vote_history_has_limits_of_its_own() {
        let look = |free| look(&WrittenPath::History("history".into()), Some(free));
        assert_eq!(look(HISTORY_FREE_BYTES_WARNED).unwrap(), DiskSpace::Enough);
        assert_eq!(look(HISTORY_FREE_BYTES_WARNED - 1).unwrap(), DiskSpace::Low);
        assert_eq!(look(HISTORY_FREE_BYTES_MIN).unwrap(), DiskSpace::Low);
        assert_eq!(look(HISTORY_FREE_BYTES_MIN - 1).unwrap_err().exit(), Exit::Database);
    }

    /// Regression test: a full disk stopped a node in the middle of a write (D-23).
    #[tokio::test]
    async fn a_node_stops_when_a_disk_fills_up_while_it_runs_d_23() {
        let (failure, free_bytes) = (Failure::default(), AtomicU64::new(DISK_FREE_BYTES_WARNED + 1));
        let probe = move || {
            let free = free_bytes.fetch_sub(DISK_FREE_BYTES_WARNED / 3, Ordering::Relaxed);
            look(&WrittenPath::Data("data".into()), Some(free))
        };
        watch_by(probe, |_| {}, Duration::from_millis(1), failure.clone()).await;
        let reason = failure.reason().unwrap();
        assert!(reason.exit == Exit::Database && reason.text.starts_with("only 0 MB are left"), "{reason:?}");
    }
}
