//! Peer management: connections, dials, penalties and bans. It has no I/O, and returns [`Action`]s.

pub(super) mod dial_errors;
mod gate;
mod links;
mod operator;
mod penalties;
mod quota;
mod rules;
mod table;

pub(super) use gate::Gate;
pub(super) use operator::Order;
pub(crate) use operator::{PeerControl, PeerError};
pub(crate) use quota::Bucket;
pub(super) use quota::is_download;
pub(crate) use rules::Listing;
pub use rules::PeerRules;

use super::address_book::{AddressBook, Dial, LocalAddresses, Target, is_circuit, split_peer};
use super::config::{Extras, NetworkConfig};
use super::names::{network_name, votes_protocol_prefix};
use super::{BootstrapInfo, Counters, Event, PeerInfo};
use crate::bounds::{DIALS_MAX, PEERS_WANTED, VISIT_MS};
use arc_swap::ArcSwap;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId, identify, ping};
use links::Excess;
use penalties::Penalties;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use table::{Peer, Peers};
use timecoin_protocol::engine::Offence;

/// A step that the behaviour takes for the [`PeerManager`].
#[derive(Debug)]
pub(super) enum Action {
    Dial(DialOpts),
    /// Close all connections with a peer.
    Disconnect(PeerId),
    Close(PeerId, ConnectionId),
    Block(PeerId),
    Unblock(PeerId),
    /// Pass a peer's penalty points to gossipsub.
    Score(PeerId, u32),
    /// Replace a peer's addresses in the routing table.
    Route(PeerId, Vec<Multiaddr>),
    Report(Event),
}

/// All peers that this node knows, connected or not.
#[derive(Debug)]
pub(super) struct PeerManager {
    /// Connected peers.
    pub(super) peers: Peers,
    /// Addresses of this node and of others.
    pub(super) book: AddressBook,
    /// Nodes of validators.
    pub(super) validators: Arc<ArcSwap<HashSet<PeerId>>>,
    /// Steps that the behaviour has not taken yet.
    pub(super) actions: VecDeque<Action>,
    own: PeerId,
    /// The protocol version that peers must report in identify (N-10).
    version: String,
    penalties: Penalties,
    /// Dials in progress.
    dials: HashMap<ConnectionId, Target>,
    /// Whether to discover peers through the DHT.
    searches: bool,
    /// Whether this node takes part in the network.
    is_active: bool,
    /// Maximum number of connected peers besides validators and reserved peers (N-19).
    peers_max: usize,
    rules: Arc<PeerRules>,
    /// The connected peers, for readers.
    snapshot: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// The bootstrap addresses, for readers.
    bootstrap: Arc<ArcSwap<Vec<BootstrapInfo>>>,
    extras: Extras,
    counters: Counters,
}

impl PeerManager {
    /// Creates an inactive manager with no connections.
    pub(super) fn new(config: &NetworkConfig, extras: Extras, counters: Counters, now: Instant) -> Self {
        let own = config.keypair.public().to_peer_id();
        let mut book = AddressBook::new(&config.bootstrap, own, now);
        book.own = LocalAddresses::new(&config.external, &config.bootstrap);
        if extras.is_reserved_only {
            book.own.hide_behind(extras.reserved.clone());
        }
        Self {
            peers: Peers::default(),
            book,
            validators: Arc::clone(&config.validators),
            actions: VecDeque::new(),
            own,
            version: network_name(&config.genesis_hash),
            penalties: Penalties::new(config.ban),
            dials: HashMap::new(),
            searches: config.discovery,
            is_active: false,
            peers_max: config.peers_max,
            rules: Arc::clone(&config.peer_rules),
            snapshot: Arc::clone(&config.peers),
            bootstrap: Arc::clone(&config.bootstrap_state),
            extras,
            counters,
        }
    }

    /// Returns the time of the next dial.
    pub(super) fn next_dial(&self) -> Option<Instant> {
        self.book.next().filter(|_| self.is_active)
    }

    /// Returns whether a peer is known to be a validator.
    pub(super) fn is_validator(&self, peer: &PeerId) -> bool {
        self.validators.load().contains(peer)
    }

    /// Returns whether this node is a validator's.
    pub(super) fn is_validating(&self) -> bool {
        self.is_validator(&self.own)
    }

    /// Returns whether the operator has reserved a place for a peer (N-41).
    pub(super) fn is_reserved(&self, peer: &PeerId) -> bool {
        self.extras.reserved.contains(peer)
    }

    /// Returns whether a new connection, direct or through a relay, is wanted (N-39, N-41).
    pub(super) fn admits(&self, peer: &PeerId, is_relayed: bool) -> bool {
        if is_relayed {
            self.is_validator(peer) && self.peers.peer(peer).is_none_or(Peer::is_relayed)
        } else {
            !self.book.own.is_hidden() || self.is_reserved(peer)
        }
    }

    /// Returns whether a peer is this node or is banned.
    pub(super) fn is_refused(&self, peer: &PeerId) -> bool {
        *peer == self.own || self.penalties.is_banned(peer)
    }

    /// Returns whether a peer is exempt from the limits on peers and dials.
    pub(super) fn is_important(&self, peer: &PeerId) -> bool {
        self.book.is_bootstrap(peer) || self.is_validator(peer)
    }

    /// Enables or disables networking. Disabling it disconnects all peers.
    pub(super) fn set_active(&mut self, is_active: bool, now: Instant) {
        if std::mem::replace(&mut self.is_active, is_active) == is_active {
            return;
        }
        if is_active {
            self.book.awake(now);
        } else {
            self.actions.extend(self.peers.ids().map(Action::Disconnect));
        }
    }

    /// Dials a peer unless it is connected, banned, or this node.
    pub(super) fn dial(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        if !self.peers.contains(&peer) && !self.is_refused(&peer) {
            self.book.wanted(peer, addresses, now);
            self.make_dials(now);
        }
    }

    /// Dials the peers whose backoff has ended (N-18).
    pub(super) fn make_dials(&mut self, now: Instant) {
        if !self.is_active {
            return;
        }
        let skip = |peer: &PeerId| self.peers.contains(peer) || self.penalties.is_banned(peer);
        for Dial { target, addresses } in self.book.due(now, skip) {
            // Dial from a new port. If two nodes dial each other from their listening ports at
            // once, the TCP simultaneous open yields an unusable connection.
            let options = match &target {
                // Rescheduled if few peers are connected.
                Target::Peer(peer) if self.dials.len() >= DIALS_MAX && !self.is_important(peer) => continue,
                Target::Peer(peer) => DialOpts::peer_id(*peer)
                    .addresses(addresses)
                    .extend_addresses_through_behaviour()
                    .allocate_new_port()
                    .build(),
                Target::Address(address) => {
                    DialOpts::unknown_peer_id().address(address.clone()).allocate_new_port().build()
                }
            };
            self.dials.insert(options.connection_id(), target);
            self.actions.push_back(Action::Dial(options));
        }
    }

    /// Handles a failed dial, also of another behaviour, and one that never started.
    pub(super) fn on_dial_failed(&mut self, id: ConnectionId, peer: Option<PeerId>, error: &DialError, now: Instant) {
        let was_sent = !matches!(error, DialError::NoAddresses | DialError::Denied { .. });
        let target = self.dials.remove(&id).or(peer.filter(|_| was_sent).map(Target::Peer));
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
            self.book.failed(&target, self.peers.members() == 0, now, rand::random());
        }
    }

    /// Logs the error of a bootstrap address, once per distinct reason.
    fn explain(&mut self, target: &Target, address: &Multiaddr, reason: &str) {
        if !self.book.explain(target, address, reason) {
            return;
        }
        if matches!(target, Target::Peer(peer) if self.is_reserved(peer)) {
            tracing::warn!(%address, reason, "cannot connect to a peer in network.reserved; trying again");
        } else {
            tracing::warn!(%address, reason, "cannot join through a bootstrap address; trying again");
        }
    }

    pub(super) fn on_connected(&mut self, peer: PeerId, id: ConnectionId, endpoint: &ConnectedPoint, now: Instant) {
        if let Some(Target::Address(address)) = self.dials.remove(&id) {
            self.book.resolved(&address, peer);
        }
        if !endpoint.is_relayed() && self.peers.peer(&peer).is_some_and(Peer::is_relayed) {
            // Both sides dial again, and the direct dial has a head start (N-39).
            self.actions.push_back(Action::Disconnect(peer));
        }
        self.rules.connected(peer);
        self.peers.connected(peer, id, endpoint, now);
        match self.excess_peer(now) {
            // It may know no other node yet.
            Some(excess) if excess == peer && self.peers.admit_visitor(&peer) => {}
            Some(excess) => self.drop_peer(excess),
            None => {}
        }
    }

    /// Handles the end of one of several connections with a peer.
    pub(super) fn on_closed(&mut self, peer: PeerId, id: ConnectionId) {
        if self.peers.closed(&peer, id) {
            self.actions.push_back(Action::Disconnect(peer)); // it lacks our subscriptions (N-38)
        }
    }

    /// Handles the end of the last connection with a peer.
    pub(super) fn on_gone(&mut self, peer: PeerId, now: Instant) {
        self.rules.forget(&peer);
        self.book.own.forget_report(&peer);
        let Some(gone) = self.peers.gone(&peer) else { return };
        if self.peers.ids().next().is_none() {
            self.publish_peers(now);
        }
        // Report this even if the peer was never ready, since its requests may have left state
        // behind.
        self.actions.push_back(Action::Report(Event::PeerGone(peer)));
        if self.is_active && !gone.inbound && !gone.identified && !gone.is_foreign {
            let reason =
                "the node there hangs up; it may be full, or accept only its reserved peers, or have banned this node";
            self.explain(&Target::Peer(peer), &split_peer(gone.address.clone()).0, reason);
        }
        let is_colleague = self.is_validating() && self.is_validator(&peer);
        let is_needed = self.peers.members() < PEERS_WANTED || is_colleague || self.is_reserved(&peer);
        let is_sought = !gone.inbound || self.book.is_bootstrap(&peer);
        if is_sought && !is_needed && gone.is_younger_than(2 * VISIT_MS, now) {
            self.book.turned_away(peer, now, rand::random());
        } else if !gone.ready {
            // It is on another network, or too busy.
            self.book.failed(&Target::Peer(peer), false, now, rand::random());
        } else if !gone.inbound || self.peers.members() < PEERS_WANTED || self.is_important(&peer) {
            // Most inbound peers must reconnect themselves, so that an attacker cannot trigger many
            // dials by coming and going (N-18).
            self.book.lost(peer, now, rand::random());
        }
        if !gone.inbound && !gone.identified && !gone.is_relayed() {
            self.book.hung_up(peer);
        }
        if gone.has_stalled_early(now) {
            self.book.stalled(peer, gone.address);
        }
    }

    /// Accepts a peer that identifies as a node of this network (N-10), and returns whether it did.
    ///
    /// On a mismatch, the dialling side disconnects, so that both sides learn the reason. Failing
    /// that, the identify timeout closes the connection.
    pub(super) fn on_identified(&mut self, peer: PeerId, info: &identify::Info, now: Instant) -> bool {
        let is_reserved = self.is_reserved(&peer);
        let Some(known) = self.peers.peer_mut(&peer) else { return false };
        let (remote, is_dialled) = (split_peer(known.address.clone()).0, !known.inbound);
        // A new entry starts a search, which would dial all other visitors.
        let is_routed = self.searches && !is_reserved && !known.is_visitor;
        known.is_foreign = info.protocol_version != self.version;
        if known.is_foreign {
            tracing::debug!(%peer, version = info.protocol_version, "a node of another network is connected");
            if is_dialled {
                let (theirs, own) = (&info.protocol_version, &self.version);
                let reason = format!(
                    "the node there belongs to the network {theirs}, this node to {own}; if the network was replaced, \
                     see \"A testnet is reset\" in RECOVERY.md"
                );
                self.explain(&Target::Peer(peer), &remote, &reason);
                self.actions.extend((!self.extras.keeps_other_peers).then_some(Action::Disconnect(peer)));
            }
            return false;
        }
        self.book.own.observe(peer, &remote, &info.observed_addr);
        let addresses = self.book.own.believed(peer, info.listen_addrs.clone(), Some(&remote));
        known.listed.clone_from(&addresses);
        self.rules.identified(peer, &self.version, &info.protocols);
        let votes = votes_protocol_prefix(&self.version);
        let has_gossip = info.protocols.iter().any(|name| name.as_ref().starts_with(&votes));
        self.peers.identified(&peer, &info.agent_version, has_gossip);
        if is_routed {
            // A peer that lists no address is hidden (N-41).
            let dialled = (is_dialled && !is_circuit(&remote) && !info.listen_addrs.is_empty()).then_some(remote);
            self.actions.push_back(Action::Route(peer, dialled.into_iter().chain(addresses.clone()).collect()));
        }
        self.book.connected(peer, addresses);
        if self.snapshot.load().len() < PEERS_WANTED {
            self.publish_peers(now);
        }
        self.announce_if_ready(peer);
        true
    }

    /// Notes that a peer subscribed to one of the network's topics.
    pub(super) fn on_subscribed(&mut self, peer: PeerId) {
        self.peers.subscribed(&peer);
        self.announce_if_ready(peer);
    }

    fn announce_if_ready(&mut self, peer: PeerId) {
        if self.peers.takes_part_in_gossip(&peer) {
            self.book.note_gossip(&peer, true);
        }
        if self.peers.becomes_ready(&peer) {
            self.actions.push_back(Action::Report(Event::PeerReady(peer)));
        }
    }

    pub(super) fn on_ping(&mut self, event: &ping::Event, now: Instant) {
        match &event.result {
            Ok(time) => self.peers.pinged(&event.peer, event.connection, *time, now),
            Err(error)
                if self
                    .peers
                    .peer(&event.peer)
                    .is_some_and(|peer| !peer.links.is_dead(event.connection, error, now)) => {}
            Err(error) => {
                // libp2p would keep a dead connection until TCP gives up.
                tracing::debug!(peer = %event.peer, %error, "closing an unresponsive connection");
                self.actions.push_back(Action::Close(event.peer, event.connection));
            }
        }
    }

    /// Runs periodic maintenance, and refreshes what readers see.
    pub(super) fn on_tick(&mut self, now: Instant) {
        self.actions.extend(self.penalties.expire(now).into_iter().map(Action::Unblock));
        if !self.extras.keeps_other_peers {
            self.actions.extend(self.peers.silent(now).into_iter().map(Action::Disconnect));
        }
        let ready = self.peers.ready_without_gossip(now);
        self.actions.extend(ready.into_iter().map(|peer| Action::Report(Event::PeerReady(peer))));
        self.repair_connections(now);
        // Former validators now count towards the peer limit.
        for peer in self.peers.overdue_visitors(now).into_iter().chain(self.excess_peer(now)) {
            self.drop_peer(peer);
        }
        let (peers, penalties) = (&self.peers, &self.penalties);
        self.book.reschedule(peers.members(), now, |peer| peers.contains(peer));
        self.actions.extend(peers.ids().map(|peer| Action::Score(peer, penalties.of(&peer, now))));
        self.publish_peers(now);
        self.publish_bootstrap();
        self.extras.is_id_in_use.store(self.is_id_in_use(), Ordering::Relaxed);
    }

    /// Shows the connected peers to readers. The first few and the last do not wait for a tick, since they
    /// decide whether the node is current.
    fn publish_peers(&self, now: Instant) {
        let penalty = |peer: &PeerId| self.penalties.of(peer, now);
        self.snapshot.store(Arc::new(self.peers.snapshot(self.extras.keeps_other_peers, penalty)));
    }

    /// Shows the bootstrap addresses and the added ones to readers.
    fn publish_bootstrap(&self) {
        let is_ready = |peer: &PeerId| self.peers.peer(peer).is_some_and(|peer| peer.ready);
        self.bootstrap.store(Arc::new(self.book.bootstrap(is_ready)));
    }

    /// Shows this node's addresses to readers.
    pub(super) fn publish_local_addresses(&self) {
        let before = self.extras.handles.local_addresses.swap(Arc::new(self.book.own.clone()));
        if let Some(learned) = self.book.own.learned().filter(|learned| before.learned().as_ref() != Some(learned)) {
            let address = format!("{learned}/p2p/{}", self.own);
            tracing::info!(address, "this node is behind NAT; others can join through it if its port is forwarded");
        }
    }

    /// Leaves one working connection with each peer (N-38).
    fn repair_connections(&mut self, now: Instant) {
        for (peer, excess) in self.peers.excess_links(&self.own, now) {
            self.actions.push_back(match excess {
                Excess::Duplicate(id) => Action::Close(peer, id),
                Excess::Stale => Action::Disconnect(peer),
            });
        }
        for (peer, is_dialled) in self.peers.mute(now) {
            tracing::debug!(%peer, "reconnecting to a peer that sends no subscriptions");
            if is_dialled {
                self.book.note_gossip(&peer, false);
            }
            self.actions.push_back(Action::Disconnect(peer));
        }
    }

    /// Returns whether most peers that this node dials stay connected to another node with its id.
    ///
    /// Peers send their subscriptions on the first connection with an id only, so a second node
    /// with the same key never receives them. Inbound peers do not count: strangers choose them.
    fn is_id_in_use(&self) -> bool {
        let is_dialled = |peer: &PeerId| self.peers.peer(peer).is_some_and(|peer| !peer.inbound);
        self.book.always_mute() > self.peers.gossiping().filter(is_dialled).count()
    }

    /// Returns the peer to disconnect if there are too many (N-19).
    fn excess_peer(&self, now: Instant) -> Option<PeerId> {
        let counted = self.peers.residents().filter(|peer| !self.is_validator(peer) && !self.is_reserved(peer));
        if counted.count() <= self.peers_max {
            return None;
        }
        self.peers.dispensable(|peer| self.is_important(peer), |peer| self.penalties.of(peer, now), now)
    }

    /// Disconnects a peer, and forgets it unless it is a bootstrap peer.
    pub(super) fn drop_peer(&mut self, peer: PeerId) {
        self.book.forget(&peer);
        self.actions.push_back(Action::Disconnect(peer));
    }

    /// Disconnects the peer with the most unread responses, to make room for others (N-16).
    pub(super) fn disconnect_slowest_reader(&mut self) {
        if let Some(peer) = self.peers.greediest(|peer| self.is_important(peer)) {
            tracing::debug!(%peer, "disconnecting a peer that does not read its responses");
            self.actions.push_back(Action::Disconnect(peer));
        }
    }

    /// Counts an offence (N-17).
    pub(super) fn penalize(&mut self, peer: PeerId, offence: Offence, now: Instant) {
        if offence == Offence::InvalidTransaction && self.rules.excuses(&peer, now) {
            return; // the transaction may be valid under its rules (N-25)
        }
        let is_too_much = self.penalties.offend(peer, offence, now);
        tracing::debug!(%peer, ?offence, "a peer misbehaved");
        self.after_penalty(peer, is_too_much, now);
    }

    /// Counts a request above the quota (N-16).
    pub(super) fn penalize_over_quota(&mut self, peer: PeerId, now: Instant) {
        let is_too_much = self.penalties.over_quota(peer, now);
        self.after_penalty(peer, is_too_much, now);
    }

    fn after_penalty(&mut self, peer: PeerId, is_too_much: bool, now: Instant) {
        self.actions.push_back(Action::Score(peer, self.penalties.of(&peer, now)));
        if is_too_much {
            tracing::warn!(%peer, "temporarily blocking a peer for misbehaviour");
            self.counters.bans.inc();
            self.actions.push_back(Action::Block(peer));
            self.actions.extend(self.penalties.ban_for_a_while(peer, now).map(Action::Unblock));
        }
    }
}
