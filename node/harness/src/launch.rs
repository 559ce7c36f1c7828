//! Launches `timed` on ports that the system chooses, and reads its state.

use crate::http::fetch;
use crate::process::print_log_end;
use crate::programs::{SCRATCH, timed};
use crate::{Process, command, poll, run, text, until};
use serde_json::Value;
use std::fs::{File, read_to_string};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Default length of an epoch in a [`NetworkDirectory`].
pub const EPOCH_BLOCKS: u64 = 5;
/// Keys of founders that never start, and the bond of each.
const ABSENT_KEYS: [&str; 2] = [
    "ead77536ce4ef71a418b62d6078bab6a391000ff8bd8c4ee2ee9daf392d536a0",
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
];
const ABSENT_UNITS: i64 = 100_000_000_000;

/// Removes the addresses from a genesis file. They have fixed ports, which tests must not dial.
pub fn remove_bootstrap(genesis: &Path) {
    let mut file: toml::Table = read_to_string(genesis).unwrap().parse().unwrap();
    file.remove("bootstrap").expect("the file has addresses");
    std::fs::write(genesis, file.to_string()).unwrap();
}

/// The directories of a network, by default with blocks of 200 ms.
pub struct NetworkDirectory(tempfile::TempDir);

impl NetworkDirectory {
    /// Creates a network with short epochs.
    pub fn new(validators: u8) -> Self {
        Self::with_epochs(validators, EPOCH_BLOCKS)
    }

    /// Creates a network with epochs of the given length.
    pub fn with_epochs(validators: u8, epoch_blocks: u64) -> Self {
        Self::with_blocks(validators, 200, epoch_blocks)
    }

    /// Creates a network with the given block time, in milliseconds.
    pub fn with_blocks(validators: u8, block_ms: u64, epoch_blocks: u64) -> Self {
        Self::with_flags(&format!("--block-time {block_ms} --epoch-blocks {epoch_blocks} --validators {validators}"))
    }

    /// Creates a network with these flags of `timed init`.
    pub fn with_flags(flags: &str) -> Self {
        let network = Self(tempfile::tempdir().unwrap());
        let init = format!("init --output net {flags}");
        run(command(timed()).args(init.split(' ')).current_dir(&network.0)).ok();
        remove_bootstrap(&network.path("genesis.toml"));
        network
    }

    /// Turns the network into a testnet, whose validators listen and have their notes in their home directory.
    pub fn into_testnet(self) -> Self {
        let mut file: toml::Table = read_to_string(self.path("genesis.toml")).unwrap().parse().unwrap();
        file.insert("network".to_owned(), "testnet".into());
        // A testnet needs three founders. Beside a sole validator, two have so little weight that they never matter.
        let outputs = file["outputs"].as_array_mut().unwrap();
        if outputs[1]["lock"].get("bond").is_none() {
            outputs[0]["amount"] = (1_000 * ABSENT_UNITS).into();
            for key in ABSENT_KEYS {
                let mut absent = outputs[0].clone();
                (absent["amount"], absent["lock"]["bond"]["validator"]) = (ABSENT_UNITS.into(), key.into());
                outputs.push(absent);
            }
        }
        std::fs::write(self.path("genesis.toml"), file.to_string()).unwrap();
        self
    }

    /// Returns a path within the network's directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("net").join(name)
    }

    /// Returns the command for a validator `node-K`, or for a follower with any other name.
    pub fn timed(&self, name: &str) -> Command {
        self.wrapped(&["env"], name)
    }

    /// Returns the command for a node that runs under another program, such as `nohup`.
    pub fn wrapped(&self, wrapper: &[&str], name: &str) -> Command {
        let directory = self.path(name);
        std::fs::create_dir_all(&directory).unwrap();
        let mut node = command(wrapper[0]);
        node.args(&wrapper[1..]).arg(timed());
        let mut node = Node::run(node);
        node.current_dir(&directory).env("HOME", self.path("home"));
        node.env("TIMED_NODE__GENESIS", text(&self.path("genesis.toml")));
        node.env("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/udp/0/quic-v1");
        node.envs(name.starts_with("node-").then_some(("TIMED_VALIDATOR__KEY_FILE", "validator.key")));
        node.stderr(File::create(directory.join("node.log")).unwrap());
        node
    }

    /// Returns the log of a node's last start.
    pub fn log(&self, name: &str) -> String {
        read_to_string(self.path(name).join("node.log")).unwrap()
    }

    /// Waits until the log of a node contains `line`.
    #[track_caller]
    pub fn await_log(&self, name: &str, line: &str) {
        await_text(line, || self.log(name));
    }

    /// Waits until a running node has a snapshot of a block that it gets from now on.
    ///
    /// Snapshots are written at a low priority, and skipped if the chain outruns them. On a busy machine,
    /// pruning may then remove the last one, so the node must not prune.
    #[track_caller]
    pub fn await_new_snapshot(&self, name: &str, node: &Node) {
        await_snapshot(&self.path(name).join("data"), node.height());
    }

    /// Returns the output of `timed validator status` for the node `name`.
    pub fn status(&self, name: &str, node: &Node) -> String {
        let mut status = command(timed());
        status.args(["validator", "status"]).env("TIMED_RPC__LISTEN", node.rpc().trim_start_matches("http://"));
        run(status.current_dir(self.path(name))).ok().out
    }
}

impl Drop for NetworkDirectory {
    /// Prints the end of each log if the test has failed.
    fn drop(&mut self) {
        if !std::thread::panicking() {
            return;
        }
        for node in self.path("").read_dir().into_iter().flatten().flatten() {
            let log = read_to_string(node.path().join("node.log")).unwrap_or_default();
            print_log_end(&node.file_name().to_string_lossy(), &log);
        }
    }
}

/// Waits until a data directory has a snapshot of a block above `tip`, and returns its file.
#[track_caller]
pub fn await_snapshot(data: &Path, tip: u64) -> PathBuf {
    let height = |file: &str| file.strip_prefix("chain-")?.strip_suffix(".snapshot")?.parse::<u64>().ok();
    poll(|| {
        let mut files = data.join("snapshots").read_dir().into_iter().flatten().flatten();
        let new = files.find(|file| height(&file.file_name().to_string_lossy()) > Some(tip));
        new.map(|file| file.path()).ok_or_else(|| "a new snapshot".to_owned())
    })
}

/// Waits until the result of `read` contains `part`, and returns it.
#[track_caller]
fn await_text(part: &str, read: impl Fn() -> String) -> String {
    poll(|| {
        let text = read();
        if text.contains(part) { Ok(text) } else { Err(format!("no {part:?} in:\n{text}")) }
    })
}

/// A running `timed --json run`.
pub struct Node {
    /// The process, which is killed on drop.
    pub process: Process,
    /// The event `ready`, with the node's addresses.
    pub ready: Value,
}

impl Node {
    /// Completes a command that names a `timed`, so that it runs a node on free ports. A test's own flags win over
    /// these ports.
    pub fn run(mut timed: Command) -> Command {
        timed.args(["--json", "run"]).stderr(Stdio::piped());
        timed.env("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/tcp/0");
        timed.envs(["RPC", "METRICS", "WEB"].map(|server| (format!("TIMED_{server}__LISTEN"), "127.0.0.1:0")));
        timed
    }

    /// Returns the command for the node that `timed init` has prepared in `directory`.
    pub fn command(directory: &Path) -> Command {
        let mut node = Self::run(command(timed()));
        node.arg("--config").arg(directory.join("config.toml"));
        node
    }

    /// Starts a node, and waits until it listens.
    #[track_caller]
    pub fn start(timed: &mut Command) -> Self {
        let mut process = Process::start(timed);
        let line = process.line().expect("timed ended early");
        Self { process, ready: serde_json::from_str(&line).unwrap() }
    }

    /// Starts another node, which dials this one.
    #[track_caller]
    pub fn join(&self, mut timed: Command) -> Self {
        Self::start(timed.args(["--bootstrap", self.address()]))
    }

    /// Returns the multiaddr for peers.
    pub fn address(&self) -> &str {
        self.ready["peers"][0].as_str().unwrap()
    }

    /// Returns the URL of the RPC server.
    pub fn rpc(&self) -> &str {
        self.ready["rpc"].as_str().unwrap()
    }

    /// Returns a response of the metrics server, or an empty string if it does not answer.
    pub fn get(&self, path: &str) -> String {
        fetch(&self.ready["metrics"], &format!("GET {path} HTTP/1.0"))
    }

    /// Returns a metric, or `None` if the node does not answer. Fails if the answer lacks the metric.
    #[track_caller]
    pub fn try_metric(&self, name: &str) -> Option<u64> {
        let all = Some(self.get("/metrics")).filter(|all| all.contains(" 200 OK\r\n"))?;
        let value = all.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
        Some(value.unwrap_or_else(|| panic!("the node has no metric {name}")).parse().unwrap())
    }

    /// Returns a metric. Waits while the node restarts within its process, as it does after a snapshot.
    #[track_caller]
    pub fn metric(&self, name: &str) -> u64 {
        poll(|| self.try_metric(name).ok_or_else(|| format!("an answer about {name}; the node may have ended")))
    }

    /// Returns the height of the last block.
    #[track_caller]
    pub fn height(&self) -> u64 {
        self.metric("timecoin_block_height")
    }

    /// Waits for a block. The timeout starts again after every 100 blocks.
    #[track_caller]
    pub fn await_height(&self, height: u64) {
        let mut reached = self.height();
        while reached < height {
            let next = height.min(reached + 100);
            reached = poll(|| match self.height() {
                now if now >= next => Ok(now),
                now => Err(format!("block {next}; the last is {now}")),
            });
        }
    }

    /// Waits for `count` more blocks.
    #[track_caller]
    pub fn await_blocks(&self, count: u64) {
        self.await_height(self.height() + count);
    }

    /// Waits until the line of a health check contains `text`, and returns all lines.
    #[track_caller]
    pub fn await_health(&self, text: &str) -> String {
        await_text(text, || self.get("/healthz?verbose").split_once("\r\n\r\n").unwrap_or_default().1.to_owned())
    }

    /// Returns whether `/readyz` passes.
    pub fn is_ready(&self) -> bool {
        self.get("/readyz").starts_with("HTTP/1.0 200 ")
    }

    /// Waits until `/readyz` passes.
    #[track_caller]
    pub fn await_ready(&self) {
        until("a ready node", || self.is_ready());
    }

    /// Sends a signal, and expects a clean stop.
    #[track_caller]
    pub fn stop(mut self, signal: &str) {
        self.process.stop(signal);
    }
}

/// A running `timed --json dev`.
pub struct Dev(pub Process);

impl Dev {
    /// Flags that keep a network off the default ports.
    pub const ANY_PORTS: [&str; 3] = ["--rpc-port=0", "--metrics-port=0", "--web-port=0"];

    /// Starts a network on free ports, with blocks of 200 ms.
    pub fn start(arguments: &[&str]) -> Self {
        Self::on_preferred_ports(&[&Self::ANY_PORTS, arguments].concat())
    }

    /// Starts a network on the ports of its arguments, or of its last start.
    pub fn on_preferred_ports(arguments: &[&str]) -> Self {
        let mut dev = command(timed());
        // A network that is killed leaves its directory behind.
        SCRATCH.with(|scratch| dev.env("TMPDIR", scratch.path()));
        Self(Process::start(dev.args(["--json", "dev", "--block-time", "200"]).args(arguments)))
    }

    /// Returns the next event of this name.
    pub fn event(&mut self, name: &str) -> Value {
        poll(|| {
            let event: Value = serde_json::from_str(&self.0.line().expect("timed ended early")).unwrap();
            if event["event"] == name { Ok(event) } else { Err(format!("the event {name}; the last is {event}")) }
        })
    }

    /// Sends a signal, and expects a clean stop.
    #[track_caller]
    pub fn stop(mut self, signal: &str) {
        self.0.stop(signal);
    }
}
