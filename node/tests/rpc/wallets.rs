//! The answers that spare a wallet many calls.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, genesis, key};
use serde_json::{Value, json};
use timecoin_core::view::{Call, SubmitError};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Path, Refusal, Status};
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use timecoin_testkit::{coin, spend};

/// Returns a payment of 400,000 units from key 2 to key 3, with change for key 4.
fn rent(node: &Node, number: u32, memo: &str) -> Transaction {
    let outputs = [coin(&key(3).public(), 400_000), coin(&key(4).public(), COIN_UNITS - 400_000 - FEE_UNITS)];
    spend([(node.coin(number), COIN_UNITS)], outputs, memo, &[&key(2)], &node.view.genesis_hash)
}

fn column(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().map(|entry| entry[name].clone()).collect()
}

#[tokio::test]
async fn balances_come_in_the_order_of_the_request_and_tell_emptied_from_unused_addresses() {
    let mut node = Node::new();
    let coins: Vec<_> = (0..5).map(|number| node.coin(number)).collect();
    node.commit(&[node.payment(2, &coins, &[(3, 5 * COIN_UNITS - FEE_UNITS)])]);
    let server = node.serve().await;
    let asked = [address(9), address(3).to_uppercase(), address(2)];
    let answer = call(&server, "getbalances", json!([asked])).await.unwrap();
    assert_eq!(answer["known_from"], 1);
    assert_eq!(column(&answer["addresses"], "address"), json!([address(9), address(3), address(2)]));
    assert_eq!(column(&answer["addresses"], "spendable"), json!([0, 5 * COIN_UNITS - FEE_UNITS, 0]));
    assert_eq!(column(&answer["addresses"], "used"), json!([false, true, true]));
    let error = call(&server, "getbalances", json!([[address(2), "x"]])).await.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["index"]), (&json!(-5), &json!(1)));
    for (count, code) in [(0, -32602), (101, -8)] {
        assert_eq!(call(&server, "getbalances", json!([vec![address(2); count]])).await.unwrap_err()["code"], code);
    }
}

#[tokio::test]
async fn a_history_of_several_addresses_has_each_payment_once_with_its_memo() {
    let mut node = Node::new();
    for (number, memo) in [(0, "May"), (1, "June"), (2, "\u{1b}[2J")] {
        node.commit(&[rent(&node, number, memo)]);
    }
    node.admit(&rent(&node, 3, "August"), Status::Pending);
    let server = node.serve().await;
    let wallet = [address(2), address(4), address(2)];
    let page = call(&server, "getaddresshistory", json!([wallet, 2])).await.unwrap();
    assert_eq!((column(&page["pool"], "memo_text"), &page["known_from"]), (json!(["August"]), &json!(1)));
    assert_eq!(page["known_from_ms"], 0);
    assert_eq!(column(&page["transactions"], "memo"), json!(["1b5b324a", "4a756e65"]));
    assert_eq!(column(&page["transactions"], "memo_text"), json!([null, "June"]));
    assert_eq!(column(&page["transactions"], "net"), json!([-411_000, -411_000]), "the change counts as its own");
    let rest = call(&server, "getaddresshistory", json!([wallet, 2, page["next"]])).await.unwrap();
    assert_eq!((column(&rest["transactions"], "memo_text"), &rest["next"]), (json!(["May"]), &Value::Null));
}

#[tokio::test]
async fn errors_about_the_past_name_the_height_from_which_it_is_known() {
    let node = Node::new();
    let server = node.serve().await;
    for method in ["getblock", "getrawtransaction", "gettransactionfinality", "getreceipt"] {
        let error = call(&server, method, json!(["ab".repeat(32)])).await.unwrap_err();
        assert_eq!(error["data"]["known_from"], 1, "{method}");
    }
}

#[tokio::test]
async fn coins_are_selected_largest_first_without_bonds_and_spent_ones() {
    let node = Node::new();
    node.admit(&rent(&node, 0, ""), Status::Final(Path::Votes));
    let server = node.serve().await;
    let select = async |amount: u64| {
        let addresses = [address(1), address(2), address(3), address(2)];
        let answer = call(&server, "selectcoins", json!([addresses, amount])).await.unwrap();
        (answer["coins"].as_array().unwrap().len(), answer["total"].as_u64().unwrap(), answer["enough"] == true)
    };
    assert_eq!(select(COIN_UNITS).await, (1, COIN_UNITS, true));
    assert_eq!(select(COIN_UNITS + 1).await, (2, 2 * COIN_UNITS, true));
    assert_eq!(select(u64::MAX).await, (5, 4 * COIN_UNITS + 400_000, false));
}

#[tokio::test]
async fn a_selection_fits_one_transaction() {
    let mut genesis = genesis();
    genesis.outputs.extend((100..200).flat_map(|owner| [coin(&key(owner).public(), COIN_UNITS); 3]));
    let node = Node::of(genesis);
    let server = node.serve().await;
    let addresses: Vec<_> = (100..200).map(address).collect();
    let answer = call(&server, "selectcoins", json!([addresses, u64::MAX])).await.unwrap();
    let owners = column(&answer["coins"], "address");
    let signers = (100..200).filter(|owner| owners.as_array().unwrap().contains(&json!(address(*owner))));
    let signers: Vec<_> = signers.map(|owner| key(owner).public()).collect();
    let params = json!([answer["coins"], {address(3): COIN_UNITS}, signers]);
    let made = call(&server, "createrawtransaction", params).await.unwrap();
    let size = call(&server, "decoderawtransaction", json!([made])).await.unwrap()["size"].as_u64().unwrap();
    assert!((12_000..=16_384).contains(&size) && answer["enough"] == false, "{size}");
}

#[tokio::test]
async fn one_call_sends_waits_and_proves_and_can_be_repeated() {
    let mut node = Node::new();
    let server = node.serve().await;
    let paid = rent(&node, 0, "");
    let send = |timeout_ms: u64| {
        let params = json!([hex::encode(encode(&paid)), timeout_ms]);
        tokio::spawn(async move { call(&server.address, "sendandwait", params).await })
    };
    let answer_with = async |node: &mut Node, answer| {
        let Some(Call::Submit(_, reply)) = node.calls.recv().await else { panic!("no submission") };
        reply.send(answer).unwrap();
    };
    let admitted = Admitted {
        txid: node.admit(&paid, Status::Pending),
        fee: paid.body.fee().unwrap(),
        bytes: 200,
        conflict: None,
    };

    let impatient = send(1);
    answer_with(&mut node, Ok(admitted)).await;
    let error = impatient.await.unwrap().unwrap_err();
    assert_eq!((&error["data"]["reason"], &error["data"]["txid"]), (&json!("timeout"), &json!(paid.txid())));

    let patient = send(600_000);
    answer_with(&mut node, Err(SubmitError::Refused(Refusal::Known))).await;
    node.commit(std::slice::from_ref(&paid));
    let first = patient.await.unwrap().unwrap();

    let late = send(600_000);
    answer_with(&mut node, Err(SubmitError::Refused(Refusal::Committed(Height(1))))).await;
    for answer in [first, late.await.unwrap().unwrap()] {
        let proven = Receipt::parse(answer["receipt"].as_str().unwrap()).unwrap().check(&node.view.genesis, &[], 2_000);
        assert_eq!((proven.unwrap().txid, &answer["status"]), (paid.txid(), &json!("committed")));
    }
}

#[tokio::test]
async fn several_payments_are_all_submitted_before_any_is_awaited_and_each_gets_its_own_answer() {
    let mut node = Node::new();
    let server = node.serve().await;
    let [slow, forged, paid] = [0, 1, 2].map(|number| rent(&node, number, ""));
    let transactions = [&slow, &forged, &paid].map(|transaction| hex::encode(encode(transaction)));
    let mut ask = async |timeout_ms: u64, committed: &Transaction| {
        let params = json!([transactions, timeout_ms, null, null, true]);
        let answers = tokio::spawn(async move { call(&server.address, "sendallandwait", params).await });
        for _ in &transactions {
            let Some(Call::Submit(transaction, reply)) = node.calls.recv().await else { panic!("no submission") };
            let is_forged = transaction.txid() == forged.txid();
            reply
                .send(Err(if is_forged { SubmitError::Signature } else { SubmitError::Refused(Refusal::Known) }))
                .unwrap();
        }
        if timeout_ms < 600_000 {
            node.admit(&slow, Status::Pending);
        }
        node.commit(std::slice::from_ref(committed));
        answers.await.unwrap().unwrap()
    };
    let reason = |answer: &Value| answer["error"]["data"]["reason"].clone();

    let first = ask(1_000, &paid).await;
    assert_eq!([reason(&first[0]), reason(&first[1])], ["timeout", "bad-signature"]);
    assert_eq!(first[0]["error"]["data"]["txid"], json!(slow.txid()));

    let second = ask(600_000, &slow).await;
    for (answer, transaction) in [(&first[2], &paid), (&second[0], &slow), (&second[2], &paid)] {
        let receipt = Receipt::parse(answer["receipt"].as_str().unwrap()).unwrap();
        assert_eq!((receipt.payment.txid(), &answer["final"]), (transaction.txid(), &json!(true)));
    }
}
