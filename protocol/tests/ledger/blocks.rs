//! One test for each rule of a block (`SPEC.md` B-4, B-6, B-7, B-9) and each way to break it.

use crate::ledger::support::{
    COIN, Chain, FEE, first_output, key, pay, refusal_of_third, rewards, sealing, seals, third,
};
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX};
use timecoin_protocol::codec::{decode, encode, encoded_len};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::ledger::{
    BlockError, BlockParts, ChainState, TransactionError, Unavailable, UtxoSet, apply_block, build_block,
};
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody, Utxo};

/// Covers block execution (B-7).
#[test]
fn a_block_moves_money_and_rewards_the_validators() {
    let mut chain = Chain::new();
    let (before, count) = (chain.total(), chain.state.utxo_count);
    let payment = chain.payment(0, 1);
    let delta = chain.grow(std::slice::from_ref(&payment));
    assert_eq!(delta.txids, [payment.txid()]);
    assert_eq!(delta.fees.units(), FEE);
    assert_eq!(delta.spent.len(), 1);
    assert_eq!(delta.created.len(), 1);
    assert_eq!(
        (delta.state.rewards.len(), delta.state.rewards_due().units()),
        (3, crate::ledger::support::REWARD + FEE)
    );
    let paid = OutPoint { txid: payment.txid(), index: 0 };
    assert_eq!(chain.utxos[&paid], Utxo { output: pay(1, COIN - FEE), height: 1, coinbase: false });
    assert_eq!(chain.state.utxo_count, count);
    assert_eq!(chain.state.supply.units(), before.units() + crate::ledger::support::REWARD);
    assert_eq!(chain.state.supply, chain.total());
    assert_eq!(chain.state.utxo_set, chain.utxo_set_from_scratch());
}

/// Covers block execution (B-7).
#[test]
fn outputs_made_and_spent_by_one_block_never_touch_the_utxo_set() {
    let mut chain = Chain::new();
    let parent = chain.payment(0, 1);
    let middle = first_output(&parent).outpoint;
    let child = chain.sign_inputs(vec![first_output(&parent)], &[pay(2, COIN - 2 * FEE)], &[&key(1)]);
    let delta = chain.grow(&[parent, child.clone()]);
    assert_eq!(delta.ephemeral, [(middle, Utxo { output: pay(1, COIN - FEE), height: 1, coinbase: false })]);
    assert!(delta.created.iter().all(|(outpoint, _)| *outpoint != middle));
    assert!(delta.spent.iter().all(|(outpoint, _)| *outpoint != middle));
    assert_eq!(delta.created[0].0.txid, child.txid());
    assert_eq!(chain.state.utxo_set, chain.utxo_set_from_scratch());
    assert_eq!(chain.state.utxo_count, chain.utxos.len() as u64);
}

/// Covers block execution (B-7).
#[test]
fn a_child_before_its_parent_makes_a_block_invalid() {
    let chain = Chain::new();
    let parent = chain.payment(0, 1);
    let middle = first_output(&parent).outpoint;
    let child = chain.sign_inputs(vec![first_output(&parent)], &[pay(2, COIN - 2 * FEE)], &[&key(1)]);
    let (mut block, _) = chain.build(&[parent, child.clone()]);
    block.transactions.reverse();
    let error = BlockError::Transaction { txid: child.txid(), error: TransactionError::MissingInput(middle) };
    assert_eq!(chain.validate(&block), Err(error));
}

/// Covers block execution (B-7).
#[test]
fn a_double_spend_inside_a_block_names_both_transactions() {
    let chain = Chain::new();
    let (first, second) = (chain.payment(0, 1), chain.payment(0, 2));
    let (mut block, _) = chain.build(std::slice::from_ref(&first));
    block.transactions.push(second.clone());
    let error = BlockError::DoubleSpend { txid: second.txid(), outpoint: chain.coin(0), by: first.txid() };
    assert_eq!(chain.validate(&block), Err(error));
}

/// Covers block execution (B-7).
#[test]
fn a_transaction_twice_in_a_block_is_a_double_spend() {
    let chain = Chain::new();
    let payment = chain.payment(0, 1);
    let (mut block, _) = chain.build(std::slice::from_ref(&payment));
    block.transactions.push(payment.clone());
    let error = BlockError::DoubleSpend { txid: payment.txid(), outpoint: chain.coin(0), by: payment.txid() };
    assert_eq!(chain.validate(&block), Err(error));
}

/// Covers block execution (B-7).
#[test]
fn an_invalid_transaction_makes_a_block_invalid() {
    let chain = Chain::new();
    let (mut block, _) = chain.build(&[]);
    let theft = chain.sign(&[chain.coin(0)], &[pay(1, COIN - FEE)], &[&key(1)]);
    block.transactions.push(theft.clone());
    let error = TransactionError::SignerMissing { input: 0, owner: crate::ledger::support::owner(0) };
    assert_eq!(chain.validate(&block), Err(BlockError::Transaction { txid: theft.txid(), error }));
}

/// Covers block size limits (B-4).
#[test]
fn a_block_with_too_many_transactions_is_refused() {
    let (chain, mut block) = third();
    let one = block.transactions[0].clone();
    block.transactions = vec![one; BLOCK_TRANSACTIONS_MAX + 1];
    assert_eq!(chain.validate(&block), Err(BlockError::TooManyTransactions(BLOCK_TRANSACTIONS_MAX + 1)));
}

/// Inputs of a transaction of almost the largest size.
const INPUTS: u8 = 115;

/// Returns more near-maximum transactions than fit in a block. Each has many owners and blank
/// signatures, which the ledger does not check.
fn large_transactions() -> (Chain, Vec<Transaction>) {
    let mut chain = Chain::new();
    let mut signers: Vec<_> = (0..INPUTS).map(|n| key(n).public()).collect();
    signers.sort_unstable();
    let transactions = (0..560_u32).map(|index| {
        let outpoint = |n| OutPoint { txid: Txid([n; 32]), index };
        let inputs: Vec<_> = (0..INPUTS).map(|n| Input { outpoint: outpoint(n), amount: Amount(COIN) }).collect();
        for (input, signer) in inputs.iter().zip(&signers) {
            let output = Output { amount: Amount(COIN), lock: Lock::Address(Owner::from(signer)) };
            chain.utxos.insert(input.outpoint, Utxo { output, height: 0, coinbase: false });
        }
        let body = TransactionBody { inputs, outputs: vec![pay(0, COIN)], memo: Vec::new(), signers: signers.clone() };
        Transaction::new(body, vec![Signature([0; 64]); signers.len()])
    });
    let transactions = transactions.collect();
    (chain, transactions)
}

/// Covers block size limits (B-4) and block building (B-9).
#[test]
fn a_block_with_too_many_bytes_is_refused_and_never_built() {
    let (chain, candidates) = large_transactions();
    let (mut block, _) = chain.build(&candidates);
    let bytes: usize = block.transactions.iter().map(encoded_len).sum();
    let left_out = &candidates[block.transactions.len()];
    assert!(bytes <= BLOCK_BYTES_MAX && bytes + encoded_len(left_out) > BLOCK_BYTES_MAX);
    block.transactions.push(left_out.clone());
    assert_eq!(chain.validate(&block), Err(BlockError::TooManyBytes(bytes + encoded_len(left_out))));
}

/// Covers block building (B-9).
#[test]
fn a_small_transaction_still_fits_where_a_large_one_does_not() {
    let (chain, mut candidates) = large_transactions();
    let small = chain.payment(5, 6);
    candidates.push(small.clone());
    let (block, _) = chain.build(&candidates);
    assert!(block.transactions.len() < candidates.len() - 1);
    assert_eq!(block.transactions.last(), Some(&small));
    assert!(chain.validate(&block).is_ok());
}

/// Covers block building (B-9).
#[test]
fn a_proposer_whose_clock_is_behind_takes_the_time_at_which_the_block_is_due() {
    let chain = Chain::new();
    let proposer = chain.state.validators.members()[0].key;
    let (block, _) = build_block(
        &chain.state,
        &chain.genesis.params,
        &chain.utxos,
        0,
        proposer,
        BlockParts::default(),
        chain.state.rules,
    )
    .unwrap();
    assert_eq!(block.header.time_ms, chain.state.time_ms + chain.genesis.params.block_interval_ms);
    assert!(chain.validate(&block).is_ok());
}

/// Covers block rewards (B-6).
#[test]
fn a_proposer_cannot_pay_itself_more() {
    let expected = third().1.coinbase.txid();
    let error = refusal_of_third(|block| block.coinbase.outputs.push(pay(1, COIN)));
    assert!(matches!(error, BlockError::Coinbase { expected: due, found } if due == expected && found != due));
}

/// Covers block rewards (B-6).
#[test]
fn the_coinbase_of_a_block_cannot_be_spent_inside_it() {
    let mut chain = sealing();
    chain.seals = seals(&chain, &[]);
    let (mut block, delta) = chain.build(&[]);
    let reward = OutPoint { txid: delta.coinbase, index: 0 };
    let amount = Amount(rewards(&delta)[0]);
    let input = Input { outpoint: reward, amount };
    let early = chain.sign_inputs(vec![input], &[pay(1, amount.units() - FEE)], &[&key(100)]);
    block.transactions.push(early.clone());
    let error = BlockError::Transaction { txid: early.txid(), error: TransactionError::MissingInput(reward) };
    assert_eq!(chain.validate(&block), Err(error));
}

/// Covers block execution (B-7).
#[test]
fn a_reward_can_be_spent_in_the_next_block() {
    let mut chain = sealing();
    chain.seals = seals(&chain, &[]);
    let delta = chain.grow(&[]);
    chain.seals.clear();
    let (reward, utxo) = *delta.created.iter().find(|(_, utxo)| utxo.output.lock == pay(100, 1).lock).unwrap();
    assert!(utxo.coinbase);
    let spend = chain.sign(&[reward], &[pay(1, utxo.output.amount.units() - FEE)], &[&key(100)]);
    assert_eq!(chain.grow(std::slice::from_ref(&spend)).txids, [spend.txid()]);
}

/// Covers block building (B-9).
#[test]
fn what_breaks_a_rule_is_left_out_of_a_built_block() {
    let chain = Chain::new();
    let good = [chain.payment(0, 1), chain.payment(1, 2)];
    let double = chain.payment(0, 3);
    let theft = chain.sign(&[chain.coin(4)], &[pay(1, COIN - FEE)], &[&key(1)]);
    let (block, delta) = chain.build(&[good[0].clone(), double, theft, good[1].clone()]);
    assert_eq!(block.transactions, good);
    assert_eq!(chain.validate(&block), Ok(delta));
}

struct Broken;

impl UtxoSet for Broken {
    fn utxo(&self, _: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        Err(Unavailable)
    }
}

#[test]
fn a_failure_of_storage_is_not_blamed_on_the_block() {
    let (chain, block) = third();
    assert_eq!(apply_block(&chain.state, &chain.genesis.params, &Broken, &block), Err(Unavailable));
    let transactions = [Arc::new(chain.payment(2, 3))];
    let proposer = block.header.proposer;
    let built = build_block(
        &chain.state,
        &chain.genesis.params,
        &Broken,
        0,
        proposer,
        BlockParts { transactions: &transactions, ..BlockParts::default() },
        chain.state.rules,
    );
    assert_eq!(built.unwrap_err(), Unavailable);
}

#[test]
fn a_chain_state_survives_its_encoding() {
    let (chain, _) = third();
    let bytes = encode(&chain.state);
    assert_eq!(decode::<ChainState>(&bytes, bytes.len()).as_ref(), Ok(&chain.state));
}
