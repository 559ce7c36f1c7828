//! `testnet sim`: simulated networks in virtual time.

use super::scale::ScaleArgs;
use super::write_report;
use crate::failure::Failure;
use crate::sim::seeds::{Outcome, run_each};
use crate::sim::{Accidents, Print, Report, Scenario, SetFigures, Violation, life, run};
use clap::Args;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Default seed of a life.
const LIFE_SEED: u64 = 1;
/// Default minimum number of blocks per epoch in a life.
const LIFE_EPOCH_BLOCKS: u64 = 3;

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
    /// Simulate a public testnet for this many epochs, in which strangers bond and vanish.
    #[arg(long, value_name = "EPOCHS", conflicts_with_all = ["seeds", "from", "trace", "threads", "scale"])]
    life: Option<u64>,
    /// Write the genesis file and the last receipts of --life into this directory.
    #[arg(long, value_name = "DIRECTORY", requires = "life")]
    receipts: Option<PathBuf>,
    #[command(flatten)]
    scale: ScaleArgs,
}

impl SimArgs {
    /// Runs the command.
    pub fn run(&self) -> ExitCode {
        if self.scale.is_asked_for() {
            return self.scale.run(self.seed);
        }
        match self.life.map_or_else(|| self.run_seeds(), |epochs| self.run_life(epochs)) {
            Ok(exit) => exit,
            Err(failure) => {
                eprintln!("error: {failure}");
                failure.exit().into()
            }
        }
    }

    fn run_seeds(&self) -> Result<ExitCode, Failure> {
        let started = Instant::now();
        let sets = Mutex::default();
        let outcome = match self.seed {
            Some(seed) => self.one(seed, &sets),
            None => self.several(&sets),
        };
        self.write(&outcome, &sets.into_inner().unwrap_or_else(PoisonError::into_inner), started)?;
        Ok(if outcome.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn run_life(&self, epochs: u64) -> Result<ExitCode, Failure> {
        if let Some(directory) = &self.receipts {
            std::fs::create_dir_all(directory).map_err(Failure::io("create", directory))?;
        }
        let life =
            match life::run(self.seed.unwrap_or(LIFE_SEED), epochs, self.epoch_blocks.unwrap_or(LIFE_EPOCH_BLOCKS)) {
                Ok(life) => life,
                Err(violation) => {
                    eprintln!("{violation}");
                    return Ok(ExitCode::FAILURE);
                }
            };
        write_report(self.scale.json.as_deref(), &life.json(), &life)?;
        if let Some(directory) = &self.receipts {
            // Files of these names may be a real network's, so only equal ones are replaced.
            let genesis = format!("{}\n", serde_json::json!(life.genesis));
            super::write_text(&directory.join("genesis.json"), &genesis, &genesis)?;
            for (number, receipt) in (1..).zip(&life.receipts) {
                let text = receipt.text() + "\n";
                super::write_text(&directory.join(format!("receipt-{number}.txt")), &text, &text)?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Runs a seed, and adds the figures of its validator sets to `sets`.
    fn run_seed(&self, seed: u64, print: Option<Print>, sets: &Mutex<SetFigures>) -> Result<Report, Violation> {
        let (report, figures) = run(&self.scenario(seed), &Accidents::from_seed(seed), print)?;
        sets.lock().unwrap_or_else(PoisonError::into_inner).add(figures);
        Ok(report)
    }

    /// Returns the seed's scenario with the command line's overrides.
    fn scenario(&self, seed: u64) -> Scenario {
        let drawn = Scenario::from_seed(seed);
        Scenario { epoch_blocks: self.epoch_blocks.unwrap_or(drawn.epoch_blocks), ..drawn }
    }

    fn one(&self, seed: u64, sets: &Mutex<SetFigures>) -> Outcome {
        if self.trace {
            line(&format!("{:?}\n{:?}", self.scenario(seed), Accidents::from_seed(seed)));
        }
        match self.run_seed(seed, self.trace.then_some(line), sets) {
            Ok(report) => Outcome { report, violations: Vec::new() },
            Err(violation) => {
                self.complain(&violation);
                Outcome { report: Report::default(), violations: vec![violation] }
            }
        }
    }

    fn several(&self, sets: &Mutex<SetFigures>) -> Outcome {
        let threads = self.threads.or_else(|| std::thread::available_parallelism().ok().map(Into::into)).unwrap_or(1);
        let seeds = self.from..self.from.saturating_add(self.seeds);
        run_each(
            seeds,
            threads,
            |seed| self.run_seed(seed, None, sets),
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

    fn write(&self, outcome: &Outcome, sets: &SetFigures, started: Instant) -> Result<(), Failure> {
        let seconds = started.elapsed().as_secs_f64();
        let failed: Vec<u64> = outcome.violations.iter().map(|violation| violation.seed).collect();
        if let Some(path) = &self.scale.json {
            let mut figures = outcome.report.json();
            if let Some(fields) = figures.as_object_mut() {
                fields.insert("violations".to_owned(), serde_json::json!(failed));
                fields.insert("sets".to_owned(), sets.json());
                fields.insert("seconds".to_owned(), serde_json::json!(seconds));
            }
            if path == Path::new("-") {
                line(&figures.to_string());
                return Ok(());
            }
            super::write_json(path, &figures.to_string())?;
        }
        let runs = outcome.report.runs + u64::try_from(failed.len()).unwrap_or(u64::MAX);
        line(&format!("{sets}\n{}", outcome.report));
        if sets.runs_outside() > 0 {
            let count = sets.runs_outside();
            let seeds = [&sets.lost_to_liars[..], &sets.without_quorum].concat();
            line(&format!("{count} runs ended early, since a third of a set became faulty (V-8): seeds {seeds:?}"));
        }
        line(&format!("{runs} runs in {seconds:.1} s, {} with a violation", failed.len()));
        Ok(())
    }
}

/// Prints a line, ignoring a closed pipe.
fn line(text: &str) {
    let _ = writeln!(std::io::stdout().lock(), "{text}");
}
