//! The rows of the two tables: the state that nearly every payment has, and nearly every coin.

use super::table::Row;
use crate::amount::Amount;
use crate::engine::Time;
use crate::engine::comparing::Unhashed;
use crate::finality::Tally;
use crate::hash::Txid;
use crate::keys::Verified;
use crate::snow::Snowball;
use crate::transaction::{OutPoint, Transaction};
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The progress of an admitted payment. Within an epoch it only rises, and may skip stages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::engine) enum Stage {
    /// A parent is not final yet (F-8).
    Waiting,
    /// This node has not voted: the payment is new or contested, or the vote has to wait.
    Open,
    /// The inputs are locked, and our Prepare vote is queued or sent (F-1).
    Accepted,
    /// A prepare certificate exists (F-4).
    Prepared,
    /// A finality certificate exists (F-4).
    Final,
}

/// A payment's priority in a full pool: whether it can be voted for, then its fee rate (P-5).
pub(in crate::engine) type Worth = (bool, u64);

/// The state that a payment has while it is admitted to the pool.
#[derive(Clone, Debug, Hash)]
pub(in crate::engine) struct Entry {
    pub transaction: Arc<Transaction>,
    pub fee: Amount,
    /// Fee rate under the rules at admission, in thousandths of a unit per priced byte.
    pub rate_milli: u64,
    /// Position in the order of admission, in which parents precede their children.
    pub number: u64,
    pub admitted_at: Time,
    pub stage: Stage,
    /// Admitted payments whose outputs this one spends.
    pub parents: BTreeSet<Txid>,
    pub children: BTreeSet<Txid>,
    /// Length of the longest chain of non-final payments that ended here at admission (P-4).
    pub depth: usize,
    /// Results of the polls about this payment and its conflicts (S-12).
    pub snowball: Option<Box<Snowball<Txid>>>,
    /// Whether a poll is in flight.
    pub is_polled: bool,
    /// Whether the journal has the body.
    pub recorded: bool,
    /// Whether our Prepare vote waits for the required fee rate to fall (P-6).
    pub is_underpaid: bool,
    /// Whether a user of this node submitted the payment.
    pub is_local: Unhashed<bool>,
}

/// A transaction that waits for an unknown parent (P-2).
#[derive(Clone, Debug, Hash)]
pub(super) struct Orphan {
    pub transaction: Verified<Transaction>,
    pub parent: Txid,
    pub expires_at: Time,
    pub number: u64,
}

/// The state of one txid. Votes may precede the entry, and outlive it.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Payment {
    pub entry: Option<Entry>,
    /// Time at which to vote for the payment or poll about it.
    pub due: Option<Time>,
    /// Votes of this epoch.
    pub tally: Option<Tally>,
    /// Position in the queue of tallies that may be forgotten.
    pub early_position: Option<u64>,
    /// The inputs, if we voted Commit in this epoch and no block has the payment (F-7).
    pub committed: Option<Vec<OutPoint>>,
    /// Whether we voted Commit and no block has spent an input, so our seal lists it (E-4).
    pub is_listed: bool,
}

impl Row for Payment {
    fn is_blank(&self) -> bool {
        let Self { entry, due, tally, early_position, committed, is_listed } = self;
        matches!((entry, due, tally, early_position, committed, is_listed), (None, None, None, None, None, false))
    }
}

/// The claims on one output. They name payments by txid, because they outlive entries (F-1).
#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct Coin {
    /// The admitted spender, if there is exactly one.
    pub spender: Option<Txid>,
    /// The spender that we voted Prepare for in this epoch (F-1).
    pub lock: Option<Txid>,
    /// The spender that we voted Commit for in this epoch (F-7).
    pub commit: Option<Txid>,
}

impl Row for Coin {
    fn is_blank(&self) -> bool {
        *self == Self::default()
    }
}
