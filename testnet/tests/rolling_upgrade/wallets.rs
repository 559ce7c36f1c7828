//! The `time-cli` of the last release works against the public endpoint of the new node, and the new
//! `time-cli` against the nodes of that release.

use crate::support::{self, options};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use timecoin_harness::{Process, output, until, within};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;

/// An address that only receives.
pub(super) const PAYEE: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
const EPOCH_BLOCKS: u64 = 5;

pub(super) fn program(variable: &str, name: &str) -> PathBuf {
    PathBuf::from(std::env::var_os(variable).expect(variable)).join(name)
}

/// Runs the everyday commands of `wallet` against a network of `timed`.
async fn use_wallet(wallet: &Path, timed: &Path, is_public: bool) {
    let home = tempfile::tempdir().unwrap();
    let options =
        options(2, &home.path().join("net"), EPOCH_BLOCKS, is_public.then_some("rpc.public_listen=127.0.0.1:0"));
    let cluster = Cluster::start(&ClusterOptions { program: timed.to_owned(), ..options }).await.unwrap();
    let own = || cluster.endpoints().nodes[0].rpc.clone().unwrap();
    let url = cluster.public_rpc().map_or_else(own, |public| format!("http://{public}"));
    assert_eq!(cluster.public_rpc().is_some(), is_public);
    // Proofs then have to cross epochs.
    let client = NodeClient::connect(&url.replacen("http", "ws", 1)).await.unwrap();
    let height = async || client.call::<u64>("getblockcount", json!([])).await.unwrap();
    within("three epochs", async || (height().await > 3 * EPOCH_BLOCKS).then_some(())).await;

    let command_of = |wallet: &Path, arguments: &[&str]| {
        let mut command = timecoin_harness::command(wallet);
        command.env_clear().env("HOME", home.path()).env("PATH", timecoin_harness::installed_path()).current_dir(&home);
        command.args(["--rpc", &url, "--mnemonic-file", "net/mnemonic.txt"]).args(arguments);
        command
    };
    let command = |arguments: &[&str]| command_of(wallet, arguments);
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
    assert!(run(&["--json", "history", PAYEE]).contains(&first));
    run(&["receipt", &first, "--output", "receipt.txt"]);
    let genesis = cluster.endpoints().genesis_hash.to_string();
    assert!(run(&["verify", "receipt.txt", "--genesis", &genesis]).contains(PAYEE));

    let watch = ["watch", PAYEE, "--progress", "progress", "--from", "1", "--exec", "sh", "-c", "cat >> reports"];
    let watcher = Process::start(&mut command(&watch));
    let reports = || std::fs::read_to_string(home.path().join("reports")).unwrap_or_default();
    let await_report = |txid: &str| until(&format!("a report of {txid}"), || reports().contains(txid));
    await_report(&first);
    await_report(&pay());
    drop(watcher);

    let link = run(&["request", PAYEE, "--amount", "2", "--reference", "order-17"]);
    let link = link.lines().last().unwrap();
    assert!(run(&["status", link]).starts_with("open"));
    let [paid, repeated] = [(); 2].map(|()| run(&["pay", link, "--id", "a"]));
    assert_eq!(paid.lines().next(), repeated.lines().next());
    assert!(run(&["status", link]).starts_with("paid: 2 of 2"));

    // The new wallet continues with the state directory.
    let payout = ["send", PAYEE, "3", "--id", "b"];
    let paid = run(&payout);
    let repeated = output(&mut command_of(&support::timed().with_file_name("time-cli"), &payout));
    assert_eq!(String::from_utf8_lossy(&repeated.stdout).lines().next(), paid.lines().next(), "{repeated:?}");
    assert!(cluster.stop().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wallet_works_against_the_public_endpoint() {
    let timed = support::timed();
    Box::pin(use_wallet(&timed.with_file_name("time-cli"), timed, true)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn the_wallet_of_a_release_works_against_the_public_endpoint() {
    Box::pin(use_wallet(
        &program("TIMECOIN_OLD_PROGRAMS", "time-cli"),
        &program("TIMECOIN_NEW_PROGRAMS", "timed"),
        true,
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn the_wallet_works_against_the_nodes_of_a_release() {
    Box::pin(use_wallet(
        &program("TIMECOIN_NEW_PROGRAMS", "time-cli"),
        &program("TIMECOIN_OLD_PROGRAMS", "timed"),
        false,
    ))
    .await;
}
