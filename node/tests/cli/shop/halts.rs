//! Bonds and withdrawals that would halt the chain, on each way to a node.

use crate::shop::net::{ANN, Net, RICH, TIME, by, key, owner};
use crate::shop::proxy::{liar, unknown_method};
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_client::Order;
use timecoin_client::wallet::Draft;
use timecoin_common::files::read_key;
use timecoin_harness::{Node, Port, block_on, until};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::Lock;

const HALT: &str = "the chain halts";

/// Returns a network that stays under the first rules. Ann owns the bond of the only validator that runs.
fn net() -> Net {
    Net::with(|genesis| {
        genesis.begin_with(timecoin_protocol::rules::RuleSet::FIRST);
        (genesis.params.epoch_blocks, genesis.params.unbonding_blocks) = (100_000, 300_000);
        let Lock::Bond { validator, .. } = genesis.outputs[0].lock else { panic!() };
        genesis.outputs[0].lock = Lock::Bond { validator, owner: owner(ANN) };
    })
}

/// Returns the URL of the node as it answered while all validators were running.
fn with_all_present(net: &Net) -> String {
    liar(net, |call, honest| {
        let mut answer = honest();
        if call["method"] == "masternodelist" {
            for listed in answer["result"].as_array_mut().unwrap() {
                (listed["silent"], listed["connected"], listed["participation"]) =
                    (json!(false), json!(true), Value::Null);
            }
        }
        answer
    })
}

fn assert_nothing_sent(net: &Net) {
    net.await_empty_pool();
    let bonds = net.call("masternodelist", json!([]));
    let total: u64 = bonds.as_array().unwrap().iter().map(|listed| listed["bond"].as_u64().unwrap()).sum();
    assert_eq!(total, 1_002_000 * TIME);
}

/// Regression test: only `unbond` refused it.
#[test]
fn a_withdrawal_that_was_signed_before_validators_left_is_refused_on_every_way_v_8() {
    let net = net();
    let ann = |line: &str| net.cli(&format!("{} {line}", by(ANN)));
    let earlier = with_all_present(&net);
    ann(&format!("--rpc {earlier} unbond --unsigned out.json")).ok();
    ann("sign out.json --yes").ok();
    ann("submit out.json").fails_with("--force withdraws anyway");
    net.cli("submit out.json").fails_with(HALT);
    let draft: Draft = std::fs::read_to_string(net.path("out.json")).unwrap().parse().unwrap();
    block_on(async {
        let wallet = net.wallet(&net.url(), ANN).await.unwrap();
        let submitted = wallet.submit(&draft, Duration::ZERO, &mut ()).await.unwrap_err();
        let sent = wallet.chain().send(&draft.transactions()[0], None, Duration::ZERO).await.unwrap_err();
        assert!(submitted.to_string().contains(HALT) && sent.to_string().contains(HALT), "{submitted}, {sent}");
    });
    let mute = liar(&net, |call, honest| if call["method"] == "masternodelist" { unknown_method() } else { honest() });
    for line in ["unbond", "submit out.json"] {
        assert_ne!(ann(&format!("--rpc {mute} {line}")).code, 0, "{line}");
    }
    let lagging = liar(&net, |call, honest| {
        let mut answer = honest();
        if call["method"] == "getblockchaininfo" {
            answer["result"]["initialblockdownload"] = json!(true);
        }
        answer
    });
    ann(&format!("--rpc {lagging} submit out.json")).fails_with("the answer is unknown");
    assert_nothing_sent(&net);

    let txid = ann("submit out.json --force").first_line();
    assert_eq!(ann("submit out.json").first_line(), txid, "a repetition still has its result");
}

/// Regression test: `bond` only noted it.
#[test]
fn a_third_of_the_weight_is_bonded_for_a_new_key_only_through_its_node_v_8() {
    let net = net();
    let file = "net/node-2/validator.key";
    [file, &format!("{file}.history")].iter().for_each(|old| std::fs::remove_file(net.path(old)).unwrap());
    timecoin_common::files::create_key(&net.path(file), &key(30)).unwrap();
    let rich = |line: &str| net.cli(&format!("{} {line}", by(RICH)));
    let bond = format!("bond 600000 --validator-key {file}");
    rich(&bond).fails_with("repeat this command with that node's --rpc and --cookie");
    block_on(async {
        let order = Order::bond(read_key(&net.path(file)).unwrap(), owner(RICH), Amount(600_000 * TIME));
        let refusal = net.wallet(&net.url(), RICH).await.unwrap().pay(&order).await.unwrap_err();
        assert!(refusal.to_string().contains(HALT), "{refusal}");
    });
    assert_nothing_sent(&net);
    assert_eq!(net.records(), Vec::new());

    let port = Port::reserve();
    let mut timed = net.timed(2);
    let _node =
        Node::start(timed.args(["--bootstrap", &net.peer]).env("TIMED_RPC__LISTEN", port.address().to_string()));
    let own = format!("--rpc http://{} --cookie net/node-2/data/rpc.cookie", port.address());
    until("the node follows", || {
        let info = net.cli(&format!("--json {own} getblockchaininfo"));
        info.code == 0 && info.json()["initialblockdownload"] == false && info.json()["current"] == true
    });
    let tried = rich(&format!("{own} {bond} --id b --unsigned bond.json")).first_line();
    rich("sign bond.json --yes").ok();
    // With a try that can still succeed, "bond less" would bond twice.
    let repeated = rich(&format!("{bond} --id b"));
    assert!(repeated.code == 1 && repeated.err.contains(&tried), "{}", repeated.err);
    rich("submit bond.json").fails_with(HALT);
    rich(&format!("{own} submit bond.json")).ok();
}
