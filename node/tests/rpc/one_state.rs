//! Answers during the moments in which pool and ledger disagree (P-9).

use crate::support::{COIN_UNITS, COINS, FEE_UNITS, Node, Reachable, address, call, key};
use serde_json::{Value, json};
use std::sync::Arc;
use timecoin_core::driver::ViewWriter;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::{Admitted, Event, Path, Status, Time};
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{coin, spend};

const ALL_UNITS: u64 = COINS as u64 * COIN_UNITS;

/// Returns three payments of key 2 to itself, each from the output of the one before.
fn chained(node: &Node) -> [Transaction; 3] {
    let mut input = (node.coin(0), COIN_UNITS);
    [(); 3].map(|()| {
        let rest = input.1 - FEE_UNITS;
        let payment = spend([input], [coin(&key(2).public(), rest)], "", &[&key(2)], &node.view.genesis_hash);
        input = (OutPoint { txid: payment.txid(), index: 0 }, rest);
        payment
    })
}

async fn final_units(server: &impl Reachable) -> Value {
    call(server, "getbalance", json!([address(2)])).await.unwrap()["final"].clone()
}

/// Regression test: the parent was read before its removal, and its spender after.
#[tokio::test]
async fn a_payment_that_lingers_in_the_pool_after_its_block_does_not_count_p_9() {
    let mut node = Node::new();
    let server = node.serve().await;
    let payments = chained(&node);
    node.commit(&payments);
    node.admit(&payments[0], Status::Final(Path::Votes));

    assert_eq!(final_units(&server).await, ALL_UNITS - 3 * FEE_UNITS);
    let coins = call(&server, "listunspent", json!([address(2)])).await.unwrap();
    assert_eq!(coins.as_array().unwrap().len(), COINS as usize);
    let history = call(&server, "getaddresshistory", json!([address(2)])).await.unwrap();
    assert_eq!((&history["pool"], history.get("tip")), (&json!([]), None));
    let details = call(&server, "gettransaction", json!([payments[0].txid()])).await.unwrap();
    assert_eq!((&details["status"], &details["confirmations"]), (&json!("committed"), &json!(1)));
}

#[tokio::test]
async fn a_block_in_the_ledger_shows_in_no_answer_before_it_is_announced_p_9() {
    let mut node = Node::new();
    let server = node.serve().await;
    let payments = chained(&node);
    node.admit(&payments[0], Status::Final(Path::Votes));
    node.write_block(&payments);
    // The checkpoint replaces the layer from which the earlier ledger could be derived.
    node.checkpoint();

    assert_eq!(final_units(&server).await, ALL_UNITS - FEE_UNITS);
    let history = call(&server, "getaddresshistory", json!({"address": address(2), "total": true})).await.unwrap();
    assert_eq!([&history["tip"]["height"], &history["tip"]["total"]], [0, ALL_UNITS]);
    for method in ["gettransactionfinality", "gettransaction"] {
        let unknown = call(&server, method, json!([payments[2].txid()])).await.unwrap_err();
        assert_eq!(unknown["data"]["reason"], "unknown-transaction");
    }
}

#[tokio::test]
async fn a_payment_is_shown_as_final_only_after_its_ancestors_p_9() {
    let node = Node::new();
    let server = node.serve().await;
    let mut readers = ViewWriter::new(Arc::clone(&node.view));
    let payments = chained(&node);
    for payment in &payments {
        let admitted = Admitted { txid: payment.txid(), fee: Amount(FEE_UNITS), bytes: 200, conflict: None };
        readers.tell(Event::Admitted { transaction: Arc::new(payment.clone()), admitted, at: Time(0) });
    }
    for (number, shown) in [(2, 0), (1, 0), (0, 3)] {
        readers.tell(Event::Status { txid: payments[number].txid(), status: Status::Final(Path::Votes), at: Time(0) });
        assert_eq!(final_units(&server).await, ALL_UNITS - shown * FEE_UNITS);
        let last = call(&server, "gettransactionfinality", json!([payments[2].txid()])).await.unwrap();
        assert_eq!(last["final"], shown == 3);
    }
}

/// Regression test: a payer could show a shop one coin as pending many times, each behind a double spend.
#[tokio::test]
async fn descendants_of_both_sides_of_a_double_spend_are_not_added_up_p_9() {
    let node = Node::new();
    let server = node.serve().await;
    let sides = [1, 2].map(|fees| {
        let mut input = (node.coin(0), COIN_UNITS);
        [2, 2, 3].map(|payee| {
            let rest = input.1 - fees * FEE_UNITS;
            let payment = spend([input], [coin(&key(payee).public(), rest)], "", &[&key(2)], &node.view.genesis_hash);
            input = (OutPoint { txid: payment.txid(), index: 0 }, rest);
            payment
        })
    });
    let pending = async || {
        let one = call(&server, "getbalance", json!([address(3)])).await.unwrap();
        let sum = call(&server, "sumbalances", json!([[address(2), address(3)]])).await.unwrap();
        [one["pending"].clone(), sum["total"]["pending"].clone()]
    };
    for (side, rival, expected) in [(0, 1, COIN_UNITS - 3 * FEE_UNITS), (1, 0, 0)] {
        node.admit(&sides[side][0], Status::Contested(sides[rival][0].txid()));
        sides[side][1..].iter().for_each(|payment| _ = node.admit(payment, Status::Pending));
        assert_eq!(pending().await, [expected; 2]);
    }
    node.set_status(sides[0][0].txid(), Status::Final(Path::Votes));
    assert_eq!(pending().await, [COIN_UNITS - 3 * FEE_UNITS; 2]);
}
