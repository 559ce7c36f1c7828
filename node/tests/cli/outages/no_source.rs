//! A node whose peers are ahead, and give it neither blocks nor a snapshot, says so. Its remedies work.
#![cfg(target_os = "linux")]

use super::shell;
use timecoin_harness::{EPOCH_BLOCKS, NetworkDirectory, Node, compile_library, run};

/// Makes each read of a block wait while the file `hang` exists.
const HANG_AT_BLOCKS: &str = r#"
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pread64(int file, void *bytes, size_t length, off64_t at) {
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, "/data/blocks/")) {
        while (access("hang", F_OK) == 0) usleep(10000);
    }
    return syscall(SYS_pread64, file, bytes, length, at);
}
"#;

/// The cases share one test, since each has to wait for the node's timeout.
#[test]
fn a_node_that_gets_no_block_names_the_cause_and_each_remedy_helps() {
    std::thread::scope(|scope| {
        scope.spawn(peer_has_pruned_and_cannot_write_a_snapshot);
        scope.spawn(peer_does_not_send_its_blocks);
    });
}

fn peer_has_pruned_and_cannot_write_a_snapshot() {
    let network = NetworkDirectory::new(1);
    let validator = Node::start(&mut network.timed("node-1"));
    let archive = validator.join(network.timed("archive"));
    archive.await_height(14 * EPOCH_BLOCKS);
    [archive, validator].into_iter().for_each(|node| node.stop("-TERM"));
    // A file in the place of the folder stops even root from writing.
    let prune = "timed db prune --keep-epochs 12; rm -rf data/snapshots; touch data/snapshots";
    run(&mut shell(&network, "node-1", prune)).ok();
    let validator = Node::start(&mut network.timed("node-1"));
    let stuck = ["restoring", "asking"].map(|name| validator.join(network.timed(name)));
    for node in stuck {
        node.await_health("stuck: no peer has block 1, or offers a snapshot");
        node.stop("-TERM");
    }
    network.await_log("node-1", "a peer needs a snapshot to catch up from this node, and none was written");

    run(&mut shell(&network, "node-1", "timed db backup ../backup")).ok();
    run(&mut shell(&network, "restoring", "rm -r data; cp -r ../backup data")).ok();
    let restored = validator.join(network.timed("restoring"));
    restored.await_height(validator.height());
    restored.stop("-TERM");

    let archive = validator.join(network.timed("archive"));
    archive.join(network.timed("asking")).await_height(validator.height());
}

fn peer_does_not_send_its_blocks() {
    let network = NetworkDirectory::new(1);
    let validator = Node::start(&mut network.timed("node-1"));
    let [archive, asking] = ["archive", "asking"].map(|name| validator.join(network.timed(name)));
    // The first epochs are in a database with a cache, whose reads would not hang.
    asking.await_height(3 * EPOCH_BLOCKS);
    asking.stop("-TERM");
    archive.await_height(validator.height() + 2 * EPOCH_BLOCKS);
    [archive, validator].into_iter().for_each(|node| node.stop("-TERM"));

    compile_library(HANG_AT_BLOCKS, &network.path("hang.so"));
    // The explorer reads the latest blocks at its start, and the peer would then serve them from its cache.
    let mut peer = network.timed("archive");
    let peer = Node::start(peer.env("LD_PRELOAD", network.path("hang.so")).env("TIMED_WEB__ENABLED", "false"));
    std::fs::write(network.path("archive/hang"), "").unwrap();
    let stuck = peer.join(network.timed("asking"));
    stuck.await_health("but none has sent it");
    stuck.stop("-TERM");

    let validator = Node::start(&mut network.timed("node-1"));
    validator.join(network.timed("asking")).await_height(validator.height());
}
