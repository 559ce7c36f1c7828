//! Effects of the floods, and limits that they must not exceed.

use crate::abuse::report::slowdown;
use crate::load::Latency;
use comfy_table::{Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;
use std::fmt;
use timecoin_core::rpc::bounds::PUBLIC_MEMORY_BYTES_MAX;

/// Measurements at the attacked node during one flood.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Row {
    /// Name of the flood.
    pub flood: &'static str,
    /// Number of the strangers' connections that the node closed or refused.
    pub turned_away: u64,
    /// Finality of the load, which enters through the operator's port.
    pub finality: Latency,
    /// Times for the operator to connect and get an answer.
    pub operator: Latency,
    /// Times for a wallet to connect to the public endpoint, pay, and see finality.
    pub wallet: Latency,
    /// Largest resident memory, in bytes.
    pub memory_bytes: u64,
    /// Violations, such as lost payments and unanswered calls.
    pub violations: Vec<String>,
}

/// The results of all floods.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The baseline, then one row per flood.
    pub rows: Vec<Row>,
    /// All violations.
    pub violations: Vec<String>,
}

impl Report {
    /// Checks the rows against the limits. The first row is the baseline.
    pub fn new(rows: Vec<Row>) -> Self {
        let calm = rows.first().cloned().unwrap_or_default();
        let violations = rows.iter().flat_map(|row| assess(row, &calm)).collect();
        Self { rows, violations }
    }
}

fn assess(row: &Row, calm: &Row) -> Vec<String> {
    let mut violations = row.violations.clone();
    violations.extend(slowdown(&row.finality, calm.finality.p50_ms));
    let growth_bytes = row.memory_bytes.saturating_sub(calm.memory_bytes);
    if growth_bytes > PUBLIC_MEMORY_BYTES_MAX as u64 {
        violations.push(format!("the node's memory grows by {} MB", growth_bytes / 1_000_000));
    }
    violations.into_iter().map(|violation| format!("public endpoint, {}: {violation}", row.flood)).collect()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::new();
        table.load_style(UTF8_BORDERS_ONLY).set_header([
            "public endpoint",
            "turned away",
            "final p50 ms",
            "p99",
            "operator max ms",
            "wallet p50 ms",
            "max",
            "memory MB",
        ]);
        for row in &self.rows {
            table.add_row([
                row.flood.to_owned(),
                row.turned_away.to_string(),
                format!("{:.1}", row.finality.p50_ms),
                format!("{:.1}", row.finality.p99_ms),
                format!("{:.0}", row.operator.max_ms),
                format!("{:.0}", row.wallet.p50_ms),
                format!("{:.0}", row.wallet.max_ms),
                (row.memory_bytes / 1_000_000).to_string(),
            ]);
        }
        write!(f, "{table}")?;
        self.violations.iter().try_for_each(|violation| write!(f, "\nVIOLATION: {violation}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_finality_and_growth_beyond_the_bound_are_violations() {
        let row = |p50_ms, growth_bytes: usize| Row {
            finality: Latency { p50_ms, ..Latency::default() },
            memory_bytes: 40_000_000 + growth_bytes as u64,
            ..Row::default()
        };
        let violations = |attacked| Report::new(vec![row(300.0, 0), attacked]).violations.len();
        assert_eq!(violations(row(600.0, PUBLIC_MEMORY_BYTES_MAX)), 0);
        assert_eq!(violations(row(601.0, 0)), 1);
        assert_eq!(violations(row(300.0, PUBLIC_MEMORY_BYTES_MAX + 1)), 1);
    }
}
