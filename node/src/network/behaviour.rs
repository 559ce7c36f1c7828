//! All protocols of a node in one `NetworkBehaviour`.

use super::codec::BytesCodec;
use super::config::{NetworkConfig, NetworkError};
use super::gate::Gate;
use super::gossip::{Channel, Gossip, gossip};
use super::names::{SHORT_VOTES, kademlia_protocol, network_name, request_protocol};
use crate::bounds::{
    ADDRESSES_PER_PEER_MAX, PING_INTERVAL_MS, PING_TIMEOUT_MS, REQUEST_STREAMS_MAX, REQUEST_TIMEOUT_MS,
};
use libp2p::kad::store::MemoryStore;
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::NetworkBehaviour;
use libp2p::{Multiaddr, PeerId, identify, kad, ping};
use libp2p_allow_block_list as block_list;
use std::time::Duration;

/// Requests and responses of all kinds.
pub(super) type Requests = request_response::Behaviour<BytesCodec>;

/// The node's protocols. Limits and bans come first, so that refused connections cost the others
/// nothing.
#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    pub(super) gate: Gate,
    pub(super) blocked: block_list::Behaviour<block_list::BlockedPeers>,
    pub(super) gossip: Gossip,
    pub(super) votes: Gossip,
    pub(super) requests: Requests,
    pub(super) kademlia: kad::Behaviour<MemoryStore>,
    pub(super) identify: identify::Behaviour,
    pub(super) ping: ping::Behaviour,
}

impl Behaviour {
    /// Sets up the protocols from `config`.
    pub(super) fn new(config: &NetworkConfig) -> Result<Self, NetworkError> {
        Ok(Self {
            gate: Gate::new(*config.active.borrow()),
            blocked: block_list::Behaviour::default(),
            gossip: gossip(config, Channel::Main)?,
            votes: gossip(config, Channel::Votes)?,
            requests: requests(config),
            kademlia: kademlia(config),
            identify: identify(config),
            ping: ping::Behaviour::new(
                ping::Config::new()
                    .with_interval(Duration::from_millis(PING_INTERVAL_MS))
                    .with_timeout(Duration::from_millis(PING_TIMEOUT_MS)),
            ),
        })
    }

    /// Replaces the addresses of a peer in the routing table, which has no limit of its own (N-18).
    pub(super) fn set_addresses<'a>(&mut self, peer: &PeerId, addresses: impl Iterator<Item = &'a Multiaddr>) {
        self.kademlia.remove_peer(peer);
        for address in addresses.take(ADDRESSES_PER_PEER_MAX) {
            self.kademlia.add_address(peer, address.clone());
        }
    }
}

/// Sets up one protocol for all requests, since libp2p polls every protocol on any activity of a
/// connection.
fn requests(config: &NetworkConfig) -> Requests {
    let genesis = &config.genesis_hash;
    // identify lists every inbound protocol, so capabilities are aliases here (U-4, N-37).
    let names = config.peer_rules.protocols(&network_name(genesis)).into_iter().chain([SHORT_VOTES]);
    let aliases = names.map(|name| (name, ProtocolSupport::Inbound));
    let config = request_response::Config::default()
        .with_request_timeout(Duration::from_millis(REQUEST_TIMEOUT_MS))
        .with_max_concurrent_streams(REQUEST_STREAMS_MAX);
    Requests::new([(request_protocol(genesis), ProtocolSupport::Full)].into_iter().chain(aliases), config)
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
        .set_periodic_bootstrap_interval(config.discovery.then_some(Duration::from_secs(60)));
    let mut behaviour = kad::Behaviour::with_config(peer_id, MemoryStore::new(peer_id), settings);
    // Automatic mode waits for a confirmed external address, which few nodes ever have.
    behaviour.set_mode(Some(kad::Mode::Server));
    behaviour
}

fn identify(config: &NetworkConfig) -> identify::Behaviour {
    let settings = identify::Config::new(network_name(&config.genesis_hash), config.keypair.public())
        .with_agent_version(config.agent.clone())
        .with_hide_listen_addrs(!config.external.is_empty())
        // Addresses of peers are filtered and kept by the redialer.
        .with_cache_size(0);
    identify::Behaviour::new(settings)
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
        let (mut behaviour, peer) = (Behaviour::new(&config).unwrap(), PeerId::random());
        let claimed: Vec<Multiaddr> =
            (1..=100).map(|port| format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()).collect();
        claimed.chunks(10).for_each(|some| behaviour.set_addresses(&peer, some.iter()));
        let kept = behaviour.kademlia.remove_peer(&peer).unwrap().node.value;
        assert_eq!(kept.len(), ADDRESSES_PER_PEER_MAX);
        assert_eq!(*kept.first(), claimed[90].clone().with_p2p(peer).unwrap());
    }
}
