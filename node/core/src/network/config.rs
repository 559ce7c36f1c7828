//! Network configuration and startup errors.

use super::{LocalAddresses, PeerControl, PeerInfo, PeerRules, RelayNeeds, Transfers};
use crate::bounds::PEERS_MAX;
use arc_swap::ArcSwap;
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use timecoin_api::BootstrapPeer;
use timecoin_protocol::hash::GenesisHash;
use tokio::sync::watch;

/// Duration of an automatic ban, in milliseconds.
const BAN_MS: u64 = 600_000;

/// Configuration of the network layer.
#[derive(Clone, Debug)]
pub struct NetworkConfig {
    /// The network to join.
    pub genesis_hash: GenesisHash,
    /// The network key. It is separate from the validator key, because a peer id reveals its public
    /// key.
    pub keypair: Keypair,
    /// Addresses to listen on (TCP and QUIC); port 0 lets the system choose.
    pub listen: Vec<Multiaddr>,
    /// Bootstrap peers, each ending in `/p2p/<peer id>`. Unreachable ones are retried indefinitely,
    /// without delaying the others.
    pub bootstrap: Vec<Multiaddr>,
    /// Addresses to announce in place of those listened on (behind NAT); usually empty.
    pub external: Vec<Multiaddr>,
    /// This node's user agent.
    pub agent: String,
    /// Whether to discover peers through the DHT. Topology tests disable it, leaving only bootstrap
    /// peers and explicit dials.
    pub discovery: bool,
    /// Duration of an automatic ban.
    pub ban: Duration,
    /// Maximum number of inbound peers besides validators (N-19).
    pub peers_max: usize,
    /// Validator nodes, kept up to date by the caller. They do not count towards the peer
    /// limit (N-19).
    pub validators: Arc<ArcSwap<HashSet<PeerId>>>,
    /// Demand for relayed votes (N-36).
    pub relay_needs: Arc<RelayNeeds>,
    /// Peers that may follow later rules, kept up to date by the network (N-25).
    pub peer_rules: Arc<PeerRules>,
    /// Whether networking is enabled. If not, the node closes and refuses all connections, but
    /// keeps listening to hold its ports.
    pub active: watch::Receiver<bool>,
    /// Connected peers, refreshed every second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// State of each bootstrap address, refreshed every second.
    pub bootstrap_state: Arc<ArcSwap<Vec<BootstrapPeer>>>,
    /// Whether peers of other networks stay connected, for other behaviours of the swarm (N-10).
    pub keeps_other_peers: bool,
    /// Further addresses to listen on. The node starts without those that the machine cannot bind.
    pub optional_listen: Vec<Multiaddr>,
    /// Peers that always have a slot, and whose addresses are not passed on (N-41). They must be
    /// bootstrap peers too.
    pub reserved: HashSet<PeerId>,
    /// Whether the node connects to no other peers, and hides its addresses.
    pub is_reserved_only: bool,
    /// Set while another node seems to use this node's peer id.
    pub is_id_in_use: Arc<AtomicBool>,
    /// The encoded description for newcomers (N-44).
    pub description: Arc<[u8]>,
    /// The time between blocks, in which a relay may have nothing to send.
    pub block_interval: Duration,
    /// The parts of the swarm that other components use.
    pub handles: SwarmHandles,
}

impl NetworkConfig {
    /// Creates a configuration without listening addresses or bootstrap peers.
    #[must_use]
    pub fn new(genesis_hash: GenesisHash, keypair: Keypair) -> Self {
        Self {
            genesis_hash,
            keypair,
            listen: Vec::new(),
            bootstrap: Vec::new(),
            external: Vec::new(),
            agent: concat!("timed/", env!("CARGO_PKG_VERSION")).to_owned(),
            discovery: true,
            ban: Duration::from_millis(BAN_MS),
            peers_max: PEERS_MAX,
            validators: Arc::default(),
            relay_needs: Arc::default(),
            peer_rules: Arc::default(),
            // Networking is always enabled by default: the sender is dropped, so the value stays `true`.
            active: watch::channel(true).1,
            peers: Arc::default(),
            bootstrap_state: Arc::default(),
            keeps_other_peers: false,
            optional_listen: Vec::new(),
            reserved: HashSet::new(),
            is_reserved_only: false,
            is_id_in_use: Arc::default(),
            description: Arc::default(),
            block_interval: Duration::ZERO,
            handles: SwarmHandles::default(),
        }
    }
}

/// The parts of the swarm that other components use. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct SwarmHandles {
    /// This node's addresses, refreshed every second.
    pub local_addresses: Arc<ArcSwap<LocalAddresses>>,
    /// The progress of long answers (N-14).
    pub(crate) transfers: Arc<Transfers>,
    /// The gossip that has arrived through the mesh.
    pub(crate) gossip_bytes: super::GossipBytes,
    /// The peers whose votes were dropped.
    pub(crate) dropped_votes: super::gossip::DroppedVotes,
    /// The operator's orders for the swarm: add, drop and ban peers.
    pub peer_control: PeerControl,
    pub(crate) position: Arc<ArcSwap<super::Position>>,
    pub(crate) reception: Arc<super::peers::Reception>,
    /// The peers that have worked, for the next start (N-18).
    pub(crate) proven_peers: Arc<ArcSwap<Vec<super::KnownPeer>>>,
    /// Messages of payments that wait to be sent towards the validators again (P-7).
    pub(crate) resent: Arc<std::sync::Mutex<Vec<Vec<u8>>>>,
    pub(crate) greetings: super::gossip::Greetings,
    pub(crate) profiles: super::PeerProfiles,
}

/// An error from starting the network.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// An address cannot be bound: it is in use, not local, or unsupported.
    #[error("cannot listen on {address}: {source}")]
    Listen {
        /// The address.
        address: Multiaddr,
        /// The OS error.
        source: std::io::Error,
    },
    /// The transport or a protocol could not be set up.
    #[error("the network cannot be set up: {0}")]
    Setup(String),
}
