//! Fetches the parts of one proven snapshot, from several peers at once.

use super::{Fetcher, LOOK_INTERVAL, RETRY_PAUSE};
use crate::bounds::{SNAPSHOT_PIECES_MAX, SNAPSHOT_SILENCE_MS_MAX, SNAPSHOTS_KEPT};
use crate::network::Command;
use crate::store::{DownloadFiles, KeptSnapshots, PartFile, SnapshotError};
use crate::sync::parts::{Missing, Share};
use crate::sync::pipeline::{Pipeline, Reply};
use crate::view::Fetching;
use libp2p::PeerId;
use std::collections::HashSet;
use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use timecoin_protocol::bounds::{SNAPSHOT_EPOCHS, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::engine::Offence;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Hash;
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{Request, RequestKind, Response, SnapshotPiece, SnapshotRequest};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Interval between progress messages.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between the warnings of a finished download that waits for free space.
const ROOM_WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of peers that a snapshot is fetched from concurrently.
const SNAPSHOT_PEERS_MAX: usize = 8;

/// A snapshot download in progress.
#[derive(Debug)]
pub(super) struct Download {
    fetcher: Arc<Fetcher>,
    /// Height at which this node is stuck, or `None` for a new node.
    stuck_at: Option<Height>,
    limits: Limits,
    handover: Arc<Handover>,
    missing: Missing,
    bytes: AtomicU64,
    /// Whether peers have deleted this snapshot in favor of newer ones.
    is_replaced: AtomicBool,
    files: Arc<DownloadFiles>,
}

/// The limits of one download, which follow from the failures of earlier ones.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// Maximum number of peers that are asked at once.
    peers: usize,
    /// Maximum time in which pieces arrive, but no part ends. A lying peer could send pieces for days.
    part_time: Duration,
}

impl Limits {
    /// Returns limits under which the slowest link fetches the part with all genesis outputs, which share a txid.
    pub fn first(genesis: &Genesis) -> Self {
        let pieces = u64::from(SNAPSHOT_PIECES_MAX) + (genesis.outputs.len() / SNAPSHOT_PIECE_OUTPUTS) as u64;
        Self { peers: SNAPSHOT_PEERS_MAX, part_time: Duration::from_millis(pieces * SNAPSHOT_SILENCE_MS_MAX) }
    }

    /// Returns the limits after a download that has failed after `elapsed`. The link may be too slow for that many
    /// concurrent responses, or a part may really be that long.
    pub(crate) fn after_failure(self, elapsed: Duration) -> Self {
        let part_time = if elapsed >= self.part_time { self.part_time.saturating_mul(2) } else { self.part_time };
        Self { peers: (self.peers / 2).max(1), part_time }
    }
}

impl Download {
    pub fn new(
        fetcher: Arc<Fetcher>,
        stuck_at: Option<Height>,
        limits: Limits,
        handover: Arc<Handover>,
        files: Arc<DownloadFiles>,
    ) -> Self {
        let filled = (0..=u8::MAX).zip(handover.parts.iter()).filter(|(_, hash)| **hash != Hash([0; 32]));
        let missing = Missing::new(filled.map(|(part, _)| part));
        Self {
            fetcher,
            stuck_at,
            limits,
            handover,
            missing,
            bytes: AtomicU64::new(0),
            is_replaced: AtomicBool::new(false),
            files,
        }
    }

    /// Returns once all parts are on the disk, and there is room to load them.
    pub async fn run(self: Arc<Self>) -> Result<(), SnapshotError> {
        self.fetch_parts().await?;
        // If the disk is too full to load the snapshot, wait for space. Failing would only repeat the download.
        let mut warn_at = Instant::now();
        loop {
            let files = Arc::clone(&self.files);
            let Err(error) = self.store(move || files.check_loadable()).await else { return Ok(()) };
            self.check_needed()?;
            if Instant::now() >= warn_at {
                warn_at = Instant::now() + ROOM_WARNING_INTERVAL;
                tracing::warn!(%error, "the snapshot is fetched, and is loaded once you free some space");
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Runs `work` on the download's files, and notes whether the disk was too full for it. The health check would
    /// otherwise blame the peers.
    async fn store<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, SnapshotError> {
        let result = self.fetcher.on_disk(move |_, _| work()).await;
        let is_full =
            matches!(&result, Err(SnapshotError::File { source, .. }) if source.kind() == ErrorKind::StorageFull);
        self.fetcher.view().catch_up.lacks_room.store(is_full, Ordering::Relaxed);
        result
    }

    /// Fails if a node that was stuck has received a block.
    fn check_needed(&self) -> Result<(), SnapshotError> {
        let height = self.fetcher.view().state.load().height;
        if self.stuck_at.is_some_and(|stuck_at| height > stuck_at) { Err(SnapshotError::Unneeded) } else { Ok(()) }
    }

    /// Fetches all parts, from all peers that have them.
    async fn fetch_parts(self: &Arc<Self>) -> Result<(), SnapshotError> {
        let parts = self.missing.count();
        let begin = Instant::now();
        let mut reported_at = Instant::now();
        let mut last_missing = parts;
        let mut last_part_at = Instant::now();
        let mut last_stage = self.missing.stage();
        let mut advanced_at = Instant::now();
        let mut asked = HashSet::new();
        let mut refused = Vec::new();
        let mut workers = JoinSet::new();
        loop {
            let missing = self.missing.count();
            let progress = self.progress(parts, missing);
            self.fetcher.view().fetching.store(Some(Arc::new(progress)));
            if missing == 0 {
                return Ok(());
            }
            self.check_needed()?;
            // Give up if no part of the snapshot is completed within `part_time`, since a dishonest peer could keep
            // sending data for one part forever. Give up sooner if no data arrives, or if peers have deleted this
            // snapshot.
            if missing != last_missing {
                last_missing = missing;
                last_part_at = Instant::now();
            } else if last_part_at.elapsed() >= self.limits.part_time {
                return Err(SnapshotError::Incomplete);
            }
            if self.missing.stage() != last_stage {
                last_stage = self.missing.stage();
                advanced_at = Instant::now();
            } else if self.is_replaced.load(Ordering::Relaxed)
                || advanced_at.elapsed() >= Duration::from_millis(SNAPSHOT_SILENCE_MS_MAX)
            {
                return Err(SnapshotError::Incomplete);
            }
            if reported_at.elapsed() >= REPORT_INTERVAL {
                reported_at = Instant::now();
                let text = progress_text(&progress, begin.elapsed(), last_part_at.elapsed());
                tracing::info!(height = %progress.height, "{text}");
            }
            let mut peers = self.fetcher.peers();
            peers.retain(|peer| !asked.contains(peer));
            if peers.is_empty() {
                refused.drain(..).for_each(|peer| _ = asked.remove(&peer));
            }
            peers.truncate(self.limits.peers.saturating_sub(workers.len()));
            for peer in peers {
                asked.insert(peer);
                workers.spawn(Arc::clone(self).fetch_from(peer));
            }
            tokio::select! {
                Some(ended) = workers.join_next() => refused.extend(ended.ok().flatten()),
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
        let mut share = Share::<PartFile>::new(&self.missing);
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
            let Some(place) = share.add(part, piece) else { continue };
            let is_last = outputs.len() < SNAPSHOT_PIECE_OUTPUTS;
            let files = Arc::clone(&self.files);
            let mut copy = place.take().unwrap_or_else(|| files.new_copy(part));
            match self.store(move || files.append(&mut copy, outputs, is_last).map(|()| copy)).await {
                Ok(_) if is_last => share.finish(part),
                Ok(copy) => *place = Some(copy),
                Err(SnapshotError::Forged(error)) => {
                    tracing::warn!(%peer, %error, "a peer sent an invalid part of the snapshot");
                    let _ = self.fetcher.commands.try_send(Command::Penalize(peer, Offence::InvalidAnswer));
                    return None;
                }
                // Storing failed, for example on a full disk. The peer may have filled the disk with an oversized part,
                // but we cannot tell: honest parts can be huge too, and a part can be checked only when it is complete.
                // So stop fetching from the peer, but do not penalize it.
                Err(error) => {
                    tracing::warn!(%peer, %error, "cannot store a peer's part of the snapshot");
                    return None;
                }
            }
        }
        None
    }

    /// Asks a peer that refused a part whether newer snapshots have replaced this one. Only a
    /// proven offer counts, so a dishonest peer cannot end the download.
    async fn check_replaced(&self, peer: PeerId) {
        let view = self.fetcher.view();
        let header = &self.handover.block.block.header;
        let epochs = SNAPSHOT_EPOCHS * SNAPSHOTS_KEPT as u64;
        let claimed_age = view.standing.load().peers_height.0.saturating_sub(header.height.0);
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

/// Describes a download whose last part came `pause` ago. A long pause shows that the parts so far are no measure
/// for the rest: the peers are gone, or one part has most outputs.
fn progress_text(progress: &Fetching, elapsed: Duration, pause: Duration) -> String {
    let Fetching { parts, fetched, bytes, .. } = *progress;
    let text = format!("fetching a snapshot: {fetched} of {parts} parts");
    if fetched == 0 || pause >= REPORT_INTERVAL / 2 {
        return format!("{text}, and none in the last {} s; {} kB so far", pause.as_secs(), bytes / 1_000);
    }
    let seconds = elapsed.as_secs().max(1);
    let left = seconds * parts.saturating_sub(fetched) as u64 / fetched as u64;
    format!("{text}, {} kB/s, {left} s left", bytes / 1_000 / seconds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_testkit::{bond, devnet};

    /// Regression test: it said "0 s left" while its only peer was down.
    #[test]
    fn a_download_that_pauses_has_no_time_left() {
        let progress = Fetching { height: Height(7), parts: 30, fetched: 20, bytes: 500_000 };
        let text = |pause| progress_text(&progress, Duration::from_secs(10), Duration::from_secs(pause));
        assert_eq!(text(1), "fetching a snapshot: 20 of 30 parts, 50 kB/s, 5 s left");
        assert_eq!(text(8), "fetching a snapshot: 20 of 30 parts, and none in the last 8 s; 500 kB so far");
    }

    #[test]
    fn the_time_for_a_part_covers_the_genesis_and_doubles_only_when_it_was_used_up_d_21() {
        let outputs = std::iter::repeat_n(bond(PublicKey([1; 32]), 1), 4 * SNAPSHOT_PIECE_OUTPUTS);
        let first = Limits::first(&devnet("many", 10, outputs));
        let after = |minutes: u64| first.after_failure(Duration::from_secs(60 * minutes)).part_time.as_secs() / 60;
        assert_eq!([1, 20].map(after), [20, 40]);
    }
}
