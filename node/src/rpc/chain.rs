//! Blocks and the chain as a whole.

use super::args::{Args, BlockId, Verbosity};
use super::context::Context;
use super::error::{RpcError, code};
use super::headers::not_here;
use super::shape;
use super::table::{Access, Answer, Handler, Method, optional, required};
use crate::health::warnings;
use crate::store::SnapshotSummary;
use crate::sync::SyncState;
use serde_json::{Value, json};
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "getblockchaininfo",
        about: "Returns the state of the chain: height, tip, epoch, supply, and whether this node \
                is in sync.",
        params: &[],
        result: "object: chain, name, genesis_hash, blocks, first_block (this node has all \
                 blocks from this height on), gaps (first and last height of each range that is \
                 missing between older blocks, which this node has too; normally empty), bestblockhash, time, time_ms, checkpoint (the last \
                 block, in the format of `network.checkpoints`), epoch, validators, utxo_set, \
                 txouts, supply, initialblockdownload, sync (following, fetching_blocks, \
                 fetching_snapshot or holding), rules (set, limits and prices of the next block), \
                 upgrade (a coming rule set or null: set, known, since_ms, first_date_ms, ready, \
                 ready_weight, total_weight), snapshot (a download in progress or null: height, \
                 parts, fetched, bytes), warnings (reasons why this node may be out of date, as \
                 in /readyz; normally empty)",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(chain_info),
    },
    Method {
        name: "exportsnapshot",
        about: "Writes the UTXO set to a file in the data directory, for `timed snapshot import`. \
                The node keeps running.",
        params: &[],
        result: "object: file, height, block, checkpoint, outputs",
        errors: &[code::MISC],
        example: "[]",
        access: Access::Operator,
        handler: Handler::Storage(export_snapshot),
    },
    Method {
        name: "getblockcount",
        about: "Returns the height of the last block.",
        params: &[],
        result: "integer",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(block_count),
    },
    Method {
        name: "getbestblockhash",
        about: "Returns the hash of the last block, or the genesis hash at height 0.",
        params: &[],
        result: "hash",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(best_block_hash),
    },
    Method {
        name: "getblockhash",
        about: "Returns the hash of the block at a height, or the genesis hash for height 0.",
        params: &[required("height", "integer", "height, from 0 to that of the last block")],
        result: "hash",
        errors: &[code::INVALID_PARAMETER],
        example: "[0]",
        access: Access::Read,
        handler: Handler::Storage(block_hash),
    },
    Method {
        name: "getblock",
        about: "Returns a block and its commit.",
        params: &[
            required("block", "string|integer", "hash or height"),
            optional(
                "verbosity",
                "integer|boolean",
                "0: canonical bytes in hexadecimal; 1 (default): object with txids; 2: object with whole transactions",
            ),
        ],
        result: "text, or object: header fields as in getblockheader, round, commit_signatures, size, nTx, tx \
                 (the coinbase first)",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[0, 1]",
        access: Access::Read,
        handler: Handler::Storage(block),
    },
    Method {
        name: "getblockheader",
        about: "Returns a block header. `getblockheader 0 false` returns the encoded genesis \
                description, whose hash is the genesis hash.",
        params: &[
            required("block", "string|integer", "hash or height"),
            optional("verbose", "boolean|integer", "false: canonical bytes in hexadecimal; true (default): object"),
        ],
        result: "text, or object: hash, height, confirmations, epoch, time, time_ms, proposer, previousblockhash, \
                 nextblockhash, merkleroot, utxo_set, next_validators, state, parent_commit, closing",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[0]",
        access: Access::Read,
        handler: Handler::Storage(block_header),
    },
    Method {
        name: "gettxoutsetinfo",
        about: "Returns the commitment, size and total amount of the UTXO set, and the unpaid \
                rewards.",
        params: &[],
        result: "object: height, bestblock, utxo_set, txouts, total_amount (of the unspent \
                 outputs), rewards_due (the supply is total_amount plus rewards_due)",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(txout_set_info),
    },
];

fn chain_info(context: &Context, _: &Args) -> Answer {
    let (view, state) = (&context.view, context.view.state.load());
    Ok(json!({
        "chain": view.genesis.network,
        "name": view.genesis.name,
        "genesis_hash": view.genesis_hash,
        "blocks": state.height,
        "first_block": view.chain.first_block(),
        "gaps": view.chain.gaps(),
        "bestblockhash": state.hash,
        "time": state.time_ms / 1_000,
        "time_ms": state.time_ms,
        "checkpoint": Checkpoint::of(&state).to_string(),
        "epoch": state.epoch,
        "validators": state.validators.len(),
        "utxo_set": state.utxo_set.commitment(),
        "txouts": state.utxo_count,
        "supply": state.supply,
        "initialblockdownload": !context.synced(),
        "sync": SyncState::of(view).name(),
        "snapshot": context.view.fetching.load().as_deref(),
        "rules": state.rules.with(&view.genesis.params),
        "upgrade": view.upgrade.load().as_deref(),
        "warnings": warnings(view),
    }))
}

fn export_snapshot(context: &Context, _: &Args) -> Answer {
    let written = context.view.snapshots.export();
    let (file, summary) = written.map_err(|error| {
        RpcError::new(
            code::MISC,
            error.to_string(),
            "no-snapshot",
            "if the last block closed an epoch, try again after the next one",
        )
    })?;
    let SnapshotSummary { block, outputs } = summary;
    Ok(json!({
        "file": file, "height": block.height, "block": block.hash, "checkpoint": block.to_string(), "outputs": outputs,
    }))
}

fn block_count(context: &Context, _: &Args) -> Answer {
    Ok(json!(context.view.state.load().height))
}

fn best_block_hash(context: &Context, _: &Args) -> Answer {
    Ok(json!(context.view.state.load().hash))
}

fn txout_set_info(context: &Context, _: &Args) -> Answer {
    let state = context.view.state.load();
    Ok(json!({
        "height": state.height,
        "bestblock": state.hash,
        "utxo_set": state.utxo_set.commitment(),
        "txouts": state.utxo_count,
        "total_amount": state.supply.checked_sub(state.rewards_due()),
        "rewards_due": state.rewards_due(),
    }))
}

/// A requested block, or the genesis description at height 0.
enum Found {
    Genesis,
    Block(Arc<CommittedBlock>),
}

fn find(context: &Context, args: &Args) -> Result<Found, RpcError> {
    let unknown = || {
        let hint =
            "the block may be of another network, not here yet, or older than `first_block` in getblockchaininfo";
        RpcError::not_found("block", hint)
    };
    let height = match args.required::<BlockId>("block")? {
        BlockId::Height(height) => within_chain(context, "block", height)?,
        BlockId::Hash(hash) if hash.0 == context.view.genesis_hash.0 => Height(0),
        BlockId::Hash(hash) => context.view.chain.height_of(&hash)?.ok_or_else(unknown)?,
    };
    if height == Height(0) {
        return Ok(Found::Genesis);
    }
    context.view.chain.block(height)?.map(Found::Block).ok_or_else(not_here)
}

fn within_chain(context: &Context, name: &str, height: Height) -> Result<Height, RpcError> {
    let tip = context.view.state.load().height;
    if height > tip {
        return Err(RpcError::out_of_range(name, &format!("a height from 0 to {tip}")).with("blocks", tip.0));
    }
    Ok(height)
}

fn hash_at(context: &Context, height: Height) -> Result<Option<BlockHash>, RpcError> {
    if height == Height(0) {
        return Ok(Some(BlockHash(context.view.genesis_hash.0)));
    }
    Ok(context.view.chain.block(height)?.map(|found| found.commit.block))
}

fn block_hash(context: &Context, args: &Args) -> Answer {
    let height = within_chain(context, "height", args.required::<Height>("height")?)?;
    let hash = hash_at(context, height)?;
    hash.map(|hash| json!(hash)).ok_or_else(not_here)
}

fn block(context: &Context, args: &Args) -> Answer {
    let verbosity = args.optional::<Verbosity>("verbosity")?.unwrap_or(Verbosity(1));
    match find(context, args)? {
        Found::Genesis => genesis(context, verbosity),
        Found::Block(block) if verbosity == Verbosity(0) => Ok(json!(hex::encode(encode(block.as_ref())))),
        Found::Block(block) => {
            let shape = shape::block(&block, context.network(), verbosity == Verbosity(2));
            placed(context, block.block.header.height, shape)
        }
    }
}

fn block_header(context: &Context, args: &Args) -> Answer {
    let verbosity = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(1));
    match find(context, args)? {
        Found::Genesis => genesis(context, verbosity),
        Found::Block(block) if verbosity == Verbosity(0) => Ok(json!(hex::encode(encode(&block.block.header)))),
        Found::Block(block) => placed(context, block.block.header.height, shape::header(&block.block.header)),
    }
}

/// Adds the fields that depend on later blocks.
fn placed(context: &Context, height: Height, mut shape: Value) -> Answer {
    let next = if height < context.view.state.load().height { hash_at(context, height.next())? } else { None };
    shape::extend(&mut shape, json!({"confirmations": context.confirmations(height.0), "nextblockhash": next}));
    Ok(shape)
}

/// Describes genesis, which has outputs but no header, proposer or commit.
fn genesis(context: &Context, verbosity: Verbosity) -> Answer {
    let genesis = &context.view.genesis;
    if verbosity == Verbosity(0) {
        return Ok(json!(hex::encode(encode(genesis.as_ref()))));
    }
    let shape = json!({
        "hash": context.view.genesis_hash,
        "height": 0,
        "genesis": true,
        "name": genesis.name,
        "time": genesis.time_ms / 1_000,
        "time_ms": genesis.time_ms,
        "nTx": 0,
        "tx": [],
        "outputs": genesis.outputs.len(),
    });
    placed(context, Height(0), shape)
}
