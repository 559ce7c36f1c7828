//! Chains of several segments: pruning returns their space (D-24), and a lost one returns (D-27).

use super::{COIN, Chain, Layout, START};
use crate::remedies::site::command_in;
use serde_json::json;
use std::sync::OnceLock;
use timecoin_core::bounds::DISK_FREE_BYTES_MIN;
use timecoin_core::config::GenesisFile;
use timecoin_harness::{EPOCH_BLOCKS, Node, can_mount, until};
use timecoin_protocol::codec::encode;
use timecoin_testkit::{coin, genesis_output, spend};

const NAME: &str = "follower";
/// Length of the chains: more than two segments.
pub const BLOCKS: u64 = 2_200;

/// Returns a chain whose validator has stopped. All tests use the same ones, which take a while.
pub fn long_chain(layout: Layout) -> Chain {
    static MADE: [OnceLock<Vec<u8>>; 2] = [const { OnceLock::new() }; 2];
    let chain = Chain::shared(&MADE, layout, |layout| {
        let chain = Chain::new(layout);
        let validator = Node::start(&mut chain.validator());
        validator.await_height(BLOCKS);
        validator.stop("-TERM");
        chain.lay_out("node-1");
        chain
    });
    chain.script("", "mkdir follower", 0);
    chain
}

/// Returns the size of a node's blocks on the disk.
pub fn block_bytes(chain: &Chain, name: &str) -> u64 {
    let segments =
        std::fs::read_dir(chain.data(name).join("blocks")).into_iter().flatten().flatten().map(|file| file.path());
    segments
        .chain([chain.data(name).join("blocks.redb")])
        .map(|file| file.metadata().map_or(0, |file| file.len()))
        .sum()
}

/// Regression test: the node held 8,596 blocks instead of 260, and the file never shrank.
#[test]
fn a_node_prunes_while_it_catches_up_and_its_files_shrink_by_themselves_d_24() {
    for layout in [Layout::Table, Layout::Segments] {
        let chain = long_chain(layout);
        // The peer has the start of the chain, but no snapshot, and decides no more blocks.
        chain.script("", "mkdir peer; cp -r node-1/data peer/; rm -r peer/data/snapshots", 0);
        let peer = Node::start(&mut chain.archive("peer"));
        let mut timed = chain.network.timed(NAME);
        timed.arg("--set=node.keep_epochs=12");
        let follower = peer.join(timed);
        follower.await_height(BLOCKS);
        let first = |name, node| {
            chain.ask(name, node, "getblockchaininfo", json!([]))["result"]["first_block"].as_u64().unwrap()
        };
        // Pruning keeps 12 epochs, runs every 6, and stops at the checkpoint.
        let kept_max = 18 * EPOCH_BLOCKS + 256;
        until("pruning", || first(NAME, &follower) + kept_max > BLOCKS);
        assert!(!chain.network.log(NAME).contains("the snapshot is complete"));

        // A node that kept everything begins to prune.
        let whole = block_bytes(&chain, "node-1");
        let validator = Node::start(chain.validator().arg("--set=node.keep_epochs=12"));
        until("smaller files", || block_bytes(&chain, "node-1") < whole * 2 / 3);
        until("a smaller metric", || validator.metric("timecoin_database_bytes{database=\"blocks\"}") < whole * 2 / 3);
        validator.await_blocks(7 * EPOCH_BLOCKS);
        validator.stop("-TERM");
        let validator = Node::start(&mut chain.validator());
        chain.network.await_log("node-1", "compacting the ledger");
        validator.await_blocks(2);
        validator.stop("-TERM");
        chain.script("node-1", "timed db verify", 0);
    }
}

#[test]
fn the_command_in_the_message_prunes_a_node_whose_disk_is_full_d_24() {
    if !can_mount() {
        return;
    }
    for layout in [Layout::Table, Layout::Segments] {
        let chain = long_chain(layout);
        // Regression test: without snapshots and free pages, pruning failed and freed nothing.
        chain.script("node-1", "rm -rf data/snapshots; timed db compact", 0);
        let on_full_disk = |script: &str| {
            let fill = "mkdir -p data; mount -t tmpfs -o size=32m disk data; cp -r ../node-1/data/. data; \
                        cat /dev/zero > data/.other 2> /dev/null || true";
            format!("unshare --mount bash -ec \"{fill}; {script}\"")
        };
        let said = chain.script(NAME, &on_full_disk(START), 4);
        let prune = command_in(&said, "timed db prune");
        let said = chain.script(NAME, &on_full_disk(&format!("{prune} --json; timed db verify")), 0);
        let result: serde_json::Value = serde_json::Deserializer::from_str(&said).into_iter().next().unwrap().unwrap();
        assert!(result["removed"][0]["last"].as_u64() > Some(BLOCKS - 14 * EPOCH_BLOCKS), "{said}");
        assert!(result["free_bytes"].as_u64() > Some(block_bytes(&chain, "node-1") / 2), "{said}");

        // Earlier releases kept no reserve. And in a ledger from a backup, even the free pages have no space yet.
        let restore = "timed db prune --keep-epochs 400; timed db backup copy; mv copy/ledger.redb data/";
        chain.script("node-1", &format!("{restore}; rm data/ledger.reserve"), 0);
        let script = format!("{prune} || truncate --size=-2M data/.other; {prune}; timed db verify");
        let said = chain.script(NAME, &on_full_disk(&script), 0);
        assert!(said.contains("free a few MB") && said.contains("ok: blocks.redb: blocks 2"), "{said}");
    }
}

/// Regression test: it deleted the finished download, and fetched it again and again.
#[test]
fn a_newcomer_without_room_for_the_ledger_keeps_its_download_and_waits_d_21() {
    if !can_mount() {
        return;
    }
    let chain = Chain::new(Layout::Segments);
    let network = GenesisFile::read(&chain.network.path("genesis.toml")).unwrap().genesis.hash();
    let validator = Node::start(&mut chain.validator());
    // The snapshot gets 0.9 MB, in many parts.
    for number in 0..60 {
        let inputs = [0, 1, 2].map(|at| (genesis_output(&network, chain.first_coin + 3 * number + at), COIN));
        let payment = spend(inputs, [coin(&chain.user.public(), 1_000); 250], "", &[&chain.user], &network);
        let params = json!([hex::encode(encode(&payment)), 3 * COIN]);
        until("admission", || {
            chain.ask("node-1", &validator, "sendrawtransaction", params.clone())["result"].is_string()
        });
    }
    validator.await_blocks(14 * EPOCH_BLOCKS);
    validator.stop("-TERM");
    chain.script("node-1", "timed db prune --keep-epochs 12; rm -rf data/snapshots", 0);
    chain.script("", "mkdir follower peer; cp -r node-1/data peer/", 0);

    let mount = "mkdir data; mount -t tmpfs -o size=300m disk data; exec \"$@\"";
    let newcomer = Node::start(&mut chain.network.wrapped(&["unshare", "--mount", "sh", "-ec", mount, "sh"], NAME));
    let script =
        |script: &str| chain.script(NAME, &format!("cd /proc/{}/cwd/data; {script}", newcomer.process.id()), 0);
    script(&format!("fallocate --length $(($(stat -fc '%a * %S' .) - {DISK_FREE_BYTES_MIN} - 3000000)) .other"));
    let _peer = newcomer.join(chain.network.timed("peer"));
    chain.network.await_log(NAME, "is loaded once you free some space");
    newcomer.await_health("[!] sync: stuck: its disk has no room for the snapshot");
    script("rm .other");
    chain.network.await_log(NAME, "the snapshot is complete");
    assert!(!chain.network.log(NAME).contains("abandoned"), "{}", chain.network.log(NAME));
}

/// Regression test: health stayed green, and each request mended only its own block.
#[test]
fn a_deleted_segment_is_noticed_at_the_start_and_fetched_whole_d_27() {
    let chain = long_chain(Layout::Segments);
    chain.script("", "cp -r node-1/data follower/; rm follower/data/blocks/0000001024.blocks", 0);
    let follower = Node::start(&mut chain.archive(NAME));
    follower.await_health("[-] blocks: damaged on the disk: blocks 1024 to 2047;");
    let _validator = follower.join(chain.validator());
    until("the blocks", || follower.metric("timecoin_mended_blocks_total") == 1_024);
    follower.stop("-TERM");
    chain.script(NAME, "timed db verify", 0);
}

#[test]
fn an_old_segment_that_leaves_a_running_node_is_missed_without_a_read_d_32() {
    let chain = long_chain(Layout::Segments);
    let validator = Node::start(&mut chain.validator());
    let script = |script: &str| chain.script("node-1", &format!("F=data/blocks/0000000000.blocks; {script}"), 0);
    for mishap in ["mv $F away", "cp $F away; head -c 50000 $F >old; mv old $F"] {
        script(mishap);
        validator.await_health("put back any file that was moved out of blocks/");
        assert!(chain.network.status("node-1", &validator).contains("no backup has are lost"));
        validator.await_blocks(2);
        script("mv away $F");
        until("the blocks", || validator.metric("timecoin_damaged_blocks") == 0);
    }
}
