//! An entry of a history, and its figures for accounts.

use super::{Kind, Movement};
use crate::rpc::HistoryEntry;
use crate::text::date;
use serde::{Deserialize, Serialize};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// A transaction as it concerns a set of addresses, or a slashing of their stake. Amounts are in units.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Entry {
    /// Id of the transaction. A slashing shares that of its block's coinbase, or of a transfer of slashed stake.
    pub txid: Txid,
    /// `final` or `committed` if that is proven; else `pending`, `contested` or `prepared`.
    pub status: String,
    /// Height of its block.
    pub height: Option<u64>,
    /// Position in its block, according to the node.
    pub position: Option<u32>,
    /// Time of its block, in milliseconds since 1970 UTC.
    pub time_ms: Option<u64>,
    /// Time of its arrival at the node, if it is in no block.
    pub admitted_ms: Option<u64>,
    /// Sum paid to the addresses, with change and without bonds.
    pub received: u64,
    /// Amount spent, or `None` if the node lacks one of the spent outputs.
    pub spent: Option<u64>,
    /// `true` for rewards.
    #[serde(default)]
    pub coinbase: bool,
    /// The figures for accounts.
    #[serde(flatten, skip_deserializing)]
    pub booking: Booking,
    /// The memo according to the node, until the entry is checked.
    #[serde(skip)]
    pub(crate) listed_memo: Option<Vec<u8>>,
}

/// The figures of a transaction for accounts. Bonded money counts as its owner's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Booking {
    /// Date and time of its block in RFC 3339, UTC. It never changes, and is `None` until the history has that block.
    pub date: Option<String>,
    /// Income, or an expense if negative, without the fee.
    pub amount: Option<i64>,
    /// The fee, if these addresses alone paid it.
    pub fee: u64,
    /// The payees of an expense, or the own addresses that an income went to.
    pub payees: Vec<Payee>,
    /// The addresses whose money was spent.
    pub payers: Vec<String>,
    /// The memo: as text if it is UTF-8, else in hexadecimal after `0x`.
    pub memo: String,
    /// Balance after the transaction, if it is final and the whole history was read.
    pub balance: Option<u64>,
    /// The kind of the first movement that changes the balance as `amount` does, or else of the first one.
    pub kind: Kind,
    /// The money that has moved, without change.
    pub movements: Vec<Movement>,
}

/// An address and the units that it was paid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Payee {
    /// The address.
    pub address: String,
    /// The amount.
    pub amount: u64,
}

impl Entry {
    pub(super) fn of(entry: HistoryEntry) -> Self {
        Self {
            txid: entry.txid,
            status: entry.status.as_str().to_owned(),
            height: entry.height.map(|height| height.0),
            position: entry.position,
            time_ms: entry.time_ms,
            admitted_ms: entry.admitted_ms,
            received: entry.received.units(),
            spent: entry.spent.map(Amount::units),
            coinbase: entry.coinbase.unwrap_or_default(),
            booking: Booking::default(),
            listed_memo: entry.memo.and_then(|memo| hex::decode(memo).ok()),
        }
    }

    /// Returns whether the transaction is final.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self.status.as_str(), "final" | "committed")
    }

    /// Returns an entry without figures, for an event in a block that is no transaction of the addresses.
    pub(super) fn of_block(txid: Txid, height: u64, time_ms: u64) -> Self {
        Self {
            txid,
            status: "committed".to_owned(),
            height: Some(height),
            position: None,
            time_ms: Some(time_ms),
            admitted_ms: None,
            received: 0,
            spent: Some(0),
            coinbase: false,
            booking: Booking { date: Some(date(time_ms)), ..Booking::default() },
            listed_memo: None,
        }
    }

    /// Replaces the figures by movements that have neither payer nor payee.
    pub(super) fn book(&mut self, movements: Vec<Movement>) {
        let amount = movements.iter().map(Movement::effect).sum::<i128>().try_into().ok();
        let kind = main_kind(&movements, amount);
        let date = self.booking.date.take();
        self.booking = Booking { date, amount, memo: kind.name().to_owned(), kind, movements, ..Booking::default() };
    }

    /// Books the amount that the node has listed, in order to pass over a transaction without its proof.
    pub(super) fn book_as_listed(&mut self) {
        self.booking.amount =
            self.spent.and_then(|spent| (i128::from(self.received) - i128::from(spent)).try_into().ok());
    }

    /// Returns the change of the balance, with the fee.
    pub(super) fn net(&self) -> Option<i128> {
        Some(i128::from(self.booking.amount?) - i128::from(self.booking.fee))
    }
}

/// Returns the [`Booking::kind`] of some movements.
pub(super) fn main_kind(movements: &[Movement], amount: Option<i64>) -> Kind {
    let sign = i128::from(amount.unwrap_or_default().signum());
    let main = movements.iter().find(|movement| movement.effect().signum() == sign);
    main.or(movements.first()).map_or(Kind::Fee, |movement| movement.kind)
}
