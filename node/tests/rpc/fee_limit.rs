//! Tests of the fee ceiling, which catches forgotten change outputs, and of fees in a full pool.

use crate::support::{Node, call, key};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_core::view::Call;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Gauges, Status};
use timecoin_testkit::{coin, spend};

/// 0.1 TIME.
const CEILING: u64 = 10_000_000;

fn payment(node: &Node, payees: usize, surplus: u64) -> String {
    let outputs = vec![coin(&key(3).public(), 1_000); payees];
    let inputs = [(node.coin(0), 1_000 * payees as u64 + surplus)];
    hex::encode(encode(&spend(inputs, outputs, "", &[&key(2)], &node.view.genesis_hash)))
}

/// Plays a driver that admits everything, and returns the number of real submissions.
fn admit_all(node: &mut Node, burned: u64) -> Arc<AtomicUsize> {
    let mut calls = std::mem::replace(&mut node.calls, tokio::sync::mpsc::channel(1).1);
    let submitted = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&submitted);
    tokio::spawn(async move {
        while let Some(call) = calls.recv().await {
            count.fetch_add(usize::from(matches!(call, Call::Submit(..))), Ordering::SeqCst);
            let (Call::Submit(paid, reply) | Call::Test(paid, reply)) = call else { panic!("not a submission") };
            let fee = Amount(paid.body.fee().unwrap().units() - burned);
            reply.send(Ok(Admitted { txid: paid.txid(), fee, bytes: 300, conflict: None })).unwrap();
        }
    });
    submitted
}

#[tokio::test]
async fn all_three_methods_refuse_a_high_fee_unless_it_is_allowed() {
    let mut node = Node::new();
    let (server, submitted) = (node.serve().await, admit_all(&mut node, 0));
    let dear = payment(&node, 1, CEILING + 1);
    let methods = [
        ("sendrawtransaction", json!(dear)),
        ("sendrawtransactions", json!([dear])),
        ("testmempoolaccept", json!([dear])),
    ];
    for (max_fee, sent) in [(None, 0), (Some(CEILING), 0), (Some(CEILING + 1), 2)] {
        for (method, payments) in &methods {
            let (Ok(answer) | Err(answer)) = call(&server, method, json!([payments, max_fee])).await;
            assert_eq!(answer.to_string().contains("fee-too-high"), sent == 0, "{method}: {answer}");
        }
        assert_eq!(submitted.load(Ordering::SeqCst), sent);
    }
}

#[tokio::test]
async fn the_ceiling_grows_with_the_required_fee() {
    let mut node = Node::new();
    let (server, _) = (node.serve().await, admit_all(&mut node, 0));
    for (payees, fee, is_sent) in [(1, CEILING, true), (201, 2 * CEILING, true), (201, 3 * CEILING, false)] {
        let answer = call(&server, "sendrawtransaction", json!([payment(&node, payees, fee)])).await;
        assert_eq!(answer.is_ok(), is_sent, "{payees} payees, fee {fee}");
    }
}

#[tokio::test]
async fn burned_money_does_not_count_as_fee_l_12() {
    let mut node = Node::new();
    let (server, submitted) = (node.serve().await, admit_all(&mut node, 1_000 * CEILING));
    call(&server, "sendrawtransaction", json!([payment(&node, 1, 1_001 * CEILING)])).await.unwrap();
    assert_eq!(submitted.load(Ordering::SeqCst), 1);
}

/// Regression test: without any room, the wait was said to take a few milliseconds.
#[tokio::test]
async fn a_pool_without_room_for_votes_says_so_at_any_fee_p_6() {
    let mut node = Node::new();
    let (server, submitted) = (node.serve().await, admit_all(&mut node, 0));
    let txid = node.admit(&node.payment(2, &[node.coin(1)], &[(3, 1_000)]), Status::Pending);
    node.view.amend(|standing| standing.gauges = Gauges { pool_transactions: 1, vote_rate: None, ..Gauges::default() });
    assert_eq!(call(&server, "gettransactionfinality", json!([txid])).await.unwrap()["reason"], "fee");
    let params = json!({"rawtxs": [payment(&node, 1, CEILING)], "nowait": true});
    assert_eq!(call(&server, "sendrawtransactions", params).await.unwrap()[0]["error"]["data"]["reason"], "would-wait");
    assert_eq!(submitted.load(Ordering::SeqCst), 0);
}
