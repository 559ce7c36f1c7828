//! Networks of real nodes on loopback. Each node is a child process that exits with this one.

mod launch;
mod process;

pub(crate) use launch::run_init;
pub use launch::{NODES_MAX, node_arguments, node_program};
pub use process::{Announcement, NodeProcess};

use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::NodeClient;
use futures::future::{join_all, select_all};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Time allowed for the nodes to connect and produce a block.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between readiness checks.
const READY_PERIOD: Duration = Duration::from_millis(50);
/// Time allowed for a node to stop before it is killed. The node itself gives up after 25 s.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(30);

/// Options of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// Number of nodes; all of them validate.
    pub nodes: usize,
    /// Directory of the network. An existing network is resumed.
    pub directory: PathBuf,
    /// First port, or `None` to let the OS choose all ports.
    pub base_port: Option<u16>,
    /// The node executable.
    pub program: PathBuf,
    /// Minimum time between blocks in a new network, in milliseconds.
    pub block_time_ms: u64,
    /// Blocks per epoch in a new network.
    pub epoch_blocks: u64,
    /// First rule set of a new network, if not the newest.
    pub rules: Option<u32>,
    /// Log level of the nodes.
    pub log_level: String,
    /// Additional node settings, as KEY=VALUE.
    pub settings: Vec<String>,
}

/// A running network. Dropping it kills its processes.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<NodeProcess>,
    endpoints: Endpoints,
}

impl Cluster {
    /// Creates the network if needed, starts its nodes, and waits until all are connected and have
    /// a block.
    ///
    /// # Errors
    /// A node exits or does not become ready. The error includes the end of its log.
    pub async fn start(options: &ClusterOptions) -> Result<Self, Failure> {
        let (nodes, endpoints) = launch::launch(options).await?;
        let mut cluster = Self { nodes, endpoints };
        match cluster.ready().await {
            Ok(()) => Ok(cluster),
            Err(failure) => {
                cluster.stop().await;
                Err(failure)
            }
        }
    }

    /// Returns the nodes' endpoints.
    #[must_use]
    pub const fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// Returns the address of the first node's public endpoint, if the settings open one.
    #[must_use]
    pub fn public_rpc(&self) -> Option<SocketAddr> {
        self.endpoints.nodes.first()?.public_rpc.as_ref()?.strip_prefix("http://")?.parse().ok()
    }

    /// Starts a follower on OS-assigned ports with an open-file limit of `files`, and waits until
    /// it is in sync. Unix only.
    ///
    /// # Errors
    /// It exits or does not become ready. The error includes the end of its log.
    pub async fn add_follower(&mut self, options: &ClusterOptions, files: u32) -> Result<(), Failure> {
        let (node, endpoints) = launch::follow(options, &self.endpoints, files).await?;
        self.nodes.push(node);
        self.endpoints.nodes.push(endpoints);
        self.ready().await
    }

    /// Hands the node processes and their endpoints to the caller. Dropping a node kills it.
    #[must_use]
    pub fn into_nodes(self) -> (Vec<NodeProcess>, Endpoints) {
        (self.nodes, self.endpoints)
    }

    async fn ready(&mut self) -> Result<(), Failure> {
        let deadline = Instant::now() + READY_TIMEOUT;
        let others = self.nodes.len().saturating_sub(1);
        let sockets: Vec<String> = self.endpoints.sockets().map(str::to_owned).collect();
        for (at, socket) in sockets.iter().enumerate() {
            let client = NodeClient::connect(socket).await?;
            while let Some(missing) = missing(&client, others).await? {
                self.check_running()?;
                if Instant::now() > deadline {
                    return Err(self.nodes.get(at).map_or_else(
                        || Failure::Timeout { what: missing, seconds: READY_TIMEOUT.as_secs() },
                        |node| node.not_ready(missing, READY_TIMEOUT),
                    ));
                }
                tokio::time::sleep(READY_PERIOD).await;
            }
        }
        self.check_running()
    }

    /// Checks that all nodes are running.
    ///
    /// # Errors
    /// A node has exited. The error includes the end of its log.
    pub(crate) fn check_running(&mut self) -> Result<(), Failure> {
        self.nodes.iter_mut().try_for_each(NodeProcess::check_running)
    }

    /// Resolves when a node exits unexpectedly.
    pub async fn ended(&mut self) -> Failure {
        select_all(self.nodes.iter_mut().map(|node| Box::pin(node.ended()))).await.0
    }

    /// Stops all nodes, killing any that do not exit. Returns whether they all stopped cleanly.
    pub async fn stop(mut self) -> bool {
        join_all(self.nodes.iter_mut().map(|node| node.stop(STOP_GRACE))).await.into_iter().all(|clean| clean)
    }
}

/// Returns the first readiness condition that a node does not meet.
async fn missing(client: &NodeClient, others: usize) -> Result<Option<&'static str>, Failure> {
    let peers: Vec<Value> = client.call("getpeerinfo", json!([])).await?;
    if peers.len() < others {
        return Ok(Some("has not found all other nodes"));
    }
    let height: u64 = client.call("getblockcount", json!([])).await?;
    Ok((height < 1).then_some("has seen no block"))
}
