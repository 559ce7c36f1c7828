//! A history with running balances, as of one block.
//!
//! One known balance fixes all others. It is the money in the genesis if the history is whole, and otherwise the total
//! that came with the list. A balance from a second call would be of another moment, or of another node.
//!
//! A statement reaches its caller only if it is whole. Before one with a lack is refused, all other nodes are asked.

use super::{Entry, Extent, Listing, Query, sum};
use crate::text::date;
use crate::{Chain, Error};
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;

/// Checked entries with their balances.
pub(crate) struct Statement {
    /// The entries, newest first. Those without a date came after the statement's block.
    pub(crate) entries: Vec<Entry>,
    /// The balance before the oldest entry that has one, or the present balance if there are no entries.
    pub(crate) opening: Option<u64>,
    /// The list that it was made from, without its entries.
    pub(crate) listing: Listing,
    /// Whether the node lagged when it gave the list. The proofs may take minutes, after which any list looks old.
    is_behind: bool,
    /// The node's first block, if older ones may have entries that were asked for.
    pub(crate) missing_below: Option<u64>,
    /// Whether an amount, or a balance that was asked for, is unknown.
    pub(crate) lacks_figures: bool,
    /// Whether the addresses may have had stake, and the node has not said what was slashed.
    pub(crate) lacks_slashings: bool,
    /// The last transaction whose fee may include a burn, since the node lacks the block of its coins.
    pub(crate) doubtful_fee: Option<Txid>,
}

impl Statement {
    /// Fails if the node may not have known the latest payments.
    pub(crate) fn ensure_recent(&self) -> Result<(), Error> {
        if self.is_behind { Err(self.listing.view.behind()) } else { Ok(()) }
    }

    /// Fails if a payment or a figure up to the node's last block is missing. `born_ms` is the date of a new phrase.
    pub(crate) fn ensure_whole(&self, born_ms: Option<u64>) -> Result<(), Error> {
        // A wallet has no payments before its birth. Money at the start would show that a fast clock has dated that.
        let is_younger = self.listing.known_from_ms.is_some_and(|known_ms| Some(known_ms) < born_ms)
            && self.opening.is_none_or(|units| units == 0);
        let mut since_ms = None;
        let why = if let Some(first) = self.missing_below
            && !is_younger
        {
            since_ms = self.listing.known_from_ms.map(|time_ms| (time_ms / 1_000 + 1).saturating_mul(1_000));
            let reach = since_ms.map(|since_ms| format!(", and so payments before {}", date(since_ms)));
            format!("the node lacks the blocks below {first}{}", reach.unwrap_or_default())
        } else if self.lacks_figures {
            "the node lacks the old blocks from which some amounts or balances follow".to_owned()
        } else if self.lacks_slashings {
            "the node does not list slashed stake, which these addresses may have had".to_owned()
        } else if let Some(txid) = self.doubtful_fee {
            format!("{txid} may have spent slashed stake from a block that the node lacks")
        } else {
            return Ok(());
        };
        Err(Error::Incomplete { why, since_ms })
    }
}

/// The place of a known balance in a history.
#[derive(Clone, Copy)]
enum Anchor {
    Genesis,
    LastBlock,
}

impl Chain {
    /// Returns the most complete history that a node has. It has balances if all of it is asked for.
    pub(crate) async fn best_history(&self, owners: &[Owner], extent: Extent) -> Result<Statement, Error> {
        let query = Query::new(owners, extent);
        let read = || async {
            if extent == Extent::ALL { self.statement(query).await } else { Box::pin(self.excerpt(query)).await }
        };
        self.most_complete(read, |statement| statement).await
    }

    /// Reads from one node after the other until a statement lacks nothing, and stays at the node of the best one.
    pub(crate) async fn most_complete<T, F: Future<Output = Result<T, Error>>>(
        &self,
        read: impl Fn() -> F,
        statement: fn(&T) -> &Statement,
    ) -> Result<T, Error> {
        let client = self.client();
        let defects = |result: &T| {
            let Statement { is_behind, missing_below, lacks_figures, lacks_slashings, doubtful_fee, .. } =
                statement(result);
            (*is_behind, *missing_below, *lacks_figures, *lacks_slashings || doubtful_fee.is_some())
        };
        let turn_to = |node| {
            while client.node() != node {
                client.leave(client.turn());
            }
        };
        let mut best = client.at_any_node(&read).await?;
        let first = client.node();
        let mut source = first;
        for node in (first + 1..client.node_count()).chain(0..first) {
            if defects(&best) == (false, None, false, false) {
                break;
            }
            turn_to(node);
            if let Some(better) = read().await.ok().filter(|next| defects(next) < defects(&best)) {
                best = better;
                source = client.node();
            }
        }
        turn_to(source);
        Ok(best)
    }

    /// Returns the newest entries, without balances.
    pub(crate) async fn excerpt(&self, query: Query<'_>) -> Result<Statement, Error> {
        let mut listing = self.list(Query { wants_total: true, ..query }).await?;
        let is_behind = self.ensure_recent(&listing.view).is_err();
        let mut entries = self.checked(std::mem::take(&mut listing.entries), query.owners, None).await?;
        let money = listing.tip.total;
        let provision = Box::pin(self.book_slashings(&mut entries, &listing, query, u64::MAX, money)).await?;
        Ok(Statement {
            is_behind,
            missing_below: self.missing_below(&listing, &entries, query.extent).await,
            lacks_figures: entries.iter().any(|entry| entry.is_final() && entry.booking.amount.is_none()),
            lacks_slashings: provision.is_unlisted,
            doubtful_fee: provision.doubtful,
            entries,
            opening: None,
            listing,
        })
    }

    async fn missing_below(&self, listing: &Listing, entries: &[Entry], extent: Extent) -> Option<u64> {
        let first = listing.known_from;
        let is_full =
            entries.len() >= extent.count && entries.iter().all(|entry| entry.height.is_none_or(|at| at >= first));
        let is_whole =
            first <= 1 || is_full || self.ensure_complete(listing, 0, extent.since_ms.saturating_sub(1)).await.is_ok();
        (!is_whole).then_some(first)
    }

    /// Returns all transactions since the query's date.
    pub(crate) async fn statement(&self, query: Query<'_>) -> Result<Statement, Error> {
        Box::pin(self.statement_until(query, u64::MAX)).await
    }

    /// Returns the part of a [`statement`](Self::statement) that is in blocks before `until_ms`.
    ///
    /// Later transactions only lead back from the node's total. That is the node's word, so they need no proof either.
    pub(crate) async fn statement_until(&self, query: Query<'_>, until_ms: u64) -> Result<Statement, Error> {
        let (mut listing, anchor, units) = Box::pin(self.list_with_balance(query)).await?;
        let is_behind = self.ensure_recent(&listing.view).is_err();
        let last_block = listing.tip.height;
        let is_wanted = |entry: &Entry| until_ms == u64::MAX || entry.time_ms.is_some_and(|time_ms| time_ms < until_ms);
        let needs_proof = |entry: &Entry| match anchor {
            Anchor::Genesis => is_wanted(entry),
            Anchor::LastBlock => is_wanted(entry) || entry.height.is_some() && entry.spent.is_none(),
        };
        let mut entries = Vec::new();
        let listed = std::mem::take(&mut listing.entries);
        for run in listed.chunk_by(|one, other| needs_proof(one) == needs_proof(other)) {
            if run.iter().any(needs_proof) {
                entries.extend(self.checked(run.to_vec(), query.owners, Some(last_block)).await?);
                continue;
            }
            for mut entry in run.iter().cloned() {
                entry.book_as_listed();
                entry.booking.date = if entry.height <= Some(last_block) { entry.time_ms.map(date) } else { None };
                entries.push(entry);
            }
        }
        let provision = Box::pin(self.book_slashings(&mut entries, &listing, query, until_ms, units)).await?;
        // The node's total counts slashed outputs in full.
        let units = match anchor {
            Anchor::LastBlock => units.and_then(|units| units.checked_sub(provision.units)),
            Anchor::Genesis => units,
        };
        // Older entries lie before a gap, so their balances are unknown.
        let is_counted =
            |entry: &&mut Entry| entry.is_final() && entry.height.is_none_or(|at| at >= listing.known_from);
        let is_later = |entry: &&mut Entry| match anchor {
            Anchor::Genesis => true,
            Anchor::LastBlock => entry.booking.date.is_none(),
        };
        let (later, earlier): (Vec<_>, Vec<_>) = entries.iter_mut().filter(is_counted).partition(is_later);
        let mut balance = units;
        for entry in later.into_iter().rev() {
            balance = changed(balance, entry.net());
            entry.booking.balance = balance;
        }
        let mut opening = units;
        for entry in earlier {
            entry.booking.balance = opening;
            opening = changed(opening, entry.net().map(|net| -net));
        }
        entries.retain(is_wanted);
        let lacks_balance = entries.iter_mut().filter(is_counted).any(|entry| entry.booking.balance.is_none());
        Ok(Statement {
            is_behind,
            missing_below: self.missing_below(&listing, &entries, query.extent).await,
            lacks_figures: lacks_balance || opening.is_none(),
            lacks_slashings: provision.is_unlisted,
            doubtful_fee: provision.doubtful,
            entries,
            opening,
            listing,
        })
    }

    /// Lists transactions, with a balance that fits the list if there is one.
    async fn list_with_balance(&self, query: Query<'_>) -> Result<(Listing, Anchor, Option<u64>), Error> {
        let listing = self.list(Query { wants_total: true, ..query }).await?;
        if listing.known_from <= 1 && query.extent == Extent::ALL {
            let initial = self.genesis().outputs.iter().filter(|output| query.owners.contains(output.lock.owner()));
            return Ok((listing, Anchor::Genesis, Some(sum(initial))));
        }
        let total = listing.tip.total;
        Ok((listing, Anchor::LastBlock, total))
    }
}

fn changed(balance: Option<u64>, change: Option<i128>) -> Option<u64> {
    (i128::from(balance?) + change?).try_into().ok()
}
