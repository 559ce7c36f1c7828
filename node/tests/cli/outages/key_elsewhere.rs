//! A validator's key runs on a second node.
#![cfg(target_os = "linux")]

use super::{LONG_EPOCH, shell};
use timecoin_harness::{NetworkDirectory, Node, run};

/// Regression test: peers listed the copy as the validator's node, and the real one said nothing.
#[test]
fn a_validator_names_the_node_with_a_copy_of_its_key_but_not_the_one_that_it_moved_from() {
    let network = NetworkDirectory::with_epochs(2, LONG_EPOCH);
    let first = Node::start(&mut network.timed("node-1"));
    let sentry = first.join(network.timed("sentry"));
    let former = first.join(network.timed("node-2"));
    former.await_blocks(2);
    former.stop("-TERM");
    let script = "export TIMED_VALIDATOR__KEY_FILE=validator.key; timed history export ../votes
        for node in ../node-copy ../node-new; do mkdir $node; cp -p validator.key $node; done
        cd ../node-new; timed history import ../votes";
    run(&mut shell(&network, "node-2", script)).ok();
    let mut hidden = network.timed("node-new");
    let moved = Node::start(
        hidden.env("TIMED_NETWORK__RESERVED", sentry.address()).env("TIMED_NETWORK__RESERVED_ONLY", "true"),
    );
    // Seventy blocks outlast the 10 s after a start in which a node ignores announcements of its key.
    moved.await_height(first.height() + 70);
    assert!(!network.log("node-new").contains("another node"));

    let copy = first.join(network.timed("node-copy"));
    let health = moved.await_health("[-] key: another node runs with this validator's key");
    network.await_log("node-new", "another node runs");
    let (address, peer) = copy.address().split_once("/p2p/").unwrap();
    for said in [health, network.status("node-new", &moved), network.log("node-new")] {
        assert!(
            [address, peer, "\"A leaked validator key\" in KEYS.md"].iter().all(|part| said.contains(part)),
            "{said}"
        );
    }
    assert!(!network.log("node-1").contains("another node"));
}
