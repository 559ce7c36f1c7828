//! Relays votes to peers that are not connected to the voter (`SPEC.md` N-36). Such a peer
//! subscribes to two relays. No other peer receives extra copies.

use super::bundle::Bundle;
use super::setup::{Gossipsub, publish_to};
use super::takers::{Claim, Takers};
use crate::bounds::{RELAY_INTERVAL_MS, RELAY_SILENCE_MS, RELAYS};
use crate::network::address_book::subnet;
use crate::network::names::relay_topic;
use crate::network::peers::PeerManager;
use libp2p::PeerId;
use libp2p::gossipsub::TopicHash;
use rand::seq::IteratorRandom;
use std::sync::Arc;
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

    /// Returns whether any peer wants votes relayed with [`Command::Relay`](crate::network::Command::Relay).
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
#[derive(Debug)]
pub(in crate::network) struct Relay {
    /// This node's relay topic.
    topic: TopicHash,
    needs: Arc<RelayNeeds>,
    waiting: Bundle,
    /// Earliest time to send the next bundle.
    free_at: Option<Instant>,
    /// Peers that want votes from this node.
    takers: Takers,
    /// Peers that relay votes to this node.
    givers: Vec<Giver>,
}

impl Relay {
    pub(super) fn new(own: &PeerId, needs: Arc<RelayNeeds>) -> Self {
        let topic = relay_topic(own).hash();
        Self { topic, needs, waiting: Bundle::default(), free_at: None, takers: Takers::default(), givers: Vec::new() }
    }

    /// Returns the time at which the waiting votes are due, if there are any.
    pub(in crate::network) fn deadline(&self) -> Option<Instant> {
        self.free_at.filter(|_| !self.waiting.is_empty())
    }

    /// Returns whether this node lacks a connection to an active validator.
    pub(super) fn is_needed(&self) -> bool {
        self.needs.own.load(Ordering::Relaxed)
    }

    /// Records that a relay has delivered votes.
    pub(super) fn note_votes(&mut self, peer: &PeerId) {
        if let Some(giver) = self.givers.iter_mut().find(|giver| giver.peer == *peer) {
            giver.last = Instant::now();
        }
    }

    /// Adds votes to the next bundle for the peers that want them.
    pub(in crate::network) fn add(&mut self, gossipsub: &mut Gossipsub, votes: Vec<Vec<u8>>, now: Instant) {
        self.free_at.get_or_insert(now);
        for vote in votes {
            if let Some(full) = self.waiting.add(vote) {
                self.send(gossipsub, full, now);
            }
        }
        self.send_if_due(gossipsub, now);
    }

    /// Sends the waiting votes if they are due.
    pub(in crate::network) fn send_if_due(&mut self, gossipsub: &mut Gossipsub, now: Instant) {
        if self.deadline().is_some_and(|at| at <= now)
            && let Some(bundle) = self.waiting.take()
        {
            self.send(gossipsub, bundle, now);
        }
    }

    fn send(&mut self, gossipsub: &mut Gossipsub, bundle: Vec<u8>, now: Instant) {
        self.free_at = now.checked_add(Duration::from_millis(RELAY_INTERVAL_MS));
        // An error means that the last subscriber has just left.
        let _ = publish_to(gossipsub, &self.topic, bundle, |peer| self.takers.is_served(peer));
    }

    /// Records that a peer subscribed to or unsubscribed from a relay topic.
    pub(super) fn set_taker(&mut self, peer: PeerId, topic: &TopicHash, takes: bool) {
        if *topic != self.topic {
            return; // another node's relay topic
        }
        if takes {
            self.takers.add(peer);
            self.needs.set_takers(self.takers.count());
        } else {
            self.forget_taker(&peer);
        }
    }

    /// Removes a relay subscriber.
    pub(super) fn forget_taker(&mut self, peer: &PeerId) {
        self.takers.remove(peer);
        self.needs.set_takers(self.takers.count());
    }

    /// Chooses the subscribers that this node serves, and its own relays.
    pub(in crate::network) fn renew(&mut self, gossipsub: &mut Gossipsub, manager: &PeerManager, now: Instant) {
        self.takers.share(|peer| claim(manager, peer));
        self.renew_givers(gossipsub, manager, now);
    }

    /// Chooses relays for this node if it needs any, preferring validators. A silent relay is
    /// replaced by any other peer, since it may have refused us or lack votes itself.
    fn renew_givers(&mut self, gossipsub: &mut Gossipsub, manager: &PeerManager, now: Instant) {
        let needed = if self.is_needed() { RELAYS } else { 0 };
        let before = self.givers.clone();
        let silence = Duration::from_millis(RELAY_SILENCE_MS);
        let is_silent = |giver: &Giver| now.saturating_duration_since(giver.last) >= silence;
        let givers = &mut self.givers;
        givers.retain(|giver| manager.peers.takes_part_in_gossip(&giver.peer) && !is_silent(giver));
        givers.truncate(needed);
        while givers.len() < needed
            && let Some(peer) = relay_beside(manager, &before, givers)
        {
            givers.push(Giver { peer, last: now });
        }
        for giver in before.iter().filter(|giver| !is_among(givers, &giver.peer)) {
            gossipsub.unsubscribe(&relay_topic(&giver.peer));
        }
        for giver in givers.iter().filter(|giver| !is_among(&before, &giver.peer)) {
            if let Err(error) = gossipsub.subscribe(&relay_topic(&giver.peer)) {
                tracing::error!(peer = %giver.peer, %error, "cannot request relayed votes from a peer");
            }
        }
    }
}

fn claim(manager: &PeerManager, peer: &PeerId) -> Claim {
    if manager.is_important(peer) {
        return Claim::Exempt;
    }
    Claim::Subnet(manager.peers.peer(peer).and_then(|peer| subnet(&peer.address)))
}

fn is_among(givers: &[Giver], peer: &PeerId) -> bool {
    givers.iter().any(|giver| giver.peer == *peer)
}

/// Picks a random relay that is not in `chosen`. Prefers validators, unless a relay in `before`
/// was just dropped.
fn relay_beside(manager: &PeerManager, before: &[Giver], chosen: &[Giver]) -> Option<PeerId> {
    let free = || manager.peers.gossiping().filter(|peer| !is_among(before, peer) && !is_among(chosen, peer));
    let is_first_choice = before.len() <= chosen.len();
    let validator = free().filter(|peer| is_first_choice && manager.is_validator(peer)).choose(&mut rand::rng());
    validator.or_else(|| free().choose(&mut rand::rng()))
}
