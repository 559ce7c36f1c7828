//! Every command that writes survives a kill, a power loss and a full disk at each change (D-30).
//!
//! `INTERRUPTIONS=all` tries every change instead of a slice, as `.ci/long interruptions` does.
//! `INTERRUPTED_TIMED` names another program to try, such as a released one.

mod image;
mod trial;

use super::space::long_chain;
use super::{Chain, Layout, SHORT, flip};
use crate::relaunch::stopped::Stopped;
use std::sync::OnceLock;
use timecoin_harness::{EPOCH_BLOCKS, Node, remove_bootstrap};
use trial::Trial;

const NAME: &str = "node-1";
const PRUNE: &str = "db prune --keep-epochs 12";
/// A node that prunes at its start. Without its key it adds no blocks, so all runs are alike.
const PRUNING_NODE: &str = "run --validator-key= --set node.keep_epochs=12";
const SIGNS: &str = "timed --json history show | grep -q '\"signing\":\"enabled\"'";

fn short_chain(layout: Layout) -> Chain {
    static MADE: [OnceLock<Vec<u8>>; 2] = [const { OnceLock::new() }; 2];
    Chain::shared(&MADE, layout, Chain::stopped)
}

fn try_on(chain: &Chain, trial: Trial<'_>) {
    chain.script(NAME, "cp ../genesis.toml .", 0);
    trial.run(&chain.network.path(NAME));
}

fn keeping_all(command: &str) -> Trial<'_> {
    Trial { command, kept: SHORT, ..Trial::default() }
}

fn pruning(command: &str) -> Trial<'_> {
    let done = "timed db stats | grep -qE '^blocks [0-9]{2,} to'";
    Trial { command, starts_at_once: true, done, kept: 12 * EPOCH_BLOCKS, ..Trial::default() }
}

/// Regression test: the start failed, and the repair then lost all blocks.
#[test]
fn compacting_d_30() {
    try_on(&short_chain(Layout::Table), Trial { starts_at_once: true, ..keeping_all("db compact") });
}

#[test]
fn pruning_the_table() {
    try_on(&short_chain(Layout::Table), pruning(PRUNE));
}

#[test]
fn pruning_segments() {
    let chain = long_chain(Layout::Segments);
    // This leaves one segment to delete, and fewer changes to try.
    let epochs = (chain.last_block() - 1_700) / EPOCH_BLOCKS;
    chain.script(NAME, &format!("timed db prune --keep-epochs {epochs}; test -e data/blocks/0000001024.blocks"), 0);
    try_on(&chain, pruning(PRUNE));
}

/// Its start also migrates the directory (D-26).
#[test]
fn a_node_that_prunes_and_compacts_its_table() {
    try_on(&short_chain(Layout::Table), pruning(PRUNING_NODE));
}

#[test]
fn a_node_that_compacts_its_ledger() {
    let chain = short_chain(Layout::Segments);
    let flags = ["--validator-key=", "--set=node.keep_epochs=12", "--log-level=timecoin_node::sync::keep=debug"];
    let node = Node::start(chain.validator().args(flags));
    chain.network.await_log(NAME, "old blocks were removed");
    node.stop("-TERM");
    try_on(&chain, pruning(PRUNING_NODE));
    let _node = Node::start(&mut chain.validator());
    chain.network.await_log(NAME, "compacting the ledger");
}

#[test]
fn a_node_that_adopts_a_snapshot() {
    let chain = short_chain(Layout::Segments);
    chain.prepare_gap();
    let done = "timed db stats | grep -q '^blocks 1 to .*after a gap'";
    let command = "run --validator-key= --set node.keep_epochs=1000";
    try_on(&chain, Trial { command, starts_at_once: true, done, kept: 1, ..Trial::default() });
}

#[test]
fn repairing_the_table() {
    for has_migrated in [false, true] {
        // A shared chain does not know its payments.
        let chain = Chain::stopped(Layout::Table);
        if has_migrated {
            Node::start(chain.validator().arg("--validator-key=")).stop("-TERM");
        }
        let (file, offsets) = chain.place_of(NAME, 1);
        flip(&file, offsets);
        chain.script(NAME, "cp data/blocks.redb before", 0);
        let done = "cmp before data/blocks.redb.saved-1 || cmp before data/blocks.redb.saved-2";
        try_on(&chain, Trial { done, ..keeping_all("db repair") });
    }
}

#[test]
fn repairing_the_ledger() {
    let chain = short_chain(Layout::Segments);
    chain.script(NAME, "truncate --size 8192 data/ledger.redb; cp data/ledger.redb before", 0);
    let done = "cmp before data/ledger.redb.saved-1 || cmp before data/ledger.redb.saved-2";
    try_on(&chain, Trial { done, ..keeping_all("db repair") });
}

#[test]
fn backing_up() {
    let chain = short_chain(Layout::Segments);
    let first = Trial { done: "rm -r data; mv backup data", ..keeping_all("db backup backup") };
    try_on(&chain, first);
    chain.script(NAME, "timed db backup backup", 0);
    chain.export_later();
    try_on(&chain, first);
    chain.script(NAME, &format!("rm -r backup; timed {PRUNE}"), 0);
    try_on(&chain, Trial { kept: 12 * EPOCH_BLOCKS, ..first });
}

#[test]
fn importing_a_snapshot() {
    let chain = short_chain(Layout::Segments);
    chain.export_later();
    chain.script(NAME, "rm -r data", 0);
    try_on(
        &chain,
        Trial { command: "snapshot import snapshot", refusal: Some("already"), kept: 1, ..Trial::default() },
    );
}

#[test]
fn moving_a_vote_history() {
    let chain = short_chain(Layout::Segments);
    let one_copy = &format!("if test -e moved && {SIGNS}; then exit 1; fi");
    let done = &format!("{one_copy}; timed history import moved");
    let refusal = Some("moved exists");
    try_on(&chain, Trial { always: one_copy, refusal, done, ..keeping_all("history export moved") });

    let done = &format!("test ! -e moved; {SIGNS}");
    for before in ["timed history export --validator-key validator.key moved", "rm validator.key.history"] {
        chain.script(NAME, before, 0);
        try_on(&chain, Trial { refusal: Some("moved does not exist"), done, ..keeping_all("history import moved") });
    }
}

#[test]
fn switching_to_a_relaunch() {
    let mut net = Stopped::new();
    net.build();
    remove_bootstrap(&net.path("relaunch/genesis.toml"));
    net.run("mv relaunch net/node-1/");
    let blocks = "--config data/old-chain/config.toml --validator-key=";
    Trial { command: "relaunch switch", done: SIGNS, blocks, kept: 43, ..Trial::default() }
        .run(&net.path("net/node-1"));
}
