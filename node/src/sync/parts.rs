//! Which parts of a snapshot are still to be fetched, and by how many.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The parts that are not here yet, each with the number of peers that it is fetched from. A part is fetched from a second peer only when no
/// other one is left: so a slow peer costs its own share of time.
#[derive(Debug)]
pub(super) struct Missing(Mutex<BTreeMap<u8, usize>>);

impl Missing {
    pub(super) fn new(parts: impl Iterator<Item = u8>) -> Self {
        Self(Mutex::new(parts.map(|part| (part, 0)).collect()))
    }

    /// Returns the number of parts that are not here yet.
    pub(super) fn count(&self) -> usize {
        self.lock().len()
    }

    /// Returns the part to be fetched next, unless all are here.
    pub(super) fn begin(&self) -> Option<u8> {
        let mut missing = self.lock();
        let (part, fetched_by) = missing.iter_mut().min_by_key(|(_, fetched_by)| **fetched_by)?;
        *fetched_by += 1;
        Some(*part)
    }

    /// Notes that a peer did not give a part.
    pub(super) fn give_up(&self, part: u8) {
        if let Some(fetched_by) = self.lock().get_mut(&part) {
            *fetched_by = fetched_by.saturating_sub(1);
        }
    }

    /// Notes that a part is here. Returns whether it was missing until now.
    pub(super) fn arrived(&self, part: u8) -> bool {
        self.lock().remove(&part).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<u8, usize>> {
        // Nothing in this file panics while it holds the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    //! Rules: D-21.

    use super::*;

    #[test]
    fn a_part_is_fetched_twice_only_when_no_other_is_left_d_21() {
        let missing = Missing::new([3, 5, 8].into_iter());
        let begun: Vec<_> = (0..4).filter_map(|_| missing.begin()).collect();
        assert_eq!(begun, [3, 5, 8, 3]);
        missing.give_up(5);
        assert_eq!(missing.begin(), Some(5), "nobody fetches it any more");
        assert!(missing.arrived(3));
        assert!(!missing.arrived(3), "the second copy is of no use");
        assert_eq!(missing.count(), 2);
        assert!(missing.arrived(5) && missing.arrived(8));
        assert_eq!(missing.begin(), None);
    }
}
