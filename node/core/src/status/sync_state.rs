//! The position of this node relative to the network, for health checks, RPC and progress lines.

use crate::view::{Fetching, SyncProgress, Trend, View};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Age at which a trend is void. It is renewed with each status, so the peers have fallen silent.
const TREND_AGE_MAX: Duration = Duration::from_secs(5);
/// Time after which a gap that has not shrunk is reported. A download needs some round trips to gain speed.
const LOSING_AFTER: Duration = Duration::from_secs(20);

/// Position of this node relative to the network.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SyncState {
    /// The node has the latest block.
    Following,
    /// The node is behind its peers, or has not heard from any yet (N-22).
    FetchingBlocks,
    /// The node downloads the ledger instead of executing all blocks (D-21).
    FetchingSnapshot(Fetching),
    /// The network follows rules that this program does not know; the text has the details (N-24).
    Holding(Arc<String>),
    /// The node cannot follow the network until its operator acts; the text has the reason and the remedy.
    Stuck(Arc<String>),
}

impl SyncState {
    /// Returns the current state.
    #[must_use]
    pub fn of(view: &View) -> Self {
        if let Some(reason) = view.catch_up.hold.load_full() {
            Self::Holding(reason)
        } else if let Some(reason) = view.storage_stall() {
            // The driver is blocked, so `synced` is stale.
            Self::Stuck(Arc::new(reason.to_owned()))
        } else if view.is_synced() {
            Self::Following
        } else if let Some(reason) = missing_source(view).or_else(|| lost_blocks(view)) {
            Self::Stuck(Arc::new(reason))
        } else {
            view.fetching.load().as_deref().copied().map_or(Self::FetchingBlocks, Self::FetchingSnapshot)
        }
    }

    /// Returns the name of the state in RPC answers.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Following => "following",
            Self::FetchingBlocks | Self::Stuck(_) => "fetching_blocks",
            Self::FetchingSnapshot(_) => "fetching_snapshot",
            Self::Holding(_) => "holding",
        }
    }
}

impl fmt::Display for SyncState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Following => f.write_str("level with the network"),
            Self::FetchingBlocks => f.write_str("catching up with the network"),
            Self::FetchingSnapshot(snapshot) => write!(f, "fetching a snapshot, {} % done", snapshot.percent()),
            Self::Holding(reason) => write!(f, "holding: {reason}; install a newer program and keep all files"),
            Self::Stuck(reason) => write!(f, "stuck: {reason}"),
        }
    }
}

/// Returns the recent rates, if this node is fetching blocks from some peer.
pub fn trend(view: &View) -> Option<Trend> {
    let trend = *view.catch_up.trend.load().as_deref().filter(|trend| trend.at.elapsed() < TREND_AGE_MAX)?;
    (SyncState::of(view) == SyncState::FetchingBlocks && !view.peers.load().is_empty()).then_some(trend)
}

/// Returns the rates and the cause if the chain grows as fast as this node fetches it.
pub fn losing_ground(Trend { period, fetched, grown, waits_for_peers, .. }: Trend) -> Option<String> {
    let cause = if waits_for_peers {
        "it mostly waits for answers, so its line or its peers are too slow"
    } else if fetched == 0.0 {
        "its peers send no valid blocks"
    } else {
        "it hardly waits for answers, so its processor or disk is too slow"
    };
    (period >= LOSING_AFTER && fetched <= grown).then(|| {
        format!("the gap does not shrink: this node gains {fetched:.1} blocks/s, and the chain {grown:.1}; {cause}")
    })
}

/// Returns the reason and the remedies if peers are ahead, and this node gets neither blocks nor a snapshot.
pub(crate) fn missing_source(view: &View) -> Option<String> {
    let SyncProgress { is_archive, lacks_room, hold, .. } = &view.catch_up;
    if lacks_room.load(Ordering::Relaxed) {
        return Some("its disk has no room for the snapshot that it needs; free some space".to_owned());
    }
    if view.peers.load().is_empty() || view.fetching.load().is_some() || hold.load().is_some() {
        return None;
    }
    let next = view.state.load().height.next();
    let standing = view.standing.load();
    match (standing.lacks_source, standing.is_starved) {
        // An archive takes no snapshot, so it has nothing to wait for.
        (true, _) if is_archive.load(Ordering::Relaxed) => Some(format!(
            "no peer has block {next}, since they keep only later blocks; name an archive peer in network.bootstrap, \
             or set node.archive = false to start from a snapshot"
        )),
        (true, true) => Some(format!(
            "no peer has block {next}, or offers a snapshot; name a peer with all blocks in network.bootstrap, or \
             restore a peer's backup (SYNC.md)"
        )),
        (false, true) => Some(format!(
            "peers claim block {next}, but none has sent it; check this node's connection, or name another peer in \
             network.bootstrap"
        )),
        (_, false) => None,
    }
}

/// Returns the reason and the remedy if the vote history knows blocks that the peers do not claim (D-16).
pub(crate) fn lost_blocks(view: &View) -> Option<String> {
    let standing = view.standing.load();
    standing.awaited_tip.filter(|tip| standing.peers_height < *tip).map(|tip| {
        format!(
            "its data directory is empty or old, and no peer offers block {tip}, which its vote history knows; if this \
             stays, stop the node and put the directory back (RECOVERY.md)"
        )
    })
}
