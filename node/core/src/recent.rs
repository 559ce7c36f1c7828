//! A map of the latest keys.

use hashbrown::DefaultHashBuilder;
use indexmap::IndexMap;
use std::hash::Hash;

/// A map in which each new key beyond `MAX` displaces the oldest. It is a ring, so it is written in the order of memory.
#[derive(Debug)]
pub(crate) struct Recent<K, V, const MAX: usize> {
    ring: IndexMap<K, V, DefaultHashBuilder>,
    oldest: usize,
}

impl<K, V, const MAX: usize> Default for Recent<K, V, MAX> {
    fn default() -> Self {
        Self { ring: IndexMap::default(), oldest: 0 }
    }
}

impl<K: Copy + Eq + Hash, V, const MAX: usize> Recent<K, V, MAX> {
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.ring.get(key)
    }

    /// Sets the value of a key. One that is known keeps its age.
    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.ring.len() == MAX && self.ring.replace_index(self.oldest, key).is_ok_and(|old| old != key) {
            self.oldest = (self.oldest + 1) % MAX;
        }
        self.ring.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_latest_keys_are_kept_and_a_repeated_one_displaces_none() {
        let mut recent = Recent::<usize, usize, 5>::default();
        for newest in 0..20_usize {
            recent.insert(newest, 0);
            let kept = newest.saturating_sub(4)..=newest;
            kept.clone().for_each(|key| recent.insert(key, newest));
            assert!((0..20).all(|key| recent.get(&key) == kept.contains(&key).then_some(&newest)));
        }
    }
}
