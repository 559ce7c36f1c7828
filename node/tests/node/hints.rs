//! A payment that a node refuses gets through by following the hint of the RPC error.

use crate::cluster::{COIN, Cluster};
use crate::explain::server_of;
use serde_json::{Value, json};
use timecoin_core::rpc::RpcServer;
use timecoin_harness::{http, within};
use timecoin_protocol::bounds::ANCESTORS_MAX;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::ledger::priced_bytes;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use timecoin_testkit::{coin, spend};
use tokio_util::sync::CancellationToken;

/// The RPC server of one node.
struct Rpc(RpcServer);

impl Rpc {
    async fn of(cluster: &Cluster, index: usize) -> Self {
        Self(server_of(cluster.node(index), &CancellationToken::new()).await)
    }

    async fn call(&self, method: &str, params: Value) -> Value {
        let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        http::post(self.0.address, &body.to_string()).await.json()
    }

    async fn send(&self, payment: &Transaction) -> Value {
        self.call("sendrawtransaction", json!([hex::encode(encode(payment))])).await
    }

    async fn accepts(&self, payment: &Transaction) {
        let answer = self.send(payment).await;
        assert_eq!(answer["result"], json!(payment.txid()), "{answer}");
    }

    /// Sends a payment that must be refused with `advice`, and returns the error's data.
    async fn refuses(&self, payment: &Transaction, advice: &str) -> Value {
        hinted(&self.send(payment).await, advice)
    }

    async fn finalizes(&self, payment: &Transaction) {
        let answer = self.call("waittransactionfinality", json!([payment.txid(), 60_000])).await;
        assert_eq!(answer["result"]["final"], true, "{answer}");
    }
}

fn hinted(answer: &Value, advice: &str) -> Value {
    let data = &answer["error"]["data"];
    assert!(data["hint"].as_str().is_some_and(|hint| hint.contains(advice)), "{answer}");
    data.clone()
}

/// Returns a cluster whose only validator is stopped, and the server of a follower.
async fn stalled(pool_transactions_max: usize) -> (Cluster, Rpc) {
    let mut cluster = Cluster::start_with_pace(1, 600, 100).await;
    cluster.stop(0).await;
    let default = std::mem::replace(&mut cluster.tuning.pool_transactions_max, pool_transactions_max);
    let follower = cluster.add_follower().await;
    cluster.tuning.pool_transactions_max = default;
    let rpc = Rpc::of(&cluster, follower).await;
    (cluster, rpc)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_faulty_payment_is_accepted_once_it_is_changed_as_the_hint_says() {
    // After the first block, payments stay in the pool.
    let cluster = Cluster::start_with_pace(1, 60, 600_000).await;
    cluster.reaches(0, Height(1)).await;
    let rpc = Rpc::of(&cluster, 0).await;
    let sign = |payment: &Transaction, network| Transaction::sign(payment.body.clone(), &[&cluster.user], &network);
    let foreign = sign(&cluster.payment(0, ""), GenesisHash([9; 32]));
    rpc.refuses(&foreign, "sign it again, for this network").await;
    let first = sign(&foreign, cluster.genesis.hash());
    let whole = hex::encode(encode(&first));
    hinted(&rpc.call("sendrawtransaction", json!([whole[..100]])).await, "give the whole transaction");
    rpc.accepts(&first).await;
    rpc.finalizes(&first).await;

    rpc.refuses(&cluster.payment(0, "again"), "build a transaction with other inputs").await;
    let input = cluster.payment(1, "").body.inputs[0].outpoint;
    rpc.refuses(&cluster.pay(input, 2 * COIN, "again"), "the wallet was given a wrong input amount").await;
    let output = rpc.call("gettxout", json!([input.txid, input.index])).await;
    rpc.accepts(&cluster.pay(input, output["result"]["amount"].as_u64().unwrap(), "again")).await;

    let parent = cluster.payment(2, "");
    let child = cluster.child(&parent);
    within("the node to be in sync", async || {
        (rpc.call("getblockchaininfo", json!([])).await["result"]["initialblockdownload"] == false).then_some(())
    })
    .await;
    rpc.refuses(&child, "if its parent was sent elsewhere a moment ago, try again").await;
    cluster.submit(0, parent).await;
    rpc.accepts(&child).await;
}

/// Regression test: the hint for a long chain named "an ancestor", but only the parent helps.
#[tokio::test(flavor = "multi_thread")]
async fn a_payment_is_accepted_after_the_wait_that_its_hint_names() {
    let (mut cluster, rpc) = stalled(1_000).await;
    let mut chain = vec![cluster.payment(0, "")];
    while chain.len() <= ANCESTORS_MAX {
        rpc.accepts(chain.last().unwrap()).await;
        chain.push(cluster.child(chain.last().unwrap()));
    }
    let (first, last) = (&chain[0], &chain[ANCESTORS_MAX]);
    rpc.refuses(last, "wait until its parents are final, then send it again").await;
    hinted(&rpc.call("waittransactionfinality", json!([first.txid(), 1])).await, "wait again");
    hinted(&rpc.call("getreceipt", json!([first.txid()])).await, "gettransactionfinality says which");
    assert_eq!(rpc.call("gettransactionfinality", json!([first.txid()])).await["result"]["final"], false);

    let [one, other, third] = ["one", "other", "third"].map(|note| cluster.payment(1, note));
    rpc.accepts(&one).await;
    rpc.accepts(&other).await;
    rpc.refuses(&third, "wait until one of the conflicting transactions wins; `getrawmempool true` shows them").await;
    let pool = rpc.call("getrawmempool", json!([true])).await["result"].take();
    assert_eq!(pool[other.txid().to_string()]["conflict"], json!(one.txid()));

    cluster.restart(0).await;
    rpc.finalizes(first).await;
    assert!(rpc.call("getreceipt", json!([first.txid()])).await["result"]["receipt"].is_string());
    rpc.finalizes(&chain[ANCESTORS_MAX - 1]).await;
    rpc.accepts(last).await;
    let is_final = async |payment: &Transaction| {
        rpc.call("gettransactionfinality", json!([payment.txid()])).await["result"]["final"] == true
    };
    within("a winner", async || (is_final(&one).await || is_final(&other).await).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_pool_takes_a_higher_fee_at_once_and_the_same_fee_later_p_5() {
    let (mut cluster, rpc) = stalled(1).await;
    rpc.accepts(&cluster.payment(0, "")).await;
    let (urgent, patient) = (cluster.payment(1, ""), cluster.payment(2, ""));
    let data = rpc.refuses(&urgent, "pay a higher fee").await;
    rpc.refuses(&patient, "or send it again later").await;
    // The rate must be exceeded.
    let fee =
        (data["needed_milliunits_per_byte"].as_u64().unwrap() + 1) * priced_bytes(urgent.encoded_len(), 0) / 1_000;
    let (input, change) = (urgent.body.inputs[0].outpoint, coin(&cluster.user.public(), COIN - fee));
    let dearer = spend([(input, COIN)], [change], "", &[&cluster.user], &cluster.genesis.hash());
    rpc.accepts(&dearer).await;
    cluster.restart(0).await;
    rpc.finalizes(&dearer).await;
    rpc.accepts(&patient).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_behind_accepts_the_payment_once_it_has_caught_up() {
    let mut cluster = Cluster::start_with_pace(1, 600, 100).await;
    let parent = cluster.payment(0, "");
    let child = cluster.child(&parent);
    cluster.submit(0, parent.clone()).await;
    cluster.committed(parent.txid()).await;
    cluster.stop(0).await;
    let follower = cluster.add_follower().await;
    let rpc = Rpc::of(&cluster, follower).await;
    rpc.refuses(&child, "wait until `getblockchaininfo` shows `initialblockdownload: false`").await;
    cluster.restart(0).await;
    within("the node to catch up", async || {
        (rpc.call("getblockchaininfo", json!([])).await["result"]["initialblockdownload"] == false).then_some(())
    })
    .await;
    rpc.accepts(&child).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_is_refused_at_the_end_of_an_epoch_is_written_after_a_later_block() {
    let cluster = Cluster::start_with_pace(1, 3, 100).await;
    cluster.reaches(0, Height(1)).await;
    let rpc = Rpc::of(&cluster, 0).await;
    let export = async || rpc.call("exportsnapshot", json!([])).await;
    let is_closing = |answer: &Value| answer["error"]["message"].as_str().is_some_and(|text| text.contains("closes"));
    let refused = within("the end of an epoch", async || Some(export().await).filter(is_closing)).await;
    hinted(&refused, "try again after the next one");
    let written = within("the next block", async || Some(export().await).filter(|answer| !is_closing(answer))).await;
    assert!(written["result"]["file"].is_string(), "{written}");
}
