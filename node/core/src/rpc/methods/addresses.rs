//! Addresses: validity, balance, history.

use super::define::{cost, methods};
use crate::query::{
    Entry, Extent, RpcError, address_reason, balance_of, code, history_of, is_used, memo_text, status_of, sum_balances,
};
use crate::rpc::bounds::{
    ADDRESSES_MAX, HISTORY_LIMIT_DEFAULT, HISTORY_LIMIT_MAX, PUBLIC_LOOKUPS_MAX, SUMMED_ADDRESSES_MAX,
};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, Param, optional, required};
use crate::rpc::params::{Addresses, HexBytes};
use crate::rpc::shape;
use std::collections::BTreeSet;
use timecoin_api::{AddressBalance, AddressCheck, Balance, BalanceSum, Balances, History, HistoryEntry, Position, Tip};
use timecoin_protocol::address::{AddressError, Owner, address_text, parse_any_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::validator::Height;

pub(super) const ADDRESSES: Param = required("addresses", "string|array", "an address, or a list of up to 100");

methods![
    Method {
        name: "validateaddress",
        about: "Returns whether a text is an address of this network, and the reason if it is \
                not.",
        params: &[required("address", "string", "the text to check")],
        result: "the verdict",
        errors: &[],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]"#,
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(validate_address),
    },
    Method {
        name: "getbalance",
        about: "Returns the balance of an address, in units.",
        params: &[required("address", "string", "the address")],
        result: "the balance",
        errors: &[code::NOT_FOUND],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(balance),
    },
    Method {
        name: "getaddresshistory",
        about: "Returns the transactions that pay to or spend from an address, newest first. With several \
                addresses, each transaction appears once, with its effect on all of them.",
        params: &[
            required("address", "string|array", "the address, or a list of up to 100"),
            optional("limit", "integer", "number of committed transactions (default 50, maximum 1000)"),
            optional("before", "object", "`next` of the previous page: {\"height\", \"position\"}"),
            optional(
                "memo",
                "string",
                "only transactions with exactly this memo, in hexadecimal and not empty. A page can then be \
                 short or empty before the end: follow `next` until it is null",
            ),
            optional("tip", "boolean", "true: name the block up to which this answer is complete (default false)"),
            optional(
                "total",
                "boolean",
                "true: like `tip`, with the addresses' money after that block (default false)"
            ),
            optional("pool_limit", "integer", "number of the newest transactions that are in no block (default all)"),
        ],
        result: "a page of the history",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3", 50]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(address_history),
    },
    Method {
        name: "getbalances",
        about: "Returns the balances of several addresses, and whether each was ever used.",
        params: &[ADDRESSES],
        result: "the balances",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"[["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(balances),
    },
    Method {
        name: "sumbalances",
        about: "Returns the sum of the balances of many addresses, read at one height.",
        params: &[required(
            "addresses",
            "string|array",
            "an address, or a list of up to 1000; 800 fit a request to the public endpoint",
        )],
        result: "the sum",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: r#"[["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: true,
        handler: Storage(balance_sum),
    },
];

/// Returns the owners of the addresses in a parameter, in their order.
pub(super) fn owners(context: &Context, args: &Args, name: &str) -> Result<Vec<Owner>, RpcError> {
    owners_up_to(context, args, name, ADDRESSES_MAX)
}

fn owners_up_to(context: &Context, args: &Args, name: &str, max: usize) -> Result<Vec<Owner>, RpcError> {
    let Addresses(addresses) = args.required(name)?;
    if addresses.len() > max {
        return Err(RpcError::out_of_range(name, &format!("1 to {max} addresses")));
    }
    let owner = |(index, text): (usize, &String)| context.owner(text).map_err(|error| error.with("index", index));
    addresses.iter().enumerate().map(owner).collect()
}

fn validate_address(context: &Context, args: &Args) -> Result<AddressCheck, RpcError> {
    let parsed = parse_any_address(&args.required::<String>("address")?);
    let network = parsed.as_ref().ok().map(|(_, network)| *network);
    let expected = context.network();
    let (owner, error) = match parsed {
        Ok((owner, found)) if found == expected => (Some(owner), None),
        Ok((_, found)) => (None, Some(AddressError::Network { found, expected })),
        Err(error) => (None, Some(error)),
    };
    Ok(AddressCheck {
        isvalid: owner.is_some(),
        network,
        address: owner.map(|owner| address_text(&owner, expected)),
        owner,
        reason: error.as_ref().map(|error| address_reason(error).to_owned()),
        error: error.map(|error| error.to_string()),
    })
}

fn balance(context: &Context, args: &Args) -> Result<Balance, RpcError> {
    let owner = context.owner(&args.required::<String>("address")?)?;
    Ok(balance_of(context, &owner, usize::MAX)?.0)
}

fn balances(context: &Context, args: &Args) -> Result<Balances, RpcError> {
    let owners = owners(context, args, "addresses")?;
    let mut addresses = Vec::new();
    for owner in &owners {
        let (balance, _) = balance_of(context, owner, usize::MAX)?;
        let used = if balance != Balance::default() || is_used(context, owner)? {
            Some(true)
        } else {
            (context.view.chain.known_from() <= Height(1)).then_some(false)
        };
        addresses.push(AddressBalance { address: context.address(owner), balance, used });
    }
    Ok(Balances { known_from: context.view.chain.known_from(), addresses })
}

fn balance_sum(context: &Context, args: &Args) -> Result<BalanceSum, RpcError> {
    sum_balances(context, &owners_up_to(context, args, "addresses", SUMMED_ADDRESSES_MAX)?)
}

/// Returns the last block of the pinned state.
pub(super) fn tip(context: &Context, total: Option<Amount>) -> Tip {
    let state = &context.pinned().state;
    Tip { genesis_hash: context.view.genesis_hash, height: state.height, time_ms: state.time_ms, total }
}

/// Returns the tip of the pinned state if the call asks for it. A second call could reach another node (P-9).
fn requested_tip(context: &Context, args: &Args, owners: &BTreeSet<Owner>) -> Result<Option<Tip>, RpcError> {
    let wants_tip = args.optional("tip")?.unwrap_or(false);
    let wants_total = args.optional("total")?.unwrap_or(false);
    if !wants_total {
        return Ok(wants_tip.then(|| tip(context, None)));
    }
    let pinned = context.pinned();
    let mut units = 0_u64;
    for owner in owners {
        units = units.saturating_add(pinned.chain.total_of(owner)?.units);
    }
    Ok(Some(tip(context, Some(Amount(units)))))
}

fn address_history(context: &Context, args: &Args) -> Result<History, RpcError> {
    let owners = owners(context, args, "address")?.into_iter().collect();
    let blocks = args.count("limit", HISTORY_LIMIT_DEFAULT, HISTORY_LIMIT_MAX)?;
    let before = args.optional::<Position>("before")?.map(|before| (before.height, before.position));
    let memo = args.optional("memo")?.map(|HexBytes(memo)| memo);
    if memo.as_ref().is_some_and(Vec::is_empty) {
        return Err(RpcError::out_of_range("memo", "1 byte or more"));
    }
    let outputs = if context.is_public() { PUBLIC_LOOKUPS_MAX } else { usize::MAX };
    let pool = args.optional::<u64>("pool_limit")?.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX);
    let tip = requested_tip(context, args, &owners)?;
    let page = history_of(context, &owners, memo.as_deref(), before, Extent { blocks, pool, outputs })?;
    let position = |(height, position)| Position { height, position };
    let gaps = Some(shape::gaps(&context.view.chain.gaps())).filter(|gaps| !gaps.is_empty());
    Ok(History {
        pool: page.pool.iter().map(history_entry).collect(),
        transactions: page.blocks.iter().map(history_entry).collect(),
        next: page.next.map(position),
        known_from: context.view.chain.known_from(),
        known_from_ms: context.view.chain.known_from_ms()?,
        earlier: gaps.is_some().then(|| page.earlier.map(position)),
        gaps,
        tip,
    })
}

fn history_entry(entry: &Entry) -> HistoryEntry {
    let net = entry.spent.map(|spent| i128::from(entry.received.0) - i128::from(spent.0));
    let coinbase = entry.position.map(|position| position == 0);
    let block_time_ms = entry.position.map(|_| entry.time_ms);
    HistoryEntry {
        txid: entry.txid,
        status: status_of(&entry.status),
        received: entry.received,
        spent: entry.spent,
        net: net.and_then(|net| net.try_into().ok()),
        memo: Some(hex::encode(&entry.memo)),
        memo_text: if coinbase == Some(true) { None } else { memo_text(&entry.memo).map(str::to_owned) },
        admitted_ms: entry.position.is_none().then_some(entry.time_ms),
        position: entry.position,
        coinbase,
        time: block_time_ms.map(|time_ms| time_ms / 1_000),
        time_ms: block_time_ms,
    }
}
