//! Regression tests of wallets with backups, second machines and watch-only twins.

use crate::remedies::site::command_in;
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::offline::{cold_wallet, hot};
use serde_json::json;
use timecoin_harness::{command, run, until};

pub const BACK_UP: &str = "cp -a .timecoin backup";
pub const RESTORE: &str = "rm -r .timecoin; cp -a backup .timecoin";

pub fn shell(net: &Net, script: &str) {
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
    let said = net.cli(&format!("{late} pay timecoin:{shop}?amount=1&reference=b")).ok().err;
    assert!(said.contains("paid this?") && said.contains("lacks the blocks below"), "{said}");
}

#[test]
fn a_restored_wallet_pays_no_link_without_a_reference_again() {
    let net = backed_up();
    let link = format!("timecoin:{}?amount=2", net.address(SHOP));
    net.cli(&format!("send {} 2", net.address(SHOP))).ok();
    net.cli(&format!("pay {link}")).ok();
    shell(&net, RESTORE);
    net.cli(&format!("pay {link}")).fails_with("already paid by");
    assert_eq!(net.money(&net.address(SHOP)), 4 * TIME);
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
fn a_final_draft_keeps_its_id_and_a_cancelled_one_closes_it() {
    [Net::without_ids, Net::new]
        .into_iter()
        .zip([false, true])
        .for_each(|(net, has_coins)| keep_and_close(&net(), has_coins));
}

fn keep_and_close(net: &Net, has_coins: bool) {
    let (cold, shop) = (cold_wallet(net), net.address(SHOP));
    let line = format!("send {shop} 5 --id x --unsigned");
    hot(net, &format!("{line} second --fee-rate 2")).ok();
    let txid = hot(net, &format!("{line} first")).first_line();
    assert!(cold("sign first --yes").ok().out.contains("`time-cli --keystore public submit first`"));
    cold("sign second --yes --output first").fails_with("holds another signed payment");
    cold("sign second --yes").ok();
    assert_eq!(net.cli("submit first").ok().err.contains("no wallet here has a record of this file"), !has_coins);
    hot(net, &format!("cancel {txid} --forget")).ok();
    hot(net, &format!("{line} third --again")).fails_with(&format!("already paid by {txid}"));
    hot(net, "submit second").fails_with(&format!("already paid by {txid}"));

    hot(net, &format!("send {shop} 6 --id y --unsigned wrong")).ok();
    hot(net, "cancel --id y --unsigned back").ok();
    cold("sign back --yes").ok();
    let cancelled = hot(net, "submit back").ok();
    assert!(cancelled.out.contains("\ncancelled: ") && !cancelled.err.contains("record"), "{}", cancelled.err);
    hot(net, &format!("send {shop} 7 --id y --unsigned right")).fails_with("was cancelled by");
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
        hot(&net, "submit file").fails_with(&txid);
        let forced = hot(&net, "submit file --again");
        assert!(forced.err.contains(&txid) && (forced.code == 0) != order.contains("--id"), "{}", forced.err);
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
