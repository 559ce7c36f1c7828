//! Each model's small row, breadth first and depth first. If a fingerprint merges states that
//! differ, the first one found stands for both, and the count depends on the order.

use std::time::Duration;
use timecoin_harness::heavy;
use timecoin_model::agreement::{self, Agreeing};
use timecoin_model::check::{Limits, Order, Outcome, check_in};
use timecoin_model::ids::UsingIds;
use timecoin_model::losing::Losing;
use timecoin_model::paying::{self, Begin, Paying};
use timecoin_model::upgrading::Upgrading;
use timecoin_model::weights::Weighing;

/// A check that exceeds this time is incomplete, and fails its test.
const LIMITS: Limits = Limits { threads: 1, time: Duration::from_secs(600), until_broken: false };

/// Asserts that both orders find the same, and returns the outcome.
fn same_in_both_orders(check: impl Fn(Order) -> Outcome + Sync) -> Outcome {
    let (wide, deep) = std::thread::scope(|scope| {
        let deep = scope.spawn(|| check(Order::DepthFirst));
        (check(Order::BreadthFirst), deep.join().unwrap())
    });
    assert!(wide.exhaustive && deep.exhaustive && wide.broken.is_empty() && deep.broken.is_empty(), "{wide}{deep}");
    assert_eq!((wide.states, wide.local_states), (deep.states, deep.local_states), "{wide}{deep}");
    wide
}

#[test]
#[ignore = "in the full tier"]
fn agreement_has_the_same_states_in_both_orders() {
    let _permit = heavy();
    let bounds = agreement::Bounds { weights: [1; 4], byzantine_turn: 0, rounds: 0, crashes: 1, noise: false };
    same_in_both_orders(|order| check_in(order, Agreeing::new(bounds), LIMITS));
}

/// The composed search fixes its local states beforehand, so only the plain one can differ.
#[test]
#[ignore = "in the full tier"]
fn payments_have_the_same_states_in_both_orders() {
    let _permit = heavy();
    let bounds = paying::Bounds {
        begin: Begin::Genesis,
        payments: 2,
        blocks: 0,
        rounds: 0,
        crashes: 1,
        noise: false,
        exact: false,
    };
    same_in_both_orders(|order| check_in(order, Paying::new(bounds), LIMITS));
    let bounds = paying::Bounds { payments: 1, blocks: 1, crashes: 0, ..bounds };
    same_in_both_orders(|order| check_in(order, Paying::new(bounds), LIMITS));
}

/// Regression test: the fingerprint lacked the clock, the votes and the journal.
#[test]
#[ignore = "in the full tier"]
fn old_and_new_programs_agree_across_a_change_of_the_rules_u_3_u_5() {
    let _permit = heavy();
    let outcome = same_in_both_orders(|order| check_in(order, Upgrading::new(false), LIMITS));
    assert!(outcome.is_proof(), "{outcome}");
}

#[test]
#[ignore = "in the full tier"]
fn lost_blocks_and_stale_exports_never_make_a_validator_contradict_itself_d_16() {
    let _permit = heavy();
    let outcome = same_in_both_orders(|order| check_in(order, Losing::default(), LIMITS));
    assert!(outcome.is_proof(), "{outcome}");
}

#[test]
#[ignore = "in the full tier"]
fn weight_follows_presence_in_steps_and_no_set_is_left_to_seats_v_6_v_7() {
    let _permit = heavy();
    let outcome = same_in_both_orders(|order| check_in(order, Weighing::new(1), LIMITS));
    assert!(outcome.is_proof(), "{outcome}");
}

#[test]
fn an_id_is_used_once_and_only_by_its_owner_l_14() {
    let outcome = same_in_both_orders(|order| check_in(order, UsingIds::default(), LIMITS));
    assert!(outcome.is_proof(), "{outcome}");
}
