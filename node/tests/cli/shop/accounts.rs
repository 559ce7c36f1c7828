//! Requests, refunds and the export.

use crate::remedies::site::command_in;
use crate::shop::books::next_second;
use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by};
use serde_json::json;
use std::time::UNIX_EPOCH;
use timecoin_harness::{run, until};

#[test]
fn a_request_shows_each_of_its_states() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    let status = |link: &str| net.cli(&format!("status {link}")).first_line();
    net.send(ANN, &shop, "9 --memo other");
    net.send(SHOP, &net.address(ANN), "1 --memo a");
    assert_eq!(status(&link), "open: 0 of 2 TIME received", "neither other orders nor change count");
    for (amount, state) in [("1.5", "underpaid: 1.5 "), ("0.5", "paid: 2 "), ("1", "overpaid: 3 ")] {
        net.send(ANN, &shop, &format!("{amount} --memo a --wait 0"));
        if amount != "0.5" {
            net.await_empty_pool();
        }
        let line = status(&format!("{link} {}", if amount == "0.5" { "--wait 60" } else { "" }));
        assert!(line.starts_with(state), "{line}");
    }
    let old =
        format!("timecoin:{shop}?amount=2&reference=b&time={}&exp=60", UNIX_EPOCH.elapsed().unwrap().as_secs() - 600);
    assert!(status(&old).starts_with("expired"));
    net.cli(&format!("{} pay {old}", by(ANN))).fails_with("expired");
    net.send(ANN, &shop, "2 --memo b");
    assert!(net.cli(&format!("status {old} --wait 60")).out.starts_with("late"));
    let unpaid = net.cli(&format!("request {shop} --amount 2 --reference c --expires 1h")).first_line();
    let underpaid = unpaid.replace("checksum", "x").replace("reference=c", "reference=d");
    net.send(ANN, &shop, "0.001 --memo d");
    // Regression test: `status --wait && deliver` delivered for nothing.
    for flag in ["--exit-code", "--wait 1"] {
        let codes = [&link, &old, &unpaid, &underpaid].map(|link| net.cli(&format!("status {link} {flag}")).code);
        assert_eq!(codes, [0, 6, 6, 6]);
    }
    net.cli(&format!("status timecoin:{shop}?amount=2")).fails_with("no reference");
}

/// Regression test: it was called expired, and then paid within the ten seconds of grace.
#[test]
fn a_request_stays_open_while_a_payment_can_still_be_in_time() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let link =
        format!("timecoin:{shop}?amount=2&reference=a&time={}&exp=60", UNIX_EPOCH.elapsed().unwrap().as_secs() - 61);
    assert!(net.cli(&format!("status {link}")).first_line().starts_with("open"));
    assert!(net.cli(&format!("status {link} --wait 60")).out.starts_with("expired"));
    net.send(ANN, &shop, "2 --memo a");
    assert!(net.cli(&format!("status {link}")).first_line().starts_with("late"));
}

#[test]
fn a_payment_from_before_the_request_does_not_count() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let txid = net.send(ANN, &shop, "2 --memo a");
    net.await_blocks(50);
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    let status = net.cli(&format!("status {link}")).ok();
    assert!(status.out.starts_with("open") && status.err.contains(&txid), "{}{}", status.out, status.err);
}

/// Makes the date of a process fast by 100 s.
#[cfg(target_os = "linux")]
const FAST_CLOCK: &str = r"
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_REALTIME) time->tv_sec += 100;
    return result;
}
";

/// Regression test: on any other machine, a prompt payment looked older than its request.
#[test]
#[cfg(target_os = "linux")]
fn a_machine_with_a_fast_clock_lets_the_chain_date_its_requests() {
    let net = Net::new();
    timecoin_harness::compile_library(FAST_CLOCK, &net.path("fast.so"));
    let request = |rest: &str| {
        let line = format!("request {} --amount 2 --expires 1h {rest}", net.address(SHOP));
        run(net.command(&line).env("LD_PRELOAD", net.path("fast.so"))).ok()
    };
    let link = request("--reference a").first_line();
    net.cli(&format!("{} pay {link}", by(ANN))).ok();
    net.cli(&format!("status {link} --exit-code --state-dir elsewhere")).ok();

    let closed = timecoin_harness::Port::reserve();
    let offline = request(&format!("--reference b --rpc http://{}", closed.address()));
    assert!(offline.err.contains("this machine's clock dates the request"), "{}", offline.err);
    let link = offline.first_line();
    let txid = net.cli(&format!("{} pay {link}", by(ANN))).first_line();
    let doubt = net.cli(&format!("status {link}")).ok();
    assert!(doubt.out.starts_with("open") && doubt.err.contains(&txid) && doubt.err.contains("clock"), "{}", doubt.err);
}

#[test]
fn a_payment_is_refunded_to_its_payer_once() {
    let net = Net::new();
    let txid = net.send(ANN, &net.address(BOB), "7");
    let (line, before) = (format!("{} refund {txid}", by(BOB)), net.money(&net.address(ANN)));
    net.cli(&format!("{line} 8")).fails_with("it paid only");
    net.cli(&format!("{} refund {txid}", by(ANN))).fails_with("this wallet made it");
    net.cli(&format!("{} refund {txid}", by(SHOP))).fails_with("paid nothing");
    net.cli(&line).ok();
    for more in ["", "1", "--rest", "1 --id more", "2 --state-dir elsewhere"] {
        net.cli(&format!("{line} {more}")).fails_with("already paid");
    }
    assert_eq!(net.money(&net.address(ANN)), before + 7 * TIME);
}

#[test]
fn a_wallet_with_nothing_but_the_payment_is_told_how_much_it_can_refund() {
    let net = Net::new();
    let line = format!("{} refund {}", by(SHOP), net.send(ANN, &net.address(SHOP), "2"));
    net.cli(&line).fails_with("at most 1.99999");
    net.cli(&format!("{line} 1.99999")).ok();
}

#[test]
fn the_export_has_every_payment_and_adds_up() {
    let net = Net::new();
    let [ann, bob, shop] = [ANN, BOB, SHOP].map(|number| net.address(number));
    let income = run(net.command(&format!("{} send {ann} 7 --memo", by(BOB))).args(["-5 % off"])).first_line();
    std::fs::write(net.path("list"), format!("{bob},1.5\n{shop},2")).unwrap();
    let expense = net.cli(&format!("{} send-many list --yes --memo wages", by(ANN))).first_line();
    net.await_empty_pool();
    let csv = net.cli(&format!("history {ann} --csv")).ok().out;
    assert!(csv.starts_with("\u{feff}date,amount,fee,payee,payer,memo,balance,txid\r\n20"), "{csv}");
    let rows: Vec<&str> = csv.lines().skip(1).map(|row| &row["2026-01-01 00:00:00,".len()..]).collect();
    let expected = [
        format!("7,0,{ann},{bob},\"'-5 % off\",307,{income}"),
        format!("-1.5,0.00021,{bob},{ann},\"wages\",305.49979,{expense}"),
        format!("-2,0,{shop},{ann},\"wages\",303.49979,{expense}"),
    ];
    assert_eq!(rows, expected);
    assert!(net.cli(&format!("history {ann} --csv --decimal-comma")).out.contains(";-1,5;0,00021;"));
    (0..20).for_each(|_| drop(net.send(ANN, &shop, "1")));
    let entries = net.cli(&format!("history {ann} --json")).json();
    assert_eq!((entries.as_array().unwrap().len(), &entries[0]["balance"]), (22, &json!(net.money(&ann))));
}

#[test]
fn the_command_that_receipt_prints_works_also_for_a_coinbase() {
    let net = Net::new();
    let coinbase = net.call("getblock", json!([1, 1]))["tx"][0].as_str().unwrap().to_owned();
    for (txid, start) in
        [(net.send(ANN, &net.address(SHOP), "1"), "paid, final: 1 TIME"), (coinbase, "final: nothing was paid as")]
    {
        let printed = run(net.command(&format!("receipt {txid} --output")).arg("Ann's receipt")).first_line();
        let mut shell = timecoin_harness::command("sh");
        let verified = run(shell.args(["-c", printed.split('`').nth(1).unwrap()]).current_dir(&net.home)).first_line();
        assert!(verified.starts_with(start), "{verified}");
    }
}

#[test]
fn bonds_stay_in_the_exported_balance_and_rewards_add_to_it() {
    let net = Net::new();
    net.cli(&format!("{} bond 1000 --validator-key net/node-2/validator.key", by(RICH))).ok();
    net.cli(&format!("{} unbond", by(RICH))).ok();
    let entries = net.cli(&format!("{} --json history", by(RICH))).json();
    assert_eq!([&entries[0]["amount"], &entries[1]["amount"], &entries[1]["fee"]], [0, 0, 11_000]);
    assert_eq!(entries[0]["balance"], 1_000_000_000 * TIME - 12_000);
    let payout = timecoin_protocol::address::address_text(net.genesis.outputs[0].lock.owner(), net.genesis.network);
    until("a reward", || net.money(&payout) > 0);
    let rewards = net.cli(&format!("--json history {payout} --rewards")).json();
    let first = rewards.as_array().unwrap().last().unwrap();
    assert_eq!(first["balance"], 1_000_000 * TIME + first["received"].as_u64().unwrap());
    assert_eq!(net.cli(&format!("--json history {payout}")).json(), json!([]));
}

/// Regression test: it replaced any file, also a keystore.
#[test]
fn a_receipt_replaces_no_file_of_another_kind() {
    let net = Net::new();
    let txid = net.send(ANN, &net.address(SHOP), "1");
    net.cli(&format!("receipt {txid} --output passphrase")).fails_with("is not overwritten");
    assert_eq!(std::fs::read_to_string(net.path("passphrase")).unwrap(), "correct horse\n");
    assert!(net.cli(&format!("receipt {txid} --output /dev/stdout")).ok().out.starts_with("timereceipt1"));
}

/// Regression test: an export lacked the older payments, and succeeded.
#[test]
fn a_node_without_old_blocks_exports_only_the_period_that_it_has() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let shop = net.address(SHOP);
    net.send(ANN, &shop, "5");
    let (_late, _port, there) = net.join_late();
    next_second();
    let txid = net.send(ANN, &shop, &format!("2 {there}"));
    let history = |form: &str| net.cli(&format!("{there} history {shop} {form}"));
    for form in ["--csv", "--json", "--csv --limit 2"] {
        let export = history(form);
        assert_eq!(export.out, "");
        export.fails_with("add an archive node");
    }
    until("the newest payment", || history("--json --limit 1").out.contains(&txid));
    let table = history("");
    assert!(table.code == 1 && table.out.contains(&txid), "{}", table.out);
    let period = format!("--json {}", command_in(&table.err, "--since"));
    until("the payment's block", || history(&period).ok().json()["closing_balance"] == 7 * TIME);
    assert_eq!(history(&period).json()["opening_balance"], 5 * TIME);

    // A wallet that is younger than the node's blocks has all its payments in them.
    let txid = net.send(ANN, &net.create_wallet(), "1");
    for form in ["", "--csv"] {
        until("its history", || net.cli(&format!("{there} history {form}")).out.contains(&txid));
    }
    until("no complaint", || net.cli(&format!("{there} history")).code == 0);
}
