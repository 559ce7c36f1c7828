//! The rows of a list as CSV: with their txids, or for a further `send-many`.

use crate::chain::history::text_cell;
use crate::keys::{format_time, replace_private};
use crate::payments::payroll::Row;
use crate::text::read_bytes;
use crate::{Chain, Error};
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;
use timecoin_protocol::hash::Txid;

/// Without a byte-order mark, Excel does not read UTF-8.
const TXIDS_TITLES: &str = "\u{feff}id,line,address,amount,memo,txid\n";

fn cells(row: &Row, chain: &Chain) -> String {
    let amount = format_time(row.amount);
    // A list refuses 1.125, whose point may separate thousands.
    let zero = if amount.split_once('.').is_some_and(|(_, decimals)| decimals.len() == 3) { "0" } else { "" };
    format!("{},{amount}{zero},{}", chain.address(&row.to), text_cell(&row.memo, false))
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
pub(super) struct TxidsFile<'a> {
    path: &'a Path,
    /// The list's id, as the first cell of each row.
    id: String,
    /// Whether this run has written rows.
    pub(super) is_begun: bool,
}

impl<'a> TxidsFile<'a> {
    /// Refuses a place that cannot be written, and any file but that of this id. It may be the list itself, or last
    /// month's file, whose txids would pass for those of this list after a kill.
    pub(super) fn new(path: &'a Path, id: &str) -> Result<Self, Error> {
        if !path.exists() {
            replace_private(path, TXIDS_TITLES.as_bytes())?;
        }
        let id = text_cell(id, false);
        let expected = format!("{TXIDS_TITLES}{id},");
        let start = File::open(path).and_then(|file| read_bytes(file.take(expected.len() as u64)));
        let start = start.map_err(Error::io("read", path))?;
        if ![expected.as_bytes(), TXIDS_TITLES.as_bytes()].contains(&start.as_slice()) {
            return Err(Error::input(format!(
                "{} exists and is not overwritten, since it holds no txids of this id; name another file",
                path.display()
            )));
        }
        Ok(Self { path, id, is_begun: false })
    }

    fn text<'r>(&self, rows: impl Iterator<Item = (&'r Row, Option<Txid>)>, chain: &Chain) -> String {
        let line = |(row, txid): (&Row, Option<Txid>)| {
            let txid = txid.map(|txid| txid.to_string()).unwrap_or_default();
            format!("{},{},{},{txid}\n", self.id, row.line, cells(row, chain))
        };
        rows.map(line).collect()
    }

    /// Writes each row with its line in the list, and with its txid if that is known to be final.
    pub(super) fn write<'r>(
        &self,
        rows: impl Iterator<Item = (&'r Row, Option<Txid>)>,
        chain: &Chain,
    ) -> Result<(), Error> {
        Ok(replace_private(self.path, (TXIDS_TITLES.to_owned() + &self.text(rows, chain)).as_bytes())?)
    }

    /// Adds rows that have just been paid, so that a kill leaves them in the file. The first call replaces its rows.
    pub(super) fn append(&mut self, rows: &[(Row, Option<Txid>)], chain: &Chain) -> Result<(), Error> {
        let rows = rows.iter().map(|(row, txid)| (row, *txid));
        if !std::mem::replace(&mut self.is_begun, true) {
            return self.write(rows, chain);
        }
        let file = File::options().append(true).open(self.path);
        file.and_then(|mut file| file.write_all(self.text(rows, chain).as_bytes()))
            .map_err(Error::io("write", self.path))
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
