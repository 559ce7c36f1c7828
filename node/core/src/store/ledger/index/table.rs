//! The table of one run, read as a sequence of chunks whether it is packed or plain.

use super::batch::{Batch, order};
use super::chunk::{Chunk, encode};
use super::manifest::{Count, Run};
use super::{Order, is_tombstone};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTable, Table, TableDefinition, Value, WriteTransaction};
use std::ops::{Bound, Range};

/// Number of chunks that one cursor inserts. It collects them behind the table's last chunk, in a buffer that grows by
/// doubling. So they fill 128 kB, which stay in the processor's cache; redb itself would go on to 2 MB.
const CHUNKS_PER_CURSOR: usize = 31;

type Key<const N: usize> = &'static [u8; N];
type Bytes = &'static [u8];

/// A table with a chunk in each value, or with one row.
pub(super) enum RunTable<P, Q> {
    Packed(P),
    Plain(Q),
}

pub(super) type ReadTable<const N: usize, V> = RunTable<ReadOnlyTable<Key<N>, Bytes>, ReadOnlyTable<Key<N>, V>>;
pub(super) type WriteTable<'a, const N: usize, V> = RunTable<Table<'a, Key<N>, Bytes>, Table<'a, Key<N>, V>>;

/// The reader of one chunk.
type Visit<'v, const N: usize> = &'v mut dyn FnMut(Chunk<'_, N>) -> Result<(), redb::Error>;
/// A function that shows a reader the next chunk of a table. It returns `false` if there is none.
pub(super) type Walk<'a, const N: usize> = Box<dyn FnMut(Visit<'_, N>) -> Result<bool, redb::Error> + 'a>;

impl<P, Q> RunTable<P, Q> {
    /// Returns the chunks in an order, from the one that may have `key` on, or all of them.
    pub(super) fn walk<const N: usize, V: Value + 'static>(
        &self,
        key: Option<&[u8; N]>,
        order: Order,
    ) -> Result<Walk<'_, N>, redb::Error>
    where
        P: ReadableTable<Key<N>, Bytes>,
        Q: ReadableTable<Key<N>, V>,
    {
        Ok(match self {
            Self::Packed(table) => Box::new(walk(table, true, key, order)?),
            Self::Plain(table) => Box::new(walk(table, false, key, order)?),
        })
    }

    /// Shows a reader the chunk that may have `key`, if there is one.
    pub(super) fn find<const N: usize, V: Value + 'static>(
        &self,
        key: &[u8; N],
        visit: Visit<'_, N>,
    ) -> Result<bool, redb::Error>
    where
        P: ReadableTable<Key<N>, Bytes>,
        Q: ReadableTable<Key<N>, V>,
    {
        match self {
            Self::Packed(table) => walk(table, true, Some(key), Order::Ascending)?(visit),
            Self::Plain(table) => walk(table, false, Some(key), Order::Ascending)?(visit),
        }
    }
}

fn walk<'a, const N: usize, V: Value + 'static, T: ReadableTable<Key<N>, V>>(
    table: &'a T,
    is_packed: bool,
    key: Option<&[u8; N]>,
    order: Order,
) -> Result<impl FnMut(Visit<'_, N>) -> Result<bool, redb::Error> + use<'a, N, V, T>, redb::Error> {
    let mut cursor = match (key, order) {
        (None, Order::Descending) => table.upper_bound(Bound::<&[u8; N]>::Unbounded)?,
        _ => table.lower_bound(key.map_or(Bound::Unbounded, Bound::Included))?,
    };
    if order == Order::Descending {
        // The cursor stands before the chunk that may have the key.
        cursor.next()?;
    }
    Ok(move |visit: Visit<'_, N>| {
        let entry = if order == Order::Ascending { cursor.next()? } else { cursor.prev()? };
        let Some((key, value)) = entry else { return Ok(false) };
        let value = value.value();
        let bytes = V::as_bytes(&value);
        let bytes = bytes.as_ref();
        visit(if is_packed { Chunk::parse(key.value(), bytes)? } else { Chunk::single(key.value(), bytes) })?;
        Ok(true)
    })
}

impl<const N: usize, V: Value + 'static> ReadTable<N, V> {
    pub(super) fn read(transaction: &ReadTransaction, index: &str, run: Run) -> Result<Self, redb::Error> {
        let name = run.table_name(index);
        Ok(if run.is_packed() {
            Self::Packed(transaction.open_table(TableDefinition::new(&name))?)
        } else {
            Self::Plain(transaction.open_table(TableDefinition::new(&name))?)
        })
    }
}

impl<'a, const N: usize, V: Value + 'static> WriteTable<'a, N, V> {
    pub(super) fn write(transaction: &'a WriteTransaction, index: &str, run: Run) -> Result<Self, redb::Error> {
        let name = run.table_name(index);
        Ok(if run.is_packed() {
            Self::Packed(transaction.open_table(TableDefinition::new(&name))?)
        } else {
            Self::Plain(transaction.open_table(TableDefinition::new(&name))?)
        })
    }

    /// Removes all rows up to a key.
    pub(super) fn remove_through(&mut self, last: &[u8; N]) -> Result<(), redb::Error> {
        match self {
            Self::Packed(table) => table.retain_in::<&[u8; N], _>(..=last, |_, _| false)?,
            Self::Plain(table) => table.retain_in::<&[u8; N], _>(..=last, |_, _| false)?,
        }
        self.thin(last, |key| order(key, last).is_le(), &mut Count::default()).map(drop)
    }

    /// Removes those of some keys, which are in order, that the run has. Returns their number.
    pub(super) fn remove(&mut self, mut keys: &[[u8; N]]) -> Result<Count, redb::Error> {
        let mut removed = Count::default();
        while let Some(first) = keys.first() {
            let is_listed = |key: &[u8; N]| keys.binary_search_by(|other| order(other, key)).is_ok();
            let Some(limit) = self.thin(first, is_listed, &mut removed)? else { break };
            (_, keys) = keys.split_at(keys.partition_point(|key| order(key, &limit).is_le()));
        }
        Ok(removed)
    }

    /// Removes some rows from the chunk that may have `key`, and counts them. Returns the limit of that chunk.
    fn thin(
        &mut self,
        key: &[u8; N],
        must_go: impl Fn(&[u8; N]) -> bool,
        removed: &mut Count,
    ) -> Result<Option<[u8; N]>, redb::Error> {
        let removed_before = removed.rows;
        let mut kept = Batch::default();
        let mut limit = None;
        self.find(key, &mut |chunk| {
            limit = Some(*chunk.limit);
            for at in 0..chunk.keys.len() {
                match chunk.row(at)? {
                    (key, value) if must_go(key) => removed.add(is_tombstone::<V>(value)),
                    (key, value) => kept.push(*key, value),
                }
            }
            Ok(())
        })?;
        match (self, limit.filter(|_| removed.rows > removed_before)) {
            (_, None) => {}
            (Self::Plain(table), Some(limit)) => drop(table.remove(&limit)?),
            (Self::Packed(table), Some(limit)) => {
                // Unlike a replacement, this lets redb put a chunk that has become small into its neighbour's page.
                table.remove(&limit)?;
                let mut bytes = Vec::new();
                if let Some(last) = encode(&kept, 0..kept.len(), &mut bytes) {
                    table.insert(last, bytes.as_slice())?;
                }
            }
        }
        Ok(limit)
    }
}

/// Adds chunks of a batch to a packed table, above all that it has. A cursor spares each the search from the root,
/// and the rebuilding of its branch page.
pub(super) fn append_chunks<const N: usize>(
    transaction: &WriteTransaction,
    name: &str,
    batch: &Batch<N>,
    chunks: &[Range<usize>],
) -> Result<(), redb::Error> {
    let mut table = transaction.open_table(TableDefinition::<Key<N>, Bytes>::new(name))?;
    let mut bytes = Vec::new();
    for chunks in chunks.chunks(CHUNKS_PER_CURSOR) {
        let mut end = table.upper_bound_mut(Bound::<&[u8; N]>::Unbounded)?;
        for positions in chunks {
            if let Some(last) = encode(batch, positions.clone(), &mut bytes) {
                end.insert_before(last, bytes.as_slice())?;
            }
        }
        end.close()?;
    }
    Ok(())
}
