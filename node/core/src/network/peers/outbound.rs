//! Chooses the peers that this node dials (`SPEC.md` N-18).
//!
//! A node wants [`PEERS_WANTED`] *paths*: peers of its own choice, or validators, that would deliver votes. Among them
//! should be all validators if they are few, which saves a hop, and otherwise one or two, whose identity no stranger can
//! fake. A node without a vote closes what it has beyond that, since each connection takes a slot from a newcomer.
//!
//! A node with fewer than two paths, or without new blocks, *lacks peers* (needy, in SPEC). It retries failed peers
//! sooner, and also dials an *anchor*: a validator, a validator's relay or a bootstrap peer. But on a halted chain that
//! is every node, and no dial helps. So each round of dials that is answered in vain doubles the wait for the next.

use super::link_state::PATHS_MIN;
use super::peer::{Handshake, Peer, Role, Slot};
use super::{Action, PeerManager};
use crate::bounds::{DIAL_FIRST_MS, DIAL_MAX_MS, PEERS_WANTED, VISIT_MS};
use crate::network::address_book::{Backoff, Dial, Target, subnet};
use libp2p::PeerId;
use rand::RngExt;
use std::collections::HashSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Number of outbound peers at which a node that still lacks paths replaces one, instead of adding one.
const OUTBOUND_MAX: usize = PEERS_WANTED + 4;
/// Age from which a connection may be closed as surplus, in milliseconds. Its peer has shown by then what it delivers.
const SURPLUS_AGE_MS: u64 = 25_000;
/// Time after which an unanswered dial no longer keeps the node from trying another peer.
const NEXT_DIAL_DELAY: Duration = Duration::from_secs(1);
/// Interval at which a follower tries a validator if it has none, or exchanges a peer that has no route.
const PATIENT_INTERVAL: Duration = Duration::from_secs(30);
/// Interval between the searches of a node with enough paths, which keep its address book fresh.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// The waits of the steps that must not be repeated at each review.
#[derive(Debug)]
pub(super) struct Seeking {
    pub(super) searches: Backoff,
    /// The wait after a full peer's refusal. It keeps a node with enough peers from trying all full nodes in a row.
    pub(super) refusals: Backoff,
    /// The wait of a node that lacks peers after an answered dial. Unanswered ones cost peers nothing.
    pub(super) answers: Backoff,
    /// The peers lost since this node last had enough paths, latest first. Their redials do not wait for `answers`.
    pub(super) lost: Vec<PeerId>,
    anchored_at: Option<Instant>,
    replace_at: Option<Instant>,
}

impl Seeking {
    pub(super) const NEW: Self = Self {
        searches: Backoff::new(1_000, 60_000),
        refusals: Backoff::new(10_000, 60_000),
        answers: Backoff::new(DIAL_FIRST_MS, DIAL_MAX_MS),
        lost: Vec::new(),
        anchored_at: None,
        replace_at: None,
    };
}

impl PeerManager {
    /// Returns whether this node must find a further path soon. Peers can claim paths and replay votes, but cannot fake
    /// new blocks. Validators with a third of the weight include one that would send those.
    pub(super) fn lacks_peers(&self) -> bool {
        let is_starved = self.config.handles.reception.lacks_blocks() && !self.is_root();
        is_starved || self.peers.values().filter(|peer| peer.is_path()).count() < usize::from(PATHS_MIN)
    }

    /// Dials and searches for the paths that are missing, or closes one that is surplus.
    pub(super) fn seek_paths(&mut self, now: Instant) {
        let lacks_peers = self.lacks_peers();
        let is_content = !lacks_peers && !self.config.handles.reception.lacks_blocks();
        if is_content {
            self.seeking.answers.reset();
            self.seeking.lost.clear();
        }
        let is_urgent = lacks_peers && self.seeking.answers.is_over(now);
        // Count the connections to validators that we can give up (`spare`). In a large network, validators have too
        // few slots for all other nodes, so a non-validator that gets votes and blocks keeps only two. Give up none if
        // we have reserved peers: we may be the sentry of a hidden validator, which reaches the others through us.
        let spares_validators = is_content && self.is_distant() && self.config.reserved.is_empty();
        let all_paths = || self.peers.values().filter(|peer| peer.is_path());
        let validators = all_paths().filter(|peer| peer.role == Role::Validator && !peer.inbound).count();
        let spare = if spares_validators { validators.saturating_sub(usize::from(PATHS_MIN)) } else { 0 };
        let paths = all_paths().count() - spare;
        let is_outbound = |peer: &&Peer| !peer.inbound && peer.is_member() && peer.slot == Slot::Held;
        let outbound = self.peers.values().filter(is_outbound).count();
        let room = if outbound - spare < OUTBOUND_MAX { PEERS_WANTED.saturating_sub(paths) } else { 0 };

        // Pinned peers are always redialled, and never closed as surplus. Without discovery, the node learns of no
        // other peers, so its bootstrap peers are pinned too.
        let added = self.book.added().map(|(peer, _)| peer);
        let mut pinned: HashSet<PeerId> = added.chain(self.config.reserved.iter().copied()).collect();
        if !self.config.discovery {
            pinned.extend(self.book.bootstrap_peers());
        }
        pinned.iter().chain(&self.seeking.lost.clone()).for_each(|peer| self.try_peer(*peer, true, now));
        if is_urgent || self.seeking.refusals.is_over(now) {
            self.add_paths(room.max(usize::from(is_urgent)), is_urgent, now);
        }
        self.dial_anchors(is_urgent, now);
        self.search(paths < PEERS_WANTED, now);

        // Decide whether we may close a peer that delivers no votes. If enough others deliver, we always may. Otherwise
        // close only one per `PATIENT_INTERVAL`: the validators may all be down, and a new peer would be no better. If
        // we have connections to validators that we do not need (`spare`), close those first.
        let may_replace = paths >= PEERS_WANTED || (spare == 0 && self.seeking.replace_at <= Some(now));
        let has_source = self.config.handles.reception.sources().is_some_and(|sources| !sources.relays.is_empty());
        let is_surplus = |id: &PeerId, peer: &Peer| match peer.hops {
            Some(_) if self.upstreams.contains(id) => false,
            // Disconnect from a validator only once another peer reliably relays votes, or we could miss some (P-10).
            _ if peer.role == Role::Validator => has_source && spare > 0,
            _ if self.book.is_wanted(id) => false,
            Some(_) => paths > PEERS_WANTED,
            None => may_replace,
        };
        let has_too_many = spare > 0 || (room == 0 && outbound > PEERS_WANTED);
        // Close the worst surplus peer, unless we are a validator. Any peer of a validator may be the relay through
        // which it reaches other validators (N-39).
        if has_too_many && self.config.discovery && !self.is_validating() {
            let old =
                self.peers.iter().filter(|(_, peer)| is_outbound(peer) && !peer.is_younger_than(SURPLUS_AGE_MS, now));
            let worst =
                old.filter(|(id, peer)| is_surplus(id, peer) && !pinned.contains(id)).max_by_key(|(id, peer)| {
                    let is_subscriber = self.subscribers.is_served(id);
                    (!is_subscriber, peer.hops.is_none(), peer.role != Role::Stranger, peer.tie_breaker)
                });
            if let Some(id) = worst.map(|(id, _)| *id) {
                self.seeking.replace_at = Some(now + PATIENT_INTERVAL);
                self.peers.entry(id).and_modify(|peer| peer.slot = Slot::Closing);
                self.actions.push_back(Action::Disconnect(id));
            }
        }
    }

    fn may_dial(&self, peer: &PeerId, is_urgent: bool, now: Instant) -> bool {
        !self.peers.contains_key(peer)
            && self.book.is_backoff_over(peer, is_urgent, now)
            && !self.is_refused(peer)
            && self.admits(peer, false)
            && !self.dials.values().any(|(target, _)| *target == Target::Peer(*peer))
    }

    fn try_peer(&mut self, peer: PeerId, is_urgent: bool, now: Instant) {
        if self.may_dial(&peer, is_urgent, now) {
            self.start(Dial { target: Target::Peer(peer), addresses: self.book.addresses(peer) }, now);
        }
    }

    /// Returns the subnets of the outbound peers. One operator rarely has many, and an outage rarely hits many.
    fn subnets(&self) -> HashSet<Option<IpAddr>> {
        self.peers.values().filter(|peer| !peer.inbound).map(|peer| subnet(&peer.address)).collect()
    }

    /// Returns the number of new outbound peers that have not said yet whether they are paths.
    fn greeting(&self, now: Instant) -> usize {
        let awaits_state = |peer: &Peer| peer.handshake == Handshake::Gossip && peer.state.is_none();
        let new = self.peers.values().filter(|peer| !peer.inbound && peer.is_younger_than(VISIT_MS, now));
        new.filter(|peer| awaits_state(peer) || !peer.takes_part_in_gossip()).count()
    }

    /// Dials peers that are no validators, until `missing` of them are on their way.
    fn add_paths(&mut self, missing: usize, is_urgent: bool, now: Instant) {
        let dialling = self.dials.values().filter(|(_, since)| now < *since + NEXT_DIAL_DELAY).count();
        let mut subnets = self.subnets();
        for _ in self.greeting(now) + dialling..missing {
            let dialable = self.book.candidates().filter(|it| self.may_dial(&it.peer, is_urgent, now));
            let best = dialable.filter(|it| !self.is_validator(&it.peer)).min_by_key(|it| {
                (it.failed_attempts, subnets.contains(&it.subnet), !it.has_worked, self.tie_breaker(&it.peer))
            });
            let Some(best) = best else { return };
            subnets.insert(best.subnet);
            self.try_peer(best.peer, is_urgent, now);
        }
    }

    /// Dials the validators that a follower keeps, and one anchor if that is urgent. Validators dial each other on a
    /// schedule of their own (N-35).
    fn dial_anchors(&mut self, is_urgent: bool, now: Instant) {
        let is_follower = !self.is_validating();
        if is_follower && !self.is_distant() {
            self.validators.load_full().iter().for_each(|peer| self.try_peer(*peer, false, now));
        }
        let lacks_validator = self.is_distant() && !self.peers.values().any(|peer| peer.role == Role::Validator);
        let pause = if is_urgent { NEXT_DIAL_DELAY } else { PATIENT_INTERVAL };
        let is_due = self.seeking.anchored_at.is_none_or(|at| now >= at + pause) && self.greeting(now) == 0;
        if !is_due || !(is_urgent || lacks_validator) {
            return;
        }
        let subnets = self.subnets();
        let anchors = self.book.candidates().filter(|it| {
            let is_anchor = if self.is_validator(&it.peer) { is_follower } else { is_urgent && it.is_entrance };
            is_anchor && self.may_dial(&it.peer, is_urgent, now)
        });
        // Break ties by a random draw. If the dial is urgent, favour validators with more voting weight. While the
        // chain runs, two thirds of the weight are online, so those validators are more likely to answer.
        let best = anchors.min_by_key(|it| {
            let weight = if is_urgent { it.weight.max(1) } else { 1 };
            let draw = (u128::from(self.tie_breaker(&it.peer)) << 64) / u128::from(weight);
            (it.tried_at, subnets.contains(&it.subnet), draw)
        });
        if let Some(best) = best {
            self.seeking.anchored_at = Some(now);
            self.try_peer(best.peer, is_urgent, now);
        }
    }

    fn search(&mut self, lacks_paths: bool, now: Instant) {
        let searches = &mut self.seeking.searches;
        let is_due = if lacks_paths { searches.is_over(now) } else { searches.has_lasted(REFRESH_INTERVAL, now) };
        if is_due && self.peers.values().any(|peer| peer.is_routed) {
            searches.begin(now, self.rng.random());
            self.actions.push_back(Action::Search);
        }
    }
}
