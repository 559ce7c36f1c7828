//! `cancel --id` says `cancelled` only with a receipt, and then no copy can pay the id.

use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by};
use crate::shop::offline::{cold_wallet, hot};
use crate::shop::proxy::{hoarder, liar};
use serde_json::json;
use std::sync::{Mutex, mpsc};
use timecoin_harness::{Process, Ran};

fn ann(net: &Net, line: &str) -> Ran {
    net.cli(&format!("{} {line}", by(ANN)))
}

/// Regression test: `cancel` failed, so the guide let the payout be neither paid nor booked as unpaid.
#[test]
fn a_payout_that_lacked_money_is_cancelled_and_its_id_is_closed() {
    for (net, copy_knows) in [(Net::new(), "was cancelled by"), (Net::without_ids(), "")] {
        let shop = net.address(SHOP);
        ann(&net, &format!("send {shop} 1000 --id a")).fails_with("not enough money");
        assert_eq!(ann(&net, "status --id a").code, 6);
        let by = ann(&net, "--json cancel --id a").ok().json()["by"].clone();
        assert_eq!(
            ann(&net, "--json cancel --id a").ok().json(),
            json!({"txid": null, "status": "cancelled", "by": by})
        );
        assert_eq!(ann(&net, "--json status --id a").json(), json!({"id": "a", "status": "cancelled", "txid": by}));
        ann(&net, &format!("send {shop} 2 --id a --again")).fails_with("was cancelled by");
        if !copy_knows.is_empty() {
            ann(&net, &format!("send {shop} 2 --id a --state-dir copy")).fails_with(copy_knows);
        }
        let txid = ann(&net, &format!("send {shop} 2 --id b")).first_line();
        ann(&net, "cancel --id b").fails_with(&format!("too late: the payment is final as {txid}"));
    }
}

/// Regression test: a mistyped id was called cancelled.
#[test]
fn an_id_that_was_never_tried_is_closed_only_by_force() {
    let net = Net::new();
    for _ in 0..2 {
        let unknown = ann(&net, "cancel --id c");
        assert_eq!((unknown.code, unknown.out.as_str()), (2, ""));
        unknown.fails_with("knows no try");
    }
    assert_eq!(net.money(&net.address(ANN)), 300 * TIME);
    assert!(ann(&net, "cancel --id c --force").first_line().starts_with("cancelled"));
    assert!(ann(&net, "cancel --id c --state-dir restored").first_line().starts_with("cancelled"));
    ann(&net, "history --csv --state-dir restored").ok();
}

/// Regression test: with a try of its own, the restored wallet said `cancelled`.
#[test]
fn a_restored_wallet_does_not_cancel_an_id_that_its_copy_has_paid() {
    let net = Net::new();
    net.send(RICH, &net.create_wallet(), "10");
    let line = format!("send {} 2 --id a", net.address(SHOP));
    net.cli(&format!("{line} --state-dir restored --unsigned file")).ok();
    let txid = net.cli(&format!("{line} --fee-rate 2")).first_line();
    let (_late, _port, pruned) = net.join_late();
    for command in ["cancel --id a", "cancel --id a --force"] {
        let unknown = net.cli(&format!("{command} --state-dir restored {pruned}"));
        assert_eq!((unknown.code, unknown.out.as_str()), (7, ""), "{}", unknown.err);
    }
    net.cli("cancel --id a --state-dir restored").fails_with(&format!("too late: the payment is final as {txid}"));
}

#[test]
fn a_command_that_has_signed_nothing_yet_does_not_pay_an_id_that_is_cancelled_meanwhile() {
    let net = Net::new();
    let own = net.create_wallet();
    net.send(RICH, &own, "10");
    let (called, calls) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let released = Mutex::new(released);
    let slow = liar(&net, move |_, honest| {
        let _ = called.send(());
        let _ = released.lock().unwrap().recv();
        honest()
    });
    let mut payer = Process::start(&mut net.command(&format!("send {} 1 --id a --rpc {slow}", net.address(SHOP))));
    calls.recv().unwrap();
    net.cli("cancel --id a").fails_with("knows no try");
    net.cli("cancel --id a --force").ok();
    drop(release);
    assert_eq!(payer.wait().code(), Some(2));
    assert_eq!(net.money(&net.address(SHOP)), 0);
}

#[test]
fn a_cancellation_revokes_the_signed_tries_of_all_copies_even_if_they_were_forgotten() {
    let net = Net::new();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    let line = format!("send {shop} 5 --id a --wait 0 --rpc {url}");
    ann(&net, &line).fails_with("may still become final");
    ann(&net, "cancel --id a --forget").ok();
    net.send(RICH, &net.address(ANN), "5.01");
    ann(&net, &format!("{line} --state-dir copy")).fails_with("may still become final");
    // The cancellation prefers this coin, so only the id stands against the others.
    net.send(RICH, &net.address(ANN), "0.01");
    assert!(ann(&net, "cancel --id a").first_line().starts_with("cancelled"));
    for attempt in kept.lock().unwrap().iter() {
        assert!(net.call("testmempoolaccept", json!([[attempt]])).to_string().contains("id-used"));
    }
    ann(&net, &format!("send {shop} 5 --id a --state-dir copy")).fails_with("was cancelled by");
    assert_eq!(ann(&net, "unfinished --state-dir copy").first_line(), "no unfinished payments");
}

#[test]
fn a_watch_only_wallet_gets_its_answer_once_the_signed_cancellation_is_final() {
    let net = Net::new();
    let cold = cold_wallet(&net);
    hot(&net, &format!("send {} 6 --id a --unsigned pay", net.address(SHOP))).ok();
    hot(&net, "cancel --id a").fails_with("--unsigned");
    hot(&net, "cancel --id a --unsigned back").ok();
    assert!(cold("sign back --yes").ok().err.contains("cancels the id \"a\""));
    hot(&net, "submit back").ok();
    assert!(hot(&net, "cancel --id a").first_line().starts_with("cancelled"));
}
