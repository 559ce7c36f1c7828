//! Lists that are corrected, repeated under another id, or have ids in their rows.

use crate::shop::lists::{PAY, failing_after, row, times_paid, with_list, write_list};
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, owner};
use crate::shop::proxy::{hoarder, liar};
use serde_json::{Value, json};
use timecoin_client::{Error, List, Order, Row};
use timecoin_harness::{Ran, block_on};
use timecoin_protocol::amount::Amount;

/// Writes `invoices.csv`, in which each invoice pays its number in TIME to the shop.
fn write_invoices(net: &Net, numbers: &[u64]) {
    let rows = numbers.iter().map(|number| format!("{};{number};INV-{number}\n", net.address(SHOP)));
    std::fs::write(net.path("invoices.csv"), format!("address;amount;invoice\n{}", String::from_iter(rows))).unwrap();
}

/// Regression test: a half-paid list was invisible, and one more row paid the others twice.
#[test]
fn a_half_paid_list_is_shown_and_its_correction_pays_only_the_rest() {
    let net = with_list(500);
    net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("200 of 500 rows are paid");
    assert!(net.cli("unfinished").ok().out.contains("list wages: 200 of 500 rows"));
    let status = net.cli("--json status --id wages");
    assert_eq!((status.code, &status.json()["status"]), (6, &"partly-paid".into()));
    let times = times_paid(&net, 500);
    let [paid, unpaid] = [1, 0].map(|wanted| times.iter().position(|times| *times == wanted).unwrap());

    let list = std::fs::read_to_string(net.path("wages.csv")).unwrap();
    let line_of = |number: usize| list.lines().nth(number + 1).unwrap();
    for state in ["", "--state-dir restored"] {
        let changed = format!("Ann;{};7", row(paid).0);
        for (line, defect) in [(&changed[..], format!("line {} has changed", paid + 2)), ("", "is missing".into())] {
            std::fs::write(net.path("wages.csv"), list.replace(line_of(paid), line)).unwrap();
            net.cli(&format!("{state} {PAY} --again")).fails_with(&defect);
        }
    }
    // One row goes, and one comes.
    write_list(&net, (0..501).filter(|number| *number != unpaid));
    net.cli(&format!("--state-dir restored {PAY}")).ok();
    assert!(net.cli(PAY).ok().out.contains("nothing new was sent"));
    assert_eq!(times_paid(&net, 501), Vec::from_iter((0..501).map(|number| u64::from(number != unpaid))));
    assert_eq!(net.cli("unfinished").ok().out.trim(), "no unfinished payments");
}

/// Regression test: only whole transactions were compared.
#[test]
fn under_a_new_id_rows_with_a_memo_that_the_wallet_has_paid_stop_the_list() {
    let net = with_list(0);
    let shop = net.address(SHOP);
    let pay = |id: &str, numbers: &[u64]| {
        write_invoices(&net, numbers);
        net.cli(&format!("send-many invoices.csv --yes --memo-column invoice --id {id}"))
    };
    pay("week-1", &[2, 3]).ok();
    net.cli(&format!("pay timecoin:{shop}?amount=5&reference=INV-5")).ok();
    net.cli(&format!("send {shop} 6 --memo INV-6 --id single")).ok();
    pay("week-2", &[1, 3, 4, 5, 6]).fails_with("lines 3, 5, 6 were paid before");
    assert_eq!(net.money(&shop), 16 * TIME);
    pay("week-2", &[1, 4]).ok();
    pay("week-3 --again", &[1, 4]).ok();
    assert_eq!(net.money(&shop), 26 * TIME);
}

#[test]
fn a_row_with_its_own_id_is_paid_once_across_lists_payments_and_copies() {
    let net = with_list(0);
    let shop = net.address(SHOP);
    let pay = |options: &str, numbers: &[u64]| {
        write_invoices(&net, numbers);
        net.cli(&format!("send-many invoices.csv --yes --id-column invoice {options}"))
    };
    let txid = pay("--id week-1", &[1, 2]).first_line();
    net.cli(&format!("send {shop} 3 --id INV-3")).ok();
    pay("--id week-2 --state-dir copy", &[2, 3, 4]).ok();
    pay("--id week-3", &[4, 3, 5]).ok();
    assert_eq!(net.cli(&format!("send {shop} 2 --id INV-2")).first_line(), txid);
    net.cli(&format!("send {shop} 1 --id INV-2")).fails_with("another payee, amount or memo");
    assert!(net.cli("status --id INV-2").first_line().starts_with("paid: 2 TIME"));
    assert_eq!(net.money(&shop), 15 * TIME);

    pay("--id week-4", &[6, 6]).fails_with("stands in line 2 too");
    net.cli("cancel --id INV-7 --force").ok();
    pay("--id week-4 --state-dir copy", &[6, 7]).fails_with("line 3 was cancelled");
    net.cli(&format!("send {shop} 80 --id INV-8")).ok();
    pay("--id week-4", &[6, 8]).fails_with("line 3 has changed");
    write_invoices(&net, &[1, 2, 9]);
    for state in ["", "--state-dir copy"] {
        net.cli(&format!("send-many invoices.csv --yes --id week-1 {state}")).fails_with("has begun with ids");
    }
    assert_eq!(net.money(&shop), 95 * TIME);
}

#[test]
fn an_heir_pays_no_id_until_it_has_published_those_of_inherited_rows() {
    let net = with_list(0);
    let shop = net.address(SHOP);
    let new = |line: &str| -> Ran { net.cli(&format!("--keystore new.json {line}")) };
    write_invoices(&net, &[1, 2]);
    let list = "send-many invoices.csv --yes --id-column invoice --id week-1";
    net.cli(list).ok();
    new("wallet create --network devnet").ok();
    net.send(RICH, &new("address").first_line(), "50");
    new("wallet inherit .timecoin/wallet.json.state").ok();
    new(&format!("send {shop} 2 --id INV-2")).fails_with("`time-cli wallet publish` first");
    assert!(new("wallet publish --yes").ok().out.contains("3 id(s)"));
    assert_eq!(new(&format!("send {shop} 2 --id INV-2")).code, 7);
    assert_eq!(new(&format!("--state-dir copy {list}")).code, 7);
    write_invoices(&net, &[1, 2, 3]);
    new(list).ok();
    assert_eq!(net.money(&shop), 6 * TIME);
}

#[test]
fn a_program_pays_a_list_and_gets_the_txid_of_each_row() {
    let net = Net::new();
    let mut list = List::new("wages", vec![Row::new(owner(SHOP), Amount(TIME)); 2]);
    list.rows[0].memo = "bonus".to_owned();
    block_on(async {
        let wallet = net.wallet(&net.url(), ANN).await.unwrap();
        let txids = wallet.pay_list(&list, &mut ()).await.unwrap();
        assert!(txids.len() == 2 && txids[0] != txids[1]);
        list.rows.push(Row::new(owner(SHOP), Amount(TIME)));
        assert_eq!(wallet.pay_list(&list, &mut ()).await.unwrap()[..2], txids);
        let single = Order::new(owner(SHOP), Amount(2 * TIME)).with_id("wages");
        assert!(matches!(wallet.pay(&single).await, Err(Error::IdInUse(_))));
    });
    assert_eq!(net.money(&net.address(SHOP)), 3 * TIME);
}

/// Regression test: the corrected part took other money, so both payees were paid.
#[test]
fn a_row_that_is_corrected_while_its_part_is_under_way_is_paid_once() {
    let net = with_list(0);
    let pay = |payee: Option<u16>, options: &str| {
        let second = payee.map(|payee| format!("{},10,b\n", net.address(payee))).unwrap_or_default();
        std::fs::write(net.path("two.csv"), format!("{},1,a\n{second}", net.address(SHOP))).unwrap();
        net.cli(&format!("send-many two.csv --memo-column 3 --id two --yes {options}"))
    };
    let first = pay(None, "").first_line();
    let (hoarding, kept) = hoarder(&net);
    pay(Some(100), &format!("--wait 1 --rpc {hoarding}")).fails_with("may still become final");
    net.send(RICH, &net.cli("address").first_line(), "50");
    // A node that holds the part no longer offers its money.
    let holding = liar(&net, move |call, honest| {
        let mut answer = honest();
        if let Some(Value::Array(outputs)) = answer.get_mut("result").filter(|_| call["method"] == "listunspent") {
            outputs.retain(|output| !output.to_string().contains(&first));
        }
        answer
    });
    assert_ne!(pay(Some(101), &format!("--rpc {holding}")).code, 0);
    let _already_known = block_on(net.client(&net.url()).call("sendrawtransaction", json!([kept.lock().unwrap()[0]])));
    net.await_empty_pool();
    assert_eq!([100, 101].map(|payee| net.money(&net.address(payee))), [10 * TIME, 0]);
    pay(Some(101), "").fails_with("a row is missing");
}

/// Regression test: their ids stayed open, and the receipts of paid ones were not found.
#[test]
fn named_rows_are_closed_with_their_list_and_keep_their_receipts() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    net.send(RICH, &net.create_wallet(), "500");
    let pay = |id: &str, numbers: &[u64], options: &str| {
        write_invoices(&net, numbers);
        net.cli(&format!("send-many invoices.csv --yes --memo-column 3 --id-column 3 --id {id} {options}"))
    };
    pay("none", &[1, 2], &format!("--wait 1 --rpc {}", failing_after(&net, 0))).fails_with("may still");
    assert!(net.cli("cancel --id none").first_line().starts_with("cancelled"));
    pay("other", &[2], "").fails_with("was cancelled");

    pay("half", &[3, 4], &format!("--wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still");
    let stopped = net.cli("--json cancel --id half").json();
    assert_eq!((&stopped["unpaid"][0]["id"], &stopped["unpaid"][0]["line"]), (&json!("INV-4"), &json!(3)));
    let (_late, _port, pruned) = net.join_late();
    assert!(net.cli(&format!("status --id INV-3 {pruned}")).first_line().starts_with("paid: 3 TIME"));
    assert!(net.cli(&format!("status --id INV-4 {pruned}")).out.starts_with("cancelled"));
    pay("next", &[3, 5], &pruned).ok();
    assert_eq!(net.money(&net.address(SHOP)), 8 * TIME);
}
