//! Checks all invariants in simulated networks with faults.

mod strangers;

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_harness::heavy;
use timecoin_protocol::rules::RuleSet;
use timecoin_testnet::sim::seeds::run_each;
use timecoin_testnet::sim::{
    self, Accidents, DiskFaults, Fault, Invariant, NetworkFaults, Report, Scenario, SetFigures, Violation,
};

fn run(scenario: &Scenario) -> Result<Report, Violation> {
    run_with(scenario, &Accidents::default())
}

fn run_with(scenario: &Scenario, accidents: &Accidents) -> Result<Report, Violation> {
    sim::run(scenario, accidents, None).map(|(report, _)| report)
}

#[test]
fn the_same_seed_gives_the_same_run_byte_for_byte() {
    let _permit = heavy();
    for seed in [7, 8, 9] {
        let scenario = Scenario::from_seed(seed);
        let (one, other) = (run(&scenario).unwrap(), run(&scenario).unwrap());
        assert_eq!(one.trace, other.trace, "seed {seed}");
        assert_eq!(one, other);
    }
    assert_ne!(run(&Scenario::calm(1)).unwrap().trace, run(&Scenario::calm(2)).unwrap().trace);
}

#[test]
fn the_number_of_threads_changes_nothing() {
    let _permit = heavy();
    let all = |threads| run_each(0..4, threads, |seed| run(&Scenario::from_seed(seed)), |_| {});
    assert_eq!(all(1), all(3));
}

#[test]
fn nothing_is_violated_under_faults() {
    let _permit = heavy();
    let runs_with_groups = AtomicUsize::new(0);
    let runs_that_gain_ids = AtomicUsize::new(0);
    let sets = Mutex::new(SetFigures::default());
    let run_seed = |seed| {
        let accidents = Accidents::from_seed(seed);
        let (report, figures) = sim::run(&Scenario::from_seed(seed), &accidents, None)?;
        sets.lock().unwrap().add(figures);
        let first = accidents.first_rules.map_or(1, RuleSet::number);
        let rules = u64::from(first) + report.count(Fault::RulesChanged);
        runs_with_groups.fetch_add(usize::from(rules >= 4), Ordering::Relaxed);
        let gains_ids = accidents.ids && first < 5 && rules >= 5;
        runs_that_gain_ids.fetch_add(usize::from(gains_ids), Ordering::Relaxed);
        Ok(report)
    };
    let outcome = run_each(0..64, 2, run_seed, |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    // Only runs that reach rule set 4 settle the payments of the group (L-13).
    assert!(runs_with_groups.load(Ordering::Relaxed) > 5, "{runs_with_groups:?}");
    assert!(runs_that_gain_ids.load(Ordering::Relaxed) > 5, "{runs_that_gain_ids:?}");
    // Weights move (V-6), strangers come and go, and few runs leave the assumption (V-8).
    let sets = sets.into_inner().unwrap();
    assert!(sets.steps_up > 20 && sets.steps_down > 20 && sets.seats > 20, "{sets}");
    assert!(sets.vanished > 0 && sets.returned > 0 && sets.runs_outside() <= 3, "{sets}");
    let report = outcome.report;
    // All double spends are settled despite faults and liars. A run that does not complete two
    // epochs also fails.
    assert!(report.seals > 400, "{report}");
    // Some joining validators are online and vote.
    assert!(report.joiners_precommits > 100, "{report}");
    // Most equivocators are caught before the run ends, and lose their vote.
    assert!(report.caught * 4 > report.contradicted * 3 && report.removed * 4 > report.caught * 3, "{report}");
    // Some of them withdraw their bonds, which burns a part (L-12).
    assert!(report.burned > 0, "{report}");
    // Each start is a gap (P-10).
    assert!(sets.gaps > 300, "{sets}");
    // Nodes fail with several turns in flight (D-1).
    assert!(sets.turns_lost > 50, "{sets}");
    let faults = [
        Fault::Lost,
        Fault::Twice,
        Fault::Upgraded,
        Fault::RulesChanged,
        Fault::Late,
        Fault::Partition,
        Fault::OneWay,
        Fault::Flapping,
        Fault::PowerLost,
        Fault::PowerLostAtStart,
        Fault::Killed,
        Fault::KilledSending,
        Fault::Stopped,
        Fault::StoppedQuiet,
        Fault::DiskFull,
        Fault::DiskSlow,
        Fault::OldLedger,
        Fault::OldImage,
        Fault::OldMachine,
        Fault::HistoryLost,
        Fault::SigningDisabled,
        Fault::Lie,
        Fault::Compaction,
        Fault::Checkpoint,
    ];
    for fault in faults {
        assert!(report.count(fault) > 0, "no {fault:?} in these runs\n{report}");
    }
    let invariants = [
        Invariant::OneWinner,
        Invariant::FinalStays,
        Invariant::Agreement,
        Invariant::Supply,
        Invariant::OneSpend,
        Invariant::OneSeal,
        Invariant::OneVote,
        Invariant::Durable,
        Invariant::Remembered,
        Invariant::NeverBack,
        Invariant::Bounds,
        Invariant::LiveLog,
        Invariant::Members,
        Invariant::OnlyLiarsAccused,
        Invariant::Settled,
    ];
    for invariant in invariants {
        assert!(report.checked(invariant) > 0, "{invariant:?} was never checked\n{report}");
    }
}

/// Runs ten calm networks, whose epochs outlast the faults, with the accidents that `set` chooses.
fn survives(set: impl Fn(&mut Accidents)) -> timecoin_testnet::sim::Report {
    let mut accidents = Accidents::default();
    set(&mut accidents);
    let scenario = |seed| Scenario { epoch_blocks: 8, double_spends: 6, settle_ms: 90_000, ..Scenario::calm(seed) };
    let outcome = run_each(0..10, 2, |seed| run_with(&scenario(seed), &accidents), |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    outcome.report
}

#[test]
fn blocks_resume_when_any_number_of_validators_lose_their_data_d_16() {
    let _permit = heavy();
    let report = survives(|accidents| accidents.lost_data = 1);
    assert!(report.count(Fault::OldImage) > 15 && report.count(Fault::SigningDisabled) == 0, "{report}");
}

/// Regression test: pruning, a backup and a run without the key have each halted or forked a network.
#[test]
fn blocks_resume_after_any_pair_of_an_outage_and_upkeep_d_3_d_16_d_21() {
    let _permit = heavy();
    let mut accidents = Accidents::default();
    (accidents.upkeep_jobs, accidents.lost_data) = (12, 1);
    let sets = Mutex::new(SetFigures::default());
    let run_seed = |seed| {
        // One, three and four validators: a sole one, all needed, and one to spare.
        let weights = vec![1; [1, 3, 4][seed as usize % 3]];
        let scenario = Scenario { weights, faulty_ms: 30_000, settle_ms: 90_000, ..Scenario::calm(seed) };
        let (report, figures) = sim::run(&scenario, &accidents, None)?;
        sets.lock().unwrap().add(figures);
        Ok(report)
    };
    let outcome = run_each(0..12, 2, run_seed, |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    assert_eq!(outcome.report.count(Fault::SigningDisabled), 0);
    let sets = sets.into_inner().unwrap();
    let counts = [sets.prunes, sets.backups, sets.restores, sets.keyless_runs, sets.snapshots];
    assert!(counts.iter().all(|count| *count > 0) && sets.runs_outside() == 0, "{sets}");
}

/// Regression test: the validator waited for the block, and the two others for its precommit.
#[test]
fn blocks_resume_when_the_only_copy_of_the_last_block_is_lost_d_16() {
    let _permit = heavy();
    let mut accidents = Accidents::default();
    accidents.lost_tip = true;
    let scenario = |seed| {
        let mut scenario = Scenario { weights: vec![1; 3], ..Scenario::calm(seed) };
        scenario.disks.tidy_blocks = if seed < 6 { 1 } else { 1_000 };
        scenario
    };
    let outcome = run_each(0..12, 2, |seed| run_with(&scenario(seed), &accidents), |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    assert_eq!(outcome.report.count(Fault::OldImage), 12);
}

#[test]
fn no_block_precedes_the_launch_when_all_dates_jump_b_12() {
    let _permit = heavy();
    assert!(survives(|accidents| accidents.launch_wait_ms = 20_000).blocks > 0);
}

#[test]
fn blocks_resume_when_validators_import_the_histories_that_they_left_behind_d_19() {
    let _permit = heavy();
    let report = survives(|accidents| accidents.histories_left_behind = 1);
    assert!(report.count(Fault::HistoryLost) > 10 && report.blockless_ms > 10_000, "{report}");
}

#[test]
fn blocks_go_on_when_the_dates_of_a_quorum_jump_b_12() {
    let _permit = heavy();
    let report = survives(|accidents| accidents.date_steps = 3);
    assert!(report.blockless_ms < 10_000, "{report}");
}

/// A clean stop keeps exactly the live records (D-4), even during recovery (D-18) or a
/// suspension (D-15).
#[test]
fn nodes_that_stop_cleanly_at_any_moment_go_on_where_they_were() {
    let _permit = heavy();
    let calm = Scenario::calm(6);
    let disks = DiskFaults { stops: 16, set_backs: 3, ..calm.disks.clone() };
    let report = run(&Scenario { weights: vec![1; 5], disks, double_spends: 6, ..calm }).unwrap();
    assert!(report.count(Fault::Stopped) > 3 && report.count(Fault::StoppedQuiet) > 0, "{report}");
}

/// The second side of a double spend arrives after the first is final, or in a block of a past
/// epoch (E-7, B-11).
#[test]
fn a_second_half_that_comes_an_epoch_later_has_lost() {
    let _permit = heavy();
    for epoch_blocks in [2, 4] {
        let late = Scenario { double_spends: 20, late_half_ms: 10_000, epoch_blocks, ..Scenario::calm(7) };
        let report = run(&late).unwrap();
        assert!(report.epochs >= 3 && report.by_votes + report.by_block >= 60, "{report}");
    }
}

/// It has 15 s to fetch a minute of blocks, while two of its nine peers withhold, delay or corrupt
/// them (N-22).
#[test]
fn a_validator_that_was_away_for_long_catches_up_among_slow_and_lying_peers() {
    let _permit = heavy();
    let mut blocks = 0;
    for seed in 0..6 {
        let calm = Scenario::calm(seed);
        let network = NetworkFaults { regions: 4, ..calm.network.clone() };
        let late = Scenario { weights: vec![1; 10], byzantine: 2, late_start_ms: 60_000, faulty_ms: 60_000, ..calm };
        let report = run(&Scenario { network, settle_ms: 15_000, ..late }).unwrap();
        assert!(report.count(Fault::Lie) > 0, "{report}");
        blocks += report.blocks;
    }
    assert!(blocks > 6 * 40, "{blocks} blocks");
}

/// A fault that no node can survive must be detected, or the checks prove nothing.
#[test]
fn a_disk_that_says_that_it_synced_and_did_not_is_caught() {
    let _permit = heavy();
    let calm = Scenario::calm(3);
    let disks = DiskFaults { forgets_syncs: true, ..calm.disks.clone() };
    let violation = run(&Scenario { disks, ..calm }).unwrap_err();
    assert!(violation.what.contains("no sync made durable"), "{violation}");
}

/// Without double-sign protection (D-15 to D-18), validators contradict forgotten votes, and the
/// checks detect it.
#[test]
fn validators_that_believe_any_history_contradict_themselves() {
    let _permit = heavy();
    let trusting = |seed| {
        let drawn = Scenario::from_seed(seed);
        let disks = DiskFaults { set_backs: 12, believes_all: true, ..drawn.disks.clone() };
        Scenario { disks, weights: vec![1; 7], byzantine: 0, double_spends: 20, epoch_blocks: 6, ..drawn }
    };
    let contradictory = |violation: &timecoin_testnet::sim::Violation| {
        let kinds = ["voted twice", "voted Prepare", "voted Commit", "sealed epoch", "proposed", "after its seal"];
        kinds.iter().any(|kind| violation.what.contains(kind))
    };
    let mut violations = (0..30).filter_map(|seed| run(&trusting(seed)).err());
    assert!(
        violations.any(|violation| contradictory(&violation)),
        "30 runs, and no validator contradicts a forgotten vote"
    );
    for seed in 0..6 {
        let scenario = trusting(seed);
        let disks = DiskFaults { believes_all: false, ..scenario.disks.clone() };
        run(&Scenario { disks, ..scenario }).unwrap();
    }
}

/// Regression test (S-13): answers from across the world took longer than the initial 100 ms wait.
/// None arrived in time to be measured, so the wait never grew and blocks settled every payment.
#[test]
fn slow_disks_and_far_regions_delay_payments_and_nothing_else() {
    let _permit = heavy();
    let calm = Scenario::calm(4);
    let network = NetworkFaults { regions: 10, ..calm.network.clone() };
    let disks = DiskFaults { sync_us: 20_000, ..calm.disks.clone() };
    let near = run(&calm).unwrap();
    let far = run(&Scenario { network, disks, ..calm }).unwrap();
    assert!(far.finality(50) > near.finality(50) + 100, "{far}\n{near}");
    // A few coincide with the end of an epoch and are settled by a block.
    assert!(far.by_votes >= 30 && far.by_votes + far.by_block == 40, "{far}");
}

/// Its own seal is a quorum (E-5).
#[test]
fn a_single_validator_closes_its_epochs() {
    let _permit = heavy();
    let report = run(&Scenario { weights: vec![1], double_spends: 5, ..Scenario::calm(3) }).unwrap();
    assert!(report.epochs >= 2 && report.by_votes + report.by_block == 45, "{report}");
}

/// Epochs are so short that many payments, and descendants of double spends, span an epoch
/// change (E-7).
#[test]
fn payments_are_settled_across_the_ends_of_short_epochs() {
    let _permit = heavy();
    let short = Scenario { weights: vec![1; 5], epoch_blocks: 2, double_spends: 20, chain_max: 4, ..Scenario::calm(4) };
    let report = run(&short).unwrap();
    assert!(report.epochs >= 3 && report.by_votes + report.by_block >= 60, "{report}");
}

/// The set follows the bonds (E-6), and withdrawn money is spendable after the unbonding time.
#[test]
fn a_validator_joins_and_another_one_leaves_and_gets_its_money() {
    let _permit = heavy();
    let scenario = Scenario { weights: vec![2, 3, 1, 1, 1, 2], joiners: 1, leavers: 1, ..Scenario::calm(5) };
    let report = run(&scenario).unwrap();
    assert!(report.epochs >= 2 && report.joiners_precommits > 0, "{report}");
    // The payments, a bond, a withdrawal, and the spend of the withdrawn money.
    assert_eq!(report.by_votes + report.by_block, 40 + 3, "{report}");
}

/// Regression test (B-10, B-11): in two-block epochs, only the first block may carry uncertified
/// payments. It came before the fallback delay, which restarted with each epoch, and slow links
/// left no time for sampling. A double spend stayed open for over a minute after healing: once with
/// a validator that withheld votes, and once with eight honest validators on two continents.
#[test]
fn double_spends_end_in_the_shortest_epochs_with_a_liar_and_slow_answers() {
    let _permit = heavy();
    let liar = Scenario {
        weights: vec![3, 1, 4, 1],
        byzantine: 1,
        network: NetworkFaults {
            regions: 10,
            loss: 0.0,
            duplication: 0.02,
            late: 0.0,
            partitions: 3,
            skew_ms: 50,
            drift_ppm: 50,
            ..Scenario::calm(20).network
        },
        disks: DiskFaults { sync_us: 1_000, crashes: 2, full: 1, tidy_blocks: 1, ..Scenario::calm(20).disks },
        epoch_blocks: 2,
        payments: 32,
        double_spends: 6,
        chain_max: 4,
        faulty_ms: 8_000,
        settle_ms: 60_000,
        ..Scenario::calm(20)
    };
    let calm = Scenario::calm(268);
    let far = Scenario {
        seed: 268,
        weights: vec![1; 8],
        leavers: 1,
        byzantine: 0,
        network: NetworkFaults { regions: 2, partitions: 1, ..calm.network },
        disks: DiskFaults { sync_us: 6_000, crashes: 1, full: 1, slow: 1, ..calm.disks },
        ..liar.clone()
    };
    for scenario in [liar, far] {
        let report = run(&scenario).unwrap();
        assert!(report.epochs >= 2, "{report}");
    }
}

/// Returns the longest time that a payment or double spend took to become final in three networks.
fn slowest_ms(validators: usize, network: &NetworkFaults) -> u64 {
    let scenario = |seed| Scenario {
        weights: vec![1; validators],
        network: network.clone(),
        // The end of an epoch would settle the conflicts, too.
        epoch_blocks: 16,
        payments: 0,
        double_spends: 12,
        settle_ms: 600_000,
        ..Scenario::calm(seed)
    };
    let outcome = run_each(0..3, 2, |seed| run(&scenario(seed)), |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    assert!(outcome.report.by_block > 0, "votes were split");
    let slowest_ms = outcome.report.finality(100);
    println!("{network:?}: settled after {slowest_ms} ms");
    slowest_ms
}

/// Only round 0 settles split votes (B-11), and its timeout was 1 s however late proposals were.
#[test]
fn double_spends_are_settled_on_a_slow_network_r_17() {
    let _permit = heavy();
    for (delay_ms, limit_ms) in [(1_100, 60_000), (2_000, 60_000), (3_000, 120_000)] {
        assert!(slowest_ms(4, &NetworkFaults { delay_ms, regions: 4, ..Scenario::calm(0).network }) < limit_ms);
    }
}

#[test]
fn double_spends_are_settled_when_the_mesh_forwards_nothing_b_13() {
    let _permit = heavy();
    assert!(slowest_ms(10, &NetworkFaults { silent_mesh: true, regions: 10, ..Scenario::calm(0).network }) < 60_000);
}

/// Without the pace of R-17 these 120 blocks take 183 s. The run fails after 219 s.
#[test]
fn absent_validators_slow_blocks_by_at_most_a_fifth_more_r_17() {
    let _permit = heavy();
    let calm = Scenario::calm(3);
    let network = NetworkFaults { absent: 3, regions: 10, ..calm.network };
    let scenario =
        Scenario { weights: vec![1; 10], byzantine: 3, network, epoch_blocks: 60, settle_ms: 214_000, ..calm };
    run(&scenario).unwrap();
}

/// Regression tests. In the first seed, a quorum boots with a wrong date before block 1 (B-12). In the second, a full
/// disk delays the creation of a node's files.
#[test]
fn accidents_at_a_first_start_halt_no_chain_and_damage_no_file() {
    let _permit = heavy();
    for seed in [2_620, 9_600_006] {
        sim::run(&Scenario::from_seed(seed), &Accidents::from_seed(seed), None).unwrap();
    }
}

/// This seed spent change thirteen times in a row, and the last payment was dust.
#[test]
fn the_workload_has_no_invalid_payment() {
    let _permit = heavy();
    run(&Scenario::from_seed(7_203_258)).unwrap();
}

/// Regression test: in epochs of two blocks, the pace fell faster than it rose. On slow links,
/// payments that full pools could not vote for were never settled by a block.
#[test]
fn payments_that_no_pool_has_room_for_are_settled_on_slow_links_in_the_shortest_epochs_r_17() {
    let _permit = heavy();
    let mut accidents = Accidents::default();
    accidents.pool_transactions_max = Some(4);
    let scenario = |seed| {
        let calm = Scenario::calm(seed);
        let network = NetworkFaults { regions: 4, delay_ms: 1_100, absent: 1, ..calm.network };
        Scenario { byzantine: 1, network, epoch_blocks: 2, payments: 24, settle_ms: 600_000, ..calm }
    };
    let outcome = run_each(0..4, 2, |seed| run_with(&scenario(seed), &accidents), |_| {});
    assert!(outcome.violations.is_empty() && outcome.report.by_block > 0, "{outcome:#?}");
}

/// Regression test: a validator without its history lost its data twice. The simulator kept the second, empty directory
/// for the remedy, and so lost the only honest copy of block 1.
#[test]
fn the_data_that_comes_back_has_the_last_block_d_16() {
    let mut accidents = Accidents::from_seed(2_939);
    accidents.rules_max = RuleSet::new(4);
    accidents.ids = false;
    accidents.first_rules = None;
    sim::run(&Scenario::from_seed(2_939), &accidents, None).unwrap();
}

/// Regression test: the power failed between a block and its record, and the validator precommitted nil in its place.
/// It then lost its history, and served the block with the first precommit.
#[test]
fn an_unrecorded_block_does_not_come_back_when_the_history_is_lost_d_3() {
    sim::run(&Scenario::from_seed(41_002_153), &Accidents::from_seed(41_002_153), None).unwrap();
}

/// All validators run without their histories at block 1, which then looks unrecorded. The real histories need it.
#[test]
fn a_start_without_the_history_removes_no_block_d_3() {
    for seed in [1_697, 2_077, 2_814] {
        sim::run(&Scenario::from_seed(seed), &Accidents::from_seed(seed), None).unwrap();
    }
}

/// The locks of a loser stay on its id, so only a block can settle the retry, or rivals that have split the votes.
#[test]
fn retries_and_rivals_of_an_id_settle_within_three_blocks_l_14_f_1_p_3() {
    let _permit = heavy();
    let mut accidents = Accidents::default();
    accidents.ids = true;
    accidents.first_rules = Some(RuleSet::IDS);
    let only_ids = |seed| Scenario { payments: 0, double_spends: 0, ..Scenario::calm(seed) };
    let outcome = run_each(0..40, 2, |seed| run_with(&only_ids(seed), &accidents), |_| {});
    assert!(outcome.violations.is_empty(), "{:#?}", outcome.violations);
    let report = outcome.report;
    assert!(report.by_block > 10 && report.finality(100) <= 3_000, "{}, {report}", report.finality(100));
}
