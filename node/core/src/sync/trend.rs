//! Measures how fast a node that is behind gains on the chain, which grows meanwhile.

use crate::view::Trend;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Time over which rates are measured.
const PERIOD: Duration = Duration::from_secs(30);
/// Minimum time between two samples.
const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub at: Instant,
    pub own_height: u64,
    pub peers_height: u64,
    /// Total time for which requests for blocks have been in the network.
    pub wait_seconds: u64,
}

/// The latest samples since the node fell behind, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Samples(VecDeque<Sample>);

impl Samples {
    /// Adds a sample, and returns the trend once there are two.
    pub(super) fn add(&mut self, sample: Sample, block_interval_ms: u64) -> Option<Trend> {
        if self.0.back().is_none_or(|last| last.at + INTERVAL <= sample.at) {
            self.0.push_back(sample);
        }
        self.0.retain(|old| sample.at <= old.at + PERIOD);
        let first = self.0.front().filter(|first| first.at + INTERVAL <= sample.at)?;
        let period = sample.at - first.at;
        let rate = |of: fn(&Sample) -> u64| of(&sample).saturating_sub(of(first)) as f64 / period.as_secs_f64();
        Some(Trend {
            at: sample.at,
            period,
            fetched: rate(|sample| sample.own_height),
            // The peers' median height also jumps when peers change, so cap its rate at one block per interval.
            grown: rate(|sample| sample.peers_height).min(1_000.0 / block_interval_ms as f64),
            waits_for_peers: rate(|sample| sample.wait_seconds) >= 0.5,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rates_are_those_of_the_last_half_minute() {
        let start = Instant::now();
        let mut samples = Samples::default();
        let mut add = |seconds, own_height, peers_height, wait_seconds| {
            let sample = Sample { at: start + Duration::from_secs(seconds), own_height, peers_height, wait_seconds };
            samples.add(sample, 500).map(|trend| (trend.fetched, trend.grown, trend.waits_for_peers))
        };
        assert_eq!(add(0, 100, 200, 0), None);
        assert_eq!(add(10, 1_100, 5_000, 1), Some((100.0, 2.0, false)));
        assert_eq!(add(40, 1_115, 5_030, 30), Some((0.5, 1.0, true)));
    }
}
