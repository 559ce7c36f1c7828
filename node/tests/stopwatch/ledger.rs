//! A ledger whose disk is too slow for its checkpoints, while votes and blocks keep their speed (`FORMATS.md` D-10).
#![cfg(target_os = "linux")]

use crate::disks::preload;
use serde_json::json;
use std::process::Command;
use timecoin_harness::http::fetch;
use timecoin_harness::{NetworkDirectory, Node, Port, Process, Ran, command, run, until};

/// Returns the command for `node-1`, whose ledger hangs while the network has a file `hang`.
fn with_slow_ledger(network: &NetworkDirectory) -> Command {
    let mut timed = network.timed("node-1");
    preload(network, &network.path("node-1/data/ledger.redb"), &mut timed);
    timed.env("HANG_SYNCS_ONLY", "1").args(["--set", "rpc.cookie_file="]);
    timed
}

fn pay(network: &NetworkDirectory, node: &Node, amount: &str) -> Ran {
    let mut cli = command(env!("CARGO_BIN_EXE_time-cli"));
    cli.args(["--rpc", node.rpc(), "--mnemonic-file=mnemonic.txt", &format!("--state-dir=state-{amount}")]);
    cli.args(["send", "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", amount, "--wait=2"]);
    run(cli.current_dir(network.path("")))
}

fn maintain(network: &NetworkDirectory, line: &str) -> Ran {
    run(command(env!("CARGO_BIN_EXE_timed"))
        .args(line.split(' '))
        .arg("--config=node-1/config.toml")
        .current_dir(network.path("")))
}

/// Regression test: it accepted payments and was ready, while nothing became final.
#[test]
fn one_of_four_validators_with_a_slow_ledger_says_so_and_delays_no_payment_d_10() {
    let network = NetworkDirectory::with_blocks(4, 100, 600);
    let slow = Node::start(&mut with_slow_ledger(&network));
    let others = [2, 3, 4].map(|number| {
        let mut timed = network.timed(&format!("node-{number}"));
        timed.args(["--set", "rpc.cookie_file="]);
        slow.join(timed)
    });
    std::fs::write(network.path("hang"), "").unwrap();
    slow.await_health("[-] ledger: the ledger is written more slowly");
    assert_ne!(pay(&network, &slow, "1").code, 0);
    assert!(slow.metric("timecoin_busy_refusals_total") > 0);
    network.await_log("node-1", "the ledger is written more slowly");
    slow.await_health("[!] sync: stuck: it waits for its ledger");
    assert!(slow.get("/metrics").contains("\ntimecoin_ledger_backlog_ratio 1."));
    pay(&network, &others[0], "2").ok();
    std::fs::remove_file(network.path("hang")).unwrap();
    slow.await_height(others[0].height());
    slow.await_ready();
    pay(&network, &slow, "3").ok();
}

/// Regression test: the stop waited for the checkpoint, and failed.
#[test]
fn a_stop_without_a_checkpoint_is_clean_and_still_exposes_a_bare_mount_and_a_stale_history_d_10() {
    let network = NetworkDirectory::with_blocks(1, 3_000, 600);
    let path = |name: &str| network.path("node-1").join(name);
    let mut node = Node::start(&mut with_slow_ledger(&network));
    node.await_blocks(2);
    std::fs::copy(path("validator.key.history"), path("stale")).unwrap();
    node.await_blocks(1);
    let tip = node.height();
    std::fs::write(network.path("hang"), "").unwrap();
    node.process.signal("-TERM");
    network.await_log("node-1", "the next start applies its last blocks");
    std::fs::remove_file(network.path("hang")).unwrap();
    assert!(node.process.wait().success());
    assert_eq!(maintain(&network, "--json db stats").ok().json()["checkpoint"], 0);
    assert_eq!(maintain(&network, "--json snapshot export chain.snapshot").ok().json()["height"], tip);
    maintain(&network, "db verify").ok();

    std::fs::rename(path("data/blocks"), path("disk")).unwrap();
    std::fs::create_dir(path("data/blocks")).unwrap();
    assert_eq!(Process::start(&mut network.timed("node-1")).wait().code(), Some(4));
    assert!(network.log("node-1").contains("is its disk mounted?"));
    maintain(&network, "relaunch export").fails_with("it is missing; bring back the node's blocks");
    std::fs::rename(path("disk"), path("data/blocks")).unwrap();

    std::fs::rename(path("stale"), path("validator.key.history")).unwrap();
    std::fs::remove_file(path("data/last.signed")).unwrap();
    let node = Node::start(&mut network.timed("node-1"));
    node.await_health("[-] signing: disabled");
    assert_eq!(node.height(), tip);
    drop(node);

    // The remedy for blocks that are really lost.
    std::fs::remove_file(path("data/blocks/0000000000.blocks")).unwrap();
    assert!(maintain(&network, "db repair").ok().out.contains("lost on this disk"));
    Node::start(&mut network.timed("node-1")).stop("-TERM");
}

/// Regression test: the port was closed, so a liveness probe killed the node.
#[test]
fn a_long_start_is_alive_and_not_ready() {
    let network = NetworkDirectory::new(1);
    let port = Port::reserve();
    std::fs::write(network.path("hang"), "").unwrap();
    let _node = Process::start(with_slow_ledger(&network).env("TIMED_METRICS__LISTEN", port.address().to_string()));
    let get = |path: &str| fetch(&json!(format!("http://{}/", port.address())), &format!("GET {path} HTTP/1.0"));
    until("a sign of life", || get("/livez").contains(" 200 "));
    assert!(get("/readyz").contains(" 503 ") && get("/healthz?verbose").contains("[!] starting: "));
    std::fs::remove_file(network.path("hang")).unwrap();
    until("readiness", || get("/readyz").contains(" 200 "));
}
