//! The answers of a node with a full backlog (P-8).

use crate::support::{COIN_UNITS, FEE_UNITS, Node, call, key};
use serde_json::json;
use std::sync::Arc;
use timecoin_core::config::PublicRpcConfig;
use timecoin_core::driver::ViewWriter;
use timecoin_core::rpc::{Calls, serve_public};
use timecoin_core::view::Call;
use timecoin_harness::http::post_with;
use timecoin_harness::within;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Event, Path, Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{coin, spend};
use tokio::task::JoinSet;

fn admitted(payment: &Transaction, txid: Txid) -> Admitted {
    Admitted { txid, fee: payment.body.fee().unwrap(), bytes: payment.encoded_len(), conflict: None }
}

#[tokio::test]
async fn a_full_node_refuses_new_payments_and_their_children_but_takes_known_and_dearer_ones_p_8() {
    let mut node = Node::new();
    let pay = |input: OutPoint, fee: u64| {
        spend(
            [(input, COIN_UNITS)],
            [coin(&key(2).public(), COIN_UNITS - fee)],
            "",
            &[&key(2)],
            &node.view.genesis_hash,
        )
    };
    let [new, known] = [0, 1].map(|number| pay(node.coin(number), FEE_UNITS));
    let [child, dearer] =
        [OutPoint { txid: new.txid(), index: 0 }, node.coin(2)].map(|input| pay(input, 2 * FEE_UNITS));
    let batch = [&new, &child, &known, &dearer].map(|payment| hex::encode(encode(payment)));
    node.admit(&known, Status::Pending);
    let server = node.serve().await;
    let mut readers = ViewWriter::new(Arc::clone(&node.view));
    tokio::spawn(async move {
        while let Some(Call::Submit(payment, reply)) = node.calls.recv().await {
            reply.send(Ok(admitted(&payment, payment.txid()))).unwrap();
        }
    });

    // The backlog counts only for a second after a payment became final.
    let answers = within("a refusal", async || {
        for _ in 0..6_000 {
            let admitted = admitted(&known, Txid(rand::random()));
            readers.tell(Event::Admitted { transaction: Arc::new(known.clone()), admitted, at: Time(0) });
        }
        readers.tell(Event::Status { txid: Txid([1; 32]), status: Status::Final(Path::Votes), at: Time(0) });
        call(&server, "sendrawtransactions", json!([batch])).await.ok().filter(|answers| answers[0].is_object())
    })
    .await;
    for data in [0, 1].map(|at| &answers[at]["error"]["data"]) {
        assert!(data["reason"] == "busy" && data["retry_after"] == 1, "{answers}");
    }
    assert_eq!([&answers[2], &answers[3]], [&json!(known.txid()), &json!(dearer.txid())]);
}

/// Regression test: payments that waited at the public endpoint for their check counted against the operator.
#[tokio::test]
async fn a_flood_of_forged_payments_at_the_public_endpoint_leaves_the_operator_alone_p_8() {
    let mut node = Node::new();
    let [honest, forged] = [2, 3].map(|signer| {
        let outputs = [coin(&key(2).public(), COIN_UNITS - FEE_UNITS)];
        spend([(node.coin(0), COIN_UNITS)], outputs, "", &[&key(signer)], &node.view.genesis_hash)
    });
    let operator = node.serve().await;
    let proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let options = PublicRpcConfig { listen: "127.0.0.1:0".parse().unwrap(), proxies, points_per_second: 1_000_000 };
    let public = serve_public(options, Arc::clone(&node.view), Calls::default(), node.stop.clone()).await.unwrap();
    let mut readers = ViewWriter::new(Arc::clone(&node.view));
    let honest_txid = honest.txid();
    tokio::spawn(async move {
        let mut unchecked = Vec::new();
        while let Some(Call::Submit(payment, reply)) = node.calls.recv().await {
            if payment.txid() == honest_txid {
                reply.send(Ok(admitted(&payment, honest_txid))).unwrap();
            } else {
                unchecked.push(reply);
            }
        }
    });

    // Only a refused batch is ever answered.
    let batch = vec![hex::encode(encode(&forged)); 30];
    let request = json!({"jsonrpc": "2.0", "id": 1, "method": "sendrawtransactions", "params": [batch]}).to_string();
    let mut flood = JoinSet::new();
    let refusal = within("a refusal", async || {
        readers.tell(Event::Status { txid: Txid([1; 32]), status: Status::Final(Path::Votes), at: Time(0) });
        for _ in 0..5 {
            let (client, request) = (format!("X-Forwarded-For: 192.0.2.{}", flood.len() % 250), request.clone());
            flood.spawn(async move { post_with(public.address, &[&client], &request).await });
        }
        flood.try_join_next()
    })
    .await;
    assert_eq!(refusal.unwrap().json()["result"][0]["error"]["data"]["reason"], "busy");
    let sent = call(&operator, "sendrawtransaction", json!([hex::encode(encode(&honest))])).await;
    assert_eq!(sent, Ok(json!(honest_txid)));
}
