//! Writes snapshots for nodes that join, and removes old blocks.

use crate::platform::{BEHIND_CONSENSUS, stand_back};
use crate::store::{KeptSnapshots, SnapshotError};
use crate::view::{News, View};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timecoin_protocol::validator::Height;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Writes each snapshot when it is due, then prunes blocks older than `keep_epochs` epochs. Runs
/// until stopped.
pub async fn keep(view: Arc<View>, keep_epochs: Option<u64>, stop: CancellationToken) {
    let mut news = view.subscribe_blocks();
    let finder = Arc::clone(&view);
    let _ = tokio::task::spawn_blocking(move || finder.snapshots.find()).await;
    while let Some(item) = stop.run_until_cancelled(news.recv()).await {
        match item {
            // Skip this while catching up: no peer fetches from us, and our existing snapshots need
            // the blocks after them.
            Ok(News::Block(block, delta))
                if KeptSnapshots::is_due(&block.block.header, delta.state.epoch_start)
                    && view.synced.load(Ordering::Relaxed) =>
            {
                work(&view, delta.state.height, keep_epochs).await;
            }
            Ok(_) | Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

/// Writes a snapshot and prunes old blocks on a low-priority thread.
async fn work(view: &Arc<View>, height: Height, keep_epochs: Option<u64>) {
    let (done, ended) = oneshot::channel();
    let view = Arc::clone(view);
    let work = move || {
        stand_back(BEHIND_CONSENSUS);
        match view.snapshots.keep(height) {
            Ok(()) => tracing::debug!(%height, "wrote a snapshot"),
            Err(SnapshotError::Stopped) => {}
            Err(error) => tracing::warn!(%height, %error, "no snapshot was written"),
        }
        if let Some(Err(error)) = keep_epochs.map(|epochs| view.snapshots.prune(epochs)) {
            tracing::warn!(%error, "old blocks were not removed");
        }
        drop(view); // shutdown waits until all files are released
        let _ = done.send(());
    };
    match std::thread::Builder::new().name("snapshot".to_owned()).spawn(work) {
        Ok(_) => _ = ended.await,
        Err(error) => tracing::warn!(%error, "no snapshot was written"),
    }
}
