//! Splits a list into rows and cells, and finds its title row.

use super::PayeesError;
use super::number::is_number;
use super::words::quoted;
use crate::keys::PAYEES_MAX;
use crate::text::clean_text;
use std::io::Read;

/// Number of non-empty rows that a list may have beyond its most payees, for titles and notes.
const NOTES_MAX: usize = 1_745;
/// Maximum number of rows times the cells of the widest. Several checks visit each such place.
const CELLS_MAX: usize = 2_000 * COLUMNS_MAX;
/// Maximum number of cells in a row. Spreadsheets have no more.
const COLUMNS_MAX: usize = 16_384;
/// Maximum length of a row, in bytes.
const ROW_BYTES_MAX: u64 = 1 << 20;
/// Length from which a word is taken for a mistyped or foreign address.
const ADDRESS_CHARS_MIN: usize = 26;

#[derive(Clone)]
pub(super) struct Row {
    pub line: usize,
    /// The cells up to the last one that is not empty.
    pub cells: Vec<String>,
    /// Number of cells, including empty ones at the end.
    pub width: usize,
}

impl Row {
    pub fn error(&self, reason: impl ToString) -> PayeesError {
        PayeesError { line: self.line, reason: reason.to_string() }
    }

    pub fn cell(&self, column: usize) -> &str {
        self.cells.get(column).map_or("", String::as_str)
    }

    pub fn columns(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<usize> {
        (0..self.cells.len()).filter(|column| is_wanted(self.cell(*column))).collect()
    }

    /// Returns whether the row has an address and another cell.
    pub fn is_payment(&self) -> bool {
        self.cells.len() > 1 && self.cells.iter().any(|cell| is_address(cell))
    }

    /// Returns whether the row could be meant as a payment.
    pub fn may_pay(&self, amounts: usize) -> bool {
        let mut words = self.cells.iter().flat_map(|cell| cell.split(|c: char| !c.is_ascii_alphanumeric()));
        is_number(self.cell(amounts)) || words.any(|word| is_address(word) || is_long_code(word))
    }
}

/// Returns whether a cell is meant as a TimeCoin address, valid or not.
pub(super) fn is_address(cell: &str) -> bool {
    let lower = cell.to_lowercase();
    let is_amount = lower.strip_prefix("time").is_some_and(|rest| rest.bytes().all(|byte| byte.is_ascii_digit()));
    cell.chars().all(char::is_alphanumeric) && lower.contains("time1") && !is_amount
}

fn is_long_code(word: &str) -> bool {
    word.len() >= ADDRESS_CHARS_MIN && word.contains(|c: char| c.is_ascii_digit())
}

/// A list with at least one payment.
pub(super) struct Table {
    pub separator: u8,
    /// All rows that are not empty.
    pub rows: Vec<Row>,
    /// The rows that have an address and another cell.
    pub payments: Vec<Row>,
    /// The row of column titles.
    pub header: Option<Row>,
    /// The least and the greatest [width](Row::width) of the payments.
    pub width_min: usize,
    pub width_max: usize,
}

impl Table {
    pub fn read(text: &str, payees_max: usize) -> Result<Self, PayeesError> {
        let rows_max = payees_max + NOTES_MAX;
        let text = text.replace("\r\n", "\n").replace('\r', "\n");
        let nothing = || PayeesError {
            line: 1,
            reason: "no row has a TimeCoin address and an amount; save the list as CSV".to_owned(),
        };
        let split = |separator: &u8| rows(&text, *separator, rows_max).map(|rows| (*separator, rows));
        let is_other =
            |table: &Result<(u8, Vec<Row>), _>| table.as_ref().is_ok_and(|(_, rows)| !rows.iter().any(Row::is_payment));
        let (separator, rows) = b"\t;|, ".iter().map(split).find(|table| !is_other(table)).ok_or_else(nothing)??;
        let payments: Vec<Row> = rows.iter().filter(|row| row.is_payment()).cloned().collect();
        if let Some(row) = payments.get(payees_max).or(rows.get(rows_max)) {
            let whole = if payees_max == PAYEES_MAX { "payment" } else { "list" };
            return Err(row.error(format!("one {whole} has at most {payees_max} payees; split the list")));
        }
        let first = payments.first().ok_or_else(nothing)?;
        // The last row that spans the most columns: a note may stand between titles and payments.
        let above = rows.iter().filter(|row| row.line < first.line && row.cells.len() > 1);
        let span = |row: &Row| row.cells.len().min(first.cells.len());
        let has_several_titles = |row: &Row| row.columns(|cell| !cell.is_empty()).len() > 1;
        let header = above.max_by_key(|row| (span(row), has_several_titles(row))).cloned();
        let width_min = payments.iter().map(|row| row.width).min().unwrap_or_default();
        let width_max = payments.iter().map(|row| row.width).max().unwrap_or_default();
        Ok(Self { separator, rows, payments, header, width_min, width_max })
    }

    /// Returns an error at the title row, or else at the first payment.
    pub fn error(&self, reason: String) -> PayeesError {
        let line = self.header.as_ref().or(self.payments.first()).map_or(1, |row| row.line);
        PayeesError { line, reason }
    }

    /// Returns the title of a column, which is empty if there is none.
    pub fn title(&self, column: usize) -> &str {
        self.header.as_ref().map_or("", |header| header.cell(column))
    }

    /// Returns the cells that the payments have in a column.
    pub fn cells(&self, column: usize) -> impl Iterator<Item = &str> {
        self.payments.iter().map(move |row| row.cell(column))
    }

    /// Returns the number of columns, with or without content.
    pub fn width(&self) -> usize {
        self.payments.iter().chain(&self.header).map(|row| row.cells.len()).max().unwrap_or_default()
    }

    /// Returns the columns in which a payment has anything but its address.
    pub fn data_columns(&self) -> impl Iterator<Item = usize> {
        (0..self.width()).filter(|column| self.cells(*column).any(|cell| !cell.is_empty() && !is_address(cell)))
    }

    /// Returns whether the separator also occurs inside numbers and names.
    pub fn may_split_cells(&self) -> bool {
        b", ".contains(&self.separator)
    }

    /// Returns the name of a column for people.
    pub fn describe(&self, column: usize) -> String {
        match self.title(column) {
            "" => format!("column {}", column + 1),
            title => format!("column {} ({})", column + 1, quoted(title)),
        }
    }
}

/// Returns the rows that are not empty, and at most one more than `rows_max`.
fn rows(text: &str, separator: u8, rows_max: usize) -> Result<Vec<Row>, PayeesError> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(separator);
    // The reader takes memory for each cell of a record before it returns that, so its input has to end in time.
    let mut reader = builder.from_reader(text.as_bytes().take(ROW_BYTES_MAX));
    let mut record = csv::StringRecord::new();
    let mut rows = Vec::new();
    let mut widest = 0;
    while rows.len() <= rows_max {
        let has_record = reader.read_record(&mut record).unwrap_or(false);
        // The position of a record lies before the empty lines above it.
        let (line, byte) = record.position().map_or((1, 0), |at| (at.line() as usize, at.byte() as usize));
        let line = line + text.get(byte..).unwrap_or_default().bytes().take_while(|byte| *byte == b'\n').count();
        if reader.get_ref().limit() == 0 {
            let reason = "the row has more than 1 MiB; is a quotation mark not closed, or is it the wrong file?";
            return Err(PayeesError { line, reason: reason.to_owned() });
        }
        if !has_record {
            break;
        }
        reader.get_mut().set_limit(ROW_BYTES_MAX);
        let cells = Vec::from_iter(record.iter().map(clean_text).filter(|cell| separator != b' ' || !cell.is_empty()));
        let Some(last) = cells.iter().rposition(|cell| !cell.is_empty()) else { continue };
        widest = widest.max(last + 1);
        let columns_max = COLUMNS_MAX.min(CELLS_MAX / (rows.len() + 1));
        if widest > columns_max {
            let reason = format!("this or an earlier row has more than {columns_max} cells; is it the right file?");
            return Err(PayeesError { line, reason });
        }
        rows.push(Row {
            line,
            width: cells.len(),
            cells: cells.into_iter().take(last + 1).map(str::to_owned).collect(),
        });
    }
    Ok(rows)
}
