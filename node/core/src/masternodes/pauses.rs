//! The growing pauses between announcements, and between dials of validators.

use timecoin_protocol::engine::Time;

/// Exponential backoff from `first_ms` to `max_ms`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pauses {
    /// Start of the current pause.
    since: Time,
    pub(super) pause_ms: u64,
    first_ms: u64,
    max_ms: u64,
}

impl Pauses {
    pub(super) const fn new(first_ms: u64, max_ms: u64) -> Self {
        Self { since: Time(0), pause_ms: 0, first_ms, max_ms }
    }

    /// Returns whether the pause is over, or has lasted `at_most_ms`; if so, the next one begins.
    pub(super) fn is_due(&mut self, now: Time, at_most_ms: u64) -> bool {
        let due = now >= self.since.plus_ms(self.pause_ms.min(at_most_ms));
        if due {
            self.since = now;
            self.pause_ms = self.pause_ms.saturating_mul(2).clamp(self.first_ms, self.max_ms);
        }
        due
    }

    /// Resets the backoff to its first pause.
    pub(super) fn restart(&mut self, now: Time) {
        let left_ms = self.since.plus_ms(self.pause_ms).millis().saturating_sub(now.millis());
        self.since = now;
        self.pause_ms = self.first_ms.min(left_ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n_34_n_35_pauses_double_up_to_their_limit_and_begin_anew() {
        let mut pauses = Pauses::new(10, 30);
        let mut now = Time(0);
        let mut seen = Vec::new();
        for _ in 0..4 {
            assert!(pauses.is_due(now, 30));
            assert!(!pauses.is_due(now, 30));
            seen.push(pauses.pause_ms);
            now = now.plus_ms(pauses.pause_ms);
        }
        assert_eq!(seen, [10, 20, 30, 30]);
        assert!(pauses.is_due(now, 30));
        pauses.restart(now);
        assert!(!pauses.is_due(now.plus_ms(9), 30));
        assert!(pauses.is_due(now.plus_ms(10), 30));
    }

    #[test]
    fn n_35_a_long_pause_ends_early_when_the_limit_falls() {
        let mut pauses = Pauses::new(1_000, 1_000);
        assert!(pauses.is_due(Time(0), 1_000));
        assert!(!pauses.is_due(Time(0).plus_ms(200), 1_000));
        assert!(pauses.is_due(Time(0).plus_ms(200), 200));
    }
}
