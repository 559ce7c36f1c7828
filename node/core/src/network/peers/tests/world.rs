//! Peer managers on a simulated internet.
//!
//! All choices are the managers' own. This file stands in for the network around them: connections with a delay, NAT,
//! faults and Kademlia's buckets. `chain` stands in for the rest of each node.

use super::node::{Kind, Life, Node};
use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::names::LINK_STATE;
use crate::network::peers::{Action, LinkState};
use libp2p::core::transport::PortUse;
use libp2p::core::{ConnectedPoint, Endpoint};
use libp2p::kad::{K_VALUE, KBucketKey};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{ConnectionId, DialError};
use libp2p::{PeerId, identify, ping};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};
use timecoin_protocol::wire::Topic;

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
    /// The end of a dial, and whether its peer could be reached when it began.
    Dialled(ConnectionId, bool),
    DialledBack(bool),
    Received(ConnectionId, Message),
    /// The end of a connection that this side has closed.
    Closed(ConnectionId),
}

pub(super) struct World {
    pub nodes: Vec<Node>,
    pub rng: StdRng,
    /// The weights of the first nodes, which are those of validators.
    pub weights: Vec<u64>,
    pub height: u64,
    /// Whether the validators decide no blocks, although they may all be connected.
    pub is_halted: bool,
    /// Pairs of nodes between which all packets are lost, the lower number first.
    pub cuts: BTreeSet<(usize, usize)>,
    /// Nodes that can reach only each other.
    island: BTreeSet<usize>,
    pub numbers: HashMap<PeerId, usize>,
    /// Events by time, node and its peer. That order does not depend on the order of any hash map.
    events: BTreeMap<(u64, usize, usize, u64), Event>,
    scheduled: u64,
    start: Instant,
    pub now_ms: u64,
}

impl World {
    /// Returns a world without nodes, whose first ones will be validators.
    pub fn empty(seed: u64, weights: Vec<u64>) -> Self {
        Self {
            nodes: Vec::new(),
            rng: StdRng::seed_from_u64(seed),
            weights,
            height: 0,
            is_halted: false,
            cuts: BTreeSet::new(),
            island: BTreeSet::new(),
            numbers: HashMap::new(),
            events: BTreeMap::new(),
            scheduled: 0,
            start: Instant::now(),
            now_ms: 0,
        }
    }

    /// Returns a world with connected validators of equal weight.
    pub fn new(seed: u64, validators: usize, kind: Kind) -> Self {
        let mut world = Self::empty(seed, vec![1; validators]);
        (0..validators).for_each(|_| _ = world.declare(kind));
        (0..validators).for_each(|node| world.start(node));
        world.run(3);
        world
    }

    pub fn now(&self) -> Instant {
        self.start + Duration::from_millis(self.now_ms)
    }

    pub fn validators(&self) -> usize {
        self.weights.len()
    }

    pub fn id(&self, node: usize) -> PeerId {
        self.nodes[node].manager.own
    }

    /// Returns the peers with which a node has a connection that both want to keep.
    pub(crate) fn lasting(&self, node: usize) -> BTreeSet<usize> {
        let peers = self.nodes[node].manager.peers.iter().filter(|(_, peer)| peer.is_lasting());
        peers.map(|(id, _)| self.numbers[id]).collect()
    }

    pub(crate) fn upstreams(&self, node: usize) -> Vec<usize> {
        self.nodes[node].manager.upstreams.peers().map(|id| self.numbers[&id]).collect()
    }

    /// Creates a node that does not run yet, and returns its number.
    pub fn declare(&mut self, kind: Kind) -> usize {
        let number = self.nodes.len();
        self.nodes.push(Node::new(number, kind, self.rng.random(), self.start));
        self.numbers.insert(self.id(number), number);
        let delay_ms = self.rng.random_range(0..1_000);
        self.schedule(delay_ms, number, number, Event::Tick);
        number
    }

    /// Starts a node, and returns its number.
    pub fn add(&mut self, kind: Kind, seeds: &[usize]) -> usize {
        let number = self.declare(kind);
        self.nodes[number].seeds = seeds.to_vec();
        self.start(number);
        number
    }

    /// Starts a node with the peers that it has saved.
    pub fn start(&mut self, node: usize) {
        let Node { seeds, reserved, .. } = &self.nodes[node];
        let bootstrap = seeds.iter().chain(reserved).map(|peer| self.nodes[*peer].full_address()).collect();
        let reserved = reserved.iter().map(|peer| self.id(*peer)).collect();
        let (seed, now) = (self.rng.random(), self.now());
        let saved = if self.nodes[node].knows_validators() { self.announcements() } else { Vec::new() };
        self.nodes[node].start(bootstrap, reserved, saved, seed, now);
        self.events.retain(|(_, owner, ..), event| *owner != node || matches!(event, Event::Tick));
        if node < self.validators() {
            self.learn_validators(node);
        }
    }

    /// Ends a node in good order.
    pub fn stop(&mut self, node: usize) {
        for peer in self.nodes[node].links.clone().into_keys() {
            self.send(node, peer, Message::Close);
        }
        self.nodes[node].links.clear();
        self.nodes[node].life = Life::Stopped;
    }

    /// Ends a node without a word to its peers.
    pub fn kill(&mut self, node: usize) {
        self.nodes[node].links.clear();
        self.nodes[node].life = Life::Vanished;
    }

    /// Separates these nodes from all others, and ends any earlier separation.
    pub(crate) fn isolate(&mut self, island: &[usize]) {
        self.island = island.iter().copied().collect();
        for node in island {
            let links = self.nodes[*node].links.clone();
            links.into_keys().filter(|peer| !island.contains(peer)).for_each(|peer| self.disconnect(*node, peer));
        }
    }

    /// Loses all packets between two nodes from now on. With `is_reset`, both notice the end of their connection.
    pub fn cut(&mut self, one: usize, other: usize, is_reset: bool) {
        self.cuts.insert((one.min(other), one.max(other)));
        if is_reset {
            self.disconnect(one, other);
            self.disconnect(other, one);
        }
    }

    /// Connects two nodes at once, whatever their managers have planned.
    pub fn call(&mut self, from: usize, to: usize) {
        self.connect(from, to, DialOpts::from(self.id(to)).connection_id());
    }

    /// Makes the first follower a validator, and tells all nodes.
    pub fn bond(&mut self) {
        self.weights.push(1);
        (0..self.nodes.len()).for_each(|node| self.learn_validators(node));
    }

    pub fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            let end_ms = self.now_ms + 1_000;
            while let Some(entry) = self.events.first_entry().filter(|entry| entry.key().0 < end_ms) {
                let ((at_ms, node, peer, order), event) = entry.remove_entry();
                self.now_ms = at_ms;
                let is_underway =
                    matches!(&event, Event::Received(link, _) if self.nodes[node].links.get(&peer) == Some(link));
                let is_delayed = is_underway && self.is_cut(node, peer);
                match self.nodes[node].life {
                    _ if matches!(event, Event::Tick) => self.tick(node),
                    Life::Running if !is_delayed => self.handle(node, peer, event),
                    // The node is frozen or its link is cut. TCP would keep the messages in order, so postpone the
                    // event to the next full second, the earliest time at which a fault can end.
                    Life::Running | Life::Frozen => _ = self.events.insert((end_ms, node, peer, order), event),
                    Life::Stopped | Life::Vanished => {}
                }
                if self.nodes[node].life == Life::Running {
                    self.act(node);
                }
            }
            self.now_ms = end_ms;
            self.spread_votes();
        }
    }

    fn is_cut(&self, one: usize, other: usize) -> bool {
        self.cuts.contains(&(one.min(other), one.max(other)))
    }

    /// Returns whether two nodes have a connection that carries data.
    pub fn carries(&self, one: usize, other: usize) -> bool {
        let link = |node: usize, peer| self.nodes[node].links.get(&peer);
        let are_running = self.nodes[one].is_running() && self.nodes[other].is_running();
        are_running && link(one, other).is_some() && link(one, other) == link(other, one) && !self.is_cut(one, other)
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

    pub(crate) fn can_dial(&self, from: usize, to: usize) -> bool {
        let Node { kind, reserved, .. } = &self.nodes[to];
        let is_open = kind.is_public && (!kind.is_hidden || reserved.contains(&from));
        let is_near = self.island.contains(&from) == self.island.contains(&to) && !self.is_cut(from, to);
        is_open && is_near && self.nodes[to].is_running()
    }

    fn dial(&mut self, from: usize, to: usize, outcome: fn(ConnectionId, bool) -> Event, link: ConnectionId) {
        let is_reached = self.can_dial(from, to);
        let is_answered = is_reached || (self.nodes[to].life == Life::Stopped && !self.is_cut(from, to));
        let delay_ms = if is_answered { 5 * Self::delay_ms(from, to) } else { CONNECT_TIMEOUT_MS };
        self.schedule(delay_ms, from, to, outcome(link, is_reached));
    }

    fn disconnect(&mut self, node: usize, peer: usize) {
        self.send(node, peer, Message::Close);
        if let Some(link) = self.nodes[node].links.get(&peer) {
            self.schedule(0, node, peer, Event::Closed(*link));
        }
    }

    fn handle(&mut self, node: usize, peer: usize, event: Event) {
        let now = self.now();
        let id = self.id(peer);
        let is_reached = self.can_dial(node, peer);
        let is_linked = self.nodes[node].links.contains_key(&peer) || self.carries(peer, node);
        let Node { manager, links, timer_ms, .. } = &mut self.nodes[node];
        match event {
            Event::Timer => {
                timer_ms.take_if(|at_ms| *at_ms <= self.now_ms);
                manager.on_timer(now);
            }
            Event::DialledBack(was_reached) => manager.on_dialled_back(id, was_reached, now),
            // The two nodes have dialled each other at once. Real ones would close one connection (N-38).
            Event::Dialled(link, _) if is_linked => _ = manager.dials.remove(&link),
            Event::Dialled(link, true) if is_reached => self.connect(node, peer, link),
            Event::Dialled(link, _) => manager.on_dial_failed(link, Some(id), &DialError::Aborted, now),
            Event::Received(link, message) if links.get(&peer) == Some(&link) => self.receive(node, peer, message),
            Event::Closed(link) if links.get(&peer) == Some(&link) => self.receive(node, peer, Message::Close),
            Event::Tick | Event::Received(..) | Event::Closed(_) => {}
        }
    }

    fn tick(&mut self, node: usize) {
        self.schedule(1_000, node, node, Event::Tick);
        if !self.nodes[node].is_running() {
            return;
        }
        let now = self.now();
        for (peer, connection) in self.nodes[node].links.clone() {
            let result = if self.carries(node, peer) { Ok(Duration::ZERO) } else { Err(ping::Failure::Timeout) };
            // This runs every second, but real nodes ping each connection only every two seconds.
            if (self.now_ms / 1_000 + peer as u64).is_multiple_of(2) {
                let event = ping::Event { peer: self.id(peer), connection, result };
                self.nodes[node].manager.on_ping(&event, now);
            }
        }
        self.run_discovery(node);
        self.nodes[node].manager.on_tick(now);
    }

    fn connect(&mut self, from: usize, to: usize, link: ConnectionId) {
        let now = self.now();
        if self.nodes[to].links.contains_key(&from) {
            // The listener still has a dead connection with the dialler, which the new one replaces (N-38).
            self.receive(to, from, Message::Close);
        }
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
        self.nodes[from].visits += usize::from(to < self.validators());
        self.act(to);
    }

    fn receive(&mut self, node: usize, peer: usize, message: Message) {
        let now = self.now();
        let id = self.id(peer);
        match message {
            Message::Identify => {
                let Node { key, kind, address, manager, .. } = &self.nodes[peer];
                let info = identify::Info {
                    public_key: key.public(),
                    protocol_version: manager.version.clone(),
                    agent_version: String::new(),
                    listen_addrs: if kind.is_hidden { Vec::new() } else { vec![address.clone()] },
                    protocols: vec![LINK_STATE],
                    observed_addr: self.nodes[node].address.clone(),
                    signed_peer_record: None,
                };
                self.nodes[node].manager.on_identified(id, &info, now);
                Topic::ALL.iter().for_each(|_| self.nodes[node].manager.on_subscribed(id, now));
            }
            Message::State(state) => self.nodes[node].manager.on_link_state(id, state, now),
            Message::Subscription(takes) => self.nodes[node].manager.on_relay_subscription(id, takes, now),
            Message::Announcements if !self.nodes[peer].knows_validators() => {}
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
                    self.dial(node, self.numbers[&dial.get_peer_id().unwrap()], Event::Dialled, dial.connection_id());
                }
                Action::DialBack(id, _) => {
                    let outcome = |_, is_reached| Event::DialledBack(is_reached);
                    self.dial(node, self.numbers[&id], outcome, ConnectionId::new_unchecked(0));
                }
                Action::Disconnect(id) | Action::Close(id, _) => self.disconnect(node, self.numbers[&id]),
                Action::Route(id, addresses) => self.route(node, self.numbers[&id], !addresses.is_empty()),
                Action::Search => self.search(node),
                Action::Subscribe(id, takes) => {
                    self.nodes[node].changes += 1;
                    self.send(node, self.numbers[&id], Message::Subscription(takes));
                }
                Action::Tell(id, state) => self.send(node, self.numbers[&id], Message::State(state)),
                Action::SendAnnouncements(id) => self.send(node, self.numbers[&id], Message::Announcements),
                _ => {}
            }
        }
        self.run_driver(node);
        let now = self.now();
        let Node { manager, timer_ms, .. } = &mut self.nodes[node];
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
        if is_routed && beside < K_VALUE.get() {
            self.nodes[node].routes.insert(peer);
        }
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
