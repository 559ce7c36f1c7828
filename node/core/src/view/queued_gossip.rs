//! The gossiped payments that have arrived, but have not reached the engine.

use crate::mutex::lock;
use crate::network::GossipId;
use std::collections::BTreeSet;
use std::sync::Mutex;

/// The ids of the waiting messages, which rise with their arrival. The queues bound their number.
#[derive(Debug, Default)]
pub(crate) struct QueuedGossip(Mutex<BTreeSet<u64>>);

impl QueuedGossip {
    pub(crate) fn insert(&self, id: GossipId) {
        lock(&self.0).insert(id.0);
    }

    pub(crate) fn remove(&self, id: GossipId) {
        lock(&self.0).remove(&id.0);
    }

    pub(crate) fn newest(&self) -> Option<GossipId> {
        lock(&self.0).last().copied().map(GossipId)
    }

    /// Returns whether the message `id` or an earlier one still waits.
    pub(crate) fn has_up_to(&self, id: GossipId) -> bool {
        lock(&self.0).first().is_some_and(|oldest| *oldest <= id.0)
    }
}
