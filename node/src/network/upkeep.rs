//! Peer management: dials, bans and periodic maintenance.

use super::addresses::usable;
use super::config::NetworkConfig;
use super::discovery::{Dial, Discovery, Target};
use super::peers::{Peer, Peers};
use super::penalties::Penalties;
use super::task::Task;
use super::{BootstrapInfo, Event, PeerInfo, PeerRules, RelayNeeds};
use crate::bounds::{DIALS_MAX, PEERS_WANTED};
use arc_swap::ArcSwap;
use libp2p::swarm::ConnectionId;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::{Multiaddr, PeerId};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;
use timecoin_protocol::engine::Offence;

/// All peers that this node knows, connected or not.
#[derive(Debug)]
pub(super) struct PeerManager {
    /// Connected peers.
    pub(super) peers: Peers,
    /// Penalties and bans.
    pub(super) penalties: Penalties,
    /// Peers to dial.
    pub(super) discovery: Discovery,
    /// Dials in progress.
    pub(super) dials: HashMap<ConnectionId, Target>,
    /// Whether to discover peers through the DHT.
    pub(super) search: bool,
    /// The connected peers, for readers.
    pub(super) snapshot: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// The bootstrap addresses, for readers.
    pub(super) bootstrap: Arc<ArcSwap<Vec<BootstrapInfo>>>,
    /// Whether this node takes part in the network.
    pub(super) active: bool,
    /// Maximum number of connected non-validator peers (N-19).
    peers_max: usize,
    /// Nodes of validators.
    pub(super) validators: Arc<ArcSwap<HashSet<PeerId>>>,
    /// Demand for relayed votes.
    pub(super) relay_needs: Arc<RelayNeeds>,
    /// Peers that may follow later rules.
    pub(super) rules: Arc<PeerRules>,
}

impl PeerManager {
    /// Creates a manager with no connections and all bootstrap peers due.
    pub(super) fn new(config: &NetworkConfig, own: PeerId, now: Instant) -> Self {
        Self {
            peers: Peers::default(),
            penalties: Penalties::new(config.ban),
            discovery: Discovery::new(&config.bootstrap, own, now),
            dials: HashMap::new(),
            search: config.discovery,
            snapshot: Arc::clone(&config.peers),
            bootstrap: Arc::clone(&config.bootstrap_state),
            active: *config.active.borrow(),
            peers_max: config.peers_max,
            validators: Arc::clone(&config.validators),
            relay_needs: Arc::clone(&config.relay_needs),
            rules: Arc::clone(&config.peer_rules),
        }
    }

    /// Returns the time of the next dial.
    pub(super) fn next_dial(&self) -> Option<Instant> {
        self.discovery.next().filter(|_| self.active)
    }

    /// Returns whether a peer is known to be a validator.
    pub(super) fn is_validator(&self, peer: &PeerId) -> bool {
        self.validators.load().contains(peer)
    }

    /// Returns whether to redial a disconnected peer at once (N-18). Most inbound peers must
    /// reconnect themselves, so that an attacker cannot trigger many dials by coming and going.
    pub(super) fn is_missed(&self, peer: &PeerId, gone: &Peer) -> bool {
        !gone.inbound || self.peers.len() < PEERS_WANTED || self.is_important(&Target::Peer(*peer))
    }

    /// Returns whether a target is exempt from the limit on concurrent dials.
    fn is_important(&self, target: &Target) -> bool {
        match target {
            Target::Peer(peer) => self.discovery.is_bootstrap(peer) || self.is_validator(peer),
            Target::Address(_) => true,
        }
    }

    /// Returns the peer to disconnect if there are too many non-validators (N-19).
    fn surplus(&self, now: Instant) -> Option<PeerId> {
        let validators = self.validators.load();
        if self.peers.count(|peer| !validators.contains(peer)) <= self.peers_max {
            return None;
        }
        let kept = |peer: &PeerId| self.discovery.is_bootstrap(peer) || validators.contains(peer);
        self.peers.dispensable(kept, |peer| self.penalties.of(peer, now), now)
    }
}

impl Task {
    /// Makes the dials that are due.
    pub(super) fn make_dials(&mut self, now: Instant) {
        if !self.manager.active {
            return;
        }
        let PeerManager { peers, penalties, discovery, .. } = &mut self.manager;
        // Dial the peers whose backoff has ended (N-18).
        for Dial { target, addresses } in discovery.due(now, |peer| peers.contains(peer) || penalties.is_banned(peer)) {
            if self.manager.dials.len() >= DIALS_MAX && !self.manager.is_important(&target) {
                continue; // rescheduled if few peers are connected
            }
            let options = match &target {
                // Dial from a new port. If two nodes dial each other from their listening ports at
                // once, the TCP simultaneous open yields an unusable connection.
                Target::Peer(peer) => DialOpts::peer_id(*peer)
                    .addresses(addresses)
                    .extend_addresses_through_behaviour()
                    .allocate_new_port()
                    .build(),
                Target::Address(address) => {
                    DialOpts::unknown_peer_id().address(address.clone()).allocate_new_port().build()
                }
            };
            let connection = options.connection_id();
            self.manager.dials.insert(connection, target);
            if let Err(error) = self.swarm.dial(options) {
                self.on_dial_failed(connection, None, &error);
            }
        }
    }

    /// Enables or disables networking. Disabling it disconnects and refuses all peers.
    pub(super) fn set_active(&mut self, active: bool, now: Instant) {
        if std::mem::replace(&mut self.manager.active, active) == active {
            return;
        }
        self.swarm.behaviour_mut().gate.set_open(active);
        if active {
            tracing::info!("networking resumed");
            self.manager.discovery.awake(now);
            self.make_dials(now);
        } else {
            tracing::warn!("networking is paused until it is enabled again");
            let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
            peers.into_iter().for_each(|peer| self.disconnect(peer));
        }
    }

    /// Runs periodic maintenance.
    pub(super) fn on_upkeep_tick(&mut self, now: Instant) {
        for peer in self.manager.penalties.expire(now) {
            self.swarm.behaviour_mut().blocked.unblock_peer(peer);
        }
        for peer in self.manager.peers.silent(now) {
            self.disconnect(peer);
        }
        for peer in self.manager.peers.ready_without_gossip(now) {
            self.notify(Event::PeerReady(peer));
        }
        self.inbound.forget_closed();
        self.renew_relays(now);
        // Former validators now count towards the peer limit.
        self.prune(now);
        let PeerManager { peers, discovery, .. } = &mut self.manager;
        discovery.reschedule(peers.len(), now, |peer| peers.contains(peer));
        self.refresh_scores(now);
        let penalties = &self.manager.penalties;
        let infos = self.manager.peers.snapshot(|peer| penalties.of(peer, now));
        self.manager.snapshot.store(Arc::new(infos));
        let peers = &self.manager.peers;
        let bootstrap = self.manager.discovery.bootstrap(|peer| peers.peer(peer).is_some_and(|peer| peer.ready));
        self.manager.bootstrap.store(Arc::new(bootstrap));
    }

    fn refresh_scores(&mut self, now: Instant) {
        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        for peer in peers {
            self.refresh_score(&peer, now);
        }
    }

    fn refresh_score(&mut self, peer: &PeerId, now: Instant) {
        let points = self.manager.penalties.of(peer, now);
        self.swarm.behaviour_mut().gossip.set_application_score(peer, -f64::from(points));
    }

    /// Closes all connections with a peer.
    pub(super) fn disconnect(&mut self, peer: PeerId) {
        // An error means that the peer is not connected.
        let _ = self.swarm.disconnect_peer_id(peer);
    }

    /// Disconnects the peer with the most unread responses, to make room for others (N-16).
    pub(super) fn part_with_greediest(&mut self) {
        let PeerManager { peers, discovery, validators, .. } = &self.manager;
        let validators = validators.load();
        if let Some(peer) = peers.greediest(|peer| validators.contains(peer) || discovery.is_bootstrap(peer)) {
            tracing::debug!(%peer, "disconnecting a peer that does not read its responses");
            self.disconnect(peer);
        }
    }

    /// Disconnects a peer when too many are connected (N-19).
    pub(super) fn prune(&mut self, now: Instant) {
        if let Some(peer) = self.manager.surplus(now) {
            self.manager.discovery.forget(&peer);
            self.disconnect(peer);
        }
    }

    /// Stores the addresses that an identified peer advertises.
    pub(super) fn learn_addresses(&mut self, peer: PeerId, claimed: Vec<Multiaddr>) {
        let remote = self.manager.peers.peer(&peer).map(|peer| &peer.address);
        let addresses = usable(peer, claimed, remote);
        if self.manager.search {
            let dialled = self.manager.peers.peer(&peer).filter(|peer| !peer.inbound).map(|peer| &peer.address);
            self.swarm.behaviour_mut().set_addresses(&peer, dialled.into_iter().chain(&addresses));
        }
        self.manager.discovery.connected(peer, addresses);
    }

    /// Dials a peer unless it is connected, banned, or this node.
    pub(super) fn dial(&mut self, peer: PeerId, addresses: Vec<Multiaddr>, now: Instant) {
        let own = peer == *self.swarm.local_peer_id();
        if own || self.manager.peers.contains(&peer) || self.manager.penalties.is_banned(&peer) {
            return;
        }
        self.manager.discovery.wanted(peer, addresses, now);
        self.make_dials(now);
    }

    /// Counts an offence (N-17).
    pub(super) fn penalize(&mut self, peer: PeerId, offence: Offence, now: Instant) {
        if offence == Offence::InvalidTransaction && self.manager.rules.may_be_newer(&peer) {
            return; // the transaction may be valid under its rules (N-25)
        }
        let too_much = self.manager.penalties.offend(peer, offence, now);
        tracing::debug!(%peer, ?offence, "a peer misbehaved");
        self.after_penalty(peer, too_much, now);
    }

    /// Counts a request above the quota (N-16).
    pub(super) fn penalize_over_quota(&mut self, peer: PeerId, now: Instant) {
        let too_much = self.manager.penalties.over_quota(peer, now);
        self.after_penalty(peer, too_much, now);
    }

    fn after_penalty(&mut self, peer: PeerId, too_much: bool, now: Instant) {
        self.refresh_score(&peer, now);
        if !too_much {
            return;
        }
        tracing::warn!(%peer, "temporarily blocking a peer for misbehaviour");
        self.counters.bans.inc();
        let lifted = self.manager.penalties.ban_for_a_while(peer, now);
        self.swarm.behaviour_mut().blocked.block_peer(peer);
        if let Some(lifted) = lifted {
            self.swarm.behaviour_mut().blocked.unblock_peer(lifted);
        }
    }

    /// Bans a peer until it is explicitly unbanned.
    pub(super) fn ban(&mut self, peer: PeerId) {
        self.manager.penalties.ban(peer);
        self.swarm.behaviour_mut().blocked.block_peer(peer);
    }

    /// Lifts a ban and clears all penalties.
    pub(super) fn unban(&mut self, peer: &PeerId) {
        self.manager.penalties.forgive(peer);
        self.swarm.behaviour_mut().blocked.unblock_peer(*peer);
        self.refresh_score(peer, Instant::now());
    }
}
