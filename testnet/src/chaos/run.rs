//! Runs a chaos test from funding to the final checks.

use super::drills::Drill;
use super::faults::Faults;
use super::fleet::Fleet;
use super::followers::Followers;
use super::logs::complaints;
use super::report::{Report, Tally};
use super::traffic::{Outcome, Traffic};
use crate::cluster::{Cluster, ClusterOptions};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::load::Shape;
use crate::load::bank::{GROUP_ACCOUNTS_MAX, Readings};
use std::time::{Duration, Instant};

/// Share of payments that spend an output that is not yet in a block.
const CHAINED: f64 = 0.1;
/// Number of keys that pay and are paid.
const ACCOUNTS: usize = 100;
const _: () = assert!(ACCOUNTS <= GROUP_ACCOUNTS_MAX, "readers ask for all accounts at once");
/// A run fails if reaching its kill count takes more than this multiple of its planned duration.
const SECONDS_FACTOR_MAX: u32 = 4;

/// Options of a chaos run.
#[derive(Clone, Debug, Default, PartialEq)]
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
    /// Minimum number of new blocks. Faults continue until it is reached.
    pub blocks: u64,
    /// Drills, of which one in turn follows each episode. Each runs at least once.
    pub drills: Vec<Drill>,
    /// Number of clients that check the answers about money.
    pub readers: usize,
    /// Number of further nodes. If there are any, the faults hit them instead of the validators.
    pub followers: usize,
}

/// Starts a network from `cluster`, injects faults, and checks the result.
///
/// # Errors
/// A node did not recover or exited unexpectedly, or the network did not get through a drill. Violations are in the
/// report instead.
pub async fn run(cluster: &ClusterOptions, options: &Options) -> Result<Report, Failure> {
    // Drills use short epochs, and the checks need all blocks: validators must not skip any.
    let archive = (!options.drills.is_empty()).then(|| "node.archive=true".to_owned());
    let settings = cluster.settings.iter().cloned().chain(archive).collect();
    let cluster = &ClusterOptions { settings, ..cluster.clone() };
    Box::pin(Run::start(cluster, options.clone()).await?.finish(cluster)).await
}

struct Run {
    options: Options,
    fleet: Fleet,
    tally: Tally,
    traffic: Traffic,
    endpoints: Endpoints,
    /// The height until which faults go on, at least.
    height_min: u64,
}

impl Run {
    /// Starts the nodes, and begins to send payments.
    async fn start(cluster: &ClusterOptions, options: Options) -> Result<Self, Failure> {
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
        let traffic = Traffic::start(fleet.doors(), &endpoints, &shape, options.readers).await?;
        let height_min = if options.blocks > 0 { fleet.height().await + options.blocks } else { 0 };
        Ok(Self { options, fleet, tally: Tally::default(), traffic, endpoints, height_min })
    }

    async fn finish(mut self, cluster: &ClusterOptions) -> Result<Report, Failure> {
        let begin = Instant::now();
        let mut readings: Option<Readings> = None;
        let gaps = if self.options.followers > 0 {
            let Options { seed, seconds, followers, .. } = self.options;
            let stage = Followers { cluster, peers: self.fleet.addresses(), oracle: &self.traffic.oracle, seed };
            Some(
                stage
                    .run(followers, begin + Duration::from_secs(seconds), readings.insert(Readings::default()))
                    .await?,
            )
        } else {
            self.faults(begin, cluster).await?;
            None
        };
        let seconds = begin.elapsed().as_secs_f64();

        let readers = self.traffic.readers.take();
        let Outcome { payments, blocks, mut violations } = self.traffic.finish(self.options.settle).await?;
        if let Some(readers) = readers {
            readings.get_or_insert_default().add(readers.finish().await?);
        }
        violations.extend(readings.iter().flat_map(Readings::violations));
        for (log, node) in self.fleet.logs().iter().zip(1..) {
            violations.extend(complaints(node, log)?);
        }
        let clean = self.fleet.stop().await;
        if !clean {
            violations.push("a node did not stop cleanly".to_owned());
        }
        Ok(Report {
            nodes: self.endpoints.nodes.len(),
            seconds,
            rate: self.options.rate,
            seed: self.options.seed,
            harm: self.tally.harm(),
            recovery: self.tally.recovery(),
            payments,
            blocks,
            violations,
            readers: readings,
            gaps,
        })
    }

    /// Runs episodes until the duration, the kill count and the height are reached.
    async fn faults(&mut self, begin: Instant, cluster: &ClusterOptions) -> Result<(), Failure> {
        let least = Duration::from_secs(self.options.seconds);
        let mut most = least * SECONDS_FACTOR_MAX;
        let drills = &self.options.drills;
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
                if drill.is_accident() {
                    eprintln!("{drill:?}: blocks went on, after {:.1} s", started.elapsed().as_secs_f64());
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
