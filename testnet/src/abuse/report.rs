//! Effects of the attacks, and limits that they must not exceed.

use super::attack::Attack;
use crate::load::Latency;
use comfy_table::{Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;
use std::fmt;

/// Maximum finality time under attack, as a multiple of the baseline.
pub const SLOWDOWN_MAX: f64 = 2.0;
/// Finality time that always passes, in milliseconds. The attackers share the CPUs, which may be
/// slow.
const FINALITY_FREE_MS: f64 = 500.0;
/// Maximum memory of a node under attack, in bytes.
pub const MEMORY_BYTES_MAX: u64 = 400 * 1024 * 1024;
/// Maximum time until a new peer gets its first response, in milliseconds.
pub const NEWCOMER_MS_MAX: f64 = 15_000.0;

/// Measurements during one attack.
#[derive(Clone, Debug, Serialize)]
pub struct Row {
    /// The attack, or `None` for the baseline.
    pub attack: Option<Attack>,
    /// Finality of the payments.
    pub finality: Latency,
    /// Processor time of all nodes together; 100 is one core.
    pub nodes_cpu_percent: u64,
    /// CPU use of this process, which runs the attackers and the load.
    pub strangers_cpu_percent: u64,
    /// Memory of the largest node, in bytes.
    pub memory_bytes_max: u64,
    /// Time until a new peer got its first response, in milliseconds, if it got one.
    pub newcomer_ms: Option<f64>,
    /// Violations, such as lost payments.
    pub violations: Vec<String>,
}

/// The results of all attacks.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The baseline, then one row per attack.
    pub rows: Vec<Row>,
    /// All violations.
    pub violations: Vec<String>,
}

impl Report {
    /// Checks the rows against the limits. The first row is the baseline.
    #[must_use]
    pub fn new(rows: Vec<Row>) -> Self {
        let calm_ms = rows.first().map_or(0.0, |row| row.finality.p50_ms);
        let violations = rows.iter().flat_map(|row| assess(row, calm_ms)).collect();
        Self { rows, violations }
    }
}

fn name(row: &Row) -> &'static str {
    row.attack.map_or("no attack", Attack::name)
}

/// Returns a violation if the median finality is too slow for a baseline of `calm_ms`.
pub(super) fn slowdown(finality: &Latency, calm_ms: f64) -> Option<String> {
    let is_slow = finality.p50_ms > (calm_ms * SLOWDOWN_MAX).max(FINALITY_FREE_MS);
    is_slow.then(|| format!("finality takes {:.0} ms, and {calm_ms:.0} ms without an attack", finality.p50_ms))
}

fn assess(row: &Row, calm_ms: f64) -> Vec<String> {
    let mut violations = row.violations.clone();
    violations.extend(slowdown(&row.finality, calm_ms));
    if row.memory_bytes_max > MEMORY_BYTES_MAX {
        violations.push(format!("a node takes {} MB of memory", row.memory_bytes_max / 1_000_000));
    }
    match row.newcomer_ms {
        None => violations.push("a newcomer does not get in".to_owned()),
        Some(ms) if ms > NEWCOMER_MS_MAX => violations.push(format!("a newcomer gets in after {ms:.0} ms")),
        Some(_) => {}
    }
    violations.into_iter().map(|violation| format!("{}: {violation}", name(row))).collect()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = Table::new();
        table.load_style(UTF8_BORDERS_ONLY).set_header([
            "attack",
            "final p50 ms",
            "p99",
            "nodes CPU %",
            "strangers CPU %",
            "memory MB",
            "newcomer ms",
        ]);
        for row in &self.rows {
            table.add_row([
                name(row).to_owned(),
                format!("{:.1}", row.finality.p50_ms),
                format!("{:.1}", row.finality.p99_ms),
                row.nodes_cpu_percent.to_string(),
                row.strangers_cpu_percent.to_string(),
                (row.memory_bytes_max / 1_000_000).to_string(),
                row.newcomer_ms.map_or_else(|| "never".to_owned(), |ms| format!("{ms:.0}")),
            ]);
        }
        write!(f, "{table}")?;
        self.violations.iter().try_for_each(|violation| write!(f, "\nVIOLATION: {violation}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(attack: Option<Attack>, p50_ms: f64, megabytes: u64, newcomer_ms: Option<f64>) -> Row {
        let finality = Latency { p50_ms, ..Latency::default() };
        let memory_bytes_max = megabytes << 20;
        Row {
            attack,
            finality,
            nodes_cpu_percent: 0,
            strangers_cpu_percent: 0,
            memory_bytes_max,
            newcomer_ms,
            violations: Vec::new(),
        }
    }

    #[test]
    fn slow_payments_much_memory_and_newcomers_outside_are_violations() {
        let calm = row(None, 300.0, 40, Some(5.0));
        let borne = row(Some(Attack::Queries), 599.0, 399, Some(4_000.0));
        assert_eq!(Report::new(vec![calm.clone(), borne]).violations, [] as [&str; 0]);
        let bad = [
            row(Some(Attack::Queries), 601.0, 40, Some(5.0)),
            row(Some(Attack::UnreadBlocks), 10.0, 401, Some(5.0)),
            row(Some(Attack::Identities), 10.0, 40, None),
            row(Some(Attack::Identities), 10.0, 40, Some(15_001.0)),
        ];
        for row in bad {
            assert_eq!(Report::new(vec![calm.clone(), row.clone()]).violations.len(), 1, "{row:?}");
        }
    }
}
