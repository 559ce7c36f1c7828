//! Gossip messages awaiting a verdict (N-13). Votes need none, since they are never forwarded.

use crate::network::{GossipId, Permit};
use libp2p::PeerId;
use libp2p::gossipsub::MessageId;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Maximum number of gossip messages awaiting a verdict. Beyond this, the oldest is ignored.
const VERDICTS_PENDING_MAX: usize = 8_192;
/// Time after which a gossip message without a verdict is ignored, in milliseconds (N-13).
const VERDICT_MS_MAX: u64 = 7_000;

/// A message, the peer that it came from, and its size in bytes.
pub(super) type Waiting = (MessageId, PeerId, usize);

/// Messages awaiting a verdict, by id.
#[derive(Debug, Default)]
pub(super) struct Verdicts {
    next: u64,
    waiting: BTreeMap<u64, Pending>,
}

#[derive(Debug)]
struct Pending {
    message: Waiting,
    since: Instant,
    /// The reservation in its peer's budget, which only payments need.
    permit: Option<Permit>,
}

impl Verdicts {
    /// Registers a message and returns its id. `permit` is held until the verdict.
    pub(super) fn wait_for(&mut self, message: Waiting, permit: Option<Permit>, now: Instant) -> GossipId {
        let id = self.next;
        self.next = self.next.wrapping_add(1);
        self.waiting.insert(id, Pending { message, since: now, permit });
        GossipId(id)
    }

    /// Returns whether a waiting message consists of payments.
    pub(super) fn has_payments(&self, id: GossipId) -> bool {
        self.waiting.get(&id.0).is_some_and(|pending| pending.permit.is_some())
    }

    /// Removes the message that a verdict is for. Returns `None` for a duplicate or late verdict.
    pub(super) fn take(&mut self, id: GossipId) -> Option<Waiting> {
        self.waiting.remove(&id.0).map(|pending| pending.message)
    }

    /// Removes the oldest message if its verdict is overdue, and so perhaps lost, or if too many
    /// are waiting. The caller should ignore that message.
    pub(super) fn take_overdue(&mut self, now: Instant) -> Option<Waiting> {
        let is_full = self.waiting.len() > VERDICTS_PENDING_MAX;
        let longest = Duration::from_millis(VERDICT_MS_MAX);
        let first = self.waiting.first_entry()?;
        let is_overdue = is_full || now.saturating_duration_since(first.get().since) >= longest;
        is_overdue.then(|| first.remove().message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(name: u64) -> Waiting {
        (MessageId::new(&name.to_le_bytes()), PeerId::random(), 0)
    }

    #[test]
    fn a_verdict_is_taken_once() {
        let mut verdicts = Verdicts::default();
        let id = verdicts.wait_for(message(1), None, Instant::now());
        assert!(verdicts.take(id).is_some());
        assert!(verdicts.take(id).is_none());
    }

    /// Verdicts are lost when the command queue is full.
    #[test]
    fn a_message_whose_verdict_is_lost_is_ignored_after_seven_seconds_n_13() {
        let (mut verdicts, begin) = (Verdicts::default(), Instant::now());
        let after = |ms| begin + Duration::from_millis(ms);
        let first = message(1);
        verdicts.wait_for(first.clone(), None, begin);
        verdicts.wait_for(message(2), None, after(1));
        assert!(verdicts.take_overdue(after(VERDICT_MS_MAX - 1)).is_none());
        assert_eq!(verdicts.take_overdue(after(VERDICT_MS_MAX)), Some(first));
        assert!(verdicts.take_overdue(after(VERDICT_MS_MAX)).is_none(), "the second came later");
    }

    #[test]
    fn the_oldest_message_is_overdue_when_too_many_wait() {
        let (mut verdicts, now) = (Verdicts::default(), Instant::now());
        let first = message(0);
        verdicts.wait_for(first.clone(), None, now);
        for name in (1..).take(VERDICTS_PENDING_MAX - 1) {
            verdicts.wait_for(message(name), None, now);
        }
        assert!(verdicts.take_overdue(now).is_none());
        verdicts.wait_for(message(u64::MAX), None, now);
        assert_eq!(verdicts.take_overdue(now), Some(first));
        assert!(verdicts.take_overdue(now).is_none());
    }
}
