//! Merges all money by owner, and takes the new bonds out of it.

use super::error::RelaunchError;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::DUST_UNITS;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::Rewards;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};

/// The bond of a declared validator.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bond {
    pub validator: PublicKey,
    pub owner: Owner,
    /// The amount that the operators agreed on; `None` keeps the owner's old bonds for this key.
    pub amount: Option<Amount>,
}

/// The money of each owner. All sums are parts of the old supply, so they fit 64 bits (L-3).
#[derive(Debug)]
pub(crate) struct Balances {
    network: NetworkKind,
    /// Coins, bonds and rewards due, in units.
    totals: BTreeMap<Owner, u64>,
    /// The old bonds by validator and owner, in units.
    bonded: BTreeMap<(PublicKey, Owner), u64>,
    offenders: BTreeSet<PublicKey>,
    /// The part of offenders' bonds that burns when they are released (L-12).
    pub burned: Amount,
}

/// The outputs of a new genesis.
#[derive(Debug, Default)]
pub(crate) struct Allotment {
    /// The bonds, then one coin for each owner in ascending order.
    pub outputs: Vec<Output>,
    /// Balances that are too small for an output (G-3), or below the agreed minimum.
    pub dust: Vec<(Owner, Amount)>,
}

impl Balances {
    /// Adds up outputs and rewards due.
    pub(super) fn of(
        network: NetworkKind,
        outputs: impl Iterator<Item = Output>,
        rewards: &Rewards,
        offenders: BTreeSet<PublicKey>,
    ) -> Self {
        let mut totals: BTreeMap<Owner, u64> = rewards.iter().map(|(owner, due)| (*owner, due.units())).collect();
        let mut bonded = BTreeMap::new();
        let mut burned = Amount::ZERO;
        for Output { amount, lock } in outputs {
            let mut units = amount.units();
            match lock {
                Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. } if offenders.contains(&validator) => {
                    let penalty = units.div_ceil(RuleSet::NEWEST.limits().burn_divisor);
                    add(&mut burned.0, penalty);
                    units = units.saturating_sub(penalty);
                }
                Lock::Bond { validator, owner } => add(bonded.entry((validator, owner)).or_default(), units),
                Lock::Address(_) | Lock::Unbonding { .. } => {}
            }
            add(totals.entry(*lock.owner()).or_default(), units);
        }
        Self { network, totals, bonded, offenders, burned }
    }

    /// Returns the genesis outputs with these bonds, in the given order, and with no coin below `minimum`.
    ///
    /// A declaration bears no signature of its payout address. So without an agreed amount, only
    /// money that the owner had bonded for the same key is bonded again.
    pub(crate) fn allot(&self, bonds: &[Bond], minimum: Amount) -> Result<Allotment, RelaunchError> {
        let mut totals = self.totals.clone();
        let mut allotment = Allotment::default();
        for &Bond { validator, owner, amount } in bonds {
            if self.offenders.contains(&validator) {
                return Err(RelaunchError::Offender(validator));
            }
            let address = || address_text(&owner, self.network);
            let old = self.bonded.get(&(validator, owner)).copied().map(Amount);
            let bond = amount.or(old).ok_or_else(|| RelaunchError::NoBond { validator, address: address() })?;
            let total = totals.entry(owner).or_default();
            let too_poor = || RelaunchError::TooPoor { address: address(), left: Amount(*total), bond };
            *total = total.checked_sub(bond.units()).ok_or_else(too_poor)?;
            allotment.outputs.push(Output { amount: bond, lock: Lock::Bond { validator, owner } });
        }
        for (owner, units) in totals {
            match units {
                0 => {}
                _ if units < minimum.units().max(DUST_UNITS) => allotment.dust.push((owner, Amount(units))),
                _ => allotment.outputs.push(Output { amount: Amount(units), lock: Lock::Address(owner) }),
            }
        }
        Ok(allotment)
    }
}

const fn add(sum: &mut u64, units: u64) {
    *sum = sum.saturating_add(units);
}
