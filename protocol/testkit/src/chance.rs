//! SplitMix64, whose output is the same on every machine and with all dependency versions.

/// Increment of the state for each number.
const GAMMA: u64 = 0x9E37_79B9_7F4A_7C15;

/// Mixes a seed with a salt.
#[must_use]
pub const fn mix(seed: u64, salt: u64) -> u64 {
    let mut z = seed.wrapping_add(salt.wrapping_mul(GAMMA));
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

/// Advances `state` and returns the next random number.
pub const fn draw(state: &mut u64) -> u64 {
    *state = state.wrapping_add(GAMMA);
    mix(*state, 0)
}
