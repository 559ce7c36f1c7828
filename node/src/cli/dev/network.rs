//! Starts, connects and stops the nodes of a development network.

use super::servers::{Ports, Servers, preferred_ports, save_ports, wallet_page};
use crate::cli::STOP_GRACE;
use crate::cli::console;
use crate::cli::devnet::{Devnet, NodeKeys, node_directory};
use crate::cli::failure::Failure;
use crate::cli::output::Output;
use futures::future::{join_all, select_all};
use libp2p::Multiaddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use timecoin_core::config::history_beside;
use timecoin_core::masternodes::KnownPeers;
use timecoin_core::node::{Node, NodeBuilder, NodeError, StartError, keypair};
use timecoin_core::status::quorum::Heard;
use timecoin_protocol::engine::Signing;
use timecoin_protocol::genesis::Genesis;
use tokio_util::sync::CancellationToken;

/// Time allowed for the nodes to find one another.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between readiness checks.
const READY_PERIOD: Duration = Duration::from_millis(20);
/// Listening addresses of each node. The OS chooses the ports.
const LISTEN: [&str; 2] = ["/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"];

/// Nodes of one network in this process.
#[derive(Debug)]
pub struct RunningNetwork {
    /// The nodes, in order, starting with node 1.
    pub nodes: Vec<Node>,
}

impl RunningNetwork {
    /// Starts all nodes, which join through the first. If one fails, stops the others again.
    /// After `cancel`, returns those that have started.
    pub async fn start(
        home: &Path,
        devnet: &Devnet,
        servers: &Servers,
        cancel: &CancellationToken,
        output: Output,
    ) -> Result<Self, Failure> {
        let genesis = Arc::new(devnet.genesis.clone());
        let mut network = Self { nodes: Vec::new() };
        let preferred = preferred_ports(home);
        for (index, keys) in devnet.nodes.iter().enumerate() {
            if cancel.is_cancelled() {
                return Ok(network);
            }
            let preferred = preferred.get(index).copied().unwrap_or_default();
            let bootstrap = network.nodes.first().map(|first| first.addresses.clone()).unwrap_or_default();
            let directory = node_directory(home, index + 1);
            KnownPeers::new(&directory.join("data")).forget();
            let started = match builder(&directory, &genesis, keys, bootstrap) {
                Ok(builder) => Box::pin(start_node(builder, servers, index, preferred)).await.map_err(Failure::from),
                Err(failure) => Err(failure),
            };
            match started {
                Ok(node) => network.nodes.push(node),
                Err(failure) => {
                    network.stop(output).await;
                    return Err(failure);
                }
            }
        }
        save_ports(home, &network.nodes);
        if let Some(page) = network.nodes.first().and_then(|first| first.public_rpc).map(wallet_page) {
            network.nodes.iter().for_each(|node| drop(node.view.invitation.wallet.set(page.clone())));
        }
        Ok(network)
    }

    /// Waits until all nodes are connected to one another, current, and able to vote.
    ///
    /// After each start, a validator asks a quorum what its key has signed, and signs nothing until then
    /// (D-18). That outlasts connecting by up to half a second, for which a payment would wait.
    pub async fn ready(&self) -> Result<(), Failure> {
        let others = self.nodes.len().saturating_sub(1);
        let is_ready = |node: &Node| {
            let is_caught_up = node.view.is_synced() && Heard::of(&node.view).is_quorum();
            let is_recovering = matches!(node.view.standing.load().gauges.signing, Signing::Recovering { .. });
            let is_current = is_caught_up && node.view.gap().is_none();
            node.view.peers.load().len() >= others && (others == 0 || (is_current && !is_recovering))
        };
        let wait = async {
            while !self.nodes.iter().all(is_ready) {
                tokio::time::sleep(READY_PERIOD).await;
            }
        };
        tokio::time::timeout(READY_TIMEOUT, wait).await.map_err(|_| Failure::Timeout {
            what: "joining all nodes into one network",
            seconds: READY_TIMEOUT.as_secs(),
        })
    }

    /// Resolves when any node fails, or is asked to stop over RPC.
    pub async fn ended(&self) -> Result<(), Failure> {
        let ends = self.nodes.iter().map(|node| {
            Box::pin(async move {
                tokio::select! {
                    reason = node.failed() => Err(Failure::Stopped(reason)),
                    () = node.stop_requested() => Ok(()),
                }
            })
        });
        select_all(ends).await.0
    }

    /// Stops all nodes concurrently. Returns whether they all stopped cleanly.
    pub async fn stop(self, output: Output) -> bool {
        // The log is silent by default, so a slow stop is reported like the other events.
        let stops = (1..).zip(self.nodes).map(|(number, node)| {
            node.stop_reporting(STOP_GRACE, move |what| {
                let value = serde_json::json!({"event": "stopping", "node": number, "waits_for": what});
                console::event(output, &value, || format!("the stop of node {number} waits for {what}"));
            })
        });
        join_all(stops).await.into_iter().all(|clean| clean)
    }
}

async fn start_node(
    mut builder: NodeBuilder,
    servers: &Servers,
    index: usize,
    preferred: Ports,
) -> Result<Node, NodeError> {
    let mut start = async |ports, is_preferred| {
        servers.apply(&mut builder.config, ports);
        builder.config.public_rpc = (index == 0).then(|| servers.public(is_preferred));
        builder.start().await
    };
    match start(servers.ports(index, preferred), true).await {
        // Another process may have taken a preferred port since it was probed.
        Err(NodeError::Start(StartError::Listen { .. })) => start(servers.ports(index, Ports::default()), false).await,
        result => result,
    }
}

fn builder(
    directory: &Path,
    genesis: &Arc<Genesis>,
    keys: &NodeKeys,
    bootstrap: Vec<Multiaddr>,
) -> Result<NodeBuilder, Failure> {
    let mut builder = NodeBuilder::local(genesis.clone(), directory.join("data"), keypair(&keys.node)?);
    builder.config.listen = LISTEN.iter().filter_map(|text| text.parse().ok()).collect();
    builder.config.bootstrap = bootstrap;
    builder.config.archive = true;
    Ok(builder.validator(keys.validator.clone(), history_beside(&directory.join("validator.key"))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::devnet::dev_phrase;
    use clap::{Args as _, FromArgMatches as _};
    use timecoin_harness::Dev;

    /// Regression test: the first payment waited up to 200 ms for validators that did not sign yet.
    #[tokio::test(flavor = "multi_thread")]
    async fn all_validators_of_a_ready_network_sign_d_18() {
        timecoin_core::platform::allow_many_files(); // as `timed` does; a Mac begins with 256
        let home = tempfile::tempdir().unwrap();
        let devnet = Devnet::found("dev", dev_phrase().unwrap(), 4, 1_000, 60);
        devnet.create(home.path()).unwrap();
        let flags = Servers::augment_args(clap::Command::new("dev").no_binary_name(true));
        let servers = Servers::from_arg_matches(&flags.get_matches_from(Dev::ANY_PORTS)).unwrap();
        let cancel = CancellationToken::new();
        let network =
            Box::pin(RunningNetwork::start(home.path(), &devnet, &servers, &cancel, Output::default())).await.unwrap();
        network.ready().await.unwrap();
        let signing: Vec<Signing> = network.nodes.iter().map(|node| node.view.standing.load().gauges.signing).collect();
        network.stop(Output::default()).await;
        assert_eq!(signing, [Signing::Enabled; 4]);
    }
}
