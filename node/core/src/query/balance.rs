//! The balance of one owner or many, from the last block and the pool.

use super::coins::Unspent;
use super::error::RpcError;
use super::pool_view::{Contests, PoolView};
use super::reader::Reader;
use crate::bounds::BALANCE_PAGE_OUTPUTS;
use crate::store::{Rank, Total};
use crate::view::{Pinned, PoolEntry, parties};
use hashbrown::HashMap;
use std::collections::BTreeSet;
use timecoin_api::{Balance, BalanceSum};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::UNBONDING_UNITS_MIN;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, Output, Utxo};

/// Returns an owner's balance and rewards, and whether all outputs were counted. Counts at least
/// the `outputs_max` largest.
///
/// # Errors
/// Storage failed.
pub(crate) fn balance_of(reader: &Reader, owner: &Owner, outputs_max: usize) -> Result<(Balance, bool), RpcError> {
    let Pinned { state, pool, .. } = &*reader.pinned();
    let (sums, is_whole) = sum_largest(reader, owner, state, &PoolView::read(pool, owner), outputs_max)?;
    Ok((with_rewards(sums, reader, owner, state), is_whole))
}

/// Returns the sum of the owners' balances.
///
/// # Errors
/// Storage failed.
pub(crate) fn sum_balances(reader: &Reader, owners: &[Owner]) -> Result<BalanceSum, RpcError> {
    let Pinned { state, chain, pool } = &*reader.pinned();
    let mut distinct = owners.to_vec();
    distinct.sort_unstable();
    distinct.dedup();
    // Any owner may have a part in these, so they are read once for all.
    let mut unindexed: HashMap<Owner, Vec<&PoolEntry>> = HashMap::new();
    for entry in pool.unindexed() {
        let involved: BTreeSet<Owner> =
            parties(&entry.transaction).filter(|party| distinct.binary_search(party).is_ok()).collect();
        involved.into_iter().for_each(|owner| unindexed.entry(owner).or_default().push(entry));
    }
    let mut contests = Contests::new(pool);
    let mut total = Balance::default();
    // The spendable money of each owner that has any balance or a transaction in the pool.
    let mut active = HashMap::new();
    for owner in &distinct {
        let mut entries = pool.indexed(Some(*owner)).chain(unindexed.remove(owner).unwrap_or_default()).peekable();
        let is_in_pool = entries.peek().is_some();
        let own_part = PoolView::of(entries, owner, &mut contests);
        let (sums, _) = sum_largest(reader, owner, state, &own_part, usize::MAX)?;
        let balance = with_rewards(sums, reader, owner, state);
        if is_in_pool || balance != Balance::default() {
            total = plus(total, balance);
            active.insert(owner, balance.spendable);
        }
    }
    let mut used = owners.len();
    for owner in owners.iter().rev() {
        if active.contains_key(owner) || !chain.history_of(owner, None, 1)?.is_empty() {
            break;
        }
        used -= 1;
    }
    let spendable = owners.iter().map(|owner| active.get(owner).copied().unwrap_or_default()).collect();
    let funded = (0..).zip(owners).filter(|(_, owner)| active.contains_key(owner)).map(|(at, _)| at).collect();
    Ok(BalanceSum { known_from: chain.known_from(), total, spendable, used, funded, height: state.height })
}

fn with_rewards(sums: Balance, reader: &Reader, owner: &Owner, state: &ChainState) -> Balance {
    let due = state.rewards.get(owner).copied();
    let rewards_from = due.map(|_| state.closes_from(&reader.view.genesis.params).0);
    Balance { rewards: due.unwrap_or_default(), rewards_from, ..sums }
}

/// Returns the sum of two balances, with the later of their heights.
fn plus(a: Balance, b: Balance) -> Balance {
    let sum = |a: Amount, b: Amount| Amount(a.0.saturating_add(b.0));
    Balance {
        spendable: sum(a.spendable, b.spendable),
        settled: sum(a.settled, b.settled),
        committed: sum(a.committed, b.committed),
        pending: sum(a.pending, b.pending),
        bonded: sum(a.bonded, b.bonded),
        unbonding: sum(a.unbonding, b.unbonding),
        unbonding_until: a.unbonding_until.max(b.unbonding_until),
        rewards: sum(a.rewards, b.rewards),
        rewards_from: a.rewards_from.max(b.rewards_from),
        outputs: a.outputs.saturating_add(b.outputs),
    }
}

/// Adds up an owner's outputs in the ledger and in its part of the `pool`.
fn sum_largest(
    reader: &Reader,
    owner: &Owner,
    state: &ChainState,
    pool: &PoolView,
    outputs_max: usize,
) -> Result<(Balance, bool), RpcError> {
    let chain = &reader.pinned().chain;
    let unbonding_blocks = reader.view.genesis.params.unbonding_blocks;
    let mut sums = Balance::default();
    let mut after = None;
    let mut counted = Total::default();
    let is_whole = loop {
        let page = chain.utxos_of(owner, after, BALANCE_PAGE_OUTPUTS)?;
        for (outpoint, utxo) in &page {
            counted = counted.plus(Total::of(utxo));
            let can_spend = Unspent::Committed(*utxo).is_spendable(reader, state);
            let mut utxo = *utxo;
            utxo.output.amount = worth(&utxo.output, state);
            count_committed(&mut sums, &utxo, pool.spends(outpoint), pool.spends_finally(outpoint), can_spend);
            if !can_spend && matches!(utxo.output.lock, Lock::Unbonding { .. }) {
                sums.unbonding_until = sums.unbonding_until.max(utxo.height.checked_add(unbonding_blocks));
            }
        }
        after = page.last().map(|(outpoint, utxo)| Rank::of(*outpoint, utxo));
        if page.len() < BALANCE_PAGE_OUTPUTS {
            break true;
        }
        if sums.outputs >= u64::try_from(outputs_max).unwrap_or(u64::MAX) {
            break false;
        }
        // Smaller outputs are neither bonds nor withdrawn bonds (L-8), so their total is enough.
        if page.last().is_some_and(|(_, utxo)| utxo.output.amount.0 < UNBONDING_UNITS_MIN) {
            for &outpoint in pool.spent() {
                let is_uncounted =
                    |utxo: &Utxo| utxo.output.lock.owner() == owner && Some(Rank::of(outpoint, utxo)) > after;
                let Some(utxo) = chain.utxo(&outpoint)?.filter(is_uncounted) else { continue };
                counted = counted.plus(Total::of(&utxo));
                count_committed(&mut sums, &utxo, true, pool.spends_finally(&outpoint), true);
            }
            count_rest(&mut sums, chain.total_of(owner)?, counted);
            break true;
        }
    };
    count_pool(&mut sums, pool, state);
    Ok((sums, is_whole))
}

/// Returns the amount that an output's owner can get out of it. An offender's bond has no way out but the burn (L-12).
fn worth(output: &Output, state: &ChainState) -> Amount {
    let units = output.amount.units();
    match output.lock {
        Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. }
            if state.offenders.contains_key(&validator) =>
        {
            Amount(units.saturating_sub(units.div_ceil(state.rules.limits().burn_divisor)))
        }
        _ => output.amount,
    }
}

/// Adds to a sum, which never exceeds the supply.
const fn add(sum: &mut Amount, amount: Amount) {
    sum.0 = sum.0.saturating_add(amount.0);
}

fn count_committed(sums: &mut Balance, utxo: &Utxo, spent: bool, spent_finally: bool, can_spend: bool) {
    sums.outputs = sums.outputs.saturating_add(1);
    let amount = utxo.output.amount;
    match utxo.output.lock {
        Lock::Bond { .. } if spent => return, // its unbonding outputs are in the pool
        Lock::Bond { .. } => return add(&mut sums.bonded, amount),
        Lock::Unbonding { .. } if !can_spend => return add(&mut sums.unbonding, amount),
        Lock::Unbonding { .. } | Lock::Address(_) => {}
    }
    add(&mut sums.committed, amount);
    if !spent_finally {
        add(&mut sums.settled, amount);
    }
    if !spent {
        add(&mut sums.spendable, amount);
    }
}

/// Counts the outputs of `all` beyond `counted` as spendable.
fn count_rest(sums: &mut Balance, all: Total, counted: Total) {
    sums.outputs = sums.outputs.saturating_add(all.outputs.saturating_sub(counted.outputs));
    for sum in [&mut sums.committed, &mut sums.settled, &mut sums.spendable] {
        add(sum, Amount(all.units.saturating_sub(counted.units)));
    }
}

fn count_pool(sums: &mut Balance, pool: &PoolView, state: &ChainState) {
    for (outpoint, output, is_final) in pool.made() {
        match output.lock {
            Lock::Bond { .. } if pool.spends(outpoint) => continue,
            Lock::Bond { .. } => {
                add(&mut sums.bonded, worth(output, state));
                continue;
            }
            Lock::Unbonding { .. } => {
                add(&mut sums.unbonding, worth(output, state));
                continue;
            }
            Lock::Address(_) => {}
        }
        if is_final && !pool.spends_finally(outpoint) {
            add(&mut sums.settled, output.amount);
        }
        if !pool.spends(outpoint) {
            add(if is_final { &mut sums.spendable } else { &mut sums.pending }, output.amount);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utxo(units: u64, lock: Lock) -> Utxo {
        Utxo { output: Output { amount: Amount(units), lock }, height: 1, coinbase: false }
    }

    #[test]
    fn an_output_that_a_final_payment_spends_counts_only_as_committed() {
        let mut sums = Balance::default();
        let lock = Lock::Address(Owner([1; 20]));
        count_committed(&mut sums, &utxo(1, lock), false, false, true);
        count_committed(&mut sums, &utxo(20, lock), true, false, true);
        count_committed(&mut sums, &utxo(300, lock), true, true, true);
        assert_eq!((sums.committed.0, sums.settled.0, sums.spendable.0, sums.outputs), (321, 21, 1, 3));
    }

    #[test]
    fn collateral_is_counted_apart_until_it_can_be_spent() {
        let mut sums = Balance::default();
        let owner = Owner([1; 20]);
        let validator = timecoin_protocol::keys::PublicKey([2; 32]);
        count_committed(&mut sums, &utxo(5, Lock::Bond { validator, owner }), false, false, false);
        count_committed(&mut sums, &utxo(7, Lock::Unbonding { validator, owner }), false, false, false);
        count_committed(&mut sums, &utxo(9, Lock::Unbonding { validator, owner }), false, false, true);
        assert_eq!((sums.bonded.0, sums.unbonding.0, sums.committed.0, sums.spendable.0), (5, 7, 9, 9));
    }
}
