//! Labels the outputs and payments that make or withdraw a bond.

use super::validator::is_known;
use crate::query::{Entry, Reader};
use crate::web::text::{Id, Money};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::UNBONDING_UNITS_MIN;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};

/// Money that is bonded for a validator, or withdrawn from it.
#[derive(Debug)]
pub(super) struct Bonding {
    pub is_withdrawal: bool,
    pub amount: Money,
    pub validator: Id,
    pub has_page: bool,
}

impl Bonding {
    pub(super) fn of_output(context: &Reader, output: &Output) -> Option<Self> {
        let (Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. }) = output.lock else { return None };
        Some(Self {
            is_withdrawal: matches!(output.lock, Lock::Unbonding { .. }),
            amount: Money(output.amount),
            validator: Id::new(validator),
            has_page: is_known(&context.view.state.load(), &validator),
        })
    }

    /// Returns the first bond or withdrawal in a payment that `owner` made or got.
    ///
    /// Unspent ones are in memory. Others cost a read of their block, whose transactions are
    /// subtracted from `budget`.
    pub(super) fn of_entry(context: &Reader, owner: &Owner, entry: &Entry, budget: &mut usize) -> Option<Self> {
        let spent = entry.spent.unwrap_or_default();
        if entry.position == Some(0) || entry.received.max(spent).0 < UNBONDING_UNITS_MIN {
            return None;
        }
        let label = |output: &Output| {
            let is_concerned = spent > Amount::ZERO || output.lock.owner() == owner;
            is_concerned.then(|| Self::of_output(context, output))?
        };
        let pinned = context.pinned();
        if entry.position.is_none() {
            return pinned.pool.get(&entry.txid)?.transaction.body.outputs.iter().find_map(label);
        }
        let [first, last] = [0, u32::MAX].map(|index| OutPoint { txid: entry.txid, index });
        let unspent = context.view.state.load().bonds.range(first..=last).find_map(|(_, utxo)| label(&utxo.output));
        if unspent.is_some() || *budget == 0 {
            return unspent;
        }
        // The list itself needs no block, so one that cannot be read costs only its label.
        let stored = pinned.chain.transaction(&entry.txid).ok()??;
        *budget = budget.saturating_sub(stored.block.block.transactions.len());
        stored.transaction.body.outputs.iter().find_map(label)
    }
}
