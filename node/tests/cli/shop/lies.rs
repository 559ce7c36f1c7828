//! A node between client and network that changes any field of any answer.

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by, owner};
use crate::shop::proxy::liar;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use timecoin_client::history::Extent;
use timecoin_client::watch::{Incoming, Watcher};
use timecoin_client::{Error, Invoice, Order};
use timecoin_harness::{block_on, heavy};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork, ReceiptProof};
use timecoin_protocol::transaction::Transaction;

/// A method, a JSON pointer into its answers, and the value to put there.
type Lie = (String, String, Value);

/// Lists wrong values for each field. The first entry of a list stands for all.
fn lies_about(method: &str, pointer: String, value: &Value, lies: &mut Vec<Lie>) {
    let wrong = match value {
        Value::Object(fields) => {
            fields.iter().for_each(|(name, field)| lies_about(method, format!("{pointer}/{name}"), field, lies));
            // The answer to an earlier call.
            vec![value.clone()]
        }
        Value::Array(list) => {
            list.iter().take(1).for_each(|first| lies_about(method, format!("{pointer}/0"), first, lies));
            vec![json!([]), json!([list.clone(), list.clone()].concat())]
        }
        Value::Bool(flag) => vec![json!(!flag)],
        Value::String(text) => {
            let last = if text.ends_with('0') { '2' } else { '0' };
            vec![json!(format!("{}{last}", &text[..text.len().saturating_sub(1)])), json!("final")]
        }
        _ => [0, 900, 50 * TIME, u64::MAX].map(Value::from).into(),
    };
    lies.extend(wrong.into_iter().map(|wrong| (method.to_owned(), pointer.clone(), wrong)));
}

/// Runs `check` with the URL of an honest proxy, and then once per lie about the answers it saw.
fn with_every_lie(net: &Net, mut check: impl FnMut(&str, Option<&Lie>)) {
    let shared = Arc::new(Mutex::new((BTreeMap::new(), None::<Lie>)));
    let state = Arc::clone(&shared);
    let url = liar(net, move |request, honest| {
        let (method, mut answer) = (request["method"].as_str().unwrap_or_default().to_owned(), honest());
        let (seen, lie) = &mut *state.lock().unwrap();
        let root = if answer.get("params").is_some() { "/params/result" } else { "/result" };
        let Some(result) = answer.pointer_mut(root) else { return answer };
        seen.entry(method.clone()).or_insert_with(|| result.clone());
        if let Some((_, pointer, wrong)) = lie.as_ref().filter(|lie| lie.0 == method)
            && let Some(field) = result.pointer_mut(pointer)
        {
            *field = wrong.clone();
        }
        answer
    });
    check(&url, None);
    let mut lies = Vec::new();
    shared.lock().unwrap().0.iter().for_each(|(method, result)| lies_about(method, String::new(), result, &mut lies));
    assert!(lies.len() > 50);
    for lie in &lies {
        shared.lock().unwrap().1 = Some(lie.clone());
        check(&url, Some(lie));
    }
    eprintln!("{} lies", lies.len());
}

#[test]
fn no_lie_costs_more_than_the_highest_fee_or_makes_a_retry_pay_twice() {
    let _permit = heavy();
    let (net, mut payee) = (Net::new(), 100);
    let honest = block_on(net.wallet(&net.url(), RICH)).unwrap();
    with_every_lie(&net, |url, lie| {
        payee += 1;
        let (order, before) = (Order::new(owner(payee), Amount(TIME)), net.money(&net.address(RICH)));
        let mut hasty = order.clone();
        hasty.wait = lie.map_or(order.wait, |_| Duration::from_millis(200));
        let paid = block_on(async {
            if let Ok(paid) = async { net.wallet(url, RICH).await?.pay(&hasty).await }.await {
                return paid;
            }
            match honest.pay(&order).await {
                // An invented coin cannot be disproved, so the user has to give that try up.
                Err(Error::NotFinal { txid, .. }) if lie.unwrap().0 == "listunspent" => {
                    honest.forget(txid).await.unwrap();
                    honest.pay(&order).await.unwrap()
                }
                retried => retried.unwrap_or_else(|error| panic!("{lie:?}: {error}")),
            }
        });
        assert_eq!(net.call("gettransactionfinality", json!([paid.txid]))["final"], true, "{lie:?}");
        assert_eq!(net.money(&net.address(payee)), TIME, "{lie:?}");
        assert!(before - net.money(&net.address(RICH)) <= TIME + TIME / 10, "{lie:?}");
    });
}

#[test]
fn no_lie_changes_a_report() {
    let net = Net::new();
    let txid: Txid = net.send(ANN, &net.address(SHOP), "1 --memo a").parse().unwrap();
    net.send(BOB, &net.address(SHOP), "3 --memo b");
    net.await_empty_pool();
    let invoice: Invoice = format!("timecoin:{}?amount=2&reference=a", net.address(SHOP)).parse().unwrap();
    let report = async |url: &str, facts: &mut Vec<String>| {
        let wallet = net.wallet(url, SHOP).await.ok()?;
        let chain = wallet.chain();
        facts.extend(chain.receipt(txid, None).await.map(|proof| proof.receipt.text()));
        facts.extend(wallet.refund(txid, None).await.map(|order| format!("{order:?}")));
        let status = invoice.status(chain, Duration::ZERO).await.ok().filter(|status| !status.txids.is_empty());
        facts.extend(status.map(|status| format!("{status:?}")));
        for mut entry in
            chain.history(&[owner(SHOP)], Extent::ALL).await.ok()?.into_iter().filter(|entry| entry.is_final())
        {
            // A node can withhold or reorder entries, and the balance follows from the list.
            (entry.position, entry.booking.balance) = (None, None);
            facts.push(format!("{entry:?}"));
        }
        Some(())
    };
    let mut truth = Vec::new();
    block_on(report(&net.url(), &mut truth));
    assert_eq!(truth.len(), 5);
    with_every_lie(&net, |url, lie| {
        let mut facts = Vec::new();
        block_on(report(url, &mut facts));
        assert!(facts.len() <= truth.len(), "{lie:?}");
        assert_eq!(facts.iter().find(|fact| !truth.contains(fact)), None, "{lie:?}: {truth:#?}");
    });
}

#[test]
fn no_lie_changes_what_the_watcher_reports_or_moves_it_ahead_of_the_chain() {
    let (net, mut truth) = (Net::new(), None);
    net.send(ANN, &net.address(SHOP), "1 --memo a");
    net.await_empty_pool();
    with_every_lie(&net, |url, lie| {
        let directory = tempfile::tempdir().unwrap();
        let (progress, (sender, mut events)) = (directory.path().join("p"), tokio::sync::mpsc::unbounded_channel());
        let mut watcher = Watcher::new(net.client(url), (owner(SHOP), net.genesis.network), &progress);
        (watcher.from, watcher.trust.genesis) = (Some(1), Some(net.genesis.hash()));
        let receive = |payment: Incoming| {
            sender.send(Some(payment)).unwrap();
            async { Ok(()) }
        };
        let note = |text: &str| _ = text.contains("trying again").then(|| sender.send(None).unwrap());
        // A lie about the subscription's id only silences it.
        let time_limit = Duration::from_secs(if lie.is_some() { 1 } else { 120 });
        let reported = block_on(async {
            tokio::select! {
                _ = tokio::time::timeout(time_limit, watcher.run(receive, note)) => None,
                event = events.recv() => event.unwrap(),
            }
        });
        let truth = truth.get_or_insert_with(|| reported.clone().unwrap());
        assert!(reported.is_none_or(|reported| reported == *truth), "{lie:?}");
        let saved: Value = serde_json::from_slice(&std::fs::read(progress).unwrap()).unwrap();
        assert!(saved["from"].as_u64() <= net.call("getblockcount", json!([])).as_u64(), "{lie:?}");
    });
}

/// Pays, and returns the receipt once the payment is in a block.
fn receipt_in_block(net: &Net) -> Receipt {
    let txid = net.send(BOB, &net.address(10), "1");
    net.await_empty_pool();
    Receipt::parse(net.call("getreceipt", json!([txid, false]))["receipt"].as_str().unwrap()).unwrap()
}

#[test]
fn a_dropped_payment_is_not_called_failed_and_its_retry_spends_the_same_coin() {
    let net = Net::new();
    let sent = Arc::new(Mutex::new(Vec::<Transaction>::new()));
    let seen = Arc::clone(&sent);
    let url = liar(&net, move |request, honest| match request["method"].as_str() {
        Some("sendandwait") => {
            let payment: Transaction =
                decode(&hex::decode(request["params"][0].as_str().unwrap()).unwrap(), 16_384).unwrap();
            seen.lock().unwrap().push(payment.clone());
            json!({"result": {"txid": payment.txid(), "status": "rejected", "final": false, "reason": "evicted", "reason_text": "pushed out"}})
        }
        _ => honest(),
    });
    let send = format!("send {} 1", net.address(SHOP));
    net.cli(&format!("{} --rpc {url} {send} --wait 1", by(ANN))).fails_with("may still become final");
    let before = net.money(&net.address(SHOP));
    net.cli(&format!("{} {send} --fee-rate 2", by(ANN))).ok();
    for dropped in sent.lock().unwrap().iter() {
        let tried = net.call("testmempoolaccept", json!([[hex::encode(encode(dropped))]]));
        assert_eq!(tried[0]["reject-reason"], "spent-by-final");
    }
    assert_eq!(net.money(&net.address(SHOP)), before + TIME);
}

#[test]
fn a_payment_that_went_nowhere_is_not_called_final() {
    let net = Net::new();
    let genuine = receipt_in_block(&net);
    // The forger's steps: another payment's receipt, this payment in it, a header that fits it.
    for steps in 1..=3 {
        let (genuine, swallowed) = (genuine.clone(), OnceLock::<Transaction>::new());
        let url = liar(&net, move |request, honest| match request["method"].as_str() {
            Some("sendandwait" | "getreceipt") => {
                let bytes = hex::decode(request["params"][0].as_str().unwrap()).unwrap();
                let txid = swallowed.get_or_init(|| decode(&bytes, 16_384).unwrap()).txid();
                let mut forged = genuine.clone();
                if steps >= 2 {
                    forged.payment = swallowed.get().unwrap().body.clone();
                }
                if let (3, ReceiptProof::Block(path), Some(link)) = (steps, &forged.proof, forged.path.last_mut()) {
                    link.header.transactions_root = path.root(&forged.payment.txid()).unwrap();
                    link.commit.block = link.header.hash();
                }
                json!({"result": {"txid": txid, "status": "final", "final": true, "receipt": forged.text()}})
            }
            _ => honest(),
        });
        net.cli(&format!("{} --rpc {url} send {} {steps} --wait 1", by(ANN), net.address(SHOP)))
            .fails_with("no valid proof");
    }
}

#[test]
fn a_wrong_receipt_is_not_handed_out() {
    let net = Net::new();
    let (genuine, later) = (receipt_in_block(&net), receipt_in_block(&net));
    let (txid, served) = (genuine.payment.txid(), Arc::new(Mutex::new(String::new())));
    let text = Arc::clone(&served);
    let url = liar(&net, move |request, honest| match request["method"].as_str() {
        Some("getreceipt") => json!({"result": {"txid": txid, "receipt": *text.lock().unwrap()}}),
        _ => honest(),
    });
    let foreign = Receipt { network: ReceiptNetwork::Hash(GenesisHash([1; 32])), ..genuine.clone() };
    let damaged = genuine.text().replacen('q', "p", 1);
    for (text, cause) in [(foreign.text(), "another network"), (damaged, "damaged"), (later.text(), "another payment")]
    {
        *served.lock().unwrap() = text;
        net.cli(&format!("--rpc {url} receipt {txid}")).fails_with(cause);
    }
    // Any changed byte with a right checksum, for a client that trusts a later header already.
    let wallet = block_on(net.wallet(&url, ANN)).unwrap();
    block_on(wallet.chain().receipt(later.payment.txid(), None)).unwrap();
    let proven = genuine.check(&net.genesis, &[], 0).unwrap();
    for at in 0..encode(&genuine).len() {
        let mut bytes = encode(&genuine);
        bytes[at] ^= 1;
        let Ok(changed) = decode::<Receipt>(&bytes, 16_384) else { continue };
        *served.lock().unwrap() = changed.text();
        if let Ok(proof) = block_on(wallet.chain().receipt(txid, None)) {
            assert_eq!((proof.proven, proof.receipt.check(&net.genesis, &[], 0)), (proven, Ok(proven)), "byte {at}");
        }
    }
}
