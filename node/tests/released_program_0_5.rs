//! A program written against the API that version 0.5.0 (b8e9acc) has added. Never edit it: if it stops compiling,
//! the programs of users do, too.
//!
//! It spells out types, since `cargo-semver-checks` does not notice when one changes.

use timecoin_node::node::NodeError;
use timecoin_protocol::engine::{Engine, MemoryLedger, Time};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{MerklePath, MerkleTree, Txid, merkle_path};
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::trust::{SignedHeader, TrustedSet};

const _: fn(String) -> NodeError = NodeError::SelfTest;
const _: fn(&mut Engine<MemoryLedger>, Time, bool) = Engine::set_hearing;
const _: fn(&Engine<MemoryLedger>) -> bool = Engine::has_gap;
const _: fn(&Receipt) -> bool = Receipt::fits;
const _: fn(&mut Receipt, &Genesis) = Receipt::describe;
const _: fn(&TrustedSet, &SignedHeader) -> bool = TrustedSet::can_skip_to;

#[test]
fn a_tree_gives_the_paths_of_its_transactions() {
    let txids = [Txid([1; 32]), Txid([2; 32]), Txid([3; 32])];
    let path: Option<MerklePath> = MerkleTree::new(&txids).path(2_usize);
    assert!(path.is_some());
    assert_eq!(path, merkle_path(&txids, 2));
}
