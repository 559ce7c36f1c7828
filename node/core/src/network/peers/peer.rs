//! One connected peer, and the states that it passes through.

use super::link_state::{LinkState, Offer};
use super::links::{Links, PROBE_TIME};
use super::quota::Budgets;
use super::upstreams::HOPS_MAX;
use crate::bounds::SUBSCRIBE_TIMEOUT_MS;
use crate::network::PeerInfo;
use crate::network::address_book::{is_circuit, is_quic};
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use timecoin_protocol::wire::Topic;

/// The reason for which a peer is more than a stranger, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Validator,
    Reserved,
    Bootstrap,
    Stranger,
}

/// The outcome of identify (N-10).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Handshake {
    Pending,
    OtherNetwork,
    /// It is of this network, and lists no gossip.
    Requests,
    /// It will also subscribe to the topics, and tell its state (N-46).
    Gossip,
}

/// A peer's claim to its connection (N-19).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slot {
    /// It holds an inbound slot, or needs none.
    Held,
    /// It has no slot, and must leave unless it gets one by then.
    Temporary { until: Instant },
    /// This node is closing the connection.
    Closing,
}

/// The evidence that other nodes can dial a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::network) enum Proof {
    Missing,
    /// A dial-back has reached one of the addresses that it lists.
    DialledBack,
    /// This node has dialled the address of its connection.
    Dialled,
}

/// The reason for which a peer has gone, which decides when it is dialled again (N-18).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Departure {
    /// It had no slot for this node.
    Full,
    /// It ended this node's dial before identify.
    HungUp,
    /// This node has closed the connection.
    Dismissed,
    /// A working connection has ended.
    Lost,
    /// It is on another network, or too busy.
    Unusable,
}

/// A relay's failure to deliver.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    pub(super) noticed: Instant,
    /// Whether blocks were decided meanwhile, so that there were votes to relay.
    pub(super) has_withheld: bool,
}

#[derive(Debug)]
pub(in crate::network) struct Peer {
    /// Address of its first connection, or of its oldest open circuit.
    pub(in crate::network) address: Multiaddr,
    /// Its addresses from identify, as far as they are believed.
    pub(in crate::network) listed: Vec<Multiaddr>,
    /// Whether the peer opened the connection.
    pub(super) inbound: bool,
    pub(super) handshake: Handshake,
    pub(super) slot: Slot,
    pub(in crate::network) proof: Proof,
    /// Whether the rest of the node has been told that it can use the peer.
    pub(super) ready: bool,
    /// Whether others must not learn of it: it is reserved, or lists no address (N-41).
    pub(super) is_hidden: bool,
    /// Whether it is in the routing table.
    pub(super) is_routed: bool,
    /// Whether it has sent its own announcement.
    pub(in crate::network) has_greeted: bool,
    /// Whether this node waits for the announcements that the peer has stored.
    pub(in crate::network) owes_announcements: bool,
    /// Time of its next dial-back.
    pub(super) dial_back_at: Instant,
    pub(super) dial_backs: u32,
    /// The state that it has told last.
    pub(in crate::network) state: Option<LinkState>,
    /// The state that it was told last, and the time of that. `None` if that may not have arrived.
    pub(in crate::network) told: Option<(LinkState, Instant)>,
    /// Time of the last votes that it has delivered.
    pub(super) delivered_at: Instant,
    pub(super) silence: Option<Silence>,
    /// Its role, its penalty points and its [hops](Self::hops_at), as of the last review.
    pub(super) role: Role,
    pub(super) penalty: u32,
    pub(super) hops: Option<u8>,
    /// A number that breaks ties between peers.
    pub(super) tie_breaker: u64,
    pub(super) links: Links,
    /// Number of topics to which it has subscribed.
    pub(super) topics: usize,
    pub(super) agent: String,
    /// The last round-trip time.
    pub(in crate::network) ping: Option<Duration>,
    pub(super) connected: Instant,
    connected_at: u64,
    pub(in crate::network) budgets: Budgets,
}

/// Returns the address of a connection. The remote address of an incoming circuit is only the peer id.
fn address_of(endpoint: &ConnectedPoint) -> &Multiaddr {
    match endpoint {
        ConnectedPoint::Listener { local_addr, .. } if endpoint.is_relayed() => local_addr,
        _ => endpoint.get_remote_address(),
    }
}

impl Peer {
    /// Creates a peer with the address and direction of its first connection.
    pub(super) fn new(endpoint: &ConnectedPoint, role: Role, tie_breaker: u64, now: Instant) -> Self {
        let address = address_of(endpoint).clone();
        // Take our successful dial as proof that anyone can reach the peer, unless we dialled over QUIC from our
        // listening port. Such a dial may have succeeded by hole punching, which opens the peer's NAT only for us.
        let is_proof = matches!(endpoint, ConnectedPoint::Dialer { port_use, .. } if *port_use == PortUse::New || !is_quic(&address));
        Self {
            address,
            listed: Vec::new(),
            inbound: endpoint.is_listener(),
            handshake: Handshake::Pending,
            slot: Slot::Held,
            proof: if is_proof && !endpoint.is_relayed() { Proof::Dialled } else { Proof::Missing },
            ready: false,
            is_hidden: true,
            is_routed: false,
            has_greeted: false,
            owes_announcements: false,
            dial_back_at: now,
            dial_backs: 0,
            state: None,
            told: None,
            delivered_at: now,
            silence: None,
            role,
            penalty: 0,
            hops: None,
            tie_breaker,
            links: Links::default(),
            topics: 0,
            agent: String::new(),
            ping: None,
            connected: now,
            connected_at: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs()),
            budgets: Budgets::new(now),
        }
    }

    pub(super) fn add_link(&mut self, link: ConnectionId, endpoint: &ConnectedPoint, now: Instant) {
        self.links.add(link, endpoint.is_listener(), endpoint.is_relayed().then(|| address_of(endpoint).clone()), now);
    }

    /// Removes one of several connections. Returns whether the peer had replaced it (N-38).
    pub(super) fn remove_link(&mut self, link: ConnectionId) -> bool {
        let was_replaced = self.links.remove(link) && self.is_member();
        self.told = None;
        if self.is_relayed()
            && let Some(address) = self.links.oldest_circuit()
        {
            self.address = address.clone();
        }
        was_replaced
    }

    /// Returns whether the peer is connected through a circuit.
    pub(in crate::network) fn is_relayed(&self) -> bool {
        is_circuit(&self.address)
    }

    /// Returns whether the peer has been connected for less than `ms` milliseconds.
    pub(super) fn is_younger_than(&self, ms: u64, now: Instant) -> bool {
        now < self.connected + Duration::from_millis(ms)
    }

    /// Returns whether the peer has identified itself as a node of this network.
    pub(super) fn is_member(&self) -> bool {
        self.handshake >= Handshake::Requests
    }

    pub(in crate::network) fn takes_part_in_gossip(&self) -> bool {
        self.is_member() && self.topics >= Topic::ALL.len()
    }

    /// Returns whether the peer has just become usable. One that does not subscribe in time can still serve requests.
    pub(super) fn becomes_ready(&mut self, now: Instant) -> bool {
        let is_overdue = self.is_member() && !self.is_younger_than(SUBSCRIBE_TIMEOUT_MS, now);
        let is_usable = self.slot == Slot::Held && (self.takes_part_in_gossip() || is_overdue);
        is_usable && !std::mem::replace(&mut self.ready, true)
    }

    /// Returns whether the peer takes part in gossip, and both sides have a slot for each other.
    pub(super) fn is_lasting(&self) -> bool {
        let is_welcome = self.state.is_some_and(|state| !state.is_full);
        self.takes_part_in_gossip() && is_welcome && self.slot == Slot::Held
    }

    /// Returns whether anyone could be in this peer's place, since neither this node nor its operator has chosen it.
    pub(super) fn is_uninvited(&self) -> bool {
        self.inbound && self.role == Role::Stranger
    }

    /// Returns whether the peer sends neither votes nor answers to pings. Its connection stays for ten more seconds.
    pub(super) fn is_frozen(&self, now: Instant) -> bool {
        self.links.are_silent(now) && now >= self.delivered_at + PROBE_TIME
    }

    /// Returns the hops in which votes reach the peer, or `None` if it would not deliver them to this node. That takes
    /// its own word, and nothing that shows otherwise. A validator is no exception, since it may be cut off too.
    pub(super) fn hops_at(&self, now: Instant) -> Option<u8> {
        let has_withheld = self.silence.is_some_and(|silence| silence.has_withheld);
        if !self.is_lasting() || self.is_frozen(now) || has_withheld {
            return None;
        }
        let claimed = self.state.filter(|state| state.offer != Offer::Nothing)?.hops?;
        (claimed < HOPS_MAX).then_some(claimed.max(u8::from(self.role != Role::Validator)))
    }

    /// Returns whether the peer is a path to the validators (N-18).
    pub(super) fn is_path(&self) -> bool {
        self.hops.is_some() && !self.is_uninvited()
    }

    /// Returns the reason for which the last connection with the peer has ended.
    pub(super) fn departure(&self) -> Departure {
        if self.state.is_some_and(|state| state.is_full) {
            Departure::Full
        } else if !self.inbound && self.handshake == Handshake::Pending {
            Departure::HungUp
        } else if self.slot == Slot::Closing {
            Departure::Dismissed
        } else if self.ready {
            Departure::Lost
        } else {
            Departure::Unusable
        }
    }

    pub(super) fn info(&self, id: &PeerId) -> PeerInfo {
        PeerInfo {
            peer_id: id.to_base58(),
            address: self.address.to_string(),
            inbound: self.inbound,
            agent: self.agent.clone(),
            ping_us: self.ping.map(|time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX)),
            connected_at: self.connected_at,
            penalty: self.penalty,
        }
    }
}

#[cfg(test)]
mod tests;
