//! Time: a monotonic [`Clock`] for timeouts, the system's [`date`] for blocks and announcements,
//! and the comparison of that date with those of the validators.

use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use timecoin_protocol::engine::Time;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::{ValidatorSet, Weight};

/// Smallest jump of the system's date that the node follows, in milliseconds.
const JUMP_MS_MIN: i64 = 100;
/// Maximum lag of a correct clock, in milliseconds. Beyond it, new blocks are refused (B-12).
pub(crate) const BEHIND_MS_MAX: u64 = 2_000;
/// Minimum time between two announcements that show a lasting lag, in milliseconds.
const LAG_DISTANCE_MS_MIN: u64 = 1_500;
/// Maximum difference between two lags that count as equal, in milliseconds.
const LAG_JITTER_MS_MAX: u64 = 250;
/// The end of the year 9999, the last date that can be printed, in milliseconds since 1970 UTC.
const DATE_MS_MAX: u64 = 253_402_300_799_000;
/// Clock offset from the validators above which the operator is warned, in milliseconds.
const CLOCK_OFFSET_MS_MAX: u64 = 10_000;

#[cfg(test)]
thread_local! {
    /// A time that replaces both clocks on this thread, so that a measurement does not depend on the machine's speed.
    pub(crate) static VIRTUAL_TIME: std::cell::Cell<Option<Time>> = const { std::cell::Cell::new(None) };
}

/// Returns the system's date. It jumps when it is set.
#[must_use]
pub fn date() -> Time {
    #[cfg(test)]
    if let Some(time) = VIRTUAL_TIME.get() {
        return time;
    }
    Time(micros(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()))
}

/// A clock that never goes back within a run, whatever happens to the system's date.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    started: Instant,
    started_at: u64,
    date_offset_ms: i64,
}

impl Clock {
    /// Starts a clock at the current system time.
    #[must_use]
    pub fn start() -> Self {
        Self { started: Instant::now(), started_at: date().0, date_offset_ms: 0 }
    }

    /// Returns the system's date minus this clock as of the last jump, in milliseconds.
    pub(crate) const fn date_offset_ms(&self) -> i64 {
        self.date_offset_ms
    }

    /// Returns the jump of the system's date since the last call, in milliseconds.
    pub(crate) fn take_jump(&mut self) -> Option<i64> {
        let (before, date, after) = (self.now(), date(), self.now());
        let jump_ms = difference_ms(date.millis(), after.millis()).saturating_sub(self.date_offset_ms);
        // A thread that was paused between the readings has measured only its pause.
        let is_exact = difference_ms(after.millis(), before.millis()) < JUMP_MS_MIN / 2;
        (is_exact && jump_ms.saturating_abs() >= JUMP_MS_MIN).then(|| {
            self.date_offset_ms = self.date_offset_ms.saturating_add(jump_ms);
            jump_ms
        })
    }

    /// Returns the current time.
    #[must_use]
    pub fn now(&self) -> Time {
        #[cfg(test)]
        if let Some(time) = VIRTUAL_TIME.get() {
            return time;
        }
        Time(self.started_at.saturating_add(micros(self.started.elapsed())))
    }

    /// Converts `time` to an `Instant`. Times before the clock's start are clamped to it.
    #[must_use]
    pub fn instant(&self, time: Time) -> Instant {
        let after_start = Duration::from_micros(time.0.saturating_sub(self.started_at));
        // Treat an unrepresentable time as a day away, which is longer than any real wait.
        self.started.checked_add(after_start).unwrap_or_else(|| Instant::now() + Duration::from_secs(86_400))
    }
}

/// The dates of the validators, taken from their announcements (N-4). Unlike blocks, these still
/// arrive when wrong clocks have stopped the chain.
#[derive(Debug, Default)]
pub(crate) struct ValidatorDates {
    /// The date of each validator minus the monotonic clock, in milliseconds.
    offsets_ms: HashMap<PublicKey, i64>,
    /// The offset and arrival of each validator's announcement that may merely have been late.
    doubtful: HashMap<PublicKey, (i64, Time)>,
}

impl ValidatorDates {
    /// Notes the date of an announcement that arrived at `now`. An old date counts only once a later
    /// announcement lags as much: the delays of a busy node vary, and the error of a clock does not.
    pub(crate) fn note(&mut self, validator: PublicKey, date_ms: u64, now: Time, own_offset_ms: i64) {
        let offset_ms = difference_ms(date_ms, now.millis());
        let earlier = self.doubtful.remove(&validator);
        if offset_ms.saturating_add_unsigned(BEHIND_MS_MAX) < own_offset_ms {
            let equal = earlier.filter(|(earlier_ms, _)| earlier_ms.abs_diff(offset_ms) <= LAG_JITTER_MS_MAX);
            let (first_ms, since) = equal.unwrap_or((offset_ms, now));
            self.doubtful.insert(validator, (first_ms, since));
            if now < since.plus_ms(LAG_DISTANCE_MS_MIN) {
                return;
            }
        }
        self.offsets_ms.insert(validator, offset_ms);
    }

    /// Notes a jump of the own date. If the machine has slept, the monotonic clock stood still, and all offsets are
    /// outdated. So one that now lags counts only once the next announcement confirms it.
    pub(crate) fn note_jump(&mut self, now: Time, own_offset_ms: i64) {
        let lags =
            |_: &PublicKey, offset_ms: &mut i64| offset_ms.saturating_add_unsigned(BEHIND_MS_MAX) < own_offset_ms;
        let lagging = self.offsets_ms.extract_if(lags);
        self.doubtful.extend(lagging.map(|(validator, offset_ms)| (validator, (offset_ms, now))));
    }

    /// Returns the milliseconds by which the own date is ahead of more than a third of the weight,
    /// or the negative number by which it is behind. Forgets former validators.
    pub(crate) fn ahead_ms(&mut self, own_offset_ms: i64, validators: &ValidatorSet) -> i64 {
        self.offsets_ms.retain(|key, _| validators.index_of(key).is_some());
        self.doubtful.retain(|key, _| validators.index_of(key).is_some());
        let lead = |(key, offset_ms): (&PublicKey, &i64)| {
            (own_offset_ms.saturating_sub(*offset_ms), validators.weight_of(key))
        };
        let mut leads: Vec<(i64, Weight)> = self.offsets_ms.iter().map(lead).collect();
        leads.sort_unstable();
        let behind_ms = first_honest(leads.iter(), validators).min(0);
        let ahead_ms = first_honest(leads.iter().rev(), validators).max(0);
        if is_wrong(behind_ms) || ahead_ms == 0 { behind_ms } else { ahead_ms }
    }
}

/// Returns the value at which the weights add up to more than a third, or 0.
fn first_honest<'a>(mut values: impl Iterator<Item = &'a (i64, Weight)>, validators: &ValidatorSet) -> i64 {
    let mut sum = Weight(0);
    let found = values.find(|(_, weight)| {
        sum.0 = sum.0.saturating_add(weight.0);
        validators.has_honest(sum)
    });
    found.map_or(0, |(value, _)| *value)
}

/// Returns whether a clock that is `ahead_ms` ahead is wrong. Late messages make a clock seem
/// ahead, so that side has the wider margin.
#[must_use]
pub const fn is_wrong(ahead_ms: i64) -> bool {
    ahead_ms.unsigned_abs() > if ahead_ms > 0 { CLOCK_OFFSET_MS_MAX } else { BEHIND_MS_MAX }
}

/// Returns the cause and remedy if the clock differs from the validators' or from the last block.
/// `block_ms` is the date of that block; a genesis may rightly lie ahead.
///
/// The remedy is never to set a date by hand: a quorum that sets it ahead halts the chain.
pub(crate) fn problem(ahead_ms: i64, block_ms: Option<u64>, date_ms: u64) -> Option<String> {
    if is_wrong(ahead_ms) {
        let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
        let seconds = ahead_ms.unsigned_abs().saturating_add(500) / 1_000;
        return Some(format!(
            "{seconds} s {side} those of the validators (more than a third of the weight); synchronize it with a time \
             server, or tell their operators if it is right. No restart is needed"
        ));
    }
    let block_ms = block_ms.filter(|block_ms| block_ms.saturating_sub(date_ms) > CLOCK_OFFSET_MS_MAX)?;
    Some(format!(
        "{} s behind the date of the last block; synchronize it with a time server, and never set it ahead. If it is \
         right, validators dated that block in the future, which cannot be undone: no block comes before {}. Wait, or \
         relaunch the network (RELAUNCH.md)",
        block_ms.saturating_sub(date_ms) / 1_000,
        date_text(block_ms)
    ))
}

/// Returns the date of the last block, or `None` at genesis.
pub(crate) fn block_date_ms(state: &ChainState) -> Option<u64> {
    (state.height.0 > 0).then_some(state.time_ms)
}

/// Returns a date in words, given in milliseconds since 1970 UTC.
pub fn date_text(date_ms: u64) -> String {
    httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_millis(date_ms.min(DATE_MS_MAX)))
}

/// Returns a long duration in words, rounded.
pub fn span_text(span_ms: u64) -> String {
    let seconds = span_ms.div_ceil(1_000);
    match seconds {
        0..=90 => format!("{seconds} s"),
        91..=5_400 => format!("{} min", seconds.div_ceil(60)),
        5_401..=259_200 => format!("{} h", (seconds + 1_800) / 3_600),
        _ => format!("{} days", (seconds + 43_200) / 86_400),
    }
}

fn difference_ms(left: u64, right: u64) -> i64 {
    let distance = i64::try_from(left.abs_diff(right)).unwrap_or(i64::MAX);
    if left >= right { distance } else { -distance }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_and_its_instant_are_the_same_moment() {
        let clock = Clock::start();
        let in_a_second = clock.now().plus_ms(1_000);
        let wait = clock.instant(in_a_second).saturating_duration_since(Instant::now());
        assert!(wait <= Duration::from_secs(1) && wait > Duration::from_millis(500), "{wait:?}");
    }

    #[test]
    fn a_clock_is_off_only_if_more_than_a_third_of_the_weight_says_so() {
        let keys = [1, 2, 3, 4].map(|byte| PublicKey([byte; 32]));
        let genesis = timecoin_testkit::devnet("dates", 2, keys.map(|key| timecoin_testkit::bond(key, 1)));
        let validators = timecoin_protocol::ledger::validators_from_bonds(genesis.utxos());
        let (mut dates, now) = (ValidatorDates::default(), Time(0).plus_ms(5_000_000));
        dates.note(keys[0], u64::MAX, now, 0);
        dates.note(keys[1], 5_000_000, now, 0);
        assert_eq!(dates.ahead_ms(0, &validators), 0, "one validator may lie");
        dates.note(keys[2], 8_600_000, now, 0);
        assert_eq!(dates.ahead_ms(0, &validators), -3_600_000);
        assert_eq!(dates.ahead_ms(3_600_000, &validators), 0, "the own date was set");
        assert_eq!(dates.ahead_ms(7_200_000, &validators), 3_600_000);
    }

    /// Regression test: a starved node blamed its clock until the next announcement.
    #[test]
    fn old_dates_count_only_if_their_lag_lasts() {
        let key = PublicKey([1; 32]);
        let genesis = timecoin_testkit::devnet("dates", 2, [timecoin_testkit::bond(key, 1)]);
        let validators = timecoin_protocol::ledger::validators_from_bonds(genesis.utxos());
        let mut dates = ValidatorDates::default();
        let mut ahead_ms = |(sent_ms, read_ms)| {
            dates.note(key, sent_ms, Time(0).plus_ms(read_ms), 0);
            dates.ahead_ms(0, &validators)
        };
        assert_eq!([(0, 14_000), (250, 14_010), (4_000, 16_000), (30_000, 41_000)].map(&mut ahead_ms), [0; 4]);
        assert_eq!([(60_000, 71_050), (90_000, 90_010)].map(ahead_ms), [11_050, 10]);
    }

    /// Regression test: after a sleep, the node said that its clock was ahead.
    #[test]
    fn a_jump_ahead_is_blamed_only_once_a_validator_confirms_it() {
        let key = PublicKey([1; 32]);
        let genesis = timecoin_testkit::devnet("dates", 2, [timecoin_testkit::bond(key, 1)]);
        let validators = timecoin_protocol::ledger::validators_from_bonds(genesis.utxos());
        for (slept_ms, ahead_ms) in [(75_000, 0), (0, 75_000)] {
            let mut dates = ValidatorDates::default();
            dates.note(key, 0, Time(0), 0);
            dates.note_jump(Time(0).plus_ms(1_000), 75_000);
            assert_eq!(dates.ahead_ms(75_000, &validators), 0);
            dates.note(key, 9_000 + slept_ms, Time(0).plus_ms(9_000), 75_000);
            assert_eq!(dates.ahead_ms(75_000, &validators), ahead_ms);
        }
    }

    #[test]
    fn a_jump_of_the_date_is_reported_once() {
        let mut clock = Clock::start();
        clock.started_at += 7_200_000_000;
        let jumps: Vec<i64> = (0..10).filter_map(|_| clock.take_jump()).collect();
        assert!(matches!(jumps[..], [-7_210_000..-7_190_000]), "{jumps:?}");
    }

    #[test]
    fn a_time_beyond_all_instants_is_far_away_and_not_a_panic() {
        let clock = Clock::start();
        assert!(clock.instant(Time(u64::MAX)) > Instant::now());
        assert!(clock.instant(Time(0)) <= Instant::now());
    }
}
