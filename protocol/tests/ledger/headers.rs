//! Rules for the header of a block (`SPEC.md` B-5 to B-8), and each way to break them.

use crate::ledger::support::{Chain, key, refusal_of_third, sealing, seals, third};
use timecoin_protocol::block::Block;
use timecoin_protocol::hash::{BlockHash, Hash, MerkleRoot};
use timecoin_protocol::ledger::BlockError;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Epoch, Height};

/// Covers header validity (B-5).
#[test]
fn a_block_of_another_height_is_refused() {
    let error = BlockError::Height { found: Height(4), expected: Height(3) };
    assert_eq!(refusal_of_third(|block| block.header.height = Height(4)), error);
}

/// Covers header validity (B-5).
#[test]
fn a_block_on_another_parent_is_refused() {
    let (chain, _) = third();
    let error = BlockError::Parent { found: BlockHash([1; 32]), expected: chain.state.hash };
    assert_eq!(refusal_of_third(|block| block.header.parent = BlockHash([1; 32])), error);
}

/// Covers header validity (B-5).
#[test]
fn a_block_of_another_epoch_is_refused() {
    let error = BlockError::Epoch { found: Epoch(1), expected: Epoch(0) };
    assert_eq!(refusal_of_third(|block| block.header.epoch = Epoch(1)), error);
}

/// Regression test (B-5): any time after the parent's was accepted, so proposers with wrong clocks
/// could mint too fast.
#[test]
fn a_block_before_it_is_due_is_refused() {
    let (chain, _) = third();
    let earliest_ms = chain.state.time_ms + chain.genesis.params.block_interval_ms;
    let error = BlockError::Time { found_ms: earliest_ms - 1, earliest_ms };
    assert_eq!(refusal_of_third(|block| block.header.time_ms = earliest_ms - 1), error);
}

/// Covers header validity (B-5) and closing blocks (E-5).
#[test]
fn a_closing_block_need_not_wait_and_the_next_one_makes_up_for_it() {
    let mut chain = sealing();
    let (parent_ms, interval_ms) = (chain.state.time_ms, chain.genesis.params.block_interval_ms);
    chain.seals = seals(&chain, &[]);
    let (mut block, _) = chain.build_at(0, &[], &[0, 1, 2]);
    assert_eq!(block.header.time_ms, parent_ms + 1);
    let closed = chain.validate(&block).unwrap();
    block.header.time_ms = parent_ms;
    let error = BlockError::Time { found_ms: parent_ms, earliest_ms: parent_ms + 1 };
    assert_eq!(chain.validate(&block), Err(error));
    chain.advance(&closed);
    chain.seals.clear();
    let (mut next, _) = chain.build_at(0, &[], &[0, 1, 2]);
    assert_eq!(next.header.time_ms, parent_ms + 2 * interval_ms);
    assert!(chain.validate(&next).is_ok());
    next.header.time_ms -= 1;
    assert!(matches!(chain.validate(&next), Err(BlockError::Time { .. })));
}

/// Covers header validity (B-5).
#[test]
fn only_validators_propose() {
    let stranger = key(200).public();
    assert_eq!(refusal_of_third(|block| block.header.proposer = stranger), BlockError::Proposer(stranger));
}

/// Covers header validity (B-5).
#[test]
fn a_block_without_the_commit_of_its_parent_is_refused() {
    assert_eq!(refusal_of_third(|block| block.parent_commit = None), BlockError::ParentCommitMissing);
}

/// Covers header validity (B-5).
#[test]
fn the_first_block_has_no_parent_commit() {
    let chain = Chain::new();
    let (mut block, _) = chain.build(&[]);
    assert_eq!(block.header.parent_commit, Hash([0; 32]));
    block.parent_commit = third().1.parent_commit;
    assert_eq!(chain.validate(&block), Err(BlockError::ParentCommitUnexpected));
}

/// Covers header validity (B-5).
#[test]
fn a_commit_of_another_block_is_refused() {
    let (chain, _) = third();
    let target = |height, block| BlockError::ParentCommitTarget { height, block };
    let error = refusal_of_third(|block| block.parent_commit.as_mut().unwrap().height = Height(1));
    assert_eq!(error, target(Height(1), chain.state.hash));
    let error = refusal_of_third(|block| block.parent_commit.as_mut().unwrap().block = BlockHash([1; 32]));
    assert_eq!(error, target(Height(2), BlockHash([1; 32])));
}

/// Covers header validity (B-5).
#[test]
fn a_header_that_names_another_commit_is_refused() {
    let (_, block) = third();
    let error = BlockError::ParentCommitHash { found: Hash([1; 32]), expected: block.header.parent_commit };
    assert_eq!(refusal_of_third(|block| block.header.parent_commit = Hash([1; 32])), error);
}

/// Covers header validity (B-5).
#[test]
fn a_header_that_names_other_validators_is_refused() {
    let (chain, _) = third();
    let error = BlockError::NextValidators { found: Hash([1; 32]), expected: chain.state.validators.hash() };
    assert_eq!(refusal_of_third(|block| block.header.next_validators = Hash([1; 32])), error);
}

/// Covers the state commitment (B-8).
#[test]
fn a_header_that_names_another_state_is_refused() {
    let (chain, block) = third();
    let error = BlockError::State { found: Hash([1; 32]), expected: block.header.state };
    assert_eq!(refusal_of_third(|block| block.header.state = Hash([1; 32])), error);
    let next = chain.validate(&block).unwrap().state.carried();
    assert_eq!(next.hash(), block.header.state, "a snapshot is checked with the header that it belongs to");
    let mut richer = next;
    let reward = std::sync::Arc::make_mut(&mut richer.rewards).values_mut().next().unwrap();
    reward.0 += 1;
    assert_ne!(richer.hash(), block.header.state);
}

/// Covers block execution (B-7).
#[test]
fn a_header_that_names_other_transactions_is_refused() {
    let (_, block) = third();
    let (found, expected) = (MerkleRoot([1; 32]), block.header.transactions_root);
    let error = refusal_of_third(|block| block.header.transactions_root = found);
    assert_eq!(error, BlockError::TransactionsRoot { found, expected });
    let txids: Vec<_> = block.transactions.iter().map(Transaction::txid).collect();
    assert_eq!(Block::transactions_root(&block.coinbase, &txids), expected);
}

/// Covers block execution (B-7).
#[test]
fn a_header_that_names_another_utxo_set_is_refused() {
    let (_, block) = third();
    let error = BlockError::UtxoSet { found: Hash([1; 32]), expected: block.header.utxo_set };
    assert_eq!(refusal_of_third(|block| block.header.utxo_set = Hash([1; 32])), error);
}
