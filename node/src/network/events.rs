//! Handles swarm events.

use super::addresses::split_peer;
use super::behaviour::BehaviourEvent;
use super::dial_errors::reasons;
use super::discovery::Target;
use super::names::{SHORT_VOTES, is_relay_topic};
use super::requests::{Answer, failure};
use super::task::Task;
use super::{Event, RequestKind};
use libp2p::core::ConnectedPoint;
use libp2p::gossipsub::{self, Message, MessageId};
use libp2p::request_response::{self, OutboundRequestId, ResponseChannel};
use libp2p::swarm::{ConnectionId, DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, identify, ping};
use std::time::Instant;
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::wire::Topic;

/// Events of requests and responses.
type Exchange = request_response::Event<(RequestKind, Vec<u8>), Answer>;

impl Task {
    /// Handles one event without blocking.
    pub(super) fn on_swarm_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            SwarmEvent::ConnectionEstablished { peer_id, connection_id, endpoint, .. } => {
                self.on_connected(peer_id, connection_id, &endpoint);
            }
            SwarmEvent::ConnectionClosed { peer_id, num_established: 0, .. } => self.on_gone(peer_id),
            SwarmEvent::OutgoingConnectionError { connection_id, peer_id, error } => {
                self.on_dial_failed(connection_id, peer_id, &error);
            }
            SwarmEvent::NewListenAddr { address, .. } => self.notify(Event::Listening(address)),
            SwarmEvent::ListenerClosed { addresses, reason, .. } => {
                tracing::error!(?addresses, ?reason, "no longer listening");
            }
            _ => {}
        }
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Gossip(event) => self.on_gossip_event(event),
            BehaviourEvent::Votes(gossipsub::Event::Message { propagation_source, message_id, message }) => {
                self.on_votes(propagation_source, &message_id, message);
            }
            BehaviourEvent::Votes(gossipsub::Event::Subscribed { peer_id, topic }) if is_relay_topic(&topic) => {
                self.set_taker(peer_id, &topic, true);
            }
            BehaviourEvent::Votes(gossipsub::Event::Unsubscribed { peer_id, topic }) => {
                self.set_taker(peer_id, &topic, false);
            }
            BehaviourEvent::Votes(event) => self.on_gossip_event(event),
            BehaviourEvent::Requests(event) => self.on_exchange(event),
            BehaviourEvent::Kademlia(_) => {}
            BehaviourEvent::Identify(event) => {
                if let identify::Event::Received { peer_id, info, .. } = event {
                    self.on_identified(peer_id, info);
                }
            }
            BehaviourEvent::Ping(event) => self.on_ping(&event),
            BehaviourEvent::Gate(never) | BehaviourEvent::Blocked(never) => match never {},
        }
    }

    fn on_gossip_event(&mut self, event: gossipsub::Event) {
        match event {
            gossipsub::Event::Message { propagation_source, message_id, message } => {
                self.on_gossip(propagation_source, message_id, message);
            }
            gossipsub::Event::Subscribed { peer_id, .. } => {
                self.manager.peers.subscribed(&peer_id);
                self.announce_if_ready(peer_id);
            }
            gossipsub::Event::SlowPeer { peer_id, .. } => {
                // No penalty here: the main gossipsub lowers the score itself, and the one for
                // votes has no scores.
                tracing::debug!(peer = %peer_id, "a peer reads too slowly and loses gossip");
            }
            _ => {}
        }
    }

    fn on_gossip(&mut self, peer: PeerId, message_id: MessageId, message: Message) {
        let topic = self.topics.iter().find(|(name, _)| *name == message.topic).map(|(_, topic)| *topic);
        let Some(topic) = topic else {
            // Other topics are not subscribed to.
            return;
        };
        let (now, waiting) = (Instant::now(), (message_id, peer));
        let mut room = None;
        if topic == Topic::Transactions {
            room = self.manager.peers.room_for_transactions(&peer, message.data.len());
            if room.is_none() {
                self.counters.gossip_dropped.inc();
                return self.judge(&waiting, Verdict::Ignore);
            }
        }
        let id = self.verdicts.wait_for(waiting, room, now);
        self.notify(Event::Gossip { id, peer, topic, bytes: message.data });
        self.ignore_overdue(now);
    }

    fn ignore_overdue(&mut self, now: Instant) {
        while let Some(message) = self.verdicts.take_overdue(now) {
            self.counters.verdicts_overdue.inc();
            self.judge(&message, Verdict::Ignore);
        }
    }

    fn on_exchange(&mut self, event: Exchange) {
        match event {
            Exchange::Message { peer, message, .. } => match message {
                request_response::Message::Request { request: (kind, body), channel, .. } => {
                    self.on_request(peer, kind, body, channel);
                }
                request_response::Message::Response { request_id, response } => self.on_response(request_id, response),
            },
            Exchange::OutboundFailure { request_id, error, .. } => {
                if let Some((id, _)) = self.outbound.done(request_id) {
                    self.request_failed(id, failure(&error));
                }
            }
            // The channel is now closed, so periodic maintenance will drop the request.
            Exchange::InboundFailure { .. } | Exchange::ResponseSent { .. } => {}
        }
    }

    /// Passes a request on. Returning early drops the channel, which refuses the request.
    fn on_request(&mut self, peer: PeerId, kind: RequestKind, body: Vec<u8>, channel: ResponseChannel<Answer>) {
        let (now, is_validator) = (Instant::now(), self.manager.is_validator(&peer));
        if kind == RequestKind::Query && !is_validator {
            return; // only validators poll (S-12)
        }
        if !self.manager.peers.allow_request(&peer, kind, body.len(), is_validator, now) {
            self.counters.requests_over_quota.inc();
            self.penalize_over_quota(peer, now);
            return;
        }
        let asked = self.manager.peers.asked(peer, kind, channel, is_validator);
        let Some(id) = asked.and_then(|asked| self.inbound.wait_for(asked, is_validator)) else {
            self.counters.requests_dropped.inc();
            return;
        };
        self.notify(Event::Request { id, peer, kind, body });
    }

    fn on_response(&mut self, request: OutboundRequestId, answer: Answer) {
        let Some((id, peer)) = self.outbound.done(request) else { return };
        self.notify(Event::Response { id, peer, body: answer.body });
    }

    fn on_connected(&mut self, peer: PeerId, connection: ConnectionId, endpoint: &ConnectedPoint) {
        if let Some(Target::Address(address)) = self.manager.dials.remove(&connection) {
            self.manager.discovery.resolved(&address, peer);
        }
        let now = Instant::now();
        self.manager.rules.connected(peer);
        self.manager.peers.connected(peer, endpoint, now);
        self.prune(now);
    }

    fn on_gone(&mut self, peer: PeerId) {
        self.forget_taker(&peer);
        self.short_votes.forget(&peer);
        self.manager.rules.forget(&peer);
        let Some(gone) = self.manager.peers.gone(&peer) else { return };
        // Report this even if the peer was never ready, since its requests may have left state
        // behind.
        self.notify(Event::PeerGone(peer));
        let (now, chance) = (Instant::now(), rand::random());
        if gone.ready {
            if self.manager.is_missed(&peer, &gone) {
                self.manager.discovery.lost(peer, now, chance);
            }
        } else {
            // The peer never became ready: it is on another network, or too busy.
            self.manager.discovery.failed(&Target::Peer(peer), now, chance);
        }
    }

    /// Handles a failed dial, including one that never started.
    pub(super) fn on_dial_failed(&mut self, connection: ConnectionId, peer: Option<PeerId>, error: &DialError) {
        let target = self.manager.dials.remove(&connection).or(peer.map(Target::Peer));
        // If another dial to this peer is in progress, its outcome counts instead.
        let waits = matches!(error, DialError::DialPeerConditionFalse(_));
        // Failures do not count while networking is disabled.
        if let Some(target) = target.filter(|_| !waits && self.manager.active) {
            tracing::debug!(?target, %error, "cannot connect");
            for (address, reason) in reasons(error) {
                self.explain(&target, &address, &reason);
            }
            self.manager.discovery.failed(&target, Instant::now(), rand::random());
        }
    }

    /// Logs the error of a bootstrap address, once per distinct reason.
    fn explain(&mut self, target: &Target, address: &Multiaddr, reason: &str) {
        if self.manager.discovery.explain(target, address, reason) {
            tracing::warn!(%address, reason, "cannot join through a bootstrap address; trying again");
        }
    }

    /// Accepts a peer that identifies as a node of this network (N-10). On a mismatch, the dialling
    /// side disconnects, so that both sides learn the reason. Failing that, the identify timeout
    /// closes the connection.
    fn on_identified(&mut self, peer: PeerId, info: identify::Info) {
        if info.protocol_version != self.version {
            tracing::debug!(%peer, version = info.protocol_version, "a node of another network is connected");
            let Some(address) = self.manager.peers.peer(&peer).filter(|peer| !peer.inbound).map(|peer| &peer.address)
            else {
                return;
            };
            let reason = format!(
                "the node there belongs to the network {}, this node to {}",
                info.protocol_version, self.version
            );
            let address = split_peer(address.clone()).0;
            self.explain(&Target::Peer(peer), &address, &reason);
            self.disconnect(peer);
            return;
        }
        if self.manager.peers.contains(&peer) {
            self.manager.rules.identified(peer, &self.version, &info.protocols);
            if info.protocols.contains(&SHORT_VOTES) {
                self.short_votes.add_reader(peer);
            }
        }
        self.manager.peers.identified(&peer, &info.agent_version);
        self.learn_addresses(peer, info.listen_addrs);
        self.announce_if_ready(peer);
    }

    fn announce_if_ready(&mut self, peer: PeerId) {
        if self.manager.peers.becomes_ready(&peer) {
            self.notify(Event::PeerReady(peer));
        }
    }

    fn on_ping(&mut self, event: &ping::Event) {
        match &event.result {
            Ok(time) => self.manager.peers.pinged(&event.peer, *time),
            Err(ping::Failure::Unsupported) => {}
            Err(error) => {
                // libp2p would keep a dead connection until TCP gives up.
                tracing::debug!(peer = %event.peer, %error, "closing an unresponsive connection");
                self.swarm.close_connection(event.connection);
            }
        }
    }
}
