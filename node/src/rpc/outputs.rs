//! Unspent outputs, taking both the last block and the pool into account.

use super::args::{Args, FromParam};
use super::bounds::{UNSPENT_LIMIT_DEFAULT, UNSPENT_LIMIT_MAX};
use super::build::{outpoint, stated_amount};
use super::context::Context;
use super::error::{RpcError, code};
use super::finality::status_name;
use super::pool_view::{PoolView, entries_of};
use super::shape;
use super::table::{Access, Answer, Handler, Method, optional, required};
use crate::store::Rank;
use crate::view::PoolEntry;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "gettxout",
        about: "Returns an output if it is unspent.",
        params: &[
            required("txid", "string", "the transaction that created it"),
            required("n", "integer", "its position, from 0"),
            optional(
                "include_mempool",
                "boolean",
                "true (default): include outputs created in the pool, and exclude outputs spent \
                 in the pool",
            ),
        ],
        result: "null if it is spent or unknown, or object: bestblock, status, amount, address, lock, height, \
                 confirmations, coinbase",
        errors: &[],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", 0]"#,
        access: Access::Read,
        handler: Handler::Storage(txout),
    },
    Method {
        name: "listunspent",
        about: "Returns the unspent outputs of an address, from blocks (status committed) and \
                from final transactions that await a block (status final). Outputs spent by a \
                pool transaction are excluded.",
        params: &[
            required("address", "string", "the address"),
            optional(
                "options",
                "object",
                "limit: number of entries (default 1000, maximum 10000); after: the last entry of \
                 the previous page, or its txid, vout and amount",
            ),
        ],
        result: "list of objects, largest amount first: txid, vout, amount, address, lock, \
                 status, height, confirmations, coinbase, spendable, burns (part of the amount \
                 that is lost when it is spent, because the validator of a bond double-signed; \
                 otherwise 0). A page shorter than limit is the last",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", {"limit": 100}]"#,
        access: Access::Read,
        handler: Handler::Storage(list_unspent),
    },
];

/// An unspent output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unspent {
    /// In the set after the last block.
    Committed(Utxo),
    /// Made by a final transaction that no block holds yet.
    Final(Output),
}

impl Unspent {
    const fn output(&self) -> &Output {
        match self {
            Self::Committed(utxo) => &utxo.output,
            Self::Final(output) => output,
        }
    }
}

/// Returns whether a plain transfer may spend the output in the next block (L-8, L-9).
#[must_use]
pub fn is_spendable(unspent: &Unspent, tip: u64, unbonding_blocks: u64) -> bool {
    match (unspent.output().lock, unspent) {
        (Lock::Address(_), _) => true,
        (Lock::Unbonding { .. }, Unspent::Committed(utxo)) => {
            tip.saturating_add(1) >= utxo.height.saturating_add(unbonding_blocks)
        }
        _ => false,
    }
}

fn unspent_shape(context: &Context, outpoint: &OutPoint, unspent: &Unspent, state: &ChainState) -> Value {
    let mut fields = json!({
        "txid": outpoint.txid,
        "vout": outpoint.index,
        "spendable": is_spendable(unspent, state.height.0, context.view.genesis.params.unbonding_blocks),
        "burns": state.burned_of(outpoint),
    });
    shape::extend(&mut fields, Value::Object(shape::output(unspent.output(), context.network())));
    shape::extend(&mut fields, place(unspent, state));
    fields
}

fn place(unspent: &Unspent, state: &ChainState) -> Value {
    match unspent {
        Unspent::Committed(utxo) => json!({
            "status": "committed",
            "height": utxo.height,
            "confirmations": (state.height.0 + 1).saturating_sub(utxo.height),
            "coinbase": utxo.coinbase,
        }),
        Unspent::Final(_) => json!({"status": "final", "height": null, "confirmations": 0, "coinbase": false}),
    }
}

fn txout(context: &Context, args: &Args) -> Answer {
    let txid: Txid = args.required("txid")?;
    let outpoint = OutPoint { txid, index: args.required("n")? };
    let with_pool = args.optional("include_mempool")?.unwrap_or(true);
    context.at_one_height(|state| one_output(context, &outpoint, with_pool, state))
}

fn one_output(context: &Context, outpoint: &OutPoint, with_pool: bool, state: &ChainState) -> Answer {
    let pooled = || {
        let entry = with_pool.then(|| context.view.pool.get(&outpoint.txid))??;
        let output = *entry.transaction.body.outputs.get(usize::try_from(outpoint.index).ok()?)?;
        let mut fields = place(&Unspent::Final(output), state);
        shape::extend(&mut fields, json!({"status": status_name(&entry.status)}));
        Some((output, fields))
    };
    let committed =
        context.view.chain.utxo(outpoint)?.map(|utxo| (utxo.output, place(&Unspent::Committed(utxo), state)));
    let Some((output, place)) = committed.or_else(pooled) else { return Ok(Value::Null) };
    let spends = |entry: PoolEntry| entry.transaction.body.outpoints().any(|input| input == outpoint);
    if with_pool && entries_of(&context.view, output.lock.owner()).any(spends) {
        return Ok(Value::Null);
    }
    let mut fields = json!({"bestblock": state.hash});
    shape::extend(&mut fields, Value::Object(shape::output(&output, context.network())));
    shape::extend(&mut fields, place);
    Ok(fields)
}

/// Cursor and size of a page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Page {
    limit: usize,
    after: Option<Rank>,
}

impl FromParam for Page {
    const EXPECTED: &'static str = "{\"limit\": integer, \"after\": {\"txid\", \"vout\", \"amount\"}}, each optional";
    fn from_param(value: &Value) -> Option<Self> {
        let fields = value.as_object()?;
        if fields.keys().any(|name| name != "limit" && name != "after") {
            return None;
        }
        let limit = fields.get("limit").map_or(Some(UNSPENT_LIMIT_DEFAULT), Value::as_u64)?;
        let after = match fields.get("after") {
            None | Some(Value::Null) => None,
            Some(value) => Some(Rank::new(Amount::from_param(stated_amount(value)?)?, outpoint(value)?)),
        };
        Some(Self { limit: usize::try_from(limit).ok()?, after })
    }
}

fn list_unspent(context: &Context, args: &Args) -> Answer {
    let owner = context.owner(&args.required::<String>("address")?)?;
    let default = Page { limit: usize::try_from(UNSPENT_LIMIT_DEFAULT).unwrap_or(usize::MAX), after: None };
    let page = args.optional("options")?.unwrap_or(default);
    if page.limit == 0 || u64::try_from(page.limit).is_ok_and(|limit| limit > UNSPENT_LIMIT_MAX) {
        return Err(RpcError::out_of_range("limit", &format!("1 to {UNSPENT_LIMIT_MAX}")));
    }
    context.at_one_height(|state| {
        let found = unspent(context, &owner, page)?;
        Ok(found.iter().map(|(outpoint, unspent)| unspent_shape(context, outpoint, unspent, state)).collect())
    })
}

/// Returns the first `page.limit` unspent outputs after `page.after`, largest first.
fn unspent(context: &Context, owner: &Owner, page: Page) -> Result<Vec<(OutPoint, Unspent)>, RpcError> {
    // The pool is read first: a transaction that is committed in between is then still in this
    // snapshot, and its output is replaced by the committed one below.
    let pool = PoolView::read(&context.view, owner);
    let mut found: BTreeMap<Rank, (OutPoint, Unspent)> = pool
        .final_outputs()
        .map(|(outpoint, output)| (Rank::new(output.amount, outpoint), (outpoint, Unspent::Final(output))))
        .filter(|(rank, _)| page.after.is_none_or(|after| *rank > after))
        .collect();
    let mut after = page.after;
    let mut taken = 0;
    while taken < page.limit {
        let utxos = context.view.chain.utxos_of(owner, after, page.limit)?;
        let more = utxos.len() == page.limit;
        after = utxos.last().map(|(outpoint, utxo)| Rank::of(*outpoint, utxo));
        for (outpoint, utxo) in utxos.into_iter().filter(|(outpoint, _)| !pool.spends(outpoint)) {
            taken += 1;
            found.insert(Rank::of(outpoint, &utxo), (outpoint, Unspent::Committed(utxo)));
        }
        if !more {
            break;
        }
    }
    // Entries beyond the limit go on the next page.
    Ok(found.into_values().take(page.limit).collect())
}
