//! Own Prepare and Commit votes (`SPEC.md` F-1, F-4, F-6…F-8, P-6): locks, what may be voted for,
//! and batches.

use super::Payments;
use super::commits::Spends;
use super::pool::{Entry, Stage};
use crate::bounds::{CLOSING_LISTED_BYTES_MAX, SEAL_TXIDS_MAX, VOTES_PER_BATCH_MAX};
use crate::engine::context::{Chain, StepContext};
use crate::engine::{Record, Time, Tuning};
use crate::finality::Phase;
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Transaction};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

/// Minimum time between two batches of votes for each validator, in milliseconds: each batch costs
/// every other node one signature check.
const VOTE_INTERVAL_MS_PER_VALIDATOR: u64 = 1;

/// Validators for each millisecond of that time in a set so large that it is above `vote_interval`:
/// all of them together send at most 10,000 batches of each phase in a second.
const VALIDATORS_PER_VOTE_INTERVAL_MS: u64 = 10;

/// Doublings of the fee rate that a vote asks for while the last quarter of the room for voted
/// payments fills (P-6).
const VOTE_RATE_DOUBLINGS: u64 = 10;

/// Own votes of one phase that wait to leave (F-6).
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Outgoing {
    txids: Vec<Txid>,
    /// Time of the last batch.
    sent_at: Time,
    interval_ms: u64,
}

impl Outgoing {
    pub fn push(&mut self, txid: Txid) {
        self.txids.push(txid);
    }

    pub fn clear(&mut self) {
        self.txids.clear();
    }

    pub fn txids(&self) -> &[Txid] {
        &self.txids
    }

    pub fn deadline(&self) -> Option<Time> {
        (!self.txids.is_empty()).then(|| self.sent_at.plus_ms(self.interval_ms))
    }

    /// Takes the votes. The time until the next ones leave grows when there are many, and falls
    /// when there are few, between `least` and `most` milliseconds.
    fn take(&mut self, now: Time, (least, most): (u64, u64)) -> Vec<Txid> {
        if self.txids.is_empty() {
            return Vec::new();
        }
        let before = self.interval_ms.max(least);
        self.interval_ms = match self.txids.len() {
            0..=4 => (before / 2).max(least),
            5..=15 => before,
            _ => (before * 2).clamp(1, most.max(1)),
        };
        self.sent_at = now;
        core::mem::take(&mut self.txids)
    }
}

impl Payments {
    /// Returns the transaction that an input of `transaction` is locked to, if it is another
    /// one (F-1).
    pub(super) fn locked_conflict(&self, transaction: &Transaction, txid: &Txid) -> Option<Txid> {
        if is_broken(Mutation::VoteAgainstLock) {
            return None;
        }
        let locks = self.voting.locks();
        transaction.body.outpoints().find_map(|input| locks.get(input).filter(|other| *other != txid).copied())
    }

    /// Records the body of a payment that this node votes for, and before it those of its parents
    /// that are in no block: after a restart it enters the pool after them.
    pub fn record_body(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let mut open = vec![*txid];
        let mut family = BTreeMap::new();
        while let Some(member) = open.pop() {
            if let Some(entry) = self.pool.get(&member).filter(|entry| !entry.recorded)
                && family.insert(entry.sequence, member).is_none()
            {
                open.extend(entry.parents.iter().copied());
            }
        }
        // In the order in which they entered the pool, parents are before children.
        for member in family.values() {
            if let Some(entry) = self.pool.get_mut(member) {
                entry.recorded = true;
                cx.record(Record::Transaction(Arc::clone(&entry.transaction)));
            }
        }
    }

    /// Locks the inputs of an undecided payment to it, durably, and votes Prepare (F-1), if nothing
    /// speaks against it.
    pub(super) fn vote_prepare(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(entry) = self.pool.get(txid).filter(|entry| entry.stage == Stage::Open) else { return };
        let transaction = Arc::clone(&entry.transaction);
        if !cx.may_vote() || !self.has_room_for_vote(entry, cx) || self.locked_conflict(&transaction, txid).is_some() {
            // The epoch is being sealed (E-4), the pool is nearly full (P-6), or an input is
            // locked (F-1).
            return;
        }
        self.record_body(txid, cx);
        let is_free = |input: &&OutPoint| !self.voting.locks().contains_key(input);
        let locks: Vec<_> = transaction.body.outpoints().filter(is_free).map(|input| (*input, *txid)).collect();
        locks.iter().for_each(|(outpoint, txid)| self.voting.lock(*outpoint, *txid));
        if !locks.is_empty() && !is_broken(Mutation::LockNotDurable) {
            cx.record(Record::Locked { epoch: cx.chain.state.epoch, locks });
        }
        self.pool.prefer(txid); // prefer the transaction we voted for (S-10)
        self.pool.set_stage(txid, Stage::Accepted);
        self.voting.prepare.push(*txid);
        self.lost_votes.watch(*txid, cx);
    }

    /// Returns whether a payment pays enough for one more vote (P-6).
    fn has_room_for_vote(&self, entry: &Entry, cx: &StepContext<'_>) -> bool {
        let rate = self.vote_rate(cx.chain, cx.tuning);
        rate.is_some_and(|rate| entry.rate_milli() >= rate.saturating_mul(1_000))
    }

    /// Returns the fee rate that one more vote asks for (P-6), or `None` if there is no room for
    /// any: voted payments are never dropped from the pool, so while the last quarter of their room
    /// fills, the rate doubles again and again.
    pub fn vote_rate(&self, chain: &Chain, tuning: &Tuning) -> Option<u64> {
        let (voted, bytes) = self.pool.voted();
        // Honest validators together certify three times this at most, and the lists must fit a
        // closing block (E-5).
        let listed = CLOSING_LISTED_BYTES_MAX / chain.validators().len().max(1) * 8 / 3;
        let by_count = filled_permille(voted, tuning.pool_transactions_max.min(listed));
        let filled = by_count.max(filled_permille(bytes, tuning.pool_bytes_max));
        let doublings = filled.saturating_sub(750) * VOTE_RATE_DOUBLINGS / 250;
        (filled < 1_000).then(|| chain.state.fee_rate.saturating_mul(1 << doublings))
    }

    /// Returns the payments, out of `txids`, that this validator may vote Commit for now, each with
    /// its inputs: none that conflicts with an earlier one of the epoch (F-7), or with a block that
    /// it prevoted at this height (B-11).
    fn committable(&mut self, txids: &[Txid]) -> Vec<Spends> {
        let mut payments = Vec::with_capacity(txids.len());
        for txid in txids {
            let Some(transaction) = self.pool.get(txid).map(|entry| Arc::clone(&entry.transaction)) else { continue };
            if self.commits.has_conflict(txid, &transaction) {
                continue;
            }
            if self.promises.exclude(txid, &transaction) && !is_broken(Mutation::CommitDespitePromise) {
                self.voting.commits_wait = true;
                continue;
            }
            let spends: Spends = (*txid, transaction.body.outpoints().copied().collect());
            self.commits.add(spends.clone(), true);
            payments.push(spends);
        }
        payments
    }

    /// Signs and sends the votes that wait, once those of either phase are due (F-6).
    pub fn flush_votes(&mut self, cx: &mut StepContext<'_>) {
        if !cx.may_vote() {
            return self.voting.clear_queues(); // sealed (E-4), or signing is disabled (D-15)
        }
        let pace = vote_pace(cx);
        // Counting an own Prepare may complete a certificate and so queue a Commit: if it is due,
        // it leaves in the same turn.
        while self.voting.deadline().is_some_and(|at| at <= cx.now) {
            let mut prepare = self.voting.prepare.take(cx.now, pace);
            // Payments in blocks need no more votes.
            prepare.retain(|txid| self.pool.contains(txid));
            let commit = self.voting.commit.take(cx.now, pace);
            let payments = self.committable(&commit);
            let mut votes = Phase::Prepare.votes(&prepare);
            votes.extend(payments.iter().map(|(txid, _)| (Phase::Commit, *txid)));
            if !payments.is_empty() {
                cx.record(Record::Committing { epoch: cx.chain.state.epoch, payments });
            }
            for chunk in votes.chunks(VOTES_PER_BATCH_MAX) {
                if let Some(batch) = cx.vote_for_payments(chunk.to_vec()) {
                    self.count_batch(&batch, cx);
                }
            }
        }
    }

    /// Queues the Commit vote for a transaction that has a prepare certificate, unless it was cast.
    pub(super) fn queue_commit(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(own) = cx.own_index() else { return };
        if !cx.may_vote() || self.voting.tally(txid).is_some_and(|tally| tally.has_voted(Phase::Commit, own)) {
            return;
        }
        if self.commits.open().len() + self.voting.commit.txids().len() >= SEAL_TXIDS_MAX {
            self.voting.commits_wait = true; // F-4: until blocks have taken some
            return;
        }
        self.record_body(txid, cx);
        self.voting.commit.push(*txid);
        self.lost_votes.watch(*txid, cx);
    }

    /// Queues the Commit votes for all transactions with a prepare certificate that were not cast.
    /// One that is final by Commit votes alone has no certificate that a Commit may rest on (F-4).
    pub fn queue_commits(&mut self, cx: &mut StepContext<'_>) {
        let queued: BTreeSet<Txid> = self.voting.commit.txids().iter().copied().collect();
        let is_due = |txid: &&Txid| !queued.contains(txid) && self.voting.is_certified(txid, Phase::Prepare);
        let waiting: Vec<Txid> = self.pool.in_order().map(|(txid, _)| txid).filter(is_due).copied().collect();
        waiting.iter().for_each(|txid| self.queue_commit(txid, cx));
    }

    /// Queues the Commit votes that were held back until a block was applied: for lack of
    /// room (F-4) or by a promise (B-11).
    pub(super) fn queue_commits_that_waited(&mut self, cx: &mut StepContext<'_>) {
        if core::mem::take(&mut self.voting.commits_wait) {
            self.queue_commits(cx);
        }
    }
}

/// Returns the shortest and the longest time between two batches with votes of a phase, in
/// milliseconds (F-6).
fn vote_pace(cx: &StepContext<'_>) -> (u64, u64) {
    let members = u64::try_from(cx.chain.validators().len()).unwrap_or(u64::MAX);
    let usual = cx.tuning.vote_interval_ms;
    let large = members / VALIDATORS_PER_VOTE_INTERVAL_MS;
    let least = members.saturating_mul(VOTE_INTERVAL_MS_PER_VALIDATOR).min(usual.max(large));
    (least, usual.max(large.saturating_mul(2)))
}

/// Returns how many thousandths of `most` are used.
fn filled_permille(used: usize, most: usize) -> u64 {
    let filled = used.saturating_mul(1_000).checked_div(most).unwrap_or(1_000);
    u64::try_from(filled).unwrap_or(u64::MAX)
}
