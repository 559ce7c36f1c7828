//! Derives the validator set from bonds (`SPEC.md` V-5).

use crate::bounds::{VALIDATOR_SHARE_DIVISOR, VALIDATORS_MAX};
use crate::keys::PublicKey;
use crate::transaction::{Lock, OutPoint, Utxo};
use crate::validator::{Validator, ValidatorSet, Weight};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The bonds of one key.
pub(super) struct Backing {
    /// The key, with the sum of its bonds as its weight.
    pub validator: Validator,
    /// Height of the newest bond.
    pub newest: u64,
    /// The largest bond and its outpoint. Its owner receives the rewards.
    largest: (u64, Reverse<OutPoint>),
}

/// Derives the validator set from the bonds in `utxos`, in any order. Other outputs are ignored.
///
/// A validator's weight is the sum of the bonds that name its key. Rewards go to the owner of the
/// largest bond, with ties broken by lowest outpoint. The [`VALIDATORS_MAX`] heaviest validators
/// are selected, with ties broken by lowest key. Any with less than one part in
/// [`VALIDATOR_SHARE_DIVISOR`] of the selected weight are then dropped.
///
/// This is the set of genesis, and of rule sets 1 and 2. Later, weight also follows presence (V-6).
#[must_use]
pub fn validators_from_bonds(utxos: impl IntoIterator<Item = (OutPoint, Utxo)>) -> ValidatorSet {
    let keys = backings(utxos).into_iter().map(|key| (key.validator.weight, key.validator));
    ValidatorSet::new(select(keys, VALIDATORS_MAX).0)
}

/// Returns the bonds in `utxos` by key, in order of the keys.
pub(super) fn backings(utxos: impl IntoIterator<Item = (OutPoint, Utxo)>) -> Vec<Backing> {
    let mut backings: BTreeMap<PublicKey, Backing> = BTreeMap::new();
    for (outpoint, utxo) in utxos {
        let Lock::Bond { validator: key, owner } = utxo.output.lock else { continue };
        let bond = (utxo.output.amount.units(), Reverse(outpoint));
        let backing = backings.entry(key).or_insert_with(|| Backing {
            validator: Validator { key, weight: Weight(0), payout: owner },
            newest: utxo.height,
            largest: bond,
        });
        // The sum of all outputs fits 64 bits (L-3).
        backing.validator.weight.0 = backing.validator.weight.0.saturating_add(bond.0);
        backing.newest = backing.newest.max(utxo.height);
        if bond > backing.largest {
            backing.largest = bond;
            backing.validator.payout = owner;
        }
    }
    backings.into_values().collect()
}

/// Selects at most `most` of the validators that have weight, each of which comes after its bond.
/// Returns them, and the smallest bond that has a vote beside them.
pub(super) fn select(keys: impl Iterator<Item = (Weight, Validator)>, most: usize) -> (Vec<Validator>, Weight) {
    let mut keys: Vec<_> = keys.filter(|(_, validator)| validator.weight.0 > 0).collect();
    keys.sort_by_key(|(bond, validator)| (Reverse(*bond), validator.key));
    keys.truncate(most);
    let total: u128 = keys.iter().map(|(_, validator)| u128::from(validator.weight.0)).sum();
    let bond_min = Weight(u64::try_from(total.div_ceil(VALIDATOR_SHARE_DIVISOR.into())).unwrap_or(u64::MAX));
    (keys.into_iter().filter(|(bond, _)| *bond >= bond_min).map(|(_, validator)| validator).collect(), bond_min)
}
