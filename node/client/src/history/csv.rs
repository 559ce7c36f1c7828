//! The export of a history for spreadsheets.

use super::{Booking, Entry, Movement};
use crate::text::printable;
use crate::wallet::format_time;
use timecoin_protocol::amount::Amount;

/// Returns the final entries of a history as CSV for spreadsheets: oldest first, one row per payee.
///
/// With `decimal_comma`, numbers have a comma and columns are separated by semicolons. Dates are in UTC, and a
/// payment that is in no block yet has none.
#[must_use]
pub fn to_csv(entries: &[Entry], decimal_comma: bool) -> String {
    Csv { decimal_comma, has_details: false }.text(entries, None)
}

/// The form of an export.
#[derive(Clone, Copy)]
pub(crate) struct Csv {
    pub(crate) decimal_comma: bool,
    /// Whether each movement has a row, which ends with its kind, its address and the amount moved.
    pub(crate) has_details: bool,
}

/// The cells of a row: those of every export, and the details.
type Row = ([String; 8], [String; 3]);

impl Csv {
    /// Returns the file. The rows of a `period` stand between its opening and its closing balance, each of which comes
    /// with its date, and a further column names the time zone.
    pub(crate) fn text(self, entries: &[Entry], period: Option<[(&str, u64); 2]>) -> String {
        let line = |(cells, details): Row, zone: &str| {
            let mut cells = cells.to_vec();
            cells.extend(period.map(|_| zone.to_owned()));
            cells.extend(details.into_iter().filter(|_| self.has_details));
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
        let mut text = line((names.map(str::to_owned), ["kind", "address", "moved"].map(str::to_owned)), "timezone");
        text.extend(opening.into_iter().chain(rows).chain(closing).map(|row| line(row, "UTC")));
        text
    }

    fn rows(self, entry: &Entry) -> Vec<Row> {
        let Booking { date, amount, fee, payers, memo, balance, .. } = &entry.booking;
        let mut fee = i128::from(*fee);
        let mut balance = balance.zip(*amount).map(|(balance, amount)| i128::from(balance) - i128::from(amount));
        let mut rows = Vec::new();
        for (amount, payee, details) in self.shares(&entry.booking) {
            balance = balance.zip(amount).map(|(balance, amount)| balance + amount);
            let [amount, fee, balance] =
                [amount, Some(std::mem::take(&mut fee)), balance].map(|units| self.number(units));
            let date = date_cell(date.as_deref().unwrap_or_default());
            let memo = text_cell(memo, self.decimal_comma);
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

/// Quotes a stranger's text so that a spreadsheet takes it for neither a formula nor a number.
///
/// A spreadsheet that splits rows at the other separator ignores the quotes, so a formula after
/// that separator is defused too. A sign that calls nothing, as in `-5%`, stays.
fn text_cell(text: &str, decimal_comma: bool) -> String {
    let text = printable(text);
    let may_call = text.contains(['(', '|', '!']);
    let mut cell = String::new();
    for (at, part) in text.split_inclusive(if decimal_comma { ',' } else { ';' }).enumerate() {
        let start = part.trim_start();
        let is_formula = start.starts_with(['=', '@', '"']) || start.starts_with(['+', '-']) && may_call;
        if at == 0 && !part.starts_with(char::is_alphabetic) || is_formula {
            cell.push('\'');
        }
        cell += part;
    }
    format!("\"{}\"", cell.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_from_strangers_stays_text_in_a_spreadsheet() {
        for (memo, decimal_comma, cell) in [
            ("order 17, tea", false, r#""order 17, tea""#),
            ("=1+1", false, r#""'=1+1""#),
            ("\t@SUM(A1)", false, r#""' @SUM(A1)""#),
            ("007", false, r#""'007""#),
            ("a;=1\r\n=2", false, r#""a;'=1  =2""#),
            ("a;-SUM(A1)", false, r#""a;'-SUM(A1)""#),
            ("a\",+cmd|x", true, r#""a"",'+cmd|x""#),
        ] {
            assert_eq!(text_cell(memo, decimal_comma), cell);
        }
    }

    /// Regression test: the export turned this memo into `tea,' -5%`.
    #[test]
    fn a_harmless_sign_stays_as_it_is() {
        assert_eq!([false, true].map(|comma| text_cell("tea, -5%", comma)), ["\"tea, -5%\""; 2]);
    }
}
