//! The books of a validator: bonds, withdrawals and slashing.

use crate::remedies::offender::accuse_at;
use crate::shop::books::{added_up, next_second};
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::{liar, unknown_method};
use serde_json::{Value, json};
use timecoin_common::files::read_key;
use timecoin_harness::{Process, until};

const KEY_FILE: &str = "net/node-3/validator.key";

/// Returns a network on which Ann has 2,300 TIME, and has bonded 1,000 of them.
fn with_bond() -> Net {
    let net = Net::with(|genesis| (genesis.params.epoch_blocks, genesis.params.unbonding_blocks) = (5, 15));
    net.send(RICH, &net.address(ANN), "2000");
    ann(&net, &format!("bond 1000 --validator-key {KEY_FILE}"));
    net.await_empty_pool();
    net
}

#[track_caller]
fn ann(net: &Net, line: &str) -> timecoin_harness::Ran {
    net.cli(&format!("{} {line}", by(ANN))).ok()
}

fn slash(net: &Net) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(accuse_at(&net.peer, net.genesis.hash(), &read_key(&net.path(KEY_FILE)).unwrap()));
    until("the slashing", || net.call("getslashedstake", json!([]))["slashings"] != json!([]));
}

fn kinds(entries: &Value) -> Vec<&str> {
    entries.as_array().unwrap().iter().rev().map(|entry| entry["kind"].as_str().unwrap()).collect()
}

/// Returns the export of a key that began with `initial` TIME, which must add up to its `balance`.
#[track_caller]
fn export(net: &Net, key: u16, initial: u64) -> Value {
    let [entries, balance] =
        ["history --rewards", "balance"].map(|line| net.cli(&format!("{} --json {line}", by(key))).ok().json());
    let total: i64 = ["spendable", "bonded", "unbonding"].iter().map(|name| balance[name].as_i64().unwrap()).sum();
    assert_eq!(added_up(&json!(initial * TIME), &entries), total, "{entries}");
    entries
}

/// Spends all money of a key, once its stake is free.
fn release(net: &Net, key: u16) {
    net.await_empty_pool();
    until("the stake is free", || net.call("getbalance", json!([net.address(key)]))["unbonding"] == 0);
    net.send(key, &net.address(RICH), "all --max-fee 101");
    net.await_empty_pool();
}

/// Regression test: the table showed each of them as an expense of 1,000 TIME.
#[test]
fn a_bond_and_its_withdrawal_cost_only_their_fees() {
    let net = with_bond();
    ann(&net, "unbond");
    net.await_empty_pool();
    let table = ann(&net, "history").out;
    let amounts = Vec::from_iter(table.split_whitespace().filter(|word| word.starts_with(['+', '-'])));
    assert_eq!(amounts, ["-0.00001", "-0.00011", "+2000"], "{table}");
    let [plain, detailed] = ["", "--details"].map(|flag| ann(&net, &format!("history --csv {flag}")).out);
    let own = net.address(ANN);
    let details =
        Vec::from_iter(plain.lines().map(|row| detailed.lines().find_map(|line| line.strip_prefix(row)).unwrap()));
    let expected = ",kind,address,moved,id ,income,ANN,2000, ,bond,ANN,1000, ,withdrawal,ANN,999.99999,";
    assert_eq!(details.join(" ").replace(&own, "ANN"), expected);
    assert_eq!(detailed.matches(&format!(",genesis,{own},100,\r")).count(), 3, "{detailed}");
    assert!(ann(&net, "history --csv --details --since 2020").out.contains("txid,timezone,kind,address,moved,id\r"));
}

/// Regression test: the loss appeared only when the money was spent, and as a fee.
#[test]
fn a_slashing_is_booked_in_its_block_and_its_period_never_changes() {
    let net = with_bond();
    let (_late, _port, pruned) = net.join_late();
    let start = next_second();
    slash(&net);
    let period = format!("--json history --since {start} --until {}", next_second());
    let books = ann(&net, &period).json();
    assert_eq!(books["transactions"], json!([export(&net, ANN, 300)[0]]));
    let loss = json!([{"kind": "slashing", "address": net.address(ANN), "amount": 100 * TIME}]);
    assert_eq!(books["transactions"][0]["movements"], loss);
    let table = ann(&net, "history --limit 1").out;
    assert!(table.contains(" -100 ") && table.ends_with("slashing\n"), "{table}");
    let is_unchanged = || [&pruned, ""].iter().all(|node| ann(&net, &format!("{period} {node}")).json() == books);
    assert!(is_unchanged());
    ann(&net, "unbond");
    export(&net, ANN, 300);
    assert!(is_unchanged());
    release(&net, ANN);
    assert!(is_unchanged());
    let entries = export(&net, ANN, 300);
    assert_eq!(kinds(&entries), ["income", "bond", "slashing", "slashing-reversed", "withdrawal", "payment"]);
    assert!(entries[0]["fee"].as_u64() < Some(TIME / 1_000), "{entries}");

    let old = liar(&net, |call, honest| if call["method"] == "getslashedstake" { unknown_method() } else { honest() });
    net.cli(&format!("{} {period} --rpc {old}", by(ANN))).fails_with("does not list slashed stake");
    let both = [old, net.url()].map(|url| format!("--rpc {url} --cookie {}", net.cookie().display())).join(" ");
    assert_eq!(ann(&net, &format!("{period} {both}")).json(), books);
}

/// Regression test: the watcher said nothing about such a deposit.
#[test]
fn a_bond_that_is_withdrawn_to_a_shop_gets_a_notice_and_can_still_be_slashed() {
    let net = with_bond();
    let shop = net.address(SHOP);
    let mut watch = net.command(&format!("watch {shop} --progress p --from 1 --exec true"));
    let mut watcher = Process::start(watch.stderr(std::fs::File::create(net.path("log")).unwrap()));
    let txid = ann(&net, &format!("unbond --to {shop}")).first_line();
    let notice = format!("{txid} brings 999.99999 TIME of unbonding money to {shop}");
    until("the notice", || std::fs::read_to_string(net.path("log")).unwrap().contains(&notice));
    let payment = net.send(RICH, &shop, "1");
    assert!(watcher.line().unwrap().contains(&payment));

    let (_late, _port, pruned) = net.join_late();
    let start = next_second();
    slash(&net);
    release(&net, SHOP);
    assert_eq!(kinds(&export(&net, ANN, 300)), ["income", "bond", "withdrawal-to-other"]);
    assert_eq!(kinds(&export(&net, SHOP, 0)), ["withdrawal-from-other", "income", "slashing", "payment"]);
    let period = format!("--json history {shop} --since {start} --until {}", next_second());
    net.cli(&format!("{period} {pruned}")).fails_with("may have spent slashed stake");
    let books = net.cli(&period).ok().json();
    assert_eq!(books["closing_balance"], 0);
    assert_eq!(added_up(&books["opening_balance"], &books["transactions"]), 0);
}
