//! The clock estimate of version 0.1.0.

use std::collections::VecDeque;
use timecoin_protocol::engine::Time;

/// Number of blocks whose times [`ClockOffset`] compares with the clock.
const BLOCKS_COMPARED: usize = 5;

/// An estimate of this machine's clock offset, from the times of new blocks. The node itself uses
/// the validators' announcements, which also arrive while the chain is halted.
#[derive(Debug, Default)]
pub struct ClockOffset {
    ahead_ms: VecDeque<i64>,
    last: Time,
}

impl ClockOffset {
    /// Notes a block that arrived at `now`. Returns the milliseconds by which the clock is ahead,
    /// or the negative number by which it is behind.
    ///
    /// The smallest offset of the last five blocks counts. Blocks that arrive at more than twice
    /// the rate of `interval_ms` reset the estimate to 0, since the node is catching up.
    pub fn note(&mut self, now: Time, block_ms: u64, interval_ms: u64) -> i64 {
        if now.millis().saturating_sub(self.last.millis()) < interval_ms / 2 {
            self.ahead_ms.clear();
        }
        self.last = now;
        let ahead_ms = i64::try_from(i128::from(now.millis()) - i128::from(block_ms)).unwrap_or(i64::MAX);
        self.ahead_ms.push_back(ahead_ms);
        if self.ahead_ms.len() <= BLOCKS_COMPARED {
            return 0;
        }
        self.ahead_ms.pop_front();
        self.ahead_ms.iter().copied().min_by_key(|ahead_ms| ahead_ms.unsigned_abs()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use crate::clock::ClockOffset;
    use timecoin_protocol::engine::Time;

    #[test]
    fn a_clock_is_off_only_if_every_recent_block_says_so() {
        let mut offset = ClockOffset::default();
        let mut note = |at_s: u64, block_s: u64| offset.note(Time(at_s * 1_000_000), block_s * 1_000, 1_000);
        assert!((0..5).all(|block| note(5_000 + block, 1_400 + block) == 0), "too few blocks to tell");
        assert_eq!(note(5_005, 1_405), 3_600_000, "an hour ahead");
        assert_eq!(note(5_006, 5_004), 2_000);
        assert!((0..4).all(|block| note(5_010 + block, 8_610 + block) == 2_000));
        assert_eq!(note(5_014, 8_614), -3_600_000, "an hour behind");
        let mut offset = ClockOffset::default();
        assert!((0..50).all(|block| offset.note(Time(5_000_000_000), block * 1_000, 1_000) == 0), "it catches up");
    }
}
