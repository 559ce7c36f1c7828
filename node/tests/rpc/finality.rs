//! Waiting for finality, and subscriptions.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, certificate, genesis, key};
use jsonrpsee::client_transport::ws::WsTransportClientBuilder;
use jsonrpsee::core::client::{
    ClientT, Error, ReceivedMessage, Subscription, SubscriptionClientT, TransportReceiverT, TransportSenderT,
};
use jsonrpsee::core::params::ArrayParams;
use jsonrpsee::rpc_params;
use jsonrpsee::ws_client::{WsClient, WsClientBuilder};
use serde_json::{Value, json};
use std::sync::Arc;
use timecoin_core::rpc::RpcServer;
use timecoin_core::view::{Call, Outcome, Question};
use timecoin_harness::soon;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Path, RejectReason, Status};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use timecoin_testkit::bond;

fn payment(node: &Node, coin: u32) -> Transaction {
    node.payment(2, &[node.coin(coin)], &[(3, COIN_UNITS - FEE_UNITS)])
}

async fn connect(server: &RpcServer) -> WsClient {
    WsClientBuilder::default().build(format!("ws://{}", server.address)).await.unwrap()
}

async fn subscribe(client: &WsClient, subject: &str, params: ArrayParams) -> Subscription<Value> {
    client.subscribe(&format!("subscribe{subject}"), params, &format!("unsubscribe{subject}")).await.unwrap()
}

async fn next(subscription: &mut Subscription<Value>) -> Value {
    let notification = soon("news", subscription.next()).await.unwrap().unwrap();
    crate::support::schema::assert_notification(&notification);
    notification
}

#[tokio::test]
async fn who_waits_is_told_when_the_payment_is_final() {
    let node = Node::new();
    let server = node.serve().await;
    let txid = node.admit(&payment(&node, 0), Status::Pending);
    let client = connect(&server).await;
    // Both requests share a connection, so once the second is answered, the first is waiting.
    let waiting = client.request::<Value, _>("waittransactionfinality", rpc_params![txid, 10_000]);
    let status = async {
        let before: Value = client.request("gettransactionfinality", rpc_params![txid]).await.unwrap();
        assert_eq!((&before["status"], &before["final"]), (&json!("pending"), &json!(false)));
        node.set_status(txid, Status::Final(Path::Votes));
    };
    let (told, ()) = tokio::join!(waiting, status);
    let told = told.unwrap();
    assert_eq!((&told["status"], &told["path"], &told["finality_ms"]), (&json!("final"), &json!("votes"), &json!(250)));
}

#[tokio::test]
async fn who_waits_for_what_is_already_decided_is_answered_at_once() {
    let mut node = Node::new();
    let server = node.serve().await;
    let committed = payment(&node, 0);
    node.commit(std::slice::from_ref(&committed));
    let told = call(&server, "waittransactionfinality", json!([committed.txid(), 0])).await.unwrap();
    assert_eq!((&told["status"], &told["height"]), (&json!("committed"), &json!(1)));

    let lost = Txid([5; 32]);
    let status = Status::Rejected(RejectReason::Conflict(committed.txid()));
    node.view.payments().finish(lost, Outcome::new(status));
    let told = call(&server, "waittransactionfinality", json!([lost])).await.unwrap();
    assert_eq!((&told["status"], &told["reason"]), (&json!("rejected"), &json!("conflict")));
    assert_eq!(told["conflict"], json!(committed.txid()));
}

/// Regression test: nothing told a payment that was dropped here from one that can never be final.
#[tokio::test]
async fn every_report_of_a_rejection_says_whether_the_payment_can_never_be_final() {
    let node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let [lost, evicted, forgotten] = [5, 6, 7].map(|byte| Txid([byte; 32]));
    for (txid, reason) in [(lost, RejectReason::Conflict(forgotten)), (evicted, RejectReason::Evicted)] {
        node.view.payments().finish(txid, Outcome::new(Status::Rejected(reason)));
    }
    let paid = payment(&node, 0);
    let txid = paid.txid();
    let mut subscriptions = [
        subscribe(&client, "finality", rpc_params![]).await,
        subscribe(&client, "finality", rpc_params![[txid]]).await,
        subscribe(&client, "address", rpc_params![address(3)]).await,
    ];
    let cases = [
        (RejectReason::Conflict(forgotten), true),
        (RejectReason::Ancestor(lost), true),
        (RejectReason::Ancestor(evicted), false),
        (RejectReason::Ancestor(forgotten), false),
        (RejectReason::Evicted, false),
        (RejectReason::Expired, false),
    ];
    for (reason, never_final) in cases {
        node.admit(&paid, Status::Pending);
        node.set_status(txid, Status::Rejected(reason.clone()));
        let mut reports = Vec::new();
        for method in ["gettransactionfinality", "waittransactionfinality", "explaintransaction"] {
            reports.push(call(&server, method, json!([txid])).await.unwrap());
        }
        assert_eq!(next(&mut subscriptions[2]).await["status"], "pending");
        for subscription in &mut subscriptions {
            reports.push(next(subscription).await);
        }
        for report in reports {
            assert_eq!(report["never_final"], never_final, "{reason:?}: {report}");
            assert_eq!(report["hint"].as_str().unwrap().contains("with other inputs"), never_final, "{report}");
        }
    }
}

#[tokio::test]
async fn thousands_wait_and_all_are_told() {
    const CLIENTS: usize = 3_000;
    let node = Node::new();
    let server = node.serve().await;
    let txids: Vec<Txid> = (0..5).map(|coin| node.admit(&payment(&node, coin), Status::Pending)).collect();
    let client = connect(&server).await;
    let waiting = (0..CLIENTS).map(|number| {
        let txid = txids[number % txids.len()];
        client.request::<Value, _>("waittransactionfinality", rpc_params![txid, 60_000])
    });
    let finish = async {
        client.request::<Value, _>("uptime", rpc_params![]).await.unwrap();
        for txid in &txids {
            node.set_status(*txid, Status::Final(Path::Votes));
        }
    };
    let (told, ()) = tokio::join!(futures::future::join_all(waiting), finish);
    assert!(told.iter().all(|told| told.as_ref().unwrap()["status"] == "final"));
}

#[tokio::test]
async fn a_wait_that_takes_too_long_ends_with_the_status_so_far() {
    let node = Node::new();
    let server = node.serve().await;
    let txid = node.admit(&payment(&node, 0), Status::Pending);
    let error = call(&server, "waittransactionfinality", json!([txid, 20])).await.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["reason"]), (&json!(-1), &json!("timeout")));
    assert_eq!(error["data"]["status"], "pending");
    let error = call(&server, "waittransactionfinality", json!(["33".repeat(32), 20])).await.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["reason"]), (&json!(-5), &json!("unknown-transaction")));
    let error = call(&server, "waittransactionfinality", json!([txid, 600_001])).await.unwrap_err();
    assert_eq!(error["code"], -8);
}

#[tokio::test]
async fn who_waits_is_told_that_the_node_stops() {
    let node = Node::new();
    let server = node.serve().await;
    let txid = node.admit(&payment(&node, 0), Status::Pending);
    let wait = call(&server, "waittransactionfinality", json!([txid, 60_000]));
    let stop = async {
        call(&server, "uptime", json!([])).await.unwrap();
        node.stop.cancel();
    };
    let (told, ()) = tokio::join!(wait, stop);
    assert_eq!(told.unwrap_err()["code"], -28);
    soon("end", server.ended()).await;
}

#[tokio::test]
async fn a_receipt_proves_a_payment_by_votes_and_later_by_its_block() {
    let mut node = Node::new();
    let server = node.serve().await;
    let paid = payment(&node, 0);
    let txid = node.admit(&paid, Status::Final(Path::Votes));
    let certificate = certificate(txid, &node.view.genesis_hash);
    let driver = async {
        let Some(Call::Ask(Question::Certificate(_, reply))) = soon("call", node.calls.recv()).await else {
            panic!("not asked for")
        };
        reply.send(Some(certificate)).unwrap();
    };
    let (found, ()) = tokio::join!(call(&server, "gettransactionfinality", json!([txid, true])), driver);
    let view = Arc::clone(&node.view);
    let proved = |answer: Value| {
        let receipt = Receipt::parse(answer["receipt"].as_str().unwrap()).unwrap();
        receipt.check(&view.genesis, &[], 0).unwrap()
    };
    let by_votes = proved(found.unwrap());
    assert_eq!((by_votes.txid, by_votes.height), (txid, None));

    node.commit(&[paid]);
    let found = call(&server, "gettransactionfinality", json!({"txid": txid, "receipt": true})).await.unwrap();
    let in_block = proved(found);
    assert_eq!((in_block.txid, in_block.height), (txid, Some(Height(1))));
    let waited = call(&server, "waittransactionfinality", json!({"txid": txid, "receipt": true})).await.unwrap();
    assert_eq!(proved(waited), in_block);
    assert_eq!(proved(call(&server, "getreceipt", json!([txid])).await.unwrap()), in_block);
    let begun = call(&server, "getreceipt", json!({"txid": txid, "checkpoint": 1})).await.unwrap();
    assert_eq!(proved(begun), in_block, "the checkpoint's header is as good as any other to who does not need it");
}

/// Regression test: receipts started at genesis, whose validators a mainnet trusts for only about a
/// day.
#[tokio::test]
async fn on_a_mainnet_a_receipt_begins_with_the_block_of_the_payment_t_1() {
    let mut genesis = Genesis { network: NetworkKind::Mainnet, ..genesis() };
    genesis.outputs.extend([7, 8].map(|number| bond(key(number).public(), BOND_UNITS_MIN)));
    let mut node = Node::of(genesis);
    let server = node.serve().await;
    let paid = payment(&node, 0);
    node.commit(&[]);
    node.commit(std::slice::from_ref(&paid));
    let answer = call(&server, "getreceipt", json!([paid.txid()])).await.unwrap();
    let known = answer["checkpoint"].as_str().unwrap().parse().unwrap();
    let receipt = Receipt::parse(answer["receipt"].as_str().unwrap()).unwrap();
    let years_later = 1 << 50;
    assert_eq!(receipt.check(&node.view.genesis, &[known], years_later).unwrap().height, Some(Height(2)));
    assert!(receipt.check(&node.view.genesis, &[], years_later).is_err());
    let from_genesis = call(&server, "getreceipt", json!({"txid": paid.txid(), "checkpoint": 0})).await.unwrap();
    assert_eq!(from_genesis["checkpoint"], Value::Null);
}

#[tokio::test]
async fn only_final_payments_have_a_receipt() {
    let node = Node::new();
    let server = node.serve().await;
    let txid = node.admit(&payment(&node, 0), Status::Pending);
    let found = call(&server, "gettransactionfinality", json!([txid, true])).await.unwrap();
    assert_eq!(found["receipt"], Value::Null);
    let error = call(&server, "getreceipt", json!(["33".repeat(32)])).await.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["reason"]), (&json!(-5), &json!("unknown-receipt")));
}

/// Returns the next notification about a payment.
async fn next_payment(receiver: &mut Subscription<Value>) -> Value {
    loop {
        let told = next(receiver).await;
        if told.get("next").is_none() {
            return told;
        }
    }
}

/// A restarted client passes the height of the last block it knows.
#[tokio::test]
async fn a_subscriber_that_was_away_hears_of_all_that_happened_meanwhile() {
    let mut node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let (first, second, third) = (payment(&node, 0), payment(&node, 1), payment(&node, 2));
    for block in [&[first][..], &[], std::slice::from_ref(&second), &[]] {
        node.commit(block);
    }
    let mut blocks = subscribe(&client, "blocks", rpc_params![2]).await;
    let mut finality = subscribe(&client, "finality", rpc_params![None::<Vec<Txid>>, false, 2]).await;
    let mut receiver = subscribe(&client, "address", rpc_params![address(3), 2]).await;
    node.commit(std::slice::from_ref(&third));
    for height in 2..=5 {
        assert_eq!(next(&mut blocks).await["height"], height);
    }
    for (payment, height) in [(&second, 3), (&third, 5)] {
        for told in [next(&mut finality).await, next_payment(&mut receiver).await] {
            assert_eq!((&told["txid"], &told["height"]), (&json!(payment.txid()), &json!(height)));
        }
    }
    // This keeps a client with a quiet address from later requesting pruned blocks.
    node.commit(&[]);
    while next(&mut receiver).await != json!({"next": 6}) {}
    let refused = client.subscribe::<Value, _>("subscribeblocks", rpc_params![8], "unsubscribeblocks").await;
    let Err(Error::Call(error)) = refused else { panic!("{refused:?}") };
    assert!(error.message().contains("up to 7"), "{error}");
}

/// Without a start height, lost events would close the subscription.
#[tokio::test]
async fn a_subscriber_that_falls_behind_goes_on_from_the_blocks_if_it_began_with_one() {
    let mut node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let mut blocks = subscribe(&client, "blocks", rpc_params![1]).await;
    node.commit(&[]);
    for number in 0..=timecoin_core::bounds::EVENTS_MAX as u64 + 1_000 {
        let mut txid = [0; 32];
        txid[..8].copy_from_slice(&number.to_le_bytes());
        node.set_status(Txid(txid), Status::Prepared);
    }
    node.commit(&[]);
    for height in 1..=2 {
        assert_eq!(next(&mut blocks).await["height"], height);
    }
}

#[tokio::test]
async fn subscriptions_to_few_and_to_many_txids_continue_after_lost_events() {
    for others in [0, 1_000] {
        let mut node = Node::new();
        let server = node.serve().await;
        let client = connect(&server).await;
        let payments = [0, 1, 2].map(|coin| payment(&node, coin));
        let mut txids: Vec<Txid> = (0..others).map(|number| format!("{number:064x}").parse().unwrap()).collect();
        txids.extend(payments.iter().map(Transaction::txid));
        let mut finality = subscribe(&client, "finality", rpc_params![txids, false, 1]).await;
        for (paid, later_events) in payments.iter().zip([0, timecoin_core::bounds::EVENTS_MAX, 0]) {
            node.commit(std::slice::from_ref(paid));
            (0..later_events).for_each(|_| node.set_status(Txid([9; 32]), Status::Prepared));
            // A replay may repeat the last block.
            while next(&mut finality).await["txid"] != json!(paid.txid()) {}
        }
    }
}

#[tokio::test]
async fn each_block_is_told_to_subscribers() {
    let mut node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let mut blocks = subscribe(&client, "blocks", rpc_params![]).await;
    let paid = payment(&node, 0);
    let block = node.commit(&[paid]);
    let told = next(&mut blocks).await;
    assert_eq!((&told["hash"], &told["height"]), (&json!(block.commit.block), &json!(1)));
    assert_eq!((&told["nTx"], &told["fees"]), (&json!(2), &json!(FEE_UNITS)));
}

#[tokio::test]
async fn a_finality_subscription_can_be_limited_to_some_transactions() {
    let node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let wanted = node.admit(&payment(&node, 0), Status::Pending);
    let other = node.admit(&payment(&node, 1), Status::Pending);
    let mut finality = subscribe(&client, "finality", rpc_params![vec![wanted]]).await;
    node.set_status(other, Status::Final(Path::Votes));
    node.set_status(wanted, Status::Prepared);
    node.set_status(wanted, Status::Final(Path::Votes));
    assert_eq!(next(&mut finality).await["status"], "prepared");
    let told = next(&mut finality).await;
    assert_eq!((&told["txid"], &told["status"]), (&json!(wanted), &json!("final")));
}

#[tokio::test]
async fn an_address_subscription_follows_a_payment_to_its_block() {
    let mut node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let mut receiver = subscribe(&client, "address", rpc_params![address(3)]).await;
    let mut stranger = subscribe(&client, "address", rpc_params![address(4)]).await;
    let paid = payment(&node, 0);
    let txid = node.admit(&paid, Status::Pending);
    node.set_status(txid, Status::Final(Path::Votes));
    node.commit(std::slice::from_ref(&paid));
    let received = json!(COIN_UNITS - FEE_UNITS);
    let told = next(&mut receiver).await;
    assert_eq!((&told["txid"], &told["status"], &told["received"]), (&json!(txid), &json!("pending"), &received));
    assert_eq!(next(&mut receiver).await["status"], "final");
    let told = next(&mut receiver).await;
    assert_eq!((&told["status"], &told["height"], &told["spends"]), (&json!("committed"), &json!(1), &json!(false)));
    node.commit(&[node.payment(2, &[node.coin(1)], &[(4, COIN_UNITS - FEE_UNITS)])]);
    assert_eq!(next(&mut stranger).await["height"], 2, "what was paid to others was not told");
}

#[tokio::test]
async fn a_subscriber_that_falls_behind_is_closed_and_told_how_to_catch_up() {
    let mut node = Node::new();
    let received = node.commit(&[]).commit.height;
    let server = node.serve().await;
    let refused = call(&server, "subscribefinality", json!([])).await.unwrap_err();
    assert!(refused["data"]["hint"].as_str().unwrap().contains("by WebSocket to the same URL"), "{refused}");
    let url = format!("ws://{}", server.address).parse().unwrap();
    let (mut sender, mut receiver) = WsTransportClientBuilder::default().build(url).await.unwrap();
    sender.send(r#"{"jsonrpc":"2.0","id":1,"method":"subscribefinality"}"#.to_owned()).await.unwrap();
    let ReceivedMessage::Text(accepted) = soon("answer", receiver.receive()).await.unwrap() else {
        panic!("not a text")
    };
    assert!(accepted.contains("\"result\""), "{accepted}");
    // The test is single-threaded, so the subscription sees none of this until the next await.
    let missed = payment(&node, 0);
    node.commit(std::slice::from_ref(&missed));
    for number in 0..=timecoin_core::bounds::EVENTS_MAX as u64 + 1_000 {
        let mut txid = [0; 32];
        txid[..8].copy_from_slice(&number.to_le_bytes());
        node.set_status(Txid(txid), Status::Prepared);
    }
    let ReceivedMessage::Text(last) = soon("last word", receiver.receive()).await.unwrap() else {
        panic!("not a text")
    };
    let last: Value = serde_json::from_str(&last).unwrap();
    let error = &last["params"]["error"];
    assert_eq!((&last["method"], &error["data"]["reason"]), (&json!("finality"), &json!("lagged")));
    assert!(error["data"]["missed"].as_u64().unwrap() >= 1_000, "{error}");

    assert!(error["data"]["hint"].as_str().unwrap().contains("subscribe again with `from`"), "{error}");
    let client = connect(&server).await;
    let mut again = subscribe(&client, "finality", rpc_params![Value::Null, false, received]).await;
    while next(&mut again).await["txid"] != json!(missed.txid()) {}
}

#[tokio::test]
async fn a_wrong_address_is_refused_instead_of_subscribed() {
    let node = Node::new();
    let server = node.serve().await;
    let client = connect(&server).await;
    let refused =
        client.subscribe::<Value, _>("subscribeaddress", rpc_params!["dtime1typo"], "unsubscribeaddress").await;
    let Err(Error::Call(error)) = refused else { panic!("{refused:?}") };
    assert_eq!(error.code(), -5);
}
