//! The time limit of a check.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// A deadline after which the model offers no more steps. Needed because stateright ignores its own
/// limit when single-threaded.
#[derive(Debug)]
pub struct Limit {
    ends: Option<Instant>,
    is_lifted: AtomicBool,
    /// Whether the deadline cut the search short.
    is_cut: AtomicBool,
}

impl Limit {
    /// Creates a limit that expires after `time`, or never if it is `None`.
    #[must_use]
    pub fn after(time: Option<Duration>) -> Self {
        let ends = time.and_then(|time| Instant::now().checked_add(time));
        Self { ends, is_lifted: AtomicBool::new(false), is_cut: AtomicBool::new(false) }
    }

    /// Returns whether the time is up, and if so marks the search as incomplete.
    pub fn is_over(&self) -> bool {
        let is_over = self.ends.is_some_and(|ends| ends <= Instant::now()) && !self.is_lifted.load(Ordering::Relaxed);
        if is_over {
            self.is_cut.store(true, Ordering::Relaxed);
        }
        is_over
    }

    /// Returns whether the deadline cut the search short.
    #[must_use]
    pub fn is_cut(&self) -> bool {
        self.is_cut.load(Ordering::Relaxed)
    }

    /// Lifts the limit, so that discovered paths can be replayed.
    pub fn lift(&self) {
        self.is_lifted.store(true, Ordering::Relaxed);
    }
}
