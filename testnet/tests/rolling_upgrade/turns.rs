//! Operators of unequal validators upgrade under load, each by its own loop, without a word to each other.

use super::ask;
use crate::support::{self, options};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;
use timecoin_harness::{WAIT_TIMEOUT, command, output, within};
use timecoin_protocol::amount::UNITS_PER_TIME;
use timecoin_protocol::rules::RuleSet;
use timecoin_testnet::chaos::{Fleet, Traffic};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::load::Shape;

/// Shares of the weight in percent. Any one can be spared, and some pairs and triples can.
const SHARES: [u64; 7] = [28, 22, 16, 13, 10, 7, 4];

/// Creates a network whose validators have the [`SHARES`], and returns their keys.
fn found(old: &ClusterOptions) -> Vec<String> {
    let init = format!("init --validators 7 --block-time {} --epoch-blocks {}", old.block_time_ms, old.epoch_blocks);
    let mut timed = command(&old.program);
    timed.args(init.split(' ')).args(old.rules.map(|rules| format!("--rules={rules}")));
    assert!(output(timed.arg("--output").arg(&old.directory)).status.success());
    let nodes = || (1..=SHARES.len()).map(|number| old.directory.join(format!("node-{number}")));
    let key =
        |node: PathBuf| timecoin_common::files::read_key(&node.join("validator.key")).unwrap().public().to_string();
    let keys: Vec<String> = nodes().map(key).collect();
    let mut file: toml::Table = std::fs::read_to_string(old.directory.join("genesis.toml")).unwrap().parse().unwrap();
    for output in file["outputs"].as_array_mut().unwrap() {
        if let Some(bond) = output["lock"].get("bond") {
            let node = keys.iter().position(|key| bond["validator"].as_str() == Some(key)).unwrap();
            output["amount"] = i64::try_from(SHARES[node] * 10_000 * UNITS_PER_TIME).unwrap().into();
        }
    }
    for directory in nodes().chain([old.directory.clone()]) {
        std::fs::write(directory.join("genesis.toml"), file.to_string()).unwrap();
    }
    keys
}

/// Returns the share of the weight that a table shows as ready for the newest rules, in percent.
fn ready_percent(table: &Value) -> u64 {
    let rows = table["validators"].as_array().unwrap().iter();
    let ready = rows.filter(|row| row["rule_set"] == RuleSet::NEWEST.number());
    ready.map(|row| row["weight"].as_u64().unwrap()).sum::<u64>() * 100 / table["total_weight"].as_u64().unwrap()
}

async fn upgrade(released: Option<&Path>, program: &Path, block_time_ms: u64, seed: u64) {
    let directory = tempfile::tempdir().unwrap();
    let new = ClusterOptions {
        program: program.to_owned(),
        block_time_ms,
        ..options(SHARES.len(), &directory.path().join("net"), 60, None)
    };
    let old = ClusterOptions {
        program: released.unwrap_or(program).to_owned(),
        rules: Some(4),
        settings: vec!["consensus.rules_max=4".to_owned()],
        ..new.clone()
    };
    let keys = found(&old);
    let patience_s = block_time_ms; // a thousand blocks, or fifty turns
    let cluster = Cluster::start(&old).await.unwrap();
    let endpoints = cluster.endpoints().clone();
    let mut fleet = Fleet::new(cluster, &old).await.unwrap();
    let shape =
        Shape { rate: 30.0, seconds: patience_s + 30, nodes: 7, accounts: 20, double_spends: 0.0, chains: 0.0, seed };
    let traffic = Traffic::start(fleet.doors(), &endpoints, &shape, 0).await.unwrap();
    let board = traffic.board();

    let mut rng = StdRng::seed_from_u64(seed);
    let times: Vec<[Duration; 2]> =
        SHARES.iter().map(|_| [6_000, 4_000].map(|ms| Duration::from_millis(rng.random_range(0..ms)))).collect();
    let doors = fleet.doors();
    let released = Mutex::new(Vec::new());
    let shown = Mutex::new(Vec::new());
    let turn = async |node: usize| {
        tokio::time::sleep(times[node][0]).await;
        let mut gate = tokio::process::Command::from(command(program));
        gate.args([
            "validator",
            "wait-to-stop",
            "--timeout",
            &patience_s.to_string(),
            "--set",
            "rpc.cookie_file=",
            "--set",
        ]);
        gate.arg(endpoints.nodes[node].rpc.as_ref().unwrap().replace("http://", "rpc.listen="));
        let said = gate.env("TIMED_CONFIG", new.directory.join(format!("node-{}/config.toml", node + 1))).output();
        let said = said.await.unwrap();
        assert!(said.status.success(), "seed {seed}: {said:?}");
        // Only the others can tell what a holding node is missed by.
        let holds = String::from_utf8_lossy(&said.stdout).contains("holds");
        let is_off = |other: &usize| doors[*other].borrow().is_none();
        let earlier = {
            let mut released = released.lock().unwrap();
            released.push((node, holds));
            released.clone()
        };
        let voters = earlier.iter().filter(|(_, holds)| !holds).map(|(other, _)| *other);
        let off: u64 = voters.filter(|other| *other == node || is_off(other)).map(|other| SHARES[other]).sum();
        assert!(3 * off < 100, "seed {seed}: {off} % are off with node {node} ({}), after {earlier:?}", keys[node]);
        let upgraded = earlier.first().and_then(|(first, _)| doors[*first].borrow().clone());
        if let Some(client) = upgraded
            && let Ok(table) = client.call::<Value>("getvalidatortable", json!([])).await
        {
            shown.lock().unwrap().push(ready_percent(&table));
        }
        times[node][1]
    };
    fleet.install_each(&new, turn).await.unwrap();
    within("all weight ready", async || {
        (ready_percent(&ask(&fleet, 0, "getvalidatortable", json!([])).await) == 100).then_some(())
    })
    .await;

    let took_s = board.now_us() / 1_000_000;
    traffic.stop();
    assert_eq!(traffic.finish(WAIT_TIMEOUT).await.unwrap().violations, [] as [&str; 0]);
    assert!(fleet.stop().await);
    // Times are printed and not asserted: they depend on the machine.
    let mut finals: Vec<u64> = board.records.iter().filter_map(|record| record.finished.at_us()).collect();
    finals.sort_unstable();
    let pause_ms = finals.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap() / 1_000;
    let shown = shown.into_inner().unwrap();
    println!("seed {seed}: {took_s} s, at most {pause_ms} ms between two final payments; ready: {shown:?}, 100 %");
}

/// Other tests run beside this one. With faster blocks, signatures would then come too late to show who can be spared.
#[tokio::test(flavor = "multi_thread")]
async fn seven_unequal_validators_upgrade_without_a_meeting() {
    Box::pin(upgrade(None, support::timed(), 400, 1)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn seven_unequal_validators_of_the_last_release_upgrade_without_a_meeting() {
    let timed = |variable| PathBuf::from(std::env::var_os(variable).expect(variable)).join("timed");
    for seed in 0..std::env::var("UPGRADE_RUNS").map_or(1, |runs| runs.parse().unwrap()) {
        Box::pin(upgrade(Some(&timed("TIMECOIN_OLD_PROGRAMS")), &timed("TIMECOIN_NEW_PROGRAMS"), 150, seed)).await;
    }
}
