//! Ids that are paid without their coins: the rule for them, and their publication.

use crate::remedies::site::command_in;
use crate::shop::copies::{BACK_UP, RESTORE, shell};
use crate::shop::lists::{PAY, failing_after, times_paid, write_list};
use crate::shop::named_files::edit;
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::offline::{cold_wallet, hot};
use crate::shop::proxy::{hoarder, liar};
use serde_json::json;
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_harness::{Ran, run};

/// Returns a network without id coins whose default wallet has money and a backup.
fn backed_up() -> Net {
    let net = Net::without_ids();
    net.send(RICH, &net.create_wallet(), "100");
    shell(&net, BACK_UP);
    net
}

#[test]
fn a_restored_wallet_names_the_payment_that_fits_an_id() {
    let net = backed_up();
    let shop = net.address(SHOP);
    let line = format!("send {shop} 5 --id x");
    let txid = net.cli(&line).first_line();
    net.await_empty_pool();
    for accident in [
        RESTORE,
        "true",
        "for journal in .timecoin/*.state/*-*/; do echo > $journal/accounted.json; done",
        "rm -r .timecoin/*.state",
    ] {
        shell(&net, accident);
        net.cli(&line).fails_with(&format!("such as {txid}"));
    }
    // Any payment may have been for any id, until one `--again` accepts them.
    net.cli(&format!("send {shop} 6 --id y")).fails_with(&txid);
    net.cli(&format!("send {shop} 1")).ok();
    let other = format!("send {shop} 5 --id z --again");
    let second = net.cli(&other).first_line();
    assert_eq!(net.cli(&other).first_line(), second);
    net.cli(&format!("send {shop} 6 --id y")).ok();
    shell(&net, RESTORE);
    [txid, second].iter().for_each(|txid| net.cli(&line).fails_with(txid));
    assert_eq!(net.money(&shop), 17 * TIME);
}

/// One unknown payment stopped each later month's id, with no way to record it.
#[test]
fn a_payment_that_its_id_has_adopted_stops_no_other() {
    let net = backed_up();
    let shop = net.address(SHOP);
    let rent = |month: &str| format!("send {shop} 5 --id {month}");
    let may = net.cli(&rent("may")).first_line();
    shell(&net, RESTORE);
    net.cli(&rent("june")).fails_with(&format!("not recorded here: {may}"));
    net.cli(&format!("send {shop} 6 --id may --paid-by {may}")).fails_with("amounts or memo differ");
    let foreign = net.send(RICH, &shop, "5");
    net.cli(&format!("{} --paid-by {foreign}", rent("may"))).fails_with("did not make it");
    for flag in [format!("--paid-by {may}"), format!("--paid-by {may}"), String::new()] {
        assert_eq!(net.cli(&format!("{} {flag}", rent("may"))).first_line(), may);
    }
    net.cli(&format!("{} --paid-by {may}", rent("june"))).fails_with("under another order");
    let june = net.cli(&rent("june")).first_line();
    net.cli(&format!("{} --paid-by {may}", rent("june"))).fails_with(&format!("that was {june}"));
    assert_eq!(net.money(&shop), 15 * TIME);
}

/// Regression test: `--paid-by` gave the id of a failed payment to other contents.
#[test]
fn a_failed_id_adopts_no_payment_with_other_contents() {
    let net = backed_up();
    let shop = net.address(SHOP);
    let line = format!("send {shop} 5 --id may");
    net.cli(&format!("{line} --wait 0 --rpc {}", hoarder(&net).0)).fails_with("may still become final");
    // This payment takes the wallet's only coin.
    net.cli(&format!("send {shop} 1")).ok();
    assert!(net.cli("unfinished").ok().out.contains("failed"));
    let other = net.cli(&format!("--state-dir copy send {shop} 6")).first_line();
    net.cli(&format!("send {shop} 6 --id may --paid-by {other}")).fails_with("another payee, amount or memo");
    assert_ne!(net.cli(&format!("{line} --again")).first_line(), other);
}

#[test]
fn two_machines_that_pay_equal_ids_at_once_do_not_share_a_transaction() {
    let net = Net::without_ids();
    let is_shared = |round: &u16| {
        let (both, sent) = (Barrier::new(2), AtomicUsize::new(0));
        let url = liar(&net, move |call, honest| {
            if call["method"] == "sendandwait" && sent.fetch_add(1, Ordering::Relaxed) < 2 {
                both.wait();
            }
            honest()
        });
        let payee = net.address(10 + round);
        let line = |id| format!("{} --rpc {url} --state-dir {id} send {payee} 5 --id {id}{round} --again", by(ANN));
        let commands = ["a", "b"].map(|id| net.command(&line(id)));
        let results = commands.map(|mut cli| std::thread::spawn(move || run(&mut cli))).map(|it| it.join().unwrap());
        net.await_empty_pool();
        assert_eq!(net.money(&payee), 10 * TIME);
        let [one, other] = results.map(Ran::first_line);
        one == other
    };
    assert_eq!((0..3).filter(is_shared).count(), 0);
}

/// Regression test: each of these warned, and paid again or said `cancelled`.
#[test]
fn without_the_old_blocks_a_restored_wallet_stops_until_one_again() {
    let net = backed_up();
    let shop = net.address(SHOP);
    write_list(&net, 0..300);
    let payout = format!("send {shop} 5 --id x");
    [&payout, PAY].iter().for_each(|line| drop(net.cli(line).ok()));
    let (_node, _port, late) = net.join_late();
    shell(&net, RESTORE);
    for state in ["", "--state-dir phrase"] {
        for line in [&payout, &format!("{payout} --unsigned file"), PAY, "cancel --id x"] {
            net.cli(&format!("{late} {state} {line}")).fails_with("lacks the blocks below");
        }
    }
    assert_eq!((net.money(&shop), times_paid(&net, 300)), (5 * TIME, vec![1; 300]));
    net.cli(&format!("{late} send {shop} 1 --id y --again")).ok();
    net.cli(&format!("{late} balance --search")).ok();
    net.cli(&format!("{late} send {shop} 1 --id z")).ok();
}

#[test]
fn a_wallet_that_is_restored_midway_records_the_parts_of_its_list_and_pays_the_rest() {
    let net = backed_up();
    write_list(&net, 0..800);
    net.cli("send-many wages.csv --yes --id last-month --memo old").ok();
    let failed = net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 2)));
    let parts = Vec::from_iter(failed.err.lines().filter_map(|line| line.split_once("row(s): ")).map(|(_, txid)| txid));
    net.await_empty_pool();
    let restored = |line: &str| net.cli(&format!("--state-dir restored {line}"));
    let refused = restored(PAY);
    let listed = Vec::from_iter(refused.err.lines().filter_map(|line| line.split_once("not recorded here: ")));
    assert!(listed.len() == 6 && parts.iter().all(|txid| refused.err.contains(txid)), "{}", refused.err);
    restored("cancel --id wages").fails_with("not recorded here");
    let old = &listed.iter().find(|(_, rest)| rest.contains("old")).unwrap().1[..64];
    restored(&format!("{PAY} --paid-by {old}")).fails_with("is no payment of the list");
    restored(&format!("{PAY} --paid-by {}", parts.join(","))).fails_with("repeat this command without --paid-by");
    restored(PAY).fails_with(old);
    assert_eq!(times_paid(&net, 800).iter().sum::<u64>(), 800 + 510);
    restored(&format!("{PAY} --again")).ok();
    assert_eq!(times_paid(&net, 800), [2; 800]);
}

#[test]
fn after_its_publication_no_copy_pays_an_old_id_or_asks_about_a_new_one() {
    let mut net = backed_up();
    let shop = net.address(SHOP);
    write_list(&net, 0..600);
    let payout = format!("send {shop} 5 --id old");
    let txid = net.cli(&payout).first_line();
    net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    net.cli("wallet publish --yes").fails_with("repeat this under rule set 5");
    net.adopt_ids();

    // The unfinished part has no coins, so its successor spends the same money.
    net.cli("wallet publish --yes").fails_with("has an id without its coin");
    net.cli(&format!("{PAY} --wait 1 --rpc {}", failing_after(&net, 1))).fails_with("may still become final");
    net.cli(&format!("--state-dir copy send {shop} 1 --id new")).fails_with("wallet publish");
    net.cli("--state-dir copy wallet publish --yes").fails_with("not recorded here");
    let asked = net.cli("wallet publish");
    assert!(asked.code != 0 && asked.err.contains("258 id(s) in 2 transaction(s), fee 0.02"), "{}", asked.err);
    assert!(net.cli("wallet publish --yes").ok().out.contains("published 258 id(s)"));
    assert!(net.cli("wallet publish").ok().out.contains("published 0 id(s)"));

    let (_node, _port, late) = net.join_late();
    for options in ["", &late] {
        for line in [&payout, &format!("{payout} --again"), PAY, "cancel --id old", "status --id old"] {
            let refused = net.cli(&format!("--state-dir copy {options} {line}"));
            assert_eq!(refused.code, 7, "{line}: {}", refused.err);
        }
    }
    net.cli(&format!("--state-dir copy {late} send {shop} 1 --id new")).ok();
    net.cli(&format!("--state-dir copy send {shop} 5 --id other --paid-by {txid}")).fails_with("knows all ids");
    assert_eq!(net.cli(&payout).first_line(), txid);
    net.cli(PAY).ok();
    assert_eq!((net.money(&shop), times_paid(&net, 600)), (6 * TIME, vec![1; 600]));
}

#[test]
fn a_try_from_before_the_change_of_rules_conflicts_with_its_retry_and_its_cancellation() {
    let mut net = Net::without_ids();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    let ann = |net: &Net, line: &str| net.cli(&format!("{} {line}", by(ANN)));
    for id in ["paid", "cancelled"] {
        ann(&net, &format!("send {shop} 5 --id {id} --wait 0 --rpc {url}")).fails_with("may still become final");
    }
    net.adopt_ids();
    // A fresh choice would prefer this coin.
    net.send(RICH, &net.address(ANN), "5.01");
    ann(&net, &format!("send {shop} 5 --id paid")).ok();
    ann(&net, "cancel --id cancelled").ok();
    for attempt in kept.lock().unwrap().iter() {
        assert_eq!(net.call("testmempoolaccept", json!([[attempt]]))[0]["allowed"], false);
    }
    assert!(ann(&net, "--state-dir copy status --id paid").first_line().starts_with("paid: 5 TIME"));
    assert_eq!(net.money(&shop), 5 * TIME);
}

#[test]
fn a_watch_only_wallet_publishes_through_a_file() {
    let mut net = Net::without_ids();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    let complete = |net: &Net, line: &str| {
        hot(net, &format!("{line} --unsigned file")).ok();
        let shown = net.cli("--keystore cold sign file --yes").ok().err;
        hot(net, "submit file").ok();
        shown
    };
    write_list(&net, 0..300);
    complete(&net, PAY);
    complete(&net, &format!("send {shop} 5 --id x"));
    drop(cold);
    net.adopt_ids();
    assert!(complete(&net, "wallet publish").contains("publishes 2 ids"));
    assert!(hot(&net, "wallet publish").ok().out.contains("published"));
    for line in [&format!("send {shop} 5 --id x"), PAY] {
        assert_eq!(net.cli(&format!("--keystore cold {line}")).code, 7);
    }
}

#[test]
fn a_forgotten_payment_keeps_its_id_from_being_cancelled_until_its_coins_are_spent() {
    let net = Net::without_ids();
    let ann = |line: &str| net.cli(&format!("{} {line}", by(ANN)));
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    for id in ["late", "never"] {
        ann(&format!("send {shop} 5 --id {id} --wait 0 --rpc {url}")).fails_with("may still become final");
    }
    for id in ["late", "never"] {
        ann(&format!("cancel --id {id} --forget")).ok();
    }
    let txid = net.call("sendrawtransaction", json!([kept.lock().unwrap()[0]]));
    net.await_empty_pool();
    ann("cancel --id late").fails_with("too late");
    let refused = ann("cancel --id never");
    ann(&command_in(&refused.err, "time-cli").replace("time-cli", "")).ok();
    refused.fails_with("was forgotten");
    // The final one has to be recorded for its id.
    ann("cancel --id never").fails_with(txid.as_str().unwrap());
    ann(&format!("send {shop} 5 --id late --paid-by {}", txid.as_str().unwrap())).ok();
    assert!(ann("cancel --id never").first_line().starts_with("cancelled"));
    assert_eq!(net.money(&shop), 5 * TIME);
}

/// Regression test: last month's payment was recorded as this month's.
#[test]
fn no_id_adopts_a_payment_that_has_the_coin_of_another() {
    let mut net = backed_up();
    net.adopt_ids();
    let rent = |month: &str| format!("send {} 5 --id {month}", net.address(SHOP));
    let january = net.cli(&format!("--state-dir copy {}", rent("january"))).first_line();
    net.cli(&format!("{} --paid-by {january}", rent("february"))).fails_with("under its own id");
    assert_ne!(net.cli(&format!("{} --again", rent("february"))).first_line(), january);
}

/// Regression test: without the key of its ids, the wallet skipped the check, and paid.
#[test]
fn a_file_of_0_7_0_does_not_pay_an_id_that_was_cancelled_since() {
    let mut net = Net::without_ids();
    let (own, shop) = (net.create_wallet(), net.address(SHOP));
    net.send(RICH, &own, "100");
    net.cli("wallet export public").ok();
    hot(&net, &format!("send {shop} 4 --id x --unsigned file")).ok();
    net.cli("sign file --yes").ok();
    for (file, field) in [("public", "id_key"), ("file", "id")] {
        edit(&net, file, |file| drop(file.as_object_mut().unwrap().remove(field).unwrap()));
    }
    net.adopt_ids();
    // The cancellation prefers this coin, so that the file stays valid.
    net.send(RICH, &own, "1");
    let txid = net.cli("cancel --id x --force --json").json()["by"].as_str().unwrap().to_owned();
    hot(&net, "submit file --again").fails_with("repeat the command that drafted it");
    let again = format!("send {shop} 4 --id x --unsigned new");
    hot(&net, &again).fails_with("wallet export FILE");
    net.cli("wallet export public").ok();
    hot(&net, &again).fails_with(&txid);
    assert_eq!(net.money(&shop), 0);
}

/// Regression test: a copy that knew no part of the list gave an added row another number, and paid it again.
#[test]
fn a_row_that_is_added_to_an_old_list_is_paid_once_whatever_a_copy_has_accepted() {
    let mut net = backed_up();
    let shop = net.address(SHOP);
    let write = |net: &Net, amounts: &[u64]| {
        let rows = String::from_iter(amounts.iter().map(|amount| format!("{shop};{amount}\n")));
        std::fs::write(net.path("wages.csv"), rows).unwrap();
    };
    write(&net, &[1]);
    net.cli(PAY).ok();
    net.adopt_ids();
    net.cli("--state-dir copy wallet publish --yes --again").ok();
    write(&net, &[1, 2]);
    net.cli(PAY).fails_with("`time-cli wallet publish` first");
    net.cli("wallet publish --yes").ok();
    net.cli(PAY).ok();
    write(&net, &[2]);
    assert_eq!(net.cli(&format!("--state-dir copy {PAY}")).code, 7);
    assert_eq!(net.money(&shop), 3 * TIME);
}

/// Regression test: `submit` unlocks no keystore, and failed for lack of the key of its ids.
#[test]
fn a_keystore_submits_the_rest_of_an_old_list() {
    let mut net = backed_up();
    write_list(&net, 0..1);
    net.cli(PAY).ok();
    net.adopt_ids();
    net.cli("wallet publish --yes").ok();
    write_list(&net, 0..2);
    net.cli(&format!("{PAY} --unsigned rest")).ok();
    net.cli("sign rest --yes").ok();
    net.cli("submit rest").ok();
    assert_eq!(times_paid(&net, 2), [1; 2]);
}

/// Regression test: a file without id coins was submitted while a copy paid the same rows with their coins.
#[test]
fn a_file_without_coins_is_drafted_again_once_the_network_has_them() {
    let mut net = Net::without_ids();
    let shop = net.address(SHOP);
    drop(cold_wallet(&net));
    write_list(&net, 0..300);
    let orders = [(PAY.to_owned(), "list"), (format!("send {shop} 5 --id x"), "single")];
    let sign = |net: &Net, line: &str, file: &str| {
        hot(net, &format!("{line} --unsigned {file}")).ok();
        net.cli(&format!("--keystore cold sign {file} --yes")).ok();
    };
    // Each draft holds a coin.
    net.send(RICH, &hot(&net, "address").first_line(), "6");
    orders.iter().rev().for_each(|(line, file)| sign(&net, line, &format!("old-{file}")));
    net.adopt_ids();
    for (line, file) in &orders {
        hot(&net, &format!("submit old-{file} --again")).fails_with("repeat the command that drafted it");
        net.cli(&format!("submit old-{file}")).fails_with("repeat the command that drafted it");
        sign(&net, line, file);
        hot(&net, &format!("submit {file}")).ok();
        // If it names no id, as in version 0.7.0, only the network stops it.
        edit(&net, &format!("old-{file}"), |file| drop(file.as_object_mut().unwrap().remove("id").unwrap()));
        net.cli(&format!("submit old-{file}")).fails_with("spent");
    }
    assert_eq!((net.money(&shop), times_paid(&net, 300)), (5 * TIME, vec![1; 300]));
}
