//! The progress of a node that is behind, and the obstacles in its way. `status` puts them into words.
//!
//! The tasks of `sync` write most of this state. The node sets `is_archive` when it starts, and the driver sets
//! `snapshot_wanted`.

use super::Counter;
use arc_swap::ArcSwapOption;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};
use timecoin_protocol::validator::Height;
use tokio::sync::Notify;

/// The state that `sync` and the driver share with each other and with readers.
#[derive(Debug, Default)]
pub(crate) struct SyncProgress {
    /// Whether this node fetches all blocks, and never a snapshot.
    pub(crate) is_archive: AtomicBool,
    /// Whether the disk is too full for the snapshot that this node needs.
    pub(crate) lacks_room: AtomicBool,
    /// The reason for holding at a block or snapshot with unknown rules, if this node does (N-24).
    pub(crate) hold: ArcSwapOption<String>,
    /// Tells the snapshot writer that a peer has asked for a snapshot in vain.
    pub(crate) snapshot_wanted: Notify,
    /// The recent rates, while this node fetches blocks.
    pub(crate) trend: ArcSwapOption<Trend>,
    /// Damaged blocks that can be read again (D-27).
    pub(crate) repaired_blocks: Counter,
}

/// The race between a node that fetches blocks and the growing chain.
#[derive(Clone, Copy, Debug)]
pub struct Trend {
    /// End of the measurement.
    pub at: Instant,
    /// Duration of the measurement.
    pub period: Duration,
    /// Blocks per second that this node has applied.
    pub fetched: f64,
    /// Blocks per second that the peers have added.
    pub grown: f64,
    /// Whether a request for blocks was in the network for most of the time.
    pub waits_for_peers: bool,
}

/// The progress of a snapshot download (D-21).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Fetching {
    /// Height of its block.
    pub height: Height,
    /// Number of non-empty parts in the UTXO set.
    pub parts: usize,
    /// Number of parts fetched.
    pub fetched: usize,
    /// Bytes received so far.
    pub bytes: u64,
}

impl Fetching {
    /// Returns the percentage fetched, rounded down.
    #[must_use]
    pub const fn percent(&self) -> usize {
        match self.fetched.saturating_mul(100).checked_div(self.parts) {
            Some(percent) => percent,
            None => 100,
        }
    }
}
