//! The rules and validator sets that follow from the blocks (`SPEC.md` V-5 to V-7, E-6, U-3).
//!
//! This is a second implementation, which shares no code with the ledger's. It leaves out the limit
//! of 1,024 members, which no run reaches.

use super::Checked;
use crate::sim::figures::SetFigures;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::block::{Block, Evidence, Header};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{Domain, hash_bytes};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};
use timecoin_protocol::validator::{Epoch, Height, ValidatorSet};

/// Weight of a seat, in units (V-7).
const SEAT: u64 = 1;

/// Weights by key, in units.
pub(in crate::sim) type Set = BTreeMap<PublicKey, u64>;

/// The facts that are known when an epoch begins.
#[derive(Clone, Debug)]
pub(in crate::sim) struct Opening {
    pub epoch: Epoch,
    pub rules: RuleSet,
    /// The set in force.
    pub set: Set,
    /// The set of the next epoch.
    pub next: Set,
    /// The keys that signed in the epoch before (V-6).
    pub signed: BTreeSet<PublicKey>,
}

/// A bond, or all bonds of a key.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::sim) struct Bonded {
    pub units: u64,
    /// Height of the newest bond.
    height: Height,
}

/// The chain, as far as it decides the sets.
#[derive(Debug)]
pub(in crate::sim) struct Sets {
    /// N of V-6.
    steps: u64,
    height: Height,
    first_of_epoch: Height,
    bonds: BTreeMap<OutPoint, (PublicKey, Bonded)>,
    offenders: BTreeSet<PublicKey>,
    /// The keys that have signed in the newest epoch.
    signed: BTreeSet<PublicKey>,
    /// The newest epoch.
    pub now: Opening,
    past: BTreeMap<Epoch, Opening>,
    pub figures: SetFigures,
}

impl Sets {
    pub fn new(genesis: &Genesis) -> Self {
        let params = &genesis.params;
        let (set, next, signed) = Default::default();
        let mut sets = Self {
            steps: (params.unbonding_blocks / params.epoch_blocks / 24).max(6),
            height: Height(0),
            first_of_epoch: Height(1),
            bonds: BTreeMap::new(),
            offenders: BTreeSet::new(),
            signed: BTreeSet::new(),
            now: Opening { epoch: Epoch(0), rules: genesis.first_rules().unwrap_or(RuleSet::FIRST), set, next, signed },
            past: BTreeMap::new(),
            figures: SetFigures::default(),
        };
        genesis.utxos().for_each(|(outpoint, utxo)| sets.note_output(outpoint, &utxo.output));
        sets.now.set = set_of_bonds(&sets.bonded());
        sets.now.next = sets.now.set.clone();
        sets
    }

    /// Returns the facts of an epoch that has begun.
    pub fn of(&self, epoch: Epoch) -> &Opening {
        self.past.get(&epoch).unwrap_or(&self.now)
    }

    /// Returns the bonds of each key that has not lost its vote.
    pub fn bonded(&self) -> BTreeMap<PublicKey, Bonded> {
        let mut keys: BTreeMap<PublicKey, Bonded> = BTreeMap::new();
        for (key, bond) in self.bonds.values().filter(|(key, _)| !self.offenders.contains(key)) {
            let sum = keys.entry(*key).or_default();
            *sum = Bonded { units: sum.units + bond.units, height: sum.height.max(bond.height) };
        }
        keys
    }

    /// Returns the bonded keys that have no weight in the set in force, and whether each has a seat.
    pub fn waiting(&self) -> impl Iterator<Item = (PublicKey, bool)> {
        self.bonded().into_keys().filter_map(|key| match self.now.set.get(&key) {
            None => Some((key, false)),
            Some(weight) => (*weight == SEAT).then_some((key, true)),
        })
    }

    /// Follows a block, unless it is known. Checks that only a closing block changes the rules, and
    /// only to the next set (U-3).
    pub fn follow(&mut self, block: &Block) -> Checked {
        let height = block.header.height;
        if height <= self.height {
            return Ok(());
        }
        if height != self.height.next() || block.header.epoch != self.now.epoch {
            return Err(format!("block {height} of epoch {} follows block {}", block.header.epoch, self.height));
        }
        self.height = height;
        for transaction in &block.transactions {
            transaction.body.outpoints().for_each(|spent| _ = self.bonds.remove(spent));
            for (index, output) in (0..).zip(&transaction.body.outputs) {
                self.note_output(OutPoint { txid: transaction.txid(), index }, output);
            }
        }
        let counted = block.parent_commit.iter().filter(|_| height > self.first_of_epoch);
        let signers = counted.flat_map(|commit| &commit.signatures);
        self.signed.extend(signers.filter_map(|entry| self.now.set.keys().nth(entry.validator.into())));
        let closes = !block.closing.seals.is_empty();
        let is_allowed = |rules: &RuleSet| *rules == self.now.rules || closes && Some(*rules) == self.now.rules.next();
        let Some(rules) = RuleSet::after(&block.coinbase).filter(is_allowed) else {
            return Err(format!("block {height} names rules that cannot follow rule set {}", self.now.rules));
        };
        if closes {
            self.offenders.extend(block.closing.evidence.iter().map(Evidence::offender));
            self.close(&block.header, rules);
        }
        Ok(())
    }

    /// Checks a node's state after a known block.
    pub fn validate(&self, state: &ChainState) -> Checked {
        let expected = self.of(state.epoch);
        let weights = |set: &ValidatorSet| set.members().iter().map(|member| (member.key, member.weight.0)).collect();
        let (set, next): (Set, Set) = (weights(&state.validators), weights(&state.next_validators));
        if (state.epoch, state.rules, &set, &next) == (expected.epoch, expected.rules, &expected.set, &expected.next) {
            return Ok(());
        }
        let ChainState { height, epoch, rules, .. } = state;
        Err(format!("after block {height}: epoch {epoch}, rule set {rules}, {set:?} and {next:?}, not {expected:?}"))
    }

    fn note_output(&mut self, outpoint: OutPoint, output: &Output) {
        if let Lock::Bond { validator, .. } = output.lock {
            self.bonds.insert(outpoint, (validator, Bonded { units: output.amount.units(), height: self.height }));
        }
    }

    /// Begins the next epoch (E-6).
    fn close(&mut self, closing: &Header, rules: RuleSet) {
        let mut set = self.now.next.clone();
        if set.keys().any(|key| !self.offenders.contains(key)) {
            set.retain(|key, _| !self.offenders.contains(key));
        }
        let next =
            if self.now.rules < RuleSet::PRESENCE { set_of_bonds(&self.bonded()) } else { self.weighed(&set, closing) };
        let next = if next.is_empty() { set.clone() } else { next };
        let signed = std::mem::take(&mut self.signed);
        let opening = Opening { epoch: self.now.epoch.next(), rules, set, next, signed };
        self.past.insert(self.now.epoch, std::mem::replace(&mut self.now, opening));
        self.first_of_epoch = closing.height.next();
    }

    /// Returns the set that follows `before`, with its seats (V-6, V-7).
    fn weighed(&mut self, before: &Set, closing: &Header) -> Set {
        let bonded = self.bonded();
        let mut set = Set::new();
        for (key, bond) in &bonded {
            let old = before.get(key).copied().filter(|weight| *weight != SEAT).unwrap_or(0);
            let step = bond.units.div_ceil(self.steps);
            let moved = match (self.now.set.contains_key(key), self.signed.contains(key)) {
                (false, _) => old,
                (true, true) => old + step,
                (true, false) => old.saturating_sub(step),
            };
            let new = moved.min(bond.units);
            self.figures.steps_up += u64::from(new > old);
            self.figures.steps_down += u64::from(moved < old);
            if new > SEAT {
                set.insert(*key, new);
            }
        }
        let bond_min = cut(&mut set, &bonded);
        if set.is_empty() {
            set.extend(before.iter().filter(|(_, weight)| **weight != SEAT));
        }
        let is_waiting = |(key, bond): &(PublicKey, Bonded)| bond.units >= bond_min && !set.contains_key(key);
        let seats = seats(bonded.into_iter().filter(is_waiting).collect(), closing);
        self.figures.epochs += 1;
        self.figures.seats += seats.len() as u64;
        set.extend(seats.into_iter().map(|key| (key, SEAT)));
        set
    }
}

/// Returns the set of rule sets 1 and 2, in which each weight is the bond (V-5).
fn set_of_bonds(bonded: &BTreeMap<PublicKey, Bonded>) -> Set {
    let mut set = bonded.iter().map(|(key, bond)| (*key, bond.units)).collect();
    cut(&mut set, bonded);
    set
}

/// Drops the keys whose bond is too small for a vote, and returns the smallest that is not (V-5).
fn cut(set: &mut Set, bonded: &BTreeMap<PublicKey, Bonded>) -> u64 {
    let bond_min = set.values().sum::<u64>().div_ceil(2_048);
    set.retain(|key, _| bonded.get(key).is_some_and(|bond| bond.units >= bond_min));
    bond_min
}

/// Returns the four waiting keys with the newest bonds, and four more by lot (V-7).
fn seats(mut waiting: Vec<(PublicKey, Bonded)>, closing: &Header) -> Vec<PublicKey> {
    waiting.sort_by_key(|(key, bond)| (Reverse(bond.height), *key));
    let mut seats: Vec<PublicKey> = waiting.into_iter().map(|(key, _)| key).collect();
    let mut rest = seats.split_off(seats.len().min(4));
    for round in (0..4_u32).take(rest.len()) {
        let drawn = [&closing.parent.0[..], &closing.height.0.to_le_bytes(), &round.to_le_bytes()].concat();
        let bits = hash_bytes(Domain::Proposer, &drawn).first_chunk().copied().map_or(0, u128::from_le_bytes);
        seats.push(rest.remove(usize::try_from(bits % rest.len() as u128).unwrap_or_default()));
    }
    seats
}
