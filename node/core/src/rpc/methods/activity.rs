//! The addresses of recent transactions, for wallets that have too many addresses to ask about each.

use super::addresses::tip;
use super::define::{cost, methods};
use crate::query::{RpcError, code};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::view::parties;
use timecoin_api::Activity;
use timecoin_protocol::address::Owner;
use timecoin_protocol::validator::Height;

/// Length of a prefix, in bytes. One of 400,000 foreign addresses matches a wallet of 10,000 by chance.
const PREFIX_BYTES: usize = 4;
/// Default number of prefixes in an answer.
const PREFIXES_DEFAULT: u64 = 10_000;
/// Maximum number of prefixes in an answer, which then has 1.6 MB.
const PREFIXES_MAX: u64 = 200_000;

methods![Method {
    name: "getactivity",
    about: "Returns a prefix of each address that pays or is paid in the pool, or in the blocks from a height on. A \
            wallet with many addresses then asks only about those that match.",
    params: &[
        required("from", "integer", "height of the first block"),
        optional("limit", "integer", "number of prefixes (default 10000, maximum 200000)"),
    ],
    result: "the prefixes",
    errors: &[code::INVALID_PARAMETER],
    example: "[1]",
    access: Access::Read,
    public: Some(cost::SEND),
    about_money: true,
    handler: Storage(activity),
}];

fn activity(context: &Context, args: &Args) -> Result<Activity, RpcError> {
    let from = Height(args.required::<u64>("from")?.max(1));
    let bytes_max = args.count("limit", PREFIXES_DEFAULT, PREFIXES_MAX)? * PREFIX_BYTES;
    // Repeats are kept, and an incomplete list is sent too, because the public pays for this work by the answer's size.
    let mut prefixes = Vec::new();
    let mut add = |owner: Owner| {
        let has_room = prefixes.len() < bytes_max;
        if has_room {
            prefixes.extend(owner.0.iter().take(PREFIX_BYTES));
        }
        has_room
    };
    let pinned = context.pinned();
    let complete = pinned.chain.visit_active(from, &mut add)?
        && pinned.pool.iter().flat_map(|entry| parties(&entry.transaction)).all(add);
    Ok(Activity { prefixes: data_encoding::HEXLOWER.encode(&prefixes), complete, tip: tip(context, None) })
}
