//! Merges all money by owner, and takes the new bonds out of it.

use super::error::RelaunchError;
use crate::bounds::DESCRIPTION_BYTES_MAX;
use crate::store::{Sorted, Sorter, StoreError};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::DUST_UNITS;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::Rewards;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};

/// Number of coins that certainly exceeds a genesis description, which has the address of each.
const COINS_MAX: usize = DESCRIPTION_BYTES_MAX / size_of::<Owner>();

/// The bond of a declared validator.
#[derive(Clone, Copy, Debug)]
pub struct Bond {
    /// The key that votes.
    pub validator: PublicKey,
    /// The owner of the new bond.
    pub owner: Owner,
    /// The amount that the operators agreed on; `None` keeps the owner's old bonds for this key.
    pub amount: Option<Amount>,
}

/// The outputs that were added up so far. All sums are parts of the old supply, so they fit 64 bits (L-3).
#[derive(Debug)]
pub(super) struct Tally {
    dir: PathBuf,
    amounts: Sorter<(Owner, Amount), Owner>,
    bonded: BTreeMap<(PublicKey, Owner), u64>,
    offenders: BTreeSet<PublicKey>,
    burned: Amount,
}

/// The money of each owner.
#[derive(Debug)]
pub struct Balances {
    /// The directory for temporary files.
    dir: PathBuf,
    network: NetworkKind,
    /// Each coin, bond and reward due.
    amounts: Sorted<(Owner, Amount), Owner>,
    /// The old bonds by validator and owner, in units.
    bonded: BTreeMap<(PublicKey, Owner), u64>,
    offenders: BTreeSet<PublicKey>,
    /// The part of offenders' bonds that burns when they are released (L-12).
    pub burned: Amount,
}

/// The outputs of a new genesis.
#[derive(Debug)]
pub struct Allotment {
    /// The bonds, then one coin for each owner in ascending order.
    pub outputs: Vec<Output>,
    pub dust: Dust,
}

/// Balances that are too small for an output (G-3), or below the agreed minimum.
#[derive(Debug)]
pub struct Dust {
    /// Each balance, in the order of the owners.
    pub balances: Sorted<(Owner, Amount), Owner>,
    /// Number of the balances.
    pub owners: usize,
    /// Sum of the balances.
    pub sum: Amount,
}

fn by_owner(dir: &Path) -> Sorter<(Owner, Amount), Owner> {
    Sorter::new(dir, |(owner, _)| *owner)
}

impl Tally {
    /// Begins a tally that keeps its rows in `dir` if they are many.
    pub fn new(dir: &Path, offenders: BTreeSet<PublicKey>) -> Self {
        Self { dir: dir.to_owned(), amounts: by_owner(dir), bonded: BTreeMap::new(), offenders, burned: Amount::ZERO }
    }

    pub fn add(&mut self, Output { amount, lock }: Output) -> Result<(), StoreError> {
        let mut units = amount.units();
        match lock {
            Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. } if self.offenders.contains(&validator) => {
                let penalty = units.div_ceil(RuleSet::NEWEST.limits().burn_divisor);
                add(&mut self.burned.0, penalty);
                units = units.saturating_sub(penalty);
            }
            Lock::Bond { validator, owner } => add(self.bonded.entry((validator, owner)).or_default(), units),
            Lock::Address(_) | Lock::Unbonding { .. } => {}
        }
        self.amounts.push((*lock.owner(), Amount(units)))
    }

    /// Adds the rewards due.
    pub fn finish(self, network: NetworkKind, rewards: &Rewards) -> Result<Balances, StoreError> {
        let Self { dir, mut amounts, bonded, offenders, burned } = self;
        rewards.iter().try_for_each(|(owner, due)| amounts.push((*owner, *due)))?;
        Ok(Balances { dir, network, amounts: amounts.finish(), bonded, offenders, burned })
    }
}

impl Balances {
    /// Calls `visit` with each owner and its units, in ascending order.
    fn for_each(&self, mut visit: impl FnMut(Owner, u64) -> Result<(), StoreError>) -> Result<(), StoreError> {
        let mut open: Option<(Owner, u64)> = None;
        self.amounts.for_each(|(owner, amount)| {
            let finished = open.take_if(|(last, _)| *last != owner);
            add(&mut open.get_or_insert((owner, 0)).1, amount.units());
            finished.map_or(Ok(()), |(owner, units)| visit(owner, units))
        })?;
        open.map_or(Ok(()), |(owner, units)| visit(owner, units))
    }

    /// Returns the genesis outputs with these bonds, in the given order, and with no coin below `minimum`.
    ///
    /// A declaration bears no signature of its payout address. So without an agreed amount, only
    /// money that the owner had bonded for the same key is bonded again.
    pub fn allot(&self, bonds: &[Bond], minimum: Amount) -> Result<Allotment, RelaunchError> {
        let mut of_bonders: BTreeMap<Owner, u64> = bonds.iter().map(|bond| (bond.owner, 0)).collect();
        self.for_each(|owner, units| {
            of_bonders.entry(owner).and_modify(|total| *total = units);
            Ok(())
        })?;
        let mut outputs = Vec::new();
        for &Bond { validator, owner, amount } in bonds {
            if self.offenders.contains(&validator) {
                return Err(RelaunchError::Offender(validator));
            }
            let address = || address_text(&owner, self.network);
            let old = self.bonded.get(&(validator, owner)).copied().map(Amount);
            let bond = amount.or(old).ok_or_else(|| RelaunchError::NoBond { validator, address: address() })?;
            let total = of_bonders.entry(owner).or_default();
            let too_poor = || RelaunchError::TooPoor { address: address(), left: Amount(*total), bond };
            *total = total.checked_sub(bond.units()).ok_or_else(too_poor)?;
            outputs.push(Output { amount: bond, lock: Lock::Bond { validator, owner } });
        }
        let mut coins = 0;
        let mut dust = by_owner(&self.dir);
        let mut owners = 0;
        let mut sum = Amount::ZERO;
        self.for_each(|owner, units| {
            let amount = Amount(of_bonders.get(&owner).copied().unwrap_or(units));
            if amount >= minimum.max(Amount(DUST_UNITS)) {
                coins += 1;
                if coins <= COINS_MAX {
                    outputs.push(Output { amount, lock: Lock::Address(owner) });
                }
            } else if amount > Amount::ZERO {
                owners += 1;
                add(&mut sum.0, amount.units());
                dust.push((owner, amount))?;
            }
            Ok(())
        })?;
        if coins > COINS_MAX {
            return Err(RelaunchError::TooLarge(coins));
        }
        Ok(Allotment { outputs, dust: Dust { balances: dust.finish(), owners, sum } })
    }
}

const fn add(sum: &mut u64, units: u64) {
    *sum = sum.saturating_add(units);
}
