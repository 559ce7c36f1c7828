//! Sends payments that have got no certificate towards the validators again, whoever submitted them (`SPEC.md` P-7).
//!
//! Gossip forwards a payment once. If a node has no working path at that moment, the payment is *stranded* there: the
//! node knows it already, and so ignores its sender's rebroadcasts. So each node answers for the payments that it holds.
//! It sends them to its *uplinks*, the two nearest peers on the way to the validators, when it gains a new one. A peer that
//! holds them too has done the same, so they advance a hop at a time.
//!
//! A message can also be lost on a path that stays, so waiting payments are repeated at growing intervals. But not while
//! very many wait: the validators are then busy, and copies from all followers would make that worse.
//!
//! Forwarding the sender's rebroadcasts would be simpler, but fails once the sender is gone.

use crate::network::Bucket;
use crate::view::Payments;
use hashbrown::{HashMap, HashSet};
use std::cmp::Reverse;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::engine::{Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Interval between looks at the pool, and the age below which a payment may simply be under way, in milliseconds.
const LOOK_INTERVAL_MS: u64 = 1_000;
/// Minimum interval between two sendings of a payment over a path that stays, in milliseconds.
const RESEND_INTERVAL_MS: u64 = 30_000;
/// Size of the waiting payments above which the validators count as busy, in bytes: about a thousand.
const BACKLOG_BYTES: usize = 256 * 1024;
/// Size of the payments that are sent at once, in bytes.
const BURST_BYTES: usize = 512 * 1024;
/// Bytes per second beyond that burst. That is about a third of what validators finalize.
const BYTES_PER_SECOND: f64 = 384.0 * 1024.0;
/// Maximum number of payments that go first. More would not fit into a burst.
const URGED_MAX: usize = BURST_BYTES / 256;

/// The sendings of a payment so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Sent {
    last: Time,
    count: u32,
}

/// A payment without a certificate. Those that a user has submitted again sort first, since somebody waits for them.
/// Then come those that were never sent, or a flapping path would repeat the oldest for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    is_urged: Reverse<bool>,
    sent: Option<Sent>,
    admitted_at: Time,
    txid: Txid,
    bytes: usize,
}

impl Waiting {
    /// Returns the time of its next sending. `gained_at` is the time at which the node last gained an uplink.
    fn due_at(&self, gained_at: Time, is_backlog: bool) -> Option<Time> {
        match self.sent {
            None if gained_at >= self.admitted_at => Some(gained_at),
            // The last sending may have failed with its uplink. The pause doubles, or a flapping path would cause a flood.
            Some(Sent { last, count }) if gained_at > last => {
                Some(last.plus_ms((LOOK_INTERVAL_MS << count.saturating_sub(1).min(5)).min(RESEND_INTERVAL_MS)))
            }
            _ if is_backlog => None,
            // Back off exponentially: after each send, wait as long as the payment had been in the pool by then.
            sent => {
                let last = sent.map_or(self.admitted_at, |sent| sent.last);
                Some(last.plus_ms(last.millis().saturating_sub(self.admitted_at.millis()).max(RESEND_INTERVAL_MS)))
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Stranded {
    /// The start of the newest uplink, and the time at which that was noticed here.
    newest_uplink: Option<(Instant, Time)>,
    look_at: Time,
    /// The sendings of each payment that still waits.
    sent: HashMap<Txid, Sent>,
    /// The waiting payments that a user has submitted again since their last sending.
    urged: HashSet<Txid>,
    budget: Bucket,
    /// The moment that stands for `Time(0)` in the budget, which counts in instants.
    origin: Instant,
}

impl Default for Stranded {
    fn default() -> Self {
        let origin = Instant::now();
        let budget = Bucket::full(BURST_BYTES as f64, origin);
        Self { newest_uplink: None, look_at: Time(0), sent: HashMap::new(), urged: HashSet::new(), budget, origin }
    }
}

/// Returns whether a payment may not have reached the validators. A prepared one is known to a quorum.
pub(super) const fn is_unnoticed(status: &Status) -> bool {
    matches!(status, Status::Pending | Status::Contested(_))
}

impl Stranded {
    /// Moves a payment to the front of those that are due, since a user has submitted it again.
    pub(super) fn urge(&mut self, txid: Txid) {
        if self.urged.len() < URGED_MAX {
            self.urged.insert(txid);
        }
    }

    /// Returns the payments to send now. Older ones come first, and so parents before children. `uplink_since` is the
    /// start of the newest uplink.
    pub(super) fn due(&mut self, now: Time, uplink_since: Instant, payments: &Payments) -> Vec<Arc<Transaction>> {
        let gained_at = match self.newest_uplink {
            Some((since, _)) if since >= uplink_since && now < self.look_at => return Vec::new(),
            Some((since, noticed)) if since >= uplink_since => noticed,
            _ => self.newest_uplink.insert((uplink_since, now)).1,
        };
        self.look_at = now.plus_ms(LOOK_INTERVAL_MS);
        let mut waiting = Vec::new();
        for entry in payments.pool() {
            if is_unnoticed(&entry.status) && now >= entry.admitted_at.plus_ms(LOOK_INTERVAL_MS) {
                waiting.push(Waiting {
                    is_urged: Reverse(self.urged.contains(&entry.admitted.txid)),
                    sent: self.sent.get(&entry.admitted.txid).copied(),
                    admitted_at: entry.admitted_at,
                    txid: entry.admitted.txid,
                    bytes: entry.admitted.bytes,
                });
            }
        }
        self.sent = waiting.iter().filter_map(|payment| Some((payment.txid, payment.sent?))).collect();
        self.urged = waiting.iter().filter(|payment| payment.is_urged.0).map(|payment| payment.txid).collect();
        let is_backlog = waiting.iter().map(|payment| payment.bytes).sum::<usize>() > BACKLOG_BYTES;
        waiting.retain(|payment| payment.due_at(gained_at, is_backlog).is_some_and(|at| at <= now));
        // Keep only the payments that sort first, because sorting a large backlog would be slow. A payment has about
        // 256 bytes, so this keeps twice as many as one burst can send. The others stay due for a later call.
        if waiting.len() > BURST_BYTES / 128 {
            waiting.select_nth_unstable(BURST_BYTES / 128);
            waiting.truncate(BURST_BYTES / 128);
        }
        waiting.sort_unstable();

        let instant = self.origin + Duration::from_millis(now.millis());
        let mut due = Vec::new();
        for Waiting { txid, bytes, sent, .. } in waiting {
            if !self.budget.take_many(bytes as f64, instant, BYTES_PER_SECOND, BURST_BYTES as f64) {
                break;
            }
            self.sent.insert(txid, Sent { last: now, count: sent.map_or(1, |sent| sent.count.saturating_add(1)) });
            self.urged.remove(&txid);
            due.extend(payments.pooled(&txid).map(|entry| Arc::clone(&entry.transaction)));
        }
        due
    }
}

#[cfg(test)]
mod tests;
