//! Disks that age and decay under real nodes (`STORE.md`).
#![cfg(target_os = "linux")]

mod backups;
mod budget;
mod decay;
mod gaps;
mod interruptions;
mod links;
mod released;
mod seeds;
mod space;
#[path = "../../../node/store/support/table.rs"]
mod table;

use base64::Engine;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use timecoin_core::config::GenesisFile;
use timecoin_harness::{NetworkDirectory, Node, Ran, http, run, until};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::codec::encode;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{coin, genesis_output, key, spend};

const TIMED: &str = env!("CARGO_BIN_EXE_timed");
/// Length of a short chain, most of which can be pruned.
const SHORT: u64 = 150;
/// A start in a script, on free ports.
const START: &str =
    "timed run --validator-key= --set=network.listen=/ip4/127.0.0.1/tcp/0 --set={rpc,metrics,web}.listen=127.0.0.1:0";
const COINS: usize = 200;
const COIN: u64 = 1_000_000;

/// The place of a stopped node's blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    /// `blocks.redb`, as 0.8.0 leaves them in a network that stays with rule set 2.
    Table,
    /// `blocks/`, in a network that takes all rule sets.
    Segments,
}

impl Layout {
    /// Waits until a node has the rules that go with this layout.
    fn await_at(self, node: &Node) {
        let set = if self == Self::Table { 2 } else { 3 };
        until("the rules", || node.metric("timecoin_rule_set") >= set);
    }
}

/// A network of one validator with fast blocks, and a user with coins.
struct Chain {
    network: NetworkDirectory,
    layout: Layout,
    user: SecretKey,
    first_coin: usize,
    paid: Vec<Transaction>,
}

impl Chain {
    fn new(layout: Layout) -> Self {
        let (network, user) = (NetworkDirectory::new(1), key(9, 0));
        let mut file = GenesisFile::read(&network.path("genesis.toml")).unwrap();
        file.genesis.begin_with(timecoin_protocol::rules::RuleSet::FIRST);
        let first_coin = file.genesis.outputs.len();
        file.genesis.outputs.extend(std::iter::repeat_n(coin(&user.public(), COIN), COINS));
        file.genesis.params.block_interval_ms = 20;
        std::fs::write(network.path("genesis.toml"), file.to_toml().unwrap()).unwrap();
        Self { network, layout, user, first_coin, paid: Vec::new() }
    }

    /// Returns a chain with payments whose validator has stopped after [`SHORT`] blocks or a few more.
    fn stopped(layout: Layout) -> Self {
        let mut chain = Self::new(layout);
        let validator = Node::start(&mut chain.validator());
        layout.await_at(&validator);
        validator.await_height(15);
        chain.pay("node-1", &validator, 3);
        validator.await_height(SHORT.max(validator.height() + 30));
        validator.stop("-TERM");
        chain.lay_out("node-1");
        chain
    }

    /// Puts the blocks of a node that has ended where the layout has them.
    fn lay_out(&self, name: &str) {
        if self.layout == Layout::Table {
            table::move_to_table(&self.data(name), 10);
        }
    }

    /// Returns a copy of the files of a stopped chain. `make` runs once per layout, and `archives` keeps its result.
    fn shared(archives: &[OnceLock<Vec<u8>>; 2], layout: Layout, make: fn(Layout) -> Self) -> Self {
        let archive = archives[usize::from(layout == Layout::Table)].get_or_init(|| {
            let mut archive = tar::Builder::new(Vec::new());
            archive.append_dir_all(".", make(layout).network.path("")).unwrap();
            archive.into_inner().unwrap()
        });
        let chain = Self::new(layout);
        tar::Archive::new(archive.as_slice()).unpack(chain.network.path("")).unwrap();
        chain.script("", "chmod 600 node-1/*.key", 0);
        chain
    }

    /// Returns the height at which the validator has stopped.
    ///
    /// A validator goes on while its test waits for the processor, so a stop comes any number of blocks
    /// late. A test that needs an upper bound must derive it from this height.
    fn last_block(&self) -> u64 {
        run(&mut self.shell("node-1", "timed --json db stats")).ok().json()["last_block"].as_u64().unwrap()
    }

    /// Adds at least three blocks, and exports the validator's file `snapshot`. The last block of an epoch has none.
    fn export_later(&self) {
        loop {
            let validator = Node::start(&mut self.validator());
            validator.await_blocks(3);
            validator.stop("-TERM");
            let export = run(&mut self.shell("node-1", "timed snapshot export snapshot"));
            if export.code == 0 {
                return;
            }
            export.fails_with("the block closes an epoch");
        }
    }

    /// Makes the stopped validator adopt a later snapshot at its next start, which leaves a gap.
    fn prepare_gap(&self) {
        self.script("node-1", "cp -r data early", 0);
        self.export_later();
        self.script("node-1", "timed snapshot import --data-dir early/next snapshot; rm -r data; mv early data", 0);
    }

    fn validator(&self) -> Command {
        let mut timed = self.network.timed("node-1");
        timed.args((self.layout == Layout::Table).then_some("--set=consensus.rules_max=2"));
        timed
    }

    /// Returns the command for a follower that takes no snapshot.
    fn archive(&self, name: &str) -> Command {
        let mut timed = self.network.timed(name);
        timed.arg("--set=node.archive=true");
        timed
    }

    /// Makes `count` payments through the node `name`, each in a block of its own.
    fn pay(&mut self, name: &str, node: &Node, count: usize) {
        let network = GenesisFile::read(&self.network.path("genesis.toml")).unwrap().genesis.hash();
        for _ in 0..count {
            let (number, own) = (self.paid.len(), self.user.public());
            let input = (genesis_output(&network, self.first_coin + number), COIN);
            let payment =
                spend([input], [coin(&own, COIN / 2)], &format!("invoice {number:04}"), &[&self.user], &network);
            let (hex, txid) = (hex::encode(encode(&payment)), payment.txid());
            until("admission", || self.ask(name, node, "sendrawtransaction", json!([hex]))["result"].is_string());
            until("a block", || {
                self.ask(name, node, "gettransactionfinality", json!([txid]))["result"]["height"].is_u64()
            });
            self.paid.push(payment);
        }
    }

    fn address(&self) -> String {
        address_text(&Owner::from(&self.user.public()), NetworkKind::Devnet)
    }

    /// Sends a batch to the node `name`. Returns `None` if it does not answer.
    fn ask_all(&self, name: &str, node: &Node, calls: &[(&str, Value)]) -> Option<Vec<Value>> {
        let call =
            |(method, params): &(&str, Value)| json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        let body = Value::from_iter(calls.iter().map(call)).to_string();
        let cookie = std::fs::read_to_string(self.data(name).join("rpc.cookie")).ok()?;
        let login = base64::engine::general_purpose::STANDARD.encode(cookie.trim());
        let host = node.ready["rpc"].as_str()?.split('/').nth(2)?;
        let head = format!("Host: {host}\r\nAuthorization: Basic {login}\r\nContent-Length: {}", body.len());
        let request = format!("POST / HTTP/1.0\r\nContent-Type: application/json\r\n{head}\r\n\r\n{body}");
        serde_json::from_str(http::ask(host, &request).ok()?.split_once("\r\n\r\n")?.1).ok()
    }

    fn ask(&self, name: &str, node: &Node, method: &str, params: Value) -> Value {
        self.ask_all(name, node, &[(method, params)]).expect("an answer").remove(0)
    }

    /// Returns the height of a payment's block.
    fn height_of(&self, name: &str, node: &Node, payment: usize) -> u64 {
        let txid = self.paid[payment].txid();
        self.ask(name, node, "gettransactionfinality", json!([txid]))["result"]["height"].as_u64().unwrap()
    }

    fn data(&self, name: &str) -> PathBuf {
        self.network.path(name).join("data")
    }

    fn shell(&self, name: &str, script: &str) -> Command {
        super::shell(&self.network, name, script)
    }

    /// Runs a script in the directory of a node, and expects an exit code. Returns all that it printed.
    fn script(&self, name: &str, script: &str, code: i32) -> String {
        said(run(&mut self.shell(name, script)), code)
    }

    /// Returns the file of a node with a payment's block, and the offsets of the payment in it.
    fn place_of(&self, name: &str, payment: usize) -> (PathBuf, Vec<usize>) {
        let files = ["blocks/0000000000.blocks", "blocks.redb"].map(|file| self.data(name).join(file));
        let bytes = encode(&self.paid[payment]);
        let mut places = files.into_iter().map(|file| (file.clone(), offsets_of(&file, &bytes)));
        places.find(|(_, offsets)| !offsets.is_empty()).expect("a file has the payment")
    }
}

fn said(ran: Ran, code: i32) -> String {
    let said = ran.out + &ran.err;
    assert_eq!(ran.code, code, "{said}");
    said
}

/// Returns the offsets of all copies of `bytes` in a file. Databases keep old copies in free pages.
fn offsets_of(file: &Path, bytes: &[u8]) -> Vec<usize> {
    let content = std::fs::read(file).unwrap_or_default();
    content.windows(bytes.len()).enumerate().filter(|(_, window)| *window == bytes).map(|(at, _)| at).collect()
}

/// Flips one bit at each offset.
fn flip(file: &Path, offsets: impl IntoIterator<Item = usize>) {
    let mut bytes = std::fs::read(file).unwrap();
    offsets.into_iter().for_each(|at| bytes[at] ^= 16);
    std::fs::write(file, bytes).unwrap();
}
