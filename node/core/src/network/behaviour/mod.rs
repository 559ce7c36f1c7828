//! The node's `NetworkBehaviour`, which routes commands and events between libp2p and the other modules.

mod actions;

use super::address_book::{is_circuit, is_link_local};
use super::cached_upgrade::CachingHandler;
use super::circuits::Circuits;
use super::config::{NetworkConfig, NetworkError};
use super::description::Piece;
use super::dial_back::DialBacks;
use super::gossip::Gossip;
use super::kademlia::Found;
use super::peers::{Order, PeerManager};
use super::port::{Control, Port, Sink};
use super::protocols::{BackgroundProtocolsEvent, Protocols, ProtocolsEvent};
use super::requests::Requests;
use super::{Command, Counters, Event, RequestKind, transport};
use futures::stream::{BoxStream, unfold};
use futures::{FutureExt, StreamExt};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, PortUse};
use libp2p::identity::Keypair;
use libp2p::request_response::{self, Message};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, ListenOpts, NetworkBehaviour, THandler, THandlerInEvent,
    THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, identify};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use timecoin_protocol::wire::Topic;
use tokio::sync::mpsc;
use tokio::time::{Sleep, sleep_until};

/// Interval of periodic maintenance other than dialling.
const TICK: Duration = Duration::from_secs(1);
/// Capacity of the swarm's command queue. If it is full, gossip is dropped and requests fail.
const NETWORK_COMMANDS_MAX: usize = 8_192;
/// Maximum number of commands or swarm events handled in a row before switching to the other kind.
const NETWORK_BURST_MAX: usize = 64;

/// An event of [`Behaviour`] for the owner of the swarm.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice {
    /// A connected peer has turned out to be a node of this network.
    PeerReady(PeerId),
    /// The node has stopped, and its handle is gone. The behaviour refuses all connections.
    Stopped,
}

/// The reason for refusing an established connection.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the connection is not allowed")]
struct Unwanted;

/// A TimeCoin node in a libp2p swarm, with its consensus and storage on threads behind it.
///
/// `NodeBuilder::embed` returns one. It speaks identify, ping, circuit relay and `/meshsub`, so other
/// behaviours of the swarm must not. Its limits and bans apply to all connections of the swarm. It
/// must be polled within a tokio runtime.
pub struct Behaviour {
    keypair: Keypair,
    protocols: Protocols,
    manager: PeerManager,
    gossip: Gossip,
    requests: Requests,
    circuits: Circuits,
    dial_backs: DialBacks,
    /// The encoded description for newcomers (N-44).
    description: Arc<[u8]>,
    /// `None` once all senders are gone.
    commands: Option<mpsc::Receiver<Command>>,
    controls: mpsc::UnboundedReceiver<Control>,
    /// The operator's changes to the peers.
    orders: mpsc::Receiver<Order>,
    /// Changes of [`NetworkConfig::active`].
    switches: BoxStream<'static, bool>,
    is_enabled: bool,
    /// `None` while no node runs.
    sink: Option<Sink>,
    to_swarm: VecDeque<ToSwarm<Notice, THandlerInEvent<Self>>>,
    tick_at: Instant,
    timer: Pin<Box<Sleep>>,
}

impl Behaviour {
    /// Creates a behaviour that connects to no peer until a node is attached.
    pub(crate) fn new(config: &NetworkConfig) -> Result<(Self, Port), NetworkError> {
        let optional = transport::available(&config.optional_listen);
        let to_swarm = optional.map(|address| ToSwarm::ListenOn { opts: ListenOpts::new(address.clone()) }).collect();
        let now = Instant::now();
        let counters = Counters::default();
        let (command_sender, commands) = mpsc::channel(NETWORK_COMMANDS_MAX);
        let (control_sender, controls) = mpsc::unbounded_channel();
        let mut active = config.active.clone();
        let is_enabled = *active.borrow_and_update();
        let switches = unfold(active, async |mut active| {
            active.changed().await.ok()?;
            let is_enabled = *active.borrow_and_update();
            Some((is_enabled, active))
        });
        let requests = Requests::new(config.handles.transfers.clone(), counters.clone());
        let gossip = Gossip::new(config, counters.clone());
        let orders = config.handles.peer_control.open();
        let behaviour = Self {
            keypair: config.keypair.clone(),
            protocols: Protocols::new(config)?,
            circuits: Circuits::new()?,
            dial_backs: DialBacks::new()?,
            description: Arc::clone(&config.description),
            manager: PeerManager::new(config, counters.clone(), now),
            gossip,
            requests,
            commands: Some(commands),
            controls,
            orders,
            switches: switches.fuse().boxed(),
            is_enabled,
            sink: None,
            to_swarm,
            tick_at: now,
            timer: Box::pin(sleep_until(now.into())),
        };
        behaviour.manager.publish_local_addresses();
        Ok((behaviour, Port { commands: command_sender, controls: control_sender, counters }))
    }

    /// Returns the transport for the swarm of this behaviour: [`transport`](super::transport()), and
    /// circuits through relays. Call it once, before the swarm is made; libp2p panics if the
    /// behaviour is polled after the transport was dropped.
    ///
    /// # Errors
    /// The key cannot sign a Noise handshake.
    pub fn transport(&mut self) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
        let (circuits, client) = libp2p_relay::client::new(self.keypair.public().to_peer_id());
        let transport = transport::with_circuits(&self.keypair, circuits)?;
        self.protocols.background.change().relay_client = Some(client).into();
        Ok(transport)
    }

    /// Asks the swarm to listen on `addresses`.
    pub(crate) fn listen_on(&mut self, addresses: &[Multiaddr]) -> Result<(), NetworkError> {
        transport::check_free(addresses)?;
        let listen = |address: &Multiaddr| ToSwarm::ListenOn { opts: ListenOpts::new(address.clone()) };
        self.to_swarm.extend(addresses.iter().map(listen));
        Ok(())
    }

    /// Follows the instructions that are waiting.
    pub(crate) fn follow_controls(&mut self) {
        while let Ok(control) = self.controls.try_recv() {
            self.control(control);
        }
    }

    /// Follows an instruction at once.
    pub(super) fn control(&mut self, control: Control) {
        match control {
            Control::Attach(mut sink) => {
                self.own_addresses_changed();
                self.manager.book.own.listening().iter().for_each(|address| sink(Event::Listening(address.clone())));
                self.sink = Some(sink);
            }
            Control::Detach => {
                self.sink = None;
                self.requests.forget_own();
            }
            Control::Drop(peer) => self.manager.drop_peer(peer),
        }
        self.open_or_close();
    }

    fn switch(&mut self, is_enabled: bool) {
        match (std::mem::replace(&mut self.is_enabled, is_enabled), is_enabled) {
            (false, true) => tracing::info!("networking resumed"),
            (true, false) => tracing::warn!("networking is paused until it is enabled again"),
            _ => {}
        }
        self.open_or_close();
    }

    fn open_or_close(&mut self) {
        let is_open = self.is_enabled && self.sink.is_some();
        self.protocols.gate.set_open(is_open);
        self.manager.set_active(is_open, Instant::now());
        self.act();
    }

    /// Handles a burst of commands and all instructions. Each poll of the protocols visits all of
    /// them, so it is cheaper to poll them once afterwards.
    fn poll_inputs(&mut self, cx: &mut Context<'_>) {
        let mut handled = 0;
        while let Some(Poll::Ready(command)) = self.commands.as_mut().map(|commands| commands.poll_recv(cx)) {
            let Some(command) = command else {
                self.commands = None;
                self.control(Control::Detach);
                return self.to_swarm.push_back(ToSwarm::GenerateEvent(Notice::Stopped));
            };
            self.on_command(command);
            handled += 1;
            if handled == NETWORK_BURST_MAX {
                // Yield, so that commands cannot starve the protocols, and get polled again for the rest.
                cx.waker().wake_by_ref();
                break;
            }
        }
        while let Poll::Ready(Some(control)) = self.controls.poll_recv(cx) {
            self.control(control);
        }
        while let Poll::Ready(Some(order)) = self.orders.poll_recv(cx) {
            order(&mut self.manager, Instant::now());
            self.gossip.resend(&mut self.protocols.gossip);
            self.manager.review_soon(Instant::now());
            self.act();
        }
        while let Poll::Ready(Some(is_enabled)) = self.switches.poll_next_unpin(cx) {
            self.switch(is_enabled);
        }
    }

    fn on_command(&mut self, command: Command) {
        let Self { protocols, manager, gossip, requests, .. } = self;
        match command {
            Command::Publish(Topic::Votes, bytes) => gossip.publish(&mut protocols.votes, manager, Topic::Votes, bytes),
            Command::Publish(topic, bytes) => gossip.publish(&mut protocols.gossip, manager, topic, bytes),
            Command::Relay(votes) => gossip.relay.send(&mut protocols.votes, manager, &votes, Instant::now()),
            Command::Verdict(id, verdict) => gossip.on_verdict(&mut protocols.gossip, manager, id, verdict),
            Command::Request { id, peer, kind, body } => {
                if let Err(failure) = requests.send(&mut protocols.requests, manager, id, peer, (kind, body)) {
                    self.report(Event::RequestFailed { id, failure });
                }
            }
            Command::Respond(id, body) => {
                if let Some(next) = requests.respond(&mut protocols.requests, manager, id, body) {
                    self.report(next);
                }
            }
            Command::Refuse(id) => requests.refuse(id),
            Command::Penalize(peer, offence) => manager.penalize(peer, offence, Instant::now()),
            Command::Dial(peer, addresses) => manager.dial(peer, addresses, Instant::now()),
            Command::Ban(peer) => manager.ban(peer, None),
            Command::Unban(peer) => manager.unban(peer),
        }
        self.act();
    }

    fn on_protocol_event(&mut self, event: ProtocolsEvent) {
        let Self { protocols, manager, gossip, requests, .. } = self;
        let events = match event {
            ProtocolsEvent::Gossip(event) => gossip.on_main_event(&mut protocols.gossip, manager, event),
            ProtocolsEvent::Votes(event) => gossip.on_votes_event(&mut protocols.votes, manager, event),
            ProtocolsEvent::Requests(event) => requests.on_event(manager, event),
            ProtocolsEvent::Background(event) => return self.on_background_event(event),
            ProtocolsEvent::Gate(never) | ProtocolsEvent::Blocked(never) => match never {},
        };
        events.into_iter().for_each(|event| self.report(event));
        self.act();
    }

    fn on_background_event(&mut self, event: BackgroundProtocolsEvent) {
        let Self { manager, gossip, requests, circuits, .. } = self;
        let now = Instant::now();
        match event {
            BackgroundProtocolsEvent::Identify(identify::Event::Received { peer_id, info, .. }) => {
                if manager.on_identified(peer_id, &info, now) {
                    circuits.on_identified(manager, peer_id, &info);
                    gossip.on_identified(peer_id);
                }
            }
            BackgroundProtocolsEvent::RelayClient(event) => circuits.on_client_event(manager, &event, now),
            BackgroundProtocolsEvent::RelayServer(event) => circuits.on_server_event(&event, now),
            BackgroundProtocolsEvent::Ping(event) if event.result.is_err() && requests.is_busy(&event.peer) => {}
            BackgroundProtocolsEvent::Ping(event) => manager.on_ping(&event, now),
            BackgroundProtocolsEvent::Descriptions(request_response::Event::Message {
                peer,
                message: Message::Request { request, channel, .. },
                ..
            }) if manager
                .peers
                .get_mut(&peer)
                .is_some_and(|it| it.budgets.allow(RequestKind::Snapshot, 0, false, now)) =>
            {
                let piece = Piece::at(request, &self.description);
                // Sending fails only if the requester has gone, which needs no handling.
                let _ = self.protocols.background.change().descriptions.send_response(channel, piece);
            }
            BackgroundProtocolsEvent::Kademlia(Found(peer, addresses)) => manager.on_found(peer, addresses, now),
            BackgroundProtocolsEvent::Descriptions(_) | BackgroundProtocolsEvent::Identify(_) => {}
        }
        self.act();
    }

    /// Returns whether a deadline had passed, and does what was due.
    fn poll_timer(&mut self, cx: &mut Context<'_>) -> bool {
        while let Some((peer, is_reached)) = self.dial_backs.poll(cx) {
            self.manager.on_dialled_back(peer, is_reached, Instant::now());
        }
        let deadlines = [self.gossip.relay.deadline(), self.manager.deadline()];
        let deadline = deadlines.into_iter().flatten().fold(self.tick_at, Instant::min);
        if self.timer.deadline() != deadline.into() {
            self.timer.as_mut().reset(deadline.into());
        }
        if self.timer.poll_unpin(cx).is_pending() {
            return false;
        }
        let now = Instant::now().max(deadline);
        self.gossip.relay.send(&mut self.protocols.votes, &mut self.manager, &[], now);
        self.manager.on_timer(now);
        if now >= self.tick_at {
            self.tick_at = now + TICK;
            self.manager.on_tick(now);
            self.manager.publish();
            self.requests.on_tick(now);
            self.maintain_circuits(now);
            self.own_addresses_changed();
        }
        self.act();
        true
    }

    fn maintain_circuits(&mut self, now: Instant) {
        self.circuits.on_tick(&mut self.manager, now);
        if self.protocols.background.get().relay_client.is_enabled() {
            self.to_swarm.extend(self.circuits.reserve(&self.manager, now).map(|opts| ToSwarm::ListenOn { opts }));
        }
    }

    /// Refuses a connection that the node does not want. `address` tells whether it is a circuit.
    fn check_wanted(&self, peer: &PeerId, address: &Multiaddr) -> Result<(), ConnectionDenied> {
        let is_probe = [self.circuits.probes.prober.id, self.dial_backs.prober.id].contains(peer);
        let is_wanted = !is_probe && self.manager.has_room_for(peer) && self.manager.admits(peer, is_circuit(address));
        if is_wanted { Ok(()) } else { Err(ConnectionDenied::new(Unwanted)) }
    }

    fn report(&mut self, event: Event) {
        if let Event::PeerReady(peer) = event {
            self.to_swarm.push_back(ToSwarm::GenerateEvent(Notice::PeerReady(peer)));
        }
        if let Some(sink) = &mut self.sink {
            sink(event);
        }
    }

    /// Passes this node's addresses on to identify and to readers.
    fn own_addresses_changed(&mut self) {
        let addresses = self.manager.book.own.identified();
        self.protocols.background.change().identify.set_addresses(addresses);
        self.manager.publish_local_addresses();
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = CachingHandler<THandler<Protocols>>;
    type ToSwarm = Notice;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        self.protocols.handle_pending_inbound_connection(id, local, remote)
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if peer == self.circuits.probes.prober.id && !is_circuit(local) {
            self.circuits.on_probed(Instant::now());
        }
        self.check_wanted(&peer, local)?;
        self.protocols.handle_established_inbound_connection(id, peer, local, remote).map(CachingHandler::new)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<PeerId>,
        addresses: &[Multiaddr],
        role: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let claimed = self.protocols.handle_pending_outbound_connection(id, peer, addresses, role)?;
        Ok(peer.map(|peer| self.manager.book.hearsay(peer, claimed)).unwrap_or_default())
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.check_wanted(&peer, address)?;
        self.protocols.handle_established_outbound_connection(id, peer, address, role, port).map(CachingHandler::new)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        let now = Instant::now();
        if let FromSwarm::ListenerClosed(closed) = event
            && self.circuits.owns(closed.listener_id)
        {
            // The listener of a relay reservation has closed. Do not pass that on to libp2p's relay client: it would
            // forget the reservation, and then panic if the relay's acceptance is still under way.
            return self.circuits.on_listener_closed(closed.listener_id, now);
        }
        self.protocols.on_swarm_event(event);
        match event {
            FromSwarm::ConnectionEstablished(made) => {
                self.manager.on_connected(made.peer_id, made.connection_id, made.endpoint, now);
            }
            FromSwarm::ConnectionClosed(closed) if closed.remaining_established == 0 => {
                self.gossip.forget(&closed.peer_id);
                self.circuits.forget(&closed.peer_id);
                self.manager.on_gone(closed.peer_id, now);
            }
            FromSwarm::ConnectionClosed(closed) => self.manager.on_closed(closed.peer_id, closed.connection_id),
            FromSwarm::DialFailure(dial) => {
                self.manager.on_dial_failed(dial.connection_id, dial.peer_id, dial.error, now)
            }
            FromSwarm::NewListenAddr(new) if !is_link_local(new.addr) && !is_circuit(new.addr) => {
                self.manager.book.own.listen(new.addr.clone());
                self.own_addresses_changed();
                self.report(Event::Listening(new.addr.clone()));
            }
            FromSwarm::ExpiredListenAddr(expired) => self.manager.book.own.expire(expired.addr),
            // While the node starts, `sink` is not set yet, and the startup code reports a failed listener itself.
            FromSwarm::ListenerClosed(closed) if self.sink.is_some() => {
                tracing::error!(reason = ?closed.reason, "no longer listening");
            }
            _ => {}
        }
        self.act();
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, event: THandlerOutEvent<Self>) {
        self.protocols.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Notice, THandlerInEvent<Self>>> {
        self.poll_inputs(cx);
        loop {
            if let Some(action) = self.to_swarm.pop_front() {
                return Poll::Ready(action);
            }
            match self.protocols.poll(cx) {
                Poll::Ready(ToSwarm::GenerateEvent(event)) => self.on_protocol_event(event),
                // `map_out` only converts the type. Its closure never runs, since events are handled above.
                Poll::Ready(action) => return Poll::Ready(action.map_out(|_| Notice::Stopped)),
                Poll::Pending if self.poll_timer(cx) => {}
                Poll::Pending => return Poll::Pending,
            }
        }
    }
}
