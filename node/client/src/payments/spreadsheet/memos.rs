//! The columns of text: memos and ids.

use super::PayeesError;
use super::table::Table;
use super::words::has_word;
use std::collections::BTreeMap;

/// Words in the title of a column that payees may expect as their memo.
const MEMOS: &str = "memo memos reference references ref referenz referencia verwendungszweck remittance";

/// The memo of each line, or its defect.
type Memos = BTreeMap<usize, Result<String, PayeesError>>;

/// Returns the cells of a column, and empties it, whose numbers and words say nothing about the amounts.
pub(super) fn take(table: &mut Table, column: usize, what: &str) -> Memos {
    let width = table.header.as_ref().map_or(table.width_min, |header| header.width);
    let mut memos = BTreeMap::new();
    for row in &table.payments {
        let memo = match row.cell(column) {
            _ if row.cells.len() > width => Err(row.error(format!(
                "the row has more cells than the titles or the other rows, so its {what} is unclear; title every column, \
                 and quote cells that contain the separator",
            ))),
            cell if cell.contains(char::is_control) => {
                Err(row.error(format!("the {what} has a line break or another control character")))
            }
            cell => Ok(cell.to_owned()),
        };
        memos.insert(row.line, memo);
    }
    let rows = table.rows.iter_mut().filter(|row| memos.contains_key(&row.line));
    for row in rows.chain(&mut table.payments) {
        row.cells.get_mut(column).into_iter().for_each(String::clear);
    }
    memos
}

/// Returns whether the title of a column announces memos.
pub(super) fn is_announced(title: &str) -> bool {
    has_word(title, MEMOS)
}
