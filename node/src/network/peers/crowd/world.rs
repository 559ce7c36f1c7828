//! Peer managers on a simulated internet.
//!
//! All choices are the managers' own. This file stands in for what is around them: connections with a delay, NAT,
//! Kademlia's buckets, announcements, and a driver that hears votes while it has a feed.

use crate::bounds::{CONNECT_TIMEOUT_MS, PEERS_MAX};
use crate::network::names::LINK_STATE;
use crate::network::peers::{Action, LinkState, PeerManager};
use crate::network::{Counters, Extras, NetworkConfig};
use libp2p::core::transport::PortUse;
use libp2p::core::{ConnectedPoint, Endpoint};
use libp2p::identity::{Keypair, PublicKey};
use libp2p::kad::{K_VALUE, KBucketKey};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{Multiaddr, PeerId, identify};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::wire::Topic;

/// Time until the pings of a connection show that its peer has vanished, in milliseconds.
const DEAD_LINK_MS: u64 = 15_000;

/// The description of a node.
#[derive(Clone, Copy)]
pub(super) struct Kind {
    pub is_public: bool,
    pub places: usize,
    /// Its subnet, if it shares one with others.
    pub subnet: Option<u8>,
    /// Whether it promises to relay, and sends nothing.
    pub withholds: bool,
}

pub(super) const PUBLIC: Kind = Kind { is_public: true, places: PEERS_MAX, subnet: None, withholds: false };
pub(super) const AT_HOME: Kind = Kind { is_public: false, ..PUBLIC };

pub(super) struct Node {
    pub manager: PeerManager,
    pub kind: Kind,
    pub is_running: bool,
    /// Number of inbound connections so far.
    pub accepted: usize,
    pub routes: BTreeSet<usize>,
    /// The hops in which votes really arrive, as of the last full second.
    pub hops: Option<usize>,
    key: PublicKey,
    place: KBucketKey<PeerId>,
    address: Multiaddr,
    links: BTreeMap<usize, ConnectionId>,
    timer_ms: Option<u64>,
}

enum Message {
    Identify,
    State(LinkState),
    Subscription(bool),
    Announcements,
    Nodes(Vec<usize>),
    Close,
}

enum Event {
    Tick,
    Timer,
    Dialled(ConnectionId),
    DialledBack,
    Received(ConnectionId, Message),
}

pub(super) struct World {
    pub nodes: Vec<Node>,
    pub rng: StdRng,
    /// The first nodes are those of validators.
    pub validators: usize,
    /// Nodes that can reach only each other.
    island: BTreeSet<usize>,
    numbers: HashMap<PeerId, usize>,
    /// Events by time, node and its peer. That order does not depend on the order of any hash map.
    events: BTreeMap<(u64, usize, usize, u64), Event>,
    scheduled: u64,
    start: Instant,
    now_ms: u64,
}

impl World {
    pub fn new(seed: u64, validators: usize, kind: Kind) -> Self {
        let mut world = Self {
            nodes: Vec::new(),
            rng: StdRng::seed_from_u64(seed),
            validators,
            island: BTreeSet::new(),
            numbers: HashMap::new(),
            events: BTreeMap::new(),
            scheduled: 0,
            start: Instant::now(),
            now_ms: 0,
        };
        (0..validators).for_each(|_| _ = world.add(kind, &[]));
        (0..validators).for_each(|node| world.learn_validators(node));
        world.run(3);
        world
    }

    fn now(&self) -> Instant {
        self.start + Duration::from_millis(self.now_ms)
    }

    pub fn id(&self, node: usize) -> PeerId {
        self.nodes[node].manager.own
    }

    /// Returns the peers with which a node has a connection that both want to keep.
    pub fn lasting(&self, node: usize) -> BTreeSet<usize> {
        let peers = self.nodes[node].manager.peers.iter().filter(|(_, peer)| peer.is_lasting());
        peers.map(|(id, _)| self.numbers[id]).collect()
    }

    /// Starts a node within the next second, and returns its number.
    pub fn add(&mut self, kind: Kind, seeds: &[usize]) -> usize {
        let number = self.nodes.len();
        let keypair = Keypair::ed25519_from_bytes(self.rng.random::<[u8; 32]>()).unwrap();
        let host = kind.subnet.map_or(format!("11.{}.{}.1", number / 256, number % 256), |net| format!("12.0.{net}.1"));
        let bootstrap = seeds.iter().map(|seed| self.nodes[*seed].address.clone().with_p2p(self.id(*seed)).unwrap());
        let config = NetworkConfig {
            bootstrap: bootstrap.collect(),
            peers_max: kind.places,
            ..NetworkConfig::new(GenesisHash([7; 32]), keypair)
        };
        let mut manager = PeerManager::new(&config, Extras::default(), Counters::default(), self.now());
        manager.salt = self.rng.random();
        manager.rng = StdRng::seed_from_u64(self.rng.random());
        manager.set_active(true, self.now());
        self.numbers.insert(manager.own, number);
        self.nodes.push(Node {
            key: config.keypair.public(),
            place: manager.own.into(),
            manager,
            kind,
            is_running: true,
            accepted: 0,
            routes: BTreeSet::new(),
            hops: None,
            address: format!("/ip4/{host}/tcp/{}", number + 1).parse().unwrap(),
            links: BTreeMap::new(),
            timer_ms: None,
        });
        let delay_ms = self.rng.random_range(0..1_000);
        self.schedule(delay_ms, number, number, Event::Tick);
        number
    }

    /// Ends a node without a word to its peers.
    pub fn kill(&mut self, node: usize) {
        self.nodes[node].is_running = false;
        for (peer, link) in std::mem::take(&mut self.nodes[node].links) {
            self.schedule(DEAD_LINK_MS, peer, node, Event::Received(link, Message::Close));
        }
    }

    /// Separates these nodes from all others, and ends any earlier separation.
    pub fn isolate(&mut self, island: &[usize]) {
        self.island = island.iter().copied().collect();
        for node in island {
            let links = self.nodes[*node].links.clone();
            links.into_keys().filter(|peer| !island.contains(peer)).for_each(|peer| self.disconnect(*node, peer));
        }
    }

    /// Connects two nodes at once, whatever their managers have planned.
    pub fn call(&mut self, from: usize, to: usize) {
        self.connect(from, to, DialOpts::from(self.id(to)).connection_id());
    }

    /// Makes the first follower a validator, and tells all nodes.
    pub fn bond(&mut self) {
        self.validators += 1;
        (0..self.nodes.len()).for_each(|node| self.learn_validators(node));
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            let end_ms = self.now_ms + 1_000;
            while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 < end_ms) {
                let ((at_ms, node, peer, _), event) = entry.remove_entry();
                self.now_ms = at_ms;
                if self.nodes[node].is_running {
                    self.handle(node, peer, event);
                    self.act(node);
                }
            }
            self.now_ms = end_ms;
            self.spread_votes();
        }
    }

    /// Follows one block's votes from the validators through all relays.
    fn spread_votes(&mut self) {
        let now = self.now();
        for number in 0..self.nodes.len() {
            let hops = if number < self.validators { Some(0) } else { self.has_all_validators(number).then_some(1) };
            self.nodes[number].hops = hops;
        }
        let mut reached: VecDeque<usize> = (0..self.nodes.len()).filter(|it| self.nodes[*it].hops.is_some()).collect();
        while let Some(relay) = reached.pop_front() {
            let Node { manager, kind, hops, .. } = &self.nodes[relay];
            let further = hops.map(|hops| hops + 1);
            let id = manager.own;
            let served = manager.takers.peers().filter(|peer| manager.takers.is_served(peer) && !kind.withholds);
            for taker in served.map(|peer| self.numbers[peer]).collect::<Vec<_>>() {
                let node = &mut self.nodes[taker];
                node.manager.on_relayed(&id, now);
                if node.hops.is_none() && node.links.contains_key(&relay) && node.manager.relays.contains(&id) {
                    node.hops = further;
                    reached.push_back(taker);
                }
            }
        }
    }

    fn has_all_validators(&self, node: usize) -> bool {
        (0..self.validators).all(|other| other == node || self.nodes[node].links.contains_key(&other))
    }

    fn learn_validators(&mut self, node: usize) {
        let all: Vec<_> = self.nodes[..self.validators].iter().map(|it| (it.manager.own, it.address.clone())).collect();
        let manager = &mut self.nodes[node].manager;
        manager.validators.store(Arc::new(all.iter().map(|(id, _)| *id).collect()));
        all.into_iter().for_each(|(id, address)| manager.on_announced(id, vec![address]));
    }

    fn schedule(&mut self, delay_ms: u64, node: usize, peer: usize, event: Event) {
        self.scheduled += 1;
        self.events.insert((self.now_ms + delay_ms, node, peer, self.scheduled), event);
    }

    /// Returns the delay between two nodes, from 10 to 150 ms.
    fn delay_ms(one: usize, other: usize) -> u64 {
        10 + ((one + 7) * (other + 7) % 141) as u64
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        if let Some(link) = self.nodes[from].links.get(&to) {
            self.schedule(Self::delay_ms(from, to), to, from, Event::Received(*link, message));
        }
    }

    fn can_dial(&self, from: usize, to: usize) -> bool {
        let Node { kind, is_running, .. } = self.nodes[to];
        kind.is_public && is_running && self.island.contains(&from) == self.island.contains(&to)
    }

    fn dial(&mut self, from: usize, to: usize, outcome: Event) {
        let delay_ms = if self.can_dial(from, to) { 5 * Self::delay_ms(from, to) } else { CONNECT_TIMEOUT_MS };
        self.schedule(delay_ms, from, to, outcome);
    }

    fn disconnect(&mut self, node: usize, peer: usize) {
        self.send(node, peer, Message::Close);
        if let Some(link) = self.nodes[node].links.get(&peer) {
            self.schedule(0, node, peer, Event::Received(*link, Message::Close));
        }
    }

    fn handle(&mut self, node: usize, peer: usize, event: Event) {
        let now = self.now();
        let id = self.id(peer);
        let is_reached = self.can_dial(node, peer);
        let is_linked = self.nodes[node].links.contains_key(&peer) || self.nodes[peer].links.contains_key(&node);
        let Node { manager, links, timer_ms, .. } = &mut self.nodes[node];
        match event {
            Event::Tick => self.tick(node),
            Event::Timer => {
                timer_ms.take_if(|at_ms| *at_ms <= self.now_ms);
                manager.on_timer(now);
            }
            Event::DialledBack => manager.on_dialled_back(&id, is_reached, now),
            Event::Dialled(link) if is_linked => _ = manager.dials.remove(&link), // one of crossing dials is closed (N-38)
            Event::Dialled(link) if is_reached => self.connect(node, peer, link),
            Event::Dialled(link) => manager.on_dial_failed(link, Some(id), &DialError::Aborted, now),
            Event::Received(link, message) if links.get(&peer) == Some(&link) => self.receive(node, peer, message),
            Event::Received(..) => {}
        }
    }

    fn tick(&mut self, node: usize) {
        let now = self.now();
        let lacks_votes = !self.has_all_validators(node);
        for other in (0..self.validators).filter(|other| node < self.validators && *other != node && lacks_votes) {
            let (id, address) = (self.id(other), self.nodes[other].address.clone());
            self.nodes[node].manager.dial(id, vec![address], now); // N-35
        }
        for (peer, link) in self.nodes[node].links.clone() {
            let id = self.id(peer);
            if self.nodes[peer].is_running {
                self.nodes[node].manager.peers.pinged(&id, link, Duration::ZERO, now);
            }
        }
        let manager = &mut self.nodes[node].manager;
        manager.relay_needs.set_own(lacks_votes);
        manager.extras.handles.reception.set_tip(self.now_ms / 1_000, false);
        manager.on_tick(now);
        self.schedule(1_000, node, node, Event::Tick);
    }

    fn connect(&mut self, from: usize, to: usize, link: ConnectionId) {
        let now = self.now();
        let [source, address] = [from, to].map(|node| self.nodes[node].address.clone());
        let listener = ConnectedPoint::Listener { local_addr: address.clone(), send_back_addr: source };
        let dialler = ConnectedPoint::Dialer { address, role_override: Endpoint::Dialer, port_use: PortUse::New };
        for (node, peer, endpoint) in [(from, to, dialler), (to, from, listener)] {
            let id = self.id(peer);
            self.nodes[node].links.insert(peer, link);
            self.nodes[node].manager.on_connected(id, link, &endpoint, now);
            self.schedule(2 * Self::delay_ms(from, to), node, peer, Event::Received(link, Message::Identify));
        }
        self.nodes[to].accepted += 1;
        self.act(to);
    }

    fn receive(&mut self, node: usize, peer: usize, message: Message) {
        let now = self.now();
        let id = self.id(peer);
        match message {
            Message::Identify => {
                let info = identify::Info {
                    public_key: self.nodes[peer].key.clone(),
                    protocol_version: self.nodes[peer].manager.version.clone(),
                    agent_version: String::new(),
                    listen_addrs: vec![self.nodes[peer].address.clone()],
                    protocols: vec![LINK_STATE],
                    observed_addr: self.nodes[node].address.clone(),
                    signed_peer_record: None,
                };
                self.nodes[node].manager.on_identified(id, &info, now);
                Topic::ALL.iter().for_each(|_| self.nodes[node].manager.on_subscribed(id, now));
            }
            Message::State(state) => self.nodes[node].manager.on_link_state(id, state, now),
            Message::Subscription(takes) => self.nodes[node].manager.set_taker(id, takes, now),
            Message::Announcements if self.nodes[peer].manager.validators.load().is_empty() => {}
            Message::Announcements => self.learn_validators(node),
            Message::Nodes(named) => {
                for other in named {
                    let (id, address) = (self.id(other), self.nodes[other].address.clone());
                    self.nodes[node].manager.on_found(id, vec![address], now);
                }
            }
            Message::Close => {
                self.nodes[node].links.remove(&peer);
                self.nodes[node].manager.on_gone(id, now);
            }
        }
    }

    fn act(&mut self, node: usize) {
        while let Some(action) = self.nodes[node].manager.actions.pop_front() {
            match action {
                Action::Dial(dial) => {
                    self.dial(node, self.numbers[&dial.get_peer_id().unwrap()], Event::Dialled(dial.connection_id()));
                }
                Action::DialBack(id, _) => self.dial(node, self.numbers[&id], Event::DialledBack),
                Action::Disconnect(id) => self.disconnect(node, self.numbers[&id]),
                Action::Route(id, addresses) => self.route(node, self.numbers[&id], !addresses.is_empty()),
                Action::Search => self.search(node),
                Action::Subscribe(id, takes) => self.send(node, self.numbers[&id], Message::Subscription(takes)),
                Action::Tell(id, state) => self.send(node, self.numbers[&id], Message::State(state)),
                Action::SendAnnouncements(id) => self.send(node, self.numbers[&id], Message::Announcements),
                _ => {}
            }
        }
        let now = self.now();
        let Node { manager, timer_ms, .. } = &mut self.nodes[node];
        let has_feed = manager.relays.peers().any(|peer| manager.relays.proven_feed_of(&peer).is_some());
        if manager.extras.handles.reception.set_hearing(has_feed || manager.is_validating() || !manager.needs_relays())
        {
            manager.review_soon(now);
        }
        let delay_ms = manager.deadline().map(|at| at.saturating_duration_since(now).as_millis() as u64 + 1);
        if let Some(delay_ms) = delay_ms.filter(|delay_ms| timer_ms.is_none_or(|at_ms| self.now_ms + delay_ms < at_ms))
        {
            *timer_ms = Some(self.now_ms + delay_ms);
            self.schedule(delay_ms, node, node, Event::Timer);
        }
    }

    fn route(&mut self, node: usize, peer: usize, is_routed: bool) {
        self.nodes[node].routes.remove(&peer);
        let bucket = |other: &usize| self.nodes[node].place.distance(&self.nodes[*other].place).ilog2();
        let beside = self.nodes[node].routes.iter().filter(|other| bucket(other) == bucket(&peer)).count();
        self.nodes[node].routes.extend((is_routed && beside < K_VALUE.get()).then_some(peer));
    }

    fn search(&mut self, node: usize) {
        let target = KBucketKey::new(self.rng.random::<[u8; 32]>().to_vec());
        let closest = |world: &Self, node: usize| {
            let mut routes = Vec::from_iter(world.nodes[node].routes.iter().copied());
            routes.sort_by_cached_key(|other| target.distance(&world.nodes[*other].place));
            routes.truncate(K_VALUE.get());
            routes
        };
        for peer in closest(self, node) {
            if let Some(link) = self.nodes[peer].links.get(&node) {
                let answer = Event::Received(*link, Message::Nodes(closest(self, peer)));
                self.schedule(2 * Self::delay_ms(node, peer), node, peer, answer);
            }
        }
    }
}
