//! Writes snapshots for nodes that join, removes old blocks, and completes the index of memos.

use crate::config::Retention;
use crate::platform::{BEHIND_CONSENSUS, lower_priority};
use crate::store::{KeptSnapshots, SnapshotError};
use crate::view::{View, ViewEvent};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::validator::Height;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Minimum time between two snapshots that peers have asked for. Requests cost a peer nothing, and a write
/// that fails would otherwise be repeated for each of them.
const ON_DEMAND_PAUSE: Duration = Duration::from_secs(10);

/// Writes each snapshot when it is due, and prunes blocks older than `keep_epochs` epochs then and at
/// the start. Indexes the memos of old blocks at the same times. A node that lacks old blocks and has no
/// snapshot also writes one when a peer asks. Runs until stopped.
/// Also prunes when the disk monitor asks for space.
pub async fn keep(view: Arc<View>, retention: Option<Retention>, stop: CancellationToken) {
    let mut subscription = view.subscribe_blocks();
    let prune = move |view: &View| match retention.map(|limit| view.snapshots.prune(limit, view.chain.dir())) {
        Some(Ok(())) => tracing::debug!(first = %view.chain.first_block(), "old blocks were removed"),
        // The node is shutting down, which aborts all writes, so this error deserves no warning.
        Some(Err(_)) if view.snapshots.stopped.load(Ordering::Relaxed) => {}
        Some(Err(error)) => tracing::warn!(%error, "old blocks were not removed"),
        None => {}
    };
    let stopped = stop.clone();
    in_background(&view, move |view| {
        view.snapshots.find();
        prune(view);
        index_memos(view, &stopped);
    })
    .await;
    let mut on_demand_from = Instant::now();
    loop {
        let item = tokio::select! {
            () = stop.cancelled() => return,
            item = subscription.recv() => item,
            () = view.catch_up.snapshot_wanted.notified() => {
                if Instant::now() >= on_demand_from {
                    in_background(&view, write_on_demand).await;
                    on_demand_from = Instant::now() + ON_DEMAND_PAUSE;
                }
                continue;
            }
            () = view.disks.space_wanted.notified() => {
                in_background(&view, prune).await;
                continue;
            }
        };
        let snapshot = match item {
            // Skip the snapshot while this node is catching up: it would be outdated, and no peer would fetch it.
            Ok(ViewEvent::Block(block, delta))
                if KeptSnapshots::is_due(&block.block.header, delta.state.epoch_start) =>
            {
                view.is_synced().then_some(delta.state.height)
            }
            Ok(_) => continue,
            // We have missed events, perhaps including a block that should trigger pruning. So go on to prune anyway.
            Err(RecvError::Lagged(_)) => None,
            Err(RecvError::Closed) => return,
        };
        if snapshot.is_some() || retention.is_some() {
            let stopped = stop.clone();
            in_background(&view, move |view| {
                snapshot.into_iter().for_each(|height| write_snapshot(view, height));
                prune(view);
                index_memos(view, &stopped);
            })
            .await;
        }
    }
}

fn index_memos(view: &View, stop: &CancellationToken) {
    while !stop.is_cancelled() {
        match view.chain.index_memos() {
            Ok(true) => {}
            Ok(false) => return,
            Err(_) if stop.is_cancelled() => return,
            Err(error) => return tracing::warn!(%error, "old memos were not indexed; searches by memo are slow"),
        }
    }
}

fn write_snapshot(view: &View, height: Height) {
    match view.snapshots.keep(height) {
        Ok(()) => tracing::debug!(%height, "wrote a snapshot"),
        Err(SnapshotError::Stopped) => {}
        // The ledger can be read only as of recent blocks. It may have moved past `height` while this thread was
        // pruning, or while the node was fetching many blocks. That is no fault, so do not warn.
        Err(SnapshotError::NoBlock) => {
            tracing::info!(%height, "skipped a snapshot, since the ledger has passed its block")
        }
        Err(error) => tracing::warn!(%height, %error, "no snapshot was written"),
    }
}

fn write_on_demand(view: &View) {
    match view.snapshots.keep_one() {
        Ok(Some(height)) => tracing::info!(%height, "wrote a snapshot for a peer, since this node lacks old blocks"),
        Ok(None) | Err(SnapshotError::Stopped) => {}
        Err(error) => {
            tracing::warn!(%error, "a peer needs a snapshot to catch up from this node, and none was written; if that stays so, \
                 give it a backup of this node (SYNC.md)")
        }
    }
}

/// Runs `work` on a low-priority thread.
async fn in_background(view: &Arc<View>, work: impl FnOnce(&View) + Send + 'static) {
    let (done, ended) = oneshot::channel();
    let view = Arc::clone(view);
    let work = move || {
        lower_priority(BEHIND_CONSENSUS);
        work(&view);
        // Drop the view first: it holds the database files open, and shutdown waits for their release.
        drop(view);
        let _ = done.send(());
    };
    match std::thread::Builder::new().name("snapshot".to_owned()).spawn(work) {
        Ok(_) => _ = ended.await,
        Err(error) => tracing::warn!(%error, "cannot start the thread for snapshots and pruning"),
    }
}
