//! The turns in which validators may stop, so that operators who upgrade at the same time need no agreement.
//!
//! It resembles time-division access to a radio channel, with the chain as the clock. Every so many blocks a turn
//! begins, and its first block shows who votes. From that block alone, every validator computes the same group that
//! the network can spare. Those of the group who want to stop do so at once. The next turn's block then lacks their
//! signatures, and so frees only what can be spared besides.

use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Weight;

/// Length of a turn, in milliseconds. An operator stops within its first half, and is missed in the next turn.
const TURN_MS: u64 = 20_000;
/// Minimum length of a turn, in blocks. A turn is judged by signatures of the block before it.
const TURN_BLOCKS_MIN: u64 = 4;
/// Maximum length of a turn on a devnet, in blocks, so that one with fast blocks has fast turns.
const DEVNET_TURN_BLOCKS_MAX: u64 = 20;
/// 2^64 divided by the golden ratio. Its multiples spread evenly over a circle, from the first few on.
const GOLDEN_STEP: u64 = 0x9E37_79B9_7F4A_7C15;

/// A validator, as far as it matters for a stop.
pub(super) struct Member {
    pub(super) key: PublicKey,
    /// Its weight in this epoch, and in the next, which may begin during the restart.
    pub(super) weights: [Weight; 2],
    /// Whether the block shows its signature.
    pub(super) has_signed: bool,
}

impl Member {
    /// Returns whether it has more than a seat, now or in the next epoch.
    pub(super) fn has_vote(&self) -> bool {
        self.weights.iter().any(|weight| *weight > Weight::SEAT)
    }
}

/// Returns the length of a turn, in blocks. Programs of different releases must agree on this file's results.
pub(super) fn turn_blocks(block_interval_ms: u64, kind: NetworkKind) -> u64 {
    let blocks = TURN_MS.div_ceil(block_interval_ms.max(1)).max(TURN_BLOCKS_MIN);
    if kind == NetworkKind::Devnet { blocks.min(DEVNET_TURN_BLOCKS_MAX) } else { blocks }
}

/// Returns whether the members that `stay` are a quorum in this epoch and the next. Seats stop at will, so none counts.
pub(super) fn is_quorum(members: &[Member], stays: impl Fn(&Member) -> bool) -> bool {
    let mut totals = [0_u128; 2];
    let mut staying = [0_u128; 2];
    for member in members {
        for ((total, sum), weight) in totals.iter_mut().zip(&mut staying).zip(member.weights) {
            *total += u128::from(weight.0);
            *sum += if stays(member) && !weight.is_seat() { u128::from(weight.0) } else { 0 };
        }
    }
    totals.iter().zip(staying).all(|(total, sum)| 3 * sum > 2 * total)
}

/// Returns the validators that may stop in a turn. `members` are in the order of their keys.
///
/// They stand in a circle. From a point that moves with the turn, each one is taken if the signers are a quorum without
/// it and those taken before. Some fit only if they come first: a heavy one, and a light one beside heavy ones that
/// use up all that can be spared. So half of the circle is shared by weight, and half equally.
pub(super) fn spared(members: &[Member], turn: u64) -> Vec<PublicKey> {
    let total: u128 = members.iter().map(|member| u128::from(member.weights[0].0)).sum();
    let voters = members.iter().filter(|member| member.has_vote()).count() as u128;
    let arc = |member: &Member| if member.has_vote() { u128::from(member.weights[0].0) + total / voters } else { 0 };
    let point = (members.iter().map(arc).sum::<u128>() * u128::from(turn.wrapping_mul(GOLDEN_STEP) >> 32)) >> 32;
    let mut end = 0;
    let passed = members.iter().take_while(|member| {
        end += arc(member);
        end <= point
    });
    let mut spared = Vec::new();
    for member in members.iter().cycle().skip(passed.count()).take(members.len()).filter(|it| it.has_signed) {
        spared.push(member.key);
        if !is_quorum(members, |it| it.has_signed && !spared.contains(&it.key)) {
            spared.pop();
        }
    }
    spared
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::validator::{Validator, ValidatorSet};

    fn key(number: u8) -> PublicKey {
        PublicKey([number; 32])
    }

    /// Returns whether the signers without `gone` are a quorum in both epochs, by the protocol's own rule.
    fn goes_on(members: &[Member], gone: &[PublicKey]) -> bool {
        (0..2).all(|epoch| {
            let validator = |it: &Member| Validator { key: it.key, weight: it.weights[epoch], payout: Owner([0; 20]) };
            let set = ValidatorSet::new(members.iter().map(validator).collect());
            let staying = members.iter().filter(|it| it.has_signed && !gone.contains(&it.key));
            set.is_quorum(Weight(staying.map(|it| it.weights[epoch].0).sum()))
        })
    }

    /// Regression test: when the fourth of four validators returned, the three others were told to stop at once.
    /// UPGRADES.md gives the bound of five turns for each validator.
    #[test]
    fn all_of_a_turn_can_stop_together_and_each_that_can_be_spared_gets_a_turn() {
        let mut seen = [0; 2];
        for seed in 0..500 {
            let mut rng = StdRng::seed_from_u64(seed);
            let count = rng.random_range(1..12);
            let member = |number: u8| {
                let scale = [2, 1_000, 100_000, 100_000][rng.random_range(0..4)];
                let weights = [0; 2].map(|_| Weight(scale * rng.random_range(1..5)));
                Member { key: key(number), weights, has_signed: rng.random_bool(0.9) }
            };
            let members: Vec<Member> = (0..count).map(member).collect();
            let first: u64 = rng.random_range(0..1 << 40);
            let turns: Vec<_> = (first..first + 5 * u64::from(count)).map(|turn| spared(&members, turn)).collect();
            assert!(turns.iter().all(|gone| gone.is_empty() || goes_on(&members, gone)), "seed {seed}");
            for member in &members {
                let has_turn = turns.iter().any(|gone| gone.contains(&member.key));
                assert_eq!(has_turn, member.has_signed && goes_on(&members, &[member.key]), "seed {seed}");
                seen[usize::from(has_turn)] += 1;
            }
        }
        assert!(seen.iter().all(|count| *count > 300), "{seen:?}");
    }

    #[test]
    fn a_newcomer_beside_three_founders_has_a_turn_soon_and_a_seat_spares_none() {
        let beside = |weight: u64| {
            let member = |(number, weight)| Member { key: key(number), weights: [Weight(weight); 2], has_signed: true };
            let members: Vec<Member> = (0..).zip([100_000, 100_000, 100_000, weight]).map(member).collect();
            (0..200).map(|turn| spared(&members, turn)).collect::<Vec<_>>()
        };
        assert!(beside(1_000).windows(13).all(|run| run.iter().any(|gone| gone.contains(&key(3)))));
        assert!(beside(Weight::SEAT.0).iter().flatten().all(|gone| *gone == key(3)));
    }

    /// UPGRADES.md gives this bound.
    #[test]
    fn each_of_equal_validators_that_all_vote_has_one_of_any_eight_turns() {
        for count in (4..=30).chain([100]) {
            let member = |number| Member { key: key(number), weights: [Weight(1_000); 2], has_signed: true };
            let members: Vec<Member> = (0..count).map(member).collect();
            let turns: Vec<_> = (0..if count < 10 { 400 } else { 40 }).map(|turn| spared(&members, turn)).collect();
            let has_all =
                |run: &[Vec<PublicKey>]| members.iter().all(|it| run.iter().any(|gone| gone.contains(&it.key)));
            assert!(turns.windows(8).all(has_all), "{count} validators");
        }
    }
}
