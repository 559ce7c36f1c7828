//! Pays a list as many payments with ids.
//!
//! Each row has an id: its own, or else one made of the list's id, the payee, and the number of that payee's rows which
//! were paid before it. Amount and memo are no part of it, so correcting them makes no new id. A transaction, or *part*,
//! pays up to 200 rows with one memo, and spends their coins. The first also spends the coin of the list's id.
//!
//! ```text
//! money, "wages", rows 1 to 200 ──▶ change, rows 201 to 400 ──▶ change, rows 401 to 490
//! ```
//!
//! Parts from before rule set 5 have no coins, so each copy may know other ones. They do not count for the numbers of
//! rows. Instead, the list's coin is named after how many of them a copy knows, and a
//! [publication](super::publication) spends those for all smaller counts. It also ends the numbers of each payee whom
//! such parts have paid in full. A copy that knows no such part would cancel the list's plain id. So the list goes on
//! only once a publication has spent that coin.
//!
//! So the state of a list is the set of its final transactions. The journal has those of this copy, and the coins lead
//! to all others. What they have paid is struck off the rows that the user gives, and the rest is paid.
//!
//! # Invariants
//!
//! - A part is built only after the one before is final, or spends its change. Two copies may number a payee's rows
//!   differently, and would otherwise pay one row under two numbers.
//! - All attempts for the next part share one record, so those without id coins share their first coin. A drafted
//!   transaction enters that record as soon as its predecessor is final.
//! - Nothing is paid while a paid row is changed or missing, or after a cancellation.
//!
//! | file | job |
//! |---|---|
//! | `tally` | strikes paid rows off, and names the rest |
//! | `files` | keeps rows and drafts in the state directory |
//! | `progress` | learns of final parts, from the journal and from the chain |
//! | `repeats` | finds rows that were paid under another id |
//! | `paying`, `stopping` | pay, draft or submit the rest, or rule it out |

mod files;
mod paying;
mod progress;
mod repeats;
mod stopping;
mod tally;

pub(crate) use files::{Access, ListFiles, inherit_lists};
pub(crate) use paying::Quote;
pub(crate) use progress::Progress;
pub(crate) use tally::{Tally, row_id, sum};

use crate::{Error, Observer, Order, Wallet};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// A payment in a [`List`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// The payee.
    pub to: Owner,
    /// The amount.
    pub amount: Amount,
    /// A public note. Rows with different memos take different transactions.
    pub memo: String,
    /// The row's own id, which pays once across all lists and payments of the wallet. It needs rule set 5. Either all
    /// rows of a list have one, or none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The coin of that id. A wallet with new keys could not derive it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) coin: Option<Txid>,
    /// The number by which messages name the row.
    #[serde(default)]
    pub(crate) line: usize,
}

impl Row {
    /// Returns a row without a memo or an id of its own.
    #[must_use]
    pub const fn new(to: Owner, amount: Amount) -> Self {
        Self { to, amount, memo: String::new(), id: None, coin: None, line: 0 }
    }
}

/// Many payments to make with [`Wallet::pay_list`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct List {
    /// The caller's name for the list, as in [`Order::id`].
    pub id: String,
    /// The rows, in any order. Errors call the first one line 1.
    pub rows: Vec<Row>,
    /// As [`Order::fee_rate`].
    pub fee_rate: Option<u64>,
    /// As [`Order::max_fee`], for each transaction.
    pub max_fee: Option<Amount>,
    /// As [`Order::wait`], for each transaction. It must not be zero.
    pub wait: Duration,
    /// As [`Order::again`].
    pub again: bool,
}

impl List {
    /// Returns a list with the defaults of an [`Order`].
    pub fn new(id: impl Into<String>, rows: Vec<Row>) -> Self {
        let Order { fee_rate, max_fee, wait, again, .. } = Order::many([]);
        Self { id: id.into(), rows, fee_rate, max_fee, wait, again }
    }
}

impl Wallet {
    /// Pays the rows of a list that are not paid yet, and returns the txid of each row once all receipts are checked.
    ///
    /// After any error, repeat the call. Its unpaid rows may be corrected, added or removed.
    ///
    /// # Errors
    /// As [`pay`](Self::pay), for the rows that are still unpaid. A paid row has changed, the list was cancelled, or
    /// the wallet has paid one of its rows with a memo under another id. A list from before rule set 5 may first
    /// need `time-cli wallet publish`, with this wallet's keys and state directory.
    pub async fn pay_list(&self, list: &List, observer: &mut impl Observer) -> Result<Vec<Txid>, Error> {
        let List { fee_rate, max_fee, wait, again, .. } = *list;
        if wait.is_zero() {
            return Err(Error::input("a list must wait, since each of its transactions needs the one before"));
        }
        let options = Order { fee_rate, max_fee, wait, again, ..Order::many([]) };
        let rows = (1..).zip(&list.rows).map(|(line, row)| Row { line, ..row.clone() }).collect();
        let files = ListFiles::of(self, &list.id, Access::Write).await?;
        let mut progress = Box::pin(Progress::of(files, Some(rows))).await?;
        Box::pin(progress.check(&options, false, observer)).await?;
        while Box::pin(progress.pay_next(&options, observer)).await.map_err(|failure| failure.error)?.is_some() {}
        Ok(progress.tally.rows().filter_map(|(_, txid)| txid).collect())
    }
}
