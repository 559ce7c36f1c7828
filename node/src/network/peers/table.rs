//! The table of connected peers.

use super::link_state::LinkState;
use super::links::{Excess, Links};
use super::quota::{Quotas, is_download};
use super::relays::Silence;
use crate::bounds::{
    AGENT_CHARS_MAX, IDENTIFY_TIMEOUT_MS, STRANGER_ANSWERS_BYTES_MAX, SUBSCRIBE_TIMEOUT_MS,
    TRANSACTIONS_PEER_BYTES_MAX, TRANSACTIONS_ROOM_BYTES_MIN, VALIDATOR_ANSWERS_BYTES_MAX, VOTES_PEER_BYTES_MAX,
    VOTES_ROOM_BYTES_MIN,
};
use crate::network::address_book::{is_circuit, is_quic};
use crate::network::{Load, PeerInfo, Permit, RequestKind};
use libp2p::core::ConnectedPoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use timecoin_protocol::wire::Topic;

/// Size of a peer's unread blocks and snapshot pieces from which its next request for them waits, in bytes. Three
/// full blocks must overlap to fill a long line, since each stream starts slowly.
const DOWNLOAD_UNREAD_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Time after which a node that has sent no subscriptions is dialled anew, in milliseconds (N-38).
const MUTE_TIMEOUT_MS: u64 = 5_000;
/// Age below which a connection that falls silent casts doubt on its transport, in milliseconds (N-18).
const EARLY_STALL_MS: u64 = 60_000;

/// One connected peer.
#[derive(Debug)]
pub(in crate::network) struct Peer {
    /// Address of its first connection, or of its oldest open circuit.
    pub(in crate::network) address: Multiaddr,
    /// Whether the peer opened the connection.
    pub(in crate::network) inbound: bool,
    /// Whether a dial has shown that others can reach the peer at `address`.
    pub(in crate::network) is_reachable: bool,
    /// Whether it can be used: identified as a node of this network, and taking part in gossip.
    pub(in crate::network) ready: bool,
    /// End of its visit, if it has no place here (N-19).
    pub(super) visit_ends: Option<Instant>,
    /// Whether this node is closing the connection to free a place.
    pub(super) is_leaving: bool,
    /// Whether a dial or a dial-back has reached it.
    pub(super) is_dialable: bool,
    /// Time of its next dial-back.
    pub(super) dial_back_at: Instant,
    pub(super) dial_backs: u32,
    /// Whether it is in the routing table.
    pub(super) is_routed: bool,
    /// Whether it lists any address in identify.
    pub(super) lists_addresses: bool,
    /// Whether it lists the name of N-46 in identify.
    pub(super) has_link_state: bool,
    /// The state that it has told last.
    pub(in crate::network) state: Option<LinkState>,
    /// The state that it was told last, and the time of that.
    pub(super) told: Option<(LinkState, Instant)>,
    /// Whether it has sent its own announcement.
    pub(super) has_greeted: bool,
    /// Whether this node waits for the announcements that the peer has stored.
    pub(super) owes_announcements: bool,
    /// Its last failure as a relay of this node.
    pub(super) silence: Option<Silence>,
    /// Its addresses from identify, as far as they are believed.
    pub(in crate::network) listed: Vec<Multiaddr>,
    /// Whether it has identified itself as a node of another network.
    pub(super) is_foreign: bool,
    pub(super) identified: bool,
    /// Whether it lists the gossipsub of votes in identify, and so will subscribe.
    has_gossip: bool,
    pub(super) links: Links,
    /// Its open circuits, oldest first.
    circuits: Vec<(ConnectionId, Multiaddr)>,
    subscriptions: usize,
    agent: String,
    /// The last round-trip time.
    pub(in crate::network) ping: Option<Duration>,
    pub(super) connected: Instant,
    connected_at: u64,
    quotas: Quotas,
    /// Bytes of its votes awaiting verification.
    votes: Load,
    /// Bytes of its transactions awaiting a verdict.
    transactions: Load,
    /// Bytes of answers that it has not read yet.
    unread: Load,
    /// Bytes of unread responses to the kinds of request that may run concurrently.
    answers: Load,
    /// Bytes of unread blocks and snapshot pieces.
    downloads: Load,
    /// Certificate requests with unread responses. Not counted for validators.
    certificates: Load,
}

/// The connected peers.
#[derive(Debug, Default)]
pub(in crate::network) struct Peers(HashMap<PeerId, Peer>);

impl Peers {
    pub(in crate::network) fn ids(&self) -> impl Iterator<Item = PeerId> {
        self.0.keys().copied()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.0.iter()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = (&PeerId, &mut Peer)> {
        self.0.iter_mut()
    }

    /// Returns the number of peers that are identified as nodes of this network.
    pub(in crate::network) fn members(&self) -> usize {
        self.0.values().filter(|peer| peer.identified).count()
    }

    /// Returns whether a peer is connected.
    pub(in crate::network) fn contains(&self, peer: &PeerId) -> bool {
        self.0.contains_key(peer)
    }

    /// Returns a connected peer.
    pub(in crate::network) fn peer(&self, peer: &PeerId) -> Option<&Peer> {
        self.0.get(peer)
    }

    pub(super) fn peer_mut(&mut self, peer: &PeerId) -> Option<&mut Peer> {
        self.0.get_mut(peer)
    }

    /// Notes a connection; the first one of a peer gives it its address and direction.
    pub(in crate::network) fn connected(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        endpoint: &ConnectedPoint,
        now: Instant,
    ) {
        let address = match endpoint {
            // The remote address of an incoming circuit is only the peer id.
            ConnectedPoint::Listener { local_addr, .. } if endpoint.is_relayed() => local_addr,
            _ => endpoint.get_remote_address(),
        };
        // QUIC dials from the listening port can cross, and so open the routers of both sides.
        let is_reachable = matches!(endpoint, ConnectedPoint::Dialer { port_use, .. } if *port_use == PortUse::New || !is_quic(address));
        let peer = self.0.entry(peer).or_insert_with(|| Peer {
            is_reachable,
            address: address.clone(),
            inbound: endpoint.is_listener(),
            ready: false,
            visit_ends: None,
            is_leaving: false,
            is_dialable: is_reachable && !endpoint.is_relayed(),
            dial_back_at: now,
            dial_backs: 0,
            is_routed: false,
            lists_addresses: false,
            has_link_state: false,
            state: None,
            told: None,
            has_greeted: false,
            owes_announcements: false,
            silence: None,
            listed: Vec::new(),
            is_foreign: false,
            identified: false,
            has_gossip: false,
            links: Links::default(),
            circuits: Vec::new(),
            subscriptions: 0,
            agent: String::new(),
            ping: None,
            connected: now,
            connected_at: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |elapsed| elapsed.as_secs()),
            quotas: Quotas::new(now),
            votes: Load::default(),
            transactions: Load::default(),
            unread: Load::default(),
            answers: Load::default(),
            downloads: Load::default(),
            certificates: Load::default(),
        });
        peer.links.add(id, endpoint.is_listener(), now);
        peer.circuits.extend(endpoint.is_relayed().then(|| (id, address.clone())));
    }

    /// Removes one of a peer's connections. Returns whether the peer had replaced it (N-38).
    pub(in crate::network) fn closed(&mut self, peer: &PeerId, id: ConnectionId) -> bool {
        let Some(peer) = self.0.get_mut(peer) else { return false };
        peer.circuits.retain(|(other, _)| *other != id);
        if let Some((_, address)) = peer.circuits.first().filter(|_| peer.is_relayed()) {
            peer.address = address.clone();
        }
        peer.links.remove(id) && peer.identified
    }

    /// Returns the nodes of this network with too many connections, each with the remedy (N-38).
    pub(super) fn excess_links(&self, own: &PeerId, now: Instant) -> Vec<(PeerId, Excess)> {
        let members = self.0.iter().filter(|(_, peer)| peer.takes_part_in_gossip());
        members.filter_map(|(id, peer)| Some((*id, peer.links.excess(own < id, now)?))).collect()
    }

    /// Returns the peers whose subscriptions are overdue, and whether this node dialled them (N-38).
    pub(in crate::network) fn mute(&self, now: Instant) -> Vec<(PeerId, bool)> {
        let is_overdue =
            |peer: &Peer| now.saturating_duration_since(peer.connected) > Duration::from_millis(MUTE_TIMEOUT_MS);
        let mute =
            self.0.iter().filter(|(_, peer)| peer.has_gossip && !peer.takes_part_in_gossip() && is_overdue(peer));
        mute.map(|(id, peer)| (*id, !peer.inbound)).collect()
    }

    /// Removes a disconnected peer and returns its entry.
    pub(in crate::network) fn gone(&mut self, peer: &PeerId) -> Option<Peer> {
        self.0.remove(peer)
    }

    /// Marks a peer as identified (N-10).
    pub(in crate::network) fn identified(&mut self, peer: &PeerId, agent: &str, has_gossip: bool) {
        let Some(peer) = self.0.get_mut(peer) else { return };
        // Strip control characters, since the user agent is displayed.
        peer.agent = agent.chars().filter(|char| !char.is_control()).take(AGENT_CHARS_MAX).collect();
        peer.identified = true;
        peer.has_gossip = has_gossip;
    }

    /// Notes that a peer subscribed to one more topic.
    pub(in crate::network) fn subscribed(&mut self, peer: &PeerId) {
        if let Some(peer) = self.0.get_mut(peer) {
            peer.subscriptions = peer.subscriptions.saturating_add(1);
        }
    }

    /// Returns whether a peer has just become ready: identified and subscribed to all topics.
    pub(in crate::network) fn becomes_ready(&mut self, peer: &PeerId) -> bool {
        let Some(peer) = self.0.get_mut(peer) else { return false };
        let usable = peer.takes_part_in_gossip() && !peer.is_visitor();
        usable && !std::mem::replace(&mut peer.ready, true)
    }

    /// Marks peers that did not subscribe in time as ready for requests, and returns them.
    pub(in crate::network) fn ready_without_gossip(&mut self, now: Instant) -> Vec<PeerId> {
        let limit = Duration::from_millis(SUBSCRIBE_TIMEOUT_MS);
        let waits =
            |peer: &Peer| peer.identified && !peer.ready && now.saturating_duration_since(peer.connected) > limit;
        let waiting = self.0.iter_mut().filter(|(_, peer)| waits(peer) && !peer.is_visitor());
        waiting
            .map(|(id, peer)| {
                peer.ready = true;
                *id
            })
            .collect()
    }

    /// Notes a round-trip time.
    pub(in crate::network) fn pinged(&mut self, peer: &PeerId, id: ConnectionId, time: Duration, now: Instant) {
        if let Some(peer) = self.0.get_mut(peer) {
            peer.links.answered(id, now);
            peer.ping = Some(time);
        }
    }

    /// Reserves queue space for a peer's votes, unless it has too many awaiting
    /// verification (N-13).
    pub(in crate::network) fn permit_for_votes(&self, peer: &PeerId, bytes: usize) -> Option<Permit> {
        self.0.get(peer)?.votes.try_acquire(bytes.max(VOTES_ROOM_BYTES_MIN), VOTES_PEER_BYTES_MAX)
    }

    /// Reserves queue space for a peer's transactions, unless it has too many awaiting a
    /// verdict (N-13).
    pub(in crate::network) fn permit_for_transactions(&self, peer: &PeerId, bytes: usize) -> Option<Permit> {
        self.0.get(peer)?.transactions.try_acquire(bytes.max(TRANSACTIONS_ROOM_BYTES_MIN), TRANSACTIONS_PEER_BYTES_MAX)
    }

    /// Returns whether a peer is connected, identified, and takes part in gossip.
    pub(in crate::network) fn takes_part_in_gossip(&self, peer: &PeerId) -> bool {
        self.0.get(peer).is_some_and(Peer::takes_part_in_gossip)
    }

    /// Returns the peers that are identified and take part in gossip.
    pub(in crate::network) fn gossiping(&self) -> impl Iterator<Item = PeerId> {
        self.0.iter().filter(|(_, peer)| peer.takes_part_in_gossip()).map(|(id, _)| *id)
    }

    /// Returns whether a request of this size is within the peer's quota (N-16).
    pub(in crate::network) fn allow_request(
        &mut self,
        peer: &PeerId,
        kind: RequestKind,
        bytes: usize,
        is_validator: bool,
        now: Instant,
    ) -> bool {
        self.0.get_mut(peer).is_some_and(|peer| peer.quotas.allow(kind, bytes, is_validator, now))
    }

    /// Admits a request for certificates, unless the answer to the peer's last one is unread (N-16).
    pub(in crate::network) fn permit_for_certificates(&self, peer: &PeerId) -> Option<Permit> {
        self.0.get(peer)?.certificates.try_acquire(1, 1)
    }

    /// Admits a request for blocks or a snapshot, unless too much of them is unread (N-16). Until the size of its
    /// answer is known, it takes all the room.
    pub(in crate::network) fn permit_for_download(&self, peer: &PeerId) -> Option<Permit> {
        let unread = Some(&self.0.get(peer)?.downloads).filter(|unread| unread.amount() < DOWNLOAD_UNREAD_BYTES_MAX)?;
        unread.try_acquire(DOWNLOAD_UNREAD_BYTES_MAX, usize::MAX)
    }

    /// Reserves space for a response, unless the peer has too many unread bytes (N-16). The
    /// response takes over its request's reservation and is charged to the peer's quota.
    pub(in crate::network) fn permits_for_answer(
        &mut self,
        peer: &PeerId,
        kind: RequestKind,
        bytes: usize,
        only: Option<Permit>,
        is_validator: bool,
    ) -> Option<Vec<Permit>> {
        let peer = self.0.get_mut(peer)?;
        let max = if is_validator { VALIDATOR_ANSWERS_BYTES_MAX } else { STRANGER_ANSWERS_BYTES_MAX };
        let own = match only {
            Some(_) if is_download(kind) => peer.downloads.try_acquire(bytes, usize::MAX)?,
            Some(only) => only,
            None => peer.answers.try_acquire(bytes, max)?,
        };
        peer.quotas.charge(kind, bytes);
        Some(vec![own, peer.unread.try_acquire(bytes, usize::MAX)?])
    }

    /// Returns the peer with the most unread response bytes, excluding `kept` peers.
    pub(in crate::network) fn greediest(&self, kept: impl Fn(&PeerId) -> bool) -> Option<PeerId> {
        let others = self.0.iter().filter(|(id, peer)| !kept(id) && peer.unread.amount() > 0);
        others.max_by_key(|(_, peer)| peer.unread.amount()).map(|(id, _)| *id)
    }

    /// Returns the peers that have not identified themselves in time.
    pub(in crate::network) fn silent(&self, now: Instant) -> Vec<PeerId> {
        let limit = Duration::from_millis(IDENTIFY_TIMEOUT_MS);
        let silent = |peer: &Peer| !peer.identified && now.saturating_duration_since(peer.connected) > limit;
        self.0.iter().filter(|(_, peer)| silent(peer)).map(|(id, _)| *id).collect()
    }

    /// Returns all peers, or `only_members` of this network, for RPC.
    pub(in crate::network) fn snapshot(&self, only_members: bool, penalty: impl Fn(&PeerId) -> u32) -> Vec<PeerInfo> {
        let shown = self.0.iter().filter(|(_, peer)| peer.identified || !only_members);
        let mut infos: Vec<_> = shown.map(|(id, peer)| peer.info(id, penalty(id))).collect();
        infos.sort_by(|one, two| one.peer_id.cmp(&two.peer_id));
        infos
    }
}

impl Peer {
    /// Returns whether the peer is connected through a relay.
    pub(in crate::network) fn is_relayed(&self) -> bool {
        is_circuit(&self.address)
    }

    /// Returns whether the peer has been connected for less than `ms` milliseconds.
    pub(super) fn is_younger_than(&self, ms: u64, now: Instant) -> bool {
        now.saturating_duration_since(self.connected) < Duration::from_millis(ms)
    }

    /// Returns whether a direct connection has fallen silent soon after it was made (N-18).
    pub(super) fn has_stalled_early(&self, now: Instant) -> bool {
        self.is_younger_than(EARLY_STALL_MS, now) && !self.is_relayed() && self.links.are_silent(now)
    }

    pub(super) const fn is_visitor(&self) -> bool {
        self.visit_ends.is_some()
    }

    /// Returns whether the peer takes part in gossip, and both sides have a place for each other.
    pub(super) fn is_lasting(&self) -> bool {
        let has_place = self.state.map_or(!self.has_link_state, |state| !state.is_full);
        self.takes_part_in_gossip() && has_place && !self.is_visitor() && !self.is_leaving
    }

    pub(super) const fn takes_part_in_gossip(&self) -> bool {
        self.identified && self.subscriptions >= Topic::ALL.len()
    }

    fn info(&self, id: &PeerId, penalty: u32) -> PeerInfo {
        PeerInfo {
            peer_id: id.to_base58(),
            address: self.address.to_string(),
            inbound: self.inbound,
            agent: self.agent.clone(),
            ping_us: self.ping.map(|time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX)),
            connected_at: self.connected_at,
            penalty,
        }
    }
}

#[cfg(test)]
mod tests;
