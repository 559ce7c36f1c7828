//! Tests of many peer managers together (`SPEC.md` N-18, N-19, N-36).

mod chain;
mod drawn;
mod faults;
mod launch;
mod node;
mod world;

use super::slots::holders;
use crate::bounds::PEERS_WANTED;
use node::{AT_HOME, Kind, PUBLIC};
use std::collections::BTreeSet;
use std::time::Instant;
use timecoin_protocol::engine::Offence;
use world::World;

const SMALL: Kind = Kind { places: 8, ..PUBLIC };

/// Starts nodes one after the other, and returns their numbers.
fn arrive(world: &mut World, count: usize, kind: Kind, seeds: &[usize]) -> Vec<usize> {
    let start = |_| {
        let node = world.add(kind, seeds);
        world.run(2);
        node
    };
    (0..count).map(start).collect()
}

fn have_votes(world: &World, nodes: &[usize]) -> bool {
    nodes.iter().all(|node| world.nodes[*node].hops.is_some() && !world.lasting(*node).is_empty())
}

#[test]
fn a_follower_keeps_all_of_eight_validators_and_two_of_more_n_18() {
    for validators in [PEERS_WANTED, 20] {
        let mut world = World::new(1, validators, PUBLIC);
        let public = arrive(&mut world, 10, PUBLIC, &[0]);
        let seeds = if validators == PEERS_WANTED { public } else { Vec::from_iter(0..validators) };
        let follower = world.add(AT_HOME, &seeds);
        world.run(40);
        let peers = world.lasting(follower);
        let direct = peers.iter().filter(|peer| **peer < validators).count();
        assert_eq!((peers.len(), direct), (PEERS_WANTED, if validators == PEERS_WANTED { validators } else { 2 }));
        assert_eq!(world.nodes[follower].manager.needs_relays(), validators > PEERS_WANTED);
    }
}

/// Regression test: each arrival made the validators announce themselves to the whole network.
#[test]
fn a_newcomer_gets_the_stored_announcements_and_only_a_first_peer_causes_gossip_n_34() {
    let mut world = World::new(10, 1, PUBLIC);
    let mut seed = 0;
    for is_first in [true, false] {
        seed = arrive(&mut world, 1, PUBLIC, &[seed])[0];
        world.run(2);
        assert!(world.nodes[seed].manager.is_validator(&world.id(0)) && world.lasting(0).contains(&seed));
        assert_eq!(world.nodes[0].manager.config.handles.greetings.take_need_for_gossip(), is_first);
    }
}

#[test]
fn newcomers_displace_no_validator_no_outbound_peer_and_not_the_older_half_n_19() {
    let mut world = World::new(2, 3, SMALL);
    let seed = arrive(&mut world, 1, SMALL, &[0])[0];
    // The early peers share a subnet and cannot be dialled, so they are the first choice for eviction. The first four
    // must survive anyway, because the oldest well-behaved peers, up to half the slots, are protected from eviction.
    let early = arrive(&mut world, 8, Kind { subnet: Some(1), ..AT_HOME }, &[seed]);
    let safe: BTreeSet<usize> = (0..3).chain(early[..4].iter().copied()).collect();
    for _ in 0..30 {
        arrive(&mut world, 1, SMALL, &[seed]);
        assert!(world.lasting(seed).is_superset(&safe));
        assert!(holders(&world.nodes[seed].manager.peers).count() <= SMALL.places);
    }
    assert!(early[4..].iter().all(|node| !world.lasting(seed).contains(node)));
    assert!(have_votes(&world, &early), "the evicted have found other nodes");
}

/// Regression test: 256 identities from one address locked out all others.
#[test]
fn an_offender_goes_first_and_then_one_of_a_crowded_subnet_n_19() {
    let mut world = World::new(3, 1, SMALL);
    let crowd = arrive(&mut world, 8, Kind { subnet: Some(1), ..AT_HOME }, &[0]);
    let offender = world.id(crowd[0]);
    world.nodes[0].manager.penalize(offender, Offence::InvalidVote, Instant::now());
    let first = arrive(&mut world, 1, AT_HOME, &[0]);
    world.run(2);
    assert!(have_votes(&world, &first) && have_votes(&world, &crowd[1..]) && !have_votes(&world, &crowd[..1]));
    let second = arrive(&mut world, 1, AT_HOME, &[0]);
    world.run(2);
    assert!(have_votes(&world, &[first[0], second[0]]));
}

#[test]
fn a_public_node_reopens_a_full_network_and_only_it_is_named_to_newcomers_n_18_n_19() {
    let mut world = World::new(4, 1, SMALL);
    let at_home = arrive(&mut world, 12, AT_HOME, &[0]);
    assert!(have_votes(&world, &at_home[..8]) && !have_votes(&world, &at_home[8..]));
    let public = world.add(PUBLIC, &[0]);
    world.run(45);
    assert!(have_votes(&world, &at_home));
    assert_eq!(world.nodes[0].routes, [public].into());
    world.kill(public);
    world.run(16);
    assert_eq!(world.nodes[0].routes, [].into());
}

#[test]
fn a_refused_node_waits_longer_each_time_and_far_longer_if_it_has_other_paths_n_18() {
    for (validators, visits) in [(1, 15..=25), (3, 3..=4)] {
        let mut world = World::new(5, validators, PUBLIC);
        world.nodes[0].manager.slots.capacity = 1;
        arrive(&mut world, 1, AT_HOME, &[0]);
        let before = world.nodes[0].accepted;
        world.add(AT_HOME, &[0]);
        world.run(600);
        let made = world.nodes[0].accepted - before;
        assert!(visits.contains(&made), "{made} visits beside {validators} validators");
    }
}

#[test]
#[ignore = "in the full tier"]
fn a_group_that_was_cut_off_notices_that_and_heals_n_18() {
    let mut world = World::new(6, 10, PUBLIC);
    let group = arrive(&mut world, 30, PUBLIC, &[0]);
    world.isolate(&group);
    world.run(5);
    assert!(group.iter().all(|node| world.nodes[*node].claimed_hops().is_none()));
    world.run(100);
    assert!(group.iter().all(|node| world.lasting(*node).len() >= PEERS_WANTED));
    world.isolate(&[]);
    world.run(20);
    assert!(have_votes(&world, &group));
}

/// Regression test: a sole validator has no path, since it needs none, and so took itself for offline.
#[test]
fn a_sole_validator_with_a_peer_gives_up_one_that_has_left_n_18() {
    let mut world = World::new(11, 1, PUBLIC);
    let leaver = arrive(&mut world, 1, PUBLIC, &[0])[0];
    world.run(5);
    world.stop(leaver);
    arrive(&mut world, 1, AT_HOME, &[0]);
    let is_known = |world: &World| world.nodes[0].manager.book.candidates().any(|it| it.peer == world.id(leaver));
    assert!(is_known(&world));
    world.run(120);
    assert!(!is_known(&world));
}

/// Regression test: with slow blocks, they were kept until TCP gave up.
#[test]
fn relays_that_answer_no_pings_are_replaced_within_seconds_n_36() {
    let mut world = World::new(9, 1, PUBLIC);
    let public = arrive(&mut world, 3, PUBLIC, &[0]);
    world.nodes[0].kind.is_public = false;
    let follower = arrive(&mut world, 1, AT_HOME, &public)[0];
    world.run(3);
    for node in public {
        if world.nodes[follower].manager.upstreams.contains(&world.id(node)) {
            world.kill(node);
        }
    }
    world.run(1);
    assert!(!have_votes(&world, &[follower]));
    world.run(6);
    assert!(have_votes(&world, &[follower]));
}

#[test]
fn relays_that_withhold_votes_are_replaced_n_36() {
    let mut world = World::new(7, 1, PUBLIC);
    let liars = arrive(&mut world, 2, Kind { withholds: true, ..PUBLIC }, &[0]);
    world.nodes[0].kind.is_public = false;
    let follower = arrive(&mut world, 1, AT_HOME, &liars);
    world.run(2);
    assert!(world.nodes[follower[0]].claimed_hops().is_some() && !have_votes(&world, &follower));
    world.nodes[0].kind.is_public = true;
    arrive(&mut world, 1, PUBLIC, &[0]);
    world.nodes[0].kind.is_public = false;
    world.run(25);
    assert_eq!(world.nodes[follower[0]].hops, Some(2));
}

/// Regression test: with slow blocks, a follower kept relays that had sent nothing yet, and had a gap meanwhile.
#[test]
fn a_relay_that_is_no_source_yet_gives_way_to_a_validator_at_once_n_36() {
    let mut world = World::new(11, PEERS_WANTED + 1, PUBLIC);
    let quiet = arrive(&mut world, 2, Kind { withholds: true, ..PUBLIC }, &[0]);
    (0..world.validators()).for_each(|node| world.nodes[node].kind.is_public = false);
    let follower = world.add(AT_HOME, &quiet);
    world.run(3);
    assert!(quiet.iter().all(|node| world.nodes[follower].manager.upstreams.contains(&world.id(*node))));
    world.call(follower, 0);
    world.run(3);
    assert!(world.upstreams(follower).contains(&0) && have_votes(&world, &[follower]));
}

#[test]
#[ignore = "in the full tier"]
fn a_follower_that_bonds_is_admitted_by_all_full_validators_n_19() {
    let mut world = World::new(8, 10, SMALL);
    let edge = world.add(AT_HOME, &[0]);
    world.isolate(&[edge]);
    arrive(&mut world, 45, AT_HOME, &[0]);
    world.isolate(&[]);
    world.run(30);
    assert!((0..10).all(|node| holders(&world.nodes[node].manager.peers).count() == SMALL.places));
    assert!(world.lasting(edge).len() < 5);
    world.bond();
    world.run(4);
    assert_eq!(world.lasting(edge), (0..10).collect());
}
