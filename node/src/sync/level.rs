//! Tracks whether this node is in sync with its peers.

use crate::view::View;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use timecoin_protocol::engine::PeerTag;
use timecoin_protocol::validator::Height;

/// The latest height claimed by each connected peer. Claims are unsigned, so they affect only a
/// status flag and this node's requests.
#[derive(Debug, Default)]
pub struct Level {
    tips: BTreeMap<PeerTag, Height>,
}

impl Level {
    /// Shows readers the height of the peers, and whether this node is level with them.
    pub(crate) fn publish(&self, view: &View, date_ms: u64) {
        let state = view.state.load();
        let alone = matches!(state.validators.members(), [only] if view.validator == Some(only.key));
        let is_level = view.has_new_block(date_ms) || self.is_level(state.height, alone);
        view.peers_height.store(self.height().unwrap_or_default().0, Ordering::Relaxed);
        view.synced.store(is_level && view.hold.load().is_none(), Ordering::Relaxed);
    }

    /// Notes the height that a peer claims, and forgets the claims of peers that are no longer
    /// connected.
    pub fn note(&mut self, peer: PeerTag, tip: Height, is_connected: impl Fn(PeerTag) -> bool) {
        self.tips.insert(peer, tip);
        self.tips.retain(|peer, _| is_connected(*peer));
    }

    /// Returns the median claimed height, which a lying minority cannot control.
    #[must_use]
    pub fn height(&self) -> Option<Height> {
        let mut tips: Vec<Height> = self.tips.values().copied().collect();
        tips.sort_unstable();
        tips.get(tips.len() / 2).copied()
    }

    /// Returns whether `own` is at most one block behind the peers. Without any claims, only a
    /// single-node network (`alone`) is in sync.
    #[must_use]
    pub fn is_level(&self, own: Height, alone: bool) -> bool {
        self.height().map_or(alone, |peers| own.next() >= peers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_is_level_before_a_peer_has_answered_unless_alone() {
        assert!(!Level::default().is_level(Height(5), false));
        assert!(Level::default().is_level(Height(0), true));
    }

    #[test]
    fn one_peer_of_three_cannot_make_a_node_think_that_it_is_behind() {
        let mut level = Level::default();
        level.note(PeerTag(1), Height(10), |_| true);
        level.note(PeerTag(2), Height(11), |_| true);
        level.note(PeerTag(3), Height(u64::MAX), |_| true);
        assert!(level.is_level(Height(10), false), "one block behind is normal");
        assert!(!level.is_level(Height(9), false));
    }

    /// Regression test: after a long partition, stale claims from departed peers made a node think
    /// it was in sync.
    #[test]
    fn the_claims_of_peers_that_have_gone_count_no_more() {
        let mut level = Level::default();
        for peer in 0..100 {
            level.note(PeerTag(peer), Height(10), |_| true);
        }
        level.note(PeerTag(100), Height(5_000), |peer| peer == PeerTag(100));
        assert!(!level.is_level(Height(10), false));
    }
}
