//! The report of a run, as JSON or as tables.

use super::bank::Readings;
use super::check::Violation;
use super::plan::Shape;
use super::sample::{PoolSample, Samples};
use super::stats::{Counts, DoubleSpends, Latencies, Latency};
use super::usage::ProcessUsage;
use super::work::Work;
use comfy_table::{Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;
use std::fmt;

/// Maximum 99th percentile of the generator's lateness, in milliseconds. Beyond this, the generator
/// is the bottleneck.
pub(super) const LATENESS_P99_MS_MAX: f64 = 250.0;

/// Blocks of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Blocks {
    /// Number of blocks.
    pub count: u64,
    /// Mean number of payments per block.
    pub transactions_mean: f64,
    /// Payments in the fullest block.
    pub transactions_max: u64,
    /// Bytes of the largest block.
    pub bytes_max: u64,
}

impl Blocks {
    /// Summarizes blocks given as (payments, bytes).
    #[must_use]
    pub fn of(blocks: &[(u64, u64)]) -> Self {
        let total: u64 = blocks.iter().map(|(transactions, _)| transactions).sum();
        Self {
            count: blocks.len() as u64,
            transactions_mean: total as f64 / blocks.len().max(1) as f64,
            transactions_max: blocks.iter().map(|(transactions, _)| *transactions).max().unwrap_or_default(),
            bytes_max: blocks.iter().map(|(_, bytes)| *bytes).max().unwrap_or_default(),
        }
    }
}

/// The size of the largest pool among the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Pool {
    /// Size at the start of sending.
    pub start: u64,
    /// Peak size.
    pub max: u64,
    /// Size at the end of sending.
    pub end: u64,
    /// Peak number of non-final transactions.
    pub undecided_max: u64,
}

impl Pool {
    /// Summarizes samples given in time order.
    #[must_use]
    pub fn of(samples: &[PoolSample]) -> Self {
        Self {
            start: samples.first().map_or(0, |sample| sample.size),
            max: samples.iter().map(|sample| sample.size).max().unwrap_or_default(),
            end: samples.last().map_or(0, |sample| sample.size),
            undecided_max: samples.iter().map(|sample| sample.undecided).max().unwrap_or_default(),
        }
    }
}

/// The report of a load run.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// Transactions per second that were planned.
    pub rate: f64,
    /// Seconds of sending.
    pub seconds: u64,
    /// Number of nodes.
    pub nodes: usize,
    /// The random seed.
    pub seed: u64,
    /// Number of payments that reached each stage.
    pub counts: Counts,
    /// Payments finalized per second during sending.
    pub final_per_second: f64,
    /// Latency distributions.
    pub latencies: Latencies,
    /// Double spends.
    pub double_spends: DoubleSpends,
    /// The pools.
    pub pool: Pool,
    /// Samples of the pools while payments were sent.
    pub pool_samples: Vec<PoolSample>,
    /// Blocks from the first payment until the end.
    pub blocks: Blocks,
    /// CPU and memory use of each process during sending.
    pub processes: Vec<ProcessUsage>,
    /// Number of interrupted subscriptions, which inflate some latencies.
    pub subscription_gaps: u64,
    /// Violations found; empty on success.
    pub violations: Vec<String>,
    /// Number of violations that overload does not explain.
    pub broken: usize,
    /// The work of the nodes, if it was counted.
    pub(crate) work: Option<Work>,
    /// Reasons for which the times and the rate do not describe the nodes.
    pub(crate) unreliable: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) readers: Option<Readings>,
}

/// The parts of a report that are not on the board.
#[derive(Debug)]
pub struct Surroundings {
    /// Pools and processes.
    pub samples: Samples,
    /// Payments and bytes of each block.
    pub blocks: Vec<(u64, u64)>,
    /// Violations found.
    pub violations: Vec<Violation>,
}

/// Returns the reasons for which the times and the rate do not describe the nodes.
fn unreliable(gaps: u64, late_ms: f64) -> Vec<String> {
    let missed = (gaps > 0).then(|| format!("{gaps} subscriptions were interrupted: some times are overstated"));
    let late = (late_ms > LATENESS_P99_MS_MAX)
        .then(|| format!("the generator sent up to {late_ms:.0} ms late (p99): the times include its own backlog"));
    missed.into_iter().chain(late).collect()
}

impl Report {
    /// Assembles a report.
    #[must_use]
    pub fn new(shape: &Shape, board: &super::board::Board, around: Surroundings) -> Self {
        let latencies = super::stats::latencies(board);
        let subscription_gaps = board.gaps.load(std::sync::atomic::Ordering::Relaxed);
        Self {
            unreliable: unreliable(subscription_gaps, latencies.lateness.p99_ms),
            rate: shape.rate,
            seconds: shape.seconds,
            nodes: shape.nodes,
            seed: shape.seed,
            counts: super::stats::counts(board),
            final_per_second: super::stats::final_per_second(board, shape.seconds),
            latencies,
            double_spends: super::stats::double_spends(board),
            pool: Pool::of(&around.samples.pools),
            pool_samples: around.samples.pools,
            blocks: Blocks::of(&around.blocks),
            processes: around.samples.usages,
            subscription_gaps,
            violations: around.violations.iter().map(ToString::to_string).collect(),
            broken: around.violations.iter().filter(|violation| !violation.is_slowness()).count(),
            work: None,
            readers: None,
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(readings) = &self.readers {
            writeln!(f, "{readings}")?;
        }
        if let Some(work) = &self.work {
            writeln!(f, "{work}")?;
        }
        writeln!(f, "{}\n{}", counts_table(self), latency_table(self))?;
        if !self.processes.is_empty() {
            writeln!(f, "{}", process_table(&self.processes))?;
        }
        let reasons = |title: &str, reasons: &std::collections::BTreeMap<String, u64>| -> String {
            reasons.iter().map(|(reason, count)| format!("{title}: {count} × {reason}\n")).collect()
        };
        write!(f, "{}{}", reasons("rejected", &self.counts.rejected), reasons("failed", &self.counts.failed))?;
        for reason in &self.unreliable {
            writeln!(f, "UNRELIABLE: {reason}")?;
        }
        for violation in &self.violations {
            writeln!(f, "VIOLATION: {violation}")?;
        }
        f.write_str(if self.violations.is_empty() { "checks: all hold" } else { "checks: FAILED" })
    }
}

pub(super) fn table<const N: usize>(heading: [&str; N]) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY).set_header(heading);
    table
}

fn counts_table(report: &Report) -> Table {
    let counts = &report.counts;
    let pairs = &report.double_spends;
    let blocks = &report.blocks;
    let mut table = table(["load", ""]);
    let mut row = |name: &str, value: String| {
        table.add_row([name.to_owned(), value]);
    };
    let heading =
        format!("{:.0} tx/s for {} s at {} nodes (seed {})", report.rate, report.seconds, report.nodes, report.seed);
    row("planned", heading);
    row("sent", format!("{} ({} spend unconfirmed outputs)", counts.sent, counts.chained));
    row("accepted", counts.accepted.to_string());
    row("final", format!("{} ({:.1} tx/s during the load)", counts.finished, report.final_per_second));
    row("committed", counts.committed.to_string());
    row(
        "rejected",
        format!("{} ({} without a conflict)", counts.rejected.values().sum::<u64>(), counts.rejected_unopposed),
    );
    row("  refused as busy", counts.rejected.get("busy").unwrap_or(&0).to_string());
    row("failed", counts.failed.values().sum::<u64>().to_string());
    row(
        "double spends",
        format!(
            "{}: {} settled ({} in time, p95 {:.0} ms), {} unsettled",
            pairs.pairs, pairs.settled, pairs.settled_in_time, pairs.settling.p95_ms, pairs.unsettled
        ),
    );
    let pool = report.pool;
    row(
        "pool",
        format!(
            "{} at start, {} at most ({} undecided), {} at end",
            pool.start, pool.max, pool.undecided_max, pool.end
        ),
    );
    row(
        "blocks",
        format!(
            "{}, {:.1} tx on average, {} in the fullest",
            blocks.count, blocks.transactions_mean, blocks.transactions_max
        ),
    );
    table
}

fn latency_table(report: &Report) -> Table {
    let latencies = &report.latencies;
    let mut table = table(["milliseconds", "count", "p50", "p95", "p99", "max"]);
    let rows: [(&str, &Latency); 6] = [
        ("finality", &latencies.finality),
        ("finality, from actual sending", &latencies.finality_from_send),
        ("finality at another node", &latencies.remote_finality),
        ("double spend settled everywhere", &report.double_spends.settling),
        ("acceptance", &latencies.acceptance),
        ("lateness of the generator", &latencies.lateness),
    ];
    for (name, latency) in rows.into_iter().filter(|(_, latency)| latency.count > 0) {
        let times = [latency.p50_ms, latency.p95_ms, latency.p99_ms, latency.max_ms].map(|ms| format!("{ms:.1}"));
        table.add_row([name.to_owned(), latency.count.to_string()].into_iter().chain(times));
    }
    table
}

fn process_table(processes: &[ProcessUsage]) -> Table {
    let mut table = table(["process", "pid", "CPU s", "RSS MiB"]);
    for usage in processes {
        let cpu_s = format!("{:.2}", usage.cpu_ms as f64 / 1_000.0);
        let rss = (usage.rss_bytes_max / (1024 * 1024)).to_string();
        table.add_row([usage.name.clone(), usage.pid.to_string(), cpu_s, rss]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load::board::tests::{board, says};
    use timecoin_api::StatusName;
    use timecoin_protocol::hash::Txid;

    fn shape() -> Shape {
        Shape { rate: 2.0, seconds: 1, nodes: 1, accounts: 1, double_spends: 0.0, chains: 0.0, seed: 0 }
    }

    #[test]
    fn a_report_says_what_failed_in_both_forms() {
        let board = board(1, &[0, 0], &[]);
        board.note(0, &says(0, StatusName::Final), 9_000);
        let violations = vec![Violation::FinalLost(Txid([0; 32])), Violation::SlowSettling { settled: 1, pairs: 2 }];
        let around = Surroundings { samples: Samples::default(), blocks: vec![(3, 900), (1, 300)], violations };
        let report = Report::new(&shape(), &board, around);
        let text = report.to_string();
        assert!(text.contains("VIOLATION") && text.ends_with("checks: FAILED"), "{text}");
        let json = serde_json::to_value(&report).unwrap();
        assert_eq!((&json["counts"]["final"], &json["blocks"]["transactions_max"]), (&1.into(), &3.into()));
        assert_eq!(json["violations"].as_array().unwrap().len(), 2);
        assert_eq!(json["broken"], 1, "the other one is only slow");
    }

    /// Regression test: such runs passed as measurements of the nodes.
    #[test]
    fn a_run_with_a_gap_or_a_late_generator_says_so_and_does_not_hold() {
        let board = board(1, &[0], &[]);
        board.note(0, &says(0, StatusName::Final), 9_000);
        let around = || Surroundings { samples: Samples::default(), blocks: Vec::new(), violations: Vec::new() };
        let good = Report::new(&shape(), &board, around());
        let mut late = Report { unreliable: unreliable(0, 300.0), ..good.clone() };
        late.latencies.lateness.p99_ms = 300.0;
        board.gaps.store(1, std::sync::atomic::Ordering::Relaxed);
        for (report, is_reliable) in [(Report::new(&shape(), &board, around()), false), (late, false), (good, true)] {
            assert_eq!(report.to_string().contains("UNRELIABLE"), !is_reliable);
            assert_eq!(crate::load::holds(&report, crate::load::Limits { p99_ms_max: 1e3 }).is_empty(), is_reliable);
        }
    }

    #[test]
    fn the_pool_is_summed_up_from_its_samples() {
        let sample = |size, undecided| PoolSample { at_ms: 0, size, undecided };
        let pool = Pool::of(&[sample(1, 1), sample(9, 4), sample(2, 0)]);
        assert_eq!(pool, Pool { start: 1, max: 9, end: 2, undecided_max: 4 });
    }
}
