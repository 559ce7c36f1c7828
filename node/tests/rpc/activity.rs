//! Tests of `getactivity`.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, owner};
use serde_json::json;
use timecoin_core::rpc::RpcServer;
use timecoin_protocol::engine::Status;

/// Returns the numbers of the active keys, if the answer is complete.
async fn active(server: &RpcServer, from: u64, limit: u64) -> Option<Vec<u8>> {
    let answer = call(server, "getactivity", json!([from, limit])).await.unwrap();
    let prefixes = hex::decode(answer["prefixes"].as_str().unwrap()).unwrap();
    assert!(prefixes.len() as u64 <= 4 * limit);
    let is_active = |number: &u8| prefixes.chunks(4).any(|prefix| owner(*number).0.starts_with(prefix));
    (answer["complete"] == true).then(|| (2..10).filter(is_active).collect())
}

#[tokio::test]
async fn activity_covers_the_ledger_file_later_blocks_and_the_pool_d_35() {
    let mut node = Node::new();
    let server = node.serve().await;
    for (coin, payee) in (0..).zip(3..=5) {
        node.commit(&[node.payment(2, &[node.coin(coin)], &[(payee, COIN_UNITS - FEE_UNITS)])]);
        if payee < 5 {
            node.checkpoint();
        }
    }
    node.admit(&node.payment(2, &[node.coin(3)], &[(6, COIN_UNITS - FEE_UNITS)]), Status::Pending);
    for (from, expected) in [(0, &[2, 3, 4, 5, 6][..]), (2, &[2, 4, 5, 6]), (3, &[2, 5, 6]), (u64::MAX, &[2, 6])] {
        assert_eq!(active(&server, from, 8).await.as_deref(), Some(expected), "from {from}");
    }
    for limit in 1..8 {
        assert_eq!(active(&server, 1, limit).await, None, "limit {limit}");
    }
    let sum = call(&server, "sumbalances", json!([([9, 6, 8, 3].map(address))])).await.unwrap();
    assert_eq!((&sum["funded"], &sum["height"]), (&json!([1, 3]), &json!(3)));
}
