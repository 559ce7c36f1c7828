//! The status of each bonded key: its weight now, and its way to a full vote (`SPEC.md` V-5 to
//! V-7, E-6).
//!
//! The sets of this epoch and the next are facts. Everything later is a forecast for operators,
//! which no rule reads. The tests compare it with the ledger.

use crate::view::real_weight;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::bounds::{SEATS, SEATS_FOR_NEW_BONDS, VALIDATOR_SHARE_DIVISOR, VALIDATORS_MAX};
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::Lock;
use timecoin_protocol::validator::{Validator, ValidatorSet, Weight};

/// A validator's membership in the voting set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Membership {
    /// It votes.
    Active,
    /// Its bond will give it a vote.
    Joining,
    /// Its bond was withdrawn or is too small, so it will lose its vote.
    Leaving,
    /// It equivocated and loses its vote permanently.
    Removed,
}

impl Membership {
    /// Returns its name in RPC answers.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Active => "active",
            Self::Joining => "joining",
            Self::Leaving => "leaving",
            Self::Removed => "removed",
        }
    }
}

/// The relation between the weight of a key and its bond.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vote {
    /// The key is no member of this epoch's set.
    Waiting,
    /// The key is a member without weight (V-7).
    Seat,
    /// Its weight is below its bond, and does not fall.
    Gaining,
    /// Its weight is its bond.
    Full,
    /// Its weight falls with the next epoch (V-6).
    Fading,
}

impl Vote {
    /// All values.
    pub const ALL: [Self; 5] = [Self::Waiting, Self::Seat, Self::Gaining, Self::Full, Self::Fading];

    /// Returns the name in RPC and metrics.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Seat => "seat",
            Self::Gaining => "gaining",
            Self::Full => "full",
            Self::Fading => "fading",
        }
    }
}

/// A validator's membership, and its coming changes if the key signs from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidatorStatus {
    /// The membership status.
    pub membership: Membership,
    /// Epoch in which the vote begins or ends; the current epoch for an active validator. `None` if
    /// that depends on the lottery for seats (V-7), or on another key getting weight (E-6).
    pub epoch: Option<u64>,
    /// `None` for a key that leaves or was removed.
    pub vote: Option<Vote>,
    /// Epoch from which its weight is its bond, if known.
    pub full_epoch: Option<u64>,
}

/// The statuses of all keys after one block.
#[derive(Debug)]
pub struct ValidatorStatuses<'a> {
    state: &'a ChainState,
    /// The set of the next epoch.
    pub next: Arc<ValidatorSet>,
    /// Number of epochs from no weight to a full vote; `None` before rule set 3.
    pub steps: Option<u64>,
    /// Each bonded key, with its bond as its weight.
    bonded: BTreeMap<PublicKey, Validator>,
    /// The keys that are expected to have weight in the epoch after the next, without those that
    /// only stay because there is no other (E-6).
    later: ValidatorSet,
    /// The keys whose weight counts toward `bond_min`, also if their bond is below it (V-5).
    counted: Vec<PublicKey>,
    /// The lowest rank that gets weight, if all places for keys with weight are taken (V-5).
    last_rank: Option<Rank>,
    /// The smallest bond that gets a vote (V-5).
    bond_min: Weight,
    /// Keys that wait for a seat in the epoch after the next, in the order of V-7.
    waiting: Vec<PublicKey>,
}

/// Order of keys for a place in a set: greatest bond first, then lowest key (V-5).
type Rank = (Reverse<Weight>, PublicKey);

impl<'a> ValidatorStatuses<'a> {
    /// Forecasts the set that follows the next one.
    pub fn of(state: &'a ChainState, params: &Params) -> Self {
        let mut all = Self {
            state,
            next: state.set_of_next_epoch(),
            steps: state.rules.with(params).weight_steps(),
            bonded: state.bonded().into_iter().map(|validator| (validator.key, validator)).collect(),
            later: ValidatorSet::new(Vec::new()),
            counted: Vec::new(),
            last_rank: None,
            bond_min: Weight(0),
            waiting: Vec::new(),
        };
        all.select();
        all.waiting = all.waiting_keys();
        all
    }

    /// Selects the keys with weight in the epoch after the next, as V-5 does.
    fn select(&mut self) {
        let candidates = self.bonded.values().filter(|bonded| !self.state.offenders.contains_key(&bonded.key));
        let weighed = candidates.map(|bonded| Validator { weight: self.expected_weight(bonded), ..*bonded });
        let mut taken: Vec<Validator> = weighed.filter(|validator| validator.weight.0 > 0).collect();
        taken.sort_by_cached_key(|validator| self.rank(&validator.key));
        taken.truncate(self.places());
        self.last_rank = taken.get(self.places() - 1).map(|last| self.rank(&last.key));
        self.counted = taken.iter().map(|validator| validator.key).collect();
        let total: u64 = taken.iter().map(|validator| validator.weight.0).sum();
        self.bond_min = Weight(total.div_ceil(VALIDATOR_SHARE_DIVISOR));
        taken.retain(|validator| self.bond(&validator.key) >= self.bond_min);
        self.later = ValidatorSet::new(taken);
    }

    /// Returns a key's weight after the next epoch (V-6). A member that has not signed in this epoch
    /// yet is expected to, unless it has a seat or its weight is falling.
    fn expected_weight(&self, bonded: &Validator) -> Weight {
        let Validator { key, weight: bond, .. } = bonded;
        let Some(steps) = self.steps else { return *bond };
        let before = real_weight(&self.next, key).0;
        let step = bond.0.div_ceil(steps);
        let signs = self.state.has_signed(key) || (before > 0 && !self.is_fading(key));
        let after = match self.state.validators.index_of(key) {
            None => before,
            Some(_) if signs => before.saturating_add(step),
            Some(_) => before.saturating_sub(step),
        };
        Some(Weight(after.min(bond.0))).filter(|weight| !weight.is_seat()).unwrap_or_default()
    }

    fn waiting_keys(&self) -> Vec<PublicKey> {
        let is_waiting = |key: &PublicKey| {
            self.bond(key) >= self.bond_min && self.later_weight(key).0 == 0 && !self.state.offenders.contains_key(key)
        };
        let mut newest: BTreeMap<PublicKey, u64> = BTreeMap::new();
        for utxo in self.state.bonds.values() {
            if let Lock::Bond { validator, .. } = utxo.output.lock
                && is_waiting(&validator)
            {
                let height = newest.entry(validator).or_default();
                *height = utxo.height.max(*height);
            }
        }
        let mut waiting: Vec<_> = newest.into_iter().map(|(key, height)| (Reverse(height), key)).collect();
        waiting.sort_unstable();
        waiting.into_iter().map(|(_, key)| key).collect()
    }

    /// Returns the maximum number of keys with weight.
    pub const fn places(&self) -> usize {
        if self.steps.is_some() { VALIDATORS_MAX - SEATS } else { VALIDATORS_MAX }
    }

    fn rank(&self, key: &PublicKey) -> Rank {
        (Reverse(self.bond(key)), *key)
    }

    /// Returns the sum of the bonds for a key.
    pub fn bond(&self, key: &PublicKey) -> Weight {
        self.bonded.get(key).map(|bonded| bonded.weight).unwrap_or_default()
    }

    /// Returns the expected weight of a key in the epoch after the next, or 0 for a seat.
    pub(crate) fn later_weight(&self, key: &PublicKey) -> Weight {
        if self.later.is_empty() { real_weight(&self.next, key) } else { self.later.weight_of(key) }
    }

    /// Returns the number of keys that compete for the seats.
    pub const fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the bond to exceed, if all places for keys with weight are taken.
    pub(crate) fn last_bond(&self) -> Option<Weight> {
        self.last_rank.map(|(Reverse(bond), _)| bond)
    }

    /// Returns the bond with which `key` keeps a vote once all others that have weight have their full vote.
    pub(crate) fn lasting_bond(&self, key: &PublicKey) -> Weight {
        let others: u64 = self.counted.iter().filter(|other| *other != key).map(|other| self.bond(other).0).sum();
        Weight(others.div_ceil(VALIDATOR_SHARE_DIVISOR - 1))
    }

    /// Returns whether the bond of a key is large enough for a vote (V-5).
    fn is_enough(&self, key: &PublicKey) -> bool {
        let bond = self.bond(key);
        bond.0 > 0 && bond >= self.bond_min && self.last_rank.is_none_or(|last| self.rank(key) <= last)
    }

    fn is_fading(&self, key: &PublicKey) -> bool {
        self.steps.is_some()
            && real_weight(&self.next, key) < real_weight(&self.state.validators, key).min(self.bond(key))
    }

    /// Returns the members of this epoch and the next, and all keys whose bond is enough for a vote,
    /// in order of the keys. Their weight is that of this epoch.
    pub fn validators(&self) -> Vec<Validator> {
        let members = self.state.validators.members().iter().chain(self.next.members());
        let all = members.chain(self.bonded.values().filter(|bonded| self.is_enough(&bonded.key)));
        let mut seen = BTreeSet::new();
        let mut all: Vec<Validator> = all
            .filter(|validator| seen.insert(validator.key))
            .map(|validator| Validator { weight: self.state.validators.weight_of(&validator.key), ..*validator })
            .collect();
        all.sort_by_key(|validator| validator.key);
        all
    }

    /// Returns the status of `key`, or `None` if it is no member and no bond gives it a vote.
    pub fn status(&self, key: &PublicKey) -> Option<ValidatorStatus> {
        let [now, soon] = [&*self.state.validators, &*self.next].map(|set| set.index_of(key).is_some());
        let epoch = self.state.epoch.0;
        let ending = |membership, epoch| Some(ValidatorStatus { membership, epoch, vote: None, full_epoch: None });
        match (now, soon, self.is_enough(key)) {
            _ if self.state.offenders.contains_key(key) => ending(Membership::Removed, Some(epoch + u64::from(now))),
            (false, false, false) => None,
            (_, true, false) if self.later_weight(key).0 > 0 => ending(Membership::Leaving, None),
            (_, true, false) => ending(Membership::Leaving, Some(epoch + 2)),
            (true, false, enough) if !enough || self.steps.is_none() => ending(Membership::Leaving, Some(epoch + 1)),
            _ => Some(self.staying(key)),
        }
    }

    /// Returns the status of a key whose bond is enough for a vote.
    fn staying(&self, key: &PublicKey) -> ValidatorStatus {
        let weight = self.state.validators.weight_of(key);
        let bond = self.bond(key);
        let vote = match weight {
            Weight(0) => Vote::Waiting,
            Weight::SEAT => Vote::Seat,
            _ if self.is_fading(key) => Vote::Fading,
            _ if weight < bond => Vote::Gaining,
            _ => Vote::Full,
        };
        let membership =
            if matches!(vote, Vote::Waiting | Vote::Seat) { Membership::Joining } else { Membership::Active };
        let course = self.course(key);
        let epochs = || (self.state.epoch.0..).zip(course);
        let epoch = epochs().find(|(_, weight)| *weight > 0).map(|(epoch, _)| epoch);
        let step = bond.0.div_ceil(self.steps.unwrap_or(1));
        let [.., last_weight] = course;
        let last_below_bond = epochs().filter(|(_, weight)| *weight < bond.0).last();
        let full_epoch = match last_below_bond {
            None => Some(self.state.epoch.0),
            Some(_) if last_weight == 0 => None,
            Some((last, _)) => Some(last + (bond.0 - last_weight).div_ceil(step).max(1)),
        };
        ValidatorStatus { membership, epoch, vote: Some(vote), full_epoch }
    }

    /// Returns the weights of a key in this epoch and the next five, if it signs whenever it is a
    /// member and wins no seat in the lottery. After them, a weight above 0 rises in every epoch.
    fn course(&self, key: &PublicKey) -> [u64; 6] {
        let bond = self.bond(key).0;
        let [now, soon] = [&*self.state.validators, &*self.next].map(|set| real_weight(set, key).0);
        let mut course = [now, soon, bond, bond, bond, bond];
        let Some(steps) = self.steps else { return course };
        let has_seat =
            self.waiting.len() <= SEATS || self.waiting.iter().take(SEATS_FOR_NEW_BONDS).any(|first| first == key);
        let mut is_member = [&*self.state.validators, &*self.next].map(|set| set.index_of(key).is_some());
        let mut weight = soon;
        for later in course.iter_mut().skip(2) {
            let [has_signed, signs_next] = is_member;
            weight = weight.saturating_add(if has_signed { bond.div_ceil(steps) } else { 0 }).min(bond);
            is_member = [signs_next, weight > 0 || has_seat];
            *later = weight;
        }
        course
    }
}

#[cfg(test)]
pub(crate) mod tests;
