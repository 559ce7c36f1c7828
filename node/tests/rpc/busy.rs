//! The answers of a node with a full backlog (P-8).

use crate::support::{COIN_UNITS, FEE_UNITS, Node, call, key};
use serde_json::json;
use std::sync::Arc;
use timecoin_harness::within;
use timecoin_node::driver::Readers;
use timecoin_node::view::Call;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Event, Path, Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{coin, spend};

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
    let mut readers = Readers::new(Arc::clone(&node.view));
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
