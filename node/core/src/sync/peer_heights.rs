//! Tracks whether this node is in sync with its peers.

use super::trend::{Sample, Samples};
use crate::status::quorum::is_own_quorum;
use crate::status::sync_state::missing_source;
use crate::view::{Standing, View};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::engine::PeerTag;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// Time for which no peer must have had the next block before this is reported. A new node is still
/// finding peers.
const SOURCE_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for which peers must have claimed later blocks in vain before this node counts as stuck. By then it
/// has asked them for a snapshot (`fetch.rs`).
const BLOCK_TIMEOUT: Duration = Duration::from_secs(50);

/// The peers that answered a request for blocks with none.
#[derive(Clone, Debug)]
struct Lacking {
    /// This node's height at the time of their answers.
    own: Height,
    since: Instant,
    peers: BTreeSet<PeerTag>,
}

/// The latest height claimed by each connected peer. Claims are unsigned, so they affect only a
/// status flag and this node's requests.
#[derive(Clone, Debug, Default)]
pub struct PeerHeights {
    tips: BTreeMap<PeerTag, Height>,
    /// Last time at which the peers had no block that this node lacked.
    none_ahead_at: Option<Instant>,
    lacking: Option<Lacking>,
    /// This node's height, and the time since which it has been behind its peers at that height.
    behind: Option<(Height, Instant)>,
    samples: Samples,
}

impl PeerHeights {
    /// Compares `state` with the heights of the peers, and shows readers the result together with the engine's `own` part.
    pub(crate) fn publish(&self, view: &View, own: Standing, state: &ChainState, date_ms: u64) {
        let alone = is_own_quorum(&state.validators, view.validator);
        let is_level = view.is_block_new(state, date_ms) || self.is_caught_up(state.height, alone);
        // A journal that is ahead of the chain proves that later blocks exist, whatever the peers claim (D-16).
        let is_caught_up = is_level && own.awaited_tip.is_none();
        let was_stuck = missing_source(view).is_some();
        view.standing.store(Arc::new(Standing {
            peers_height: self.height().unwrap_or_default(),
            is_caught_up,
            lacks_source: self.lacks_source(state.height, Instant::now()),
            is_starved: !is_caught_up && self.is_starved(state.height, Instant::now()),
            ..own
        }));
        if !was_stuck && let Some(reason) = missing_source(view) {
            tracing::warn!("this node is stuck: {reason}");
        }
    }

    /// Notes a peer's answer to a status request. `own` is this node's height.
    pub(crate) fn note_status(
        &mut self,
        peer: PeerTag,
        tip: Height,
        own: Height,
        now: Instant,
        is_connected: impl Fn(PeerTag) -> bool,
    ) {
        let is_first = !self.tips.contains_key(&peer);
        self.note(peer, tip, is_connected);
        let since = self.behind.filter(|(height, _)| *height == own).map_or(now, |(_, since)| since);
        self.behind = (self.height() > Some(own)).then_some((own, since));
        if tip <= own && self.height() <= Some(own) {
            self.none_ahead_at = Some(now);
        } else if tip > own && is_first {
            // Forget when we last seemed to have the newest block. This new peer is ahead of us, so the peers that we
            // compared ourselves with may all have been behind too.
            self.none_ahead_at = None;
        }
    }

    /// Shows readers how fast this node gains on its peers. `own` is its height.
    pub(crate) fn publish_trend(&mut self, view: &View, own: Height, now: Instant) {
        if view.is_synced() || view.fetching.load().is_some() {
            self.samples = Samples::default();
            return view.catch_up.trend.store(None);
        }
        let sample = Sample {
            at: now,
            own_height: own.0,
            peers_height: self.height().unwrap_or_default().0,
            wait_seconds: view.swarm.transfers.block_wait_seconds.load(Ordering::Relaxed),
        };
        view.catch_up.trend.store(self.samples.add(sample, view.genesis.params.block_interval_ms).map(Arc::new));
    }

    /// Returns the last time at which the peers had no block that this node lacked. Every later
    /// block was made since then.
    pub(crate) const fn none_ahead_at(&self) -> Option<Instant> {
        self.none_ahead_at
    }

    /// Notes that a peer answered a request for blocks with none. `own` is this node's height.
    pub(crate) fn note_no_blocks(&mut self, peer: PeerTag, own: Height, now: Instant) {
        self.lacking.take_if(|lacking| lacking.own != own);
        let lacking = self.lacking.get_or_insert_with(|| Lacking { own, since: now, peers: BTreeSet::new() });
        lacking.peers.insert(peer);
        lacking.peers.retain(|peer| self.tips.contains_key(peer));
    }

    /// Returns whether some peers are ahead of `own`, and none of them has the next block.
    fn lacks_source(&self, own: Height, now: Instant) -> bool {
        let Some(lacking) = self.lacking.as_ref().filter(|lacking| lacking.own == own) else { return false };
        let mut ahead = self.tips.iter().filter(|(_, tip)| **tip > own).peekable();
        now.saturating_duration_since(lacking.since) >= SOURCE_TIMEOUT
            && ahead.peek().is_some()
            && ahead.all(|(peer, _)| lacking.peers.contains(peer))
    }

    /// Returns whether peers have long claimed blocks above `own`, without sending one.
    fn is_starved(&self, own: Height, now: Instant) -> bool {
        self.behind
            .is_some_and(|(height, since)| height == own && now.saturating_duration_since(since) >= BLOCK_TIMEOUT)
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

    /// Returns whether `own` is at most one block behind the peers, since their latest block may be on its way.
    /// Without any claims, only a validator that is a quorum by itself (`alone`) is in sync: no block is decided
    /// without it.
    #[must_use]
    pub(crate) fn is_caught_up(&self, own: Height, alone: bool) -> bool {
        self.height().map_or(alone, |peers| own.next() >= peers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::key;
    use crate::store::Store;
    use libp2p::PeerId;
    use timecoin_protocol::amount::UNITS_PER_TIME;
    use timecoin_protocol::engine::Time;
    use timecoin_protocol::ledger::genesis_state;
    use timecoin_testkit::{bond, devnet};

    /// Regression test: such a validator said that it was behind whenever its own block was late.
    #[test]
    fn a_validator_that_is_a_quorum_is_in_sync_without_peers() {
        let bonds = [(1, 1_000_000), (2, 1_000)].map(|(number, time)| bond(key(number), time * UNITS_PER_TIME));
        let genesis = Arc::new(devnet("level", 10, bonds));
        let (state, directory) = (genesis_state(&genesis).unwrap(), tempfile::tempdir().unwrap());
        let reader = Store::open(directory.path(), &genesis).unwrap().reader;
        let is_synced = |own| {
            let (genesis, calls) = (Arc::clone(&genesis), tokio::sync::mpsc::channel(1).0);
            let view = View::new(genesis, own, PeerId::random(), state.clone(), reader.clone(), Time(0), calls);
            PeerHeights::default().publish(&view, Standing::default(), &state, state.time_ms + 60_000);
            view.is_synced()
        };
        assert_eq!([Some(key(1)), Some(key(2)), None].map(is_synced), [true, false, false]);
    }

    #[test]
    fn nobody_is_level_before_a_peer_has_answered_unless_alone() {
        assert!(!PeerHeights::default().is_caught_up(Height(5), false));
        assert!(PeerHeights::default().is_caught_up(Height(0), true));
    }

    #[test]
    fn one_peer_of_three_cannot_make_a_node_think_that_it_is_behind() {
        let mut peer_heights = PeerHeights::default();
        peer_heights.note(PeerTag(1), Height(10), |_| true);
        peer_heights.note(PeerTag(2), Height(11), |_| true);
        peer_heights.note(PeerTag(3), Height(u64::MAX), |_| true);
        assert!(peer_heights.is_caught_up(Height(10), false), "one block behind is normal");
        assert!(!peer_heights.is_caught_up(Height(9), false));
    }

    #[test]
    fn blocks_count_as_new_only_after_the_peers_had_none() {
        let (mut peer_heights, own, start) = (PeerHeights::default(), Height(10), Instant::now());
        peer_heights.note_status(PeerTag(1), Height(10), own, start, |_| true);
        peer_heights.note_status(PeerTag(1), Height(11), own, start + Duration::from_secs(1), |_| true);
        assert_eq!(peer_heights.none_ahead_at(), Some(start));
        peer_heights.note_status(PeerTag(2), Height(50), own, start + Duration::from_secs(2), |_| true);
        assert_eq!(peer_heights.none_ahead_at(), None, "the first peer was behind too");
    }

    #[test]
    fn a_source_is_lacking_while_all_peers_that_are_ahead_have_answered_with_no_blocks() {
        let (mut peer_heights, own, start) = (PeerHeights::default(), Height(0), Instant::now());
        let later = start + SOURCE_TIMEOUT;
        for (peer, tip) in [(1, 100), (2, 100), (3, 0)] {
            peer_heights.note(PeerTag(peer), Height(tip), |_| true);
        }
        peer_heights.note_no_blocks(PeerTag(1), own, start);
        assert!(!peer_heights.lacks_source(own, later), "the second peer may have them");
        peer_heights.note_no_blocks(PeerTag(2), own, start);
        assert!(peer_heights.lacks_source(own, later) && !peer_heights.lacks_source(own, start));
        assert!(!peer_heights.lacks_source(own.next(), later), "a block has arrived");
    }

    #[test]
    fn a_node_is_starved_once_it_has_long_been_behind_at_one_height() {
        let (mut peer_heights, own, start) = (PeerHeights::default(), Height(10), Instant::now());
        let [halfway, later] = [BLOCK_TIMEOUT / 2, BLOCK_TIMEOUT].map(|time| start + time);
        peer_heights.note_status(PeerTag(1), Height(50), own, start, |_| true);
        peer_heights.note_status(PeerTag(1), Height(60), own, halfway, |_| true);
        assert!(peer_heights.is_starved(own, later) && !peer_heights.is_starved(own, halfway));
        assert!(!peer_heights.is_starved(own.next(), later), "a block has arrived");
        peer_heights.note_status(PeerTag(1), own, own, halfway, |_| true);
        assert!(!peer_heights.is_starved(own, later), "the claim was withdrawn");
    }

    /// Regression test: after a long partition, stale claims from departed peers made a node think
    /// it was in sync.
    #[test]
    fn the_claims_of_peers_that_have_gone_count_no_more() {
        let mut peer_heights = PeerHeights::default();
        for peer in 0..100 {
            peer_heights.note(PeerTag(peer), Height(10), |_| true);
        }
        peer_heights.note(PeerTag(100), Height(5_000), |peer| peer == PeerTag(100));
        assert!(!peer_heights.is_caught_up(Height(10), false));
    }
}
