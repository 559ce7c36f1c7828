//! The containers behind the pool: a hash table with a repeatable order, and a queue of txids.

use crate::hash::Txid;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hash::{Hash, Hasher};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;

/// A row of a [`Table`].
pub(super) trait Row: Default {
    /// Returns whether the row holds no information.
    fn is_blank(&self) -> bool;
}

/// A hash table that drops blank rows. It never exposes its internal order, so runs repeat.
#[derive(Clone, Debug)]
pub(super) struct Table<K, R>(HashMap<K, Box<R>>);

impl<K, R> Default for Table<K, R> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Copy + Ord + Hash, R: Row> Table<K, R> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn get(&self, key: &K) -> Option<&R> {
        self.0.get(key).map(Box::as_ref)
    }

    /// Changes a row, starting from a blank one if there is none.
    pub fn update<T>(&mut self, key: &K, change: impl FnOnce(&mut R) -> T) -> T {
        let mut row = match self.0.entry(*key) {
            Entry::Occupied(row) => row,
            Entry::Vacant(place) => place.insert_entry(Box::default()),
        };
        let result = change(row.get_mut());
        if row.get().is_blank() {
            row.remove();
        }
        result
    }

    /// Changes every row, and frees the room of a table that has shrunk.
    pub(crate) fn update_all(&mut self, change: fn(&mut R)) {
        self.0.retain(|_, row| {
            change(row);
            !row.is_blank()
        });
        self.0.shrink_to(self.0.len() * 4);
    }

    /// Returns the values that `pick` finds in the rows, sorted by key.
    pub fn select<'a, T>(&'a self, pick: impl Fn(&'a R) -> Option<T>) -> Vec<(K, T)> {
        let mut found: Vec<_> = self.0.iter().filter_map(|(key, row)| Some((*key, pick(row)?))).collect();
        found.sort_unstable_by_key(|(key, _)| *key);
        found
    }

    /// Returns the sorted keys of the rows that pass `test`.
    pub fn keys(&self, test: impl Fn(&R) -> bool) -> Vec<K> {
        self.select(|row| test(row).then_some(())).into_iter().map(|(key, ())| key).collect()
    }
}

impl<K: Copy + Ord + Hash, R: Row + Hash> Hash for Table<K, R> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.select(Some).hash(state);
    }
}

/// Txids in order of arrival. Each gets a number that is never used again.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Queue {
    pub txids: BTreeMap<u64, Txid>,
    last: u64,
}

impl Queue {
    pub fn push(&mut self, txid: Txid) -> u64 {
        self.last += 1;
        self.txids.insert(self.last, txid);
        self.last
    }

    pub fn oldest(&self) -> Option<Txid> {
        self.txids.values().next().copied()
    }

    /// Removes the oldest txid if there are more than `max`.
    pub(crate) fn pop_beyond(&mut self, max: usize) -> Option<Txid> {
        (self.txids.len() > max).then(|| self.txids.pop_first())?.map(|(_, txid)| txid)
    }
}
