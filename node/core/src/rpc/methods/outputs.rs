//! Unspent outputs.

use super::addresses::{ADDRESSES, owners};
use super::build::{outpoint, stated_amount};
use super::define::{cost, methods};
use crate::query::{RpcError, Unspent, code, select_coins, status_name, unspent_of};
use crate::rpc::bounds::{UNSPENT_LIMIT_DEFAULT, UNSPENT_LIMIT_MAX};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::rpc::params::FromParam;
use crate::rpc::shape;
use crate::store::Rank;
use crate::view::{Pinned, PoolEntry};
use serde_json::Value;
use std::collections::BTreeMap;
use timecoin_api::{self as api, Coin, Selection, StatusName, TxOut};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, OutPoint};
use timecoin_protocol::validator::Height;

methods![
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
        result: "the output, or null if it is spent or unknown",
        errors: &[],
        example: r#"["0000000000000000000000000000000000000000000000000000000000000000", 0]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(txout),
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
        result: "a list of outputs, largest amount first. A page shorter than `limit` is the last",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", {"limit": 100}]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(list_unspent),
    },
    Method {
        name: "selectcoins",
        about: "Returns the largest spendable outputs of some addresses, as many as cover an amount. It reserves \
                nothing.",
        params: &[ADDRESSES, required("amount", "integer|string", "the amount to cover in units, the fee included")],
        result: "the outputs, as in listunspent",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"[["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"], 150011000]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(select),
    },
    Method {
        name: "getslashedstake",
        about: "Returns all slashings up to the last block, each with the unspent outputs that lose a tenth by it, \
                and the keys that are about to be slashed.",
        params: &[],
        result: "the slashed stake",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(slashed_stake),
    },
];

fn slashed_stake(context: &Context, _: &Args) -> Result<api::SlashedStake, RpcError> {
    // Read before the chain, so that a key which is slashed in between is still found.
    let mut accused: Vec<_> = context.view.accused.iter().map(|entry| *entry.key()).collect();
    let Pinned { state, .. } = &*context.pinned();
    accused.retain(|key| !state.offenders.contains_key(key));
    accused.sort_unstable();
    let mut slashings = BTreeMap::new();
    for (&validator, offender) in &*state.offenders {
        slashings.insert(validator, api::Slashing { validator, height: offender.height, outputs: Vec::new() });
    }
    // Most networks have no offender, and every export of a wallet asks.
    for (&OutPoint { txid, index: vout }, utxo) in state.bonds.iter().take_while(|_| !state.offenders.is_empty()) {
        if let Lock::Bond { validator, owner } | Lock::Unbonding { validator, owner } = utxo.output.lock
            && let Some(slashing) = slashings.get_mut(&validator)
        {
            let height = Height(utxo.height);
            slashing.outputs.push(api::SlashedOutput { txid, vout, height, owner, amount: utxo.output.amount });
        }
    }
    Ok(api::SlashedStake { height: state.height, slashings: slashings.into_values().collect(), accused })
}

fn coin(context: &Context, unspent: &Unspent, state: &ChainState) -> Coin {
    let utxo = if let Unspent::Committed(utxo) = unspent { Some(utxo) } else { None };
    Coin {
        output: shape::output(unspent.output(), context.network()),
        status: if utxo.is_some() { StatusName::Committed } else { StatusName::Final },
        height: utxo.map(|utxo| utxo.height),
        confirmations: utxo.map_or(0, |utxo| state.height.next().0.saturating_sub(utxo.height)),
        coinbase: utxo.is_some_and(|utxo| utxo.coinbase),
    }
}

fn entries(context: &Context, found: &[(OutPoint, Unspent)], state: &ChainState) -> Vec<api::Unspent> {
    let entry = |(outpoint, unspent): &(OutPoint, Unspent)| api::Unspent {
        txid: outpoint.txid,
        vout: outpoint.index,
        coin: coin(context, unspent, state),
        spendable: unspent.is_spendable(context, state),
        burns: state.burned_of(outpoint),
    };
    found.iter().map(entry).collect()
}

fn txout(context: &Context, args: &Args) -> Result<Option<TxOut>, RpcError> {
    let txid: Txid = args.required("txid")?;
    let outpoint = OutPoint { txid, index: args.required("n")? };
    let with_pool = args.optional("include_mempool")?.unwrap_or(true);
    let Pinned { state, chain, pool } = &*context.pinned();
    let pooled = || {
        let entry = with_pool.then(|| pool.get(&outpoint.txid))??;
        let output = *entry.transaction.body.outputs.get(usize::try_from(outpoint.index).ok()?)?;
        Some((Unspent::Final(output), status_name(&entry.status)))
    };
    let committed = chain.utxo(&outpoint)?.map(|utxo| (Unspent::Committed(utxo), StatusName::Committed));
    let Some((unspent, status)) = committed.or_else(pooled) else { return Ok(None) };
    let spends = |entry: &PoolEntry| entry.transaction.body.outpoints().any(|input| *input == outpoint);
    if with_pool && pool.of_owner(*unspent.output().lock.owner()).any(spends) {
        return Ok(None);
    }
    Ok(Some(TxOut { coin: Coin { status, ..coin(context, &unspent, state) }, bestblock: state.hash }))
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

fn list_unspent(context: &Context, args: &Args) -> Result<Vec<api::Unspent>, RpcError> {
    let owner = context.owner(&args.required::<String>("address")?)?;
    let default = Page { limit: usize::try_from(UNSPENT_LIMIT_DEFAULT).unwrap_or(usize::MAX), after: None };
    let page = args.optional("options")?.unwrap_or(default);
    if page.limit == 0 || u64::try_from(page.limit).is_ok_and(|limit| limit > UNSPENT_LIMIT_MAX) {
        return Err(RpcError::out_of_range("limit", &format!("1 to {UNSPENT_LIMIT_MAX}")));
    }
    let found = unspent_of(context, &owner, page.after, page.limit, |_| true)?;
    Ok(entries(context, &found, &context.pinned().state))
}

fn select(context: &Context, args: &Args) -> Result<Selection, RpcError> {
    let owners = owners(context, args, "addresses")?.into_iter().collect();
    let amount: Amount = args.required("amount")?;
    if amount == Amount::ZERO {
        return Err(RpcError::out_of_range("amount", "at least 1 unit"));
    }
    let state = &context.pinned().state;
    let (found, total) = select_coins(context, state, &owners, amount)?;
    Ok(Selection { coins: entries(context, &found, state), total, enough: total >= amount })
}
