//! The validators of one epoch: quorums and proposers (`SPEC.md` V-1…V-3).

use super::{Height, Round, Validator, Weight};
use crate::bounds::VALIDATORS_MAX;
use crate::codec::{encode_as_field, first_bytes};
use crate::hash::{BlockHash, Domain, Hash, hash_bytes, hash_of};
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use alloc::vec::Vec;

/// Position of a validator in its epoch's set.
pub type ValidatorIndex = u16;

/// The proposer schedule for the rounds of one height (V-3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ProposerSchedule {
    /// Parent hash of the last closing block; the genesis hash in epoch 0.
    pub seed: BlockHash,
    /// The height.
    pub height: Height,
}

impl ProposerSchedule {
    /// Draws a number below `total` for `round`. With 128 random bits, the bias is negligible.
    fn draw(self, round: Round, total: Weight) -> u128 {
        let bytes = self.seed.0.into_iter().chain(self.height.0.to_le_bytes()).chain(round.0.to_le_bytes());
        let hash = hash_bytes(Domain::Proposer, &first_bytes::<44>(bytes));
        u128::from_le_bytes(first_bytes(hash)) % u128::from(total.0)
    }

    /// Draws a position in a list of `length` for `round`; `None` if the list is empty.
    pub(crate) fn draw_below(self, round: Round, length: usize) -> Option<usize> {
        let length = u64::try_from(length).ok().filter(|length| *length > 0)?;
        usize::try_from(self.draw(round, Weight(length))).ok()
    }
}

/// The validators of one epoch, sorted by key. Encoded as a list of members; decoding rejects lists
/// that violate V-1.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(from = "Members")]
pub struct ValidatorSet {
    validators: Vec<Validator>,
    total: Weight,
}

encode_as_field!(ValidatorSet, validators: Vec<Validator>, ValidatorSet::in_form);

/// The deserialized fields of a set. The total is recomputed.
#[derive(serde::Deserialize)]
struct Members {
    validators: Vec<Validator>,
}

impl From<Members> for ValidatorSet {
    fn from(members: Members) -> Self {
        Self::new(members.validators)
    }
}

impl ValidatorSet {
    /// Creates a sorted set, dropping validators without weight and all but the first of duplicate
    /// keys. The total weight saturates at 64 bits, far above any real supply.
    #[must_use]
    pub fn new(mut validators: Vec<Validator>) -> Self {
        validators.retain(|validator| validator.weight.0 > 0);
        validators.sort_by_key(|validator| validator.key);
        validators.dedup_by_key(|validator| validator.key);
        let total = validators.iter().fold(0_u64, |sum, validator| sum.saturating_add(validator.weight.0));
        Self { validators, total: Weight(total) }
    }

    /// Creates a set from a list that is already in canonical form (V-1), or returns `None`.
    pub(crate) fn in_form(validators: Vec<Validator>) -> Option<Self> {
        let known = validators.len();
        let sorted = validators.is_sorted_by(|a, b| a.key < b.key);
        validators.iter().try_fold(0_u64, |sum, validator| sum.checked_add(validator.weight.0))?;
        let set = Self::new(validators);
        (sorted && set.len() == known && known <= VALIDATORS_MAX).then_some(set)
    }

    /// Returns all members in order of their keys.
    #[must_use]
    pub fn members(&self) -> &[Validator] {
        &self.validators
    }

    /// Returns the number of members.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.validators.len()
    }

    /// Returns the number of members that have more than a seat (V-7).
    #[must_use]
    pub fn weighted_len(&self) -> usize {
        self.validators.iter().filter(|member| !member.weight.is_seat()).count()
    }

    /// Returns whether the set has no members.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.validators.is_empty()
    }

    /// Returns the member at `index`.
    #[must_use]
    pub fn at(&self, index: ValidatorIndex) -> Option<&Validator> {
        self.validators.get(usize::from(index))
    }

    /// Returns the position of `key`.
    #[must_use]
    pub fn index_of(&self, key: &PublicKey) -> Option<ValidatorIndex> {
        let at = self.validators.binary_search_by_key(key, |validator| validator.key).ok()?;
        ValidatorIndex::try_from(at).ok()
    }

    /// Returns the weight of `key`, or zero if it is not a member.
    #[must_use]
    pub fn weight_of(&self, key: &PublicKey) -> Weight {
        self.index_of(key).and_then(|index| self.at(index)).map_or(Weight(0), |validator| validator.weight)
    }

    /// Returns the total weight at the given positions. Duplicates count each time, and unknown
    /// positions count as zero.
    #[must_use]
    pub fn weight_at(&self, positions: impl IntoIterator<Item = ValidatorIndex>) -> Weight {
        let weights = positions.into_iter().filter_map(|position| self.at(position)).map(|member| member.weight.0);
        Weight(weights.fold(0, u64::saturating_add))
    }

    /// Returns the total weight.
    #[must_use]
    pub const fn total(&self) -> Weight {
        self.total
    }

    /// Returns the minimum quorum weight: strictly more than two thirds of the total (V-2).
    #[must_use]
    pub const fn quorum(&self) -> Weight {
        // floor(2t / 3) + 1 without overflow
        let (third, rest) = (self.total.0 / 3, self.total.0 % 3);
        Weight(third * 2 + rest * 2 / 3 + 1)
    }

    /// Returns whether `weight` is a quorum (V-2).
    #[must_use]
    pub fn is_quorum(&self, weight: Weight) -> bool {
        let spared = u64::from(is_broken(Mutation::QuorumOfTwoThirds) && self.total.0.is_multiple_of(3));
        weight.0 >= self.quorum().0 - spared
    }

    /// Returns whether `weight` must contain an honest validator: more than a third of the
    /// total (V-2).
    #[must_use]
    pub const fn has_honest(&self, weight: Weight) -> bool {
        weight.0 > self.total.0 / 3
    }

    /// Returns the proposer of a round (V-3), drawn by weight; `None` if the set is empty.
    #[must_use]
    pub fn proposer(&self, schedule: ProposerSchedule, round: Round) -> Option<&Validator> {
        if self.total.0 == 0 {
            return None;
        }
        let point = schedule.draw(round, self.total);
        let mut end = 0;
        self.validators.iter().find(|validator| {
            end += u128::from(validator.weight.0);
            point < end
        })
    }

    /// Returns the commitment to this set in a header.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(hash_of(Domain::Validators, &self.validators))
    }
}

#[cfg(test)]
mod tests {
    //! Tests of validator sets (V-1), quorums (V-2) and proposers (V-3).

    use super::*;
    use crate::codec::{DecodeError, decode, encode};
    use crate::validator::testing::{set, validator};
    use alloc::collections::BTreeSet;
    use alloc::vec;
    use proptest::prelude::*;

    #[test]
    fn a_set_is_sorted_unique_and_has_weight_v_1() {
        let set = ValidatorSet::new(vec![validator(3, 5), validator(1, 7), validator(2, 0), validator(3, 9)]);
        assert_eq!(set.members(), [validator(1, 7), validator(3, 5)]);
        assert_eq!(set.total(), Weight(12));
        assert_eq!(set.index_of(&validator(3, 0).key), Some(1));
        assert_eq!(set.index_of(&validator(2, 0).key), None);
        assert_eq!(set.weight_of(&validator(2, 0).key), Weight(0));
        assert_eq!(set.at(1), Some(&validator(3, 5)));
        assert_eq!(set.at(2), None);
    }

    #[test]
    fn a_set_is_encoded_as_the_list_of_its_members_v_1() {
        let set = set(&[1, 2, 300]);
        assert_eq!(encode(&set), encode(&set.members().to_vec()));
        assert_eq!(decode(&encode(&set), 1024), Ok(set));
    }

    #[test]
    fn a_list_that_breaks_the_form_of_a_set_does_not_decode_v_1() {
        let lists = [
            vec![validator(2, 1), validator(1, 1)],
            vec![validator(1, 1), validator(1, 1)],
            vec![validator(1, 1), validator(2, 0)],
            vec![validator(1, u64::MAX), validator(2, 1)],
            (0..=VALIDATORS_MAX as u16).map(|index| validator(index, 1)).collect(),
        ];
        for list in lists {
            assert_eq!(decode::<ValidatorSet>(&encode(&list), 100_000), Err(DecodeError::Malformed));
        }
    }

    #[test]
    fn a_forged_total_in_text_is_not_believed_v_1() {
        let honest = set(&[1, 2, 3]);
        let text = serde_json::to_string(&honest).unwrap();
        let forged = text.replace("\"total\":6", "\"total\":1");
        assert_ne!(text, forged);
        assert_eq!(serde_json::from_str::<ValidatorSet>(&forged).unwrap(), honest);
    }

    #[test]
    fn a_quorum_is_strictly_more_than_two_thirds_v_2() {
        for total in 1..=300 {
            let set = set(&[total]);
            for weight in 0..=total {
                assert_eq!(set.is_quorum(Weight(weight)), 3 * weight > 2 * total, "{weight} of {total}");
                assert_eq!(set.has_honest(Weight(weight)), 3 * weight > total, "{weight} of {total}");
            }
        }
    }

    #[test]
    fn exactly_two_thirds_is_never_a_quorum_at_any_size_v_2() {
        for third in [1, 2, 1_000, u64::MAX / 3] {
            let set = set(&[third; 3]);
            assert!(!set.is_quorum(Weight(third * 2)));
            assert!(set.is_quorum(Weight(third * 2 + 1)));
            assert!(!set.has_honest(Weight(third)));
            assert!(set.has_honest(Weight(third + 1)));
        }
    }

    #[test]
    fn an_empty_set_has_no_quorum_and_no_proposer_v_2() {
        let set = set(&[]);
        assert!(!set.is_quorum(Weight(0)));
        assert!(!set.has_honest(Weight(0)));
        assert_eq!(set.proposer(schedule(1), Round(0)), None);
    }

    const fn schedule(height: u64) -> ProposerSchedule {
        ProposerSchedule { seed: BlockHash([7; 32]), height: Height(height) }
    }

    /// Counts each validator's rounds as proposer in `draws`.
    fn counts(set: &ValidatorSet, draws: impl Iterator<Item = (ProposerSchedule, Round)>) -> Vec<u32> {
        let mut counts = vec![0; set.len()];
        for (schedule, round) in draws {
            let proposer = set.proposer(schedule, round).unwrap();
            counts[usize::from(set.index_of(&proposer.key).unwrap())] += 1;
        }
        counts
    }

    /// Regression test: rounds above 0 used to rotate by key, ignoring weight. A hundred silent
    /// minimum bonds on adjacent keys, half a percent of the weight, could halt the chain for an
    /// hour.
    ///
    /// Uses 20,000 draws over weights 1 : 2 : 3 : 4. The largest standard deviation is 69.
    #[test]
    fn proposers_of_heights_and_of_rounds_follow_the_weights_v_3() {
        let set = set(&[100, 200, 300, 400]);
        let heights = counts(&set, (0..20_000).map(|height| (schedule(height), Round(0))));
        let rounds = counts(&set, (0..20_000).map(|round| (schedule(9), Round(round))));
        for (count, expected) in heights.iter().chain(&rounds).zip([2_000, 4_000, 6_000, 8_000].repeat(2)) {
            assert!(count.abs_diff(expected) < 300, "{heights:?} {rounds:?}");
        }
    }

    #[test]
    fn seed_height_and_round_each_draw_anew_v_3() {
        let set = set(&[1; 1_000]);
        let draw = |seed: u8, height, round| {
            let schedule = ProposerSchedule { seed: BlockHash([seed; 32]), height: Height(height) };
            set.proposer(schedule, Round(round)).unwrap().key
        };
        let drawn = BTreeSet::from([draw(1, 1, 1), draw(2, 1, 1), draw(1, 2, 1), draw(1, 1, 2), draw(1, 256, 0)]);
        assert_eq!(drawn.len(), 5);
    }

    /// Compares against a naive implementation of the rule.
    #[test]
    fn the_proposer_holds_the_unit_that_is_drawn_v_3() {
        let set = set(&[3, 1, 4, 1, 5]);
        let owners = [0, 0, 0, 1, 2, 2, 2, 2, 3, 4, 4, 4, 4, 4];
        for (height, round) in (0_u64..20).flat_map(|height| (0_u32..5).map(move |round| (height, round))) {
            let bytes = [&[7; 32][..], &height.to_le_bytes(), &round.to_le_bytes()].concat();
            let hash = hash_bytes(Domain::Proposer, &bytes);
            let point = u128::from_le_bytes(hash[..16].try_into().unwrap()) % 14;
            let proposer = set.proposer(schedule(height), Round(round)).unwrap();
            assert_eq!(set.index_of(&proposer.key), Some(owners[usize::try_from(point).unwrap()]));
        }
    }

    proptest! {
        #[test]
        fn two_quorums_share_more_than_a_third_v_2(weights in prop::collection::vec(1_u64..u64::MAX / 64, 1..64)) {
            let set = set(&weights);
            let (quorum, total) = (u128::from(set.quorum().0), u128::from(set.total().0));
            prop_assert!(quorum * 3 > total * 2 && (quorum - 1) * 3 <= total * 2);
            prop_assert!((2 * quorum - total) * 3 > total);
        }

        #[test]
        fn any_bytes_that_decode_are_a_set(bytes in prop::collection::vec(0_u8..4, 0..200)) {
            if let Ok(set) = decode::<ValidatorSet>(&bytes, 1024) {
                prop_assert_eq!(&ValidatorSet::new(set.members().to_vec()), &set);
                prop_assert_eq!(encode(&set), bytes);
            }
        }
    }
}
