//! The life of a public testnet: strangers bond and vanish for many epochs, on real nodes.
//!
//! Four founders begin with 10,000 TIME each. In every twelve epochs under rule set 3:
//!
//! - Four strangers bond from 1,000 to 128,000 TIME. Three of them run a node.
//! - Random validators, founders too, vanish at once: a sixth of the weight in force, on average.
//!   One in four returns after 12 to 48 epochs.
//!
//! A validator stays if a third of the set in force, or of the next one, would be absent without it,
//! since that halts the chain (V-8). There are no other faults.

use super::figures::SetFigures;
use super::report::Violation;
use super::scenario::{DiskFaults, Scenario};
use super::world::World;
use std::fmt;
use timecoin_protocol::bounds::RECEIPT_BYTES_MAX;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::receipt::Receipt;

/// The result of a life without a halt.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Life {
    /// The network.
    pub genesis: Genesis,
    /// Number of epochs that ended.
    pub epochs: u64,
    /// The course of the validator sets.
    pub sets: SetFigures,
    /// Share of the weight that vanished in twelve epochs, on average, in parts per thousand.
    pub vanished_permille: u64,
    /// Largest share of the weight that was still absent just before the next validators vanished,
    /// in parts per thousand.
    pub lingering_permille: u64,
    /// Number of keys with weight at the end.
    pub weighted_keys: usize,
    /// Number of bonded keys without weight at the end, seats included.
    pub waiting_keys: usize,
    /// Longest wait of a bonded key with a running node for a seat, in epochs.
    pub wait_epochs_max: u64,
    /// Receipts from genesis for the last payments, the newest last. A node built them, and they
    /// passed the check of T-8.
    pub receipts: Vec<Receipt>,
}

/// Runs a life of at least `epochs` epochs, each of at least `epoch_blocks` blocks.
///
/// # Errors
/// The chain halts, a receipt is invalid, or an invariant of [`run`](super::run) is violated.
pub fn run(seed: u64, epochs: u64, epoch_blocks: u64) -> Result<Life, Violation> {
    let calm = Scenario::calm(seed);
    let disks = DiskFaults { tidy_blocks: 1_000, ..calm.disks };
    World::of_life(Scenario { weights: vec![10; 4], disks, epoch_blocks, payments: 0, ..calm })?.live(epochs)
}

impl Life {
    /// Returns the encoded size of the newest receipt, which T-7 limits.
    #[must_use]
    pub(crate) fn receipt_bytes(&self) -> usize {
        self.receipts.last().map_or(0, encoded_len)
    }

    fn rows(&self) -> [(&'static str, u64); 14] {
        let bytes = self.receipt_bytes() as u64;
        [
            ("epochs without a halt", self.epochs),
            ("bonds of strangers", self.sets.bonds),
            ("nodes that vanished", self.sets.vanished),
            ("nodes that returned", self.sets.returned),
            ("weight that vanished in 12 epochs, per thousand", self.vanished_permille),
            ("least present weight, per thousand", 1_000 - self.sets.absent_permille),
            ("likewise just before the next loss", 1_000 - self.lingering_permille),
            ("keys with weight at the end", self.weighted_keys as u64),
            ("waiting keys at the end", self.waiting_keys as u64),
            ("longest wait of a running node for a seat, epochs", self.wait_epochs_max),
            ("headers in the last receipt", self.receipts.last().map_or(0, |receipt| receipt.path.len() as u64)),
            ("bytes of the last receipt", bytes),
            ("characters of its text", self.receipts.last().map_or(0, |receipt| receipt.text().len() as u64)),
            ("epochs until 1 MiB at this rate", self.epochs * RECEIPT_BYTES_MAX as u64 / bytes.max(1)),
        ]
    }

    /// Returns all figures as JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let results: std::collections::BTreeMap<_, _> = self.rows().into_iter().collect();
        serde_json::json!({ "genesis_hash": self.genesis.hash(), "results": results })
    }
}

/// Formats a table of the figures.
impl fmt::Display for Life {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.rows().map(|(what, count)| format!("{what:<50} {count:>9}")).join("\n"))
    }
}
