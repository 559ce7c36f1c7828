//! Released programs beside groups: their wallets deal with one, and their nodes never get its entries early (U-6).

use super::wallets::program;
use crate::support::{self, options};
use libp2p::identity::Keypair;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_harness::http::fetch;
use timecoin_harness::{Ran, command, has_programs, installed_path, run, within};
use timecoin_node::network::{Command, Event, NetworkConfig, listen};
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::wire::{Topic, TransactionBatch};
use timecoin_testkit::{Team, coin, spend};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;
use tokio_util::sync::CancellationToken;

/// Pays a group, checks the receipt of its payment, and refunds that. The arguments are the package's directory, the
/// node, the phrase, the group's address and the txid.
const JAVASCRIPT: &str = r#"
    const [directory, rpc, phrase, to, txid] = process.argv.slice(1);
    const { connect, TIME } = await import(`${directory}/src/node.js`);
    const client = await connect({ rpc });
    const wallet = await client.openWallet(phrase);
    await wallet.pay({ id: "to the group", to, amount: 7n * TIME });
    console.log((await client.receipt(txid)).txid);
    await wallet.refund(txid);"#;
const TIME: u64 = 100_000_000;

/// Lets `wallet`, and the JavaScript package in `package`, pay a group, be paid by it, and refund to it.
async fn deal_with_group(wallet: &Path, package: Option<PathBuf>, timed: &Path) {
    let home = tempfile::tempdir().unwrap();
    let options = ClusterOptions { program: timed.to_owned(), ..options(2, &home.path().join("net"), 3, None) };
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
    let cli = |program: &Path, line: &str| run(isolated(program).args(["--rpc", &url]).args(line.split(' ')));
    let new = |line: &str| cli(&timed.with_file_name("time-cli"), line).ok();
    let old = |line: &str| -> Ran { cli(wallet, &format!("--mnemonic-file net/mnemonic.txt {line}")) };
    let team = Team::new(2, 3);
    for (number, member) in team.group.members().iter().enumerate() {
        std::fs::write(home.path().join(format!("{number}.pub")), format!("public:{member}")).unwrap();
    }
    new("wallet group team.json --network devnet --need 2 0.pub 1.pub 2.pub");
    let group = new("--keystore team.json address").first_line();
    let group_pays = || {
        let line = format!("--keystore team.json send {} 2 --unsigned pay.json", endpoints.accounts[0].address);
        let txid = new(&line).first_line();
        for key in &team.keys[..2] {
            new(&format!("--from-key {} sign pay.json --yes", hex::encode(key.seed())));
        }
        new("--keystore team.json submit pay.json");
        txid
    };
    // Each of the group's payments costs a fee, which is far below 1 TIME.
    let await_whole_time = async |expected: u64| {
        let has = async || ask("getbalance", json!([group])).await["spendable"].as_u64().unwrap().div_ceil(TIME);
        within("the group's money", async || (has().await == expected).then_some(())).await;
    };

    old(&format!("send {group} 10")).ok();
    let txid = group_pays();
    await_whole_time(8).await;
    assert!(old("--json history").ok().out.contains(&txid));
    old(&format!("receipt {txid} --output receipt.txt")).ok();
    let verified = old(&format!("verify receipt.txt --genesis {}", endpoints.genesis_hash)).ok().out;
    assert!(verified.contains(&endpoints.accounts[0].address), "{verified}");
    old(&format!("refund {txid}")).ok();
    await_whole_time(10).await;
    if let Some(package) = package
        && has_programs(&["node"])
    {
        let txid = group_pays();
        let mut node = isolated("node".as_ref());
        node.args(["--input-type=module", "--eval", JAVASCRIPT]).arg(package);
        assert_eq!(run(node.args([&url, &endpoints.mnemonic, &group, &txid])).first_line(), txid);
        await_whole_time(17).await;
        println!("JavaScript has paid and refunded to the group");
    }
    assert!(cluster.stop().await);
}

/// Gossips 500 messages a second to a new node among `old` ones. Each has a valid payment, for which the node would
/// forward it, and the entry of a group.
async fn flood(old: &Path, new: &Path) {
    const MESSAGES: u64 = 2_500;
    let directory = tempfile::tempdir().unwrap();
    let pinned = options(4, directory.path(), 1_000, None);
    // The last release has no such flag, and always begins at set 1.
    let rules = (old == new).then_some(1);
    let with = |program: &Path| ClusterOptions { program: program.to_owned(), rules, ..pinned.clone() };
    let mut cluster = Cluster::start(&with(old)).await.unwrap();
    cluster.add_follower(&with(new), 1_024).await.unwrap();
    let endpoints = cluster.endpoints().clone();
    let follower = &endpoints.nodes[4];
    let client = NodeClient::connect(follower.ws.as_ref().unwrap()).await.unwrap();
    let (genesis, payer) = (endpoints.genesis_hash, endpoints.accounts[0].key().unwrap());
    let unspent: Value = client.call("listunspent", json!([endpoints.accounts[0].address])).await.unwrap();
    let [txid, index, amount] = ["txid", "vout", "amount"].map(|field| unspent[0][field].clone());
    let mut input: (OutPoint, u64) = serde_json::from_value(json!([{"txid": txid, "index": index}, amount])).unwrap();

    let mut config = NetworkConfig::new(genesis, Keypair::generate_ed25519());
    config.bootstrap = vec![follower.addresses[0].parse().unwrap()];
    config.discovery = false;
    let network = listen(config, &mut Registry::default()).await.unwrap();
    let commands = network.commands.clone();
    let (happened, mut events) = tokio::sync::mpsc::unbounded_channel();
    let stop = CancellationToken::new();
    network.run(move |event| drop(happened.send(event)), stop.clone());
    while !matches!(events.recv().await.unwrap(), Event::PeerReady(_)) {}

    let team = Team::new(2, 3);
    let (mut ticks, mut bytes) = (tokio::time::interval(Duration::from_millis(2)), 0);
    let mut first = None;
    for _ in 0..MESSAGES {
        let valid = spend([input], [coin(&payer.public(), input.1 - 1_000)], "", &[&payer], &genesis);
        input = (OutPoint { txid: valid.txid(), index: 0 }, input.1 - 1_000);
        let mut body = valid.body.clone();
        body.inputs[0].outpoint.index = 9; // an orphan is no fault of the sender
        first.get_or_insert(valid.clone());
        let message =
            encode(&TransactionBatch { transactions: vec![valid, team.sign(&body, &[0, 1], &genesis)], repeat: 0 });
        bytes += message.len() as u64;
        ticks.tick().await;
        commands.send(Command::Publish(Topic::Transactions, message)).await.unwrap();
    }
    let received = |node: usize| {
        let metrics = fetch(&json!(endpoints.nodes[node].metrics), "GET /metrics HTTP/1.0");
        let name = "timecoin_gossip_received_bytes_total{topic=\"transactions\"} ";
        metrics.lines().find_map(|line| line.strip_prefix(name)).map_or(0, |value| value.parse::<u64>().unwrap())
    };
    within("the flood", async || (received(4) >= bytes * 9 / 10).then_some(())).await;
    let height = async || client.call::<u64>("getblockcount", json!([])).await.unwrap();
    let last = height().await;
    within("blocks after the flood", async || (height().await > last + 1).then_some(())).await;
    assert_eq!([0, 1, 2, 3].map(received), [0; 4]);
    stop.cancel();

    // The others still listen to the new node.
    let sent: Value = client.call("sendandwait", json!([hex::encode(encode(&first.unwrap()))])).await.unwrap();
    assert_eq!(sent["final"], true);
    assert!((0..4).any(|node| received(node) > 0));
    println!("bytes of gossip at the validators after one payment: {:?}", [0, 1, 2, 3].map(received));
    assert!(cluster.stop().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_wallets_deal_with_a_group() {
    let timed = support::timed();
    let package = Path::new(env!("CARGO_MANIFEST_DIR")).join("../node/client/js");
    Box::pin(deal_with_group(&timed.with_file_name("time-cli"), Some(package), timed)).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn the_wallets_of_a_release_deal_with_a_group() {
    let package = std::env::var_os("TIMECOIN_OLD_PACKAGE").map(PathBuf::from).filter(|package| package.exists());
    let timed = program("TIMECOIN_NEW_PROGRAMS", "timed");
    Box::pin(deal_with_group(&program("TIMECOIN_OLD_PROGRAMS", "time-cli"), package, &timed)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_entry_is_forwarded_before_rule_set_4_u_6() {
    Box::pin(flood(support::timed(), support::timed())).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the programs of a release: testnet/upgrade-test"]
async fn no_entry_is_forwarded_to_the_nodes_of_a_release_u_6() {
    let [old, new] = ["TIMECOIN_OLD_PROGRAMS", "TIMECOIN_NEW_PROGRAMS"].map(|variable| program(variable, "timed"));
    Box::pin(flood(&old, &new)).await;
}
