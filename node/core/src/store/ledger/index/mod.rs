//! Tables whose keys arrive in random order, as size-tiered LSM trees inside redb (`FORMATS.md` D-34).
//!
//! In a large copy-on-write B-tree, each random row costs a page of 4 kB. So a checkpoint writes the rows of an index as
//! a new *run*: a table of its own, whose values are [`chunk`]s of sorted rows. A search asks the runs from the newest
//! on, and their [`filter`]s spare it most of them. To keep the runs few, those of similar size are [`merge`]d, by the
//! rule in [`manifest`].
//!
//! ```text
//!          oldest                                            newest
//! runs:    ▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒   ▓▓▓ ◄─ ▒▒ ▒▒ ▒▒ ▒▒     ▒  ▒  ◄─ checkpoint
//!                                     a merge under way
//! ```
//!
//! A merge *moves* rows, lowest keys first, so that each is in one place at every commit, and none needs room twice. It
//! is a part of the checkpoints, each of which takes it a piece further. So it needs no thread and no recovery of its
//! own, and the time and disk space of a checkpoint follow the load, not the size of the ledger.
//!
//! A run may also be a *plain* table, with one row in each value. The tables of earlier releases are the oldest runs, until
//! a merge takes them. A table that needs no runs is an index that has only a plain one.
//!
//! # Invariants
//!
//! - A key never gets another value, and does not return after its removal.
//! - A *tombstone*, which is an empty value in a table of variable width, hides the row in an older run. Both vanish
//!   when they meet.
//! - A row counts as absent only if each run's intact filter or intact chunk lacks it. A chunk that cannot be read is
//!   an error.

mod batch;
mod chunk;
mod cursor;
mod filter;
mod manifest;
mod merge;
mod table;
#[cfg(test)]
mod tests;
mod view;

pub use batch::{Batch, order, prefix};
pub use view::View;

use crate::store::database::SteppedWrite;
use crate::store::database::schema::META;
use manifest::{Count, Manifest};
use redb::{ReadableTable, ReadableTableMetadata, TableDefinition, TableHandle, Value, WriteTransaction};
use std::ops::Bound;
use table::WriteTable;

/// Number of rows that each merge moves for each new one. A merge of four checkpoints then ends in one.
const MERGED_PER_ROW: u64 = 5;
/// Number of adjacent rows of a plain table that dirty no more pages than one random row, and so count as one in a step.
const ADJACENT_ROWS: usize = 16;

/// An index, given as its plain table.
pub type Index<const N: usize, V> = TableDefinition<'static, &'static [u8; N], V>;

/// The direction in which a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// Returns the name of the index to which a table belongs, or the table's own.
pub(crate) fn name_of(table: &str) -> &str {
    table.split_once('.').map_or(table, |(index, _)| index)
}

/// Returns the name of the table with the filters of an index, by the numbers of their runs.
fn filters_name(index: &str) -> String {
    format!("{index}.filters")
}

fn is_tombstone<V: Value>(value: &[u8]) -> bool {
    V::fixed_width().is_none() && value.is_empty()
}

/// Returns the runs of an index, and whether their list is stored.
fn manifest_of<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
) -> Result<(Manifest, bool), redb::Error> {
    if let Some(stored) = Manifest::stored(&transaction.open_table(META)?, index.name())? {
        return Ok((stored, true));
    }
    let tables: Vec<_> = transaction.list_tables()?.collect();
    let rows_of = |name: &str| {
        // Opening a missing table would create it.
        if !tables.iter().any(|table| table.name() == name) {
            return Ok(None);
        }
        Ok(Some(transaction.open_table(TableDefinition::<&[u8; N], V>::new(name))?.len()?))
    };
    Ok((Manifest::of_plain_tables(index.name(), rows_of)?, false))
}

/// Adds rows and tombstones to an index, and does their share of the merges.
pub fn insert<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    mut batch: Batch<N>,
) -> Result<(), redb::Error> {
    if batch.is_empty() {
        return Ok(());
    }
    batch.sort();
    let mut count = Count::default();
    batch.rows(0..batch.len()).for_each(|(_, value)| count.add(is_tombstone::<V>(value)));
    let (mut manifest, _) = manifest_of(write, index)?;
    let run = manifest.push(count, Vec::new());
    manifest.begin_merge();
    let newest = manifest.groups.len() - 1;
    for (at, group) in manifest.groups.iter_mut().enumerate() {
        let unwritten = if at == newest { &mut batch } else { &mut Batch::default() };
        merge::advance(write, index, group, at == 0, MERGED_PER_ROW * count.rows, unwritten)?;
    }
    // A merge takes the new rows from memory, so only those that it has left are written as a run.
    if let Some(&rest) = manifest.runs().find(|rest| rest.number == run.number) {
        merge::extend(write, &rest.table_name(index.name()), &batch)?;
        merge::finish(write, index, rest)?;
    }
    manifest.store(write, index.name())
}

/// Adds rows that are in order to a plain table whose keys only rise, and which so needs no runs. A cursor spares each
/// row the search from the root.
pub fn append<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    table: TableDefinition<'_, &'static [u8; N], V>,
    batch: &Batch<N>,
) -> Result<(), redb::Error> {
    // Higher keys are left behind if an earlier release, which does not know this table, has reset the ledger.
    let is_rising = write.open_table(table)?.last()?.is_none_or(|(last, _)| Some(last.value()) < batch.key(0));
    let firsts = Vec::from_iter((0..batch.len()).step_by(ADJACENT_ROWS));
    write.in_steps(&firsts, |step, firsts| {
        let mut table = step.open_table(table)?;
        let mut rows = firsts.iter().flat_map(|first| batch.rows(*first..first + ADJACENT_ROWS));
        if !is_rising {
            return rows.try_for_each(|(key, value)| Ok(table.insert(key, V::from_bytes(value)).map(drop)?));
        }
        let mut end = table.upper_bound_mut(Bound::<&[u8; N]>::Unbounded)?;
        rows.try_for_each(|(key, value)| end.insert_before(key, V::from_bytes(value)))?;
        Ok(end.close()?)
    })
}

/// Removes rows from whichever runs have them, without tombstones. That is cheap only for keys that lie close together.
pub(crate) fn erase<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    mut keys: Vec<[u8; N]>,
) -> Result<(), redb::Error> {
    keys.sort_unstable_by(order);
    let (mut manifest, is_stored) = manifest_of(write, index)?;
    write.in_steps(&keys, |step, keys| {
        for run in manifest.runs_mut().filter(|run| run.count.rows > 0) {
            run.count.subtract(WriteTable::<N, V>::write(step, index.name(), *run)?.remove(keys)?);
        }
        Ok(())
    })?;
    // Plain tables without a manifest count their rows themselves, and their owners write to them directly.
    if is_stored { manifest.store(write, index.name()) } else { Ok(()) }
}

/// A run that is written beside an index, in any number of transactions, and then replaces all its rows.
pub struct Staged<const N: usize> {
    index: Index<N, &'static [u8]>,
    rows: u64,
}

impl<const N: usize> Staged<N> {
    pub const fn new(index: Index<N, &'static [u8]>) -> Self {
        Self { index, rows: 0 }
    }

    /// Returns the name of its table.
    pub fn name(&self) -> String {
        format!("next_{}", self.index.name())
    }

    /// Adds rows that are in order, and above all earlier ones.
    pub fn extend(&mut self, transaction: &WriteTransaction, batch: &Batch<N>) -> Result<(), redb::Error> {
        self.rows += batch.len() as u64;
        table::append_chunks(transaction, &self.name(), batch, &chunk::divide(batch))
    }

    /// Makes it the only run of its index. It must have been extended, if only by nothing.
    pub fn adopt(self, transaction: &WriteTransaction) -> Result<(), redb::Error> {
        let name = self.index.name();
        let (mut manifest, _) = manifest_of(transaction, self.index)?;
        delete_tables(transaction, name)?;
        manifest.groups.clear();
        let run = manifest.push(Count { rows: self.rows, tombstones: 0 }, Vec::new());
        rename(transaction, &self.name(), &run.table_name(name))?;
        merge::finish(transaction, self.index, run)?;
        manifest.store(transaction, name)
    }
}

/// Deletes all runs of an index, and their filters.
fn delete_tables(transaction: &WriteTransaction, index: &str) -> Result<(), redb::Error> {
    let tables: Vec<_> = transaction.list_tables()?.filter(|table| name_of(table.name()) == index).collect();
    tables.into_iter().try_for_each(|table| Ok(transaction.delete_table(table).map(drop)?))
}

fn rename(transaction: &WriteTransaction, from: &str, to: &str) -> Result<(), redb::Error> {
    let [from, to] = [from, to].map(TableDefinition::<(), ()>::new);
    Ok(transaction.rename_table(from, to)?)
}
