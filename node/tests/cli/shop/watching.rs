//! `time-cli watch` delivers each payment, whatever fails.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, owner};
use crate::shop::proxy::{liar, respond, serve};
use futures::{StreamExt, stream};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs::{File, read_to_string};
use std::io::Write;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use timecoin_client::Order;
use timecoin_harness::{Process, RUNTIME, block_on, heavy, until};
use timecoin_protocol::amount::Amount;

fn watch(net: &Net, address: &str, receiver: &str) -> Process {
    let mut command = net.command(&format!("watch {address} --progress p --from 1 {receiver}"));
    Process::start(command.stderr(File::create(net.path("log")).unwrap()))
}

#[track_caller]
fn expect(watcher: &mut Process, txid: &str) {
    assert_eq!(watcher.line(), Some(format!("{txid} reported")));
}

#[test]
fn the_watcher_goes_on_after_its_node_was_restarted() {
    let mut net = Net::new();
    let shop = net.address(SHOP);
    let mut watcher = watch(&net, &shop, "--exec true");
    expect(&mut watcher, &net.send(ANN, &shop, "1"));
    net.restart();
    expect(&mut watcher, &net.send(BOB, &shop, "2"));
}

#[test]
fn the_watcher_replaces_a_connection_that_died_silently() {
    let (net, has_died) = (Net::new(), AtomicBool::new(false));
    let url = liar(&net, move |request, honest| {
        if request["method"] == "address" && !has_died.swap(true, SeqCst) {
            loop {
                std::thread::park();
            }
        }
        honest()
    });
    let mut watcher = watch(&net, &net.address(SHOP), &format!("--rpc {url} --exec true"));
    until("the watcher has started", || {
        read_to_string(net.path("p")).is_ok_and(|progress| !progress.contains("\"from\":1,"))
    });
    expect(&mut watcher, &net.send(ANN, &net.address(SHOP), "1"));
    until("pings notice it", || read_to_string(net.path("log")).unwrap().contains("the connection ended"));
}

#[test]
fn change_of_payments_and_bonds_returns_to_the_paying_address_and_is_no_income() {
    let net = Net::new();
    let (oldest, second) = (net.create_wallet(), net.cli("address new").first_line());
    let mut watcher = watch(&net, &oldest, "--exec true");
    net.send(RICH, &second, "2000");
    net.cli(&format!("send {} 77.7", net.address(ANN))).ok();
    net.cli("bond 1000 --validator-key net/node-2/validator.key").ok();
    assert_eq!(net.money(&oldest), 0);
    expect(&mut watcher, &net.send(ANN, &oldest, "2"));
    net.cli(&format!("send {} 1", net.address(ANN))).ok();
    expect(&mut watcher, &net.send(ANN, &oldest, "3"));
}

#[test]
fn a_payment_to_an_own_address_uses_other_coins_or_is_reported_with_a_flag() {
    let net = Net::new();
    let (first, deposit) = (net.create_wallet(), net.cli("address new").first_line());
    net.send(ANN, &first, "30");
    let mut watcher = watch(&net, &deposit, "--exec true");
    expect(&mut watcher, &net.send(ANN, &deposit, "20"));
    // Regression test: the wallet spent the smaller coin, which was that of the deposit address.
    expect(&mut watcher, &net.cli(&format!("send {deposit} 5")).first_line());
    watcher.kill();
    let mut watcher = watch(&net, &deposit, "--json --internal --exec true");
    let txid = net.cli(&format!("send {deposit} 40")).first_line();
    let payment = std::iter::from_fn(|| watcher.line()).map(|line| serde_json::from_str::<Value>(&line).unwrap());
    let payment = payment.take(2).find(|payment| payment["txid"] == txid).unwrap();
    assert_eq!((&payment["amount"], &payment["internal"]), (&json!(40 * TIME), &json!(true)));
}

#[test]
fn one_watcher_follows_a_wallet_and_the_addresses_that_it_gets_meanwhile() {
    let net = Net::new();
    let first = net.create_wallet();
    net.cli("wallet export public.json").ok();
    for (keystore, count) in [("", 250), ("--keystore public.json", 600)] {
        let _ = std::fs::remove_file(net.path("p"));
        let from = net.call("getblockcount", json!([])).as_u64().unwrap() + 1;
        let line = format!("{keystore} watch --progress p --from {from} --exec true");
        let mut watcher = Process::start(&mut net.command(&line));
        until("the watcher has started", || net.path("p").exists());
        expect(&mut watcher, &net.send(ANN, &first, "2"));
        // Regression test: a watch-only wallet missed the addresses that the keystore handed out.
        let newest = net.cli(&format!("--json address new --count {count}")).json()["address"].take();
        expect(&mut watcher, &net.send(ANN, newest.as_str().unwrap(), "3"));
        // Neither change nor a payment within the wallet is income.
        net.cli(&format!("send {} 1", net.address(BOB))).ok();
        net.cli(&format!("send {first} 0.5")).ok();
        expect(&mut watcher, &net.send(BOB, &first, "4"));
        net.await_empty_pool();
    }
    net.cli(&format!("watch {first} --progress p --exec true")).fails_with("belongs to the wallet");
}

/// Regression test: without `--secret-file`, a shop could not tell its webhooks from anybody's request.
#[test]
fn a_webhook_is_signed_by_default_with_a_lasting_secret() {
    let (net, signed) = (Net::new(), Arc::new(AtomicU64::new(0)));
    let (shop, counter) = (net.address(SHOP), Arc::clone(&signed));
    let url = serve(move |stream, head, _| {
        counter.fetch_add(head.contains("webhook-signature: v1,").into(), SeqCst);
        respond(stream, 200, &json!({}))
    });
    let txid = net.send(ANN, &shop, "1");
    let secrets = [(); 2].map(|()| {
        let _ = std::fs::remove_file(net.path("p"));
        let _ = std::fs::remove_dir_all(net.path("p.state"));
        expect(&mut watch(&net, &shop, &format!("--webhook {url}")), &txid);
        assert!(read_to_string(net.path("log")).unwrap().contains("webhook.secret"));
        read_to_string(net.path("webhook.secret")).unwrap()
    });
    assert_eq!((signed.load(SeqCst), &secrets[0]), (2, &secrets[1]));
}

#[test]
fn a_shop_that_is_down_gets_its_payments_later_in_order() {
    let (net, requests) = (Net::new(), Arc::new(AtomicU64::new(0)));
    let (shop, counter) = (net.address(SHOP), Arc::clone(&requests));
    let url = serve(move |mut stream, _, _| match counter.fetch_add(1, SeqCst) {
        0 => stream.write_all(b"HTTP/1.1 429 X\r\nretry-after: 2\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"),
        1 => respond(stream, 502, &json!({})),
        _ => respond(stream, 200, &json!({})),
    });
    let txids = ["1", "2", "3"].map(|amount| net.send(ANN, &shop, amount));
    net.await_empty_pool();
    let listed = net.cli(&format!("--json history {shop}")).json();
    let mut watcher = watch(&net, &shop, &format!("--webhook {url}"));
    listed.as_array().unwrap().iter().rev().for_each(|entry| expect(&mut watcher, entry["txid"].as_str().unwrap()));
    assert_eq!((requests.load(SeqCst), net.path("p.state/refused").exists()), (2 + txids.len() as u64, false));
}

#[test]
fn payments_that_a_webhook_refuses_or_crashes_on_hold_up_no_others() {
    let (net, is_mended) = (Net::new(), Arc::new(AtomicBool::new(false)));
    let (shop, flag) = (net.address(SHOP), Arc::clone(&is_mended));
    let url = serve(move |stream, _, payment| match payment["reference"].as_str().filter(|_| !flag.load(SeqCst)) {
        Some("unknown") => respond(stream, 404, &json!({})),
        Some("crash") => Ok(()),
        _ => respond(stream, 200, &json!({})),
    });
    let mut watcher = watch(&net, &shop, &format!("--webhook {url}"));
    let [unknown, crash, good] =
        ["unknown", "crash", "good"].map(|memo| net.send(ANN, &shop, &format!("1 --memo {memo}")));
    expect(&mut watcher, &good);
    let progress = || serde_json::from_str::<Value>(&read_to_string(net.path("p")).unwrap()).unwrap();
    net.await_empty_pool();
    let tip = net.call("getblockcount", json!([])).as_u64();
    until("the progress is saved", || progress()["from"].as_u64() > tip);
    until("a second try is shown", || read_to_string(net.path("log")).unwrap().matches("404").count() >= 2);
    watcher.kill();
    let file = |txid: &str| net.path(&format!("p.state/refused/{txid}.json"));
    assert!(file(&unknown).exists() && file(&crash).exists());
    is_mended.store(true, SeqCst);
    let mut watcher = watch(&net, &shop, &format!("--webhook {url}"));
    let lines = [watcher.line().unwrap(), watcher.line().unwrap()].concat();
    assert!(lines.contains(&unknown) && lines.contains(&crash), "{lines}");
    until("the files are gone", || !file(&unknown).exists() && !file(&crash).exists());
}

#[test]
fn options_may_follow_exec_and_the_progress_file_may_be_a_link() {
    let net = Net::new();
    std::os::unix::fs::symlink("target", net.path("link")).unwrap();
    let txid = net.send(ANN, &net.address(SHOP), "1");
    let mut watcher = Process::start(
        &mut net.command(&format!("watch {} --exec cat -u --from 1 --progress link", net.address(SHOP))),
    );
    assert!(watcher.line().unwrap().contains("\"amount\":100000000"));
    until("the target is written", || read_to_string(net.path("target")).unwrap().contains(&txid));
    assert!(net.path("link").is_symlink());
}

/// A receiver that books each txid once, as a file. It refuses marked payments until `mended`
/// exists, and is killed once for each file in `kills`, before or after booking.
const RECEIVER: &str = r#"
read -r line || exit 1
txid=${line##*'"txid":"'}; txid=${txid%%'"'*}
die() { for order in kills/$1-*; do test -e "$order" && rm "$order" && kill -KILL $$; done; }
case $line in *'"reference":"refuse"'*) test -e mended || exit 1;; esac
die 0
echo "$line" >> delivered
test -s "book/$txid" || echo "$line" > "book/$txid"
die 1
exit 0
"#;

fn each_payment_is_booked_once(payments: u64, kills: u64) {
    let _permit = heavy();
    let mut net = Net::new();
    std::fs::write(net.path("receiver"), RECEIVER).unwrap();
    ["book", "kills"].iter().for_each(|name| std::fs::create_dir(net.path(name)).unwrap());
    let mut command = net.command(&format!("watch {} --progress p --from 1 --exec sh receiver", net.address(SHOP)));
    let mut watcher = Process::start(command.stderr(Stdio::null()));
    let wallet = Arc::new(block_on(net.wallet(&net.url(), ANN)).unwrap());
    let (made, allowed) = (Arc::new(AtomicU64::new(0)), Arc::new(tokio::sync::Semaphore::new(0)));
    let shared = (wallet, Arc::clone(&made), Arc::clone(&allowed));
    let pay = move |number: u64| {
        let (wallet, made, allowed) = shared.clone();
        let order =
            Order::new(owner(SHOP), Amount(1_000 + number)).with_memo(if number % 100 == 7 { "refuse" } else { "" });
        async move {
            allowed.acquire().await.unwrap().forget();
            // The customer simply tries again while the node is down.
            loop {
                if let Ok(paid) = wallet.pay(&order).await {
                    made.fetch_add(1, SeqCst);
                    return (paid.txid.to_string(), 1_000 + number);
                }
                tokio::time::sleep(std::time::Duration::from_millis(20)).await;
            }
        }
    };
    let paying = RUNTIME.spawn(stream::iter(0..payments).map(pay).buffer_unordered(3).collect::<BTreeMap<_, _>>());
    let count = |net: &Net, name: &str| {
        // A killed watcher may leave a temporary file.
        let files = net.path(name).read_dir().into_iter().flatten().flatten();
        files.filter(|file| !file.file_name().to_string_lossy().starts_with('.')).count() as u64
    };
    let (mut rng, share) = (StdRng::seed_from_u64(21), payments / kills);
    for kill in 0..kills {
        allowed.add_permits(share as usize);
        let moment = kill * share + rng.random_range(0..share);
        until("more payments", || {
            made.load(SeqCst) >= moment && count(&net, "book") + moment / 100 + share / 2 >= moment
        });
        match kill % 3 {
            0 => drop(File::create(net.path(&format!("kills/{}-{kill}", kill % 2))).unwrap()),
            1 => net.restart(),
            _ => {
                // Further kills hit the watcher while it starts, connects, and delivers what it has missed.
                for life_ms in [0, rng.random_range(0..50), rng.random_range(0..400), rng.random_range(0..400)] {
                    std::thread::sleep(std::time::Duration::from_millis(life_ms));
                    watcher.kill();
                    watcher = Process::start(&mut command);
                }
            }
        }
    }
    until("all but the refused are booked", || count(&net, "book") == payments - payments / 100);
    File::create(net.path("mended")).unwrap();
    until("all are booked", || count(&net, "book") == payments && count(&net, "p.state/refused") == 0);
    let sent = block_on(paying).unwrap();
    let delivered = read_to_string(net.path("delivered")).unwrap();
    let booked = sent.keys().map(|txid| read_to_string(net.path(&format!("book/{txid}"))).unwrap());
    for line in booked.chain(delivered.lines().map(str::to_owned)) {
        let payment: Value = serde_json::from_str(&line).unwrap();
        let txid = payment["txid"].as_str().unwrap();
        assert_eq!(payment["amount"], sent[txid]);
        assert_eq!(payment["id"], format!("{txid}-{}", net.address(SHOP)));
    }
    assert_eq!((sent.len() as u64, count(&net, "kills")), (payments, 0));
    assert_eq!(net.money(&net.address(SHOP)), sent.values().sum::<u64>());
    let history = net.cli(&format!("--json history {}", net.address(SHOP))).json();
    assert_eq!(
        (history.as_array().unwrap().len(), &history[0]["balance"]),
        (sent.len(), &json!(sent.values().sum::<u64>()))
    );
    eprintln!("{payments} payments, {} deliveries, {kills} kills", delivered.lines().count());
}

#[test]
fn each_payment_is_booked_once_while_node_watcher_and_receiver_are_killed() {
    each_payment_is_booked_once(200, 8);
}

/// The long form: `cargo full --test cli shop::watching -- --ignored --nocapture`.
#[test]
#[ignore = "takes minutes"]
fn each_of_5000_payments_is_booked_once_amid_200_kills() {
    each_payment_is_booked_once(5_000, 200);
}
