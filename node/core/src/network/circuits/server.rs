//! libp2p's relay, with a queue for the circuits to each node (`SPEC.md` N-39).
//!
//! The library runs ten handshakes at once on a connection. It never answers a further request, which
//! still counts as a circuit. All validators dial a hidden one at the same moment.

use super::setup;
use crate::network::config::NetworkConfig;
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::derive_prelude::Either;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, NotifyHandler, THandler, THandlerInEvent,
    THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId};
use libp2p_relay::{Behaviour, Event};
use std::collections::{HashMap, VecDeque};
use std::task::{Context, Poll, ready};

/// The library's limit of handshakes on one connection.
const HANDSHAKES_MAX: usize = 10;

/// Names the types of the relay's handler, which the library does not export.
trait Sides {
    type Direct;
}

impl<L, R> Sides for Either<L, R> {
    type Direct = L;
}

type Order = <THandlerInEvent<Behaviour> as Sides>::Direct;
type Outcome = <THandlerOutEvent<Behaviour> as Sides>::Direct;
type Action = ToSwarm<Event, THandlerInEvent<Behaviour>>;

/// A handshake that has not begun.
struct Waiting {
    source: ConnectionId,
    target: ConnectionId,
    start: Action,
}

pub struct Server {
    inner: Behaviour,
    /// Number of handshakes in progress on each connection.
    running: HashMap<ConnectionId, usize>,
    /// Handshakes in order of arrival. They count as circuits, which limits their number.
    waiting: VecDeque<Waiting>,
}

impl Server {
    pub(in crate::network) fn new(config: &NetworkConfig, is_enabled: bool) -> Self {
        Self { inner: setup::server(config, is_enabled), running: HashMap::new(), waiting: VecDeque::new() }
    }

    /// Starts the oldest handshake whose connection has room.
    fn start_next(&mut self) -> Option<Action> {
        let has_capacity = |next: &Waiting| self.running.get(&next.target).is_none_or(|count| *count < HANDSHAKES_MAX);
        let next = self.waiting.remove(self.waiting.iter().position(has_capacity)?)?;
        self.running.entry(next.target).and_modify(|count| *count += 1);
        Some(next.start)
    }
}

impl NetworkBehaviour for Server {
    type ConnectionHandler = THandler<Behaviour>;
    type ToSwarm = Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner.handle_established_outbound_connection(id, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionEstablished(made) => _ = self.running.insert(made.connection_id, 0),
            FromSwarm::ConnectionClosed(closed) => {
                self.running.remove(&closed.connection_id);
                self.waiting.retain(|next| ![next.source, next.target].contains(&closed.connection_id));
            }
            _ => {}
        }
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, event: THandlerOutEvent<Self>) {
        if let Either::Left(
            Outcome::OutboundConnectNegotiated { .. } | Outcome::OutboundConnectNegotiationFailed { .. },
        ) = event
        {
            self.running.entry(id).and_modify(|count| *count = count.saturating_sub(1));
        }
        self.inner.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Action> {
        loop {
            if let Some(start) = self.start_next() {
                return Poll::Ready(start);
            }
            match ready!(self.inner.poll(cx)) {
                start @ ToSwarm::NotifyHandler {
                    handler: NotifyHandler::One(target),
                    event: Either::Left(Order::NegotiateOutboundConnect { src_connection_id: source, .. }),
                    ..
                } => self.waiting.push_back(Waiting { source, target, start }),
                action => return Poll::Ready(action),
            }
        }
    }
}

#[cfg(test)]
mod tests;
