//! Indexes whose keys arrive in random order, as a leveled LSM tree of redb tables (`STORE.md` D-34).
//!
//! In a large copy-on-write B-tree, each random row costs a page of 4 kB. So an index has several *levels*, each a table
//! with an eighth of the capacity of the one below. A checkpoint writes to a small level, where its rows share pages.
//! A level that is too full passes a range of adjacent keys down, and those share pages too. Each such *merge* begins
//! where the last one ended, which is where the level is densest.
//!
//! ```text
//! checkpoint ─► history.2   ▒▒▒
//!                            └─► history.1   ▒▒▒▒▒▒▒▒▒▒▒
//!                                               └─► history   ▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒▒
//! ```
//!
//! Merges are part of the checkpoint's write, and move at most twice its rows out of each level. So they need no thread
//! and no recovery of their own, and their time and disk space follow the load, not the size of the ledger.
//!
//! Level 0 is the table of layout version 10. The first new row raises the version of such a ledger.
//!
//! # Invariants
//!
//! - A key never gets another value, and does not return after its removal.
//! - A *tombstone*, which is an empty value in a table of variable width, hides the row in a lower level. Both vanish
//!   when they meet. New rows never go below a level that has any, so a tombstone cannot overtake its row.

#[cfg(test)]
mod tests;
mod view;

pub use view::{Order, View};

use crate::store::database::schema::{LEDGER_VERSION, META, raise_version};
use crate::store::database::{STEP_ROWS, SteppedWrite};
use redb::{ReadableTable, ReadableTableMetadata, Table, TableDefinition, TableHandle, Value, WriteTransaction};
use std::cmp::Ordering;
use std::ops::{Bound, Range};

/// Number of levels. It is part of the file format. With 200 million rows, the highest holds about one checkpoint.
const LEVELS: u32 = 5;
/// Factor between the capacities of two levels. A merge rewrites about half that many rows for each that it moves.
const LEVEL_RATIO: u64 = 8;
/// Number of rows that any level may hold. It is tiny, so that even the ledgers of tests use and merge all levels.
const LEVEL_ROWS_MIN: u64 = 16;
/// Number of adjacent rows that dirty no more pages than one random row, and so count as one in a step.
const ADJACENT_ROWS: usize = 16;

/// An index, given as its level 0. All levels have the same types.
pub type Index<const N: usize, V> = TableDefinition<'static, &'static [u8; N], V>;

/// Rows in memory, with their values in one buffer.
#[derive(Debug, Default)]
pub struct Batch<const N: usize> {
    rows: Vec<([u8; N], Range<usize>)>,
    values: Vec<u8>,
}

impl<const N: usize> Batch<N> {
    /// Creates an empty batch with room for `rows` whose values have about `value_bytes` each.
    pub fn with_capacity(rows: usize, value_bytes: usize) -> Self {
        Self { rows: Vec::with_capacity(rows), values: Vec::with_capacity(rows * value_bytes) }
    }

    /// Adds a row, whose value is in redb's encoding.
    pub fn push(&mut self, key: [u8; N], value: &[u8]) {
        self.rows.push((key, self.values.len()..self.values.len() + value.len()));
        self.values.extend_from_slice(value);
    }

    /// Returns the value of a key. The rows must have been pushed in order.
    pub fn get(&self, key: &[u8; N]) -> Option<&[u8]> {
        let at = self.rows.binary_search_by(|(other, _)| other.cmp(key)).ok()?;
        self.rows.get(at).map(|(_, place)| self.value(place))
    }

    fn value(&self, place: &Range<usize>) -> &[u8] {
        self.values.get(place.clone()).unwrap_or_default()
    }
}

/// Returns the first bytes of a key as a number. Sorting compares these first, which nearly always
/// decides, and spares it a call of `memcmp` or a pointer into another block's memory.
pub fn prefix<const N: usize>(key: &[u8; N]) -> u64 {
    key.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// Compares two keys, by their [`prefix`] first.
pub fn order<const N: usize>(one: &[u8; N], other: &[u8; N]) -> Ordering {
    prefix(one).cmp(&prefix(other)).then_with(|| one.cmp(other))
}

/// Returns the name of the index of which a table is a level, or the table's own.
pub(crate) fn name_of(table: &str) -> &str {
    table.split_once('.').map_or(table, |(index, _)| index)
}

fn level_name(index: &str, level: u32) -> String {
    if level == 0 { index.to_owned() } else { format!("{index}.{level}") }
}

fn is_tombstone<V: Value>(value: &[u8]) -> bool {
    V::fixed_width().is_none() && value.is_empty()
}

/// Adds rows and tombstones to an index, and does their share of the merges.
pub fn insert<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    mut batch: Batch<N>,
) -> Result<(), redb::Error> {
    batch.rows.sort_unstable_by(|(one, _), (other, _)| order(one, other));
    if batch.rows.is_empty() {
        return put(write, index, 0, &batch);
    }
    raise_version(write, LEDGER_VERSION)?;
    let count = batch.rows.len() as u64;
    let bottom_rows = write.open_table(index)?.len()?;
    let capacity = |level| (bottom_rows / LEVEL_RATIO.pow(level)).max(LEVEL_ROWS_MIN);
    // Choose the LSM level for the batch; level 0 is the bottom and the largest. Pass over empty levels that are too
    // small for it, since they would at once merge it downwards. Never write a small batch straight to level 0, so that
    // even tests with little data exercise merging.
    let lowest = if batch.rows.len() > STEP_ROWS { 0 } else { 1 };
    let mut top = LEVELS - 1;
    while top > lowest && capacity(top) < count && open(write, index, top)?.is_empty()? {
        top -= 1;
    }
    put(write, index, top, &batch)?;
    for level in (1..=top).rev() {
        let rows = open(write, index, level)?.len()?;
        if rows > capacity(level) {
            // Merge twice as many rows as arrived, so that a level shrinks when pruning has lowered its capacity.
            merge(write, index, level, rows.min(2 * count) as usize)?;
        }
    }
    Ok(())
}

/// Adds rows that are in order to a table whose keys only rise, and which so needs no other level. A cursor spares each
/// row the search from the root.
pub fn append<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    batch: &Batch<N>,
) -> Result<(), redb::Error> {
    let Some((first, _)) = batch.rows.first() else { return Ok(()) };
    // Fall back to ordinary inserts unless the new keys are above all stored ones. Higher keys are left behind if an
    // earlier release, which does not know this table, has reset the ledger to a lower height.
    if write.open_table(index)?.last()?.is_some_and(|(last, _)| last.value() >= first) {
        return put(write, index, 0, batch);
    }
    let runs: Vec<_> = batch.rows.chunks(ADJACENT_ROWS).collect();
    write.in_steps(&runs, |step, runs| {
        let mut table = step.open_table(index)?;
        let mut end = table.upper_bound_mut(Bound::<&[u8; N]>::Unbounded)?;
        for (key, place) in runs.iter().copied().flatten() {
            end.insert_before(key, V::from_bytes(batch.value(place)))?;
        }
        Ok(end.close()?)
    })
}

/// Removes rows from whichever level has them, without tombstones. That is cheap only for keys that lie close together.
pub(crate) fn erase<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    keys: &[[u8; N]],
) -> Result<(), redb::Error> {
    for level in levels_of(write, index.name())? {
        write.in_steps(keys, |step, keys| {
            let mut table = open(step, index, level)?;
            keys.iter().try_for_each(|key| Ok(table.remove(key).map(drop)?))
        })?;
    }
    Ok(())
}

/// Deletes all levels of an index.
pub fn delete<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
) -> Result<(), redb::Error> {
    for level in 0..LEVELS {
        transaction.delete_table(TableDefinition::<&[u8; N], V>::new(&level_name(index.name(), level)))?;
    }
    Ok(())
}

/// Returns the levels whose tables exist. Opening another would create it.
fn levels_of(transaction: &WriteTransaction, index: &str) -> Result<Vec<u32>, redb::Error> {
    let tables: Vec<_> = transaction.list_tables()?.collect();
    let exists = |name: String| tables.iter().any(|table| table.name() == name);
    Ok((0..LEVELS).filter(|level| exists(level_name(index, *level))).collect())
}

fn open<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
    level: u32,
) -> Result<Table<'_, &'static [u8; N], V>, redb::Error> {
    Ok(transaction.open_table(TableDefinition::new(&level_name(index.name(), level)))?)
}

/// Writes rows that are in order to one level.
fn put<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    level: u32,
    batch: &Batch<N>,
) -> Result<(), redb::Error> {
    write.in_steps(&batch.rows, |step, rows| {
        let mut table = open(step, index, level)?;
        for (key, place) in rows {
            let value = batch.value(place);
            let has_ended = is_tombstone::<V>(value) && (table.remove(key)?.is_some() || level == 0);
            if !has_ended {
                table.insert(key, V::from_bytes(value))?;
            }
        }
        Ok(())
    })
}

/// Moves `count` rows of a level, which must have that many, to the one below.
fn merge<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    level: u32,
    mut count: usize,
) -> Result<(), redb::Error> {
    while count > 0 {
        let batch = take(write, index, level, count.min(STEP_ROWS))?;
        count -= batch.rows.len();
        put(write, index, level - 1, &batch)?;
    }
    Ok(())
}

/// Takes from one to `count` rows out of a level, starting after those that were last taken.
fn take<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
    level: u32,
    count: usize,
) -> Result<Batch<N>, redb::Error> {
    let name = level_name(index.name(), level);
    let mut table = open(transaction, index, level)?;
    let mut meta = transaction.open_table(META)?;
    let mut start = meta.get(name.as_str())?.and_then(|last| last.value().try_into().ok()).unwrap_or([0; N]);
    if table.range::<&[u8; N]>(&start..)?.next().transpose()?.is_none() {
        start = [0; N];
    }
    let mut batch = Batch::default();
    for row in table.range::<&[u8; N]>(&start..)?.take(count) {
        let (key, value) = row?;
        batch.push(*key.value(), V::as_bytes(&value.value()).as_ref());
    }
    let (last, _) = batch.rows.last().ok_or_else(|| redb::Error::Corrupted(format!("its table {name} lacks rows")))?;
    table.retain_in::<&[u8; N], _>(&start..=last, |_, _| false)?;
    meta.insert(name.as_str(), last.as_slice())?;
    Ok(batch)
}
