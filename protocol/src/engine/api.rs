//! Inputs and outputs of the engine.
//!
//! A step changes memory at once, but its effects are withheld in a [`Turn`](super::Turn).
//! [`Turn::commit`](super::Turn::commit) releases them only after the journal has persisted the
//! records they depend on (`SPEC.md` D-1).

use crate::amount::Amount;
use crate::block::{CommittedBlock, Evidence, Proposal};
use crate::hash::Txid;
use crate::keys::{PublicKey, Verified};
use crate::ledger::{BlockDelta, TransactionError};
use crate::transaction::{OutPoint, Transaction};
use crate::validator::{Epoch, Height, Round};
use crate::wire::{Request, Response, Vote};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Microseconds since 1970 UTC by the node's clock. Monotonic within a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// Returns this time plus `millis` milliseconds.
    #[must_use]
    pub const fn plus_ms(self, millis: u64) -> Self {
        Self(self.0.saturating_add(millis.saturating_mul(1_000)))
    }

    /// Returns the milliseconds since 1970 UTC.
    #[must_use]
    pub const fn millis(self) -> u64 {
        self.0 / 1_000
    }

    /// Returns the microseconds since `earlier`; zero if that is later.
    #[must_use]
    pub const fn micros_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Identifies a connected peer. Assigned by the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerTag(pub u64);
/// A request that the engine made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);
/// Identifies a peer request or a local caller waiting for a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyTag(pub u64);
/// A gossiped message that waits for a verdict before it is forwarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GossipTag(pub u64);

/// The origin of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// This node's own users: answered with [`Effect::Admission`], then gossiped.
    Local(ReplyTag),
    /// A gossiped batch: answered with [`Effect::Verdict`].
    Gossip(PeerTag, GossipTag),
}

/// An input to the engine, with signatures and sizes already checked.
#[derive(Debug)]
pub enum Input {
    /// New transactions. From [`Source::Local`]: exactly one.
    Transactions(Source, Vec<Verified<Transaction>>),
    /// A dry run of admitting a transaction, answered with [`Effect::Admission`].
    Test(ReplyTag, Verified<Transaction>),
    /// Gossiped votes.
    Votes(PeerTag, Vec<Verified<Vote>>),
    /// A gossiped proposal.
    Proposal(PeerTag, Box<Verified<Proposal>>),
    /// A peer's request. Block requests are answered from storage instead.
    Asked(PeerTag, ReplyTag, Request),
    /// The response to an [`Effect::Request`]. In blocks, transaction signatures are already
    /// verified, but commits are not.
    Answered(RequestId, PeerTag, Verified<Response>),
    /// A request that failed, timed out, or whose answer was malformed.
    Failed(RequestId),
    /// Time has passed, whether or not a deadline was reached.
    Wake,
}

/// The recipient of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The node of this validator.
    Validator(PublicKey),
    /// This peer.
    Peer(PeerTag),
    /// Any connected peer, a different one each time.
    Any,
}

/// An offence of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Offence {
    /// Sent a transaction that breaks a rule.
    InvalidTransaction,
    /// Sent a vote or proposal that no honest node sends.
    InvalidVote,
    /// Sent blocks that the network did not decide.
    InvalidBlock,
    /// Sent a response that does not match the request.
    InvalidAnswer,
}

/// Decision about a gossiped message (N-13).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Forward it.
    Accept,
    /// Drop it without penalty.
    Ignore,
    /// Drop it and lower the sender's score.
    Reject,
}

/// The reason a transaction was not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It breaks a ledger rule.
    #[error(transparent)]
    Invalid(#[from] TransactionError),
    /// It spends outputs that this node does not know (yet).
    #[error("input {0} is not known or already spent")]
    MissingInput(OutPoint),
    /// A conflicting transaction is final or in a block.
    #[error("input {outpoint} is spent by transaction {by}, which is final")]
    SpentByFinal {
        /// The contested output.
        outpoint: OutPoint,
        /// The transaction that spends it.
        by: Txid,
    },
    /// A block has spent this id coin (L-14), perhaps by this very transaction.
    #[error("the id coin {} is spent", .0.txid)]
    IdUsed(OutPoint),
    /// The pool already holds the maximum number of spends of this output (P-3).
    #[error("input {0} has two conflicting spends already")]
    TooManyConflicts(OutPoint),
    /// Too long a chain of unconfirmed ancestors.
    #[error("the chain of unfinished ancestors is longer than {max}")]
    ChainTooLong {
        /// Longest chain allowed.
        max: usize,
    },
    /// The pool is full of transactions that pay more.
    #[error(
        "the pool is full; it takes payments whose inputs are final, at a fee rate above {needed_milli} thousandths of a unit for each byte"
    )]
    PoolFull {
        /// Fee rate to beat, in thousandths of a unit per byte.
        needed_milli: u64,
    },
    /// It is in the pool already.
    #[error("already known")]
    Known,
    /// It is in a block already.
    #[error("already in block {0}")]
    Committed(Height),
}

/// A transaction that was (or would be) admitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Admitted {
    /// Its id.
    pub txid: Txid,
    /// Its fee.
    pub fee: Amount,
    /// Its encoded size, in bytes.
    pub bytes: usize,
    /// A conflicting transaction in the pool, if there is one.
    pub conflict: Option<Txid>,
}

/// The way a transaction became final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Path {
    /// By a quorum of Commit votes.
    Votes,
    /// By a block, without a finality certificate, for the given reason.
    Block(Fallback),
}

/// The reason a transaction became final by a block instead of a certificate, as seen by this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Fallback {
    /// It had a prepare certificate: the block was faster than the Commit votes.
    Certified,
    /// A conflicting transaction was in the pool: the votes were split, or polls took longer than
    /// the block.
    Contested,
    /// No conflict was known, but too few votes had arrived.
    Silent,
    /// This node first heard of it from the block.
    Unseen,
}

/// The reason a transaction was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RejectReason {
    /// A conflicting transaction is final or in a block.
    Conflict(Txid),
    /// An ancestor was rejected.
    Ancestor(Txid),
    /// Pushed out of a full pool by transactions that pay more. It may be sent again.
    Evicted,
    /// Timed out waiting for an unknown input. It may be sent again.
    Expired,
    /// Its fee is too low for the new epoch.
    Invalid(TransactionError),
}

/// The status of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// In the pool, not yet voted for by this node.
    Pending,
    /// In the pool with a conflicting transaction.
    Contested(Txid),
    /// A quorum prepared it: conflicting ones cannot become final in this epoch. It may be
    /// undecided again in the next.
    Prepared,
    /// Final: no one can undo it.
    Final(Path),
    /// In a block.
    Committed(Height),
    /// Will not become final.
    Rejected(RejectReason),
}

/// The votes this node has seen for a transaction that is not yet in a block.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Support {
    /// Validators that voted Prepare.
    pub prepared: Vec<PublicKey>,
    /// Validators that voted Commit. The transaction is in no block yet.
    pub committed: Vec<PublicKey>,
    /// An unknown parent that must enter the pool before this transaction can (P-2).
    pub missing_parent: Option<Txid>,
}

/// An event for RPC, metrics and logs.
#[derive(Clone, Debug)]
pub enum Event {
    /// A transaction entered the pool.
    Admitted {
        /// The transaction.
        transaction: Arc<Transaction>,
        /// Its id, fee and size, and a conflict if there is one.
        admitted: Admitted,
        /// Time of the event.
        at: Time,
    },
    /// A transaction's status changed. `Committed` and `Rejected` take it out of the pool.
    Status {
        /// The transaction's id.
        txid: Txid,
        /// Its new status.
        status: Status,
        /// Time of the event.
        at: Time,
    },
    /// A block was decided and applied.
    Block {
        /// The block and its commit.
        block: Arc<CommittedBlock>,
        /// Its effect.
        delta: Arc<BlockDelta>,
    },
    /// An epoch began (E-7).
    Epoch {
        /// The new epoch.
        epoch: Epoch,
        /// Height of its first block.
        start: Height,
    },
    /// A final transaction is in no block although its epoch ended: more than a third of the weight
    /// is faulty (E-8).
    FinalityLost {
        /// The transaction's id.
        txid: Txid,
        /// The epoch in which it was final.
        epoch: Epoch,
    },
    /// A fork was detected (T-4). The node must stop before releasing any other effect of the turn.
    Fork(super::Fork),
    /// Block agreement entered a new round.
    Round {
        /// Height in progress.
        height: Height,
        /// Its round.
        round: Round,
    },
    /// A validator signed two contradictory messages. Emitted once per validator that can
    /// still be punished, and again after a restart.
    Evidence(Arc<Evidence>),
    /// The signing state changed (D-15, D-18).
    Signing(super::Signing),
}

/// A decided block that breaks the rules of this program. The engine stops below it (N-24).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Hold {
    /// The block, with a valid commit.
    pub block: Arc<CommittedBlock>,
    /// The broken rule, as text for the operator.
    pub reason: String,
}

/// An action for the node to perform after a step.
#[derive(Clone, Debug)]
pub enum Effect {
    /// Gossip transactions.
    PublishTransactions(Vec<Arc<Transaction>>),
    /// Gossip a vote.
    PublishVote(Vote),
    /// Gossip a proposal.
    PublishProposal(Arc<Proposal>),
    /// Ask a peer.
    Request(RequestId, Destination, Request),
    /// Answer a peer.
    Respond(ReplyTag, Response),
    /// Tell a local caller whether its transaction was admitted, or would be.
    Admission(ReplyTag, Result<Admitted, Refusal>),
    /// Forward a gossiped message, or not.
    Verdict(GossipTag, Verdict),
    /// Penalize a peer.
    Penalty(PeerTag, Offence),
    /// Report an event.
    Event(Event),
}
