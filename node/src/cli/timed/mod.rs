//! The command line of `timed`.

mod compose;
mod configuration;
mod db;
mod flags;
mod genesis;
mod healthcheck;
mod history;
mod init;
mod join;
mod keys;
mod monitor;
mod new_config;
mod new_directory;
mod next_step;
mod progress;
mod relaunch;
mod restart_window;
mod role;
mod run;
mod service;
mod snapshot;
mod traffic;
mod turns;
mod validator;
mod validator_list;

use super::completions::Completions;
use super::dev::DevArgs;
use super::failure::Failure;
use super::faucet::FaucetArgs;
use super::output::Output;
use super::{Workload, console};
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};
use std::process::ExitCode;
use timecoin_common::exit::Exit;

/// The TimeCoin node.
#[derive(Debug, Parser)]
#[command(
    name = "timed",
    version,
    long_version = crate::cli::version::LONG.as_str(),
    about = "The TimeCoin node: payments that are final in well under a second",
    after_help = "Examples:\n  \
        timed dev                              a network of four validators on this machine\n  \
        timed init --dir my-node --bootstrap MULTIADDR\n                                         \
        a node for the network of that peer\n  \
        timed --config my-node/config.toml     run it (short for `timed run --config …`)\n  \
        timed healthcheck                      is the node on this machine ready?\n\n\
        Exit codes: 0 ok, 1 failed while running, 2 wrong command line or configuration, or a checkpoint is\n\
        needed, 3 data directory or port in use, 4 database, 5 node unreachable, 8 the validator cannot be spared.\n\n\
        Messages cite pages of the manual, such as RECOVERY.md. They are in timecoin-doc of a release's archive,\n\
        in /usr/share/doc/timecoin with the Debian package, and in node/docs of the source.",
    arg_required_else_help = true
)]
struct Timed {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: run::RunArgs,
    /// Print JSON: results on standard output, errors on standard error.
    #[arg(long, global = true, help_heading = "Output")]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a whole network on this machine, with funded test accounts.
    Dev(Box<DevArgs>),
    /// Create the directory of a node, or of all nodes of a new development network.
    Init(Box<init::InitArgs>),
    /// Launch a network together with other operators.
    #[command(subcommand)]
    Genesis(genesis::GenesisCommand),
    /// Carry the money of a network that has stopped for good into a new one.
    #[command(subcommand)]
    Relaunch(relaunch::RelaunchCommand),
    /// Run a node.
    Run(Box<run::RunArgs>),
    /// Ask the running node about its validator.
    #[command(subcommand)]
    Validator(validator::ValidatorCommand),
    /// Serve a web page that gives out test money.
    Faucet(FaucetArgs),
    /// Make about two payments a second in a development network, for the Compose cluster's dashboards.
    #[command(hide = true)]
    Traffic(traffic::TrafficArgs),
    /// Show or create the keys of a node.
    Keys(keys::KeysArgs),
    /// Show, export, import or create the vote history of a validator.
    #[command(subcommand)]
    History(history::HistoryCommand),
    /// Export a node's ledger to a file, or start a new node from one.
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// Check, repair or compact the database of a stopped node.
    #[command(subcommand)]
    Db(db::DbCommand),
    /// Check, show or print configuration.
    #[command(subcommand)]
    Config(configuration::ConfigCommand),
    /// Ask a node on this machine whether it is ready: exit code 0 if it is, 1 if not, 5 if it does
    /// not answer.
    Healthcheck(healthcheck::HealthcheckArgs),
    /// Print a completion script for a shell.
    Completions(Completions),
}

/// Runs the command line of this process.
#[must_use]
pub fn main() -> ExitCode {
    timecoin_common::platform::forbid_core_dumps();
    timecoin_core::platform::disable_huge_pages();
    let line = timecoin_client::cli::parse::<Timed>();
    if line.command.is_some() && line.run != run::RunArgs::default() {
        // Refuse these flags instead of silently ignoring them.
        let text = "flags of `run` go after `run`, those of another command after that command";
        Timed::command().error(ErrorKind::ArgumentConflict, text).exit();
    }
    let output = Output { json: line.json };
    if !output.json && matches!(line.command, Some(Command::Db(_) | Command::Snapshot(_) | Command::Relaunch(_))) {
        super::logging::show_progress();
    }
    let workload = match line.command {
        None | Some(Command::Run(_) | Command::Dev(_)) => Workload::Server(timecoin_core::node::threads_at_start()),
        Some(Command::Faucet(_)) => Workload::Server(0),
        Some(Command::Init(_) | Command::Validator(_) | Command::Traffic(_)) => Workload::Asking,
        Some(_) => Workload::Short,
    };
    super::run_to_exit(output, workload, dispatch(line, output))
}

async fn dispatch(line: Timed, output: Output) -> Result<Exit, Failure> {
    match line.command.unwrap_or(Command::Run(Box::new(line.run))) {
        Command::Dev(args) => Ok(console::finish(output, args.run(output).await)),
        Command::Init(args) => args.run(output).await,
        Command::Faucet(args) => args.run(output.json).await,
        Command::Traffic(args) => args.run(output).await,
        Command::Genesis(command) => command.run(output),
        Command::Relaunch(command) => command.run(output),
        Command::Run(args) => Ok(console::finish(output, run::run(&args, output).await)),
        Command::Validator(command) => command.run(output).await,
        Command::Keys(args) => args.run(output),
        Command::History(command) => command.run(output),
        Command::Snapshot(command) => command.run(output),
        Command::Db(command) => command.run(output),
        Command::Config(command) => command.run(output),
        Command::Healthcheck(args) => args.run(output).await,
        Command::Completions(args) => Ok(args.run::<Timed>()),
    }
}
