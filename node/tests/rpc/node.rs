//! Drives a whole node over RPC: pay, wait, query and stop.

use crate::support::{COIN_UNITS, FEE_UNITS, address, call, genesis, key};
use serde_json::json;
use std::path::Path;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use timecoin_core::config::RpcConfig;
use timecoin_core::node::{Node, NodeBuilder};
use timecoin_core::store::{HistoryAt, create_history};
use timecoin_harness::{WAIT_TIMEOUT, http, within};
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{coin, genesis_output, spend};

pub fn options(dir: &Path, cookie: bool) -> NodeBuilder {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let at = HistoryAt { path: dir.join("validator.key.history"), key: key(1).public() };
    if !at.path.exists() {
        create_history(&at).unwrap();
    }
    let genesis = Arc::new(Genesis { time_ms: now as u64, ..genesis() });
    let mut builder = NodeBuilder::local(genesis, dir.join("data"), libp2p::identity::Keypair::generate_ed25519());
    let listen = "127.0.0.1:0".parse().unwrap();
    let cookie = cookie.then(|| dir.join("cookie"));
    builder.config.archive = true;
    builder.config.rpc = Some(RpcConfig { cookie, unsafe_methods: true, ..RpcConfig::new(listen) });
    builder.config.metrics = Some(listen);
    builder.validator(key(1), at.path)
}

pub async fn start(builder: NodeBuilder) -> Node {
    tokio::time::timeout(WAIT_TIMEOUT, builder.start()).await.expect("the node starts in time").unwrap()
}

fn payment(genesis: &Genesis) -> Transaction {
    let hash = genesis.hash();
    let output = coin(&key(3).public(), COIN_UNITS - FEE_UNITS);
    spend([(genesis_output(&hash, 1), COIN_UNITS)], [output], "rent", &[&key(2)], &hash)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_sent_over_rpc_becomes_final_and_then_part_of_a_block() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(dir.path(), false);
    let genesis = Arc::clone(&options.genesis);
    let node = Box::pin(start(options)).await;
    let rpc = node.rpc.unwrap();
    let paid = payment(&genesis);
    let bytes = hex::encode(encode(&paid));

    assert_eq!(call(&rpc, "testmempoolaccept", json!([[bytes]])).await.unwrap()[0]["allowed"], true);
    let txid = call(&rpc, "sendrawtransaction", json!([bytes])).await.unwrap();
    assert_eq!(txid, json!(paid.txid()));
    let told = call(&rpc, "waittransactionfinality", json!([txid, 60_000])).await.unwrap();
    assert_eq!(told["final"], true, "{told}");

    let balance = call(&rpc, "getbalance", json!([address(3)])).await.unwrap();
    assert_eq!(balance["spendable"], COIN_UNITS - FEE_UNITS, "final money can be spent before its block: {balance}");
    let status = async || call(&rpc, "gettransaction", json!([txid])).await.ok();
    within("a block", async || status().await.filter(|found| found["status"] == "committed")).await;
    let balance = call(&rpc, "getbalance", json!([address(3)])).await.unwrap();
    assert_eq!((&balance["committed"], &balance["spendable"]), (&balance["final"], &json!(COIN_UNITS - FEE_UNITS)));

    let rival = call(&rpc, "sendrawtransaction", json!([bytes])).await.unwrap_err();
    assert_eq!(rival["code"], -27, "{rival}");
    let metrics = http::get(node.metrics.unwrap(), "/metrics").await.body;
    assert!(metrics.contains("timecoin_transactions_committed_total 1"), "{metrics}");
    let ready = http::get(node.metrics.unwrap(), "/readyz").await;
    assert_eq!((ready.status, ready.body.as_str()), (200, "ok\n"));
    assert!(metrics.contains("\ntimecoin_ready 1\n"), "{metrics}");
    assert!(node.stop(WAIT_TIMEOUT).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stopped_leaves_no_cookie_behind() {
    let dir = tempfile::tempdir().unwrap();
    let node = Box::pin(start(options(dir.path(), true))).await;
    let cookie = dir.path().join("cookie");
    assert!(cookie.exists());
    assert!(node.stop(WAIT_TIMEOUT).await);
    assert!(!cookie.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_over_rpc_reaches_whoever_runs_the_node() {
    let dir = tempfile::tempdir().unwrap();
    let node = Box::pin(start(options(dir.path(), false))).await;
    assert_eq!(call(&node.rpc.unwrap(), "stop", json!([])).await, Ok(json!("timed stopping")));
    tokio::time::timeout(WAIT_TIMEOUT, node.stop_requested()).await.unwrap();
    assert!(node.stop(WAIT_TIMEOUT).await);
}
