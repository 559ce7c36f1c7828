//! The transactions that nodes list for a set of addresses. Nothing here is proven, and each list
//! says whether it can be complete.
//!
//! Behind a gateway, each page may come from another node. So each names its own tip. A list is complete up to the
//! lowest tip of its first pages. A later page counts only if its node has reached the block at which it begins, and it
//! repeats the last entry of the page before, which a node that lags cannot do.
//!
//! Each batch of calls begins by asking for the node's tip and its first block. A list is complete only between the two,
//! so "unpaid" needs both.

use super::{Entry, Extent};
use crate::chain::balance_cache::flagged;
use crate::rpc::{ADDRESSES_PER_CALL, Backoff, History, HistoryEntry, PageRequest, Tip, View};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error};
use std::cmp::Reverse;
use timecoin_api::Position;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::Height;

/// Maximum number of transactions that one call asks for.
const PAGE: usize = 1_000;
/// Default size of the first page of a list that begins at a height. Each further one is ten times as large.
const FIRST_PAGE: usize = 10;

/// The transactions to list.
#[derive(Clone, Copy)]
pub(crate) struct Query<'a> {
    pub(crate) owners: &'a [Owner],
    pub(crate) extent: Extent,
    /// Height of the oldest block of interest.
    pub(crate) from: u64,
    /// The memo of interest, or empty for all.
    pub(crate) memo: &'a [u8],
    /// Size of the first page, if `from` is set.
    pub(crate) first_page: usize,
    /// The height that a node must have reached.
    pub(crate) tip_min: u64,
    /// Number of the newest transactions in no block that each call asks for.
    pub(crate) pool_limit: Option<usize>,
    /// Whether [`Tip::total`] is wanted.
    pub(crate) wants_total: bool,
}

/// A list of transactions, newest first.
#[derive(Debug)]
pub(crate) struct Listing {
    pub(crate) entries: Vec<Entry>,
    pub(crate) view: View,
    /// The block up to which the list is complete.
    pub(crate) tip: Tip,
    /// The height from which the nodes know all transactions.
    pub(crate) known_from: u64,
    /// The time after which they do.
    pub(super) known_from_ms: Option<u64>,
}

impl Listing {
    /// Returns the height up to which the list has all transactions, so that they need never be listed again.
    pub(crate) const fn complete_up_to(&self) -> u64 {
        self.view.info.blocks.0
    }
}

/// The next page of some addresses.
struct Cursor {
    addresses: Vec<String>,
    before: Option<Position>,
    /// The last transaction of the page before, if this page has to repeat it.
    overlap: Option<Txid>,
    found: usize,
}

impl Cursor {
    fn request<'a>(&'a self, query: &Query<'a>, limit: usize) -> PageRequest<'a> {
        let mut before = self.before;
        if self.overlap.is_some()
            && let Some(before) = &mut before
        {
            before.position = before.position.saturating_add(1);
        }
        let wants_total = query.wants_total && before.is_none();
        PageRequest {
            addresses: &self.addresses,
            limit,
            before,
            memo: query.memo,
            wants_total,
            pool_limit: query.pool_limit,
        }
    }

    /// Returns whether the node of a page has reached the block at which the page should begin.
    fn is_reached(&self, query: &Query<'_>, page: &History) -> bool {
        let needed = self.before.map_or(query.tip_min, |before| before.height.0);
        page.tip.height >= needed
            && self.overlap.is_none_or(|txid| page.transactions.first().is_some_and(|first| first.txid == txid))
    }
}

impl Tip {
    /// Returns the lowest of the first pages' tips, with the total of all addresses there. The `entries` are not merged.
    fn common(tips: &[Self], entries: &[Entry]) -> Option<Self> {
        let lowest = *tips.iter().min_by_key(|tip| tip.height)?;
        let mut total: Option<i128> = tips.iter().map(|tip| tip.total.map(i128::from)).sum();
        for entry in entries.iter().filter(|entry| entry.height > Some(lowest.height)) {
            total = total.zip(entry.spent).map(|(sum, spent)| sum + i128::from(spent) - i128::from(entry.received));
        }
        Some(Self { total: total.and_then(|total| total.try_into().ok()), ..lowest })
    }
}

impl<'a> Query<'a> {
    pub(crate) const fn new(owners: &'a [Owner], extent: Extent) -> Self {
        Self {
            owners,
            extent,
            from: 0,
            memo: &[],
            first_page: FIRST_PAGE,
            tip_min: 0,
            pool_limit: None,
            wants_total: false,
        }
    }

    /// Returns the size of each first page, if the addresses take `calls` calls.
    fn first_limit(&self, calls: usize) -> usize {
        if self.from > 0 {
            return self.first_page;
        }
        // A period may have few transactions, and a page is as long as it was asked for.
        let wanted = if self.extent.since_ms > 0 { self.extent.count.min(PAGE) } else { self.extent.count };
        // Twice their share is enough for most calls. A page of one could only repeat its overlap.
        (wanted.saturating_mul(2) / calls.max(2)).clamp(2, PAGE)
    }

    fn is_recent(&self, entry: &HistoryEntry) -> bool {
        entry.time_ms.is_none_or(|time_ms| time_ms >= self.extent.since_ms)
            && entry.height.is_none_or(|height| height.0 >= self.from)
    }
}

impl Chain {
    /// Returns the transactions that a node lists. Of many addresses, it asks only about the
    /// [active](crate::chain::balance_cache) ones.
    pub(crate) async fn list(&self, query: Query<'_>) -> Result<Listing, Error> {
        // A total needs the addresses without new transactions too.
        let from = if query.wants_total { 0 } else { query.from };
        let active = self.active(query.owners, from, query.tip_min).await?;
        let owners = active.as_ref().map(|active| flagged(query.owners, &active.flags));
        let mut listing = self.list_each(Query { owners: owners.as_deref().unwrap_or(query.owners), ..query }).await?;
        if let Some(active) = active
            && !is_removed(Safeguard::ActivityTip)
        {
            // A later block may pay an address that was left out.
            if active.tip.height < listing.tip.height {
                listing.tip = active.tip;
            }
            listing.view = listing.view.merge(active.view);
        }
        Ok(listing)
    }

    /// Asks about each of the query's addresses.
    async fn list_each(&self, query: Query<'_>) -> Result<Listing, Error> {
        let cursor = |owners| Cursor { addresses: self.addresses(owners), before: None, overlap: None, found: 0 };
        let mut cursors: Vec<Cursor> = query.owners.chunks(ADDRESSES_PER_CALL).map(cursor).collect();
        let mut limit = query.first_limit(cursors.len());
        let mut listing: Option<Listing> = None;
        let mut tips = Vec::new();
        let mut backoff = Backoff::new(self.host());
        loop {
            let requests = cursors.iter().map(|cursor| cursor.request(&query, limit)).collect();
            let (view, answers) = self.client().history_pages(requests).await?;
            self.ensure_same_network(&view)?;
            let mut sum = match listing.take() {
                Some(sum) => Listing { view: sum.view.merge(view), ..sum },
                None => {
                    Listing { entries: Vec::new(), tip: Tip::of(&view), view, known_from: 0, known_from_ms: Some(0) }
                }
            };
            let mut lag = None;
            for (cursor, answer) in std::mem::take(&mut cursors).into_iter().zip(answers) {
                let mut page = answer?;
                if is_removed(Safeguard::OwnTip) {
                    page.tip.height = page.tip.height.max(sum.view.info.blocks.0);
                }
                let source = page.tip.view(sum.view.clone());
                self.ensure_same_network(&source)?;
                if !cursor.is_reached(&query, &page) {
                    lag = Some(source.behind());
                    cursors.push(cursor);
                    continue;
                }
                backoff = Backoff::new(self.host());
                if cursor.before.is_none() {
                    tips.push(page.tip);
                }
                cursors.extend(self.add_page(&mut sum, query, cursor, page)?);
            }
            drop_surplus(&mut cursors, &sum.entries, query.extent.count);
            if cursors.is_empty() {
                let tip = Tip::common(&tips, &sum.entries).unwrap_or(sum.tip);
                let view = tip.view(sum.view);
                return Ok(Listing { entries: newest(merge(sum.entries), query.extent.count), view, tip, ..sum });
            }
            listing = Some(sum);
            match lag {
                None => limit = (limit * 10).min(PAGE),
                Some(_) if backoff.pause().await => {}
                Some(error) => return Err(error),
            }
        }
    }

    /// Returns whether the owners may have had money before the block `first`, according to a node.
    pub(crate) async fn had_money(&self, owners: &[Owner], first: u64) -> Result<bool, Error> {
        let listing = self.list(Query { from: first, wants_total: true, ..Query::new(owners, Extent::ALL) }).await?;
        let Tip { height, total: Some(total), .. } = listing.tip else { return Ok(true) };
        let in_blocks = listing.entries.iter().filter(|entry| entry.height.is_some_and(|at| at <= height));
        let gained = in_blocks.map(|entry| Some(i128::from(entry.received) - i128::from(entry.spent?)));
        Ok(gained.sum::<Option<i128>>() != Some(total.into()))
    }

    /// Adds a page to a list. Returns the cursor of the next page, if that is of interest.
    fn add_page(
        &self,
        sum: &mut Listing,
        query: Query<'_>,
        at: Cursor,
        page: History,
    ) -> Result<Option<Cursor>, Error> {
        let newest = page.transactions.first().and_then(|entry| entry.height);
        if newest > Some(Height(page.tip.height)) {
            return Err(self.unproven("its history goes beyond its last block"));
        }
        // One node's word does not cover the page of another, which may have pruned.
        sum.known_from = sum.known_from.max(page.known_from.0);
        sum.known_from_ms = sum.known_from_ms.zip(page.known_from_ms).map(|(one, other)| one.max(other));
        let next = page.next.or(page.earlier).filter(|next| next.height.0 >= query.from);
        let goes_on = next.is_some() && page.transactions.last().is_none_or(|last| query.is_recent(last));
        let is_at_next =
            |last: &&HistoryEntry| next.map(|next| (next.height, next.position)) == last.height.zip(last.position);
        let overlap = page.transactions.last().filter(is_at_next).map(|last| last.txid);
        let in_blocks = page.transactions.into_iter().skip(at.overlap.iter().len());
        let recent = page.pool.into_iter().chain(in_blocks).filter(|entry| query.is_recent(entry));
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
        Ok(Some(Cursor { addresses: at.addresses, before: next, overlap, found }))
    }

    /// Fails unless the node of a list has all blocks from the height `from` on, or all that are
    /// later than `since_ms`.
    pub(crate) async fn ensure_complete(&self, listing: &Listing, from: u64, since_ms: u64) -> Result<(), Error> {
        let below = listing.known_from;
        if below <= from.max(1) || is_removed(Safeguard::MissingBlocks) {
            return Ok(());
        }
        let known_from_ms = match listing.known_from_ms {
            None if since_ms > 0 => {
                self.client().block_time_ms(below - 1).await.or(self.client().block_time_ms(below).await)
            }
            stated => stated,
        };
        if since_ms > 0 && known_from_ms.is_some_and(|time_ms| time_ms <= since_ms) {
            return Ok(());
        }
        let View { url, info } = &listing.view;
        Err(Error::MissingBlocks { url: url.clone(), below, gap: info.gaps.last().cloned() })
    }
}

/// Drops the cursors whose pages would be older than the newest `count` of the `entries`, as in a k-way merge.
fn drop_surplus(cursors: &mut Vec<Cursor>, entries: &[Entry], count: usize) {
    if cursors.is_empty() || entries.len() < count {
        return;
    }
    let kept = newest(merge(entries.to_vec()), count);
    if let Some(&Entry { height: Some(height), position: Some(position), .. }) = kept.get(count.saturating_sub(1)) {
        let oldest = Position { height: Height(height), position };
        cursors.retain(|cursor| cursor.before.is_none_or(|before| before > oldest));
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
