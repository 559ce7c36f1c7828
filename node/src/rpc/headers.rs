//! Headers, validators and canonical bytes for clients that check everything themselves
//! (`SPEC.md` T-5).

use super::args::Args;
use super::bounds::{HEADERS_BYTES_TARGET, HEADERS_DEFAULT, HEADERS_MAX};
use super::context::Context;
use super::error::{RpcError, code};
use super::table::{Access, Answer, Handler, Method, optional, required};
use serde_json::{Value, json};
use timecoin_protocol::codec::encode;
use timecoin_protocol::validator::Height;

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "getvalidators",
        about: "Returns the validator set and the epoch of the block at a height.",
        params: &[optional("height", "integer", "height, up to that of the next block (default)")],
        result: "object: height, epoch, first_height and last_height of the epoch (null for the \
                 current epoch), hash (the next_validators of the previous block), total_weight, \
                 quorum_weight, validators (list of objects in index order: key, weight, payout), \
                 hex (canonical bytes of the list)",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[]",
        access: Access::Read,
        handler: Handler::Storage(validators),
    },
    Method {
        name: "getheaders",
        about: "Returns consecutive headers and their commits as canonical bytes, for light \
                clients.",
        params: &[
            required("from", "integer", "height of the first header, at least 1"),
            optional(
                "count",
                "integer",
                "number of headers (default 100, maximum 1000); the size limit of a response may \
                 reduce it",
            ),
        ],
        result: "list of objects: height, hash, header, commit, and next_validators (canonical \
                 list of the validators of the next height if the block closes an epoch, \
                 otherwise null, as the set is unchanged)",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[1, 10]",
        access: Access::Read,
        handler: Handler::Storage(headers),
    },
];

/// Returns the error for blocks older than the node's first stored block.
pub fn not_here() -> RpcError {
    RpcError::not_found(
        "block",
        "this node does not store that block (see `first_block` and `gaps` in getblockchaininfo); \
         ask another node",
    )
}

fn validators(context: &Context, args: &Args) -> Answer {
    let state = context.view.state.load_full();
    let next = state.height.next();
    let height = args.optional("height")?.unwrap_or(next);
    if !(Height(1)..=next).contains(&height) {
        return Err(RpcError::out_of_range("height", &format!("a height from 1 to {next}")));
    }
    let epoch = if height == next {
        state.epoch
    } else {
        context.view.chain.block(height)?.ok_or_else(not_here)?.block.header.epoch
    };
    let found = context.view.chain.epoch(epoch)?.ok_or_else(not_here)?;
    let after = context.view.chain.epoch(epoch.next())?;
    let set = &found.validators;
    let member = |validator: &timecoin_protocol::validator::Validator| json!({"key": validator.key, "weight": validator.weight, "payout": context.address(&validator.payout)});
    Ok(json!({
        "height": height,
        "epoch": epoch,
        "first_height": found.first,
        "last_height": after.map(|after| after.first.0.saturating_sub(1)),
        "hash": set.hash(),
        "total_weight": set.total(),
        "quorum_weight": set.quorum(),
        "validators": set.members().iter().map(member).collect::<Vec<_>>(),
        "hex": hex::encode(encode(&**set)),
    }))
}

fn headers(context: &Context, args: &Args) -> Answer {
    let from = args.required::<Height>("from")?;
    let count = args.optional("count")?.unwrap_or(HEADERS_DEFAULT);
    let tip = context.view.chain.tip();
    if from == Height(0) || from > tip.next() {
        return Err(RpcError::out_of_range("from", &format!("a height from 1 to {}", tip.next())));
    }
    if !(1..=HEADERS_MAX).contains(&count) {
        return Err(RpcError::out_of_range("count", &format!("1 to {HEADERS_MAX}")));
    }
    let (mut found, mut bytes) = (Vec::new(), 0);
    for height in (from.0..=tip.0).take(usize::try_from(count).unwrap_or(usize::MAX)).map(Height) {
        let entry = header(context, height)?;
        bytes += entry.to_string().len();
        found.push(entry);
        if bytes > HEADERS_BYTES_TARGET {
            break;
        }
    }
    Ok(Value::Array(found))
}

fn header(context: &Context, height: Height) -> Answer {
    let block = context.view.chain.block(height)?.ok_or_else(not_here)?;
    let header = &block.block.header;
    let next_validators = if header.closes_epoch() {
        let next = context.view.chain.epoch(header.epoch.next())?.ok_or_else(not_here)?;
        Some(hex::encode(encode(&*next.validators)))
    } else {
        None
    };
    Ok(json!({
        "height": height,
        "hash": block.commit.block,
        "header": hex::encode(encode(header)),
        "commit": hex::encode(encode(&block.commit)),
        "next_validators": next_validators,
    }))
}
