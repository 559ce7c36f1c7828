//! Histories that read no blocks (`FORMATS.md` D-35).

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, key};
use redb::{Database, TableDefinition};
use serde_json::{Value, json};
use timecoin_protocol::transaction::OutPoint;
use timecoin_testkit::{coin, spend};

/// Returns the histories of several sets of addresses, and the number of blocks that they made the node read.
async fn histories(node: &Node) -> (Vec<Value>, usize) {
    let server = node.serve().await;
    let cached = node.view.chain.blocks_cached();
    let mut pages = Vec::new();
    for keys in [&[2][..], &[3], &[4], &[2, 3], &[3, 4]] {
        let addresses: Vec<_> = keys.iter().copied().map(address).collect();
        pages.push(call(&server, "getaddresshistory", json!([addresses])).await.unwrap()["transactions"].clone());
    }
    (pages, node.view.chain.blocks_cached() - cached)
}

/// Returns a node on which key 2 has paid key 3 twice in one transaction, and then both have paid key 4.
fn node() -> Node {
    let mut node = Node::new();
    let first = node.payment(2, &[node.coin(0)], &[(3, 50_000), (2, COIN_UNITS - 3 * FEE_UNITS - 70_000), (3, 20_000)]);
    let inputs = [(node.coin(1), COIN_UNITS), (OutPoint { txid: first.txid(), index: 0 }, 50_000)];
    let outputs = [coin(&key(4).public(), COIN_UNITS - 3 * FEE_UNITS), coin(&key(3).public(), 50_000)];
    let joint = spend(inputs, outputs, "rent", &[&key(2), &key(3)], &node.view.genesis_hash);
    for block in [&[first][..], &[joint], &[]] {
        node.commit(block);
    }
    node
}

#[tokio::test]
async fn a_history_reads_no_block_and_is_the_same_as_one_from_the_blocks_d_35() {
    let (from_layers, _) = histories(&node()).await;
    assert_eq!([&from_layers[1][0]["spent"], &from_layers[1][1]["received"]], [50_000, 70_000]);
    assert_eq!(histories(&node().restarted(|_| {})).await, (from_layers.clone(), 0));

    let node = node().restarted(|data| {
        let database = Database::open(data.join("ledger.redb")).unwrap();
        let transaction = database.begin_write().unwrap();
        assert!(transaction.delete_table(TableDefinition::<&[u8; 12], &[u8]>::new("summaries")).unwrap());
        transaction.commit().unwrap();
    });
    assert_eq!(histories(&node).await, (from_layers, 2));
}
