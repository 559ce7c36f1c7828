//! The results of a run: finality times, and traffic per payment and node.

use super::Shape;
use super::traffic::{Kind, Traffic};
use crate::plot::{self, Line, Panel};
use comfy_table::presets::UTF8_BORDERS_ONLY;
use comfy_table::{CellAlignment, Table};

/// Some percentiles of a list of times, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Percentiles {
    /// Median.
    pub p50: u32,
    /// 95th percentile.
    pub p95: u32,
    /// Maximum.
    pub max: u32,
}

impl Percentiles {
    /// Computes the percentiles of `times`, or zeros if it is empty.
    #[must_use]
    pub fn of(mut times: Vec<u32>) -> Self {
        times.sort_unstable();
        let at = |percent: usize| times.get((times.len() * percent).div_ceil(100).saturating_sub(1)).copied();
        let [p50, p95, max] = [50, 95, 100].map(|percent| at(percent).unwrap_or_default());
        Self { p50, p95, max }
    }
}

/// Times from submission to each stage, for uncontested payments at all honest validators.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Stages {
    /// Time until a validator had the payment.
    pub known: Percentiles,
    /// Time until a validator voted Prepare.
    pub voted: Percentiles,
    /// Time until a validator had the prepare certificate.
    pub prepared: Percentiles,
    /// Time until a validator had the finality certificate.
    pub finalized: Percentiles,
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct Outcome {
    /// The run's parameters.
    pub shape: Shape,
    /// Number of silent validators.
    pub silent: usize,
    /// Number of lying validators.
    pub lying: usize,
    /// Payments submitted, counting both sides of double spends.
    pub payments: usize,
    /// Number of double spends.
    pub double_spends: usize,
    /// Double spends with a winner at all honest validators.
    pub double_spends_settled: usize,
    /// Finality time at the submitting node, as the sender sees it, in milliseconds.
    pub finality: Percentiles,
    /// Every stage at all honest validators.
    pub stages: Stages,
    /// Number of (payment, validator) pairs settled by a block instead of votes.
    pub by_block: usize,
    /// Decided blocks.
    pub blocks: u64,
    /// Length of the run from the first payment on, in milliseconds of simulated time.
    pub length_ms: u64,
    /// All traffic of the run.
    pub traffic: Traffic,
}

impl Outcome {
    /// Returns the messages and bytes that a node sends per payment, for one kind or all. It
    /// receives the same amount.
    #[must_use]
    pub fn each(&self, kind: Option<Kind>) -> (f64, f64) {
        let sum = kind.map_or_else(|| self.traffic.total(), |kind| self.traffic.of(kind));
        let shares = (self.payments * self.shape.validators).max(1) as f64;
        (sum.messages as f64 / shares, sum.bytes as f64 / shares)
    }

    /// Returns the share of vote bytes taken by txids.
    #[must_use]
    pub fn id_share(&self) -> f64 {
        self.traffic.vote_id_bytes as f64 / self.traffic.of(Kind::Votes).bytes.max(1) as f64
    }

    /// Returns the mean number of votes per batch.
    #[must_use]
    pub fn votes_in_batch(&self) -> f64 {
        self.traffic.votes as f64 / self.traffic.vote_batches.max(1) as f64
    }

    /// Returns the mean number of votes per bundle.
    #[must_use]
    pub fn votes_in_bundle(&self) -> f64 {
        self.traffic.bundle_votes as f64 / self.traffic.bundles.max(1) as f64
    }
}

/// Returns the plot of a series: finality and bytes against the number of validators.
#[must_use]
pub fn svg(outcomes: &[Outcome]) -> String {
    let line = |name, color, value: &dyn Fn(&Outcome) -> f64| Line {
        name,
        color,
        values: outcomes.iter().map(value).collect(),
    };
    let panel = |title, lines| Panel {
        title,
        along: "validators",
        at: outcomes.iter().map(|one| one.shape.validators as f64).collect(),
        lines,
    };
    let finality = vec![
        line("p50", "#111111", &|one| f64::from(one.finality.p50)),
        line("p95", "#c0392b", &|one| f64::from(one.finality.p95)),
    ];
    let bytes = |kind: Kind, color| line(kind.name(), color, &move |one| one.each(Some(kind)).1);
    let bytes = vec![
        line("all", "#111111", &|one| one.each(None).1),
        bytes(Kind::Votes, "#c0392b"),
        bytes(Kind::Payments, "#1e8449"),
        bytes(Kind::Blocks, "#b9770e"),
        bytes(Kind::Offers, "#7d3c98"),
        bytes(Kind::Sampling, "#2471a3"),
        bytes(Kind::Requests, "#7f8c8d"),
    ];
    plot::svg(&[panel("final after, in ms", finality), panel("bytes for each payment and node", bytes)])
}

/// Returns a series' tables of finality, messages and bytes.
#[must_use]
pub fn table(outcomes: &[Outcome]) -> String {
    let finality = rows(
        &[
            "n",
            "silent",
            "lying",
            "final p50 ms",
            "p95",
            "max",
            "known p50",
            "voted p50",
            "prepared p50",
            "final p50",
            "final p95",
            "by block",
            "double spends",
        ],
        outcomes.iter().map(|one| {
            let stages = &one.stages;
            vec![
                one.shape.validators.to_string(),
                one.silent.to_string(),
                one.lying.to_string(),
                one.finality.p50.to_string(),
                one.finality.p95.to_string(),
                one.finality.max.to_string(),
                stages.known.p50.to_string(),
                stages.voted.p50.to_string(),
                stages.prepared.p50.to_string(),
                stages.finalized.p50.to_string(),
                stages.finalized.p95.to_string(),
                one.by_block.to_string(),
                format!("{} of {}", one.double_spends_settled, one.double_spends),
            ]
        }),
    );
    let mut head = vec!["n", "all"];
    head.extend(Kind::ALL.map(Kind::name));
    let messages = costs(&head, outcomes, |(messages, _)| format!("{messages:.1}"));
    head.extend(["ids of votes", "votes in a batch", "votes in a bundle"]);
    let bytes = rows(
        &head,
        outcomes.iter().map(|one| {
            let mut row = cost_row(one, |(_, bytes)| kilobytes(bytes));
            row.push(format!("{:.0} %", one.id_share() * 100.0));
            row.extend([one.votes_in_batch(), one.votes_in_bundle()].map(|votes| format!("{votes:.1}")));
            row
        }),
    );
    format!(
        "Finality in ms: at the node that the payment was handed to, and stages at all honest validators\n{finality}\n\
         Messages that a node sends for each payment\n{messages}\n\
         Kilobytes that a node sends for each payment\n{bytes}"
    )
}

fn cost_row(one: &Outcome, cell: impl Fn((f64, f64)) -> String) -> Vec<String> {
    let mut row = vec![one.shape.validators.to_string(), cell(one.each(None))];
    row.extend(Kind::ALL.map(|kind| cell(one.each(Some(kind)))));
    row
}

fn costs(head: &[&str], outcomes: &[Outcome], cell: impl Fn((f64, f64)) -> String) -> Table {
    rows(head, outcomes.iter().map(|one| cost_row(one, &cell)))
}

fn rows(head: &[&str], rows: impl Iterator<Item = Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(UTF8_BORDERS_ONLY).set_header(head.iter().copied());
    rows.for_each(|row| {
        table.add_row(row);
    });
    table.column_iter_mut().for_each(|column| column.set_cell_alignment(CellAlignment::Right));
    table
}

fn kilobytes(bytes: f64) -> String {
    let kilobytes = bytes / 1_000.0;
    if kilobytes < 10.0 { format!("{kilobytes:.2}") } else { format!("{kilobytes:.0}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_times_that_were_measured() {
        let of = |p50, p95, max| Percentiles { p50, p95, max };
        assert_eq!(Percentiles::of((1..=100).rev().collect()), of(50, 95, 100));
        assert_eq!(Percentiles::of(vec![7]), of(7, 7, 7));
        assert_eq!(Percentiles::of(vec![3, 1]), of(1, 3, 3));
        assert_eq!(Percentiles::of(Vec::new()), of(0, 0, 0));
    }
}
