//! A history with running balances, as of one block.
//!
//! One known balance fixes all others. It is the money in the genesis if the history is whole, and otherwise the total
//! that came with the list. A balance from a second call would be of another moment, or of another node.

use super::{Entry, Extent, Listing, Query, sum};
use crate::{Chain, Error};

/// Number of tries to list the payments at a node up to 0.4.0 while the balance stands still.
const QUIET_TRIES: usize = 3;

/// Checked entries with their balances.
#[cfg_attr(target_family = "wasm", expect(dead_code, reason = "only `time-cli` exports periods"))]
pub(crate) struct Statement {
    /// The entries, newest first. Those without a date came after the statement's block.
    pub(crate) entries: Vec<Entry>,
    /// The balance before the oldest entry that has one, or the present balance if there are no entries.
    pub(crate) opening: Option<u64>,
    /// The list that it was made from, without its entries.
    pub(crate) listing: Listing,
}

/// The place of a known balance in a history.
#[derive(Clone, Copy)]
enum Anchor {
    Genesis,
    LastBlock,
    LastPayment,
}

impl Listing {
    /// Returns the height from which the list has all transactions.
    pub(crate) fn first_block(&self) -> u64 {
        self.known_from.unwrap_or(self.view.info.first_block.0)
    }
}

impl Chain {
    /// Returns all transactions since the query's date, and with nodes up to 0.4.0 possibly older ones.
    pub(crate) async fn statement(&self, query: Query<'_>) -> Result<Statement, Error> {
        let (mut listing, anchor, units) = Box::pin(self.list_with_balance(query)).await?;
        let last_block = listing.tip.map_or(u64::MAX, |tip| tip.height);
        let mut entries = self.checked(std::mem::take(&mut listing.entries), query.owners, Some(last_block)).await?;
        // Older entries lie before a gap, so their balances are unknown.
        let is_counted =
            |entry: &&mut Entry| entry.is_final() && entry.height.is_none_or(|at| at >= listing.first_block());
        let is_later = |entry: &&mut Entry| match anchor {
            Anchor::Genesis => true,
            Anchor::LastBlock => entry.booking.date.is_none(),
            Anchor::LastPayment => false,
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
        Ok(Statement { entries, opening, listing })
    }

    /// Lists transactions, with a balance that fits the list if there is one.
    async fn list_with_balance(&self, mut query: Query<'_>) -> Result<(Listing, Anchor, Option<u64>), Error> {
        query.wants_total = true;
        let mut before = None;
        let mut tries = 0;
        loop {
            let listing = self.list(query).await?;
            let has_all_blocks = listing.first_block() <= 1;
            if has_all_blocks && query.extent == Extent::ALL {
                let initial = self.genesis().outputs.iter().filter(|output| query.owners.contains(output.lock.owner()));
                return Ok((listing, Anchor::Genesis, Some(sum(initial))));
            }
            if let Some(tip) = listing.tip {
                return Ok((listing, Anchor::LastBlock, tip.total));
            }
            if has_all_blocks {
                query.extent = Extent::ALL;
                continue;
            }
            let after = Some(self.survey_once(query.owners).await?.balance.total());
            if before == after || tries == QUIET_TRIES {
                return Ok((listing, Anchor::LastPayment, after.filter(|_| before == after)));
            }
            before = after;
            tries += 1;
        }
    }
}

fn changed(balance: Option<u64>, change: Option<i128>) -> Option<u64> {
    (i128::from(balance?) + change?).try_into().ok()
}
