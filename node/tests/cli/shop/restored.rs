//! Copies of a wallet pay each id once, without each other and without old blocks.

use crate::shop::copies::{BACK_UP, RESTORE, shell};
use crate::shop::lists::{PAY, times_paid, write_list};
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::liar;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use timecoin_harness::heavy;

/// Regression test: at a node that had joined with the defaults, each of these paid again.
#[test]
fn a_restored_wallet_pays_no_id_again_at_any_node() {
    let net = Net::new();
    net.send(RICH, &net.create_wallet(), "100");
    shell(&net, BACK_UP);
    write_list(&net, 0..300);
    let shop = net.address(SHOP);
    let payout = format!("send {shop} 5 --id x");
    let txid = net.cli(&payout).first_line();
    net.cli(PAY).ok();
    let (_node, _port, late) = net.join_late();
    shell(&net, RESTORE);
    for state in ["", "--state-dir phrase"] {
        for line in [&payout, &format!("{payout} --again"), PAY, "status --id x", "status --id wages --list wages.csv"]
        {
            let refused = net.cli(&format!("{late} {state} {line}"));
            assert_eq!((refused.code, refused.out.as_str()), (7, ""), "{line}: {}", refused.err);
        }
        let both = format!("{late} --rpc {} --cookie {} {state}", net.url(), net.cookie().display());
        net.cli(&format!("{both} send {shop} 6 --id x")).fails_with("another payee, amount or memo");
        assert_eq!(net.cli(&format!("{both} {payout}")).first_line(), txid);
        assert!(net.cli(&format!("{both} {PAY}")).ok().out.contains("nothing new was sent"));
        // The state directory keeps the receipts.
        assert_eq!(net.cli(&format!("{late} {state} {payout}")).first_line(), txid);
        assert!(net.cli(&format!("{late} {state} status --id wages")).ok().out.contains("300 of 300"));
    }
    // An equal payment under a new id raises no question.
    assert_eq!(net.cli(&format!("--json {late} send {shop} 5 --id y")).ok().err.lines().count(), 1);
    assert_eq!((net.money(&shop), times_paid(&net, 300)), (10 * TIME, vec![1; 300]));
}

#[test]
fn a_node_can_neither_call_an_id_paid_nor_get_it_paid_twice() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let ann = |line: &str| net.cli(&format!("{} {line}", by(ANN)));
    let other = ann(&format!("send {shop} 5 --id other")).first_line();
    let answering = |spend: serde_json::Value| {
        liar(&net, move |call, honest| {
            let mut answer = honest();
            if call["method"] == "getids" {
                answer["result"]["spends"] = json!([spend]);
            }
            answer
        })
    };
    let claims = answering(json!({"status": "committed", "spender": &other[..40], "txid": other, "height": 1}));
    // With remembered coins, the payment would not ask about its id.
    for line in [
        format!("send {shop} 5 --id x --state-dir new"),
        "status --id x".to_owned(),
        "cancel --id x --force".to_owned(),
    ] {
        assert_eq!(ann(&format!("{line} --rpc {claims}")).code, 7, "{line}");
    }
    let denies = answering(json!(null));
    assert_ne!(ann(&format!("send {shop} 5 --id other --state-dir copy --wait 1 --rpc {denies}")).code, 0);
    assert_eq!(net.money(&shop), 5 * TIME);
}

#[test]
fn only_an_id_costs_the_price_of_a_row() {
    let net = Net::new();
    let fee = |options: &str| {
        net.cli(&format!("--json {} send {} 1 {options}", by(ANN), net.address(SHOP))).ok().json()["fee"].clone()
    };
    assert_eq!([fee(""), fee("--id a")], [11_000, 21_000]);
}

/// Three copies with empty state directories pay the same ids at once, each in its own order, and are killed at random.
fn three_copies_pay_each_id_once(ids: usize) {
    let _permit = heavy();
    let net = Net::new();
    let shop = net.address(SHOP);
    // Each copy takes the smallest coin that pays its fee, so different rates choose different coins.
    let coins = (0..30).map(|number| format!("{},{}\n", net.address(SHOP + 1), ["0.0004", "0.0006", "50"][number % 3]));
    std::fs::write(net.path("coins.csv"), String::from_iter(coins)).unwrap();
    net.cli(&format!("{} send-many coins.csv --yes", by(RICH))).ok();
    let (_node, _port, late) = net.join_late();
    let net = Mutex::new(net);
    let copy = |number: u64| {
        let mut rng = StdRng::seed_from_u64(number);
        let mut order = Vec::from_iter(0..ids);
        // Copies meet at an id only if their orders are similar.
        order.chunks_mut(3).for_each(|some| some.shuffle(&mut rng));
        let (mut txids, mut killed, mut typical) = (BTreeMap::new(), 0, Duration::from_millis(50));
        for id in order {
            let options = format!("--state-dir copy-{number} --fee-rate {} {late}", number + 1);
            let line = format!("{} send {shop} 1000u --memo {id} --id {id} {options}", by(SHOP + 1));
            let mut command = net.lock().unwrap().command(&line);
            let mut life = rng.random_bool(0.2).then(|| typical.mul_f64(rng.random_range(0.0..1.0)));
            while !txids.contains_key(&id.to_string()) {
                let started = Instant::now();
                let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
                if let Some(life) = life.take() {
                    std::thread::sleep(life);
                    child.kill().unwrap();
                }
                let ran = child.wait_with_output().unwrap();
                match ran.status.code() {
                    None => killed += 1,
                    Some(0) => {
                        typical = started.elapsed().min(2 * typical);
                        txids.insert(id.to_string(), String::from_utf8(ran.stdout).unwrap()[..64].to_owned());
                    }
                    Some(_) => panic!("{line}: {}", String::from_utf8_lossy(&ran.stderr)),
                }
            }
        }
        (txids, killed)
    };
    let copies = std::thread::scope(|scope| {
        [0, 1, 2].map(|number| scope.spawn(move || copy(number))).map(|copy| copy.join().unwrap())
    });
    let net = net.into_inner().unwrap();
    net.await_empty_pool();
    assert_eq!(net.money(&shop), 1_000 * ids as u64);
    assert!(copies.iter().all(|(txids, _)| *txids == copies[0].0 && txids.len() == ids));
    eprintln!("{ids} ids, {:?} commands killed", copies.map(|(_, killed)| killed));
}

#[test]
fn three_copies_pay_each_of_30_ids_once_amid_kills() {
    three_copies_pay_each_id_once(30);
}

/// The long form: `cargo full --test cli shop::restored -- --ignored --nocapture`.
#[test]
#[ignore = "takes minutes"]
fn three_copies_pay_each_of_1000_ids_once_amid_kills() {
    three_copies_pay_each_id_once(1_000);
}

#[test]
fn three_copies_that_pay_one_list_at_once_pay_each_row_once() {
    let _permit = heavy();
    let net = Net::new();
    write_list(&net, 0..1_000);
    let line = |number: u8| format!("{} {PAY} --state-dir copy-{number} --fee-rate {number}", by(ANN));
    let commands = [1, 2, 3].map(|number| net.command(&line(number)));
    let running = commands.map(|mut command| std::thread::spawn(move || timecoin_harness::run(&mut command)));
    running.into_iter().for_each(|copy| assert!(copy.join().unwrap().ok().out.contains("1000 rows")));
    assert_eq!(times_paid(&net, 1_000), [1; 1_000]);
}
