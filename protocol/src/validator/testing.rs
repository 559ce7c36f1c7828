//! Validator fixtures for this crate's tests.

use super::{Validator, ValidatorSet, Weight};
use crate::address::Owner;
use crate::keys::{PublicKey, SecretKey};
use alloc::vec::Vec;

/// Returns four keys, in the order of the set.
pub fn keys() -> Vec<SecretKey> {
    let mut keys: Vec<_> = (1..=4).map(|seed| SecretKey::from_seed(&[seed; 32])).collect();
    keys.sort_by_key(SecretKey::public);
    keys
}

/// Returns four validators of weight 10, of which three are a quorum.
pub fn validators() -> ValidatorSet {
    let member = |key: &SecretKey| Validator { key: key.public(), weight: Weight(10), payout: Owner([0; 20]) };
    ValidatorSet::new(keys().iter().map(member).collect())
}

/// Returns a validator whose key sorts by `index`.
pub fn validator(index: u16, weight: u64) -> Validator {
    let mut key = [0; 32];
    key[..2].copy_from_slice(&index.to_be_bytes());
    Validator { key: PublicKey(key), weight: Weight(weight), payout: Owner([1; 20]) }
}

/// Returns a set with `weights`, in that order.
pub fn set(weights: &[u64]) -> ValidatorSet {
    ValidatorSet::new((0..).zip(weights).map(|(index, weight)| validator(index, *weight)).collect())
}
