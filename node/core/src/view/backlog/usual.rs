//! Estimates the usual time to finality: that of a payment which waits in no queue.
//!
//! Payments take longer when queues grow, and also when links or disks become slower. Refusals cure the
//! first cause, and only harm in the second. A payment that finds the node calm shows the usual time,
//! but steady load leaves no calm moment. The minimum over a recent period would not do either: under
//! lasting overload every payment waits in the allowed queue, so each period would add that queue again.
//!
//! So a node whose refusals do not bring the time down *probes*, as TCP BBR does. It takes the present
//! time for the usual one, which admits more payments. In a queue they add to the time, and the old
//! estimate returns. A longer path carries them in the same time, and the new estimate stays.
//!
//! ```text
//! mean time of a round, ms   slow  slow  slow │ probe      │
//! overload                    150   170   140 │  260       │ the usual time stays at 30
//! slower link                 830   830   830 │  830   840 │ the usual time is 830
//! ```
//!
//! Mean times are measured in *rounds* of one second, or of that mean if it is longer. The estimate is at most 2 s.
//!
//! - Each payment that finds at most 32 others in progress moves the estimate towards its own time.
//! - If the last three rounds were all faster, the estimate falls to the slowest of them.
//! - A round is *slow* if it ends within a second of a refusal, and its mean exceeds the estimate by more than 105 ms.
//!   Three slow rounds in a row, within 100 ms of each other, start a probe with the slowest of them. If neither of the
//!   next two rounds exceeds that by more than 50 ms, it becomes the estimate. Otherwise the next probe needs twice as
//!   many slow rounds, up to 24, until the refusals end.

use super::{QUEUED_MS_MAX, WINDOW_MS, average, millis_between};
use std::collections::VecDeque;
use timecoin_protocol::engine::Time;

/// Number of rounds that must agree before the estimate changes. One or two can be slow from a stall.
const ROUNDS: usize = 3;
/// Length of a probe, in rounds. Its payments are admitted in the first, and may become final in the second.
const PROBE_ROUNDS: usize = 2;
/// Number of times that failed probes double the wait for the next.
const BACKOFFS_MAX: u32 = 3;
/// Queue from which a round is slow, in milliseconds. Refusals aim at a little less.
const SLOW_MS: f64 = QUEUED_MS_MAX + 5.0;
/// Longest usual time, in milliseconds. Payments leave the backlog at an age of 3 s, so close to that a
/// probe could not see a queue grow.
const USUAL_MS_MAX: f64 = 2_000.0;

/// The estimate, and the times to finality behind it.
#[derive(Debug, Default)]
pub(super) struct UsualTime {
    usual_ms: Option<f64>,
    round: Round,
    /// Mean times of the last [`ROUNDS`] rounds, oldest first.
    means_ms: VecDeque<f64>,
    /// Number of the last rounds that were slow, although the node refused payments.
    slow_rounds: usize,
    probe: Option<Probe>,
    /// Number of failed probes in this overload, up to [`BACKOFFS_MAX`].
    backoffs: u32,
}

/// The payments that became final in one second, or in one time to finality if that is longer.
#[derive(Debug, Default)]
struct Round {
    began_at: Time,
    sum_ms: f64,
    payments: f64,
}

/// A higher estimate on trial.
#[derive(Clone, Copy, Debug)]
struct Probe {
    usual_ms: f64,
    passed_rounds: usize,
}

impl UsualTime {
    /// Returns the time for which the limit has room, apart from the allowed queue, in milliseconds.
    ///
    /// The result is the usual time, and up to twice as much while payments show no queue. The rate can then
    /// double with each round trip, as in TCP's slow start. With the allowed queue alone, it would grow
    /// by a tenth on a path of one second.
    pub(super) fn allowed_ms(&self) -> f64 {
        if let Some(probe) = self.probe {
            return probe.usual_ms;
        }
        let usual_ms = self.usual_ms.unwrap_or_default();
        let queued_ms = self.means_ms.back().map_or(0.0, |mean_ms| mean_ms - usual_ms);
        let unused_share = (1.0 - queued_ms / QUEUED_MS_MAX).clamp(0.0, 1.0);
        usual_ms * (1.0 + unused_share)
    }

    /// Notes the time of a payment that found the node calm.
    pub(super) fn add_calm(&mut self, time_ms: f64) {
        // Payments that waited out a halt would raise the estimate, and with it the queue under overload.
        let most_ms = self.usual_ms.unwrap_or_default() + WINDOW_MS as f64;
        average(&mut self.usual_ms, time_ms.min(most_ms).min(USUAL_MS_MAX));
    }

    /// Notes the time of any payment that has just become final.
    pub(super) fn add(&mut self, time_ms: f64, is_refusing: bool, now: Time) {
        self.round.sum_ms += time_ms;
        self.round.payments += 1.0;
        let mean_ms = self.round.sum_ms / self.round.payments;
        if millis_between(self.round.began_at, now) < mean_ms.max(WINDOW_MS as f64) {
            return;
        }
        self.round = Round { began_at: now, ..Round::default() };
        if self.means_ms.len() == ROUNDS {
            self.means_ms.pop_front();
        }
        self.means_ms.push_back(mean_ms);
        match self.probe.take() {
            Some(probe) => self.assess(probe, mean_ms),
            None => self.watch(mean_ms, is_refusing),
        }
    }

    /// Ends a round without a probe.
    fn watch(&mut self, mean_ms: f64, is_refusing: bool) {
        let usual_ms = self.usual_ms.unwrap_or_default();
        let shortest_ms = self.means_ms.iter().copied().fold(mean_ms, f64::min);
        let longest_ms = self.means_ms.iter().copied().fold(mean_ms, f64::max);
        if longest_ms < usual_ms {
            // No payment is faster than its path, so the path has become shorter.
            self.usual_ms = Some(longest_ms);
        }
        if !is_refusing {
            self.backoffs = 0;
        }
        let is_slow = is_refusing && mean_ms > usual_ms + SLOW_MS;
        self.slow_rounds = if is_slow { self.slow_rounds + 1 } else { 0 };
        // While the queue of a burst shrinks, a probe would seem to add nothing to it.
        let is_steady = longest_ms - shortest_ms <= QUEUED_MS_MAX;
        if self.slow_rounds >= ROUNDS << self.backoffs && is_steady && longest_ms <= USUAL_MS_MAX {
            self.slow_rounds = 0;
            self.probe = Some(Probe { usual_ms: longest_ms, passed_rounds: 0 });
        }
    }

    /// Ends a round of a probe.
    fn assess(&mut self, Probe { usual_ms, passed_rounds }: Probe, mean_ms: f64) {
        if mean_ms > usual_ms + QUEUED_MS_MAX / 2.0 {
            self.backoffs = BACKOFFS_MAX.min(self.backoffs + 1);
        } else if passed_rounds + 1 < PROBE_ROUNDS {
            self.probe = Some(Probe { usual_ms, passed_rounds: passed_rounds + 1 });
        } else {
            self.usual_ms = Some(usual_ms);
        }
    }
}
