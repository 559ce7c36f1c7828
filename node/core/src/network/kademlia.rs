//! libp2p's Kademlia for peer discovery, without dials of its own (`SPEC.md` N-18).
//!
//! A lookup would connect to dozens of nodes, take a slot at each, and ignore their refusals. Here it asks only
//! connected peers. The nodes that they name are reported instead, and the peer manager dials as many as it needs.

use super::config::NetworkConfig;
use super::names::kademlia_protocol;
use crate::bounds::ADDRESSES_PER_PEER_MAX;
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::kad::store::MemoryStore;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, DialError, DialFailure, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
    THandlerOutEvent, ToSwarm,
};
use libp2p::{Multiaddr, PeerId, kad};
use std::task::{Context, Poll, ready};
use std::time::Duration;

type Inner = kad::Behaviour<MemoryStore>;

/// A node that a peer has named, with the addresses that it claims for it.
#[derive(Debug)]
pub struct Found(pub(super) PeerId, pub(super) Vec<Multiaddr>);

pub struct Kademlia(Inner);

impl Kademlia {
    pub(super) fn new(config: &NetworkConfig) -> Self {
        let peer_id = PeerId::from(config.keypair.public());
        let mut settings = kad::Config::new(kademlia_protocol(&config.genesis_hash));
        settings
            .set_kbucket_inserts(kad::BucketInserts::Manual)
            .set_record_filtering(kad::StoreInserts::FilterBoth)
            .set_caching(kad::Caching::Disabled)
            .set_query_timeout(Duration::from_secs(10))
            .set_periodic_bootstrap_interval(None);
        let mut inner = Inner::with_config(peer_id, MemoryStore::new(peer_id), settings);
        // Always answer queries. By default, Kademlia waits for a confirmed external address, which few nodes have.
        inner.set_mode(Some(kad::Mode::Server));
        Self(inner)
    }

    /// Asks the peers of the routing table for a random part of theirs.
    pub(super) fn search(&mut self) {
        self.0.get_closest_peers(PeerId::random());
    }

    /// Replaces the addresses of a peer in the routing table, which has no limit of its own.
    pub(super) fn set_addresses(&mut self, peer: &PeerId, addresses: &[Multiaddr]) {
        self.0.remove_peer(peer);
        for address in addresses.iter().take(ADDRESSES_PER_PEER_MAX) {
            self.0.add_address(peer, address.clone());
        }
    }

    /// Tells the lookup that a dial has failed, so that it goes on with the next node.
    fn decline(&mut self, dial: &DialOpts) -> Option<Found> {
        let peer_id = dial.get_peer_id();
        let connection_id = dial.connection_id();
        let addresses = self.0.handle_pending_outbound_connection(connection_id, peer_id, &[], Endpoint::Dialer);
        self.0.on_swarm_event(FromSwarm::DialFailure(DialFailure {
            peer_id,
            error: &DialError::Aborted,
            connection_id,
        }));
        Some(Found(peer_id?, addresses.ok()?))
    }
}

impl NetworkBehaviour for Kademlia {
    type ConnectionHandler = THandler<Inner>;
    type ToSwarm = Found;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        address: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.0.handle_established_outbound_connection(id, peer, address, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        self.0.on_swarm_event(event);
    }

    fn on_connection_handler_event(&mut self, peer: PeerId, id: ConnectionId, event: THandlerOutEvent<Self>) {
        self.0.on_connection_handler_event(peer, id, event);
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<ToSwarm<Found, THandlerInEvent<Self>>> {
        loop {
            match ready!(self.0.poll(cx)) {
                ToSwarm::Dial { opts } => {
                    if let Some(found) = self.decline(&opts) {
                        return Poll::Ready(ToSwarm::GenerateEvent(found));
                    }
                }
                ToSwarm::NotifyHandler { peer_id, handler, event } => {
                    return Poll::Ready(ToSwarm::NotifyHandler { peer_id, handler, event });
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use libp2p::identity::Keypair;
    use timecoin_protocol::hash::GenesisHash;

    /// The routing table kept every address that a peer ever claimed, and the node dialled them
    /// all.
    #[tokio::test]
    async fn new_addresses_of_a_peer_replace_the_old_ones_n_18() {
        let config = NetworkConfig::new(GenesisHash([7; 32]), Keypair::generate_ed25519());
        let (mut kademlia, peer) = (Kademlia::new(&config), PeerId::random());
        let claimed: Vec<Multiaddr> =
            (1..=100).map(|port| format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()).collect();
        claimed.chunks(10).for_each(|some| kademlia.set_addresses(&peer, some));
        let kept = kademlia.0.remove_peer(&peer).unwrap().node.value;
        assert_eq!(kept.len(), ADDRESSES_PER_PEER_MAX);
        assert_eq!(*kept.first(), claimed[90].clone().with_p2p(peer).unwrap());
    }
}
