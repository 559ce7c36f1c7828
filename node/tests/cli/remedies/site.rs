//! A small network in one directory, and an operator who works on it.

use crate::page::Reader;
use serde_json::Value;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use timecoin_client::wallet::read_address;
use timecoin_common::files::read_key;
use timecoin_core::config::GenesisFile;
use timecoin_harness::{Ran, poll, run};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_testkit::{bond, devnet};

/// Length of an epoch for tests that wait for its end.
pub const SHORT: u64 = 10;
/// Length of an epoch that outlasts a test.
pub const LONG: u64 = 100_000;

/// Returns a date that is longer ago than three such epochs, in milliseconds since 1970 UTC.
pub fn days_ago_ms() -> u64 {
    timecoin_core::clock::date().millis() - 5 * 86_400_000
}
/// The spendable money of the wallet at first, in units.
pub const FUNDS: u64 = time(5_000_000);
/// The command that starts the node under test.
pub const START: &str = "timed --config my-node/config.toml";

/// A directory with nodes of one network.
pub struct Site {
    reader: Reader,
    _home: tempfile::TempDir,
}

impl Deref for Site {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}

impl DerefMut for Site {
    fn deref_mut(&mut self) -> &mut Reader {
        &mut self.reader
    }
}

/// Returns an amount of whole TIME, in units.
pub const fn time(whole: u64) -> u64 {
    whole * UNITS_PER_TIME
}

/// Returns the last command in backquotes that begins with `start`.
pub fn command_in(message: &str, start: &str) -> String {
    let found = message.split('`').skip(1).step_by(2).filter(|quoted| quoted.starts_with(start)).last();
    found.unwrap_or_else(|| panic!("no `{start}` in: {message}")).to_owned()
}

/// Returns the word after `before` in a message.
pub fn word_after<'a>(message: &'a str, before: &str) -> &'a str {
    let (_, rest) = message.split_once(before).unwrap_or_else(|| panic!("no {before:?} in: {message}"));
    rest.split([' ', ',', '\n']).next().unwrap()
}

/// Returns the first TOML block of a text.
pub fn toml_block(text: &str) -> &str {
    text.split_once("```toml\n").unwrap().1.split_once("\n```").unwrap().0
}

impl Site {
    /// Creates the directories of nodes that have no network yet.
    pub fn of(nodes: &[&str]) -> Self {
        let home = tempfile::tempdir().unwrap();
        let mut site = Self { reader: Reader::new(home.path().to_owned()), _home: home };
        site.environment.insert("TIME_CLI_STATE_DIR".into(), "state".into());
        nodes.iter().for_each(|node| site.run(&format!("timed init --dir {node}")));
        site
    }

    /// Creates a network whose only validator is `my-node`, which has a few blocks and is stopped.
    pub fn solo() -> Self {
        let mut site = Self::of(&["my-node"]);
        site.launch(&["my-node"], devnet("solo", LONG, [bond(site.key("my-node"), time(1_000))]));
        site.works("my-node");
        site
    }

    /// Starts `founder`, which is a quorum by itself, and the validator `my-node`.
    pub fn pair(epoch_blocks: u64) -> Self {
        let site = Self::of(&["founder", "my-node"]);
        let own = bond(site.key("my-node"), time(1_000));
        site.with_founder(RuleSet::FIRST, epoch_blocks, vec![own])
    }

    /// Starts a [`pair`](Self::pair) in which a wallet owns the bond of `my-node` and [`FUNDS`].
    pub fn with_wallet(epoch_blocks: u64) -> Self {
        Self::with_wallet_under(RuleSet::FIRST, epoch_blocks)
    }

    /// Starts such a pair at a rule set.
    pub fn with_wallet_under(rules: RuleSet, epoch_blocks: u64) -> Self {
        let mut site = Self::of(&["founder", "my-node"]);
        site.run("time-cli wallet create --network devnet");
        let (owner, _) = read_address(&site.output("time-cli address")).unwrap();
        let own = Output { amount: Amount(time(1_000)), lock: Lock::Bond { validator: site.key("my-node"), owner } };
        site.with_founder(rules, epoch_blocks, vec![own, Output { amount: Amount(FUNDS), lock: Lock::Address(owner) }])
    }

    fn with_founder(mut self, rules: RuleSet, epoch_blocks: u64, mut outputs: Vec<Output>) -> Self {
        outputs.push(bond(self.key("founder"), time(100_000)));
        let mut genesis = devnet("pair", epoch_blocks, outputs);
        genesis.begin_with(rules);
        self.launch(&["founder", "my-node"], genesis);
        self.start("founder");
        self.start("my-node");
        self.await_votes("my-node");
        self.await_blocks("my-node");
        self
    }

    /// Writes `genesis.toml`, with fast blocks, and copies it to the nodes.
    pub fn launch(&self, nodes: &[&str], mut genesis: Genesis) {
        genesis.params.block_interval_ms = 200;
        let file = GenesisFile::new(genesis).to_toml().unwrap();
        for directory in nodes.iter().chain(&["."]) {
            std::fs::write(self.path(directory).join("genesis.toml"), &file).unwrap();
        }
    }

    /// Creates a node without a validator key.
    pub fn add_follower(&mut self, node: &str) {
        self.run(&format!("timed init --dir {node} --genesis genesis.toml"));
        self.set(node, "validator.key_file", "");
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.join(name)
    }

    pub fn key(&self, node: &str) -> PublicKey {
        read_key(&self.path(node).join("validator.key")).unwrap().public()
    }

    /// Sets a key in the configuration file of a node.
    pub fn set(&self, node: &str, key: &str, value: impl Into<toml::Value>) {
        let file = self.path(node).join("config.toml");
        let mut config: toml::Table = std::fs::read_to_string(&file).unwrap().parse().unwrap();
        let (section, key) = key.split_once('.').unwrap();
        config[section].as_table_mut().unwrap().insert(key.to_owned(), value.into());
        std::fs::write(file, config.to_string()).unwrap();
    }

    /// Pastes a line under the heading of a section in the configuration file of a node.
    pub fn paste(&self, node: &str, heading: &str, line: &str) {
        let file = self.path(node).join("config.toml");
        let config = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, config.replace(heading, &format!("{heading}\n{line}"))).unwrap();
    }

    /// Overwrites a file, except for its first `spared` bytes.
    pub fn damage(&self, name: &str, spared: usize) {
        let mut bytes = std::fs::read(self.path(name)).unwrap();
        bytes.iter_mut().zip(0_usize..).skip(spared).for_each(|(byte, at)| *byte = (at * 167 + 13) as u8);
        std::fs::write(self.path(name), bytes).unwrap();
    }

    /// Gives a database the first layout version, from which no migration leads on.
    pub fn make_outdated(&self, name: &str) {
        let database = redb::Database::create(self.path(name)).unwrap();
        let write = database.begin_write().unwrap();
        let meta = redb::TableDefinition::<&str, &[u8]>::new("meta");
        write.open_table(meta).unwrap().insert("schema", 1_u32.to_le_bytes().as_slice()).unwrap();
        write.commit().unwrap();
    }

    /// Runs a script that may fail.
    pub fn attempt(&mut self, script: &str) -> Ran {
        run(&mut self.shell(script))
    }

    /// Runs a script that must succeed, and returns its output.
    pub fn output(&mut self, script: &str) -> String {
        self.run(script);
        self.ran.out.trim_end().to_owned()
    }

    /// Runs a script that must fail with `code` and mention `parts`. Returns all that it printed.
    pub fn refused(&mut self, script: &str, code: i32, parts: &[&str]) -> String {
        // Without `exec`, a node that starts after all would outlive the test.
        let ran = self.attempt(&format!("exec {script}"));
        let said = ran.out + &ran.err;
        assert!(ran.code == code && parts.iter().all(|part| said.contains(part)), "{script}: {} {said}", ran.code);
        said
    }

    /// Repeats a script until `holds` accepts its output.
    pub fn until(&mut self, script: &str, holds: impl Fn(&str) -> bool) {
        poll(|| {
            let Ran { out, err, .. } = self.attempt(script);
            holds(out.trim_end()).then_some(()).ok_or(format!("{script} still prints: {out}{err}"))
        });
    }

    /// Runs `time-cli` against a node, and returns its JSON result.
    pub fn ask(&mut self, node: &str, words: &str) -> Value {
        self.run(&format!("time-cli --json --cookie {node}/data/rpc.cookie {words}"));
        self.ran.json()
    }

    /// Waits until a node has two more blocks.
    pub fn await_blocks(&mut self, node: &str) {
        let height = self.ask(node, "getblockcount").as_u64().unwrap();
        self.await_height(node, height + 2);
    }

    /// Waits until the blocks of a late launch have reached the present date, which takes a minute (B-12).
    pub fn await_present(&mut self, node: &str) {
        let now_ms = timecoin_core::clock::date().millis();
        let script = format!("time-cli --json --cookie {node}/data/rpc.cookie getblockchaininfo");
        self.until(&script, |info| {
            serde_json::from_str(info).is_ok_and(|it: Value| it["time_ms"].as_u64() > Some(now_ms))
        });
    }

    pub fn await_height(&mut self, node: &str, height: u64) {
        let script = format!("time-cli --cookie {node}/data/rpc.cookie getblockcount");
        self.until(&script, |count| count.parse().is_ok_and(|count: u64| count >= height));
    }

    /// Waits until weight follows presence (V-6).
    pub fn await_presence(&mut self, node: &str) {
        let script = format!("time-cli --json --cookie {node}/data/rpc.cookie getblockchaininfo");
        let rule_set = |info: &str| serde_json::from_str::<Value>(info).ok()?["rules"]["set"].as_u64();
        self.until(&script, |info| rule_set(info) >= Some(3));
    }

    pub fn await_votes(&mut self, node: &str) {
        let script = format!("timed validator status --config {node}/config.toml");
        self.until(&script, |status| status.starts_with("This node votes, with"));
    }

    /// Asserts that a stopped node starts and gets new blocks, and stops it again.
    pub fn works(&mut self, node: &str) {
        self.start(node);
        self.await_blocks(node);
        self.stop(node);
    }
}
