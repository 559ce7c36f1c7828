//! The export of a history for spreadsheets.

use super::{Booking, Entry, Payee};
use crate::text::printable;
use crate::wallet::format_time;
use timecoin_protocol::amount::Amount;

/// Returns the final entries of a history as CSV for spreadsheets: oldest first, one row per payee.
///
/// With `decimal_comma`, numbers have a comma and columns are separated by semicolons. Dates are in UTC, and a
/// payment that is in no block yet has none.
#[must_use]
pub fn to_csv(entries: &[Entry], decimal_comma: bool) -> String {
    let (separator, point) = punctuation(decimal_comma);
    let number = |units: Option<i128>| {
        let size = format_time(Amount(units?.unsigned_abs().try_into().ok()?)).replace('.', point);
        Some(if units? < 0 { format!("-{size}") } else { size })
    };
    // Without a byte-order mark, Excel does not read UTF-8.
    let mut text = "\u{feff}date,amount,fee,payee,payer,memo,balance,txid\r\n".replace(',', separator);
    for entry in entries.iter().rev().filter(|entry| entry.is_final()) {
        let Booking { date, amount, fee, payees, payers, memo, balance } = &entry.booking;
        let (amount, mut fee) = (amount.map(i128::from), i128::from(*fee));
        let share = |payee: &Payee| amount.map(|amount| amount.signum() * i128::from(payee.amount));
        let mut rows: Vec<_> = payees.iter().map(|payee| (share(payee), payee.address.clone())).collect();
        // A payment made together with others cannot be divided among its payees.
        if rows.is_empty() || payees.iter().map(share).sum::<Option<i128>>() != amount {
            rows = vec![(amount, rows.into_iter().map(|(_, address)| address).collect::<Vec<_>>().join(" "))];
        }
        let mut balance = balance.zip(amount).map(|(balance, amount)| i128::from(balance) - amount);
        for (amount, payee) in rows {
            balance = balance.zip(amount).map(|(balance, amount)| balance + amount);
            let [amount, fee, balance] =
                [amount, Some(std::mem::take(&mut fee)), balance].map(|units| number(units).unwrap_or_default());
            let date = date_cell(date.as_deref().unwrap_or_default());
            text += &[
                date,
                amount,
                fee,
                payee,
                payers.join(" "),
                text_cell(memo, decimal_comma),
                balance,
                entry.txid.to_string(),
            ]
            .join(separator);
            text += "\r\n";
        }
    }
    text
}

/// Returns the CSV of a period. Its rows stand between the `opening` and the `closing` balance, each of which comes with
/// its date. A last column names the time zone.
#[cfg(not(target_family = "wasm"))]
pub(crate) fn period_to_csv(
    entries: &[Entry],
    opening: (&str, u64),
    closing: (&str, u64),
    decimal_comma: bool,
) -> String {
    let (separator, point) = punctuation(decimal_comma);
    let row = |name, (date, units)| {
        let balance = format_time(Amount(units)).replace('.', point);
        [&date_cell(date), "0", "0", "", "", name, &balance, ""].join(separator)
    };
    let [opening, closing] = [row("opening balance", opening), row("closing balance", closing)];
    let plain = to_csv(entries, decimal_comma);
    let mut lines = plain.lines();
    let mut text = format!("{}{separator}timezone\r\n", lines.next().unwrap_or_default());
    for line in [opening.as_str()].into_iter().chain(lines).chain([closing.as_str()]) {
        text.extend([line, separator, "UTC\r\n"]);
    }
    text
}

/// Returns the separator of columns, and the decimal mark.
const fn punctuation(decimal_comma: bool) -> (&'static str, &'static str) {
    if decimal_comma { (";", ",") } else { (",", ".") }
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
