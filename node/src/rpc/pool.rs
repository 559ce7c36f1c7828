//! Methods about the pool of transactions that are not yet in a block.

use super::args::{Args, Verbosity};
use super::context::Context;
use super::error::{RpcError, code};
use super::finality;
use super::shape;
use super::table::{Access, Answer, Handler, Method, optional, required};
use crate::view::PoolEntry;
use serde_json::{Map, Value, json};
use timecoin_protocol::bounds::{
    BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, PRICED_BYTES_MIN, PRICED_BYTES_PER_NEW_OUTPUT, TRANSACTION_BYTES_MAX,
};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{fee_at, fee_rate_milli, priced_bytes};

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "getmempoolinfo",
        about: "Returns the size of the pool and the minimum fees.",
        params: &[],
        result: "object: size (transactions), bytes, final (waiting for a block only), contested, \
                 orphans (waiting for unknown inputs; not counted in size), minfee, \
                 minfee_per_byte, minfee_per_new_output (for each output beyond the number of \
                 inputs). The fees apply to a payment sent now; they can change with the epoch, \
                 and rise while the pool fills",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(mempool_info),
    },
    Method {
        name: "getrawmempool",
        about: "Returns the transactions in the pool.",
        params: &[optional("verbose", "boolean|integer", "false (default): txids; true: entries by txid")],
        result: "sorted list of txids, or an object that maps each txid to its getmempoolentry \
                 result",
        errors: &[],
        example: "[true]",
        access: Access::Read,
        handler: Handler::Memory(raw_mempool),
    },
    Method {
        name: "getmempoolentry",
        about: "Returns the pool entry of a transaction.",
        params: &[required("txid", "string", "the transaction")],
        result: "object: size, fee, time, time_ms, status, final, conflict, path, depends (parents in the pool)",
        errors: &[code::NOT_FOUND],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000"]"#,
        access: Access::Read,
        handler: Handler::Memory(mempool_entry),
    },
    Method {
        name: "estimatefee",
        about: "Returns the fee needed to enter the next block, estimated from the current pool.",
        params: &[optional("bytes", "integer", "encoded size of the transaction (default 250)")],
        result: "object: fee, minimum (both with one output more than inputs), fee_per_byte_milli (thousandths of a unit \
                 for each byte; an output beyond the number of inputs counts as 10,000 bytes), bytes",
        errors: &[code::INVALID_PARAMETER],
        example: "[250]",
        access: Access::Read,
        handler: Handler::Memory(estimate_fee),
    },
];

/// Approximate size of a payment with one input and two outputs, in bytes.
const USUAL_TRANSACTION_BYTES: u64 = 250;

fn mempool_info(context: &Context, _: &Args) -> Answer {
    let gauges = context.view.gauges.load();
    let mut fields = json!({
        "size": gauges.pool_transactions,
        "bytes": gauges.pool_bytes,
        "final": gauges.pool_final,
        "contested": gauges.pool_contested,
        "orphans": gauges.orphans,
    });
    shape::extend(&mut fields, fee_minimums(context));
    Ok(fields)
}

/// Returns the minimum fees for a payment sent now (L-5, L-11).
pub fn fee_minimums(context: &Context) -> Value {
    let rate = fee_rate(context);
    json!({
        "minfee": rate.saturating_mul(PRICED_BYTES_MIN),
        "minfee_per_byte": rate,
        "minfee_per_new_output": rate.saturating_mul(PRICED_BYTES_PER_NEW_OUTPUT),
    })
}

/// Returns the minimum fee rate for a payment sent now. While voted payments fill the pool, this is
/// twice the rate needed for a vote (P-6), which may rise before the payment arrives.
pub(super) fn fee_rate(context: &Context) -> u64 {
    let least = context.view.state.load().fee_rate_now(&context.view.genesis.params);
    let vote_rate = context.view.gauges.load().vote_rate.filter(|rate| *rate > least);
    vote_rate.map_or(least, |rate| rate.saturating_mul(2))
}

fn raw_mempool(context: &Context, args: &Args) -> Answer {
    let verbose = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(0)) > Verbosity(0);
    if !verbose {
        let mut txids: Vec<Txid> = context.view.pool.iter().map(|entry| *entry.key()).collect();
        txids.sort_unstable();
        return super::context::answer(txids);
    }
    let in_pool = |txid: &Txid| context.view.pool.contains_key(txid);
    // Copy the entries first: `in_pool` must not run while a shard of the map is locked.
    let entries: Vec<PoolEntry> = context.view.pool.iter().map(|entry| entry.value().clone()).collect();
    let shapes: Map<String, Value> =
        entries.iter().map(|entry| (entry.admitted.txid.to_string(), entry_shape(entry, in_pool))).collect();
    Ok(Value::Object(shapes))
}

fn mempool_entry(context: &Context, args: &Args) -> Answer {
    let txid: Txid = args.required("txid")?;
    let entry = context.view.pool.get(&txid).map(|entry| entry.value().clone());
    let hint = "`gettransactionfinality` says whether it is in a block or was rejected";
    let entry = entry.ok_or_else(|| RpcError::not_found("pool-transaction", hint))?;
    Ok(entry_shape(&entry, |txid| context.view.pool.contains_key(txid)))
}

fn entry_shape(entry: &PoolEntry, in_pool: impl Fn(&Txid) -> bool) -> Value {
    let mut depends: Vec<Txid> = entry.transaction.body.outpoints().map(|input| input.txid).collect();
    depends.sort_unstable();
    depends.dedup();
    depends.retain(in_pool);
    let admitted_ms = entry.admitted_at.millis();
    let mut fields = json!({
        "size": entry.admitted.bytes,
        "fee": entry.admitted.fee,
        "time": admitted_ms / 1_000,
        "time_ms": admitted_ms,
        "conflict": entry.admitted.conflict,
        "depends": depends,
    });
    shape::extend(&mut fields, finality::status(&entry.status));
    fields
}

fn estimate_fee(context: &Context, args: &Args) -> Answer {
    let bytes = args.optional("bytes")?.unwrap_or(USUAL_TRANSACTION_BYTES);
    let size = usize::try_from(bytes).unwrap_or(usize::MAX);
    if size == 0 || size > TRANSACTION_BYTES_MAX {
        return Err(RpcError::out_of_range("bytes", &format!("1 to {TRANSACTION_BYTES_MAX}")));
    }
    let rate = |entry: &PoolEntry| {
        fee_rate_milli(entry.admitted.fee, entry.admitted.bytes, entry.transaction.body.new_outputs())
    };
    let waiting = context.view.pool.iter().map(|entry| (rate(&entry), entry.admitted.bytes)).collect();
    let least = fee_rate(context);
    let rate_milli = rate_to_beat_milli(waiting, size).max(least.saturating_mul(1_000));
    let minimum = fee_at(least, size, 1); // a payment with change from one coin
    // Round up, so that the fee never falls just short of the rate.
    let fee = rate_milli.saturating_mul(priced_bytes(size, 1)).div_ceil(1_000);
    Ok(json!({"fee": fee, "fee_per_byte_milli": rate_milli, "minimum": minimum, "bytes": bytes}))
}

/// Returns the fee rate that gets `size` bytes into the next block, in thousandths of a unit per
/// byte. If the block is full, this is just above the best rate that does not fit. `waiting` holds
/// each transaction's fee rate and size.
fn rate_to_beat_milli(mut waiting: Vec<(u64, usize)>, size: usize) -> u64 {
    waiting.sort_unstable_by_key(|(rate_milli, _)| std::cmp::Reverse(*rate_milli));
    let mut used = size;
    for (at, (rate_milli, bytes)) in waiting.iter().enumerate() {
        used = used.saturating_add(*bytes);
        if used > BLOCK_BYTES_MAX || at + 1 >= BLOCK_TRANSACTIONS_MAX {
            return rate_milli.saturating_add(1);
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn while_there_is_room_no_rate_has_to_be_beaten() {
        assert_eq!(rate_to_beat_milli(Vec::new(), 250), 0);
        assert_eq!(rate_to_beat_milli(vec![(4_000_000, 250); 100], 250), 0);
    }

    #[test]
    fn when_the_next_block_is_full_the_last_that_fits_must_be_beaten() {
        let crowd = BLOCK_BYTES_MAX / 1_000 + 10;
        let mut waiting = vec![(5_000, 1_000); crowd];
        waiting.extend(vec![(2_000, 1_000); 50]);
        assert_eq!(rate_to_beat_milli(waiting, 250), 5_001);
    }
}
