//! The swarm task: its state, main loop and command handling.

use super::behaviour::{Behaviour, BehaviourEvent};
use super::config::{NetworkConfig, NetworkError};
use super::counters::Counters;
use super::names::{network_name, topic_name};
use super::relay::Relay;
use super::requests::{Answer, Asked, Inbound, Outbound};
use super::transport::{self, Listening};
use super::upkeep::PeerManager;
use super::verdicts::{Verdicts, Waiting};
use super::votes::ShortVotes;
use super::{Command, Event, InboundId, OutboundId, PeerInfo, RequestFailure, RequestKind};
use crate::bounds::{NETWORK_BURST_MAX, NETWORK_COMMANDS_MAX};
use arc_swap::ArcSwap;
use futures::StreamExt;
use libp2p::gossipsub::{MessageAcceptance, PublishError, TopicHash};
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, PeerId, Swarm};
use prometheus_client::registry::Registry;
use std::future::poll_fn;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::{GOSSIP_BYTES_MAX, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX};
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::wire::Topic;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

/// Interval of periodic maintenance other than dialling.
const UPKEEP_TICK: Duration = Duration::from_secs(1);

/// Time allowed for closing connections at shutdown.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

/// A node that listens, and takes part in the network when it [runs](Self::run).
pub struct Network {
    /// Commands for the swarm.
    pub commands: mpsc::Sender<Command>,
    /// This node's peer id.
    pub peer_id: PeerId,
    /// The bound listening addresses.
    pub listening: Vec<Multiaddr>,
    /// Connected peers, refreshed every second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// Counters of dropped and refused messages.
    pub counters: Counters,
    task: Task,
    receiver: mpsc::Receiver<Command>,
    active: watch::Receiver<bool>,
    early: Vec<SwarmEvent<BehaviourEvent>>,
}

/// Listens on all addresses. Registers bandwidth metrics in `registry`.
///
/// # Errors
/// An address cannot be listened on, or a setting is refused by libp2p.
pub async fn listen(config: NetworkConfig, registry: &mut Registry) -> Result<Network, NetworkError> {
    let counters = Counters::default();
    let behaviour = Behaviour::new(&config)?;
    let mut swarm = transport::swarm(config.keypair.clone(), behaviour, registry)?;
    for address in &config.external {
        swarm.add_external_address(address.clone());
    }
    let Listening { addresses, early } = transport::listen(&mut swarm, &config).await?;

    let peer_id = *swarm.local_peer_id();
    let (commands, receiver) = mpsc::channel(NETWORK_COMMANDS_MAX);
    let manager = PeerManager::new(&config, peer_id, Instant::now());
    let peers = Arc::clone(&manager.snapshot);
    let task = Task {
        swarm,
        events: Box::new(|_| {}),
        counters: counters.clone(),
        version: network_name(&config.genesis_hash),
        topics: Topic::ALL.map(|topic| (topic_name(&config.genesis_hash, topic).hash(), topic)),
        verdicts: Verdicts::default(),
        relay: Relay::default(),
        short_votes: ShortVotes::default(),
        outbound: Outbound::default(),
        inbound: Inbound::default(),
        manager,
        duplicate_id: Arc::default(),
    };
    Ok(Network {
        commands,
        peer_id,
        listening: addresses,
        peers,
        counters,
        task,
        receiver,
        active: config.active,
        early,
    })
}

impl Network {
    /// Keeps `flag` set while another node seems to use this node's peer id.
    pub(crate) fn report_duplicate_id(&mut self, flag: Arc<AtomicBool>) {
        self.task.duplicate_id = flag;
    }

    /// Spawns the swarm task, which reports to `events`. The callback must not block. The task ends
    /// soon after `stop` is cancelled or all command senders are dropped.
    pub fn run(self, events: impl FnMut(Event) + Send + 'static, stop: CancellationToken) -> JoinHandle<()> {
        let Self { mut task, listening, receiver, active, early, .. } = self;
        task.events = Box::new(events);
        listening.into_iter().for_each(|address| task.notify(Event::Listening(address)));
        early.into_iter().for_each(|event| task.on_swarm_event(event));
        tokio::spawn(task.run(receiver, active, stop))
    }
}

/// Everything the swarm task owns.
pub(super) struct Task {
    pub(super) swarm: Swarm<Behaviour>,
    /// Non-blocking event callback.
    events: Box<dyn FnMut(Event) + Send>,
    pub(super) counters: Counters,
    /// The protocol version that peers must report in identify (N-10).
    pub(super) version: String,
    pub(super) topics: [(TopicHash, Topic); Topic::ALL.len()],
    pub(super) verdicts: Verdicts,
    pub(super) relay: Relay,
    pub(super) short_votes: ShortVotes,
    pub(super) outbound: Outbound,
    pub(super) inbound: Inbound,
    pub(super) manager: PeerManager,
    duplicate_id: Arc<AtomicBool>,
}

impl Task {
    /// Runs until stopped.
    async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        mut active: watch::Receiver<bool>,
        stop: CancellationToken,
    ) {
        let mut upkeep = tokio::time::interval(UPKEEP_TICK);
        upkeep.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let (relay_at, dial_at) = self.deadlines();
            tokio::select! {
                () = stop.cancelled() => break,
                flow = poll_fn(|cx| self.poll_work(&mut commands, cx)) => if flow.is_break() {
                    break;
                },
                () = until(relay_at) => self.relay_if_due(Instant::now()),
                Ok(()) = active.changed() => {
                    let active = *active.borrow_and_update();
                    self.set_active(active, Instant::now());
                }
                () = until(dial_at) => self.make_dials(Instant::now()),
                _ = upkeep.tick() => {
                    self.on_upkeep_tick(Instant::now());
                    self.duplicate_id.store(self.is_id_in_use(), Ordering::Relaxed);
                }
            }
        }
        self.leave().await;
    }

    /// Returns whether most peers that this node dialed were already connected to its peer id.
    ///
    /// Peers send their subscriptions on the first connection with an id only, so a second node
    /// with the same key never receives them. Inbound peers do not count: strangers choose them.
    fn is_id_in_use(&self) -> bool {
        let peers = &self.manager.peers;
        let is_dialed = |id: &&PeerId| peers.peer(id).is_some_and(|peer| peer.ready && !peer.inbound);
        let dialed = || self.swarm.connected_peers().filter(is_dialed);
        dialed().filter(|id| !peers.takes_part_in_gossip(id)).count() > dialed().count() / 2
    }

    /// Closes all connections, so that peers learn at once that this node is gone.
    async fn leave(&mut self) {
        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        for peer in peers {
            self.disconnect(peer);
        }
        let closed = async {
            while self.swarm.connected_peers().next().is_some() {
                self.swarm.select_next_some().await;
            }
        };
        // Do not wait long for unresponsive peers.
        let _ = tokio::time::timeout(LEAVE_TIMEOUT, closed).await;
    }

    /// Returns the times of the next relayed bundle and the next dial.
    fn deadlines(&self) -> (Option<Instant>, Option<Instant>) {
        (self.relay.deadline(), self.manager.next_dial())
    }

    /// Handles a burst of commands, then one of swarm events, so that neither starves the other.
    /// Stays pending unless a deadline has moved or the commands have ended, since every further
    /// poll of the swarm visits all its protocols.
    fn poll_work(&mut self, commands: &mut mpsc::Receiver<Command>, cx: &mut Context<'_>) -> Poll<ControlFlow<()>> {
        let (deadlines, mut handled, mut events) = (self.deadlines(), 0, 0);
        while handled < NETWORK_BURST_MAX
            && let Poll::Ready(command) = commands.poll_recv(cx)
        {
            let Some(command) = command else { return Poll::Ready(ControlFlow::Break(())) };
            self.on_command(command);
            handled += 1;
        }
        while events < NETWORK_BURST_MAX
            && let Poll::Ready(Some(event)) = self.swarm.poll_next_unpin(cx)
        {
            self.on_swarm_event(event);
            events += 1;
        }
        if handled.max(events) == NETWORK_BURST_MAX {
            cx.waker().wake_by_ref(); // more may be waiting
        }
        if deadlines == self.deadlines() { Poll::Pending } else { Poll::Ready(ControlFlow::Continue(())) }
    }

    fn on_command(&mut self, command: Command) {
        match command {
            Command::Publish(topic, bytes) => self.publish(topic, bytes),
            Command::Relay(votes) => self.relay(votes),
            Command::Verdict(id, verdict) => {
                if let Some(message) = self.verdicts.take(id) {
                    self.judge(&message, verdict);
                }
            }
            Command::Request { id, peer, kind, body } => self.request(id, peer, kind, body),
            Command::Respond(id, body) => self.respond(id, body),
            // Dropping the channel closes the stream without an answer.
            Command::Refuse(id) => drop(self.inbound.take(id)),
            Command::Penalize(peer, offence) => self.penalize(peer, offence, Instant::now()),
            Command::Dial(peer, addresses) => self.dial(peer, addresses, Instant::now()),
            Command::Ban(peer) => self.ban(peer),
            Command::Unban(peer) => self.unban(&peer),
        }
    }

    fn publish(&mut self, topic: Topic, bytes: Vec<u8>) {
        let name = self.topics.iter().find(|(_, each)| *each == topic).map(|(name, _)| name.clone());
        let Some(name) = name.filter(|_| bytes.len() <= GOSSIP_BYTES_MAX) else {
            tracing::error!(?topic, bytes = bytes.len(), "a message is too large to be gossiped");
            self.counters.publish_failed.inc();
            return;
        };
        let published = match topic {
            Topic::Votes => self.publish_votes(&name, bytes),
            _ => self.swarm.behaviour_mut().gossip.publish(name, bytes),
        };
        match published {
            // The network has it already: another node published the same content.
            Ok(_) | Err(PublishError::Duplicate) => {}
            Err(error) => {
                tracing::debug!(?topic, %error, "no peer received the message");
                self.counters.publish_failed.inc();
            }
        }
    }

    /// Passes a verdict to gossipsub (N-13).
    pub(super) fn judge(&mut self, (message, peer): &Waiting, verdict: Verdict) {
        let acceptance = match verdict {
            Verdict::Accept => MessageAcceptance::Accept,
            Verdict::Ignore => MessageAcceptance::Ignore,
            Verdict::Reject => MessageAcceptance::Reject,
        };
        self.swarm.behaviour_mut().gossip.report_message_validation_result(message, peer, acceptance);
    }

    fn request(&mut self, id: OutboundId, peer: PeerId, kind: RequestKind, body: Vec<u8>) {
        let own = peer == *self.swarm.local_peer_id();
        if own || body.len() > REQUEST_BYTES_MAX || self.manager.penalties.is_banned(&peer) {
            self.request_failed(id, RequestFailure::Refused);
        } else if !self.outbound.has_room(&peer) {
            self.request_failed(id, RequestFailure::Busy);
        } else {
            let request = self.swarm.behaviour_mut().requests.send_request(&peer, (kind, body));
            self.outbound.sent(request, id, peer);
        }
    }

    pub(super) fn request_failed(&mut self, id: OutboundId, failure: RequestFailure) {
        self.notify(Event::RequestFailed { id, failure });
    }

    /// Reports an event.
    pub(super) fn notify(&mut self, event: Event) {
        (self.events)(event);
    }

    fn respond(&mut self, id: InboundId, body: Vec<u8>) {
        let Some(Asked { peer, channel, kind, only }) = self.inbound.take(id) else { return };
        if body.len() > RESPONSE_BYTES_MAX {
            tracing::error!(bytes = body.len(), "a response is too large to be sent");
            return;
        }
        let is_validator = self.manager.is_validator(&peer);
        let Some(mut rooms) = self.manager.peers.rooms_for_answer(&peer, kind, body.len(), only, is_validator) else {
            self.counters.requests_dropped.inc();
            return;
        };
        let Some(shared) = self.inbound.room_for_answer(body.len(), is_validator) else {
            self.counters.requests_dropped.inc();
            return self.part_with_greediest();
        };
        rooms.push(shared);
        // An error means that the requester is gone or has waited too long.
        let _ = self.swarm.behaviour_mut().requests.send_response(channel, Answer { body, rooms });
    }
}

/// Sleeps until `at`, or forever if it is `None`.
async fn until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}
