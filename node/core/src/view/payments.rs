//! The state of each payment in the pool, and of those that have recently left it.

use super::backlog::Ticket;
use crate::bounds::OUTCOMES_MAX;
use crate::recent::Recent;
use hashbrown::DefaultHashBuilder;
use indexmap::IndexMap;
use std::sync::Arc;
use timecoin_protocol::engine::{Admitted, Path, Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// A transaction in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry {
    /// The transaction.
    pub transaction: Arc<Transaction>,
    /// Fee, size, conflict.
    pub admitted: Admitted,
    /// Time of admission to the pool.
    pub admitted_at: Time,
    /// Its status.
    pub status: Status,
    /// Time at which a quorum voted Prepare, if one has.
    pub prepared_at: Option<Time>,
    /// Time at which it became final, if it has.
    pub final_at: Option<Time>,
}

impl PoolEntry {
    /// Returns the status with its timestamps.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let mut outcome = Outcome::new(self.status.clone());
        outcome.admitted_at = Some(self.admitted_at);
        (outcome.prepared_at, outcome.final_at) = (self.prepared_at, self.final_at);
        outcome
    }
}

/// The status of a transaction, with its timestamps.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The status.
    pub status: Status,
    /// Time of admission to this node's pool, if any.
    pub admitted_at: Option<Time>,
    /// Time at which this node saw a Prepare quorum, if it did.
    pub prepared_at: Option<Time>,
    /// Time at which this node saw it become final, if it did.
    pub final_at: Option<Time>,
    /// The way it became final, if this node saw that.
    pub path: Option<Path>,
}

impl Outcome {
    /// Creates an outcome without timestamps.
    #[must_use]
    pub const fn new(status: Status) -> Self {
        let path = if let Status::Final(path) = &status { Some(*path) } else { None };
        Self { status, admitted_at: None, prepared_at: None, final_at: None, path }
    }
}

/// The one record of a payment in the pool.
#[derive(Debug)]
struct Record {
    entry: PoolEntry,
    /// Its place in the backlog, if it has one.
    ticket: Option<Ticket>,
    /// Whether the pool that readers pin has an entry for it.
    is_pinned: bool,
}

/// The payments that the node reports without reading its disk.
///
/// Both maps keep their values in one array, roughly in order of arrival. Votes and blocks name payments in that
/// order too, so the writer seldom waits for memory.
#[derive(Debug, Default)]
pub struct Payments {
    /// The pool. The records that have changed since the last pin are at the end, so a pin need not search for them.
    pool: IndexMap<Txid, Record, DefaultHashBuilder>,
    /// Number of records before those.
    unchanged: usize,
    /// The payments that the last pin has, and that have left since.
    gone: Vec<Txid>,
    /// The last outcomes of payments that have left.
    outcomes: Recent<Txid, Outcome, OUTCOMES_MAX>,
}

impl Payments {
    /// Returns the entry of a payment in the pool. It may be in the last block already.
    #[must_use]
    pub fn pooled(&self, txid: &Txid) -> Option<&PoolEntry> {
        self.pool.get(txid).map(|record| &record.entry)
    }

    /// Returns the entries of the pool, in no order.
    #[must_use]
    pub fn pool(&self) -> impl ExactSizeIterator<Item = &PoolEntry> {
        self.pool.values().map(|record| &record.entry)
    }

    /// Returns the outcome with which a payment has recently left the pool.
    #[must_use]
    pub(crate) fn left_with(&self, txid: &Txid) -> Option<&Outcome> {
        self.outcomes.get(txid)
    }

    /// Returns the status of a payment that is in the pool, or has recently left it.
    #[must_use]
    pub fn outcome(&self, txid: &Txid) -> Option<Outcome> {
        self.pooled(txid).map(PoolEntry::outcome).or_else(|| self.left_with(txid).cloned())
    }

    /// Adds a payment to the pool, or replaces its entry.
    pub fn admit(&mut self, entry: PoolEntry, ticket: Option<Ticket>) {
        let txid = entry.admitted.txid;
        self.remove(&txid);
        self.pool.insert(txid, Record { entry, ticket, is_pinned: false });
    }

    /// Returns a payment of the pool for a change, and its place in the backlog.
    pub fn edit(&mut self, txid: &Txid) -> Option<(&mut PoolEntry, Option<Ticket>)> {
        let at = self.note_change(txid)?;
        self.pool.get_index_mut(at).map(|(_, record)| (&mut record.entry, record.ticket))
    }

    /// Removes a payment from the pool.
    pub fn remove(&mut self, txid: &Txid) {
        let Some(at) = self.note_change(txid) else { return };
        if self.pool.swap_remove_index(at).is_some_and(|(_, record)| record.is_pinned) {
            self.gone.push(*txid);
        }
    }

    /// Moves a payment among the changed ones, and returns its position.
    fn note_change(&mut self, txid: &Txid) -> Option<usize> {
        let at = self.pool.get_index_of(txid)?;
        if at >= self.unchanged {
            return Some(at);
        }
        self.unchanged -= 1;
        self.pool.swap_indices(at, self.unchanged);
        Some(self.unchanged)
    }

    /// Removes a payment from the pool, and remembers its outcome in place of any earlier one, or of the oldest.
    pub fn finish(&mut self, txid: Txid, outcome: Outcome) {
        self.remove(&txid);
        self.outcomes.insert(txid, outcome);
    }

    /// Returns the payments that have left the pool since the last call, and the entries that have changed.
    pub(super) fn take_changes(&mut self) -> (Vec<Txid>, Vec<PoolEntry>) {
        let first = std::mem::replace(&mut self.unchanged, self.pool.len());
        let mut changed = Vec::with_capacity(self.pool.len() - first);
        for record in self.pool.values_mut().skip(first) {
            record.is_pinned = true;
            changed.push(record.entry.clone());
        }
        (std::mem::take(&mut self.gone), changed)
    }
}
