//! Casts this validator's Prepare and Commit votes (`SPEC.md` F-1, F-4, F-6, F-7), and keeps them
//! consistent with its block votes (B-11) and its seal (E-4).

use super::{Payments, Stage};
use crate::bounds::{CLOSING_LISTED_BYTES_MAX, SEAL_TXIDS_MAX, VOTES_PER_BATCH_MAX};
use crate::engine::context::{Chain, StepContext};
use crate::engine::{Record, Time, Tuning, earlier};
use crate::finality::Phase;
use crate::hash::Txid;
use crate::ledger::policy::{self, Capacity};
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Transaction};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Interval between batches for each validator in the set, in milliseconds. Each batch costs every node a
/// signature check. This keeps them at 1,000 per phase and second, until the interval reaches its cap (at 40
/// validators by default).
const VOTE_INTERVAL_MS_PER_VALIDATOR: u64 = 1;
/// Validators per millisecond of interval in large sets, which then send at most 10,000 batches per
/// phase and second.
const VALIDATORS_PER_VOTE_INTERVAL_MS: u64 = 10;
/// Share of each of the pool's limits that votes fill at the minimum rate, in thousandths (P-6).
const CHEAP_POOL_PERMILLE: usize = 750;
/// Share of a seal's list that votes fill at the minimum rate, in thousandths (P-6). It limits the
/// payments per block, so little of it is held back.
const CHEAP_SEAL_PERMILLE: usize = 900;

/// Our votes that wait for the next batch.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Outgoing {
    prepare: VoteQueue,
    commit: VoteQueue,
    /// Whether a Commit vote waits for the next block, for room (F-4) or a promise's end (B-11).
    pub commits_wait: bool,
}

impl Outgoing {
    pub fn deadline(&self) -> Option<Time> {
        let due = |votes: &VoteQueue| (!votes.txids.is_empty()).then(|| votes.sent_at.plus_ms(votes.interval_ms));
        earlier(due(&self.prepare), due(&self.commit))
    }

    pub fn clear(&mut self) {
        self.prepare.txids.clear();
        self.commit.txids.clear();
    }
}

/// Queued votes of one phase.
///
/// One signature covers a whole batch, and every node must check it. So batches are an interval apart, as in
/// Nagle's algorithm: the first vote after a quiet time leaves at once, and later ones wait for company.
#[derive(Clone, Debug, Default, Hash)]
struct VoteQueue {
    txids: Vec<Txid>,
    sent_at: Time,
    interval_ms: u64,
}

impl VoteQueue {
    /// Takes the votes, and adapts the interval to their number and the size of the set (F-6).
    fn take(&mut self, cx: &StepContext<'_>) -> Vec<Txid> {
        let members = u64::try_from(cx.chain.validators().weighted_len()).unwrap_or(u64::MAX);
        // The configured cap bounds the delay. A very large set overrides it, or its batches would be more than a
        // node can check.
        let cap_ms = cx.tuning.vote_interval_ms;
        let large_set_ms = members / VALIDATORS_PER_VOTE_INTERVAL_MS;
        let min_ms = members.saturating_mul(VOTE_INTERVAL_MS_PER_VALIDATOR).min(cap_ms.max(large_set_ms));
        // Small sets check few batches, so waiting longer would only delay finality.
        let max_ms = cap_ms.max(large_set_ms.saturating_mul(2)).min(min_ms.saturating_mul(2));
        let last_ms = self.interval_ms.max(min_ms);
        // A small batch shows that waiting gathers little, and a large one that the network has load. The thresholds
        // are a heuristic. They are a factor of four apart, so that a change of the interval, which about halves or
        // doubles the next batch, does not cause the opposite change.
        self.interval_ms = match self.txids.len() {
            0 => return Vec::new(),
            1..=4 => (last_ms / 2).max(min_ms),
            5..=15 => last_ms,
            _ => (last_ms * 2).clamp(1, max_ms.max(1)),
        };
        self.sent_at = cx.now;
        core::mem::take(&mut self.txids)
    }
}

impl Payments {
    /// Records the body of a payment after those of its ancestors, so a restart can admit it.
    pub(crate) fn record_body(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        if self.pool.get(txid).is_none_or(|entry| entry.recorded) {
            return;
        }
        for member in self.pool.family(txid, |entry| (!entry.recorded).then_some(&entry.parents)) {
            self.pool.edit(&member, |entry| {
                entry.recorded = true;
                cx.record(Record::Transaction(Arc::clone(&entry.transaction)));
            });
        }
    }

    /// Durably locks the inputs of an open payment and queues a Prepare vote, if the rules allow.
    pub(super) fn vote_prepare(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(entry) = self.pool.get(txid).filter(|entry| entry.stage == Stage::Open) else { return };
        // While the epoch is sealed, new certificates could keep it from ending (E-4). And a second Prepare
        // vote for a locked coin could give both spends a certificate (F-1).
        if !cx.may_vote() || self.pool.locked_conflict(&entry.transaction).is_some() {
            return;
        }
        // A payment with our vote cannot be evicted, so the last votes that fit are kept for higher fees (P-6).
        if !policy::buys_vote(entry.rate_milli, self.vote_rate(cx.chain, cx.tuning)) {
            self.pool.edit(txid, |entry| entry.is_underpaid = true);
            return;
        }
        let mut locks: Vec<_> = spends(&entry.transaction).collect();
        // This comes first, so that no later change of the entry touches the order of eviction.
        self.pool.advance(txid, Stage::Accepted);
        self.record_body(txid, cx);
        locks.retain(|lock| self.pool.lock(lock));
        // The locks are recorded now, so they are durable no later than the batch with the vote.
        if !locks.is_empty() && !is_broken(Mutation::LockNotDurable) {
            cx.record(Record::Locked { epoch: self.epoch, locks });
        }
        self.pool.prefer(txid);
        self.outgoing.prepare.txids.push(*txid);
        self.remind_voter(*txid, cx.now);
    }

    /// Returns the fee rate that one more vote requires, or `None` if there is no room (P-6).
    pub fn vote_rate(&self, chain: &Chain, tuning: &Tuning) -> Option<u64> {
        let (voted, bytes) = self.pool.voted();
        // Honest validators together certify at most three times this number, and their lists must
        // fit a closing block (E-5).
        let listed = CLOSING_LISTED_BYTES_MAX / chain.validators().len().max(1) * 8 / 3;
        let of_pool = |used, limit| Capacity { used, limit, cheap_permille: CHEAP_POOL_PERMILLE };
        let capacities = [
            of_pool(voted - self.pool.finals(), tuning.pool_transactions_max),
            of_pool(bytes, tuning.pool_bytes_max),
            of_pool(voted, listed),
            Capacity { used: voted, limit: SEAL_TXIDS_MAX, cheap_permille: CHEAP_SEAL_PERMILLE },
        ];
        policy::vote_rate(chain.state.fee_rate, &capacities)
    }

    /// Ends the wait of the best-paying payment whose fee now buys a vote, and returns it (P-6).
    pub(super) fn take_affordable(&mut self, cx: &StepContext<'_>) -> Option<Txid> {
        let (rate_milli, txid) = self.pool.best_underpaid()?;
        if !policy::buys_vote(rate_milli, self.vote_rate(cx.chain, cx.tuning)) {
            return None;
        }
        self.pool.edit(&txid, |entry| entry.is_underpaid = false);
        Some(txid)
    }

    /// Queues the Commit vote for a payment with a prepare certificate, unless it was cast.
    pub(super) fn queue_commit(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        let Some(own) = cx.own_index() else { return };
        if !cx.may_vote() || self.pool.tally(txid).is_some_and(|tally| tally.has_voted(Phase::Commit, own)) {
            return;
        }
        // Our seal could not list one more Commit vote. The next block shortens the list.
        if self.pool.listed_len() + self.outgoing.commit.txids.len() >= SEAL_TXIDS_MAX {
            self.outgoing.commits_wait = true;
            return;
        }
        self.record_body(txid, cx);
        self.outgoing.commit.txids.push(*txid);
        self.remind_voter(*txid, cx.now);
    }

    /// Queues all missing Commit votes. A finality certificate alone does not justify one (F-4).
    pub(crate) fn queue_commits(&mut self, cx: &mut StepContext<'_>) {
        let queued: BTreeSet<Txid> = self.outgoing.commit.txids.iter().copied().collect();
        for txid in self.pool.select(|txid, _| !queued.contains(txid) && self.is_certified(txid, Phase::Prepare)) {
            self.queue_commit(&txid, cx);
        }
    }

    /// Claims the inputs of a payment for a Commit vote and returns them, unless an earlier Commit
    /// vote (F-7) or a promise (B-11) forbids it.
    fn claim_commit(&mut self, txid: Txid) -> Option<(Txid, Vec<OutPoint>)> {
        let transaction = &self.pool.get(&txid)?.transaction;
        // Two certificates for one coin prove that a third of the weight is faulty. Even then we never sign both,
        // which would be evidence against us (F-7).
        if self.pool.committed_conflicts(transaction).next().is_some() {
            return None;
        }
        // We have prevoted a block with the other spend, which may still be decided (B-11).
        if self.pool.breaks_promise(transaction) && !is_broken(Mutation::CommitDespitePromise) {
            self.outgoing.commits_wait = true;
            return None;
        }
        let inputs: Vec<_> = transaction.body.outpoints().copied().collect();
        self.pool.note_commit_vote(txid, inputs.clone(), true);
        Some((txid, inputs))
    }

    /// Signs and sends the queued votes once those of either phase are due (F-6).
    pub(crate) fn flush_votes(&mut self, cx: &mut StepContext<'_>) {
        if !cx.may_vote() {
            // Votes that were queued before our seal or a suspension must not leave after it (E-4, D-15).
            return self.outgoing.clear();
        }
        // Our own Prepare vote may complete a certificate and queue a Commit vote that is due.
        while self.outgoing.deadline().is_some_and(|at| at <= cx.now) {
            let mut votes = Phase::Prepare.votes(&self.outgoing.prepare.take(cx));
            votes.retain(|(_, txid)| self.pool.contains(txid));
            let queued = self.outgoing.commit.take(cx);
            self.pool.prefetch_claims(queued.iter().copied());
            // Commit votes are checked only now, since a promise may have been made while they were queued.
            let payments: Vec<_> = queued.into_iter().filter_map(|txid| self.claim_commit(txid)).collect();
            votes.extend(payments.iter().map(|(txid, _)| (Phase::Commit, *txid)));
            if !payments.is_empty() {
                cx.record(Record::Committing { epoch: self.epoch, payments });
            }
            for chunk in votes.chunks(VOTES_PER_BATCH_MAX) {
                if let Some(batch) = cx.vote_for_payments(chunk.to_vec()) {
                    self.count_batch(&batch, cx);
                }
            }
        }
    }

    /// Returns the payments that our seal lists (E-4).
    pub(crate) fn seal_list(&self) -> Vec<Txid> {
        self.pool.listed().into_iter().skip(usize::from(is_broken(Mutation::SealOmitsCommit))).collect()
    }

    /// Returns whether a block may have an uncertified transaction: no conflicting payment that
    /// could still enter a block has our Commit vote or a certificate (B-11).
    pub(crate) fn may_settle_by_block(&self, transaction: &Transaction) -> bool {
        // A Commit vote whose payment has already lost a coin to a block no longer counts: that payment can never be
        // final, and must not block its other coins.
        let is_opposed = self.pool.committed_conflicts(transaction).any(|other| self.pool.is_listed(&other))
            || self.pool.conflicts(transaction).iter().any(|other| self.has_certificate(other));
        !is_opposed || is_broken(Mutation::PrevoteAgainstCommit)
    }

    /// Durably promises to cast no conflicting Commit vote until a block of this height is applied (B-11).
    pub fn promise<'a>(&mut self, transactions: impl Iterator<Item = &'a Transaction>, cx: &mut StepContext<'_>) {
        let promised: Vec<_> = transactions.flat_map(spends).collect();
        if !promised.is_empty() && cx.signing_index().is_some() {
            self.pool.promise(&promised);
            cx.record(Record::Promised(cx.chain.next_height(), promised));
        }
    }
}

/// Pairs each input of a transaction with its txid.
fn spends(transaction: &Transaction) -> impl Iterator<Item = (OutPoint, Txid)> {
    transaction.body.outpoints().map(|input| (*input, transaction.txid()))
}
