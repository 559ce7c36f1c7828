//! Reads the runs of an index as one table.

use super::cursor::{Keys, Merged, all_keys, key_of};
use super::filter::{Filter, subject};
use super::manifest::{Manifest, Run};
use super::table::ReadTable;
use super::{Index, Order, filters_name, is_tombstone};
use crate::store::StoreFile;
use crate::store::database::schema::META;
use redb::{ReadOnlyTable, ReadTransaction, ReadableTableMetadata, TableDefinition, TableError, TableHandle, Value};
use smallvec::SmallVec;
use std::marker::PhantomData;
use std::ops::Bound;
use std::sync::{Arc, OnceLock};

/// A key with its value.
pub type Row<const N: usize, V> = ([u8; N], Cell<V>);

/// The value of a row. That of a coin needs no allocation.
pub struct Cell<V>(SmallVec<[u8; 48]>, PhantomData<V>);

impl<V: Value> Cell<V> {
    /// Returns the value of a row, or `None` for a tombstone.
    #[inline]
    fn of(bytes: &[u8]) -> Option<Self> {
        (!is_tombstone::<V>(bytes)).then(|| Self(SmallVec::from_slice(bytes), PhantomData))
    }

    pub fn value(&self) -> V::SelfType<'_> {
        V::from_bytes(&self.0)
    }
}

/// An index as of one transaction.
pub struct View<const N: usize, V: Value + 'static> {
    pub index: Index<N, V>,
    /// The runs that have rows, newest first.
    runs: Vec<OpenRun<N, V>>,
    filters: Option<ReadOnlyTable<u64, &'static [u8]>>,
    /// Number of rows and tombstones.
    pub rows: u64,
}

struct OpenRun<const N: usize, V: Value + 'static> {
    run: Run,
    table: ReadTable<N, V>,
    /// Its filter, if it has one, once a search has read that. A start then reads only those that it needs.
    filter: Arc<OnceLock<Option<Filter>>>,
}

fn if_exists<T>(table: Result<T, TableError>) -> Result<Option<T>, redb::Error> {
    match table {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        table => Ok(Some(table?)),
    }
}

impl<const N: usize, V: Value + 'static> View<N, V> {
    /// Opens an index that every ledger has. `earlier` is a view of the same open database, whose filters it shares.
    pub fn open(
        transaction: &ReadTransaction,
        index: Index<N, V>,
        earlier: Option<&Self>,
    ) -> Result<Self, redb::Error> {
        if Manifest::stored(&transaction.open_table(META)?, index.name())?.is_none() {
            transaction.open_table(index)?;
        }
        Self::open_or_empty(transaction, index, earlier)
    }

    /// Opens an index that the ledger of an earlier program may lack.
    pub(crate) fn open_or_empty(
        transaction: &ReadTransaction,
        index: Index<N, V>,
        earlier: Option<&Self>,
    ) -> Result<Self, redb::Error> {
        let name = index.name();
        let rows_of = |name: &str| {
            let table = if_exists(transaction.open_table(TableDefinition::<&[u8; N], V>::new(name)))?;
            Ok(table.map(|table| table.len()).transpose()?)
        };
        let stored = Manifest::stored(&transaction.open_table(META)?, name)?;
        let manifest = stored.map_or_else(|| Manifest::of_plain_tables(name, rows_of), Ok)?;
        let mut runs = Vec::new();
        for &run in manifest.runs().rev().filter(|run| run.count.rows > 0) {
            let known = earlier.and_then(|earlier| earlier.runs.iter().find(|open| open.run.number == run.number));
            // The output of a merge gets its filter only at the end.
            let known = known.filter(|open| open.filter.get().is_some_and(Option::is_some));
            let filter = known.map(|open| Arc::clone(&open.filter)).unwrap_or_default();
            runs.push(OpenRun { run, table: ReadTable::read(transaction, name, run)?, filter });
        }
        let filters = StoreFile::Ledger.read(|| transaction.open_table(TableDefinition::new(&filters_name(name)))).ok();
        Ok(Self { index, rows: runs.iter().map(|open| open.run.count.rows).sum(), runs, filters })
    }

    /// Returns `false` only if a run has no row with the subject of a key. A filter only saves time, so one that cannot
    /// be read counts as none.
    fn may_have(&self, open: &OpenRun<N, V>, key: &[u8; N]) -> bool {
        let filter = open.filter.get_or_init(|| {
            let filters = self.filters.as_ref()?;
            let read = || filters.get(open.run.number)?.map(|row| Filter::parse(row.value())).transpose();
            StoreFile::Ledger.read(read).ok().flatten()
        });
        filter.as_ref().is_none_or(|filter| filter.may_have(key))
    }

    pub fn get(&self, key: &[u8; N]) -> Result<Option<Cell<V>>, redb::Error> {
        let mut found = None;
        for open in &self.runs {
            if found.is_none() && self.may_have(open, key) {
                open.table.find(key, &mut |chunk| {
                    let at = chunk.within(Bound::Included(key), Bound::Unbounded).start;
                    if chunk.keys.get(at) == Some(key) {
                        found = Some(Cell::of(chunk.row(at)?.1));
                    }
                    Ok(())
                })?;
            }
        }
        Ok(found.flatten())
    }

    /// Returns all rows, in ascending order.
    pub fn all(&self) -> Result<Rows<'_, N, V>, redb::Error> {
        self.range(all_keys(), Order::Ascending)
    }

    /// Returns the rows between two bounds.
    pub fn range<'a>(&'a self, keys: Keys<'_, N>, order: Order) -> Result<Rows<'a, N, V>, redb::Error> {
        let ends = key_of(keys.0).zip(key_of(keys.1));
        let of_one_subject = ends.filter(|(first, last)| subject(*first) == subject(*last));
        let mut tables = Vec::new();
        for open in &self.runs {
            if of_one_subject.is_none_or(|(key, _)| self.may_have(open, key)) {
                tables.push(&open.table);
            }
        }
        Ok(Rows(Merged::new(tables, keys, order)?, PhantomData))
    }

    /// Checks that a search finds each row that a scan does: the keys ascend, and count and filter cover them all.
    pub(crate) fn check(&self) -> Result<(), redb::Error> {
        for open in &self.runs {
            let mut walk = open.table.walk(None, Order::Ascending)?;
            let mut rows = 0;
            let mut last = None;
            let mut is_sound = true;
            while walk(&mut |chunk| {
                for key in chunk.keys {
                    is_sound &= last.replace(*key) < Some(*key) && key <= chunk.limit && self.may_have(open, key);
                    rows += 1;
                }
                last = Some(*chunk.limit);
                Ok(())
            })? {}
            if !is_sound || rows != open.run.count.rows {
                let name = open.run.table_name(self.index.name());
                return Err(redb::Error::Corrupted(format!("searches would miss rows of its table {name}")));
            }
        }
        Ok(())
    }
}

/// The rows of a range, merged from all runs.
pub struct Rows<'a, const N: usize, V>(Merged<'a, N>, PhantomData<V>);

impl<const N: usize, V: Value> Iterator for Rows<'_, N, V> {
    type Item = Result<Row<N, V>, redb::Error>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let found = match self.0.next::<V>() {
                Ok(found) => found?,
                Err(error) => return Some(Err(error)),
            };
            if let Some(cell) = Cell::of(found.value) {
                return Some(Ok((found.key, cell)));
            }
        }
    }
}
