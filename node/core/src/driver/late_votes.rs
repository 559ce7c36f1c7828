//! Sets aside votes that arrive after their quorum, which are up to a third of all.
//!
//! They only serve as evidence (`SPEC.md` X-3) and for recovery (D-18), so they can wait for a
//! common signature check instead of causing a turn each.

use crate::network::lone_batch;
use crate::store::LedgerStore;
use crate::verify::Job;
use crate::view::View;
use timecoin_protocol::engine::{Engine, Time};

/// Maximum number of late vote messages that wait for a common signature check.
const LATE_VOTES_MAX: usize = 16;
/// Maximum time that late votes wait for a common signature check, in milliseconds.
const LATE_VOTES_MS_MAX: u64 = 50;

/// Messages that were set aside.
#[derive(Debug)]
pub(super) struct LateVotes<T> {
    waiting: Vec<T>,
    deadline: Option<Time>,
}

impl<T> LateVotes<T> {
    pub const fn new() -> Self {
        Self { waiting: Vec::new(), deadline: None }
    }

    pub const fn deadline(&self) -> Option<Time> {
        self.deadline
    }

    pub fn add(&mut self, message: T, now: Time) {
        self.waiting.push(message);
        self.deadline.get_or_insert(now.plus_ms(LATE_VOTES_MS_MAX));
    }

    /// Returns all messages once there are enough, or the first has waited long enough.
    pub(crate) fn take_due(&mut self, now: Time) -> Vec<T> {
        let is_full = self.waiting.len() >= LATE_VOTES_MAX;
        let due = self.deadline.take_if(|at| is_full || *at <= now);
        due.map(|_| std::mem::take(&mut self.waiting)).unwrap_or_default()
    }
}

/// Returns whether a message holds only votes whose quorums this node has seen. Votes of our own
/// key (D-17) and votes that a peer wants relayed (N-36) never wait.
pub(super) fn is_late(job: &Job, engine: &Engine<LedgerStore>, view: &View) -> bool {
    let Job::Votes { bytes, .. } = job else { return false };
    let Some(batch) = lone_batch(bytes) else { return false };
    batch.votes.iter().all(|(phase, txid)| engine.has_quorum(txid, *phase))
        && batch.epoch == engine.chain_state().epoch
        && view.validator != Some(batch.voter)
        && !view.relay_needs.has_takers()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_messages_come_back_in_time_or_when_there_are_enough() {
        let (mut late_votes, due) = (LateVotes::new(), Time(0).plus_ms(LATE_VOTES_MS_MAX));
        late_votes.add(0, Time(0));
        late_votes.add(1, Time(9));
        assert_eq!((late_votes.take_due(Time(due.0 - 1)), late_votes.deadline()), (vec![], Some(due)));
        assert_eq!((late_votes.take_due(due), late_votes.deadline()), (vec![0, 1], None));
        (0..LATE_VOTES_MAX).for_each(|message| late_votes.add(message, due));
        assert_eq!(late_votes.take_due(due).len(), LATE_VOTES_MAX);
    }
}
