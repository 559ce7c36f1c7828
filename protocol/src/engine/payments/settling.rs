//! The end of payments (`SPEC.md` B-14, E-7): in a block, lost to another one, dropped, or
//! undecided again in the next epoch.

use super::Payments;
use super::commits::OwnCommits;
use super::pool::{PollState, Stage};
use crate::engine::api::{Effect, Event, Fallback, Path, RejectReason, Status};
use crate::engine::context::StepContext;
use crate::finality::VoteBatch;
use crate::hash::Txid;
use crate::ledger::{TransactionError, check_fee};
use crate::transaction::Transaction;
use crate::validator::Epoch;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

impl Payments {
    /// Settles the transactions of the block that is the tip now: conflicting ones have lost, and
    /// those that spend their outputs go on. `ended` is the epoch before, if the block closed it.
    pub fn on_block(
        &mut self,
        transactions: &[Transaction],
        txids: &[Txid],
        ended: Option<Epoch>,
        cx: &mut StepContext<'_>,
    ) {
        self.promises.end(); // promises end with their height (B-11)
        for (txid, transaction) in txids.iter().zip(transactions) {
            self.settle(txid, transaction, cx);
        }
        self.voting.end_height(&self.pool);
        // Before anything is counted by the new set.
        let ahead = ended.map(|ended| self.change_epoch(ended, cx)).unwrap_or_default();
        for txid in txids {
            self.admit_orphans(txid, cx);
        }
        self.queue_commits_that_waited(cx);
        self.reconsider_open(cx.now); // P-6 and conflicts that are over
        ahead.into_iter().for_each(|batch| self.on_vote_batch(None, batch, cx));
    }

    fn settle(&mut self, txid: &Txid, transaction: &Transaction, cx: &mut StepContext<'_>) {
        let fallback = self.fallback(txid, transaction);
        self.reject_conflicts(txid, transaction, cx);
        let entry = self.pool.remove(txid);
        if entry.as_ref().is_none_or(|entry| entry.stage < Stage::Final) {
            cx.status(*txid, Status::Final(Path::Block(fallback)));
        }
        cx.status(*txid, Status::Committed(cx.chain.state.height));
        self.voting.settle(txid, transaction, self.conflicts.contains(txid));
        self.commits.note_block(txid, transaction);
        cx.peers.no_longer_wanted(txid);
        if let Some(entry) = entry {
            self.release_children(&entry.children, cx);
        }
    }

    /// Returns why a transaction became final by a block and not by a finality certificate.
    fn fallback(&self, txid: &Txid, transaction: &Transaction) -> Fallback {
        match self.pool.get(txid) {
            None => Fallback::Unseen,
            Some(entry) if entry.stage >= Stage::Prepared => Fallback::Certified,
            Some(_) if !self.pool.conflicts(txid, transaction).is_empty() => Fallback::Contested,
            Some(_) => Fallback::Silent,
        }
    }

    /// Drops the transactions that conflict with `transaction`, which is final or in a block.
    pub(super) fn reject_conflicts(&mut self, txid: &Txid, transaction: &Transaction, cx: &mut StepContext<'_>) {
        for loser in self.pool.conflicts(txid, transaction) {
            self.voting.note_loser(loser, *txid);
            self.drop_family(&loser, &RejectReason::Conflict(*txid), cx);
        }
    }

    /// Takes a transaction and all its descendants out of the pool, with the reason; descendants
    /// are told which ancestor it was.
    pub(super) fn drop_family(&mut self, txid: &Txid, reason: &RejectReason, cx: &mut StepContext<'_>) {
        for member in self.pool.family(txid) {
            self.pool.remove(&member);
            if let Some(own) = cx.own_index() {
                self.voting.note_forgone(&member, own);
            }
            self.voting.leave_pool(member);
            let reason = if member == *txid { reason.clone() } else { RejectReason::Ancestor(*txid) };
            cx.status(member, Status::Rejected(reason));
        }
    }

    /// Wakes those of `children` whose parents are all final now: this node can vote for
    /// them (F-8).
    pub(super) fn release_children(&mut self, children: &BTreeSet<Txid>, cx: &mut StepContext<'_>) {
        for child in children {
            let is_ready = self.pool.get(child).is_some_and(|entry| {
                entry.stage == Stage::Waiting && entry.parents.iter().all(|parent| self.is_final(parent))
            });
            if is_ready {
                self.pool.set_stage(child, Stage::Open);
                self.polls.schedule(*child, cx.now);
            }
        }
    }

    /// Ends locks, votes and polls of the old epoch (E-7): what no block took is undecided again.
    /// Returns the votes of the new epoch that came before it began.
    fn change_epoch(&mut self, ended: Epoch, cx: &mut StepContext<'_>) -> Vec<Arc<VoteBatch>> {
        let state = &cx.chain.state;
        let ahead = self.voting.begin_epoch(state.epoch, &state.validators);
        self.commits = OwnCommits::default();
        self.lost_votes.clear();
        self.end_polls(cx);
        let open: Vec<(Txid, Stage)> = self.pool.in_order().map(|(txid, entry)| (*txid, entry.stage)).collect();
        for (txid, stage) in open {
            if stage == Stage::Final {
                // E-8: cannot be while less than a third of the weight is faulty.
                cx.effect(Effect::Event(Event::FinalityLost { txid, epoch: ended }));
            }
            self.reopen(&txid, cx);
            if stage >= Stage::Prepared {
                let conflicts = self.pool.get(&txid).map(|entry| self.pool.conflicts(&txid, &entry.transaction));
                let conflict = conflicts.and_then(|conflicts| conflicts.first().copied());
                cx.status(txid, conflict.map_or(Status::Pending, Status::Contested));
            }
        }
        self.drop_underpaid(cx);
        cx.effect(Effect::Event(Event::Epoch { epoch: state.epoch, start: state.epoch_start }));
        ahead
    }

    /// Drops the transactions that pay too little in this epoch (L-11, L-12).
    fn drop_underpaid(&mut self, cx: &mut StepContext<'_>) {
        let judged = self.pool.in_order().filter_map(|(txid, entry)| {
            let error = check_fee(&entry.transaction.body, entry.bytes, &cx.chain.state).err()?;
            Some((*txid, error))
        });
        let underpaid: Vec<(Txid, TransactionError)> = judged.collect();
        for (txid, error) in underpaid {
            self.drop_family(&txid, &RejectReason::Invalid(error), cx);
        }
    }

    /// Makes a transaction undecided again. How long it has been in the pool is not forgotten: an
    /// epoch may be shorter than a payment waits for a block (B-10).
    fn reopen(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(entry) = self.pool.get_mut(txid) else { return };
        let is_ready = entry.parents.is_empty();
        entry.poll = PollState::default();
        entry.recorded = false;
        self.pool.set_stage(txid, if is_ready { Stage::Open } else { Stage::Waiting });
        if is_ready {
            self.polls.schedule(*txid, cx.now);
        }
    }
}
