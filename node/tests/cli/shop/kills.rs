//! Real commands, killed at random and repeated as the manual says.

use crate::shop::net::{Net, RICH, SHOP, by};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use timecoin_harness::heavy;

/// Pays in two shells at once until `kills` commands have been killed.
fn no_payment_is_doubled_or_lost(kills: u64) {
    let _permit = heavy();
    let net = Net::new();
    let shop = net.address(SHOP);
    let net = Mutex::new(net);
    let shell = |number: u64| {
        let mut rng = StdRng::seed_from_u64(number);
        let (mut killed, mut paid, mut typical) = (0, Vec::new(), Duration::from_millis(50));
        while killed < kills / 2 {
            let (memo, has_id) = (format!("{number}-{}", paid.len()), paid.len() % 2 == 0);
            let id = if has_id { format!("--id {memo}") } else { String::new() };
            let mut command = net.lock().unwrap().command(&format!("{} send {shop} 1 --memo {memo} {id}", by(RICH)));
            loop {
                let started = Instant::now();
                let mut child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
                let life = typical.mul_f64(rng.random_range(0.0..1.4));
                while started.elapsed() < life && child.try_wait().unwrap().is_none() {
                    std::thread::sleep(Duration::from_micros(200));
                }
                let _ = child.kill();
                let ran = child.wait_with_output().unwrap();
                killed += u64::from(ran.status.code().is_none());
                // About half of the commands should end by themselves, on any machine.
                typical = typical.mul_f64(if ran.status.success() { 0.95 } else { 1.03 });
                // A command with an id is repeated even if it has printed its result.
                if ran.status.success() || !has_id && !ran.stdout.is_empty() {
                    break;
                }
            }
            paid.push(memo);
        }
        paid
    };
    let orders = std::thread::scope(|scope| {
        [0, 1].map(|number| scope.spawn(move || shell(number))).map(|shell| shell.join().unwrap())
    });
    let net = net.into_inner().unwrap();
    net.await_empty_pool();
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for entry in net.cli(&format!("--json history {shop}")).json().as_array().unwrap() {
        *counts.entry(entry["memo"].as_str().unwrap().to_owned()).or_default() += 1;
    }
    assert_eq!(counts, orders.concat().into_iter().map(|memo| (memo, 1)).collect());
    eprintln!("{} payments, at least {kills} commands killed", counts.len());
}

#[test]
fn no_payment_is_doubled_or_lost_amid_100_kills() {
    no_payment_is_doubled_or_lost(100);
}

/// The long form: `cargo full --test cli shop::kills -- --ignored --nocapture`.
#[test]
#[ignore = "takes minutes"]
fn no_payment_is_doubled_or_lost_amid_1000_kills() {
    no_payment_is_doubled_or_lost(1_000);
}
