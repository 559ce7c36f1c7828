//! Tests of the minimum fee rate, which tracks block usage (`SPEC.md` L-5, L-11).

use crate::ledger::support::{COIN, Chain, key, next_epoch, pay, seals, short_epochs};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BLOCK_TRANSACTIONS_MAX, BUSY_BLOCK_BYTES, CALM_BLOCK_BYTES};
use timecoin_protocol::codec::encode;
use timecoin_protocol::ledger::TransactionError;

/// Ends a four-block epoch with the given average size, and returns the new rate.
fn rate_after(rate: u64, average: u64, more: i64) -> u64 {
    let mut chain = short_epochs();
    chain.state.fee_rate = rate;
    chain.state.epoch_bytes = (4 * average).checked_add_signed(more).unwrap();
    next_epoch(&mut chain, &[]);
    assert_eq!(chain.state.epoch_bytes, 0, "each epoch counts anew");
    chain.state.fee_rate
}

#[test]
fn the_rate_doubles_after_full_blocks_and_halves_after_empty_ones_l_11() {
    assert_eq!(rate_after(1, BUSY_BLOCK_BYTES, 1), 2);
    assert_eq!(rate_after(8, BUSY_BLOCK_BYTES, 1), 16);
    assert_eq!(rate_after(8, BUSY_BLOCK_BYTES, 0), 8);
    assert_eq!(rate_after(8, CALM_BLOCK_BYTES, 0), 8);
    assert_eq!(rate_after(8, CALM_BLOCK_BYTES, -1), 4);
    assert_eq!(rate_after(1, 0, 0), 1, "it never falls below 1");
}

#[test]
fn transfers_count_with_their_size_until_the_epoch_ends_l_11() {
    let mut chain = short_epochs();
    let payments = [chain.payment(0, 1), chain.payment(1, 2)];
    let bytes: usize = payments.iter().map(|payment| encode(payment).len()).sum();
    chain.grow(&payments[..1]);
    chain.grow(&payments[1..]);
    assert_eq!(chain.state.epoch_bytes, bytes as u64);
    assert_eq!(chain.state.carried().epoch_bytes, bytes as u64, "headers commit to it (B-8)");
    next_epoch(&mut chain, &[]);
    assert_eq!(chain.state.epoch_bytes, 0);
}

/// A block is full when it has 20,000 transfers, however small they are.
#[test]
fn as_many_of_the_smallest_payments_as_fit_a_block_raise_the_rate_l_11() {
    let smallest = encode(&Chain::new().payment(0, 1)).len();
    assert!((smallest * BLOCK_TRANSACTIONS_MAX) as u64 > BUSY_BLOCK_BYTES, "{smallest} bytes");
}

#[test]
fn every_part_of_the_fee_grows_with_the_rate_l_5() {
    let mut chain = Chain::new();
    chain.state.fee_rate = 4;
    let with = |fee| chain.sign(&[chain.coin(0)], &[pay(1, COIN / 2), pay(0, COIN / 2 - fee)], &[&key(0)]);
    assert!(chain.check(&with(44_000)).is_ok());
    let error = chain.check(&with(43_999)).unwrap_err();
    let (found, needed) = (Amount(43_999), Amount(44_000));
    assert!(
        matches!(error, TransactionError::FeeTooLow { found: a, needed: b, rate: 4, .. } if (a, b) == (found, needed))
    );
}

/// Finality relies on a valid payment staying valid until the end of the epoch.
#[test]
fn the_block_that_closes_the_epoch_takes_payments_at_the_old_rate_l_11() {
    let mut chain = short_epochs();
    chain.state.epoch_bytes = 5 * BUSY_BLOCK_BYTES;
    while !chain.state.is_sealing(&chain.genesis.params) {
        assert_eq!(chain.state.fee_rate_now(&chain.genesis.params), 1);
        chain.grow(&[]);
    }
    assert_eq!(chain.state.fee_rate_now(&chain.genesis.params), 2, "a payment sent now waits for the next epoch");
    let cheap = |n: u8| chain.sign(&[chain.coin(n)], &[pay(1, COIN - 1_000)], &[&key(n)]);
    let (last, late) = (cheap(0), cheap(1));
    chain.seals = seals(&chain, &[]);
    assert_eq!(chain.grow(std::slice::from_ref(&last)).txids, [last.txid()]);
    assert_eq!(chain.state.fee_rate, 2);
    assert!(matches!(chain.check(&late), Err(TransactionError::FeeTooLow { rate: 2, .. })));
}
