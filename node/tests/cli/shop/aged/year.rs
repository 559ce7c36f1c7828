//! The measurements of "A year of age" in BENCHMARKS.md. `testnet/upgrade-test --age RELEASE` runs them.

use super::chain::{INCOMES, Plan};
use super::running::{Aged, copy};
use super::{verify, watched};
use crate::shop::net::{ANN, RICH, SHOP};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use timecoin_harness::{Node, command, run};
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::rules::RuleSet;

/// Thirty validators, each of which stays for 90 days. The blocks are slow enough for two such networks on two cores.
const YEAR: Plan = Plan {
    name: "year",
    validators: 30,
    idle: 0,
    changes: 122,
    rules: RuleSet::NEWEST,
    epoch_blocks: 30,
    block_ms: 4_000,
};
const PAYMENTS: usize = 31;

fn released(program: &str) -> PathBuf {
    Path::new(&std::env::var_os("TIMECOIN_OLD_PROGRAMS").expect("run testnet/upgrade-test --age")).join(program)
}

/// Returns the size of the last payment's receipt, as `timed` serves it from the written chain.
fn served_bytes(aged: &Aged, timed: &Path) -> usize {
    let home = tempfile::tempdir().unwrap();
    copy(&aged.net.path("written"), &home.path().join("data"));
    let genesis = aged.net.path("net/genesis.toml");
    let mut start = Node::run(command(timed));
    start.args(["--data-dir=data", "--genesis"]).arg(&genesis).current_dir(&home);
    let node = Node::start(&mut start);
    let cli = |line: &str| run(command(released("time-cli")).args(line.split(' ')).current_dir(&home)).ok();
    let line =
        format!("--json --rpc {} --cookie data/rpc.cookie getreceipt {}", node.rpc(), aged.past.incomes[INCOMES - 1]);
    let [(_, cold), (answer, warm)] = [(); 2].map(|()| timed_run(|| cli(&line).json()));
    let text = answer["receipt"].as_str().unwrap();
    std::fs::write(home.path().join("r"), text).unwrap();
    cli(&format!("verify r --genesis {}", aged.net.genesis.hash()));
    let receipt = Receipt::parse(text).unwrap();
    let (links, bytes) = (receipt.path.len(), encoded_len(&receipt));
    println!("{}: {links} links, {bytes} bytes, in {cold:.0?} and then {warm:.0?}", timed.display());
    bytes
}

fn timed_run<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let begin = Instant::now();
    (work(), begin.elapsed())
}

#[test]
#[ignore = "run by testnet/upgrade-test --age"]
fn a_receipt_from_genesis_is_no_larger_than_in_the_last_release() {
    let (aged, took) = timed_run(|| Aged::write(Plan { name: "released", ..YEAR }));
    println!("{} blocks written in {took:.0?}", aged.past.blocks);
    let [new, old] = [env!("CARGO_BIN_EXE_timed").into(), released("timed")].map(|timed| served_bytes(&aged, &timed));
    assert!(new <= old);
}

#[test]
#[ignore = "run by testnet/upgrade-test --age"]
fn a_payment_costs_as_much_as_on_a_new_network() {
    let mut networks = [Plan { name: "new", changes: 0, ..YEAR }, YEAR].map(Aged::write);
    networks.iter_mut().for_each(|aged| aged.start(&[]));
    let mut times = [Vec::new(), Vec::new()];
    let mut loads = [Vec::new(), Vec::new()];
    for turn in 0..2 * PAYMENTS {
        for (at, aged) in networks.iter().enumerate() {
            let wallet = aged.wallet_of_yesterday(ANN, &format!("state-{turn}"));
            let line = format!("{wallet} send {} {}", aged.net.address(RICH), turn + 1);
            // The proxy that counts bytes would add time.
            if turn < PAYMENTS {
                loads[at].push(aged.metered(&line).1);
            } else {
                times[at].push(timed_run(|| aged.net.cli(&line).ok()).1);
            }
        }
    }
    let mut phones = Vec::new();
    for ((aged, mut times), loads) in networks.iter().zip(times).zip(&loads) {
        times.sort();
        let most = loads.iter().max().unwrap();
        let first = aged.metered(&format!("{} send {} 100", aged.net.by(ANN), aged.net.address(RICH))).1;
        let phone = aged.first_payment_of_a_phone().unwrap();
        let (name, median) = (&aged.net.genesis.name, times[PAYMENTS / 2]);
        println!(
            "{name}: a payment takes {median:.2?} and at most {most} bytes; a new wallet {first}, a new phone {phone}"
        );
        phones.push(phone);
    }
    assert!(loads[1].iter().all(|bytes| *bytes <= 20_000) && phones[1] <= phones[0] + 20_000);

    let [new, aged] = networks;
    drop(new);
    let history = aged.metered(&format!("{} history --json", aged.wallet_of_yesterday(SHOP, "shop"))).1;
    println!("a history of {INCOMES} payments from all of the year: {history} bytes");
    watched(&aged.net, "--from 1", INCOMES).iter().for_each(|payment| verify(&aged.net, payment));
    let tip = aged.net.call("getblockcount", json!([])).as_u64().unwrap();
    println!("a new node reaches block {tip} in {:.0?}", timed_run(|| aged.join().await_height(tip)).1);
}

#[test]
#[ignore = "run by testnet/upgrade-test --age"]
fn idle_blocks_take_the_space_that_the_manual_states() {
    for (validators, stated_gigabytes) in [(30, 130), (100, 330)] {
        let data = tempfile::tempdir().unwrap();
        let blocks = Plan { validators, changes: 0, epoch_blocks: 1_024, ..YEAR }.write(data.path()).blocks;
        let segments = data.path().join("blocks").read_dir().unwrap().map(|file| file.unwrap().path());
        let bytes: u64 =
            segments.chain([data.path().join("ledger.redb")]).map(|file| file.metadata().unwrap().len()).sum();
        let gigabytes = bytes / blocks * 365 * 86_400 / 1_000_000_000;
        println!("{validators} validators: {} bytes a block, {gigabytes} GB a year", bytes / blocks);
        assert!(gigabytes.abs_diff(stated_gigabytes) <= stated_gigabytes / 10);
    }
}
