//! Lists of payees in CSV, as spreadsheets and people save them.
//!
//! A row that might be a payment is never skipped, and an amount is never guessed. `table` splits
//! the text into cells, `column` finds the amounts with the help of `titles` and `currency`, and
//! `number` reads them. `memos` takes columns of text out first.

mod column;
mod currency;
mod memos;
mod number;
mod table;
#[cfg(test)]
mod tests;
mod titles;
mod words;

use crate::keys::{BuildError, read_address};
use column::{AmountColumn, named_column};
use number::{DECIMAL_MARKS, is_number, may_be_amount, read_amount, with_mark};
use table::{Row, Table, is_address};
use timecoin_protocol::address::{AddressError, NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::DUST_UNITS;

/// Maximum number of wrong rows whose defects are named.
const DEFECTS_MAX: usize = 20;

/// A defect in a list of payees.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub(crate) struct PayeesError {
    /// Line number, from 1.
    pub line: usize,
    /// The defect and its remedy.
    pub reason: String,
}

impl From<PayeesError> for Vec<PayeesError> {
    fn from(defect: PayeesError) -> Self {
        vec![defect]
    }
}

/// The payments in a list, and the columns that were used and ignored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PayeeList {
    /// The payees and their amounts, in the order of the list.
    pub payees: Vec<(Owner, Amount)>,
    /// The column of the amounts, for people: `column 3 ("Wage")`, or `column 3` without a title.
    pub amount_column: String,
    /// The non-empty columns that hold neither addresses nor the amounts, such as `column 1 ("Id")`.
    pub ignored_columns: Vec<String>,
    /// The line and the memo of each payee.
    pub(crate) memos: Vec<(usize, String)>,
    /// The id of each payee, if a column is named for them.
    pub(crate) ids: Vec<String>,
    /// The number, from 1, and the description of an ignored column whose title announces memos.
    pub(crate) ignored_memos: Option<(usize, String)>,
}

/// The columns that a user has named.
#[derive(Clone, Copy)]
pub(crate) struct Columns<'a> {
    pub(crate) amount: Option<&'a str>,
    pub(crate) memo: Option<&'a str>,
    pub(crate) id: Option<&'a str>,
    /// Returns the id that a cell stands for, or its defect.
    pub(crate) read_id: &'a dyn Fn(&str) -> Result<String, String>,
    /// Returns the memo that a cell stands for, or its defect. The cell of a row without one is empty.
    pub(crate) read_memo: &'a dyn Fn(&str) -> Result<String, String>,
}

/// Reads a list with one address and one amount in TIME per row.
///
/// Cells are separated by tabs, semicolons, bars, commas or spaces. Titles, notes, empty rows and
/// other columns are allowed. A row "Total" must match the sum.
///
/// A column is named by its title in any case, or by its number from 1. Naming the amounts states that they are in
/// TIME, whatever the titles and the other columns suggest.
///
/// # Errors
/// The first rows that are wrong or ambiguous. Unless the amounts are named also: several columns could hold them, a
/// title says that its numbers are no amounts, or the list points to another currency.
pub(crate) fn read_list(
    text: &str,
    network: NetworkKind,
    columns: Columns<'_>,
    payees_max: usize,
) -> Result<PayeeList, Vec<PayeesError>> {
    let mut table = Table::read(text, payees_max)?;
    let memo_column = columns.memo.map(|name| named_column(&table, name, "--memo-column")).transpose()?;
    let id_column = columns.id.map(|name| named_column(&table, name, "--id-column")).transpose()?;
    let mut memo_cells = memo_column.map(|column| memos::take(&mut table, column, "memo")).unwrap_or_default();
    // An invoice's number may be both.
    let mut id_cells = match id_column {
        Some(_) if id_column == memo_column => memo_cells.clone(),
        column => column.map(|column| memos::take(&mut table, column, "id")).unwrap_or_default(),
    };
    let mut ids = Vec::new();
    let amounts = match columns.amount {
        Some(name) => AmountColumn::named(&table, name)?,
        None => AmountColumn::find(&table)?,
    };
    let column = amounts.index;
    // The decimal marks that fit every amount. Two that fit must agree on each value.
    let fits = |mark: &char| table.cells(column).all(|cell| with_mark(cell, *mark).is_some() || !may_be_amount(cell));
    let marks: Vec<char> = DECIMAL_MARKS.into_iter().filter(fits).collect();
    let amount_of = |row: &Row| read_amount(row.cell(column), &marks).map_err(|reason| row.error(reason));

    // Returns the payment of a row, or `None` for a total. `above` is the sum that this must have, if that is known.
    let mut read_row = |row: &Row, above: Option<u128>| {
        if row.cells.iter().any(|cell| cell.contains('\n') && cell.to_lowercase().contains("time1")) {
            return Err(row.error("a quotation mark is not closed, and hides the rows below"));
        }
        if row.cell(0).starts_with('#') && !is_number(row.cell(0)) && row.is_payment() {
            return Err(row.error("the row begins with #; delete the row, or the # to pay it"));
        }
        let address = match row.columns(is_address)[..] {
            [address] => row.cell(address),
            [] if row.cells.iter().any(|cell| words::has_word(cell, "total sum")) => {
                let total = amount_of(row)?.units();
                if above.is_some_and(|above| above != total.into()) {
                    return Err(row.error("the total is not the sum of the rows above"));
                }
                return Ok(None);
            }
            _ => return Err(row.error("expected exactly one TimeCoin address, in a cell of its own")),
        };
        let (owner, found) = read_address(address).map_err(|error| row.error(error))?;
        if found != network {
            return Err(row.error(AddressError::Network { found, expected: network }));
        }
        let cell = memo_cells.remove(&row.line).transpose()?.unwrap_or_default();
        amounts.check_row(&table, row)?;
        let amount = amount_of(row)?;
        if amount.units() < DUST_UNITS {
            return Err(row.error(BuildError::Dust(amount)));
        }
        if let Some(id) = id_cells.remove(&row.line) {
            ids.push((columns.read_id)(&id?).map_err(|reason| row.error(reason))?);
        }
        Ok(Some((owner, amount, (columns.read_memo)(&cell).map_err(|reason| row.error(reason))?)))
    };

    let mut payees = Vec::new();
    let mut memos = Vec::new();
    let mut sum = 0;
    let mut defects = Vec::new();
    for row in table.rows.iter().filter(|row| row.may_pay(column)) {
        match read_row(row, defects.is_empty().then_some(sum)) {
            Ok(None) => {}
            Ok(Some((owner, amount, memo))) => {
                sum += u128::from(amount.units());
                payees.push((owner, amount));
                memos.push((row.line, memo));
            }
            Err(_) if defects.len() == DEFECTS_MAX => {
                defects.push(row.error("this row is wrong too, and later ones were not checked"));
                break;
            }
            Err(defect) => defects.push(defect),
        }
    }
    if !defects.is_empty() {
        return Err(defects);
    }
    let ignored: Vec<usize> = table.data_columns().filter(|other| *other != column).collect();
    // References that serve as ids may be expected as memos too.
    let announced = ignored.iter().chain(&id_column).find(|other| memos::is_announced(table.title(**other)));
    Ok(PayeeList {
        payees,
        amount_column: table.describe(column),
        ignored_columns: ignored.iter().map(|other| table.describe(*other)).collect(),
        memos,
        ids,
        ignored_memos: announced.map(|other| (other + 1, table.describe(*other))),
    })
}
