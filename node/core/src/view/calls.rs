//! The way into the node for local callers: they submit payments, and ask for their votes.
//!
//! A payment changes its envelope at each queue, and is checked in between:
//!
//! ```text
//! DriverHandle ─ Call ─► intake ─ Job ─► verifier ─ DriverInput ─► event loop ─ Input ─► engine
//! ```
//!
//! The reply channel travels with it. The engine holds no channels, so it gets a number instead (`driver/tags.rs`).

use std::time::Duration;
use timecoin_protocol::engine::{Admitted, Refusal, Support};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use tokio::sync::{Semaphore, mpsc, oneshot};

/// Timeout for a reader's query of a transaction's votes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The access of one group of callers to the driver.
#[derive(Debug)]
pub(crate) struct DriverHandle {
    calls: mpsc::Sender<Call>,
    /// Limits the group's concurrent calls, since all groups share the queue.
    permits: Semaphore,
}

impl DriverHandle {
    pub(super) fn new(calls: mpsc::Sender<Call>) -> Self {
        Self { calls, permits: Semaphore::new(Semaphore::MAX_PERMITS) }
    }

    /// Returns the handle of a group with at most `calls_max` concurrent calls.
    pub(crate) fn limited(&self, calls_max: usize) -> Self {
        Self { calls: self.calls.clone(), permits: Semaphore::new(calls_max) }
    }

    /// Submits a transaction, for admission or as a dry run.
    pub(crate) async fn submit(&self, transaction: Transaction, test_only: bool) -> Result<Admitted, SubmitError> {
        let _permit = self.permits.acquire().await;
        let (reply, answer) = oneshot::channel();
        let call = if test_only { Call::Test(transaction, reply) } else { Call::Submit(transaction, reply) };
        self.calls.try_send(call).map_err(|_| SubmitError::Busy)?;
        answer.await.map_err(|_| SubmitError::Busy)?
    }

    /// Returns the best certificate that the node holds for a transaction in the pool.
    pub(crate) async fn certificate(&self, txid: Txid) -> Option<Certificate> {
        let _permit = self.permits.acquire().await;
        let (reply, answer) = oneshot::channel();
        self.calls.send(Call::Ask(Question::Certificate(txid, reply))).await.ok()?;
        answer.await.ok()?
    }

    /// Returns the votes counted for a transaction that is not yet in a block.
    pub(crate) async fn support(&self, txid: Txid) -> Option<Support> {
        let _permit = self.permits.acquire().await;
        let (reply, answer) = oneshot::channel();
        self.calls.try_send(Call::Ask(Question::Support(txid, reply))).ok()?;
        tokio::time::timeout(ANSWER_TIMEOUT, answer).await.ok()?.ok()
    }
}

/// A call from RPC to the driver, with its reply channel.
#[derive(Debug)]
pub enum Call {
    /// Admit a transaction and gossip it.
    Submit(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Check whether a transaction would be admitted.
    Test(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Answer a question about a transaction.
    Ask(Question),
}

/// A question about a transaction. The driver answers after committing its turn, since the answer
/// may include a vote from that turn.
#[derive(Debug)]
pub enum Question {
    /// The proof that it is final, if this node has one.
    Certificate(Txid, oneshot::Sender<Option<Certificate>>),
    /// The votes for it.
    Support(Txid, oneshot::Sender<Support>),
}

/// The reason a local transaction was not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The engine refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A signature is invalid.
    #[error("a signature is invalid")]
    Signature,
    /// Too many concurrent calls.
    #[error("the node is busy; try again")]
    Busy,
}
