//! Builds, validates and applies blocks (`SPEC.md` B-4…B-7, B-9, E-5).

use super::closing::{check_closing, choose_evidence, close};
use super::execution::{Effect, Execution, Stop};
use super::{BlockDelta, BlockError, ChainState, Unavailable, UtxoSet, coinbase};
use crate::block::{Block, Closing, Commit, Evidence, Header};
use crate::finality::Seal;
use crate::genesis::Params;
use crate::hash::{Hash, MerkleRoot};
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use crate::rules::RuleSet;
use crate::transaction::{Transaction, TransactionBody};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The effect of a block's content, independent of its proposer and time.
struct Settled {
    coinbase: TransactionBody,
    effect: Effect,
    transactions_root: MerkleRoot,
    /// The state after the block, except for height, hash and time.
    next: ChainState,
}

/// The parts that a new block is built from.
#[derive(Clone, Debug, Default)]
pub struct BlockParts<'a> {
    /// The commit of the last block; `None` at height 1.
    pub parent_commit: Option<Commit>,
    /// Transfers, parents before children.
    pub transactions: &'a [Arc<Transaction>],
    /// Seals of the epoch, in order of preference.
    pub seals: &'a [Arc<Seal>],
    /// Evidence, in order of preference.
    pub evidence: &'a [Arc<Evidence>],
}

/// Builds the block after `state` from the given transactions, in order, skipping those that are
/// invalid or do not fit (B-4, B-9).
///
/// The block's time is `time_ms` or the earliest allowed time, whichever is later (B-5). If the
/// block covers the seals of a quorum, it closes the epoch (E-5) and includes as much evidence as
/// fits. [`apply_block`] accepts the result if `proposer` is a validator of the epoch and the
/// parent commit is that of the last block.
///
/// If the block closes the epoch and `wanted` is the next rule set, it changes the rules (U-3).
///
/// # Errors
/// Storage failed.
pub fn build_block(
    state: &ChainState,
    params: &Params,
    utxos: &impl UtxoSet,
    time_ms: u64,
    proposer: PublicKey,
    parts: BlockParts<'_>,
    wanted: RuleSet,
) -> Result<(Block, BlockDelta), Unavailable> {
    let BlockParts { parent_commit, transactions, seals, evidence } = parts;
    let mut execution = Execution::new(utxos, state, params, transactions.len());
    let mut included = Vec::with_capacity(transactions.len().min(state.rules.limits().block_transactions_max));
    for transaction in transactions {
        if execution.is_full() {
            break;
        }
        if Stop::split(execution.append(transaction))?.is_ok() {
            included.push(Transaction::clone(transaction));
        }
    }
    let (mut closing, listed) = close(state, params, &execution.effect.txids, seals.iter().map(Arc::as_ref));
    if closing.closes() {
        closing.evidence = choose_evidence(state, evidence.iter().map(Arc::as_ref));
    }
    let settled = settle(execution, state, params, parent_commit.as_ref(), &closing, Some(wanted));
    let header = Header {
        parent: state.hash,
        height: state.height.next(),
        epoch: state.epoch,
        time_ms: time_ms.max(state.earliest_ms(params, closing.closes())),
        proposer,
        transactions_root: settled.transactions_root,
        utxo_set: settled.next.utxo_set.commitment(),
        next_validators: settled.next.validators.hash(),
        state: settled.next.carried().hash(),
        parent_commit: commitment(parent_commit.as_ref()),
        closing: closing.hash(),
    };
    let coinbase = settled.coinbase.clone();
    let block = Block { header, parent_commit, coinbase, transactions: included, closing, listed };
    let delta = delta(&block.header, settled);
    Ok((block, delta))
}

/// Validates `block` against `state` and `utxos`, and computes its effect.
///
/// Does not check the proposer schedule, the local clock or signatures. [`crate::keys::Verified`]
/// covers those of transactions and evidence, and [`Commit::verify`] those of the parent commit.
///
/// # Errors
/// Outer: storage failed. Inner: the first rule broken.
pub fn apply_block(
    state: &ChainState,
    params: &Params,
    utxos: &impl UtxoSet,
    block: &Block,
) -> Result<Result<BlockDelta, BlockError>, Unavailable> {
    Stop::split(apply(state, params, utxos, block))
}

fn apply(
    state: &ChainState,
    params: &Params,
    utxos: &impl UtxoSet,
    block: &Block,
) -> Result<BlockDelta, Stop<BlockError>> {
    check_header(state, params, block)?;
    check_parent_commit(state, block)?;
    if block.transactions.len() > state.rules.limits().block_transactions_max {
        // Block size limit (B-4).
        return Err(BlockError::TooManyTransactions(block.transactions.len()).into());
    }
    let mut execution = Execution::new(utxos, state, params, block.transactions.len());
    for transaction in &block.transactions {
        execution.append(transaction)?;
    }
    check_closing(state, params, &execution.effect.txids, (&block.closing, &block.listed))
        .map_err(BlockError::Closing)?;
    let settled =
        settle(execution, state, params, block.parent_commit.as_ref(), &block.closing, RuleSet::after(&block.coinbase));
    check_settled(block, &settled)?;
    Ok(delta(&block.header, settled))
}

/// Checks that the header extends the chain (B-5).
fn check_header(state: &ChainState, params: &Params, block: &Block) -> Result<(), BlockError> {
    let header = &block.header;
    let height = state.height.next();
    if header.height != height {
        return Err(BlockError::Height { found: header.height, expected: height });
    }
    if header.parent != state.hash {
        return Err(BlockError::Parent { found: header.parent, expected: state.hash });
    }
    if header.epoch != state.epoch {
        return Err(BlockError::Epoch { found: header.epoch, expected: state.epoch });
    }
    let earliest_ms = state.earliest_ms(params, block.closing.closes());
    if header.time_ms < earliest_ms {
        return Err(BlockError::Time { found_ms: header.time_ms, earliest_ms });
    }
    if state.validators.index_of(&header.proposer).is_none() {
        return Err(BlockError::Proposer(header.proposer));
    }
    let expected = block.closing.hash();
    if header.closing == expected {
        Ok(())
    } else {
        // The header must commit to the closing (E-5).
        Err(BlockError::ClosingHash { found: header.closing, expected })
    }
}

/// Checks that the parent commit is for the last block and matches the header (B-5).
fn check_parent_commit(state: &ChainState, block: &Block) -> Result<(), BlockError> {
    match &block.parent_commit {
        None if state.height.0 > 0 => return Err(BlockError::ParentCommitMissing),
        Some(_) if state.height.0 == 0 => return Err(BlockError::ParentCommitUnexpected),
        Some(commit) if commit.height != state.height || commit.block != state.hash => {
            return Err(BlockError::ParentCommitTarget { height: commit.height, block: commit.block });
        }
        None | Some(_) => {}
    }
    let (found, expected) = (block.header.parent_commit, commitment(block.parent_commit.as_ref()));
    if found == expected { Ok(()) } else { Err(BlockError::ParentCommitHash { found, expected }) }
}

/// Returns the hash of the parent commit, or zeros if there is none (B-5).
fn commitment(parent_commit: Option<&Commit>) -> Hash {
    parent_commit.map_or(Hash([0; 32]), Commit::hash)
}

/// Computes the coinbase, the Merkle root and the total effect of the executed
/// transfers (B-6, B-7).
fn settle<U: UtxoSet>(
    execution: Execution<'_, U>,
    state: &ChainState,
    params: &Params,
    parent_commit: Option<&Commit>,
    closing: &Closing,
    wanted: Option<RuleSet>,
) -> Settled {
    // Only a closing block changes the rules, and by one step (U-3).
    let may_change = closing.closes() && wanted == state.rules.next();
    let rules = if may_change { wanted.unwrap_or(state.rules) } else { state.rules };
    let mut reward = coinbase(state, params, parent_commit, execution.effect.fees, closing.closes());
    reward.coinbase.memo = rules.coinbase_memo(state.height.next());
    let effect = execution.finish(reward.coinbase.txid(), &reward.coinbase.outputs);
    let transactions_root = Block::transactions_root(&reward.coinbase, &effect.txids);
    let rules = if is_broken(Mutation::OldRulesAfterChange) { state.rules } else { rules };
    let next = ChainState { rules, ..state.advance(params, &effect, parent_commit, closing, &reward) };
    Settled { coinbase: reward.coinbase, effect, transactions_root, next }
}

/// Checks the coinbase and the header's commitments against the computed ones (B-5 to B-8).
fn check_settled(block: &Block, settled: &Settled) -> Result<(), BlockError> {
    let header = &block.header;
    if block.coinbase != settled.coinbase {
        return Err(BlockError::Coinbase { found: block.coinbase.txid(), expected: settled.coinbase.txid() });
    }
    if header.transactions_root != settled.transactions_root {
        let (found, expected) = (header.transactions_root, settled.transactions_root);
        return Err(BlockError::TransactionsRoot { found, expected });
    }
    let expected = settled.next.utxo_set.commitment();
    if header.utxo_set != expected {
        return Err(BlockError::UtxoSet { found: header.utxo_set, expected });
    }
    let expected = settled.next.validators.hash();
    if header.next_validators != expected {
        return Err(BlockError::NextValidators { found: header.next_validators, expected });
    }
    let expected = settled.next.carried().hash();
    if header.state == expected { Ok(()) } else { Err(BlockError::State { found: header.state, expected }) }
}

fn delta(header: &Header, Settled { coinbase, effect, next, .. }: Settled) -> BlockDelta {
    let Effect { created, spent, ephemeral, txids, fees, .. } = effect;
    let state = ChainState { height: header.height, hash: header.hash(), time_ms: header.time_ms, ..next };
    BlockDelta { created, spent, ephemeral, txids, coinbase: coinbase.txid(), fees, state }
}
