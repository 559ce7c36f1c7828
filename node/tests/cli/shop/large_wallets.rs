//! The cost of commands in a large wallet, counted in the addresses and entries that travel.

use crate::shop::addresses::shop;
use crate::shop::net::{Net, RICH, TIME, by};
use crate::shop::proxy::liar;
use serde_json::Value;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use timecoin_harness::heavy;

/// Runs a command of the wallet `shop`. Returns its output, and the sum of `count` over its calls and their results.
fn counted(net: &Net, line: &str, count: fn(&Value, &Value) -> usize) -> (String, usize) {
    let sum = Arc::new(AtomicUsize::new(0));
    let shared = Arc::clone(&sum);
    let url = liar(net, move |call, honest| {
        let answer = honest();
        shared.fetch_add(count(call, &answer["result"]), SeqCst);
        answer
    });
    (net.cli(&format!("--keystore shop --rpc {url} {line}")).ok().out, sum.load(SeqCst))
}

fn length(list: &Value) -> usize {
    list.as_array().map_or(0, Vec::len)
}

fn summed_addresses(call: &Value, _: &Value) -> usize {
    if call["method"] == "sumbalances" { length(&call["params"][0]) } else { 0 }
}

/// Pays each payee a small coin, and lets the shop see that.
fn fund<'a>(net: &Net, payees: impl Iterator<Item = &'a String>) {
    let rows: String = payees.enumerate().map(|(row, payee)| format!("{payee},{}u\n", TIME + row as u64)).collect();
    std::fs::write(net.path("list.csv"), rows).unwrap();
    net.cli(&format!("{} send-many list.csv --id list --yes", by(RICH))).ok();
    net.await_empty_pool();
    net.cli("--keystore shop balance").ok();
}

/// Regression test: for twenty rows, each hundred addresses listed a thousand payments.
#[test]
fn the_newest_payments_cost_few_entries_and_none_is_missed() {
    let _permit = heavy();
    let net = Net::new();
    let own = shop(&net, 999);
    // The first payments are in the lists of all ten calls. The last ones are in only one, beyond its first page.
    let rows: String = own.iter().step_by(100).map(|payee| format!("{payee},1\n")).collect();
    std::fs::write(net.path("list.csv"), rows).unwrap();
    for round in 0..30 {
        net.cli(&format!("{} send-many list.csv --id {round} --yes", by(RICH))).ok();
    }
    for payee in own.iter().step_by(100).take(3) {
        net.send(RICH, payee, "1");
    }
    let last: Vec<String> = (0..5).map(|_| net.send(RICH, &own[555], "1")).collect();
    net.await_empty_pool();

    let entries = |_: &Value, result: &Value| length(&result["transactions"]);
    let (table, listed) = counted(&net, "history --limit 5", entries);
    assert!(last.iter().all(|txid| table.contains(txid)), "{table}");
    assert!(listed <= 50, "{listed} entries");

    let history = |limit: usize| net.cli(&format!("--keystore shop --json history --limit {limit}")).ok().json();
    let all = history(1_000);
    for limit in [1, 6, 20, 38] {
        assert_eq!(history(limit).as_array().unwrap()[..], all.as_array().unwrap()[..limit]);
    }
}

/// Regression test: both listed all coins of the first address, and asked twice about each funded address.
#[test]
fn bonding_reads_neither_small_coins_nor_each_address_twice() {
    let _permit = heavy();
    let net = Net::new();
    let own = shop(&net, 200);
    net.send(RICH, &own[0], "5000");
    fund(&net, own.iter().chain(std::iter::repeat_n(&own[0], 1_200)));
    let bond = "bond 1000 --validator-key net/node-2/validator.key";
    net.cli(&format!("--keystore shop {bond}")).ok();
    net.await_empty_pool();

    let coins = |call: &Value, result: &Value| if call["method"] == "listunspent" { length(result) } else { 0 };
    let (_, listed) = counted(&net, "unbond --unsigned first", coins);
    assert!(listed <= 50, "{listed} coins");
    let (_, asked) = counted(&net, "unbond --unsigned second", summed_addresses);
    assert!(asked <= own.len() + 10, "{asked} addresses");
}

/// Regression test: these asked for the money of each funded address, and did not use it.
#[test]
fn commands_that_show_no_balance_ask_only_about_active_addresses() {
    let _permit = heavy();
    let net = Net::new();
    let own = shop(&net, 300);
    fund(&net, own.iter());
    for line in ["address new", "history"] {
        let (said, asked) = counted(&net, line, summed_addresses);
        assert!(asked <= 10 && !own.contains(&said.trim().to_owned()), "{line}: {asked} addresses, {said}");
    }
}
