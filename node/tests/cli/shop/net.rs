//! A network that one node process keeps going, and wallets on it.

use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use timecoin_client::{Chain, Client, Error, Trust, Wallet};
use timecoin_common::files::{read_key, replace_private};
use timecoin_core::config::GenesisFile;
use timecoin_harness::{Node, Port, Process, Ran, await_snapshot, block_on, command, poll, run, until};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_testkit::{bond, coin};

pub const TIME: u64 = 100_000_000;
/// Keys with three coins of 100 TIME each, and one with a billion TIME. Other keys have nothing.
pub const ANN: u16 = 1;
pub const BOB: u16 = 2;
pub const RICH: u16 = 3;
pub const SHOP: u16 = 4;

pub fn key(number: u16) -> SecretKey {
    timecoin_testkit::key(21, number.into())
}

pub fn owner(number: u16) -> Owner {
    Owner::from(&key(number).public())
}

/// Returns the option that pays with a key.
pub fn by(number: u16) -> String {
    format!("--from-key {}", hex::encode(key(number).seed()))
}

fn timed() -> Command {
    command(std::env::var("TIMECOIN_TEST_TIMED").unwrap_or(env!("CARGO_BIN_EXE_timed").into()))
}

/// Returns `time-cli` in a home directory, with the words of `line` as arguments.
pub fn time_cli(home: &Path, line: &str) -> Command {
    let mut cli = command(std::env::var("TIMECOIN_TEST_TIME_CLI").unwrap_or(env!("CARGO_BIN_EXE_time-cli").into()));
    cli.current_dir(home).env("HOME", home).env_remove("TIME_CLI_STATE_DIR").args(line.split_whitespace());
    cli
}

pub struct Net {
    pub node: Option<Process>,
    pub genesis: Genesis,
    pub port: Port,
    pub peer: String,
    pub home: tempfile::TempDir,
    /// The highest rule set that the validator adopts, or 0 for any.
    pub rules_max: u32,
}

impl Net {
    pub fn new() -> Self {
        Self::with(|_| {})
    }

    /// Returns a network whose first block comes at once, and whose further ones take `interval_ms` each.
    pub fn with_blocks_of(interval_ms: u64) -> Self {
        Self::with(|genesis| {
            genesis.params.block_interval_ms = interval_ms;
            genesis.time_ms -= 2 * interval_ms;
        })
    }

    pub fn with(change: impl FnOnce(&mut Genesis)) -> Self {
        Self::founded(change).started()
    }

    /// Returns a network that stays under rule set 4 until [`adopt_ids`](Self::adopt_ids).
    pub fn without_ids() -> Self {
        Self::without_ids_but(|_| {})
    }

    /// Returns such a network with a changed genesis.
    pub fn without_ids_but(change: impl FnOnce(&mut Genesis)) -> Self {
        let founded = Self::founded(|genesis| {
            genesis.begin_with(RuleSet::GROUPS);
            change(genesis);
        });
        Self { rules_max: 4, ..founded }.started()
    }

    pub fn adopt_ids(&mut self) {
        self.rules_max = 0;
        self.restart();
        until("rule set 5", || {
            let info = self.call("getblockchaininfo", json!([]));
            info["rules"]["set"] == 5 && info["current"] == true
        });
    }

    /// Returns two chains with the same genesis and keys, as before and after the reset of a testnet.
    pub fn twins() -> [Self; 2] {
        let first = Self::founded(|_| {});
        let home = tempfile::tempdir().unwrap();
        run(command("cp").arg("-Rp").arg(first.path("net")).arg(home.path())).ok();
        let second = Self {
            node: None,
            genesis: first.genesis.clone(),
            port: Port::reserve(),
            peer: String::new(),
            home,
            rules_max: 0,
        };
        [first, second].map(Self::started)
    }

    fn founded(change: impl FnOnce(&mut Genesis)) -> Self {
        let home = tempfile::tempdir().unwrap();
        let init = "init --output net --block-time 100 --epoch-blocks 10 --validators 3";
        run(timed().args(init.split(' ')).current_dir(&home)).ok();
        let path = home.path().join("net/genesis.toml");
        let mut genesis = GenesisFile::read(&path).unwrap().genesis;
        let validator = |node| read_key(&home.path().join(format!("net/node-{node}/validator.key"))).unwrap().public();
        genesis.outputs =
            [(1, 1_000_000), (2, 1_000), (3, 1_000)].map(|(node, time)| bond(validator(node), time * TIME)).into();
        genesis.outputs.extend([ANN, BOB].repeat(3).into_iter().map(|number| coin(&key(number).public(), 100 * TIME)));
        genesis.outputs.push(coin(&key(RICH).public(), 1_000_000_000 * TIME));
        let now_ms = genesis.time_ms;
        genesis.begin_with(RuleSet::NEWEST);
        change(&mut genesis);
        // This moves the mark of the rules behind any new outputs, which tests name by their index.
        genesis.begin_with(genesis.first_rules().unwrap());
        // This lets the nodes of a mainnet start however old its genesis is (T-3).
        let checkpoints = vec![format!("0:{}:{now_ms}", genesis.hash()).parse().unwrap()];
        let file = GenesisFile { checkpoints, ..GenesisFile::new(genesis) };
        std::fs::write(path, file.to_toml().unwrap()).unwrap();
        std::fs::write(home.path().join("passphrase"), "correct horse\n").unwrap();
        Self { node: None, genesis: file.genesis, port: Port::reserve(), peer: String::new(), home, rules_max: 0 }
    }

    fn started(mut self) -> Self {
        self.restart();
        until("the first block", || self.call("getblockcount", json!([])) != 0);
        self
    }

    pub fn timed(&self, node: u8) -> Command {
        let mut timed = Node::run(timed());
        timed.current_dir(self.path(&format!("net/node-{node}")));
        timed.env("TIMED_NODE__GENESIS", "../genesis.toml").env("TIMED_NODE__DATA_DIR", "data");
        timed.env("TIMED_VALIDATOR__KEY_FILE", "validator.key");
        if self.rules_max > 0 {
            timed.env("TIMED_CONSENSUS__RULES_MAX", self.rules_max.to_string());
        }
        timed
    }

    /// Kills the node and starts it again on the same port, with a new cookie.
    pub fn restart(&mut self) {
        self.restart_with(&[]);
    }

    pub fn restart_with(&mut self, arguments: &[&str]) {
        self.node = None;
        let node = Node::start(self.timed(1).args(arguments).env("TIMED_RPC__LISTEN", self.port.address().to_string()));
        self.peer = node.address().to_owned();
        self.node = Some(node.process);
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.port.address())
    }

    pub fn cookie(&self) -> PathBuf {
        self.path("net/node-1/data/rpc.cookie")
    }

    pub fn address(&self, number: u16) -> String {
        address_text(&owner(number), self.genesis.network)
    }

    pub fn command(&self, line: &str) -> Command {
        let mut cli = time_cli(self.home.path(), line);
        cli.env("TIME_CLI_RPC", self.url())
            .env("TIME_CLI_COOKIE", self.cookie())
            .env("TIME_CLI_PASSPHRASE_FILE", "passphrase");
        cli
    }

    pub fn cli(&self, line: &str) -> Ran {
        run(&mut self.command(line))
    }

    /// Returns the option that pays with a key on any kind of network.
    pub fn by(&self, number: u16) -> String {
        if self.genesis.network == NetworkKind::Devnet {
            return by(number);
        }
        let file = self.path(&format!("wallet-{number}.key"));
        replace_private(&file, hex::encode(key(number).seed()).as_bytes()).unwrap();
        format!("--from-key {}", file.display())
    }

    /// Pays, and returns the txid. `rest` begins with the amount.
    #[track_caller]
    pub fn send(&self, from: u16, to: &str, rest: &str) -> String {
        self.cli(&format!("{} send {to} {rest}", self.by(from))).first_line()
    }

    /// Creates the default wallet, and returns its first address.
    pub fn create_wallet(&self) -> String {
        let kind = if self.genesis.network == NetworkKind::Mainnet { "mainnet" } else { "devnet" };
        self.cli(&format!("wallet create --network {kind}")).ok();
        self.cli("address").first_line()
    }

    pub fn client(&self, url: &str) -> Client {
        Client::new(url, Some(&self.cookie())).unwrap()
    }

    pub async fn wallet(&self, url: &str, number: u16) -> Result<Wallet, Error> {
        let trust = Trust { genesis: Some(self.genesis.hash()), ..Trust::default() };
        Wallet::new(Chain::connect(self.client(url), trust).await?, vec![key(number)], Some(&self.path("state")))
    }

    pub fn call(&self, method: &str, params: Value) -> Value {
        block_on(self.client(&self.url()).call(method, params)).unwrap()
    }

    /// Returns the units that an address has or is about to get.
    pub fn money(&self, address: &str) -> u64 {
        let balance = self.call("getbalance", json!([address]));
        balance["spendable"].as_u64().unwrap() + balance["pending"].as_u64().unwrap()
    }

    pub fn await_blocks(&self, count: u64) {
        let height = || self.call("getblockcount", json!([])).as_u64().unwrap();
        let wanted = height() + count;
        until("new blocks", || height() >= wanted);
    }

    pub fn await_empty_pool(&self) {
        until("an empty pool", || self.call("getrawmempool", json!([])) == json!([]));
    }

    /// Returns the bytes of a snapshot of a block that the node gets from now on.
    fn next_snapshot(&self) -> Vec<u8> {
        let tip = self.call("getblockcount", json!([])).as_u64().unwrap();
        // The node keeps only two, so a file can vanish before it is read.
        poll(|| std::fs::read(await_snapshot(&self.path("net/node-1/data"), tip)).map_err(|error| error.to_string()))
    }

    /// Starts a node that joins by snapshot. Returns it with the options that name it.
    ///
    /// The snapshot is imported. A node that gets no offer within 3 s, as on a busy machine, would fetch all blocks (D-21).
    pub fn join_late(&self) -> (Process, Port, String) {
        let port = Port::reserve();
        self.await_blocks(20);
        std::fs::write(self.path("net/node-2/snapshot"), self.next_snapshot()).unwrap();
        let import = "snapshot import --genesis ../genesis.toml --data-dir data snapshot";
        run(timed().args(import.split(' ')).current_dir(self.path("net/node-2"))).ok();
        let node = Process::start(
            self.timed(2).args(["--bootstrap", &self.peer]).env("TIMED_RPC__LISTEN", port.address().to_string()),
        );
        let options = format!("--rpc http://{} --cookie net/node-2/data/rpc.cookie", port.address());
        until("it has joined", || {
            let info = self.cli(&format!("--json {options} getblockchaininfo"));
            info.code == 0
                && info.json()["first_block"].as_u64() > Some(1)
                && info.json()["initialblockdownload"] == false
                && info.json()["current"] == true
        });
        (node, port, options)
    }

    /// Returns the current log of each journal in all state directories.
    pub fn logs(&self) -> Vec<PathBuf> {
        let (mut logs, mut places) = (Vec::new(), vec![self.home.path().to_owned()]);
        while let Some(place) = places.pop() {
            let inside = place.read_dir().into_iter().flatten().map(|entry| entry.unwrap().path());
            if place.ends_with("entries") {
                logs.extend(inside.max_by_key(|path| path.file_name().unwrap().to_str().unwrap().parse::<u64>().ok()));
            } else {
                places.extend(inside.filter(|path| !path.ends_with("net")));
            }
        }
        logs
    }

    /// Returns the records of unfinished payments in all state directories.
    pub fn records(&self) -> Vec<Record> {
        let mut records = Vec::new();
        for log in self.logs() {
            let mut entries = serde_json::Map::new();
            let text = std::fs::read_to_string(&log).unwrap();
            text.lines()
                .filter_map(|line| serde_json::from_str(line).ok())
                .for_each(|mut line| entries.append(&mut line));
            for (name, text) in entries.iter().filter(|(name, _)| name.starts_with("open/")) {
                records.extend(text.as_str().map(|text| Record {
                    log: log.clone(),
                    name: name.clone(),
                    text: text.into(),
                }));
            }
        }
        records
    }

    /// Moves the last try of each unfinished payment into the past.
    pub fn age_payments(&self, days: u64) {
        for record in self.records() {
            let mut facts: Value = record.text.lines().rev().find_map(|line| serde_json::from_str(line).ok()).unwrap();
            facts["tried_ms"] = json!(facts["tried_ms"].as_u64().unwrap() - days * 86_400_000);
            record.replace(Some(&format!("{}\n{facts}", record.text)));
        }
    }
}

/// The entry of an unfinished payment in a journal's log.
#[derive(Debug, PartialEq, Eq)]
pub struct Record {
    log: PathBuf,
    name: String,
    pub text: String,
}

impl Record {
    pub fn replace(&self, text: Option<&str>) {
        let lines = std::fs::read_to_string(&self.log).unwrap();
        std::fs::write(&self.log, format!("{lines}\n{}", json!({&self.name: text}))).unwrap();
    }

    /// Moves it into a file, as versions up to 0.7.0 kept it.
    pub fn move_to_file(&self) -> PathBuf {
        let file = self.log.ancestors().nth(2).unwrap().join("open/old.record");
        std::fs::write(&file, &self.text).unwrap();
        self.replace(None);
        file
    }
}
