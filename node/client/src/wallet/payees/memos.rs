//! The column of the memos.

use super::PayeesError;
use super::column::named_column;
use super::table::Table;
use super::words::has_word;
use std::collections::BTreeMap;

/// Words in the title of a column that payees may expect as their memo.
const MEMOS: &str = "memo memos reference references ref referenz referencia verwendungszweck remittance";

/// Returns the memos by their lines, and empties their column, whose numbers and words say nothing about the amounts.
pub(super) fn take(table: &mut Table, name: &str) -> Result<BTreeMap<usize, String>, PayeesError> {
    let column = named_column(table, name, "--memo-column")?;
    let width = table.header.as_ref().map_or(table.width_min, |header| header.width);
    let mut memos = BTreeMap::new();
    for row in &table.payments {
        if row.cells.len() > width {
            return Err(row.error(
                "the row has more cells than the titles or the other rows, so its memo is unclear; title every column, \
                 and quote cells that contain the separator",
            ));
        }
        if row.cell(column).contains(char::is_control) {
            return Err(row.error("the memo has a line break or another control character"));
        }
        memos.insert(row.line, row.cell(column).to_owned());
    }
    let rows = table.rows.iter_mut().filter(|row| memos.contains_key(&row.line));
    for row in rows.chain(&mut table.payments) {
        row.cells.get_mut(column).into_iter().for_each(String::clear);
    }
    Ok(memos)
}

/// Returns whether the title of a column announces memos.
pub(super) fn is_announced(title: &str) -> bool {
    has_word(title, MEMOS)
}
