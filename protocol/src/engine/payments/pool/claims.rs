//! The claims that keep this validator from contradicting itself: locks (`SPEC.md` F-1), Commit
//! votes (F-7) and promises (B-11). Only a block or the end of the epoch releases one.

use super::table::paired;
use super::{Entry, Pool, claimants};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Transaction};
use alloc::vec::Vec;
use core::mem::{replace, take};

impl Pool {
    /// Locks a coin to `txid` unless it is locked already. Returns whether the lock is new.
    pub fn lock(&mut self, (outpoint, txid): &(OutPoint, Txid)) -> bool {
        // The journal can restore a lock whose payment has left the pool. It still binds us.
        self.allowances.claims += usize::from(!self.contains(txid));
        self.coins.update(outpoint, |coin| {
            let is_free = coin.lock.is_none();
            coin.lock.get_or_insert(*txid);
            is_free
        })
    }

    /// Returns another payment that an input of `transaction` is locked to.
    pub(crate) fn locked_conflict(&self, transaction: &Transaction) -> Option<Txid> {
        if is_broken(Mutation::VoteAgainstLock) {
            return None;
        }
        claimants(transaction, |input| self.coins.get(input).and_then(|coin| coin.lock)).next()
    }

    pub fn locks(&self) -> Vec<(OutPoint, Txid)> {
        self.coins.select(|coin| coin.lock)
    }

    /// Notes our Commit vote. `is_open` says that no block has spent any of `inputs`.
    pub(crate) fn note_commit_vote(&mut self, txid: Txid, inputs: Vec<OutPoint>, is_open: bool) {
        self.allowances.claims += if self.contains(&txid) { 0 } else { inputs.len() };
        inputs.iter().for_each(|input| self.coins.update(input, |coin| coin.commit = Some(txid)));
        self.payments.update(&txid, |payment| {
            payment.committed = Some(inputs);
            self.listed += usize::from(is_open && !replace(&mut payment.is_listed, true));
        });
    }

    /// Returns the other spenders of the inputs of `transaction` that we voted Commit for.
    pub(crate) fn committed_conflicts(&self, transaction: &Transaction) -> impl Iterator<Item = Txid> {
        claimants(transaction, |input| self.coins.get(input).and_then(|coin| coin.commit))
    }

    pub fn commits(&self) -> Vec<(Txid, Vec<OutPoint>)> {
        self.payments.select(|payment| payment.committed.clone())
    }

    /// Returns the payments that we voted Commit for and that can still enter a block (E-4).
    pub fn listed(&self) -> Vec<Txid> {
        self.payments.keys(|payment| payment.is_listed)
    }

    pub(crate) const fn listed_len(&self) -> usize {
        self.listed
    }

    pub fn is_listed(&self, txid: &Txid) -> bool {
        self.payments.get(txid).is_some_and(|payment| payment.is_listed)
    }

    pub fn promise(&mut self, spends: &[(OutPoint, Txid)]) {
        self.promised.extend(spends);
    }

    /// Returns whether a Commit vote for `transaction` would break a promise.
    pub(crate) fn breaks_promise(&self, transaction: &Transaction) -> bool {
        claimants(transaction, |input| paired(&self.promised, *input)).next().is_some()
    }

    pub fn promises(&self) -> Vec<(OutPoint, Txid)> {
        self.promised.iter().copied().collect()
    }

    /// Removes a payment that a block has, and the locks on its inputs (B-14). A conflicting
    /// payment leaves the seal's list, but keeps its Commit claims and its other locks (F-1, F-7).
    pub fn settle(&mut self, transaction: &Transaction) -> Option<Entry> {
        let txid = transaction.txid();
        self.take_orphan(&txid);
        let entry = self.remove(&txid);
        for input in transaction.body.outpoints() {
            let committed = self.coins.update(input, |coin| {
                coin.lock = None;
                coin.commit.take_if(|spender| *spender == txid);
                coin.commit
            });
            if let Some(loser) = committed
                && !is_broken(Mutation::SealListsLosers)
            {
                self.listed -= usize::from(self.payments.update(&loser, |loser| take(&mut loser.is_listed)));
            }
        }
        self.payments.update(&txid, |payment| {
            self.listed -= usize::from(take(&mut payment.is_listed));
            payment.committed = None;
            if self.watched.contains_key(&txid) {
                self.early_votes.add(txid, payment); // the votes may yet contradict others
            } else {
                self.early_votes.remove(payment);
                payment.tally = None;
            }
        });
        entry
    }

    /// Ends the promises of a decided height, and its need for certificates.
    pub(crate) fn end_height(&mut self) {
        self.promised.clear();
        for txid in take(&mut self.early_votes.needed) {
            self.payments.update(&txid, |payment| self.early_votes.add(txid, payment));
        }
    }

    /// Ends all votes, locks and Commit claims, and clears the schedule (E-7).
    pub(crate) fn end_epoch(&mut self) {
        self.forget_votes();
        self.coins.update_all(|coin| (coin.lock, coin.commit) = (None, None));
        self.payments.update_all(|payment| (payment.committed, payment.is_listed, payment.due) = (None, false, None));
        self.listed = 0;
        self.allowances.claims = 0;
        self.forgone.clear();
        self.due.clear();
    }
}
