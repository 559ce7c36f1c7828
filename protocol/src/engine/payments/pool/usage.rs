//! The size of the pool and its limits (`SPEC.md` P-5).
//!
//! [`Size`] decides whether a payment fits. The rest only serves to detect leaks: the simulator checks
//! after every turn that each table is within the limit that [`Pool::usage`] computes.

use super::{Entry, Pool};
use crate::bounds::{
    EARLY_TALLIES_MAX, EARLY_VOTES_MAX, LOSERS_MAX, OPPOSED_MAX, ORPHANS_MAX, POOL_FINALS_MAX, SEAL_TXIDS_MAX,
};
use crate::engine::{Tuning, Usage};

/// The three measures that P-5 limits.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::engine) struct Size {
    /// Number of payments that are not final.
    pub unfinished: usize,
    pub all: usize,
    pub bytes: usize,
}

impl Size {
    const fn limit(tuning: &Tuning) -> Self {
        let unfinished = tuning.pool_transactions_max;
        Self { unfinished, all: unfinished.saturating_add(POOL_FINALS_MAX), bytes: tuning.pool_bytes_max }
    }

    pub const fn fits(self, tuning: &Tuning) -> bool {
        let limit = Self::limit(tuning);
        self.unfinished <= limit.unfinished && self.all <= limit.all && self.bytes <= limit.bytes
    }

    /// Returns the size after the eviction of `victim`, which is not final.
    pub fn without(self, victim: &Entry) -> Self {
        Self {
            unfinished: self.unfinished.saturating_sub(1),
            all: self.all.saturating_sub(1),
            bytes: self.bytes.saturating_sub(victim.transaction.encoded_len()),
        }
    }

    /// Combines two sizes, measure by measure.
    fn merge(self, other: Self, pick: fn(usize, usize) -> usize) -> Self {
        Self {
            unfinished: pick(self.unfinished, other.unfinished),
            all: pick(self.all, other.all),
            bytes: pick(self.bytes, other.bytes),
        }
    }
}

/// Memory that the rules need beyond the fixed bounds. It only informs [`Pool::usage`].
#[derive(Clone, Debug, Default)]
pub(super) struct Allowances {
    /// Smallest size of the pool since the start. The journal may restore more than fits (D-12),
    /// but such a pool only shrinks.
    restored: Size,
    /// Locks and Commit claims of this epoch whose payment is not in the pool (F-1, F-7).
    pub claims: usize,
}

impl Pool {
    pub fn size(&self) -> Size {
        Size { unfinished: self.len() - self.finals(), all: self.len(), bytes: self.bytes() }
    }

    /// Notes the size that the journal has left.
    pub(crate) fn note_restored(&mut self) {
        self.allowances.restored = self.size();
    }

    /// Notes the size at the end of a turn.
    pub(crate) fn note_size(&mut self) {
        self.allowances.restored = self.allowances.restored.merge(self.size(), usize::min);
    }

    /// Returns usage and limits. The limit of each table is the present size of all parts that may
    /// hold its rows, so a row that no part would ever remove exceeds it.
    pub fn usage(&self, tuning: &Tuning) -> [Usage; 12] {
        let size = self.size();
        let limit = Size::limit(tuning).merge(self.allowances.restored, usize::max);
        let early_votes = self.early_votes.queue.txids.len();
        let votes = early_votes + self.early_votes.needed.len() + self.listed + self.forgone.len();
        let payments = size.all + self.due.len() + votes;
        let coins = self.totals.inputs + self.allowances.claims;
        let watched_inputs = self.watched.values().map(|transaction| transaction.body.inputs.len()).sum();
        [
            Usage::new("transactions in the pool", size.all, limit.all),
            Usage::new("transactions in the pool that are not final", size.unfinished, limit.unfinished),
            Usage::new("bytes in the pool", size.bytes, limit.bytes),
            Usage::new("transactions that wait for a parent", self.awaited.len().max(self.orphans()), ORPHANS_MAX),
            Usage::new("own Commit votes for what is in no block", self.listed, SEAL_TXIDS_MAX),
            Usage::new("payments with a conflict that are watched", self.watched.len(), OPPOSED_MAX),
            Usage::new("their inputs", self.watched_spends.len(), watched_inputs),
            Usage::new("transactions with votes that are not in the pool", early_votes, EARLY_TALLIES_MAX),
            Usage::new("votes in batches that these keep", self.early_votes.votes, EARLY_VOTES_MAX),
            Usage::new("remembered losers of conflicts", self.winners.len(), LOSERS_MAX),
            Usage::new("rows in the table of payments", self.payments.len(), payments),
            Usage::new("rows in the table of coins", self.coins.len(), coins),
        ]
    }
}
