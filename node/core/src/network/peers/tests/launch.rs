//! A launch day: a crowd arrives through three seeds, and a tenth of it is then replaced.

use super::node::{Kind, PUBLIC};
use super::world::World;
use crate::network::peers::slots::holders;
use rand::RngExt;
use rand::seq::IteratorRandom;

/// Time for which a path must hold to count as lasting, in seconds.
const LASTING_SECONDS: u64 = 30;

struct Launch {
    validators: usize,
    followers: usize,
    places: usize,
    arrival_seconds: usize,
}

/// A follower's history, in seconds.
#[derive(Clone, Copy, Default)]
struct Follower {
    age: u64,
    /// Length of the present path.
    served: u64,
    /// Age at which its first lasting path began.
    joined: Option<u64>,
    /// Time without a path since then.
    outage: u64,
}

impl Launch {
    fn check(&self, seed: u64) {
        let public = Kind { places: self.places, ..PUBLIC };
        let mut world = World::new(seed, self.validators, public);
        // The bootstrap nodes are validators if the random seed is even, and separate public nodes if it is odd.
        let seeds =
            [0, 1, 2].map(|founder| if seed.is_multiple_of(2) { founder } else { world.add(public, &[founder]) });
        world.run(5);
        let first = world.nodes.len();
        let mut followers: Vec<Follower> = Vec::new();
        let mut hops_max = 0;
        let replaced_at = self.arrival_seconds + 60;
        for second in 1..replaced_at + 150 {
            let mut due = self.followers * second.min(self.arrival_seconds) / self.arrival_seconds;
            if second == replaced_at {
                let leaving = (first..world.nodes.len()).sample(&mut world.rng, self.followers / 10);
                leaving.into_iter().for_each(|node| world.kill(node));
                due += self.followers / 10;
            }
            while followers.len() < due {
                let is_public = world.rng.random_bool(0.2);
                world.add(Kind { is_public, ..public }, &seeds);
                followers.push(Follower::default());
            }
            world.run(1);
            for (follower, node) in
                followers.iter_mut().zip(&world.nodes[first..]).filter(|(_, node)| node.is_running())
            {
                follower.age += 1;
                follower.served = if node.hops.is_some() { follower.served + 1 } else { 0 };
                follower.outage += u64::from(follower.joined.is_some() && node.hops.is_none());
                if follower.served >= LASTING_SECONDS {
                    follower.joined.get_or_insert(follower.age - follower.served + 1);
                    hops_max = hops_max.max(node.hops.unwrap());
                }
            }
        }
        let mut waits: Vec<u64> = followers.iter().map(|follower| follower.joined.unwrap_or(u64::MAX)).collect();
        waits.sort_unstable();
        let [median, most, all] = [50, 99, 100].map(|percent| waits[(waits.len() * percent).div_ceil(100) - 1]);
        let outage = followers.iter().map(|follower| follower.outage).max().unwrap();
        let interrupted = followers.iter().filter(|follower| follower.outage > 0).count();
        let validators = || world.nodes[..self.validators].iter().map(|node| &node.manager);
        let peers = validators().map(|manager| holders(&manager.peers).count()).sum::<usize>() / self.validators;
        let subscribers = validators().map(|manager| manager.subscribers.count()).max().unwrap();
        let connections = world.nodes.iter().map(|node| node.accepted).sum::<usize>() / followers.len();
        let report = format!(
            "seed {seed}: half have a lasting path after {median} s, 99 % after {most} s, all after {all} s, in at most \
             {hops_max} hops and with {connections} connections each; {interrupted} lose it, for at most {outage} s; a \
             validator has {peers} followers on average, and relays to at most {subscribers}"
        );
        println!("{report}");
        assert!(most <= 30 && all <= 120 && hops_max <= 4 && outage <= 30, "{report}");
    }
}

#[test]
#[ignore = "in the full tier"]
fn a_crowd_gets_in_beside_few_and_many_validators_n_18_n_19() {
    let _turn = timecoin_harness::heavy();
    Launch { validators: 4, followers: 200, places: 32, arrival_seconds: 60 }.check(0);
    Launch { validators: 10, followers: 60, places: 12, arrival_seconds: 20 }.check(1);
}

#[test]
#[ignore = "`.ci/long crowd` runs it"]
fn two_thousand_followers_get_in_with_default_limits_n_18_n_19() {
    for seed in 0..2 {
        Launch { validators: 30, followers: 2_000, places: PUBLIC.places, arrival_seconds: 600 }.check(seed);
    }
}
