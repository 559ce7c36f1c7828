//! Sends relayed votes to the peers that have subscribed to them (`SPEC.md` N-36). No other peer receives extra copies.
//!
//! A follower decides a block by its precommits alone. So it gets a *lean* feed, without the prevotes of round 0, and in
//! fewer messages. Votes for payments are as prompt in both feeds.

use super::bundle::Bundle;
use super::setup::{Gossipsub, publish_to};
use crate::network::names::relay_topic;
use crate::network::peers::PeerManager;
use libp2p::PeerId;
use libp2p::gossipsub::TopicHash;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::codec::decode;
use timecoin_protocol::wire::Vote;

/// Maximum batching delay for the block votes of a lean feed. The headers of a message are larger than a vote.
const LEAN_INTERVAL: Duration = Duration::from_millis(50);
/// Size above which an encoded vote is no block vote, in bytes.
const BLOCK_VOTE_BYTES_MAX: usize = 160;
/// Maximum batching delay for relayed votes, in milliseconds. The first ones after an idle interval
/// are sent at once.
const RELAY_INTERVAL_MS: u64 = 10;

/// Demand for relayed votes, shared between the network and the rest of the node.
#[derive(Debug, Default)]
pub struct RelayNeeds {
    /// Whether this node lacks a connection to an active validator.
    own: AtomicBool,
    /// Number of peers that use this node as a relay.
    takers: AtomicUsize,
}

impl RelayNeeds {
    /// Sets whether this node needs relayed votes.
    pub fn set_own(&self, needs: bool) {
        self.own.store(needs, Ordering::Relaxed);
    }

    pub(in crate::network) fn is_needed(&self) -> bool {
        self.own.load(Ordering::Relaxed)
    }

    /// Sets the number of peers that use this node as a relay.
    pub fn set_takers(&self, takers: usize) {
        self.takers.store(takers, Ordering::Relaxed);
    }

    /// Returns whether any peer wants votes relayed with [`Command::Relay`](crate::network::Command::Relay).
    #[must_use]
    pub fn has_takers(&self) -> bool {
        self.takers.load(Ordering::Relaxed) > 0
    }
}

/// The votes that wait for one kind of subscriber.
#[derive(Debug, Default)]
struct Feed {
    is_lean: bool,
    waiting: Bundle,
    sent_at: Option<Instant>,
    /// Time at which the waiting votes are due, if there are any.
    deadline: Option<Instant>,
}

impl Feed {
    fn serves(&self, manager: &PeerManager, peer: &PeerId) -> bool {
        let is_lean = || manager.peers.get(peer).and_then(|peer| peer.state).is_some_and(|state| state.is_lean);
        manager.subscribers.is_served(peer) && is_lean() == self.is_lean
    }

    /// Returns the time after the last message at which a vote is due, or `None` if this feed leaves it out.
    fn interval(&self, vote: &[u8]) -> Option<Duration> {
        match self.is_lean.then(|| decode(vote, BLOCK_VOTE_BYTES_MAX)) {
            Some(Ok(Vote::Block(vote))) if vote.phase == BlockPhase::Prevote && vote.round.0 == 0 => None,
            Some(Ok(Vote::Block(_))) => Some(LEAN_INTERVAL),
            _ => Some(Duration::from_millis(RELAY_INTERVAL_MS)),
        }
    }

    /// Adds votes, and returns the messages that are full or due.
    fn add(&mut self, votes: &[Vec<u8>], now: Instant) -> Vec<Vec<u8>> {
        let mut messages = Vec::new();
        for vote in votes {
            let Some(interval) = self.interval(vote) else { continue };
            let due = self.sent_at.map_or(now, |at| at + interval);
            self.deadline = Some(self.deadline.map_or(due, |deadline| deadline.min(due)));
            messages.extend(self.waiting.add(vote.clone()));
        }
        if self.deadline.take_if(|at| *at <= now).is_some() {
            self.sent_at = Some(now);
            messages.extend(self.waiting.take());
        }
        messages
    }
}

/// The sending side of a relay.
#[derive(Debug)]
pub(in crate::network) struct Relay {
    /// This node's relay topic.
    pub(super) topic: TopicHash,
    feeds: [Feed; 2],
}

impl Relay {
    pub(super) fn new(own: &PeerId) -> Self {
        Self { topic: relay_topic(own).hash(), feeds: [false, true].map(|is_lean| Feed { is_lean, ..Feed::default() }) }
    }

    /// Returns the time at which waiting votes are due, if there are any.
    pub(in crate::network) fn deadline(&self) -> Option<Instant> {
        self.feeds.iter().filter_map(|feed| feed.deadline).min()
    }

    /// Adds `votes` to the next bundles, and sends those that are due.
    pub(in crate::network) fn send(
        &mut self,
        gossipsub: &mut Gossipsub,
        manager: &mut PeerManager,
        votes: &[Vec<u8>],
        now: Instant,
    ) {
        manager.subscribers.charge(votes.iter().map(Vec::len).sum());
        for feed in &mut self.feeds {
            let is_wanted = manager.subscribers.peers().any(|peer| feed.serves(manager, peer));
            for message in feed.add(if is_wanted { votes } else { &[] }, now) {
                // Ignore a failure to send, since subscribers request the votes that they miss.
                let _ = publish_to(gossipsub, &self.topic, message, |peer| feed.serves(manager, peer));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::block::BlockVote;
    use timecoin_protocol::codec::encode;
    use timecoin_protocol::hash::BlockHash;
    use timecoin_protocol::keys::{PublicKey, Signature};
    use timecoin_protocol::validator::{Epoch, Height, Round};

    fn vote(phase: BlockPhase, round: u32) -> Vec<u8> {
        encode(&Vote::Block(BlockVote {
            epoch: Epoch(u64::MAX),
            height: Height(u64::MAX),
            round: Round(round),
            phase,
            block: Some(BlockHash([1; 32])),
            voter: PublicKey([2; 32]),
            signature: Signature([3; 64]),
        }))
    }

    #[test]
    fn a_lean_feed_lacks_only_the_prevotes_of_round_0_and_delays_only_block_votes_n_36() {
        let now = Instant::now();
        let votes = [vote(BlockPhase::Prevote, 0), vote(BlockPhase::Precommit, 0), vote(BlockPhase::Prevote, 1)];
        let [mut whole, mut lean] = Relay::new(&PeerId::random()).feeds;
        assert_eq!(whole.add(&votes, now), [[vec![3], votes.concat()].concat()]);
        assert_eq!(lean.add(&votes, now), [[vec![2], votes[1..].concat()].concat()]);
        assert!(lean.add(&votes, now).is_empty());
        assert_eq!(lean.deadline, Some(now + LEAN_INTERVAL));
        lean.add(&[b"any other vote".to_vec()], now);
        assert_eq!(lean.deadline, Some(now + Duration::from_millis(RELAY_INTERVAL_MS)));
    }
}
