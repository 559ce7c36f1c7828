//! Tracks the missing parts of a snapshot download.

use crate::mutex::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The missing parts, each with the number of peers fetching it. A part goes to a second peer only
/// when no unassigned part is left, so a slow peer delays only its own share.
#[derive(Debug)]
pub(super) struct Missing(Mutex<BTreeMap<u8, usize>>);

impl Missing {
    pub(super) fn new(parts: impl Iterator<Item = u8>) -> Self {
        Self(Mutex::new(parts.map(|part| (part, 0)).collect()))
    }

    /// Returns the number of missing parts.
    pub(super) fn count(&self) -> usize {
        lock(&self.0).len()
    }

    /// Returns the next part to fetch, or `None` if none is missing.
    pub(super) fn begin(&self) -> Option<u8> {
        let mut missing = lock(&self.0);
        let (part, fetched_by) = missing.iter_mut().min_by_key(|(_, fetched_by)| **fetched_by)?;
        *fetched_by += 1;
        Some(*part)
    }

    /// Records that a peer failed to deliver a part.
    pub(super) fn give_up(&self, part: u8) {
        if let Some(fetched_by) = lock(&self.0).get_mut(&part) {
            *fetched_by = fetched_by.saturating_sub(1);
        }
    }

    /// Records that a part has arrived. Returns whether it was still missing.
    pub(super) fn arrived(&self, part: u8) -> bool {
        lock(&self.0).remove(&part).is_some()
    }
}

#[cfg(test)]
mod tests {
    //! Tests of assigning snapshot parts to peers (D-21).

    use super::*;

    #[test]
    fn a_part_is_fetched_twice_only_when_no_other_is_left_d_21() {
        let missing = Missing::new([3, 5, 8].into_iter());
        let begun: Vec<_> = (0..4).filter_map(|_| missing.begin()).collect();
        assert_eq!(begun, [3, 5, 8, 3]);
        missing.give_up(5);
        assert_eq!(missing.begin(), Some(5), "it is no longer being fetched");
        assert!(missing.arrived(3));
        assert!(!missing.arrived(3), "the second copy is of no use");
        assert_eq!(missing.count(), 2);
        assert!(missing.arrived(5) && missing.arrived(8));
        assert_eq!(missing.begin(), None);
    }
}
