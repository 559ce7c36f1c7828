//! Counts Prepare and Commit votes, acts on certificates, and requests lost votes
//! (`SPEC.md` F-3, F-4, F-6).

use super::{Payments, Stage};
use crate::bounds::{
    AHEAD_BATCH_VOTES_MAX, AHEAD_BATCHES_MAX, DEFERRED_VOTES_MAX, REQUEST_CERTIFICATES_MAX, SETTLED_VOTES_MAX,
    STATUS_BATCHES_BYTES_MAX, STATUS_BATCHES_MAX,
};
use crate::engine::api::{Destination, Effect, Offence, Path, Status};
use crate::engine::comparing::Unhashed;
use crate::engine::context::StepContext;
use crate::engine::peers::GOSSIP_GRACE_MS;
use crate::engine::{PeerTag, Record, Time, Usage, fitting};
use crate::finality::{Certified, Phase, VoteBatch};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::validator::ValidatorIndex;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;
use core::mem::take;

/// Time that a voter waits for finality before it requests votes, in milliseconds. Votes are sent only once, so a
/// lost one would otherwise delay the payment until a block has it.
const VOTER_TIMEOUT_MS: u64 = 400;
/// Time that a non-voting node waits, in milliseconds. It exceeds worldwide finality, so votes in
/// transit are not requested.
const FOLLOWER_TIMEOUT_MS: u64 = 2_000;

/// Vote batches that are kept apart from the tallies.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Batches {
    /// Counted batches of other validators that are not durable yet, oldest first.
    deferred: Vec<Arc<VoteBatch>>,
    deferred_votes: usize,
    /// Batches of the next epoch.
    pub ahead: Vec<Arc<VoteBatch>>,
    ahead_votes: usize,
    /// The newest batches of each voter, as long as a tally keeps them.
    newest: Unhashed<BTreeMap<ValidatorIndex, VecDeque<Weak<VoteBatch>>>>,
    /// The latest payments with our vote that blocks of this epoch have taken, oldest first.
    ///
    /// The ledger knows them too, but it may be lost and replaced with a snapshot, which names no payments. A peer
    /// that still holds such a vote would then seem to prove that our history is old (D-17).
    pub settled: Unhashed<VecDeque<Txid>>,
}

impl Batches {
    pub fn usage(&self) -> [Usage; 4] {
        let newest = self.newest.values().map(VecDeque::len).max().unwrap_or_default();
        [
            Usage::new("votes that are not durable yet", self.deferred_votes, DEFERRED_VOTES_MAX),
            Usage::new("vote batches of the next epoch", self.ahead.len(), AHEAD_BATCHES_MAX),
            Usage::new("votes in these", self.ahead_votes, AHEAD_BATCH_VOTES_MAX),
            Usage::new("newest vote batches of one validator", newest, STATUS_BATCHES_MAX),
        ]
    }

    pub(crate) fn note_settled(&mut self, txid: Txid) {
        if self.settled.len() >= SETTLED_VOTES_MAX {
            self.settled.pop_front();
        }
        self.settled.push_back(txid);
    }

    fn keep_ahead(&mut self, batch: Arc<VoteBatch>) {
        if self.ahead.len() < AHEAD_BATCHES_MAX && self.ahead_votes + batch.votes.len() <= AHEAD_BATCH_VOTES_MAX {
            self.ahead_votes += batch.votes.len();
            self.ahead.push(batch);
        }
    }

    fn note_newest(&mut self, voter: ValidatorIndex, batch: &Arc<VoteBatch>) {
        let newest = self.newest.entry(voter).or_default();
        newest.push_back(Arc::downgrade(batch));
        if newest.len() > STATUS_BATCHES_MAX {
            // Drop settled batches first, since the voter could still contradict the others.
            newest.retain(|batch| batch.strong_count() > 0);
            newest.drain(..newest.len().saturating_sub(STATUS_BATCHES_MAX));
        }
    }

    fn take_deferred(&mut self) -> Vec<Arc<VoteBatch>> {
        self.deferred_votes = 0;
        take(&mut self.deferred)
    }
}

impl Payments {
    /// Processes a batch whose signature was verified.
    pub(crate) fn on_vote_batch(&mut self, peer: Option<PeerTag>, batch: Arc<VoteBatch>, cx: &mut StepContext<'_>) {
        if !batch.has_valid_form() {
            return peer.into_iter().for_each(|peer| cx.effect(Effect::Penalty(peer, Offence::InvalidVote)));
        }
        // A vote of our key that we do not remember means an old vote history, or a second node with this key.
        // Signing on could contradict it (D-17).
        if cx.signer.is_own(&batch.voter) && batch.epoch >= self.epoch && !self.remembers_signing(&batch, cx) {
            cx.on_unknown_signature(batch.epoch);
        }
        if cx.chain.set_of(batch.epoch).is_none_or(|validators| validators.index_of(&batch.voter).is_none()) {
            return;
        }
        // Locks hold only within an epoch, so votes of two epochs must never add up to a quorum. The voter is
        // probably one block ahead of us.
        if batch.epoch != self.epoch && !is_broken(Mutation::OtherEpochsCount) {
            return self.batches.keep_ahead(batch);
        }
        let is_new = self.count_batch(&batch, cx);
        for (_, txid) in &batch.votes {
            if !self.pool.contains(txid) && !cx.chain.has_recent(txid) {
                cx.peers.want_voted(*txid, peer, cx.now.plus_ms(GOSSIP_GRACE_MS));
            }
        }
        // This includes recovery, since a later Commit vote may rest on the batch.
        if is_new && cx.own_index().is_some() && !cx.signer.is_suspended() {
            self.batches.deferred_votes += batch.votes.len();
            self.batches.deferred.push(batch);
        }
    }

    /// Returns whether the vote history accounts for a batch signed by our key (D-17).
    fn remembers_signing(&self, batch: &VoteBatch, cx: &mut StepContext<'_>) -> bool {
        let is_known = |(phase, txid): &(Phase, Txid)| {
            self.pool.tally(txid).zip(cx.own_index()).is_some_and(|(tally, own)| tally.has_voted(*phase, own))
                || self.pool.is_forgone(txid)
                || cx.chain.has_recent(txid)
                || cx.committed_at(txid).is_some()
        };
        batch.epoch == self.epoch && batch.votes.iter().all(is_known)
    }

    /// Counts the votes of a validator's batch (F-3). Returns whether any was new.
    pub(super) fn count_batch(&mut self, batch: &Arc<VoteBatch>, cx: &mut StepContext<'_>) -> bool {
        let Some(voter) = self.validators.index_of(&batch.voter) else { return false };
        let mut is_new = false;
        self.pool.prefetch_tallies(&batch.votes);
        for (phase, txid) in &batch.votes {
            if self.pool.tally(txid).is_none() {
                // A late vote for a payment that a block has would start a useless tally, which could push out
                // early votes.
                if cx.chain.has_recent(txid) {
                    continue;
                }
                self.remind_follower(*txid, cx);
            }
            let certified = self.pool.count(txid, batch, |tally| tally.count(*phase, batch, voter, &self.validators));
            if certified == Certified::Ignored {
                continue;
            }
            is_new = true;
            self.compare_vote(*phase, txid, voter, cx);
            if certified == Certified::Now || is_broken(Mutation::CommitWithoutCertificate) {
                self.on_certified(txid, *phase, cx);
            }
        }
        if is_new {
            self.batches.note_newest(voter, batch);
            self.pool.trim_early_votes();
        }
        is_new
    }

    /// Acts on the votes that arrived before a payment was admitted.
    pub(super) fn apply_early_votes(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        if self.pool.tally(txid).is_none() {
            return;
        }
        self.remind_follower(*txid, cx);
        for phase in [Phase::Prepare, Phase::Commit] {
            if self.is_certified(txid, phase) {
                self.on_certified(txid, phase, cx);
            }
        }
    }

    /// Acts on a certificate, whatever this node preferred or locked before (F-4).
    fn on_certified(&mut self, txid: &Txid, phase: Phase, cx: &mut StepContext<'_>) {
        let stage = if phase == Phase::Prepare { Stage::Prepared } else { Stage::Final };
        let has_advanced = self.pool.advance(txid, stage);
        // A proposal may wait for this certificate, even if the payment is not in the pool.
        self.has_new_data |= has_advanced || !self.pool.contains(txid);
        if !has_advanced {
            return;
        }
        let Some(entry) = self.pool.get(txid) else { return };
        // The parents are final for the voters (F-8), so any that is not final here has lost its votes.
        for parent in &entry.parents {
            if self.lacks_votes(parent) {
                self.reminders.insert((cx.now, *parent));
            }
        }
        if stage == Stage::Prepared {
            // We follow the certificate even if we are locked to the other spend. That spend can no longer get a
            // quorum, and Commit votes of all sides may be needed.
            self.pool.prefer(txid);
            cx.status(*txid, Status::Prepared);
            self.queue_commit(txid, cx);
        } else {
            let transaction = Arc::clone(&entry.transaction);
            let children = entry.children.clone();
            cx.status(*txid, Status::Final(Path::Votes));
            self.reject_conflicts(&transaction, cx);
            children.iter().for_each(|child| self.open_if_ready(child, cx.now));
        }
    }

    /// Ends a turn: gossips local transactions and, if the turn writes anyway, records the votes of
    /// others. These are thus durable no later than our Commit vote that rests on them (D-12).
    pub fn end_turn(&mut self, cx: &mut StepContext<'_>) {
        if !self.outbox.is_empty() {
            cx.effect(Effect::PublishTransactions(take(&mut self.outbox)));
        }
        if !cx.turn.is_volatile() || self.batches.deferred_votes >= DEFERRED_VOTES_MAX {
            let is_live = |batch: &Arc<VoteBatch>| batch.votes.iter().any(|(_, txid)| self.pool.tally(txid).is_some());
            cx.turn.record_first(self.batches.take_deferred().into_iter().filter(is_live).map(Record::Votes));
        }
        self.pool.trim_early_votes();
        self.pool.note_size();
        // Our own votes in this turn may have finalized payments, and so made room (P-6).
        if let Some(txid) = self.take_affordable(cx) {
            self.pool.schedule(txid, cx.now);
        }
        // Reminders of finished payments would wake the node for nothing.
        while self.reminders.first().is_some_and(|(_, txid)| !self.lacks_votes(txid)) {
            self.reminders.pop_first();
        }
    }

    fn lacks_votes(&self, txid: &Txid) -> bool {
        self.pool.get(txid).is_some_and(|entry| entry.stage < Stage::Final)
    }

    /// Returns as many of a validator's unsettled batches as fit a status, newest first (N-6).
    pub(crate) fn newest_of(&self, voter: ValidatorIndex) -> Vec<Arc<VoteBatch>> {
        let alive = self.batches.newest.get(&voter).into_iter().flatten().rev().filter_map(Weak::upgrade);
        fitting(alive, STATUS_BATCHES_BYTES_MAX).collect()
    }

    /// Forgets all votes; see [`Engine::forget_voters`](crate::engine::Engine::forget_voters).
    pub fn forget_voters(&mut self) {
        self.reminders.clear();
        self.batches.take_deferred();
        self.pool.forget_votes();
    }

    /// Sets a reminder for a payment that this node voted for.
    pub(super) fn remind_voter(&mut self, txid: Txid, now: Time) {
        self.reminders.insert((now.plus_ms(VOTER_TIMEOUT_MS), txid));
    }

    /// Sets a reminder for an admitted payment that may have votes, if this node does not vote.
    pub(super) fn remind_follower(&mut self, txid: Txid, cx: &StepContext<'_>) {
        if cx.signing_index().is_none() && self.pool.contains(&txid) {
            self.reminders.insert((cx.now.plus_ms(FOLLOWER_TIMEOUT_MS), txid));
        }
    }

    /// Requests the votes for payments that have not become final in time (F-6).
    pub(crate) fn request_lost_votes(&mut self, cx: &mut StepContext<'_>) {
        if cx.peers.votes_awaited_until().is_some_and(|until| until > cx.now) {
            return;
        }
        let timeout_ms = if cx.signing_index().is_some() { VOTER_TIMEOUT_MS } else { FOLLOWER_TIMEOUT_MS };
        let mut txids = Vec::new();
        while txids.len() < REQUEST_CERTIFICATES_MAX
            && let Some((_, txid)) = self.reminders.first().copied().filter(|(at, _)| *at <= cx.now)
        {
            self.reminders.pop_first();
            if self.lacks_votes(&txid) {
                self.reminders.insert((cx.now.plus_ms(timeout_ms), txid));
                txids.push(txid);
            }
        }
        if !txids.is_empty() {
            cx.request_certificates(txids, Destination::Any);
        }
    }
}
