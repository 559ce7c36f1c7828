//! The rows of a list as CSV: with their txids, or for a further `send-many`.

use crate::history::text_cell;
use crate::payroll::Row;
use crate::text::read_bytes;
use crate::wallet::{PrivateFileError, format_time, replace_private};
use crate::{Chain, Error};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use timecoin_protocol::hash::Txid;

/// Without a byte-order mark, Excel does not read UTF-8.
const TXIDS_TITLES: &str = "\u{feff}line,address,amount,memo,txid\n";

fn cells(row: &Row, chain: &Chain) -> String {
    format!("{},{},{}", chain.address(&row.to), format_time(row.amount), text_cell(&row.memo, false))
}

/// Returns the memo that a cell stands for. The wallet's own files put apostrophes before text that a spreadsheet would
/// run or alter, and those are no part of it.
pub(super) fn memo_of(cell: String) -> String {
    let plain = cell.strip_prefix('\'').unwrap_or(&cell).replace(";'", ";");
    let is_escaped = plain != cell && text_cell(&plain, false) == format!("\"{}\"", cell.replace('"', "\"\""));
    if is_escaped { plain } else { cell }
}

/// Returns rows as a list that `send-many --memo-column memo` reads.
pub(super) fn list_text<'a>(rows: impl Iterator<Item = &'a Row>, chain: &Chain) -> String {
    rows.fold("\u{feff}address,amount,memo".to_owned(), |text, row| text + "\n" + &cells(row, chain))
}

/// The file of `--txids`.
pub(super) struct TxidsFile<'a>(&'a Path);

impl<'a> TxidsFile<'a> {
    /// Refuses an existing file that this option has not written, such as the list itself, and a place that cannot be
    /// written, so that neither shows only after the payment.
    pub(super) fn new(path: &'a Path) -> Result<Self, Error> {
        if !path.exists() {
            replace_private(path, TXIDS_TITLES.as_bytes())?;
        }
        let start = File::open(path).and_then(|file| read_bytes(file.take(TXIDS_TITLES.len() as u64)));
        if start.map_err(Error::io("read", path))?.as_slice() != TXIDS_TITLES.as_bytes() {
            return Err(PrivateFileError::Exists(path.to_owned()).into());
        }
        Ok(Self(path))
    }

    /// Writes each row with its line in the list, and with its txid if that is known to be final.
    pub(super) fn write<'r>(
        &self,
        rows: impl Iterator<Item = (usize, &'r Row, Option<Txid>)>,
        chain: &Chain,
    ) -> Result<(), Error> {
        let mut text = TXIDS_TITLES.to_owned();
        for (line, row, txid) in rows {
            text +=
                &format!("{line},{},{}\n", cells(row, chain), txid.map(|txid| txid.to_string()).unwrap_or_default());
        }
        Ok(replace_private(self.0, text.as_bytes())?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_written_memo_is_read_back_unchanged() {
        for memo in ["order 17", "007", "=1+1", "'tis", "a;=1", "it's;'ok", "#1001", "\"x\""] {
            let written = text_cell(memo, false);
            let cell = written[1..written.len() - 1].replace("\"\"", "\"");
            assert_eq!(memo_of(cell), memo);
        }
    }
}
