//! A token bucket, for all limits on rates.

use std::time::Instant;

/// A bucket that gains `rate` tokens a second, and saves up at most `burst` of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bucket {
    tokens: f64,
    refilled: Instant,
}

impl Bucket {
    /// Creates a full bucket.
    pub(crate) const fn full(burst: f64, now: Instant) -> Self {
        Self { tokens: burst, refilled: now }
    }

    /// Takes a token, if there is one.
    pub(crate) fn take(&mut self, now: Instant, rate: f64, burst: f64) -> bool {
        self.take_many(1.0, now, rate, burst)
    }

    /// Takes `tokens` tokens, if available.
    pub(crate) fn take_many(&mut self, tokens: f64, now: Instant, rate: f64, burst: f64) -> bool {
        self.refill(now, rate, burst);
        if self.tokens < tokens {
            return false;
        }
        self.tokens -= tokens;
        true
    }

    /// Adds what the bucket has gained, and returns its tokens. A debt is negative.
    pub(crate) fn refill(&mut self, now: Instant, rate: f64, burst: f64) -> f64 {
        let elapsed = now.saturating_duration_since(self.refilled).as_secs_f64();
        self.tokens = (self.tokens + elapsed * rate).min(burst);
        self.refilled = self.refilled.max(now);
        self.tokens
    }

    /// Takes tokens even if that leaves a debt.
    pub(crate) fn charge(&mut self, tokens: f64) {
        self.tokens -= tokens;
    }
}
