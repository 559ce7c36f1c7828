//! Reservations that limit a peer's unverified votes (`SPEC.md` N-13) and unread responses (N-16).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The total reserved amount, in bytes or items.
#[derive(Debug, Default)]
pub struct Load(Arc<AtomicUsize>);

/// A reservation in a [`Load`], released on drop.
#[derive(Debug)]
pub struct Room {
    load: Arc<AtomicUsize>,
    amount: usize,
}

impl Load {
    /// Reserves `amount`, unless the total would exceed `max`. Always succeeds if nothing is
    /// reserved.
    #[must_use]
    pub fn room(&self, amount: usize, max: usize) -> Option<Room> {
        let before = self.amount();
        if before > 0 && before.saturating_add(amount) > max {
            return None;
        }
        self.0.fetch_add(amount, Ordering::Relaxed);
        Some(Room { load: Arc::clone(&self.0), amount })
    }

    /// Returns the total reserved amount.
    #[must_use]
    pub fn amount(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.load.fetch_sub(self.amount, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_so_much_is_taken_up_and_anything_fits_where_nothing_is() {
        let load = Load::default();
        let large = load.room(11, 10).expect("one always fits");
        assert!(load.room(1, 10).is_none());
        drop(large);
        let halves = [5, 5].map(|amount| load.room(amount, 10).unwrap());
        assert!(load.room(1, 10).is_none());
        drop(halves);
        assert_eq!(load.amount(), 0);
    }
}
