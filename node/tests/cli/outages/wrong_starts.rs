//! Validators that start without their data or without their key (D-16).

use super::LONG_EPOCH;
use crate::remedies::site::Site;
use timecoin_harness::{NetworkDirectory, Node, command, run};

/// Regression test: at block 0 it was ready, and showed the balances of genesis.
#[test]
fn a_sole_validator_without_its_blocks_is_not_ready_d_16() {
    let mut site = Site::solo();
    site.run("mv my-node/data away");
    site.start("my-node");
    let health = "timed healthcheck --config my-node/config.toml 2>&1";
    site.until(health, |said| said.contains("sync: stuck: its data directory is empty or old"));
    let info = site.ask("my-node", "getblockchaininfo");
    assert!(info["initialblockdownload"] == true && info["sync"] == "fetching_blocks", "{info}");
    site.stop("my-node");
    site.run("rm -r my-node/data; mv away my-node/data");
    site.start("my-node");
    site.until(health, |said| said == "ready: ok");
}

/// Regression test: five seconds without `--config` disabled signing until a later epoch.
#[test]
fn a_validator_runs_without_its_key_only_on_purpose() {
    let network = NetworkDirectory::with_epochs(1, LONG_EPOCH);
    let keyless = || {
        let mut timed = network.timed("node-1");
        timed.env_remove("TIMED_VALIDATOR__KEY_FILE");
        timed
    };
    let is_refused = || run(&mut keyless()).fails_with("belongs to a validator");
    is_refused();
    Node::start(&mut network.timed("node-1")).await_blocks(2);
    std::fs::rename(network.path("node-1/data"), network.path("moved")).unwrap();
    run(keyless().arg("--data-dir=../moved")).fails_with("belongs to a validator");
    std::fs::rename(network.path("moved"), network.path("node-1/data")).unwrap();
    // Earlier releases did not write this file.
    std::fs::remove_file(network.path("node-1/data/role.json")).unwrap();
    is_refused();

    let moved = ["--validator-key=validator.key", "--history-file=../history"];
    std::fs::rename(network.path("node-1/validator.key.history"), network.path("history")).unwrap();
    Node::start(keyless().arg("--validator-key=")).stop("-TERM");
    Node::start(&mut keyless()).stop("-TERM");
    Node::start(keyless().args(moved)).await_blocks(2);
    is_refused();

    let mut export = command(env!("CARGO_BIN_EXE_timed"));
    run(export.args(["history", "export", "exported"]).args(moved).current_dir(network.path("node-1"))).ok();
    Node::start(&mut keyless()).stop("-TERM");
}

/// Regression test: that run took in a further block, which made the real history look old and halted the chain.
#[test]
fn a_mistyped_history_file_is_refused_d_33() {
    let network = NetworkDirectory::with_epochs(1, LONG_EPOCH);
    Node::start(&mut network.timed("node-1")).await_blocks(2);
    for _ in 0..2 {
        run(network.timed("node-1").arg("--history-file=mistyped")).fails_with("or set validator.history_file to it");
    }
    Node::start(&mut network.timed("node-1")).await_blocks(2);
}

/// Regression test: the ledger's checkpoint lacked the epochs of the later blocks, so the import found no proof.
#[test]
fn a_stale_export_is_refused_beside_the_blocks_of_a_killed_node_d_33() {
    let network = NetworkDirectory::with_epochs(1, 5);
    let mut node = Node::start(&mut network.timed("node-1"));
    node.await_height(12);
    node.process.signal("-STOP");
    std::fs::copy(network.path("node-1/validator.key.history"), network.path("node-1/old")).unwrap();
    node.process.signal("-CONT");
    node.await_blocks(4);
    node.process.kill();
    for lost in ["node-1/validator.key.history", "node-1/data/last.signed"] {
        std::fs::remove_file(network.path(lost)).unwrap();
    }
    let history = |words: &str| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        run(timed.args(words.split(' ')).arg("--config=config.toml").current_dir(network.path("node-1")))
    };
    history("history export stale --history-file=old --data-dir=none").ok();
    history("history import stale").fails_with("the data directory has later blocks");
}
