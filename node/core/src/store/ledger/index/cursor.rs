//! Reads a range of several runs as one sorted sequence (a k-way merge).

use super::batch::{Batch, order};
use super::manifest::Count;
use super::table::{RunTable, Walk};
use super::{Order, is_tombstone};
use redb::{ReadableTable, Value};
use std::ops::Bound;

/// The first and the last key of a range.
pub type Keys<'a, const N: usize> = (Bound<&'a [u8; N]>, Bound<&'a [u8; N]>);
/// The range of all keys.
pub(super) const fn all_keys<const N: usize>() -> Keys<'static, N> {
    (Bound::Unbounded, Bound::Unbounded)
}

/// Returns the key of a bound, if it has one.
pub(super) const fn key_of<const N: usize>(bound: Bound<&[u8; N]>) -> Option<&[u8; N]> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
    }
}

/// The rest of a range in one run.
struct Cursor<'a, const N: usize> {
    /// The further chunks, or `None` if they are beyond the range.
    walk: Option<Walk<'a, N>>,
    /// The rows of the present chunk that are in the range, in the order of reading.
    rows: Batch<N>,
    at: usize,
    passed: Count,
}

/// The rows of a range in some runs.
pub(super) struct Merged<'a, const N: usize> {
    /// The runs, newest first.
    cursors: Vec<Cursor<'a, N>>,
    start: Bound<[u8; N]>,
    end: Bound<[u8; N]>,
    order: Order,
}

impl<'a, const N: usize> Merged<'a, N> {
    /// Begins to read runs, which must come newest first.
    pub(super) fn new<P, Q, V>(
        tables: impl IntoIterator<Item = &'a RunTable<P, Q>>,
        (start, end): Keys<'_, N>,
        order: Order,
    ) -> Result<Self, redb::Error>
    where
        P: ReadableTable<&'static [u8; N], &'static [u8]> + 'a,
        Q: ReadableTable<&'static [u8; N], V> + 'a,
        V: Value + 'static,
    {
        let first = key_of(if order == Order::Ascending { start } else { end });
        let mut cursors = Vec::new();
        for table in tables {
            let walk = Some(table.walk(first, order)?);
            cursors.push(Cursor { walk, rows: Batch::default(), at: 0, passed: Count::default() });
        }
        Ok(Self { cursors, start: start.cloned(), end: end.cloned(), order })
    }

    /// Exchanges `rows` for those that the newest run has read ahead and not yet given.
    pub(super) fn swap_newest(&mut self, rows: &mut Batch<N>) {
        if let Some(newest) = self.cursors.first_mut() {
            newest.rows.remove_first(std::mem::take(&mut newest.at));
            std::mem::swap(&mut newest.rows, rows);
        }
    }

    /// Returns the number of rows that each run has given so far, newest first.
    pub(super) fn passed(&self) -> impl Iterator<Item = Count> {
        self.cursors.iter().map(|cursor| cursor.passed)
    }

    /// Passes the next key in all runs. Returns it with its newest value, and whether an older run has it too.
    pub(super) fn next<V: Value>(&mut self) -> Result<Option<Found<'_, N>>, redb::Error> {
        let mut newest: Option<(usize, [u8; N])> = None;
        let mut has_older = false;
        for (number, cursor) in self.cursors.iter_mut().enumerate() {
            if cursor.at == cursor.rows.len() {
                cursor.refill((self.start.as_ref(), self.end.as_ref()), self.order)?;
            }
            let Some(key) = cursor.rows.key(cursor.at) else { continue };
            match newest.as_ref().map(|(_, other)| order(key, other)) {
                Some(rank) if rank.is_eq() => has_older = true,
                Some(rank) if rank.is_gt() == (self.order == Order::Ascending) => {}
                _ => {
                    newest = Some((number, *key));
                    has_older = false;
                }
            }
        }
        let Some((number, key)) = newest else { return Ok(None) };
        let mut found = None;
        let candidates = self.cursors.iter_mut().skip(number).take(if has_older { usize::MAX } else { 1 });
        for cursor in candidates {
            if let Some((_, value)) = cursor.rows.row(cursor.at).filter(|(other, _)| **other == key) {
                cursor.at += 1;
                cursor.passed.add(is_tombstone::<V>(value));
                found.get_or_insert(Found { key, value, has_older });
            }
        }
        Ok(found)
    }
}

/// The newest row of a key.
pub(super) struct Found<'a, const N: usize> {
    pub(super) key: [u8; N],
    pub(super) value: &'a [u8],
    pub(super) has_older: bool,
}

impl<const N: usize> Cursor<'_, N> {
    /// Reads on to the next chunk that has rows in a range, if there is one.
    fn refill(&mut self, (start, end): Keys<'_, N>, order: Order) -> Result<(), redb::Error> {
        self.rows.clear();
        self.at = 0;
        while let Some(walk) = self.walk.as_mut().filter(|_| self.rows.is_empty()) {
            let mut may_go_on = false;
            walk(&mut |chunk| {
                let within = chunk.within(start, end);
                let mut copy = |at| chunk.row(at).map(|(key, value)| self.rows.push(*key, value));
                if order == Order::Ascending {
                    may_go_on = within.end == chunk.keys.len();
                    within.into_iter().try_for_each(copy)
                } else {
                    may_go_on = within.start == 0;
                    within.rev().try_for_each(&mut copy)
                }
            })?;
            if !may_go_on {
                self.walk = None;
            }
        }
        Ok(())
    }
}
