//! Runs a chaos test from funding to the final checks.

use super::drills::{AnyDrill, Drill};
use super::faults::Faults;
use super::fleet::Fleet;
use super::followers::Followers;
use super::logs::complaints;
use super::report::{Report, Tally, WithReadings};
use super::traffic::{Outcome, Traffic};
use crate::cluster::{Cluster, ClusterOptions};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::Shape;
use crate::load::bank::{GROUP_ACCOUNTS_MAX, Readers, Readings};
use std::time::{Duration, Instant};

/// Share of payments that spend an output that is not yet in a block.
const CHAINED: f64 = 0.1;
/// Number of keys that pay and are paid.
const ACCOUNTS: usize = 100;
const _: () = assert!(ACCOUNTS <= GROUP_ACCOUNTS_MAX, "readers ask for all accounts at once");
/// A run fails if reaching its kill count takes more than this multiple of its planned duration.
const SECONDS_FACTOR_MAX: u32 = 4;

/// Options of a chaos run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Options {
    /// Duration of the load, in seconds. Faults last at least as long.
    pub seconds: u64,
    /// Minimum number of kills. Faults continue until it is reached.
    pub kills: u64,
    /// Transactions per second.
    pub rate: f64,
    /// Share of arrivals that are double spends.
    pub double_spends: f64,
    /// Random seed for faults and load.
    pub seed: u64,
    /// Time allowed for payments to settle after the last fault.
    pub settle: Duration,
}

/// Starts a network from `cluster`, injects faults, and checks the result.
///
/// # Errors
/// A node did not recover, or exited unexpectedly. Violations are in the report instead.
pub async fn run(cluster: &ClusterOptions, options: &Options) -> Result<Report, Failure> {
    run_with_drills(cluster, options, &[]).await
}

/// Like [`run`], but the faults also go on until the chain has grown by `blocks`. Public only for the tests.
///
/// # Errors
/// As [`run`].
#[doc(hidden)]
pub async fn run_for_blocks(cluster: &ClusterOptions, options: &Options, blocks: u64) -> Result<Report, Failure> {
    let mut run = Run::start(cluster, *options, 0).await?;
    run.height_min = run.fleet.height().await + blocks;
    Ok(Box::pin(run.finish(cluster, &[], 0)).await?.report)
}

/// Like [`run`], with one of `drills` in turn after each episode. Each runs at least once.
///
/// # Errors
/// As [`run`], or the network did not get through a drill.
pub async fn run_with_drills(cluster: &ClusterOptions, options: &Options, drills: &[Drill]) -> Result<Report, Failure> {
    let drills: Vec<AnyDrill> = drills.iter().copied().map(AnyDrill::Drill).collect();
    run_with_any_drills(cluster, options, &drills).await
}

/// Like [`run_with_drills`], with accidents among the drills.
///
/// # Errors
/// As [`run_with_drills`].
pub async fn run_with_any_drills(
    cluster: &ClusterOptions,
    options: &Options,
    drills: &[AnyDrill],
) -> Result<Report, Failure> {
    Ok(run_with_readers(cluster, options, drills, 0, 0).await?.report)
}

/// Like [`run_with_any_drills`], while `readers` clients check the answers about money. With `followers`,
/// the faults hit that many further nodes instead of the validators.
pub(crate) async fn run_with_readers(
    cluster: &ClusterOptions,
    options: &Options,
    drills: &[AnyDrill],
    readers: usize,
    followers: usize,
) -> Result<WithReadings, Failure> {
    // Drills use short epochs, and the checks need all blocks: validators must not skip any.
    let archive = (!drills.is_empty()).then(|| "node.archive=true".to_owned());
    let settings = cluster.settings.iter().cloned().chain(archive).collect();
    let cluster = &ClusterOptions { settings, ..cluster.clone() };
    Box::pin(Run::start(cluster, *options, readers).await?.finish(cluster, drills, followers)).await
}

struct Run {
    options: Options,
    fleet: Fleet,
    tally: Tally,
    traffic: Traffic,
    readers: Option<Readers>,
    endpoints: Endpoints,
    /// The height until which faults go on, at least.
    height_min: u64,
}

impl Run {
    /// Starts the nodes, and begins to send payments.
    async fn start(cluster: &ClusterOptions, options: Options, readers: usize) -> Result<Self, Failure> {
        let started = Cluster::start(cluster).await?;
        let endpoints = started.endpoints().clone();
        let fleet = Fleet::new(started, cluster).await?;
        let nodes = endpoints.nodes.len();
        let shape = Shape {
            rate: options.rate,
            seconds: options.seconds,
            nodes,
            accounts: ACCOUNTS,
            double_spends: options.double_spends,
            chains: CHAINED,
            seed: options.seed,
        };
        let (traffic, readers) = Traffic::start_with_readers(fleet.doors(), &endpoints, &shape, readers).await?;
        Ok(Self { options, fleet, tally: Tally::default(), traffic, readers, endpoints, height_min: 0 })
    }

    async fn finish(
        mut self,
        cluster: &ClusterOptions,
        drills: &[AnyDrill],
        followers: usize,
    ) -> Result<WithReadings, Failure> {
        let begin = Instant::now();
        let mut readings: Option<Readings> = None;
        let gaps = if followers > 0 {
            let Options { seed, seconds, .. } = self.options;
            let stage = Followers { cluster, peers: self.fleet.addresses(), oracle: &self.traffic.oracle, seed };
            Some(
                stage
                    .run(followers, begin + Duration::from_secs(seconds), readings.insert(Readings::default()))
                    .await?,
            )
        } else {
            self.faults(begin, cluster, drills).await?;
            None
        };
        let seconds = begin.elapsed().as_secs_f64();

        let Outcome { payments, blocks, mut violations } = self.traffic.finish(self.options.settle).await?;
        if let Some(readers) = self.readers {
            readings.get_or_insert_default().add(readers.finish().await?);
        }
        violations.extend(readings.iter().flat_map(Readings::violations));
        for (log, node) in self.fleet.logs().iter().zip(1..) {
            violations.extend(complaints(node, log)?);
        }
        let clean = self.fleet.stop().await;
        violations.extend((!clean).then(|| "a node did not stop cleanly".to_owned()));
        let report = Report {
            nodes: self.endpoints.nodes.len(),
            seconds,
            rate: self.options.rate,
            seed: self.options.seed,
            harm: self.tally.harm(),
            recovery: self.tally.recovery(),
            payments,
            blocks,
            violations,
        };
        Ok(WithReadings { report, readers: readings, gaps })
    }

    /// Runs episodes until the duration, the kill count and the height are reached.
    async fn faults(&mut self, begin: Instant, cluster: &ClusterOptions, drills: &[AnyDrill]) -> Result<(), Failure> {
        let least = Duration::from_secs(self.options.seconds);
        let mut most = least * SECONDS_FACTOR_MAX;
        let mut next_drills = drills.iter().cycle();
        for (number, episode) in Faults::new(self.options.seed, self.endpoints.nodes.len()).enumerate() {
            let passed = begin.elapsed();
            let kills = self.tally.harm().kills;
            if passed >= least && kills >= self.options.kills && number >= drills.len() {
                if self.fleet.height().await >= self.height_min {
                    break;
                }
                // With a block before each further episode, the run ends however slow the machine is.
                self.resumed().await?;
            } else if passed > most {
                return Err(Failure::Timeout { what: "the requested kills", seconds: most.as_secs() });
            }
            tokio::time::sleep(Duration::from_millis(episode.peace_ms)).await;
            self.fleet.suffer(&episode.faults, &self.tally).await?;
            let stall = if episode.storm { Some(self.resumed().await?) } else { None };
            self.tally.episode(episode.storm, stall);
            if let Some(drill) = next_drills.next() {
                let started = Instant::now();
                drill.run(&mut self.fleet, cluster, &self.endpoints, number / drills.len()).await?;
                self.tally.drill(*drill);
                if let AnyDrill::Accident(accident) = drill {
                    eprintln!("{accident:?}: blocks went on, after {:.1} s", started.elapsed().as_secs_f64());
                }
                most += started.elapsed();
            }
        }
        // The network must also resume after the last episode, of any kind.
        self.resumed().await.map(drop)
    }

    /// Waits for the next block, which shows that the network has resumed.
    async fn resumed(&self) -> Result<Duration, Failure> {
        self.fleet.next_block("a block after all nodes had come back").await
    }
}
