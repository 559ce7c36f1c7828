//! Stops the node before a disk is full.

use crate::bounds::DISK_CHECK_INTERVAL_MS;
use crate::failure::Failure;
use crate::platform::{DiskSpace, free_bytes};
use crate::store::StoreError;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Returns an error if any of these paths is on a disk that is too full to run a node.
pub(super) fn check(places: &[PathBuf]) -> Result<(), StoreError> {
    places.iter().try_for_each(|place| look(place, free_bytes(place)).map(drop))
}

/// Checks the disks periodically, and reports a failure when one is nearly full, so that the node
/// stops cleanly.
pub(super) async fn watch(places: Vec<PathBuf>, failure: Failure, stop: CancellationToken) {
    let look_at_all = move || places.iter().map(|place| look(place, free_bytes(place))).collect();
    watch_by(look_at_all, Duration::from_millis(DISK_CHECK_INTERVAL_MS), failure, stop).await;
}

async fn watch_by<F>(look_at_all: F, interval: Duration, failure: Failure, stop: CancellationToken)
where
    F: Fn() -> Result<Vec<DiskSpace>, StoreError> + Send + Sync + 'static,
{
    let look_at_all = Arc::new(look_at_all);
    let mut was_low = false;
    loop {
        tokio::select! {
            () = tokio::time::sleep(interval) => {}
            () = stop.cancelled() => return,
        }
        let look_at_all = Arc::clone(&look_at_all);
        match tokio::task::spawn_blocking(move || look_at_all()).await {
            Ok(Ok(spaces)) => {
                let is_low = spaces.contains(&DiskSpace::Low);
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

/// Classifies the free space on the disk of `place`. An unknown amount counts as enough.
fn look(place: &Path, free_bytes: Option<u64>) -> Result<DiskSpace, StoreError> {
    let free_bytes = free_bytes.unwrap_or(u64::MAX);
    match DiskSpace::of(free_bytes) {
        DiskSpace::Exhausted => Err(StoreError::DiskFull { path: place.to_owned(), free_bytes }),
        space => Ok(space),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounds::{DISK_FREE_BYTES_MIN, DISK_FREE_BYTES_WARNED};
    use crate::exit::Exit;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[test]
    fn a_node_is_warned_before_it_stops() {
        let look = |free| look("data".as_ref(), free);
        assert_eq!(look(None).unwrap(), DiskSpace::Enough);
        assert_eq!(look(Some(DISK_FREE_BYTES_WARNED)).unwrap(), DiskSpace::Enough);
        assert_eq!(look(Some(DISK_FREE_BYTES_WARNED - 1)).unwrap(), DiskSpace::Low);
        assert_eq!(look(Some(DISK_FREE_BYTES_MIN)).unwrap(), DiskSpace::Low);
        let error = look(Some(DISK_FREE_BYTES_MIN - 1)).unwrap_err();
        assert_eq!(error.exit(), Exit::Database);
        assert!(error.to_string().contains("make room"), "{error}");
    }

    /// Regression test: a full disk stopped a node in the middle of a write (D-23).
    #[tokio::test]
    async fn a_node_stops_when_a_disk_fills_up_while_it_runs_d_23() {
        let (failure, free_bytes) = (Failure::default(), AtomicU64::new(DISK_FREE_BYTES_WARNED + 1));
        let look_at_all = move || {
            let free = free_bytes.fetch_sub(DISK_FREE_BYTES_WARNED / 3, Ordering::Relaxed);
            look("data".as_ref(), Some(free)).map(|space| vec![space])
        };
        watch_by(look_at_all, Duration::from_millis(1), failure.clone(), CancellationToken::new()).await;
        let reason = failure.reason().unwrap();
        assert!(reason.exit == Exit::Database && reason.text.starts_with("only 0 MB are left"), "{reason:?}");
    }
}
