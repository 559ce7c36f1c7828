//! Stages the halts of `node/docs/RECOVERY.md` with real nodes, and follows the page verbatim.
#![cfg(unix)]

use crate::page::{Reader, section};
use std::fs;
use tempfile::TempDir;
use timecoin_core::config::GenesisFile;
use timecoin_core::store::{HistoryAt, Store};
use timecoin_harness::{run, until};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::engine::{Cause, Journal, Record, Suspension};
use timecoin_protocol::validator::Epoch;

const PAGE: &str = include_str!("../../../docs/RECOVERY.md");
const NODES: [&str; 4] = ["my-node", "node-2", "node-3", "node-4"];
/// An epoch that no test outlasts.
const LONG_EPOCH: u64 = 100_000;

/// Returns a reader with the directories of four validators, which have not started.
fn network(epoch_blocks: u64) -> (TempDir, Reader) {
    let directory = tempfile::tempdir().unwrap();
    let mut reader = Reader::new(directory.path().to_owned());
    reader.run(&format!("timed init --validators 4 --block-time 200 --epoch-blocks {epoch_blocks} --output network"));
    reader.run("mv network/* . && mv node-1 my-node");
    (directory, reader)
}

/// Returns a running network in which every validator has voted.
fn running(epoch_blocks: u64) -> (TempDir, Reader) {
    let (directory, mut reader) = network(epoch_blocks);
    NODES.iter().for_each(|node| reader.start(node));
    NODES.iter().for_each(|node| says(&mut reader, node, "This node votes, … It has earned …"));
    // That status also holds before the first vote.
    NODES.iter().for_each(|node| until(&format!("a block that {node} signs"), || has_signed(&mut reader, node)));
    (directory, reader)
}

fn has_signed(reader: &mut Reader, node: &str) -> bool {
    reader.run(&format!("time-cli --json --cookie {node}/data/rpc.cookie masternodestatus"));
    serde_json::from_str::<serde_json::Value>(&reader.ran.out).unwrap()["signed_last_block"] == true
}

fn says(reader: &mut Reader, node: &str, pattern: &str) {
    reader.run(&format!("timed validator status --config {node}/config.toml | tr '\\n' ' '"));
    reader.expect(pattern);
}

/// Waits until `node` has three more blocks.
fn blocks_go_on(reader: &mut Reader, node: &str) {
    let mut height = || {
        reader.run(&format!("time-cli --cookie {node}/data/rpc.cookie getblockcount"));
        reader.ran.out.trim().parse::<u64>().unwrap()
    };
    let first = height();
    until(&format!("three blocks after {first}"), || height() >= first + 3);
}

/// Follows a section of the page for `node`.
fn follow(reader: &mut Reader, heading: &str, node: &str) {
    reader.follow(&section(PAGE, heading).replace("my-node", node), |reader, step| {
        assert_eq!(step, format!("put back {node}"));
        reader.run(&format!("rm -r {node}/data && mv {node}/unmounted {node}/data"));
    });
}

fn is_mended(reader: &mut Reader) {
    follow(reader, "A third of the weight does not sign", "my-node");
    blocks_go_on(reader, "my-node");
}

/// Restarts `nodes` after running `script` for each, with `NODE` replaced by its directory.
fn restart_after(reader: &mut Reader, nodes: &[&str], script: &str) {
    nodes.iter().for_each(|node| reader.stop(node));
    nodes.iter().for_each(|node| reader.run(&script.replace("NODE", node)));
    nodes.iter().for_each(|node| reader.start(node));
}

#[test]
fn a_data_directory_that_no_peer_can_replace_is_put_back_d_16() {
    let (_directory, mut reader) = running(LONG_EPOCH);
    restart_after(&mut reader, &NODES, "mv NODE/data NODE/unmounted");
    says(&mut reader, "my-node", "…is intact; … If no peer has that block, waiting does not help: …");
    reader.kill("node-2");
    reader.start("node-2");
    NODES.iter().for_each(|node| follow(&mut reader, "The data directory is lost", node));
    is_mended(&mut reader);
}

#[test]
fn the_real_history_is_imported_over_a_new_one_d_19() {
    let (_directory, mut reader) = running(LONG_EPOCH);
    // The new machine fetches blocks that the old one never had.
    restart_after(&mut reader, &NODES[..1], "cp -r my-node old-node && rm my-node/validator.key.history");
    says(&mut reader, "my-node", "…signing is disabled. … Nothing needs to be done. Its blocks …");
    blocks_go_on(&mut reader, "my-node");
    reader.kill("node-2");
    says(
        &mut reader,
        "my-node",
        "… Waiting helps only while blocks are decided; otherwise follow RECOVERY.md. Its blocks …",
    );
    follow(&mut reader, "The real history is on another machine", "my-node");
    is_mended(&mut reader);
}

/// Regression test: the new history was "older than the blocks".
#[test]
fn a_key_that_never_signed_is_vouched_for_on_a_node_with_blocks_d_16() {
    let (_directory, mut reader) = network(LONG_EPOCH);
    reader.run("rm my-node/validator.key.history");
    NODES.iter().for_each(|node| reader.start(node));
    blocks_go_on(&mut reader, "my-node");
    reader.kill("node-2");
    follow(&mut reader, "The key has signed nothing that still counts", "my-node");
    is_mended(&mut reader);
}

#[test]
fn all_validators_lose_their_histories_and_are_vouched_for_d_16() {
    let (_directory, mut reader) = running(LONG_EPOCH);
    restart_after(&mut reader, &NODES, "rm NODE/validator.key.history");
    let heights = |reader: &mut Reader| {
        NODES.map(|node| {
            reader.run(&format!("time-cli --cookie {node}/data/rpc.cookie getblockcount"));
            reader.ran.out.clone()
        })
    };
    until("equal heights", || heights(&mut reader).windows(2).all(|pair| pair[0] == pair[1]));
    restart_after(&mut reader, &NODES, "timed history create --config NODE/config.toml --never-signed");
    is_mended(&mut reader);
}

/// Returns a testnet whose validators were all restored from an old image, and have heard its follower. Their real
/// histories are in `old-disk/`. Also returns a script that fails if a block of the follower is replaced.
fn restored_from_an_image() -> (TempDir, Reader, String) {
    let (directory, mut reader) = network(1_000);
    let mut file = GenesisFile::read(&directory.path().join("genesis.toml")).unwrap();
    file.genesis.network = NetworkKind::Testnet;
    fs::write(directory.path().join("genesis.toml"), file.to_toml().unwrap()).unwrap();
    reader.run("for node in my-node node-?; do cp genesis.toml $node/; done");
    reader.run("timed init --dir follower --genesis genesis.toml; mkdir image old-disk");
    NODES.iter().chain(&["follower"]).for_each(|node| reader.start(node));
    blocks_go_on(&mut reader, "follower");
    restart_after(&mut reader, &NODES, "cp -a NODE image/");
    (0..2).for_each(|_| blocks_go_on(&mut reader, "follower"));
    NODES.iter().for_each(|node| reader.stop(node));
    let follower = "time-cli --cookie follower/data/rpc.cookie";
    reader.run(&format!("top=$({follower} getblockcount); echo $top $({follower} getblockhash $top)"));
    let (top, hash) = reader.ran.out.trim().split_once(' ').unwrap();
    let has_block = format!("time-cli --cookie my-node/data/rpc.cookie getblockhash {top} | grep {hash}");

    // The validators find each other, and only then does the follower come.
    reader.stop("follower");
    reader.run("mv my-node node-? old-disk/; mv image/* .; rm -r .cache/timecoin");
    NODES.iter().chain(&["follower"]).for_each(|node| reader.start(node));
    for node in NODES {
        says(&mut reader, node, "…signing is disabled. … bring the real vote history … vouch … Or relaunch: …");
        until("the follower's last block", || run(&mut reader.shell(&has_block.replace("my-node", node))).code == 0);
    }
    NODES.iter().for_each(|node| reader.stop(node));
    (directory, reader, has_block)
}

/// Regression test: the restored validators signed other blocks before any follower had connected.
#[test]
fn a_restored_quorum_goes_on_from_the_followers_blocks_with_its_real_histories_d_18() {
    let (_directory, mut reader, has_block) = restored_from_an_image();
    NODES.iter().for_each(|node| follow(&mut reader, "With the real vote history", node));
    is_mended(&mut reader);
    reader.run(&has_block);
}

#[test]
fn a_restored_quorum_goes_on_from_the_followers_blocks_after_vouching_d_18() {
    let (_directory, mut reader, has_block) = restored_from_an_image();
    reader.stop("follower");
    NODES.iter().for_each(|node| follow(&mut reader, "By vouching", node));
    is_mended(&mut reader);
    reader.run(&has_block);
}

#[test]
fn a_wait_that_a_wrong_date_made_long_starts_again_d_15() {
    let (directory, mut reader) = running(5);
    reader.stop("my-node");
    let node = directory.path().join("my-node");
    let key = timecoin_common::files::read_key(&node.join("validator.key")).unwrap().public();
    let history = HistoryAt { path: node.join("validator.key.history"), key };
    let genesis = GenesisFile::read(&directory.path().join("genesis.toml")).unwrap().genesis;
    let after_ms = timecoin_core::clock::date().millis() + 365 * 86_400_000;
    let suspension = Suspension { cause: Cause::Missing, after_epoch: Epoch(0), after_ms };
    let mut opened = Store::open_with(&node.join("data"), &genesis, Some(&history)).unwrap();
    opened.journal.append(&[Record::Suspension(Some(suspension))]).unwrap();
    drop(opened);
    reader.start("my-node");
    says(&mut reader, "my-node", "… A wrong date has made this wait long; …");
    follow(&mut reader, "A wrong date has made the wait long", "my-node");
    is_mended(&mut reader);
}

/// Regression test: the standby signed only from the next epoch on.
#[test]
fn a_synced_standby_signs_in_the_same_epoch_d_16() {
    let (_directory, mut reader) = running(LONG_EPOCH);
    reader.run("timed init --dir standby --genesis genesis.toml");
    reader.start("standby");
    says(&mut reader, "standby", "This node does not vote: no money is bonded …");
    // The standby gets blocks that the validator never had.
    let page = section(include_str!("../../../docs/MOVING.md"), "A standby takes over");
    let page = page.replace("<!-- stop standby", "<!-- blocks -->\n<!-- stop standby");
    reader.follow(&page, |reader, _| blocks_go_on(reader, "standby"));
    reader.kill("node-2");
    says(&mut reader, "standby", "This node votes, with 25.0 % …");
    blocks_go_on(&mut reader, "standby");
}

#[test]
fn a_node_leaves_a_genesis_with_a_mistyped_date() {
    let (directory, mut reader) = network(LONG_EPOCH);
    reader.run("mkdir new && cp genesis.toml new/");
    let mut wrong = GenesisFile::read(&directory.path().join("genesis.toml")).unwrap();
    wrong.genesis.time_ms *= 2;
    fs::write(directory.path().join("my-node/genesis.toml"), wrong.to_toml().unwrap()).unwrap();
    reader.start("my-node");
    says(&mut reader, "my-node", "This node waits for the first block: the network starts in … days, …");
    NODES[1..3].iter().for_each(|node| reader.start(node));
    follow(&mut reader, "A testnet is reset", "my-node");
    is_mended(&mut reader);
}

/// Regression test: the error advised another history file, which disabled signing at every founder.
#[test]
fn a_reset_network_runs_with_the_old_keys() {
    let (_directory, mut reader) = running(LONG_EPOCH);
    reader.run("mkdir new; sed 's/^name = .*/name = \"second\"/' genesis.toml > new/genesis.toml");
    reader.stop("node-4");
    reader.run("rm -r node-4/data; cp new/genesis.toml node-4/");
    let ran = run(&mut reader.shell("exec timed --config node-4/config.toml"));
    assert!(ran.code == 2 && ran.err.contains("\"A testnet is reset\" in RECOVERY.md"), "{}", ran.err);
    assert!(!ran.err.contains("history_file") && !reader.home.join("node-4/data").exists(), "{}", ran.err);
    NODES[..3].iter().for_each(|node| follow(&mut reader, "A testnet is reset", node));
    blocks_go_on(&mut reader, "my-node");
}

/// Regression test: operators who started early were told to set the date of their machines.
#[test]
fn validators_that_start_early_hear_when_the_network_starts_and_who_is_there() {
    let (directory, mut reader) = network(LONG_EPOCH);
    let mut file = GenesisFile::read(&directory.path().join("genesis.toml")).unwrap();
    file.genesis.time_ms = timecoin_core::clock::date().millis() + 7_200_000;
    for node in &NODES[..3] {
        fs::write(directory.path().join(node).join("genesis.toml"), file.to_toml().unwrap()).unwrap();
        reader.start(node);
    }
    let expected = "This node waits for the first block: the network starts in 2 h, on …; 3 of 4 validators are there, with 75 % of the voting \
                    weight; there: …; missing: ….";
    says(&mut reader, "my-node", expected);
    assert!(!reader.ran.out.contains("clock"), "{}", reader.ran.out);
}
