//! Stake-weighted sampling of validators (`SPEC.md` S-2).

use crate::validator::{ValidatorIndex, ValidatorSet};
use alloc::vec;
use alloc::vec::Vec;
use rand_core::Rng;

/// Draws `slots` slots by stake, with replacement. Returns each drawn validator with its number of
/// slots, in index order. An empty set yields an empty sample.
///
/// Given a uniform `rng`, each slot picks a validator with probability exactly equal to its share
/// of the weight (S-2). The result depends only on the state of `rng`. Takes O(n + slots × log n)
/// time for n validators.
#[must_use]
pub fn sample(validators: &ValidatorSet, slots: u32, rng: &mut impl Rng) -> Vec<(ValidatorIndex, u32)> {
    let mut total = 0_u64;
    // The cumulative weight up to and including each validator.
    let mut ends = Vec::with_capacity(validators.len());
    for validator in validators.members().iter().take(usize::from(ValidatorIndex::MAX) + 1) {
        total = total.saturating_add(validator.weight.0);
        ends.push(total);
    }
    if total == 0 {
        return Vec::new();
    }
    let mut drawn = vec![0_u32; ends.len()];
    for _ in 0..slots {
        let point = below(total, rng);
        let at = ends.partition_point(|end| *end <= point);
        if let Some(count) = drawn.get_mut(at) {
            *count += 1; // at most `slots`
        }
    }
    (0..=ValidatorIndex::MAX).zip(drawn).filter(|(_, count)| *count > 0).collect()
}

/// Returns a uniform number below `bound`, which must not be 0.
///
/// Source: D. Lemire, "Fast Random Integer Generation in an Interval" (2019). Takes the high half
/// of a product, and redraws if the low half falls in the biased range.
fn below(bound: u64, rng: &mut impl Rng) -> u64 {
    let biased = bound.wrapping_neg() % bound;
    loop {
        let product = u128::from(rng.next_u64()) * u128::from(bound);
        let low = product as u64;
        if low >= biased {
            return (product >> 64) as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    //! Tests of sampling by stake (S-2).

    use super::*;
    use crate::validator::testing::set;
    use rand_chacha::ChaCha12Rng;
    use rand_core::SeedableRng;

    fn rng(seed: u64) -> ChaCha12Rng {
        ChaCha12Rng::seed_from_u64(seed)
    }

    fn slots_of(drawn: &[(ValidatorIndex, u32)]) -> u32 {
        drawn.iter().map(|(_, slots)| slots).sum()
    }

    #[test]
    fn every_slot_is_drawn_and_nobody_is_named_twice_s_2() {
        let validators = set(&[5, 1, 9, 2, 2]);
        for seed in 0..50 {
            let drawn = sample(&validators, 20, &mut rng(seed));
            assert_eq!(slots_of(&drawn), 20);
            assert!(drawn.is_sorted_by(|a, b| a.0 < b.0));
            assert!(drawn.iter().all(|(index, slots)| usize::from(*index) < validators.len() && *slots > 0));
        }
    }

    #[test]
    fn the_same_seed_draws_the_same_sample() {
        let validators = set(&[7; 100]);
        let draw = |seed| sample(&validators, 20, &mut rng(seed));
        assert_eq!(draw(1), draw(1));
        assert_ne!(draw(1), draw(2));
    }

    #[test]
    fn with_nobody_to_ask_the_sample_is_empty() {
        assert!(sample(&set(&[]), 20, &mut rng(0)).is_empty());
        assert!(sample(&set(&[1, 2]), 0, &mut rng(0)).is_empty());
    }

    #[test]
    fn a_single_validator_gets_every_slot() {
        assert_eq!(sample(&set(&[u64::MAX]), 20, &mut rng(0)), [(0, 20)]);
    }

    /// Chi-square test of 60,000 slots over 8 weights. With 7 degrees of freedom, 24.3 corresponds
    /// to p = 0.001. The seed is fixed, so the test is not flaky.
    #[test]
    fn slots_fall_by_stake() {
        let weights = [1, 2, 3, 5, 8, 13, 21, 47];
        let slots = 60_000;
        let drawn = sample(&set(&weights), slots, &mut rng(7));
        let total: u64 = weights.iter().sum();
        let chi_square: f64 = drawn
            .iter()
            .map(|(index, count)| {
                let expected = f64::from(slots) * weights[usize::from(*index)] as f64 / total as f64;
                (f64::from(*count) - expected) * (f64::from(*count) - expected) / expected
            })
            .sum();
        assert_eq!(drawn.len(), weights.len());
        assert!(chi_square < 24.3, "chi-square {chi_square}");
    }

    /// With a bound of 3/4 of the 64-bit range, a plain remainder hits the lower third twice as
    /// often.
    #[test]
    fn large_bounds_are_not_biased() {
        let bound = 3 << 62;
        let mut thirds = [0_u32; 3];
        let mut rng = rng(11);
        for _ in 0..30_000 {
            thirds[usize::try_from(below(bound, &mut rng) >> 62).unwrap()] += 1;
        }
        // 10,000 expected in each, with a standard deviation of 82.
        assert!(thirds.iter().all(|count| count.abs_diff(10_000) < 330), "{thirds:?}");
    }
}
