//! Headers, validators and canonical bytes for clients that check everything themselves
//! (`SPEC.md` T-5).

use super::define::{cost, methods};
use crate::query::{RpcError, code};
use crate::rpc::bounds::{HEADERS_BYTES_TARGET, HEADERS_DEFAULT, HEADERS_MAX};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::rpc::shape::hex_of;
use timecoin_api::{self as api, SignedHeader, Validators};
use timecoin_protocol::validator::{Height, Validator};

methods![
    Method {
        name: "getvalidators",
        about: "Returns the validator set and the epoch of the block at a height.",
        params: &[optional("height", "integer", "height, up to that of the next block (default)")],
        result: "the validator set",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        handler: Storage(validators),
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
        result: "a list of headers",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[1, 10]",
        access: Access::Read,
        public: Some(cost::READ),
        handler: Storage(headers),
    },
];

/// Bytes of JSON in an entry of `getheaders` besides its canonical bytes, at most.
const HEADER_FRAME_BYTES: usize = 160;

pub(super) fn validator(context: &Context, validator: &Validator) -> api::Validator {
    let payout = context.address(&validator.payout);
    api::Validator { key: validator.key, weight: validator.weight, payout, _more: () }
}

fn validators(context: &Context, args: &Args) -> Result<Validators, RpcError> {
    let state = &context.pinned().state;
    let next = state.height.next();
    let height = args.optional("height")?.unwrap_or(next);
    if !(Height(1)..=next).contains(&height) {
        return Err(RpcError::out_of_range("height", &format!("a height from 1 to {next}")));
    }
    let epoch = if height == next {
        state.epoch
    } else {
        context.pinned().chain.block(height)?.ok_or_else(RpcError::block_not_stored)?.block.header.epoch
    };
    let found = context.pinned().chain.epoch(epoch)?.ok_or_else(RpcError::block_not_stored)?;
    let after = context.pinned().chain.epoch(epoch.next())?;
    let set = &found.validators;
    Ok(Validators {
        height,
        epoch,
        first_height: found.first,
        last_height: after.map(|after| Height(after.first.0.saturating_sub(1))),
        hash: set.hash(),
        total_weight: set.total(),
        quorum_weight: set.quorum(),
        validators: set.members().iter().map(|member| validator(context, member)).collect(),
        hex: hex_of(&**set),
        _more: (),
    })
}

fn headers(context: &Context, args: &Args) -> Result<Vec<SignedHeader>, RpcError> {
    let from = args.required::<Height>("from")?;
    let tip = context.pinned().chain.tip();
    if from == Height(0) || from > tip.next() {
        return Err(RpcError::out_of_range("from", &format!("a height from 1 to {}", tip.next())));
    }
    let mut found = Vec::new();
    let mut bytes = 0;
    for height in (from.0..=tip.0).take(args.count("count", HEADERS_DEFAULT, HEADERS_MAX)?) {
        let entry = header(context, Height(height))?;
        bytes += HEADER_FRAME_BYTES + entry.header.len() + entry.commit.len();
        bytes += entry.next_validators.as_ref().map_or(0, String::len);
        found.push(entry);
        if bytes > HEADERS_BYTES_TARGET {
            break;
        }
    }
    Ok(found)
}

fn header(context: &Context, height: Height) -> Result<SignedHeader, RpcError> {
    let block = context.pinned().chain.block(height)?.ok_or_else(RpcError::block_not_stored)?;
    let header = &block.block.header;
    let next_validators = if header.closes_epoch() {
        let next = context.pinned().chain.epoch(header.epoch.next())?.ok_or_else(RpcError::block_not_stored)?;
        Some(hex_of(&*next.validators))
    } else {
        None
    };
    Ok(SignedHeader {
        height,
        hash: block.commit.block,
        header: hex_of(header),
        commit: hex_of(&block.commit),
        next_validators,
        _more: (),
    })
}
