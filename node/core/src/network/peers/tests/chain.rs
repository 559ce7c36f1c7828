//! Stands in for the rest of each node: a block a second, the validators' announcements, and the driver's view of its
//! sources (`SPEC.md` P-10).

use super::node::Node;
use super::world::World;
use crate::bounds::{FOLLOWER_PATIENCE_MS, SOURCE_OVERLAP_MS};
use crate::network::KnownPeer;
use crate::network::peers::Sources;
use crate::network::peers::peer::Role;
use libp2p::multiaddr::Protocol;
use std::sync::Arc;
use std::time::Duration;

/// Time after which a block or the votes of a weak quorum are overdue.
const OVERDUE_AFTER: Duration = Duration::from_millis(FOLLOWER_PATIENCE_MS + 2_000);

/// A set of validators, one bit for each.
type Voters = u64;

impl World {
    /// Returns whether some validators have more than so many thirds of the weight.
    fn has_thirds(&self, voters: Voters, thirds: u64) -> bool {
        let weights = self.weights.iter().enumerate().filter(|(number, _)| voters >> number & 1 == 1);
        3 * weights.map(|(_, weight)| weight).sum::<u64>() > thirds * self.weights.iter().sum::<u64>()
    }

    /// Returns each node that a running node serves, after its relay.
    fn relayed(&self) -> Vec<(usize, usize)> {
        let mut pairs = Vec::new();
        for (relay, Node { manager, kind, .. }) in self.nodes.iter().enumerate() {
            let served = manager.subscribers.peers().filter(|id| manager.subscribers.is_served(id) && !kind.withholds);
            let subscribers = served.map(|id| self.numbers[id]).filter(|node| self.carries(relay, *node));
            pairs.extend(subscribers.filter(|node| self.upstreams(*node).contains(&relay)).map(|node| (relay, node)));
        }
        pairs
    }

    /// Follows one block's votes from the validators through all relays, a hop at a time.
    pub(crate) fn spread_votes(&mut self) {
        let now = self.now();
        let validators = 0..self.validators();
        let is_direct =
            |node: usize, voter: usize| self.carries(node, voter) || (node == voter && self.nodes[node].is_running());
        let direct_of = |node| validators.clone().filter(|voter| is_direct(node, *voter)).map(|voter| 1 << voter).sum();
        let direct: Vec<Voters> = (0..self.nodes.len()).map(direct_of).collect();
        let relayed = self.relayed();
        let mut by_hops = vec![direct.clone()];
        loop {
            let last = &by_hops[by_hops.len() - 1];
            let mut further = last.clone();
            relayed.iter().for_each(|(relay, node)| further[*node] |= last[*relay]);
            if further == *last {
                break;
            }
            by_hops.push(further);
        }
        let heard = &by_hops[by_hops.len() - 1];
        // In this model, a validator signs only while it receives the votes of over two thirds of the weight.
        let signing = validators.clone().filter(|voter| self.has_thirds(heard[*voter], 2) && !self.is_halted);
        let voters = Some(signing.map(|voter| 1 << voter).sum()).filter(|it| self.has_thirds(*it, 2)).unwrap_or(0);
        self.height += u64::from(voters != 0);

        let heights: Vec<u64> = self.nodes.iter().map(|node| node.height).collect();
        for number in 0..self.nodes.len() {
            let hops = by_hops.iter().position(|heard| self.has_thirds(heard[number] & voters, 2));
            // A node that hears no quorum of votes still advances, by fetching blocks from its highest peer.
            let peers = self.nodes[number].links.keys().filter(|peer| self.carries(number, **peer));
            let height = if hops.is_some() { Some(self.height) } else { peers.map(|peer| heights[*peer]).max() };
            let has_heard = self.has_thirds(heard[number] & voters, 1);
            let node = &mut self.nodes[number];
            node.hops = hops.map(|hops| hops + usize::from(!validators.contains(&number)));
            if let Some(height) = height.filter(|height| *height > node.height) {
                node.height = height;
                node.block_at = if voters == 0 { node.block_at } else { now };
            }
            node.heard_at = if has_heard { now } else { node.heard_at };
            for voter in validators.clone().filter(|voter| (direct[number] & voters) >> voter & 1 == 1) {
                let id = self.id(voter);
                self.nodes[number].manager.on_votes(&id, false, now);
            }
        }
        for (relay, node) in relayed {
            // A relay passes on only the votes of others, so it delivers nothing if it has heard just its own.
            if heard[relay] & voters & !(if validators.contains(&relay) { 1 << relay } else { 0 }) != 0 {
                let id = self.id(relay);
                self.nodes[node].manager.on_votes(&id, true, now);
            }
        }
        self.announce(heard);
    }

    /// Delivers the announcements of this second, at intervals that double up to 30 s (N-34).
    fn announce(&mut self, heard: &[Voters]) {
        let now = self.now();
        for voter in 0..self.validators() {
            let age = (now - self.nodes[voter].started).as_secs();
            if age.is_power_of_two() && age < 30 || age.is_multiple_of(30) {
                let announcement = self.announcements().swap_remove(voter);
                for (node, heard) in self.nodes.iter_mut().zip(heard).skip(self.weights.len()) {
                    if heard >> voter & 1 == 1 {
                        node.manager.on_suggested(vec![announcement.clone()], Vec::new(), now);
                    }
                }
            }
        }
    }

    /// Returns each validator's node and weight. A hidden one names its circuits through its sentries.
    pub fn announcements(&self) -> Vec<(KnownPeer, u64)> {
        let announcement = |(node, weight): (&Node, &u64)| {
            let sentries = node.reserved.iter().filter(|peer| **peer >= self.validators());
            let circuits = sentries.map(|sentry| self.nodes[*sentry].full_address().with(Protocol::P2pCircuit));
            let addresses = if node.kind.is_hidden { circuits.collect() } else { vec![node.address.clone()] };
            ((node.manager.own, addresses), *weight)
        };
        self.nodes.iter().zip(&self.weights).map(announcement).collect()
    }

    pub(crate) fn learn_validators(&mut self, node: usize) {
        let (all, now) = (self.announcements(), self.now());
        let is_follower = node >= self.validators();
        let manager = &mut self.nodes[node].manager;
        manager.validators.store(Arc::new(all.iter().map(|((id, _), _)| *id).collect()));
        manager.on_suggested(if is_follower { all } else { Vec::new() }, Vec::new(), now);
        manager.review_soon(now);
    }

    /// Does the work of `ValidatorDiscovery` for one second.
    pub(crate) fn run_discovery(&mut self, node: usize) {
        let now = self.now();
        let is_missing = |other: &usize| *other != node && !self.nodes[node].links.contains_key(other);
        let missing: Vec<usize> = (0..self.validators()).filter(is_missing).collect();
        let to_dial: &[usize] = if node < self.validators() { &missing } else { &[] };
        for other in to_dial {
            let (id, address) = (self.nodes[*other].manager.own, self.nodes[*other].address.clone());
            if !self.nodes[node].manager.dials.values().any(|(target, _)| *target == super::super::Target::Peer(id)) {
                self.nodes[node].manager.dial(id, vec![address], now);
            }
        }
        let Node { manager, height, started, block_at, .. } = &self.nodes[node];
        manager.config.relay_needs.set_own(!missing.is_empty());
        manager.config.handles.reception.set_tip(*height, now >= *started.max(block_at) + OVERDUE_AFTER);
    }

    /// Does the work of `GapDetector`.
    pub(crate) fn run_driver(&mut self, node: usize) {
        let now = self.now();
        let manager = &self.nodes[node].manager;
        let position = manager.config.handles.position.load_full();
        let working = || manager.peers.iter().filter(|(id, peer)| peer.ready && !position.frozen.contains(id));
        let connected = working().filter(|(_, peer)| peer.role == Role::Validator).map(|(id, _)| self.numbers[id]);
        let own = Some(node).filter(|node| *node < self.validators());
        let has_weak_quorum = self.has_thirds(connected.chain(own).map(|voter| 1 << voter).sum(), 1);

        let Node { manager, feeds, heard_at, .. } = &mut self.nodes[node];
        let present: Vec<_> =
            manager.upstreams.peers().filter_map(|id| Some((id, (*position.feeds.get(&id)?)?))).collect();
        feeds.retain(|feed, _| present.iter().any(|(_, other)| other == feed));
        let is_unbroken = has_weak_quorum || feeds.values().any(|since| *since <= now);
        let wait = Duration::from_millis(if is_unbroken { SOURCE_OVERLAP_MS } else { 0 });
        for (_, feed) in &present {
            feeds.entry(*feed).and_modify(|since| *since = (*since).min(now + wait)).or_insert(now + wait);
        }
        let relays = present.iter().filter(|(_, feed)| feeds[feed] <= now).map(|(id, _)| *id).collect();
        let has_source = !feeds.is_empty();
        let reception = &manager.config.handles.reception;
        let has_changed = reception.set_sources(Sources { has_weak_quorum, relays })
            | reception.set_hearing(has_weak_quorum || (has_source && now < *heard_at + OVERDUE_AFTER));
        if has_changed {
            manager.review_soon(now);
        }
    }
}
