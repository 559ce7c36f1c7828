//! Starts dials, and tells the address book how they have ended (`SPEC.md` N-18).

use super::peer::{Departure, Peer, Proof, Role, Slot};
use super::{Action, PeerManager, dial_errors};
use crate::bounds::{PEERS_WANTED, VISIT_MS};
use crate::network::address_book::{Dial, KnownPeer, Target, split_peer};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId};
use rand::RngExt;
use std::collections::HashSet;
use std::time::Instant;

/// Age below which a connection that falls silent casts doubt on its transport, in milliseconds.
const EARLY_STALL_MS: u64 = 60_000;
/// Maximum number of concurrent dials. Bootstrap peers and validators are exempt.
const DIALS_MAX: usize = 128;

impl PeerManager {
    /// Returns whether this node and a peer are both validators' nodes, which never refuse each other for long.
    fn is_fellow_validator(&self, peer: &PeerId) -> bool {
        self.is_validating() && self.is_validator(peer)
    }

    /// Dials a peer unless it is connected, banned or this node, or has just refused this node.
    pub(crate) fn dial(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let must_wait = !self.is_fellow_validator(&peer) && self.book.is_refusing(&peer, now);
        if !self.peers.contains_key(&peer) && !self.is_refused(&peer) && !must_wait {
            self.book.wanted(peer, addresses, now);
            self.make_dials(now);
        }
    }

    /// Notes a node that a search has found.
    pub(crate) fn on_found(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        if self.config.discovery && !self.is_refused(&peer) && self.book.heard_of(peer, addresses) {
            self.review_soon(now);
        }
    }

    /// Notes where validators' nodes run, each with its weight, and the peers that worked in an earlier run.
    pub(super) fn on_suggested(&mut self, nodes: Vec<(KnownPeer, u64)>, proven: Vec<KnownPeer>, now: Instant) {
        for ((peer, addresses), weight) in nodes.into_iter().filter(|((peer, _), _)| *peer != self.own) {
            self.book.announced(peer, addresses, weight, self.config.discovery);
        }
        for (peer, addresses) in proven {
            self.on_found(peer, addresses, now);
            self.book.note_working(&peer, now);
        }
    }

    /// Notes the peers that the present validators' announcements name. Any other is an ordinary peer from now on.
    pub(super) fn on_named(&mut self, named: &HashSet<PeerId>) {
        self.book.keep_announced(named);
    }

    /// Starts the dials that the address book has scheduled.
    pub(super) fn make_dials(&mut self, now: Instant) {
        if self.is_active {
            let skip = |peer: &PeerId| self.peers.contains_key(peer) || self.penalties.is_banned(peer);
            self.book.due(now, skip).into_iter().for_each(|dial| self.start(dial, now));
        }
    }

    pub(super) fn start(&mut self, Dial { target, addresses }: Dial, now: Instant) {
        // Dial from a new port. If two nodes dial each other from their listening ports at
        // once, the TCP simultaneous open yields an unusable connection.
        let options = match &target {
            Target::Peer(peer) if self.dials.len() >= DIALS_MAX && self.role_of(peer) == Role::Stranger => return,
            Target::Peer(peer) => DialOpts::peer_id(*peer)
                .addresses(addresses)
                .extend_addresses_through_behaviour()
                .allocate_new_port()
                .build(),
            Target::Address(address) => {
                DialOpts::unknown_peer_id().address(address.clone()).allocate_new_port().build()
            }
        };
        self.dials.insert(options.connection_id(), (target, now));
        self.actions.push_back(Action::Dial(options));
    }

    /// Handles a failed dial, also of another behaviour, and one that never started.
    pub(crate) fn on_dial_failed(&mut self, id: ConnectionId, peer: Option<PeerId>, error: &DialError, now: Instant) {
        let was_sent = !matches!(error, DialError::NoAddresses | DialError::Denied { .. });
        let target = match self.dials.remove(&id) {
            Some((target, _)) => Some(target),
            None if was_sent => peer.map(Target::Peer),
            None => None,
        };
        // libp2p has skipped this dial because the peer is connected or being dialled already. That is no failure.
        let waits = matches!(error, DialError::DialPeerConditionFalse(_));
        // If the peer is connected through a relay, our direct dials are expected to fail, so they do not count either.
        let is_relayed = peer.and_then(|peer| self.peers.get(&peer)).is_some_and(Peer::is_relayed);
        let Some(target) = target else { return };
        if waits || is_relayed || !self.is_active {
            return;
        }
        tracing::debug!(?target, %error, "cannot connect");
        for (address, reason) in dial_errors::reasons(error, self.book.own.listening()) {
            self.explain(&target, &address, &reason);
        }
        self.book.failed(&target, self.peers.is_empty(), now, self.rng.random());
        if let Target::Peer(peer) = target {
            self.release_if_replaceable(&peer);
        }
        self.review_soon(now);
    }

    /// Leaves it to the reviews whether a peer is dialled again, unless no other could take its place.
    fn release_if_replaceable(&mut self, peer: &PeerId) {
        if !self.book.is_bootstrap(peer) && !self.book.is_wanted(peer) && !self.is_fellow_validator(peer) {
            self.book.unschedule(peer);
        }
    }

    /// Decides when a peer that has gone may be dialled again.
    pub(super) fn plan_redial(&mut self, id: PeerId, gone: &Peer, now: Instant) {
        let target = Target::Peer(id);
        let address = split_peer(gone.address.clone()).0;
        let is_short = gone.is_younger_than(2 * VISIT_MS, now);
        let lacks_peers = self.lacks_peers();
        let chance = self.rng.random();
        let departure = if self.is_active { gone.departure() } else { Departure::Lost };
        self.book.stayed(&id, is_short);
        self.seeking.lost.retain(|other| *other != id);
        if departure == Departure::HungUp {
            let reason =
                "the node there hangs up; it may be full, or accept only its reserved peers, or have banned this node";
            self.explain(&target, &address, reason);
        }
        let is_unproven = gone.proof == Proof::Missing || gone.slot != Slot::Held;
        match departure {
            // Forget a stranger that dialled us, unless it got a slot and we have reached it by a dial of our own. If
            // we redialled every such peer, an attacker could make us dial just by connecting and leaving.
            _ if gone.is_uninvited() && is_unproven && !self.book.is_wanted(&id) => self.book.forget_inbound(&id),
            _ if gone.ready && self.is_fellow_validator(&id) => self.book.lost(id, now, chance),
            _ if self.is_fellow_validator(&id) => self.book.failed(&target, false, now, chance),
            Departure::Full => {
                self.explain(&target, &address, "the node there is full");
                if !self.peers.values().any(Peer::is_path)
                    && self.book.failed_attempts(&id) <= 1
                    && self.book.is_bootstrap(&id)
                {
                    tracing::warn!(%address, "a bootstrap peer is full; trying the nodes that it names, and then it again");
                }
                self.seeking.refusals.begin(now, chance);
                self.book.refused(id, lacks_peers, now, chance);
            }
            Departure::HungUp if lacks_peers || self.is_reserved(&id) => self.book.failed(&target, false, now, chance),
            Departure::HungUp | Departure::Dismissed => self.book.refused(id, lacks_peers, now, chance),
            Departure::Lost if gone.is_uninvited() => self.book.lost(id, now, chance),
            Departure::Lost => {
                self.seeking.lost.insert(0, id);
                self.seeking.lost.truncate(PEERS_WANTED);
                self.book.lost(id, now, chance);
            }
            Departure::Unusable => self.book.failed(&target, false, now, chance),
        }
        self.release_if_replaceable(&id);
        if !gone.inbound && !gone.is_member() && !gone.is_relayed() {
            self.book.hung_up(id);
        }
        if gone.is_younger_than(EARLY_STALL_MS, now) && !gone.is_relayed() && gone.links.are_silent(now) {
            self.book.stalled(id, gone.address.clone());
        }
        if !gone.inbound && !is_short {
            self.seeking.searches.reset();
        }
    }

    /// Logs the error of a bootstrap address, once per distinct reason.
    pub(super) fn explain(&mut self, target: &Target, address: &Multiaddr, reason: &str) {
        if !self.book.explain(target, address, reason) {
            return;
        }
        if matches!(target, Target::Peer(peer) if self.is_reserved(peer)) {
            tracing::warn!(%address, reason, "cannot connect to a peer in network.reserved; trying again");
        } else {
            tracing::warn!(%address, reason, "cannot join through a bootstrap address; trying again");
        }
    }
}
