//! Statistics and violations of simulation runs.

use std::collections::BTreeMap;
use std::fmt;

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}, {at_ms} ms: {what}")]
pub struct Violation {
    /// Seed of the run.
    pub seed: u64,
    /// Virtual time since the start, in milliseconds.
    pub at_ms: u64,
    /// Description of the violation.
    pub what: String,
}

/// A kind of injected fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A message was lost, or could not cross a partition.
    Lost,
    /// A message arrived twice.
    Twice,
    /// A message was overtaken by others.
    Late,
    /// The network was partitioned.
    Partition,
    /// A partition blocked only one direction.
    OneWay,
    /// A partition flapped.
    Flapping,
    /// Power failed, and unsynced writes were lost or torn.
    PowerLost,
    /// Power failed while a node was starting.
    PowerLostAtStart,
    /// A process was killed between two turns, or before the effects of a turn were released.
    Killed,
    /// A process was killed after releasing only some of a turn's effects.
    KilledSending,
    /// A node stopped cleanly and compacted its log.
    Stopped,
    /// A node stopped cleanly while it was not signing.
    StoppedQuiet,
    /// A disk was full.
    DiskFull,
    /// A disk was slow.
    DiskSlow,
    /// A ledger was replaced by an old backup.
    OldLedger,
    /// Ledger and blocks were replaced by an old backup, and the vote history was not.
    OldImage,
    /// A whole machine, including its vote history, was restored from an old image.
    OldMachine,
    /// A vote history was lost.
    HistoryLost,
    /// Signing was disabled at a validator.
    SigningDisabled,
    /// A liar forged or withheld a message.
    Lie,
    /// A log was compacted.
    Compaction,
    /// A checkpoint was made.
    Checkpoint,
    /// A node got the new program.
    Upgraded,
    /// A node got the new program only after it had stopped at the change of the rules.
    UpgradedOnHold,
    /// The network changed its rules.
    RulesChanged,
}

impl Fault {
    const fn name(self) -> &'static str {
        match self {
            Self::Lost => "messages lost",
            Self::Twice => "messages twice",
            Self::Late => "messages overtaken",
            Self::Partition => "partitions",
            Self::OneWay => "one-way partitions",
            Self::Flapping => "flapping partitions",
            Self::PowerLost => "power lost while running",
            Self::PowerLostAtStart => "power lost while starting",
            Self::Killed => "processes killed",
            Self::KilledSending => "processes killed while sending",
            Self::Stopped => "nodes stopped cleanly",
            Self::StoppedQuiet => "likewise while not signing",
            Self::DiskFull => "disks full",
            Self::DiskSlow => "disks slow",
            Self::OldLedger => "old ledgers put back",
            Self::OldImage => "old ledgers and blocks put back",
            Self::OldMachine => "machines set back to old images",
            Self::HistoryLost => "vote histories lost",
            Self::SigningDisabled => "validators that stopped signing",
            Self::Lie => "lies of validators",
            Self::Compaction => "logs compacted",
            Self::Checkpoint => "checkpoints",
            Self::Upgraded => "nodes upgraded",
            Self::UpgradedOnHold => "nodes upgraded while holding",
            Self::RulesChanged => "changes of the rules",
        }
    }
}

/// A checked invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Invariant {
    /// No two final or committed transactions ever spend the same output, on any node.
    OneWinner,
    /// No node ever rejects a final transaction.
    FinalStays,
    /// All honest nodes have the same block at a height.
    Agreement,
    /// Only block rewards create money, and none is lost.
    Supply,
    /// Despite any faults, an honest node votes for one spend of an output per phase and epoch, and
    /// for none after its seal.
    OneSpend,
    /// An honest node signs one seal per epoch.
    OneSeal,
    /// An honest node votes once per round and phase, and proposes once per round.
    OneVote,
    /// A node sends messages only after their records are durable.
    Durable,
    /// After a restart a node remembers what it signed.
    Remembered,
    /// Heights, rounds and epochs of a node never go back.
    NeverBack,
    /// All collections that peers can grow stay within their limits: pool, votes, evidence, layers,
    /// queues and the log.
    Bounds,
    /// A compacted log holds exactly the live records.
    LiveLog,
    /// No honest node blames another one.
    NoBlame,
    /// Bonds and withdrawals change the validator set two epochs later.
    Members,
    /// All evidence is valid and accuses only liars.
    OnlyLiarsAccused,
    /// In the end everything valid has a terminal status, the same everywhere.
    Settled,
}

impl Invariant {
    const fn name(self) -> &'static str {
        match self {
            Self::OneWinner => "one winner for each output",
            Self::FinalStays => "final stays final",
            Self::Agreement => "agreement on blocks",
            Self::Supply => "supply",
            Self::OneSpend => "votes for one spend of each output",
            Self::OneSeal => "one seal for each epoch",
            Self::OneVote => "one vote for each round",
            Self::Durable => "durable before sent",
            Self::Remembered => "remembered after a restart",
            Self::NeverBack => "heights, rounds, epochs never back",
            Self::Bounds => "memory within bounds",
            Self::LiveLog => "compacted logs hold what is live",
            Self::NoBlame => "no honest node blamed",
            Self::Members => "validators follow bonds",
            Self::OnlyLiarsAccused => "only liars accused",
            Self::Settled => "everything settled",
        }
    }
}

/// Statistics of one or more runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Number of runs.
    pub runs: u64,
    /// Number of times each fault was injected.
    pub faults: BTreeMap<Fault, u64>,
    /// Number of times each invariant was checked.
    pub checks: BTreeMap<Invariant, u64>,
    /// Blocks decided.
    pub blocks: u64,
    /// Longest gap between blocks after all faults except lies ended, in milliseconds.
    pub blockless_ms: u64,
    /// Payments that first became final by votes.
    pub by_votes: u64,
    /// Payments that a block settled.
    pub by_block: u64,
    /// Epochs that ended.
    pub epochs: u64,
    /// Seals that honest validators signed.
    pub seals: u64,
    /// Precommits by newly joined validators in stored commits.
    pub joiners_precommits: u64,
    /// Lying validators that signed contradictions.
    pub contradicted: u64,
    /// Liars that an honest node caught.
    pub caught: u64,
    /// Liars that lost their vote.
    pub removed: u64,
    /// Amount burned from the liars' bonds, in units.
    pub burned: u64,
    /// Times to finality at the first node, in milliseconds; sorted in the report of one run.
    pub finality_ms: Vec<u64>,
    /// Messages sent.
    pub messages: u64,
    /// Encoded bytes sent.
    pub bytes: u64,
    /// Driver turns.
    pub turns: u64,
    /// Disk syncs.
    pub syncs: u64,
    /// A fingerprint of the run, equal for equal seeds. For several runs, it covers all of them in
    /// order.
    pub trace: u64,
}

impl Report {
    pub(super) fn fault(&mut self, fault: Fault) {
        self.faults(fault, 1);
    }

    pub(super) fn faults(&mut self, fault: Fault, count: u64) {
        *self.faults.entry(fault).or_default() += count;
    }

    pub(super) fn check(&mut self, invariant: Invariant) {
        *self.checks.entry(invariant).or_default() += 1;
    }

    /// Returns the number of times a fault was injected.
    #[must_use]
    pub fn count(&self, fault: Fault) -> u64 {
        self.faults.get(&fault).copied().unwrap_or_default()
    }

    /// Returns the number of times an invariant was checked.
    #[must_use]
    pub fn checked(&self, invariant: Invariant) -> u64 {
        self.checks.get(&invariant).copied().unwrap_or_default()
    }

    /// Adds another report.
    pub fn add(&mut self, other: Self) {
        self.runs += other.runs;
        other.faults.into_iter().for_each(|(fault, count)| self.faults(fault, count));
        for (invariant, count) in other.checks {
            *self.checks.entry(invariant).or_default() += count;
        }
        self.blocks += other.blocks;
        self.blockless_ms = self.blockless_ms.max(other.blockless_ms);
        self.by_votes += other.by_votes;
        self.by_block += other.by_block;
        self.epochs += other.epochs;
        self.seals += other.seals;
        self.joiners_precommits += other.joiners_precommits;
        self.contradicted += other.contradicted;
        self.caught += other.caught;
        self.removed += other.removed;
        self.burned += other.burned;
        self.finality_ms.extend(other.finality_ms);
        self.messages += other.messages;
        self.bytes += other.bytes;
        self.turns += other.turns;
        self.syncs += other.syncs;
        self.trace = super::chance::mix(self.trace, other.trace);
    }

    /// Returns a percentile of the finality time, in milliseconds.
    #[must_use]
    pub fn finality(&self, percent: usize) -> u64 {
        let mut sorted = self.finality_ms.clone();
        sorted.sort_unstable();
        let rank = (sorted.len() * percent).div_ceil(100).max(1) - 1;
        sorted.get(rank).copied().unwrap_or_default()
    }

    fn results(&self) -> Vec<(&'static str, u64)> {
        let payments = (self.by_votes + self.by_block).max(1);
        vec![
            ("blocks", self.blocks),
            ("longest time without a block, ms", self.blockless_ms),
            ("payments final by votes", self.by_votes),
            ("payments settled by a block", self.by_block),
            ("epochs ended", self.epochs),
            ("seals of honest validators", self.seals),
            ("precommits of those who joined", self.joiners_precommits),
            ("liars that contradicted themselves", self.contradicted),
            ("liars found out", self.caught),
            ("liars that lost their vote", self.removed),
            ("units of their bonds that burned", self.burned),
            ("finality p50, ms", self.finality(50)),
            ("finality p95, ms", self.finality(95)),
            ("messages", self.messages),
            ("messages for each payment", self.messages / payments),
            ("bytes for each payment", self.bytes / payments),
            ("turns of drivers", self.turns),
            ("syncs of disks", self.syncs),
        ]
    }

    fn rows(&self) -> Vec<(&'static str, &'static str, u64)> {
        let mut rows = vec![("runs", "on real drivers and stores", self.runs)];
        rows.extend(self.faults.iter().map(|(fault, count)| ("fault", fault.name(), *count)));
        rows.extend(self.checks.iter().map(|(invariant, count)| ("check", invariant.name(), *count)));
        rows.extend(self.results().into_iter().map(|(name, count)| ("result", name, count)));
        rows
    }

    /// Returns all figures as JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let faults: BTreeMap<_, _> = self.faults.iter().map(|(fault, count)| (fault.name(), *count)).collect();
        let checks: BTreeMap<_, _> = self.checks.iter().map(|(check, count)| (check.name(), *count)).collect();
        let results: BTreeMap<_, _> = self.results().into_iter().collect();
        let trace = format!("{:016x}", self.trace);
        serde_json::json!({ "runs": self.runs, "faults": faults, "checks": checks, "results": results, "trace": trace })
    }
}

/// Formats a table of faults, checks and results.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, what, count) in self.rows() {
            writeln!(f, "{kind:<7} {what:<34} {count:>14}")?;
        }
        write!(f, "{:<7} {:<34} {:>14}", "trace", "fingerprint", format!("{:08x}", self.trace >> 32))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_of_all_runs_together() {
        let run = |finality_ms: Vec<u64>| Report { runs: 1, finality_ms, ..Report::default() };
        let mut all = Report::default();
        all.add(run((1..=50).collect()));
        all.add(run((51..=100).rev().collect()));
        assert_eq!((all.runs, all.finality(50), all.finality(95), all.finality(100)), (2, 50, 95, 100));
        assert_eq!(Report::default().finality(50), 0);
    }

    #[test]
    fn the_table_names_each_fault_and_each_check_with_its_count() {
        let mut report = Report::default();
        report.faults(Fault::PowerLost, 3);
        report.check(Invariant::Supply);
        let table = report.to_string();
        assert!(table.lines().any(|line| line.contains("power lost while running") && line.ends_with(" 3")), "{table}");
        assert!(table.lines().any(|line| line.contains("supply") && line.ends_with(" 1")), "{table}");
        assert_eq!(report.json()["faults"]["power lost while running"], 3);
    }
}
