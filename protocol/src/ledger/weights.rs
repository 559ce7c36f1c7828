//! Voting weight that follows presence, from rule set 3 on (`SPEC.md` V-6 to V-8).
//!
//! A key's weight is its weight in the newest known set, so the rule needs no table of its own. The
//! only other input is the record of who signed in the epoch, which [`Signers`] carries.

use super::Signers;
use super::bonds::{Backing, backings, select};
use crate::bounds::{SEATS, SEATS_FOR_NEW_BONDS, VALIDATORS_MAX};
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Utxo};
use crate::validator::{ProposerSchedule, Round, Validator, ValidatorSet, Weight};
use alloc::vec::Vec;
use core::cmp::Reverse;

/// The facts of a closing epoch that decide the set two epochs later.
pub(super) struct Weighing<'a> {
    /// The set of the closing epoch, with the record of its signers.
    pub closing: &'a Signers,
    /// The set of the next epoch.
    pub next: &'a ValidatorSet,
    /// Number of epochs in which a weight goes from 0 to the bond.
    pub steps: u64,
    /// Source of the lots for seats.
    pub lots: ProposerSchedule,
}

impl Weighing<'_> {
    /// Returns the set that follows the next one. It is empty only without weights and bonds.
    pub fn set_of(&self, bonds: impl IntoIterator<Item = (OutPoint, Utxo)>) -> ValidatorSet {
        let keys = backings(bonds);
        let weighted = keys.iter().map(|key| (key.validator.weight, self.weighed(&key.validator)));
        let (mut members, bond_min) = select(weighted, VALIDATORS_MAX - SEATS);
        if members.is_empty() && !is_broken(Mutation::SeatsAloneVote) {
            // Seats alone must not take over: none of them has been seen to sign (E-6).
            let stays = |member: &&Validator| !member.weight.is_seat();
            members = self.next.members().iter().filter(stays).take(VALIDATORS_MAX - SEATS).copied().collect();
        }
        members.sort_by_key(|member| member.key);
        let is_member = |key: &PublicKey| members.binary_search_by_key(key, |member| member.key).is_ok();
        let is_waiting = |key: &Backing| key.validator.weight >= bond_min && !is_member(&key.validator.key);
        let seats = self.seats(keys.into_iter().filter(is_waiting).collect());
        members.extend(seats.into_iter().map(|key| Validator { weight: Weight::SEAT, ..key.validator }));
        ValidatorSet::new(members)
    }

    /// Returns a key with its new weight in place of its bond (V-6).
    fn weighed(&self, bonded: &Validator) -> Validator {
        let bond = bonded.weight.0;
        let step = if is_broken(Mutation::WeightReturnsAtOnce) { bond } else { bond.div_ceil(self.steps) };
        let before = Some(self.next.weight_of(&bonded.key)).filter(|weight| !weight.is_seat()).unwrap_or_default().0;
        let after = match self.closing.validators.index_of(&bonded.key) {
            None if is_broken(Mutation::WeightWithoutSignature) => before.saturating_add(step),
            None => before,
            Some(index) if self.closing.has_signed(index) => before.saturating_add(step),
            Some(_) if is_broken(Mutation::AbsentWeightStays) => before,
            Some(_) => before.saturating_sub(bond.div_ceil(self.steps)),
        };
        let most = if is_broken(Mutation::WeightAboveBond) { u64::MAX } else { bond };
        let weight = Some(Weight(after.min(most))).filter(|weight| !weight.is_seat()).unwrap_or_default();
        Validator { weight, ..*bonded }
    }

    /// Gives half of the seats to the newest bonds, and draws lots for the others (V-7).
    fn seats(&self, mut waiting: Vec<Backing>) -> Vec<Backing> {
        waiting.sort_by_key(|key| (Reverse(key.newest), key.validator.key));
        let mut others = waiting.split_off(waiting.len().min(SEATS_FOR_NEW_BONDS));
        for (round, _) in (0..).zip(SEATS_FOR_NEW_BONDS..SEATS) {
            let Some(place) = self.lots.draw_below(Round(round), others.len()) else { break };
            waiting.push(others.remove(place));
        }
        waiting
    }
}
