//! Addresses: validity, balance, history.

use super::args::Args;
use super::bounds::BALANCE_PAGE_OUTPUTS;
use super::context::Context;
use super::error::{RpcError, address_reason, code};
use super::history::address_history;
use super::outputs::{Unspent, is_spendable};
use super::pool_view::PoolView;
use super::table::{Access, Answer, Handler, Method, optional, required};
use crate::store::Rank;
use crate::store::Total;
use serde_json::json;
use timecoin_protocol::address::{AddressError, Owner, address_text, parse_any_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::UNBONDING_UNITS_MIN;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, Utxo};

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "validateaddress",
        about: "Returns whether a text is an address of this network, and the reason if it is \
                not.",
        params: &[required("address", "string", "the text to check")],
        result: "object: isvalid, address, network, owner; or isvalid, network, reason, error",
        errors: &[],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]"#,
        access: Access::Read,
        handler: Handler::Memory(validate_address),
    },
    Method {
        name: "getbalance",
        about: "Returns the balance of an address, in units.",
        params: &[required("address", "string", "the address")],
        result: "object: spendable (can be spent now: neither spent by the pool nor waiting for \
                 anything), final (the balance once all final transactions are in blocks), \
                 committed (after the last block), pending (incoming from transactions that are \
                 neither final nor contested), bonded, unbonding, unbonding_until (height of the \
                 first block that can spend all unbonding outputs, or null), rewards (earned by \
                 validators and not paid yet), rewards_from (height of the first block that can \
                 pay them, or null), outputs (their number after the last block)",
        errors: &[code::NOT_FOUND],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]"#,
        access: Access::Read,
        handler: Handler::Storage(balance),
    },
    Method {
        name: "getaddresshistory",
        about: "Returns the transactions that pay to or spend from an address, newest first.",
        params: &[
            required("address", "string", "the address"),
            optional("limit", "integer", "number of committed transactions (default 50, maximum 1000)"),
            optional("before", "object", "`next` of the previous page: {\"height\", \"position\"}"),
        ],
        result: "object: pool (those not yet in a block, only without `before`), transactions, \
                 next (null at the end). Each entry: txid, status, received, spent, net, and \
                 height, position, time_ms if in a block. A node that lacks blocks between older ones \
                 adds gaps (as in getblockchaininfo) and earlier: the list ends at a gap, and \
                 `earlier` is the `before` that continues below it",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", 50]"#,
        access: Access::Read,
        handler: Handler::Storage(address_history),
    },
];

fn validate_address(context: &Context, args: &Args) -> Answer {
    let text: String = args.required("address")?;
    let refused = |network: Option<_>, error: AddressError| {
        json!({
            "isvalid": false,
            "network": network,
            "reason": address_reason(&error),
            "error": error.to_string(),
        })
    };
    Ok(match parse_any_address(&text) {
        Ok((owner, network)) if network == context.network() => json!({
            "isvalid": true,
            "address": address_text(&owner, network),
            "network": network,
            "owner": owner,
        }),
        Ok((_, found)) => refused(Some(found), AddressError::Network { found, expected: context.network() }),
        Err(error) => refused(None, error),
    })
}

/// Balances in units. They cannot overflow, since they never exceed the supply.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Balance {
    /// Amount spendable now.
    pub spendable: u64,
    /// Balance once all final transactions are in blocks.
    #[serde(rename = "final")]
    pub finally: u64,
    committed: u64,
    /// Incoming amount in transactions that are not final.
    pub pending: u64,
    /// Amount in validator bonds.
    pub bonded: u64,
    /// Amount in withdrawn bonds.
    pub unbonding: u64,
    /// First height at which all unbonding outputs can be spent.
    pub unbonding_until: Option<u64>,
    /// Unpaid validator rewards.
    pub rewards: u64,
    /// Height of the first block that can pay the rewards.
    rewards_from: Option<u64>,
    outputs: u64,
}

const fn add(sum: &mut u64, amount: Amount) {
    *sum = sum.saturating_add(amount.0);
}

impl Balance {
    fn count_committed(&mut self, utxo: &Utxo, spent: bool, spent_finally: bool, can_spend: bool) {
        self.outputs = self.outputs.saturating_add(1);
        let amount = utxo.output.amount;
        match utxo.output.lock {
            Lock::Bond { .. } if spent => return, // its unbonding outputs are in the pool
            Lock::Bond { .. } => return add(&mut self.bonded, amount),
            Lock::Unbonding { .. } if !can_spend => return add(&mut self.unbonding, amount),
            Lock::Unbonding { .. } | Lock::Address(_) => {}
        }
        add(&mut self.committed, amount);
        if !spent_finally {
            add(&mut self.finally, amount);
        }
        if !spent {
            add(&mut self.spendable, amount);
        }
    }

    /// Counts the outputs of `all` beyond `counted` as spendable.
    fn count_rest(&mut self, all: Total, counted: Total) {
        self.outputs = self.outputs.saturating_add(all.outputs.saturating_sub(counted.outputs));
        for sum in [&mut self.committed, &mut self.finally, &mut self.spendable] {
            add(sum, Amount(all.units.saturating_sub(counted.units)));
        }
    }

    fn count_pool(&mut self, pool: &PoolView) {
        for (outpoint, output, is_final) in pool.made() {
            match output.lock {
                Lock::Bond { .. } if pool.spends(outpoint) => continue,
                Lock::Bond { .. } => {
                    add(&mut self.bonded, output.amount);
                    continue;
                }
                Lock::Unbonding { .. } => {
                    add(&mut self.unbonding, output.amount);
                    continue;
                }
                Lock::Address(_) => {}
            }
            if is_final && !pool.spends_finally(outpoint) {
                add(&mut self.finally, output.amount);
            }
            if !pool.spends(outpoint) {
                add(if is_final { &mut self.spendable } else { &mut self.pending }, output.amount);
            }
        }
    }
}

fn balance(context: &Context, args: &Args) -> Answer {
    let owner = context.owner(&args.required::<String>("address")?)?;
    super::context::answer(balance_of(context, &owner, usize::MAX)?.0)
}

/// Returns an owner's balance and rewards, and whether all outputs were counted. Counts at least
/// the `outputs_max` largest.
///
/// # Errors
/// Storage failed.
pub fn balance_of(context: &Context, owner: &Owner, outputs_max: usize) -> Result<(Balance, bool), RpcError> {
    context.at_one_height(|state| {
        let due = state.rewards.get(owner).copied();
        let rewards_from = due.map(|_| state.closes_from(&context.view.genesis.params).0);
        let (sums, is_whole) = sum_largest(context, owner, state, outputs_max)?;
        Ok((Balance { rewards: due.unwrap_or_default().0, rewards_from, ..sums }, is_whole))
    })
}

/// Returns an owner's balance at `state`, excluding amounts that spending would burn (L-12).
pub fn sum_up(context: &Context, owner: &Owner, state: &ChainState) -> Result<Balance, RpcError> {
    Ok(sum_largest(context, owner, state, usize::MAX)?.0)
}

fn sum_largest(
    context: &Context,
    owner: &Owner,
    state: &ChainState,
    outputs_max: usize,
) -> Result<(Balance, bool), RpcError> {
    let unbonding_blocks = context.view.genesis.params.unbonding_blocks;
    let mut pool = PoolView::read(&context.view, owner);
    let mut sums = Balance::default();
    let (mut after, mut counted) = (None, Total::default());
    let is_whole = loop {
        let page = context.view.chain.utxos_of(owner, after, BALANCE_PAGE_OUTPUTS)?;
        for (outpoint, utxo) in &page {
            counted = counted.plus(Total::of(utxo));
            let can_spend = is_spendable(&Unspent::Committed(*utxo), state.height.0, unbonding_blocks);
            let mut utxo = *utxo;
            utxo.output.amount = utxo.output.amount.checked_sub(state.burned_of(outpoint)).unwrap_or_default();
            sums.count_committed(&utxo, pool.spends(outpoint), pool.spends_finally(outpoint), can_spend);
            if !can_spend && matches!(utxo.output.lock, Lock::Unbonding { .. }) {
                sums.unbonding_until = sums.unbonding_until.max(utxo.height.checked_add(unbonding_blocks));
            }
            // The pool snapshot may still hold committed transactions. Do not count their outputs
            // twice.
            pool.forget(outpoint);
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
            for outpoint in pool.outpoints() {
                let is_uncounted =
                    |utxo: &Utxo| utxo.output.lock.owner() == owner && Some(Rank::of(outpoint, utxo)) > after;
                let Some(utxo) = context.view.chain.utxo(&outpoint)?.filter(is_uncounted) else { continue };
                counted = counted.plus(Total::of(&utxo));
                sums.count_committed(&utxo, pool.spends(&outpoint), pool.spends_finally(&outpoint), true);
                pool.forget(&outpoint);
            }
            sums.count_rest(context.view.chain.total_of(owner)?, counted);
            break true;
        }
    };
    sums.count_pool(&pool);
    Ok((sums, is_whole))
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::transaction::Output;

    fn utxo(units: u64, lock: Lock) -> Utxo {
        Utxo { output: Output { amount: Amount(units), lock }, height: 1, coinbase: false }
    }

    #[test]
    fn money_that_a_final_payment_took_is_committed_but_no_longer_ours() {
        let mut sums = Balance::default();
        let lock = Lock::Address(Owner([1; 20]));
        sums.count_committed(&utxo(1, lock), false, false, true);
        sums.count_committed(&utxo(20, lock), true, false, true);
        sums.count_committed(&utxo(300, lock), true, true, true);
        assert_eq!((sums.committed, sums.finally, sums.spendable, sums.outputs), (321, 21, 1, 3));
    }

    #[test]
    fn collateral_is_counted_apart_until_it_can_be_spent() {
        let mut sums = Balance::default();
        let owner = Owner([1; 20]);
        let validator = timecoin_protocol::keys::PublicKey([2; 32]);
        sums.count_committed(&utxo(5, Lock::Bond { validator, owner }), false, false, false);
        sums.count_committed(&utxo(7, Lock::Unbonding { validator, owner }), false, false, false);
        sums.count_committed(&utxo(9, Lock::Unbonding { validator, owner }), false, false, true);
        assert_eq!((sums.bonded, sums.unbonding, sums.committed, sums.spendable), (5, 7, 9, 9));
    }
}
