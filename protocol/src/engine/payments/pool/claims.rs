//! The claims that keep this validator from contradicting itself: locks (`SPEC.md` F-1), Commit
//! votes (F-7) and promises (B-11). Only a block or the end of the epoch releases one.

use super::{Entry, Pool};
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
        if is_broken(Mutation::VoteAgainstLock) { None } else { self.claimants(transaction, |coin| &coin.lock).next() }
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
        self.claimants(transaction, |coin| &coin.commit)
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
        self.allowances.promises += spends.len();
        for (outpoint, txid) in spends {
            self.coins.update(outpoint, |coin| coin.promised.insert(*txid));
        }
    }

    /// Returns whether a Commit vote for `transaction` would break a promise.
    pub(crate) fn breaks_promise(&self, transaction: &Transaction) -> bool {
        self.claimants(transaction, |coin| &coin.promised).next().is_some()
    }

    pub fn promises(&self) -> Vec<(OutPoint, Txid)> {
        let coins = self.coins.select(|coin| (!coin.promised.is_empty()).then_some(&coin.promised));
        coins.into_iter().flat_map(|(outpoint, txids)| txids.iter().map(move |txid| (outpoint, *txid))).collect()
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
            if payment.watched.is_some() {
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
        self.coins.update_all(|coin| coin.promised.clear());
        self.allowances.promises = 0;
        for txid in take(&mut self.early_votes.needed) {
            self.payments.update(&txid, |payment| self.early_votes.add(txid, payment));
        }
    }

    /// Ends all votes, locks and Commit claims, and clears the schedule (E-7).
    pub(crate) fn end_epoch(&mut self) {
        self.forget_votes();
        self.coins.update_all(|coin| (coin.lock, coin.commit) = (None, None));
        self.payments.update_all(|payment| {
            (payment.committed, payment.is_listed, payment.is_forgone, payment.due) = (None, false, false, None);
        });
        self.listed = 0;
        (self.allowances.forgone, self.allowances.claims) = (0, 0);
        self.due.clear();
    }
}
