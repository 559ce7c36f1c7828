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
use tokio::sync::broadcast::error::{RecvError, TryRecvError};

/// Maximum number of events that a task takes before others get their turn. It is tokio's own budget for a task.
const BATCH_MAX: usize = 128;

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
        text: Arc<OnceLock<Box<JsonRawValue>>>,
    },
    /// A block was committed.
    Block(Arc<CommittedBlock>, Arc<BlockDelta>),
    /// A final transaction was in no block when its epoch ended, so a third of the weight is
    /// faulty (E-8).
    FinalityLost,
}

impl ViewEvent {
    /// Waits for an event, and replaces `batch` with it and those that wait behind it. A turn has hundreds, and
    /// awaiting each would cost more than most readers do with it.
    ///
    /// # Errors
    /// Events were lost, including those in `batch`; or the node has stopped.
    pub(crate) async fn receive(
        receiver: &mut broadcast::Receiver<Self>,
        batch: &mut Vec<Self>,
    ) -> Result<(), RecvError> {
        batch.clear();
        batch.push(receiver.recv().await?);
        while batch.len() < BATCH_MAX {
            match receiver.try_recv() {
                Ok(event) => batch.push(event),
                Err(TryRecvError::Lagged(missed)) => return Err(RecvError::Lagged(missed)),
                Err(TryRecvError::Empty | TryRecvError::Closed) => return Ok(()),
            }
        }
        // The queues that the caller fills must be emptied in between.
        tokio::task::yield_now().await;
        Ok(())
    }

    /// Passes all waiting events to `handle`. Returns the number of events that were lost.
    pub(crate) fn drain(receiver: &mut broadcast::Receiver<Self>, mut handle: impl FnMut(&Self)) -> u64 {
        let mut lost = 0;
        loop {
            match receiver.try_recv() {
                Ok(event) => handle(&event),
                Err(TryRecvError::Lagged(missed)) => lost += missed,
                Err(_) => return lost,
            }
        }
    }
}
