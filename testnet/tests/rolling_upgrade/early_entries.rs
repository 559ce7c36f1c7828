//! No node passes on the entry of a group before rule set 4 (U-6).

use crate::support::options;
use libp2p::identity::Keypair;
use prometheus_client::registry::Registry;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_core::network::{Command, Event, NetworkConfig, listen};
use timecoin_harness::http::fetch;
use timecoin_harness::within;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::wire::{Topic, TransactionBatch};
use timecoin_testkit::{Team, coin, spend};
use timecoin_testnet::cluster::{Cluster, ClusterOptions};
use timecoin_testnet::rpc::NodeClient;
use tokio_util::sync::CancellationToken;

/// Gossips 500 messages a second to a follower. Each has a valid payment, for which the node would forward it, and the
/// entry of a group.
#[tokio::test(flavor = "multi_thread")]
async fn no_entry_is_forwarded_before_rule_set_4_u_6() {
    const MESSAGES: u64 = 2_500;
    let directory = tempfile::tempdir().unwrap();
    let options = ClusterOptions { rules: Some(1), ..options(4, directory.path(), 1_000, None) };
    let mut cluster = Cluster::start(&options).await.unwrap();
    cluster.add_follower(&options, 1_024).await.unwrap();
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

    // The others still listen to the follower.
    let sent: Value = client.call("sendandwait", json!([hex::encode(encode(&first.unwrap()))])).await.unwrap();
    assert_eq!(sent["final"], true);
    assert!((0..4).any(|node| received(node) > 0));
    println!("bytes of gossip at the validators after one payment: {:?}", [0, 1, 2, 3].map(received));
    assert!(cluster.stop().await);
}
