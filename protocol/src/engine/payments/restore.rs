//! Payments after a restart (`SPEC.md` D-4, D-5, D-12, D-13): the journal's records bring back
//! every lock, vote and certificate that a message may have carried away.

use super::Payments;
use super::admission::Way;
use super::commits::Spends;
use super::pool::Stage;
use crate::engine::Record;
use crate::engine::api::{Admitted, Effect, Event, Path, RejectReason, Status};
use crate::engine::context::StepContext;
use crate::finality::{Phase, VoteBatch};
use crate::hash::Txid;
use crate::keys::Verified;
use crate::transaction::{OutPoint, Transaction};
use crate::validator::{Height, ValidatorIndex};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

impl Payments {
    /// Takes up the body of a transaction. Returns whether it is in the pool; if not, it is in a
    /// block, or only a proposal needs it.
    pub fn restore_transaction(
        &mut self,
        txid: &Txid,
        transaction: &Arc<Transaction>,
        cx: &mut StepContext<'_>,
    ) -> bool {
        let _ = self.admit(Verified::by_own_hand(transaction.as_ref().clone()), Way::Journal, cx);
        // It is here already if it was voted for in an epoch that ended and again in the next one.
        let Some(entry) = self.pool.get_mut(txid) else { return false };
        entry.recorded = true;
        true
    }

    /// Takes up votes of the epoch. The locks of own Prepare votes have records of their own.
    pub fn restore_votes(&mut self, batch: &Arc<VoteBatch>, cx: &mut StepContext<'_>) {
        self.count_batch(batch, cx);
        if cx.signer.is_own(&batch.voter) {
            // A block that the ledger has already may have spent the outputs (D-17).
            let txids = batch.votes.iter().map(|(_, txid)| *txid);
            let forgone = txids.filter(|txid| !self.pool.contains(txid) && cx.committed_at(txid).is_none());
            self.voting.restore_forgone(forgone.collect());
            for txid in batch.txids(Phase::Prepare) {
                if self.pool.get(txid).is_some_and(|entry| entry.stage < Stage::Accepted) {
                    self.pool.set_stage(txid, Stage::Accepted);
                }
            }
        }
    }

    /// Takes up locks of the epoch.
    pub fn restore_locks(&mut self, locks: Vec<(OutPoint, Txid)>) {
        locks.into_iter().for_each(|(outpoint, txid)| self.voting.lock(outpoint, txid));
    }

    /// Takes up promises about the height in progress.
    pub fn restore_promises(&mut self, spends: Vec<(OutPoint, Txid)>) {
        self.promises.add(spends);
    }

    /// Takes up transactions that left the pool in this epoch without a block.
    pub fn restore_forgone(&mut self, txids: Vec<Txid>) {
        self.voting.restore_forgone(txids);
    }

    /// Takes up own Commit votes. The chain may be ahead of the record (D-5), so it decides which
    /// of the payments can still enter a block.
    pub fn restore_commits(&mut self, payments: Vec<Spends>, cx: &mut StepContext<'_>) {
        for (txid, inputs) in payments {
            if cx.committed_at(&txid).is_some() {
                continue;
            }
            let is_open = !inputs.iter().any(|input| self.is_spent_by_block(input, cx));
            self.commits.add((txid, inputs), is_open);
        }
    }

    /// Returns whether a block has spent an output. An output of a payment that is in no block has
    /// not been made yet.
    fn is_spent_by_block(&self, outpoint: &OutPoint, cx: &mut StepContext<'_>) -> bool {
        !self.pool.contains(&outpoint.txid) && cx.utxo(outpoint).is_none()
    }

    /// Goes on after everything was restored.
    pub fn start(&mut self, cx: &mut StepContext<'_>) {
        self.trim_pool(cx);
        self.voting.clear_queues();
        let locked: BTreeSet<Txid> = self.voting.locks().values().copied().collect();
        locked.iter().for_each(|txid| self.pool.prefer(txid)); // prefer our own votes (S-10)
        let pooled: Vec<(Txid, Stage)> = self.pool.in_order().map(|(txid, entry)| (*txid, entry.stage)).collect();
        for (txid, stage) in pooled {
            if let Some(entry) = self.pool.get_mut(&txid) {
                entry.admitted_at = cx.now;
            }
            self.announce_restored(&txid, cx);
            if stage >= Stage::Accepted && stage < Stage::Final {
                self.lost_votes.watch(txid, cx);
            }
        }
        self.queue_commits(cx);
    }

    /// Drops the cheapest transactions without a vote that a restart brought back beyond the bounds
    /// of the pool (P-5).
    fn trim_pool(&mut self, cx: &mut StepContext<'_>) {
        let tuning = cx.tuning;
        while self.pool.len() > tuning.pool_transactions_max || self.pool.bytes() > tuning.pool_bytes_max {
            let Some((_, victim)) = self.pool.cheapest_first().next() else { return };
            self.drop_family(&victim, &RejectReason::Evicted, cx);
        }
    }

    /// Reports a restored transaction to readers like a new one.
    fn announce_restored(&self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(entry) = self.pool.get(txid) else { return };
        let conflict = self.pool.conflicts(txid, &entry.transaction).first().copied();
        let admitted = Admitted { txid: *txid, fee: entry.fee, bytes: entry.bytes, conflict };
        let (transaction, at) = (Arc::clone(&entry.transaction), cx.now);
        cx.effect(Effect::Event(Event::Admitted { transaction, admitted, at }));
        match entry.stage {
            Stage::Final => cx.status(*txid, Status::Final(Path::Votes)),
            Stage::Prepared => cx.status(*txid, Status::Prepared),
            _ => {}
        }
    }

    /// Returns the records that a restart needs (D-4), for the validator at `own`.
    pub fn live_records(&self, own: Option<ValidatorIndex>, next_height: Height) -> Vec<Record> {
        let mut records: Vec<Record> = self.voting.live_records().collect();
        // Transactions that were voted for are never left out (D-13), even without a body; a seal
        // lists them (E-4).
        let mut txids = own.map(|own| self.voting.voted_by(own)).unwrap_or_default();
        for (txid, entry) in self.pool.in_order() {
            if entry.recorded || txids.contains(txid) {
                txids.insert(*txid);
                records.push(Record::Transaction(Arc::clone(&entry.transaction)));
            }
        }
        txids.extend(self.commits.open());
        let txids: Vec<Txid> = txids.into_iter().collect();
        records.extend(self.voting.batches_of(&txids, usize::MAX).into_iter().map(Record::Votes));
        records.extend(self.commits.live_record(self.voting.epoch()));
        records.extend(self.promises.live_record(next_height));
        records
    }
}
