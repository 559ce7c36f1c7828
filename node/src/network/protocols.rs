//! libp2p's behaviours that a node uses, combined into one.
//!
//! The types in it are `pub` because they appear in the handler type of the public behaviour. They
//! cannot be named outside this crate.

use super::circuits;
use super::config::{Extras, NetworkConfig, NetworkError};
use super::description::{Descriptions, descriptions};
use super::gossip::{Channel, Gossipsub, gossipsub};
use super::identify::Identify;
use super::names::kademlia_protocol;
use super::on_demand::OnDemand;
use super::peers::Gate;
use super::requests::{RequestResponse, request_response};
use crate::bounds::{ADDRESSES_PER_PEER_MAX, PING_INTERVAL_MS, PING_TIMEOUT_MS};
use libp2p::kad::store::MemoryStore;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{Multiaddr, PeerId, kad, ping};
use libp2p_allow_block_list as block_list;
use std::time::Duration;

/// The node's protocols. Limits and bans come first, so that refused connections cost the others
/// nothing.
#[derive(NetworkBehaviour)]
pub struct Protocols {
    pub(super) gate: Gate,
    pub(super) blocked: block_list::Behaviour<block_list::BlockedPeers>,
    pub(super) gossip: Gossipsub,
    pub(super) votes: Gossipsub,
    pub(super) requests: RequestResponse,
    pub(super) background: OnDemand<BackgroundProtocols>,
}

/// The protocols that are idle most of the time. Each ping also polls the others.
#[derive(NetworkBehaviour)]
pub struct BackgroundProtocols {
    pub(super) kademlia: kad::Behaviour<MemoryStore>,
    pub(super) identify: Identify,
    pub(super) ping: ping::Behaviour,
    pub(super) descriptions: Descriptions,
    pub(super) relay_server: circuits::Server,
    /// Enabled once its half of the transport exists.
    pub(super) relay_client: Toggle<libp2p_relay::client::Behaviour>,
}

impl Protocols {
    /// Sets up the protocols from `config`, with a closed gate.
    pub(super) fn new(config: &NetworkConfig, extras: &Extras) -> Result<Self, NetworkError> {
        let background = BackgroundProtocols {
            kademlia: kademlia(config),
            identify: Identify::new(config),
            ping: ping::Behaviour::new(
                ping::Config::new()
                    .with_interval(Duration::from_millis(PING_INTERVAL_MS))
                    .with_timeout(Duration::from_millis(PING_TIMEOUT_MS)),
            ),
            descriptions: descriptions(),
            relay_server: circuits::Server::new(config, !extras.is_reserved_only),
            relay_client: None.into(),
        };
        Ok(Self {
            gate: Gate::new(false),
            blocked: block_list::Behaviour::default(),
            gossip: gossipsub(config, Channel::Main, extras.handles.gossip_bytes.clone())?,
            votes: gossipsub(config, Channel::Votes, extras.handles.gossip_bytes.clone())?,
            requests: request_response(config),
            background: OnDemand::new(background),
        })
    }

    /// Replaces the addresses of a peer in the routing table, which has no limit of its own (N-18).
    pub(super) fn set_addresses<'a>(&mut self, peer: &PeerId, addresses: impl Iterator<Item = &'a Multiaddr>) {
        let kademlia = &mut self.background.change().kademlia;
        kademlia.remove_peer(peer);
        for address in addresses.take(ADDRESSES_PER_PEER_MAX) {
            kademlia.add_address(peer, address.clone());
        }
    }
}

/// Sets up Kademlia for peer discovery only. It stores no records, and its table holds only
/// identified nodes of this network.
fn kademlia(config: &NetworkConfig) -> kad::Behaviour<MemoryStore> {
    let peer_id = PeerId::from(config.keypair.public());
    let mut settings = kad::Config::new(kademlia_protocol(&config.genesis_hash));
    settings
        .set_kbucket_inserts(kad::BucketInserts::Manual)
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_caching(kad::Caching::Disabled)
        .set_query_timeout(Duration::from_secs(10))
        .set_periodic_bootstrap_interval(config.discovery.then_some(Duration::from_secs(300)));
    let mut behaviour = kad::Behaviour::with_config(peer_id, MemoryStore::new(peer_id), settings);
    // Automatic mode waits for a confirmed external address, which few nodes ever have.
    behaviour.set_mode(Some(kad::Mode::Server));
    behaviour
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
        let (mut behaviour, peer) = (Protocols::new(&config, &Extras::default()).unwrap(), PeerId::random());
        let claimed: Vec<Multiaddr> =
            (1..=100).map(|port| format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()).collect();
        claimed.chunks(10).for_each(|some| behaviour.set_addresses(&peer, some.iter()));
        let kept = behaviour.background.change().kademlia.remove_peer(&peer).unwrap().node.value;
        assert_eq!(kept.len(), ADDRESSES_PER_PEER_MAX);
        assert_eq!(*kept.first(), claimed[90].clone().with_p2p(peer).unwrap());
    }
}
