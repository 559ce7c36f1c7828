//! Catching up with the network. `node/SYNC.md` is the manual.
//!
//! [`SyncState`] is the one answer to "where does this node stand?" for health checks, RPC and
//! progress lines. [`Level`] tracks the heights of peers, [`fetch`] downloads a snapshot, [`keep`]
//! writes snapshots for other nodes, and `hold` stops at a block with unknown rules. Blocks are
//! fetched by the engine (`protocol/src/engine/peers/catch_up.rs`), where simulations can run it.

pub mod fetch;
pub(crate) mod hold;
pub mod keep;
mod level;
mod parts;
mod requests;

pub use level::Level;
pub use requests::SnapshotRequests;

use crate::view::{Fetching, View};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timecoin_protocol::wire::RequestKind;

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
}

impl SyncState {
    /// Returns the current state.
    #[must_use]
    pub fn of(view: &View) -> Self {
        if let Some(reason) = view.hold.load_full() {
            Self::Holding(reason)
        } else if view.synced.load(Ordering::Relaxed) {
            Self::Following
        } else {
            view.fetching.load().as_deref().copied().map_or(Self::FetchingBlocks, Self::FetchingSnapshot)
        }
    }

    /// Returns the name of the state in RPC answers.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Following => "following",
            Self::FetchingBlocks => "fetching_blocks",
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
            Self::FetchingSnapshot(snapshot) => write!(f, "fetching a snapshot, {} % is here", snapshot.percent()),
            Self::Holding(reason) => write!(f, "holding: {reason}; install a newer program and keep all files"),
        }
    }
}

/// Returns whether the engine's requests of a kind are skipped, because catching up brings the
/// data.
pub(crate) fn supersedes(view: &View, kind: RequestKind) -> bool {
    match kind {
        RequestKind::Blocks => view.prefers_snapshot.load(Ordering::Relaxed) && view.is_far_behind(),
        // Missing parents are in the missing blocks. A validator asks anyway: it needs proposed
        // transactions, and peers may lie about being ahead.
        RequestKind::Transactions => view.validator.is_none() && !view.synced.load(Ordering::Relaxed),
        _ => false,
    }
}
