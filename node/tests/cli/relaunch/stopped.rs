//! Mistakes, interruptions and flags of a relaunch, on the files that a released program left.

use super::coins;
use crate::page::Reader;
use std::path::PathBuf;
use tempfile::TempDir;
use timecoin_common::files::read_key;
use timecoin_core::config::{GenesisFile, read_genesis};
use timecoin_harness::run;
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::transaction::Lock;

/// A stopped network of four validators, in `net/node-1` to `net/node-4`.
pub struct Stopped {
    pub reader: Reader,
    old: Genesis,
    _home: TempDir,
}

impl Stopped {
    pub fn new() -> Self {
        let archive: &[u8] = include_bytes!("../../data/network-dd84637.tar.zst");
        let home = tempfile::tempdir().unwrap();
        tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(&home).unwrap();
        let old = read_genesis(&home.path().join("net/genesis.toml")).unwrap();
        // The nodes must not dial the ports that they had when the files were made.
        let file = GenesisFile::new(old.clone());
        for node in (1..=4).map(|number| home.path().join(format!("net/node-{number}"))) {
            std::fs::write(node.join("genesis.toml"), file.to_toml().unwrap()).unwrap();
            std::fs::remove_file(node.join("data/peers.json")).unwrap();
        }
        Self { reader: Reader::new(home.path().to_owned()), old, _home: home }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.reader.home.join(name)
    }

    /// Runs a script in which `@N` stands for the configuration of a node, and returns its output. An export of
    /// such a node is confirmed.
    pub fn run(&mut self, script: &str) -> String {
        self.reader.run(&expand(script));
        self.reader.ran.out.clone()
    }

    /// Runs a script that must be refused for `cause`, and returns the message.
    pub fn refused(&mut self, script: &str, cause: &str) -> String {
        let ran = run(&mut self.reader.shell(&expand(script)));
        assert!(ran.code == 2 && ran.err.contains(cause), "{script}: {} {}{}", ran.code, ran.out, ran.err);
        ran.err
    }

    fn payout(&self, node: usize) -> Owner {
        let key = read_key(&self.path(&format!("net/node-{node}/validator.key"))).unwrap().public();
        let is_its_bond = |lock: &Lock| matches!(lock, Lock::Bond { validator, .. } if *validator == key);
        *self.old.outputs.iter().map(|output| &output.lock).find(|lock| is_its_bond(lock)).unwrap().owner()
    }

    /// Declares a node for the network `name`, in `NAME-NODE.toml`.
    fn declare(&mut self, node: usize, name: &str, payout: Owner) {
        let payout = address_text(&payout, self.old.network);
        let flags = format!("--network {name} --payout {payout} --host 127.0.0.1 --output {name}-{node}.toml");
        self.run(&format!("timed genesis join @{node} {flags}"));
    }

    /// Builds a network whose only validator is the first node.
    pub fn build(&mut self) {
        self.run("timed relaunch export @1 --output 1.export; timed relaunch export @2 --output 2.export");
        self.declare(1, "new", self.payout(1));
        self.run("timed relaunch build *.export new-1.toml");
    }

    pub fn signing(&mut self, node: usize) -> String {
        self.run(&format!("timed --json history show @{node}"));
        self.reader.ran.json()["signing"].as_str().unwrap().to_owned()
    }
}

fn expand(script: &str) -> String {
    (1..=5).fold(script.replace("relaunch export @", "relaunch export --chain-has-stopped @"), |it, node| {
        it.replace(&format!("@{node}"), &format!("--config net/node-{node}/config.toml"))
    })
}

#[test]
fn an_export_ends_the_validator_on_the_old_network_and_can_be_repeated() {
    let mut net = Stopped::new();
    net.run("echo other > taken; timed history export @2 earlier; cp -p earlier copy; timed history import @2 earlier");
    net.refused("timed relaunch export @1 --output taken", "already exists with different content");
    assert_eq!(net.signing(1), "enabled");
    net.run("echo 'the draft of an interrupted export' > first.part");
    net.run("timed relaunch export @1 --output first; timed relaunch export @1 --output again; cmp first again");
    assert_eq!(net.run("find . -maxdepth 1 -name '*.part'"), "");
    net.refused("timed run @1", "was exported and ended");
    net.refused("timed history create @1 --never-signed", "vote history");
    net.run("timed relaunch export @2");
    net.refused("timed history import @2 copy", "newer than the one to be imported");
}

#[test]
fn a_node_whose_blocks_are_behind_its_vote_history_exports_once_they_are_back() {
    let mut net = Stopped::new();
    net.run("cp net/node-1/validator.key.history before; mv net/node-1/data away");
    net.refused("timed relaunch export @1", "the blocks of this node end at 0, but its vote history has seen block");
    drop(timecoin_core::store::Store::open(&net.path("net/node-1/data"), &net.old).unwrap());
    net.refused("timed relaunch export @1", "Bring back the node's data directory");
    net.run("cmp before net/node-1/validator.key.history; rm -r net/node-1/data; mv away net/node-1/data");
    assert!(net.run("timed relaunch export @1").contains("signs nothing more"));
}

/// Operators may build with a later program than the one that exported.
#[test]
fn exports_of_version_1_yield_the_same_genesis_in_every_release() {
    let mut net = Stopped::new();
    let archive: &[u8] = include_bytes!("../../data/relaunch-1.tar.zst");
    tar::Archive::new(ruzstd::decoding::StreamingDecoder::new(archive).unwrap()).unpack(net.path("")).unwrap();
    net.run("timed relaunch build *.export new-1.toml --rules 1 && cmp relaunch/carried.json expected/carried.json");
    net.run("timed relaunch build *.export new-1.toml --output newest");
    let genesis = |directory: &str| read_genesis(&net.path(directory).join("genesis.toml")).unwrap();
    let mut expected = genesis("expected");
    assert_eq!(genesis("relaunch"), expected);
    expected.begin_with(timecoin_protocol::rules::RuleSet::NEWEST);
    assert_eq!(genesis("newest"), expected);
}

#[test]
fn a_node_that_lost_its_blocks_exports_once_it_has_fetched_them() {
    let mut net = Stopped::new();
    net.run("rm -r net/node-1/data");
    net.refused("timed relaunch export @1", "run the node until it has fetched the blocks");
    net.reader.start("net/node-2");
    net.reader.start("net/node-1");
    net.run("until [ $(time-cli --cookie net/node-1/data/rpc.cookie getblockcount) = 43 ]; do sleep 0.1; done");
    net.reader.stop("net/node-1");
    assert!(net.run("timed relaunch export @1").contains("after block 43"));
    assert!(!net.reader.ran.err.contains("no weight"), "{}", net.reader.ran.err);
}

#[test]
fn a_killed_node_and_a_follower_without_early_blocks_export_the_same_ledger_and_switch() {
    let mut net = Stopped::new();
    net.build();
    net.run(
        "timed init --dir net/node-5 --genesis net/node-1/genesis.toml; timed snapshot import @5 chain-43.snapshot",
    );
    let follower = "@5 --set validator.key_file=";
    // The fourth node was killed before its first checkpoint.
    net.run(&format!("timed relaunch export @4 --output killed; timed relaunch export {follower} --output follower"));
    for export in ["killed", "follower"] {
        net.run(&format!("timed relaunch build {export} new-1.toml --accept-loss --output of-{export}"));
        net.run(&format!("diff -r relaunch of-{export}"));
    }
    net.run(&format!("timed relaunch switch {follower}; timed relaunch switch @4"));
    for node in ["net/node-4/data/old-chain", "net/node-5/data/old-chain"] {
        net.reader.start(node);
        assert_eq!(net.run(&format!("time-cli --cookie {node}/data/rpc.cookie getblockcount")), "43\n");
        net.reader.stop(node);
    }
}

#[test]
fn vouching_gives_an_export_no_weight_d_33() {
    let mut net = Stopped::new();
    net.run("rm net/node-2/validator.key.history; timed history create @2 --never-signed; timed relaunch export @2");
    assert!(net.reader.ran.err.contains("stands for no weight"), "{}", net.reader.ran.err);
}

#[test]
fn only_complete_vote_histories_count_and_too_few_need_a_flag() {
    let mut net = Stopped::new();
    net.run("timed relaunch export @1; rm net/node-2/validator.key.history; timed relaunch export @2");
    assert!(net.reader.ran.err.contains("stands for no weight"), "{}", net.reader.ran.err);
    net.run("timed relaunch export @3 --set validator.key_file=");
    assert_eq!(net.signing(3), "enabled");
    net.declare(1, "new", net.payout(1));
    net.refused("timed relaunch build *.export new-1.toml", "stand for 25.0 % of the weight");
    net.run("cat receipt-block.txt receipt-final.txt | fold -w 70 | sed 's/$/\\r/' > mailed.txt");
    net.run("timed relaunch build *.export new-1.toml mailed.txt --accept-loss");
    assert!(net.reader.ran.err.contains("may be missing"), "{}", net.reader.ran.err);
    net.run("head -c 500 receipt-final.txt > cut.txt; head -c 9 follower-*.export > cut.export");
    net.refused(
        "timed relaunch build follower-*.export new-1.toml cut.txt",
        "cut.txt: not a receipt, or a damaged one",
    );
    net.refused("timed relaunch build *.export new-1.toml", "cut.export is not a valid export: it is incomplete");
    net.refused("timed relaunch build new-1.toml", "none of the files is an export");
}

#[test]
fn a_newcomer_is_bonded_from_carried_money_and_the_order_of_files_changes_no_byte() {
    let mut net = Stopped::new();
    net.build();
    let before = coins(&net.path("relaunch/genesis.toml"));
    let owner = net.payout(4);
    let address = address_text(&owner, net.old.network);
    net.run("timed init --dir net/node-5");
    net.declare(5, "new", owner);
    let build = "timed relaunch build --start '2099-01-01 01:00 +01:00'";
    let all = format!("{build} 1.export 2.export new-1.toml new-5.toml --output one");
    net.refused(&all, &format!("pass --bond {address}=AMOUNT"));
    net.refused(&format!("{all} --bond {address}=90000000"), "too little for a bond");
    net.refused(&format!("{all} --bond {address}=2000 --bond {address}=3000"), "once");
    let said = net.run(&format!("{all} --bond {address}=2000"));
    assert!(said.contains("starts at Thu, 01 Jan 2099 00:00:00 GMT") && said.contains("payments a second"), "{said}");
    net.run(&format!(
        "{build} new-5.toml 2.export new-1.toml 1.export --bond {address}=2000 --output two; diff -r one two"
    ));
    assert_eq!(coins(&net.path("one/genesis.toml"))[&owner], before[&owner] - 200_000_000_000);
    let supply = |name| read_genesis(&net.path(name)).unwrap().supply();
    assert_eq!(supply("one/genesis.toml"), supply("relaunch/genesis.toml"));
    net.run("cp one/genesis.toml net/node-5/");
    net.reader.start("net/node-5");
    assert!(net.run("time-cli --cookie net/node-5/data/rpc.cookie getblockchaininfo").contains("new+"));

    let name = net.old.name.clone();
    net.declare(1, &name, net.payout(1));
    net.refused(&format!("timed relaunch build *.export {name}-1.toml"), "the name of the old network");
}

#[test]
fn a_switch_refuses_what_would_not_start() {
    let mut net = Stopped::new();
    net.build();
    let checkpoint = format!("--set network.checkpoints=7:{}:1", "ab".repeat(32));
    net.refused(&format!("timed relaunch switch @1 {checkpoint}"), "remove them first");
    net.run(
        "cp -r relaunch changed; sed -i.bak 's/\"old_height\": /&1/' changed/carried.json; timed init --output other",
    );
    net.refused("timed relaunch switch @1 changed", "carried.json is damaged");
    net.refused("timed relaunch switch --config other/node-1/config.toml", "but this node is on");
    net.run("cp relaunch/genesis.toml net/node-1/");
    net.refused("timed relaunch switch @1", "put the old genesis file back");
    net.run("cp net/node-2/genesis.toml net/node-1/; timed relaunch switch @1");
    assert_eq!(net.signing(1), "enabled");
}

#[test]
fn an_interrupted_switch_starts_no_node_and_a_repeated_one_keeps_the_new_votes() {
    let mut net = Stopped::new();
    net.build();
    // A directory in the way stops the switch after it has replaced the genesis file.
    net.run("mkdir net/node-1/validator.key.history.part; ! timed relaunch switch @1");
    net.refused("timed run @1", "belongs to the network with genesis");
    net.run("rmdir net/node-1/validator.key.history.part; timed relaunch switch @1");
    // The state of a switch that was killed before it moved the last file.
    net.run("cd net/node-1/data; mv old-chain/data/blocks.redb .; mv old-chain old-chain.part");
    net.refused("timed run @1", "belongs to the network with genesis");
    net.run("timed relaunch switch @1; timed db verify --config net/node-1/data/old-chain/config.toml");
    net.refused(
        "timed run @1 --genesis net/node-2/genesis.toml --data-dir empty",
        "the vote history belongs to the network",
    );

    net.reader.start("net/node-1");
    net.run("until [ $(time-cli --cookie net/node-1/data/rpc.cookie getblockcount) -gt 0 ]; do sleep 0.1; done");
    net.reader.stop("net/node-1");
    net.run("timed relaunch switch @1; timed --json history show @1 | grep '\"voted_height\":[1-9]'");

    // A second relaunch keeps both old chains.
    net.declare(1, "newer", net.payout(1));
    net.run("timed relaunch export @1 --output second; timed relaunch build second newer-1.toml --output again");
    net.run("timed relaunch switch @1 again; cd net/node-1/data/old-chain; test -f data/old-chain/data/blocks.redb");
    net.run("cmp relaunch/carried.json net/node-1/data/old-chain/carried.json");
}
