//! Many payments at once: the watcher's cost and progress, and a pool that fills up.

use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by, owner};
use crate::shop::proxy::liar;
use crate::shop::traffic::{Customers, Till};
use serde_json::{Map, Value, json};
use std::fs::read_to_string;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use timecoin_client::Order;
use timecoin_harness::{block_on, heavy, until};
use timecoin_protocol::amount::Amount;

/// A block interval that outlasts a test, so that all payments stay in the pool.
const NO_BLOCKS_MS: u64 = 600_000;

/// Returns the bytes that a watcher writes for each payment of a burst, and the microseconds that each takes.
#[cfg(target_os = "linux")]
fn cost_per_payment(count: usize) -> (usize, u128) {
    let (net, till) = (Net::with_blocks_of(NO_BLOCKS_MS), Till::new());
    let mut customers = Customers::new(&net);
    customers.buy(count);
    let start = std::time::Instant::now();
    let watcher = till.watch(&net, &net.url());
    till.expect(&customers.paid);
    let counts = read_to_string(format!("/proc/{}/io", watcher.id())).unwrap();
    let written: usize = counts.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().parse().unwrap();
    (written / count, start.elapsed().as_micros() / count as u128)
}

#[cfg(target_os = "linux")]
fn costs_as_much_as_100(count: usize) {
    let _permit = heavy();
    let [few, many] = [100, count].map(cost_per_payment);
    eprintln!("bytes and microseconds per payment: {few:?} of 100, {many:?} of {count}");
    assert!(many.0 <= 2 * few.0);
}

/// Regression test: each payment rewrote the list of all earlier ones.
#[test]
#[cfg(target_os = "linux")]
fn a_payment_of_a_burst_costs_as_much_as_any_other() {
    costs_as_much_as_100(500);
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "takes a minute"]
fn a_payment_among_10000_costs_as_much_as_any_other() {
    costs_as_much_as_100(10_000);
}

#[test]
fn a_running_watcher_does_not_list_the_whole_burst_for_each_payment() {
    let (net, till) = (Net::with_blocks_of(NO_BLOCKS_MS), Till::new());
    let shortest = Arc::new(AtomicUsize::new(usize::MAX));
    let seen = Arc::clone(&shortest);
    let url = liar(&net, move |_, honest| {
        let answer = honest();
        seen.fetch_min(answer["result"]["pool"].as_array().map_or(usize::MAX, Vec::len), SeqCst);
        answer
    });
    let mut customers = Customers::new(&net);
    customers.buy(100);
    let _watcher = till.watch(&net, &url);
    until("a short list", || {
        customers.buy(1);
        till.expect(&customers.paid);
        shortest.load(SeqCst) <= 16
    });
}

#[test]
fn progress_from_the_middle_of_a_burst_continues_and_a_lost_part_skips_nothing() {
    let net = Net::with_blocks_of(NO_BLOCKS_MS);
    let mut customers = Customers::new(&net);
    customers.buy(120);
    let expect_reports = |txids: &[String]| {
        let till = Till::new();
        let _watcher = till.watch(&net, &net.url());
        till.expect(txids);
        until("the progress is saved", || {
            let segments =
                net.path("p.state/reported").read_dir().into_iter().flatten().map(|file| file.unwrap().path());
            let saved: String = segments.chain([net.path("p")]).flat_map(read_to_string).collect();
            txids.iter().all(|txid| saved.contains(txid))
        });
    };
    // The file as 0.4.0 writes it.
    let reported: Map<_, _> = customers.paid[..50].iter().map(|txid| (txid.clone(), Value::Null)).collect();
    let released =
        json!({"address": net.address(SHOP), "from": 1, "genesis": net.genesis.hash(), "reported": reported});
    std::fs::write(net.path("p"), released.to_string()).unwrap();
    expect_reports(&customers.paid[50..]);
    customers.buy(1);
    expect_reports(&customers.paid[120..]);

    std::fs::remove_dir_all(net.path("p.state")).unwrap();
    let head = read_to_string(net.path("p")).unwrap();
    expect_reports(&Vec::from_iter(customers.paid.iter().filter(|txid| !head.contains(*txid)).cloned()));
    std::fs::remove_file(net.path("p")).unwrap();
    expect_reports(&customers.paid);
}

/// Regression test: the wallet said only "pending", and a retry ignored `--fee-rate` without a word.
#[test]
fn a_payment_whose_fee_is_too_low_says_so_and_is_final_once_there_is_room() {
    let mut net = Net::with_blocks_of(NO_BLOCKS_MS);
    net.restart_with(&["--set=mempool.bytes_max=1000000"]);
    let rich = block_on(net.wallet(&net.url(), RICH)).unwrap();
    let mut load = Order::many([(owner(60), Amount(TIME)); 250]);
    load.max_fee = Some(Amount(100 * TIME));
    load.fee_rate = Some(1_024);
    load.again = true;
    let line = format!("{} send {} 1 --id a", by(ANN), net.address(SHOP));
    until("a nearly full pool", || {
        block_on(rich.pay(&load)).unwrap();
        net.call("getmempoolinfo", json!([]))["minfee_per_byte"] != 1
    });
    net.cli(&format!("{line} --fee-rate 1 --wait 1")).fails_with("a vote now requires a fee");
    net.cli(&format!("{line} --fee-rate 50 --wait 1")).fails_with("fee rate and fee limit do not apply");
    // A larger pool makes the room, since a block could come too early on a busy machine.
    net.restart();
    net.cli(&line).ok();
    assert_eq!(net.money(&net.address(SHOP)), TIME);
}
