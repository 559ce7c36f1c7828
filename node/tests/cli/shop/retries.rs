//! A retry that fails names the attempt that may still pay.

use crate::shop::net::{ANN, Net, SHOP, TIME, by, owner};
use crate::shop::proxy::{hoarder, liar, refusal};
use futures::future::{Either, select};
use serde_json::json;
use std::time::Duration;
use timecoin_client::{Error, Order};
use timecoin_harness::{Port, block_on, until};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::Transaction;

/// Regression test: the retry ended with the node's error alone, and then the first attempt became final.
#[test]
fn a_retry_whose_node_fails_names_the_first_attempt() {
    let net = Net::new();
    let home = net.create_wallet();
    let (hoarder, kept) = hoarder(&net);
    let broken =
        liar(&net, |call, honest| if call["method"] == "listunspent" { refusal("internal") } else { honest() });
    let garbled = liar(&net, |call, honest| if call["method"] == "listunspent" { json!({}) } else { honest() });
    let closed = Port::reserve();
    for (number, options) in [(10, "--id a"), (11, "")] {
        net.send(ANN, &home, "10");
        let send = |url: &str| net.cli(&format!("--rpc {url} send {} 1 --wait 0 {options}", net.address(number)));
        assert!(!send(&broken).err.contains("may still become final"));
        let first = send(&hoarder).err;
        let txid = first.lines().find_map(|line| line.strip_prefix("sending ")).unwrap();
        send(&broken).fails_with(&format!("an earlier one is unfinished; {txid} may still become final"));
        for url in [&garbled, &format!("http://{}", closed.address())] {
            let unreachable = send(url);
            assert!(unreachable.code == 5 && unreachable.err.contains(txid), "{}", unreachable.err);
        }
        net.call("sendandwait", json!([kept.lock().unwrap().pop()]));
        assert_eq!(send(&net.url()).first_line(), txid);
        until("the payment", || net.money(&net.address(number)) == TIME);
    }
}

/// Regression test: with `--json`, the only advice was to repeat the command, which failed in the same way.
#[test]
fn a_failed_retry_keeps_its_advice_in_json() {
    let net = Net::new();
    let (hoarder, _) = hoarder(&net);
    let send = format!("{} send {} 1 --wait 0 --id a", by(ANN), net.address(SHOP));
    net.cli(&format!("--rpc {hoarder} {send}"));
    let retry = net.cli(&format!("--json {send} --max-fee 0.00000001"));
    assert!(retry.code != 0 && retry.err.contains("add --max-fee"), "{}", retry.err);
}

/// Regression test: the retry said that nothing was sent.
#[test]
fn a_retry_that_times_out_behind_its_first_call_names_that() {
    let net = Net::new();
    let (hoarder, _) = hoarder(&net);
    let order = Order::new(owner(SHOP), Amount(TIME)).with_id("a");
    let mut hasty = order.clone();
    hasty.wait = Duration::from_millis(100);
    block_on(async {
        let wallet = net.wallet(&hoarder, ANN).await.unwrap();
        let (sender, mut sent) = tokio::sync::mpsc::unbounded_channel();
        let mut observer = |attempt: &Transaction| sender.send(attempt.txid()).unwrap();
        let first = wallet.pay_observed(&order, &mut observer);
        let retry = async { (sent.recv().await.unwrap(), wallet.pay(&hasty).await.unwrap_err()) };
        let Either::Right(((attempt, error), _)) = select(Box::pin(first), Box::pin(retry)).await else { panic!() };
        assert!(matches!(error, Error::NotFinal { txid, .. } if txid == attempt), "{error}");
        assert!(!error.to_string().contains("nothing was sent"));
    });
}
