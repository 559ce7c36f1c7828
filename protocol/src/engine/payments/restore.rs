//! Restores locks, votes and certificates from the journal (`SPEC.md` D-4, D-5, D-12, D-13).

use super::{Origin, Payments, Stage};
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
    /// Replays a body. Returns `false` if a block has it or only a proposal needs it.
    pub(crate) fn restore_transaction(&mut self, transaction: &Transaction, cx: &mut StepContext<'_>) -> bool {
        // A payment that was voted for in two epochs is recorded twice, and refused as known.
        let _ = self.admit(Verified::assume_verified(transaction.clone()), Origin::Restored, cx);
        self.pool.edit(&transaction.txid(), |entry| entry.recorded = true).is_some()
    }

    /// Replays votes, locks and promises. Those of past epochs and heights have no effect (E-7).
    pub fn restore(&mut self, record: Record, cx: &mut StepContext<'_>) {
        let pool = &mut self.pool;
        match record {
            Record::Votes(batch) if batch.epoch == self.epoch => self.restore_votes(&batch, cx),
            Record::Locked { epoch, locks } if epoch == self.epoch => locks.iter().for_each(|lock| _ = pool.lock(lock)),
            Record::Forgone { epoch, txids } if epoch == self.epoch => {
                txids.into_iter().for_each(|txid| self.restore_past_vote(txid, cx));
            }
            Record::Promised(height, spends) if height == cx.chain.next_height() => pool.promise(&spends),
            Record::Committing { epoch, payments } if epoch == self.epoch => {
                // The chain may be ahead of the record (D-5), so it decides which are still open.
                for (txid, inputs) in payments {
                    if cx.committed_at(&txid).is_none() {
                        let is_unspent = |input: &OutPoint| pool.output(input).is_some() || cx.unspent(input).is_some();
                        let is_open = inputs.iter().all(is_unspent);
                        pool.note_commit_vote(txid, inputs, is_open);
                    }
                }
            }
            _ => {}
        }
    }

    fn restore_votes(&mut self, batch: &Arc<VoteBatch>, cx: &mut StepContext<'_>) {
        self.count_batch(batch, cx);
        if !cx.signer.is_own(&batch.voter) {
            return;
        }
        for (phase, txid) in &batch.votes {
            if !self.pool.contains(txid) {
                self.restore_past_vote(*txid, cx);
            } else if *phase == Phase::Prepare {
                self.pool.advance(txid, Stage::Accepted);
            }
        }
    }

    /// Remembers that we have voted for a payment that has left the pool (D-17).
    fn restore_past_vote(&mut self, txid: Txid, cx: &mut StepContext<'_>) {
        if cx.committed_at(&txid).is_some() {
            self.batches.note_settled(txid);
        } else {
            self.pool.forgo(&txid); // a block has spent its inputs, or a snapshot hides its block
        }
    }

    /// Resumes after the replay, and reports the restored payments like new ones. Those without
    /// a certificate are gossiped again, since no peer may have heard of them.
    pub fn start(&mut self, cx: &mut StepContext<'_>) {
        while !self.pool.size().fits(cx.tuning) {
            let Some((_, victim)) = self.pool.cheapest_first().next() else { break };
            self.drop_family(&victim, &RejectReason::Evicted, cx);
        }
        self.pool.note_restored();
        // The replay has queued votes as a side effect. Only those that are really missing are queued again below.
        self.outgoing.clear();
        let locked: BTreeSet<Txid> = self.pool.locks().into_iter().map(|(_, txid)| txid).collect();
        locked.iter().for_each(|txid| self.pool.prefer(txid)); // prefer our own votes (S-10)
        for txid in self.pool.select(|_, _| true) {
            self.pool.edit(&txid, |entry| entry.admitted_at = cx.now);
            let Some(entry) = self.pool.get(&txid) else { continue };
            let transaction = Arc::clone(&entry.transaction);
            let conflict = self.pool.conflicts(&transaction).first().copied();
            let admitted = Admitted { txid, fee: entry.fee, bytes: transaction.encoded_len(), conflict };
            cx.effect(Effect::Event(Event::Admitted { transaction, admitted, at: cx.now }));
            match entry.stage {
                Stage::Final => cx.status(txid, Status::Final(Path::Votes)),
                Stage::Prepared => cx.status(txid, Status::Prepared),
                _ => self.outbox.push(Arc::clone(&entry.transaction)),
            }
            if matches!(entry.stage, Stage::Accepted | Stage::Prepared) {
                self.remind_voter(txid, cx.now);
            }
        }
        self.queue_commits(cx);
    }

    /// Returns the records that validator `own` needs for a restart (D-4).
    pub fn live_records(&self, own: Option<ValidatorIndex>, next_height: Height) -> Vec<Record> {
        let pool = &self.pool;
        let epoch = self.epoch;
        let mut records = Vec::new();
        let locks = pool.locks();
        let payments = pool.commits();
        let promises = pool.promises();
        let txids: Vec<Txid> = pool.forgone().into_iter().chain(self.batches.settled.iter().copied()).collect();
        if !locks.is_empty() {
            records.push(Record::Locked { epoch, locks });
        }
        if !txids.is_empty() {
            records.push(Record::Forgone { epoch, txids });
        }
        // Our votes are kept even without a body (D-13), because a seal lists them (E-4).
        let mut live: BTreeSet<Txid> = own.into_iter().flat_map(|own| pool.voted_by(own)).collect();
        for (txid, entry) in pool.in_order() {
            if entry.recorded || live.contains(txid) {
                live.insert(*txid);
                records.push(Record::Transaction(Arc::clone(&entry.transaction)));
            }
        }
        live.extend(pool.listed());
        records.extend(self.batches_of(live.iter(), usize::MAX).into_iter().map(Record::Votes));
        if !payments.is_empty() {
            records.push(Record::Committing { epoch, payments });
        }
        if !promises.is_empty() {
            records.push(Record::Promised(next_height, promises));
        }
        records
    }
}
