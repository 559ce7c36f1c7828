//! `testnet abuse`: attacks nodes under payment load.

use super::up::{ClusterArgs, Home};
use super::write_report;
use crate::abuse::{Options, Report, public, run};
use crate::failure::Failure;
use clap::Args;
use serde::Serialize;
use std::fmt;
use std::path::PathBuf;
use timecoin_common::exit::Exit;
use timecoin_core::platform::StopSignals;

/// Arguments of `abuse`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:\n  \
    testnet abuse\n  \
    testnet abuse --rate 100 --seconds 20 --json abuse.json\n\n\
    Each attack runs from this machine and targets all nodes at once, or one follower. Payments may take\n\
    twice as long as without one, or 500 ms, a node may take 400 MiB of memory, and a new peer must get an\n\
    answer within 15 s. The attackers run at low CPU priority.\n\n\
    Then 250 addresses flood the public endpoint of one node, which takes 8,192 open files. Its operator must\n\
    get answers, and a wallet must pay through that endpoint, each within 30 s. Finality has the same\n\
    limit as above, and memory may grow by the endpoint's stated bound.")]
pub struct AbuseArgs {
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Payments per second.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    rate: u16,
    /// Duration of each attack, in seconds.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Seed for the payments; random by default.
    #[arg(long)]
    seed: Option<u64>,
    /// Only flood the public endpoint.
    #[arg(long)]
    public_only: bool,
    /// Write the report as JSON to this file; "-" prints it instead of the table.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
}

/// The results of both parts.
#[derive(Serialize)]
struct Reports {
    #[serde(flatten)]
    attacks: Option<Report>,
    public: public::Report,
}

impl fmt::Display for Reports {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.attacks.iter().try_for_each(|attacks| writeln!(f, "{attacks}"))?;
        self.public.fmt(f)
    }
}

impl AbuseArgs {
    /// Runs the command.
    pub async fn run(&self) -> Result<Exit, Failure> {
        let mut stop = StopSignals::listen().map_err(Failure::Runtime)?;
        let home = Home::new(None)?;
        let cluster = self.cluster.options(home.path())?;
        let seed = self.seed.unwrap_or_else(rand::random);
        let options = Options { rate: f64::from(self.rate), seconds: self.seconds, seed };
        let both = async {
            let attacks = if self.public_only { None } else { Some(Box::pin(run(&cluster, &options)).await?) };
            Ok::<_, Failure>(Reports { attacks, public: Box::pin(public::run(&cluster, &options)).await? })
        };
        let reports = tokio::select! {
            reports = both => reports?,
            () = stop.requested() => return Err(Failure::Interrupted),
        };
        write_report(self.json.as_deref(), &reports, &reports)?;
        let withstood = reports.attacks.iter().all(|attacks| attacks.violations.is_empty());
        Ok(if withstood && reports.public.violations.is_empty() { Exit::Ok } else { Exit::Runtime })
    }
}
