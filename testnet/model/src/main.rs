//! `model`: checks within bounds given on the command line.

use clap::{Parser, Subcommand};
use std::process::ExitCode;
use std::time::Duration;
use timecoin_model::agreement::{Agreeing, Bounds};
use timecoin_model::check::{Limits, Order, Outcome, check_composed_in, check_in};
use timecoin_model::ids::UsingIds;
use timecoin_model::losing::Losing;
use timecoin_model::paying::{self, Begin, Paying};
use timecoin_model::upgrading::Upgrading;
use timecoin_model::walk::walk;
use timecoin_model::weights::Weighing;

/// Visits every state of small networks of TimeCoin's state machines.
#[derive(Debug, Parser)]
#[command(name = "model")]
struct Args {
    /// Worker threads.
    #[arg(long, global = true, default_value_t = 2)]
    threads: usize,
    /// Time limit, in seconds.
    #[arg(long, global = true, default_value_t = 3_600)]
    seconds: u64,
    /// Search depth first. The number of states must not depend on this.
    #[arg(long, global = true)]
    depth_first: bool,
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Block agreement: three honest validators and a faulty one.
    Agreement {
        /// Highest round that can begin.
        #[arg(long, default_value_t = 1)]
        rounds: u32,
        /// Maximum total number of crashes.
        #[arg(long, default_value_t = 1)]
        crashes: u8,
        /// Round in which the faulty validator proposes.
        #[arg(long, default_value_t = 0)]
        byzantine_turn: u32,
        /// Weights, the faulty validator's last.
        #[arg(long, value_delimiter = ',', default_values_t = [1, 1, 1, 1])]
        weights: Vec<u64>,
        /// Deliver repeated and contradicting votes and invalid proposals too.
        #[arg(long)]
        noise: bool,
    },
    /// Payments and the end of an epoch: three honest validators and a faulty one.
    Payments {
        /// The state to start from.
        #[arg(long, value_enum, default_value_t = Begin::Genesis)]
        begin: Begin,
        /// Number of payments: one, or two that conflict.
        #[arg(long, default_value_t = 2)]
        payments: usize,
        /// Highest block to decide; 2 ends the first epoch.
        #[arg(long, default_value_t = 0)]
        blocks: u64,
        /// The highest round of a height.
        #[arg(long, default_value_t = 0)]
        rounds: u32,
        /// Maximum total number of crashes.
        #[arg(long, default_value_t = 0)]
        crashes: u8,
        /// Also deliver repeated votes and votes of other epochs.
        #[arg(long)]
        noise: bool,
        /// Distinguish validator states that differ only in irrelevant details.
        #[arg(long)]
        exact: bool,
        /// Run random walks from this seed instead of an exhaustive search.
        #[arg(long)]
        walk: Option<u64>,
    },
    /// Checks the end of an epoch at which the rules may change.
    Upgrade {
        /// Give the turn to propose to the faulty validator.
        #[arg(long)]
        faulty_proposes: bool,
    },
    /// Checks a validator that loses its blocks, or moves with a stale export.
    LostBlocks,
    /// Checks id coins across the change to rule set 5.
    Ids,
    /// Checks weights and seats under rule set 3, with three keys.
    Weights {
        /// Maximum number of bonds that are made or withdrawn.
        #[arg(long, default_value_t = 1)]
        changes: u8,
    },
}

fn main() -> ExitCode {
    let args = Args::parse();
    let limits = Limits { threads: args.threads, time: Duration::from_secs(args.seconds), until_broken: false };
    let order = if args.depth_first { Order::DepthFirst } else { Order::BreadthFirst };
    let outcome: Outcome = match args.what {
        What::Agreement { rounds, crashes, byzantine_turn, weights, noise } => {
            let Ok(weights) = weights.try_into() else { return ExitCode::FAILURE };
            check_in(order, Agreeing::new(Bounds { weights, byzantine_turn, rounds, crashes, noise }), limits)
        }
        What::Upgrade { faulty_proposes } => check_in(order, Upgrading::new(faulty_proposes), limits),
        What::LostBlocks => check_in(order, Losing::default(), limits),
        What::Ids => check_in(order, UsingIds::default(), limits),
        What::Weights { changes } => check_in(order, Weighing::new(changes), limits),
        What::Payments { begin, payments, blocks, rounds, crashes, noise, exact, walk: seed } => {
            let paying = Paying::new(paying::Bounds { begin, payments, blocks, rounds, crashes, noise, exact });
            match seed {
                Some(seed) => walk(paying, seed, limits),
                None if rounds == 0 => check_composed_in(order, paying, limits),
                None => check_in(order, paying, limits),
            }
        }
    };
    print!("{outcome}");
    if outcome.is_proof() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
