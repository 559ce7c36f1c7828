//! Relays votes to peers that are not connected to the voter (`SPEC.md` N-36). Such a peer
//! subscribes to two relays. No other peer receives extra copies.

use super::bundle::Bundle;
use super::gossip::publish_to;
use super::names::relay_topic;
use super::task::Task;
use crate::bounds::{RELAY_INTERVAL_MS, RELAY_SILENCE_MS, RELAY_TAKERS_MAX, RELAYS};
use libp2p::PeerId;
use libp2p::gossipsub::TopicHash;
use rand::seq::IteratorRandom;
use std::collections::HashSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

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

    /// Sets the number of peers that use this node as a relay.
    pub fn set_takers(&self, takers: usize) {
        self.takers.store(takers, Ordering::Relaxed);
    }

    /// Returns whether this node can relay votes to one more peer.
    pub(super) fn takes_more(&self) -> bool {
        self.takers.load(Ordering::Relaxed) < RELAY_TAKERS_MAX
    }

    /// Returns whether any peer wants votes relayed with [`Command::Relay`](super::Command::Relay).
    #[must_use]
    pub fn has_takers(&self) -> bool {
        self.takers.load(Ordering::Relaxed) > 0
    }
}

/// A peer that relays votes to this node.
#[derive(Clone, Copy, Debug)]
struct Giver {
    peer: PeerId,
    /// Time of its last votes, or of its selection.
    last: Instant,
}

/// Relay state in both directions.
#[derive(Debug, Default)]
pub(super) struct Relay {
    waiting: Bundle,
    /// Earliest time to send the next bundle.
    free_at: Option<Instant>,
    /// Peers that want votes from this node.
    takers: HashSet<PeerId>,
    /// Peers that relay votes to this node.
    givers: Vec<Giver>,
}

impl Relay {
    /// Returns the time at which the waiting votes are due, if there are any.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.free_at.filter(|_| !self.waiting.is_empty())
    }

    /// Records that a relay has delivered votes.
    pub(super) fn note_votes(&mut self, peer: &PeerId) {
        if let Some(giver) = self.givers.iter_mut().find(|giver| giver.peer == *peer) {
            giver.last = Instant::now();
        }
    }
}

impl Task {
    /// Adds votes to the next bundle for the peers that want them.
    pub(super) fn relay(&mut self, votes: Vec<Vec<u8>>) {
        let now = Instant::now();
        self.relay.free_at.get_or_insert(now);
        for vote in votes {
            if let Some(full) = self.relay.waiting.add(vote) {
                self.publish_relayed(full);
            }
        }
        self.relay_if_due(now);
    }

    /// Sends the waiting votes if they are due.
    pub(super) fn relay_if_due(&mut self, now: Instant) {
        if self.relay.deadline().is_some_and(|at| at <= now)
            && let Some(bundle) = self.relay.waiting.take()
        {
            self.publish_relayed(bundle);
        }
    }

    fn publish_relayed(&mut self, bundle: Vec<u8>) {
        self.relay.free_at = Instant::now().checked_add(Duration::from_millis(RELAY_INTERVAL_MS));
        let topic = relay_topic(self.swarm.local_peer_id());
        // An error means that the last subscriber has just left.
        let _ = publish_to(&mut self.swarm.behaviour_mut().votes, &topic.hash(), bundle, |_| true);
    }

    /// Records that a peer subscribed to or unsubscribed from a relay topic.
    pub(super) fn set_taker(&mut self, peer: PeerId, topic: &TopicHash, takes: bool) {
        if *topic != relay_topic(self.swarm.local_peer_id()).hash() {
            return; // another node's relay topic
        }
        if takes && self.manager.peers.contains(&peer) {
            self.relay.takers.insert(peer);
            self.manager.relay_needs.set_takers(self.relay.takers.len());
        } else {
            self.forget_taker(&peer);
        }
    }

    /// Removes a relay subscriber.
    pub(super) fn forget_taker(&mut self, peer: &PeerId) {
        self.relay.takers.remove(peer);
        self.manager.relay_needs.set_takers(self.relay.takers.len());
    }

    /// Chooses relays for this node if it needs any, preferring validators. A silent relay is
    /// replaced by any other peer, since it may have refused us or lack votes itself.
    pub(super) fn renew_relays(&mut self, now: Instant) {
        let needed = if self.manager.relay_needs.own.load(Ordering::Relaxed) { RELAYS } else { 0 };
        let before = self.relay.givers.clone();
        let silence = Duration::from_millis(RELAY_SILENCE_MS);
        let is_silent = |giver: &Giver| now.saturating_duration_since(giver.last) >= silence;
        let givers = &mut self.relay.givers;
        givers.retain(|giver| self.manager.peers.takes_part_in_gossip(&giver.peer) && !is_silent(giver));
        givers.truncate(needed);
        while givers.len() < needed
            && let Some(peer) = self.manager.relay_beside(&before, givers)
        {
            givers.push(Giver { peer, last: now });
        }
        let votes = &mut self.swarm.behaviour_mut().votes;
        let has = |givers: &[Giver], peer: &PeerId| givers.iter().any(|giver| giver.peer == *peer);
        for giver in before.iter().filter(|giver| !has(givers, &giver.peer)) {
            votes.unsubscribe(&relay_topic(&giver.peer));
        }
        for giver in givers.iter().filter(|giver| !has(&before, &giver.peer)) {
            if let Err(error) = votes.subscribe(&relay_topic(&giver.peer)) {
                tracing::error!(peer = %giver.peer, %error, "cannot request relayed votes from a peer");
            }
        }
    }
}

impl super::upkeep::PeerManager {
    /// Picks a random relay that is not in `chosen`. Prefers validators, unless a relay in `before`
    /// was just dropped.
    fn relay_beside(&self, before: &[Giver], chosen: &[Giver]) -> Option<PeerId> {
        let is_among = |givers: &[Giver], peer: &PeerId| givers.iter().any(|giver| giver.peer == *peer);
        let free = || self.peers.gossiping().filter(|peer| !is_among(before, peer) && !is_among(chosen, peer));
        let validators = self.validators.load();
        let is_first_choice = before.len() <= chosen.len();
        let validator = free().filter(|peer| is_first_choice && validators.contains(peer)).choose(&mut rand::rng());
        validator.or_else(|| free().choose(&mut rand::rng()))
    }
}
