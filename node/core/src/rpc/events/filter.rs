//! Selects and formats the events for a subscriber.

use crate::query::{effect, finality_of, status_of};
use crate::rpc::bounds::ROUTED_TXIDS_MAX;
use crate::rpc::shape;
use crate::view::{Outcome, Pool, PoolEntry, ViewEvent};
use hashbrown::{HashMap, HashSet};
use jsonrpsee::core::{JsonRawValue, to_json_raw_value};
use std::borrow::Cow;
use timecoin_api::{Finality, Movement, NewBlock, StatusName};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{RejectReason, Status};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::BlockDelta;
use timecoin_protocol::transaction::Transaction;

/// Subject of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Topic {
    /// Each new block.
    Blocks,
    /// Each change of a transaction's status.
    Finality,
    /// The transactions of one address.
    Address,
}

impl Topic {
    /// Returns the method name of its notifications, and the method that ends it.
    pub(in crate::rpc) const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Blocks => ("block", "unsubscribeblocks"),
            Self::Finality => ("finality", "unsubscribefinality"),
            Self::Address => ("address", "unsubscribeaddress"),
        }
    }
}

/// A notification for a subscriber.
#[derive(Clone, Debug)]
pub enum Notification {
    Block(NewBlock),
    Finality(Finality),
    Movement(Movement),
}

impl Notification {
    pub(super) fn finality(txid: Txid, outcome: &Outcome) -> Self {
        Self::Finality(finality_of(txid, outcome))
    }

    /// Returns the payment and the status that it reports, unless it is about a block.
    pub(in crate::rpc) const fn payment(&self) -> Option<(Txid, StatusName)> {
        match self {
            Self::Block(_) => None,
            Self::Finality(Finality { txid, status, .. }) | Self::Movement(Movement { txid, status, .. }) => {
                Some((*txid, status.status))
            }
        }
    }
}

/// A block event for subscribers.
pub struct BlockEvent<'a> {
    /// The block.
    pub block: &'a CommittedBlock,
    /// Ids of its transfers.
    pub txids: &'a [Txid],
    /// Sum of their fees.
    pub fees: Amount,
}

/// A key under which events are routed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    Blocks,
    Address(Owner),
    Payment(Txid),
}

/// The events that a subscriber wants.
#[derive(Debug)]
pub enum Filter {
    /// New blocks.
    Blocks,
    /// Status changes of some or all transactions, optionally with receipts.
    Finality { wanted: Option<HashSet<Txid>>, receipts: bool },
    /// Transactions of an address.
    Address(Owner),
}

impl Filter {
    /// Returns the subjects to route, or `None` if the subscription reads all events. No event
    /// has more than one of them.
    pub(crate) fn subjects(&self) -> Option<Vec<Subject>> {
        match self {
            Self::Blocks => Some(vec![Subject::Blocks]),
            Self::Address(owner) => Some(vec![Subject::Address(*owner)]),
            Self::Finality { wanted, .. } => {
                let few = wanted.as_ref().filter(|txids| txids.len() <= ROUTED_TXIDS_MAX)?;
                Some(few.iter().copied().map(Subject::Payment).collect())
            }
        }
    }

    /// Returns the address of an address subscription.
    pub const fn owner(&self) -> Option<Owner> {
        if let Self::Address(owner) = self { Some(*owner) } else { None }
    }

    /// Returns an event's notification for subscribers to all payments. It is serialized once and
    /// shared, unless it depends on the fate of an ancestor.
    pub(crate) fn select_shared<'a>(&self, event: &'a ViewEvent) -> Option<&'a JsonRawValue> {
        let ViewEvent::Status { txid, outcome, text } = event else { return None };
        let has_ancestor = matches!(outcome.status, Status::Rejected(RejectReason::Ancestor(_)));
        if has_ancestor || !matches!(self, Self::Finality { wanted: None, receipts: false }) {
            return None;
        }
        if text.get().is_none() {
            let notification = to_json_raw_value(&finality_of(*txid, outcome)).ok()?;
            // An error means that another subscriber was faster.
            let _ = text.set(notification);
        }
        text.get().map(|text| &**text)
    }

    /// Returns the notifications for an event.
    pub fn select(&self, event: &ViewEvent) -> Vec<Notification> {
        match (self, event) {
            // Each payment has its own event.
            (Self::Finality { .. }, ViewEvent::Block(..)) => Vec::new(),
            (filter, ViewEvent::Block(block, delta)) => {
                let BlockDelta { txids, fees, .. } = &**delta;
                filter.select_block(&BlockEvent { block, txids, fees: *fees })
            }
            (Self::Finality { wanted, .. }, ViewEvent::Status { txid, outcome, .. }) => {
                let wanted = wanted.as_ref().is_none_or(|wanted| wanted.contains(txid));
                if wanted { vec![Notification::finality(*txid, outcome)] } else { Vec::new() }
            }
            _ => Vec::new(),
        }
    }

    /// Returns the notifications for the final payments of a pool, parents first (P-9).
    pub(in crate::rpc) fn select_final(&self, pool: &Pool) -> Vec<Notification> {
        let mut entries: Vec<&PoolEntry> = match self {
            Self::Blocks => Vec::new(),
            Self::Finality { wanted: None, .. } => pool.iter().collect(),
            Self::Finality { wanted: Some(txids), .. } => txids.iter().filter_map(|txid| pool.get(txid)).collect(),
            Self::Address(owner) => pool.of_owner(*owner).collect(),
        };
        entries.retain(|entry| matches!(entry.status, Status::Final(_)));
        let notification = |entry: &PoolEntry| match self.owner() {
            Some(owner) => movement(&entry.transaction, &owner, &entry.status),
            None => Some(Notification::finality(entry.admitted.txid, &entry.outcome())),
        };
        parents_first(entries).into_iter().filter_map(notification).collect()
    }

    /// Returns the notifications for a block that is new to the subscriber.
    pub(crate) fn select_block(&self, event: &BlockEvent<'_>) -> Vec<Notification> {
        let header = &event.block.block.header;
        match self {
            Self::Blocks => vec![Notification::Block(NewBlock {
                header: shape::header(header),
                round: event.block.commit.round,
                transaction_count: event.txids.len() + 1,
                fees: event.fees,
            })],
            Self::Finality { wanted, .. } => {
                let wanted = |txid: &&Txid| wanted.as_ref().is_none_or(|wanted| wanted.contains(*txid));
                let outcome = Outcome::new(Status::Committed(header.height));
                event.txids.iter().filter(wanted).map(|txid| Notification::finality(*txid, &outcome)).collect()
            }
            Self::Address(owner) => {
                let status = Status::Committed(header.height);
                transactions(event.block).filter_map(|transaction| movement(&transaction, owner, &status)).collect()
            }
        }
    }
}

/// Sorts payments by the time of their finality, and those of one turn topologically.
fn parents_first(mut entries: Vec<&PoolEntry>) -> Vec<&PoolEntry> {
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.final_at));
    let mut unsorted: HashMap<Txid, &PoolEntry> = entries.iter().map(|entry| (entry.admitted.txid, *entry)).collect();
    let mut sorted = Vec::new();
    while let Some(entry) = entries.pop() {
        match entry.transaction.body.parents().find_map(|parent| unsorted.get(&parent)) {
            Some(parent) => entries.extend([entry, *parent]),
            None => sorted.extend(unsorted.remove(&entry.admitted.txid)),
        }
    }
    sorted
}

/// Returns the coinbase and the transfers of a block.
pub fn transactions(block: &CommittedBlock) -> impl Iterator<Item = Cow<'_, Transaction>> {
    let coinbase = Transaction::new(block.block.coinbase.clone(), Vec::new());
    std::iter::once(Cow::Owned(coinbase)).chain(block.block.transactions.iter().map(Cow::Borrowed))
}

/// Returns the notification about a transaction for an address that it involves.
pub(crate) fn movement(transaction: &Transaction, owner: &Owner, status: &Status) -> Option<Notification> {
    let (received, spends) = effect(transaction, owner)?;
    let movement = Movement { txid: transaction.txid(), status: status_of(status), received, spends };
    Some(Notification::Movement(movement))
}
