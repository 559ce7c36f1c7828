//! A bounded map of the most recent values.

use super::comparing::Unhashed;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hash};
use hashbrown::{DefaultHashBuilder, HashTable};

/// The latest values by key; the oldest is forgotten first.
#[derive(Clone, Debug, Hash)]
pub(super) struct Recent<K, V> {
    ring: Vec<(K, V)>,
    /// Position in the ring of the next new key.
    next: usize,
    max: usize,
    /// Position of each key in the ring, so that keys are stored only once.
    positions: Unhashed<HashTable<usize>>,
    hasher: Unhashed<DefaultHashBuilder>,
}

impl<K: Eq + Hash, V> Recent<K, V> {
    /// Remembers up to `max` values, which must be at least one.
    pub fn new(max: usize) -> Self {
        Self { ring: Vec::new(), next: 0, max, positions: Unhashed::default(), hasher: Unhashed::default() }
    }

    /// Makes room for `count` more keys at once, instead of rehashing repeatedly.
    pub fn reserve(&mut self, count: usize) {
        let count = count.min(self.max - self.ring.len());
        self.ring.reserve(count);
        let hash_at = |at: &usize| self.ring.get(*at).map_or(0, |(key, _)| self.hasher.hash_one(key));
        self.positions.reserve(count, hash_at);
    }

    pub fn insert(&mut self, key: K, value: V) {
        if let Some(known) = self.position(&key).and_then(|at| self.ring.get_mut(at)) {
            known.1 = value;
            return;
        }
        let hash = self.hasher.hash_one(&key);
        let at = self.next;
        if let Some(oldest) = self.ring.get_mut(at) {
            if let Ok(position) = self.positions.find_entry(self.hasher.hash_one(&oldest.0), |other| *other == at) {
                position.remove();
            }
            *oldest = (key, value);
        } else {
            self.ring.push((key, value));
        }
        let hash_at = |at: &usize| self.ring.get(*at).map_or(0, |(key, _)| self.hasher.hash_one(key));
        self.positions.insert_unique(hash, at, hash_at);
        self.next = (at + 1) % self.max;
    }

    fn position(&self, key: &K) -> Option<usize> {
        let holds_key = |at: &usize| self.ring.get(*at).is_some_and(|(other, _)| other == key);
        self.positions.find(self.hasher.hash_one(key), holds_key).copied()
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.ring.get(self.position(key)?).map(|(_, value)| value)
    }

    pub fn contains(&self, key: &K) -> bool {
        self.position(key).is_some()
    }

    pub fn len(&self) -> usize {
        self.positions.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_latest_keys_are_kept() {
        let mut recent = Recent::new(50);
        for newest in 0..500_usize {
            recent.insert(newest, 0);
            recent.insert(newest, newest);
            let kept = newest.saturating_sub(49)..=newest;
            assert!((0..500).all(|key| recent.get(&key) == kept.contains(&key).then_some(&key)));
            assert_eq!(recent.len(), kept.count());
        }
    }
}
