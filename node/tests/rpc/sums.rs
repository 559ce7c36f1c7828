//! Tests of `sumbalances`.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, address, call, genesis, key, owner};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_core::rpc::RpcServer;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Path, Status};
use timecoin_protocol::transaction::{Lock, Output, Transaction};
use timecoin_testkit::{bond, coin, genesis_output, spend};

async fn sum(server: &RpcServer, keys: &[u8]) -> Value {
    call(server, "sumbalances", json!([Vec::from_iter(keys.iter().copied().map(address))])).await.unwrap()
}

/// Compares the sum with the answers of `getbalance`. Returns the names of its nonzero fields.
async fn assert_equals_single_balances(server: &RpcServer) -> Vec<String> {
    let keys = [7, 2, 30, 3, 1, 6, 2, 4, 5, 12];
    let mut balances = BTreeMap::new();
    for number in keys {
        balances.insert(number, call(server, "getbalance", json!([address(number)])).await.unwrap());
    }
    let answer = sum(server, &keys).await;
    assert_eq!(answer["spendable"], Value::from_iter(keys.map(|number| balances[&number]["spendable"].clone())));
    let total = answer["total"].as_object().unwrap();
    for (name, value) in total {
        let parts = balances.values().filter_map(|balance| balance[name].as_u64());
        let is_height = name == "unbonding_until" || name == "rewards_from";
        assert_eq!(value.as_u64(), if is_height { parts.max() } else { Some(parts.sum()) }, "{name}");
    }
    total.iter().filter(|(_, value)| value.as_u64() > Some(0)).map(|(name, _)| name.clone()).collect()
}

/// Returns the withdrawal of the bond of a key, which is the genesis output of the same number.
fn withdrawal(node: &Node, number: u8) -> Transaction {
    let network = &node.view.genesis_hash;
    let lock = Lock::Unbonding { validator: key(number).public(), owner: owner(number) };
    let output = Output { amount: Amount(BOND_UNITS_MIN - FEE_UNITS), lock };
    spend([(genesis_output(network, number.into()), BOND_UNITS_MIN)], [output], "", &[&key(number)], network)
}

#[tokio::test]
async fn the_sum_equals_the_single_balances_at_every_stage_of_payments_bonds_and_rewards() {
    let mut genesis = genesis();
    genesis.outputs[0].amount = Amount(10 * BOND_UNITS_MIN);
    genesis.outputs.extend([6, 7].map(|number| bond(key(number).public(), BOND_UNITS_MIN)));
    genesis.outputs.extend(vec![coin(&key(5).public(), COIN_UNITS); 1_500]);
    let mut node = Node::of(genesis);
    let server = node.serve().await;
    // The pool does not index a payment with this many parties by address.
    let many: Vec<_> = (3..14).chain([3]).map(|to| (to, 20_000)).collect();
    let transactions = [
        node.payment(2, &[node.coin(0)], &[(3, 400_000), (2, COIN_UNITS - 400_000 - FEE_UNITS)]),
        withdrawal(&node, 6),
        node.payment(2, &[node.coin(1)], &many),
        withdrawal(&node, 7),
        node.payment(5, &[node.coin(1_400)], &[(4, COIN_UNITS - FEE_UNITS)]),
    ];
    let mut seen = BTreeSet::new();
    for (number, transaction) in transactions.iter().enumerate() {
        for status in [Status::Pending, Status::Contested(transactions[0].txid()), Status::Final(Path::Votes)] {
            node.admit(transaction, status);
            seen.extend(assert_equals_single_balances(&server).await);
        }
        node.commit(std::slice::from_ref(transaction));
        if number % 2 == 1 {
            node.checkpoint();
        }
        seen.extend(assert_equals_single_balances(&server).await);
    }
    let mut state = node.view.state.load().as_ref().clone();
    state.rewards = [(owner(1), Amount(70)), (owner(30), Amount(5))].into_iter().collect::<BTreeMap<_, _>>().into();
    node.view.state.store(Arc::new(state));
    seen.extend(assert_equals_single_balances(&server).await);
    assert_eq!(seen.len(), 10, "each field was nonzero once: {seen:?}");
}

#[tokio::test]
async fn used_ends_with_the_last_address_that_has_money_or_a_transaction() {
    let mut node = Node::new();
    let coins: Vec<_> = (0..5).map(|number| node.coin(number)).collect();
    let emptying = node.payment(2, &coins, &[(3, 5 * COIN_UNITS - FEE_UNITS)]);
    let server = node.serve().await;
    let used = async |keys: &[u8]| sum(&server, keys).await["used"].as_u64().unwrap();
    assert_eq!((used(&[9, 3]).await, used(&[9, 2, 3]).await), (0, 2), "genesis has no transactions");
    node.admit(&emptying, Status::Contested(emptying.txid()));
    assert_eq!(used(&[9, 3, 8]).await, 2, "a contested payment adds no money");
    node.commit(&[emptying]);
    for _ in 0..2 {
        assert_eq!((used(&[3, 9, 2, 8]).await, used(&[2, 9, 8, 2]).await), (3, 4));
        node.checkpoint();
    }
    assert_eq!(sum(&server, &[9]).await["known_from"], 1);
}

#[tokio::test]
async fn a_sum_takes_up_to_1000_valid_addresses() {
    let node = Node::new();
    let server = node.serve().await;
    assert_eq!(sum(&server, &[2; 1_000]).await["total"]["spendable"], 5 * COIN_UNITS);
    for (count, code) in [(0, -32602), (1_001, -8)] {
        assert_eq!(call(&server, "sumbalances", json!([vec![address(2); count]])).await.unwrap_err()["code"], code);
    }
    let error = call(&server, "sumbalances", json!([[address(2), "x"]])).await.unwrap_err();
    assert_eq!((&error["code"], &error["data"]["index"]), (&json!(-5), &json!(1)));
}
