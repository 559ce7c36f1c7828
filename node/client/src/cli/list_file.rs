//! Reads a list of payees for `send-many`, `sign --list` and `status --list`.

use super::paying::free_text;
use super::row_files::memo_of;
use crate::Error;
use crate::chain::history::is_spoiled;
use crate::keys::AmountError;
use crate::payments::order::{ID_FORM, is_id};
use crate::payments::payroll::Row;
use crate::payments::spreadsheet::{Columns, PayeeList, PayeesError, read_list};
use crate::text::{clean_text, decode, read_bytes_within};
use clap::Args;
use encoding_rs::WINDOWS_1252;
use std::fs::File;
use std::path::Path;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::amount::Amount;
use zeroize::Zeroizing;

/// Maximum number of payees in a list.
const ROWS_MAX: usize = 100_000;
/// Largest list, in bytes. It leaves each row 670, for a memo and a spreadsheet's other columns.
const LIST_BYTES_MAX: usize = 64 << 20;
/// The value of `--memo-column` that sends no column.
const NO_COLUMN: &str = "none";

/// Options that say how a list is read.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "List")]
pub struct ListArgs {
    /// A short public note for all payees, at most 80 bytes (256 from rule set 2 on).
    #[arg(long, default_value = "", hide_default_value = true, allow_hyphen_values = true, value_parser = free_text)]
    memo: String,
    /// The column whose amounts are in TIME: its title, or its number from 1.
    #[arg(long, value_name = "COLUMN")]
    amount_column: Option<String>,
    /// The column with each row's public memo: its title, its number from 1, or `none`. Each memo takes a
    /// transaction. A list with a column of references needs this choice.
    #[arg(long, value_name = "COLUMN")]
    memo_column: Option<String>,
    /// The column with each row's own id, which then pays once across all lists. It needs rule set 5.
    #[arg(long, value_name = "COLUMN")]
    pub(super) id_column: Option<String>,
}

/// A list as the user gave it.
pub(super) struct Given {
    pub(super) rows: Vec<Row>,
    pub(super) total: Amount,
    pub(super) amount_column: String,
    pub(super) ignored_columns: Vec<String>,
}

pub(super) fn list_bytes(path: &Path) -> Result<Zeroizing<Vec<u8>>, Error> {
    File::open(path).and_then(|file| read_bytes_within(file, LIST_BYTES_MAX)).map_err(Error::io("read", path))
}

impl ListArgs {
    pub(super) fn memo_column(&self) -> Option<&str> {
        self.memo_column.as_deref().filter(|name| !clean_text(name).eq_ignore_ascii_case(NO_COLUMN))
    }

    /// Reads the `bytes` of the file at `path`. A cell's memo may have `memo_bytes_max` bytes.
    pub(super) fn read(
        &self,
        path: &Path,
        bytes: &[u8],
        network: NetworkKind,
        memo_bytes_max: usize,
    ) -> Result<Given, Error> {
        // Excel saves CSV in a legacy encoding. Addresses and amounts are ASCII in all of them, but a € or £ that was
        // merely replaced would no longer stop a list in another currency.
        let unicode = decode(bytes);
        let is_legacy = unicode.is_err();
        let text = unicode.unwrap_or_else(|_| WINDOWS_1252.decode_without_bom_handling(bytes).0.into_owned().into());
        let read_text = |cell: &str, what: &str| match memo_of(cell.to_owned()) {
            _ if is_legacy && !cell.is_ascii() => {
                Err(format!("the encoding of the {what} is unknown; save the list as \"CSV UTF-8\""))
            }
            _ if is_spoiled(cell) => Err(format!(
                "a spreadsheet has spoiled the {what} {cell}; format its column as text, and enter it anew. If it is \
                 meant, write '{cell}"
            )),
            text => Ok(text),
        };
        let read_memo = |cell: &str| match read_text(cell, "memo")? {
            _ if cell.is_empty() => Ok(self.memo.clone()),
            memo if memo.len() > memo_bytes_max => {
                Err(format!("the memo has {} bytes; at most {memo_bytes_max} fit", memo.len()))
            }
            memo => Ok(memo),
        };
        // It must equal the same id after `--id`.
        let read_id = |cell: &str| match clean_text(&read_text(cell, "id")?) {
            id if is_id(id) => Ok(id.to_owned()),
            _ => Err(ID_FORM.to_owned()),
        };
        let columns = Columns {
            amount: self.amount_column.as_deref(),
            memo: self.memo_column(),
            id: self.id_column.as_deref(),
            read_memo: &read_memo,
            read_id: &read_id,
        };
        let refusal = |defects: Vec<PayeesError>| {
            Error::input(
                Vec::from_iter(defects.iter().map(|defect| format!("{}, {defect}", path.display()))).join("\n"),
            )
        };
        let PayeeList { payees, amount_column, ignored_columns, memos, ids, ignored_memos } =
            read_list(&text, network, columns, ROWS_MAX).map_err(refusal)?;
        if let (Some((number, column)), None) = (ignored_memos, &self.memo_column) {
            return Err(Error::input(format!(
                "{} has references in {column}. Without them, the payees' requests stay open, but memos are public; \
                 add `--memo-column {number}` to send them, or `--memo-column {NO_COLUMN}` to pay without them",
                path.display()
            )));
        }
        let total = Amount::checked_sum(payees.iter().map(|(_, amount)| *amount)).ok_or(AmountError::TooLarge)?;
        let mut ids = ids.into_iter();
        let row = |((to, amount), (line, memo))| Row { memo, id: ids.next(), line, ..Row::new(to, amount) };
        Ok(Given { rows: payees.into_iter().zip(memos).map(row).collect(), total, amount_column, ignored_columns })
    }
}
