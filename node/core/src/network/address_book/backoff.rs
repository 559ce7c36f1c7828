//! The waits before a peer is dialled again, or a node tries further ones (`SPEC.md` N-18).
//!
//! A peer that does not answer may be restarting, and a dial costs it nothing, so those waits are short. A full peer
//! pays for each visit, and may have thousands waiting. So a node that can do without it stays away for long.

use crate::bounds::{REDIAL_FIRST_MS, REDIAL_MAX_MS};
use std::time::{Duration, Instant};

/// First and longest wait after a refusal for a node that lacks paths, in milliseconds.
const URGENT_WAITS_MS: (u64, u64) = (2_000, 30_000);
/// First and longest wait after a refusal for any other node, in milliseconds.
const PATIENT_WAITS_MS: (u64, u64) = (60_000, 3_600_000);

/// Returns a capped exponential backoff. Jitter of ±25 % keeps nodes from redialling in lockstep; `chance` is a random
/// number from 0 to 1.
fn doubled((first_ms, max_ms): (u64, u64), times: u32, chance: f64) -> Duration {
    Duration::from_millis(first_ms.saturating_mul(1 << times.min(16)).min(max_ms)).mul_f64(0.75 + chance / 2.0)
}

/// Returns the wait after `failures` dials without an answer.
pub(super) fn pause(failures: u32, chance: f64) -> Duration {
    doubled((REDIAL_FIRST_MS, REDIAL_MAX_MS), failures, chance)
}

/// The waits between the rounds of some step. They begin anew after a rest as long as the longest.
#[derive(Clone, Copy, Debug)]
pub(in crate::network) struct Backoff {
    waits_ms: (u64, u64),
    rounds: u32,
    /// Start of the last wait.
    since: Option<Instant>,
    wait: Duration,
}

impl Backoff {
    pub(in crate::network) const fn new(first_ms: u64, max_ms: u64) -> Self {
        Self { waits_ms: (first_ms, max_ms), rounds: 0, since: None, wait: Duration::ZERO }
    }

    pub(in crate::network) fn has_lasted(&self, time: Duration, now: Instant) -> bool {
        self.since.is_none_or(|since| now >= since + time)
    }

    pub(in crate::network) fn is_over(&self, now: Instant) -> bool {
        self.has_lasted(self.wait, now)
    }

    /// Begins the next wait. An event during a wait belongs to the same round.
    pub(in crate::network) fn begin(&mut self, now: Instant, chance: f64) {
        if self.has_lasted(self.wait + Duration::from_millis(self.waits_ms.1), now) {
            self.rounds = 0;
        }
        if self.is_over(now) {
            self.since = Some(now);
            self.wait = doubled(self.waits_ms, self.rounds, chance);
            self.rounds = self.rounds.saturating_add(1);
        }
    }

    /// Returns to the first wait, also for the one that lasts.
    pub(in crate::network) fn reset(&mut self) {
        self.rounds = 0;
        self.wait = self.wait.min(Duration::from_millis(self.waits_ms.0));
    }
}

/// The outcome of the last attempt to connect with a peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct PeerBackoff {
    pub(super) at: Instant,
    pub(super) is_refusal: bool,
    /// End of the wait for a node that lacks paths.
    pub(super) soon: Instant,
    /// End of the wait for any other node.
    pub(super) late: Instant,
}

impl PeerBackoff {
    pub(super) fn loss(short_stays: u32, at: Instant, chance: f64) -> Self {
        let soon = at + pause(short_stays.saturating_sub(1), chance);
        Self { at, is_refusal: false, soon, late: soon }
    }

    pub(super) fn failure(failures: u32, at: Instant, chance: f64) -> Self {
        Self {
            at,
            is_refusal: false,
            soon: at + pause(failures, chance),
            late: at + doubled(PATIENT_WAITS_MS, 0, chance),
        }
    }

    pub(super) fn refusal(short_stays: u32, at: Instant, chance: f64) -> Self {
        let after = |waits| at + doubled(waits, short_stays.saturating_sub(1), chance);
        Self { at, is_refusal: true, soon: after(URGENT_WAITS_MS), late: after(PATIENT_WAITS_MS) }
    }

    pub(super) fn is_over(&self, lacks_peers: bool, now: Instant) -> bool {
        now >= if lacks_peers { self.soon } else { self.late }
    }
}
