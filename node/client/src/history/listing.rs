//! The transactions that nodes list for a set of addresses. Nothing here is proven, and each list
//! says whether it can be complete.

use super::{Entry, Extent};
use crate::client::{Answer, Call, View};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error, RpcFailure};
use serde_json::{Value, json};
use std::cmp::Reverse;
use timecoin_api::{self as api, History, HistoryEntry, Position};
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::Header;

/// Maximum number of transactions that one call asks for.
const PAGE: usize = 1_000;
/// Default size of the first page of a list that begins at a height. Each further one is ten times as large.
const FIRST_PAGE: usize = 10;
/// Maximum number of addresses in one call.
const ADDRESSES_PER_CALL: usize = 100;

/// The transactions to list.
#[derive(Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) owners: &'a [Owner],
    pub(crate) extent: Extent,
    /// Height of the oldest block of interest.
    pub(crate) from: u64,
    /// The memo of interest, or empty for all. Old nodes list no memos, so others may remain.
    pub(crate) memo: &'a [u8],
    /// Size of the first page, if `from` is set.
    pub(crate) first_page: usize,
}

/// A list of transactions, newest first.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) entries: Vec<Entry>,
    pub(crate) view: View,
    /// The height from which the nodes know all transactions. Nodes up to 0.2.0 do not say.
    known_from: Option<u64>,
    /// The time after which they do.
    known_from_ms: Option<u64>,
}

/// The parameters of `getaddresshistory` that a node understands.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Memo,
    AddressList,
    OneAddress,
}

/// The next page of some addresses.
struct Cursor {
    addresses: Value,
    before: Option<Position>,
    found: usize,
}

impl<'a> Query<'a> {
    pub(crate) const fn new(owners: &'a [Owner], extent: Extent) -> Self {
        Self { owners, extent, from: 0, memo: &[], first_page: FIRST_PAGE }
    }

    fn is_recent(&self, entry: &HistoryEntry) -> bool {
        entry.time_ms.is_none_or(|time_ms| time_ms >= self.extent.since_ms)
            && entry.status.height.is_none_or(|height| height.0 >= self.from)
    }
}

impl Chain {
    /// Returns the transactions that a node lists.
    pub(crate) async fn list(&self, query: Query<'_>) -> Result<Listing, Error> {
        let mut dialect = if query.memo.is_empty() { Dialect::AddressList } else { Dialect::Memo };
        loop {
            match (self.list_in(dialect, query).await, dialect) {
                (Err(Error::Rpc(RpcFailure::Refused(_))), Dialect::Memo) => dialect = Dialect::AddressList,
                (Err(Error::Rpc(RpcFailure::Refused(_))), Dialect::AddressList) => dialect = Dialect::OneAddress,
                (listing, _) => return listing,
            }
        }
    }

    async fn list_in(&self, dialect: Dialect, query: Query<'_>) -> Result<Listing, Error> {
        let cursor = |owners: &[Owner]| {
            let addresses = match owners {
                [only] => json!(self.address(only)),
                _ => owners.iter().map(|owner| self.address(owner)).collect(),
            };
            Cursor { addresses, before: None, found: 0 }
        };
        let group = if dialect == Dialect::OneAddress { 1 } else { ADDRESSES_PER_CALL };
        let mut cursors: Vec<Cursor> = query.owners.chunks(group).map(cursor).collect();
        let mut limit = match query.extent {
            _ if query.from > 0 => query.first_page,
            Extent { rewards: true, count, .. } => count.clamp(1, PAGE),
            _ => PAGE,
        };
        let mut listing: Option<Listing> = None;
        loop {
            let call = |Cursor { addresses, before, .. }: &Cursor| -> Call {
                let mut params = vec![addresses.clone(), json!(limit), json!(before)];
                params.extend((dialect == Dialect::Memo).then(|| json!(hex::encode(query.memo))));
                ("getaddresshistory", params.into())
            };
            let (view, answers) = self.client().batch(cursors.iter().map(call).collect()).await?;
            self.ensure_same_network(&view)?;
            let mut sum = match listing.take() {
                Some(sum) => Listing { view: sum.view.merge(view), ..sum },
                None => Listing { entries: Vec::new(), view, known_from: None, known_from_ms: Some(0) },
            };
            for (cursor, answer) in std::mem::take(&mut cursors).into_iter().zip(answers) {
                cursors.extend(self.add_page(&mut sum, query, cursor, answer)?);
            }
            if cursors.is_empty() {
                return Ok(Listing { entries: newest(merge(sum.entries), query.extent.count), ..sum });
            }
            listing = Some(sum);
            limit = (limit * 10).min(PAGE);
        }
    }

    /// Adds a page to a list. Returns the cursor of the next page, if that is of interest.
    fn add_page(&self, sum: &mut Listing, query: Query<'_>, at: Cursor, page: Answer) -> Result<Option<Cursor>, Error> {
        let page: History = page.parse()?;
        sum.known_from = sum.known_from.max(page.known_from.map(|height| height.0));
        sum.known_from_ms = sum.known_from_ms.zip(page.known_from_ms).map(|(one, other)| one.max(other));
        let next = page.next.or(page.earlier.flatten()).filter(|next| next.height.0 >= query.from);
        let goes_on = next.is_some() && page.transactions.last().is_none_or(|last| query.is_recent(last));
        let recent = page.pool.into_iter().chain(page.transactions).filter(|entry| query.is_recent(entry));
        let mut found = at.found;
        for entry in recent.map(Entry::of).filter(|entry| query.extent.rewards || !entry.coinbase) {
            found += 1;
            if query.memo.is_empty() || entry.listed_memo.as_ref().is_none_or(|memo| memo == query.memo) {
                sum.entries.push(entry);
            }
        }
        if !goes_on || found >= query.extent.count {
            return Ok(None);
        }
        if at.before.is_some() && next >= at.before {
            return Err(self.unproven("its history runs in a circle"));
        }
        Ok(Some(Cursor { addresses: at.addresses, before: next, found }))
    }

    /// Fails unless the node of a list has all blocks from the height `from` on, or all that are
    /// later than `since_ms`.
    pub(crate) async fn ensure_complete(&self, listing: &Listing, from: u64, since_ms: u64) -> Result<(), Error> {
        let below = match listing.known_from {
            Some(height) => height,
            None => self.known_from_of_release(&listing.view).await?,
        };
        if below <= from.max(1) || is_removed(Safeguard::MissingBlocks) {
            return Ok(());
        }
        let known_from_ms = match listing.known_from_ms {
            None if since_ms > 0 => self.block_time_ms(below - 1).await.or(self.block_time_ms(below).await),
            stated => stated,
        };
        if since_ms > 0 && known_from_ms.is_some_and(|time_ms| time_ms <= since_ms) {
            return Ok(());
        }
        let View { url, info } = &listing.view;
        Err(Error::MissingBlocks { url: url.clone(), below, gap: info.gaps.last().cloned() })
    }

    /// Returns the height from which a node up to 0.2.0 knows all transactions. It may hold the
    /// block of its snapshot without listing that block's payments.
    async fn known_from_of_release(&self, view: &View) -> Result<u64, Error> {
        let mut first = view.info.first_block.0;
        // Version 0.1.0 does not name its first block.
        if first == 0 && view.info.blocks.0 > 0 {
            let (mut missing, mut present) = (0, view.info.blocks.0);
            first = 1;
            while present - missing > 1 {
                match self.client().call("getblock", json!([first, 1])).await {
                    Ok(_) => present = first,
                    Err(RpcFailure::Refused(_)) => missing = first,
                    Err(failure) => return Err(failure.into()),
                }
                first = missing.midpoint(present);
            }
            first = present;
        }
        Ok(if first > 1 { first.saturating_add(1) } else { 1 })
    }

    async fn block_time_ms(&self, height: u64) -> Option<u64> {
        let [entry]: [api::SignedHeader; 1] = self.client().ask("getheaders", json!([height, 1])).await.ok()?;
        crate::chain::from_hex(&entry.header).map(|header: Header| header.time_ms)
    }
}

/// Merges entries by transaction, summing over the wallet's addresses.
pub(super) fn merge(mut entries: Vec<Entry>) -> Vec<Entry> {
    entries.sort_by_key(|entry| entry.txid);
    let mut merged: Vec<Entry> = Vec::new();
    for mut entry in entries {
        if let Some(mut known) = merged.pop_if(|last| last.txid == entry.txid) {
            // A later page may show the transaction in its block.
            if known.height.is_some() {
                std::mem::swap(&mut known, &mut entry);
            }
            entry.received = known.received.saturating_add(entry.received);
            entry.spent = known.spent.zip(entry.spent).map(|(known, more)| known.saturating_add(more));
        }
        merged.push(entry);
    }
    merged
}

/// Returns the newest entries: pending ones by arrival time, then the rest by chain position.
pub(super) fn newest(mut entries: Vec<Entry>, limit: usize) -> Vec<Entry> {
    entries.sort_by_key(|entry| Reverse((entry.height.unwrap_or(u64::MAX), entry.position, entry.admitted_ms)));
    entries.truncate(limit);
    entries
}
