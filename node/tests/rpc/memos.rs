//! Searches of the history by memo (`FORMATS.md` D-29).

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, genesis, key, owner};
use redb::{Database, TableDefinition};
use serde_json::{Value, json};
use timecoin_core::rpc::RpcServer;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::Status;
use timecoin_protocol::transaction::{Lock, Output, Transaction};
use timecoin_testkit::{coin, spend};

const MEMOS: [&str; 4] = ["rent", "rent 2", "", "rent"];

/// Returns a payment from key 2 to key 3, 4 or 5.
fn sale(node: &Node, number: u32) -> Transaction {
    let output = coin(&key(3 + (number % 3) as u8).public(), COIN_UNITS - FEE_UNITS);
    spend([(node.coin(number), COIN_UNITS)], [output], MEMOS[number as usize % 4], &[&key(2)], &node.view.genesis_hash)
}

/// Returns a node with 24 sales in the ledger's file.
fn shop() -> Node {
    let mut genesis = genesis();
    genesis.outputs.extend(vec![coin(&key(2).public(), COIN_UNITS); 50]);
    let mut node = Node::of(genesis);
    sell(&mut node, 0..24);
    node.checkpoint();
    node
}

fn sell(node: &mut Node, numbers: std::ops::Range<u32>) {
    let sales: Vec<_> = numbers.map(|number| sale(node, number)).collect();
    sales.chunks(6).for_each(|block| drop(node.commit(block)));
}

/// Returns the entries of all pages, and the number of pages.
async fn pages(server: &RpcServer, addresses: &Value, limit: u64, memo: Option<&str>) -> (Vec<Value>, usize) {
    let (mut entries, mut before) = (Vec::new(), Value::Null);
    for count in 1.. {
        let params = json!([addresses, limit, before, memo.map(hex::encode)]);
        let page = call(server, "getaddresshistory", params).await.unwrap();
        entries.extend(["pool", "transactions"].iter().flat_map(|list| page[list].as_array().unwrap().clone()));
        before = page["next"].clone();
        if before.is_null() {
            return (entries, count);
        }
    }
    unreachable!()
}

async fn assert_searches_match_the_history(server: &RpcServer) {
    for addresses in [json!(address(2)), json!(address(3)), json!([address(2), address(4), address(5)])] {
        let (all, _) = pages(server, &addresses, 1_000, None).await;
        for (memo, is_used) in [("rent", true), ("rent 2", true), ("ren", false)] {
            let expected: Vec<_> = all.iter().filter(|entry| entry["memo_text"] == memo).cloned().collect();
            assert_eq!(!expected.is_empty(), is_used);
            for limit in [2, 1_000] {
                assert_eq!(pages(server, &addresses, limit, Some(memo)).await.0, expected, "{addresses} {memo}");
            }
        }
    }
}

/// Returns the number of pages of one entry that a search for an unused memo takes.
async fn pages_of_a_miss(server: &RpcServer) -> usize {
    pages(server, &json!(address(2)), 1, Some("unused")).await.1
}

#[tokio::test]
async fn a_search_lists_exactly_the_transactions_with_the_memo_from_pool_layers_and_file() {
    let mut node = shop();
    sell(&mut node, 24..36);
    for number in 36..42 {
        node.admit(&sale(&node, number), Status::Pending);
    }
    let server = node.serve().await;
    assert_searches_match_the_history(&server).await;
    assert_eq!(pages_of_a_miss(&server).await, 1);
}

#[tokio::test]
async fn searches_are_right_before_and_after_the_blocks_of_an_earlier_program_are_indexed() {
    let mut node = shop().restarted(|data| {
        let database = Database::open(data.join("ledger.redb")).unwrap();
        let transaction = database.begin_write().unwrap();
        for level in ["memos", "memos.1", "memos.2", "memos.3", "memos.4"] {
            transaction.delete_table(TableDefinition::<&[u8; 32], ()>::new(level)).unwrap();
        }
        transaction.open_table(TableDefinition::<&str, &[u8]>::new("meta")).unwrap().remove("memos").unwrap();
        transaction.commit().unwrap();
    });
    sell(&mut node, 24..30);
    node.checkpoint();
    sell(&mut node, 30..36);
    let server = node.serve().await;
    assert_searches_match_the_history(&server).await;
    assert_eq!(pages_of_a_miss(&server).await, 37, "each page reads one transaction");
    while node.view.chain.index_memos().unwrap() {}
    assert_searches_match_the_history(&server).await;
    node.checkpoint();
    assert_searches_match_the_history(&server).await;
    assert_eq!(pages_of_a_miss(&server).await, 1);
}

#[tokio::test]
async fn a_key_that_only_consents_to_a_bond_has_no_such_transaction() {
    let mut genesis = genesis();
    genesis.outputs.push(coin(&key(2).public(), BOND_UNITS_MIN + FEE_UNITS));
    let mut node = Node::of(genesis);
    let lock = Lock::Bond { validator: key(6).public(), owner: owner(2) };
    let (input, output) = ((node.coin(5), BOND_UNITS_MIN + FEE_UNITS), Output { amount: Amount(BOND_UNITS_MIN), lock });
    node.commit(&[spend([input], [output], "bond", &[&key(2), &key(6)], &node.view.genesis_hash)]);
    let server = node.serve().await;
    for _ in 0..2 {
        for (number, count) in [(2, 1), (6, 0)] {
            assert_eq!(pages(&server, &json!(address(number)), 50, Some("bond")).await.0.len(), count);
        }
        node.checkpoint();
    }
}

#[tokio::test]
async fn the_memo_must_be_hexadecimal_and_not_empty() {
    let node = Node::new();
    let server = node.serve().await;
    for (memo, code) in [("", -8), ("rent", -32602), ("abc", -32602)] {
        let error = call(&server, "getaddresshistory", json!({"address": address(2), "memo": memo})).await.unwrap_err();
        assert_eq!((&error["code"], &error["data"]["parameter"]), (&json!(code), &json!("memo")));
    }
}
