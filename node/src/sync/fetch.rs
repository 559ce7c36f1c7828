//! Fetches a snapshot of the ledger from several peers at once, so that a new node need not execute
//! the whole chain.

use super::SnapshotRequests;
use super::parts::{Missing, Share};
use super::pipeline::{Pipeline, Reply};
use crate::bounds::{
    SNAPSHOT_ATTEMPTS_MAX, SNAPSHOT_OFFERS_MAX, SNAPSHOT_PEERS_MAX, SNAPSHOT_PIECES_MAX, SNAPSHOT_SILENCE_MS_MAX,
    SNAPSHOTS_KEPT,
};
use crate::clock::{Clock, date};
use crate::masternodes::Directory;
use crate::network::Command;
use crate::store::{KeptSnapshots, SnapshotError, SnapshotSummary, Trust};
use crate::view::{Fetching, View};
use futures::future::join_all;
use libp2p::PeerId;
use rand::seq::SliceRandom;
use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use timecoin_protocol::bounds::{SNAPSHOT_EPOCHS, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::engine::Offence;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Hash;
use timecoin_protocol::snapshot::{CheckedPart, Handover};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::{Checkpoint, TrustedSet};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{Request, RequestKind, Response, SnapshotPiece, SnapshotRequest};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, spawn_blocking};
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
/// Interval between progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of verified parts waiting to be written.
const PARTS_WAITING_MAX: usize = 2;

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

/// A snapshot download in progress.
#[derive(Debug)]
struct Download {
    fetcher: Arc<Fetcher>,
    /// Height at which this node is stuck, or `None` for a new node.
    stuck_at: Option<Height>,
    peers_max: usize,
    handover: Arc<Handover>,
    missing: Missing,
    bytes: AtomicU64,
    /// Whether peers have deleted this snapshot in favor of newer ones.
    is_replaced: AtomicBool,
    checked: mpsc::Sender<CheckedPart>,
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

    /// Returns once a snapshot is complete, or the node holds.
    async fn fetch_when_needed(self: &Arc<Self>, mut is_new: bool) {
        let view = self.view();
        let (mut attempts, mut peers_max) = (0, SNAPSHOT_PEERS_MAX);
        let mut last = (Height(0), Instant::now());
        let mut was_abandoned = false;
        let mut reported_at = None;
        while view.catch_up.hold.load().is_none() {
            let height = view.state.load().height;
            is_new &= attempts < SNAPSHOT_ATTEMPTS_MAX && (self.has_few_blocks() || view.is_far_behind());
            // Peers that began with an imported snapshot lack the next block without being far ahead.
            let lacks_source = view.catch_up.lacks_source.load(Ordering::Relaxed);
            if height != last.0 || !(view.is_far_behind() || lacks_source) {
                last = (height, Instant::now());
            }
            // Once all peers have said that they lack the block, no request for it is under way.
            let time_limit = if lacks_source { self.blockless_max / 2 } else { self.blockless_max };
            if !(is_new && view.is_far_behind() || last.1.elapsed() >= time_limit) {
                sleep(if is_new { LOOK_INTERVAL } else { self.blockless_max / 5 }).await;
                continue;
            }
            let stuck_at = (!is_new).then_some(height);
            if stuck_at.is_some() && reported_at.replace(height) != stuck_at {
                tracing::warn!(%height, "no peer has the next block; fetching a snapshot, which leaves a gap after the local blocks");
            }
            match Arc::clone(self).fetch(stuck_at, peers_max, was_abandoned).await {
                Ok(Some(SnapshotSummary { block, outputs })) => {
                    tracing::info!(height = %block.height, outputs, "the snapshot is complete");
                    return self.fetched.cancel();
                }
                // The request makes a peer write one, so the next attempt follows soon.
                Ok(None) => {}
                Err(SnapshotError::Unneeded) => tracing::info!("blocks arrive again; the snapshot is not needed"),
                Err(error) => {
                    tracing::warn!(%error, "snapshot download abandoned");
                    view.prefers_snapshot.store(false, Ordering::Relaxed);
                    // The link may be too slow for this many concurrent responses.
                    peers_max = (peers_max / 2).max(1);
                    was_abandoned = true;
                    last.1 = Instant::now();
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

    /// Fetches a snapshot on offer from at most `peers_max` peers at once. Returns `None` if no offer is
    /// useful. A stuck node abandons the download if a block arrives.
    async fn fetch(
        self: Arc<Self>,
        stuck_at: Option<Height>,
        peers_max: usize,
        was_abandoned: bool,
    ) -> Result<Option<SnapshotSummary>, SnapshotError> {
        let peers = self.peers().into_iter().take(SNAPSHOT_OFFERS_MAX);
        let mut offers: Vec<_> = join_all(peers.map(|peer| self.offer(peer))).await.into_iter().flatten().collect();
        offers.retain(|offer| offer.block.block.header.height > self.view().state.load().height);
        let regular_height = |offer: &Handover| {
            let header = &offer.block.block.header;
            KeptSnapshots::is_due(header, offer.state.epoch_start).then_some(header.height)
        };
        let Some(handover) = choose(offers, regular_height, was_abandoned).map(Arc::new) else { return Ok(None) };
        self.view().prefers_snapshot.store(stuck_at.is_none(), Ordering::Relaxed);

        let (checked, mut parts) = mpsc::channel(PARTS_WAITING_MAX);
        let (view, content) = (Arc::clone(self.view()), Arc::clone(&handover));
        let making = spawn_blocking(move || {
            let mut parts = std::iter::from_fn(|| parts.blocking_recv().map(Ok));
            view.chain.prepare(&view.genesis, &content, &mut parts)
        });
        let has_outputs = |(first, hash): &(u8, &Hash)| (**hash != Hash([0; 32])).then_some(*first);
        let missing = Missing::new((0..=u8::MAX).zip(handover.parts.iter()).filter_map(|part| has_outputs(&part)));
        let (bytes, is_replaced) = Default::default();
        let download = Download {
            fetcher: Arc::clone(&self),
            stuck_at,
            peers_max,
            handover,
            missing,
            bytes,
            is_replaced,
            checked,
        };
        let completed = Arc::new(download).run().await;
        let made = making.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
        completed.and(made).map(Some)
    }

    /// Returns a peer's snapshot if it is ahead of this node and on the chain.
    async fn offer(&self, peer: PeerId) -> Option<Handover> {
        let body = self.requests.ask(peer, SnapshotRequest::Latest).await?;
        let (view, checkpoints, now_ms) = (Arc::clone(self.view()), self.checkpoints.clone(), date().millis());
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

impl Download {
    /// Fetches all parts, from all peers that have them.
    async fn run(self: Arc<Self>) -> Result<(), SnapshotError> {
        let parts = self.missing.count();
        let (begin, mut reported, mut progress) =
            (Instant::now(), Instant::now(), (Instant::now(), self.missing.stage()));
        let (mut asked, mut refused, mut workers) = (HashSet::new(), Vec::new(), JoinSet::new());
        loop {
            let missing = self.missing.count();
            let now = self.progress(parts, missing);
            self.fetcher.view().fetching.store(Some(Arc::new(now)));
            if missing == 0 {
                return Ok(());
            }
            let height = self.fetcher.view().state.load().height;
            if self.stuck_at.is_some_and(|stuck_at| height > stuck_at) {
                return Err(SnapshotError::Unneeded);
            }
            if self.missing.stage() != progress.1 {
                progress = (Instant::now(), self.missing.stage());
            } else if self.is_replaced.load(Ordering::Relaxed)
                || progress.0.elapsed() >= Duration::from_millis(SNAPSHOT_SILENCE_MS_MAX)
            {
                return Err(SnapshotError::Incomplete);
            }
            if reported.elapsed() >= REPORT_INTERVAL {
                reported = Instant::now();
                tracing::info!(height = %now.height, "{}", progress_text(&now, begin.elapsed(), progress.0.elapsed()));
            }
            let mut peers = self.fetcher.peers();
            peers.retain(|peer| !asked.contains(peer));
            if peers.is_empty() {
                refused.drain(..).for_each(|peer| _ = asked.remove(&peer));
            }
            peers.truncate(self.peers_max.saturating_sub(workers.len()));
            for peer in peers {
                asked.insert(peer);
                workers.spawn(Arc::clone(&self).fetch_from(peer));
            }
            tokio::select! {
                Some(ended) = workers.join_next() => refused.extend(ended.ok().flatten()),
                () = self.checked.closed() => return Ok(()), // the writer failed and reports why
                () = sleep(LOOK_INTERVAL) => {}
            }
        }
    }

    /// Fetches parts from a peer until none is missing. Returns the peer if a request failed but is
    /// worth retrying.
    async fn fetch_from(self: Arc<Self>, peer: PeerId) -> Option<PeerId> {
        let view = self.fetcher.view();
        let height = self.handover.block.block.header.height;
        let request = |(part, piece)| Request::Snapshot(SnapshotRequest::Outputs { height, part, piece });
        let mut share = Share::new(&self.missing, pieces_max(&view.genesis));
        let mut pipeline = Pipeline::new(&self.fetcher.requests, view, peer);
        let start = Instant::now();
        while let Some((Request::Snapshot(SnapshotRequest::Outputs { part, piece, .. }), reply)) =
            pipeline.next(|_| share.next_piece(start.elapsed()).map(request)).await
        {
            let outputs = match reply {
                Reply::Body(body) => self.outputs(&body),
                Reply::Busy => {
                    share.retry(part, piece);
                    continue;
                }
                Reply::Failed => None,
            };
            let Some(outputs) = outputs else {
                drop(share);
                self.check_replaced(peer).await;
                sleep(RETRY_PAUSE).await;
                return Some(peer);
            };
            let Some(outputs) = share.add(part, piece, outputs) else { continue };
            let handover = Arc::clone(&self.handover);
            match spawn_blocking(move || handover.check_part(part, outputs)).await {
                Ok(Ok(checked)) => {
                    // Reserve first: a part still waiting to be sent when the last one arrives
                    // would be lost.
                    let place = self.checked.reserve().await.ok()?;
                    if self.missing.arrived(part) {
                        place.send(checked);
                    }
                }
                Ok(Err(error)) => {
                    tracing::warn!(%peer, %error, "a peer sent an invalid part of the snapshot");
                    self.missing.give_up(part);
                    let _ = self.fetcher.commands.try_send(Command::Penalize(peer, Offence::InvalidAnswer));
                    return None;
                }
                Err(_) => return None,
            }
        }
        None
    }

    /// Asks a peer that refused a part whether newer snapshots have replaced this one. Only a
    /// proven offer counts, so a dishonest peer cannot end the download.
    async fn check_replaced(&self, peer: PeerId) {
        let (view, header) = (self.fetcher.view(), &self.handover.block.block.header);
        let epochs = SNAPSHOT_EPOCHS * SNAPSHOTS_KEPT as u64;
        let claimed_age = view.peers_height.load(Ordering::Relaxed).saturating_sub(header.height.0);
        if claimed_age >= KeptSnapshots::distance(&view.genesis)
            && let Some(offer) = self.fetcher.offer(peer).await
            && offer.block.block.header.epoch.0.saturating_sub(header.epoch.0) >= epochs
        {
            self.is_replaced.store(true, Ordering::Relaxed);
        }
    }

    /// Counts the bytes of a piece, and returns its unverified outputs.
    fn outputs(&self, body: &[u8]) -> Option<Vec<(OutPoint, Utxo)>> {
        self.bytes.fetch_add(body.len() as u64, Ordering::Relaxed);
        match Response::decode(RequestKind::Snapshot, body) {
            Ok(Response::Snapshot(SnapshotPiece::Outputs(outputs))) => Some(outputs),
            _ => None,
        }
    }

    fn progress(&self, parts: usize, missing: usize) -> Fetching {
        Fetching {
            height: self.handover.block.block.header.height,
            parts,
            fetched: parts.saturating_sub(missing),
            bytes: self.bytes.load(Ordering::Relaxed),
        }
    }
}

/// Chooses among `offers`, which are in random order. `regular_height` is `None` for a snapshot that was
/// written on demand.
///
/// Honest peers keep the latest regular snapshot, so many can serve it. Any other may be held by one peer alone,
/// which could always offer the highest block and never deliver. So the choice among those is random, as is
/// every choice after an abandoned download. (Of equal offers, `max_by_key` takes the last.)
fn choose<T>(offers: Vec<T>, regular_height: impl Fn(&T) -> Option<Height>, was_abandoned: bool) -> Option<T> {
    offers.into_iter().max_by_key(|offer| regular_height(offer).filter(|_| !was_abandoned))
}

/// Returns the maximum number of pieces per part. All genesis outputs share a txid, so they are in
/// one part.
fn pieces_max(genesis: &Genesis) -> u32 {
    let of_genesis = genesis.outputs.len() / SNAPSHOT_PIECE_OUTPUTS;
    SNAPSHOT_PIECES_MAX.saturating_add(u32::try_from(of_genesis).unwrap_or(u32::MAX))
}

/// Describes a download whose last part came `pause` ago. A long pause shows that the parts so far are no measure
/// for the rest: the peers are gone, or one part has the outputs of a large genesis.
fn progress_text(progress: &Fetching, elapsed: Duration, pause: Duration) -> String {
    let Fetching { parts, fetched, bytes, .. } = *progress;
    let text = format!("fetching a snapshot: {fetched} of {parts} parts");
    if fetched == 0 || pause >= REPORT_INTERVAL / 2 {
        return format!("{text}, and none in the last {} s", pause.as_secs());
    }
    let seconds = elapsed.as_secs().max(1);
    let left = seconds * parts.saturating_sub(fetched) as u64 / fetched as u64;
    format!("{text}, {} kB/s, {left} s left", bytes / 1_000 / seconds)
}

#[cfg(test)]
mod tests {
    //! Tests of fetching snapshots (D-21).

    use super::*;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_testkit::{bond, devnet};

    #[test]
    fn the_latest_regular_snapshot_is_chosen_until_a_download_is_abandoned_d_21() {
        let regular_height = |height: &u64| height.is_multiple_of(10).then_some(Height(*height));
        assert_eq!(choose(vec![10, 20, 25, 10], regular_height, false), Some(20));
        for offers in [vec![25, 15], vec![15, 25]] {
            assert_eq!(choose(offers.clone(), regular_height, false), offers.last().copied());
        }
        assert_eq!(choose(vec![20, 15], regular_height, true), Some(15));
    }

    /// Regression test: it said "0 s left" while its only peer was down.
    #[test]
    fn a_download_that_pauses_has_no_time_left() {
        let progress = Fetching { height: Height(7), parts: 30, fetched: 20, bytes: 500_000 };
        let text = |pause| progress_text(&progress, Duration::from_secs(10), Duration::from_secs(pause));
        assert_eq!(text(1), "fetching a snapshot: 20 of 30 parts, 50 kB/s, 5 s left");
        assert_eq!(text(8), "fetching a snapshot: 20 of 30 parts, and none in the last 8 s");
    }

    /// Regression test: the part with the genesis outputs exceeded the size limit, so a new node
    /// fetched it forever.
    #[test]
    fn all_outputs_of_genesis_fit_into_one_part_d_21() {
        let pieces = usize::try_from(3 * SNAPSHOT_PIECES_MAX).unwrap();
        let outputs = std::iter::repeat_n(bond(PublicKey([1; 32]), 1), pieces * SNAPSHOT_PIECE_OUTPUTS);
        assert!(usize::try_from(pieces_max(&devnet("many", 10, outputs))).unwrap() > pieces);
    }
}
