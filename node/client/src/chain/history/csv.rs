//! The export of a history for spreadsheets.

use super::cells::text_cell;
use super::{Booking, Entry, Movement};
use crate::keys::format_time;
use std::collections::BTreeMap;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// The form of an export.
#[derive(Clone, Copy)]
pub(crate) struct Csv<'a> {
    pub(crate) decimal_comma: bool,
    /// Whether each movement has a row, which ends with its kind, its address, the amount moved and its id.
    pub(crate) has_details: bool,
    /// The ids that the wallet gave its payments.
    pub(crate) ids: &'a BTreeMap<Txid, String>,
}

/// The cells of a row: those of every export, and the details.
type Row = ([String; 8], [String; 4]);

impl Csv<'_> {
    /// Returns the file. The rows of a `period` stand between its opening and its closing balance, each of which comes
    /// with its date, and a further column names the time zone.
    pub(crate) fn text(self, entries: &[Entry], period: Option<[(&str, u64); 2]>) -> String {
        let line = |(cells, details): Row, zone: &str| {
            let mut cells = cells.to_vec();
            cells.extend(period.map(|_| zone.to_owned()));
            if self.has_details {
                cells.extend(details);
            }
            cells.join(if self.decimal_comma { ";" } else { "," }) + "\r\n"
        };
        let balance = |name, (date, units): (&str, u64)| -> Row {
            let cells = [&date_cell(date), "0", "0", "", "", name, &self.number(Some(units.into())), ""];
            (cells.map(str::to_owned), Default::default())
        };
        let opening = period.map(|[opening, _]| balance("opening balance", opening));
        let closing = period.map(|[_, closing]| balance("closing balance", closing));
        let rows = entries.iter().rev().filter(|entry| entry.is_final()).flat_map(|entry| self.rows(entry));
        // Without a byte-order mark, Excel does not read UTF-8.
        let names = ["\u{feff}date", "amount", "fee", "payee", "payer", "memo", "balance", "txid"];
        let mut text =
            line((names.map(str::to_owned), ["kind", "address", "moved", "id"].map(str::to_owned)), "timezone");
        text.extend(opening.into_iter().chain(rows).chain(closing).map(|row| line(row, "UTC")));
        text
    }

    fn rows(self, entry: &Entry) -> Vec<Row> {
        let Booking { date, amount, fee, payers, memo, balance, .. } = &entry.booking;
        let mut fee = i128::from(*fee);
        let mut balance = balance.zip(*amount).map(|(balance, amount)| i128::from(balance) - i128::from(amount));
        let mut rows = Vec::new();
        let id = self.ids.get(&entry.txid).map(|id| text_cell(id, self.decimal_comma)).unwrap_or_default();
        for (amount, payee, [kind, address, moved]) in self.shares(&entry.booking) {
            balance = balance.zip(amount).map(|(balance, amount)| balance + amount);
            let [amount, fee, balance] =
                [amount, Some(std::mem::take(&mut fee)), balance].map(|units| self.number(units));
            let date = date_cell(date.as_deref().unwrap_or_default());
            let memo = text_cell(memo, self.decimal_comma);
            let details = [kind, address, moved, id.clone()];
            rows.push(([date, amount, fee, payee, payers.join(" "), memo, balance, entry.txid.to_string()], details));
        }
        rows
    }

    /// Divides an amount among rows. Returns the share, the payee and the details of each.
    fn shares(self, booking: &Booking) -> Vec<(Option<i128>, String, [String; 3])> {
        let Booking { payees, movements, kind, .. } = booking;
        let amount = booking.amount.map(i128::from);
        let mut shares = Vec::new();
        if self.has_details {
            for movement @ Movement { kind, address, amount } in movements {
                let payee = if movement.effect() == 0 || payees.is_empty() { String::new() } else { address.clone() };
                let details = [kind.name().to_owned(), address.clone(), self.number(Some((*amount).into()))];
                shares.push((Some(movement.effect()), payee, details));
            }
        } else {
            for payee in payees {
                let share = amount.map(|amount| amount.signum() * i128::from(payee.amount));
                shares.push((share, payee.address.clone(), Default::default()));
            }
        }
        // A payment made together with others cannot be divided among its payees.
        if shares.is_empty() || shares.iter().map(|(share, ..)| *share).sum::<Option<i128>>() != amount {
            let payees: Vec<&str> = payees.iter().map(|payee| payee.address.as_str()).collect();
            return vec![(amount, payees.join(" "), [kind.name().to_owned(), String::new(), String::new()])];
        }
        shares
    }

    /// Returns the cell of an amount. It is empty if that is unknown.
    fn number(self, units: Option<i128>) -> String {
        let Some(size) = units.and_then(|units| units.unsigned_abs().try_into().ok()) else { return String::new() };
        let size = format_time(Amount(size)).replace('.', if self.decimal_comma { "," } else { "." });
        if units < Some(0) { format!("-{size}") } else { size }
    }
}

/// Turns a date in RFC 3339 into one that spreadsheets recognize.
fn date_cell(date: &str) -> String {
    date.replace('T', " ").replace('Z', "")
}
