//! Tests of the checker's time limit.

use std::time::Duration;
use timecoin_harness::heavy;
use timecoin_model::check::{Limits, Outcome, check};
use timecoin_model::paying::{Begin, Bounds, Paying};
use timecoin_model::walk::walk;

/// Bounds far too large to explore within the limit.
const BOUNDS: Bounds =
    Bounds { begin: Begin::Genesis, payments: 2, blocks: 2, rounds: 1, crashes: 1, noise: true, exact: false };
const LIMITS: Limits = Limits { threads: 1, time: Duration::from_millis(1_500), until_broken: true };

/// A step takes milliseconds; the margin is for busy machines.
fn assert_in_time(outcome: &Outcome) {
    assert!(!outcome.exhaustive && outcome.broken.is_empty(), "{outcome}");
    assert!(outcome.time >= LIMITS.time && outcome.time < Duration::from_secs(30), "{outcome}");
}

/// Discoveries made before the deadline are reported, which requires replaying their paths after
/// it.
#[test]
#[ignore = "in the full tier"]
fn what_was_found_in_time_is_found() {
    let _permit = heavy();
    // The discovery is one step away, while the full search takes minutes.
    let bounds = Bounds { begin: Begin::Committed, noise: false, ..BOUNDS };
    let outcome = check(Paying::new(bounds), Limits { time: Duration::from_secs(5), ..LIMITS });
    assert!(!outcome.exhaustive, "{outcome}");
    assert!(!outcome.impossible.contains(&"the first payment is final"), "{outcome}");
}

/// Regression test: stateright checks its time limit only when threads share work, so never with
/// one thread. A random walk also kept going after finding its target.
#[test]
#[ignore = "in the full tier"]
fn checks_and_walks_of_one_thread_keep_their_time_limit() {
    let _permit = heavy();
    assert_in_time(&check(Paying::new(BOUNDS), LIMITS));
    assert_in_time(&walk(Paying::new(BOUNDS), 1, LIMITS));
}
