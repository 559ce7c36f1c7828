//! Blocks that change the rules (`SPEC.md` U-2, U-3, U-6).

use crate::ledger::support::{Chain, genesis, key, sealing, seals, short_epochs};
use timecoin_protocol::block::Block;
use timecoin_protocol::codec::encode;
use timecoin_protocol::ledger::{BlockDelta, BlockError, ChainState};
use timecoin_protocol::rules::{RuleSet, Rules};
use timecoin_protocol::transaction::{Transaction, TransactionBody};
use timecoin_protocol::trust::trust_period_ms;

/// Validates the next block with `mark` behind the height in its coinbase memo.
fn marked(chain: &Chain, mark: &[u8]) -> Result<BlockDelta, BlockError> {
    let (mut block, _) = chain.build(&[]);
    block.coinbase.memo.splice(8.., mark.iter().copied());
    block.header.transactions_root = Block::transactions_root(&block.coinbase, &[]);
    chain.validate(&block)
}

/// Returns a chain whose next block closes an epoch, and pays no rewards.
fn closing() -> Chain {
    let mut chain = sealing();
    chain.seals = seals(&chain, &[]);
    (chain.genesis.params.block_reward_units, chain.state.rewards) = (0, Default::default());
    chain
}

#[test]
fn only_a_closing_block_changes_the_rules_and_by_one_step_u_3() {
    let is_refused = |chain: &Chain, mark: &[u8]| matches!(marked(chain, mark), Err(BlockError::Coinbase { .. }));
    assert!(is_refused(&short_epochs(), &[2, 0, 0, 0]));
    let mut chain = closing();
    for mark in [&[1, 0, 0, 0][..], &[3, 0, 0, 0], &[2], &[2, 0, 0, 0, 0]] {
        assert!(is_refused(&chain, mark), "{mark:?}");
    }
    assert_eq!(marked(&chain, &[]).unwrap().state.rules, RuleSet::FIRST);
    chain.advance(&marked(&chain, &[2, 0, 0, 0]).unwrap());
    chain.seals.clear();
    assert_eq!(marked(&chain, &[2, 0, 0, 0]).unwrap().state.rules.number(), 2);
    assert!(is_refused(&chain, &[]), "there is no way back");
    assert_eq!(encode(&chain.state), encode(&ChainState { rules: RuleSet::FIRST, ..chain.state.clone() }));
}

#[test]
fn rule_set_2_allows_memos_of_256_bytes_and_peers_that_are_ahead_are_not_blamed_u_6() {
    let mut chain = Chain::new();
    let with = |bytes| {
        let body = TransactionBody { memo: vec![b'x'; bytes], ..chain.payment(0, 1).body.clone() };
        Transaction::sign(body, &[&key(0)], &chain.genesis.hash())
    };
    let (longest, too_long) = (with(256), with(257));
    assert!(chain.check(&longest).unwrap_err().may_be_valid_later());
    chain.state.rules = RuleSet::new(2).unwrap();
    chain.check(&longest).unwrap();
    assert!(!chain.check(&too_long).unwrap_err().may_be_valid_later());
}

#[test]
fn no_rule_set_frees_a_bond_earlier_than_light_clients_expect_u_2() {
    let genesis = genesis();
    for rules in (1..).map_while(|number| Rules::of(number, &genesis)) {
        assert!(trust_period_ms(&rules.params) >= trust_period_ms(&genesis.params), "{}", rules.set);
    }
}
