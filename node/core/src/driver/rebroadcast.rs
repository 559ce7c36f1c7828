//! Rebroadcasts local transactions until the network picks them up. The first message may have
//! reached no peer, and a follower casts no votes that would prompt peers to fetch them.

use super::stranded::Stranded;
use hashbrown::HashMap;
use std::collections::BTreeMap;
use timecoin_protocol::engine::Time;
use timecoin_protocol::hash::Txid;

/// Initial delay before a local transaction is rebroadcast, in milliseconds. Doubles each time.
const REBROADCAST_FIRST_MS: u64 = 2_000;
/// Maximum delay before a local transaction is rebroadcast, in milliseconds.
const REBROADCAST_MAX_MS: u64 = 60_000;
/// Maximum number of local transactions tracked for rebroadcast. Those due last are dropped first.
const REBROADCAST_MAX: usize = 10_000;

/// Local transactions scheduled for rebroadcast, earliest first.
#[derive(Debug, Default)]
pub struct Rebroadcast {
    /// The pause between the last broadcast and the next one, in milliseconds.
    due: BTreeMap<(Time, Txid), u64>,
    times: HashMap<Txid, Time>,
    /// The payments of all senders that this node sends onward again.
    pub(super) stranded: Stranded,
}

impl Rebroadcast {
    /// Tracks a transaction that was just gossiped for the first time. If too many are tracked, the
    /// one due last is dropped.
    pub fn watch(&mut self, txid: Txid, now: Time) {
        self.schedule(txid, now, REBROADCAST_FIRST_MS);
        if self.due.len() > REBROADCAST_MAX
            && let Some(((_, dropped), _)) = self.due.pop_last()
        {
            self.times.remove(&dropped);
        }
    }

    /// Shortens the pause of a transaction that was submitted again to the first one, so users
    /// cannot flood the network. Returns whether the transaction is tracked.
    pub(super) fn hasten(&mut self, txid: Txid) -> bool {
        let Some(at) = self.times.get(&txid).copied() else { return false };
        let pause_ms = self.due.get(&(at, txid)).copied().unwrap_or_default();
        let sent_at = Time(at.0.saturating_sub(pause_ms.saturating_mul(1_000)));
        self.schedule(txid, sent_at, REBROADCAST_FIRST_MS);
        self.stranded.urge(txid);
        true
    }

    fn schedule(&mut self, txid: Txid, sent_at: Time, pause_ms: u64) {
        let at = sent_at.plus_ms(pause_ms);
        if let Some(before) = self.times.insert(txid, at) {
            self.due.remove(&(before, txid));
        }
        self.due.insert((at, txid), pause_ms);
    }

    /// Schedules all transactions anew, as if they had just been gossiped for the first time.
    pub fn restart(&mut self, now: Time) {
        for (_, txid) in std::mem::take(&mut self.due).into_keys() {
            self.schedule(txid, now, REBROADCAST_FIRST_MS);
        }
    }

    /// Returns the time of the next rebroadcast.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    /// Returns the due transactions for which `is_unnoticed` holds, and reschedules them with twice
    /// the delay. Drops the other due ones.
    pub fn due(&mut self, now: Time, is_unnoticed: impl Fn(&Txid) -> bool) -> Vec<Txid> {
        let mut again = Vec::new();
        while let Some(entry) = self.due.first_entry()
            && entry.key().0 <= now
        {
            let ((_, txid), pause_ms) = entry.remove_entry();
            self.times.remove(&txid);
            if is_unnoticed(&txid) {
                again.push((txid, pause_ms.saturating_mul(2).min(REBROADCAST_MAX_MS)));
            }
        }
        for (txid, pause_ms) in &again {
            self.schedule(*txid, now, *pause_ms);
        }
        again.into_iter().map(|(txid, _)| txid).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn txid(number: usize) -> Txid {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&number.to_le_bytes());
        Txid(bytes)
    }

    #[test]
    fn an_unnoticed_transaction_comes_again_with_growing_pauses() {
        let mut rebroadcast = Rebroadcast::default();
        rebroadcast.watch(txid(1), Time(0));
        assert!(rebroadcast.due(Time(0), |_| true).is_empty());
        let mut at = Time(0);
        for pause in [1, 2, 4] {
            at = at.plus_ms(pause * REBROADCAST_FIRST_MS);
            assert_eq!(rebroadcast.deadline(), Some(at));
            assert_eq!(rebroadcast.due(at, |_| true), [txid(1)]);
        }
    }

    #[test]
    fn a_restart_begins_again_with_the_first_pause() {
        let mut rebroadcast = Rebroadcast::default();
        rebroadcast.watch(txid(1), Time(0));
        let late = Time(0).plus_ms(REBROADCAST_FIRST_MS);
        assert_eq!(rebroadcast.due(late, |_| true), [txid(1)]);
        rebroadcast.restart(late);
        assert_eq!(rebroadcast.deadline(), Some(late.plus_ms(REBROADCAST_FIRST_MS)));
    }

    #[test]
    fn a_resent_transaction_comes_again_once_the_first_pause_has_passed_and_no_sooner() {
        let mut rebroadcast = Rebroadcast::default();
        assert!(!rebroadcast.hasten(txid(1)));
        rebroadcast.watch(txid(1), Time(0));
        let sent_at = Time(0).plus_ms(REBROADCAST_MAX_MS);
        assert_eq!(rebroadcast.due(sent_at, |_| true), [txid(1)]);
        for _ in 0..3 {
            assert!(rebroadcast.hasten(txid(1)));
            assert_eq!(rebroadcast.deadline(), Some(sent_at.plus_ms(REBROADCAST_FIRST_MS)));
        }
        assert_eq!(rebroadcast.due(Time(u64::MAX), |_| true), [txid(1)]);
    }

    #[test]
    fn a_transaction_that_was_noticed_is_forgotten() {
        let mut rebroadcast = Rebroadcast::default();
        rebroadcast.watch(txid(1), Time(0));
        assert!(rebroadcast.due(Time(u64::MAX), |_| false).is_empty());
        assert_eq!((rebroadcast.deadline(), rebroadcast.times.len()), (None, 0));
    }

    #[test]
    fn the_number_looked_after_is_bounded() {
        let mut rebroadcast = Rebroadcast::default();
        (0..=REBROADCAST_MAX).for_each(|number| rebroadcast.watch(txid(number), Time(0)));
        assert_eq!(rebroadcast.times.len(), REBROADCAST_MAX);
        assert_eq!(rebroadcast.due(Time(u64::MAX), |_| true).len(), REBROADCAST_MAX);
    }
}
