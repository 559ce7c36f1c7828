//! The faults and results of a chaos run.

use super::drills::Drill;
use super::faults::Kind;
use super::followers::Gaps;
use crate::load::Latency;
use crate::load::bank::Readings;
use comfy_table::{Table, presets::UTF8_BORDERS_ONLY};
use serde::Serialize;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Counters shared by all nodes' tasks.
#[derive(Debug, Default)]
pub struct Tally(Mutex<Counts>);

#[derive(Clone, Debug, Default)]
struct Counts {
    harm: Harm,
    from_kill_us: Vec<u64>,
    from_start_us: Vec<u64>,
    from_return_us: Vec<u64>,
    stalls_us: Vec<u64>,
}

/// Counts of injected faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Harm {
    /// Number of episodes, each affecting one or more nodes.
    pub episodes: u64,
    /// Episodes that halted the network.
    pub storms: u64,
    /// Processes killed with SIGKILL.
    pub kills: u64,
    /// Kills of a node that had just restarted.
    pub kills_again: u64,
    /// Processes stopped with SIGSTOP for a while.
    pub pauses: u64,
    /// Nodes cut off from the network for a while.
    pub cut_off: u64,
    /// Drills with unwritable logs.
    pub broken_logs: u64,
    /// Drills with wrong dates.
    pub wrong_dates: u64,
    /// Nodes that joined by snapshot.
    pub joins: u64,
    /// Drills with lost data, or with bonds whose nodes are absent.
    pub accidents: u64,
}

impl Tally {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn kill(&self) {
        self.counts().harm.kills += 1;
    }

    pub fn again(&self) {
        self.counts().harm.kills_again += 1;
    }

    pub fn pause(&self) {
        self.counts().harm.pauses += 1;
    }

    pub fn cut_off(&self) {
        self.counts().harm.cut_off += 1;
    }

    pub fn drill(&self, drill: Drill) {
        let harm = &mut self.counts().harm;
        match drill {
            Drill::Logs => harm.broken_logs += 1,
            Drill::Dates | Drill::FutureDate => harm.wrong_dates += 1,
            Drill::Joins => harm.joins += 1,
            Drill::LostData | Drill::Strangers | Drill::BondWithoutNode => harm.accidents += 1,
        }
    }

    /// Records a finished episode. For a storm, `stall` is the time from the last node's return to
    /// the next block.
    pub fn episode(&self, storm: bool, stall: Option<Duration>) {
        let mut counts = self.counts();
        counts.harm.episodes += 1;
        counts.harm.storms += u64::from(storm);
        counts.stalls_us.extend(stall.map(micros));
    }

    /// Records a node's recovery time, measured from the fault and from its end.
    pub fn recovered(&self, kind: Kind, from_strike: Duration, from_return: Duration) {
        let mut counts = self.counts();
        match kind {
            Kind::Kill { .. } => {
                counts.from_kill_us.push(micros(from_strike));
                counts.from_start_us.push(micros(from_return));
            }
            Kind::Pause | Kind::CutOff => counts.from_return_us.push(micros(from_return)),
        }
    }

    /// Returns the fault counts so far.
    pub fn harm(&self) -> Harm {
        self.counts().harm
    }

    /// Returns the recovery times.
    pub fn recovery(&self) -> Recovery {
        let counts = self.counts().clone();
        Recovery {
            from_kill: Latency::of(counts.from_kill_us),
            from_start: Latency::of(counts.from_start_us),
            from_return: Latency::of(counts.from_return_us),
            stall: Latency::of(counts.stalls_us),
        }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

/// Times until nodes had a peer and all blocks again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Recovery {
    /// Measured from the kill, including the downtime.
    pub from_kill: Latency,
    /// Measured from a killed node's last restart.
    pub from_start: Latency,
    /// Measured from the end of a pause or disconnection.
    pub from_return: Latency,
    /// Time from the end of a network halt to the next block.
    pub stall: Latency,
}

/// Results of the payments.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Payments {
    /// Payments planned.
    pub planned: u64,
    /// Payments accepted by some node.
    pub accepted: u64,
    /// Payments in a block at the end.
    pub committed: u64,
    /// Payments refused because a conflicting one had already won.
    pub refused: u64,
    /// Double spends.
    pub pairs: u64,
    /// Total number of retries.
    pub sent_again: u64,
    /// Payments lost by a killed node and resent after the faults.
    pub forgotten: u64,
}

/// The report of a chaos run.
#[derive(Debug, Serialize)]
pub struct Report {
    /// Number of nodes.
    pub nodes: usize,
    /// Duration of faults and load, in seconds.
    pub seconds: f64,
    /// Payments per second that were planned.
    pub rate: f64,
    /// The random seed.
    pub seed: u64,
    /// Counts of injected faults.
    pub harm: Harm,
    /// Recovery times.
    pub recovery: Recovery,
    /// Results of the payments.
    pub payments: Payments,
    /// Blocks of the run.
    pub blocks: u64,
    /// Violations found; empty on success.
    pub violations: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) readers: Option<Readings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) gaps: Option<Gaps>,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(readings) = &self.readers {
            writeln!(f, "{readings}")?;
        }
        if let Some(gaps) = &self.gaps {
            writeln!(f, "{gaps}")?;
        }
        let mut table = Table::new();
        table.load_style(UTF8_BORDERS_ONLY).set_header(["chaos", ""]);
        for (name, value) in self.rows() {
            table.add_row([name.to_owned(), value]);
        }
        writeln!(f, "{table}")?;
        for violation in &self.violations {
            writeln!(f, "VIOLATION: {violation}")?;
        }
        f.write_str(if self.violations.is_empty() { "checks: all hold" } else { "checks: FAILED" })
    }
}

impl Report {
    fn rows(&self) -> [(&'static str, String); 10] {
        let harm = &self.harm;
        let payments = &self.payments;
        let recovery = &self.recovery;
        let times = |times: &Latency| {
            format!(
                "p50 {:.0} ms, p95 {:.0} ms, max {:.0} ms ({})",
                times.p50_ms, times.p95_ms, times.max_ms, times.count
            )
        };
        let Self { nodes, seconds, rate, seed, blocks, .. } = self;
        [
            ("run", format!("{nodes} nodes, {seconds:.0} s, {rate:.0} tx/s (seed {seed})")),
            ("episodes", format!("{} ({} of them stopped the network)", harm.episodes, harm.storms)),
            ("kills", format!("{} ({} right after a start)", harm.kills, harm.kills_again)),
            ("pauses, cuts", format!("{}, {}", harm.pauses, harm.cut_off)),
            ("logs, dates, joins", format!("{}, {}, {}", harm.broken_logs, harm.wrong_dates, harm.joins)),
            (
                "payments",
                format!(
                    "{} accepted, {} committed in {blocks} blocks, {} double spends, {} refused to losers",
                    payments.accepted, payments.committed, payments.pairs, payments.refused
                ),
            ),
            (
                "sent again",
                format!("{} attempts; {} forgotten by a killed node", payments.sent_again, payments.forgotten),
            ),
            ("kill to level", times(&recovery.from_kill)),
            ("start to level", times(&recovery.from_start)),
            ("storm to block", times(&recovery.stall)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_recovery_is_counted_where_it_belongs() {
        let tally = Tally::default();
        let (long, short) = (Duration::from_millis(900), Duration::from_millis(300));
        tally.kill();
        tally.recovered(Kind::Kill { again_ms: None }, long, short);
        tally.recovered(Kind::Pause, long, short);
        tally.episode(true, Some(long));
        tally.episode(false, None);
        let (harm, recovery) = (tally.harm(), tally.recovery());
        assert_eq!((harm.kills, harm.episodes, harm.storms), (1, 2, 1));
        assert_eq!((recovery.from_kill.count, recovery.from_start.count, recovery.from_return.count), (1, 1, 1));
        assert!(recovery.from_kill.p50_ms > recovery.from_start.p50_ms && recovery.stall.count == 1);
    }
}
