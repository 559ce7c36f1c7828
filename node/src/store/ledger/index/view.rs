//! Reads the levels of an index as one table.

use super::{Index, LEVELS, is_tombstone, level_name};
use redb::{
    AccessGuard, Range, ReadOnlyTable, ReadTransaction, ReadableTableMetadata, TableDefinition, TableError,
    TableHandle, Value,
};
use std::ops::Bound;

/// A key with its value.
pub type Row<const N: usize, V> = ([u8; N], AccessGuard<'static, V>);

/// The direction in which a range is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// An index as of one transaction.
pub struct View<const N: usize, V: Value + 'static> {
    pub index: Index<N, V>,
    /// The levels that have rows, from the highest.
    levels: Vec<ReadOnlyTable<&'static [u8; N], V>>,
    /// Number of rows and tombstones.
    pub rows: u64,
}

impl<const N: usize, V: Value + 'static> View<N, V> {
    /// Opens an index that every ledger has.
    pub fn open(transaction: &ReadTransaction, index: Index<N, V>) -> Result<Self, redb::Error> {
        transaction.open_table(index)?;
        Self::open_or_empty(transaction, index)
    }

    /// Opens an index that the ledger of an earlier program may lack.
    pub(crate) fn open_or_empty(transaction: &ReadTransaction, index: Index<N, V>) -> Result<Self, redb::Error> {
        let mut view = Self { index, levels: Vec::new(), rows: 0 };
        for level in (0..LEVELS).rev() {
            let table = match transaction.open_table(TableDefinition::new(&level_name(index.name(), level))) {
                Err(TableError::TableDoesNotExist(_)) => continue,
                table => table?,
            };
            if !table.is_empty()? {
                view.rows += table.len()?;
                view.levels.push(table);
            }
        }
        Ok(view)
    }

    pub fn get(&self, key: &[u8; N]) -> Result<Option<AccessGuard<'static, V>>, redb::Error> {
        for level in &self.levels {
            if let Some(value) = level.get(key)? {
                return Ok(Some(value).filter(is_live));
            }
        }
        Ok(None)
    }

    /// Returns all rows, in ascending order.
    pub fn all(&self) -> Result<Rows<N, V>, redb::Error> {
        self.range((Bound::Unbounded, Bound::Unbounded), Order::Ascending)
    }

    /// Returns the rows between two bounds.
    pub fn range(&self, keys: (Bound<&[u8; N]>, Bound<&[u8; N]>), order: Order) -> Result<Rows<N, V>, redb::Error> {
        let mut cursors = Vec::with_capacity(self.levels.len());
        for level in &self.levels {
            let mut cursor = Cursor { head: None, rest: level.range::<&[u8; N]>(keys)? };
            cursor.advance(order)?;
            cursors.push(cursor);
        }
        Ok(Rows { cursors, order })
    }
}

fn is_live<V: Value + 'static>(value: &AccessGuard<'static, V>) -> bool {
    V::fixed_width().is_some() || !is_tombstone::<V>(V::as_bytes(&value.value()).as_ref())
}

/// The rest of a range in one level.
struct Cursor<const N: usize, V: Value + 'static> {
    head: Option<Row<N, V>>,
    rest: Range<'static, &'static [u8; N], V>,
}

impl<const N: usize, V: Value + 'static> Cursor<N, V> {
    fn key(&self) -> Option<&[u8; N]> {
        self.head.as_ref().map(|(key, _)| key)
    }

    /// Reads the next row, and returns the present one.
    fn advance(&mut self, order: Order) -> Result<Option<Row<N, V>>, redb::Error> {
        let next = if order == Order::Ascending { self.rest.next() } else { self.rest.next_back() };
        let next = next.transpose()?.map(|(key, value)| (*key.value(), value));
        Ok(std::mem::replace(&mut self.head, next))
    }
}

/// The rows of a range, merged from all levels.
pub struct Rows<const N: usize, V: Value + 'static> {
    cursors: Vec<Cursor<N, V>>,
    order: Order,
}

impl<const N: usize, V: Value + 'static> Rows<N, V> {
    fn next_row(&mut self) -> Result<Option<Row<N, V>>, redb::Error> {
        loop {
            let keys = self.cursors.iter().filter_map(Cursor::key);
            let next = if self.order == Order::Ascending { keys.min() } else { keys.max() };
            let Some(key) = next.copied() else { return Ok(None) };
            let mut highest = None;
            for cursor in self.cursors.iter_mut().filter(|cursor| cursor.key() == Some(&key)) {
                highest = highest.or(cursor.advance(self.order)?);
            }
            if let Some(row) = highest.filter(|(_, value)| is_live(value)) {
                return Ok(Some(row));
            }
        }
    }
}

impl<const N: usize, V: Value + 'static> Iterator for Rows<N, V> {
    type Item = Result<Row<N, V>, redb::Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_row().transpose()
    }
}
