//! A network that is a year old works like a new one (T-5, T-7).

mod chain;
mod running;
mod year;

use crate::shop::net::{ANN, BOB, Net, RICH, SHOP, TIME, by};
use crate::shop::proxy::{forward, liar, refusal, respond, serve, unknown_method};
use chain::{INCOMES, Plan};
use running::Aged;
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_harness::http::fetch;
use timecoin_harness::{Process, heavy, until};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, Header};
use timecoin_protocol::bounds::{BOND_UNITS_MIN, RECEIPT_BYTES_MAX};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::receipt::{Link, Receipt};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::{Height, Round};
use timecoin_testkit::{bond, devnet, key};

/// One node, whose key has changed so often that the shortest path from genesis exceeds a receipt's limit.
const LONG: Plan = Plan {
    name: "long",
    validators: 1,
    idle: 100,
    changes: 180,
    rules: RuleSet::FIRST,
    epoch_blocks: 5,
    block_ms: 200,
};
const SMALL: Plan = Plan { name: "small", idle: 2, changes: INCOMES, ..LONG };

fn started(plan: Plan) -> Aged {
    let mut aged = Aged::write(plan);
    aged.start(&["consensus.propose_timeout_ms=300"]);
    aged
}

/// Returns the first payments that a new watcher reports.
fn watched(net: &Net, options: &str, count: usize) -> Vec<Value> {
    let place = tempfile::tempdir().unwrap();
    let (progress, file) = (place.path().join("progress"), place.path().join("payments"));
    let line = format!("watch {} {options} --progress {} --exec sh -c", net.address(SHOP), progress.display());
    let _watcher = Process::start(net.command(&line).arg(format!("cat >> {}", file.display())));
    let read = || std::fs::read_to_string(&file).unwrap_or_default();
    until("all payments", || read().matches('\n').count() >= count);
    read().lines().take(count).map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Checks a receipt as a stranger does, who knows the genesis hash and the checkpoint that comes with it.
#[track_caller]
fn verify(net: &Net, payment: &Value) {
    std::fs::write(net.path("handed"), payment["receipt"].as_str().unwrap()).unwrap();
    let known = payment["checkpoint"].as_str().map(|block| format!("--checkpoint {block}")).unwrap_or_default();
    let facts = net.cli(&format!("--json verify handed --genesis {} {known}", net.genesis.hash())).ok().json();
    assert_eq!(facts["txid"], payment["txid"]);
}

/// Returns the words from `start` to the end of the quoted command that has them.
fn advice<'a>(text: &'a str, start: &str) -> &'a str {
    text[text.find(start).unwrap_or_else(|| panic!("no {start} in {text}"))..].split('`').next().unwrap()
}

/// Returns a node that suggests no path of headers, so that the wallet must bisect.
fn without_paths(net: &Net) -> String {
    liar(net, |request, honest| if request["method"] == "getheaderpath" { unknown_method() } else { honest() })
}

/// Regression test: `send` paid and then failed, `history` failed, and `watch` did not start.
#[test]
fn wallets_work_although_the_shortest_path_exceeds_a_receipt() {
    let _permit = heavy();
    let aged = started(LONG);
    let (net, shop) = (&aged.net, aged.net.address(SHOP));
    let (first, path_bytes) = aged.metered(&format!("{} send {shop} 2", aged.net.by(ANN)));
    assert!(
        path_bytes > 2 * RECEIPT_BYTES_MAX && first.err.contains("how the validators have changed"),
        "{}",
        first.err
    );
    let (second, bytes) = aged.metered(&format!("{} send {shop} 3", aged.net.by(ANN)));
    assert!(bytes < 25_000 && !second.err.contains("validators"), "{bytes} bytes: {}", second.err);
    let txid = second.first_line();
    net.cli(&format!("getreceipt {txid}")).fails_with("too long");

    // The second history is older than the wallet's set, so it follows the path again, but only once.
    for _ in 0..2 {
        let (history, bytes) = aged.metered(&format!("{} history --json", aged.net.by(SHOP)));
        assert!(aged.past.incomes.iter().all(|txid| history.out.contains(&txid.to_string())), "{}", history.out);
        assert!(bytes < path_bytes * 5 / 4, "{bytes} bytes for a path of {path_bytes}");
    }
    let payments = watched(net, "--from 1", INCOMES + 2);
    assert!(payments[0]["checkpoint"].is_null() && payments[INCOMES]["checkpoint"].is_string());
    [0, INCOMES / 2, INCOMES].into_iter().for_each(|at| verify(net, &payments[at]));

    let pruned =
        liar(net, |request, honest| if request["method"] == "getreceipt" { refusal("unknown") } else { honest() });
    let nodes = format!("--rpc {pruned},{} --cookie {1} --cookie {1}", net.url(), net.cookie().display());
    let written = net.cli(&format!("{} {nodes} receipt {txid} --output r", aged.net.by(ANN))).ok();
    net.cli(advice(&written.out, "verify ")).ok();
    let unaided = format!("verify r --genesis {}", net.genesis.hash());
    let refused = net.cli(&unaided);
    assert_ne!(refused.code, 0);
    let hash = net.cli(advice(&refused.err, "getblockhash")).first_line();
    let known = advice(&refused.err, "--checkpoint").replace("HASH", &hash);
    assert_eq!(known, advice(&written.err, "--checkpoint"));
    net.cli(&format!("{unaided} {known}")).ok();

    let page = fetch(&aged.nodes[0].ready["web"], &format!("GET /receipt?payment={txid} HTTP/1.0"));
    let after = |start: &str| page.split_once(start).unwrap().1.split(['"', '<']).next().unwrap();
    let receipt = format!("timereceipt1{}", after(">timereceipt1"));
    verify(net, &json!({"txid": txid, "receipt": receipt, "checkpoint": after(r#"id="checkpoint" value=""#)}));

    let wallet = format!("{} --rpc {}", aged.wallet_of_yesterday(BOB, "bob"), without_paths(net));
    net.cli(&format!("{wallet} send {shop} 4")).ok();
    net.cli(&format!("{wallet} history")).ok();
    assert_eq!(net.money(&shop), (INCOMES as u64 + 9) * TIME);

    let bytes = aged.first_payment_of_a_phone();
    assert!(bytes.is_none_or(|bytes| bytes < 400_000), "{bytes:?}");
}

#[test]
fn a_watcher_hands_out_receipts_from_genesis_but_loads_that_path_once() {
    let aged = started(SMALL);
    let net = &aged.net;
    let from = net.call("getblockcount", json!([]));
    (1..=12).for_each(|amount| drop(net.send(ANN, &net.address(SHOP), &amount.to_string())));
    net.await_empty_pool();
    let (url, bytes) = aged.meter();
    let payments = watched(net, &format!("--rpc {url} --from {from}"), 12);
    assert!(payments.iter().all(|payment| payment["checkpoint"].is_null()));
    payments.iter().for_each(|payment| verify(net, payment));
    // One path is for the watcher's own trust, and one for the receipts.
    let whole = payments[0]["receipt"].as_str().unwrap().len();
    assert!(bytes.load(Ordering::SeqCst) < 5 * whole, "{bytes:?} bytes for receipts of {whole}");

    // Regression test: the short receipts of an epoch's first block begin with the closing header before it, while that
    // block is the tip. No older set vouches for such a header, and each payment then cost a whole path.
    let (node, closing) = (net.port.address(), aged.past.blocks);
    let whole_receipts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&whole_receipts);
    let url = serve(move |stream, head, mut request| {
        let calls = match &mut request {
            Value::Array(calls) => calls.as_mut_slice(),
            call => std::slice::from_mut(call),
        };
        for call in calls.iter_mut().filter(|call| call["method"] == "getreceipt") {
            if call["params"][3] == true {
                call["params"] = json!([call["params"][0], false, closing]);
            } else {
                counter.fetch_add(1, Ordering::SeqCst);
            }
        }
        respond(stream, 200, &forward(node, head, &request)?)
    });
    watched(net, &format!("--rpc {url} --from {from}"), 12).iter().for_each(|payment| verify(net, payment));
    assert_eq!(whole_receipts.load(Ordering::SeqCst), 1);
}

#[test]
fn a_node_that_has_pruned_the_trusted_block_still_proves_payments_d_24() {
    let mut aged = started(SMALL);
    let wallet = format!("{} --state-dir state", aged.net.by(ANN));
    aged.net.cli(&format!("{wallet} receipt {}", aged.past.incomes[3])).ok();
    aged.start(&["node.keep_epochs=12"]);
    let net = &aged.net;
    until("pruning", || net.call("getblockchaininfo", json!([]))["first_block"].as_u64() > Some(100));
    net.cli(&format!("{wallet} send {} 1", net.address(RICH))).ok();
    let txid = net.send(BOB, &net.address(RICH), "3");
    verify(net, &net.cli(&format!("--json {} receipt {txid}", aged.net.by(SHOP))).ok().json());
}

/// Returns a header as a stranger would sign it, who names themselves as the only validator.
fn forged(header: &Header, network: &GenesisHash) -> Link {
    let forger = key(24, 0);
    let validators = TrustedSet::of_genesis(&devnet("", 2, [bond(forger.public(), BOND_UNITS_MIN)])).validators;
    let header = Header { next_validators: validators.hash(), ..header.clone() };
    let (height, block) = (header.height, header.hash());
    let vote = BlockVote::sign(header.epoch, height, Round(0), BlockPhase::Precommit, Some(block), &forger, network);
    let signatures = vec![CommitSignature { validator: 0, signature: vote.signature }];
    Link { header, commit: Commit { height, round: Round(0), block, signatures }, next_validators: Some(validators) }
}

#[test]
fn no_path_makes_a_forged_header_pass() {
    let aged = started(SMALL);
    let (net, network) = (&aged.net, aged.net.genesis.hash());
    let txid = aged.past.incomes[INCOMES / 2];
    let mut receipt =
        Receipt::parse(net.call("getreceipt", json!([txid, false]))["receipt"].as_str().unwrap()).unwrap();
    let real = receipt.path.pop().unwrap().header;
    let parent =
        forged(&Header { height: Height(real.height.0 - 1), time_ms: real.time_ms - 1, ..real.clone() }, &network);
    let bridge = json!({
        "height": parent.header.height, "hash": parent.header.hash(), "header": hex::encode(encode(&parent.header)),
        "commit": hex::encode(encode(&parent.commit)), "next_validators": hex::encode(encode(parent.next_validators.as_ref().unwrap())),
    });
    receipt.path = vec![parent, forged(&real, &network)];
    let lies: [fn(&mut Vec<Value>, &Value); 6] = [
        |_, _| {},
        |path, _| path.clear(),
        |path, _| path.reverse(),
        |path, bridge| path.push(bridge.clone()),
        |path, bridge| *path = vec![bridge.clone()],
        |path, bridge| {
            path.iter_mut().rev().take(1).for_each(|last| last["next_validators"] = bridge["next_validators"].clone())
        },
    ];
    for (number, lie) in lies.into_iter().enumerate() {
        let (text, bridge) = (receipt.text(), bridge.clone());
        let url = liar(net, move |request, honest| {
            let mut answer = honest();
            if request["method"] == "getheaderpath" {
                lie(answer["result"].as_array_mut().unwrap(), &bridge);
            } else if request["method"] == "getreceipt" && request["params"][0] == json!(txid) {
                answer["result"]["receipt"] = json!(text);
            }
            answer
        });
        // The forgery is ahead of a new wallet. After an honest history, it is behind.
        let history = format!("{} --state-dir state-{number} history --json", aged.net.by(SHOP));
        for _ in 0..2 {
            net.cli(&format!("{history} --rpc {url}")).fails_with("no valid proof");
            net.cli(&history).ok();
        }
    }
}

/// Regression test: no wallet could connect.
#[test]
fn a_genesis_that_exceeds_a_receipt_burdens_no_payment() {
    let _permit = heavy();
    let coin = Output { amount: Amount(5 * TIME), lock: Lock::Address(Owner([7; 20])) };
    let net = Net::with(|genesis| genesis.outputs.extend(vec![coin; 45_000]));
    let url = liar(&net, |request, honest| {
        let answer = honest();
        assert!(request["method"] == "getblockheader" || answer.to_string().len() < 10_000, "{request}");
        answer
    });
    let txid = net.send(ANN, &net.address(SHOP), &format!("1 --rpc {url}"));
    let written = net.cli(&format!("{} receipt {txid} --output r", by(ANN))).ok();
    assert!(written.err.contains("needs the genesis file"), "{}", written.err);
    std::fs::copy(net.path("net/genesis.toml"), net.path("genesis.toml")).unwrap();
    net.cli(advice(&written.out, "verify ")).ok();
    let status = net.call("gettransactionfinality", json!([txid, true]));
    Receipt::parse(status["receipt"].as_str().unwrap()).unwrap().check(&net.genesis, &[], 0).unwrap();
}
