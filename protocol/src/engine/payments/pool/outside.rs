//! State that a payment can have without being admitted: votes (`SPEC.md` F-3), an orphan's body
//! (P-2), and the memory of conflicts (S-10, X-3). Each bound drops the oldest first.

use super::Pool;
use super::rows::{Orphan, Payment};
use super::table::Queue;
use crate::bounds::{EARLY_TALLIES_MAX, EARLY_VOTES_MAX, LOSERS_MAX, OPPOSED_MAX, ORPHANS_MAX};
use crate::engine::Time;
use crate::engine::comparing::Unhashed;
use crate::finality::{Certified, Phase, Tally, VoteBatch};
use crate::hash::Txid;
use crate::keys::Verified;
use crate::transaction::Transaction;
use crate::validator::ValidatorIndex;
use alloc::boxed::Box;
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
        let was_forgone = self.payments.update(txid, |payment| core::mem::replace(&mut payment.is_forgone, true));
        self.allowances.forgone += usize::from(!was_forgone);
    }

    pub(crate) fn is_forgone(&self, txid: &Txid) -> bool {
        self.payments.get(txid).is_some_and(|payment| payment.is_forgone)
    }

    pub fn forgone(&self) -> Vec<Txid> {
        self.payments.keys(|payment| payment.is_forgone)
    }

    pub(crate) fn note_loser(&mut self, txid: Txid, winner: Txid) {
        if self.payments.update(&txid, |payment| payment.winner.replace(winner)).is_none() {
            self.losers.push(txid);
        }
        if let Some(oldest) = self.losers.pop_beyond(LOSERS_MAX) {
            self.payments.update(&oldest, |payment| payment.winner = None);
        }
    }

    pub(crate) fn winner_over(&self, txid: &Txid) -> Option<Txid> {
        self.payments.get(txid)?.winner
    }

    /// Keeps the body of a payment with a conflict, even after it has lost or entered a block.
    pub fn watch(&mut self, transaction: &Arc<Transaction>) {
        let txid = transaction.txid();
        if self.payments.update(&txid, |payment| payment.watched.replace(Arc::clone(transaction))).is_none() {
            self.watched.push(txid);
            transaction.body.outpoints().for_each(|input| self.coins.update(input, |coin| coin.watched.push(txid)));
        }
        let Some(oldest) = self.watched.pop_beyond(OPPOSED_MAX) else { return };
        let forgotten = self.payments.update(&oldest, |payment| payment.watched.take());
        for input in forgotten.iter().flat_map(|transaction| transaction.body.outpoints()) {
            self.coins.update(input, |coin| coin.watched.retain(|other| *other != oldest));
        }
    }

    pub fn watched(&self, txid: &Txid) -> Option<&Transaction> {
        self.payments.get(txid)?.watched.as_deref()
    }

    pub(crate) fn watched_conflicts(&self, transaction: &Transaction) -> BTreeSet<Txid> {
        self.claimants(transaction, |coin| &coin.watched).collect()
    }

    pub fn orphans(&self) -> usize {
        self.awaited.len()
    }

    pub fn missing_parent(&self, txid: &Txid) -> Option<Txid> {
        Some(self.payments.get(txid)?.orphan.as_ref()?.parent)
    }

    /// Returns the oldest orphan and the time at which it expires.
    pub(crate) fn oldest_orphan(&self) -> Option<(Txid, Time)> {
        let txid = self.orphans.oldest()?;
        Some((txid, self.payments.get(&txid)?.orphan.as_ref()?.expires_at))
    }

    pub(crate) fn add_orphan(&mut self, transaction: Verified<Transaction>, parent: Txid, expires_at: Time) {
        let txid = transaction.txid();
        self.take_orphan(&txid);
        self.awaited.insert((parent, txid));
        let orphan = Orphan { transaction, parent, expires_at, number: self.orphans.push(txid) };
        self.payments.update(&txid, |payment| payment.orphan = Some(Box::new(orphan)));
        if let Some(oldest) = self.orphans.pop_beyond(ORPHANS_MAX) {
            self.take_orphan(&oldest);
        }
    }

    pub(crate) fn take_orphan(&mut self, txid: &Txid) -> Option<Verified<Transaction>> {
        self.missing_parent(txid)?;
        let orphan = self.payments.update(txid, |payment| payment.orphan.take())?;
        self.orphans.txids.remove(&orphan.number);
        self.awaited.remove(&(orphan.parent, *txid));
        Some(orphan.transaction)
    }

    pub(crate) fn take_orphans_of(&mut self, parent: Txid) -> Vec<Verified<Transaction>> {
        let pairs: Vec<_> = self.awaited.range((parent, Txid([0; 32]))..=(parent, Txid([255; 32]))).copied().collect();
        pairs.iter().filter_map(|(_, child)| self.take_orphan(child)).collect()
    }
}
