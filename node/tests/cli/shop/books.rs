//! Exports: their dates, their periods, and their balances while payments arrive.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by, owner};
use crate::shop::proxy::{asks_for_tip, liar, refusal};
use crate::shop::traffic::{Customers, PRICE};
use serde_json::{Value, json};
use std::time::{Duration, SystemTime};
use timecoin_client::history::Extent;
use timecoin_client::{Chain, Client, Trust};
use timecoin_harness::{Port, block_on, until};

/// Waits for the start of the next second, and returns it.
pub fn next_second() -> String {
    let text = |time| humantime::format_rfc3339_seconds(time).to_string();
    let next = text(SystemTime::now() + Duration::from_secs(1));
    until("the next second", || text(SystemTime::now()) >= next);
    next
}

/// Checks that each final entry's balance follows from the one before it, and returns the last.
#[track_caller]
pub fn added_up(opening: &Value, entries: &Value) -> i64 {
    let finals = entries
        .as_array()
        .unwrap()
        .iter()
        .rev()
        .filter(|entry| entry["status"] == "final" || entry["status"] == "committed");
    finals.fold(opening.as_i64().unwrap(), |before, entry| {
        let after = before + entry["amount"].as_i64().unwrap() - entry["fee"].as_i64().unwrap();
        assert_eq!(entry["balance"], after, "{entry}");
        after
    })
}

/// Regression test: the date moved once the payment was in a block.
#[test]
fn a_payment_has_no_date_before_its_block() {
    let net = Net::with_blocks_of(600_000);
    let shop = net.address(SHOP);
    net.send(ANN, &shop, "2");
    let export = net.cli(&format!("history {shop} --csv")).ok();
    assert!(
        export.out.contains("txid\r\n,2,0,") && export.err.contains("in UTC; 1 final"),
        "{}{}",
        export.out,
        export.err
    );
    assert_eq!(net.cli(&format!("history {shop} --json --limit 1")).json()[0]["date"], Value::Null);
    assert_eq!(net.cli(&format!("history {shop} --json --since 2020")).json()["closing_balance"], 0);
}

#[test]
fn consecutive_periods_add_up_also_at_a_node_that_names_no_tip() {
    let net = Net::new();
    let rich = net.address(RICH);
    let mut bounds = vec!["2020-01".to_owned()];
    for line in [
        format!("{} send {rich} 7", by(BOB)),
        "getblockcount".to_owned(),
        format!("{} bond 1000 --validator-key net/node-2/validator.key", by(RICH)),
        format!("{} send {} 1.5", by(RICH), net.address(SHOP)),
    ] {
        net.cli(&line).ok();
        net.await_empty_pool();
        bounds.push(next_second());
    }
    let old = liar(&net, |call, honest| if asks_for_tip(call) { refusal("bad-parameter") } else { honest() });
    let history = |at: usize| format!("history {rich} --since {} --until {}", bounds[at], bounds[at + 1]);
    let mut balance = json!(1_000_000_000 * TIME);
    for (at, count) in [1, 0, 1, 1].into_iter().enumerate() {
        let books = net.cli(&format!("{} --json", history(at))).ok().json();
        assert_eq!((&books["opening_balance"], books["transactions"].as_array().unwrap().len()), (&balance, count));
        balance = json!(added_up(&balance, &books["transactions"]));
        assert_eq!(books["closing_balance"], balance);
    }
    assert_eq!(balance, net.money(&rich) + 1_000 * TIME);
    net.cli(&format!("{} --rpc {old}", history(0))).fails_with("too old for this wallet; upgrade it");

    let csv = net.cli(&format!("{} --csv", history(0))).ok().out;
    let start = "balance,txid,timezone\r\n2020-01-01 00:00:00,0,0,,,opening balance,1000000000,,UTC\r\n20";
    assert!(csv.contains(start) && csv.ends_with(",closing balance,1000000007,,UTC\r\n"), "{csv}");
    let table = net.cli(&history(0)).ok().out;
    assert!(table.starts_with("closing balance: 1000000007 TIME") && table.contains("DATE (UTC)"), "{table}");
    let unfinished = net.cli(&format!("history {rich} --until 9000")).ok().err;
    let rest = net.cli(&format!("--json history {rich} {}", unfinished.split_once("continue with").unwrap().1)).ok();
    assert_eq!(rest.json()["opening_balance"], balance);
    net.cli(&format!("history {rich} --since 9000")).fails_with("future");
    net.cli(&format!("history {rich} --since 2020-01 --until 2020-01")).fails_with("next day or month");
}

/// Regression test: a payment during the export emptied the column of balances.
#[test]
fn a_node_without_old_blocks_exports_balances_while_payments_arrive() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let mut customers = Customers::new(&net);
    customers.buy(3);
    let (_late, _port, there) = net.join_late();
    let line = format!("history {}", net.address(SHOP));
    let known = format!("{line} {there} --since {}", next_second());
    for _ in 0..4 {
        let books = customers.buy_during(20, &known);
        assert_eq!(added_up(&json!(3 * PRICE), &books["transactions"]), books["closing_balance"]);
    }
    let export = || net.cli(&format!("--json {known}")).ok().json();
    until("all are exported", || export()["transactions"][0]["balance"] == customers.paid.len() as u64 * PRICE);
    let period = format!("{line} {there} --since 2020");
    net.cli(&period).fails_with("lacks the blocks below");
    net.cli(&format!("{period} --rpc {} --cookie {}", net.url(), net.cookie().display())).ok();
}

/// Regression test: after a relaunch, each earlier month had the money of the new genesis as both balances.
#[test]
fn a_period_before_the_genesis_has_no_balances() {
    let net = Net::new();
    let history = |period: &str| net.cli(&format!("history {} --json {period}", net.address(ANN)));
    history("--since 2020-01 --until 2020-02").fails_with("this network began at");
    history("--until 2020").fails_with("this network began at");
    assert!(history("--since 2020").ok().err.contains("opening balance is that of the genesis"));
    assert!(!history("--until 9000").ok().err.contains("genesis"));
}

/// Regression test: only a period turned to the second node.
#[test]
fn every_history_turns_to_a_node_that_has_all_of_it() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let shop = net.address(SHOP);
    let txid = net.send(ANN, &shop, "5");
    let (_late, port, pruned) = net.join_late();
    let closed = Port::reserve();
    for form in ["", "--csv", "--json", "--limit 3"] {
        let line = format!("history {shop} {form} {pruned} --cookie {} --rpc", net.cookie().display());
        let whole = net.cli(&format!("{line} {}", net.url())).ok();
        assert!(whole.out.contains(&txid) && !whole.err.contains("lacks"), "{}{}", whole.out, whole.err);
        net.cli(&format!("{line} http://{}", closed.address())).fails_with("lacks the blocks below");
    }
    let nodes =
        [(format!("http://{}", port.address()), net.path("net/node-2/data/rpc.cookie")), (net.url(), net.cookie())];
    block_on(async {
        let client = Client::with_nodes(
            nodes.iter().map(|(url, cookie)| (url.as_str(), Some(cookie.as_path()))),
            Duration::ZERO,
        )
        .unwrap();
        let chain = Chain::connect(client, Trust::default()).await.unwrap();
        assert_eq!(chain.history(&[owner(SHOP)], Extent::ALL).await.unwrap().len(), 1);
        assert_eq!(chain.first_block().await.unwrap(), 1);
    });
}

/// Regression test: it fetched a receipt for each later payment too.
#[test]
fn a_closed_period_proves_only_its_own_payments() {
    let net = Net::new();
    let mut customers = Customers::new(&net);
    customers.buy(1);
    net.await_empty_pool();
    let end = next_second();
    let (sender, receipts) = std::sync::mpsc::channel();
    let counter = liar(&net, move |call, honest| {
        if call["method"] == "getreceipt" {
            sender.send(()).unwrap();
        }
        honest()
    });
    let export =
        |start| net.cli(&format!("history {} --csv {start} --until {end} --rpc {counter}", net.address(SHOP))).ok().out;
    let before = ["", "--since 2020"].map(export);
    customers.buy(10);
    net.await_empty_pool();
    assert_eq!(["", "--since 2020"].map(export), before);
    assert_eq!(receipts.try_iter().count(), 4);
}

/// Regression test: `#1001` became `'#1001`, and no longer matched its order.
#[test]
fn references_are_exported_as_they_were_sent() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let cells = ["#1001", "3f2a9c1e-7b4d-4e0a-9c55-0d1f6b8a2e77", "2027-INV-0042", "'007", "'=1+1"];
    for cell in cells {
        net.send(ANN, &shop, &format!("1 --memo {}", cell.trim_start_matches('\'')));
    }
    let csv = net.cli(&format!("history {shop} --csv")).ok().out;
    assert!(cells.iter().all(|cell| csv.contains(&format!(",\"{cell}\","))), "{csv}");
}

#[test]
fn the_detailed_export_and_the_json_name_the_id_of_a_payout() {
    let net = Net::new();
    let shop = net.address(SHOP);
    net.send(RICH, &net.create_wallet(), "10");
    let txid = net.cli(&format!("send {shop} 1 --id payout-17")).first_line();
    net.await_empty_pool();
    let end = next_second();
    for period in [String::new(), format!("--until {end}")] {
        let export = |form: &str| net.cli(&format!("history {period} {form}")).ok();
        let csv = export("--csv --details").out;
        let rows = Vec::from_iter(csv.lines().filter(|row| row.ends_with(",\"payout-17\"")));
        assert!(matches!(rows[..], [row] if row.contains(&txid)), "{csv}");
        assert!(!export("--csv").out.contains("payout-17"));
        let value = export("--json").json();
        let entries = value.get("transactions").unwrap_or(&value);
        assert_eq!([entries[0].get("id"), entries[1].get("id")], [Some(&json!("payout-17")), Some(&Value::Null)]);
    }
    assert_eq!(net.cli(&format!("history {shop} --json")).json()[0]["id"], Value::Null);
}
