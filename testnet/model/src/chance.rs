//! Reproducible randomness.

/// A SplitMix64 generator, whose output is the same on every machine and with all dependency
/// versions.
#[derive(Debug)]
pub struct Chance(u64);

impl Chance {
    /// Creates a generator from a seed.
    #[must_use]
    pub const fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// Returns a random number below `range`.
    pub fn below(&mut self, range: usize) -> usize {
        let mixed = u128::from(timecoin_testkit::draw(&mut self.0));
        usize::try_from((mixed * range as u128) >> 64).unwrap_or_default()
    }
}
