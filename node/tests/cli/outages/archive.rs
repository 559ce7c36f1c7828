//! An archive node among peers that have removed their old blocks.

use timecoin_harness::http::fetch;
use timecoin_harness::{NetworkDirectory, Node, until};

/// Regression test: the node stayed at block 0 and said that it was catching up.
#[test]
fn an_archive_node_with_only_pruned_peers_says_why_and_both_remedies_work() {
    let network = NetworkDirectory::new(1);
    let archive = |name| {
        let mut timed = network.timed(name);
        timed.arg("--set=node.archive=true");
        timed
    };
    let validator = Node::start(&mut network.timed("node-1"));
    let mut timed = network.timed("pruned");
    timed.arg("--set=node.keep_epochs=12");
    let pruned = validator.join(timed);
    let first_block = |node: &Node| fetch(&node.ready["web"], "GET /block/1 HTTP/1.0");
    until("pruning", || first_block(&pruned).contains("only later blocks"));
    pruned.stop("-TERM");
    let pruned = validator.join(network.timed("pruned"));
    network.await_new_snapshot("pruned", &pruned);
    validator.stop("-TERM");

    let stuck = ["first", "second"].map(|name| (name, pruned.join(archive(name))));
    let reason = "stuck: no peer has block 1, since they keep only later blocks; name an archive peer in \
                  network.bootstrap, or set node.archive = false";
    for (name, node) in stuck {
        node.await_health(&format!("[!] sync: {reason}"));
        network.await_log(name, reason);
        assert!(network.status(name, &node).contains(reason));
        node.stop("-TERM");
    }

    let from_snapshot = pruned.join(network.timed("first"));
    from_snapshot.await_health("[+] sync: ");

    let validator = Node::start(&mut network.timed("node-1"));
    let complete = validator.join(archive("second"));
    complete.await_ready();
    assert!(first_block(&complete).starts_with("HTTP/1.0 200 "));
}

/// Regression test: `node.archive` was set after a start from a snapshot, and all checks passed.
#[test]
fn an_archive_that_lacks_blocks_says_so_and_its_remedy_fetches_them() {
    let network = NetworkDirectory::new(1);
    let validator = Node::start(&mut network.timed("node-1"));
    let start = |setting: &str| {
        let mut timed = network.timed("late");
        timed.args(["--set", setting]);
        validator.join(timed)
    };
    let node = start("node.keep_epochs=12");
    assert!(!node.await_health(", to block ").contains("archive:"));
    node.stop("-TERM");

    let node = start("node.archive=true");
    let warning = "node.archive is set, but this node lacks block";
    let health = node.await_health(&format!("[-] archive: {warning}"));
    assert!(health.contains("stop this node, rename its data directory, and start it again"), "{health}");
    assert!(network.status("late", &node).contains(warning));
    network.await_log("late", warning);
    node.await_ready();

    node.stop("-TERM");
    std::fs::rename(network.path("late/data"), network.path("late/old-data")).unwrap();
    let node = start("node.archive=true");
    node.await_height(validator.height());
    assert!(!node.await_health(", to the start of the network").contains("archive:"));
    assert!(fetch(&node.ready["web"], "GET /block/1 HTTP/1.0").starts_with("HTTP/1.0 200 "));
}
