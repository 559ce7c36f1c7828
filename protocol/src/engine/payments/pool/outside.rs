//! State that a payment can have without being admitted: votes (`SPEC.md` F-3), an orphan's body
//! (P-2), and the memory of conflicts (S-10, X-3). Each bound drops the oldest first.

use super::rows::{Orphan, Payment};
use super::table::{Queue, paired};
use super::{Pool, claimants};
use crate::bounds::{EARLY_TALLIES_MAX, EARLY_VOTES_MAX, LOSERS_MAX, OPPOSED_MAX, ORPHANS_MAX};
use crate::engine::Time;
use crate::engine::comparing::Unhashed;
use crate::finality::{Certified, Phase, Tally, VoteBatch};
use crate::hash::Txid;
use crate::keys::Verified;
use crate::transaction::Transaction;
use crate::validator::ValidatorIndex;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Tallies of payments that are not admitted. Most are early, since votes can overtake the body; others outlive a
/// payment with a conflict. Each vote keeps its whole batch in memory, so the limit counts the votes of those
/// batches.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct EarlyVotes {
    pub queue: Queue,
    /// Total size of the batches that queued tallies keep, in votes.
    pub votes: usize,
    /// Reference count of each of those batches, by address.
    uses: Unhashed<BTreeMap<usize, usize>>,
    /// Payments whose certificates a proposal needs. They are not queued at this height.
    pub needed: BTreeSet<Txid>,
}

impl EarlyVotes {
    /// Moves a payment's tally to the end of the queue, unless it is admitted or needed.
    pub fn add(&mut self, txid: Txid, payment: &mut Payment) {
        self.remove(payment);
        if let (None, Some(tally)) = (&payment.entry, &payment.tally)
            && !self.needed.contains(&txid)
        {
            payment.early_position = Some(self.queue.push(txid));
            tally.all_batches().for_each(|batch| self.hold(batch));
        }
    }

    fn hold(&mut self, batch: &Arc<VoteBatch>) {
        let uses = self.uses.entry(Arc::as_ptr(batch).addr()).or_default();
        self.votes += if *uses == 0 { batch.votes.len() } else { 0 };
        *uses += 1;
    }

    pub fn remove(&mut self, payment: &mut Payment) {
        let Some(number) = payment.early_position.take() else { return };
        self.queue.txids.remove(&number);
        for batch in payment.tally.iter().flat_map(Tally::all_batches) {
            let address = Arc::as_ptr(batch).addr();
            match self.uses.get_mut(&address) {
                Some(uses @ 2..) => *uses -= 1,
                _ => self.votes -= self.uses.remove(&address).map_or(0, |_| batch.votes.len()),
            }
        }
    }
}

impl Payment {
    fn has_vote_of(&self, voter: ValidatorIndex) -> bool {
        self.tally.iter().any(|tally| tally.has_voted(Phase::Prepare, voter) || tally.has_voted(Phase::Commit, voter))
    }
}

impl Pool {
    pub fn tally(&self, txid: &Txid) -> Option<&Tally> {
        self.payments.get(txid)?.tally.as_ref()
    }

    /// Lets `count` add a vote from `batch` to the tally of `txid`.
    pub fn count(&mut self, txid: &Txid, batch: &Arc<VoteBatch>, count: impl Fn(&mut Tally) -> Certified) -> Certified {
        self.payments.update(txid, |payment| {
            let certified = count(payment.tally.get_or_insert_default());
            match (certified, payment.early_position) {
                (Certified::Ignored, _) => {}
                (_, Some(_)) => self.early_votes.hold(batch),
                (_, None) => self.early_votes.add(*txid, payment),
            }
            certified
        })
    }

    /// Returns the payments whose tallies have a vote of `voter`.
    pub(crate) fn voted_by(&self, voter: ValidatorIndex) -> Vec<Txid> {
        self.payments.keys(|payment| payment.has_vote_of(voter))
    }

    /// Keeps the votes for `txids` until the height is decided.
    pub fn need(&mut self, txids: &[Txid]) {
        txids.iter().for_each(|txid| self.payments.update(txid, |payment| self.early_votes.remove(payment)));
        self.early_votes.needed.extend(txids);
    }

    /// Forgets early tallies beyond the bounds, except certificates that our seal would list.
    pub(crate) fn trim_early_votes(&mut self) {
        while (self.early_votes.queue.txids.len() > EARLY_TALLIES_MAX || self.early_votes.votes > EARLY_VOTES_MAX)
            && let Some(oldest) = self.early_votes.queue.oldest()
        {
            self.payments.update(&oldest, |payment| {
                self.early_votes.remove(payment);
                payment.tally.take_if(|_| !payment.is_listed);
            });
        }
    }

    pub(crate) fn forget_votes(&mut self) {
        self.payments.update_all(|payment| (payment.tally, payment.early_position) = (None, None));
        self.early_votes =
            EarlyVotes { needed: core::mem::take(&mut self.early_votes.needed), ..EarlyVotes::default() };
    }

    /// Removes a payment that no block took, and remembers whether validator `own` voted for it.
    pub fn reject(&mut self, txid: Txid, own: Option<ValidatorIndex>) {
        if let Some(entry) = self.remove(&txid) {
            let coins = entry.transaction.body.outpoints().filter_map(|input| self.coins.get(input));
            self.allowances.claims += coins.filter(|coin| [coin.lock, coin.commit].contains(&Some(txid))).count();
        }
        if own.zip(self.payments.get(&txid)).is_some_and(|(own, payment)| payment.has_vote_of(own)) {
            self.forgo(&txid);
        }
        self.payments.update(&txid, |payment| self.early_votes.add(txid, payment));
    }

    pub(crate) fn forgo(&mut self, txid: &Txid) {
        self.forgone.insert(*txid);
    }

    pub(crate) fn is_forgone(&self, txid: &Txid) -> bool {
        self.forgone.contains(txid)
    }

    pub fn forgone(&self) -> Vec<Txid> {
        self.forgone.iter().copied().collect()
    }

    pub(crate) fn note_loser(&mut self, txid: Txid, winner: Txid) {
        if self.winners.insert(txid, winner).is_none() {
            self.loser_order.push(txid);
        }
        if let Some(oldest) = self.loser_order.pop_beyond(LOSERS_MAX) {
            self.winners.remove(&oldest);
        }
    }

    pub(crate) fn winner_over(&self, txid: &Txid) -> Option<Txid> {
        self.winners.get(txid).copied()
    }

    /// Keeps the body of a payment with a conflict, even after it has lost or entered a block.
    pub fn watch(&mut self, transaction: &Arc<Transaction>) {
        let txid = transaction.txid();
        if self.watched.insert(txid, Arc::clone(transaction)).is_none() {
            self.watched_order.push(txid);
            self.watched_spends.extend(transaction.body.outpoints().map(|input| (*input, txid)));
        }
        let Some(oldest) = self.watched_order.pop_beyond(OPPOSED_MAX) else { return };
        let forgotten = self.watched.remove(&oldest);
        for input in forgotten.iter().flat_map(|transaction| transaction.body.outpoints()) {
            self.watched_spends.remove(&(*input, oldest));
        }
    }

    pub fn watched(&self, txid: &Txid) -> Option<&Transaction> {
        self.watched.get(txid).map(Arc::as_ref)
    }

    pub(crate) fn watched_conflicts(&self, transaction: &Transaction) -> BTreeSet<Txid> {
        claimants(transaction, |input| paired(&self.watched_spends, *input)).collect()
    }

    pub fn orphans(&self) -> usize {
        self.orphans.len()
    }

    pub fn missing_parent(&self, txid: &Txid) -> Option<Txid> {
        Some(self.orphans.get(txid)?.parent)
    }

    /// Returns the oldest orphan and the time at which it expires.
    pub(crate) fn oldest_orphan(&self) -> Option<(Txid, Time)> {
        let txid = self.orphan_order.oldest()?;
        Some((txid, self.orphans.get(&txid)?.expires_at))
    }

    pub(crate) fn add_orphan(&mut self, transaction: Verified<Transaction>, parent: Txid, expires_at: Time) {
        let txid = transaction.txid();
        self.take_orphan(&txid);
        self.awaited.insert((parent, txid));
        self.orphans.insert(txid, Orphan { transaction, parent, expires_at, number: self.orphan_order.push(txid) });
        if let Some(oldest) = self.orphan_order.pop_beyond(ORPHANS_MAX) {
            self.take_orphan(&oldest);
        }
    }

    pub(crate) fn take_orphan(&mut self, txid: &Txid) -> Option<Verified<Transaction>> {
        let orphan = self.orphans.remove(txid)?;
        self.orphan_order.txids.remove(&orphan.number);
        self.awaited.remove(&(orphan.parent, *txid));
        Some(orphan.transaction)
    }

    pub(crate) fn take_orphans_of(&mut self, parent: Txid) -> Vec<Verified<Transaction>> {
        let children: Vec<_> = paired(&self.awaited, parent).collect();
        children.iter().filter_map(|child| self.take_orphan(child)).collect()
    }
}
