//! Chooses the peers that this node dials (`SPEC.md` N-18).
//!
//! A node wants [`PEERS_WANTED`] *paths*: peers of its own choice, or validators, through which votes arrive. A peer
//! that has no path itself does not count, so a group that is cut off keeps dialling until one of them gets out. Among the
//! paths should be all validators if they are few, which saves a hop, and otherwise one or two, whose identity no stranger can
//! fake. A node without a vote closes what it has beyond that, since each connection takes a place from a newcomer.

use super::link_state::PATHS_MIN;
use super::relays::SETTLE_TIME;
use super::table::Peer;
use super::{Action, PeerManager, dial_errors};
use crate::bounds::{DIALS_MAX, PEERS_WANTED, VISIT_MS};
use crate::network::address_book::{Dial, Target, is_circuit, split_peer, subnet};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId};
use rand::RngExt;
use std::collections::HashSet;
use std::time::{Duration, Instant};

/// Number of outbound peers at which a node that still lacks paths replaces one, instead of adding one.
const OUTBOUND_MAX: usize = PEERS_WANTED + 4;
/// Time after which an unanswered dial no longer keeps the node from trying another peer.
const DIAL_PATIENCE: Duration = Duration::from_secs(1);
/// Interval at which a follower that has no validator among its peers tries another.
const ANCHOR_INTERVAL: Duration = Duration::from_secs(30);
/// Interval at which a node that lacks paths exchanges a peer that has none either.
const REPLACE_INTERVAL: Duration = Duration::from_secs(30);
/// Time for which each refusal keeps a node from trying further peers, unless it lacks paths badly. Where most nodes
/// are full, it would otherwise visit them all in a row.
const REFUSAL_PAUSE: Duration = Duration::from_secs(10);
const REFUSAL_PAUSE_MAX: Duration = Duration::from_secs(60);
/// First interval between the searches of a node that lacks paths. It doubles up to [`SEARCH_PAUSE_MAX`].
const SEARCH_PAUSE_FIRST: Duration = Duration::from_secs(1);
const SEARCH_PAUSE_MAX: Duration = Duration::from_secs(60);
/// Interval between the searches of a node with enough paths, which keep its address book fresh.
const REFRESH_INTERVAL: Duration = Duration::from_secs(300);

/// The times of the steps that must not be repeated at each review.
#[derive(Debug, Default)]
pub(super) struct Seeking {
    searched_at: Option<Instant>,
    search_pause: Duration,
    anchored_at: Option<Instant>,
    replace_at: Option<Instant>,
    resume_at: Option<Instant>,
}

impl Seeking {
    /// Makes the next search due at once if the node lacks paths.
    pub(super) const fn search_again(&mut self) {
        self.search_pause = Duration::ZERO;
    }
}

impl PeerManager {
    /// Returns the peers that are paths to the validators. Inbound strangers are none, since anyone can be one.
    pub(super) fn paths(&self) -> impl Iterator<Item = PeerId> {
        let chosen = self.peers.iter().filter(|(id, peer)| !self.is_stranger(id, peer));
        chosen.filter(|(id, peer)| self.hops_of(id, peer).is_some()).map(|(id, _)| *id)
    }

    pub(super) fn is_stranger(&self, id: &PeerId, peer: &Peer) -> bool {
        peer.inbound && !self.is_important(id)
    }

    /// Returns whether this node has so few paths that its waits are short.
    pub(super) fn is_needy(&self) -> bool {
        self.paths().nth(usize::from(PATHS_MIN) - 1).is_none()
    }

    /// Returns whether this node and a peer are both validators' nodes, which never refuse each other for long.
    fn is_colleague(&self, peer: &PeerId) -> bool {
        self.is_validating() && self.is_validator(peer)
    }

    /// Returns whether a peer is redialled although others could take its place.
    fn insists_on(&self, peer: &PeerId) -> bool {
        self.book.is_bootstrap(peer) || self.book.is_wanted(peer) || self.is_colleague(peer)
    }

    /// Returns the peers that stay, however many others there are. Without discovery, those are all bootstrap peers.
    fn pinned(&self) -> HashSet<PeerId> {
        let fixed = self.book.bootstrap_peers().filter(|_| !self.searches);
        self.book.added().map(|(peer, _)| peer).chain(self.extras.reserved.iter().copied()).chain(fixed).collect()
    }

    /// Dials a peer unless it is connected, banned or this node, or has just refused this node.
    pub(in crate::network) fn dial(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let must_wait = !self.is_colleague(&peer) && self.book.is_refusing(&peer, now);
        if !self.peers.contains(&peer) && !self.is_refused(&peer) && !must_wait {
            self.book.wanted(peer, addresses, now);
            self.make_dials(now);
        }
    }

    /// Notes a node that a search has found.
    pub(in crate::network) fn on_found(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        if self.searches && !self.is_refused(&peer) && self.book.heard_of(peer, addresses) {
            self.review_soon(now);
        }
    }

    /// Notes where a validator's node runs. Its circuits are left out, since they are for validators only (N-39).
    pub(super) fn on_announced(&mut self, peer: PeerId, mut addresses: Vec<Multiaddr>) {
        addresses.retain(|address| !is_circuit(address));
        if !addresses.is_empty() && !self.is_refused(&peer) && self.admits(&peer, false) {
            self.book.announced(peer, addresses);
        }
    }

    /// Starts the dials that the address book has scheduled.
    pub(super) fn make_dials(&mut self, now: Instant) {
        if self.is_active {
            let skip = |peer: &PeerId| self.peers.contains(peer) || self.penalties.is_banned(peer);
            self.book.due(now, skip).into_iter().for_each(|dial| self.start(dial, now));
        }
    }

    fn start(&mut self, Dial { target, addresses }: Dial, now: Instant) {
        // Dial from a new port. If two nodes dial each other from their listening ports at
        // once, the TCP simultaneous open yields an unusable connection.
        let options = match &target {
            Target::Peer(peer) if self.dials.len() >= DIALS_MAX && !self.is_important(peer) => return,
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

    fn is_dialling(&self, peer: &PeerId) -> bool {
        self.dials.values().any(|(target, _)| *target == Target::Peer(*peer))
    }

    fn may_dial(&self, peer: &PeerId, is_needy: bool, now: Instant) -> bool {
        !self.peers.contains(peer)
            && self.book.is_rested(peer, is_needy, now)
            && !self.is_refused(peer)
            && !self.is_dialling(peer)
    }

    fn try_peer(&mut self, peer: PeerId, is_needy: bool, now: Instant) {
        if self.may_dial(&peer, is_needy, now) {
            self.start(Dial { target: Target::Peer(peer), addresses: self.book.addresses(peer) }, now);
        }
    }

    /// Dials and searches for the paths that are missing, or closes one that is surplus.
    pub(super) fn seek_paths(&mut self, now: Instant) {
        let spare_validators = self.spare_validators();
        let paths = self.paths().count().saturating_sub(spare_validators);
        let is_needy = paths < usize::from(PATHS_MIN);
        let pinned = self.pinned();
        let seeds: Vec<PeerId> = self.book.bootstrap_peers().filter(|_| is_needy).collect();
        pinned.iter().chain(&seeds).for_each(|peer| self.try_peer(*peer, true, now));
        self.seek_validators(is_needy, now);
        self.search(paths < PEERS_WANTED, now);

        let outbound =
            self.peers.iter().filter(|(_, peer)| !peer.inbound && peer.identified && !peer.is_leaving).count();
        let is_growing = paths < PEERS_WANTED && outbound.saturating_sub(spare_validators) < OUTBOUND_MAX;
        if is_growing {
            self.add_paths(PEERS_WANTED - paths, is_needy, now);
        }
        if spare_validators > 0 || (!is_growing && outbound > PEERS_WANTED) {
            self.close_surplus(paths, &pinned, now);
        }
    }

    /// Returns the number of validators beyond those that a follower of many may keep. They do not count as paths, so
    /// that the crowd carries itself, and a validator's cost does not grow with it.
    fn spare_validators(&self) -> usize {
        // A sentry carries circuits. Without blocks, a node looks for validators on purpose (N-35).
        if !self.is_distant() || !self.extras.reserved.is_empty() || self.extras.handles.reception.lacks_blocks() {
            return 0;
        }
        let is_dialled = |id: &PeerId| self.peers.peer(id).is_some_and(|peer| !peer.inbound);
        self.paths().filter(|id| self.is_validator(id) && is_dialled(id)).count().saturating_sub(usize::from(PATHS_MIN))
    }

    /// Dials validators for a follower. A validator's dials of the others have a schedule of their own (N-35).
    fn seek_validators(&mut self, is_needy: bool, now: Instant) {
        let validators = self.validators.load_full();
        if self.is_validating() {
            return;
        }
        if !self.is_distant() {
            return validators.iter().for_each(|peer| self.try_peer(*peer, is_needy, now));
        }
        let pause = if is_needy { DIAL_PATIENCE } else { ANCHOR_INTERVAL };
        let has_anchor = !is_needy && self.peers.ids().any(|peer| validators.contains(&peer));
        if has_anchor || self.seeking.anchored_at.is_some_and(|at| now < at + pause) {
            return;
        }
        let rested = validators.iter().filter(|peer| self.may_dial(peer, is_needy, now));
        if let Some(peer) = rested.min_by_key(|peer| (self.book.tried_at(peer), self.lot(peer))) {
            self.seeking.anchored_at = Some(now);
            self.try_peer(*peer, is_needy, now);
        }
    }

    fn add_paths(&mut self, missing: usize, is_needy: bool, now: Instant) {
        if !is_needy && self.seeking.resume_at > Some(now) {
            return;
        }
        let outbound = || self.peers.iter().map(|(_, peer)| peer).filter(|peer| !peer.inbound);
        let is_unknown = |peer: &Peer| !peer.takes_part_in_gossip() || (peer.has_link_state && peer.state.is_none());
        let greeting = outbound().filter(|peer| is_unknown(peer) && peer.is_younger_than(VISIT_MS, now)).count();
        let dialling = self.dials.values().filter(|(_, since)| now < *since + DIAL_PATIENCE).count();
        let mut subnets: HashSet<_> = outbound().map(|peer| subnet(&peer.address)).collect();
        for _ in greeting + dialling..missing {
            let rested = self.book.candidates().filter(|(peer, _)| self.may_dial(peer, is_needy, now));
            let rested = rested.filter(|(peer, _)| !self.is_validator(peer) && self.admits(peer, false));
            // One operator rarely has many subnets.
            let best = rested
                .min_by_key(|(peer, subnet)| (self.book.setbacks(peer), subnets.contains(subnet), self.lot(peer)));
            let Some((peer, subnet)) = best else { return };
            subnets.insert(subnet);
            self.try_peer(peer, is_needy, now);
        }
    }

    fn search(&mut self, lacks_paths: bool, now: Instant) {
        let seeking = &mut self.seeking;
        let pause = if lacks_paths { seeking.search_pause } else { REFRESH_INTERVAL };
        let is_due = seeking.searched_at.is_none_or(|at| now >= at + pause.max(SEARCH_PAUSE_FIRST));
        if self.searches && is_due && self.peers.iter().any(|(_, peer)| peer.is_routed) {
            seeking.searched_at = Some(now);
            seeking.search_pause = (2 * seeking.search_pause).clamp(SEARCH_PAUSE_FIRST, SEARCH_PAUSE_MAX);
            self.actions.push_back(Action::Search);
        }
    }

    /// Closes the least useful outbound connection, if this node can spare it.
    fn close_surplus(&mut self, paths: usize, pinned: &HashSet<PeerId>, now: Instant) {
        // A validator's connections may carry circuits (N-39).
        if self.is_validating() || !self.searches {
            return;
        }
        let has_spare_validators = self.spare_validators() > 0;
        // While all validators are away, no peer is better than another, so replacements are rare.
        let may_replace = paths >= PEERS_WANTED || (!has_spare_validators && self.seeking.replace_at <= Some(now));
        let is_spare = |id: &PeerId, peer: &Peer| {
            let is_surplus = match self.hops_of(id, peer) {
                Some(_) if self.relays.contains(id) => false,
                _ if self.is_validator(id) => has_spare_validators && self.relays.has_settled(now),
                _ if self.book.is_wanted(id) => false,
                Some(_) => paths > PEERS_WANTED,
                None => may_replace,
            };
            let is_settled = peer.identified && !peer.is_leaving && now >= peer.connected + SETTLE_TIME;
            !peer.inbound && is_settled && is_surplus && !pinned.contains(id)
        };
        let worst = self.peers.iter().filter(|(id, peer)| is_spare(id, peer)).max_by_key(|(id, peer)| {
            (!self.takers.is_served(id), self.hops_of(id, peer).is_none(), self.is_important(id), self.lot(id))
        });
        let Some(id) = worst.map(|(id, _)| *id) else { return };
        self.seeking.replace_at = Some(now + REPLACE_INTERVAL);
        self.peers.peer_mut(&id).into_iter().for_each(|peer| peer.is_leaving = true);
        self.actions.push_back(Action::Disconnect(id));
    }

    /// Handles a failed dial, also of another behaviour, and one that never started.
    pub(in crate::network) fn on_dial_failed(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        error: &DialError,
        now: Instant,
    ) {
        let was_sent = !matches!(error, DialError::NoAddresses | DialError::Denied { .. });
        let target = self.dials.remove(&id).map(|(target, _)| target).or(peer.filter(|_| was_sent).map(Target::Peer));
        // If another dial to this peer is in progress, its outcome counts instead.
        let waits = matches!(error, DialError::DialPeerConditionFalse(_));
        // Failures do not count while networking is disabled.
        // A peer behind a relay is expected to refuse direct dials.
        let is_relayed = peer.and_then(|peer| self.peers.peer(&peer)).is_some_and(Peer::is_relayed);
        if let Some(target) = target.filter(|_| !waits && !is_relayed && self.is_active) {
            tracing::debug!(?target, %error, "cannot connect");
            for (address, reason) in dial_errors::reasons(error, self.book.own.listening()) {
                self.explain(&target, &address, &reason);
            }
            self.book.failed(&target, self.peers.members() == 0, now, self.rng.random());
            if let Target::Peer(peer) = target {
                self.release_if_replaceable(&peer);
            }
            self.review_soon(now);
        }
    }

    fn release_if_replaceable(&mut self, peer: &PeerId) {
        if !self.insists_on(peer) {
            self.book.unschedule(peer);
        }
    }

    /// Decides when a peer that has gone may be dialled again.
    pub(super) fn plan_redial(&mut self, id: PeerId, gone: &Peer, now: Instant) {
        let is_short = gone.is_younger_than(2 * VISIT_MS, now);
        let is_needy = self.is_needy();
        let has_hung_up = !gone.inbound && !gone.identified && !gone.is_foreign;
        // An earlier release does not say that it is full. It only ends the visit.
        let seems_full = !gone.inbound && !gone.has_link_state && gone.takes_part_in_gossip() && is_short;
        let is_full = gone.state.map_or(seems_full, |state| state.is_full);
        let is_refusal = self.is_active && (is_full || (has_hung_up && !is_needy && !self.is_reserved(&id)));
        let address = split_peer(gone.address.clone()).0;
        if self.is_active && has_hung_up {
            let reason =
                "the node there hangs up; it may be full, or accept only its reserved peers, or have banned this node";
            self.explain(&Target::Peer(id), &address, reason);
        }
        let chance = self.rng.random();
        self.book.stayed(&id, is_short);
        if self.is_stranger(&id, gone) && (!gone.is_dialable || gone.is_visitor()) && !self.book.is_wanted(&id) {
            // It must come back by itself, so that an attacker cannot cause dials by coming and going.
            self.book.forget_unless_refusing(&id);
        } else if (is_refusal || gone.is_leaving) && !self.is_colleague(&id) {
            if is_full {
                self.explain(&Target::Peer(id), &address, "the node there is full");
                let resume_at = self.seeking.resume_at.map_or(now, |at| at.max(now)) + REFUSAL_PAUSE;
                self.seeking.resume_at = Some(resume_at.min(now + REFUSAL_PAUSE_MAX));
            }
            if is_full && self.paths().next().is_none() && self.book.setbacks(&id) <= 1 && self.book.is_bootstrap(&id) {
                tracing::warn!(%address, "a bootstrap peer is full; trying the nodes that it names, and then it again");
            }
            self.book.refused(id, is_needy, now, chance);
        } else if gone.ready {
            self.book.lost(id, now, chance);
        } else {
            // It is on another network, or too busy.
            self.book.failed(&Target::Peer(id), false, now, chance);
        }
        self.release_if_replaceable(&id);
        if !gone.inbound && !gone.identified && !gone.is_relayed() {
            self.book.hung_up(id);
        }
        if gone.has_stalled_early(now) {
            self.book.stalled(id, gone.address.clone());
        }
        if !gone.inbound && !is_short {
            self.seeking.search_again();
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
