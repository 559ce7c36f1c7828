//! The age of the last block, which neither a restart nor a changed date resets.

use super::View;
use crate::clock::date;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The arrival of the last block, on the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Arrival {
    /// Time at which the block became the tip, or the start for a stored block.
    pub(crate) at: Instant,
    /// Latest time at which the block is known not to have existed.
    pub(crate) made_after: Option<Instant>,
    /// Whether the block has arrived during this run.
    pub(crate) is_since_start: bool,
}

/// The age of the last block by each available measure, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TipAge {
    /// The validators' date minus the date of the block.
    pub(crate) by_date_ms: u64,
    /// Lower bound from the monotonic clock.
    pub(crate) min_ms: u64,
    /// Upper bound from the monotonic clock, if the block was made during this run.
    pub(crate) max_ms: Option<u64>,
}

impl TipAge {
    /// Returns the age by date, kept within the bounds.
    pub(crate) fn millis(&self) -> u64 {
        self.by_date_ms.min(self.max_ms.unwrap_or(u64::MAX)).max(self.min_ms)
    }
}

impl View {
    /// Returns the age of the last block.
    pub(crate) fn tip_age(&self) -> TipAge {
        // The driver writes these in the opposite order, so a new block never has an old arrival.
        let state = self.state.load();
        let arrival = self.arrival.load();
        let since_ms = |time: Instant| u64::try_from(time.elapsed().as_millis()).unwrap_or(u64::MAX);
        let date_ms = date().millis().saturating_sub_signed(self.clock_ahead_ms.load(Ordering::Relaxed));
        TipAge {
            by_date_ms: date_ms.saturating_sub(state.time_ms),
            // A node may run long before the launch.
            min_ms: if state.height.0 == 0 { 0 } else { since_ms(arrival.at) },
            max_ms: arrival.made_after.map(since_ms),
        }
    }
}
