//! The `time-cli` of a release works against the public endpoint of the new node.

use crate::support::{self, PATIENCE, Process, output};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;

/// An address that only receives.
const PAYEE: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
const EPOCH_BLOCKS: u64 = 5;

/// Runs the everyday commands of `wallet` against a network of `timed`.
async fn use_wallet(wallet: &Path, timed: &Path) {
    let home = tempfile::tempdir().unwrap();
    let options = ClusterOptions {
        nodes: 2,
        directory: home.path().join("net"),
        base_port: None,
        program: timed.to_owned(),
        block_time_ms: 300,
        epoch_blocks: EPOCH_BLOCKS,
        log_level: "info".into(),
        settings: vec!["rpc.public_listen=127.0.0.1:0".into()],
    };
    let cluster = Cluster::start(&options).await.unwrap();
    let public = cluster.public_rpc().unwrap();
    // Proofs then have to cross epochs.
    let client = NodeClient::connect(&format!("ws://{public}")).await.unwrap();
    let deadline = Instant::now() + PATIENCE;
    while client.call::<u64>("getblockcount", json!([])).await.unwrap() <= 3 * EPOCH_BLOCKS {
        assert!(Instant::now() < deadline, "the chain stands still");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    let command = |arguments: &[&str]| {
        let mut command = Command::new(wallet);
        command.env_clear().env("HOME", home.path()).env("PATH", std::env::var_os("PATH").unwrap()).current_dir(&home);
        command.args(["--rpc", &format!("http://{public}"), "--mnemonic-file", "net/mnemonic.txt"]).args(arguments);
        command
    };
    let run = |arguments: &[&str]| {
        let ran = output(&mut command(arguments));
        assert!(ran.status.success(), "{arguments:?}: {ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    let pay = || {
        let sent: Value = serde_json::from_str(&run(&["--json", "send", PAYEE, "1.25"])).unwrap();
        sent["txid"].as_str().unwrap().to_owned()
    };

    run(&["balance"]);
    let first = pay();
    assert!(run(&["balance", PAYEE]).contains("1.25"));
    assert!(run(&["--json", "history"]).contains(&first));
    run(&["receipt", &first, "--output", "receipt.txt"]);
    let genesis = cluster.endpoints().genesis_hash.to_string();
    assert!(run(&["verify", "receipt.txt", "--genesis", &genesis]).contains(PAYEE));

    let watch = ["watch", PAYEE, "--progress", "progress", "--from", "1", "--exec", "sh", "-c", "cat >> reports"];
    let watcher = Process::start(&mut command(&watch));
    let await_report = |txid: &str| {
        let deadline = Instant::now() + PATIENCE;
        while !std::fs::read_to_string(home.path().join("reports")).unwrap_or_default().contains(txid) {
            assert!(Instant::now() < deadline, "the watcher does not report {txid}");
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    await_report(&first);
    await_report(&pay());
    drop(watcher);
    assert!(cluster.stop().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wallet_works_against_the_public_endpoint() {
    let timed = support::timed();
    Box::pin(use_wallet(&timed.with_file_name("time-cli"), timed)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn the_wallet_of_a_release_works_against_the_public_endpoint() {
    let program = |variable, name| PathBuf::from(std::env::var_os(variable).expect(variable)).join(name);
    Box::pin(use_wallet(&program("TIMECOIN_OLD_PROGRAMS", "time-cli"), &program("TIMECOIN_NEW_PROGRAMS", "timed")))
        .await;
}
