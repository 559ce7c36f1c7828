//! Headers, validators and canonical bytes for clients that check everything themselves
//! (`SPEC.md` T-5).

use super::define::{cost, methods};
use crate::query::{RpcError, code};
use crate::rpc::bounds::{HEADERS_BYTES_TARGET, HEADERS_DEFAULT, HEADERS_MAX};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::rpc::shape::hex_of;
use timecoin_api::{self as api, SignedHeader, Validators};
use timecoin_protocol::block::{Commit, Header};
use timecoin_protocol::validator::{Height, Validator, ValidatorSet};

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
        about_money: false,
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
        about_money: false,
        handler: Storage(headers),
    },
    Method {
        name: "getheaderpath",
        about: "Returns the few headers that a light client needs between a block that it trusts and a later one. \
                Each is signed by a quorum of the validators that the one before it names. A long path ends early, \
                after about 256 KiB: ask again from its last height.",
        params: &[
            required(
                "from",
                "integer",
                "height of the trusted block, or 0 for genesis. If the node lacks that block, the result is the part \
                 above it of the path from genesis, which the client's validators may not vouch for",
            ),
            required("to", "integer", "height of the block to prove"),
        ],
        result: "the headers between the two, oldest first, each with `next_validators`",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[0, 1]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(header_path),
    },
];

/// Size at which a piece of `getheaderpath` ends, in bytes of JSON. A slow phone loads it in a few seconds.
const PATH_BYTES_TARGET: usize = 256 * 1024;
/// Bytes of JSON in an entry of `getheaders` besides its canonical bytes, at most.
const HEADER_FRAME_BYTES: usize = 160;

pub(super) fn validator(context: &Context, validator: &Validator) -> api::Validator {
    let payout = context.address(&validator.payout);
    api::Validator { key: validator.key, weight: validator.weight, payout }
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
    })
}

fn headers(context: &Context, args: &Args) -> Result<Vec<SignedHeader>, RpcError> {
    let from = args.required::<Height>("from")?;
    let tip = context.pinned().chain.tip();
    if from == Height(0) || from > tip.next() {
        return Err(RpcError::out_of_range("from", &format!("a height from 1 to {}", tip.next())));
    }
    let heights = (from.0..=tip.0).take(args.count("count", HEADERS_DEFAULT, HEADERS_MAX)?);
    page(heights.map(|height| header(context, Height(height))), HEADERS_BYTES_TARGET)
}

fn header_path(context: &Context, args: &Args) -> Result<Vec<SignedHeader>, RpcError> {
    let chain = &context.pinned().chain;
    let from: Height = args.required("from")?;
    let to: Height = args.required("to")?;
    if to <= from || to > chain.tip() {
        return Err(RpcError::out_of_range("to", &format!("a height above `from`, up to {}", chain.tip())));
    }
    let kept = || chain.kept().range_with(to).ok_or_else(RpcError::block_not_stored);
    let checkpoint = kept()?.contains(&from).then_some(from);
    let path = chain.path_to(to, &context.view.first_set, checkpoint);
    // Blocks that were pruned during the search are no damage.
    if !kept()?.contains(&checkpoint.unwrap_or(to)) {
        return Err(RpcError::block_not_stored());
    }
    let between = path?.into_iter().filter(|signed| from < signed.header.height && signed.header.height < to);
    page(
        between.map(|signed| Ok(entry(&signed.header, &signed.commit, Some(&signed.next_validators)))),
        PATH_BYTES_TARGET,
    )
}

/// Collects entries until their JSON exceeds a size.
fn page(
    entries: impl Iterator<Item = Result<SignedHeader, RpcError>>,
    bytes_target: usize,
) -> Result<Vec<SignedHeader>, RpcError> {
    let mut found = Vec::new();
    let mut bytes = 0;
    for entry in entries {
        let entry = entry?;
        bytes += HEADER_FRAME_BYTES + entry.header.len() + entry.commit.len();
        bytes += entry.next_validators.as_ref().map_or(0, String::len);
        found.push(entry);
        if bytes > bytes_target {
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
        Some(next.validators)
    } else {
        None
    };
    Ok(entry(header, &block.commit, next_validators.as_deref()))
}

fn entry(header: &Header, commit: &Commit, next_validators: Option<&ValidatorSet>) -> SignedHeader {
    SignedHeader {
        height: header.height,
        hash: commit.block,
        header: hex_of(header),
        commit: hex_of(commit),
        next_validators: next_validators.map(hex_of),
    }
}
