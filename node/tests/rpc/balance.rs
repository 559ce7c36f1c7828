//! Tests of balances that rest on cached totals.

use crate::support::{COIN_UNITS, COINS, FEE_UNITS, Node, address, call, genesis, key};
use serde_json::json;
use timecoin_protocol::engine::{Path, Status};
use timecoin_testkit::coin;

#[tokio::test]
async fn a_balance_of_many_outputs_is_exact_across_pool_blocks_and_checkpoints() {
    let mut genesis = genesis();
    genesis.outputs.extend(vec![coin(&key(2).public(), COIN_UNITS); 2_500 - COINS as usize]);
    let mut node = Node::of(genesis);
    let server = node.serve().await;
    let balance = async || {
        let answer = call(&server, "getbalance", json!([address(2)])).await.unwrap();
        ["committed", "final", "spendable", "pending", "outputs"].map(|name| answer[name].as_u64().unwrap())
    };
    let (spent, change) = (2 * COIN_UNITS, 7_000);
    let (mut before, mut outputs) = (2_500 * COIN_UNITS, 2_500);
    for round in 0..6 {
        // One coin is on the first page, the other beyond it.
        let coins = [node.coin(round), node.coin(2_000 + round)];
        let paid = node.payment(2, &coins, &[(3, spent - change - FEE_UNITS), (2, change)]);
        let after = before - spent + change;
        node.admit(&paid, Status::Pending);
        assert_eq!(balance().await, [before, before, before - spent, change, outputs]);
        node.admit(&paid, Status::Final(Path::Votes));
        assert_eq!(balance().await, [before, after, after, 0, outputs]);
        node.commit(std::slice::from_ref(&paid));
        if round % 2 == 1 {
            node.checkpoint();
        }
        (before, outputs) = (after, outputs - 1);
        assert_eq!(balance().await, [after, after, after, 0, outputs]);
        // The pool's view may lag behind the block.
        node.admit(&paid, Status::Final(Path::Votes));
        assert_eq!(balance().await, [after, after, after, 0, outputs]);
    }
}
