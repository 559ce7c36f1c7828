//! The facts that the peer manager and the rest of the node tell each other about the way of the votes.

use arc_swap::ArcSwapOption;
use libp2p::PeerId;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::time::Instant;

/// This node's position among its peers, as of the manager's last review.
#[derive(Debug, Default)]
pub(crate) struct Position {
    /// Number of slots for inbound peers (N-19).
    pub(crate) places: usize,
    pub(crate) free_places: usize,
    /// Number of inbound peers that were disconnected for lack of a slot.
    pub(crate) turned_away: u64,
    /// Whether this node has no vote, and connects with only a few of the validators.
    pub(crate) is_distant: bool,
    /// Whether it needs relayed votes, and all its peers say that they have none for it.
    pub(crate) is_unserved: bool,
    /// The peers that tell their state (N-46). A relay that delivers has a number, which changes when it may have lost votes.
    pub(crate) feeds: HashMap<PeerId, Option<u64>>,
    /// The last feed that is known to have worked until its end, as when a validator restarts.
    pub(crate) retired_feed: Option<u64>,
    /// The hops of each peer that would deliver votes.
    pub(crate) hops: HashMap<PeerId, u8>,
    pub(crate) upstreams: Vec<PeerId>,
    /// The peers that are connected, but send neither votes nor answers to pings.
    pub(crate) frozen: Vec<PeerId>,
    /// The two nearest peers on the way to the validators, each with the time since which it is one of them (P-7).
    pub(crate) uplinks: Vec<(PeerId, Instant)>,
}

/// The driver's verdict on the sources of votes (P-10).
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Sources {
    /// Whether the connected validators, and this node's own, have over a third of the weight.
    pub(crate) has_weak_quorum: bool,
    /// The relays of which each would be enough by itself.
    pub(crate) relays: Vec<PeerId>,
}

/// The node's own account of what reaches it.
#[derive(Debug, Default)]
pub(crate) struct Reception {
    /// Number of changes between hearing votes and not hearing them. It is odd while they may be getting lost.
    changes: AtomicU32,
    height: AtomicU64,
    lacks_blocks: AtomicBool,
    /// `None` in a program that has connected the parts itself.
    sources: ArcSwapOption<Sources>,
}

impl Reception {
    /// Sets whether votes arrive without a break (P-10), and returns whether that is a change. Only the driver calls it.
    pub(crate) fn set_hearing(&self, is_hearing: bool) -> bool {
        let is_change = self.breaks().is_some() != is_hearing;
        self.changes.fetch_add(u32::from(is_change), Ordering::Relaxed);
        is_change
    }

    /// Returns the number of breaks so far, or `None` during one.
    pub(super) fn breaks(&self) -> Option<u32> {
        let changes = self.changes.load(Ordering::Relaxed);
        changes.is_multiple_of(2).then_some(changes / 2)
    }

    /// Sets the sources, and returns whether that is a change. Only the driver calls it.
    pub(crate) fn set_sources(&self, sources: Sources) -> bool {
        let sources = Some(Arc::new(sources));
        self.sources.swap(sources.clone()) != sources
    }

    pub(super) fn sources(&self) -> Option<Arc<Sources>> {
        self.sources.load_full()
    }

    /// Sets the height of the last block, and whether the next is overdue.
    pub(crate) fn set_tip(&self, height: u64, lacks_blocks: bool) {
        self.height.store(height, Ordering::Relaxed);
        self.lacks_blocks.store(lacks_blocks, Ordering::Relaxed);
    }

    pub(super) fn height(&self) -> u64 {
        self.height.load(Ordering::Relaxed)
    }

    pub(super) fn lacks_blocks(&self) -> bool {
        self.lacks_blocks.load(Ordering::Relaxed)
    }
}
