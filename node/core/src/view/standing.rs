//! The driver's account of itself, which it publishes as one value.

use super::View;
use std::sync::Arc;
use timecoin_protocol::engine::{Gauges, Participation};
use timecoin_protocol::validator::Height;

/// The position of the engine in the network, as of one durable turn.
#[derive(Clone, Debug, Default)]
pub struct Standing {
    /// The engine's gauges.
    pub gauges: Gauges,
    /// Participation of each validator as this node has seen it, in the order of the set.
    pub participation: Arc<Vec<Participation>>,
    /// The tip of the vote history, while that is ahead of the chain (D-16).
    pub awaited_tip: Option<Height>,
    /// Median height claimed by peers; 0 until one has answered.
    pub peers_height: Height,
    /// Whether this node knows of no block that it lacks. Readers ask [`View::is_synced`].
    pub is_caught_up: bool,
    /// Whether all peers that are ahead lack the next block.
    pub lacks_source: bool,
    /// Whether peers have long claimed later blocks, and none has arrived.
    pub is_starved: bool,
}

impl View {
    /// Returns whether the node is in sync with its peers. One that holds at unknown rules never is (N-24).
    #[must_use]
    pub fn is_synced(&self) -> bool {
        self.standing.load().is_caught_up && self.catch_up.hold.load().is_none()
    }

    /// Changes the standing where no driver does, as before its first turn.
    pub fn amend(&self, change: impl FnOnce(&mut Standing)) {
        let mut standing = Standing::clone(&self.standing.load());
        change(&mut standing);
        self.standing.store(Arc::new(standing));
    }
}
