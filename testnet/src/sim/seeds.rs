//! Runs many seeds in parallel, and reports the results in seed order.

use super::{Report, Violation};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

/// The results of many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Combined report of the runs that passed.
    pub report: Report,
    /// The violations, by seed.
    pub violations: Vec<Violation>,
}

/// Runs `seeds` in parallel, calling `done` for each in seed order. The outcome
/// does not depend on the number of threads.
pub fn run_each(
    seeds: Range<u64>,
    threads: usize,
    run_seed: impl Fn(u64) -> Result<Report, Violation> + Sync,
    mut done: impl FnMut(&Result<Report, Violation>),
) -> Outcome {
    let next = AtomicU64::new(seeds.start);
    let (sender, results) = mpsc::channel();
    let mut outcome = Outcome::default();
    thread::scope(|scope| {
        for _ in 0..threads.max(1) {
            let (sender, next, run_seed) = (sender.clone(), &next, &run_seed);
            let work = move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end || sender.send((seed, run_seed(seed))).is_err() {
                        return;
                    }
                }
            };
            scope.spawn(work);
        }
        drop(sender);
        let mut waiting = BTreeMap::new();
        let mut due = seeds.start;
        for (seed, result) in results {
            waiting.insert(seed, result);
            while let Some(result) = waiting.remove(&due) {
                due += 1;
                done(&result);
                match result {
                    Ok(report) => outcome.report.add(report),
                    Err(violation) => outcome.violations.push(violation),
                }
            }
        }
    });
    outcome
}
