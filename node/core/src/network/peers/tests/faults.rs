//! Single faults, each with the story of a follower that was cut off.

use super::node::{AT_HOME, Kind, Life, PUBLIC};
use super::world::World;
use super::{arrive, have_votes};

/// Regression test: a validator counted as a path whatever it delivered or said.
#[test]
fn a_follower_leaves_validators_that_freeze_or_lose_the_others_n_18() {
    for is_frozen in [true, false] {
        let mut world = World::new(20, 9, PUBLIC);
        let follower = world.add(AT_HOME, &[0]);
        world.run(40);
        let own = world.lasting(follower);
        assert_eq!(own.len(), 2);
        for &validator in &own {
            world.nodes[validator].life = if is_frozen { Life::Frozen } else { Life::Running };
            (0..9).filter(|other| !own.contains(other)).for_each(|other| world.cut(validator, other, false));
        }
        world.run(1);
        assert!(!have_votes(&world, &[follower]));
        world.run(8);
        assert!(have_votes(&world, &[follower]), "frozen: {is_frozen}");
    }
}

#[test]
fn a_restarted_follower_finds_a_peer_that_worked_when_nothing_else_answers_n_18() {
    let mut world = World::new(22, 1, PUBLIC);
    let public = arrive(&mut world, 1, PUBLIC, &[0])[0];
    let follower = arrive(&mut world, 1, AT_HOME, &[0])[0];
    world.run(5);
    world.stop(follower);
    world.cut(follower, 0, true);
    world.start(follower);
    world.run(3);
    assert!(world.upstreams(follower) == [public] && have_votes(&world, &[follower]));
}

#[test]
fn a_ring_that_loses_the_validators_withdraws_its_routes_without_counting_up_n_36() {
    let mut world = World::new(23, 1, PUBLIC);
    let door = arrive(&mut world, 1, PUBLIC, &[0])[0];
    (2..7).for_each(|node| world.cut(0, node, false));
    let ring = arrive(&mut world, 5, PUBLIC, &[door]);
    world.run(30);
    assert!(have_votes(&world, &ring));
    world.stop(door);
    for _ in 0..10 {
        world.run(1);
        assert!(ring.iter().all(|node| world.nodes[*node].claimed_hops().is_none()));
    }
}

/// Regression test: it preferred any peer of another subnet to a second validator, even one that it fed itself.
#[test]
fn a_follower_prefers_a_validator_to_a_peer_that_is_behind_it_n_36() {
    let mut world = World::new(24, 9, Kind { subnet: Some(1), ..PUBLIC });
    let follower = arrive(&mut world, 1, PUBLIC, &[0])[0];
    let behind = [follower + 1, follower + 2];
    for node in behind {
        (0..9).for_each(|validator| world.cut(validator, node, false));
        world.add(PUBLIC, &[follower]);
    }
    let far = world.add(PUBLIC, &[0]);
    (0..9).for_each(|validator| world.cut(validator, far, false));
    world.call(follower, far);
    world.call(far, behind[0]);
    world.run(90);
    assert!(have_votes(&world, &[far]) && world.nodes[follower].manager.peers[&world.id(far)].is_path());
    assert!(world.upstreams(follower).iter().all(|upstream| *upstream < 9));
}

/// Regression test: its visits to a full seed had made it wait for up to a minute, also for the validator.
#[test]
fn a_follower_with_one_path_returns_to_it_at_once_however_long_it_has_sought_another_n_18() {
    for down_seconds in [1, 7, 200] {
        let mut world = World::new(25, 1, PUBLIC);
        let seed = arrive(&mut world, 1, Kind { places: 0, ..PUBLIC }, &[0])[0];
        let follower = world.add(AT_HOME, &[seed]);
        world.run(300);
        assert_eq!(world.lasting(follower), [0].into());
        world.stop(0);
        world.run(down_seconds);
        world.start(0);
        world.run(8);
        assert!(have_votes(&world, &[follower]), "after {down_seconds} s");
    }
}
