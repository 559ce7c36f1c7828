//! One simulated node: its manager, and what the world knows of it.

use crate::bounds::PEERS_MAX;
use crate::network::peers::PeerManager;
use crate::network::{Counters, KnownPeer, NetworkConfig};
use libp2p::identity::Keypair;
use libp2p::kad::KBucketKey;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Instant;
use timecoin_protocol::hash::GenesisHash;

/// The description of a node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kind {
    pub is_public: bool,
    pub places: usize,
    /// Its subnet, if it shares one with others.
    pub subnet: Option<u8>,
    /// Whether it promises to relay, and sends nothing.
    pub withholds: bool,
    /// Whether it connects only with its reserved peers (N-41).
    pub is_hidden: bool,
}

pub(super) const PUBLIC: Kind =
    Kind { is_public: true, places: PEERS_MAX, subnet: None, withholds: false, is_hidden: false };
pub(super) const AT_HOME: Kind = Kind { is_public: false, ..PUBLIC };

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Life {
    Running,
    /// Its connections stay, and it will go on where it was.
    Frozen,
    /// Its machine refuses dials at once.
    Stopped,
    Vanished,
}

pub(super) struct Node {
    pub manager: PeerManager,
    pub kind: Kind,
    pub life: Life,
    pub seeds: Vec<usize>,
    pub reserved: Vec<usize>,
    /// Numbers so far of its inbound connections, of its outbound ones with validators, and of changes of its upstreams.
    pub accepted: usize,
    pub visits: usize,
    pub changes: usize,
    pub routes: BTreeSet<usize>,
    /// The hops in which a quorum's votes really arrive, as of the last full second.
    pub hops: Option<usize>,
    pub height: u64,
    /// Times of its start, of its last new block, and of its last votes of a weak quorum.
    pub started: Instant,
    pub block_at: Instant,
    pub heard_at: Instant,
    /// The feeds that its driver knows, each with the time from which it is enough by itself.
    pub feeds: BTreeMap<u64, Instant>,
    pub key: Keypair,
    pub place: KBucketKey<PeerId>,
    pub address: Multiaddr,
    pub links: BTreeMap<usize, ConnectionId>,
    pub timer_ms: Option<u64>,
}

fn config(key: &Keypair) -> NetworkConfig {
    NetworkConfig::new(GenesisHash([7; 32]), key.clone())
}

impl Node {
    pub fn new(number: usize, kind: Kind, secret: [u8; 32], now: Instant) -> Self {
        let key = Keypair::ed25519_from_bytes(secret).unwrap();
        let host = kind.subnet.map_or(format!("11.{}.{}.1", number / 256, number % 256), |net| format!("12.0.{net}.1"));
        Self {
            manager: PeerManager::new(&config(&key), Counters::default(), now),
            kind,
            life: Life::Stopped,
            seeds: Vec::new(),
            reserved: Vec::new(),
            accepted: 0,
            visits: 0,
            changes: 0,
            routes: BTreeSet::new(),
            hops: None,
            height: 0,
            started: now,
            block_at: now,
            heard_at: now,
            feeds: BTreeMap::new(),
            place: key.public().to_peer_id().into(),
            key,
            address: format!("/ip4/{host}/tcp/{}", number + 1).parse().unwrap(),
            links: BTreeMap::new(),
            timer_ms: None,
        }
    }

    /// Replaces the manager by one that knows only the configuration and `peers.json`, which has `validators`.
    pub fn start(
        &mut self,
        bootstrap: Vec<Multiaddr>,
        reserved: HashSet<PeerId>,
        validators: Vec<(KnownPeer, u64)>,
        seed: u64,
        now: Instant,
    ) {
        let proven = self.manager.book.proven();
        let (peers_max, is_reserved_only) = (self.kind.places, self.kind.is_hidden);
        let config = NetworkConfig { bootstrap, peers_max, reserved, is_reserved_only, ..config(&self.key) };
        config.handles.reception.set_hearing(false);
        self.manager = PeerManager::new(&config, Counters::default(), now);
        self.manager.salt = seed;
        self.manager.rng = StdRng::seed_from_u64(seed);
        self.manager.set_active(true, now);
        self.manager.on_suggested(validators.into_iter().map(|(node, _)| (node, 1)).collect(), proven, now);
        self.life = Life::Running;
        self.started = now;
        self.timer_ms = None;
        self.routes.clear();
        self.feeds.clear();
    }

    pub fn is_running(&self) -> bool {
        self.life == Life::Running
    }

    pub(crate) fn knows_validators(&self) -> bool {
        !self.manager.validators.load().is_empty()
    }

    pub(crate) fn full_address(&self) -> Multiaddr {
        self.address.clone().with_p2p(self.manager.own).unwrap()
    }

    /// Returns the hops that it tells its peers.
    pub(crate) fn claimed_hops(&self) -> Option<u8> {
        self.manager.upstreams.hops(&self.manager.peers, None)
    }
}
