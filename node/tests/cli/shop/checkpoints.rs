//! Two chains have the same genesis and validators, and the user's checkpoint names one of them (T-2).

use crate::shop::net::{ANN, BOB, Net, SHOP, by};
use crate::shop::proxy::{forward, liar, refusal, respond, serve};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use timecoin_client::{Chain, Client, Invoice, InvoiceState, Trust};
use timecoin_harness::{Process, block_on, run, until};

fn checkpoint(net: &Net) -> String {
    net.call("getblockchaininfo", json!([]))["checkpoint"].as_str().unwrap().to_owned()
}

/// Returns the link of a request that was paid, and the txid.
fn paid_request(net: &Net) -> (String, String) {
    let link = format!("timecoin:{}?amount=2&reference=order", net.address(SHOP));
    let txid = net.cli(&format!("{} pay {link}", by(ANN))).first_line();
    (link, txid)
}

/// Regression test: the node's refusal of the height switched the checkpoint off.
#[test]
fn a_node_below_the_checkpoint_proves_no_payment_t_2() {
    let net = Net::new();
    let (link, _) = paid_request(&net);
    let trust = format!("--trust 1000000:{}:1", "ab".repeat(32));
    let mut watch = net.command(&format!("{trust} watch {} --progress p --from 1 --exec true", net.address(SHOP)));
    let mut watcher = Process::start(watch.stderr(std::fs::File::create(net.path("notes")).unwrap()));
    net.cli(&format!("{trust} status {link}")).fails_with("ends below the checkpoint");
    until("its complaint", || {
        std::fs::read_to_string(net.path("notes")).unwrap().contains("ends below the checkpoint")
    });
    watcher.kill();
    assert_eq!(watcher.line(), None);
}

#[test]
fn a_short_lag_is_waited_out_and_a_node_that_refuses_the_block_is_left() {
    let net = Net::new();
    let (link, _) = paid_request(&net);
    let status = |nodes: &str| net.cli(&format!("{nodes} --trust {} status {link}", checkpoint(&net)));
    let refusing = |reason: &'static str, times: usize| {
        let asked = AtomicUsize::new(0);
        liar(&net, move |call, honest| {
            let refuses = call["method"] == "getheaders" && asked.fetch_add(1, Ordering::Relaxed) < times;
            if refuses { refusal(reason) } else { honest() }
        })
    };
    assert!(status(&format!("--rpc {}", refusing("out-of-range", 2))).first_line().starts_with("paid"));
    let node = |url: String| format!("--rpc {url} --cookie {}", net.cookie().display());
    let secretive = node(refusing("not-public", usize::MAX));
    status(&secretive).fails_with("does not show the block of the checkpoint");
    assert!(status(&format!("{secretive} {}", node(net.url()))).first_line().starts_with("paid"));
}

/// Regression test: an old checkpoint was skipped if the wallet remembered a later block, also one of the wrong chain.
#[test]
fn no_command_accepts_a_contradicted_checkpoint_whatever_the_wallet_remembers() {
    let net = Net::new();
    let (link, txid) = paid_request(&net);
    net.await_empty_pool();
    net.create_wallet();
    net.cli(&format!("--trust {} balance", checkpoint(&net))).ok();
    let trust = format!("--trust 1:{}:1", "ab".repeat(32));
    for line in [&format!("status {link}"), &format!("pay {link}"), &format!("receipt {txid}"), "history", "balance"] {
        net.cli(&format!("{trust} {line}")).fails_with("contradicts the checkpoint");
    }
    net.cli(&format!("receipt {txid} --output receipt")).ok();
    let verified = net.cli(&format!("{trust} --genesis net/genesis.toml verify receipt")).ok();
    assert!(verified.err.contains("the checkpoint was not checked"), "{}", verified.err);
}

#[test]
fn the_variable_may_come_from_an_env_file_and_a_wrong_one_is_named_where_it_matters() {
    let net = Net::new();
    let (link, _) = paid_request(&net);
    net.await_empty_pool();
    let (right, status) = (checkpoint(&net), format!("status {link}"));
    let with = |value: &str, line: &str| run(net.command(line).env("TIME_CLI_TRUST", value));
    for value in [format!("{right}\r"), format!(" \"{right}\" "), String::new()] {
        assert!(with(&value, &status).first_line().starts_with("paid"), "{value:?}");
    }
    let (contradicted, ahead) = (format!("1:{}:1", "ab".repeat(32)), format!("1000000:{}:1", "ab".repeat(32)));
    for value in ["yesterday", &contradicted, &ahead] {
        with(value, &status).fails_with("TIME_CLI_TRUST");
        with(value, "getblockchaininfo").ok();
        with(value, &format!("--trust {right} {status}")).ok();
    }
}

#[test]
fn a_failover_passes_over_a_node_of_the_other_chain() {
    let [net, other] = Net::twins();
    net.send(BOB, &net.address(ANN), "1");
    net.await_empty_pool();
    let trust = Trust { checkpoints: vec![checkpoint(&net).parse().unwrap()], ..Trust::default() };
    other.await_blocks(trust.checkpoints[0].height.0);
    let invoice: Invoice = paid_request(&other).0.parse().unwrap();

    let is_down = Arc::new(AtomicBool::new(false));
    let (switch, node) = (Arc::clone(&is_down), net.port.address());
    let first = serve(move |stream, head, request| {
        if switch.load(Ordering::Relaxed) { Ok(()) } else { respond(stream, 200, &forward(node, head, &request)?) }
    });
    let nodes = [(first, net.cookie()), (other.url(), other.cookie()), (net.url(), net.cookie())];
    let [without_spare, with_spare] = [2, 3].map(|count| {
        let nodes = nodes[..count].iter().map(|(url, cookie)| (url.as_str(), Some(cookie.as_path())));
        block_on(Chain::connect(Client::with_nodes(nodes, Duration::ZERO).unwrap(), trust.clone())).unwrap()
    });
    is_down.store(true, Ordering::Relaxed);
    let refused = block_on(without_spare.refresh()).unwrap_err().to_string();
    assert!(refused.contains("contradicts the checkpoint"), "{refused}");
    block_on(invoice.status(&without_spare, Duration::ZERO)).unwrap_err();
    assert_eq!(block_on(invoice.status(&with_spare, Duration::ZERO)).unwrap().state, InvoiceState::Open);
}

#[test]
fn a_node_that_has_pruned_the_checkpoint_is_used_with_a_warning() {
    let net = Net::new();
    let trust = checkpoint(&net);
    let (_node, _port, pruned) = net.join_late();
    let (link, _) = paid_request(&net);
    for format in ["", "--json"] {
        let ran = net.cli(&format!("{format} {pruned} --trust {trust} status {link} --wait 30")).ok();
        assert!(ran.out.contains("paid"), "{}", ran.out);
        assert_eq!(ran.err.matches("the checkpoint was not checked").count(), 1, "{}", ran.err);
    }
    let both = format!("--rpc {} --cookie {} {pruned}", net.url(), net.cookie().display());
    let disputed = net.cli(&format!("{both} --trust 1:{}:1 status {link}", "ab".repeat(32)));
    assert!(disputed.err.contains("is not used: its chain contradicts"), "{}", disputed.err);
    assert!(!net.cli(&format!("--trust {trust} status {link}")).ok().err.contains("checkpoint"));
}
