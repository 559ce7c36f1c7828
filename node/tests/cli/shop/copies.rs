//! Regression tests of wallets with backups, second machines and watch-only twins.

use crate::remedies::site::command_in;
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::offline::{cold_wallet, hot};
use crate::shop::proxy::{hoarder, liar};
use serde_json::json;
use std::sync::Barrier;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_harness::{command, run, until};

const BACK_UP: &str = "cp -a .timecoin backup";
const RESTORE: &str = "rm -r .timecoin; cp -a backup .timecoin";

fn shell(net: &Net, script: &str) {
    run(command("sh").args(["-ec", script]).current_dir(net.home.path())).ok();
}

/// Returns a network whose default wallet has money and a backup.
fn backed_up() -> Net {
    let net = Net::new();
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
        "for file in .timecoin/*.state/*/copies.json; do echo > $file; done",
        "rm -r .timecoin/*.state",
    ] {
        shell(&net, accident);
        net.cli(&line).fails_with(&format!("has made an equal payment, {txid}"));
    }
    net.cli(&format!("send {shop} 6 --id y")).ok();
    let other = format!("send {shop} 5 --id z --again");
    assert_eq!(net.cli(&other).first_line(), net.cli(&other).first_line());
    let second = net.cli(&other).first_line();
    shell(&net, RESTORE);
    [txid, second].iter().for_each(|txid| net.cli(&line).fails_with(txid));
    assert_eq!(net.money(&shop), 16 * TIME);
}

/// One unknown payment stopped each later month's id, with no way to record it.
#[test]
fn a_payment_that_its_id_has_adopted_stops_no_other() {
    let net = backed_up();
    let shop = net.address(SHOP);
    let rent = |month: &str| format!("send {shop} 5 --id {month}");
    let may = net.cli(&rent("may")).first_line();
    shell(&net, RESTORE);
    net.cli(&rent("june")).fails_with(&format!("--paid-by {may}"));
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
    assert_ne!(net.cli(&line).first_line(), other);
}

#[test]
fn two_machines_that_pay_equal_ids_at_once_do_not_share_a_transaction() {
    let net = Net::new();
    // Two salts are equal once in 8,192 times, so one shared pair of three is no fault.
    let is_shared = |round: &u16| {
        let (both, sent) = (Barrier::new(2), AtomicUsize::new(0));
        let url = liar(&net, move |call, honest| {
            if call["method"] == "sendandwait" && sent.fetch_add(1, Ordering::Relaxed) < 2 {
                both.wait();
            }
            honest()
        });
        let payee = net.address(10 + round);
        let line = |id| format!("{} --rpc {url} --state-dir {id} send {payee} 5 --id {id}{round}", by(ANN));
        let commands = ["a", "b"].map(|id| net.command(&line(id)));
        let results = commands.map(|mut cli| std::thread::spawn(move || run(&mut cli))).map(|it| it.join().unwrap());
        net.await_empty_pool();
        assert_eq!(net.money(&payee), 5 * TIME);
        results.into_iter().find(|ran| ran.code != 0).map(|ran| ran.fails_with("add --again")).is_none()
    };
    assert!((0..3).filter(is_shared).count() <= 1);
}

#[test]
fn a_restored_wallet_pays_no_dated_link_at_a_node_without_its_blocks() {
    let net = backed_up();
    let shop = net.address(SHOP);
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    let txid = net.cli(&format!("pay {link}")).first_line();
    let (_node, _port, late) = net.join_late();
    shell(&net, RESTORE);
    net.cli(&format!("{late} pay {link}")).fails_with("lacks the blocks below");
    let both = format!("{late} --rpc {} --cookie {}", net.url(), net.cookie().display());
    net.cli(&format!("{both} pay {link}")).fails_with(&format!("already paid by {txid}"));
    assert_eq!(net.money(&shop), 2 * TIME);
    for line in [format!("pay timecoin:{shop}?amount=1&reference=b"), format!("--json send {shop} 1 --id c")] {
        let said = net.cli(&format!("{late} {line}")).ok().err;
        assert!(said.contains("paid this?") && said.contains("lacks the blocks below"), "{said}");
    }
}

#[test]
fn a_restored_wallet_hands_out_no_address_that_was_paid() {
    let net = backed_up();
    let given = net.cli("address new --count 300").ok().out;
    [0, 299].into_iter().for_each(|at| drop(net.send(RICH, given.lines().nth(at).unwrap(), "1")));
    shell(&net, RESTORE);
    let new = net.cli("address new").ok();
    assert!(!given.contains(&new.out) && new.err.contains("a copy of this wallet"), "{}", new.err);
    let closed = timecoin_harness::Port::reserve();
    let offline = |more: &str| net.cli(&format!("--rpc http://{} address new {more}", closed.address()));
    shell(&net, RESTORE);
    net.cli("balance").ok();
    offline("").fails_with("`--after N`");
    assert_eq!(offline("--after 301").ok().out, new.out);
}

#[test]
fn a_final_draft_keeps_its_id_and_a_cancelled_one_frees_it() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    let line = format!("send {shop} 5 --id x --unsigned");
    hot(&net, &format!("{line} second --fee-rate 2")).ok();
    let txid = hot(&net, &format!("{line} first")).first_line();
    assert!(cold("sign first --yes").ok().out.contains("`time-cli --keystore public submit first`"));
    cold("sign second --yes --output first").fails_with("holds another signed payment");
    cold("sign second --yes").ok();
    assert!(net.cli("submit first").ok().err.contains("no wallet here has a record of this file"));
    hot(&net, &format!("cancel {txid} --forget")).ok();
    hot(&net, &format!("{line} third --again")).fails_with(&format!("already paid by {txid}"));
    hot(&net, "submit second").fails_with(&format!("already paid by {txid}"));

    hot(&net, &format!("send {shop} 6 --id y --unsigned wrong")).ok();
    hot(&net, "cancel --id y --unsigned back").ok();
    cold("sign back --yes").ok();
    let cancelled = hot(&net, "submit back").ok();
    assert!(cancelled.out.contains("\ncancelled: ") && !cancelled.err.contains("record"), "{}", cancelled.err);
    hot(&net, &format!("send {shop} 7 --id y --unsigned right")).ok();
}

#[test]
fn a_file_is_not_submitted_after_a_copy_has_paid_its_order() {
    let net = Net::new();
    let (own, shop) = (net.create_wallet(), net.address(SHOP));
    net.cli("wallet export public").ok();
    let income = net.send(RICH, &own, "2");
    let link = format!("timecoin:{shop}?amount=2&reference=a");
    for order in [format!("send {shop} 2 --id x"), format!("pay {link}"), format!("refund {income}")] {
        net.send(RICH, &own, "50");
        hot(&net, &format!("{order} --unsigned file")).ok();
        net.cli("sign file --yes").ok();
        // The copy prefers this coin, so that the file stays valid.
        net.send(RICH, &own, "2.001");
        let txid = net.cli(&order).first_line();
        hot(&net, "submit file").fails_with(&format!("has made an equal payment, {txid}"));
        assert!(hot(&net, "submit file --again").ok().err.contains(&txid));
    }
}

#[test]
fn a_file_for_one_order_is_not_submitted_after_somebody_else_has_paid_that() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    hot(&net, &format!("pay {link} --unsigned file")).ok();
    cold("sign file --yes").ok();
    let txid = net.send(ANN, &shop, "0.5 --memo a");
    hot(&net, "submit file").fails_with(&format!("as by {txid}, so this file pays 0.5 TIME too much; --again"));
    assert_eq!(net.money(&shop), TIME / 2);
    hot(&net, "submit file --again").ok();

    let link = net.cli(&format!("request {shop} --amount 2 --reference b --expires 1h")).first_line();
    net.send(ANN, &shop, "0.5 --memo b");
    hot(&net, &format!("pay {link} --rest --unsigned rest")).ok();
    cold("sign rest --yes").ok();
    hot(&net, "submit rest").ok();
}

#[test]
fn a_drafted_refund_stays_within_what_a_copy_has_left() {
    let net = Net::new();
    let own = net.create_wallet();
    net.cli("wallet export public").ok();
    for (part, is_too_much) in [("1", false), ("3", true)] {
        let income = net.send(ANN, &own, "4");
        hot(&net, &format!("refund {income} 2.5 --unsigned file")).ok();
        net.cli("sign file --yes").ok();
        // The copy prefers this coin, so that the file stays valid.
        net.send(RICH, &own, &format!("{part}.001"));
        net.cli(&format!("refund {income} {part}")).ok();
        if is_too_much {
            hot(&net, "submit file").fails_with("refunds 1.5 TIME too much; --again");
        }
        let said = hot(&net, if is_too_much { "submit file --again" } else { "submit file" }).ok().err;
        assert!(said.contains("too much") == is_too_much && !said.contains("record"), "{said}");
    }
}

#[test]
fn a_late_draft_is_signed_and_sent_only_by_force() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    let link = net.cli(&format!("request {shop} --amount 2 --reference a --expires 1h")).first_line();
    hot(&net, &format!("pay {link} --unsigned file")).ok();
    cold("sign file").fails_with("the request expires at");
    let mut file: serde_json::Value = serde_json::from_slice(&std::fs::read(net.path("file")).unwrap()).unwrap();
    file["deadline_ms"] = json!(file["deadline_ms"].as_u64().unwrap() - 7_200_000);
    std::fs::write(net.path("file"), file.to_string()).unwrap();
    cold("sign file --yes").fails_with("--force");
    cold("sign file --yes --force").ok();
    hot(&net, "submit file").fails_with("the request expired at");
    assert_eq!(net.money(&shop), 0);
    assert_eq!(hot(&net, "submit file --force").first_line(), hot(&net, "submit file").first_line());
}

#[test]
fn an_export_is_extended_in_place() {
    let net = Net::new();
    net.create_wallet();
    net.cli("wallet export public --keys 3").ok();
    let given = hot(&net, "address new --count 2").ok().out;
    hot(&net, "address new").fails_with("wallet export FILE");
    net.cli("wallet export public --keys 5").ok();
    assert!(!given.contains(&hot(&net, "address new").first_line()));
    let refused = net.cli("address new --count 5");
    assert_eq!((refused.code, net.cli("wallet addresses").out.lines().count()), (2, 1));
    net.cli(&command_in(&refused.err, "time-cli").replace("time-cli", "").replace("FILE", "public")).ok();
    net.cli("address new --count 5").ok();
    assert!(net.cli("wallet export other").ok().err.contains("may repeat addresses"));
    net.cli("--keystore stranger wallet create --network devnet").ok();
    net.cli("--keystore stranger wallet export public").fails_with("not overwritten");
    net.cli("wallet export .timecoin/wallet.json").fails_with("not overwritten");
}

#[test]
fn all_money_is_found_and_many_coins_are_merged_as_advised() {
    let net = Net::new();
    let (cold, shop) = (cold_wallet(&net), net.address(SHOP));
    net.cli(&format!("--keystore cold send {shop} all")).ok();
    assert_eq!(hot(&net, "--json balance").json()["spendable"], 0);

    std::fs::write(net.path("list"), format!("{},1\n", hot(&net, "address").first_line()).repeat(250)).unwrap();
    (0..3).for_each(|_| drop(net.cli(&format!("{} send-many list --yes --again", by(RICH))).ok()));
    let mut merges = 0;
    until("a draft", || {
        let drafted = hot(&net, &format!("send {shop} 600 --unsigned pay"));
        if drafted.code != 0 {
            let said = hot(&net, &command_in(&drafted.err, "send")).ok().err;
            assert!(!said.contains("the wallet keeps"), "{said}");
            cold("sign FILE --yes").ok();
            hot(&net, "submit FILE").ok();
            merges += 1;
        }
        drafted.code == 0
    });
    assert_eq!(merges, 1);
}

/// Regression test: the refund of one order sent another customer's deposit back too.
#[test]
fn a_refund_of_a_transaction_with_several_deposits_needs_its_amount() {
    let net = backed_up();
    std::fs::write(net.path("list"), net.cli("address new --count 2").ok().out.replace('\n', ",3\n")).unwrap();
    let txid = net.cli(&format!("{} send-many list --yes", by(RICH))).first_line();
    let before = net.money(&net.address(RICH));
    for rest in ["", "--id a", "--rest"] {
        let refused = net.cli(&format!("refund {txid} {rest}"));
        assert_eq!(refused.err.matches("3 TIME to").count(), 2);
        refused.fails_with("write the amount after the txid");
    }
    net.cli(&format!("refund {txid} 3 --id a")).ok();
    assert_eq!(net.money(&net.address(RICH)), before + 3 * TIME);
}

#[cfg(target_os = "linux")]
#[test]
fn ctrl_c_at_the_passphrase_leaves_the_terminal_as_it_was() {
    if !timecoin_harness::has_programs(&["script"]) {
        return;
    }
    let home = tempfile::tempdir().unwrap();
    let inner = r#"trap : INT; "$CLI" --keystore new wallet create --network devnet; echo code $?; stty -a"#;
    let typing = r"{ until grep -qs passphrase: log; do sleep 0.1; done; printf 'ab\003'; until grep -q icanon log; do sleep 0.1; done; }";
    let mut shell = command("sh");
    shell.args(["-c", &format!("{typing} | SHELL=/bin/sh env --default-signal=INT script -qfc \"$0\" log"), inner]);
    let shown = run(shell.env("CLI", env!("CARGO_BIN_EXE_time-cli")).current_dir(&home)).out;
    assert!(shown.contains("code 130") && shown.contains(" echo ") && !shown.contains("-isig"), "{shown}");
}
