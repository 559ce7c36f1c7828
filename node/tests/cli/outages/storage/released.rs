//! Directories that the maintenance of released programs has left.

use super::{Chain, Layout, flip};
use serde_json::json;
use timecoin_harness::Node;

/// Returns a chain with two followers:
///
/// - `torn` has blocks 1 to 233. `timed db compact` of 7590b2e was killed at its seventh write.
/// - `pruned` had a gap after block 233 under 7590b2e, and was then pruned by 0.2.0.
fn unpacked() -> Chain {
    let chain = Chain::new(Layout::Table);
    let archive: &[u8] = include_bytes!("../../../data/upkeep-7590b2e.tar.zst");
    let archive = ruzstd::decoding::StreamingDecoder::new(archive).unwrap();
    tar::Archive::new(archive).unpack(chain.network.path("")).unwrap();
    chain.script("", "for node in torn pruned; do mv $node data; mkdir $node; mv data $node/; done", 0);
    chain
}

#[test]
fn a_compaction_that_was_killed_earlier_has_lost_no_block_d_30() {
    let chain = unpacked();
    assert!(chain.script("torn", "timed db verify", 0).contains("blocks 1 to 233,"));
    assert!(chain.script("torn", "timed db backup backup", 0).contains("backup has blocks 1 to 233,"));
    assert!(chain.script("torn", "timed db repair", 0).contains("nothing was changed"));
    Node::start(&mut chain.archive("torn")).await_height(233);
}

#[test]
fn a_repair_reads_the_earlier_commit_if_neither_is_complete() {
    let chain = unpacked();
    let file = chain.data("torn").join("blocks.redb");
    let bytes = std::fs::read(&file).unwrap();
    let is_leaf_of_block = |page: &[u8]| page[0] == 1 && page[..100].windows(8).any(|key| key == 100_u64.to_le_bytes());
    flip(&file, (0..bytes.len()).step_by(4_096).filter(|at| is_leaf_of_block(&bytes[*at..])).map(|at| at + 200));
    let said = chain.script("torn", "cp data/blocks.redb before; timed --json db repair", 0);
    let said: serde_json::Value = serde_json::from_str(&said).unwrap();
    let [lost] = said["to_fetch"].as_array().unwrap().as_slice() else { panic!("{said}") };
    assert!(lost["first"].as_u64() > Some(90) && lost["last"].as_u64() < Some(110), "{said}");
    chain.script("torn", &format!("cmp before {}", said["saved"][0]), 0);
}

/// Regression test: the node listed them as kept, and asked its peers for them for ever.
#[test]
fn blocks_before_a_gap_that_an_earlier_program_has_pruned_are_not_claimed_d_28() {
    let chain = unpacked();
    let said = chain.script("pruned", "timed db verify; timed db stats; timed db backup backup", 0);
    assert!(!said.contains("blocks 1 to"), "{said}");
    let node = Node::start(&mut chain.archive("pruned"));
    assert_eq!(chain.ask("pruned", &node, "getblockchaininfo", json!([]))["result"]["gaps"], json!([]));
    assert!(chain.ask("pruned", &node, "getblock", json!([1]))["error"].is_object());
    assert_eq!(node.metric("timecoin_damaged_blocks"), 0);
}

#[test]
fn lost_blocks_before_a_gap_are_not_taken_for_pruned_ones() {
    let chain = Chain::stopped(Layout::Table);
    chain.prepare_gap();
    Node::start(&mut chain.validator()).stop("-TERM");
    let said = chain.script("node-1", "rm data/blocks.redb; timed db repair", 0);
    assert!(said.contains("lost on this disk: blocks 1 to"), "{said}");
}

/// Regression test: the ledger of the snapshot replaced the node's, which hid the earlier blocks.
#[test]
fn a_half_deleted_snapshot_is_not_adopted_again() {
    let chain = Chain::stopped(Layout::Segments);
    chain.prepare_gap();
    chain.script("node-1", "mkdir next; cp data/next/ledger.redb next/", 0);
    Node::start(&mut chain.validator()).stop("-TERM");
    chain.script("node-1", "mv next data/", 0);
    Node::start(&mut chain.validator()).stop("-TERM");
    assert!(chain.script("node-1", "timed db verify", 0).contains("blocks 1 to"));
}
