//! Gossip: transactions, proposals and announcements through a mesh; votes, empty proposals and the
//! payments of a small network in one hop.

mod bundle;
mod bytes;
mod direct;
mod dropped;
mod notes;
mod relay;
mod setup;
mod short_ids;
mod verdicts;
mod votes;

pub(crate) use bundle::Bundle;
pub(crate) use bytes::GossipBytes;
pub(crate) use dropped::DroppedVotes;
pub(super) use notes::Note;
pub(crate) use notes::{Greetings, STORED_ANNOUNCEMENT};
pub use relay::RelayNeeds;
pub(super) use setup::{Channel, Gossipsub, application_score, gossipsub};
pub use short_ids::ShortIds;
pub(crate) use short_ids::lone_batch;

use super::config::{NetworkConfig, SwarmHandles};
use super::names::{is_relay_topic, topic_name};
use super::peers::{Action, PeerManager};
use super::{Counters, Event, GossipId};
use crate::mutex::lock;
use direct::{DirectPeers, is_direct};
use libp2p::PeerId;
use libp2p::gossipsub::{self, Message, MessageAcceptance, MessageId, PublishError, TopicHash};
use relay::Relay;
use setup::{publish_to, with_recipients};
use std::time::Instant;
use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::wire::Topic;
use verdicts::{Verdicts, Waiting};
use votes::{ShortVotes, Unpacked};

/// The state beside the two gossipsub instances, which are arguments: `main`, and `votes`.
#[derive(Debug)]
pub(super) struct Gossip {
    pub(super) relay: Relay,
    pub(super) greetings: Greetings,
    short_votes: ShortVotes,
    direct: DirectPeers,
    /// The latest proposal that all peers of the mesh get from its proposer (N-42).
    delivered: Option<GossipId>,
    topics: [(TopicHash, Topic); Topic::ALL.len()],
    verdicts: Verdicts,
    counters: Counters,
    handles: SwarmHandles,
}

impl Gossip {
    pub(super) fn new(config: &NetworkConfig, counters: Counters) -> Self {
        let handles = &config.handles;
        Self {
            relay: Relay::new(&config.keypair.public().to_peer_id()),
            greetings: handles.greetings.clone(),
            short_votes: ShortVotes::default(),
            direct: DirectPeers::default(),
            delivered: None,
            topics: Topic::ALL.map(|topic| (topic_name(&config.genesis_hash, topic).hash(), topic)),
            verdicts: Verdicts::default(),
            counters,
            handles: handles.clone(),
        }
    }

    /// Notes a node of this network.
    pub(super) fn on_identified(&mut self, peer: PeerId) {
        self.short_votes.add_reader(peer);
        self.direct.add(peer);
    }

    /// Publishes a message with the gossipsub of its topic.
    pub(super) fn publish(&mut self, gossipsub: &mut Gossipsub, manager: &PeerManager, topic: Topic, bytes: Vec<u8>) {
        let name = self.topics.iter().find(|(_, each)| *each == topic).map(|(name, _)| name.clone());
        let Some(name) = name else { return }; // `topics` has every topic
        if bytes.len() > GOSSIP_BYTES_MAX {
            tracing::error!(?topic, bytes = bytes.len(), "a message is too large to be gossiped");
            self.counters.publish_failed.inc();
            return;
        }
        let validators = manager.validators.load();
        let is_empty_proposal = topic == Topic::Blocks && is_direct(&bytes);
        let are_first_payments = topic == Topic::Transactions && manager.is_validating();
        let is_recipient = |peer: &PeerId| {
            (is_empty_proposal && self.direct.contains(peer))
                || (are_first_payments && self.direct.gets_payments(peer, &validators))
                || manager.passes_gossip(peer, None)
        };
        let published = match topic {
            Topic::Votes => self.short_votes.publish(gossipsub, &validators, &name, bytes),
            _ => publish_to(gossipsub, &name, bytes, is_recipient),
        };
        match published {
            // `Duplicate` is no failure: gossipsub has seen the same content recently, so the network has it already.
            Ok(_) | Err(PublishError::Duplicate) => {}
            Err(error) => {
                tracing::debug!(?topic, %error, "no peer received the message");
                self.counters.publish_failed.inc();
            }
        }
    }

    /// Sends the payments that the driver has found stranded to the uplinks, and spares the subscribers (P-7).
    pub(super) fn resend(&self, main: &mut Gossipsub) {
        let position = self.handles.position.load();
        let is_uplink = |peer: &PeerId| position.uplinks.iter().any(|(uplink, _)| uplink == peer);
        let Some((name, _)) = self.topics.iter().find(|(_, topic)| *topic == Topic::Transactions) else { return };
        for message in std::mem::take(&mut *lock(&self.handles.resent)) {
            if publish_to(main, name, message, is_uplink).is_err() {
                self.counters.publish_failed.inc();
            }
        }
    }

    /// Sends a note to a peer, and returns whether it was queued.
    pub(super) fn send_note(votes: &mut Gossipsub, peer: PeerId, note: &Note) -> bool {
        let topic = TopicHash::from_raw(Topic::Votes.name());
        publish_to(votes, &topic, note.to_message(), |other| *other == peer).is_ok()
    }

    /// Passes the verdict on a message to gossipsub.
    pub(super) fn on_verdict(
        &mut self,
        main: &mut Gossipsub,
        manager: &mut PeerManager,
        id: GossipId,
        verdict: Verdict,
    ) {
        let has_payments = self.verdicts.has_payments(id);
        let Some(message) = self.verdicts.take(id) else { return };
        let (_, from, bytes) = message;
        manager.subscribers.charge(if verdict == Verdict::Accept { bytes } else { 0 });
        match verdict {
            Verdict::Accept if has_payments => self.forward_payments(main, manager, &message),
            Verdict::Accept if self.delivered == Some(id) => report_verdict(main, &message, Verdict::Ignore),
            Verdict::Accept => {
                let is_recipient = |peer: &PeerId| manager.passes_gossip(peer, Some(&from));
                with_recipients(main, is_recipient, |main| report_verdict(main, &message, verdict));
            }
            verdict => report_verdict(main, &message, verdict),
        }
    }

    /// Forwards valid payments, unless their sender has reached all peers (N-43).
    fn forward_payments(&self, main: &mut Gossipsub, manager: &PeerManager, message: &Waiting) {
        let validators = manager.validators.load();
        let (_, from, _) = message;
        // Do not forward the payments if their sender has already sent them to all our peers, since that would only add
        // duplicates. The check covers peers outside the mesh too, because gossipsub does not announce an ignored
        // message to them by IHAVE.
        let is_delivered = self.direct.have_payments(from, main.peer_protocol().map(|(peer, _)| peer), &validators);
        if is_delivered && !manager.needs_relays() {
            return report_verdict(main, message, Verdict::Ignore);
        }
        let is_first = manager.is_validating() && !self.direct.sends_payments(from, &validators);
        let is_recipient = |peer: &PeerId| {
            (is_first && self.direct.gets_payments(peer, &validators)) || manager.passes_gossip(peer, Some(from))
        };
        with_recipients(main, is_recipient, |main| report_verdict(main, message, Verdict::Accept));
    }

    /// Handles an event of the main gossipsub, and returns the message to report.
    pub(super) fn on_main_event(
        &mut self,
        main: &mut Gossipsub,
        manager: &mut PeerManager,
        event: gossipsub::Event,
    ) -> Option<Event> {
        let gossipsub::Event::Message { propagation_source: peer, message_id, message } = event else {
            on_peer_event(manager, &event);
            return None;
        };
        // This always finds the topic, since gossipsub delivers only those to which this node has subscribed.
        let &(_, topic) = self.topics.iter().find(|(name, _)| *name == message.topic)?;
        self.handles.gossip_bytes.count_new(topic, message.data.len());
        let now = Instant::now();
        let waiting = (message_id, peer, message.data.len());
        let mut permit = None;
        if topic == Topic::Transactions {
            permit = manager.peers.get(&peer).and_then(|it| it.budgets.permit_for_transactions(message.data.len()));
            if permit.is_none() {
                self.counters.gossip_dropped.inc();
                report_verdict(main, &waiting, Verdict::Ignore);
                return None;
            }
        }
        let id = self.verdicts.wait_for(waiting, permit, now);
        while let Some(overdue) = self.verdicts.take_overdue(now) {
            self.counters.verdicts_overdue.inc();
            report_verdict(main, &overdue, Verdict::Ignore);
        }
        if topic == Topic::Blocks && self.is_delivered(main, manager, &peer, &message) {
            self.delivered = Some(id);
        }
        Some(Event::Gossip { id, peer, topic, bytes: message.data })
    }

    /// Returns whether all peers of the mesh get a proposal from its proposer (N-42).
    fn is_delivered(&self, main: &Gossipsub, manager: &PeerManager, from: &PeerId, message: &Message) -> bool {
        let validators = manager.validators.load();
        let connected = validators.iter().filter(|peer| manager.peers.contains_key(peer));
        // A result of false makes us forward the proposal, which is the safe choice. If we get votes through relays, we
        // may not be connected to the proposer, and cannot tell whether its software version sends proposals straight
        // to all peers. Peers to which we relay votes may not be connected to the proposer either.
        !manager.needs_relays()
            && manager.subscribers.count() == 0
            && validators.contains(from)
            && self.direct.are_all_reached(connected, main.mesh_peers(&message.topic))
            && is_direct(&message.data)
    }

    /// Handles an event of the gossipsub of votes, and returns the bundle to report.
    pub(super) fn on_votes_event(
        &mut self,
        votes: &mut Gossipsub,
        manager: &mut PeerManager,
        event: gossipsub::Event,
    ) -> Option<Event> {
        match event {
            gossipsub::Event::Message { propagation_source, message_id, message } => {
                return self.on_votes(votes, manager, propagation_source, &message_id, message);
            }
            gossipsub::Event::Subscribed { peer_id, topic } if is_relay_topic(&topic) => {
                self.on_relay_topic(manager, peer_id, &topic, true);
            }
            gossipsub::Event::Unsubscribed { peer_id, topic } if is_relay_topic(&topic) => {
                self.on_relay_topic(manager, peer_id, &topic, false);
            }
            event => on_peer_event(manager, &event),
        }
        None
    }

    fn on_relay_topic(&mut self, manager: &mut PeerManager, peer: PeerId, topic: &TopicHash, is_subscribed: bool) {
        if manager.peers.contains_key(&peer) {
            if *topic == self.relay.topic {
                manager.on_relay_subscription(peer, is_subscribed, Instant::now());
            }
            self.direct.note_relay(peer, is_subscribed);
        }
    }

    /// Returns a full bundle. It needs no verdict, since gossipsub never forwards votes (N-36).
    fn on_votes(
        &mut self,
        votes: &mut Gossipsub,
        manager: &mut PeerManager,
        peer: PeerId,
        id: &MessageId,
        Message { topic, data, .. }: Message,
    ) -> Option<Event> {
        votes.report_message_validation_result(id, &peer, MessageAcceptance::Ignore);
        if !manager.peers.contains_key(&peer) {
            // The peer has gone already. Handling its message could create state for it that nothing would remove.
            return None;
        }
        let are_relayed = is_relay_topic(&topic);
        let bytes = if are_relayed {
            data
        } else if let Some(note) = Note::from_message(&data) {
            on_note(manager, peer, note);
            return None;
        } else {
            self.unpack(votes, manager, peer, &topic, data)?
        };
        manager.on_votes(&peer, are_relayed, Instant::now());
        let Some(permit) = manager.peers.get(&peer)?.budgets.permit_for_votes(bytes.len()) else {
            self.counters.gossip_dropped.inc();
            self.handles.dropped_votes.note(peer);
            return None;
        };
        Some(Event::Votes { peer, bytes, room: permit })
    }

    /// Returns the full bundle in a message. Requests it if need be, and answers such requests (N-37).
    fn unpack(
        &mut self,
        votes: &mut Gossipsub,
        manager: &mut PeerManager,
        peer: PeerId,
        topic: &TopicHash,
        message: Vec<u8>,
    ) -> Option<Vec<u8>> {
        let now = Instant::now();
        let unpacked = self.short_votes.unpack(&manager.validators.load(), peer, message, now);
        match unpacked {
            Unpacked::Bundle(bundle) => return Some(bundle),
            // Vote bundles arrive with abbreviated ids. `reply` is either our request for the full form of one that we
            // could not expand, or the full form that the peer requested. A failed send needs no retry: it only loses
            // votes, and the engine requests missing votes by itself (F-6).
            Unpacked::Reply(reply) => _ = publish_to(votes, topic, reply, |other| *other == peer),
            Unpacked::OverQuota => {
                self.counters.gossip_dropped.inc();
                self.handles.dropped_votes.note(peer);
                manager.penalize_over_quota(peer, now);
            }
            Unpacked::Nothing => {}
        }
        None
    }

    /// Forgets a peer whose last connection has closed.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.short_votes.forget(peer);
        self.direct.forget(peer);
    }
}

/// Handles a note. Announcements are taken once per connection, since no verdict holds their sender to account.
fn on_note(manager: &mut PeerManager, peer: PeerId, note: Note) {
    let Some(known) = manager.peers.get_mut(&peer) else { return };
    let (id, announcements) = match note {
        Note::State(state) => return manager.on_link_state(peer, state, Instant::now()),
        Note::OwnAnnouncement(own) if !std::mem::replace(&mut known.has_greeted, true) => {
            (notes::OWN_ANNOUNCEMENT, vec![own])
        }
        Note::StoredAnnouncements(stored) if std::mem::take(&mut known.owes_announcements) => {
            (STORED_ANNOUNCEMENT, stored)
        }
        Note::OwnAnnouncement(_) | Note::StoredAnnouncements(_) => return,
    };
    let report = |bytes| Action::Report(Event::Gossip { id, peer, topic: Topic::Masternodes, bytes });
    manager.actions.extend(announcements.into_iter().take(notes::STORED_MAX).map(report));
}

fn on_peer_event(manager: &mut PeerManager, event: &gossipsub::Event) {
    match event {
        gossipsub::Event::Subscribed { peer_id, .. } => manager.on_subscribed(*peer_id, Instant::now()),
        // A slow peer gets no penalty from us. The main gossipsub instance lowers its score by itself. The second
        // instance, which carries the votes, keeps no scores, so there the peer only loses messages.
        gossipsub::Event::SlowPeer { peer_id, .. } => {
            tracing::debug!(peer = %peer_id, "a peer reads too slowly and loses gossip");
        }
        _ => {}
    }
}

/// Passes a verdict to gossipsub (N-13).
fn report_verdict(main: &mut Gossipsub, (message, peer, _): &Waiting, verdict: Verdict) {
    let acceptance = match verdict {
        Verdict::Accept => MessageAcceptance::Accept,
        Verdict::Ignore => MessageAcceptance::Ignore,
        Verdict::Reject => MessageAcceptance::Reject,
    };
    main.report_message_validation_result(message, peer, acceptance);
}
