//! Blocks and the chain as a whole.

use super::define::{cost, methods};
use super::transactions::ENTRIES;
use crate::query::{RpcError, code};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, optional, required};
use crate::rpc::params::{BlockId, Verbosity};
use crate::rpc::shape::{self, hex_of};
use crate::status::health::{Place, problems};
use crate::store::SnapshotSummary;
use crate::sync::SyncState;
use crate::view;
use std::sync::Arc;
use timecoin_api::{self as api, AtHeight, Block, BlockTransactions, ChainHeader, ChainInfo, OutputSet, Snapshot};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::rules::Rules;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;

methods![
    Method {
        name: "getblockchaininfo",
        about: "Returns the state of the chain: height, tip, epoch, supply, and whether this node \
                is in sync.",
        params: &[],
        result: "the state of the chain",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: true,
        handler: Memory(chain_info),
    },
    Method {
        name: "exportsnapshot",
        about: "Writes the UTXO set to a file in the data directory, for `timed snapshot import`. \
                The node keeps running. Refused while earlier exports take more space than is free.",
        params: &[],
        result: "the file and its block",
        errors: &[code::MISC],
        example: "[]",
        access: Access::Operator,
        public: None,
        about_money: false,
        handler: Storage(export_snapshot),
    },
    Method {
        name: "getblockcount",
        about: "Returns the height of the last block.",
        params: &[],
        result: "the height",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(block_count),
    },
    Method {
        name: "getbestblockhash",
        about: "Returns the hash of the last block, or the genesis hash at height 0.",
        params: &[],
        result: "the hash",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(best_block_hash),
    },
    Method {
        name: "getblockhash",
        about: "Returns the hash of the block at a height, or the genesis hash for height 0.",
        params: &[required("height", "integer", "height, from 0 to that of the last block")],
        result: "the hash",
        errors: &[code::INVALID_PARAMETER],
        example: "[0]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(block_hash),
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
            ENTRIES,
        ],
        result: "the bytes, the block, or genesis at height 0",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[0, 1]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(block),
    },
    Method {
        name: "getblockheader",
        about: "Returns a block header. `getblockheader 0 false` returns the encoded genesis \
                description, whose hash is the genesis hash.",
        params: &[
            required("block", "string|integer", "hash or height"),
            optional("verbose", "boolean|integer", "false: canonical bytes in hexadecimal; true (default): object"),
        ],
        result: "the bytes, the header, or genesis at height 0",
        errors: &[code::NOT_FOUND, code::INVALID_PARAMETER],
        example: "[0]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Storage(block_header),
    },
    Method {
        name: "gettxoutsetinfo",
        about: "Returns the commitment, size and total amount of the UTXO set, and the unpaid \
                rewards.",
        params: &[],
        result: "a summary of the unspent outputs",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(txout_set_info),
    },
];

fn chain_info(context: &Context, _: &Args) -> Result<ChainInfo, RpcError> {
    let view = &context.view;
    let state = view.state.load();
    let warnings =
        problems(view, Place::ChainInfo).iter().map(|problem| problem.warning(context.is_public())).collect();
    Ok(ChainInfo {
        chain: view.genesis.network,
        name: view.genesis.name.clone(),
        genesis_hash: view.genesis_hash,
        blocks: state.height,
        first_block: view.chain.first_block(),
        gaps: shape::gaps(&view.chain.gaps()),
        bestblockhash: state.hash,
        time: state.time_ms / 1_000,
        time_ms: state.time_ms,
        checkpoint: Checkpoint::of(&state).to_string(),
        epoch: state.epoch,
        validators: state.validators.len(),
        utxo_set: state.utxo_set.commitment(),
        txouts: state.utxo_count,
        supply: state.supply,
        initialblockdownload: !context.is_caught_up(),
        sync: SyncState::of(view).name().to_owned(),
        snapshot: view.fetching.load().as_deref().map(fetching),
        rules: rules(&state.rules.with(&view.genesis.params)),
        upgrade: view.upgrade.load().as_deref().map(upgrade),
        warnings,
        now_ms: crate::clock::date().millis(),
    })
}

const fn fetching(&view::Fetching { height, parts, fetched, bytes }: &view::Fetching) -> api::Fetching {
    api::Fetching { height, parts, fetched, bytes }
}

fn upgrade(upgrade: &view::Upgrade) -> api::Upgrade {
    let view::Upgrade { set, known, since_ms, first_date_ms, ref ready, ready_weight, total_weight, .. } = *upgrade;
    let ready = ready.iter().copied().collect();
    api::Upgrade { set, known, since_ms, first_date_ms, ready, ready_weight, total_weight }
}

const fn rules(Rules { set, params, limits, .. }: &Rules) -> api::Rules {
    api::Rules {
        set: set.number(),
        block_interval_ms: params.block_interval_ms,
        block_reward_units: Amount(params.block_reward_units),
        epoch_blocks: params.epoch_blocks,
        unbonding_blocks: params.unbonding_blocks,
        transaction_bytes_max: limits.transaction_bytes_max,
        inputs_max: limits.inputs_max,
        outputs_max: limits.outputs_max,
        memo_bytes_max: limits.memo_bytes_max,
        dust_units: Amount(limits.dust_units),
        priced_bytes_min: limits.priced_bytes_min,
        priced_bytes_per_new_output: limits.priced_bytes_per_new_output,
        fee_rate_min: Amount(limits.fee_rate_min),
        busy_block_bytes: limits.busy_block_bytes,
        calm_block_bytes: limits.calm_block_bytes,
        bond_units_min: Amount(limits.bond_units_min),
        unbonding_units_min: Amount(limits.unbonding_units_min),
        burn_divisor: limits.burn_divisor,
        block_transactions_max: limits.block_transactions_max,
        block_bytes_max: limits.block_bytes_max,
    }
}

fn export_snapshot(context: &Context, _: &Args) -> Result<Snapshot, RpcError> {
    let failed = |message: String, hint| RpcError::new(code::MISC, message, "no-snapshot", hint);
    if !context.view.snapshots.has_room_for_export() {
        let message = "earlier exports take more space than the disk has free".to_owned();
        return Err(failed(message, "move or delete the files chain-*.snapshot in the data directory"));
    }
    let hint = "if the last block closed an epoch, try again after the next one";
    let written = context.view.snapshots.export().map_err(|error| failed(error.to_string(), hint))?;
    let (file, SnapshotSummary { block, outputs }) = written;
    let file = file.display().to_string();
    Ok(Snapshot { file, height: block.height, block: block.hash, checkpoint: block.to_string(), outputs })
}

fn block_count(context: &Context, _: &Args) -> Result<Height, RpcError> {
    Ok(context.view.state.load().height)
}

fn best_block_hash(context: &Context, _: &Args) -> Result<BlockHash, RpcError> {
    Ok(context.view.state.load().hash)
}

fn txout_set_info(context: &Context, _: &Args) -> Result<OutputSet, RpcError> {
    let state = context.view.state.load();
    Ok(OutputSet {
        height: state.height,
        bestblock: state.hash,
        utxo_set: state.utxo_set.commitment(),
        txouts: state.utxo_count,
        total_amount: state.supply.checked_sub(state.rewards_due()).unwrap_or_default(),
        rewards_due: state.rewards_due(),
    })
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
        BlockId::Hash(hash) => context.pinned().chain.height_of(&hash)?.ok_or_else(unknown)?,
    };
    if height == Height(0) {
        return Ok(Found::Genesis);
    }
    context.pinned().chain.block(height)?.map(Found::Block).ok_or_else(RpcError::block_not_stored)
}

fn within_chain(context: &Context, name: &str, height: Height) -> Result<Height, RpcError> {
    let tip = context.pinned().state.height;
    if height > tip {
        return Err(RpcError::out_of_range(name, &format!("a height from 0 to {tip}")).with("blocks", tip.0));
    }
    Ok(height)
}

fn hash_at(context: &Context, height: Height) -> Result<Option<BlockHash>, RpcError> {
    if height == Height(0) {
        return Ok(Some(BlockHash(context.view.genesis_hash.0)));
    }
    Ok(context.pinned().chain.block(height)?.map(|found| found.commit.block))
}

fn block_hash(context: &Context, args: &Args) -> Result<BlockHash, RpcError> {
    let height = within_chain(context, "height", args.required::<Height>("height")?)?;
    hash_at(context, height)?.ok_or_else(RpcError::block_not_stored)
}

fn block(context: &Context, args: &Args) -> Result<AtHeight<Block>, RpcError> {
    let verbosity = args.optional::<Verbosity>("verbosity")?.unwrap_or(Verbosity(1));
    let committed = match find(context, args)? {
        Found::Genesis => return genesis(context, verbosity),
        Found::Block(committed) => committed,
    };
    if context.is_public() && verbosity != Verbosity(1) {
        return Err(RpcError::not_public("a whole block", "use verbosity 1, and getrawtransaction"));
    }
    let with_entries = args.optional(ENTRIES.name)?.unwrap_or(false);
    if verbosity == Verbosity(0) {
        let hex = if with_entries { hex_of(&*committed) } else { hex_of(&shape::with_short_lists(&committed)) };
        return Ok(AtHeight::Hex(hex));
    }
    let coinbase = Transaction::new(committed.block.coinbase.clone(), Vec::new());
    let all = std::iter::once(&coinbase).chain(&committed.block.transactions);
    let whole = |(position, transaction)| {
        let shaped = shape::transaction(transaction, context.network(), position == 0);
        if with_entries { shape::with_entries(shaped, transaction) } else { shaped }
    };
    let tx = match verbosity {
        Verbosity(1) => BlockTransactions::Txids(all.map(Transaction::txid).collect()),
        _ => BlockTransactions::Whole(all.enumerate().map(whole).collect()),
    };
    Ok(AtHeight::Decoded(Box::new(Block {
        header: chain_header(context, &committed)?,
        round: committed.commit.round,
        commit_signatures: committed.commit.signatures.len(),
        size: encoded_len(&*committed),
        transaction_count: committed.block.transactions.len() + 1,
        tx,
    })))
}

fn block_header(context: &Context, args: &Args) -> Result<AtHeight<ChainHeader>, RpcError> {
    let verbosity = args.optional::<Verbosity>("verbose")?.unwrap_or(Verbosity(1));
    match find(context, args)? {
        Found::Genesis => genesis(context, verbosity),
        Found::Block(committed) if verbosity == Verbosity(0) => Ok(AtHeight::Hex(hex_of(&committed.block.header))),
        Found::Block(committed) => Ok(AtHeight::Decoded(Box::new(chain_header(context, &committed)?))),
    }
}

fn chain_header(context: &Context, committed: &CommittedBlock) -> Result<ChainHeader, RpcError> {
    let header = shape::header(&committed.block.header);
    let nextblockhash = next_hash(context, header.height)?;
    Ok(ChainHeader { confirmations: context.confirmations(header.height.0), nextblockhash, header })
}

fn next_hash(context: &Context, height: Height) -> Result<Option<BlockHash>, RpcError> {
    if height < context.pinned().state.height { hash_at(context, height.next()) } else { Ok(None) }
}

fn genesis<T>(context: &Context, verbosity: Verbosity) -> Result<AtHeight<T>, RpcError> {
    let genesis = &context.view.genesis;
    if verbosity == Verbosity(0) {
        return Ok(AtHeight::Hex(hex_of(&**genesis)));
    }
    Ok(AtHeight::Genesis(Box::new(api::Genesis {
        hash: context.view.genesis_hash,
        height: Height(0),
        genesis: true,
        name: genesis.name.clone(),
        time: genesis.time_ms / 1_000,
        time_ms: genesis.time_ms,
        transaction_count: 0,
        tx: Vec::new(),
        outputs: genesis.outputs.len(),
        nextblockhash: next_hash(context, Height(0))?,
        confirmations: context.confirmations(0),
    })))
}
