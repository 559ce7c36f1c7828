//! Counts consecutive successful polls (`SPEC.md` S-3).

use alloc::vec::Vec;

/// A termination condition: `beta` polls in a row with at least `alpha_confidence` votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Termination {
    /// Minimum number of votes for a poll to count.
    pub alpha_confidence: u64,
    /// Required number of consecutive polls.
    pub beta: u32,
}

/// Thresholds for changing a preference and for accepting it (S-3). Votes are sample slots, or
/// stake in a full poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Thresholds {
    alpha_preference: u64,
    terminations: Vec<Termination>,
}

impl Thresholds {
    /// Creates thresholds from `terminations` in any order. `alpha_preference` should exceed half
    /// of the possible votes, or one poll could favour two choices.
    #[must_use]
    pub fn new(alpha_preference: u64, mut terminations: Vec<Termination>) -> Self {
        terminations.sort_by_key(|termination| termination.alpha_confidence);
        Self { alpha_preference, terminations }
    }

    /// Returns the minimum number of votes that changes the preference.
    #[must_use]
    pub(crate) const fn alpha_preference(&self) -> u64 {
        self.alpha_preference
    }

    /// Returns the termination conditions, in ascending order of alpha.
    #[must_use]
    pub fn terminations(&self) -> &[Termination] {
        &self.terminations
    }
}

/// Sample size and thresholds of a poll.
#[derive(Clone, Debug)]
pub struct Sampling {
    /// Number of slots per sample (S-2).
    pub size: u32,
    /// Required numbers of votes and successful polls.
    pub thresholds: Thresholds,
}

/// The defaults of S-7. No pair of alpha and beta has a higher error probability than the
/// first (S-6).
impl Default for Sampling {
    fn default() -> Self {
        let terminations = [(15, 15), (16, 10), (17, 7), (18, 5), (19, 4), (20, 3)];
        let termination = |(alpha_confidence, beta)| Termination { alpha_confidence, beta };
        Self { size: 20, thresholds: Thresholds::new(15, terminations.map(termination).to_vec()) }
    }
}

/// Counters of one choice: consecutive successful polls for each [`Termination`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Confidence {
    counters: Vec<u32>,
}

impl Confidence {
    /// Records a poll in which the choice got `votes`, and returns whether a termination condition
    /// is met. `terminations` must ascend by alpha and be the same on every call.
    ///
    /// Increments each counter whose alpha was reached and resets the others (S-3), stopping at the
    /// first condition that is met.
    pub fn record(&mut self, votes: u64, terminations: &[Termination]) -> bool {
        debug_assert!(terminations.is_sorted_by_key(|termination| termination.alpha_confidence));
        self.counters.resize(terminations.len(), 0);
        let reached = terminations.iter().take_while(|termination| termination.alpha_confidence <= votes).count();
        self.counters.iter_mut().skip(reached).for_each(|counter| *counter = 0);
        self.counters.iter_mut().zip(terminations).take(reached).any(|(counter, termination)| {
            *counter = counter.saturating_add(1);
            *counter >= termination.beta
        })
    }

    /// Resets all counters, after a poll that failed or that another choice won.
    pub fn reset(&mut self) {
        self.counters.clear();
    }

    /// Consecutive successes for each termination; empty if the last poll was unsuccessful.
    #[cfg(test)]
    pub fn counters(&self) -> &[u32] {
        &self.counters
    }
}

#[cfg(test)]
mod tests {
    //! Tests of confidence counters (S-3), error probabilities (S-6) and defaults (S-7).

    use super::*;
    use alloc::vec;
    use proptest::prelude::*;

    const SEVERAL: [Termination; 3] = [
        Termination { alpha_confidence: 3, beta: 4 },
        Termination { alpha_confidence: 4, beta: 3 },
        Termination { alpha_confidence: 5, beta: 2 },
    ];

    #[test]
    fn several_alphas_count_side_by_side_s_3() {
        let mut confidence = Confidence::default();
        let polls = [(5, [1, 1, 1], false), (4, [2, 2, 0], false), (3, [3, 0, 0], false), (5, [4, 0, 0], true)];
        for (votes, counters, accepted) in polls {
            assert_eq!(confidence.record(votes, &SEVERAL), accepted, "{votes} votes");
            assert_eq!(confidence.counters(), counters, "{votes} votes");
        }
    }

    #[test]
    fn unanimous_polls_end_first() {
        let mut confidence = Confidence::default();
        assert!(!confidence.record(5, &SEVERAL));
        assert!(confidence.record(5, &SEVERAL));
    }

    #[test]
    fn a_poll_below_every_alpha_starts_all_again() {
        let mut confidence = Confidence::default();
        assert!(!confidence.record(5, &SEVERAL));
        assert!(!confidence.record(2, &SEVERAL));
        assert_eq!(confidence.counters(), [0, 0, 0]);
        assert!(!confidence.record(5, &SEVERAL));
    }

    #[test]
    fn a_reset_forgets_all_successes() {
        let mut confidence = Confidence::default();
        assert!(!confidence.record(5, &SEVERAL));
        confidence.reset();
        assert_eq!(confidence, Confidence::default());
        assert!(!confidence.record(5, &SEVERAL));
    }

    #[test]
    fn votes_may_be_stakes_of_any_size() {
        let all = [Termination { alpha_confidence: u64::MAX, beta: 1 }];
        assert!(!Confidence::default().record(u64::MAX - 1, &all));
        assert!(Confidence::default().record(u64::MAX, &all));
    }

    #[test]
    fn without_a_termination_nothing_is_ever_confident() {
        assert!(!Confidence::default().record(u64::MAX, &[]));
    }

    #[test]
    fn thresholds_sort_their_terminations() {
        let thresholds = Thresholds::new(3, vec![SEVERAL[2], SEVERAL[0], SEVERAL[1]]);
        assert_eq!(thresholds.terminations(), SEVERAL);
        assert_eq!(thresholds.alpha_preference(), 3);
    }

    /// Returns the probability that a choice backed by 2/3 of the weight gets at least `alpha` of
    /// 20 slots, `beta` times in a row.
    fn run_probability(alpha: u64, beta: u32) -> f64 {
        let choose = |votes: u64| (1..=votes).fold(1, |ways: u64, step| ways * (20 - votes + step) / step);
        let ways: u64 = (alpha..=20).map(|votes| choose(votes) << votes).sum();
        let success = ways as f64 / 3_u64.pow(20) as f64;
        (0..beta).fold(1.0, |product, _| product * success)
    }

    #[test]
    fn every_termination_is_the_least_that_is_as_unlikely_to_be_chance_as_the_first_s_6() {
        let sampling = Sampling::default();
        let error = run_probability(15, 15);
        assert!((error - 1.247_488_662_911_914e-8).abs() < 1e-20, "S-7: {error:e}");
        for Termination { alpha_confidence, beta } in sampling.thresholds.terminations() {
            assert!(run_probability(*alpha_confidence, *beta) <= error);
            assert!(run_probability(*alpha_confidence, beta - 1) > error, "({alpha_confidence}, {beta})");
        }
        assert_eq!((sampling.size, sampling.thresholds.alpha_preference()), (20, 15));
    }

    proptest! {
        /// Checks the definition: a choice is accepted exactly when the last beta polls of some
        /// termination all succeeded.
        #[test]
        fn confident_exactly_when_a_run_is_long_enough(polls in prop::collection::vec(0_u64..7, 1..40)) {
            let mut confidence = Confidence::default();
            for end in 1..=polls.len() {
                let expected = SEVERAL.iter().any(|termination| {
                    let run = polls[..end].iter().rev().take_while(|votes| **votes >= termination.alpha_confidence);
                    run.count() >= termination.beta as usize
                });
                prop_assert_eq!(confidence.record(polls[end - 1], &SEVERAL), expected);
                if expected {
                    break;
                }
            }
        }
    }
}
