//! Tests of the lifetime of claims, votes and watched bodies.

use super::*;
use crate::address::Owner;
use crate::amount::Amount;
use crate::bounds::{EARLY_TALLIES_MAX, OPPOSED_MAX};
use crate::finality::{Phase, VoteBatch};
use crate::hash::GenesisHash;
use crate::keys::{SecretKey, Verified};
use crate::transaction::{Input, TransactionBody};
use crate::validator::{Epoch, Validator, ValidatorSet, Weight};
use alloc::sync::Arc;
use alloc::vec;

fn spend(coins: &[usize]) -> Arc<Transaction> {
    let outpoint = |index: &usize| OutPoint { txid: Txid([1; 32]), index: *index as u32 };
    let inputs = coins.iter().map(|index| Input { outpoint: outpoint(index), amount: Amount(1) }).collect();
    Arc::new(Transaction::new(TransactionBody { inputs, outputs: vec![], memo: vec![], signers: vec![] }, vec![]))
}

fn claim(pool: &mut Pool, payment: &Transaction) {
    assert!(payment.body.outpoints().all(|input| pool.lock(&(*input, payment.txid()))));
    pool.note_commit_vote(payment.txid(), payment.body.outpoints().copied().collect(), true);
}

/// Counts one batch with votes for the spends of the first `count` coins.
fn vote(pool: &mut Pool, count: usize) -> Vec<Txid> {
    let txids: Vec<Txid> = (0..count).map(|coin| spend(&[coin]).txid()).collect();
    let key = SecretKey::from_seed(&[1; 32]);
    let set =
        ValidatorSet::new(vec![Validator { key: key.public(), weight: Weight(1), payout: Owner::from(&key.public()) }]);
    let batch = Arc::new(VoteBatch::sign(Epoch(0), Phase::Commit.votes(&txids), &key, &GenesisHash([0; 32])));
    txids.iter().for_each(|txid| _ = pool.count(txid, &batch, |tally| tally.count(Phase::Commit, &batch, 0, &set)));
    txids
}

fn rows(pool: &Pool) -> (usize, usize) {
    (pool.payments.select(Some).len(), pool.coins.select(Some).len())
}

#[test]
fn a_loser_leaves_the_seal_and_excludes_conflicts_until_the_epoch_ends_f_7() {
    let (mut pool, loser, late) = (Pool::default(), spend(&[1, 2]), spend(&[2]));
    claim(&mut pool, &loser);
    assert!(pool.is_listed(&loser.txid()));
    assert_eq!(pool.committed_conflicts(&loser).next(), None, "no conflict with itself");
    pool.settle(&spend(&[1]));
    pool.end_height();
    assert_eq!((pool.listed(), pool.listed_len()), (vec![], 0));
    assert_eq!(pool.committed_conflicts(&late).next(), Some(loser.txid()));
    assert_eq!(pool.locked_conflict(&late), Some(loser.txid()));
    pool.end_epoch();
    assert_eq!(rows(&pool), (0, 0));
}

#[test]
fn a_payment_in_a_block_leaves_no_row_e_4() {
    let (mut pool, payment, other) = (Pool::default(), spend(&[0]), spend(&[1]));
    vote(&mut pool, 2);
    claim(&mut pool, &payment);
    claim(&mut pool, &other);
    pool.add_orphan(Verified::assume_verified(Transaction::clone(&payment)), Txid([1; 32]), Time(0));
    pool.settle(&payment);
    assert_eq!(pool.listed(), [other.txid()]);
    assert_eq!(pool.commits(), [(other.txid(), other.body.outpoints().copied().collect())]);
    pool.settle(&other);
    assert_eq!(rows(&pool), (0, 0));
}

#[test]
fn a_batch_counts_once_however_many_tallies_keep_it() {
    let mut pool = Pool::default();
    vote(&mut pool, 500);
    (1..500).for_each(|coin| _ = pool.settle(&spend(&[coin])));
    assert_eq!((pool.early_votes.votes, pool.early_votes.queue.txids.len()), (500, 1));
    pool.settle(&spend(&[0]));
    assert_eq!((pool.early_votes.votes, pool.early_votes.queue.txids.len()), (0, 0));
}

#[test]
fn the_oldest_tallies_go_first_unless_a_seal_or_a_proposal_needs_them() {
    let mut pool = Pool::default();
    let mut txids = vote(&mut pool, EARLY_TALLIES_MAX + 4);
    claim(&mut pool, &spend(&[0]));
    pool.need(&[spend(&[1]).txid()]);
    pool.trim_early_votes();
    txids.retain(|txid| pool.tally(txid).is_none());
    assert_eq!(txids, [spend(&[2]).txid(), spend(&[3]).txid()]);
}

#[test]
fn the_oldest_watched_payment_is_forgotten_as_a_whole_x_3() {
    let (mut pool, left, middle, right) = (Pool::default(), spend(&[0]), spend(&[0, 1]), spend(&[1, 2]));
    [&left, &middle, &right].into_iter().for_each(|payment| pool.watch(payment));
    (3..OPPOSED_MAX).for_each(|coin| pool.watch(&spend(&[coin])));
    assert_eq!(pool.watched_conflicts(&left), [middle.txid()].into());
    assert_eq!(pool.watched_conflicts(&middle), [left.txid(), right.txid()].into());
    pool.watch(&spend(&[2]));
    assert_eq!(pool.watched_conflicts(&middle), [right.txid()].into());
    assert_eq!((pool.watched(&left.txid()), pool.watched.len()), (None, OPPOSED_MAX));
}
