//! Id coins at real nodes (`SPEC.md` L-14).

use super::net::{ANN, BOB, Net, SHOP, TIME, by, key, owner};
use serde_json::{Value, json};
use timecoin_harness::{block_on, run};
use timecoin_protocol::codec::encode;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{coin, genesis_output, spend};

const FEE: u64 = 21_000;

fn id(tag: u8) -> OutPoint {
    OutPoint::id([tag; 12], &owner(BOB))
}

/// Returns a payment of 1 TIME to the shop with an id of Bob's, from one of Ann's three coins.
fn payment(net: &Net, tag: u8, number: usize) -> Transaction {
    let network = net.genesis.hash();
    let inputs = [(id(tag), 0), (genesis_output(&network, 3 + 2 * number), 100 * TIME)];
    let outputs = [coin(&key(SHOP).public(), TIME), coin(&key(ANN).public(), 99 * TIME - FEE)];
    spend(inputs, outputs, "", &[&key(ANN), &key(BOB)], &network)
}

fn hex_of(payment: &Transaction) -> String {
    hex::encode(encode(payment))
}

fn refusal(net: &Net, options: &str, payment: &Transaction) -> Value {
    net.cli(&format!("--json {options} testmempoolaccept [\"{}\"]", hex_of(payment))).ok().json()[0].clone()
}

#[test]
fn every_node_refuses_a_used_id_and_names_its_spender_l_14() {
    let mut net = Net::new();
    let (paid, again) = (payment(&net, 1, 0), payment(&net, 1, 1));
    let ids = json!([[id(1).txid, id(2).txid]]);
    assert_eq!(net.call("getids", ids.clone())["spends"], json!([null, null]));
    assert_eq!(net.call("sendandwait", json!([hex_of(&paid)]))["final"], true);
    net.await_empty_pool();
    let shown = net.call("gettransaction", json!([paid.txid()]));
    let (marked, plain) = (&shown["vin"][0], &shown["vin"][1]);
    assert!(marked["id"] == true && marked["address"] == net.address(BOB) && plain.get("id").is_none(), "{shown}");
    let spender = hex::encode(&paid.txid().0[..20]);
    let mut used = json!({"status": "committed", "spender": spender, "txid": paid.txid(), "height": shown["height"]});
    assert_eq!(net.call("getids", ids.clone())["spends"], json!([used, null]));
    assert_eq!(net.call("gettxout", json!([id(1).txid, id(1).index])), Value::Null);

    // The entry has the start of a txid in the place of an owner. It must not look like that address's money.
    let entry = timecoin_protocol::address::Owner(*paid.txid().0.first_chunk().unwrap());
    let nobody = timecoin_protocol::address::address_text(&entry, net.genesis.network);
    let (late, _port, options) = net.join_late();
    net.restart();
    for options in ["", &options] {
        let refused = refusal(&net, options, &again);
        assert!(refused.to_string().contains("id-used"), "{refused}");
        // The late node lacks the block, and must not tell the payer that a rival has won.
        let repeated = refusal(&net, options, &paid).to_string();
        assert!(repeated.contains("committed"), "{repeated}");
        assert_eq!(net.cli(&format!("--json {options} listunspent {nobody}")).json(), json!([]));
        assert_eq!(refusal(&net, options, &payment(&net, 2, 1))["allowed"], true);
    }
    assert_eq!(net.call("getids", ids.clone())["spends"][0], used);
    used["txid"] = Value::Null;
    assert_eq!(net.cli(&format!("--json {options} getids {}", ids[0])).json()["spends"], json!([used, null]));
    assert_eq!(net.money(&net.address(BOB)), 300 * TIME);
    let history = net.cli(&format!("--json {} history", by(ANN))).ok().out;
    assert!(history.contains(&paid.txid().to_string()), "{history}");

    drop((late, net.node.take()));
    for node in ["node-1", "node-2"] {
        let mut verify = timecoin_harness::command(env!("CARGO_BIN_EXE_timed"));
        verify.args("db verify --genesis ../genesis.toml --data-dir data".split(' '));
        run(verify.current_dir(net.path("net").join(node))).ok();
    }
}

#[test]
fn a_final_payment_uses_its_id_before_any_block_has_it() {
    let net = Net::with_blocks_of(600_000);
    let paid = payment(&net, 1, 0);
    assert_eq!(net.call("sendandwait", json!([hex_of(&paid)]))["final"], true);
    let spend = &net.call("getids", json!([[id(1).txid]]))["spends"][0];
    assert_eq!(
        (&spend["status"], &spend["txid"], &spend["height"]),
        (&json!("final"), &json!(paid.txid()), &json!(null))
    );
    let refused = refusal(&net, "", &payment(&net, 1, 1));
    assert!(refused.to_string().contains("id-used"), "{refused}");
    // The loser's money is gone too, and comes first. New money without the id would pay twice.
    let network = net.genesis.hash();
    let inputs = [(genesis_output(&network, 3), 100 * TIME), (id(1), 0)];
    let outputs = [coin(&key(SHOP).public(), 100 * TIME - 2 * FEE)];
    let rival = timecoin_testkit::spend(inputs, outputs, "", &[&key(ANN), &key(BOB)], &network);
    let refused = net.cli(&format!("sendrawtransaction {}", hex_of(&rival)));
    refused.fails_with("keep any id coin");
    let too_many = block_on(net.client(&net.url()).call("getids", json!([vec![id(1).txid; 501]])));
    assert!(too_many.unwrap_err().to_string().contains("500"));
}

#[test]
fn before_rule_set_5_the_node_says_that_an_id_must_wait_u_6() {
    let net = Net::with(|genesis| {
        genesis.begin_with(RuleSet::GROUPS);
        (genesis.params.epoch_blocks, genesis.params.unbonding_blocks) = (10_000, 30_000);
    });
    let refused = refusal(&net, "", &payment(&net, 1, 0)).to_string();
    assert!(refused.contains("id-not-allowed") && refused.contains("rule set 5"), "{refused}");
}
