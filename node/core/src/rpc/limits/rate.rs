//! A limit on the points that each client spends per second, as a token bucket that can go into debt.

use crate::mutex::lock;
use crate::network::Bucket;
use crate::rpc::bounds::PUBLIC_BURST_MS;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Number of clients up to which none is forgotten.
const CLIENTS_MIN: usize = 1_024;

/// The buckets of all clients.
#[derive(Debug)]
pub(super) struct Rate {
    points_per_second: f64,
    /// Number of points that a client can save up.
    burst: f64,
    buckets: Mutex<Buckets>,
}

#[derive(Debug, Default)]
struct Buckets {
    of_clients: HashMap<IpAddr, Bucket>,
    /// Number of clients after the last removal of full buckets.
    kept: usize,
}

impl Rate {
    pub(super) fn new(points_per_second: u32) -> Self {
        let points_per_second = f64::from(points_per_second.max(1));
        let burst = points_per_second * Duration::from_millis(PUBLIC_BURST_MS).as_secs_f64();
        Self { points_per_second, burst, buckets: Mutex::default() }
    }

    /// Returns the time until a client is out of debt.
    pub(super) fn delay(&self, client: IpAddr, now: Instant) -> Duration {
        lock(&self.buckets).of_clients.get_mut(&client).map_or(Duration::ZERO, |bucket| self.debt(bucket, now))
    }

    /// Takes points from a client. Returns its [`delay`](Self::delay) from before.
    pub(super) fn charge(&self, client: IpAddr, points: usize, now: Instant) -> Duration {
        let mut buckets = lock(&self.buckets);
        if buckets.of_clients.len() >= CLIENTS_MIN.max(2 * buckets.kept) {
            buckets.of_clients.retain(|_, bucket| bucket.refill(now, self.points_per_second, self.burst) < self.burst);
            buckets.kept = buckets.of_clients.len();
        }
        let bucket = buckets.of_clients.entry(client).or_insert(Bucket::full(self.burst, now));
        let delay = self.debt(bucket, now);
        bucket.charge(points as f64);
        delay
    }

    fn debt(&self, bucket: &mut Bucket, now: Instant) -> Duration {
        let points = bucket.refill(now, self.points_per_second, self.burst);
        // The conversion fails for a negative time, which is no debt.
        Duration::try_from_secs_f64(-points / self.points_per_second).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn client(number: u32) -> IpAddr {
        number.to_be_bytes().into()
    }

    #[test]
    fn a_client_spends_ten_seconds_at_once_and_then_waits() {
        let (rate, now) = (Rate::new(100), Instant::now());
        assert_eq!(rate.charge(client(1), 1_000, now), Duration::ZERO);
        assert_eq!(rate.charge(client(1), 300, now), Duration::ZERO);
        assert_eq!(rate.delay(client(1), now), 3 * SECOND);
        assert_eq!(rate.delay(client(1), now + 2 * SECOND), SECOND);
        assert_eq!(rate.delay(client(2), now), Duration::ZERO);
    }

    #[test]
    fn a_long_pause_saves_no_more_than_the_burst() {
        let (rate, now) = (Rate::new(100), Instant::now());
        rate.charge(client(1), 1, now);
        rate.charge(client(1), 1_100, now + 3_600 * SECOND);
        assert_eq!(rate.delay(client(1), now + 3_600 * SECOND), SECOND);
    }

    #[test]
    fn idle_clients_are_forgotten_and_debts_are_not() {
        let (rate, now) = (Rate::new(100), Instant::now());
        rate.charge(client(0), 1_000_000, now);
        for number in 1..100_000 {
            rate.charge(client(number), 1, now + SECOND * number / 100);
        }
        assert!(lock(&rate.buckets).of_clients.len() <= CLIENTS_MIN);
        assert!(rate.delay(client(0), now + 1_000 * SECOND) > SECOND);
    }
}
