//! Lists that need several transactions: kills, offline signing, restored wallets, and `cancel`.

use crate::remedies::site::command_in;
use crate::shop::net::{Net, RICH, SHOP, TIME};
use crate::shop::offline::{cold_wallet, hot};
use crate::shop::proxy::{is_sending, liar, refusal};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use timecoin_common::amount::format_time;
use timecoin_harness::heavy;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;

pub const PAY: &str = "send-many wages.csv --yes --id wages";

/// Returns the payee and the units of a row. Each row has its own.
pub fn row(number: usize) -> (String, u64) {
    let mut owner = [7; 20];
    owner[..8].copy_from_slice(&(number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    (address_text(&Owner(owner), NetworkKind::Devnet), 10_000 + number as u64)
}

pub fn write_list(net: &Net, numbers: impl Iterator<Item = usize>) {
    let line = |(address, units)| format!("Ann;{address};{}\n", format_time(Amount(units)));
    let text: String = numbers.map(row).map(line).collect();
    std::fs::write(net.path("wages.csv"), format!("name;address;amount\n{text}")).unwrap();
}

/// Returns a network whose default wallet has money, and a list with this many rows.
pub fn with_list(rows: usize) -> Net {
    let net = Net::new();
    net.send(RICH, &net.create_wallet(), "500");
    write_list(&net, 0..rows);
    net
}

/// Returns how often the chain has paid each of the first rows.
pub fn times_paid(net: &Net, rows: usize) -> Vec<u64> {
    net.await_empty_pool();
    let times = |(address, units): (String, u64)| {
        let money = net.money(&address);
        assert_eq!(money % units, 0, "{address}");
        money / units
    };
    (0..rows).map(row).map(times).collect()
}

/// Returns the URL of a node that refuses all payments after the first `count`.
pub fn failing_after(net: &Net, count: usize) -> String {
    let sent = AtomicUsize::new(0);
    liar(net, move |call, honest| {
        if is_sending(call) && sent.fetch_add(1, Ordering::Relaxed) >= count { refusal("pool-full") } else { honest() }
    })
}

/// Kills a command `kills` times, and then runs it to its end. Half of the kills come during its checks, and half during
/// the part after its first.
fn with_kills(kills: usize, mut command: impl FnMut() -> Command) {
    let mut rng = StdRng::seed_from_u64(1);
    let mut first_part = Duration::ZERO;
    let mut killed = 0;
    for round in 0..kills {
        let started = Instant::now();
        let mut child = command().stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
        let mut span = first_part;
        if round % 2 == 0 && lines.any(|line| line.starts_with("part ")) {
            first_part = started.elapsed();
            span = Duration::from_millis(30);
        }
        std::thread::sleep(span.mul_f64(rng.random_range(0.0..1.0)));
        child.kill().unwrap();
        killed += usize::from(child.wait().unwrap().code().is_none());
    }
    eprintln!("{killed} commands were killed");
    assert!(killed > 0 && timecoin_harness::run(&mut command()).ok().out.contains("final"));
}

#[test]
fn a_long_list_pays_each_row_once_in_any_order_and_names_the_txids() {
    let net = with_list(600);
    net.cli("send-many wages.csv --yes").fails_with("give it an --id");
    net.cli(&format!("{PAY} --txids wages.csv")).fails_with("not overwritten");
    net.cli(&format!("{PAY} --wait 0")).fails_with("--wait 0 does not fit");
    net.cli("send-many wages.csv --id wages").fails_with("nothing was signed");
    let failed = net.cli(&format!("{PAY} --wait 1 --txids paid.csv --rpc {}", failing_after(&net, 1)));
    assert!(failed.err.contains("200 of 600 rows are paid"), "{}", failed.err);
    failed.fails_with("may still become final");
    let with_txid =
        || std::fs::read_to_string(net.path("paid.csv")).unwrap().lines().filter(|line| !line.ends_with(',')).count();
    assert_eq!(with_txid(), 1 + 200);

    write_list(&net, 0..3);
    net.cli(PAY).fails_with("are changed or missing");
    net.cli(&format!("send {} 1 --id wages", net.address(SHOP))).fails_with("belongs to a payment with another");
    write_list(&net, (0..600).rev());
    let result = net.cli(&format!("--json {PAY} --fee-rate 2 --txids paid.csv")).json();
    assert_eq!((&result["status"], &result["rows"], &result["earlier"]), (&"final".into(), &600.into(), &false.into()));
    assert!(net.cli(PAY).ok().out.contains("nothing new was sent"));
    assert_eq!(times_paid(&net, 600), [1; 600]);
    assert_eq!(net.cli("unfinished").ok().out.trim(), "no unfinished payments");
    net.cli("send-many wages.csv --yes --id next --txids paid.csv").fails_with("holds no txids of this id");
    assert!(net.cli(&format!("--state-dir restored {PAY} --txids paid.csv")).ok().out.contains("nothing new was sent"));
    net.cli("cancel --id wages").fails_with("all 600 rows of the list are paid");

    let history = net.cli("--json history").json();
    let mut txids = BTreeMap::new();
    for entry in history.as_array().unwrap().iter().filter(|entry| entry["id"] == "wages") {
        txids.extend(
            entry["payees"]
                .as_array()
                .unwrap()
                .iter()
                .map(|payee| (payee["address"].as_str().unwrap(), &entry["txid"])),
        );
    }
    let line = |(line, (address, units)): (usize, (String, u64))| {
        format!(
            "\"wages\",{line},{address},{},\"\",{}",
            format_time(Amount(units)),
            txids[address.as_str()].as_str().unwrap()
        )
    };
    let expected: Vec<String> = (2..).zip((0..600).rev().map(row)).map(line).collect();
    assert_eq!(Vec::from_iter(std::fs::read_to_string(net.path("paid.csv")).unwrap().lines().skip(1)), expected);
}

#[test]
fn a_list_is_checked_whole_before_its_first_payment() {
    let net = with_list(600);
    let list = std::fs::read_to_string(net.path("wages.csv")).unwrap();
    let shop = net.address(SHOP);
    for (last, flags, message) in [
        (format!("Bob;{shop}x;1"), "", "line 602"),
        (format!("Bob;{shop};500"), "", "not enough money: 500.1"),
        (format!("{};{shop};1", "x".repeat(257)), "--memo-column name", "line 602: the memo has 257 bytes"),
        (String::new(), "--max-fee 0.02", "the limit is 0.02 TIME"),
    ] {
        std::fs::write(net.path("wages.csv"), format!("{list}{last}")).unwrap();
        net.cli(&format!("{PAY} {flags}")).fails_with(message);
    }
    write_list(&net, 0..100_001);
    net.cli(PAY).fails_with("line 100002: one list has at most 100000 payees");
    assert_eq!(net.cli("--json balance").json()["spendable"], 500 * TIME);
    // A refused list leaves its id free.
    write_list(&net, 0..200);
    let paid = net.cli(PAY).ok().out;
    assert!(paid.contains("\nfinal in ") && net.cli(PAY).first_line() == paid[..64], "{paid}");
    net.cli("send-many wages.csv --yes").fails_with("already paid");
    // A single payment takes no further rows.
    net.cli(&format!("send {} 10000u --id single", row(0).0)).ok();
    net.cli("send-many wages.csv --yes --id single").fails_with("belongs to a payment with another payee");
}

#[test]
fn a_column_of_memos_pays_the_requests_of_the_payees() {
    let net = with_list(0);
    let shop = net.address(SHOP);
    let links = ["1001", "007"]
        .map(|reference| net.cli(&format!("request {shop} --amount 2 --reference {reference}")).first_line());
    let list = format!("address,amount,Reference\n{shop},2.00,1001\n{shop},2.00,007\n{},3.00,\n", row(0).0);
    std::fs::write(net.path("wages.csv"), &list).unwrap();
    // Regression test: it paid without the references, and the requests stayed open.
    let refused = net.cli(PAY);
    assert!(refused.code == 2 && refused.err.contains("`--memo-column 3`"), "{}", refused.err);
    assert_eq!(net.money(&shop), 0);
    net.cli(&format!("{PAY} --memo-column note")).fails_with("give --memo-column the number or title");
    assert!(net.cli(&format!("{PAY} --memo-column 3")).ok().out.contains("3 rows, 7 TIME in 3 transactions"));
    for link in links {
        assert_eq!(net.cli(&format!("--json status {link}")).json()["state"], "paid");
    }
    for (text, message) in
        [(&b"a,b"[..], "its memo is unclear"), (b"\"a\nb\"", "line break"), (b"caf\xe9", "CSV UTF-8")]
    {
        std::fs::write(net.path("wages.csv"), [list.trim_end().as_bytes(), text].concat()).unwrap();
        net.cli("send-many wages.csv --yes --id other --memo-column reference").fails_with(message);
    }
    std::fs::write(net.path("wages.csv"), &list).unwrap();
    net.cli(&format!("send-many wages.csv --yes {}", command_in(&refused.err, "--memo-column"))).ok();
    assert_eq!(net.cli("--json history --limit 1").json()[0]["memo"], "");
}

#[test]
fn all_spoiled_and_overlong_memos_are_named_before_anything_is_paid() {
    let net = with_list(0);
    let pay = |memos: &[&str]| {
        let rows = memos.iter().map(|memo| format!("{};1;{memo}\n", row(0).0));
        std::fs::write(net.path("wages.csv"), format!("address;amount;memo\n{}", String::from_iter(rows))).unwrap();
        net.cli(&format!("{PAY} --memo-column memo"))
    };
    let fine = ["#1001", "12E3", "#1 fan!"];
    let wrong = ["1.23457E+15", "1,2E+11", "#N/A", "#NV", "#REF!", "#DIV/0!", "####", "Err:502", &"x".repeat(257)];
    let refused = pay(&[&fine[..], &wrong].concat());
    let lines = refused.err.lines().filter_map(|line| line.split_once("wages.csv, line ")?.1.split(':').next());
    assert!(lines.eq((5..14).map(|line| line.to_string())), "{}", refused.err);
    refused.fails_with("If it is meant, write '#N/A");
    assert_eq!(net.money(&row(0).0), 0);
    pay(&["'#N/A", "'1.23457E+15"]).ok();
    let history = net.cli("--json history --limit 2").json();
    assert_eq!([&history[1]["memo"], &history[0]["memo"]], ["#N/A", "1.23457E+15"]);
}

#[test]
fn a_list_with_a_final_part_is_stopped_and_never_cancelled() {
    let net = with_list(600);
    net.cli(&format!("{PAY}-0 --wait 1 --rpc {}", failing_after(&net, 0))).fails_with("may still become final");
    assert!(net.cli("cancel --id wages-0").ok().out.starts_with("cancelled"));
    ["", "--state-dir copy"]
        .iter()
        .for_each(|state| net.cli(&format!("{PAY}-0 {state}")).fails_with("was cancelled by"));
    write_list(&net, 0..700);
    net.cli(&format!("{PAY} --memo 007 --wait 1 --rpc {}", failing_after(&net, 1)))
        .fails_with("may still become final");
    let second = net.cli("--json unfinished").json()[0]["txid"].as_str().unwrap().to_owned();
    for line in [format!("cancel {second}"), "cancel --id wages".to_owned()] {
        let stopped = net.cli(&line);
        assert!(!format!("{}{}", stopped.out, stopped.err).contains("cancelled"), "{}", stopped.err);
        std::fs::write(net.path("rest.csv"), &stopped.out).unwrap();
        stopped.fails_with("too late for 200 of the 700 rows");
    }
    net.cli(&format!("{PAY} --memo 007")).fails_with("this list was stopped");
    net.cli(&format!("{PAY} --memo 007 --state-dir copy")).fails_with("this list was stopped");
    assert_eq!(times_paid(&net, 700).iter().sum::<u64>(), 200);
    net.cli("send-many rest.csv --yes --id rest --memo-column memo").ok();
    assert_eq!(times_paid(&net, 700), [1; 700]);
    assert_eq!(net.cli("--json history").json()[0]["memo"], "007");
}

/// Regression test: the next part had no try yet, so `cancel` said that nothing was paid.
#[test]
fn a_list_is_stopped_between_two_parts() {
    let net = with_list(600);
    net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    // The refusing node has kept nothing, so this is the state after a kill before the second part.
    net.records().iter().for_each(|record| record.replace(None));
    assert!(net.cli("unfinished").first_line().starts_with("list wages: 200 of 600 rows"));
    net.cli("cancel --id wages").fails_with("too late for 200 of the 600 rows");
    assert_eq!(net.cli("unfinished").ok().out.trim(), "no unfinished payments");
    net.cli(PAY).fails_with("this list was stopped");
}

#[test]
fn a_new_wallet_that_inherits_a_list_pays_only_its_rest() {
    let net = with_list(600);
    net.cli(&format!("--state-dir state {PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still");
    let old = net.cli("address").first_line();
    let new = |line: &str| net.cli(&format!("--keystore new.json --state-dir state {line}"));
    new("wallet create --network devnet").ok();
    net.cli(&format!("--state-dir state send {} all", new("address").first_line())).ok();
    new(PAY).fails_with("wallet inherit");
    new(&format!("wallet inherit state/{old}")).ok();
    new(PAY).ok();
    assert_eq!(times_paid(&net, 600), [1; 600]);
}

/// Regression test: the heir paid the rows that the old wallet had written out as unpaid.
#[test]
fn a_new_wallet_inherits_that_a_list_was_stopped() {
    let net = with_list(600);
    let old = |line: &str| net.cli(&format!("--state-dir state {line}"));
    let new = |line: &str| net.cli(&format!("--keystore new.json --state-dir state {line}"));
    new("wallet create --network devnet").ok();
    net.send(RICH, &new("address").first_line(), "5");
    old(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    let inherit = format!("wallet inherit state/{}", net.cli("address").first_line());
    new(&inherit).fails_with("unfinished payment");
    new(PAY).fails_with("belongs to a payment");
    old("cancel --id wages").fails_with("too late for 200");
    new(&inherit).ok();
    new(PAY).fails_with("this list was stopped");
}

#[test]
fn without_old_blocks_a_list_can_be_stopped_but_a_restored_wallet_begins_none() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    net.send(RICH, &net.create_wallet(), "500");
    let rows: String = (0..300).map(|number| format!("{},1.1250\n", row(number).0)).collect();
    std::fs::write(net.path("wages.csv"), rows).unwrap();
    net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    let (_late, _port, pruned) = net.join_late();
    net.cli(&format!("{PAY} --state-dir restored {pruned}")).fails_with("the outcome is unknown");
    for _ in 0..2 {
        let stopped = net.cli(&format!("cancel --id wages {pruned}"));
        std::fs::write(net.path("rest.csv"), &stopped.out).unwrap();
        stopped.fails_with("too late for 200 of the 300 rows");
    }
    net.cli("send-many rest.csv --yes --id rest").ok();
    net.await_empty_pool();
    assert!((0..300).all(|number| net.money(&row(number).0) == 112_500_000));
}

#[test]
fn one_file_is_signed_offline_for_all_parts_and_any_machine_may_submit_it() {
    let net = Net::new();
    let cold = cold_wallet(&net);
    write_list(&net, 0..800);
    let draft = |file: &str| hot(&net, &format!("{PAY} --unsigned {file}"));
    hot(&net, PAY).fails_with("--unsigned");
    assert_eq!(draft("a.json").ok().out.lines().count(), 4 + 1);
    assert!(cold("sign a.json --yes").ok().err.contains("4 transactions: 0.083196 TIME to others"));
    assert!(draft("a.json").ok().out.contains("\nsigned"));
    hot(&net, &format!("submit a.json --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    // A second file for the rest has other transactions, and only one of the two can be paid.
    draft("b.json --fee-rate 2").ok();
    cold("sign b.json --yes").ok();
    net.cli("submit a.json").ok();
    assert!(hot(&net, "submit b.json").ok().out.contains("nothing new was sent"));
    assert!(draft("c.json --txids paid.csv").ok().out.contains("nothing new was sent"));
    assert_eq!(times_paid(&net, 800), [1; 800]);
    assert!(!std::fs::read_to_string(net.path("paid.csv")).unwrap().contains(",\n"));
}

#[test]
fn a_signed_file_pays_nothing_after_its_list_was_stopped() {
    let net = Net::new();
    let cold = cold_wallet(&net);
    write_list(&net, 0..800);
    hot(&net, &format!("{PAY} --unsigned a.json")).ok();
    cold("sign a.json --yes").ok();
    // This machine has no record, so the wallet learns of the two parts from the chain.
    net.cli(&format!("submit a.json --wait 1 --rpc {}", failing_after(&net, 2))).fails_with("may still become final");
    hot(&net, "cancel --id wages").fails_with("--unsigned");
    hot(&net, "cancel --id wages --unsigned stop.json").ok();
    cold("sign stop.json --yes").ok();
    for _ in 0..2 {
        let submitted = hot(&net, "submit stop.json").ok().out;
        assert!(submitted.contains("`time-cli cancel --id wages`") && !submitted.contains("cancelled"), "{submitted}");
    }
    hot(&net, "cancel --id wages").fails_with("too late for 400 of the 800 rows");
    hot(&net, "submit a.json").fails_with("this list was stopped");
    net.cli("submit a.json").fails_with("was rejected");
    assert_eq!(times_paid(&net, 800).iter().sum::<u64>(), 400);
}

fn killed_lists_pay_each_row_once(rows: usize, kills: usize) {
    let _permit = heavy();
    let net = with_list(rows);
    with_kills(kills, || net.command(PAY));
    assert_eq!(times_paid(&net, rows), vec![1; rows]);

    let cold = cold_wallet(&net);
    hot(&net, &format!("{PAY} --unsigned a.json")).ok();
    cold("sign a.json --yes").ok();
    with_kills(kills, || net.command("--keystore public submit a.json"));
    assert_eq!(times_paid(&net, rows), vec![2; rows]);
}

#[test]
fn killed_lists_pay_each_row_once_also_offline() {
    killed_lists_pay_each_row_once(2_500, 4);
}

/// The long form: `cargo full --test cli shop::lists -- --ignored --nocapture`.
#[test]
#[ignore = "takes a minute"]
fn lists_of_10_000_rows_pay_each_once_amid_20_kills() {
    killed_lists_pay_each_row_once(10_000, 20);
}
