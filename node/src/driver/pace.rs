//! Spaces turns under load, so that inputs share a signature batch, a disk sync and a message.
//!
//! Only admitted payments count as load, so junk cannot make a quiet node pause.

use crate::bounds::{
    TURN_INTERVAL_US_MAX, TURN_INTERVAL_US_MIN, TURN_INTERVAL_US_PER_PAYMENT, TURN_LOAD_FREE, TURN_LOAD_WINDOW_MS,
};
use std::time::Duration;
use timecoin_protocol::engine::Time;

/// The recent load, in admitted payments.
#[derive(Debug, Default)]
pub(super) struct Pace {
    window: u64,
    /// Payments admitted in the current window and in the one before.
    admitted: (u64, u64),
}

impl Pace {
    /// Notes a turn that began at `now` and admitted `payments`.
    pub fn note(&mut self, now: Time, payments: usize) {
        let window = now.millis() / TURN_LOAD_WINDOW_MS;
        let (current, previous) = match window.saturating_sub(self.window) {
            0 => self.admitted,
            1 => (0, self.admitted.0),
            _ => (0, 0),
        };
        (self.window, self.admitted) = (window, (current + payments as u64, previous));
    }

    /// Returns the interval between turns, or `None` if each input starts one at once.
    pub fn interval(&self) -> Option<Duration> {
        let micros = self.admitted.1.saturating_sub(TURN_LOAD_FREE) * TURN_INTERVAL_US_PER_PAYMENT;
        (micros >= TURN_INTERVAL_US_MIN).then(|| Duration::from_micros(micros.min(TURN_INTERVAL_US_MAX)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interval_us(payments: usize, windows_later: u64) -> u64 {
        let (mut pace, now) = (Pace::default(), Time(0).plus_ms(windows_later * TURN_LOAD_WINDOW_MS));
        (0..payments).for_each(|_| pace.note(Time(0), 1));
        pace.note(now, 0);
        pace.interval().unwrap_or_default().as_micros() as u64
    }

    #[test]
    fn the_interval_grows_with_the_load_up_to_a_bound_and_ends_with_it() {
        assert_eq!(interval_us(15, 1), 0);
        assert!((1..TURN_INTERVAL_US_MAX).contains(&interval_us(50, 1)));
        assert_eq!(interval_us(10_000, 1), TURN_INTERVAL_US_MAX);
        assert_eq!(interval_us(10_000, 2), 0);
    }
}
