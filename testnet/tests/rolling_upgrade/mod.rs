//! A cluster under load is upgraded node by node, and then changes its rules by itself (U-3
//! to U-7).
//!
//! The "old" program is held back by `consensus.rules_max`. By default it is this one; `testnet/upgrade-test`
//! runs the long test with the programs of the last release.
#![cfg(unix)]

mod early_entries;
mod ids;
mod stopped;
mod turns;
mod wallets;

use crate::support::{self, options};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Output;
use timecoin_harness::{WAIT_TIMEOUT, command, within};
use timecoin_protocol::rules::RuleSet;
use timecoin_testnet::chaos::{Fleet, Traffic, complaints};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::load::{Latency, Shape};

/// Payments sent within this time of the end of an epoch count for it, in microseconds.
const WINDOW_US: u64 = 1_000_000;

async fn ask(fleet: &Fleet, node: usize, method: &'static str, params: Value) -> Value {
    let client = fleet.doors()[node].borrow().clone().unwrap();
    client.call(method, params).await.unwrap()
}

/// Waits until a node's `getblockchaininfo` is as wanted, and returns it.
async fn await_info(fleet: &Fleet, node: usize, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
    let info = async || ask(fleet, node, "getblockchaininfo", json!([])).await;
    within(&format!("node {node}, {what}"), async || Some(info().await).filter(&wanted)).await
}

async fn next_epoch(fleet: &Fleet) -> Value {
    let epoch = ask(fleet, 0, "getblockchaininfo", json!([])).await["epoch"].as_u64();
    await_info(fleet, 0, "the next epoch", |info| info["epoch"].as_u64() > epoch).await
}

/// Returns the receipt of a payment in a new block.
async fn receipt(fleet: &Fleet) -> String {
    loop {
        fleet.next_block("a block with a payment").await.unwrap();
        let hash = ask(fleet, 0, "getbestblockhash", json!([])).await;
        if let Some(txid) = ask(fleet, 0, "getblock", json!([hash])).await["tx"].get(1) {
            return ask(fleet, 0, "getreceipt", json!([txid])).await["receipt"].as_str().unwrap().to_owned();
        }
    }
}

fn run(program: &Path, arguments: &[&str]) -> Output {
    command(program).args(arguments).output().unwrap()
}

/// Upgrades `nodes` validators, of which the last sixth is late.
async fn upgrade(released: Option<PathBuf>, program: PathBuf, nodes: usize, rate: f64) {
    let directory = tempfile::tempdir().unwrap();
    let new = ClusterOptions { program, ..options(nodes, directory.path(), 12, Some("node.archive=true")) };
    let (rules, rules_before): (_, u64) = if released.is_some() { (Some(4), 4) } else { (Some(1), 2) };
    let mut old = ClusterOptions { program: released.unwrap_or(new.program.clone()), rules, ..new.clone() };
    old.settings.push(format!("consensus.rules_max={rules_before}"));
    let cluster = Cluster::start(&old).await.unwrap();
    let endpoints = cluster.endpoints().clone();
    let mut fleet = Fleet::new(cluster, &old).await.unwrap();
    let shape = Shape { rate, seconds: 300, nodes, accounts: 20, double_spends: 0.05, chains: 0.1, seed: 1 };
    let traffic = Traffic::start(fleet.doors(), &endpoints, &shape, 0).await.unwrap();
    let board = traffic.board();
    await_info(&fleet, 0, "the old program's rules", |info| info["rules"]["set"] == rules_before).await;
    let receipt_before = receipt(&fleet).await;

    // One node goes back after it has written files with the new program.
    fleet.install(0, &new).await.unwrap();
    next_epoch(&fleet).await;
    let config = directory.path().join("node-1/config.toml");
    let verify = |program| {
        let verified = run(program, &["db", "verify", "--config", config.to_str().unwrap()]);
        assert!(verified.status.success(), "{verified:?}");
    };
    fleet.install_after(0, &old, || verify(&old.program)).await.unwrap();

    let (first_late, last) = (nodes - nodes / 6, nodes - 1);
    for node in 0..first_late - 1 {
        fleet.install(node, &new).await.unwrap();
    }
    let warned = await_info(&fleet, last, "a warning", |info| info["upgrade"]["known"] == false).await;
    // Peers list only their newest two sets (U-4), so a node that is further behind hears of the older of those.
    let first_listed = (rules_before + 1).max(u64::from(RuleSet::NEWEST.number()) - 1);
    let warning = format!("ready for rule set {first_listed}, and this node is not");
    assert!(warned["warnings"].to_string().contains(&warning), "{warned}");
    let mut ordinary_us = Vec::new();
    for _ in 0..3 {
        assert_eq!(next_epoch(&fleet).await["rules"]["set"], rules_before, "less than five sixths are ready");
        ordinary_us.push(board.now_us());
    }

    fleet.install(first_late - 1, &new).await.unwrap();
    await_info(&fleet, 0, "the next rule set", |info| info["rules"]["set"].as_u64() > Some(rules_before)).await;
    let change_us = board.now_us();
    let held = await_info(&fleet, last, "the hold", |info| info["sync"] == "holding").await;
    // The late nodes are absent, so the next receipt crosses sets in which their weight fades (V-6).
    for epochs in 0.. {
        let members = ask(&fleet, 0, "masternodelist", json!([])).await;
        let is_faded = |member: &&Value| member["weight"].as_u64() < member["bond"].as_u64();
        if members.as_array().unwrap().iter().filter(is_faded).count() >= nodes - first_late {
            break;
        }
        assert!(epochs < 8, "{members}");
        next_epoch(&fleet).await;
    }
    for node in first_late..nodes {
        assert_eq!(ask(&fleet, node, "getblockcount", json!([])).await, held["blocks"]);
        fleet.install(node, &new).await.unwrap();
    }
    await_info(&fleet, 1, "the newest rule set", |info| info["rules"]["set"] == RuleSet::NEWEST.number()).await;
    let receipt_after = receipt(&fleet).await;

    traffic.stop();
    let outcome = traffic.finish(WAIT_TIMEOUT).await.unwrap();
    assert_eq!(outcome.violations, [] as [&str; 0]);
    for (node, log) in fleet.logs().iter().enumerate() {
        let lines = complaints(node, log).unwrap();
        let may_hold = node >= first_late;
        assert!(lines.iter().all(|line| may_hold && line.contains("holding")), "{lines:?}");
    }
    let log = String::from_utf8_lossy(&std::fs::read(&fleet.logs()[last]).unwrap()).into_owned();
    assert!(log.lines().any(|line| line.contains("::upgrade") && line.contains(&warning)), "{log}");
    assert!(fleet.stop().await);

    for (receipt, checker) in [(receipt_before, &new), (receipt_after, &old)] {
        let genesis = endpoints.genesis_hash.to_string();
        let checked = run(&checker.program.with_file_name("time-cli"), &["verify", &receipt, "--genesis", &genesis]);
        assert!(checked.status.success(), "{checked:?}");
    }
    verify(&new.program);
    verify(&old.program);

    // Times are printed and not asserted: they depend on the machine.
    let around = |at_us: u64| {
        let records = board.plan.payments.iter().zip(&board.records);
        let lone = records.filter(|(payment, _)| payment.pair.is_none() && payment.node < first_late - 1);
        let times = lone.filter_map(|(_, record)| record.sent.at_us().zip(record.finished.at_us()));
        Latency::of(
            times.filter(|(sent, _)| sent.abs_diff(at_us) <= WINDOW_US).map(|(sent, end)| end.saturating_sub(sent)),
        )
        .p99_ms
    };
    let ordinary: Vec<f64> = ordinary_us.into_iter().map(around).collect();
    println!(
        "{:?}\nfinality p99 in ms: {ordinary:?} at ordinary ends of epochs, {} at the change",
        outcome.payments,
        around(change_us)
    );
}

/// The late node learns of the change from the rule sets that its peers list (U-4).
#[tokio::test(flavor = "multi_thread")]
async fn a_late_node_is_warned_holds_and_goes_on_after_its_upgrade_u_4() {
    Box::pin(upgrade(None, support::timed().to_owned(), 6, 4.0)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn a_cluster_of_the_last_release_is_upgraded_without_losing_a_payment_u_7() {
    let timed = |variable| PathBuf::from(std::env::var_os(variable).expect(variable)).join("timed");
    Box::pin(upgrade(Some(timed("TIMECOIN_OLD_PROGRAMS")), timed("TIMECOIN_NEW_PROGRAMS"), 12, 25.0)).await;
}
