//! Counters that any thread may raise.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts events since the start.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Counts one event.
    pub fn count(&self) {
        self.add(1);
    }

    /// Adds `count` events.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the current count.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Counts of messages dropped because a queue was full.
#[derive(Debug, Default)]
pub struct Overload {
    /// Gossip dropped by the verifier queue.
    pub gossip: Counter,
    /// Peer requests dropped by the driver queue or the block server.
    pub requests: Counter,
    /// Responses dropped by the verifier queue.
    pub answers: Counter,
    /// Announcements dropped by the directory queue.
    pub announcements: Counter,
    /// Commands dropped by the swarm queue.
    pub commands: Counter,
    /// Events that the metrics task missed.
    pub news: Counter,
}
