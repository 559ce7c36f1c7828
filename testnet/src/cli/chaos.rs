//! `testnet chaos`: nodes are killed, paused and cut off under load, and nothing may be lost.

use super::up::{ClusterArgs, Home};
use super::write_report;
use crate::chaos::{Drill, Options, run};
use crate::cluster::ClusterOptions;
use crate::failure::{Failure, Misuse};
use crate::load::{PAYMENTS_MAX, RATE_MAX};
use clap::Args;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_common::exit::Exit;
use timecoin_core::platform::StopSignals;

/// Arguments of `chaos`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:\n  \
    testnet chaos --seconds 60 --kills 10\n  \
    testnet chaos --drills logs,dates,joins --block-time 200 --epoch-blocks 5\n  \
    testnet chaos --drills lost-data,future-date --seconds 30\n  \
    testnet chaos --drills strangers,bond-without-node --block-time 200 --epoch-blocks 5\n  \
    testnet chaos --followers 4 --rate 10 --seconds 70\n  \
    testnet chaos --nodes 4 --seconds 600 --kills 100 --rate 50 --double-spends 0.05 --json chaos.json\n\n\
    Most episodes affect less than a third of the nodes, and the network continues. Some affect more, up to all,\n\
    and the network must halt and recover by itself. The seed chooses the nodes, the fault and its duration.\n\
    The next episode starts once all nodes have caught up.")]
pub struct ChaosArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// New directory for the network, which is kept; a temporary one if not given.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Duration of the load, in seconds; faults last at least as long.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Minimum number of kills.
    #[arg(long, default_value_t = 1)]
    kills: u64,
    /// Further scenarios, separated by commas; one runs after each episode.
    #[arg(long, value_delimiter = ',')]
    drills: Vec<Drill>,
    /// Transactions per second.
    #[arg(long, default_value_t = 20.0)]
    rate: f64,
    /// Share of arrivals that are double spends, from 0 to 1.
    #[arg(long, value_name = "SHARE", default_value_t = 0.05)]
    double_spends: f64,
    /// Clients that check the answers about money during the faults, spread over the nodes.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=64))]
    readers: u8,
    /// Followers that prune, restart and lose their peers, and must deny no final payment. The validators then have
    /// no faults.
    #[arg(long, conflicts_with_all = ["kills", "drills"], value_parser = clap::value_parser!(u8).range(2..=32))]
    followers: Option<u8>,
    /// Seed for faults and load; random by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Time allowed for payments to settle after the last fault, in seconds.
    #[arg(long, value_name = "SECONDS", default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=3_600))]
    settle: u64,
    /// Write the report as JSON to this file; "-" prints it instead of the table.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

impl ChaosArgs {
    /// Runs the command.
    pub async fn run(&self) -> Result<Exit, Failure> {
        let options = self.options()?;
        let mut stop = StopSignals::listen().map_err(Failure::Runtime)?;
        let home = Home::new(self.dir.as_deref())?;
        if home.path().join("genesis.toml").exists() {
            return Err(Misuse::Occupied(home.path().to_owned()).into());
        }
        // Needed for `setnetworkactive`, which disconnects a node.
        let settings = vec!["rpc.unsafe_methods=true".to_owned()];
        let cluster = ClusterOptions { settings, ..self.cluster.options(home.path())? };
        eprintln!("{} nodes, {} s, seed {}", cluster.nodes, options.seconds, options.seed);
        let report = tokio::select! {
            report = Box::pin(run(&cluster, &options)) => report,
            () = stop.requested() => return Err(Failure::Interrupted),
        };
        if report.as_ref().map_or(true, |checked| !checked.violations.is_empty()) {
            home.keep();
        }
        let checked = report?;
        write_report(self.json.as_deref(), &checked, &checked)?;
        Ok(if checked.violations.is_empty() { Exit::Ok } else { Exit::Runtime })
    }

    fn options(&self) -> Result<Options, Misuse> {
        if !(0.0..=1.0).contains(&self.double_spends) {
            return Err(Misuse::Shares);
        }
        if !(self.rate > 0.0 && self.rate <= f64::from(RATE_MAX)) {
            return Err(Misuse::Rate(RATE_MAX));
        }
        let wanted = (self.rate * self.seconds as f64) as u64;
        // Leave a margin, since the number of arrivals is random.
        if wanted > PAYMENTS_MAX as u64 * 9 / 10 {
            return Err(Misuse::TooManyPayments { wanted, most: PAYMENTS_MAX });
        }
        Ok(Options {
            seconds: self.seconds,
            kills: self.kills,
            rate: self.rate,
            double_spends: self.double_spends,
            seed: self.seed.unwrap_or_else(rand::random),
            settle: Duration::from_secs(self.settle),
            blocks: 0,
            drills: self.drills.clone(),
            readers: self.readers.into(),
            followers: self.followers.map_or(0, usize::from),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        chaos: ChaosArgs,
    }

    fn options(line: &str) -> Result<Options, Misuse> {
        Line::parse_from(std::iter::once("chaos").chain(line.split_whitespace())).chaos.options()
    }

    #[test]
    fn impossible_loads_are_the_users_mistake() {
        assert!(options("--rate 50 --seconds 600 --kills 100").is_ok());
        assert!(matches!(options("--double-spends 1.5"), Err(Misuse::Shares)));
        assert!(matches!(options("--rate 0"), Err(Misuse::Rate(_))));
        assert!(matches!(options("--rate 5000 --seconds 3600"), Err(Misuse::TooManyPayments { .. })));
    }

    #[test]
    fn the_same_seed_is_the_same_run_and_without_one_chance_decides() {
        assert_eq!(options("--seed 7").unwrap(), options("--seed 7").unwrap());
        assert_ne!(options("").unwrap().seed, options("").unwrap().seed);
    }
}
