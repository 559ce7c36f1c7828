//! Id coins (`SPEC.md` L-14).

use super::addresses::tip;
use super::define::{cost, methods};
use crate::query::{RpcError, code, status_name};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, required};
use crate::rpc::params::FromParam;
use crate::view::{Pinned, Pool, PoolEntry};
use serde_json::Value;
use std::collections::{HashMap, HashSet};
use timecoin_api::{IdSpend, Ids, StatusName};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{ID_INDEX, OutPoint};

/// Maximum number of coins in a call. So many fit into a request at the public endpoint.
const IDS_MAX: usize = 500;

methods![Method {
    name: "getids",
    about: "Returns the spend of each of some id coins, from the pool or from any block, even one that this node lacks.",
    params: &[required("ids", "array", "up to 500 coins, each as the 64 digits that stand in the place of a txid")],
    result: "their spends",
    errors: &[code::INVALID_PARAMETER],
    example: r#"[["0102030405060708090a0b0c1e5c461202a3c2e7e6130903e6cb465caea1c206"]]"#,
    access: Access::Read,
    public: Some(cost::SEND),
    about_money: true,
    handler: Storage(ids),
}];

struct Coins(Vec<OutPoint>);

impl FromParam for Coins {
    const EXPECTED: &'static str = "a list of id coins of 64 hexadecimal digits";
    fn from_param(value: &Value) -> Option<Self> {
        let coin = |value| Some(OutPoint { txid: Txid::from_param(value)?, index: ID_INDEX });
        value.as_array()?.iter().map(coin).collect::<Option<_>>().map(Self)
    }
}

fn ids(context: &Context, args: &Args) -> Result<Ids, RpcError> {
    let Coins(coins) = args.required("ids")?;
    if coins.len() > IDS_MAX {
        return Err(RpcError::out_of_range("ids", &format!("up to {IDS_MAX} coins")));
    }
    let current = context.is_caught_up();
    let Pinned { chain, pool, .. } = &*context.pinned();
    let pooled = spenders_in(pool, &coins);
    let spend = |coin| {
        let Some(used) = chain.use_of(coin)? else { return Ok(pooled.get(coin).map(|entry| pooled_spend(entry))) };
        let spender = hex::encode(used.spender);
        Ok(Some(IdSpend { status: StatusName::Committed, spender, txid: used.txid, height: Some(used.height) }))
    };
    Ok(Ids { spends: coins.iter().map(spend).collect::<Result<_, RpcError>>()?, current, tip: tip(context, None) })
}

/// Returns a spender for each of `coins` that has one in the pool. A final one beats its rivals.
fn spenders_in<'a>(pool: &'a Pool, coins: &[OutPoint]) -> HashMap<OutPoint, &'a PoolEntry> {
    // The owner of an id coin signs its spend, and the pool is indexed by signer.
    let owners: HashSet<_> = coins.iter().filter_map(OutPoint::id_output).map(|coin| *coin.lock.owner()).collect();
    let wanted: HashSet<_> = coins.iter().collect();
    let mut spenders = HashMap::new();
    for entry in owners.into_iter().flat_map(|owner| pool.indexed(Some(owner))).chain(pool.unindexed()) {
        for coin in entry.transaction.body.outpoints().filter(|input| input.is_id() && wanted.contains(input)) {
            let spender = spenders.entry(*coin).or_insert(entry);
            if status_name(&entry.status).is_final() {
                *spender = entry;
            }
        }
    }
    spenders
}

fn pooled_spend(entry: &PoolEntry) -> IdSpend {
    let txid = entry.admitted.txid;
    let spender = txid.0.first_chunk::<20>().map(hex::encode).unwrap_or_default();
    IdSpend { status: status_name(&entry.status), spender, txid: Some(txid), height: None }
}
