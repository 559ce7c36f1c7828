//! Moves the rows of several runs into one, a piece at a time, and finishes runs.

use super::batch::Batch;
use super::chunk::divide;
use super::cursor::{Merged, all_keys};
use super::filter::{Filter, subject};
use super::manifest::{Count, Group, Run};
use super::table::{WriteTable, append_chunks};
use super::{Index, Order, filters_name, is_tombstone};
use crate::store::database::schema::META;
use crate::store::database::{STEP_ROWS, SteppedWrite, checksum};
use crate::store::ledger::tables::{META_STATE, UTXO_BYTES_TYPICAL};
use redb::{ReadableTable, TableDefinition, TableHandle, Value, WriteTransaction};

/// Number of rows that a merge holds in memory, about 3 MB.
const PIECE_ROWS: u64 = 16 * STEP_ROWS as u64;
/// Number of rows of the largest run with a filter, which has 8 MB. Larger runs are few, and without their filters the
/// memory of a node does not grow with its ledger. Tests reach it with a few rows.
const FILTERED_ROWS_MAX: u64 = if cfg!(test) { 300 } else { 6_000_000 };

/// Writes rows that are in order to the end of a run.
pub(super) fn extend<const N: usize>(
    write: &mut SteppedWrite<'_>,
    table: &str,
    batch: &Batch<N>,
) -> Result<(), redb::Error> {
    write.in_steps(&divide(batch), |step, chunks| append_chunks(step, table, batch, chunks))
}

/// Goes on with the merge of a group, for about `budget` rows. A tombstone in the oldest group has nothing left to hide.
///
/// `unwritten` has the rows of the newest input, if its table is still empty. It loses those that are merged.
pub(super) fn advance<const N: usize, V: Value + 'static>(
    write: &mut SteppedWrite<'_>,
    index: Index<N, V>,
    group: &mut Group,
    is_oldest: bool,
    mut budget: u64,
    unwritten: &mut Batch<N>,
) -> Result<(), redb::Error> {
    let name = index.name();
    let sum = |part: fn(Count) -> u64| group.inputs.iter().map(|input| part(input.count)).sum::<u64>();
    // In the oldest group, each tombstone vanishes together with a row.
    let lasting = sum(|count| count.rows).saturating_sub(if is_oldest { 2 * sum(|count| count.tombstones) } else { 0 });
    let rows = usize::try_from(lasting.min(budget).min(PIECE_ROWS)).unwrap_or_default();
    let mut piece = Batch::with_capacity(rows, V::fixed_width().unwrap_or(UTXO_BYTES_TYPICAL));
    while !group.inputs.is_empty() && budget > 0 {
        let rows = budget.min(PIECE_ROWS);
        budget -= rows;
        let last = take(write, index, group, is_oldest, rows, unwritten, &mut piece)?;
        extend(write, &group.run.table_name(name), &piece)?;
        match last {
            Some(last) => {
                for &input in &group.inputs {
                    WriteTable::<N, V>::write(write, name, input)?.remove_through(&last)?;
                }
            }
            None => {
                group.inputs.drain(..).try_for_each(|input| delete(write, name, input))?;
                finish(write, index, group.run)?;
            }
        }
    }
    Ok(())
}

/// Reads up to `rows` keys of a group's inputs, puts the rows that last into `piece`, and adjusts the counts. Returns the
/// last of those keys, or `None` if no other is left.
fn take<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
    group: &mut Group,
    is_oldest: bool,
    rows: u64,
    unwritten: &mut Batch<N>,
    piece: &mut Batch<N>,
) -> Result<Option<[u8; N]>, redb::Error> {
    let open = |input: &Run| WriteTable::<N, V>::write(transaction, index.name(), *input);
    let tables = group.inputs.iter().rev().map(open).collect::<Result<Vec<_>, _>>()?;
    let mut merged = Merged::new(&tables, all_keys(), Order::Ascending)?;
    let has_unwritten = !unwritten.is_empty();
    merged.swap_newest(unwritten);
    let mut last = None;
    piece.clear();
    for _ in 0..rows {
        let Some(found) = merged.next::<V>()? else {
            last = None;
            break;
        };
        last = Some(found.key);
        let is_tombstone = is_tombstone::<V>(found.value);
        if !(is_tombstone && (found.has_older || is_oldest)) {
            piece.push(found.key, found.value);
            group.run.count.add(is_tombstone);
        }
    }
    // Rows that were read ahead from a table are still there.
    if has_unwritten {
        merged.swap_newest(unwritten);
    }
    for (input, passed) in group.inputs.iter_mut().rev().zip(merged.passed()) {
        input.count.subtract(passed);
    }
    // Opening a lost table has created an empty one, whose rows must not pass for merged.
    if let Some(short) = group.inputs.iter().find(|input| last.is_none() && input.count.rows > 0) {
        return Err(redb::Error::Corrupted(format!("its table {} lacks rows", short.table_name(index.name()))));
    }
    Ok(last)
}

/// Gives a run that is complete its filter.
pub(super) fn finish<const N: usize, V: Value + 'static>(
    transaction: &WriteTransaction,
    index: Index<N, V>,
    run: Run,
) -> Result<(), redb::Error> {
    let Count { rows: rows @ 1..=FILTERED_ROWS_MAX, .. } = run.count else { return Ok(()) };
    // The state has the hash of the last block, which nobody knew when the keys were chosen.
    let seed = transaction.open_table(META)?.get(META_STATE)?.map_or(0, |state| checksum(state.value()) as u64);
    let mut filter = Filter::new(rows, seed ^ run.number);
    let table = WriteTable::<N, V>::write(transaction, index.name(), run)?;
    let mut walk = table.walk(None, Order::Ascending)?;
    while walk(&mut |chunk| {
        // The outputs of one payment, and the rows of one owner, need only one hash.
        let by_subject = chunk.keys.chunk_by(|one, other| subject(one) == subject(other));
        by_subject.filter_map(<[_]>::first).for_each(|key| filter.insert(key));
        Ok(())
    })? {}
    let name = filters_name(index.name());
    transaction.open_table(TableDefinition::<u64, &[u8]>::new(&name))?.insert(run.number, filter.bytes())?;
    Ok(())
}

/// Deletes a run with its filter.
pub(super) fn delete(transaction: &WriteTransaction, index: &str, run: Run) -> Result<(), redb::Error> {
    transaction.delete_table(TableDefinition::<(), ()>::new(&run.table_name(index)))?;
    transaction.open_table(TableDefinition::<u64, &[u8]>::new(&filters_name(index)))?.remove(run.number)?;
    Ok(())
}
