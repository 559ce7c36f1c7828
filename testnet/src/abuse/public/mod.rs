//! Strangers exhaust the public endpoint of a cluster's first node.
//!
//! Each [`Flood`] first grows until the node turns strangers away. Then the payment load enters
//! through the same node, while its operator calls and a wallet pays through the flooded endpoint.

mod flood;
mod report;
mod wire;

pub use report::Report;

use super::money::{self, Payments};
use super::run::{Options, SETTLE};
use crate::cluster::{Cluster, ClusterOptions};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::sign::account_keys;
use crate::load::{self, Connections, Latency, Run, Shape};
use crate::rpc::{CallError, NodeClient, Params, Standing};
use flood::{Endpoint, Flood, Flooding};
use report::Row;
use serde::de::IgnoredAny;
use serde_json::json;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_core::platform::allow_many_files;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;

/// Setting that opens the public endpoint, with default limits.
const PUBLIC: &str = "rpc.public_listen=127.0.0.1:0";
/// Load that gives one address a full page of history before the floods.
const FILLING: Shape =
    Shape { rate: 500.0, seconds: 2, nodes: 1, accounts: 1, double_spends: 0.0, chains: 0.0, seed: 0 };
/// Time allowed for a flood to reach the endpoint's limits.
const EXHAUSTION_TIMEOUT: Duration = Duration::from_secs(60);
/// Time allowed for a call of the operator, or for a payment of the wallet.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// Pause of the wallet after the answer `busy`. It counts toward the payment's time.
const BUSY_DELAY: Duration = Duration::from_secs(1);
/// Number of the operator's calls, and of the wallet's payments, per second at most.
const PROBES_PER_SECOND: u32 = 4;

/// Starts a network from `cluster`, and runs each flood by itself and then all at once.
///
/// # Errors
/// A node exits, or does not answer between the floods. Violations are in the report instead.
pub async fn run(cluster: &ClusterOptions, options: &Options) -> Result<Report, Failure> {
    allow_many_files();
    let directory = cluster.directory.join("public");
    let mut nodes =
        Cluster::start(&ClusterOptions { settings: vec![PUBLIC.to_owned()], directory, ..cluster.clone() }).await?;
    let endpoints = nodes.endpoints().clone();
    let address =
        nodes.public_rpc().ok_or_else(|| Failure::Runtime(io::Error::other("the node has no public endpoint")))?;
    let rows = tokio::select! {
        rows = Box::pin(flood_in_turn(&endpoints, address, options)) => rows,
        failure = nodes.ended() => Err(failure),
    };
    nodes.stop().await;
    Ok(Report::new(rows?))
}

async fn flood_in_turn(endpoints: &Endpoints, address: SocketAddr, options: &Options) -> Result<Vec<Row>, Failure> {
    let connections = Connections::open(endpoints).await?;
    Box::pin(load::run(&connections, endpoints, &FILLING, load::RunOptions::new(SETTLE))).await?;
    let busy = account_keys(FILLING.seed, 1)
        .iter()
        .map(|key| address_text(&Owner::from(&key.public()), NetworkKind::Devnet))
        .collect();
    let forged = hex::encode(encode(&money::forgery(0, options.seed)));
    let site = Site { connections, endpoints, endpoint: Arc::new(Endpoint { address, busy, forged }) };

    let all: &'static [Flood] = &Flood::ALL;
    let alone = all.iter().map(|flood| (flood.name(), std::slice::from_ref(flood)));
    let turns = [("no attack", [].as_slice())].into_iter().chain(alone).chain([("all at once", all)]);
    let mut rows = Vec::new();
    for ((name, floods), turn) in turns.zip(0..) {
        let options = Options { seed: options.seed.wrapping_add(2 * turn), ..*options };
        rows.push(Row { flood: name, ..Box::pin(site.measure(floods, &options)).await? });
    }
    Ok(rows)
}

/// The cluster, and the public endpoint of its first node.
struct Site<'a> {
    connections: Connections,
    endpoints: &'a Endpoints,
    endpoint: Arc<Endpoint>,
}

impl Site<'_> {
    async fn measure(&self, floods: &'static [Flood], options: &Options) -> Result<Row, Failure> {
        let Options { rate, seconds, seed } = *options;
        let probes = usize::try_from(seconds * u64::from(PROBES_PER_SECOND)).unwrap_or(usize::MAX);
        let clients = &self.connections.calls;
        let payments: Payments =
            money::many_signers(clients, self.endpoints, (probes, 1), seed.wrapping_add(1)).await?;
        // Only the attacked node gets the load, or the others would hide its delays.
        let shape = Shape { rate, seconds, seed, accounts: 100, ..FILLING };
        let mut run = Run::prepare(&self.connections, self.endpoints, &shape, 1).await?;

        let mut violations = Vec::new();
        let flooding = Flooding::begin(floods, Arc::clone(&self.endpoint)).map_err(Failure::Runtime)?;
        if !floods.is_empty() && !is_exhausting(&flooding).await {
            violations.push("the node turns no stranger away".to_owned());
        }
        let duration = Duration::from_secs(seconds);
        let private = self.endpoints.sockets().next().unwrap_or_default();
        let public = format!("ws://{}", self.endpoint.address);
        let ((), operator, wallet) = tokio::join!(
            run.send(None),
            probe((0..probes).map(|_| operate(private)), duration),
            probe(payments.into_iter().map(|payment| pay(&public, payment)), duration),
        );
        let turned_away = flooding.turned_away();
        drop(flooding);

        let report = run.finish(SETTLE).await?;
        violations.extend(report.violations);
        let mut times = |probed: Result<Latency, String>, what: &str| {
            probed.map_err(|why| violations.push(format!("{what} fails: {why}"))).unwrap_or_default()
        };
        Ok(Row {
            operator: times(operator, "the operator's call"),
            wallet: times(wallet, "a wallet's payment"),
            turned_away,
            finality: report.latencies.finality,
            memory_bytes: report.processes.first().map_or(0, |node| node.rss_bytes_max),
            violations,
            ..Row::default()
        })
    }
}

/// Returns whether the node starts to turn strangers away in time.
async fn is_exhausting(flooding: &Flooding) -> bool {
    let reached = async {
        while flooding.turned_away() == 0 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(EXHAUSTION_TIMEOUT, reached).await.is_ok()
}

/// Makes attempts one after the other for `duration`, and at least one. Returns their times, or the
/// first failure.
async fn probe(
    attempts: impl Iterator<Item = impl Future<Output = Result<(), CallError>>>,
    duration: Duration,
) -> Result<Latency, String> {
    let end = Instant::now() + duration;
    let mut ticks = tokio::time::interval(Duration::from_secs(1) / PROBES_PER_SECOND);
    let mut times_us = Vec::new();
    for attempt in attempts {
        ticks.tick().await;
        let begun = Instant::now();
        let answer = tokio::time::timeout(PROBE_TIMEOUT, Box::pin(attempt)).await;
        answer
            .map_err(|_| format!("no answer within {} s", PROBE_TIMEOUT.as_secs()))?
            .map_err(|error| error.to_string())?;
        times_us.push(u64::try_from(begun.elapsed().as_micros()).unwrap_or(u64::MAX));
        if Instant::now() > end {
            break;
        }
    }
    Ok(Latency::of(times_us))
}

/// Connects to the operator's port, and reads from memory and from the database.
async fn operate(url: &str) -> Result<(), CallError> {
    let client = NodeClient::connect(url).await?;
    client.call::<IgnoredAny>("getpeerinfo", json!([])).await?;
    client.call::<IgnoredAny>("getblockheader", json!([1])).await.map(drop)
}

/// Connects to the public endpoint, pays, and waits for finality.
async fn pay(url: &str, payment: Params) -> Result<(), CallError> {
    let client = NodeClient::connect(url).await?;
    let txid: Txid = loop {
        match client.call_prepared("sendrawtransaction", payment.clone()).await {
            // A burst of forged payments can cause this answer, after which wallets send again (P-8).
            Err(CallError::Refused { reason, .. }) if reason == "busy" => tokio::time::sleep(BUSY_DELAY).await,
            answer => break answer?,
        }
    };
    let Standing { status, reason, .. } = client.call("waittransactionfinality", json!([txid])).await?;
    if status.is_final() {
        return Ok(());
    }
    Err(CallError::Refused { message: "the payment is rejected".to_owned(), reason: reason.unwrap_or_default() })
}
