//! The gossiped payments that have arrived, but have not reached the engine.

use crate::network::GossipId;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The ids of the waiting messages, which rise with their arrival. The queues bound their number.
#[derive(Debug, Default)]
pub(crate) struct QueuedGossip(Mutex<BTreeSet<u64>>);

impl QueuedGossip {
    pub(crate) fn insert(&self, id: GossipId) {
        self.ids().insert(id.0);
    }

    pub(crate) fn remove(&self, id: GossipId) {
        self.ids().remove(&id.0);
    }

    pub(crate) fn newest(&self) -> Option<GossipId> {
        self.ids().last().copied().map(GossipId)
    }

    /// Returns whether the message `id` or an earlier one still waits.
    pub(crate) fn has_up_to(&self, id: GossipId) -> bool {
        self.ids().first().is_some_and(|oldest| *oldest <= id.0)
    }

    fn ids(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        // Nothing in this file panics while it holds the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
