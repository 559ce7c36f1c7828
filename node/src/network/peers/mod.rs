//! Peer management: connections, dials, relays, penalties and bans. It has no I/O, and returns [`Action`]s.
//!
//! Thousands of nodes cannot all connect to the validators, and most of them are behind NAT and can take no peers. So, as
//! in Bitcoin, a node dials few peers and accepts many, and each public node adds far more places than it takes.
//!
//! ```text
//! validators        V ═══ V ═══ V        all connected with each other
//!                  ╱ ╲   ╱ ╲   ╱ ╲
//! public nodes    P   P P   P P   P      8 outbound peers, 256 places
//!                ╱│╲   ╳    ╳    ╱│╲
//! behind NAT    n n n n n  n n  n n n    8 outbound peers, of which 2 relay
//! ```
//!
//! Events only update the table of peers. A *review* then compares that with what the node wants, within 50 ms:
//!
//! | Module | Decides |
//! |---|---|
//! | `places` | which inbound peers stay |
//! | `routing` | which peers are named to newcomers |
//! | `relays`, `takers` | from whom votes and gossip come, and to whom they go |
//! | `outbound` | whom to dial, when to search, and which connection is surplus |
//! | `link_state` | what each peer must know for its own decisions |
//!
//! # Invariants
//!
//! - No inbound peer displaces an outbound, configured or validator peer, or one of the older half of the places.
//! - Validators and reserved peers need no place.
//! - Every dial of a peer that has refused this node waits for the same backoff.
//!
//! The tests in `crowd/` run thousands of managers against each other.

mod action;
#[cfg(test)]
mod crowd;
pub(super) mod dial_errors;
mod gate;
mod link_state;
mod links;
mod operator;
mod outbound;
mod penalties;
mod places;
mod position;
mod publishing;
mod quota;
mod relays;
mod routing;
mod rules;
mod table;
mod takers;

pub(super) use action::Action;
pub(super) use gate::Gate;
pub(super) use link_state::LinkState;
pub(super) use operator::Order;
pub(crate) use operator::{PeerControl, PeerError};
pub(crate) use places::full_text;
pub(crate) use position::{Position, Reception};
pub(crate) use quota::Bucket;
pub(super) use quota::is_download;
pub(crate) use rules::Listing;
pub use rules::PeerRules;

use super::address_book::{AddressBook, LocalAddresses, Target, split_peer};
use super::config::{Extras, NetworkConfig};
use super::names::{LINK_STATE, network_name, votes_protocol_prefix};
use super::{BootstrapInfo, Counters, Event, PeerInfo, RelayNeeds};
use crate::bounds::PEERS_WANTED;
use arc_swap::ArcSwap;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::ConnectionId;
use libp2p::{PeerId, identify, ping};
use links::Excess;
use outbound::Seeking;
use penalties::Penalties;
use rand::SeedableRng;
use rand::rngs::StdRng;
use relays::Relays;
use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};
use table::{Peer, Peers};
use takers::Takers;
use timecoin_protocol::engine::Offence;

/// Minimum interval between reviews. Each visits all peers, any of which can cause one.
const REVIEW_INTERVAL: Duration = Duration::from_millis(50);
/// Number of a node's first peers that it asks for their stored announcements (N-34).
const INFORMANTS: usize = 3;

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
    /// Peers that take relayed votes from this node.
    pub(super) takers: Takers,
    relays: Relays,
    relay_needs: Arc<RelayNeeds>,
    seeking: Seeking,
    /// Number of dial-backs in progress.
    dial_backs: usize,
    turned_away: u64,
    full_logged_at: Option<Instant>,
    reviewed_at: Instant,
    /// Time of the next review, if an event calls for one before the next tick.
    review_at: Option<Instant>,
    /// The secret behind [`Self::lot`].
    salt: u64,
    rng: StdRng,
    own: PeerId,
    /// The protocol version that peers must report in identify (N-10).
    version: String,
    penalties: Penalties,
    /// Dials in progress, each with its start.
    dials: HashMap<ConnectionId, (Target, Instant)>,
    /// Whether to discover peers through the DHT.
    searches: bool,
    /// Whether this node takes part in the network.
    is_active: bool,
    /// Maximum number of inbound peers besides validators and reserved peers (N-19).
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
            takers: Takers::default(),
            relays: Relays::default(),
            relay_needs: Arc::clone(&config.relay_needs),
            seeking: Seeking::default(),
            dial_backs: 0,
            turned_away: 0,
            full_logged_at: None,
            reviewed_at: now,
            review_at: None,
            salt: rand::random(),
            rng: StdRng::seed_from_u64(rand::random()),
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

    /// Returns the time at which to call [`Self::on_timer`].
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.book.next().filter(|_| self.is_active).into_iter().chain(self.review_at).min()
    }

    /// Makes the dials and the review that are due.
    pub(super) fn on_timer(&mut self, now: Instant) {
        self.make_dials(now);
        if self.review_at.is_some_and(|at| at <= now) {
            self.review(now);
        }
    }

    pub(super) fn review_soon(&mut self, now: Instant) {
        self.review_at.get_or_insert(now.max(self.reviewed_at + REVIEW_INTERVAL));
    }

    fn review(&mut self, now: Instant) {
        self.share_places(now);
        self.renew_routes(now);
        self.choose_relays(now);
        if self.is_active {
            self.seek_paths(now);
        }
        self.tell_peers(now);
        self.publish_position();
        self.reviewed_at = now;
        self.review_at = None;
    }

    /// Returns a number that breaks ties between peers. It differs between nodes, and no peer can choose a good one.
    fn lot(&self, peer: &PeerId) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.salt, peer).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether a peer may be in this node's mesh: neither of the two has told the other that it has left (N-36).
    pub(super) fn shares_mesh(&self, peer: &PeerId) -> bool {
        let Some(peer) = self.peers.peer(peer) else { return true };
        !peer.state.into_iter().chain(peer.told.map(|(told, _)| told)).any(|state| state.is_off_mesh)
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

    pub(super) fn on_connected(&mut self, peer: PeerId, id: ConnectionId, endpoint: &ConnectedPoint, now: Instant) {
        if let Some((Target::Address(address), _)) = self.dials.remove(&id) {
            self.book.resolved(&address, peer);
        }
        if !endpoint.is_relayed() && self.peers.peer(&peer).is_some_and(Peer::is_relayed) {
            // Both sides dial again, and the direct dial has a head start (N-39).
            self.actions.push_back(Action::Disconnect(peer));
        }
        self.rules.connected(peer);
        let is_new = !self.peers.contains(&peer);
        self.peers.connected(peer, id, endpoint, now);
        if is_new {
            let is_informant = self.peers.ids().count() <= INFORMANTS || (endpoint.is_dialer() && self.is_needy());
            self.peers.peer_mut(&peer).into_iter().for_each(|peer| peer.owes_announcements = is_informant);
        }
        if is_new && endpoint.is_listener() {
            self.receive(peer, now);
        }
    }

    /// Handles the end of one of several connections with a peer.
    pub(super) fn on_closed(&mut self, peer: PeerId, id: ConnectionId) {
        self.tell_again(&peer);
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
        self.actions.extend(gone.is_routed.then(|| Action::Route(peer, Vec::new())));
        let is_orderly = self.is_validator(&peer) && !gone.links.are_silent(now);
        if let Some(feed) = self.relays.feed_of(&peer).filter(|_| is_orderly) {
            self.relays.retired_feed = Some(feed);
            self.publish_position(); // the driver must know this when it misses the peer
        }
        self.relays.interrupt(&peer);
        self.set_taker(peer, false, now);
        self.plan_redial(peer, &gone, now);
    }

    /// Accepts a peer that identifies as a node of this network (N-10), and returns whether it did.
    ///
    /// On a mismatch, the dialling side disconnects, so that both sides learn the reason. Failing
    /// that, the identify timeout closes the connection.
    pub(super) fn on_identified(&mut self, peer: PeerId, info: &identify::Info, now: Instant) -> bool {
        let Some(known) = self.peers.peer_mut(&peer) else { return false };
        let (remote, is_dialled) = (split_peer(known.address.clone()).0, !known.inbound);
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
        let mut addresses = self.book.own.believed(peer, info.listen_addrs.clone(), Some(&remote));
        addresses.sort_unstable(); // identify lists them in any order
        if known.listed != addresses {
            known.listed.clone_from(&addresses);
            known.addresses_changed();
            self.actions.extend(std::mem::take(&mut known.is_routed).then(|| Action::Route(peer, Vec::new())));
        }
        known.lists_addresses = !info.listen_addrs.is_empty();
        known.has_link_state = info.protocols.contains(&LINK_STATE);
        if !known.identified {
            // A distant visitor has used up much of its time by now.
            known.visit_ends = known.visit_ends.map(|_| now + places::VISIT);
            if is_dialled {
                self.seeking.search_again();
            }
        }
        self.rules.identified(peer, &self.version, &info.protocols);
        let votes = votes_protocol_prefix(&self.version);
        let has_gossip = info.protocols.iter().any(|name| name.as_ref().starts_with(&votes));
        self.peers.identified(&peer, &info.agent_version, has_gossip);
        self.book.connected(peer, addresses);
        if self.snapshot.load().len() < PEERS_WANTED {
            self.publish_peers(now);
        }
        self.announce_if_ready(peer);
        self.review_soon(now);
        true
    }

    /// Notes that a peer subscribed to one of the network's topics.
    pub(super) fn on_subscribed(&mut self, peer: PeerId, now: Instant) {
        self.peers.subscribed(&peer);
        self.review_soon(now);
        self.announce_if_ready(peer);
    }

    fn announce_if_ready(&mut self, peer: PeerId) {
        if self.peers.takes_part_in_gossip(&peer) {
            self.book.note_gossip(&peer, true);
        }
        if self.peers.becomes_ready(&peer) {
            let reads_notes = self.peers.peer(&peer).is_some_and(|peer| peer.has_link_state);
            // After a time without peers, the whole network may lack this node's announcement.
            if !reads_notes || self.peers.iter().filter(|(_, peer)| peer.ready).count() == 1 {
                self.extras.handles.greetings.need_gossip();
            }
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

    /// Runs the maintenance of each second.
    pub(super) fn on_tick(&mut self, now: Instant) {
        self.actions.extend(self.penalties.expire(now).into_iter().map(Action::Unblock));
        if !self.extras.keeps_other_peers {
            self.actions.extend(self.peers.silent(now).into_iter().map(Action::Disconnect));
        }
        let ready = self.peers.ready_without_gossip(now);
        self.actions.extend(ready.into_iter().map(|peer| Action::Report(Event::PeerReady(peer))));
        self.repair_connections(now);
        self.book.recheck(now);
        self.share_bandwidth();
        self.review(now);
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
