//! `time-cli watch` books each payment once, even when it is killed repeatedly.
#![cfg(unix)]

use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};
use timecoin_harness::{Dev, Process, command, heavy, run};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{coin, spend};

/// Number of payments per batch, limited by the outputs of one funding transaction.
const BATCH: u32 = 200;
/// Amount of each payment.
const PAID: u64 = 1_000;
/// Fee of a payment with one input and one output.
const FEE: u64 = 2_000;

/// An account of the development network.
struct Account {
    key: SecretKey,
    address: String,
}

impl Account {
    fn of(endpoints: &Value, number: usize) -> Self {
        let account = &endpoints["accounts"][number];
        let mut seed = [0; 32];
        hex::decode_to_slice(account["private_key"].as_str().unwrap(), &mut seed).unwrap();
        Self { key: SecretKey::from_seed(&seed), address: account["address"].as_str().unwrap().to_owned() }
    }
}

fn rpc(url: &str, method: &str, params: &[Value]) -> Value {
    let params = params.iter().map(ToString::to_string);
    let ran = run(command(env!("CARGO_BIN_EXE_time-cli")).args(["--json", "--rpc", url, "rpc", method]).args(params));
    assert_eq!(ran.code, 0, "{method}: {}", ran.err);
    ran.json()
}

/// Sends one batch of payments, and returns their ids.
fn pay(url: &str, genesis: &GenesisHash, from: &Account, to: &Account) -> Vec<String> {
    let largest = &rpc(url, "listunspent", &[json!(from.address)])[0];
    let outpoint = OutPoint {
        txid: largest["txid"].as_str().unwrap().parse().unwrap(),
        index: u32::try_from(largest["vout"].as_u64().unwrap()).unwrap(),
    };
    let amount = largest["amount"].as_u64().unwrap();
    let (public, each) = (from.key.public(), PAID + FEE);
    let coins = u64::from(BATCH) * each;
    let rest = amount - coins - u64::from(BATCH) * 10_000 - 20_000;
    let outputs: Vec<_> = std::iter::once(coin(&public, rest)).chain((0..BATCH).map(|_| coin(&public, each))).collect();
    let made = spend([(outpoint, amount)], outputs, "", &[&from.key], genesis);
    let payment = |index| {
        let coin_of = OutPoint { txid: made.txid(), index };
        spend([(coin_of, each)], vec![coin(&to.key.public(), PAID)], "", &[&from.key], genesis)
    };
    let payments: Vec<Transaction> = (1..=BATCH).map(payment).collect();
    for batch in [std::slice::from_ref(&made), &payments] {
        let raw: Vec<String> = batch.iter().map(|transaction| hex::encode(encode(transaction))).collect();
        rpc(url, "sendrawtransactions", &[json!(raw)]);
    }
    payments.iter().map(|payment| payment.txid().to_string()).collect()
}

/// Starts `watch` with a receiver that appends each payment to a file, and sometimes fails
/// afterwards.
fn watch(url: &str, address: &str, directory: &Path) -> Process {
    let book = r#"cat >> booked; test $(($(date +%N | sed 's/^0*//' ) % 10)) != 7"#;
    let mut watch = command(env!("CARGO_BIN_EXE_time-cli"));
    watch.args(["--rpc", url, "watch", address, "--progress", "progress", "--from", "1", "--exec", "sh", "-c", book]);
    Process::start(watch.current_dir(directory))
}

/// Returns the distinct booked ids, and the number of lines written.
fn booked(directory: &Path) -> (BTreeSet<String>, usize) {
    let text = std::fs::read_to_string(directory.join("booked")).unwrap_or_default();
    // Skip lines truncated by a kill, since they are delivered again.
    let read = |line: &str| Some(serde_json::from_str::<Value>(line).ok()?["id"].as_str()?.to_owned());
    let ids: Vec<String> = text.lines().filter_map(read).collect();
    let count = ids.len();
    (ids.into_iter().collect(), count)
}

fn each_payment_is_booked_once(batches: u32, kills: u32) {
    let _permit = heavy();
    let mut dev = Dev::start(&["--epoch-blocks", "20"]);
    let endpoints = dev.event("ready")["endpoints"].clone();
    let url = endpoints["nodes"][0]["rpc"].as_str().unwrap();
    let genesis = endpoints["genesis_hash"].as_str().unwrap().parse().unwrap();
    let (from, to) = (Account::of(&endpoints, 4), Account::of(&endpoints, 5));
    let directory = tempfile::tempdir().unwrap();
    let mut sent = BTreeSet::new();
    for batch in 0..batches {
        sent.extend(pay(url, &genesis, &from, &to).iter().map(|txid| format!("{txid}-{}", to.address)));
        for kill in 0..kills / batches {
            let watching = watch(url, &to.address, directory.path());
            // Vary the time of the kill, so that some come before it has connected.
            let life = Duration::from_millis(u64::from((batch * 7 + kill) * 37 % 400));
            std::thread::sleep(life);
            watching.signal("-KILL");
        }
    }
    let watching = watch(url, &to.address, directory.path());
    let begin = Instant::now();
    while booked(directory.path()).0 != sent {
        assert!(begin.elapsed() < Duration::from_secs(600), "{:?} of {}", booked(directory.path()).1, sent.len());
        std::thread::sleep(Duration::from_millis(100));
    }
    watching.signal("-KILL");
    eprintln!("{} payments, {} notifications, {kills} kills", sent.len(), booked(directory.path()).1);
    dev.stop("-TERM");
}

#[test]
fn a_watcher_that_is_killed_reports_every_payment() {
    each_payment_is_booked_once(1, 8);
}

/// The long form: `cargo test --workspace --test cli a_watcher_that_is_killed_200 -- --ignored --nocapture`.
#[test]
#[ignore = "takes minutes"]
fn a_watcher_that_is_killed_200_times_reports_each_of_5000_payments() {
    each_payment_is_booked_once(25, 200);
}
