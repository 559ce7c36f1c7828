//! Fetches a snapshot of the ledger from several peers at once, so that a new node need not execute
//! the whole chain.

mod download;

use super::SnapshotRequests;
use crate::clock::{Clock, date};
use crate::masternodes::Directory;
use crate::network::Command;
use crate::store::{DownloadFiles, KeptSnapshots, SnapshotError, Trust, prepare_download};
use crate::view::View;
use download::{Download, Limits};
use futures::future::join_all;
use libp2p::PeerId;
use rand::seq::SliceRandom;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::trust::{Checkpoint, TrustedSet};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{RequestKind, Response, SnapshotPiece, SnapshotRequest};
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

/// Interval between checks whether this node is far behind, and for new peers to fetch from.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// Retry delay, multiplied by the number of failed attempts. Also the delay before retrying a peer
/// that refused.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// Time without a new block after which a node that is far behind fetches a snapshot. Longer than
/// any block request.
pub const BLOCKLESS_MAX: Duration = Duration::from_secs(60);
/// Maximum time that a new node waits for a proven snapshot before it also asks for blocks. Peers could otherwise
/// stall it by claiming a height and offering nothing.
const OFFER_TIME: Duration = Duration::from_secs(3);
/// Maximum number of peers asked at once for their latest snapshot. Each response contains a whole
/// block.
const SNAPSHOT_OFFERS_MAX: usize = 3;
/// Number of failed snapshot attempts after which a new node fetches all blocks instead.
const SNAPSHOT_ATTEMPTS_MAX: u32 = 5;

/// Fetches a snapshot if this node is far behind.
#[derive(Debug)]
pub struct Fetcher {
    /// Connected peers and the view.
    pub directory: Arc<Directory>,
    /// Sends requests to peers.
    pub requests: Arc<SnapshotRequests>,
    /// Commands for the swarm.
    pub commands: mpsc::Sender<Command>,
    /// Blocks that are known to be on the chain (T-2).
    pub checkpoints: Vec<Checkpoint>,
    /// The clock of the node.
    pub clock: Clock,
    /// Time without a new block after which any node that is far behind fetches a snapshot,
    /// assuming that its peers have pruned the next block.
    pub blockless_max: Duration,
    /// Cancelled once a snapshot is ready for the node's next start.
    pub fetched: CancellationToken,
}

impl Fetcher {
    /// Fetches a snapshot when this node is far behind and is either new or stuck. Returns when
    /// done or stopped.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let view = self.view();
        let is_new = self.has_few_blocks() && view.chain.is_new();
        view.prefers_snapshot.store(is_new, Ordering::Relaxed);
        let work = async {
            tokio::select! {
                () = self.fetch_when_needed(is_new) => {}
                never = self.limit_offer_time() => match never {},
            }
        };
        stop.run_until_cancelled(work).await;
        view.prefers_snapshot.store(false, Ordering::Relaxed);
    }

    /// Lets the engine ask for blocks if no snapshot is proven soon: heights are unsigned claims.
    async fn limit_offer_time(&self) -> Infallible {
        let view = self.view();
        while self.has_few_blocks() && !view.is_far_behind() {
            sleep(LOOK_INTERVAL).await;
        }
        sleep(OFFER_TIME).await;
        if view.fetching.load().is_none() {
            view.prefers_snapshot.store(false, Ordering::Relaxed);
        }
        std::future::pending().await
    }

    /// Returns once a snapshot is complete, or the node holds. A node that `is_new` fetches one as soon as it is far
    /// behind. Any other does so only after it has waited in vain for its next block.
    async fn fetch_when_needed(self: &Arc<Self>, mut is_new: bool) {
        let view = self.view();
        let mut attempts = 0;
        let mut limits = Limits::first(&view.genesis);
        let mut last_height = Height(0);
        let mut waiting_since = Instant::now();
        let mut was_abandoned = false;
        let mut warned_at_height = None;
        while view.catch_up.hold.load().is_none() {
            let height = view.state.load().height;
            is_new &= attempts < SNAPSHOT_ATTEMPTS_MAX && (self.has_few_blocks() || view.is_far_behind());
            // Count the time for which we are stuck at one height, either far behind or with `lacks_source` set. That
            // flag means that all peers ahead of us lack our next block, as happens if they started from a snapshot.
            let lacks_source = view.standing.load().lacks_source;
            if height != last_height || !(view.is_far_behind() || lacks_source) {
                last_height = height;
                waiting_since = Instant::now();
                view.catch_up.lacks_room.store(false, Ordering::Relaxed);
            }
            // Fall back to a snapshot after `blockless_max` without a new block, which is longer than a block request
            // can take. If all peers have said that they lack the block, there is no request to wait for, so wait half
            // as long.
            let time_limit = if lacks_source { self.blockless_max / 2 } else { self.blockless_max };
            let needs_snapshot = (is_new && view.is_far_behind()) || waiting_since.elapsed() >= time_limit;
            if !needs_snapshot {
                sleep(if is_new { LOOK_INTERVAL } else { self.blockless_max / 5 }).await;
                continue;
            }
            let stuck_at = (!is_new).then_some(height);
            if stuck_at.is_some() && warned_at_height.replace(height) != stuck_at {
                tracing::warn!(%height, "no peer has the next block; fetching a snapshot, which leaves a gap after the local blocks");
            }
            let begin = Instant::now();
            match Arc::clone(self).fetch(stuck_at, limits, was_abandoned).await {
                Ok(Some((height, outputs))) => {
                    tracing::info!(%height, outputs, "the snapshot is complete");
                    return self.fetched.cancel();
                }
                // No peer offers a useful snapshot yet. Our request may make one write a snapshot, so retry soon.
                Ok(None) => {}
                Err(SnapshotError::Stopped) => return,
                Err(SnapshotError::Unneeded) => tracing::info!("blocks arrive again; the snapshot is not needed"),
                Err(error) => {
                    tracing::warn!(%error, "snapshot download abandoned");
                    view.prefers_snapshot.store(false, Ordering::Relaxed);
                    limits = limits.after_failure(begin.elapsed());
                    was_abandoned = true;
                    waiting_since = Instant::now();
                }
            }
            view.fetching.store(None);
            attempts = SNAPSHOT_ATTEMPTS_MAX.min(attempts + 1);
            if is_new && attempts == SNAPSHOT_ATTEMPTS_MAX {
                tracing::info!("no snapshot is available; fetching all blocks");
            }
            sleep(RETRY_PAUSE * attempts).await;
        }
    }

    /// Returns whether the own chain is too short to have a snapshot.
    fn has_few_blocks(&self) -> bool {
        self.view().state.load().height.0 < KeptSnapshots::distance(&self.view().genesis)
    }

    fn view(&self) -> &Arc<View> {
        self.directory.view()
    }

    /// Returns the connected peers in random order, so that no choice of peer id gets priority.
    fn peers(&self) -> Vec<PeerId> {
        let mut peers = self.directory.peers();
        peers.shuffle(&mut rand::rng());
        peers
    }

    /// Fetches a snapshot on offer and returns its height and number of outputs, or `None` if no offer is
    /// useful. A stuck node abandons the download if a block arrives.
    async fn fetch(
        self: Arc<Self>,
        stuck_at: Option<Height>,
        limits: Limits,
        was_abandoned: bool,
    ) -> Result<Option<(Height, u64)>, SnapshotError> {
        let peers = self.peers().into_iter().take(SNAPSHOT_OFFERS_MAX);
        let mut offers: Vec<_> = join_all(peers.map(|peer| self.offer(peer))).await.into_iter().flatten().collect();
        offers.retain(|offer| offer.block.block.header.height > self.view().state.load().height);
        let regular_height = |offer: &Handover| {
            let header = &offer.block.block.header;
            KeptSnapshots::is_due(header, offer.state.epoch_start).then_some(header.height)
        };
        let Some(handover) = choose(offers, regular_height, was_abandoned).map(Arc::new) else { return Ok(None) };
        self.view().prefers_snapshot.store(stuck_at.is_none(), Ordering::Relaxed);

        let height = handover.block.block.header.height;
        let content = Arc::clone(&handover);
        let files = Arc::new(self.on_disk(move |_, dir| DownloadFiles::begin(dir, content)).await?);
        let completed =
            Arc::new(Download::new(Arc::clone(&self), stuck_at, limits, handover, Arc::clone(&files))).run().await;
        let finish = move |view: &View, dir: &Path| {
            let stopped = &view.snapshots.stopped;
            let outputs = completed.and_then(|()| files.finish(stopped)).inspect_err(|_| files.abandon())?;
            // A node without blocks can build its ledger from the download right away. A node with blocks must load it
            // into the ledger that is in use, which only the next start can do.
            if view.chain.tip().0 == 0 {
                prepare_download(dir, &view.genesis, stopped)?;
            }
            Ok(Some((height, outputs)))
        };
        self.on_disk(finish).await
    }

    /// Runs `work` with the data directory on a blocking thread. Its view keeps that directory locked.
    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&View, &Path) -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, SnapshotError> {
        let view = Arc::clone(self.view());
        match spawn_blocking(move || work(&view, view.chain.dir().unwrap_or(Path::new("")))).await {
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            result => result.unwrap_or(Err(SnapshotError::Stopped)),
        }
    }

    /// Returns a peer's snapshot if it is ahead of this node and on the chain.
    async fn offer(&self, peer: PeerId) -> Option<Handover> {
        let body = self.requests.ask(peer, SnapshotRequest::Latest).await?;
        let view = Arc::clone(self.view());
        let checkpoints = self.checkpoints.clone();
        let now_ms = date().millis();
        let checked = spawn_blocking(move || {
            let Ok(Response::Snapshot(SnapshotPiece::Handover(handover))) =
                Response::decode(RequestKind::Snapshot, &body)
            else {
                if view.peer_rules.may_be_newer(&peer) {
                    tracing::warn!(%peer, "cannot read the snapshot of a peer that lists newer rules; install a newer program if the network has changed them");
                }
                return None;
            };
            let state = view.state.load_full();
            let trust =
                Trust { block: None, checkpoints: &checkpoints, known: Some(&TrustedSet::after(&state)), now_ms };
            match trust.check(&handover, &view.genesis) {
                Ok(block) if block.height > state.height => Some(*handover),
                Ok(_) => None,
                Err(SnapshotError::LaterRules(height)) => {
                    let reason =
                        format!("the snapshot of block {height} follows rules that this program does not know");
                    super::hold::report(&view, reason);
                    None
                }
                Err(error @ SnapshotError::Unknown(_)) => {
                    tracing::warn!(%error, "cannot use a snapshot");
                    None
                }
                Err(error) => {
                    tracing::info!(%peer, %error, "a peer offers an unusable snapshot");
                    None
                }
            }
        });
        checked.await.ok().flatten()
    }
}

/// Chooses among `offers`, which are in random order. `regular_height` is `None` for a snapshot that was
/// written on demand.
///
/// Honest peers keep the latest regular snapshot, so many can serve it. Any other may be held by one peer alone,
/// which could always offer the highest block and never deliver. So the choice among those is random, as is
/// every choice after an abandoned download. (Of equal offers, `max_by_key` takes the last.)
fn choose<T>(offers: Vec<T>, regular_height: impl Fn(&T) -> Option<Height>, was_abandoned: bool) -> Option<T> {
    offers.into_iter().max_by_key(|offer| if was_abandoned { None } else { regular_height(offer) })
}

#[cfg(test)]
mod tests {
    //! Tests of fetching snapshots (D-21).

    use super::*;

    #[test]
    fn the_latest_regular_snapshot_is_chosen_until_a_download_is_abandoned_d_21() {
        let regular_height = |height: &u64| height.is_multiple_of(10).then_some(Height(*height));
        assert_eq!(choose(vec![10, 20, 25, 10], regular_height, false), Some(20));
        for offers in [vec![25, 15], vec![15, 25]] {
            assert_eq!(choose(offers.clone(), regular_height, false), offers.last().copied());
        }
        assert_eq!(choose(vec![20, 15], regular_height, true), Some(15));
    }
}
