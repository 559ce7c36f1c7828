//! Sets aside votes that arrive after their quorum, which are up to a third of all.
//!
//! They only serve as evidence (`SPEC.md` X-3) and for recovery (D-18), so they can wait for a
//! common signature check instead of causing a turn each.

use crate::bounds::{SURPLUS_VOTES_MAX, SURPLUS_VOTES_MS_MAX};
use crate::network::lone_batch;
use crate::store::LedgerStore;
use crate::verify::Job;
use crate::view::View;
use timecoin_protocol::engine::{Engine, Time};

/// Messages that were set aside.
#[derive(Debug)]
pub(super) struct Surplus<T> {
    waiting: Vec<T>,
    deadline: Option<Time>,
}

impl<T> Surplus<T> {
    pub const fn new() -> Self {
        Self { waiting: Vec::new(), deadline: None }
    }

    pub const fn deadline(&self) -> Option<Time> {
        self.deadline
    }

    pub fn add(&mut self, message: T, now: Time) {
        self.waiting.push(message);
        self.deadline.get_or_insert(now.plus_ms(SURPLUS_VOTES_MS_MAX));
    }

    /// Returns all messages once there are enough, or the first has waited long enough.
    pub fn take_due(&mut self, now: Time) -> Vec<T> {
        let is_full = self.waiting.len() >= SURPLUS_VOTES_MAX;
        let due = self.deadline.take_if(|at| is_full || *at <= now);
        due.map(|_| std::mem::take(&mut self.waiting)).unwrap_or_default()
    }
}

/// Returns whether a message holds only votes whose quorums this node has seen. Votes of our own
/// key (D-17) and votes that a peer wants relayed (N-36) never wait.
pub(super) fn is_surplus(job: &Job, engine: &Engine<LedgerStore>, view: &View) -> bool {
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
        let (mut surplus, due) = (Surplus::new(), Time(0).plus_ms(SURPLUS_VOTES_MS_MAX));
        surplus.add(0, Time(0));
        surplus.add(1, Time(9));
        assert_eq!((surplus.take_due(Time(due.0 - 1)), surplus.deadline()), (vec![], Some(due)));
        assert_eq!((surplus.take_due(due), surplus.deadline()), (vec![0, 1], None));
        (0..SURPLUS_VOTES_MAX).for_each(|message| surplus.add(message, due));
        assert_eq!(surplus.take_due(due).len(), SURPLUS_VOTES_MAX);
    }
}
