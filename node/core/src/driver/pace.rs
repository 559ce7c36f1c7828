//! Spaces turns while the machine lacks processor time, so that inputs share a signature batch, a disk
//! sync and a message.
//!
//! This is interrupt coalescing, as in a network card. A pause is pure loss while a core is free: batches
//! then form by themselves, from the inputs that arrive while a stage is busy. On full cores, many small
//! turns take processor time from payments. So the pause follows the time for which the driver's thread
//! waits for a processor after each wake-up. Longer pauses lower the load and with it that wait, so the
//! pause settles by itself, on any machine.
//!
//! Only Linux reports such waits, if its kernel has scheduler statistics. Elsewhere there is no pause.

use crate::platform::ProcessorWaits;
use std::time::Duration;
use timecoin_protocol::engine::Time;

/// Window in which the driver measures its load and its waits for a processor, in milliseconds.
const TURN_LOAD_WINDOW_MS: u64 = 100;
/// Pause between turns, as a multiple of the driver's mean wait for a processor. Measured with 4 and 12, the
/// rate and the time to finality hardly differ.
const TURN_PAUSE_PER_WAIT: u32 = 8;
/// Maximum pause between turns. Twice as much gives no higher rate.
const TURN_PAUSE_MAX: Duration = Duration::from_millis(8);

/// The pause between turns, and the measurements for the next one.
#[derive(Debug, Default)]
pub(super) struct Pace {
    pause: Option<Duration>,
    /// The start of the current window.
    since: Time,
    /// Number of payments admitted in the current window.
    payments: u32,
    /// The waits of the driver's thread before the current window, if the node had load.
    waits: Option<ProcessorWaits>,
}

impl Pace {
    /// Notes a turn that began at `now` and admitted `payments`. Calls `measure` once per window with load.
    pub fn note(&mut self, now: Time, payments: usize, measure: impl FnOnce() -> Option<ProcessorWaits>) {
        self.payments = self.payments.saturating_add(u32::try_from(payments).unwrap_or(u32::MAX));
        if now < self.since.plus_ms(TURN_LOAD_WINDOW_MS) {
            return;
        }
        // Pause between turns only if the pause is at least the mean time between payments (`gap`). A shorter one would
        // add delay without batching a second payment. Invalid payments do not count, so they cannot cause a pause.
        let gap = Duration::from_micros(now.micros_since(self.since)).checked_div(self.payments);
        let is_useful = |pause: &Duration| gap.is_some_and(|gap| *pause >= gap);
        let waits = if is_useful(&TURN_PAUSE_MAX) { measure() } else { None };
        let mean_wait = waits.zip(self.waits).and_then(|(waits, before)| waits.mean_since(before));
        // Move the pause only halfway to its target, a multiple of the measured wait for a processor. A longer pause
        // shortens that wait, so a full step would make the pause oscillate.
        let halfway = |wait: Duration| (self.pause.unwrap_or_default() + wait * TURN_PAUSE_PER_WAIT) / 2;
        let pause = mean_wait.map(|wait| halfway(wait).min(TURN_PAUSE_MAX)).filter(is_useful);
        *self = Self { pause, since: now, payments: 0, waits };
    }

    /// Returns the pause between turns, or `None` if each input starts one at once.
    pub const fn pause(&self) -> Option<Duration> {
        self.pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Driver {
        pace: Pace,
        now: Time,
        waits: ProcessorWaits,
        measurements: usize,
    }

    impl Driver {
        /// Runs for a second, in which each wake-up waits `wait_us` for a processor. Returns the pause.
        fn second(&mut self, payments_per_second: usize, wait_us: u64) -> Option<Duration> {
            for _ in 0..10 {
                self.now = self.now.plus_ms(100);
                self.waits.total += Duration::from_micros(100 * wait_us);
                self.waits.count += 100;
                self.pace.note(self.now, payments_per_second / 10, || {
                    self.measurements += 1;
                    Some(self.waits)
                });
            }
            self.pace.pause()
        }
    }

    #[test]
    fn a_node_with_a_free_core_does_not_pause() {
        assert_eq!([1_000, 10_000].map(|rate| Driver::default().second(rate, 20)), [None; 2]);
    }

    #[test]
    fn the_pause_grows_with_the_lack_of_processor_time_up_to_a_bound_and_ends_with_it() {
        let mut driver = Driver::default();
        let short = driver.second(3_000, 200).unwrap();
        assert!(short < driver.second(3_000, 500).unwrap());
        assert_eq!(driver.second(3_000, 100_000), Some(TURN_PAUSE_MAX));
        assert_eq!(driver.second(3_000, 20), None);
    }

    #[test]
    fn a_node_with_few_payments_neither_pauses_nor_measures_on_a_starved_machine() {
        let mut driver = Driver::default();
        assert_eq!([0, 100].map(|rate| driver.second(rate, 100_000)), [None; 2]);
        assert_eq!(driver.measurements, 0);
        driver.second(3_000, 100_000).unwrap();
        assert_eq!(driver.second(0, 100_000), None);
    }

    /// A kernel without scheduler statistics lacks the file, or fills it with zeros.
    #[test]
    fn the_wake_ups_of_a_thread_are_counted_exactly_where_the_kernel_reports_them() {
        let before = crate::platform::processor_waits();
        std::thread::sleep(Duration::from_millis(20));
        let mean = crate::platform::processor_waits().zip(before).and_then(|(now, before)| now.mean_since(before));
        let reported = std::fs::read_to_string("/proc/thread-self/schedstat");
        assert_eq!(mean.is_some(), reported.is_ok_and(|text| text.trim() != "0 0 0"));
    }

    #[test]
    fn a_node_never_pauses_on_a_kernel_without_scheduler_statistics() {
        for waits in [None, Some(ProcessorWaits::default())] {
            let mut pace = Pace::default();
            for second in 1..5 {
                pace.note(Time::default().plus_ms(1_000 * second), 10_000, || waits);
                assert_eq!(pace.pause(), None);
            }
        }
    }
}
