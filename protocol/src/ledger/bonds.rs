//! Derives the validator set from bonds (`SPEC.md` V-5).

use crate::bounds::{VALIDATOR_SHARE_DIVISOR, VALIDATORS_MAX};
use crate::keys::PublicKey;
use crate::transaction::{Lock, OutPoint, Utxo};
use crate::validator::{Validator, ValidatorSet, Weight};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The running total of one validator's bonds.
struct Backing {
    validator: Validator,
    /// The largest bond and its outpoint. Its owner receives the rewards.
    largest: (u64, Reverse<OutPoint>),
}

/// Derives the validator set from the bonds in `utxos`, in any order. Other outputs are ignored.
///
/// A validator's weight is the sum of the bonds that name its key. Rewards go to the owner of the
/// largest bond, with ties broken by lowest outpoint. The [`VALIDATORS_MAX`] heaviest validators
/// are selected, with ties broken by lowest key. Any with less than one part in
/// [`VALIDATOR_SHARE_DIVISOR`] of the selected weight are then dropped.
#[must_use]
pub fn validators_from_bonds(utxos: impl IntoIterator<Item = (OutPoint, Utxo)>) -> ValidatorSet {
    let mut backings: BTreeMap<PublicKey, Backing> = BTreeMap::new();
    for (outpoint, utxo) in utxos {
        let Lock::Bond { validator: key, owner } = utxo.output.lock else { continue };
        let bond = (utxo.output.amount.units(), Reverse(outpoint));
        let backing = backings.entry(key).or_insert_with(|| Backing {
            validator: Validator { key, weight: Weight(0), payout: owner },
            largest: bond,
        });
        // The sum of all outputs fits 64 bits (L-3).
        backing.validator.weight.0 = backing.validator.weight.0.saturating_add(bond.0);
        if bond > backing.largest {
            backing.largest = bond;
            backing.validator.payout = owner;
        }
    }
    let mut validators: Vec<Validator> = backings.into_values().map(|backing| backing.validator).collect();
    validators.sort_by_key(|validator| (Reverse(validator.weight), validator.key));
    validators.truncate(VALIDATORS_MAX);
    let total: u128 = validators.iter().map(|validator| u128::from(validator.weight.0)).sum();
    validators.retain(|validator| u128::from(validator.weight.0) * u128::from(VALIDATOR_SHARE_DIVISOR) >= total);
    ValidatorSet::new(validators)
}
