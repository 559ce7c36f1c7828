//! Finds the column of the amounts, and refuses a list that leaves any doubt about it.

use super::number::{is_in_time, is_number, may_be_amount, with_mark};
use super::table::{Row, Table, is_address};
use super::words::{has_word, is_code, is_digits, is_listed, quoted};
use super::{PayeesError, currency, titles};
use crate::text::clean_text;

/// The remedy for every doubt about the column.
const REMEDY: &str = "if a column holds the amounts in TIME, name it with --amount-column";
/// Maximum number of columns that a message lists.
const LISTED_COLUMNS_MAX: usize = 12;
/// Spellings of TIME in a column of currencies.
const OWN_CURRENCY: &str = "time timecoin timecoins";

/// The column of the amounts.
pub(super) struct AmountColumn {
    pub index: usize,
    evidence: Evidence,
}

/// The reason for taking a column.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Evidence {
    /// No other column holds numbers.
    OnlyNumbers,
    /// Its title is "amount".
    Title,
    /// The user named it.
    Named,
}

impl AmountColumn {
    /// Returns the column that the user named.
    pub fn named(table: &Table, name: &str) -> Result<Self, PayeesError> {
        Ok(Self { index: named_column(table, name, "--amount-column")?, evidence: Evidence::Named })
    }

    /// Returns the only column that can hold the amounts, if nothing points to another currency.
    pub fn find(table: &Table) -> Result<Self, PayeesError> {
        let numeric: Vec<usize> = table.data_columns().filter(|column| table.cells(*column).any(is_number)).collect();
        let found = Self::choose(table, &numeric)?;
        check_titles(table, found.index, &numeric)?;
        check_headings(table)?;
        let mut others = table.data_columns().filter(|column| *column != found.index);
        others.try_for_each(|column| check_cells(table, column, found.index))?;
        Ok(found)
    }

    fn choose(table: &Table, numeric: &[usize]) -> Result<Self, PayeesError> {
        let titled = |is_wanted: fn(&str) -> bool| -> Vec<usize> {
            let columns = (0..table.width()).filter(|column| !table.cells(*column).any(is_address));
            columns.filter(|column| is_wanted(table.title(*column))).collect()
        };
        let is_money = |column: usize| titles::is_money(table.title(column)) || table.cells(column).any(is_in_time);
        let plain_amounts = titled(titles::is_plain_amount);
        let mut candidates = numeric.to_vec();
        if !plain_amounts.is_empty() {
            // The title "amount" beats other numbers, but not other money.
            candidates.retain(|column| is_money(*column) && table.cells(*column).any(may_be_amount));
            candidates.extend(&plain_amounts);
        } else if !numeric.iter().any(|column| is_money(*column)) {
            // A column of money competes even if its cells are empty or unreadable.
            candidates.extend(titled(titles::is_money));
        }
        candidates.sort_unstable();
        candidates.dedup();
        let defect = match candidates[..] {
            [index] if plain_amounts.is_empty() => return Ok(Self { index, evidence: Evidence::OnlyNumbers }),
            [index] => return Ok(Self { index, evidence: Evidence::Title }),
            [] => "no column holds numbers".to_owned(),
            _ => format!("{} compete", list(table, candidates.iter().copied(), " and ")),
        };
        let may_be_cut = table.separator == b',' && candidates.iter().any(|left| candidates.contains(&(left + 1)));
        let hint = if may_be_cut { ", and quote an amount with a comma" } else { "" };
        let reason = format!("expected exactly one amount, but {defect}; {REMEDY}{hint}");
        let has_several = |row: &&Row| candidates.iter().filter(|column| is_number(row.cell(**column))).count() > 1;
        Err(match table.payments.iter().find(has_several) {
            Some(row) => row.error(reason),
            None => table.error(reason),
        })
    }

    /// Refuses a row in which an unquoted comma or space may have cut the amount or shifted it.
    pub fn check_row(&self, table: &Table, row: &Row) -> Result<(), PayeesError> {
        let cell = row.cell(self.index);
        let next = row.cell(self.index + 1);
        let is_whole = |cell: &str| is_digits(cell) || with_mark(cell, ',').is_some() && cell.contains('.');
        let number = cell.trim_start_matches(|c: char| c.is_alphabetic() || c.is_whitespace());
        let may_be_cut = table.may_split_cells() && is_whole(number) && may_be_amount(next);
        if may_be_cut && !self.has_own_neighbor(table) {
            let remedy = "write amounts like 12.50, or name their column with --amount-column";
            let remedy = if self.evidence == Evidence::Named { "write amounts like 12.50" } else { remedy };
            let (cell, next) = (quoted(cell), quoted(next));
            return Err(row.error(format!("{cell} and {next} may be one amount or two cells; {remedy}")));
        }
        if cell.is_empty() {
            return Err(row.error(format!("expected exactly one amount, but {} is empty", table.describe(self.index))));
        }
        if self.may_be_shifted(table, row) {
            return Err(row.error(
                "the row has more cells than the titles or the other rows, so its amount is unclear; title every \
                 column, and quote cells that contain the separator",
            ));
        }
        Ok(())
    }

    /// Returns whether the user named the column, and the numbers after it form a regular column.
    fn has_own_neighbor(&self, table: &Table) -> bool {
        let title_width = table.header.as_ref().map_or(table.width_max, |header| header.width);
        let is_regular = table.width_min == table.width_max && title_width == table.width_max;
        self.evidence == Evidence::Named && is_regular && !titles::is_free_text(table.title(self.index + 1))
    }

    fn may_be_shifted(&self, table: &Table, row: &Row) -> bool {
        match &table.header {
            _ if self.evidence == Evidence::OnlyNumbers => false,
            Some(header) if self.index < header.cells.len() => row.cells.len() > header.cells.len(),
            _ => {
                let is_wider = table.width_min < row.width;
                let has_later_number = row.cells.iter().skip(self.index + 1).any(|cell| is_number(cell));
                table.may_split_cells() && is_wider && has_later_number
            }
        }
    }
}

/// Returns the column that the user gave to `option` by its title, or by its number from 1.
pub(super) fn named_column(table: &Table, name: &str, option: &str) -> Result<usize, PayeesError> {
    let name = clean_text(name);
    let is_meant = |column: &usize| match name.parse::<usize>() {
        Ok(number) => number == column + 1,
        Err(_) => !name.is_empty() && comparable(table.title(*column)) == comparable(name),
    };
    let found: Vec<usize> = (0..table.width()).filter(is_meant).collect();
    let defect = match found[..] {
        [index] if table.cells(index).all(is_address) => format!("{} holds the addresses", table.describe(index)),
        [index] => return Ok(index),
        [] => format!("there is no column {}", quoted(name)),
        _ => format!("several columns have the title {}", quoted(name)),
    };
    let choices = list(table, table.data_columns(), ", ");
    Err(table.error(format!("{defect}; give {option} the number or title of one of: {choices}")))
}

/// Returns a title in lower case, with single spaces.
fn comparable(title: &str) -> String {
    title.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ")
}

fn list(table: &Table, columns: impl Iterator<Item = usize>, separator: &str) -> String {
    columns.take(LISTED_COLUMNS_MAX).map(|column| table.describe(column)).collect::<Vec<_>>().join(separator)
}

fn other_currency(sign: &str, place: &str) -> String {
    format!("{} in {place} points to another currency or unit; {REMEDY}", quoted(sign))
}

/// Checks the title of the amounts, and of every other column that may hold money.
fn check_titles(table: &Table, amounts: usize, numeric: &[usize]) -> Result<(), PayeesError> {
    let others = numeric.iter().copied().filter(|column| currency::may_be_currency(table.title(*column)));
    for column in std::iter::once(amounts).chain(others) {
        if let Some(sign) = currency::in_title(table.title(column)) {
            return Err(table.error(other_currency(sign, &format!("the title of {}", table.describe(column)))));
        }
    }
    if titles::is_no_amount(table.title(amounts)) {
        let column = table.describe(amounts);
        return Err(table.error(format!("the title of {column} says that its numbers are no amounts; {REMEDY}")));
    }
    Ok(())
}

/// Checks the rows that are no payments: titles, notes and totals.
fn check_headings(table: &Table) -> Result<(), PayeesError> {
    for row in table.rows.iter().filter(|row| !row.is_payment()) {
        let text = row.cells.join(if table.separator == b' ' { " " } else { " | " });
        let is_header = table.header.as_ref().is_some_and(|header| header.line == row.line);
        if let Some(sign) = currency::in_heading(&text) {
            return Err(row.error(other_currency(sign, if is_header { "the titles" } else { "this row" })));
        }
        // A title "Currency" is judged by the cells below it, but a note "Currency: X" has none.
        let titles_cells = |column: usize| is_header && !table.cells(column).any(is_address);
        let is_declaration = |column: &usize| has_word(row.cell(*column), titles::CURRENCY) && !titles_cells(*column);
        if (0..row.cells.len()).any(|column| is_declaration(&column)) && !has_word(&text, OWN_CURRENCY) {
            return Err(row.error(other_currency(&text, "this row")));
        }
    }
    Ok(())
}

/// Checks the cells of a column that holds neither the addresses nor the amounts.
fn check_cells(table: &Table, column: usize, amounts: usize) -> Result<(), PayeesError> {
    let title = table.title(column);
    let holds_currencies = titles::is_currency(title);
    let holds_names = titles::is_name(title);
    let first = table.cells(column).next().unwrap_or_default();
    let is_uniform = table.cells(column).all(|cell| cell == first) && !is_one_payee(table);
    for row in &table.payments {
        let cell = row.cell(column);
        let is_name = holds_names && !cell.contains(|c: char| c.is_ascii_digit());
        if cell.is_empty() || is_name || is_address(cell) || is_listed(cell, OWN_CURRENCY) {
            continue;
        }
        // A word such as "RON" or "yen" is a currency where it stands like one.
        let is_label = is_code(cell) && column == amounts + 1 || is_uniform && !currency::is_first_name(cell);
        let is_currency = holds_currencies || is_label && currency::may_be_currency(cell);
        if let Some(sign) = if is_currency { Some(cell) } else { currency::in_cell(cell) } {
            return Err(row.error(other_currency(sign, &table.describe(column))));
        }
    }
    Ok(())
}

/// Returns whether all payments go to the same address.
fn is_one_payee(table: &Table) -> bool {
    let mut addresses = table.payments.iter().map(|row| row.cells.iter().find(|cell| is_address(cell)));
    let first = addresses.next();
    addresses.all(|address| Some(address) == first)
}
