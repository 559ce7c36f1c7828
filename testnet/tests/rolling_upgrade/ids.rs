//! `time-cli` and the JavaScript package, also those of the last release, get paid with ids (`SPEC.md` L-14).

use super::wallets::program;
use crate::support::{self, options};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use timecoin_harness::{command, has_programs, installed_path, run, within};
use timecoin_protocol::address::Owner;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::OutPoint;
use timecoin_testkit::{coin, key, spend};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;

/// Finds a payment, checks its receipt, and refunds it. The arguments are the package's directory, the node, the phrase
/// and the txid.
const JAVASCRIPT: &str = r#"
    const [directory, rpc, phrase, txid] = process.argv.slice(1);
    const { connect } = await import(`${directory}/src/node.js`);
    const client = await connect({ rpc });
    const wallet = await client.openWallet(phrase);
    if (!(await wallet.history()).some((entry) => entry.txid === txid)) throw new Error("not in the history");
    console.log((await client.receipt(txid)).txid);
    await wallet.refund(txid);"#;
const TIME: u64 = 100_000_000;
const FEE: u64 = 50_000;

/// Lets `wallet`, and the JavaScript package in `package`, see, prove, export and refund payments with ids.
async fn get_paid(wallet: &Path, package: Option<PathBuf>, timed: &Path) {
    let home = tempfile::tempdir().unwrap();
    let options = ClusterOptions { program: timed.to_owned(), ..options(2, &home.path().join("net"), 5, None) };
    let cluster = Cluster::start(&options).await.unwrap();
    let endpoints = cluster.endpoints();
    let url = endpoints.nodes[0].rpc.clone().unwrap();
    let client = NodeClient::connect(&url.replacen("http", "ws", 1)).await.unwrap();
    let ask = async |method, params| client.call::<Value>(method, params).await.unwrap();
    let isolated = |program: &Path| {
        let mut command = command(program);
        command.env_clear().env("HOME", home.path()).env("PATH", installed_path()).current_dir(&home);
        command
    };
    let payee = |line: &str| {
        run(isolated(wallet).args(["--rpc", &url, "--mnemonic-file", "net/mnemonic.txt"]).args(line.split(' '))).ok()
    };

    let payer = key(40, 0);
    let owner = Owner::from(&payer.public());
    let address = timecoin_protocol::address::address_text(&owner, timecoin_protocol::address::NetworkKind::Devnet);
    payee(&format!("send {address} 10"));
    let pay = async |tag| {
        let unspent = ask("listunspent", json!([address])).await;
        let [txid, index, amount] = ["txid", "vout", "amount"].map(|field| unspent[0][field].clone());
        let money: (OutPoint, u64) = serde_json::from_value(json!([{"txid": txid, "index": index}, amount])).unwrap();
        let outputs =
            [coin(&endpoints.accounts[0].key().unwrap().public(), TIME), coin(&payer.public(), money.1 - TIME - FEE)];
        let inputs = [(OutPoint::id([tag; 12], &owner), 0), money];
        let payment = spend(inputs, outputs, "order 17", &[&payer], &endpoints.genesis_hash);
        ask("sendandwait", json!([hex::encode(encode(&payment))])).await;
        let is_in_block = async || ask("gettransactionfinality", json!([payment.txid()])).await["height"].as_u64();
        within("its block", is_in_block).await;
        payment.txid().to_string()
    };
    let await_refund = async || {
        let has = async || ask("getbalance", json!([address])).await["spendable"].as_u64().unwrap().div_ceil(TIME);
        within("the refund", async || (has().await == 10).then_some(())).await;
    };

    let txid = pay(1).await;
    for export in ["--json history", "history --csv"] {
        assert!(payee(export).out.contains(&txid), "{export}");
    }
    payee(&format!("receipt {txid} --output receipt.txt"));
    for genesis in [&endpoints.genesis_hash.to_string(), "net/genesis.toml"] {
        let verified = payee(&format!("verify receipt.txt --genesis {genesis}")).out;
        assert!(verified.contains(&endpoints.accounts[0].address), "{verified}");
    }
    payee(&format!("refund {txid}"));
    await_refund().await;
    if let Some(package) = package
        && has_programs(&["node"])
    {
        let txid = pay(2).await;
        let mut node = isolated("node".as_ref());
        node.args(["--input-type=module", "--eval", JAVASCRIPT]).arg(package);
        assert_eq!(run(node.args([&url, &endpoints.mnemonic, &txid])).first_line(), txid);
        await_refund().await;
    }
    assert!(cluster.stop().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wallets_get_paid_with_ids() {
    let timed = support::timed();
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../node/client/js");
    Box::pin(get_paid(&timed.with_file_name("time-cli"), Some(package), timed)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn the_wallets_of_a_release_get_paid_with_ids() {
    let package = std::env::var_os("TIMECOIN_OLD_PACKAGE").map(PathBuf::from).filter(|package| package.exists());
    let timed = program("TIMECOIN_NEW_PROGRAMS", "timed");
    Box::pin(get_paid(&program("TIMECOIN_OLD_PROGRAMS", "time-cli"), package, &timed)).await;
}
