//! libp2p's identify, with the addresses of the address book instead of those of the swarm.
//!
//! The swarm's list has every interface: private ones that mislead peers, and on some machines more
//! than fit into a message.

use super::config::NetworkConfig;
use super::names::network_name;
use libp2p::core::Endpoint;
use libp2p::core::transport::{ListenerId, PortUse};
use libp2p::swarm::behaviour::{ExpiredListenAddr, NewListenAddr};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, identify};
use std::task::{Context, Poll};

pub struct Identify {
    inner: identify::Behaviour,
    addresses: Vec<Multiaddr>,
    /// The listener that `inner` takes the addresses to be of.
    listener_id: ListenerId,
}

impl Identify {
    pub(super) fn new(config: &NetworkConfig) -> Self {
        let settings = identify::Config::new(network_name(&config.genesis_hash), config.keypair.public())
            .with_agent_version(config.agent.clone())
            .with_push_listen_addr_updates(true)
            // Turn off identify's cache of peers' addresses, since our own address book keeps them.
            .with_cache_size(0);
        Self { inner: identify::Behaviour::new(settings), addresses: Vec::new(), listener_id: ListenerId::next() }
    }

    /// Sets this node's addresses, and tells connected peers of a change.
    pub(super) fn set_addresses(&mut self, addresses: Vec<Multiaddr>) {
        let listener_id = self.listener_id;
        for addr in addresses.iter().filter(|address| !self.addresses.contains(address)) {
            self.inner.on_swarm_event(FromSwarm::NewListenAddr(NewListenAddr { listener_id, addr }));
        }
        for addr in self.addresses.iter().filter(|address| !addresses.contains(address)) {
            self.inner.on_swarm_event(FromSwarm::ExpiredListenAddr(ExpiredListenAddr { listener_id, addr }));
        }
        self.addresses = addresses;
    }
}

impl NetworkBehaviour for Identify {
    type ConnectionHandler = THandler<identify::Behaviour>;
    type ToSwarm = identify::Event;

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
        if matches!(event, FromSwarm::ConnectionEstablished(_) | FromSwarm::ConnectionClosed(_)) {
            self.inner.on_swarm_event(event);
        }
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, event: THandlerOutEvent<Self>) {
        self.inner.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<identify::Event, THandlerInEvent<Self>>> {
        self.inner.poll(cx)
    }
}
