//! Lists of payees in CSV, as spreadsheets and people save them.
//!
//! A row that might be a payment is never skipped, and an amount is never guessed.

use super::{parse_amount, read_address};
use crate::text::{clean_text, is_blank};
use timecoin_protocol::address::{AddressError, NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{DUST_UNITS, OUTPUTS_MAX};

/// Maximum number of payees of one payment. One more output is for the change.
pub const PAYEES_MAX: usize = OUTPUTS_MAX - 1;
/// Maximum number of non-empty rows, with titles and notes.
const ROWS_MAX: usize = 2_000;
/// Length from which a word is taken for a mistyped or foreign address.
const ADDRESS_CHARS_MIN: usize = 26;
/// Words in a column title that mean another unit than TIME.
const OTHER_UNITS: [&str; 9] = ["units", "eur", "usd", "gbp", "chf", "btc", "€", "$", "£"];

/// A defect in a list of payees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub struct PayeesError {
    /// Line number, from 1.
    pub line: usize,
    /// The defect and its remedy.
    pub reason: String,
}

struct Row {
    line: usize,
    cells: Vec<String>,
}

impl Row {
    fn error(&self, reason: impl ToString) -> PayeesError {
        PayeesError { line: self.line, reason: reason.to_string() }
    }

    fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    fn columns(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<usize> {
        (0..self.cells.len()).filter(|column| is_wanted(self.cell(*column))).collect()
    }

    /// Returns whether the row could be meant as a payment.
    fn may_pay(&self, amounts: usize) -> bool {
        let mut words = self.cells.iter().flat_map(|cell| cell.split(|c: char| !c.is_ascii_alphanumeric()));
        is_number(self.cell(amounts)) || words.any(|word| is_address(word) || is_long_code(word))
    }
}

fn is_address(cell: &str) -> bool {
    cell.chars().all(char::is_alphanumeric) && cell.to_lowercase().contains("time1")
}

fn is_long_code(word: &str) -> bool {
    word.len() >= ADDRESS_CHARS_MIN && word.contains(|c: char| c.is_ascii_digit())
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a cell begins like an amount, valid or not.
fn is_number(cell: &str) -> bool {
    cell.trim_start_matches(|c: char| !c.is_alphanumeric()).starts_with(|c: char| c.is_ascii_digit())
}

fn has_word(cell: &str, words: &[&str]) -> bool {
    cell.to_lowercase().split([' ', '_', '-', '(', ')', '[', ']', ':', '/']).any(|word| words.contains(&word))
}

fn rows(text: &str, separator: u8) -> Vec<Row> {
    let mut builder = csv::ReaderBuilder::new();
    let reader = builder.has_headers(false).flexible(true).delimiter(separator).from_reader(text.as_bytes());
    let rows = reader.into_records().flatten().map(|record| {
        // The position of a record lies before the empty lines above it.
        let (line, byte) = record.position().map_or((1, 0), |at| (at.line() as usize, at.byte() as usize));
        let empty = text.get(byte..).unwrap_or_default().bytes().take_while(|byte| *byte == b'\n').count();
        let cells = record.iter().map(|cell| clean_text(cell).to_owned());
        let mut cells: Vec<String> = cells.filter(|cell| separator != b' ' || !cell.is_empty()).collect();
        while cells.pop_if(|cell| cell.is_empty()).is_some() {}
        Row { line: line + empty, cells }
    });
    rows.filter(|row| !row.cells.is_empty()).take(ROWS_MAX + 1).collect()
}

/// Reads a list with one address and one amount in TIME per row.
///
/// Cells are separated by tabs, semicolons, bars, commas or spaces. Titles, notes, empty rows and
/// other columns are ignored. A row "Total" must match the sum.
///
/// # Errors
/// The first row that is wrong or ambiguous.
pub fn parse_payees(text: &str, network: NetworkKind) -> Result<Vec<(Owner, Amount)>, PayeesError> {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let is_payment = |row: &Row| row.cells.len() > 1 && !row.columns(is_address).is_empty();
    let nothing = || PayeesError {
        line: 1,
        reason: "no row has a TimeCoin address and an amount; save the list as CSV".to_owned(),
    };
    let mut tables = b"\t;|, ".iter().map(|separator| (*separator, rows(&text, *separator)));
    let (separator, rows) = tables.find(|(_, rows)| rows.iter().any(is_payment)).ok_or_else(nothing)?;
    if let Some(row) = rows.iter().filter(|row| is_payment(row)).nth(PAYEES_MAX).or(rows.get(ROWS_MAX)) {
        return Err(row.error(format!("one payment has at most {PAYEES_MAX} payees; split the list")));
    }
    let first = rows.iter().find(|row| is_payment(row)).ok_or_else(nothing)?;
    let header = rows.iter().rfind(|row| row.line < first.line && row.cells.len() > 1);
    let named = header.map(|row| row.columns(|cell| has_word(cell, &["amount"]))).filter(|found| found.len() == 1);
    let numbers = |row: &Row| named.clone().unwrap_or_else(|| row.columns(is_number));
    let unclear =
        "expected exactly one amount; name its column \"amount\" in a title row, and quote an amount with a comma";
    let [column] = numbers(first)[..] else { return Err(first.error(unclear)) };
    if let Some(header) = header.filter(|header| has_word(header.cell(column), &OTHER_UNITS)) {
        return Err(header.error(format!("amounts must be in TIME, but the column is {:?}", header.cell(column))));
    }
    // The decimal marks that fit every amount. Two that fit must agree on each value.
    let fits =
        |mark: &char| rows.iter().filter(|row| is_payment(row)).all(|row| with_mark(row.cell(column), *mark).is_some());
    let marks: Vec<char> = ['.', ','].into_iter().filter(fits).collect();
    let amount_of = |row: &Row| read_amount(row.cell(column), &marks).map_err(|reason| row.error(reason));

    let mut payees: Vec<(Owner, Amount)> = Vec::new();
    for row in rows.iter().filter(|row| row.may_pay(column)) {
        if row.cells.iter().any(|cell| cell.contains('\n') && cell.to_lowercase().contains("time1")) {
            return Err(row.error("a quotation mark is not closed, and hides the rows below"));
        }
        if row.cell(0).starts_with('#') && !is_number(row.cell(0)) && is_payment(row) {
            return Err(row.error("the row begins with #; delete the row, or the # to pay it"));
        }
        let address = match row.columns(is_address)[..] {
            [address] => row.cell(address),
            [] if !row.columns(|cell| has_word(cell, &["total", "sum"])).is_empty() => {
                if Some(amount_of(row)?) != Amount::checked_sum(payees.iter().map(|(_, amount)| *amount)) {
                    return Err(row.error("the total is not the sum of the rows above"));
                }
                continue;
            }
            _ => return Err(row.error("expected exactly one TimeCoin address, in a cell of its own")),
        };
        let (owner, found) = read_address(address).map_err(|error| row.error(error))?;
        if found != network {
            return Err(row.error(AddressError::Network { found, expected: network }));
        }
        // An unquoted comma or space may have cut the amount in two, or shifted the columns.
        let (cell, next) = (row.cell(column), row.cell(column + 1));
        let is_whole = is_digits(cell) || with_mark(cell, ',').is_some() && cell.contains('.');
        if b", ".contains(&separator) && is_whole && ['.', ','].iter().any(|mark| with_mark(next, *mark).is_some()) {
            return Err(
                row.error(format!("{cell} and {next} may be one amount or two cells; write amounts like 12.50"))
            );
        }
        if numbers(row) != [column]
            || named.is_some() && header.is_some_and(|header| row.cells.len() > header.cells.len())
        {
            return Err(row.error(unclear));
        }
        let amount = amount_of(row)?;
        if amount.units() < DUST_UNITS {
            return Err(row.error(super::BuildError::Dust(amount)));
        }
        payees.push((owner, amount));
    }
    Ok(payees)
}

/// Reads an amount whose decimal mark is one of `marks`, or either one if there are none.
fn read_amount(cell: &str, marks: &[char]) -> Result<Amount, String> {
    let marks = if marks.is_empty() { &['.', ','] } else { marks };
    match marks.iter().filter_map(|mark| with_mark(cell, *mark)).collect::<Vec<_>>()[..] {
        [one, other] if one != other => Err(format!(
            "{cell:?} is ambiguous: {one} or {other}; remove the thousands separator, or add a 0 to the decimals"
        )),
        [amount, ..] => Ok(amount),
        [] if cell.contains("E+") || cell.contains("E-") => {
            Err(format!("{cell:?} may be rounded; format the column as numbers, without exponents"))
        }
        [] => Err(format!(
            "{cell:?} is not an amount: write a positive number of TIME with at most 8 decimals, like 12.50"
        )),
    }
}

/// Reads an amount with this decimal mark. Thousands may be grouped in threes.
fn with_mark(cell: &str, mark: char) -> Option<Amount> {
    let cell = cell.to_lowercase();
    let number = cell.strip_suffix("time").unwrap_or(&cell).trim_matches(is_blank);
    if number.ends_with('u') {
        return parse_amount(number).ok();
    }
    let (whole, fraction) = number.split_once(mark).unwrap_or((number, "0"));
    let groups: Vec<&str> = whole.split(|c| is_blank(c) || ".,'’".contains(c)).collect();
    let (first, rest) = groups.split_first()?;
    let is_grouped =
        (1..=3).contains(&first.len()) && !first.starts_with('0') && rest.iter().all(|group| group.len() == 3);
    let is_valid = !number.is_empty() && (rest.is_empty() || is_grouped);
    parse_amount(&format!("0{}.{fraction}", groups.concat())).ok().filter(|_| is_valid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::address::address_text;

    /// Reads a list in which `@` stands for an address, and returns its amounts.
    fn read(text: &str) -> Result<String, PayeesError> {
        let text = text.replace('@', &address_text(&Owner([7; 20]), NetworkKind::Devnet));
        let amounts =
            parse_payees(&text, NetworkKind::Devnet)?.into_iter().map(|(_, amount)| crate::wallet::format_time(amount));
        Ok(amounts.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn lists_are_read_as_people_save_them() {
        for text in [
            "@,1.5\n@,1234",
            "\u{feff}Address;Amount\r\n@;1,5\r\n;;\r\n\r\n@;1.234\r\n",
            "sep=;\nWages, May 2026\nName;Betrag;Adresse\n\"Doe; J\";1,50;@\nRoe;1\u{a0}234,00; @ \n",
            "no\taddress\tAmount (TIME)\n1\t@\t1.5\n2\t@\t1,234.00\nTotal\t\t1235.5\nexported today",
            "\"@\",\"1,5\"\r\"@\",\"1'234 TIME\"\r",
            "@   150000000u\n@ 1234\n",
        ] {
            assert_eq!(read(text).as_deref(), Ok("1.5 1234"), "{text}");
        }
    }

    #[test]
    fn doubtful_rows_are_refused_with_line_and_reason() {
        for (text, line, reason) in [
            ("@;2\n\n\n@;1,234", 4, "ambiguous"),
            ("@;1.5\n@;1,5\n@;1.234", 3, "ambiguous"),
            ("@,1,5", 1, "exactly one amount"),
            ("address,amount,note\n@,1,5", 2, "one amount or two cells"),
            ("address,amount,note\n@,1.234,50", 2, "one amount or two cells"),
            ("address,amount\n@,", 1, "no row"),
            ("@,1\n@,", 2, "exactly one amount"),
            ("@,-1", 1, "positive"),
            ("@,$5", 1, "not an amount"),
            ("@,1E-05", 1, "exponents"),
            ("@,0", 1, "smallest amount"),
            ("@x,1", 1, "checksum"),
            ("Ann,1\n@,2", 1, "one TimeCoin address"),
            ("@;1\n@,2", 2, "one TimeCoin address"),
            ("@,1,\"Ann\n@,2,Bob", 1, "not closed"),
            ("# Ann,@,1", 1, "begins with #"),
            ("@,1\nTotal,2", 2, "not the sum"),
            ("address,amount (EUR)\n@,1", 1, "in TIME"),
            (&"@,1\n".repeat(256), 256, "at most 255"),
        ] {
            let error = read(text).unwrap_err();
            assert!(error.line == line && error.reason.contains(reason), "{text}: {error}");
        }
    }
}
