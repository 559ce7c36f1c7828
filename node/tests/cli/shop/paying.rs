//! Each payment is made once, whatever else happens.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by, key};
use crate::shop::proxy::{hoarder, liar, two_faced};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::OnceLock;
use timecoin_harness::{Process, run, until};

/// Runs a command line ten times at once, and returns the txids of those that succeed.
fn ten_at_once(net: &Net, line: &str) -> Vec<String> {
    let start = |mut command| std::thread::spawn(move || run(&mut command));
    let running: Vec<_> = (0..10).map(|_| start(net.command(line))).collect();
    running
        .into_iter()
        .map(|thread| thread.join().unwrap())
        .filter(|ran| ran.code == 0)
        .map(|ran| ran.first_line())
        .collect()
}

#[test]
fn ten_payments_at_once_from_three_coins_are_all_paid() {
    let net = Net::new();
    for (payee, wait) in [(10, 60), (11, 0)] {
        let txids = ten_at_once(&net, &format!("{} send {} 1 --wait {wait}", by(ANN), net.address(payee)));
        assert_eq!(BTreeSet::from_iter(txids).len(), 10);
        assert_eq!(net.money(&net.address(payee)), 10 * TIME);
    }
}

#[test]
fn the_coins_of_a_killed_payment_are_released() {
    let net = Net::new();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    let mut paying = Process::start(&mut net.command(&format!("{} --rpc {url} send {shop} 1", by(RICH))));
    until("the payment is signed", || !kept.lock().unwrap().is_empty());
    net.cli(&format!("{} send {shop} 2 --wait 1", by(RICH))).fails_with("tied up");
    paying.kill();
    net.send(RICH, &shop, "2");
    // The killed payment has lost its coin for good, so an equal one starts afresh.
    net.send(RICH, &shop, "1");
    assert_eq!(net.money(&shop), 3 * TIME);
}

#[test]
fn three_tries_at_a_node_that_claims_a_full_pool_cost_one_payment() {
    let net = Net::new();
    let (url, shop) = (two_faced(&net), net.address(SHOP));
    let tries = [0, 0, 1].map(|wait| net.cli(&format!("{} --rpc {url} send {shop} 5 --wait {wait}", by(ANN))));
    assert_eq!(net.money(&shop), 5 * TIME);
    tries.into_iter().for_each(|ran| ran.fails_with("may still become final"));
    net.await_empty_pool();
    assert!(net.cli(&format!("{} send {shop} 5", by(ANN))).ok().out.contains("an earlier try paid this"));
    assert_eq!(net.money(&shop), 5 * TIME);
    net.send(ANN, &shop, "5");
    assert_eq!(net.money(&shop), 10 * TIME, "after a success, an equal payment is a new one");
}

#[test]
fn a_refused_try_cannot_be_cashed_after_a_retry_with_new_coins_and_another_fee() {
    let net = Net::new();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    net.cli(&format!("{} --rpc {url} send {shop} 5 --wait 0", by(ANN))).fails_with("pool-full");
    net.send(BOB, &net.address(ANN), "6");
    net.send(ANN, &shop, "5 --fee-rate 2");
    net.call("sendrawtransactions", json!([*kept.lock().unwrap()]));
    assert_eq!(net.money(&shop), 5 * TIME);
}

#[test]
fn an_unfinished_payment_of_last_month_does_not_pass_for_a_new_one() {
    let net = Net::new();
    let line = format!("{} send {} 5", by(ANN), net.address(SHOP));
    net.cli(&format!("{line} --wait 0 --rpc {}", two_faced(&net))).fails_with("pool-full");
    net.await_empty_pool();
    net.age_payments(30);
    net.cli(&line).fails_with("already paid");
    net.cli(&format!("{line} --again")).ok();
    assert_eq!(net.money(&net.address(SHOP)), 10 * TIME);
}

#[test]
fn a_payment_whose_coin_a_copy_of_the_wallet_spent_is_made_with_another_coin() {
    let net = Net::new();
    let shop = net.address(SHOP);
    net.cli(&format!("{} --rpc {} send {shop} 5 --wait 0", by(RICH), hoarder(&net).0)).fails_with("pool-full");
    net.send(RICH, &shop, "1 --state-dir elsewhere");
    net.await_empty_pool();
    net.send(RICH, &shop, "5");
    assert_eq!(net.money(&shop), 6 * TIME);
}

#[test]
fn the_receipt_of_an_equal_earlier_payment_does_not_pass_for_a_new_one() {
    let (net, first) = (Net::new(), OnceLock::new());
    let url = liar(&net, move |request, honest| match request["method"].as_str() {
        Some("listunspent") => first.get_or_init(honest).clone(),
        _ => honest(),
    });
    let line = format!("{} --rpc {url} send {} 5", by(ANN), net.address(SHOP));
    // The node keeps offering the wallet's first three coins.
    let txids = BTreeSet::from_iter((0..3).map(|_| net.cli(&line).first_line()));
    net.cli(&format!("{line} --wait 1")).fails_with("offers coins");
    assert_eq!((txids.len(), net.money(&net.address(SHOP))), (3, 15 * TIME));
}

#[test]
fn a_request_is_paid_once_even_at_the_same_time_or_from_a_copy_of_the_wallet() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let line = format!("{} pay timecoin:{shop}?amount=2&reference=order-1", by(ANN));
    assert_eq!(ten_at_once(&net, &line).len(), 1);
    net.cli(&line).fails_with("--again");
    net.cli(&format!("{line} --state-dir elsewhere")).fails_with("already paid");
    assert_eq!(net.money(&shop), 2 * TIME);
    net.cli(&format!("{line} --again")).ok();
    net.cli(&line.replace("order-1", "order-2")).ok();
    assert_eq!(net.money(&shop), 6 * TIME);
}

#[test]
fn the_fee_limit_is_a_tenth_of_a_time_unless_the_user_raises_it() {
    let net = Net::new();
    let line = format!("{} send {} 1 --fee-rate", by(ANN), net.address(SHOP));
    net.cli(&format!("{line} 909")).ok();
    net.cli(&format!("{line} 910")).fails_with("--max-fee 0.1001");
    net.cli(&format!("{line} 910 --max-fee 0.1001")).ok();
}

#[test]
fn many_payees_are_paid_at_once_after_a_summary() {
    let net = Net::new();
    let rows: Vec<String> = (100..355).map(|payee| format!("J\u{fc}rgen;{};1,{payee}0", net.address(payee))).collect();
    let latin1: Vec<u8> = format!("Name;Adresse;Betrag\r\n{}", rows.join("\r\n")).chars().map(|c| c as u8).collect();
    std::fs::write(net.path("wages.csv"), latin1).unwrap();
    let line = format!("{} send-many wages.csv", by(RICH));
    net.cli(&line).fails_with("255 payee(s), total 312.885 TIME, fee 0.025");
    assert_eq!(net.money(&net.address(100)), 0);
    net.cli(&format!("{line} --yes")).ok();
    assert!((100..355).all(|payee| net.money(&net.address(payee)) == TIME + u64::from(payee) * 100_000));
}

#[test]
fn send_all_empties_a_wallet_with_more_coins_than_fit_one_payment() {
    let net = Net::with(|genesis| genesis.outputs.extend([timecoin_testkit::coin(&key(SHOP).public(), TIME); 400]));
    let sent = net.cli(&format!("{} --json send {} all", by(SHOP), net.address(10))).ok().out;
    let fees: u64 =
        sent.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()["fee"].as_u64().unwrap()).sum();
    assert_eq!((net.money(&net.address(SHOP)), net.money(&net.address(10))), (0, 400 * TIME - fees));
    assert!(fees < 20_000, "{fees}");
    net.cli(&format!("{} send {} all", by(SHOP), net.address(10))).fails_with("not enough money");
}

#[test]
fn copied_and_restored_wallets_find_money_on_later_addresses() {
    let net = Net::new();
    let created = net.cli("--json wallet create --network devnet").json();
    std::fs::write(net.path("words"), created["mnemonic"].as_str().unwrap()).unwrap();
    std::fs::copy(net.path(".timecoin/wallet.json"), net.path("copied")).unwrap();
    let import = "--json wallet import --network devnet --phrase-file words";
    let addresses = net.cli(&format!("{import} --keystore long --addresses 500")).json()["addresses"].clone();
    // Regression test: the search used to end after 20 unused addresses.
    for (index, amount) in [(2, "1"), (22, "2"), (499, "4")] {
        net.send(ANN, addresses[index].as_str().unwrap(), amount);
    }
    net.cli(&format!("{import} --keystore restored")).ok();
    let locked = run(net.command("--json --keystore restored balance").env_remove("TIME_CLI_PASSPHRASE_FILE"));
    assert_eq!(locked.json()["spendable"], 7 * TIME);
    assert_eq!(net.cli("--json --keystore copied balance").json()["spendable"], 7 * TIME);
    net.cli(&format!("--keystore copied send {} 6.5", net.address(SHOP))).ok();
    // The original searches only a little beyond its own addresses, unless it is told otherwise.
    net.send(ANN, addresses[300].as_str().unwrap(), "8");
    let spendable = |line: &str| net.cli(line).json()["spendable"].as_u64().unwrap() / TIME;
    assert_eq!([spendable("--json balance"), spendable("--json balance --search")], [0, 8]);
    // Regression test: a restored wallet handed out a used address.
    net.cli(&format!("{import} --keystore again")).ok();
    let next = net.cli("--keystore long address new").first_line();
    assert_eq!(net.cli("--keystore again address new").first_line(), next);
}

#[cfg(target_os = "linux")]
#[test]
fn a_payment_whose_output_is_lost_ends_with_0() {
    let net = Net::new();
    let full = || std::fs::File::create("/dev/full").unwrap();
    let mut send = net.command(&format!("{} send {} 1", by(ANN), net.address(SHOP)));
    let sent = send.stdout(full()).output().unwrap();
    assert!(
        sent.status.success() && String::from_utf8_lossy(&sent.stderr).contains("the payment was made"),
        "{sent:?}"
    );
    assert!(send.stderr(full()).status().unwrap().success());
    assert_eq!(net.money(&net.address(SHOP)), 2 * TIME);
    let export = net.command(&format!("{} history --csv", by(ANN))).stdout(full()).output().unwrap();
    assert_eq!(export.status.code(), Some(1), "a lost export is a failure");
}

#[test]
fn the_wallet_keeps_to_the_limits_that_the_node_names() {
    let net = Net::new();
    let line = format!("{} pay timecoin:{}?amount=1&reference={}", by(ANN), net.address(SHOP), "x".repeat(256));
    let mut stricter = net.call("getblockchaininfo", json!([]))["rules"].clone();
    let mut shorter = stricter.clone();
    stricter["dust_units"] = json!(2 * TIME);
    shorter["memo_bytes_max"] = json!(80);
    for (rules, reason) in [(shorter, "at most 80 fit"), (stricter, "can be sent, 2 TIME")] {
        let url = liar(&net, move |_, honest| {
            let mut answer = honest();
            answer.pointer_mut("/result/rules").into_iter().for_each(|named| *named = rules.clone());
            answer
        });
        net.cli(&format!("{line} --rpc {url}")).fails_with(reason);
    }
    net.cli(&line).ok();
}
