//! Methods about the pool of transactions that are not yet in a block.

use super::define::{cost, methods};
use crate::query::{RpcError, code, status_of};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::rpc::params::Verbosity;
use crate::view::{self, PoolEntry};
use timecoin_api::{self as api, FeeEstimate, MinimumFees, Pool, PoolInfo};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::rules::Limits;

methods![
    Method {
        name: "getmempoolinfo",
        about: "Returns the size of the pool and the minimum fees.",
        params: &[],
        result: "the size and the fees",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(mempool_info),
    },
    Method {
        name: "getrawmempool",
        about: "Returns the transactions in the pool.",
        params: &[optional("verbose", "boolean|integer", "false (default): txids; true: entries by txid")],
        result: "a sorted list of txids, or an object that maps each txid to its entry",
        errors: &[],
        example: "[true]",
        access: Access::Read,
        public: None,
        about_money: false,
        handler: Memory(raw_mempool),
    },
    Method {
        name: "getmempoolentry",
        about: "Returns the pool entry of a transaction.",
        params: &[required("txid", "string", "the transaction")],
        result: "the entry",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(mempool_entry),
    },
    Method {
        name: "estimatefee",
        about: "Returns the fee needed to enter the next block, estimated from the current pool.",
        params: &[optional("bytes", "integer", "encoded size of the transaction (default 250)")],
        result: "the fee",
        errors: &[code::INVALID_PARAMETER],
        example: "[250]",
        access: Access::Read,
        public: Some(cost::SEND),
        about_money: false,
        handler: Memory(estimate_fee),
    },
];

/// Approximate size of a payment with one input and two outputs, in bytes.
const USUAL_TRANSACTION_BYTES: u64 = 250;

fn mempool_info(context: &Context, _: &Args) -> Result<PoolInfo, RpcError> {
    let gauges = context.view.standing.load().gauges;
    Ok(PoolInfo {
        size: gauges.pool_transactions,
        bytes: gauges.pool_bytes,
        final_count: gauges.pool_final,
        contested: gauges.pool_contested,
        orphans: gauges.orphans,
        fees: minimum_fees(context),
    })
}

/// Returns the minimum fees for a payment sent now (L-5, L-11).
pub(super) fn minimum_fees(context: &Context) -> MinimumFees {
    let rate = fee_rate(context);
    let limits = context.view.state.load().rules.limits();
    MinimumFees {
        minfee: Amount(rate.saturating_mul(limits.priced_bytes_min)),
        minfee_per_byte: Amount(rate),
        minfee_per_new_output: Amount(rate.saturating_mul(limits.priced_bytes_per_new_output)),
    }
}

/// Returns the minimum fee rate for a payment sent now. While voted payments fill the pool, this is
/// twice the rate needed for a vote (P-6), which may rise before the payment arrives.
pub(super) fn fee_rate(context: &Context) -> u64 {
    let least = context.view.state.load().fee_rate_now(&context.view.genesis.params);
    let vote_rate = context.view.standing.load().gauges.vote_rate.filter(|rate| *rate > least);
    vote_rate.map_or(least, |rate| rate.saturating_mul(2))
}

fn raw_mempool(context: &Context, args: &Args) -> Result<Pool, RpcError> {
    let verbose = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(0)) > Verbosity(0);
    let pool = &context.pinned().pool;
    if !verbose {
        let mut txids: Vec<Txid> = pool.iter().map(|entry| entry.admitted.txid).collect();
        txids.sort_unstable();
        return Ok(Pool::Txids(txids));
    }
    let by_txid = pool.iter().map(|entry| (entry.admitted.txid.to_string(), pool_entry(pool, entry)));
    Ok(Pool::Entries(by_txid.collect()))
}

fn mempool_entry(context: &Context, args: &Args) -> Result<api::PoolEntry, RpcError> {
    let txid: Txid = args.required("txid")?;
    let pool = &context.pinned().pool;
    let hint = "`gettransactionfinality` says whether it is in a block or was rejected";
    let entry = pool.get(&txid).ok_or_else(|| RpcError::not_found("pool-transaction", hint))?;
    Ok(pool_entry(pool, entry))
}

fn pool_entry(pool: &view::Pool, entry: &PoolEntry) -> api::PoolEntry {
    let mut depends: Vec<Txid> = entry.transaction.body.parents().collect();
    depends.sort_unstable();
    depends.dedup();
    depends.retain(|txid| pool.get(txid).is_some());
    let time_ms = entry.admitted_at.millis();
    let mut status = status_of(&entry.status);
    status.conflict.get_or_insert(entry.admitted.conflict);
    let size = entry.admitted.bytes;
    let fee = entry.admitted.fee;
    api::PoolEntry { status, size, fee, time: time_ms / 1_000, time_ms, depends }
}

fn estimate_fee(context: &Context, args: &Args) -> Result<FeeEstimate, RpcError> {
    let limits = context.view.state.load().rules.limits();
    let size = args.count("bytes", USUAL_TRANSACTION_BYTES, limits.transaction_bytes_max as u64)?;
    let rate = |entry: &PoolEntry| {
        limits.fee_rate_milli(entry.admitted.fee, entry.admitted.bytes, entry.transaction.body.new_outputs())
    };
    let waiting = context.pinned().pool.iter().map(|entry| (rate(entry), entry.admitted.bytes)).collect();
    let least = fee_rate(context);
    let rate_milli = rate_to_beat_milli(limits, waiting, size).max(least.saturating_mul(1_000));
    let minimum = limits.fee_at(least, size, 1); // a payment with change from one coin
    // Round up, so that the fee never falls just short of the rate.
    let fee = rate_milli.saturating_mul(limits.priced_bytes(size, 1)).div_ceil(1_000);
    Ok(FeeEstimate { fee: Amount(fee), minimum, fee_per_byte_milli: Amount(rate_milli), bytes: size as u64 })
}

/// Returns the fee rate that gets `size` bytes into the next block, in thousandths of a unit per
/// byte. If the block is full, this is just above the best rate that does not fit. `waiting` holds
/// each transaction's fee rate and size.
fn rate_to_beat_milli(limits: &Limits, mut waiting: Vec<(u64, usize)>, size: usize) -> u64 {
    waiting.sort_unstable_by_key(|(rate_milli, _)| std::cmp::Reverse(*rate_milli));
    let mut used = size;
    for (at, (rate_milli, bytes)) in waiting.iter().enumerate() {
        used = used.saturating_add(*bytes);
        if used > limits.block_bytes_max || at + 1 >= limits.block_transactions_max {
            return rate_milli.saturating_add(1);
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::rules::RuleSet;

    const LIMITS: &Limits = RuleSet::FIRST.limits();

    #[test]
    fn while_there_is_room_no_rate_has_to_be_beaten() {
        assert_eq!(rate_to_beat_milli(LIMITS, Vec::new(), 250), 0);
        assert_eq!(rate_to_beat_milli(LIMITS, vec![(4_000_000, 250); 100], 250), 0);
    }

    #[test]
    fn when_the_next_block_is_full_the_last_that_fits_must_be_beaten() {
        let crowd = LIMITS.block_bytes_max / 1_000 + 10;
        let mut waiting = vec![(5_000, 1_000); crowd];
        waiting.extend(vec![(2_000, 1_000); 50]);
        assert_eq!(rate_to_beat_milli(LIMITS, waiting, 250), 5_001);
    }
}
