//! `testnet sim`: simulated networks in virtual time.

use super::scale::ScaleArgs;
use crate::failure::Failure;
use crate::sim::seeds::{Outcome, run_all};
use crate::sim::{Report, Scenario, Violation, run_traced};
use clap::Args;
use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

/// Arguments of `sim`.
#[derive(Clone, Debug, Args)]
pub struct SimArgs {
    /// Run this seed only.
    #[arg(long, conflicts_with_all = ["seeds", "from"])]
    seed: Option<u64>,
    /// Number of seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// First seed to run.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Print what happens in the run of --seed, line by line.
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Minimum number of blocks per epoch, instead of the value drawn from the seed.
    #[arg(long, value_parser = clap::value_parser!(u64).range(2..))]
    epoch_blocks: Option<u64>,
    /// Number of threads; one per core by default.
    #[arg(long)]
    threads: Option<usize>,
    #[command(flatten)]
    scale: ScaleArgs,
}

impl SimArgs {
    /// Runs the command.
    pub fn run(&self) -> ExitCode {
        if self.scale.is_asked_for() {
            return self.scale.run(self.seed);
        }
        let started = Instant::now();
        let outcome = match self.seed {
            Some(seed) => self.one(seed),
            None => self.several(),
        };
        if let Err(failure) = self.write(&outcome, started) {
            eprintln!("error: {failure}");
            return failure.exit().into();
        }
        if outcome.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    /// Returns the seed's scenario with the command line's overrides.
    fn scenario(&self, seed: u64) -> Scenario {
        let drawn = Scenario::from_seed(seed);
        Scenario { epoch_blocks: self.epoch_blocks.unwrap_or(drawn.epoch_blocks), ..drawn }
    }

    fn one(&self, seed: u64) -> Outcome {
        let scenario = self.scenario(seed);
        if self.trace {
            line(&format!("{scenario:?}"));
        }
        let result = run_traced(&scenario, if self.trace { line } else { |_| {} });
        match result {
            Ok(report) => Outcome { report, violations: Vec::new() },
            Err(violation) => {
                self.complain(&violation);
                Outcome { report: Report::default(), violations: vec![violation] }
            }
        }
    }

    fn several(&self) -> Outcome {
        let threads = self.threads.or_else(|| std::thread::available_parallelism().ok().map(Into::into)).unwrap_or(1);
        let seeds = self.from..self.from.saturating_add(self.seeds);
        run_all(
            seeds,
            threads,
            |seed| self.scenario(seed),
            |result| {
                if let Err(violation) = result {
                    self.complain(violation);
                }
            },
        )
    }

    /// Prints a violation and the command that reproduces it.
    fn complain(&self, violation: &Violation) {
        let epochs = self.epoch_blocks.map(|blocks| format!(" --epoch-blocks {blocks}")).unwrap_or_default();
        eprintln!("{violation}\n  replay: testnet sim --seed {}{epochs} --trace", violation.seed);
    }

    fn write(&self, outcome: &Outcome, started: Instant) -> Result<(), Failure> {
        let seconds = started.elapsed().as_secs_f64();
        let failed: Vec<u64> = outcome.violations.iter().map(|violation| violation.seed).collect();
        if let Some(path) = &self.scale.json {
            let mut figures = outcome.report.json();
            if let Some(fields) = figures.as_object_mut() {
                fields.insert("violations".to_owned(), serde_json::json!(failed));
                fields.insert("seconds".to_owned(), serde_json::json!(seconds));
            }
            if path == Path::new("-") {
                line(&figures.to_string());
                return Ok(());
            }
            std::fs::write(path, figures.to_string()).map_err(Failure::io("write", path))?;
        }
        let runs = outcome.report.runs + u64::try_from(failed.len()).unwrap_or(u64::MAX);
        line(&format!("{}\n{runs} runs in {seconds:.1} s, {} with a violation", outcome.report, failed.len()));
        Ok(())
    }
}

/// Prints a line, ignoring a closed pipe.
fn line(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}
