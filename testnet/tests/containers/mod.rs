//! Runs the shipped Compose files, while killing, disconnecting and restarting their nodes. Needs
//! Docker with Compose, root, `iptables`, `nsenter` and `script`; the fire drill needs more.
#![cfg(target_os = "linux")]
#![expect(clippy::disallowed_methods, reason = "these tests run only on request, and a missing program fails them")]

mod cluster;
mod engine;
mod fire_drill;
mod first_hour;
mod reader;
mod readme;
mod stand_ins;
mod terminal;

use crate::support;
use cluster::{Cluster, PERIOD, SERVICES};
use engine::run;
use serde_json::json;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_harness::output;
use timecoin_testnet::chaos::{Traffic, greatest_height};
use timecoin_testnet::load::Shape;
use timecoin_testnet::rpc::Standing;

/// Timeout of the whole test.
const TEST_MAX: Duration = Duration::from_secs(420);
/// Number of blocks that a node misses while its packets are dropped.
const BLOCKS_MISSED: u64 = 4;
/// Duration of the planned load, in seconds. The test stops it early.
const TRAFFIC_SECONDS: u64 = 400;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs a container engine and root; .ci/run runs it"]
async fn a_cluster_in_containers_loses_no_payment_while_nodes_are_killed_cut_off_and_restarted() {
    let cluster = Cluster::new(support::timed().parent().unwrap());
    tokio::time::timeout(TEST_MAX, Box::pin(scenario(&cluster))).await.expect("the test ends in time");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes minutes, and needs a container engine and root; .ci/run runs it"]
async fn a_cluster_is_renewed_without_a_gap() {
    let cluster = Cluster::new(support::timed().parent().unwrap());
    run(cluster.script("cluster").args(["up", "--detach"]).env("TIMECOIN_FOLLOWERS", "1"));
    for service in SERVICES {
        cluster.open(service).await;
    }

    // The follower is renewed last, so it can pay during the renewal of all validators.
    let follower = cluster.inspect("follower", "{{.Id}}");
    let old = cluster.running_validators();
    let mut script = cluster.script("cluster");
    let mut renewal = script.arg("renew").env("TIMECOIN_RENEW_SECONDS", "60").spawn().unwrap();
    let to = &cluster.endpoints().await.accounts[1].address;
    let send = ["exec", &follower, "time-cli", "--mnemonic-file", "/keys/cluster/mnemonic.txt", "send", to, "1"];
    let mut times = Vec::new();
    while renewal.try_wait().unwrap().is_none() {
        let begin = Instant::now();
        let sent = output(Command::new("docker").args(send));
        let running = cluster.running_validators();
        assert!(running.len() >= 3, "{running:?}");
        if running.len() == 4 && !running.iter().any(|id| old.contains(id)) {
            break;
        }
        assert!(sent.status.success(), "{sent:?}");
        times.push(begin.elapsed());
    }
    assert!(renewal.wait().unwrap().success() && !times.is_empty());
    assert!(!cluster.running_validators().iter().any(|id| old.contains(id)));
    assert_ne!(cluster.inspect("follower", "{{.Id}}"), follower);
    eprintln!("{} payments during the renewal, the slowest in {:?}", times.len(), times.iter().max());
}

/// Regression test: the note went to `/tmp`, which is read-only, so the restored validator signed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a container engine and root; .ci/run runs it"]
async fn a_restore_after_an_accident_is_exposed_in_a_new_container_d_33() {
    let cluster = Cluster::new(support::timed().parent().unwrap());
    cluster.compose(&["run", "--rm", "-T", "init"]);
    let on_volumes = |script: &str| {
        let mut shell = cluster.command("sh");
        let volumes = [("KEYS", cluster.volume("cluster-keys")), ("DATA", cluster.volume("cluster-data"))];
        run(shell.envs(volumes).args(["-ec", script]))
    };
    // A devnet has no note.
    on_volumes(r#"sed -i 's/^network = "devnet"/network = "testnet"/' $KEYS/cluster/*/genesis.toml"#);
    cluster.compose(&["up", "--detach", "--no-deps", "node-1", "node-2", "node-3", "node-4"]);
    cluster.open("node-1").await;
    let container = cluster.container("node-1");
    run(Command::new("docker").args(["pause", &container]));
    on_volumes("cp -a $KEYS/cluster/node-1 keys; cp -a $DATA/node-1 data");
    run(Command::new("docker").args(["unpause", &container]));
    let height = || cluster.compose(&["exec", "-T", "node-1", "time-cli", "getblockcount"]).parse::<u64>().unwrap();
    let copied = height();
    timecoin_harness::until("later signatures", || height() > copied + 2);

    run(Command::new("docker").args(["update", "--restart=no", &container]));
    on_volumes("rm -r $DATA/node-1");
    assert_eq!(run(Command::new("docker").args(["wait", &container])), "4");
    cluster.compose(&["down", "--timeout", "5"]);
    on_volumes("rm -r $KEYS/cluster/node-1 $DATA/node-1; mv keys $KEYS/cluster/node-1; mv data $DATA/node-1");
    let show = "run --rm --no-deps -T node-1 history show --config /keys/cluster/node-1/config.toml";
    let shown = cluster.compose(&Vec::from_iter(show.split(' ')));
    assert!(shown.contains("lacks a signature"), "{shown}");
}

#[test]
#[ignore = "needs a container engine and root; .ci/run runs it"]
fn a_missing_genesis_file_is_refused_and_does_not_become_a_directory() {
    let cluster = Cluster::new(support::timed().parent().unwrap());
    let directory = tempfile::tempdir().unwrap();
    let genesis = directory.path().join("genesis.toml");
    let node = |arguments| output(cluster.script("node").args(arguments).env("TIMECOIN_GENESIS", &genesis));
    let refused = node(["up", "--detach"]);
    node(["down", "--volumes"]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("does not exist"), "{refused:?}");
    assert!(!refused.status.success() && !genesis.exists());
}

async fn scenario(cluster: &Cluster) {
    let begin = Instant::now();
    cluster.compose(&["up", "--detach"]);
    for service in &SERVICES[..4] {
        cluster.open(service).await;
    }
    eprintln!("{:.1} s from `up` to four healthy validators", begin.elapsed().as_secs_f32());
    assert_eq!(cluster.inspect("node-1", "{{json .Config.StopTimeout}}").trim(), "30", "a stop may take 25 s");
    a_payment_through_one_node_is_final_at_another(cluster).await;
    eprintln!("{:.1} s from `up` to a final payment", begin.elapsed().as_secs_f32());

    let validator = cluster.inspect("node-1", "{{.Id}}");
    cluster.compose(&["up", "--detach", "--scale", "follower=1"]);
    assert_eq!(cluster.inspect("node-1", "{{.Id}}"), validator, "a second `up` leaves what runs as it is");
    cluster.open("follower").await;
    cluster.level("follower").await;

    let shape = Shape {
        rate: 10.0,
        seconds: TRAFFIC_SECONDS,
        nodes: SERVICES.len(),
        accounts: 50,
        double_spends: 0.0,
        chains: 0.1,
        seed: 3,
    };
    let traffic = Traffic::start(Arc::clone(&cluster.doors), &cluster.endpoints().await, &shape, 0).await.unwrap();
    a_killed_node_comes_back_by_itself(cluster, "node-2").await;
    a_node_without_packets_falls_behind_and_catches_up(cluster, "node-4").await;
    for service in SERVICES {
        cluster.close(service);
        // Recreate the containers, as an upgrade does. The follower starts from scratch.
        let recreate = ["up", "--detach", "--no-deps", "--force-recreate"];
        match service {
            "follower" => cluster.compose(&[&recreate[..], &["--scale", "follower=1", service]].concat()),
            _ => cluster.compose(&[&recreate[..], &[service]].concat()),
        };
        cluster.open(service).await;
        cluster.level(service).await;
    }
    eprintln!("{:.1} s from `up` to the end of the rolling restart", begin.elapsed().as_secs_f32());

    traffic.stop();
    let outcome = traffic.finish(Duration::from_secs(60)).await.unwrap();
    assert_eq!(outcome.violations, [] as [String; 0], "{outcome:?}");
    assert!(outcome.payments.accepted > 100 && outcome.blocks > 10, "{outcome:?}");
    assert_eq!(outcome.payments.committed, outcome.payments.accepted, "{outcome:?}");
    assert_eq!(cluster.complaints(), [] as [String; 0]);
    eprintln!("{:.1} s in all: {outcome:?}", begin.elapsed().as_secs_f32());
}

/// Uses the command from `docker/CLUSTER.md`.
async fn a_payment_through_one_node_is_final_at_another(cluster: &Cluster) {
    let to = &cluster.endpoints().await.accounts[1].address;
    let wallet = ["--mnemonic-file", "/keys/cluster/mnemonic.txt"];
    let send = [&["exec", "-T", "node-1", "time-cli"], &wallet[..], &["send", to, "1.5"]].concat();
    let said = cluster.compose(&send);
    let txid = said.lines().next().unwrap();
    let wait = json!([txid, 10_000]);
    let standing: Standing = cluster.client("node-3").call("waittransactionfinality", wait).await.unwrap();
    assert!(standing.status.is_final(), "{said}: {standing:?}");
}

async fn a_killed_node_comes_back_by_itself(cluster: &Cluster, service: &str) {
    cluster.close(service);
    cluster.kill(service);
    while cluster.inspect(service, "{{.RestartCount}}") == "0" {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    cluster.open(service).await;
    cluster.level(service).await;
}

async fn a_node_without_packets_falls_behind_and_catches_up(cluster: &Cluster, service: &str) {
    // The test reaches the node through the host, which is its gateway.
    let gateway = cluster.gateway();
    let rule = |action: &str, [chain, interface, side]: [&str; 3]| {
        cluster.iptables(service, &[action, chain, interface, "eth0", "!", side, &gateway, "--jump", "DROP"]);
    };
    let directions = [["INPUT", "--in-interface", "--source"], ["OUTPUT", "--out-interface", "--destination"]];
    directions.iter().for_each(|direction| rule("--append", *direction));
    let begin = Instant::now();
    loop {
        let height: u64 = cluster.client(service).call("getblockcount", json!([])).await.unwrap();
        if height + BLOCKS_MISSED <= greatest_height(&cluster.doors).await {
            break;
        }
        assert!(begin.elapsed() < TEST_MAX, "{service} is cut off, but goes on with the others at height {height}");
        tokio::time::sleep(PERIOD).await;
    }
    let cut = begin.elapsed();
    directions.iter().for_each(|direction| rule("--delete", *direction));
    eprintln!("{service} had all blocks {:?} after a cut of {cut:?}", cluster.level(service).await);
}
