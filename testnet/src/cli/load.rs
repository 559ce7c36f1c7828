//! `testnet load`: measures and checks payments at a given rate, or finds the highest sustainable
//! rate.

use super::up::{ClusterArgs, Home};
use super::write_report;
use crate::cluster::Cluster;
use crate::endpoints::Endpoints;
use crate::failure::{Failure, Misuse};
use crate::load::bank::GROUP_ACCOUNTS_MAX;
use crate::load::{
    Connections, Limits, PAYMENTS_MAX, RATE_MAX, Report, RunOptions, Search, Shape, Step, holds, run, svg,
};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_common::exit::Exit;
use timecoin_core::platform::StopSignals;

/// Maximum number of accounts in a run.
const ACCOUNTS_MAX: i64 = 100_000;
/// Maximum size of a grown ledger, which the funded accounts can pay for.
const OUTPUTS_MAX: i64 = 200_000_000;
/// Longest interval between batches, in milliseconds. A longer wait could not be told from a generator that falls behind.
const BATCH_MS_MAX: u64 = 100;

/// Arguments of `load`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:\n  \
    testnet load --rate 200 --seconds 10 --double-spends 0.02 --chains 0.2\n  \
    testnet load --endpoints devnet/endpoints.json --rate 50 --seconds 30 --json report.json\n  \
    testnet load --nodes 1 --outputs 1000000 --rate 1500\n  \
    testnet load --rate 5000 --batch-ms 20\n  \
    testnet load --find-max --seconds 10 --p99-ms 1000\n\n\
    The rate counts transactions, both halves of a double spend. Payments arrive at random (Poisson), whether or\n\
    not earlier ones are answered; finality counts from the planned moment of sending. Without --endpoints, a\n\
    cluster is started for the run and removed afterwards.")]
pub struct LoadArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Endpoints file of a running network (`testnet up`, `timed dev`).
    #[arg(long, value_name = "FILE", conflicts_with_all = ["nodes", "base_port", "timed", "block_time", "epoch_blocks", "log_level"])]
    endpoints: Option<PathBuf>,
    /// Transactions per second; with --find-max, the first rate that is tried.
    #[arg(long, default_value_t = 100.0)]
    rate: f64,
    /// Duration of the load in seconds; with --find-max, of each step.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// Share of arrivals that are double spends, from 0 to 1.
    #[arg(long, value_name = "SHARE", default_value_t = 0.0)]
    double_spends: f64,
    /// Share of arrivals that spend an output that is not yet in a block, from 0 to 1.
    #[arg(long, value_name = "SHARE", default_value_t = 0.0)]
    chains: f64,
    /// Number of keys that pay and are paid.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=ACCOUNTS_MAX))]
    accounts: u32,
    /// Clients that check the answers about money during the load, spread over the nodes; at most 100
    /// accounts then pay. Nothing else may pay those, such as a simultaneous run with the same seed.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=64), conflicts_with = "find_max")]
    readers: u8,
    /// First grow the ledger to at least this many unspent outputs. Each payment then spends an old coin of
    /// another owner, and pays a new address. Ten million take about 8 GB on each node.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=OUTPUTS_MAX), conflicts_with_all = ["accounts", "readers"])]
    outputs: Option<u32>,
    /// Send each node one batch (`sendrawtransactions`) in this many milliseconds, instead of one request per
    /// payment. The wait for the batch counts as time to finality.
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..=BATCH_MS_MAX))]
    batch_ms: Option<u64>,
    /// Seed for timing, nodes and keys; random by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Time allowed for settling after the last payment, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    settle: u64,
    /// Write the report as JSON to this file; "-" prints it instead of the tables.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Find the highest sustainable rate: fast enough finality, no failures, and no growing pools.
    #[arg(long)]
    find_max: bool,
    /// Highest acceptable 99th percentile of finality, in milliseconds.
    #[arg(long, value_name = "MS", default_value_t = 1_000.0, requires = "find_max")]
    p99_ms: f64,
    /// Write a plot of finality against rate to this file.
    #[arg(long, value_name = "FILE", requires = "find_max")]
    svg: Option<PathBuf>,
}

impl LoadArgs {
    /// Runs the command.
    pub async fn run(&self) -> Result<Exit, Failure> {
        self.check()?;
        let mut stop = StopSignals::listen().map_err(Failure::Runtime)?;
        if let Some(file) = &self.endpoints {
            return self.interruptible(&crate::endpoints::read(file)?, &mut stop).await;
        }
        let home = Home::new(None)?;
        let options = self.cluster.options(home.path())?;
        self.note(&format!("starting {} nodes", options.nodes));
        let mut cluster = tokio::select! {
            started = Cluster::start(&options) => started?,
            () = stop.requested() => return Err(Failure::Interrupted),
        };
        let endpoints = cluster.endpoints().clone();
        let outcome = tokio::select! {
            failure = cluster.ended() => Err(failure),
            outcome = self.interruptible(&endpoints, &mut stop) => outcome,
        };
        cluster.stop().await;
        outcome
    }

    /// Runs the load. An interrupted run proves nothing, so it counts as failed.
    async fn interruptible(&self, endpoints: &Endpoints, stop: &mut StopSignals) -> Result<Exit, Failure> {
        tokio::select! {
            outcome = Box::pin(self.measure(endpoints)) => outcome,
            () = stop.requested() => Err(Failure::Interrupted),
        }
    }

    async fn measure(&self, endpoints: &Endpoints) -> Result<Exit, Failure> {
        let connections = Connections::open(endpoints).await?;
        if self.find_max {
            self.search(&connections, endpoints).await
        } else {
            self.once(&connections, endpoints).await
        }
    }

    async fn once(&self, connections: &Connections, endpoints: &Endpoints) -> Result<Exit, Failure> {
        let shape = self.shape(self.rate, endpoints);
        self.note(&format!("{} tx/s for {} s (seed {})", shape.rate, shape.seconds, shape.seed));
        let report = self.one(connections, endpoints, &shape).await?;
        write_report(self.json.as_deref(), &report, &report)?;
        Ok(if report.violations.is_empty() { Exit::Ok } else { Exit::Runtime })
    }

    async fn search(&self, connections: &Connections, endpoints: &Endpoints) -> Result<Exit, Failure> {
        let limits = Limits { p99_ms_max: self.p99_ms };
        let mut search = Search::new(self.rate, self.rate_max());
        let mut steps: Vec<Step> = Vec::new();
        let mut written = Vec::new();
        let mut violated = false;
        // Whether the lowest rate that failed says nothing about the nodes.
        let mut is_lower_bound = false;
        while !violated && let Some(rate) = search.next_rate() {
            let mut report = self.one(connections, endpoints, &self.shape(rate, endpoints)).await?;
            // One stall of the generator must not cap the search.
            if !report.unreliable.is_empty() && report.broken == 0 {
                self.note(&format!("{rate:>8.0} tx/s: trying again: {}", report.unreliable.join("; ")));
                report = self.one(connections, endpoints, &self.shape(rate, endpoints)).await?;
            }
            let failed = holds(&report, limits);
            written.push(json!({"rate": rate, "failed": failed, "report": report}));
            let unreliable = &report.unreliable;
            if unreliable.is_empty() {
                self.note(&describe(rate, &report, &failed));
            } else {
                self.note(&format!("{rate:>8.0} tx/s: not measured: {}", unreliable.join("; ")));
            }
            if !failed.is_empty() {
                is_lower_bound = !unreliable.is_empty();
            }
            search.tried(failed.is_empty());
            // A safety violation ends the search at any rate. Signs of overload do not.
            violated = report.broken > 0;
            if violated {
                self.note(&report.to_string());
            }
            steps.push(Step { rate, failed, report });
        }
        if let Some(path) = &self.svg {
            super::write_text(path, "<svg", &svg(&steps))?;
        }
        let held = search.held();
        let mut text = held.map_or_else(
            || "no rate holds".to_owned(),
            |rate| format!("highest rate that holds: {rate:.0} tx/s (finality p99 up to {} ms)", self.p99_ms),
        );
        if is_lower_bound {
            text.push_str("; the generator could not measure the next higher rate, so the nodes may hold more");
        }
        let found = json!({"rate": held, "lower_bound": is_lower_bound, "limits": limits, "steps": written});
        write_report(self.json.as_deref(), &found, &text)?;
        Ok(if violated || held.is_none() { Exit::Runtime } else { Exit::Ok })
    }

    async fn one(&self, connections: &Connections, endpoints: &Endpoints, shape: &Shape) -> Result<Report, Failure> {
        let options = RunOptions {
            settle: Duration::from_secs(self.settle),
            readers: self.readers.into(),
            outputs: self.outputs.map(|outputs| outputs as usize),
            batch: self.batch_ms.map(Duration::from_millis),
        };
        Box::pin(run(connections, endpoints, shape, options)).await
    }

    fn shape(&self, rate: f64, endpoints: &Endpoints) -> Shape {
        let accounts_max = if self.readers > 0 { GROUP_ACCOUNTS_MAX } else { usize::MAX };
        Shape {
            rate,
            seconds: self.seconds,
            nodes: endpoints.nodes.len(),
            accounts: self.accounts.try_into().unwrap_or(usize::MAX).min(accounts_max),
            double_spends: self.double_spends,
            chains: self.chains,
            seed: self.seed.unwrap_or_else(rand::random),
        }
    }

    /// Returns the highest rate at which all payments of a step can be signed ahead.
    fn rate_max(&self) -> f64 {
        f64::from(RATE_MAX).min(PAYMENTS_MAX as f64 / self.seconds as f64 * 0.9)
    }

    fn check(&self) -> Result<(), Misuse> {
        let share = 0.0..=1.0;
        let shares = [self.double_spends, self.chains, self.double_spends + self.chains];
        if !shares.iter().all(|value| share.contains(value)) {
            return Err(Misuse::Shares);
        }
        if !(self.rate > 0.0 && self.rate <= f64::from(RATE_MAX)) {
            return Err(Misuse::Rate(RATE_MAX));
        }
        let wanted = (self.rate * self.seconds as f64) as u64;
        if self.rate > self.rate_max() {
            return Err(Misuse::TooManyPayments { wanted, most: PAYMENTS_MAX });
        }
        Ok(())
    }

    /// Prints a progress note on standard error.
    fn note(&self, text: &str) {
        eprintln!("{text}");
    }
}

fn describe(rate: f64, report: &Report, failed: &[crate::load::Hold]) -> String {
    let reasons: Vec<String> = failed.iter().map(ToString::to_string).collect();
    let verdict = if failed.is_empty() { "holds".to_owned() } else { format!("does not hold: {}", reasons.join("; ")) };
    let finality = report.latencies.finality;
    format!(
        "{rate:>8.0} tx/s: {:.0} final/s, finality p50 {:.0} ms, p99 {:.0} ms, pool up to {}: {verdict}",
        report.final_per_second, finality.p50_ms, finality.p99_ms, report.pool.max
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        load: LoadArgs,
    }

    fn parse(line: &str) -> LoadArgs {
        Line::parse_from(std::iter::once("load").chain(line.split_whitespace())).load
    }

    #[test]
    fn impossible_loads_are_the_users_mistake() {
        assert!(parse("--rate 500 --seconds 20 --double-spends 0.5 --chains 0.5").check().is_ok());
        assert!(matches!(parse("--double-spends 0.6 --chains 0.6").check(), Err(Misuse::Shares)));
        assert!(matches!(parse("--chains=-0.1").check(), Err(Misuse::Shares)));
        assert!(matches!(parse("--rate 0").check(), Err(Misuse::Rate(_))));
        assert!(matches!(parse("--rate NaN").check(), Err(Misuse::Rate(_))));
        assert!(matches!(parse("--rate 5000 --seconds 3600").check(), Err(Misuse::TooManyPayments { .. })));
    }

    #[test]
    fn a_running_network_and_a_new_one_exclude_each_other() {
        assert!(Line::try_parse_from(["load", "--endpoints", "x", "--nodes", "3"]).is_err());
        assert!(Line::try_parse_from(["load", "--p99-ms", "5"]).is_err(), "only of use with --find-max");
    }
}
