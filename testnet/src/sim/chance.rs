//! Seeded randomness.

use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
pub(super) use timecoin_testkit::mix;

/// Random numbers of one run.
#[derive(Debug)]
pub(super) struct Chance(ChaCha12Rng);

impl Chance {
    pub fn new(seed: u64) -> Self {
        Self(ChaCha12Rng::seed_from_u64(seed))
    }

    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub fn bytes(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        self.0.fill_bytes(&mut bytes);
        bytes
    }

    /// Returns a random number below `limit`, or 0 if `limit` is 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.bits() % limit.max(1)
    }

    /// Returns a random index into a list of length `len`.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(u64::try_from(len).unwrap_or(1))).unwrap_or_default()
    }

    /// Returns true with probability `share`.
    pub fn happens(&mut self, share: f64) -> bool {
        // A resolution of 2^-53 is enough.
        #[allow(clippy::cast_precision_loss)]
        let point = (self.bits() >> 11) as f64 / (1_u64 << 53) as f64;
        point < share
    }
}
