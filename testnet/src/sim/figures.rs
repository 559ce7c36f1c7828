//! Statistics of the validator sets of simulation runs.

use std::fmt;

/// The course of the validator sets in one or more runs.
///
/// The protocol assumes that less than a third of each set is faulty. The scenarios keep to that at
/// genesis, but honest weight can fade (V-8). The last two fields name the runs in which it did so
/// too far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SetFigures {
    /// Epochs that ended under rule set 3 or later.
    pub epochs: u64,
    /// Times that a key gained weight by signing.
    pub steps_up: u64,
    /// Times that a key lost weight by not signing.
    pub steps_down: u64,
    /// Seats in all sets together.
    pub seats: u64,
    /// Bonds that strangers sent.
    pub bonds: u64,
    /// Founders that withdrew after a new key had its full vote.
    pub keys_changed: u64,
    /// Nodes that were switched off.
    pub vanished: u64,
    /// Nodes that were switched on again.
    pub returned: u64,
    /// Turns that were in flight behind another one when their node failed.
    pub turns_lost: u64,
    /// Times that pruning removed blocks.
    pub prunes: u64,
    /// Backups that operators made.
    pub backups: u64,
    /// Backups that operators restored.
    pub restores: u64,
    /// Runs of a validator without its key.
    pub keyless_runs: u64,
    /// Snapshots that nodes fetched, since their peers had pruned the next block.
    pub snapshots: u64,
    /// Gaps that nodes closed after a start (P-10).
    pub gaps: u64,
    /// Final payments that a node lacked after its gap, since a proposer or a faulty validator left them out.
    pub payments_missed: u64,
    /// Largest share of a set in force that had no node or had vanished, in parts per thousand.
    pub absent_permille: u64,
    /// Seeds in which liars came to hold a third of a set. Such a run ends when the set takes effect.
    pub lost_to_liars: Vec<u64>,
    /// Seeds that halted at a set of which a third was lying, absent, or disabled by a rollback.
    pub without_quorum: Vec<u64>,
}

impl SetFigures {
    /// Adds the figures of other runs. The result does not depend on their order.
    pub fn add(&mut self, other: Self) {
        self.epochs += other.epochs;
        self.steps_up += other.steps_up;
        self.steps_down += other.steps_down;
        self.seats += other.seats;
        self.bonds += other.bonds;
        self.keys_changed += other.keys_changed;
        self.vanished += other.vanished;
        self.returned += other.returned;
        self.turns_lost += other.turns_lost;
        self.prunes += other.prunes;
        self.backups += other.backups;
        self.restores += other.restores;
        self.keyless_runs += other.keyless_runs;
        self.snapshots += other.snapshots;
        self.gaps += other.gaps;
        self.payments_missed += other.payments_missed;
        self.absent_permille = self.absent_permille.max(other.absent_permille);
        self.lost_to_liars.extend(other.lost_to_liars);
        self.lost_to_liars.sort_unstable();
        self.without_quorum.extend(other.without_quorum);
        self.without_quorum.sort_unstable();
    }

    /// Returns the number of runs that left the protocol's assumption.
    #[must_use]
    pub const fn runs_outside(&self) -> usize {
        self.lost_to_liars.len() + self.without_quorum.len()
    }

    fn rows(&self) -> [(&'static str, u64); 19] {
        [
            ("epochs under rule set 3", self.epochs),
            ("steps of weight gained", self.steps_up),
            ("steps of weight lost", self.steps_down),
            ("seats", self.seats),
            ("bonds of strangers", self.bonds),
            ("keys that founders changed", self.keys_changed),
            ("nodes that vanished", self.vanished),
            ("nodes that returned", self.returned),
            ("turns that nodes lost in flight", self.turns_lost),
            ("nodes pruned", self.prunes),
            ("backups", self.backups),
            ("backups restored", self.restores),
            ("runs without the key", self.keyless_runs),
            ("snapshots fetched", self.snapshots),
            ("gaps closed", self.gaps),
            ("payments missing after a gap", self.payments_missed),
            ("most absent weight, per thousand", self.absent_permille),
            ("runs ended: a third lies", self.lost_to_liars.len() as u64),
            ("runs halted: a third is faulty", self.without_quorum.len() as u64),
        ]
    }

    /// Returns all figures as JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let results: std::collections::BTreeMap<_, _> = self.rows().into_iter().collect();
        serde_json::json!({
            "results": results, "lost_to_liars": self.lost_to_liars, "without_quorum": self.without_quorum,
        })
    }
}

/// Formats rows like those of a [`Report`](super::Report).
impl fmt::Display for SetFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.rows().map(|(what, count)| format!("{:<7} {what:<34} {count:>14}", "sets"));
        f.write_str(&rows.join("\n"))
    }
}
