//! Wallets with many addresses: a restored one misses no deposit, and work follows the task.

use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::{forward, liar, respond, serve, unknown_method};
use serde_json::json;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use timecoin_harness::{Port, Process, command, heavy, run, until};

/// Returns a node that counts the addresses which it is asked about, and the count.
fn counting(net: &Net) -> (String, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let shared = Arc::clone(&count);
    let url = liar(net, move |call, honest| {
        shared.fetch_add(call["params"].to_string().matches("dtime1").count(), Relaxed);
        honest()
    });
    (url, count)
}

/// Creates the wallet `shop` with further addresses, and saves its phrase in `words`. Returns all its addresses.
pub fn shop(net: &Net, more: usize) -> Vec<String> {
    let made = net.cli("--json --keystore shop wallet create --network devnet").json();
    std::fs::write(net.path("words"), made["mnemonic"].as_str().unwrap()).unwrap();
    let more = net.cli(&format!("--keystore shop address new --count {more}")).ok().out;
    made["addresses"][0].as_str().into_iter().chain(more.lines()).map(str::to_owned).collect()
}

fn state_file(net: &Net, wallet: &str, extension: &str) -> PathBuf {
    let mut files = net.path(&format!("{wallet}.state")).read_dir().unwrap().map(|entry| entry.unwrap().path());
    files.find(|file| file.extension().is_some_and(|found| found == extension)).unwrap()
}

fn whole_time(net: &Net, options: &str) -> u64 {
    net.cli(&format!("--json {options}")).ok().json()["spendable"].as_u64().unwrap().div_ceil(TIME)
}

/// Regression test: the search at a node without the old blocks counted as done.
#[test]
fn a_wallet_that_is_restored_at_a_young_node_finds_deposits_to_emptied_addresses() {
    let _permit = heavy();
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    let addresses = shop(&net, 900);
    let first = net.send(RICH, &addresses[900], "10");
    net.cli(&format!("--keystore shop send {} all", addresses[0])).ok();
    let (_young, _port, young) = net.join_late();
    let restored = format!("{young} --keystore restored");
    net.cli(&format!("{restored} wallet import --network devnet --phrase-file words")).ok();
    assert_eq!(whole_time(&net, &format!("{restored} balance")), 10);

    // Version 0.5.0 left only the count, and its watcher passed this deposit.
    let counter = state_file(&net, "restored", "used");
    assert!(std::fs::read_to_string(&counter).unwrap().starts_with("\n1;\nseen 10000 "));
    std::fs::write(counter, "\n1;").unwrap();
    let start = net.call("getblockcount", json!([]));
    let missed = net.send(RICH, &addresses[200], "5");
    net.await_empty_pool();
    net.await_blocks(1);
    let progress = json!({
        "address": addresses[0], "from": net.call("getblockcount", json!([])), "reported": {},
        "genesis": net.genesis.hash(), "wallet": {"addresses": 101, "start": start},
    });
    std::fs::write(net.path("progress"), progress.to_string()).unwrap();
    let mut watcher = Process::start(&mut net.command(&format!("{restored} watch --progress progress --exec true")));
    assert_eq!(watcher.line(), Some(format!("{missed} reported")));
    let deposit = net.send(RICH, &addresses[400], "5");
    assert_eq!(watcher.line(), Some(format!("{deposit} reported")));
    drop(watcher);
    net.cli(&format!("{young} {} send {} 5", by(RICH), addresses[600])).ok();
    assert_eq!(whole_time(&net, &format!("{restored} balance")), 25);

    // A second node with all blocks completes the search, although it limits the wallet's rate.
    let archive = net.port.address();
    let sums = AtomicUsize::new(0);
    let throttling = serve(move |stream, head, request| {
        if request.to_string().contains("sumbalances") && sums.fetch_add(1, Relaxed) == 0 {
            return respond(stream, 429, &json!({}));
        }
        respond(stream, 200, &forward(archive, head, &request)?)
    });
    let both = format!("{restored} --rpc {throttling} --cookie {}", net.cookie().display());
    assert!(net.cli(&format!("{both} history --csv")).ok().out.contains(&first));
    assert!(
        std::fs::read_to_string(state_file(&net, "restored", "used")).unwrap().ends_with("\n901;\nsearched 10000;")
    );
}

/// Regression test: without its passphrase, it covered only its first addresses.
#[test]
fn a_restored_keystore_that_knows_few_addresses_needs_its_passphrase_once() {
    let _permit = heavy();
    let net = Net::new();
    shop(&net, 1);
    std::fs::copy(net.path("shop"), net.path("backup")).unwrap();
    let far = net.cli("--keystore shop address new --count 300").ok().out;
    let txid = net.send(RICH, far.lines().last().unwrap(), "1");
    let locked = |line: &str| {
        let mut command = net.command(&format!("--keystore backup {line}"));
        command.env_remove("TIME_CLI_PASSPHRASE_FILE");
        command
    };
    let watch = "watch --progress p --exec true";
    for line in ["balance", "history --csv", watch] {
        run(&mut locked(line)).fails_with("--passphrase-file");
    }
    // Regression test: a count that the user had stated passed for that of a new wallet, which needs no search.
    let closed = Port::reserve();
    net.cli(&format!("--keystore backup --rpc http://{} address new --after 1", closed.address())).ok();
    run(&mut locked("balance --passphrase-file passphrase")).ok();
    assert_eq!(run(&mut locked("--json balance")).json()["spendable"], TIME);
    assert_eq!(Process::start(&mut locked(watch)).line(), Some(format!("{txid} reported")));
}

/// Regression test: each payment and each poll named all addresses, so a public endpoint made them wait.
#[test]
fn payments_and_watchers_ask_only_about_the_addresses_that_matter() {
    let _permit = heavy();
    let net = Net::new();
    let addresses = shop(&net, 2_000);
    std::fs::write(net.path("list"), addresses[1_000..1_200].join(",1\n") + ",1\n").unwrap();
    net.cli(&format!("{} send-many list --yes", by(RICH))).ok();
    net.await_empty_pool();
    let (url, asked) = counting(&net);
    let cli = |line: &str| net.cli(&format!("--rpc {url} --keystore shop {line}"));
    let payee = net.address(SHOP);
    cli(&format!("send {payee} 0.5 --id first")).ok();
    assert!(asked.swap(0, Relaxed) > 2_000);

    let from = net.call("getblockcount", json!([])).as_u64().unwrap() + 1;
    let watch = format!("--rpc {url} --keystore shop watch --progress p --from {from} --exec true");
    let mut watcher = Process::start(&mut net.command(&watch));
    let deposit = net.send(RICH, &addresses[2_000], "500");
    assert_eq!(watcher.line(), Some(format!("{deposit} reported")));
    drop(watcher);
    let request = format!("pay timecoin:{payee}?amount=2&reference=a");
    let payout = format!("send {payee} 400 --id second");
    for line in [&payout, &request] {
        cli(line).ok();
    }
    assert!(asked.load(Relaxed) < 100, "{asked:?}");

    // This needs more addresses than the richest.
    cli(&format!("send {payee} 150")).ok();
    // A copy's payments are found, although they come from other addresses.
    std::fs::copy(net.path("shop"), net.path("copy")).unwrap();
    let payout = format!("send {payee} 3 --id third");
    assert_eq!(net.cli(&format!("--keystore copy {payout}")).first_line(), cli(&payout).first_line());
    for line in [request.replace("=a", "=b"), format!("refund {deposit} 1")] {
        net.cli(&format!("--keystore copy {line}")).ok();
        cli(&line).fails_with("already paid");
    }
}

#[test]
fn a_wrong_or_damaged_cache_and_an_older_node_cost_no_money() {
    let _permit = heavy();
    let net = Net::new();
    let addresses = shop(&net, 300);
    let hiding = liar(&net, |_, honest| {
        let mut answer = honest();
        answer.pointer_mut("/result/prefixes").into_iter().for_each(|prefixes| *prefixes = json!(""));
        answer
    });
    let older = liar(&net, |call, honest| if call["method"] == "getactivity" { unknown_method() } else { honest() });
    assert_eq!(whole_time(&net, "--keystore shop balance"), 0);
    let hide_deposit = |number: usize, before: u64| {
        net.send(RICH, &addresses[number], "10");
        net.await_empty_pool();
        assert_eq!(whole_time(&net, &format!("--keystore shop --rpc {hiding} balance")), before);
    };
    hide_deposit(1, 0);
    net.cli(&format!("--keystore shop send {} 5", net.address(SHOP))).ok();
    hide_deposit(2, 5);
    assert_eq!(whole_time(&net, &format!("--keystore shop --rpc {older} balance")), 15);
    hide_deposit(3, 15);
    std::fs::write(state_file(&net, "shop", "funded"), "00ff").unwrap();
    assert_eq!(whole_time(&net, "--keystore shop balance"), 25);
    hide_deposit(4, 25);
    assert_eq!(whole_time(&net, "--keystore shop balance --search"), 35);
}

/// Regression test: the search for payments of copies went on at its last block, also for addresses that it had never covered.
#[test]
fn a_copy_finds_an_earlier_payment_from_an_address_that_it_learns_of_later() {
    let _permit = heavy();
    let net = Net::without_ids();
    net.send(RICH, &shop(&net, 40)[1], "10");
    run(command("sh").args(["-ec", "cp shop backup; cp -R shop.state backup.state"]).current_dir(&net.home)).ok();
    let far = net.cli("--keystore shop address new --count 300").ok().out;
    net.send(RICH, far.lines().last().unwrap(), "2000");
    let payee = net.address(SHOP);
    let order = format!("send {payee} 500 --id large");
    let txid = net.cli(&format!("--keystore shop {order}")).ok().first_line();
    net.await_empty_pool();
    net.cli(&format!("--keystore backup send {payee} 1 --id small")).ok();
    net.cli("--keystore backup balance --search").ok();
    net.cli(&format!("--keystore backup {order}")).fails_with(&format!("not recorded here: {txid}"));
    assert_eq!(net.money(&payee), 501 * TIME);
}

/// Regression test: the cache hid the deposits that the new chain had below the cached height.
#[test]
fn the_cache_of_funded_addresses_ends_with_the_reset_of_a_testnet() {
    let _permit = heavy();
    let [before, after] = Net::twins();
    let addresses = shop(&before, 200);
    after.send(RICH, &addresses[20], "7");
    after.await_empty_pool();
    let height = |net: &Net| net.call("getblockcount", json!([])).as_u64().unwrap();
    let deposited = height(&after);
    until("a later block of the first chain", || height(&before) > deposited);
    before.send(RICH, &addresses[150], "100");
    assert_eq!(whole_time(&before, "--keystore shop balance"), 100);
    let node = format!("--rpc {} --cookie {}", after.url(), after.cookie().display());
    assert_eq!(whole_time(&before, &format!("{node} --keystore shop balance")), 7);
}

#[test]
fn a_gateway_that_knows_only_the_methods_of_0_5_0_stops_only_a_history_that_may_have_stake() {
    let net = Net::new();
    let addresses = shop(&net, 200);
    net.send(RICH, &addresses[200], "6000");
    let node = net.port.address();
    for status in [401, 403, 404, 422, 500] {
        let gateway = serve(move |stream, head, request| {
            if ["getactivity", "getslashedstake"].iter().any(|new| request.to_string().contains(new)) {
                return respond(stream, status, &json!("not allowed"));
            }
            respond(stream, 200, &forward(node, head, &request)?)
        });
        let cli = |line: &str| net.cli(&format!("--rpc {gateway} --keystore shop {line}"));
        // Only a sum of the size of a bond can have been slashed.
        cli(&format!("history --csv {}", net.address(ANN))).ok();
        cli("history --csv").fails_with("does not list slashed stake");
        for line in ["balance", "bond 1000 --validator-key net/node-1/validator.key"] {
            cli(line).ok();
        }
    }
}

#[test]
fn a_watcher_completes_the_search_of_0_5_0() {
    let _permit = heavy();
    let net = Net::new();
    let paid = net.send(RICH, &shop(&net, 1)[0], "1");
    net.cli("--keystore restored wallet import --network devnet --phrase-file words").ok();
    let older = liar(&net, |call, honest| {
        let mut answer = honest();
        if call["method"] == "sumbalances" {
            answer["result"]["known_from"] = json!(2);
        }
        answer
    });
    net.cli(&format!("--keystore restored --rpc {older} balance")).ok();
    let mut watcher = Process::start(&mut net.command("--keystore restored watch --progress p --from 1 --exec true"));
    assert_eq!(watcher.line(), Some(format!("{paid} reported")));
    assert!(std::fs::read_to_string(state_file(&net, "restored", "used")).unwrap().ends_with("searched 10000;"));
}
