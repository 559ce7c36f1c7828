//! `explaintransaction` names the cause of a delay while validators are offline or not signing.

use crate::cluster::{Cluster, FORTUNE, validator_key};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use timecoin_core::config::RpcConfig;
use timecoin_core::node::Node;
use timecoin_core::rpc::{Calls, RpcServer, serve};
use timecoin_harness::{http, within};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::Height;
use timecoin_testkit::{coin, spend};
use tokio_util::sync::CancellationToken;

/// Waits until the node names these reasons for a payment that is not final, and returns the causes
/// by their reasons.
async fn causes(node: SocketAddr, txid: Txid, reasons: &[&str]) -> BTreeMap<String, Value> {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": "explaintransaction", "params": [txid]}).to_string();
    within(&format!("{txid} to wait because of {reasons:?}"), async || {
        let answer = http::post(node, &body).await.json();
        let causes = answer["result"]["causes"].as_array().unwrap_or_else(|| panic!("{answer}")).clone();
        let named: BTreeMap<_, _> =
            causes.into_iter().map(|cause| (cause["reason"].as_str().unwrap().to_owned(), cause)).collect();
        named.keys().map(String::as_str).eq(reasons.iter().copied()).then_some(named)
    })
    .await
}

fn missing(cause: &Value) -> BTreeSet<PublicKey> {
    serde_json::from_value(cause["validators"].clone()).unwrap()
}

/// Starts an RPC server for a node.
pub async fn server_of(node: &Node, stop: &CancellationToken) -> RpcServer {
    let options = RpcConfig::new("127.0.0.1:0".parse().unwrap());
    serve(options, None, Arc::clone(&node.view), Calls::default(), stop.clone()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_payment_from_before_a_restart_says_restarting_d_12() {
    let mut cluster = Cluster::start(2).await;
    // Once a block is decided, both validators sign.
    cluster.reaches(0, Height(1)).await;
    cluster.stop(1).await;
    let (old, new) = (cluster.payment(0, "old"), cluster.payment(1, "new"));
    cluster.submit(0, old.clone()).await;
    within("a vote", async || (cluster.node(0).view.payment_votes.total() > 0).then_some(())).await;
    cluster.stop(0).await;
    cluster.restart(0).await;
    cluster.submit(0, new.clone()).await;
    let stop = CancellationToken::new();
    let server = server_of(cluster.node(0), &stop).await;
    let reason = async |txid: Txid| {
        let body = json!({"method": "gettransactionfinality", "params": [txid]}).to_string();
        http::post(server.address, &body).await.json()["result"]["reason"].clone()
    };
    causes(server.address, old.txid(), &["restarting", "validators"]).await;
    assert_eq!([reason(old.txid()).await, reason(new.txid()).await], [json!("restarting"), Value::Null]);

    cluster.restart(1).await;
    cluster.committed(old.txid()).await;
    assert_eq!(reason(old.txid()).await, Value::Null);
    stop.cancel();
    server.ended().await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_names_validators_that_are_gone_then_those_that_are_silent_and_is_final_when_they_sign() {
    let mut cluster = Cluster::start(4).await;
    cluster.connected().await;
    let stop = CancellationToken::new();
    let server = server_of(cluster.node(0), &stop).await;
    let half = BTreeSet::from([2, 3].map(|index| validator_key(index).public()));

    // To the others, a power failure, a partition and a full disk all look like this.
    for index in [2, 3] {
        cluster.stop(index).await;
    }
    let parent = cluster.payment(0, "parent");
    let child = cluster.pay(OutPoint { txid: parent.txid(), index: 0 }, crate::cluster::COIN - 2_000, "child");
    let rival = cluster.payment(0, "rival");
    let txids = [parent.txid(), child.txid(), rival.txid()];
    for payment in [parent, child] {
        cluster.submit(0, payment).await;
    }
    assert_eq!(missing(&causes(server.address, txids[0], &["validators"]).await["validators"]), half);
    assert_eq!(causes(server.address, txids[1], &["parent", "validators"]).await["parent"]["txid"], json!(txids[0]));
    cluster.submit(0, rival).await;
    let contested = causes(server.address, txids[2], &["conflict", "validators"]).await;
    assert_eq!(contested["conflict"]["txid"], json!(txids[0]));

    // Without their vote histories, they are online but sign nothing. Their data stays aside too: a
    // block that they fetched meanwhile would outdate the histories (D-16).
    let aside = tempfile::tempdir().unwrap();
    let kept = |index: usize| aside.path().join(index.to_string());
    for index in [2, 3] {
        std::fs::rename(cluster.dir(index), kept(index).with_extension("data")).unwrap();
        std::fs::rename(cluster.history_file(index), kept(index)).unwrap();
        cluster.restart(index).await;
    }
    let single = cluster.payment(1, "single");
    let txid = single.txid();
    cluster.submit(0, single).await;
    within("the votes of the two that sign", async || {
        (missing(&causes(server.address, txid, &["votes"]).await["votes"]) == half).then_some(())
    })
    .await;

    for index in [2, 3] {
        cluster.stop(index).await;
        std::fs::remove_dir_all(cluster.dir(index)).unwrap();
        std::fs::rename(kept(index).with_extension("data"), cluster.dir(index)).unwrap();
        std::fs::rename(kept(index), cluster.history_file(index)).unwrap();
        cluster.restart(index).await;
    }
    cluster.everywhere(txid, "final", |status| matches!(status, Status::Final(_) | Status::Committed(_))).await;
    causes(server.address, txid, &[]).await;
    stop.cancel();
    server.ended().await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_nearly_full_pool_tells_cheap_payments_at_once_and_serves_dear_ones_p_6() {
    // No block empties the pool during the test.
    let mut cluster = Cluster::start_with_pace(1, 60, 600_000).await;
    cluster.reaches(0, Height(1)).await;
    cluster.stop(0).await;
    cluster.tuning.pool_bytes_max = 40 * cluster.payment(0, "").encoded_len(); // final payments count as bytes
    cluster.restart(0).await;
    let stop = CancellationToken::new();
    let server = server_of(cluster.node(0), &stop).await;
    let call = async |method: &str, params: Value| {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        http::post(server.address, &body.to_string()).await.json()
    };
    let send = async |payment: &Transaction, nowait: bool| {
        call("sendrawtransaction", json!({"hex": hex::encode(encode(payment)), "nowait": nowait})).await
    };
    for number in 0..34 {
        cluster.submit(0, cluster.payment(number, "")).await;
    }
    let (waiting, refused) = (cluster.payment(40, ""), cluster.payment(41, ""));
    assert_eq!(send(&waiting, false).await["result"], json!(waiting.txid()));
    causes(server.address, waiting.txid(), &["fee"]).await;
    assert_eq!(call("gettransactionfinality", json!([waiting.txid()])).await["result"]["reason"], "fee");
    assert_eq!(send(&waiting, true).await["result"], json!(waiting.txid()), "it was sent before");
    assert_eq!(send(&refused, true).await["error"]["data"]["reason"], "would-wait");
    assert!(cluster.node(0).view.payments().pooled(&refused.txid()).is_none());

    let fee = call("estimatefee", json!([])).await["result"]["fee"].as_u64().unwrap();
    let change = coin(&cluster.user.public(), FORTUNE - fee);
    let dear = spend([(cluster.fortune(), FORTUNE)], [change], "", &[&cluster.user], &cluster.genesis.hash());
    assert_eq!(send(&dear, true).await["result"], json!(dear.txid()));
    cluster.everywhere(dear.txid(), "final", |status| matches!(status, Status::Final(_))).await;
    stop.cancel();
    server.ended().await;
    cluster.stop_all().await;
}
