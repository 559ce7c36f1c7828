//! The events that the driver sends to subscribers.

use super::Outcome;
use jsonrpsee::core::JsonRawValue;
use std::sync::{Arc, OnceLock};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::Admitted;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::Transaction;
use tokio::sync::broadcast;

/// An event for subscribers. Events are sent in order, and only once durable.
#[derive(Clone, Debug)]
pub enum News {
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
        text: Arc<OnceLock<Box<JsonRawValue>>>,
    },
    /// A block was committed.
    Block(Arc<CommittedBlock>, Arc<BlockDelta>),
    /// A final transaction was in no block when its epoch ended, so a third of the weight is
    /// faulty (E-8).
    FinalityLost,
}

impl News {
    /// Passes all waiting events to `handle`. Returns the number of events that were lost.
    pub(crate) fn drain(receiver: &mut broadcast::Receiver<Self>, mut handle: impl FnMut(&Self)) -> u64 {
        let mut lost = 0;
        loop {
            match receiver.try_recv() {
                Ok(news) => handle(&news),
                Err(broadcast::error::TryRecvError::Lagged(missed)) => lost += missed,
                Err(_) => return lost,
            }
        }
    }
}
