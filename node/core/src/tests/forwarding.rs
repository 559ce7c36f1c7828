//! Shows that a payment reaches the validators once any path exists (`SPEC.md` P-7).
//!
//! Whole nodes run in virtual time, as in `cost`. Followers hang below the validators in a drawn tree of several hops,
//! some with a second parent. Links fail while users pay, at first unnoticed. This file stands in for the swarm:
//! it forwards a message only after its node has accepted it, and names each node's uplinks.

use crate::clock::VIRTUAL_TIME;
use crate::mutex::lock;
use crate::network::{Command, Event, GossipId, InboundId, Load, OutboundId, Position};
use crate::tests::cost::load;
use crate::tests::cost::meter::Meter;
use crate::tests::cost::node::{Node, Parts};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::engine::{Status, Time, Verdict};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::wire::Topic;
use timecoin_testkit::key;

const TICK_MS: u64 = 250;
const PAYMENTS: usize = 12;
/// The time in which users pay and links fail, in milliseconds.
const TROUBLE_MS: Range<u64> = 3_000..20_000;
/// Time after the trouble within which all payments must be final: a node sends each at most once in 30 s.
const PATIENCE_MS: u64 = 40_000;

/// A follower's connection with a node that is nearer to the validators.
struct Link {
    child: usize,
    parent: usize,
    /// The time in which it loses all messages, and the part of that in which its nodes know it.
    down_ms: Range<u64>,
    noticed_ms: Range<u64>,
}

struct Network<'a> {
    nodes: Vec<Node<'a>>,
    validators: usize,
    links: Vec<Link>,
    meter: Meter,
    start: Instant,
    now_ms: u64,
    /// The messages that await a verdict, by their ids, each with its sender.
    gossiped: Vec<(usize, Topic, Vec<u8>)>,
    /// The messages that each node has seen, and so drops (N-12).
    seen: HashSet<(usize, Vec<u8>)>,
}

impl Network<'_> {
    fn is_linked(&self, one: usize, other: usize) -> bool {
        let is_it = |link: &&Link| (link.child, link.parent) == (one.max(other), one.min(other));
        let is_up = self.links.iter().filter(is_it).any(|link| !link.down_ms.contains(&self.now_ms));
        is_up || (one != other && one.max(other) < self.validators)
    }

    /// Returns the parents through which a follower believes to have a path.
    fn uplinks(&self, node: usize) -> Vec<usize> {
        let links = self.links.iter().filter(|link| link.child == node && !link.noticed_ms.contains(&self.now_ms));
        let parents = links.map(|link| link.parent);
        parents.filter(|parent| *parent < self.validators || !self.uplinks(*parent).is_empty()).collect()
    }

    /// Passes a message to the linked nodes that pass `is_recipient`. Votes only travel down.
    fn gossip(&mut self, from: usize, topic: Topic, bytes: &[u8], is_recipient: impl Fn(usize) -> bool + Copy) {
        let peer = self.nodes[from].peer();
        for to in (0..self.nodes.len()).filter(|to| is_recipient(*to)) {
            if !self.is_linked(from, to) || !self.seen.insert((to, bytes.to_vec())) {
                continue;
            }
            let id = GossipId(self.gossiped.len() as u64);
            if topic == Topic::Votes {
                let room = Load::default().try_acquire(0, 0).unwrap();
                self.nodes[to].receive(Event::Votes { peer, bytes: bytes.to_vec(), room }, &self.meter);
                self.gossip(to, topic, bytes, is_recipient);
            } else {
                self.gossiped.push((from, topic, bytes.to_vec()));
                self.nodes[to].receive(Event::Gossip { id, peer, topic, bytes: bytes.to_vec() }, &self.meter);
            }
        }
    }

    fn obey(&mut self, node: usize, command: Command) {
        let count = self.nodes.len() as u64;
        let peer = self.nodes[node].peer();
        match command {
            Command::Publish(topic, bytes) => {
                self.seen.insert((node, bytes.clone()));
                self.gossip(node, topic, &bytes, |_| true);
            }
            Command::Verdict(id, Verdict::Accept) => {
                let (from, topic, bytes) = self.gossiped[id.0 as usize].clone();
                self.gossip(node, topic, &bytes, |to| to != from);
            }
            Command::Request { id, peer: asked, kind, body } => {
                let asked = self.nodes.iter().position(|other| other.peer() == asked).unwrap();
                if self.is_linked(node, asked) {
                    let id = InboundId(id.0 * count + node as u64);
                    self.nodes[asked].receive(Event::Request { id, peer, kind, body }, &self.meter);
                }
            }
            Command::Respond(InboundId(id), body) => {
                let response = Event::Response { id: OutboundId(id / count), peer, body };
                self.nodes[(id % count) as usize].receive(response, &self.meter);
            }
            _ => {}
        }
    }

    /// Runs one turn of each node. Without `resends`, the swarm drops the stranded payments that a node hands it.
    fn tick(&mut self, resends: bool) {
        self.now_ms += TICK_MS;
        VIRTUAL_TIME.set(VIRTUAL_TIME.get().map(|now| now.plus_ms(TICK_MS)));
        for node in 0..self.nodes.len() {
            let parents = self.uplinks(node);
            let swarm = self.nodes[node].view().swarm.clone();
            let before = swarm.position.load_full();
            let uplink = |parent: &usize| {
                let new = (self.nodes[*parent].peer(), self.start + Duration::from_millis(self.now_ms));
                before.uplinks.iter().copied().find(|(peer, _)| *peer == new.0).unwrap_or(new)
            };
            swarm
                .position
                .store(Arc::new(Position { uplinks: parents.iter().map(uplink).collect(), ..Position::default() }));
            self.nodes[node].turn(&self.meter);
            while let Ok(command) = self.nodes[node].commands.try_recv() {
                self.obey(node, command);
            }
            for message in std::mem::take(&mut *lock(&swarm.resent)) {
                self.gossip(node, Topic::Transactions, &message, |to| resends && parents.contains(&to));
            }
        }
    }

    fn is_final(&self, txid: &Txid) -> bool {
        let view = self.nodes[0].view();
        let status = view.payments().outcome(txid).map(|outcome| outcome.status);
        matches!(status, Some(Status::Final(_) | Status::Committed(_)))
    }
}

fn draw_links(validators: usize, nodes: usize, rng: &mut StdRng) -> Vec<Link> {
    let mut links = Vec::new();
    for child in validators..nodes {
        let nearest = if child == validators { 0 } else { child - 1 };
        let second = Some(rng.random_range(0..child)).filter(|other| *other != nearest && rng.random_bool(0.3));
        for parent in std::iter::once(nearest).chain(second) {
            let start_ms = rng.random_range(TROUBLE_MS);
            let end_ms = if rng.random_bool(0.6) { rng.random_range(start_ms..=TROUBLE_MS.end) } else { start_ms };
            let noticed_ms = start_ms + rng.random_range(0..6_000);
            links.push(Link { child, parent, down_ms: start_ms..end_ms, noticed_ms: noticed_ms..end_ms });
        }
    }
    links
}

/// Returns the number of payments that do not become final in a drawn network.
fn stranded(seed: u64, resends: bool) -> usize {
    let mut rng = StdRng::seed_from_u64(seed);
    let keys: Vec<SecretKey> = (0..if rng.random() { 1 } else { 3 }).map(|number| key(1, number)).collect();
    let count = keys.len() + rng.random_range(2..=6);
    let (genesis, payments) = load(&keys, PAYMENTS);
    VIRTUAL_TIME.set(Some(Time(0).plus_ms(genesis.time_ms)));
    let genesis = Arc::new(genesis);
    let (parts, stages): (Vec<_>, Vec<_>) = (0..count).map(|node| Parts::open(&genesis, keys.get(node))).unzip();
    parts[..keys.len()].iter().for_each(|own| own.connect(&parts[..keys.len()]));
    let mut network = Network {
        nodes: parts.iter().zip(stages).map(|(parts, stages)| Node::start(parts, stages)).collect(),
        validators: keys.len(),
        links: draw_links(keys.len(), count, &mut rng),
        meter: Meter::new(),
        start: Instant::now(),
        now_ms: 0,
        gossiped: Vec::new(),
        seen: HashSet::new(),
    };
    for Link { child, parent, .. } in &network.links {
        network.nodes[*child].receive(Event::PeerReady(network.nodes[*parent].peer()), &network.meter);
    }
    network.nodes.iter_mut().for_each(|node| node.subscribe(std::iter::empty()));

    let plan = |_| (rng.random_range(TROUBLE_MS) / TICK_MS, rng.random_range(keys.len()..count));
    let plans: Vec<(u64, usize)> = (0..PAYMENTS).map(plan).collect();
    let stranded = |network: &Network<'_>| payments.iter().filter(|it| !network.is_final(&it.txid())).count();
    for tick in 0..(TROUBLE_MS.end + PATIENCE_MS) / TICK_MS {
        for (payment, (_, node)) in payments.iter().zip(&plans).filter(|(_, (at, _))| *at == tick) {
            network.nodes[*node].client.send([payment].into_iter());
        }
        network.tick(resends);
        if stranded(&network) == 0 {
            break;
        }
    }
    stranded(&network)
}

fn check(seeds: Range<u64>) {
    crate::platform::allow_many_files();
    for seed in seeds.clone() {
        assert_eq!(stranded(seed, true), 0, "seed {seed}");
    }
    assert!(
        seeds.into_iter().any(|seed| stranded(seed, false) > 0),
        "the senders' rebroadcasts would have been enough"
    );
}

/// Regression test: a peer that held a payment ignored its rebroadcasts, so it never became final.
#[test]
#[ignore = "in the full tier"]
fn a_payment_arrives_over_several_hops_and_through_peers_that_hold_it_p_7() {
    check(0..10);
}

#[test]
#[ignore = "`.ci/long crowd` runs it"]
fn payments_arrive_in_two_hundred_drawn_networks_p_7() {
    check(0..200);
}
