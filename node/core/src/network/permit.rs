//! Reservations that limit a peer's unverified votes (`SPEC.md` N-13) and unread responses (N-16).

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The total reserved amount, in bytes or items.
#[derive(Debug, Default)]
pub struct Load(Arc<AtomicUsize>);

/// A reservation in a [`Load`], released on drop.
#[derive(Debug)]
pub struct Permit {
    load: Arc<AtomicUsize>,
    amount: usize,
}

impl Load {
    /// Reserves `amount`, unless the total would exceed `max`. Always succeeds if nothing is
    /// reserved.
    #[must_use]
    pub fn try_acquire(&self, amount: usize, max: usize) -> Option<Permit> {
        let before = self.amount();
        if before > 0 && before.saturating_add(amount) > max {
            return None;
        }
        self.0.fetch_add(amount, Ordering::Relaxed);
        Some(Permit { load: Arc::clone(&self.0), amount })
    }

    /// Returns the total reserved amount.
    #[must_use]
    pub fn amount(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

impl Drop for Permit {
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
        let large = load.try_acquire(11, 10).expect("one always fits");
        assert!(load.try_acquire(1, 10).is_none());
        drop(large);
        let halves = [5, 5].map(|amount| load.try_acquire(amount, 10).unwrap());
        assert!(load.try_acquire(1, 10).is_none());
        drop(halves);
        assert_eq!(load.amount(), 0);
    }
}
