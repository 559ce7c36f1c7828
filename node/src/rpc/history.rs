//! The history of an address: incoming and outgoing transactions.

use super::args::{Args, FromParam};
use super::bounds::{HISTORY_LIMIT_DEFAULT, HISTORY_LIMIT_MAX};
use super::context::Context;
use super::error::RpcError;
use super::finality;
use super::pool_view::{effect, entries_of, is_spender, paid_to};
use super::shape;
use super::table::Answer;
use crate::view::PoolEntry;
use serde_json::{Value, json};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

/// A history cursor. The next page holds older entries.
#[derive(Clone, Copy, Debug)]
struct Before(Height, u32);

impl FromParam for Before {
    const EXPECTED: &'static str = "{\"height\": integer, \"position\": integer}";
    fn from_param(value: &Value) -> Option<Self> {
        let height = value.get("height")?.as_u64()?;
        Some(Self(Height(height), value.get("position")?.as_u64()?.try_into().ok()?))
    }
}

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

/// A transaction's effect on an address.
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
    /// Amount paid to the address.
    pub received: Amount,
    /// Amount spent from the address. `None` if an input's block is missing or the lookup limit was
    /// reached.
    pub spent: Option<Amount>,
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
        context: &Context,
        owner: &Owner,
        txid: Txid,
        transaction: &Transaction,
        outputs: &mut usize,
    ) -> Result<Self, RpcError> {
        let received = paid_to(&transaction.body.outputs, owner);
        let spent = match is_spender(transaction, owner) {
            true => spent(context, owner, transaction, outputs)?,
            false => Some(Amount::ZERO),
        };
        Ok(Self { txid, status: Status::Pending, position: None, time_ms: 0, received, spent })
    }

    fn committed(context: &Context, owner: &Owner, txid: &Txid, outputs: &mut usize) -> Result<Self, RpcError> {
        let stored = context.view.chain.transaction(txid)?;
        let stored =
            stored.ok_or_else(|| RpcError::internal(format!("transaction {txid} is listed, but not stored")))?;
        Ok(Self {
            status: Status::Committed(stored.height),
            position: Some(stored.position),
            time_ms: stored.block.block.header.time_ms,
            ..Self::new(context, owner, *txid, &stored.transaction, outputs)?
        })
    }

    fn shape(&self) -> Value {
        let net = self.spent.map(|spent| i128::from(self.received.0) - i128::from(spent.0));
        let mut fields = json!({
            "txid": self.txid, "received": self.received, "spent": self.spent, "net": net.and_then(|net| i64::try_from(net).ok()),
        });
        shape::extend(&mut fields, finality::status(&self.status));
        let more = match self.position {
            None => json!({"admitted_ms": self.time_ms}),
            Some(position) => json!({
                "position": position, "coinbase": position == 0, "time_ms": self.time_ms, "time": self.time_ms / 1_000,
            }),
        };
        shape::extend(&mut fields, more);
        fields
    }
}

/// Returns the amount that a transaction signed by `owner` spent from it. With a single signer, all
/// inputs are the owner's (L-6), so no lookup is needed.
fn spent(
    context: &Context,
    owner: &Owner,
    transaction: &Transaction,
    outputs: &mut usize,
) -> Result<Option<Amount>, RpcError> {
    let inputs = &transaction.body.inputs;
    let is_alone = transaction.body.signers.len() == 1;
    if !is_alone {
        let Some(rest) = outputs.checked_sub(inputs.len()) else { return Ok(None) };
        *outputs = rest;
    }
    let mut sum = Amount::ZERO;
    for input in inputs {
        if !is_alone {
            match context.output(&input.outpoint)? {
                Some(output) if output.lock.owner() == owner => {}
                Some(_) => continue,
                None => return Ok(None),
            }
        }
        sum = sum.checked_add(input.amount).unwrap_or(sum);
    }
    Ok(Some(sum))
}

/// Returns the transactions of an address below `before`, as many as `extent` allows.
///
/// # Errors
/// Storage failed.
pub fn history_of(
    context: &Context,
    owner: &Owner,
    before: Option<(Height, u32)>,
    extent: Extent,
) -> Result<History, RpcError> {
    context.at_one_height(|_| {
        let mut outputs = extent.outputs;
        let mut pool = Vec::new();
        for found in if before.is_none() { of_pool(context, owner, extent.pool) } else { Vec::new() } {
            let entry = Entry::new(context, owner, found.admitted.txid, &found.transaction, &mut outputs)?;
            pool.push(Entry { status: found.status, time_ms: found.admitted_at.millis(), ..entry });
        }
        let mut page = context.view.chain.history_of(owner, before, extent.blocks)?;
        // Programs add up the entries of a list, so it never crosses a gap.
        let gaps = context.view.chain.gaps();
        let gap = gaps.ranges().filter(|gap| before.is_none_or(|(height, _)| *gap.start() < height)).last();
        page.retain(|(height, ..)| gap.as_ref().is_none_or(|gap| height > gap.end()));
        let next =
            page.last().filter(|_| page.len() == extent.blocks).map(|(height, position, _)| (*height, *position));
        let blocks: Result<_, RpcError> =
            page.iter().map(|(_, _, txid)| Entry::committed(context, owner, txid, &mut outputs)).collect();
        let earlier = gap.filter(|_| next.is_none()).map(|gap| (*gap.start(), 0));
        Ok(History { pool, blocks: blocks?, next, earlier })
    })
}

/// Returns the transactions of the pool that concern an address, newest first.
fn of_pool(context: &Context, owner: &Owner, max: usize) -> Vec<PoolEntry> {
    let pool = entries_of(&context.view, owner).filter(|entry| effect(&entry.transaction, owner).is_some());
    let mut found: Vec<PoolEntry> = pool.collect();
    found.sort_by_key(|entry| std::cmp::Reverse(entry.admitted_at));
    found.truncate(max);
    found
}

/// Answers `getaddresshistory`.
pub fn address_history(context: &Context, args: &Args) -> Answer {
    let owner = context.owner(&args.required::<String>("address")?)?;
    let limit = args.optional("limit")?.unwrap_or(HISTORY_LIMIT_DEFAULT);
    if limit == 0 || limit > HISTORY_LIMIT_MAX {
        return Err(RpcError::out_of_range("limit", &format!("1 to {HISTORY_LIMIT_MAX}")));
    }
    let before = args.optional::<Before>("before")?.map(|Before(height, position)| (height, position));
    let blocks = usize::try_from(limit).unwrap_or(usize::MAX);
    let extent = Extent { blocks, pool: usize::MAX, outputs: usize::MAX };
    let History { pool, blocks, next, earlier } = history_of(context, &owner, before, extent)?;
    let shapes = |entries: &[Entry]| entries.iter().map(Entry::shape).collect::<Vec<Value>>();
    let cursor = |(height, position)| json!({"height": height, "position": position});
    let mut answer = json!({"pool": shapes(&pool), "transactions": shapes(&blocks), "next": next.map(cursor)});
    let gaps = context.view.chain.gaps();
    if !gaps.is_empty() {
        shape::extend(&mut answer, json!({"gaps": gaps, "earlier": earlier.map(cursor)}));
    }
    Ok(answer)
}
