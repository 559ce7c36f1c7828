//! Runs the attacks in sequence, each under the same payment load.

use super::attack::Attack;
use super::money::{self, Payments, spend};
use super::peer::{Peer, Target, Way};
use super::report::{Report, Row};
use crate::cluster::{Cluster, ClusterOptions};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::{Connections, ProcessUsage, Run, Shape};
use crate::rpc::NodeClient;
use futures::future::join_all;
use serde::de::IgnoredAny;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_core::network::RequestKind;
use timecoin_core::platform::allow_many_files;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::codec::encode;
use timecoin_protocol::validator::{Height, Round};
use timecoin_protocol::wire::StatusRequest;

/// Time allowed for payments to settle after an attack.
pub(super) const SETTLE: Duration = Duration::from_secs(60);
/// Timeout for a new peer's first response.
const NEWCOMER_TIMEOUT: Duration = Duration::from_secs(20);
/// Payments per second before the first attack.
const FILLING_RATE: f64 = 1_000.0;
/// Setting that shrinks the pool for the full-pool attack. Only its bytes count final payments (P-5).
const SMALL_POOL: &str = "mempool.bytes_max=1000000";
/// Shortest block interval during the full-pool attack, in which the attackers overfill the pool.
const FULL_POOL_BLOCK_MS: u64 = 3_000;
/// Honest fee during the full-pool attack, as a multiple of the minimum.
const FULL_POOL_FEES: u64 = 16;
/// Setting that allows disconnecting the follower over RPC.
const UNSAFE_METHODS: &str = "rpc.unsafe_methods=true";
/// The follower's open-file limit.
const FOLLOWER_FILES: u32 = 400;

/// Attack duration and payment load.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// Payments per second.
    pub rate: f64,
    /// Duration of each attack, in seconds.
    pub seconds: u64,
    /// Seed for the payments.
    pub seed: u64,
}

/// Starts networks from `cluster` and runs every attack in turn. Measures finality, memory and a
/// new peer's wait.
///
/// # Errors
/// A node exits or does not answer. Violations are in the report instead.
pub async fn run(cluster: &ClusterOptions, options: &Options) -> Result<Report, Failure> {
    allow_many_files();
    let mut nodes = Cluster::start(cluster).await?;
    // Fill some blocks for the attackers to request.
    let filling = Options { rate: FILLING_RATE, ..*options };
    suffer(&mut nodes, &filling, &[None]).await?;
    let on_all: Vec<_> = [None].into_iter().chain(Attack::ON_ALL.map(Some)).collect();
    let mut rows = suffer(&mut nodes, options, &on_all).await?;
    let follower = ClusterOptions { settings: vec![UNSAFE_METHODS.to_owned()], ..cluster.clone() };
    nodes.add_follower(&follower, FOLLOWER_FILES).await?;
    rows.extend(suffer(&mut nodes, options, &Attack::ON_FOLLOWER.map(Some)).await?);
    nodes.stop().await;

    let directory = cluster.directory.join("small-pool");
    let block_time_ms = cluster.block_time_ms.max(FULL_POOL_BLOCK_MS);
    let small = ClusterOptions { settings: vec![SMALL_POOL.to_owned()], directory, block_time_ms, ..cluster.clone() };
    let mut nodes = Cluster::start(&small).await?;
    rows.extend(suffer(&mut nodes, options, &[Some(Attack::FullPool)]).await?);
    nodes.stop().await;
    Ok(Report::new(rows))
}

/// Measures each attack in turn. `None` measures the baseline.
async fn suffer(cluster: &mut Cluster, options: &Options, attacks: &[Option<Attack>]) -> Result<Vec<Row>, Failure> {
    let endpoints = cluster.endpoints().clone();
    let rows = async {
        let connections = Connections::open(&endpoints).await?;
        let mut rows = Vec::new();
        for attack in attacks {
            rows.push(Box::pin(measure(&connections, &endpoints, options, *attack)).await?);
        }
        Ok(rows)
    };
    tokio::select! {
        rows = rows => rows,
        failure = cluster.ended() => Err(failure),
    }
}

async fn measure(
    connections: &Connections,
    endpoints: &Endpoints,
    options: &Options,
    attack: Option<Attack>,
) -> Result<Row, Failure> {
    let shape = Shape {
        rate: options.rate,
        seconds: options.seconds,
        nodes: endpoints.nodes.len(),
        accounts: 100,
        double_spends: 0.0,
        chains: 0.0,
        seed: options.seed.wrapping_add(attack.map_or(0, |attack| 2 * attack as u64 + 1)),
    };
    let clients = &connections.calls;
    let payments = strangers_payments(clients, endpoints, options, attack, shape.seed.wrapping_add(1)).await?;
    let fees = if attack == Some(Attack::FullPool) { FULL_POOL_FEES } else { 1 };
    let mut run = Run::prepare(connections, endpoints, &shape, fees).await?;

    let mut targets = Target::all(endpoints);
    if attack.is_some_and(|attack| Attack::ON_FOLLOWER.contains(&attack)) {
        targets.drain(..targets.len().saturating_sub(1));
    }
    let target = targets.first().cloned();
    let strangers = attack.map(|attack| attack.begin(targets)).transpose().map_err(Failure::Runtime)?;
    if attack == Some(Attack::Eclipse) {
        // The attackers get to connect first.
        reconnect(clients).await?;
    }
    let duration = Duration::from_secs(options.seconds);
    let spending = clients.iter().zip(payments).map(|(client, payments)| spend(client.clone(), payments, duration));
    let way = if attack == Some(Attack::Handshakes) { Way::Quic } else { Way::Near };
    let amid = async {
        // No new peer can connect while file descriptors are exhausted.
        let time_limit = if attack == Some(Attack::Files) { duration } else { duration / 2 };
        tokio::time::sleep(time_limit).await;
        newcomer(&target?, way).await
    };
    let attacked = async {
        tokio::join!(run.send(None), join_all(spending));
        drop(strangers);
    };
    let ((), newcomer_ms) = tokio::join!(attacked, amid);
    let report = run.finish(SETTLE).await?;
    let (nodes, others): (Vec<_>, Vec<_>) =
        report.processes.iter().partition(|process| process.name.starts_with("node"));
    let cpu_percent = |processes: &[&ProcessUsage]| {
        let cpu_ms: u64 = processes.iter().map(|process| process.cpu_ms).sum();
        cpu_ms / (10 * options.seconds.max(1))
    };
    Ok(Row {
        attack,
        finality: report.latencies.finality,
        nodes_cpu_percent: cpu_percent(&nodes),
        strangers_cpu_percent: cpu_percent(&others),
        memory_bytes_max: nodes.iter().map(|node| node.rss_bytes_max).max().unwrap_or_default(),
        newcomer_ms,
        violations: report.violations,
    })
}

/// Drops all connections of the last node, and waits until it gets a new block.
async fn reconnect(clients: &[Arc<NodeClient>]) -> Result<(), Failure> {
    let Some(client) = clients.last() else { return Ok(()) };
    for active in [false, true] {
        client.call::<IgnoredAny>("setnetworkactive", json!([active])).await?;
    }
    let begun = Instant::now();
    let before = client.call::<u64>("getblockcount", json!([])).await?;
    while client.call::<u64>("getblockcount", json!([])).await? <= before {
        if begun.elapsed() > NEWCOMER_TIMEOUT {
            return Err(Failure::Timeout {
                what: "a block at a node that strangers surround",
                seconds: NEWCOMER_TIMEOUT.as_secs(),
            });
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

/// Builds the attackers' payments for each node.
async fn strangers_payments(
    clients: &[Arc<NodeClient>],
    endpoints: &Endpoints,
    options: &Options,
    attack: Option<Attack>,
    seed: u64,
) -> Result<Vec<Payments>, Failure> {
    let seconds = usize::try_from(options.seconds).unwrap_or(usize::MAX);
    let count = attack.map_or(0, Attack::payments_per_second) * seconds;
    let mut payments = match attack {
        Some(Attack::Signers) => money::many_signers(clients, endpoints, (count, money::SIGNERS), seed).await?,
        Some(Attack::FullPool) => money::many_signers(clients, endpoints, (count, money::CHEAP_SIGNERS), seed).await?,
        Some(Attack::Forgeries) => money::forged(count, seed)?,
        _ => return Ok(Vec::new()),
    };
    let share = payments.len().div_ceil(clients.len().max(1)).max(1);
    Ok(clients.iter().map(|_| payments.drain(..share.min(payments.len())).collect()).collect())
}

/// Returns the time until a node answers a new peer, in milliseconds, or `None` on timeout.
async fn newcomer(target: &Target, way: Way) -> Option<f64> {
    let none = Bitmap::default();
    let status = StatusRequest { tip: Height(0), round: Round(0), seals: none.clone(), evidence: none, voter: None };
    let begun = Instant::now();
    let answered = async {
        loop {
            let Ok(mut peer) = Peer::new(target, way, true).await else { continue };
            peer.ask(RequestKind::Status, &encode(&status));
            if peer.answer().await.is_some() {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let answered = tokio::time::timeout(NEWCOMER_TIMEOUT, answered).await;
    answered.is_ok().then(|| begun.elapsed().as_secs_f64() * 1e3)
}
