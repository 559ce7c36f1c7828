//! Measures the time taken to make a turn durable.

use crate::bounds::{LATENCY_BUCKETS_US, latency_buckets};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A histogram of durations. It is lock-free, so readers cannot block the driver.
#[derive(Debug)]
pub struct SyncTimes {
    /// One bucket per bound, plus one for overflow.
    buckets: [AtomicU64; LATENCY_BUCKETS_US.len() + 1],
    total_us: AtomicU64,
}

impl Default for SyncTimes {
    fn default() -> Self {
        Self { buckets: std::array::from_fn(|_| AtomicU64::new(0)), total_us: AtomicU64::new(0) }
    }
}

impl SyncTimes {
    /// Counts one duration.
    pub(in crate::store) fn note(&self, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        let bucket = LATENCY_BUCKETS_US.partition_point(|bound| u64::from(*bound) < micros);
        if let Some(bucket) = self.buckets.get(bucket) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
        self.total_us.fetch_add(micros, Ordering::Relaxed);
    }

    /// Returns each bucket's upper bound in seconds and its count, and the sum of all durations.
    #[must_use]
    pub fn snapshot(&self) -> (Vec<(f64, u64)>, Duration) {
        let bounds = latency_buckets(&[]).chain([f64::INFINITY]);
        let counts = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed));
        (bounds.zip(counts).collect(), Duration::from_micros(self.total_us.load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_counted_in_the_first_bucket_that_it_fits() {
        let times = SyncTimes::default();
        for micros in [0, 500, 501, 10_000_000, 10_000_001] {
            times.note(Duration::from_micros(micros));
        }
        let (buckets, total) = times.snapshot();
        assert_eq!((buckets[0], buckets[1], buckets[43]), ((0.0005, 2), (0.0006, 1), (10.0, 1)));
        assert_eq!((buckets[44], total), ((f64::INFINITY, 1), Duration::from_micros(20_001_002)));
    }
}
