//! The events that open a gap at a follower of four validators (P-10).

use super::*;
use crate::store::Store;
use crate::view::{MasternodeEntry, View};
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_testkit::{bond, devnet, key};

/// A block interval that is longer than the time for which a late vote is awaited.
const INTERVAL_MS: u64 = 30_000;

struct Follower {
    detector: GapDetector,
    state: ChainState,
    validators: [PeerId; 4],
    now: Time,
    _directory: tempfile::TempDir,
}

impl Follower {
    /// Returns a follower that has been connected to all validators since its last check.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let keys = [0, 1, 2, 3].map(|number| key(1, number).public());
        let mut genesis = devnet("gaps", 60, keys.map(|key| bond(key, BOND_UNITS_MIN)));
        genesis.params.block_interval_ms = INTERVAL_MS;
        let genesis = Arc::new(genesis);
        let opened = Store::open(directory.path(), &genesis).unwrap();
        let calls = tokio::sync::mpsc::channel(1).0;
        let view = View::new(genesis, None, PeerId::random(), opened.state.clone(), opened.reader, Time(0), calls);
        let validators = keys.map(|key| {
            let peer = PeerId::random();
            view.masternodes.insert(key, MasternodeEntry { peer, addresses: Vec::new(), announced_ms: 0 });
            peer
        });
        let detector = GapDetector::new(Arc::new(Directory::new(Arc::new(view))), Arc::default());
        let mut follower = Self { detector, state: opened.state, validators, now: Time(0), _directory: directory };
        follower.connect(&validators);
        assert!(!follower.is_unbroken(), "it had no source before");
        follower
    }

    fn connect(&self, peers: &[PeerId]) {
        for peer in peers {
            self.detector.directory.peer_ready(*peer);
            self.detector.peers.of(*peer);
        }
    }

    fn disconnect(&self, peers: &[PeerId]) {
        for peer in peers {
            self.detector.directory.peer_gone(peer);
            self.detector.peers.forget(peer);
        }
    }

    fn drop_votes(&self, peers: &[PeerId]) {
        peers.iter().for_each(|peer| self.detector.directory.view().swarm.dropped_votes.note(*peer));
    }

    fn set_feeds(&self, feeds: &[(PeerId, Option<u64>)]) {
        let position = Position { feeds: feeds.iter().copied().collect(), ..Position::default() };
        self.detector.directory.view().swarm.position.store(Arc::new(position));
    }

    fn is_unbroken(&mut self) -> bool {
        self.detector.renew_sources(self.now, &self.state, false)
    }
}

#[test]
fn dropped_votes_open_a_gap_only_if_they_are_of_all_sources() {
    let mut follower = Follower::new();
    follower.drop_votes(&[PeerId::random()]);
    follower.drop_votes(&follower.validators[1..]);
    assert!(follower.is_unbroken());
    follower.drop_votes(&follower.validators);
    assert!(!follower.is_unbroken());
    assert!(follower.is_unbroken());
}

#[test]
fn losing_the_validators_opens_a_gap_although_another_peer_stays() {
    let mut follower = Follower::new();
    follower.connect(&[PeerId::random()]);
    follower.disconnect(&follower.validators);
    follower.connect(&follower.validators);
    assert!(!follower.is_unbroken(), "they were away between two checks");
    follower.disconnect(&follower.validators[..2]);
    assert!(follower.is_unbroken());
    follower.disconnect(&follower.validators[2..3]);
    assert!(!follower.is_unbroken(), "the last one may be cut off too");
}

#[test]
fn breaks_of_both_relays_open_a_gap_unless_they_are_far_apart_p_10() {
    let mut follower = Follower::new();
    let [left, right] = [(); 2].map(|()| PeerId::random());
    follower.connect(&[left, right]);
    follower.disconnect(&follower.validators[1..]);
    let mut is_unbroken = |later_ms, [one, other]: [Option<u64>; 2]| {
        follower.now = follower.now.plus_ms(later_ms);
        follower.set_feeds(&[(left, one), (right, other), (follower.validators[0], None)]);
        follower.is_unbroken()
    };
    assert!(!is_unbroken(0, [Some(1), Some(2)]));
    assert!(is_unbroken(0, [Some(3), Some(2)]));
    assert!(is_unbroken(SOURCE_OVERLAP_MS, [Some(3), Some(4)]));
    assert!(!is_unbroken(SOURCE_OVERLAP_MS - 1, [Some(5), Some(4)]), "they may have noticed the same outage");
    assert!(!is_unbroken(SOURCE_OVERLAP_MS, [None, None]), "one validator of four need not vote");
}

/// Regression test: a rolling restart of the validators took their followers out of service until the next block.
#[test]
fn a_new_relay_takes_over_at_once_from_a_validator_that_stops_in_good_order_p_10() {
    let mut follower = Follower::new();
    let [old, new] = [follower.validators[0], PeerId::random()];
    follower.connect(&[new]);
    follower.disconnect(&follower.validators[1..]);
    follower.set_feeds(&[(old, Some(1))]);
    assert!(!follower.is_unbroken());
    follower.set_feeds(&[(old, Some(1)), (new, Some(2))]);
    assert!(follower.is_unbroken());
    follower.disconnect(&[old]);
    let position = Position { feeds: [(new, Some(2))].into(), retired_feed: Some(1), ..Position::default() };
    follower.detector.directory.view().swarm.position.store(Arc::new(position));
    assert!(follower.is_unbroken());
}

/// Regression test: the new node took over from the dead connection, and the votes in between were lost unnoticed.
#[test]
fn validators_that_return_under_new_peer_ids_open_a_gap_p_10() {
    let mut follower = Follower::new();
    for mut entry in follower.detector.directory.view().masternodes.iter_mut() {
        entry.peer = PeerId::random();
        follower.connect(&[entry.peer]);
    }
    assert!(!follower.is_unbroken());
}

/// Regression test: a node that was connected again before the driver's next turn was current for a moment.
#[test]
fn readers_see_the_loss_of_the_last_peer_before_the_driver_does() {
    let follower = Follower::new();
    let view = follower.detector.directory.view();
    view.show_hearing(Hearing::UpTo(view.heartbeat()));
    follower.disconnect(&follower.validators);
    follower.connect(&follower.validators);
    assert!(view.gap().is_some());
}

/// Regression test: on a slow link, a node that had reached an old claim was current while it was far behind.
#[test]
fn a_claim_that_the_node_is_level_expires() {
    let Follower { mut detector, state, _directory, .. } = Follower::new();
    let mut heights = PeerHeights::default();
    heights.note(PeerTag(0), state.height, |_| true);
    let answered = Time(0).plus_ms(60_000);
    detector.note_status(state.height, state.height, answered);
    assert_eq!(detector.obstacle(answered.plus_ms(6_000), &state, &heights), None);
    assert_eq!(detector.obstacle(answered.plus_ms(6_001), &state, &heights), Some(GapCause::Silence));
    heights.note(PeerTag(0), Height(2), |_| true);
    assert_eq!(detector.obstacle(answered, &state, &heights), Some(GapCause::Behind));
}

/// Regression test: with blocks of 12 s, a node behind a relay was not current for 15 s at each epoch.
#[test]
fn relayed_validators_count_as_online_until_the_first_block_of_an_epoch_is_late_p_10() {
    let follower = Follower::new();
    let view = follower.detector.directory.view();
    let is_heard = |height, gained_ms, silence_ms| {
        let due_ms = follower.state.time_ms + gained_ms;
        let state = ChainState { height: Height(height), epoch_start: Height(61), due_ms, ..follower.state.clone() };
        for member in state.validators.members() {
            view.heard.insert(member.key, Instant::now() - Duration::from_millis(silence_ms));
        }
        view.state.store(Arc::new(state));
        Heard::of(view).is_quorum()
    };
    assert!(is_heard(60, INTERVAL_MS, 2 * INTERVAL_MS), "the closing block came early");
    assert!(!is_heard(60, INTERVAL_MS, 2 * INTERVAL_MS + 10_001));
    assert!(is_heard(61, 0, 2 * INTERVAL_MS), "the first block has overtaken its votes");
    assert!(!is_heard(62, 0, INTERVAL_MS + 10_001));
}

/// Regression test: the follower stayed current until their connections were closed, ten seconds later.
#[test]
fn frozen_validators_are_no_source_p_10() {
    let mut follower = Follower::new();
    let position = Position { frozen: follower.validators[1..].to_vec(), ..Position::default() };
    follower.detector.directory.view().swarm.position.store(Arc::new(position));
    assert!(!follower.is_unbroken());
    assert!(!follower.detector.has_weak_quorum);
}
