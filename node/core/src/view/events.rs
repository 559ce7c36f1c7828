//! The events that the driver sends to subscribers.

use super::Outcome;
use jsonrpsee::core::JsonRawValue;
use std::sync::{Arc, OnceLock};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::Admitted;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::Transaction;

/// An event for subscribers. Events are sent in order, and only once durable.
#[derive(Clone, Debug)]
pub enum ViewEvent {
    /// A transaction entered the pool.
    Admitted(Arc<Transaction>, Admitted),
    /// A transaction's status changed.
    Status {
        /// The transaction.
        txid: Txid,
        /// The new status, with its timestamps.
        outcome: Outcome,
        /// Cached notification for subscribers to all payments, serialized by the first that needs
        /// it.
        text: OnceLock<Box<JsonRawValue>>,
    },
    /// A block was committed.
    Block(Arc<CommittedBlock>, Arc<BlockDelta>),
    /// A final transaction was in no block when its epoch ended, so a third of the weight is
    /// faulty (E-8).
    FinalityLost,
}
