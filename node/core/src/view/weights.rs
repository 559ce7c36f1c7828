//! Voting weights without seats. A new validator first gets a *seat*: a token weight of 1, with which it shows that
//! it signs (`SPEC.md` V-7). Shown as weight, it would look like a vote.

use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{ValidatorSet, Weight};

/// Returns the weight of `key` in `set`, or 0 if it has only a seat.
pub(crate) fn real_weight(set: &ValidatorSet, key: &PublicKey) -> Weight {
    Some(set.weight_of(key)).filter(|weight| !weight.is_seat()).unwrap_or_default()
}

/// Returns the weight of a set without its seats. With them, one of four equal validators would show 24.9 %.
pub(crate) fn real_total(set: &ValidatorSet) -> Weight {
    Weight(set.members().iter().filter(|member| !member.weight.is_seat()).map(|member| member.weight.0).sum())
}
