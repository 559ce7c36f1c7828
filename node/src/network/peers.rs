//! The table of connected peers.

use super::addresses::subnet;
use super::quota::Quotas;
use super::requests::{Answer, Asked};
use super::room::{Load, Room};
use super::{PeerInfo, RequestKind};
use crate::bounds::{
    AGENT_CHARS_MAX, IDENTIFY_TIMEOUT_MS, STRANGER_ANSWERS_BYTES_MAX, SUBSCRIBE_TIMEOUT_MS,
    TRANSACTIONS_PEER_BYTES_MAX, TRANSACTIONS_ROOM_BYTES_MIN, VALIDATOR_ANSWERS_BYTES_MAX, VOTES_PEER_BYTES_MAX,
    VOTES_ROOM_BYTES_MIN,
};
use libp2p::core::ConnectedPoint;
use libp2p::request_response::ResponseChannel;
use libp2p::{Multiaddr, PeerId};
use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use timecoin_protocol::wire::Topic;

/// One connected peer.
#[derive(Debug)]
pub(super) struct Peer {
    /// Address of its first connection.
    pub(super) address: Multiaddr,
    /// Whether the peer opened the connection.
    pub(super) inbound: bool,
    /// Whether it can be used: identified as a node of this network, and taking part in gossip.
    pub(super) ready: bool,
    identified: bool,
    subscriptions: usize,
    agent: String,
    ping: Option<Duration>,
    connected: Instant,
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
    /// Block and snapshot requests with unread responses.
    blocks: Load,
    /// Certificate requests with unread responses. Not counted for validators.
    certificates: Load,
}

/// The connected peers.
#[derive(Debug, Default)]
pub(super) struct Peers(HashMap<PeerId, Peer>);

impl Peers {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns the number of peers for which `of` holds.
    pub(super) fn count(&self, of: impl Fn(&PeerId) -> bool) -> usize {
        self.0.keys().filter(|peer| of(peer)).count()
    }

    /// Returns whether a peer is connected.
    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.0.contains_key(peer)
    }

    /// Returns a connected peer.
    pub(super) fn peer(&self, peer: &PeerId) -> Option<&Peer> {
        self.0.get(peer)
    }

    /// Notes a connection; only the first one of a peer counts.
    pub(super) fn connected(&mut self, peer: PeerId, endpoint: &ConnectedPoint, now: Instant) {
        self.0.entry(peer).or_insert_with(|| Peer {
            address: endpoint.get_remote_address().clone(),
            inbound: endpoint.is_listener(),
            ready: false,
            identified: false,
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
            blocks: Load::default(),
            certificates: Load::default(),
        });
    }

    /// Removes a disconnected peer and returns its entry.
    pub(super) fn gone(&mut self, peer: &PeerId) -> Option<Peer> {
        self.0.remove(peer)
    }

    /// Marks a peer as identified (N-10).
    pub(super) fn identified(&mut self, peer: &PeerId, agent: &str) {
        let Some(peer) = self.0.get_mut(peer) else { return };
        // Strip control characters, since the user agent is displayed.
        peer.agent = agent.chars().filter(|char| !char.is_control()).take(AGENT_CHARS_MAX).collect();
        peer.identified = true;
    }

    /// Notes that a peer subscribed to one more topic.
    pub(super) fn subscribed(&mut self, peer: &PeerId) {
        if let Some(peer) = self.0.get_mut(peer) {
            peer.subscriptions = peer.subscriptions.saturating_add(1);
        }
    }

    /// Returns whether a peer has just become ready: identified and subscribed to all topics.
    pub(super) fn becomes_ready(&mut self, peer: &PeerId) -> bool {
        let Some(peer) = self.0.get_mut(peer) else { return false };
        let usable = peer.takes_part_in_gossip();
        usable && !std::mem::replace(&mut peer.ready, true)
    }

    /// Marks peers that did not subscribe in time as ready for requests, and returns them.
    pub(super) fn ready_without_gossip(&mut self, now: Instant) -> Vec<PeerId> {
        let limit = Duration::from_millis(SUBSCRIBE_TIMEOUT_MS);
        let waits =
            |peer: &Peer| peer.identified && !peer.ready && now.saturating_duration_since(peer.connected) > limit;
        let waiting = self.0.iter_mut().filter(|(_, peer)| waits(peer));
        waiting
            .map(|(id, peer)| {
                peer.ready = true;
                *id
            })
            .collect()
    }

    /// Notes a round-trip time.
    pub(super) fn pinged(&mut self, peer: &PeerId, time: Duration) {
        if let Some(peer) = self.0.get_mut(peer) {
            peer.ping = Some(time);
        }
    }

    /// Reserves queue space for a peer's votes, unless it has too many awaiting
    /// verification (N-13).
    pub(super) fn room_for_votes(&self, peer: &PeerId, bytes: usize) -> Option<Room> {
        self.0.get(peer)?.votes.room(bytes.max(VOTES_ROOM_BYTES_MIN), VOTES_PEER_BYTES_MAX)
    }

    /// Reserves queue space for a peer's transactions, unless it has too many awaiting a
    /// verdict (N-13).
    pub(super) fn room_for_transactions(&self, peer: &PeerId, bytes: usize) -> Option<Room> {
        self.0.get(peer)?.transactions.room(bytes.max(TRANSACTIONS_ROOM_BYTES_MIN), TRANSACTIONS_PEER_BYTES_MAX)
    }

    /// Returns whether a peer is connected, identified, and takes part in gossip.
    pub(super) fn takes_part_in_gossip(&self, peer: &PeerId) -> bool {
        self.0.get(peer).is_some_and(Peer::takes_part_in_gossip)
    }

    /// Returns the peers that are identified and take part in gossip.
    pub(super) fn gossiping(&self) -> impl Iterator<Item = PeerId> {
        self.0.iter().filter(|(_, peer)| peer.takes_part_in_gossip()).map(|(id, _)| *id)
    }

    /// Returns whether a request of this size is within the peer's quota (N-16).
    pub(super) fn allow_request(
        &mut self,
        peer: &PeerId,
        kind: RequestKind,
        bytes: usize,
        is_validator: bool,
        now: Instant,
    ) -> bool {
        self.0.get_mut(peer).is_some_and(|peer| peer.quotas.allow(kind, bytes, is_validator, now))
    }

    /// Registers a peer's request. Returns `None` if only one of its kind is allowed at a time and
    /// the previous response is unread (N-16).
    pub(super) fn asked(
        &self,
        peer: PeerId,
        kind: RequestKind,
        channel: ResponseChannel<Answer>,
        is_validator: bool,
    ) -> Option<Asked> {
        let known = self.0.get(&peer)?;
        let only = match kind {
            RequestKind::Blocks | RequestKind::Snapshot => Some(known.blocks.room(1, 1)?),
            RequestKind::Certificates if !is_validator => Some(known.certificates.room(1, 1)?),
            _ => None,
        };
        Some(Asked { peer, kind, channel, only })
    }

    /// Reserves space for a response, unless the peer has too many unread bytes (N-16). The
    /// response takes over its request's reservation and is charged to the peer's quota.
    pub(super) fn rooms_for_answer(
        &mut self,
        peer: &PeerId,
        kind: RequestKind,
        bytes: usize,
        only: Option<Room>,
        is_validator: bool,
    ) -> Option<Vec<Room>> {
        let peer = self.0.get_mut(peer)?;
        let max = if is_validator { VALIDATOR_ANSWERS_BYTES_MAX } else { STRANGER_ANSWERS_BYTES_MAX };
        let own = match only {
            Some(only) => only,
            None => peer.answers.room(bytes, max)?,
        };
        peer.quotas.charge(kind, bytes);
        Some(vec![own, peer.unread.room(bytes, usize::MAX)?])
    }

    /// Returns the peer with the most unread response bytes, excluding `kept` peers.
    pub(super) fn greediest(&self, kept: impl Fn(&PeerId) -> bool) -> Option<PeerId> {
        let others = self.0.iter().filter(|(id, peer)| !kept(id) && peer.unread.amount() > 0);
        others.max_by_key(|(_, peer)| peer.unread.amount()).map(|(id, _)| *id)
    }

    /// Returns the peers that have not identified themselves in time.
    pub(super) fn silent(&self, now: Instant) -> Vec<PeerId> {
        let limit = Duration::from_millis(IDENTIFY_TIMEOUT_MS);
        let silent = |peer: &Peer| !peer.identified && now.saturating_duration_since(peer.connected) > limit;
        self.0.iter().filter(|(_, peer)| silent(peer)).map(|(id, _)| *id).collect()
    }

    /// Returns the peer to disconnect when there are too many (N-19): one that failed to identify
    /// itself, else the highest penalty, else the newest from the most crowded subnet. `kept` peers
    /// are exempt. Outbound peers are not, since an attacker can make a node dial them.
    pub(super) fn dispensable(
        &self,
        kept: impl Fn(&PeerId) -> bool,
        penalty: impl Fn(&PeerId) -> u32,
        now: Instant,
    ) -> Option<PeerId> {
        let candidates: Vec<_> = self.0.iter().filter(|(id, _)| !kept(id)).collect();
        let mut crowds: HashMap<Option<IpAddr>, usize> = HashMap::new();
        for (_, peer) in &candidates {
            *crowds.entry(subnet(&peer.address)).or_default() += 1;
        }
        let limit = Duration::from_millis(SUBSCRIBE_TIMEOUT_MS);
        let is_silent = |peer: &Peer| !peer.identified && now.saturating_duration_since(peer.connected) > limit;
        let crowd = |peer: &Peer| crowds.get(&subnet(&peer.address)).copied();
        let first =
            candidates.into_iter().max_by_key(|(id, peer)| (is_silent(peer), penalty(id), crowd(peer), peer.connected));
        first.map(|(id, _)| *id)
    }

    /// Returns all peers, for RPC.
    pub(super) fn snapshot(&self, penalty: impl Fn(&PeerId) -> u32) -> Vec<PeerInfo> {
        let mut infos: Vec<_> = self.0.iter().map(|(id, peer)| peer.info(id, penalty(id))).collect();
        infos.sort_by(|one, two| one.peer_id.cmp(&two.peer_id));
        infos
    }
}

impl Peer {
    const fn takes_part_in_gossip(&self) -> bool {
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
mod tests {
    use super::*;

    fn inbound() -> ConnectedPoint {
        inbound_from("10.0.0.1")
    }

    fn inbound_from(ip: &str) -> ConnectedPoint {
        let address: Multiaddr = format!("/ip4/{ip}/tcp/1").parse().unwrap();
        ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: address }
    }

    #[test]
    fn a_peer_is_ready_once_when_identified_and_subscribed_to_every_topic() {
        // A peer must identify itself to become ready (N-10).
        let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
        peers.identified(&peer, "too early");
        peers.connected(peer, &inbound(), now);
        for _ in Topic::ALL {
            assert!(!peers.becomes_ready(&peer));
            peers.subscribed(&peer);
        }
        assert!(!peers.becomes_ready(&peer));
        peers.identified(&peer, "now");
        assert!(peers.becomes_ready(&peer));
        assert!(!peers.becomes_ready(&peer));
    }

    #[test]
    fn a_peer_without_gossip_is_ready_after_a_while() {
        // A peer must identify itself to become ready (N-10).
        let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
        peers.connected(peer, &inbound(), now);
        let later = now + Duration::from_millis(SUBSCRIBE_TIMEOUT_MS + 1);
        assert!(peers.ready_without_gossip(later).is_empty(), "it has not said who it is");
        peers.identified(&peer, "agent");
        assert!(peers.ready_without_gossip(now).is_empty());
        assert_eq!(peers.ready_without_gossip(later), vec![peer]);
        assert!(peers.ready_without_gossip(later).is_empty());
    }

    #[test]
    fn the_name_of_a_peer_is_cleaned_and_cut_off() {
        let (mut peers, peer) = (Peers::default(), PeerId::random());
        peers.connected(peer, &inbound(), Instant::now());
        peers.identified(&peer, &format!("bad\nname{}", "x".repeat(1_000)));
        let infos = peers.snapshot(|_| 7);
        assert_eq!((infos[0].agent.chars().count(), infos[0].penalty), (AGENT_CHARS_MAX, 7));
        assert!(infos[0].agent.starts_with("badname"));
    }

    #[test]
    fn the_first_to_go_is_who_never_identified_then_who_offended_then_who_came_last() {
        // The eviction order (N-19).
        let (mut peers, now) = (Peers::default(), Instant::now());
        let [old, new, silent] = [0, 1, 0].map(|second| {
            let peer = PeerId::random();
            peers.connected(peer, &inbound(), now + Duration::from_secs(second));
            peer
        });
        peers.identified(&old, "old");
        peers.identified(&new, "new");
        let later = now + Duration::from_millis(SUBSCRIBE_TIMEOUT_MS + 1);
        assert_eq!(peers.dispensable(|_| false, |_| 0, later), Some(silent));
        peers.gone(&silent);
        assert_eq!(peers.dispensable(|_| false, |peer| u32::from(*peer == old), later), Some(old));
        assert_eq!(peers.dispensable(|_| false, |_| 0, later), Some(new));
        assert_eq!(peers.dispensable(|_| true, |_| 0, later), None);
    }

    /// Regression test: 256 identities from one address locked out all others, because each
    /// newcomer was still unidentified and so was evicted first.
    #[test]
    fn of_a_crowd_from_one_subnet_one_goes_and_not_the_newcomer_from_elsewhere_n_19() {
        let (mut peers, now) = (Peers::default(), Instant::now());
        let crowd: Vec<PeerId> = (0..10)
            .map(|host| {
                let peer = PeerId::random();
                peers.connected(peer, &inbound_from(&format!("10.0.0.{host}")), now + Duration::from_millis(host));
                peers.identified(&peer, "crowd");
                peer
            })
            .collect();
        let (newcomer, later) = (PeerId::random(), now + Duration::from_secs(60));
        peers.connected(newcomer, &inbound_from("10.0.1.1"), later);
        assert_eq!(peers.dispensable(|_| false, |_| 0, later), crowd.last().copied());
    }

    #[test]
    fn a_peer_that_does_not_say_who_it_is_is_silent_after_a_while() {
        let (mut peers, peer, now) = (Peers::default(), PeerId::random(), Instant::now());
        peers.connected(peer, &inbound(), now);
        assert!(peers.silent(now).is_empty());
        assert_eq!(peers.silent(now + Duration::from_millis(IDENTIFY_TIMEOUT_MS + 1)), vec![peer]);
    }
}
