//! The containers behind the pool: a slab with a repeatable order, a queue of txids, and sets of pairs.

use crate::hash::Txid;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hash, Hasher};
use hashbrown::{DefaultHashBuilder, HashTable};

/// A row of a [`Table`].
pub(super) trait Row: Default {
    /// Returns whether the row holds no information.
    fn is_blank(&self) -> bool;
}

/// A slab with a hash index, which drops blank rows. It never exposes its internal order, so runs repeat.
///
/// Places are reused in the order in which they became free. Payments leave about as they came, and votes and blocks
/// name them in that order too, so the rules walk through memory instead of jumping around in it.
#[derive(Clone, Debug)]
pub(super) struct Table<K, R> {
    rows: Vec<(K, R)>,
    /// The places of the blank rows.
    free: VecDeque<usize>,
    /// The places of all others.
    index: HashTable<usize>,
    hasher: DefaultHashBuilder,
}

impl<K, R> Default for Table<K, R> {
    fn default() -> Self {
        Self { rows: Vec::new(), free: VecDeque::new(), index: HashTable::new(), hasher: DefaultHashBuilder::default() }
    }
}

impl<K: Copy + Ord + Hash, R: Row> Table<K, R> {
    pub fn len(&self) -> usize {
        self.index.len()
    }

    pub fn get(&self, key: &K) -> Option<&R> {
        let has_key = |at: &usize| self.rows.get(*at).is_some_and(|(other, _)| other == key);
        self.rows.get(*self.index.find(self.hasher.hash_one(key), has_key)?).map(|(_, row)| row)
    }

    /// Changes a row, starting from a blank one if there is none.
    pub fn update<T>(&mut self, key: &K, change: impl FnOnce(&mut R) -> T) -> T {
        let Self { rows, free, index, hasher } = self;
        let has_key = |at: &usize| rows.get(*at).is_some_and(|(other, _)| other == key);
        let hash_at = |at: &usize| rows.get(*at).map_or(0, |(other, _)| hasher.hash_one(other));
        let end = rows.len();
        let place =
            index.entry(hasher.hash_one(key), has_key, hash_at).or_insert_with(|| free.pop_front().unwrap_or(end));
        let at = *place.get();
        if at == end {
            rows.push((*key, R::default()));
        }
        let Some((owner, row)) = rows.get_mut(at) else { unreachable!("each place has a row") };
        *owner = *key;
        let result = change(row);
        if row.is_blank() {
            place.remove();
            free.push_back(at);
        }
        result
    }

    /// Changes every row, and frees the room of a table that has shrunk.
    pub(crate) fn update_all(&mut self, change: fn(&mut R)) {
        for (key, mut row) in core::mem::take(self).rows {
            change(&mut row);
            if !row.is_blank() {
                self.update(&key, |blank| *blank = row);
            }
        }
    }

    /// Returns the values that `pick` finds in the rows, sorted by key.
    pub fn select<'a, T>(&'a self, pick: impl Fn(&'a R) -> Option<T>) -> Vec<(K, T)> {
        let rows = self.rows.iter().filter(|(_, row)| !row.is_blank());
        let mut found: Vec<_> = rows.filter_map(|(key, row)| Some((*key, pick(row)?))).collect();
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

/// Returns the txids that a set pairs with `key`, in order.
pub(super) fn paired<K: Copy + Ord>(pairs: &BTreeSet<(K, Txid)>, key: K) -> impl Iterator<Item = Txid> {
    pairs.range((key, Txid([0; 32]))..=(key, Txid([255; 32]))).map(|(_, txid)| *txid)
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
