//! A slice of the simulated networks, for the quick tier. `simulation/` has the others.
#![allow(clippy::unwrap_used)]

use timecoin_testnet::sim::{self, Accidents, Scenario};

#[test]
fn payments_become_final_by_sampling_on_a_calm_network() {
    let (report, _) = sim::run(&Scenario::calm(1), &Accidents::default(), None).unwrap();
    assert_eq!(report.by_votes, 40, "{report:?}");
    assert!(report.finality(50) < 100, "{report:?}");
}

#[test]
fn double_spends_end_with_one_winner_and_what_rests_on_it_ends_with_it() {
    let (report, _) =
        sim::run(&Scenario { double_spends: 20, chain_max: 4, ..Scenario::calm(2) }, &Accidents::default(), None)
            .unwrap();
    assert!(report.by_votes + report.by_block >= 60, "{report:?}");
}

#[test]
fn the_faults_of_the_first_seeds_violate_nothing() {
    for seed in 0..2 {
        let (report, _) = sim::run(&Scenario::from_seed(seed), &Accidents::from_seed(seed), None).unwrap();
        assert!(report.by_votes + report.by_block > 0, "seed {seed}: {report}");
    }
}

/// Regression test: the path of a snapshot relied on late signatures that its block lacked, so no node accepted it.
#[test]
#[ignore = "in the full tier"]
fn a_snapshot_proves_its_block_after_the_validators_have_changed_d_20() {
    // The course of a run changes with the number of writes to the disks, so the scenario is run with several seeds.
    let (scenario, accidents) = (Scenario::from_seed(2_456), Accidents::from_seed(2_456));
    let run = |seed| sim::run(&Scenario { seed, ..scenario.clone() }, &accidents, None).unwrap().1;
    assert!((2_456..2_486).map(run).filter(|sets| sets.snapshots > 0).nth(2).is_some());
}
