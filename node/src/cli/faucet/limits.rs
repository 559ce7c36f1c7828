//! Rate limits: one payment per interval for each address and each IP address.

use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::{Duration, Instant};
use timecoin_core::clock::span_text;
use timecoin_protocol::address::Owner;

/// Maximum number of remembered claims. At this limit, payments stop until a claim expires, so that
/// a flood of requests cannot evict the others.
const CLAIMS_MAX: usize = 65_536;
/// Longest interval. It is for ever in practice, and can be added to any time.
const INTERVAL_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// A key that is limited to one payment per interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Claimant {
    /// A TimeCoin address.
    Owner(Owner),
    /// An IPv4 address, or an IPv6 /48 prefix, since one customer may control all of it.
    Line(IpAddr),
}

impl Claimant {
    const fn line(ip: IpAddr) -> Self {
        match ip {
            IpAddr::V4(_) => Self::Line(ip),
            IpAddr::V6(ip) => {
                let [a, b, c, ..] = ip.segments();
                Self::Line(IpAddr::V6(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0)))
            }
        }
    }
}

/// The reason a claim is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The TimeCoin address was paid in this interval.
    #[error("this address was paid already; it can ask again in about {}", span_text(.0.as_millis() as u64))]
    Address(Duration),
    /// The IP address was paid in this interval.
    #[error("a request from your IP address was paid already; ask again in about {}", span_text(.0.as_millis() as u64))]
    Line(Duration),
    /// Too many claims are remembered.
    #[error("too many payments were made recently; try again later")]
    Full,
}

/// Remembers who was paid in the last interval.
#[derive(Debug)]
pub struct Limits {
    interval: Duration,
    /// The time at which each claim expires.
    claims: HashMap<Claimant, Instant>,
}

impl Limits {
    /// Creates limits of one payment per `interval`.
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self { interval: interval.min(INTERVAL_MAX), claims: HashMap::new() }
    }

    /// Records a payment to `owner` requested by `ip`.
    ///
    /// # Errors
    /// Either was paid within the interval. Nothing is recorded then.
    pub fn claim(&mut self, owner: Owner, ip: IpAddr, now: Instant) -> Result<(), Refusal> {
        let address = Claimant::Owner(owner);
        let line = Claimant::line(ip);
        if let Some(left) = self.left(&address, now) {
            return Err(Refusal::Address(left));
        }
        if let Some(left) = self.left(&line, now) {
            return Err(Refusal::Line(left));
        }
        if self.claims.len() + 2 > CLAIMS_MAX {
            self.claims.retain(|_, until| *until > now);
        }
        if self.claims.len() + 2 > CLAIMS_MAX {
            return Err(Refusal::Full);
        }
        self.claims.extend([address, line].map(|claimant| (claimant, now + self.interval)));
        Ok(())
    }

    /// Forgets a claim that was not paid.
    pub fn release(&mut self, owner: Owner, ip: IpAddr) {
        self.claims.remove(&Claimant::Owner(owner));
        self.claims.remove(&Claimant::line(ip));
    }

    /// Returns the claims that have not expired, each with its age.
    pub(super) fn ages(&self, now: Instant) -> impl Iterator<Item = (Claimant, Duration)> {
        self.claims.keys().filter_map(move |key| Some((*key, self.interval.saturating_sub(self.left(key, now)?))))
    }

    /// Adds a claim from an earlier run.
    pub(super) fn restore(&mut self, claimant: Claimant, age: Duration, now: Instant) {
        self.claims.insert(claimant, now + self.interval.saturating_sub(age));
    }

    fn left(&self, claimant: &Claimant, now: Instant) -> Option<Duration> {
        self.claims.get(claimant)?.checked_duration_since(now).filter(|left| !left.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn an_address_and_a_line_are_paid_once_in_an_interval() {
        let (mut limits, now) = (Limits::new(HOUR), Instant::now());
        let [first, second] = [Owner([1; 20]), Owner([2; 20])];
        assert_eq!(limits.claim(first, ip("192.0.2.1"), now), Ok(()));
        assert_eq!(limits.claim(first, ip("192.0.2.2"), now), Err(Refusal::Address(HOUR)));
        assert_eq!(limits.claim(second, ip("192.0.2.1"), now), Err(Refusal::Line(HOUR)));
        assert_eq!(limits.claim(second, ip("192.0.2.2"), now), Ok(()), "a refused claim uses no quota");
        assert_eq!(limits.claim(first, ip("192.0.2.1"), now + HOUR), Ok(()));
    }

    #[test]
    fn addresses_of_one_ipv6_line_count_as_one() {
        let (mut limits, now) = (Limits::new(HOUR), Instant::now());
        assert_eq!(limits.claim(Owner([1; 20]), ip("2001:db8:1:2::1"), now), Ok(()));
        assert_eq!(limits.claim(Owner([2; 20]), ip("2001:db8:1:ffff::9"), now), Err(Refusal::Line(HOUR)));
        assert_eq!(limits.claim(Owner([2; 20]), ip("2001:db8:2:2::1"), now), Ok(()));
    }

    #[test]
    fn a_payment_that_failed_can_be_asked_for_again() {
        let (mut limits, now) = (Limits::new(HOUR), Instant::now());
        limits.claim(Owner([1; 20]), ip("192.0.2.1"), now).unwrap();
        limits.release(Owner([1; 20]), ip("192.0.2.1"));
        assert_eq!(limits.claim(Owner([1; 20]), ip("192.0.2.1"), now), Ok(()));
    }

    #[test]
    fn a_flood_fills_the_memory_and_lifts_no_limit() {
        let (mut limits, now) = (Limits::new(HOUR), Instant::now());
        let claim = |limits: &mut Limits, number: u32, at| {
            let mut owner = [0; 20];
            owner[..4].copy_from_slice(&number.to_le_bytes());
            limits.claim(Owner(owner), IpAddr::V4(number.into()), at)
        };
        let most = u32::try_from(CLAIMS_MAX / 2).unwrap();
        assert!((0..most).all(|number| claim(&mut limits, number, now).is_ok()));
        assert_eq!(claim(&mut limits, most, now), Err(Refusal::Full));
        assert_eq!(claim(&mut limits, 0, now), Err(Refusal::Address(HOUR)));
        assert_eq!(claim(&mut limits, most, now + HOUR), Ok(()));
        assert_eq!(limits.claims.len(), 2);
    }
}
