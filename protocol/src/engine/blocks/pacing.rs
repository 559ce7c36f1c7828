//! Waiting for proposals (`SPEC.md` R-17, B-13): the timeout follows the delay of recent proposals,
//! and a proposal that gossip does not deliver is requested from its proposer.

use crate::bounds::ROUND_TIMEOUT_MS_MAX;
use crate::engine::Time;
use crate::validator::Round;
use alloc::collections::BTreeMap;

/// Number of parts of the propose timeout. A missing proposal is requested between them.
const REQUEST_PARTS: u64 = 3;

/// Delay of recent proposals, as this node has seen it.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Pacing {
    /// Minimum propose timeout, in milliseconds.
    pub timeout_ms: u64,
    /// Start of each round of this height that has no valid proposal yet.
    awaited: BTreeMap<Round, Time>,
    /// Time of the next request for the current proposal, and the interval in milliseconds.
    request: Option<(Time, u64)>,
}

impl Pacing {
    pub fn deadline(&self) -> Option<Time> {
        self.request.map(|(at, _)| at)
    }

    /// Starts to wait `timeout_ms` for the proposal of `round`.
    pub(crate) fn begin_round(&mut self, round: Round, timeout_ms: u64, now: Time) {
        self.awaited.insert(round, now);
        let interval_ms = timeout_ms.div_ceil(REQUEST_PARTS).max(1);
        self.request = Some((now.plus_ms(interval_ms), interval_ms));
    }

    /// Notes that the proposal of `round` is complete and valid. It at most doubles the timeout,
    /// since an outage or a faulty proposer may have delayed it.
    pub fn note_proposal(&mut self, round: Round, first_ms: u64, now: Time) {
        let Some(begin) = self.awaited.remove(&round) else { return };
        let delay_ms = now.micros_since(begin) / 1_000;
        let limit_ms = self.timeout_ms.max(first_ms).saturating_mul(2).min(ROUND_TIMEOUT_MS_MAX);
        // Twice the observed delay leaves a margin for a proposal that is a little slower.
        let needed_ms = delay_ms.saturating_mul(2).min(limit_ms);
        self.timeout_ms = self.timeout_ms.max(needed_ms);
    }

    /// Returns whether to request the current proposal now.
    pub(crate) fn take_request(&mut self, is_missing: bool, now: Time) -> bool {
        if !is_missing {
            self.request = None;
        }
        let Some((at, interval_ms)) = self.request.as_mut().filter(|(at, _)| *at <= now) else { return false };
        *at = now.plus_ms(*interval_ms);
        true
    }

    /// Shortens the timeout by a third, so that it recovers together with the network. A height that
    /// could not have shown a slow proposal in round 0 leaves it alone: otherwise some validator would
    /// always be too hasty for the only round that settles split votes (B-11).
    pub(crate) fn end_height(&mut self, could_measure: bool) {
        let timeout_ms = if could_measure { self.timeout_ms * 2 / 3 } else { self.timeout_ms };
        *self = Self { timeout_ms, ..Self::default() };
    }
}
