//! A short version of `testnet chaos`, which kills, pauses and disconnects real processes.
#![cfg(unix)]

use crate::support::{all_gone, options};
use std::path::Path;
use std::time::Duration;
use timecoin_testnet::chaos::{Drill, Options, Report, run};
use timecoin_testnet::cluster::ClusterOptions;

/// Timeout of the whole test.
const TEST_MAX: Duration = Duration::from_secs(400);
/// Time in which all payments must reach a block after the last fault.
const SETTLE_MAX: Duration = Duration::from_secs(120);

fn cluster(directory: &Path) -> ClusterOptions {
    options(4, directory, 20, Some("rpc.unsafe_methods=true"))
}

fn usual() -> Options {
    Options { double_spends: 0.1, seed: 5, settle: SETTLE_MAX, ..Options::default() }
}

/// Makes a run, and checks that it has lost no payment and left no process behind.
async fn survives(directory: &Path, cluster: &ClusterOptions, options: &Options) -> Report {
    let run = Box::pin(run(cluster, options));
    let report = tokio::time::timeout(TEST_MAX, run).await.expect("the run ends in time").unwrap();
    let payments = &report.payments;
    assert_eq!(report.violations, [] as [String; 0], "{report}");
    assert_eq!(payments.committed, payments.planned - payments.pairs, "all but one half of each pair\n{report}");
    all_gone(directory);
    report
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_when_nodes_are_killed_paused_and_cut_off_under_load() {
    let _turn = timecoin_harness::heavy();
    let directory = tempfile::tempdir().unwrap();
    let cluster = cluster(directory.path());
    // The faults must outlast an epoch, which no number of seconds ensures.
    let options = Options { seconds: 45, kills: 6, rate: 15.0, blocks: cluster.epoch_blocks + 1, ..usual() };
    let report = survives(directory.path(), &cluster, &options).await;
    let (harm, payments) = (&report.harm, &report.payments);
    assert!(harm.kills >= 6 && harm.storms > 0 && harm.episodes > harm.storms, "{report}");
    assert!(harm.pauses + harm.cut_off > 0 && report.blocks > 20, "{report}");
    assert_eq!(payments.accepted + payments.refused, payments.planned, "{report}");
    assert!(payments.planned > 200 && payments.pairs > 5, "{report}");
    assert!(report.recovery.from_kill.count > 0 && report.recovery.stall.count == harm.storms, "{report}");
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_with_unwritable_logs_wrong_dates_and_joining_nodes() {
    // Ten blocks a second keep a core busy.
    let _turn = timecoin_harness::heavy();
    let directory = tempfile::tempdir().unwrap();
    let cluster = ClusterOptions { block_time_ms: 100, epoch_blocks: 5, ..cluster(directory.path()) };
    let drills = vec![Drill::Logs, Drill::Dates, Drill::Joins];
    let options = Options { seconds: 30, kills: 1, rate: 10.0, drills, ..usual() };
    let report = survives(directory.path(), &cluster, &options).await;
    assert!(report.harm.broken_logs > 0 && report.harm.wrong_dates > 0 && report.harm.joins > 0, "{report}");
}

/// Regression test: each of these accidents halted the network for good.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn blocks_go_on_after_two_validators_lose_their_data_and_after_a_date_a_year_ahead() {
    let directory = tempfile::tempdir().unwrap();
    // No epoch ends, so the validators must sign again in the same one.
    let cluster = ClusterOptions { epoch_blocks: 10_000, ..cluster(directory.path()) };
    let drills = vec![Drill::LostData, Drill::FutureDate];
    let options = Options { seconds: 15, kills: 0, rate: 10.0, drills, ..usual() };
    survives(directory.path(), &cluster, &options).await;
}

/// Regression test: before rule set 3, each of these halted the network for good (V-6, V-7).
#[tokio::test(flavor = "multi_thread")]
async fn blocks_go_on_after_a_bond_without_a_node_and_after_strangers_vanish_and_one_regains_its_vote() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = ClusterOptions { block_time_ms: 100, epoch_blocks: 4, ..cluster(directory.path()) };
    let drills = vec![Drill::BondWithoutNode, Drill::Strangers];
    let options = Options { seconds: 20, kills: 0, rate: 5.0, drills, ..usual() };
    survives(directory.path(), &cluster, &options).await;
}

/// Regression test: the generator gave up on a child, and sent its lost parent again only after the run.
#[tokio::test(flavor = "multi_thread")]
async fn a_payment_is_delivered_although_the_only_node_that_had_its_parent_lost_it() {
    use serde_json::{Value, json};
    use timecoin_testnet::chaos::{Fleet, Traffic};
    use timecoin_testnet::cluster::Cluster;
    use timecoin_testnet::load::Shape;
    let directory = tempfile::tempdir().unwrap();
    let options = ClusterOptions { epoch_blocks: 10_000, ..cluster(directory.path()) };
    let started = Cluster::start(&options).await.unwrap();
    let endpoints = started.endpoints().clone();
    let mut fleet = Fleet::new(started, &options).await.unwrap();
    let shape = Shape { rate: 40.0, seconds: 6, nodes: 4, accounts: 10, double_spends: 0.0, chains: 1.0, seed: 5 };
    let traffic = Traffic::start(fleet.doors(), &endpoints, &shape, 0).await.unwrap();

    let last = fleet.client().unwrap();
    last.call::<Value>("setnetworkactive", json!([false])).await.unwrap();
    timecoin_harness::within("payments that only one node has", async || {
        (last.call::<Vec<Value>>("getrawmempool", json!([])).await.unwrap().len() >= 4).then_some(())
    })
    .await;
    fleet.restart(3, |_| std::fs::remove_dir_all(directory.path().join("node-4/data")).unwrap()).await.unwrap();

    let outcome = traffic.finish(SETTLE_MAX).await.unwrap();
    assert_eq!(outcome.violations, [] as [String; 0]);
    assert_eq!(outcome.payments.committed, outcome.payments.planned);
    assert!(fleet.stop().await);
}

#[test]
fn answers_about_money_are_those_of_one_state_while_nodes_are_killed_p_9() {
    let _turn = timecoin_harness::heavy();
    let mut chaos = timecoin_harness::command(crate::support::TESTNET);
    chaos.args("chaos --seconds=8 --kills=2 --rate=50 --block-time=300 --readers=4 --seed=5 --json=-".split(' '));
    let report = timecoin_harness::run(chaos.arg("--timed").arg(crate::support::timed())).json();
    let readers = &report["readers"];
    assert!(readers["answers"].as_u64() > Some(0) && readers["faults"] == serde_json::json!({}), "{readers}");
}

#[test]
fn followers_deny_no_payment_after_a_kill_a_stop_a_cut_off_and_a_pause_p_10() {
    let mut chaos = timecoin_harness::command(crate::support::TESTNET);
    chaos.args("chaos --nodes=2 --followers=2 --seconds=12 --rate=8 --block-time=3000 --seed=5 --json=-".split(' '));
    let report = timecoin_harness::run(chaos.arg("--timed").arg(crate::support::timed())).ok().json();
    assert!(report["readers"]["answers"].as_u64() > Some(100), "{report}");
    assert!(report["gaps"]["after_restart"]["count"].as_u64() >= Some(2), "{report}");
}
