//! Strangers who bond and vanish, under rule sets 2 and 3 (V-6 to V-8).

use crate::support::testnet;
use std::fs::read_to_string;
use timecoin_harness::heavy;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::rules::RuleSet;
use timecoin_testnet::sim::strangers::{self, Step};
use timecoin_testnet::sim::{self, Accidents, Fault, NetworkFaults, Report, Scenario, SetFigures, Violation};

/// Runs four founders of 10,000 TIME, whose programs know the rule sets up to `rules`.
fn run(strangers: &[Vec<Step>], rules: u32) -> Result<(Report, SetFigures), Violation> {
    let mut accidents = Accidents::default();
    accidents.strangers = strangers.to_vec();
    accidents.rules_max = RuleSet::new(rules);
    sim::run(&Scenario { weights: vec![10; 4], payments: 4, ..Scenario::calm(1) }, &accidents, None)
}

/// Asserts that the strangers halt the chain under rule set 2 and not under set 3, and returns the
/// figures of set 3.
fn halt_only_set_2(strangers: &[Vec<Step>]) -> SetFigures {
    let violation = run(strangers, 2).unwrap_err();
    assert!(violation.what.contains("the chain halts"), "{violation}");
    let (report, sets) = run(strangers, 3).unwrap();
    assert_eq!((report.count(Fault::RulesChanged), sets.runs_outside()), (2, 0), "{sets}\n{report}");
    sets
}

#[test]
fn the_weight_of_vanished_strangers_fades_before_the_next_one_vanishes_v_6() {
    let _permit = heavy();
    let sets = halt_only_set_2(&strangers::vanishing_in_turn());
    // 7,000 of 47,000.
    assert_eq!((sets.vanished, sets.absent_permille), (3, 149), "{sets}");
    // Two of them are 26 %, which rule set 2 survives.
    assert_eq!(run(&strangers::vanishing_in_turn()[..2], 2).unwrap().1.absent_permille, 259);
}

#[test]
fn all_founders_change_their_keys_at_once_beside_an_absent_stranger_v_8() {
    let _permit = heavy();
    let (_, sets) = run(&strangers::changing_keys(4), 3).unwrap();
    assert_eq!((sets.keys_changed, sets.vanished, sets.runs_outside()), (4, 1, 0), "{sets}");
    assert!((1..25).contains(&sets.absent_permille), "at most 1,000 of 41,000: {sets}");
}

#[test]
fn a_large_bond_without_a_node_is_harmless_v_7() {
    let _permit = heavy();
    let sets = halt_only_set_2(&strangers::bonding_without_a_node());
    assert!(sets.seats > 0 && sets.absent_permille == 0, "{sets}");
}

#[test]
fn a_bond_that_is_raised_after_its_node_stopped_is_harmless_v_6() {
    let _permit = heavy();
    let sets = halt_only_set_2(&strangers::raising_when_absent());
    // One step of the first bond: 167 of 40,167.
    assert_eq!((sets.bonds, sets.vanished, sets.absent_permille), (2, 1, 4), "{sets}");
}

#[test]
fn six_strangers_who_sign_in_one_epoch_of_36_gather_no_weight_v_6() {
    let _permit = heavy();
    let sets = halt_only_set_2(&strangers::signing_rarely());
    assert_eq!((sets.vanished, sets.returned, sets.steps_up), (12, 6, 12), "{sets}");
    // Six steps: 7,000 of 47,000.
    assert_eq!(sets.absent_permille, 149, "{sets}");
}

/// The run checks the seats of each set, also those by lot.
#[test]
fn a_stranger_behind_a_crowd_of_abandoned_bonds_gets_a_seat_by_lot_v_7() {
    let _permit = heavy();
    let mut strangers = vec![vec![Step::Wait(1), Step::Bond(1_000)]; 10];
    strangers.push(vec![Step::Bond(6_000), Step::Wait(4), Step::Start, Step::Sign]);
    let (_, sets) = run(&strangers, 3).unwrap();
    assert!(sets.steps_up > 0 && sets.seats >= 3 * 8, "{sets}");
}

#[test]
fn a_stranger_who_holds_a_third_is_not_switched_off_v_8() {
    let _permit = heavy();
    let whale = vec![Step::Start, Step::Bond(120_000), Step::Sign, Step::Stop, Step::Wait(3)];
    let (_, sets) = run(&[whale], 3).unwrap();
    assert!(sets.steps_up > 0 && sets.vanished == 0, "{sets}");
}

/// A large validator withdraws, which leaves absent liars with half of the weight.
#[test]
fn a_run_is_named_if_liars_come_to_hold_a_third_under_set_3_and_fails_under_set_2_v_8() {
    let _permit = heavy();
    let calm = Scenario::calm(1);
    let network = NetworkFaults { absent: 2, ..calm.network };
    let weights = vec![1_000, 10, 10, 1, 20];
    let scenario = Scenario { weights, leavers: 1, byzantine: 2, network, payments: 4, faulty_ms: 500, ..calm };
    let mut accidents = Accidents::default();
    accidents.strangers = vec![Vec::new()];
    assert_eq!(sim::run(&scenario, &accidents, None).unwrap().1.lost_to_liars, [1]);
    accidents.rules_max = RuleSet::new(2);
    assert!(sim::run(&scenario, &accidents, None).is_err());
}

/// In some seeds a large validator withdraws just after a stranger vanished.
#[test]
fn a_run_is_named_if_it_halts_because_a_third_of_a_set_is_absent_v_8() {
    let _permit = heavy();
    let mut accidents = Accidents::default();
    accidents.strangers = vec![vec![Step::Start, Step::Bond(120_000), Step::Sign, Step::Wait(1), Step::Stop]];
    // Strangers begin under the newest rules, and each further set would delay this one past the withdrawal.
    accidents.rules_max = Some(RuleSet::PRESENCE);
    let figures = |seed| {
        let calm = Scenario::calm(seed);
        let scenario = Scenario {
            weights: vec![60, 10, 10, 10],
            leavers: 1,
            payments: 0,
            faulty_ms: 19_000,
            settle_ms: 60_000,
            ..calm
        };
        sim::run(&scenario, &accidents, None).unwrap().1
    };
    let halted = (0..40).map(figures).find(|sets| !sets.without_quorum.is_empty()).unwrap();
    assert!(halted.absent_permille >= 333, "{halted}");
}

/// A slice of the command in `BENCHMARKS.md`.
#[test]
fn a_testnet_outlives_its_validators_and_its_receipts_lead_from_genesis_t_5() {
    let _permit = heavy();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("receipts");
    let output = testnet(&["sim", "--life", "60", "--receipts", path.to_str().unwrap(), "--json", "-"]);
    assert!(output.status.success(), "{output:?}");
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let figure = |name: &str| printed["results"][name].as_u64().unwrap();
    assert!(figure("epochs without a halt") >= 60 && figure("nodes that vanished") >= 4, "{printed}");
    assert!((667..=834).contains(&figure("least present weight, per thousand")), "{printed}");
    assert_eq!(figure("likewise just before the next loss"), 1_000, "{printed}");
    assert!(figure("waiting keys at the end") > 8 && figure("headers in the last receipt") > 1, "{printed}");
    let genesis: Genesis = serde_json::from_str(&read_to_string(path.join("genesis.json")).unwrap()).unwrap();
    for number in 1..=3 {
        let text = read_to_string(path.join(format!("receipt-{number}.txt"))).unwrap();
        let proven = Receipt::parse(text.trim()).unwrap().check(&genesis, &[], 0).unwrap();
        assert!(proven.epoch.0 > 50, "{proven:?}");
    }
}
