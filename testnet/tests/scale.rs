//! Simulations with many validators: payments become final, and the traffic counts are consistent.

use timecoin_harness::heavy;
use timecoin_testnet::sim::scale::{Kind, Outcome, ScaleError, Shape, run, svg, table};

fn shape(validators: usize) -> Shape {
    Shape { validators, regions: 10, byzantine: 0.2, rate: 12, seconds: 1, seed: 1 }
}

fn counts_add_up(outcome: &Outcome) {
    let traffic = &outcome.traffic;
    let parts = Kind::ALL.map(|kind| traffic.of(kind));
    assert_eq!(parts.iter().map(|part| part.messages).sum::<u64>(), traffic.total().messages);
    assert_eq!(parts.iter().map(|part| part.bytes).sum::<u64>(), traffic.total().bytes);
    // One double spend among twelve payments.
    assert_eq!((outcome.payments, outcome.double_spends), (13, 1));
    // Each active validator votes Prepare and Commit once per uncontested payment. Liars vote more.
    let speaking = (outcome.shape.validators - outcome.silent) as u64;
    let votes = 2 * 11 * speaking;
    let most = votes + 2 * 2 * speaking + 4 * outcome.lying as u64;
    assert!((votes..=most).contains(&traffic.votes), "{} votes, {votes} to {most} expected", traffic.votes);
    // A validator sends its votes directly to all others, and they are not forwarded.
    let others = outcome.shape.validators as u64 - 1;
    let full_ids = traffic.votes * 32 * others;
    if timecoin_core::network::ShortIds::are_used(outcome.shape.validators) {
        assert!((traffic.votes * 6 * others..full_ids * 2 / 3).contains(&traffic.vote_id_bytes), "{traffic:?}");
    } else {
        assert_eq!(traffic.vote_id_bytes, full_ids);
    }
    assert!(traffic.of(Kind::Votes).messages <= traffic.bundles * others && traffic.bundles <= traffic.bundle_votes);
    assert!(outcome.votes_in_bundle() >= 1.0);
}

#[test]
fn ten_validators_of_which_two_are_byzantine_finalize_by_census() {
    let _permit = heavy();
    let outcome = run(&shape(10)).unwrap();
    assert_eq!((outcome.silent, outcome.lying), (1, 1));
    assert!(outcome.finality.p50 <= 1_500 && outcome.finality.p50 > 150, "{outcome:?}");
    counts_add_up(&outcome);
}

#[test]
fn fifty_validators_of_which_ten_are_byzantine_finalize_by_samples() {
    let _permit = heavy();
    let outcome = run(&shape(50)).unwrap();
    assert_eq!((outcome.silent, outcome.lying), (5, 5));
    assert!(outcome.finality.p50 <= 1_500 && outcome.finality.p50 > 150, "{outcome:?}");
    counts_add_up(&outcome);
    let (text, drawing) = (table(std::slice::from_ref(&outcome)), svg(std::slice::from_ref(&outcome)));
    assert!(text.contains("votes in a batch") && text.contains("votes in a bundle") && drawing.ends_with("</svg>\n"));
}

#[test]
fn a_hundred_validators_send_less_than_ten_kilobytes_per_payment_n_37() {
    let _permit = heavy();
    let outcome = run(&Shape { rate: 100, ..shape(100) }).unwrap();
    let traffic = &outcome.traffic;
    assert!(traffic.total().bytes < 10_000 * 100 * outcome.payments as u64, "{traffic:?}");
    assert!((1..traffic.of(Kind::Votes).messages / 50).contains(&traffic.resent_bundles), "{traffic:?}");
}

#[test]
fn the_same_shape_gives_the_same_run_and_another_seed_another() {
    let _permit = heavy();
    let first = run(&shape(10)).unwrap();
    assert_eq!(first, run(&shape(10)).unwrap());
    assert_ne!(first.traffic, run(&Shape { seed: 2, ..shape(10) }).unwrap().traffic);
}

#[test]
fn shapes_for_which_nothing_is_promised_are_refused() {
    let refused = |shape: Shape| run(&shape).unwrap_err();
    assert!(matches!(refused(Shape { validators: 0, ..shape(10) }), ScaleError::Validators));
    assert!(matches!(refused(Shape { validators: 1_025, ..shape(10) }), ScaleError::Validators));
    assert!(matches!(refused(Shape { byzantine: 0.34, ..shape(10) }), ScaleError::Byzantine));
    assert!(matches!(refused(Shape { byzantine: -0.1, ..shape(10) }), ScaleError::Byzantine));
    assert!(matches!(refused(Shape { rate: 0, ..shape(10) }), ScaleError::Payments));
}
