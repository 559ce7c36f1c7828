//! Applies blocks and the ends of epochs to the pool (`SPEC.md` B-14, E-7).

use super::pool::PREFETCHED_MAX;
use super::{Payments, Stage};
use crate::engine::api::{Effect, Event, Fallback, Path, RejectReason, Status, Time};
use crate::engine::context::StepContext;
use crate::finality::VoteBatch;
use crate::hash::Txid;
use crate::ledger::form;
use crate::transaction::Transaction;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem::take;

impl Payments {
    /// Settles the transactions of the block that has just become the tip.
    pub(crate) fn on_block(&mut self, transactions: &[Transaction], cx: &mut StepContext<'_>) {
        cx.turn.reserve_effects(transactions.len());
        for part in transactions.chunks(PREFETCHED_MAX) {
            self.pool.prefetch_claims(part.iter().map(Transaction::txid));
            part.iter().for_each(|transaction| self.settle(transaction, cx));
        }
        self.pool.end_height();
        // The epoch must change before any vote is counted again.
        let ahead = if cx.chain.state.epoch == self.epoch { Vec::new() } else { self.change_epoch(cx) };
        transactions.iter().for_each(|transaction| self.admit_orphans(transaction.txid(), cx));
        if take(&mut self.outgoing.commits_wait) {
            self.queue_commits(cx);
        }
        self.reconsider_open(cx.now); // the block has made room (P-6) and ended conflicts
        ahead.into_iter().for_each(|batch| self.on_vote_batch(None, batch, cx));
    }

    fn settle(&mut self, transaction: &Transaction, cx: &mut StepContext<'_>) {
        let txid = transaction.txid();
        let fallback = match self.pool.get(&txid).map(|entry| entry.stage) {
            None => Fallback::Unseen,
            Some(Stage::Prepared | Stage::Final) => Fallback::Certified,
            Some(_) if self.pool.conflicts(transaction).is_empty() => Fallback::Silent,
            Some(_) => Fallback::Contested,
        };
        self.reject_conflicts(transaction, cx);
        let entry = self.pool.settle(transaction);
        if entry.as_ref().is_some_and(|entry| entry.recorded) {
            self.batches.note_settled(txid);
        }
        if entry.as_ref().is_none_or(|entry| entry.stage < Stage::Final) {
            cx.status(txid, Status::Final(Path::Block(fallback)));
        }
        cx.status(txid, Status::Committed(cx.chain.state.height));
        cx.peers.no_longer_wanted(&txid);
        entry.iter().flat_map(|entry| &entry.children).for_each(|child| self.open_if_ready(child, cx.now));
    }

    /// Rejects the payments that conflict with one that is final or in a block.
    pub(super) fn reject_conflicts(&mut self, winner: &Transaction, cx: &mut StepContext<'_>) {
        for loser in self.pool.conflicts(winner) {
            self.pool.note_loser(loser, winner.txid());
            self.drop_family(&loser, &RejectReason::Conflict(winner.txid()), cx);
        }
    }

    /// Rejects a payment and its descendants. Its own status comes first, since it explains theirs.
    pub(super) fn drop_family(&mut self, txid: &Txid, reason: &RejectReason, cx: &mut StepContext<'_>) {
        let family = self.pool.family(txid, |entry| Some(&entry.children));
        // Children go first, so that no entry is ever left without its parent.
        family.iter().rev().for_each(|member| self.pool.reject(*member, cx.own_index()));
        for member in family {
            let reason = if member == *txid { reason.clone() } else { RejectReason::Ancestor(*txid) };
            cx.status(member, Status::Rejected(reason));
        }
    }

    /// Opens a waiting payment for voting if all its parents are final (F-8).
    pub(super) fn open_if_ready(&mut self, txid: &Txid, now: Time) {
        let is_ready = self.pool.get(txid).is_some_and(|entry| self.pool.are_final(&entry.parents));
        if is_ready && self.pool.advance(txid, Stage::Open) {
            self.pool.schedule(*txid, now);
        }
    }

    /// Ends the locks, votes and polls of the old epoch, and validates the pool by the rules of the
    /// new one (E-7). Returns the batches of the new epoch that arrived early.
    fn change_epoch(&mut self, cx: &mut StepContext<'_>) -> Vec<Arc<VoteBatch>> {
        let state = &cx.chain.state;
        let ended = self.epoch;
        (self.epoch, self.validators) = (state.epoch, Arc::clone(&state.validators));
        // Locks can end here, because the closing block has put every final payment on the chain (E-8). A
        // conflicting spend now fails against the ledger.
        self.pool.end_epoch();
        self.batches.settled.clear();
        self.polls.cancel(cx);
        self.outgoing.clear();
        self.reminders.clear();
        let mut invalid = Vec::new();
        for (&txid, entry) in self.pool.in_order() {
            if entry.stage == Stage::Final {
                // Impossible while less than a third of the weight is faulty (E-8).
                cx.effect(Effect::Event(Event::FinalityLost { txid, epoch: ended }));
            }
            if entry.stage >= Stage::Prepared {
                let conflict = self.pool.conflicts(&entry.transaction).first().copied();
                cx.status(txid, conflict.map_or(Status::Pending, Status::Contested));
            }
            invalid.extend(form(&entry.transaction, state).err().map(|error| (txid, RejectReason::Invalid(error))));
        }
        for txid in self.pool.select(|_, _| true) {
            self.pool.reopen(&txid);
            // All its votes of the new epoch may have come early, and found no room.
            self.remind_follower(txid, cx);
        }
        invalid.iter().for_each(|(txid, reason)| self.drop_family(txid, reason, cx));
        cx.effect(Effect::Event(Event::Epoch { epoch: state.epoch, start: state.epoch_start }));
        take(&mut self.batches).ahead
    }
}
