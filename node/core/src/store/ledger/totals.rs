//! Running totals for owners with many outputs, so that a balance need not read them all.
//!
//! A total is computed at its first use and then carried from checkpoint to checkpoint.

use super::layer::Layer;
use dashmap::DashMap;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::transaction::Utxo;

/// Number of outputs from which an owner's total is cached: under 0.1 MB per million outputs.
const TOTAL_OUTPUTS_MIN: u64 = 1_000;

/// The number and sum of some outputs. It wraps around, so it can also hold a negative change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Total {
    pub(crate) outputs: u64,
    pub(crate) units: u64,
}

impl Total {
    pub(crate) const fn of(utxo: &Utxo) -> Self {
        Self { outputs: 1, units: utxo.output.amount.0 }
    }

    pub(crate) const fn plus(self, other: Self) -> Self {
        Self { outputs: self.outputs.wrapping_add(other.outputs), units: self.units.wrapping_add(other.units) }
    }

    pub(crate) const fn minus(self, other: Self) -> Self {
        Self { outputs: self.outputs.wrapping_sub(other.outputs), units: self.units.wrapping_sub(other.units) }
    }

    /// Returns an owner's total after further blocks.
    pub(in crate::store) fn after(self, layers: &[Arc<Layer>], owner: &Owner) -> Self {
        layers.iter().filter_map(|layer| layer.owner(owner)).fold(self, |total, changes| total.plus(changes.net))
    }
}

/// The known totals at one checkpoint.
#[derive(Default)]
pub(in crate::store) struct Totals(DashMap<Owner, Total>);

impl Totals {
    pub(in crate::store) fn get(&self, owner: &Owner) -> Option<Total> {
        self.0.get(owner).map(|total| *total)
    }

    pub(in crate::store) fn remember(&self, owner: Owner, total: Total) {
        if total.outputs >= TOTAL_OUTPUTS_MIN {
            self.0.insert(owner, total);
        }
    }

    /// Takes over the totals of an earlier checkpoint, given the blocks since.
    pub(in crate::store) fn carry(&self, earlier: &Self, layers: &[Arc<Layer>]) {
        for entry in &earlier.0 {
            self.remember(*entry.key(), entry.after(layers, entry.key()));
        }
    }
}
