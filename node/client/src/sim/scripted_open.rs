//! [Scripted tests](super::scripted) of an open wallet: its trips and syncs, its guesses, and its log.

use super::host::Process;
use super::ledger::{Rules, TIME, own};
use super::machines::{PAUSE_MS, open};
use super::node::Mode;
use super::scripted::{play, play_under};
use super::world::World;
use crate::chain::history::{Kind, classify};
use crate::payments::order::without_change;
use crate::{Error, Order, Paid, Wallet};
use futures::future::{Either, join_all, select};
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

fn plain(units: u64) -> Order {
    Order::new(Owner([9; 20]), Amount(units))
}

fn call(number: u64) -> Order {
    plain(10_000).with_id(format!("call {number}"))
}

async fn wallet_at(world: &World, machine: &str) -> (Wallet, Process) {
    let process = Process::start(world, 1);
    (open(&process, machine).await.unwrap(), process)
}

/// Returns the results of some calls at once. `join_all` would not notice the simulated timers of more than 30.
async fn pay_all(wallet: &Wallet, orders: impl Iterator<Item = Order>) -> Vec<Paid> {
    join_all(orders.map(async |order| wallet.pay(&order).await.unwrap())).await
}

/// Lets the node drop the blocks of all payments so far. Returns its tip.
async fn prune(world: &World) -> u64 {
    world.sleep_ms(PAUSE_MS).await;
    let now_ms = world.state().now_ms();
    world.state().ledger.income(own(1), TIME, "", now_ms);
    world.sleep_ms(PAUSE_MS).await;
    let mut state = world.state();
    state.ledger.advance(now_ms + PAUSE_MS);
    state.nodes[0].first_block = state.ledger.tip();
    state.ledger.tip()
}

/// Returns the path of the current log.
fn current_log(world: &World) -> PathBuf {
    let number = |path: &Path| path.file_name()?.to_str()?.parse::<u64>().ok();
    let state = world.state();
    let logs = state.files.keys().filter(|path| path.parent().is_some_and(|parent| parent.ends_with("entries")));
    logs.max_by_key(|path| number(path)).unwrap().clone()
}

#[test]
fn a_payment_with_an_id_takes_one_request_and_two_appends_and_reads_little_at_any_age() {
    play(0, async |world| {
        let (wallet, process) = wallet_at(world, "first").await;
        let first = wallet.pay(&call(0)).await.unwrap();
        let mut bytes_read = Vec::new();
        for number in 1..=300 {
            process.take_counts();
            wallet.pay(&call(number)).await.unwrap();
            let counts = process.take_counts();
            assert_eq!((counts.posts, counts.appends), (1, 2), "payment {number}");
            bytes_read.push(counts.bytes_read);
        }
        let [early, late] = [&bytes_read[..30], &bytes_read[270..]].map(|some| some.iter().sum::<usize>());
        assert!(late < early * 6 / 5, "{early} bytes at first, and {late} at last");
        // The node no longer has the receipt, so only the index can have found it.
        prune(world).await;
        assert_eq!(wallet_at(world, "first").await.0.pay(&call(0)).await.unwrap().txid, first.txid);
        assert_eq!(wallet.journal.ids().await.unwrap().len(), 301);
    });
}

#[test]
fn calls_at_once_share_their_requests_and_syncs_and_get_a_coin_each() {
    for rules in [Rules::Coins, Rules::NoCoins] {
        play_under(rules, 0, async |world| {
            let (wallet, process) = wallet_at(world, "first").await;
            let paid = pay_all(&wallet, (0..30).map(call)).await;
            assert!(paid.iter().any(|paid| paid.body.outputs.len() > 2));
            let kinds = |paid: &Paid| classify(&paid.body, &|owner| *owner == own(0), true);
            assert!(paid.iter().all(|paid| kinds(paid)[1..].iter().all(|(kind, _)| *kind == Kind::Change)));
            assert!(paid.iter().all(|paid| without_change(&paid.body).len() == 1));
            assert!(paid.iter().zip(0..).all(|(paid, number)| call(number).fits(&paid.body)));
            pay_all(&wallet, (30..60).map(call)).await;
            process.take_counts();
            let paid = pay_all(&wallet, (60..90).map(call)).await;
            assert!(paid.iter().all(|paid| paid.body.outputs.len() == 2), "there are coins enough");
            let counts = process.take_counts();
            assert!(counts.posts < 15 && counts.appends < 60, "{rules:?}: {counts:?}");
            // A copy takes change in pieces for change.
            if rules == Rules::Coins {
                assert!(wallet_at(world, "second").await.0.pay(&call(0)).await.unwrap().earlier);
            }
        });
    }
}

/// Returns a wallet that remembers a coin for each of some calls at once.
async fn wallet_with_coins(world: &World) -> (Wallet, Process) {
    let (wallet, process) = wallet_at(world, "first").await;
    pay_all(&wallet, (100..120).map(call)).await;
    process.take_counts();
    (wallet, process)
}

#[test]
fn payments_are_sent_alone_if_a_gateway_refuses_their_shared_request() {
    play(0, async |world| {
        let (wallet, process) = wallet_with_coins(world).await;
        world.state().nodes[0].is_filtered = true;
        let paid = pay_all(&wallet, (0..3).map(call)).await;
        assert!(paid.iter().all(|paid| paid.proven.is_some() && !paid.earlier));
        assert_eq!(process.take_counts().posts, 1 + 3);
    });
}

#[test]
fn a_dropped_call_takes_no_answer_from_those_that_share_its_request() {
    let mut requests = Vec::new();
    for (seed, dropped) in (0..12).zip((0..3).cycle()) {
        play(seed, async |world| {
            let (wallet, process) = wallet_with_coins(world).await;
            let pay = async |number| {
                // The node needs longer than this.
                let patience_ms = if number == dropped { 200 } else { PAUSE_MS };
                match select(Box::pin(wallet.pay(&call(number))), Box::pin(world.sleep_ms(patience_ms))).await {
                    Either::Left((paid, _)) => Some(paid.unwrap()),
                    Either::Right(_) => None,
                }
            };
            let paid = join_all((0..3).map(pay)).await;
            assert!((0..).zip(&paid).all(|(number, paid)| paid.is_some() == (number != dropped)));
            requests.push((dropped, process.take_counts().posts));
            assert!(wallet.pay(&call(dropped)).await.is_ok());
            assert_eq!(wallet.journal.ids().await.unwrap().len(), 23);
        });
    }
    // Timers decide which calls share. If all do, only the loss of the first costs further requests.
    assert!([(0, 1 + 2), (1, 1), (2, 1)].iter().all(|case| requests.contains(case)), "{requests:?}");
}

/// Regression test: each call waited half a minute after the one before, whatever its own limit.
#[test]
fn calls_keep_their_time_limit_while_another_process_has_stopped_in_its_append() {
    play(0, async |world| {
        let (wallet, _) = wallet_with_coins(world).await;
        let log = current_log(world);
        world.state().claims.insert(log.clone());
        let begin_ms = world.state().uptime_ms;
        let pay = async |number| wallet.pay(&Order { wait: Duration::from_secs(2), ..call(number) }).await;
        let results = join_all((0..5).map(pay)).await;
        assert!(results.iter().all(|result| matches!(result, Err(Error::Busy))), "{results:?}");
        let waited_ms = world.state().uptime_ms - begin_ms;
        assert!(waited_ms < 6_000, "{waited_ms}");
        world.state().claims.remove(&log);
        pay_all(&wallet, (0..5).map(call)).await;
    });
}

#[test]
fn change_is_split_only_within_the_fee_limit_and_never_in_a_draft() {
    play(0, async |world| {
        let (wallet, _) = wallet_at(world, "first").await;
        assert_eq!(pay_all(&wallet, [99; 8].map(call).into_iter()).await[0].body.outputs.len(), 2, "one payment");
        let limited = (0..8).map(|number| Order { max_fee: Some(Amount(35_000)), ..call(number) });
        let paid = pay_all(&wallet, limited).await;
        assert_eq!(paid.iter().map(|paid| paid.body.outputs.len()).max(), Some(3));
        let drafting = async { wallet.draft(&call(8), &mut ()).await.unwrap() };
        let (draft, _) = futures::future::join(Box::pin(drafting), pay_all(&wallet, (9..30).map(call))).await;
        assert_eq!(draft.transactions()[0].body.outputs.len(), 2);
    });
}

#[test]
fn a_wrong_guess_is_followed_by_a_new_attempt_and_a_right_one_of_a_backup_counts_as_earlier() {
    play(0, async |world| {
        let (wallet, _) = wallet_at(world, "first").await;
        wallet.pay(&call(0)).await.unwrap();
        let backup = world.state().files.clone();
        let original = wallet.pay(&call(1)).await.unwrap();
        world.sleep_ms(PAUSE_MS).await;
        for (order, is_earlier) in [(call(1), true), (call(2), false)] {
            world.state().files = backup.clone();
            let (restored, _) = wallet_at(world, "first").await;
            let paid = restored.pay(&order).await.unwrap();
            assert_eq!((paid.earlier, paid.txid == original.txid), (is_earlier, is_earlier));
            assert!(restored.unfinished().await.unwrap().is_empty());
        }
        // A refused guess for an id whose receipt is pruned must leave nothing that nobody can finish.
        prune(world).await;
        world.state().files = backup;
        let (restored, _) = wallet_at(world, "first").await;
        let result = restored.pay(&call(2)).await;
        assert!(matches!(result, Err(Error::IdUsed { .. })), "{result:?}");
        assert!(restored.unfinished().await.unwrap().is_empty());
        // The guess may be what has spent the coin, so no later failure may call the order unpaid.
        world.state().nodes[0].mode = Mode::Down;
        let result = restored.pay(&Order { max_fee: Some(Amount(1)), ..call(2) }).await;
        assert!(matches!(result, Err(Error::IdUsed { .. })), "{result:?}");
    });
}

#[test]
fn an_order_without_an_id_that_is_dropped_at_any_moment_is_paid_once() {
    let count = |world: &World| world.state().ledger.with_memo("once").count();
    let order = plain(TIME / 4).with_memo("once");
    for moment in 0..600 {
        play(0, async |world| {
            let (wallet, _) = wallet_at(world, "first").await;
            let timeout = Box::pin(world.sleep_ms(moment));
            if matches!(select(Box::pin(wallet.pay(&order)), timeout).await, Either::Left(_)) {
                return;
            }
            wallet.pay(&order).await.unwrap();
            world.sleep_ms(PAUSE_MS).await;
            assert_eq!(count(world), 1, "dropped after {moment} ms");
        });
    }
}

#[test]
fn ids_are_paid_once_after_a_kill_at_any_step_of_filling_logs_and_index() {
    let survived = (0..).find(|steps| {
        play(0, async |world| {
            let pay = async |process: Process| {
                let wallet = open(&process, "first").await.unwrap();
                let mut txids = Vec::new();
                for number in 0..6 {
                    txids.push(wallet.pay(&call(number)).await.unwrap().txid);
                }
                txids
            };
            let process = Process::start(world, 1).killed_after(*steps);
            let first = process.run(600_000, pay(process.clone())).await;
            let txids = pay(Process::start(world, 1)).await;
            let tip = prune(world).await;
            assert_eq!(pay(Process::start(world, 1)).await, txids, "killed after {steps} steps");
            assert_eq!(world.state().ledger.coins_of(Owner([9; 20]), tip).count(), 6);
            assert!(world.state().files.keys().filter(|path| path.to_string_lossy().contains("index-")).count() > 1);
            first.is_some()
        })
    });
    assert!(survived > Some(100));
}

#[test]
fn a_torn_line_is_ignored_and_a_damaged_one_stops_payments() {
    play(0, async |world| {
        let (wallet, _) = wallet_at(world, "first").await;
        wallet.pay(&call(0)).await.unwrap();
        let log = current_log(world);
        let whole = world.state().files[&log].clone();
        for damaged in [String::new(), whole.replacen("open/", "\n", 1), whole.clone() + "\n[\"open/0\":null}"] {
            world.state().files.insert(log.clone(), damaged);
            let error = wallet_at(world, "first").await.0.pay(&call(1)).await.unwrap_err();
            assert!(error.to_string().contains("is damaged"), "{error}");
        }
        world.state().files.insert(log, whole + "\n{\"done/id-\0\0\0");
        for (number, is_earlier) in [(1, false), (0, true), (1, true)] {
            assert_eq!(wallet_at(world, "first").await.0.pay(&call(number)).await.unwrap().earlier, is_earlier);
        }
    });
}

#[test]
fn a_guess_whose_money_a_copy_has_taken_leaves_no_record() {
    play(0, async |world| {
        let (wallet, _) = wallet_at(world, "first").await;
        wallet.pay(&call(0)).await.unwrap();
        wallet_at(world, "second").await.0.pay(&Order::everything(Owner([9; 20]))).await.unwrap();
        world.sleep_ms(PAUSE_MS).await;
        let result = wallet.pay(&call(1)).await;
        assert!(matches!(result, Err(Error::Build(_))), "{result:?}");
        assert!(wallet.unfinished().await.unwrap().is_empty());
    });
}

/// Without id coins, only the journal knows the ids. A lost index or log made it pay them again.
#[test]
fn no_lost_file_makes_an_id_pay_again() {
    play_under(Rules::NoCoins, 0, async |world| {
        let (wallet, _) = wallet_at(world, "first").await;
        let mut txids = Vec::new();
        for number in 0..8 {
            txids.push(wallet.pay(&call(number)).await.unwrap().txid);
        }
        world.sleep_ms(PAUSE_MS).await;
        wallet.pay(&call(8)).await.unwrap();
        let whole = world.state().files.clone();
        let entries = current_log(world).parent().unwrap().to_owned();
        let mut refusals = 0;
        for lost in whole.keys().chain([&entries]) {
            world.state().files = whole.clone();
            world.state().files.retain(|path, _| !path.starts_with(lost));
            for (number, txid) in (0..).zip(&txids) {
                match wallet_at(world, "first").await.0.pay(&call(number)).await {
                    Ok(paid) => assert_eq!(paid.txid, *txid, "without {}", lost.display()),
                    Err(error) => refusals += usize::from(error.to_string().contains("is damaged or lost")),
                }
            }
        }
        assert!(refusals > 0);
        // Version 0.7.0 advises deleting the fence.
        world.state().files = whole.clone();
        world.state().files.retain(|path, _| !path.to_string_lossy().contains("needs-0.8.0"));
        wallet.pay(&call(9)).await.unwrap();
        assert!(whole.keys().all(|path| world.state().files.contains_key(path)));
    });
}

/// Each payment downloaded the last 99, to look for those of copies.
#[test]
fn without_id_coins_a_payment_downloads_as_much_after_110_others_as_after_40() {
    play_under(Rules::NoCoins, 0, async |world| {
        let (wallet, process) = wallet_at(world, "first").await;
        let mut downloads = Vec::new();
        for number in 0..120 {
            wallet.pay(&call(number)).await.unwrap();
            downloads.push(process.take_counts().bytes_received);
        }
        let [early, late] = [40, 110].map(|first| downloads[first..first + 10].iter().min().unwrap());
        assert!(*late < early * 6 / 5, "{early} bytes at first, and {late} at last");
    });
}
