//! The history of one or more addresses: incoming and outgoing transactions.

use super::error::RpcError;
use super::pool_view::{effect, paid_to};
use super::reader::Reader;
use crate::store::{StoreError, StoredTransaction, Summary};
use crate::view::{Pinned, Pool, PoolEntry};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

/// Size limits of a history page.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    /// Maximum number of transactions from blocks.
    pub blocks: usize,
    /// Maximum number of transactions from the pool.
    pub pool: usize,
    /// Maximum number of output lookups for transactions with several signers.
    pub outputs: usize,
}

/// A transaction's effect on the addresses.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The transaction.
    pub txid: Txid,
    /// Its status.
    pub status: Status,
    /// Position in its block, if it is in one.
    pub position: Option<u32>,
    /// Time of its block, or when it entered the pool, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// Amount paid to the addresses.
    pub received: Amount,
    /// Amount spent from the addresses. `None` if an input's block is missing or the lookup limit was
    /// reached.
    pub spent: Option<Amount>,
    /// Its memo.
    pub memo: Vec<u8>,
}

/// A page of history, newest first.
#[derive(Clone, Debug)]
pub struct History {
    /// Transactions not yet in a block. Only on the first page.
    pub pool: Vec<Entry>,
    /// Transactions in blocks.
    pub blocks: Vec<Entry>,
    /// Cursor of the next page, or `None` at the end.
    pub next: Option<(Height, u32)>,
    /// Cursor that continues below the gap at which the list ends, if it does (D-28).
    pub earlier: Option<(Height, u32)>,
}

impl Entry {
    /// Builds a transaction's entry, subtracting its lookups from `outputs`.
    fn new(
        reader: &Reader,
        owners: &BTreeSet<Owner>,
        txid: Txid,
        transaction: &Transaction,
        outputs: &mut usize,
    ) -> Result<Self, RpcError> {
        let paid = owners.iter().map(|owner| paid_to(&transaction.body.outputs, owner));
        let received = Amount::checked_sum(paid).unwrap_or_default();
        let spent = spent(reader, owners, transaction, outputs)?;
        let memo = transaction.body.memo.clone();
        Ok(Self { txid, status: Status::Pending, position: None, time_ms: 0, received, spent, memo })
    }

    fn of_summary(owners: &BTreeSet<Owner>, (height, position, txid): (Height, u32, Txid), summary: Summary) -> Self {
        let own = || summary.flows.iter().filter(|flow| owners.contains(&flow.owner));
        Self {
            txid,
            status: Status::Committed(height),
            position: Some(position),
            time_ms: summary.time_ms,
            received: Amount::checked_sum(own().map(|flow| flow.received)).unwrap_or_default(),
            spent: Amount::checked_sum(own().map(|flow| flow.spent)),
            memo: summary.memo,
        }
    }

    fn committed(
        reader: &Reader,
        owners: &BTreeSet<Owner>,
        stored: &StoredTransaction,
        outputs: &mut usize,
    ) -> Result<Self, RpcError> {
        Ok(Self {
            status: Status::Committed(stored.height),
            position: Some(stored.position),
            time_ms: stored.block.block.header.time_ms,
            ..Self::new(reader, owners, stored.transaction.txid(), &stored.transaction, outputs)?
        })
    }
}

/// Returns the amount that a transaction spent from the owners. The owner of each input signs
/// (L-6), so lookups are needed only if the owners signed together with others.
fn spent(
    reader: &Reader,
    owners: &BTreeSet<Owner>,
    transaction: &Transaction,
    outputs: &mut usize,
) -> Result<Option<Amount>, RpcError> {
    let inputs = &transaction.body.inputs;
    let signers = &transaction.body.signers;
    let own_signers = signers.iter().filter(|signer| owners.contains(&Owner::from(*signer))).count();
    if own_signers == 0 {
        return Ok(Some(Amount::ZERO));
    }
    let is_alone = own_signers == signers.len();
    if !is_alone {
        let Some(rest) = outputs.checked_sub(inputs.len()) else { return Ok(None) };
        *outputs = rest;
    }
    let mut sum = Amount::ZERO;
    for input in inputs {
        if !is_alone {
            match reader.output(&input.outpoint)? {
                Some(output) if owners.contains(output.lock.owner()) => {}
                Some(_) => continue,
                None => return Ok(None),
            }
        }
        sum = sum.checked_add(input.amount).unwrap_or(sum);
    }
    Ok(Some(sum))
}

/// Returns the transactions of the owners below `before`, as many as `extent` allows.
///
/// With a `memo`, which must not be empty, returns only those that have it. A page can then be short
/// and still have a `next`.
///
/// # Errors
/// Storage failed.
pub fn history_of(
    reader: &Reader,
    owners: &BTreeSet<Owner>,
    memo: Option<&[u8]>,
    before: Option<(Height, u32)>,
    extent: Extent,
) -> Result<History, RpcError> {
    let pinned = reader.pinned();
    let mut outputs = extent.outputs;
    let mut pool = Vec::new();
    for found in if before.is_none() { of_pool(&pinned.pool, owners, memo, extent.pool) } else { Vec::new() } {
        let entry = Entry::new(reader, owners, found.admitted.txid, &found.transaction, &mut outputs)?;
        pool.push(Entry { status: found.status.clone(), time_ms: found.admitted_at.millis(), ..entry });
    }
    let mut merged = BTreeSet::new();
    for owner in owners {
        merged.extend(candidates(reader, owner, memo, before, extent.blocks)?);
    }
    let mut page: Vec<_> = merged.into_iter().rev().take(extent.blocks).collect();
    // Programs add up the entries of a list, so it never crosses a gap.
    let gaps = pinned.chain.gaps();
    let gap = gaps.ranges().filter(|gap| before.is_none_or(|(height, _)| *gap.start() < height)).last();
    page.retain(|(height, ..)| gap.as_ref().is_none_or(|gap| height > gap.end()));
    let is_full = page.len() == extent.blocks;
    let next = if is_full { page.last().map(|(height, position, _)| (*height, *position)) } else { None };
    let mut blocks = Vec::new();
    for (height, position, txid) in &page {
        if let Some(summary) = pinned.chain.summary(*height, *position)? {
            let entry = Entry::of_summary(owners, (*height, *position, *txid), summary);
            if memo.is_none_or(|memo| entry.memo == memo) {
                blocks.push(entry);
            }
            continue;
        }
        let missing = || RpcError::internal(format!("transaction {txid} is listed, but not stored"));
        let stored = pinned.chain.transaction(txid)?.ok_or_else(missing)?;
        if has_memo(&stored.transaction, memo) {
            blocks.push(Entry::committed(reader, owners, &stored, &mut outputs)?);
        }
    }
    let earlier = if next.is_none() { gap.map(|gap| (*gap.start(), 0)) } else { None };
    Ok(History { pool, blocks, next, earlier })
}

fn has_memo(transaction: &Transaction, memo: Option<&[u8]>) -> bool {
    memo.is_none_or(|memo| transaction.body.memo == memo)
}

/// Returns an owner's transactions in blocks that may have the memo. While the index of memos is
/// incomplete, these are all of them (D-29).
fn candidates(
    reader: &Reader,
    owner: &Owner,
    memo: Option<&[u8]>,
    before: Option<(Height, u32)>,
    limit: usize,
) -> Result<Vec<(Height, u32, Txid)>, StoreError> {
    let chain = &reader.pinned().chain;
    if let Some(memo) = memo
        && let Some(found) = chain.history_with_memo(owner, memo, before, limit)?
    {
        return Ok(found);
    }
    chain.history_of(owner, before, limit)
}

/// Returns the transactions of the pool that concern the owners, newest first.
fn of_pool<'a>(pool: &'a Pool, owners: &BTreeSet<Owner>, memo: Option<&[u8]>, max: usize) -> Vec<&'a PoolEntry> {
    let of_owner = |owner: Owner| {
        let entries = pool.of_owner(owner).filter(|entry| has_memo(&entry.transaction, memo));
        entries.filter(move |entry| effect(&entry.transaction, &owner).is_some())
    };
    let by_txid: BTreeMap<_, _> =
        owners.iter().copied().flat_map(of_owner).map(|entry| (entry.admitted.txid, entry)).collect();
    let mut found: Vec<&PoolEntry> = by_txid.into_values().collect();
    found.sort_by_key(|entry| std::cmp::Reverse(entry.admitted_at));
    found.truncate(max);
    found
}

/// Returns whether a transaction in the pool or in a stored block pays to or spends from an owner.
pub fn is_used(reader: &Reader, owner: &Owner) -> Result<bool, RpcError> {
    let Pinned { chain, pool, .. } = &*reader.pinned();
    Ok(pool.of_owner(*owner).next().is_some() || !chain.history_of(owner, None, 1)?.is_empty())
}
