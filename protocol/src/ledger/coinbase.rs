//! Block rewards: their distribution and payout (`SPEC.md` B-6).

use super::ChainState;
use crate::address::Owner;
use crate::amount::Amount;
use crate::block::Commit;
use crate::genesis::Params;
use crate::hash::Txid;
use crate::transaction::{Input, Lock, OutPoint, Output, TransactionBody};
use crate::validator::{Validator, ValidatorIndex, ValidatorSet};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

/// Unpaid rewards, by payout address.
pub type Rewards = BTreeMap<Owner, Amount>;

/// The only input of every coinbase: it names no output. No transfer may spend its outpoint.
pub const COINBASE_INPUT: Input =
    Input { outpoint: OutPoint { txid: Txid([0; 32]), index: u32::MAX }, amount: Amount(0) };

/// A block's reward transaction, with the resulting unpaid rewards and supply (B-6).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BlockReward {
    /// The reward transaction.
    pub coinbase: TransactionBody,
    /// Rewards that are due after the block.
    pub due: Arc<Rewards>,
    /// Supply after the block, including unpaid rewards, before subtracting anything burned.
    pub supply: Amount,
}

/// Returns the reward transaction of the block after `state`, whose transfers pay `fees`
/// together (B-6).
///
/// Rewards add up during an epoch; the block that closes it pays them. Any other block has a
/// coinbase without outputs.
#[must_use]
pub fn coinbase(
    state: &ChainState,
    params: &Params,
    parent_commit: Option<&Commit>,
    fees: Amount,
    closes: bool,
) -> BlockReward {
    let rules = state.rules.with(params);
    let minted_max = rules.params.block_reward_units.min(u64::MAX - state.supply.units());
    // `fees` are part of the supply, so these sums cannot overflow.
    let pot = minted_max.saturating_add(fees.units());
    let mut supply = state.supply.units().saturating_sub(fees.units());
    let mut due = Arc::clone(&state.rewards);
    for (owner, part) in parts(pot, &state.signers.validators, parent_commit) {
        supply = supply.saturating_add(part);
        let reward = Arc::make_mut(&mut due).entry(owner).or_default();
        // Rewards that are due are part of the supply, too.
        *reward = Amount(reward.units().saturating_add(part));
    }
    let outputs = if closes { pay(Arc::make_mut(&mut due), rules.limits.dust_units) } else { Vec::new() };
    let memo = state.rules.coinbase_memo(state.height.next());
    let coinbase = TransactionBody { inputs: vec![COINBASE_INPUT], outputs, memo, signers: Vec::new() };
    BlockReward { coinbase, due, supply: Amount(supply) }
}

/// Removes the rewards that reach the dust limit (L-4) from `due`, and returns the outputs that pay
/// them.
fn pay(due: &mut Rewards, dust_units: u64) -> Vec<Output> {
    let mut outputs = Vec::with_capacity(due.len());
    due.retain(|owner, amount| {
        let is_dust = amount.units() < dust_units;
        if !is_dust {
            outputs.push(Output { amount: *amount, lock: Lock::Address(*owner) });
        }
        is_dust
    });
    outputs
}

/// Returns each sharer's part of `pot`, in proportion to the total validator weight and rounded
/// down. Absent validators' parts are not paid, so omitting them from the commit gains nothing.
fn parts(pot: u64, validators: &ValidatorSet, parent_commit: Option<&Commit>) -> Vec<(Owner, u64)> {
    let total = u128::from(validators.total().0);
    let part = |sharer: &Validator| {
        let part = (u128::from(pot) * u128::from(sharer.weight.0)).checked_div(total);
        // A part of a 64-bit pot fits 64 bits.
        (sharer.payout, part.and_then(|part| u64::try_from(part).ok()).unwrap_or(0))
    };
    sharers(validators, parent_commit).into_iter().map(part).filter(|(_, part)| *part > 0).collect()
}

/// Returns the signers of the parent commit in index order, or all validators if there are none, as
/// at height 1.
fn sharers<'a>(validators: &'a ValidatorSet, parent_commit: Option<&Commit>) -> Vec<&'a Validator> {
    let mut present: Vec<ValidatorIndex> = parent_commit.into_iter().flat_map(Commit::signers).collect();
    present.sort_unstable();
    present.dedup();
    let sharers: Vec<_> = present.into_iter().filter_map(|index| validators.at(index)).collect();
    if sharers.is_empty() { validators.members().iter().collect() } else { sharers }
}
