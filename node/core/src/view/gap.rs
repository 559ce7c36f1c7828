//! Tells readers whether this node may have missed final payments (`SPEC.md` P-10).

use super::View;
use crate::clock::date;
use crate::mutex::lock;
use std::fmt;
use timecoin_protocol::engine::Time;

/// Time without a turn after which the node counts as paused, in milliseconds. An idle node has two a second.
const PAUSE_MS_MAX: u64 = 3_000;

/// The driver's word on the final payments that the view shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hearing {
    /// No payment becomes final without this node. A view without a driver also has this value.
    Complete,
    /// The node has missed nothing up to this moment. The word expires like a lease, since after a sleep a
    /// reader may wake before the driver.
    UpTo(Heartbeat),
    Gap(GapCause),
}

/// The event that opened a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GapCause {
    Start,
    Pause,
    LostVotes,
    Silence,
    Behind,
}

impl fmt::Display for GapCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let when = match self {
            Self::Start => "before it started",
            Self::Pause => "while it was paused",
            Self::LostVotes => "while the validators' votes did not reach it",
            Self::Silence => "while its peers were silent",
            Self::Behind => "while it was behind",
        };
        write!(f, "it may have missed payments {when}")
    }
}

/// A moment on both clocks. The monotonic one stands still while the machine sleeps, and the date can be set back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heartbeat {
    monotonic: Time,
    date: Time,
    /// Number of times that the node had lost its last peer. It can be connected again before the driver's next turn.
    isolations: u64,
}

impl Heartbeat {
    pub(crate) fn millis_since(self, earlier: Self) -> u64 {
        self.monotonic.micros_since(earlier.monotonic).max(self.date.micros_since(earlier.date)) / 1_000
    }

    /// Returns the cause of the gap that has opened, if this is still the driver's last heartbeat at `now`.
    pub(crate) fn gap_until(self, now: Self) -> Option<GapCause> {
        if now.millis_since(self) > PAUSE_MS_MAX {
            return Some(GapCause::Pause);
        }
        (now.isolations != self.isolations).then_some(GapCause::LostVotes)
    }
}

impl View {
    pub(crate) fn heartbeat(&self) -> Heartbeat {
        Heartbeat { monotonic: self.now(), date: date(), isolations: self.isolations.total() }
    }

    /// Returns the cause of this node's gap, if it has one.
    pub fn gap(&self) -> Option<GapCause> {
        let hearing = *lock(&self.hearing);
        match hearing {
            Hearing::Complete => None,
            Hearing::UpTo(last) => last.gap_until(self.heartbeat()),
            Hearing::Gap(cause) => Some(cause),
        }
    }

    /// Publishes the driver's word. The view must already show the payments that it covers.
    pub(crate) fn show_hearing(&self, hearing: Hearing) {
        let before = std::mem::replace(&mut *lock(&self.hearing), hearing);
        match (before, hearing) {
            (Hearing::UpTo(_), Hearing::Gap(cause)) => tracing::info!("this node is not current: {cause}"),
            (Hearing::Gap(_), Hearing::UpTo(_)) => tracing::info!("caught up with the payments that are in no block"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sleep_that_only_the_date_shows_is_a_pause_and_a_date_that_is_set_back_is_none() {
        let at = |monotonic_ms, date_ms| Heartbeat {
            monotonic: Time(0).plus_ms(monotonic_ms),
            date: Time(0).plus_ms(date_ms),
            isolations: 0,
        };
        let later = [at(500, 60_500), at(500, 90_000), at(500, 0), at(4_000, 0)];
        assert_eq!(later.map(|now| at(0, 60_000).gap_until(now).is_some()), [false, true, false, true]);
    }
}
