//! The cluster of `docker/cluster.yaml`, with a unique name and address.

use crate::containers::engine::{build, copy_files, run, unique_name_and_address};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_client::wallet::Phrase;
use timecoin_harness::{WAIT_TIMEOUT, within};
use timecoin_testnet::chaos::{Doors, complaints, greatest_height};
use timecoin_testnet::endpoints::{Account, Endpoints};
use timecoin_testnet::rpc::{ChainInfo, NodeClient};
use tokio::sync::watch;

/// Nodes of the cluster: the validators, then a follower.
pub const SERVICES: [&str; 5] = ["node-1", "node-2", "node-3", "node-4", "follower"];
/// Polling interval.
pub const PERIOD: Duration = Duration::from_millis(100);

/// Containers, volumes and an image, all of which are removed when this is dropped.
pub struct Cluster {
    /// Name of the Compose project and of the image.
    pub project: String,
    /// Address of the published ports.
    pub address: String,
    /// Working directory, with a copy of `docker/`.
    directory: tempfile::TempDir,
    /// A connection with each node that is up, in the order of [`SERVICES`].
    pub doors: Doors,
}

impl Cluster {
    /// Packs the programs in `programs` into an image; starts nothing.
    pub fn new(programs: &Path) -> Self {
        let (project, address) = unique_name_and_address();
        build(programs, &project);
        let doors = SERVICES.iter().map(|_| watch::Sender::new(None)).collect();
        Self { project, address, directory: copy_files(), doors: Arc::new(doors) }
    }

    /// Returns a path in the working directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the directory of a volume on this machine.
    pub fn volume(&self, name: &str) -> PathBuf {
        let name = format!("{}_{name}", self.project);
        run(Command::new("docker").args(["volume", "inspect", "--format", "{{.Mountpoint}}", &name])).into()
    }

    /// Runs a command of Compose on this cluster, and returns its output.
    pub fn compose(&self, arguments: &[&str]) -> String {
        run(self.script("cluster").args(arguments))
    }

    /// Returns the command `docker/compose NAME`.
    pub fn script(&self, name: &str) -> Command {
        let mut command = self.command(self.path("docker/compose"));
        command.arg(name);
        command
    }

    /// Returns a command in the working directory, for which `docker/compose` means this cluster.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new(program);
        command.env("TIMECOIN_IMAGE", &self.project).env("TIMECOIN_ADDRESS", &self.address);
        command.env("COMPOSE_PROJECT_NAME", &self.project);
        command.current_dir(&self.directory);
        command
    }

    /// Returns the ids of the validators' containers that are running.
    pub fn running_validators(&self) -> Vec<String> {
        let filter = format!("--filter=name={}.node-", self.project);
        run(Command::new("docker").args(["ps", "--quiet", &filter])).lines().map(str::to_owned).collect()
    }

    /// Returns the ids of a service's containers. Asking Compose would take ten times as long.
    pub fn container(&self, service: &str) -> String {
        let labels = [("project", self.project.as_str()), ("service", service)];
        let filters = labels.map(|(name, value)| format!("--filter=label=com.docker.compose.{name}={value}"));
        run(Command::new("docker").args(["ps", "--all", "--quiet"]).args(filters))
    }

    /// Returns a property of a service's container.
    pub fn inspect(&self, service: &str, format: &str) -> String {
        run(Command::new("docker").args(["inspect", "--format", format, &self.container(service)]))
    }

    /// Returns this machine's address in the cluster's network.
    pub fn gateway(&self) -> String {
        let network = format!("{}_default", self.project);
        run(Command::new("docker").args([
            "network",
            "inspect",
            "--format={{(index .IPAM.Config 0).Gateway}}",
            &network,
        ]))
    }

    /// Returns a command that runs its arguments in the network of a service's container.
    pub fn in_network(&self, service: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.args(["--target", &self.inspect(service, "{{.State.Pid}}"), "--net"]);
        command
    }

    /// Runs `iptables` in the network of a service's container.
    pub fn iptables(&self, service: &str, arguments: &[&str]) {
        run(self.in_network(service).args(["iptables", "--wait"]).args(arguments));
    }

    /// Kills the process of a service. `docker kill` would count as a manual stop, which disables
    /// the restart policy.
    pub fn kill(&self, service: &str) {
        run(Command::new("kill").args(["-KILL", &self.inspect(service, "{{.State.Pid}}")]));
    }

    /// Copies a file out of a service's container.
    fn copy(&self, service: &str, path: &str) -> Result<String, String> {
        let container = self.container(service);
        let to = self.directory.path().join("copy");
        let copied = Command::new("docker").arg("cp").arg(format!("{container}:{path}")).arg(&to).output().unwrap();
        if !copied.status.success() {
            return Err(String::from_utf8_lossy(&copied.stderr).into_owned());
        }
        std::fs::read_to_string(&to).map_err(|error| error.to_string())
    }

    /// Waits until a node is healthy, and stores a connection to it.
    pub async fn open(&self, service: &str) {
        let index = SERVICES.iter().position(|name| *name == service).unwrap();
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let reason = match self.connect(service).await {
                Ok(client) => return drop(self.doors[index].send_replace(Some(Arc::new(client)))),
                Err(reason) => reason,
            };
            assert!(Instant::now() < deadline, "{service} is not back: {reason}");
            tokio::time::sleep(PERIOD).await;
        }
    }

    /// Connects with the current password and port, which may change on each start.
    async fn connect(&self, service: &str) -> Result<NodeClient, String> {
        let health = self.inspect(service, "{{.State.Health.Status}}");
        if health != "healthy" {
            return Err(health);
        }
        let data = if service == "follower" { "/data".to_owned() } else { format!("/data/{service}") };
        let cookie = self.copy(service, &format!("{data}/rpc.cookie"))?;
        let port = run(Command::new("docker").args(["port", &self.container(service), "24101"]));
        let url = format!("ws://{}@{port}", cookie.trim());
        NodeClient::connect(&url).await.map_err(|error| error.to_string())
    }

    /// Drops the connection to a node before it is stopped.
    pub fn close(&self, service: &str) {
        let index = SERVICES.iter().position(|name| *name == service).unwrap();
        self.doors[index].send_replace(None);
    }

    /// Returns the connection with a node that is up.
    pub fn client(&self, service: &str) -> Arc<NodeClient> {
        let index = SERVICES.iter().position(|name| *name == service).unwrap();
        self.doors[index].borrow().clone().unwrap()
    }

    /// Waits until a node has all blocks that any node has now, and returns how long that took.
    pub async fn level(&self, service: &str) -> Duration {
        let (begin, target) = (Instant::now(), greatest_height(&self.doors).await);
        let client = self.client(service);
        let height = async || client.call::<u64>("getblockcount", json!([])).await.unwrap();
        within(&format!("block {target} at {service}"), async || (height().await >= target).then(|| begin.elapsed()))
            .await
    }

    /// Returns the network and funded accounts for the load.
    pub async fn endpoints(&self) -> Endpoints {
        let info: ChainInfo = self.client("node-1").call("getblockchaininfo", json!([])).await.unwrap();
        let words = self.copy("node-1", "/keys/cluster/mnemonic.txt").unwrap();
        let phrase = Phrase::parse(&words).unwrap();
        Endpoints {
            network: "devnet".to_owned(),
            genesis_hash: info.genesis_hash.parse().unwrap(),
            data_dir: self.directory.path().to_owned(),
            mnemonic: words,
            wallet: None,
            accounts: Account::funded(&phrase),
            nodes: Vec::new(),
        }
    }

    /// Returns the log lines that indicate bugs.
    pub fn complaints(&self) -> Vec<String> {
        let all = SERVICES.iter().zip(1..).flat_map(|(service, number)| {
            let log = self.directory.path().join("log");
            std::fs::write(&log, self.compose(&["logs", "--no-color", service])).unwrap();
            complaints(number, &log).unwrap()
        });
        all.collect()
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.compose(&["logs", "--no-color", "--tail", "40"]));
        }
        self.compose(&["down", "--volumes", "--remove-orphans", "--timeout", "5"]);
        run(Command::new("docker").args(["image", "rm", &self.project]));
    }
}
