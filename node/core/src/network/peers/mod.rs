//! Peer management: connections, dials, relays, penalties and bans. It has no I/O, and returns [`Action`]s.
//!
//! Thousands of nodes cannot all connect to the validators, and most of them are behind NAT and can take no peers. So, as
//! in Bitcoin, a node dials few peers and accepts many, and each public node adds far more slots than it takes.
//!
//! ```text
//! validators        V ═══ V ═══ V        all connected with each other
//!                  ╱ ╲   ╱ ╲   ╱ ╲
//! public nodes    P   P P   P P   P      8 outbound peers, 256 inbound slots
//!                ╱│╲   ╳    ╳    ╱│╲
//! behind NAT    n n n n n  n n  n n n    8 outbound peers, of which 2 are upstreams
//! ```
//!
//! Events only update the table of peers. A *review* then compares that with what the node wants, within 50 ms:
//!
//! | Module | Decides |
//! |---|---|
//! | `peer` | whether a peer would deliver votes, and in how many hops |
//! | `slots` | which inbound peers stay |
//! | `routing` | which peers are named to newcomers |
//! | `upstreams`, `subscribers` | from whom votes and gossip come, and to whom they go |
//! | `outbound`, `dials` | whom to dial, when to search, and which connection is surplus |
//! | `link_state` | what each peer must know for its own decisions |
//!
//! # Invariants
//!
//! - No inbound peer displaces an outbound, configured or validator peer, or one of the older half of the slots.
//! - Validators and reserved peers need no slot.
//! - Every dial of a peer that has refused this node waits for the same backoff.
//!
//! The tests in `tests/` run thousands of managers against each other.

mod action;
pub(super) mod dial_errors;
mod dials;
mod events;
mod gate;
mod link_state;
mod links;
mod operator;
mod outbound;
mod peer;
mod penalties;
mod position;
mod profiles;
mod publishing;
mod quota;
mod routing;
mod rules;
mod slots;
mod subscribers;
#[cfg(test)]
mod tests;
mod upstreams;

pub(super) use action::Action;
pub(super) use gate::Gate;
pub(super) use link_state::LinkState;
pub(super) use operator::Order;
pub(crate) use operator::{PeerControl, PeerError};
pub(super) use peer::Proof;
pub(crate) use position::{Position, Reception, Sources};
pub(crate) use profiles::PeerProfiles;
pub(super) use quota::is_download;
pub(crate) use rules::Listing;
pub(crate) use rules::PeerRules;
pub(crate) use slots::full_text;

use super::Counters;
use super::address_book::{AddressBook, LocalAddresses, Target};
use super::config::NetworkConfig;
use super::names::network_name;
use crate::bounds::{CONNECTIONS_PER_PEER_MAX, IDENTIFY_TIMEOUT_MS, PEERS_WANTED};
use arc_swap::ArcSwap;
use libp2p::PeerId;
use libp2p::swarm::ConnectionId;
use outbound::Seeking;
use peer::{Handshake, Peer, Role};
use penalties::Penalties;
use rand::SeedableRng;
use rand::rngs::StdRng;
use slots::{InboundSlots, VISIT};
use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::{Duration, Instant};
use subscribers::Subscribers;
use timecoin_protocol::engine::Offence;
use upstreams::{Situation, Upstreams};

/// Minimum interval between reviews. Each visits all peers, any of which can cause one.
const REVIEW_INTERVAL: Duration = Duration::from_millis(50);
/// Time after which a node that has sent no subscriptions is dialled anew, in milliseconds (N-38).
const MUTE_TIMEOUT_MS: u64 = 5_000;
/// Time beyond two block intervals after which a silent relay is replaced, in milliseconds.
const RELAY_SILENCE_MS: u64 = 10_000;

type Peers = HashMap<PeerId, Peer>;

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
    pub(super) subscribers: Subscribers,
    upstreams: Upstreams,
    /// The last review at which a connected validator was frozen or full, if that is recent.
    doubted_at: Option<Instant>,
    slots: InboundSlots,
    seeking: Seeking,
    /// Number of dial-backs in progress.
    dial_backs: usize,
    reviewed_at: Instant,
    /// Time of the next review, if an event calls for one before the next tick.
    review_at: Option<Instant>,
    /// The secret behind [`Self::tie_breaker`].
    salt: u64,
    rng: StdRng,
    own: PeerId,
    /// The protocol version that peers must report in identify (N-10).
    version: String,
    penalties: Penalties,
    /// Dials in progress, each with its start.
    dials: HashMap<ConnectionId, (Target, Instant)>,
    /// Whether this node takes part in the network.
    is_active: bool,
    /// The settings, and the state that readers share.
    config: NetworkConfig,
    counters: Counters,
}

impl PeerManager {
    /// Creates an inactive manager with no connections.
    pub(super) fn new(config: &NetworkConfig, counters: Counters, now: Instant) -> Self {
        let own = config.keypair.public().to_peer_id();
        let mut book = AddressBook::new(&config.bootstrap, own, now);
        book.own = LocalAddresses::new(&config.external, &config.bootstrap);
        if config.is_reserved_only {
            book.own.hide_behind(config.reserved.clone());
        }
        Self {
            peers: Peers::default(),
            book,
            validators: Arc::clone(&config.validators),
            actions: VecDeque::new(),
            subscribers: Subscribers::default(),
            upstreams: Upstreams::default(),
            doubted_at: None,
            slots: InboundSlots::new(config.peers_max),
            seeking: Seeking::NEW,
            dial_backs: 0,
            reviewed_at: now,
            review_at: None,
            salt: rand::random(),
            rng: StdRng::seed_from_u64(rand::random()),
            own,
            version: network_name(&config.genesis_hash),
            penalties: Penalties::new(config.ban),
            dials: HashMap::new(),
            is_active: false,
            config: config.clone(),
            counters,
        }
    }

    /// Returns the time at which to call [`Self::on_timer`].
    pub(super) fn deadline(&self) -> Option<Instant> {
        let dial_at = if self.is_active { self.book.next() } else { None };
        [dial_at, self.review_at, self.upstreams.deadline()].into_iter().flatten().min()
    }

    /// Makes the dials and the review that are due.
    pub(super) fn on_timer(&mut self, now: Instant) {
        self.make_dials(now);
        if self.review_at.into_iter().chain(self.upstreams.deadline()).any(|at| at <= now) {
            self.review(now);
        }
    }

    pub(super) fn review_soon(&mut self, now: Instant) {
        self.review_at.get_or_insert(now.max(self.reviewed_at + REVIEW_INTERVAL));
    }

    fn review(&mut self, now: Instant) {
        let mut peers = std::mem::take(&mut self.peers);
        for (id, peer) in &mut peers {
            peer.role = self.role_of(id);
            peer.penalty = self.penalties.of(id, now);
        }
        self.actions.extend(self.slots.share(&mut peers, &self.subscribers, now).into_iter().map(Action::Disconnect));
        peers.values_mut().for_each(|peer| peer.hops = peer.hops_at(now));
        if self.config.discovery {
            self.actions.extend(routing::renew(&mut peers, &mut self.dial_backs, now));
        }
        self.peers = peers;
        self.report_ready(now);
        self.choose_upstreams(now);
        if self.is_active {
            self.seek_paths(now);
        }
        self.tell_peers(now);
        self.publish_position(now);
        self.reviewed_at = now;
        self.review_at = None;
    }

    fn choose_upstreams(&mut self, now: Instant) {
        // A validator that is unresponsive, or has no slot for us, sends us no votes, and its connection will soon
        // close. Note the time, so that `needs_relays` asks other peers to relay its votes. Keep the note for a few
        // seconds after the connection has closed, until the periodic check for disconnected validators takes over.
        let is_doubtful = |peer: &Peer| peer.is_frozen(now) || peer.state.is_some_and(|state| state.is_full);
        self.doubted_at.take_if(|at| now >= *at + VISIT);
        if self.peers.values().any(|peer| peer.role == Role::Validator && is_doubtful(peer)) {
            self.doubted_at = Some(now);
        }
        let sources = self.config.handles.reception.sources();
        let own = Situation {
            is_validating: self.is_validating(),
            is_root: self.is_root(),
            needs_relays: self.needs_relays(),
            sources: sources.as_ref().map_or(&[], |sources| &sources.relays),
            subscribers: &self.subscribers,
            nearest_path: self.peers.values().filter(|peer| peer.is_path()).filter_map(|peer| peer.hops).min(),
            height: self.config.handles.reception.height(),
            // Allow a relay two block intervals of silence, plus a margin. There may be no votes between blocks, and
            // the first block of an epoch may come one interval late (B-5).
            silence_timeout: Duration::from_millis(RELAY_SILENCE_MS) + 2 * self.config.block_interval,
            now,
        };
        let before: Vec<PeerId> = self.upstreams.peers().collect();
        self.upstreams.choose(&mut self.peers, &own);
        let Self { upstreams, actions, .. } = self;
        actions.extend(before.iter().filter(|id| !upstreams.contains(id)).map(|id| Action::Subscribe(*id, false)));
        actions.extend(upstreams.peers().filter(|id| !before.contains(id)).map(|id| Action::Subscribe(id, true)));
    }

    /// Returns a number that breaks ties between peers. It differs between nodes, and no peer can choose a good one.
    fn tie_breaker(&self, peer: &PeerId) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.salt, peer).hash(&mut hasher);
        hasher.finish()
    }

    /// Returns whether a peer may be in this node's mesh: neither of the two has told the other that it has left (N-36).
    pub(super) fn shares_mesh(&self, peer: &PeerId) -> bool {
        let Some(peer) = self.peers.get(peer) else { return true };
        !peer.state.into_iter().chain(peer.told.map(|(told, _)| told)).any(|state| state.is_off_mesh)
    }

    /// Returns whether gossip that this node publishes, or has accepted `from` a peer, goes to a peer outside the mesh.
    /// It flows down to the subscribers, and up to the upstreams unless it has come from above.
    pub(super) fn passes_gossip(&self, to: &PeerId, from: Option<&PeerId>) -> bool {
        let is_from_above =
            || from.is_some_and(|from| self.upstreams.contains(from) && !self.subscribers.is_served(from));
        self.subscribers.is_served(to) || (self.upstreams.contains(to) && !is_from_above())
    }

    /// Returns whether this node has no vote, and the validators are too many to be connected with all.
    fn is_distant(&self) -> bool {
        self.validators.load().len() > PEERS_WANTED && !self.is_validating()
    }

    pub(super) fn needs_relays(&self) -> bool {
        self.config.relay_needs.is_needed() || self.is_distant() || self.doubted_at.is_some()
    }

    /// Returns whether this node hears validators with a third of the weight directly. Only the driver knows the weights.
    fn is_root(&self) -> bool {
        let has_all = || !self.needs_relays() && self.peers.values().any(|peer| peer.role == Role::Validator);
        let sources = self.config.handles.reception.sources();
        sources.map_or_else(|| self.is_validating() || has_all(), |sources| sources.has_weak_quorum)
    }

    fn role_of(&self, peer: &PeerId) -> Role {
        match peer {
            _ if self.is_validator(peer) => Role::Validator,
            _ if self.is_reserved(peer) => Role::Reserved,
            _ if self.book.is_bootstrap(peer) => Role::Bootstrap,
            _ => Role::Stranger,
        }
    }

    /// Returns whether a peer is known to be a validator.
    pub(super) fn is_validator(&self, peer: &PeerId) -> bool {
        self.validators.load().contains(peer)
    }

    /// Returns whether this node is a validator's.
    pub(super) fn is_validating(&self) -> bool {
        self.is_validator(&self.own)
    }

    /// Returns whether the operator has reserved a slot for a peer (N-41).
    pub(super) fn is_reserved(&self, peer: &PeerId) -> bool {
        self.config.reserved.contains(peer)
    }

    /// Returns whether a new connection, direct or through a relay, is wanted (N-39, N-41).
    pub(super) fn admits(&self, peer: &PeerId, is_relayed: bool) -> bool {
        if is_relayed {
            self.is_validator(peer) && self.peers.get(peer).is_none_or(Peer::is_relayed)
        } else {
            !self.book.own.is_hidden() || self.is_reserved(peer)
        }
    }

    /// Returns whether networking is enabled, and a peer is within its limit of connections (N-19).
    pub(super) fn has_room_for(&self, peer: &PeerId) -> bool {
        self.is_active && self.peers.get(peer).is_none_or(|peer| peer.links.count() < CONNECTIONS_PER_PEER_MAX)
    }

    /// Returns whether a peer is this node or is banned.
    pub(super) fn is_refused(&self, peer: &PeerId) -> bool {
        *peer == self.own || self.penalties.is_banned(peer)
    }

    /// Enables or disables networking. Disabling it disconnects all peers.
    pub(super) fn set_active(&mut self, is_active: bool, now: Instant) {
        if std::mem::replace(&mut self.is_active, is_active) == is_active {
            return;
        }
        if is_active {
            self.book.awake(now);
        } else {
            self.actions.extend(self.peers.keys().copied().map(Action::Disconnect));
        }
    }

    /// Runs the maintenance of each second.
    pub(super) fn on_tick(&mut self, now: Instant) {
        self.actions.extend(self.penalties.expire(now).into_iter().map(Action::Unblock));
        self.check_connections(now);
        self.book.recheck(now);
        self.subscribers.share(&self.peers);
        self.review(now);
    }

    /// Leaves one working connection with each peer (N-10, N-38), and notes in the address book which peers work.
    fn check_connections(&mut self, now: Instant) {
        for (&id, peer) in &self.peers {
            if peer.takes_part_in_gossip() {
                self.book.note_gossip(&id, true);
                self.actions.extend(peer.links.excess(self.own < id, now).map(|links| Action::Close(id, links)));
            } else if peer.handshake == Handshake::Gossip && !peer.is_younger_than(MUTE_TIMEOUT_MS, now) {
                tracing::debug!(peer = %id, "reconnecting to a peer that sends no subscriptions");
                if !peer.inbound {
                    self.book.note_gossip(&id, false);
                }
                self.actions.push_back(Action::Disconnect(id));
            } else if !peer.is_member()
                && !peer.is_younger_than(IDENTIFY_TIMEOUT_MS, now)
                && !self.config.keeps_other_peers
            {
                self.actions.push_back(Action::Disconnect(id));
            }
            if peer.is_path() && peer.is_routed && peer.role != Role::Validator {
                self.book.note_working(&id, now);
            }
        }
    }

    /// Disconnects a peer, and forgets it unless it is a bootstrap peer.
    pub(super) fn drop_peer(&mut self, peer: PeerId) {
        self.book.forget(&peer);
        self.actions.push_back(Action::Disconnect(peer));
    }

    /// Disconnects the peer with the most unread responses, to make room for others (N-16).
    pub(super) fn disconnect_slowest_reader(&mut self) {
        let strangers = self.peers.iter().filter(|(_, peer)| peer.role == Role::Stranger);
        if let Some((1.., peer)) = strangers.map(|(id, peer)| (peer.budgets.loads.unread.amount(), *id)).max() {
            tracing::debug!(%peer, "disconnecting a peer that does not read its responses");
            self.actions.push_back(Action::Disconnect(peer));
        }
    }

    /// Counts an offence (N-17).
    pub(super) fn penalize(&mut self, peer: PeerId, offence: Offence, now: Instant) {
        if offence == Offence::InvalidTransaction && self.config.peer_rules.excuses(&peer, now) {
            // The peer may follow newer consensus rules, under which the transaction is valid (N-25).
            return;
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
