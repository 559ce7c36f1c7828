//! Pruning by size (D-24): history lasts while there is room, and gives way to the budget and to a low disk.

use super::space::{BLOCKS, block_bytes, long_chain};
use super::{Chain, Layout};
use serde_json::json;
use timecoin_core::bounds::DISK_FREE_BYTES_MIN;
use timecoin_harness::{EPOCH_BLOCKS, Node, can_mount, has_programs, until};

const NAME: &str = "follower";

fn first_block(chain: &Chain, name: &str, node: &Node) -> u64 {
    chain.ask(name, node, "getblockchaininfo", json!([]))["result"]["first_block"].as_u64().unwrap()
}

/// Regression test: validators kept 12 epochs, so the blocks of an archive's night off were gone from the network.
#[test]
fn an_archive_that_was_off_for_a_hundred_idle_epochs_catches_up_whole_d_24() {
    let chain = Chain::new(Layout::Segments);
    let validator = Node::start(chain.validator().arg("--set=node.prune=50 MB"));
    let archive = validator.join(chain.archive("archive"));
    archive.await_height(10);
    archive.stop("-TERM");
    validator.await_blocks(100 * EPOCH_BLOCKS);

    let archive = validator.join(chain.archive("archive"));
    archive.await_height(validator.height());
    let info = &chain.ask("archive", &archive, "getblockchaininfo", json!([]))["result"];
    assert_eq!((&info["first_block"], &info["gaps"]), (&json!(1), &json!([])));
    let status = chain.network.status("node-1", &validator);
    assert!(
        status.contains(" s, to the start of the network.\nBlocks use ") && status.contains(" kB of the 50 MB"),
        "{status}"
    );
    assert!(!archive.await_health("[+] history: the blocks reach back ").contains("archive:"));
}

#[test]
fn the_oldest_blocks_give_way_to_the_budget_and_the_rest_stays_d_24() {
    for layout in [Layout::Table, Layout::Segments] {
        let chain = long_chain(layout);
        chain.script("", "cp -r node-1/data follower/", 0);
        let said = chain.script(NAME, "timed db prune --set node.prune=50MB", 0);
        assert!(said.contains("no further block can be removed"), "{said}");
        let said = chain.script(NAME, "timed db prune --set node.prune=1MB; timed db verify", 0);
        assert!(said.contains("removed blocks 1 to "), "{said}");

        let validator = Node::start(chain.validator().arg("--set=node.prune=1MB"));
        until("pruning", || first_block(&chain, "node-1", &validator) > 1);
        let first = first_block(&chain, "node-1", &validator);
        assert!(first + 30 * EPOCH_BLOCKS < BLOCKS, "{layout:?}: {first}");
        validator.await_health(", to block ");
        let block = chain.ask("node-1", &validator, "getblock", json!([first]));
        let seconds = block["result"]["time"].as_u64().unwrap();
        let shown = validator.get("/metrics");
        assert!(shown.contains("\ntimecoin_first_block_timestamp_seconds "), "{shown}");
        let status = chain.ask("node-1", &validator, "masternodestatus", json!([]));
        assert!(status["result"]["first_block_ms"].as_u64().unwrap() / 1_000 >= seconds, "{status}");
        validator.stop("-TERM");
        if layout == Layout::Segments {
            chain.script("node-1", "timed db compact", 0);
            assert!(block_bytes(&chain, "node-1") < block_bytes(&long_chain(layout), "node-1"));
        }
        chain.script("node-1", "timed db verify", 0);
    }
}

#[test]
fn a_node_with_a_budget_prunes_before_a_full_disk_stops_it_or_keeps_it_from_starting_d_23() {
    if !can_mount() || !has_programs(&["nsenter"]) {
        return;
    }
    let chain = long_chain(Layout::Segments);
    let leave =
        |free_bytes: u64| format!("mount -o remount,size=$(($(stat -fc \"(%b - %f) * %S\" data) + {free_bytes})) data");
    let fill = leave(DISK_FREE_BYTES_MIN - 200_000);
    let start = |then: &str| {
        let script = format!(
            "mkdir -p data; mount -t tmpfs -o size=3g disk data; cp -r ../node-1/data/. data; {then}; exec \"$@\""
        );
        let mut timed = chain.network.wrapped(&["unshare", "--mount", "sh", "-ec", &script, "sh"], NAME);
        Node::start(timed.arg("--set=node.prune=5GB"))
    };
    // The third segment holds some of the last 12 epochs, so hiding its other blocks would free nothing.
    let has_lost_two_segments = |node: &Node| node.await_health(", to block 2048\n");

    let node = start("true");
    node.await_health(", to the start of the network");
    chain.script(NAME, &format!("nsenter --mount --wd --target {} sh -ec '{fill}'", node.process.id()), 0);
    chain.network.await_log(NAME, "old blocks were removed for good: blocks 1 to 2047;");
    has_lost_two_segments(&node);
    node.stop("-TERM");

    has_lost_two_segments(&start(&fill));

    // Regression test: all but 12 epochs went at 1.9 GB, and for a start that was refused anyway.
    let health = start(&leave(1_900_000_000)).await_health("free some space");
    assert!(health.contains(", to the start of the network"), "{health}");
    let refused = format!(
        "mount -t tmpfs disk data; cp -r ../node-1/data/. data; {}; ! timed run --set node.prune=5GB; timed --json db stats",
        leave(DISK_FREE_BYTES_MIN / 2)
    );
    let said = chain.script(NAME, &format!("unshare --mount sh -ec '{refused}'"), 0);
    assert!(said.contains("free some space") && said.contains("\"first_block\":1,"), "{said}");

    // Regression test: the blocks went although they were on another disk, which freed nothing.
    let link = "cp -r data/blocks elsewhere; rm -r data/blocks; ln -s ../elsewhere data/blocks";
    let health = start(&format!("{link}; {fill}")).await_health("free some space");
    assert!(health.contains(", to the start of the network"), "{health}");
}
