//! Sends payments that have got no certificate towards the validators again, whoever submitted them (`SPEC.md` P-7).
//!
//! Gossip forwards a payment once. If a node has no working path at that moment, the payment is *stranded* there: the
//! node knows it already, and so ignores its sender's rebroadcasts. So each node answers for the payments that it holds.
//! It sends them to its *uplinks*, the two nearest peers on the way to the validators, when it gains a new one. A peer that
//! holds them too has done the same, so they advance a hop at a time.
//!
//! A message can also be lost on a path that stays, so waiting payments are repeated at growing intervals. But not while
//! very many wait: the validators are then busy, and copies from all followers would make that worse.

use crate::network::Bucket;
use crate::view::PoolEntry;
use dashmap::DashMap;
use hashbrown::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::engine::{Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Interval between looks at the pool, and the age below which a payment may simply be under way, in milliseconds.
const LOOK_INTERVAL_MS: u64 = 1_000;
/// Minimum interval between two sendings of a payment, in milliseconds. It keeps a flapping path from causing a flood.
const RESEND_INTERVAL_MS: u64 = 30_000;
/// Size of the payments that are sent at once, in bytes: about a thousand.
const BURST_BYTES: usize = 256 * 1024;
/// Bytes per second beyond that burst.
const BYTES_PER_SECOND: f64 = 16.0 * 1024.0;

/// A payment without a certificate. Those that were never sent sort first, or a flapping path would repeat the oldest
/// for ever.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    sent_at: Option<Time>,
    admitted_at: Time,
    txid: Txid,
    bytes: usize,
}

impl Waiting {
    /// Returns the time of its next sending. `gained_at` is the time at which the node last gained an uplink.
    fn due_at(&self, gained_at: Time, is_backlog: bool) -> Option<Time> {
        match self.sent_at {
            None if gained_at >= self.admitted_at => Some(gained_at),
            Some(sent_at) if gained_at > sent_at => Some(sent_at.plus_ms(RESEND_INTERVAL_MS)),
            _ if is_backlog => None,
            // Back off exponentially: after each send, wait as long as the payment had been in the pool by then.
            sent_at => {
                let last = sent_at.unwrap_or(self.admitted_at);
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
    /// The last sending of each payment that still waits.
    sent: HashMap<Txid, Time>,
    budget: Bucket,
    /// The moment that stands for `Time(0)` in the budget, which counts in instants.
    origin: Instant,
}

impl Default for Stranded {
    fn default() -> Self {
        let origin = Instant::now();
        let budget = Bucket::full(BURST_BYTES as f64, origin);
        Self { newest_uplink: None, look_at: Time(0), sent: HashMap::new(), budget, origin }
    }
}

/// Returns whether a payment may not have reached the validators. A prepared one is known to a quorum.
pub(super) const fn is_unnoticed(status: &Status) -> bool {
    matches!(status, Status::Pending | Status::Contested(_))
}

impl Stranded {
    /// Returns the payments to send now. Older ones come first, and so parents before children. `uplink_since` is the
    /// start of the newest uplink.
    pub(super) fn due(
        &mut self,
        now: Time,
        uplink_since: Instant,
        pool: &DashMap<Txid, PoolEntry>,
    ) -> Vec<Arc<Transaction>> {
        let gained_at = match self.newest_uplink {
            Some((since, _)) if since >= uplink_since && now < self.look_at => return Vec::new(),
            Some((since, noticed)) if since >= uplink_since => noticed,
            _ => self.newest_uplink.insert((uplink_since, now)).1,
        };
        self.look_at = now.plus_ms(LOOK_INTERVAL_MS);
        let mut waiting = Vec::new();
        for entry in pool {
            if is_unnoticed(&entry.status) && now >= entry.admitted_at.plus_ms(LOOK_INTERVAL_MS) {
                let sent_at = self.sent.get(entry.key()).copied();
                waiting.push(Waiting {
                    sent_at,
                    admitted_at: entry.admitted_at,
                    txid: *entry.key(),
                    bytes: entry.admitted.bytes,
                });
            }
        }
        self.sent = waiting.iter().filter_map(|payment| Some((payment.txid, payment.sent_at?))).collect();
        let is_backlog = waiting.iter().map(|payment| payment.bytes).sum::<usize>() > BURST_BYTES;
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
        for Waiting { txid, bytes, .. } in waiting {
            if !self.budget.take_many(bytes as f64, instant, BYTES_PER_SECOND, BURST_BYTES as f64) {
                break;
            }
            self.sent.insert(txid, now);
            due.extend(pool.get(&txid).map(|entry| Arc::clone(&entry.transaction)));
        }
        due
    }
}

#[cfg(test)]
mod tests;
