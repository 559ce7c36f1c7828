//! Networks and faults that are drawn from a seed (`SPEC.md` N-18, N-36).
//!
//! Each network suffers a few faults, one after the other, and then has time to settle. Four oracles watch it:
//!
//! - A follower that could dial a node with votes soon has votes itself, and keeps them.
//! - No route leads in a circle.
//! - Once the network has settled, no node changes its upstreams, or prefers one that is behind it to a validator.
//! - A follower connects with validators only so often, also while the chain is halted.
//!
//! `TIMECOIN_CROWD_SEED` selects one network, and prints its events.

use super::node::{AT_HOME, Kind, Life, PUBLIC};
use super::world::World;
use crate::bounds::PEERS_WANTED;
use crate::network::peers::peer::Role;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::ops::Range;

/// Time within which nearly all followers must have a path again, and within which all must, in seconds. The second
/// covers the longest wait of a node that lacks peers.
const SOON_SECONDS: u64 = 10;
const WAIT_SECONDS_MAX: u64 = 90;
/// Time without a change of upstreams that counts as settled, and the time within which that must begin, in seconds. A
/// relay that was silent is chosen last for 300 s.
const STEADY_SECONDS: u64 = 45;
const SETTLING_SECONDS_MAX: u64 = 420;
const HALT_SECONDS: u64 = 600;
/// Number of connections with validators that a follower may make during a fault: some at once, and then so many a minute.
const VISITS_AT_ONCE: u64 = 12;
const VISITS_PER_MINUTE: u64 = 1;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Freeze,
    /// The victims lose the validators, or the sentries in front of them, with or without a reset.
    LoseUpstream(bool),
    Restart,
    Vanish,
    /// No blocks for ten minutes, because half of the weight is down or with all validators up.
    Halt(bool),
}

struct Trial {
    seed: u64,
    world: World,
    rng: StdRng,
    sentries: Range<usize>,
    /// For each node, the seconds for which it has lacked a path that it could have dialled.
    waiting: Vec<u64>,
    /// For each node, the peers that it has ever dialled with success.
    dialled: Vec<BTreeSet<usize>>,
    /// The lengths of all such waits.
    waits: Vec<u64>,
    is_traced: bool,
}

fn draw_weights(rng: &mut StdRng) -> Vec<u64> {
    let count = [1..=4, 5..=8, 9..=12, 9..=12, 13..=30].choose(rng).cloned().unwrap();
    let spread = *[1, 1, 10, 100].choose(rng).unwrap();
    let mut weights: Vec<u64> = (0..rng.random_range(count)).map(|_| 100 * rng.random_range(1..=spread)).collect();
    if weights.len() > 1 && rng.random_bool(0.3) {
        let percent = *[34, 50, 67, 90, 98].choose(rng).unwrap();
        weights[0] = weights[1..].iter().sum::<u64>() * percent / (100 - percent);
    }
    weights
}

impl Trial {
    fn new(seed: u64, is_traced: bool) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut world = World::empty(seed, draw_weights(&mut rng));
        let validators = world.validators();
        let sentries = validators..validators + if rng.random_bool(0.3) { rng.random_range(2..=4) } else { 0 };
        let has_subnets = rng.random_bool(0.3);
        let vary = |kind: Kind, rng: &mut StdRng| Kind { subnet: has_subnets.then(|| rng.random_range(0..4)), ..kind };
        for number in 0..sentries.end {
            world.declare(vary(Kind { is_hidden: number < validators && !sentries.is_empty(), ..PUBLIC }, &mut rng));
        }
        let hidden_validators = if sentries.is_empty() { 0 } else { validators };
        for validator in 0..hidden_validators {
            let own = [0, 1].map(|offset| sentries.start + (2 * validator + offset) % sentries.len());
            world.nodes[validator].reserved = (0..validators).filter(|other| *other != validator).chain(own).collect();
            own.into_iter().for_each(|sentry| world.nodes[sentry].reserved.push(validator));
        }
        (0..sentries.end).for_each(|node| world.start(node));
        world.run(3);

        let doors = if sentries.is_empty() { 0..validators } else { sentries.start..sentries.start + 2 };
        let public_share = *[0.0, 0.1, 0.3, 1.0].choose(&mut rng).unwrap();
        for _ in 0..rng.random_range(1..=20) {
            let kind = if rng.random_bool(public_share) { PUBLIC } else { AT_HOME };
            let count = rng.random_range(1..=3);
            let seeds = doors.clone().sample(&mut rng, count);
            world.add(vary(kind, &mut rng), &seeds);
        }
        let dialled = vec![BTreeSet::new(); world.nodes.len()];
        Self { seed, dialled, waiting: vec![0; world.nodes.len()], world, rng, sentries, waits: Vec::new(), is_traced }
    }

    fn trace(&self, text: impl FnOnce() -> String) {
        if self.is_traced {
            println!("{} s: {}", self.world.now_ms / 1_000, text());
        }
    }

    /// Returns the running followers of this release.
    fn followers(&self) -> Vec<usize> {
        let is_watched = |node: &usize| self.world.nodes[*node].is_running();
        (self.sentries.end..self.world.nodes.len()).filter(is_watched).collect()
    }

    /// Returns the upstream through which a node claims its hops, unless it is a root.
    fn next_hop(&self, node: usize) -> Option<usize> {
        let own = &self.world.nodes[node];
        if !own.is_running() || own.manager.is_root() {
            return None;
        }
        let hops = own.claimed_hops()?;
        let is_next =
            |peer: &usize| own.manager.peers.get(&self.world.id(*peer)).is_some_and(|it| it.hops == Some(hops - 1));
        self.world.upstreams(node).into_iter().find(is_next)
    }

    /// Returns whether a follower could dial another node that has votes. It must also be able to know that node: from an
    /// announcement, from an earlier connection, from a search, or from a peer that it could ask now.
    fn could_dial(&self, node: usize, other: usize) -> bool {
        let World { nodes, .. } = &self.world;
        let is_named = |peer: &usize| self.world.carries(node, *peer) && nodes[*peer].routes.contains(&other);
        let is_known = || {
            other < self.sentries.end
                || self.dialled[node].contains(&other)
                || !nodes[node].manager.book.addresses(self.world.id(other)).is_empty()
                || nodes[node].routes.iter().any(is_named)
        };
        other != node && nodes[other].hops.is_some() && self.world.can_dial(node, other) && is_known()
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.world.run(1);
            let (seed, nodes) = (self.seed, self.world.nodes.len());
            let followers = self.followers();
            for node in 0..nodes {
                let route = std::iter::successors(Some(node), |node| self.next_hop(*node));
                assert!(route.take(nodes + 1).count() <= nodes, "seed {seed}: the route of {node} is a loop");

                let lasting = self.world.lasting(node);
                let is_outbound = |peer: &usize| !self.world.nodes[node].manager.peers[&self.world.id(*peer)].inbound;
                let dialled: Vec<usize> = lasting.into_iter().filter(is_outbound).collect();
                self.dialled[node].extend(dialled);
                let lacks_path = followers.contains(&node) && self.world.nodes[node].hops.is_none();
                if lacks_path && (0..nodes).any(|other| self.could_dial(node, other)) {
                    self.waiting[node] += 1;
                    self.trace(|| {
                        format!("{node} waits, with {:?} of {:?}", self.world.upstreams(node), self.world.lasting(node))
                    });
                    assert!(self.waiting[node] <= WAIT_SECONDS_MAX, "seed {seed}: {node} finds no path");
                } else if self.waiting[node] > 0 {
                    self.waits.push(std::mem::take(&mut self.waiting[node]));
                }
            }
        }
    }

    /// Runs until all followers have kept their paths and their upstreams for a while.
    fn settle(&mut self) {
        let changes =
            |trial: &Self| trial.followers().iter().map(|node| trial.world.nodes[*node].changes).sum::<usize>();
        let mut steady = 0;
        for _ in 0..SETTLING_SECONDS_MAX + STEADY_SECONDS {
            let before = changes(self);
            self.run(1);
            let is_calm = changes(self) == before && self.waiting.iter().all(|seconds| *seconds == 0);
            // Count a second as steady if nothing has changed. Ignore changes while votes cannot reach some follower,
            // since such a follower is expected to keep replacing the peers that should relay votes to it.
            let has_votes = self.followers().iter().all(|node| self.world.nodes[*node].hops.is_some());
            steady = if is_calm || (!has_votes && self.waiting.iter().all(|seconds| *seconds == 0)) {
                steady + 1
            } else {
                0
            };
            if steady == STEADY_SECONDS {
                return self.check_preferences();
            }
        }
        panic!("seed {}: the upstreams do not settle", self.seed);
    }

    fn check_preferences(&self) {
        for node in self.followers().into_iter().filter(|node| self.world.nodes[*node].hops.is_some()) {
            let manager = &self.world.nodes[node].manager;
            let has_spare_validator = manager.peers.iter().any(|(id, peer)| {
                peer.role == Role::Validator
                    && peer.hops == Some(0)
                    && peer.silence.is_none()
                    && !manager.upstreams.contains(id)
            });
            let is_behind = |id| manager.subscribers.count() > 0 && manager.peers[&id].hops > Some(1);
            let prefers_worse = has_spare_validator && manager.upstreams.peers().any(is_behind);
            assert!(!prefers_worse, "seed {}: {node} prefers a peer that is behind it", self.seed);
        }
    }

    /// Returns the upstreams of one follower, since those matter most, or any nodes.
    fn draw_victims(&mut self) -> Vec<usize> {
        let running: Vec<usize> =
            (0..self.world.nodes.len()).filter(|node| self.world.nodes[*node].is_running()).collect();
        let follower = self.followers().choose(&mut self.rng).copied().unwrap_or(0);
        let mut victims = match self.rng.random_range(0..4) {
            0 => self.world.upstreams(follower),
            1 => self.world.nodes[follower].seeds.iter().copied().chain([follower]).collect(),
            2 => running.sample(&mut self.rng, 2).copied().collect(),
            _ => running.iter().copied().filter(|_| self.rng.random_bool(0.3)).collect(),
        };
        victims.retain(|node| running.contains(node));
        victims
    }

    /// Returns the validators that are the first to have half of the weight together.
    fn half_of_the_weight(&self) -> Vec<usize> {
        let weights = &self.world.weights;
        (0..weights.len()).take_while(|node| 2 * weights[..*node].iter().sum::<u64>() < weights.iter().sum()).collect()
    }

    fn suffer(&mut self) {
        let is_hard = self.rng.random();
        let short = [Fault::Freeze, Fault::LoseUpstream(is_hard), Fault::Restart, Fault::Vanish];
        let fault =
            if self.rng.random_bool(0.05) { Fault::Halt(is_hard) } else { *short.choose(&mut self.rng).unwrap() };
        let (mut victims, seconds) = match fault {
            Fault::Halt(true) => (self.half_of_the_weight(), HALT_SECONDS),
            Fault::Halt(false) => (Vec::new(), HALT_SECONDS),
            _ => (self.draw_victims(), *[3, 10, 30, 100].choose(&mut self.rng).unwrap()),
        };
        victims.retain(|node| self.world.nodes[*node].is_running());
        self.trace(|| format!("{fault:?} of {victims:?} for {seconds} s"));
        self.world.nodes.iter_mut().for_each(|node| node.visits = 0);
        self.world.is_halted = matches!(fault, Fault::Halt(false));
        for &node in &victims {
            match fault {
                Fault::Freeze => self.world.nodes[node].life = Life::Frozen,
                Fault::LoseUpstream(is_reset) => {
                    let above = if node < self.sentries.end { self.world.validators() } else { self.sentries.end };
                    (0..above)
                        .filter(|other| !victims.contains(other))
                        .for_each(|other| self.world.cut(node, other, is_reset));
                }
                Fault::Restart | Fault::Halt(_) => self.world.stop(node),
                Fault::Vanish => self.world.kill(node),
            }
        }
        // In half of the faults, a follower also restarts, and knows only its bootstrap peers and saved peers.
        let drawn = self.followers().choose(&mut self.rng).copied();
        let restarted = if is_hard { drawn } else { None };
        if let Some(follower) = restarted {
            self.trace(|| format!("{follower} restarts"));
            self.world.stop(follower);
            self.world.start(follower);
        }
        self.run(seconds);
        for node in self.followers() {
            // A restarted follower may dial up to `PEERS_WANTED` saved validators at once. Do not count those dials.
            let at_start = if restarted == Some(node) { PEERS_WANTED } else { 0 };
            let visits = self.world.nodes[node].visits.saturating_sub(at_start) as u64;
            assert!(
                visits <= VISITS_AT_ONCE + VISITS_PER_MINUTE * seconds / 60,
                "seed {}: {node} made {visits} visits in {seconds} s",
                self.seed
            );
        }
        self.world.is_halted = false;
        self.world.cuts.clear();
        for node in victims {
            match self.world.nodes[node].life {
                Life::Frozen => self.world.nodes[node].life = Life::Running,
                Life::Vanished if node >= self.sentries.end || self.rng.random_bool(0.2) => {}
                Life::Stopped | Life::Vanished => self.world.start(node),
                Life::Running => {}
            }
        }
        self.settle();
    }
}

/// Returns the waits for a path in one network, in seconds.
fn waits(seed: u64, is_traced: bool) -> Vec<u64> {
    let mut trial = Trial::new(seed, is_traced);
    trial.trace(|| format!("weights {:?}, sentries {:?}", trial.world.weights, trial.sentries));
    trial.trace(|| format!("{:#?}", Vec::from_iter(trial.world.nodes.iter().map(|node| format!("{:?}", node.kind)))));
    trial.settle();
    // Discard the waits of the first joins. This test measures recovery from faults, and `launch.rs` measures joins.
    trial.waits.clear();
    (0..3).for_each(|_| trial.suffer());
    trial.waits
}

fn check(seeds: Range<u64>) {
    if let Ok(seed) = std::env::var("TIMECOIN_CROWD_SEED") {
        return println!("waits: {:?}", waits(seed.parse().unwrap(), true));
    }
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let run = |first| {
        Vec::from_iter(
            seeds
                .clone()
                .skip(first)
                .step_by(threads)
                .map(|seed| (seed, std::panic::catch_unwind(|| waits(seed, false)).ok())),
        )
    };
    let results: Vec<_> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|first| scope.spawn(move || run(first))).collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    let failed: Vec<u64> = results.iter().filter(|(_, waits)| waits.is_none()).map(|(seed, _)| *seed).collect();
    let mut all: Vec<(u64, u64)> =
        results.iter().flat_map(|(seed, waits)| waits.iter().flatten().map(|wait| (*wait, *seed))).collect();
    all.sort_unstable();
    let late = all.iter().filter(|(wait, _)| *wait > SOON_SECONDS).count();
    let report = format!(
        "{} networks: of {} waits for a path, {late} took over {SOON_SECONDS} s; the longest, each with its seed: {:?}",
        results.len(),
        all.len(),
        Vec::from_iter(all.iter().rev().take(5)),
    );
    println!("{report}");
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
    assert!(100 * late <= all.len(), "{report}");
}

#[test]
#[ignore = "in the full tier"]
fn followers_keep_a_working_path_in_drawn_networks_n_18_n_36() {
    let _turn = timecoin_harness::heavy();
    check(0..100);
}

#[test]
#[ignore = "`.ci/long crowd` runs it"]
fn two_thousand_drawn_networks_keep_their_paths_n_18_n_36() {
    check(0..2_000);
}
