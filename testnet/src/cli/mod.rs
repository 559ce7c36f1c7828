//! The command line: each command is a file, and only [`main`] turns failures into exit codes.

mod abuse;
mod chaos;
mod load;
mod scale;
mod sim;
mod up;

use crate::failure::Failure;
use clap::{Parser, Subcommand};
use serde::Serialize;
use serde_json::Value;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use timecoin_common::exit::Exit;
use timecoin_common::files::{check_json_kind, check_kind};

/// Clusters, load and simulation for TimeCoin.
#[derive(Debug, Parser)]
#[command(
    name = "testnet",
    version,
    after_help = "Examples:\n  \
        testnet up --nodes 4                         four nodes until Ctrl-C\n  \
        testnet load --rate 200 --seconds 10         load and checks on a temporary cluster\n  \
        testnet load --find-max --json max.json      the highest sustainable rate\n  \
        testnet chaos --seconds 60 --kills 10        nodes killed, paused and cut off under load\n  \
        testnet abuse                                attacks on nodes under payment load\n  \
        testnet sim --seeds 100                      simulated networks in virtual time\n  \
        testnet sim --life 1000                      a testnet in which strangers bond and vanish\n  \
        testnet sim --validators 1000                finality and messages with many validators\n\n\
        Exit codes: 0 ok, 1 failed while running or a check failed, 2 wrong command line or file, 5 node unreachable."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a network of real nodes, each a process of its own, until Ctrl-C.
    Up(up::UpArgs),
    /// Send signed payments at a given rate, measure finality, and check that nothing went wrong.
    Load(Box<load::LoadArgs>),
    /// Kill, pause and cut off real nodes under load, and check that nothing was lost.
    Chaos(Box<chaos::ChaosArgs>),
    /// Attack real nodes, and check that payments, memory use and new peers do not suffer.
    Abuse(abuse::AbuseArgs),
    /// Run simulated networks in virtual time, one run per seed.
    Sim(sim::SimArgs),
}

/// The name that stands for standard output.
const STDOUT: &str = "-";
/// Number of load generator threads, kept low to leave the CPU to the nodes.
const WORKER_THREADS: usize = 2;

/// Runs the command line of this process.
#[must_use]
pub fn main() -> ExitCode {
    match Cli::parse().command {
        Command::Up(args) => run_to_exit(args.run()),
        Command::Load(args) => run_to_exit(args.run()),
        Command::Chaos(args) => run_to_exit(args.run()),
        Command::Abuse(args) => run_to_exit(args.run()),
        Command::Sim(args) => args.run(),
    }
}

fn run_to_exit(command: impl Future<Output = Result<Exit, Failure>>) -> ExitCode {
    let built = tokio::runtime::Builder::new_multi_thread().worker_threads(WORKER_THREADS).enable_all().build();
    let result = match built {
        Ok(runtime) => runtime.block_on(command),
        Err(source) => Err(Failure::Runtime(source)),
    };
    match result {
        Ok(exit) => exit.into(),
        Err(failure) => {
            eprintln!("error: {failure}");
            failure.exit().into()
        }
    }
}

/// Writes `value` as JSON to the file, if one is named, and `text` to standard output, unless the
/// JSON goes there.
fn write_report(file: Option<&Path>, value: &impl Serialize, text: &impl std::fmt::Display) -> Result<(), Failure> {
    if let Some(path) = file {
        let json = serde_json::to_string_pretty(value).map_err(|error| Failure::io("write", path)(error.into()))?;
        if path == Path::new(STDOUT) {
            return print(&json);
        }
        // The text comes first, so that a refused file does not lose the result of a long run.
        print(text)?;
        return write_json(path, &json);
    }
    print(text)
}

/// Writes a JSON report. It replaces only an earlier one, which has the same fields.
fn write_json(path: &Path, json: &str) -> Result<(), Failure> {
    let value: Value = serde_json::from_str(json).unwrap_or_default();
    let fields = value.get(0).unwrap_or(&value).as_object().into_iter().flat_map(|object| object.keys());
    if path.is_file() {
        check_json_kind(path, &fields.map(String::as_str).collect::<Vec<_>>())?;
    }
    std::fs::write(path, json).map_err(Failure::io("write", path))
}

/// Writes a text. It replaces only a file that begins with the same `mark`.
fn write_text(path: &Path, mark: &str, text: &str) -> Result<(), Failure> {
    if path.is_file() {
        check_kind(path, |earlier| earlier.starts_with(mark))?;
    }
    std::fs::write(path, text).map_err(Failure::io("write", path))
}

/// Prints a result, without panicking on a closed pipe.
fn print(text: &impl std::fmt::Display) -> Result<(), Failure> {
    writeln!(std::io::stdout(), "{text}").map_err(Failure::io("write to", "standard output"))
}
