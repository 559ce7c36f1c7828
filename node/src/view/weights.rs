//! Voting weights as readers see them: a seat counts as none (`SPEC.md` V-7).

use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{ValidatorSet, Weight};

/// Returns the weight of `key` in `set`, or 0 if it has only a seat.
pub(crate) fn real_weight(set: &ValidatorSet, key: &PublicKey) -> Weight {
    Some(set.weight_of(key)).filter(|weight| !weight.is_seat()).unwrap_or_default()
}

/// Returns the weight of a set without its seats, of which shares come out round.
pub(crate) fn real_total(set: &ValidatorSet) -> Weight {
    Weight(set.members().iter().filter(|member| !member.weight.is_seat()).map(|member| member.weight.0).sum())
}
