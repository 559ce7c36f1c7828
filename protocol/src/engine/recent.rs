//! A bounded map of the most recent values.

use alloc::collections::{BTreeMap, VecDeque};

/// The latest values by key; the oldest is forgotten first.
#[derive(Clone, Debug, Hash)]
pub(super) struct Recent<K, V> {
    values: BTreeMap<K, V>,
    order: VecDeque<K>,
    max: usize,
}

impl<K: Ord + Copy, V> Recent<K, V> {
    /// Remembers up to `max` values.
    pub const fn new(max: usize) -> Self {
        Self { values: BTreeMap::new(), order: VecDeque::new(), max }
    }

    pub fn insert(&mut self, key: K, value: V) {
        if self.values.insert(key, value).is_none() {
            self.order.push_back(key);
        }
        while self.values.len() > self.max
            && let Some(oldest) = self.order.pop_front()
        {
            self.values.remove(&oldest);
        }
    }

    pub fn get(&self, key: &K) -> Option<&V> {
        self.values.get(key)
    }

    pub fn contains(&self, key: &K) -> bool {
        self.values.contains_key(key)
    }

    pub fn len(&self) -> usize {
        self.values.len().max(self.order.len())
    }
}
