//! The state of a payment in the pool, and after it has left the pool.

use std::sync::Arc;
use timecoin_protocol::engine::{Admitted, Path, Status, Time};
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
