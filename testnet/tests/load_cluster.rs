//! Starts, loads, checks and stops a cluster of real processes, and tests the program's exit codes.

use crate::support::{TESTNET, is_running, options, testnet, timed};
use std::net::TcpListener;
use std::time::Duration;
use timecoin_harness::{Process, command};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::endpoints;
use timecoin_testnet::load::{Connections, RunOptions, Shape, run};

/// Time allowed for the load to settle.
const SETTLE: Duration = Duration::from_secs(60);

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_under_load_finishes_every_payment_and_settles_every_double_spend() {
    let directory = tempfile::tempdir().unwrap();
    let options = ClusterOptions { block_time_ms: 500, ..options(4, directory.path(), 10, None) };
    let cluster = Cluster::start(&options).await.unwrap();
    let endpoints = cluster.endpoints().clone();
    let connections = Connections::open(&endpoints).await.unwrap();
    let shape = Shape { rate: 50.0, seconds: 3, nodes: 4, accounts: 20, double_spends: 0.1, chains: 0.3, seed: 11 };
    let report = run(&connections, &endpoints, &shape, RunOptions::new(SETTLE)).await.unwrap();

    assert_eq!(report.violations, [] as [String; 0], "{report}");
    let (counts, pairs) = (&report.counts, &report.double_spends);
    assert!(counts.sent > 100 && counts.chained > 0 && pairs.pairs > 0, "{report}");
    assert_eq!(counts.rejected_unopposed, 0, "{report}");
    // The second half of a double spend is refused if the first is final already (P-3).
    assert!(counts.accepted >= counts.sent - pairs.pairs, "{report}");
    assert_eq!(counts.committed, counts.sent - pairs.pairs, "one half of each pair, and all others\n{report}");
    assert_eq!((pairs.settled, pairs.unsettled), (pairs.pairs, 0), "{report}");
    let unopposed = counts.sent - 2 * pairs.pairs;
    assert_eq!(report.latencies.finality.count, unopposed);
    assert!(report.latencies.remote_finality.count > 0 && report.latencies.finality.p50_ms > 0.0, "{report}");
    assert!(report.blocks.transactions_max > 0 && report.pool.max > 0, "{report}");
    assert_eq!(report.processes.len(), 5, "four nodes and the generator");
    assert!(cluster.stop().await, "every node ends as asked");
}

/// Runs `testnet load` on a new cluster, and returns its report.
fn load(arguments: &str) -> serde_json::Value {
    let mut command = command(TESTNET);
    command.args(["load", "--seed=1", "--json=-"]).args(arguments.split(' ')).arg("--timed").arg(timed());
    timecoin_harness::run(&mut command).json()
}

/// Payments go one hop (N-43).
#[test]
fn connected_validators_forward_no_payments_n_43() {
    let report = load("--rate=50 --seconds=20");
    let work = &report["work"];
    assert_eq!(report["counts"]["committed"], report["counts"]["sent"], "{}", report["counts"]);
    // Nodes forward until they have left the relays of their start. With forwarding, the share is about 60 %.
    assert!(work["duplicate_payments_percent"].as_f64().unwrap() < 25.0, "{work}");
    for figure in ["signature_checks", "admissions", "bytes_received", "longest_turn_ms"] {
        assert!(work[figure].as_f64().unwrap() >= 0.99, "{work}");
    }
}

#[test]
fn batches_carry_chains_and_double_spends_as_single_requests_do() {
    let _turn = timecoin_harness::heavy();
    let report = load("--nodes=2 --rate=300 --seconds=3 --batch-ms=50 --chains=0.3 --double-spends=0.02");
    let (counts, pairs) = (&report["counts"], &report["double_spends"]);
    let count = |value: &serde_json::Value| value.as_u64().unwrap();
    assert!(count(&counts["chained"]) > 0 && count(&pairs["pairs"]) > 0, "{counts} {pairs}");
    assert_eq!(count(&counts["committed"]), count(&counts["sent"]) - count(&pairs["pairs"]), "{counts} {pairs}");
    assert_eq!(pairs["settled"], pairs["pairs"]);
    // Finality counts from a payment's arrival, so it includes half a batch's time on average.
    assert!(report["latencies"]["finality"]["p50_ms"].as_f64() > Some(20.0), "{}", report["latencies"]);
}

#[test]
fn each_payment_of_a_flood_is_committed_or_refused_as_busy_p_8() {
    let _turn = timecoin_harness::heavy();
    let report = load("--rate=6000 --seconds=3");
    let counts = &report["counts"];
    assert_eq!(counts["committed"], counts["accepted"], "{counts}");
    let busy = counts["rejected"]["busy"].as_u64().unwrap_or_default();
    assert_eq!(counts["accepted"].as_u64().unwrap() + busy, counts["sent"], "{counts}");
}

/// Regression test: while a block of over 200 payments left the pool, balances counted money twice.
#[test]
fn every_answer_about_money_is_that_of_one_state_p_9() {
    let _turn = timecoin_harness::heavy();
    let report = load("--nodes=2 --rate=500 --seconds=5 --accounts=4 --chains=0.7 --double-spends=0.02 --readers=4");
    let readers = &report["readers"];
    assert!(readers["answers"].as_u64() > Some(0) && readers["faults"] == serde_json::json!({}), "{readers}");
}

#[test]
fn up_writes_its_endpoints_and_stops_every_node_when_it_is_told_to() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("endpoints.json");
    let mut command = command(TESTNET);
    command.args(["up", "--nodes", "3", "--block-time", "200", "--dir"]).arg(directory.path());
    let mut up = Process::start(command.arg("--timed").arg(timed()));
    // `up` prints this line last, once all nodes are ready.
    while !up.line().expect("up ended by itself").contains("Ctrl-C") {}
    let endpoints = endpoints::read(&file).unwrap();
    let pids: Vec<u32> = endpoints.nodes.iter().map(|node| node.pid.unwrap()).collect();
    assert!(pids.len() == 3 && pids.iter().all(|pid| is_running(*pid)));

    up.stop("-TERM");
    assert!(!pids.iter().any(|pid| is_running(*pid)));
    assert!(directory.path().join("node-3/node.log").exists());

    let load = testnet(&["load", "--endpoints", file.to_str().unwrap(), "--seconds", "1"]);
    assert_eq!(load.status.code(), Some(5), "the nodes are gone");
    assert!(String::from_utf8_lossy(&load.stderr).contains("no node answers"));
}

#[test]
fn a_node_that_cannot_start_is_named_with_its_own_words() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    // The second port of node 1 is that of its RPC.
    let base_port = (taken.local_addr().unwrap().port() - 1).to_string();
    let up = testnet(&["up", "--nodes", "2", "--base-port", &base_port, "--timed", timed().to_str().unwrap()]);
    let message = String::from_utf8_lossy(&up.stderr);
    assert_eq!(up.status.code(), Some(1), "{message}");
    assert!(message.contains("node 1 exited unexpectedly") && message.contains("in use"), "{message}");
}

#[test]
fn a_wrong_command_line_ends_with_code_2() {
    for line in [
        &["load", "--rate", "0"][..],
        &["load", "--double-spends", "2"],
        &["load", "--batch-ms", "0"],
        &["load", "--endpoints", "/nowhere/endpoints.json"],
        &["load", "--rate", "5000", "--seconds", "3600"],
        &["up", "--nodes", "0"],
        &["up", "--timed", "/nowhere/timed"],
        &["fly"],
    ] {
        let output = testnet(line);
        assert_eq!(output.status.code(), Some(2), "{line:?}");
        assert!(!output.stderr.is_empty(), "{line:?}");
    }
}
