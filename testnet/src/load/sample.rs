//! Samples the pools and processes periodically during a run.

use super::usage::{ProcessUsage, UsageMeter};
use crate::endpoints::Endpoints;
use crate::rpc::{NodeClient, PoolInfo};
use futures::future::join_all;
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Sampling interval.
const PERIOD: Duration = Duration::from_millis(250);

/// The largest pool of all nodes at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PoolSample {
    /// Milliseconds from the start of the run.
    pub at_ms: u64,
    /// Transactions in the pool.
    pub size: u64,
    /// Transactions in the pool that are not final.
    pub undecided: u64,
}

/// The samples of a run.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    /// Pool samples, in time order.
    pub pools: Vec<PoolSample>,
    /// Usage of each node with a known process, then of the generator.
    pub usages: Vec<ProcessUsage>,
}

/// A sampler in the background.
#[derive(Debug)]
pub struct Sampler {
    stop: oneshot::Sender<()>,
    task: tokio::task::JoinHandle<Samples>,
}

impl Sampler {
    /// Starts sampling.
    #[must_use]
    pub fn start(clients: Vec<Arc<NodeClient>>, endpoints: &Endpoints) -> Self {
        let nodes = endpoints.nodes.iter().filter_map(|node| Some((format!("node {}", node.number), node.pid?)));
        let meter = UsageMeter::new(nodes.chain([("generator".to_owned(), std::process::id())]));
        let (stop, stopped) = oneshot::channel();
        Self { stop, task: tokio::spawn(sample(clients, meter, stopped)) }
    }

    /// Stops sampling and returns the samples.
    pub async fn finish(self) -> Samples {
        // If the task has already ended, the join below reports it.
        let _ = self.stop.send(());
        self.task.await.unwrap_or_default()
    }
}

async fn sample(
    clients: Vec<Arc<NodeClient>>,
    mut meter: Option<UsageMeter>,
    mut stopped: oneshot::Receiver<()>,
) -> Samples {
    let start = Instant::now();
    let mut ticks = tokio::time::interval(PERIOD);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let mut pools = Vec::new();
    loop {
        let last = tokio::select! {
            _ = ticks.tick() => false,
            _ = &mut stopped => true,
        };
        let at_ms = u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX);
        pools.push(PoolSample { at_ms, ..pool(&clients).await });
        if let Some(meter) = &mut meter {
            meter.look();
        }
        if last {
            return Samples { pools, usages: meter.map(UsageMeter::finish).unwrap_or_default() };
        }
    }
}

/// Samples the largest pool, skipping nodes that do not answer.
async fn pool(clients: &[Arc<NodeClient>]) -> PoolSample {
    let infos = join_all(clients.iter().map(|client| client.call::<PoolInfo>("getmempoolinfo", json!([])))).await;
    let infos: Vec<PoolInfo> = infos.into_iter().flatten().collect();
    PoolSample {
        at_ms: 0,
        size: infos.iter().map(|info| info.size).max().unwrap_or_default(),
        undecided: infos.iter().map(|info| info.size.saturating_sub(info.finished)).max().unwrap_or_default(),
    }
}
