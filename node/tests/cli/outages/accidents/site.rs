//! A validator with its files in `disk/node`, without which nothing becomes final, and a follower as its witness.

use super::case::{Case, Ending, Environment};
use crate::outages::LONG_EPOCH;
use std::fs::{File, read_to_string};
use std::process::Command;
use timecoin_harness::{NetworkDirectory, Node, Process, Ran, command, installed_path, run, text};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};

fn payee() -> String {
    address_text(&Owner([7; 20]), NetworkKind::Testnet)
}

pub struct Site {
    pub witness: Node,
    pub others: Vec<Node>,
    /// A process that keeps the mount namespace in which `disk/` is small, or `/var/cache` is that of the environment.
    mounts: Option<Process>,
    pub network: NetworkDirectory,
    /// The directory with the validator's history and data.
    pub home: &'static str,
    environment: Environment,
}

/// Returns whether the shipped files of an environment provide the directory for notes.
fn has_cache(environment: Environment) -> bool {
    let containers = [
        include_str!("../../../../../docker/compose.yaml"),
        include_str!("../../../../../docker/cluster.yaml"),
        include_str!("../../../../../docker/helm/timecoin/templates/_node.tpl"),
    ];
    match environment {
        Environment::Terminal => false,
        Environment::Service => {
            include_str!("../../../../debian/timed.service").contains("\nCacheDirectory=timecoin\n")
        }
        Environment::Container => containers.iter().all(|file| file.contains("/var/cache/timecoin")),
    }
}

impl Site {
    pub fn new(case: &Case) -> Self {
        let block_ms = if case.has_blocks { 300 } else { 600_000 };
        let network = NetworkDirectory::with_blocks(case.validators, block_ms, LONG_EPOCH).into_testnet();
        let witness = Node::start(network.timed("witness").arg("--set=rpc.cookie_file="));
        let others =
            (2..=case.validators).map(|number| witness.join(network.timed(&format!("node-{number}")))).collect();
        let mut site =
            Self { witness, others, mounts: None, network, home: "disk/node", environment: case.environment };
        if case.has_mounts() {
            let mut script = "mount -t tmpfs cache /var/cache".to_owned();
            if has_cache(case.environment) {
                script += "; mkdir /var/cache/timecoin";
            }
            if case.ending == Ending::FullDisk {
                script += "; mount -t tmpfs -o size=320m disk disk";
            }
            let mount = format!("mkdir disk; exec unshare -m sh -ec '{script}; echo; exec sleep 1h'");
            let mounts = Process::start(&mut site.command(&mount));
            site.mounts.insert(mounts).line().unwrap();
        }
        site.shell("mkdir -p disk/node backup; mv node-1/validator.key.history disk/node/history").ok();
        site
    }

    fn command(&self, script: &str) -> Command {
        let mut shell = command("env");
        if let Some(mounts) = &self.mounts {
            shell.args(["nsenter", "--mount", "--target", &mounts.id().to_string()]);
        }
        shell.args(["bash", "-euc", &format!("cd \"$0\"; {script}"), text(&self.network.path(""))]);
        let programs = std::env::var("ACCIDENT_PROGRAMS").map(|dir| dir + ":").unwrap_or_default();
        let home = match self.environment {
            Environment::Terminal => self.network.path("home"),
            // The home directory holds the node's files, and would be restored with them.
            Environment::Service | Environment::Container => "/dev/null".into(),
        };
        shell.env("HOME", home).env("TMPDIR", self.network.path("")).env("PATH", programs + &installed_path());
        shell.envs(["RPC", "METRICS", "WEB"].map(|server| (format!("TIMED_{server}__LISTEN"), "127.0.0.1:0")));
        shell.envs([
            ("TIMED_NETWORK__LISTEN", "/ip4/127.0.0.1/tcp/0"),
            ("TIMED_NETWORK__BOOTSTRAP", self.witness.address()),
            ("TIMED_NODE__GENESIS", "genesis.toml"),
            ("TIMED_NODE__DATA_DIR", &format!("{}/data", self.home)),
            ("TIMED_VALIDATOR__KEY_FILE", "node-1/validator.key"),
            ("TIMED_VALIDATOR__HISTORY_FILE", &format!("{}/history", self.home)),
        ]);
        shell
    }

    pub fn shell(&self, script: &str) -> Ran {
        run(&mut self.command(script))
    }

    /// Starts the validator, unless it refuses.
    pub fn start(&self) -> Option<Node> {
        self.start_with("")
    }

    pub fn start_with(&self, flags: &str) -> Option<Node> {
        let log = File::options().append(true).create(true).open(self.network.path("node-1/node.log")).unwrap();
        // With a new peer id, no peer waits for the connection of a killed run to time out.
        let timed = format!("exec timed --json run --set rpc.cookie_file= --set node.key_file=$$.key {flags}");
        let mut process = Process::start(self.command(&timed).stderr(log));
        let ready = serde_json::from_str::<serde_json::Value>(&process.line()?).unwrap();
        (ready["event"] == "ready").then_some(Node { process, ready })
    }

    /// Returns the log of all runs of the validator.
    pub fn log(&self) -> String {
        read_to_string(self.network.path("node-1/node.log")).unwrap()
    }

    pub fn ask(&self, node: &Node, arguments: &str) -> Ran {
        self.shell(&format!("time-cli --rpc {} {arguments}", node.rpc()))
    }

    /// Pays from a wallet without memory, which spends a coin again if the node has forgotten the first payment.
    pub fn pay(&self, node: &Node, amount: u8) -> Ran {
        let wallet = format!("--mnemonic-file mnemonic.txt --state-dir wallet-{amount}");
        let paid = self.ask(node, &format!("{wallet} send {} {amount} --wait 60", payee()));
        if let Some(txid) = paid.out.lines().next() {
            // A sole validator waits for no connection, so the witness might learn of the payment only from a block.
            let payment = self.ask(node, &format!("getrawtransaction {txid}")).out;
            self.ask(&self.witness, &format!("sendrawtransaction {payment}"));
        }
        paid
    }

    /// Returns the payee's final and pending money, in TIME.
    pub fn paid(&self, node: &Node) -> [u64; 2] {
        let balance = self.ask(node, &format!("getbalance {}", payee())).ok().json();
        ["final", "pending"].map(|state| balance[state].as_u64().unwrap() / 100_000_000)
    }
}
