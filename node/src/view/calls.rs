//! The calls that readers make to the driver.

use timecoin_protocol::engine::{Admitted, Refusal, Support};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use tokio::sync::oneshot;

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
