//! `cancel --id` says `cancelled` for each id that is unpaid, and for no other.

use crate::remedies::site::command_in;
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
fn a_payout_that_lacked_money_is_cancelled_and_its_id_is_free() {
    let net = Net::new();
    let shop = net.address(SHOP);
    ann(&net, &format!("send {shop} 1 --state-dir of-a-copy")).ok();
    ann(&net, &format!("send {shop} 1000 --id a")).fails_with("not enough money");
    assert!(ann(&net, "cancel --id a").first_line().starts_with("cancelled"));
    assert_eq!(ann(&net, "--json cancel --id a").ok().json(), json!({"txid": null, "status": "cancelled", "by": null}));
    let txid = ann(&net, &format!("send {shop} 2 --id a")).first_line();
    ann(&net, "cancel --id a").fails_with(&format!("too late: the payment is final as {txid}"));
}

#[test]
fn an_id_that_was_never_tried_is_named_as_such_unless_a_copy_has_made_a_payment() {
    let net = Net::new();
    let shop = net.address(SHOP);
    ann(&net, &format!("send {shop} 1 --id a --wait 0 --rpc {}", hoarder(&net).0)).fails_with("may still become final");
    // The cancellation is in no journal, and yet it is no copy's payment.
    ann(&net, "cancel --id a").ok();
    ann(&net, &format!("send {shop} 1 --id b")).ok();
    // Regression test: a mistyped id was called cancelled.
    for _ in 0..2 {
        let unknown = ann(&net, "cancel --id c");
        assert_eq!((unknown.code, unknown.out.as_str()), (2, ""));
        unknown.fails_with("knows no try");
    }
    ann(&net, "cancel --id b --state-dir restored").fails_with("may be paid");
    ann(&net, "history --csv --state-dir restored").ok();
}

#[test]
fn a_restored_wallet_does_not_cancel_an_id_that_its_copy_has_paid() {
    let net = Net::with(|genesis| genesis.params.epoch_blocks = 5);
    net.send(RICH, &net.create_wallet(), "10");
    let line = format!("send {} 6 --id a", net.address(SHOP));
    let txid = net.cli(&line).first_line();
    let (_late, _port, pruned) = net.join_late();
    net.cli(&format!("{line} --state-dir restored {pruned}")).fails_with("not enough money");
    net.cli(&format!("cancel --id a --state-dir restored {pruned}")).fails_with("is not cancelled");
    net.cli("cancel --id a --state-dir restored").fails_with(&format!("--paid-by {txid}"));
    net.cli(&format!("{line} --state-dir restored --paid-by {txid}")).ok();
    net.cli("cancel --id a --state-dir restored").fails_with("too late");
}

#[test]
fn an_id_is_not_cancelled_while_a_command_that_has_signed_nothing_tries_it() {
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
    net.cli("cancel --id a").fails_with("another process is paying");
    drop(release);
    assert!(payer.wait().success());
    net.cli("cancel --id a").fails_with("too late");
}

#[test]
fn a_forgotten_payment_keeps_its_id_from_being_cancelled_until_its_coins_are_spent() {
    let net = Net::new();
    let ((url, kept), shop) = (hoarder(&net), net.address(SHOP));
    for id in ["late", "never"] {
        ann(&net, &format!("send {shop} 5 --id {id} --wait 0 --rpc {url}")).fails_with("may still become final");
    }
    for id in ["late", "never"] {
        ann(&net, &format!("cancel --id {id} --forget")).ok();
    }
    net.call("sendrawtransaction", json!([kept.lock().unwrap()[0]]));
    net.await_empty_pool();
    ann(&net, "cancel --id late").fails_with("too late");
    let refused = ann(&net, "cancel --id never");
    ann(&net, &command_in(&refused.err, "time-cli").replace("time-cli", "")).ok();
    refused.fails_with("was forgotten");
    // Both orders are equal, so the final one has to be recorded for its id.
    let refused = ann(&net, "cancel --id never");
    let txid = refused.err.split_whitespace().last().unwrap();
    ann(&net, &format!("send {shop} 5 --id late --paid-by {txid}")).ok();
    assert!(ann(&net, "cancel --id never").first_line().starts_with("cancelled"));
    assert_eq!(net.money(&shop), 5 * TIME);
}

#[test]
fn a_watch_only_wallet_gets_its_answer_once_the_signed_cancellation_is_final() {
    let net = Net::new();
    let cold = cold_wallet(&net);
    hot(&net, &format!("send {} 6 --id a --unsigned pay", net.address(SHOP))).ok();
    hot(&net, "cancel --id a").fails_with("--unsigned");
    hot(&net, "cancel --id a --unsigned back").ok();
    cold("sign back --yes").ok();
    hot(&net, "submit back").ok();
    assert!(hot(&net, "cancel --id a").first_line().starts_with("cancelled"));
}
