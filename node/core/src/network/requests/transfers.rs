//! The progress of long answers (`SPEC.md` N-14). Connections report it here, so that neither the
//! engine nor a late ping ends a transfer that is merely slow.

use crate::bounds::REQUEST_TIMEOUT_MS;
use crate::mutex::lock;
use crate::network::{Load, OutboundId, Permit};
use libp2p::PeerId;
use std::collections::HashMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Bytes of an answer that count as progress. With a request's timeout, the least rate is 26 kbit/s.
pub(super) const PROGRESS_BYTES: usize = 32 * 1024;
/// Bytes of all incomplete answers up to which progress counts. Beyond this, they gain no more time.
pub(super) const ARRIVING_ANSWERS_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Time for one step of progress.
pub(super) const STEP_TIME: Duration = Duration::from_millis(REQUEST_TIMEOUT_MS);

/// The long answers in both directions, shared between the network and the rest of the node.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    state: Mutex<State>,
    /// Bytes of incomplete answers that have counted as progress.
    arriving: Load,
    /// Number of seconds in which this node has waited for requested blocks to arrive.
    pub(crate) block_wait_seconds: AtomicU64,
}

/// Each time is the deadline of the next step.
#[derive(Debug, Default)]
struct State {
    /// This node's requests whose progress has not been taken yet.
    advanced: HashMap<OutboundId, Instant>,
    /// Peers that send or read a long answer.
    busy: HashMap<PeerId, Instant>,
    /// The latest step of any answer to this node.
    receiving: Option<Instant>,
}

impl Transfers {
    /// Returns the requests whose answers have made progress since the last call.
    pub(crate) fn take_advanced(&self) -> Vec<OutboundId> {
        lock(&self.state).advanced.drain().map(|(id, _)| id).collect()
    }

    /// Returns whether a long answer has been arriving lately, and so may have delayed other messages.
    pub(crate) fn is_receiving(&self, now: Instant) -> bool {
        lock(&self.state).receiving.is_some_and(|until| now < until)
    }

    /// Returns whether a long answer from or to a peer has made progress lately.
    pub(super) fn is_busy(&self, peer: &PeerId, now: Instant) -> bool {
        lock(&self.state).busy.get(peer).is_some_and(|until| now < *until)
    }

    pub(super) fn forget_old(&self, now: Instant) {
        let mut state = lock(&self.state);
        state.advanced.retain(|_, until| now < *until);
        state.busy.retain(|_, until| now < *until);
    }
}

/// The handle with which one stream reports its progress.
#[derive(Debug)]
pub(super) struct Transfer {
    pub(super) all: Arc<Transfers>,
    pub(super) peer: PeerId,
}

impl Transfer {
    /// Notes a step of the answer to `id`, and returns the reservation for its bytes. Returns `None`
    /// if too many bytes are incomplete: slow peers must not hold memory without limit.
    pub(super) fn received(&self, id: OutboundId, now: Instant) -> Option<Permit> {
        let permit = self.all.arriving.try_acquire(PROGRESS_BYTES, ARRIVING_ANSWERS_BYTES_MAX)?;
        let until = now + STEP_TIME;
        self.set_busy(until);
        let mut state = lock(&self.all.state);
        state.advanced.insert(id, until);
        state.receiving = Some(until);
        Some(permit)
    }

    /// Notes that the link to the peer may be full until `until`.
    pub(super) fn set_busy(&self, until: Instant) {
        let mut state = lock(&self.all.state);
        let known = state.busy.entry(self.peer).or_insert(until);
        *known = until.max(*known);
    }
}
