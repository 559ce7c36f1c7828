//! Prepare and Commit votes of an epoch (`SPEC.md` F-1…F-7): counting them, and certificates. Own
//! votes are cast in [`casting`](super::casting).

use super::Payments;
use super::casting::Outgoing;
use super::early_votes::EarlyVotes;
use super::pool::{Pool, Stage};
use crate::bounds::{
    AHEAD_BATCH_VOTES_MAX, AHEAD_BATCHES_MAX, DEFERRED_VOTES_MAX, LOSERS_MAX, STATUS_BATCHES_BYTES_MAX,
    STATUS_BATCHES_MAX,
};
use crate::engine::api::{Effect, Offence, Path, Status};
use crate::engine::comparing::Unhashed;
use crate::engine::context::StepContext;
use crate::engine::peers::GOSSIP_GRACE_MS;
use crate::engine::recent::Recent;
use crate::engine::{Kept, PeerTag, Record, Time, earlier, fitting};
use crate::finality::{Certificate, Certified, Phase, Tally, VoteBatch};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{OutPoint, Transaction};
use crate::validator::{Epoch, ValidatorIndex, ValidatorSet};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::{Arc, Weak};
use alloc::vec::Vec;

/// Votes and locks of one epoch.
#[derive(Clone, Debug, Hash)]
pub(super) struct Voting {
    epoch: Epoch,
    validators: Arc<ValidatorSet>,
    tallies: BTreeMap<Txid, Tally>,
    early: EarlyVotes,
    /// Transactions without whose certificates a block cannot be judged. Their votes are not
    /// forgotten until one is decided.
    needed: BTreeSet<Txid>,
    /// Outpoints that this validator locked in this epoch (F-1).
    locks: BTreeMap<OutPoint, Txid>,
    /// Whether a Commit vote waits until the next block is applied.
    pub commits_wait: bool,
    pub prepare: Outgoing,
    pub commit: Outgoing,
    losers: Recent<Txid, Txid>,
    /// Transactions that this validator voted for and that left the pool without a block. No record
    /// but their votes says so (D-17).
    forgone: BTreeSet<Txid>,
    /// Votes of others that are not durable yet, oldest first.
    deferred: Vec<Arc<VoteBatch>>,
    /// Number of votes in the deferred batches.
    deferred_votes: usize,
    /// Votes of the next epoch.
    ahead: Vec<Arc<VoteBatch>>,
    ahead_votes: usize,
    /// The newest batches of each voter, as long as a tally keeps them.
    newest: Unhashed<BTreeMap<ValidatorIndex, VecDeque<Weak<VoteBatch>>>>,
}

impl Voting {
    pub fn new(epoch: Epoch, validators: &Arc<ValidatorSet>) -> Self {
        Self {
            epoch,
            validators: Arc::clone(validators),
            tallies: BTreeMap::new(),
            early: EarlyVotes::default(),
            needed: BTreeSet::new(),
            locks: BTreeMap::new(),
            commits_wait: false,
            prepare: Outgoing::default(),
            commit: Outgoing::default(),
            losers: Recent::new(LOSERS_MAX),
            forgone: BTreeSet::new(),
            deferred: Vec::new(),
            deferred_votes: 0,
            ahead: Vec::new(),
            ahead_votes: 0,
            newest: Unhashed::default(),
        }
    }

    pub const fn epoch(&self) -> Epoch {
        self.epoch
    }

    /// Forgets all votes and locks, for an epoch that begins (E-7), and returns the votes of it
    /// that came before. Transactions that lost against a block have lost for good.
    pub fn begin_epoch(&mut self, epoch: Epoch, validators: &Arc<ValidatorSet>) -> Vec<Arc<VoteBatch>> {
        let ended = core::mem::replace(self, Self::new(epoch, validators));
        self.losers = ended.losers;
        self.prepare = ended.prepare;
        self.commit = ended.commit;
        self.clear_queues();
        ended.ahead
    }

    /// Forgets all votes of this epoch, and keeps what this node concluded from them.
    pub fn forget_voters(&mut self) {
        self.tallies.clear();
        self.deferred.clear();
        self.deferred_votes = 0;
    }

    pub fn kept(&self) -> impl Iterator<Item = Kept> {
        let newest = self.newest.values().map(VecDeque::len).max().unwrap_or_default();
        let others = [
            Kept::new("votes that are not durable yet", self.deferred_votes, DEFERRED_VOTES_MAX),
            Kept::new("vote batches of the next epoch", self.ahead.len(), AHEAD_BATCHES_MAX),
            Kept::new("votes in these", self.ahead_votes, AHEAD_BATCH_VOTES_MAX),
            Kept::new("newest vote batches of one validator", newest, STATUS_BATCHES_MAX),
            Kept::new("remembered losers of conflicts", self.losers.len(), LOSERS_MAX),
        ];
        self.early.kept().into_iter().chain(others)
    }

    /// Keeps a batch of the next epoch, if there is room.
    fn keep_ahead(&mut self, batch: Arc<VoteBatch>) {
        let votes = self.ahead_votes + batch.votes.len();
        if self.ahead.len() < AHEAD_BATCHES_MAX && votes <= AHEAD_BATCH_VOTES_MAX {
            self.ahead_votes = votes;
            self.ahead.push(batch);
        }
    }

    fn note_newest(&mut self, voter: ValidatorIndex, batch: &Arc<VoteBatch>) {
        let newest = self.newest.entry(voter).or_default();
        newest.push_back(Arc::downgrade(batch));
        if newest.len() > STATUS_BATCHES_MAX {
            // Batches whose transactions are all in blocks go first: open ones show what the voter
            // must not contradict.
            newest.retain(|batch| batch.strong_count() > 0);
        }
        if newest.len() > STATUS_BATCHES_MAX {
            newest.pop_front();
        }
    }

    /// Returns the newest batches of a voter that still matter, newest first, as many as fit (N-6).
    pub fn newest_of(&self, voter: ValidatorIndex) -> Vec<Arc<VoteBatch>> {
        let alive = self.newest.get(&voter).into_iter().flatten().rev().filter_map(Weak::upgrade);
        fitting(alive, STATUS_BATCHES_BYTES_MAX).collect()
    }

    /// Returns whether a validator voted for a transaction in either phase, as far as votes are
    /// kept.
    fn has_voted(&self, txid: &Txid, voter: ValidatorIndex) -> bool {
        let phases = [Phase::Prepare, Phase::Commit];
        self.tally(txid).is_some_and(|tally| phases.iter().any(|phase| tally.has_voted(*phase, voter)))
    }

    /// Returns the transactions that a validator voted for in either phase, as far as votes are
    /// kept.
    pub fn voted_by(&self, voter: ValidatorIndex) -> BTreeSet<Txid> {
        self.tallies.keys().filter(|txid| self.has_voted(txid, voter)).copied().collect()
    }

    pub fn tally(&self, txid: &Txid) -> Option<&Tally> {
        self.tallies.get(txid)
    }

    /// Returns whether a certificate of `phase` is at hand.
    pub fn is_certified(&self, txid: &Txid, phase: Phase) -> bool {
        self.tally(txid).is_some_and(|tally| self.validators.is_quorum(tally.weight(phase)))
    }

    /// Returns the proof that a transaction is final, if its votes are here (F-5).
    pub fn certificate(&self, txid: &Txid) -> Option<Certificate> {
        self.tally(txid)?.certificate(txid, self.epoch, &self.validators)
    }

    /// Returns the batches that cover any of `txids`, each once; `votes_max` votes for them are
    /// looked at.
    pub fn batches_of(&self, txids: &[Txid], votes_max: usize) -> Vec<Arc<VoteBatch>> {
        let mut found: BTreeSet<*const VoteBatch> = BTreeSet::new();
        let tallies = txids.iter().filter_map(|txid| self.tally(txid));
        let batches = tallies.flat_map(Tally::all_batches);
        batches.take(votes_max).filter(|batch| found.insert(Arc::as_ptr(batch))).cloned().collect()
    }

    /// Returns the transaction that won against `txid`, if that has lost.
    pub fn winner_over(&self, txid: &Txid) -> Option<Txid> {
        self.losers.get(txid).copied()
    }

    pub fn note_loser(&mut self, txid: Txid, winner: Txid) {
        self.losers.insert(txid, winner);
    }

    pub fn deadline(&self) -> Option<Time> {
        earlier(self.prepare.deadline(), self.commit.deadline())
    }

    pub const fn locks(&self) -> &BTreeMap<OutPoint, Txid> {
        &self.locks
    }

    /// Locks an outpoint (F-1): never twice to different transactions within an epoch.
    pub fn lock(&mut self, outpoint: OutPoint, txid: Txid) {
        self.locks.entry(outpoint).or_insert(txid);
    }

    /// Forgets the votes for a committed transaction, unless they may yet contradict others,
    /// and the locks on its inputs.
    pub fn settle(&mut self, txid: &Txid, transaction: &Transaction, has_conflict: bool) {
        if has_conflict {
            self.leave_pool(*txid);
        } else {
            self.tallies.remove(txid);
            self.early.remove(txid);
        }
        for input in transaction.body.outpoints() {
            self.locks.remove(input);
        }
    }

    /// Keeps the votes for a transaction that left the pool without a block, like those for one
    /// whose body never came.
    pub fn leave_pool(&mut self, txid: Txid) {
        self.early.remove(&txid);
        if let Some(tally) = self.tallies.get(&txid).filter(|_| !self.needed.contains(&txid)) {
            tally.all_batches().for_each(|batch| self.early.add(txid, batch));
        }
    }

    /// Keeps the votes for transactions without whose certificates a block cannot be judged,
    /// whatever others are said.
    pub fn need(&mut self, txids: &[Txid]) {
        txids.iter().for_each(|txid| self.early.remove(txid));
        self.needed.extend(txids);
    }

    /// Notes that a block was decided: those votes are like all others again.
    pub fn end_height(&mut self, pool: &Pool) {
        for txid in core::mem::take(&mut self.needed) {
            if !pool.contains(&txid) {
                self.leave_pool(txid);
            }
        }
    }

    /// Remembers own votes for a transaction that leaves the pool without a block (D-17).
    pub fn note_forgone(&mut self, txid: &Txid, own: ValidatorIndex) {
        if self.has_voted(txid, own) {
            self.forgone.insert(*txid);
        }
    }

    pub fn restore_forgone(&mut self, txids: Vec<Txid>) {
        self.forgone.extend(txids);
    }

    /// Drops own votes that wait to leave.
    pub fn clear_queues(&mut self) {
        self.prepare.clear();
        self.commit.clear();
    }

    /// Returns the records of locks and of forgone transactions that a restart needs (D-4).
    pub fn live_records(&self) -> impl Iterator<Item = Record> {
        let epoch = self.epoch;
        let locks: Vec<_> = self.locks.iter().map(|(outpoint, txid)| (*outpoint, *txid)).collect();
        let locks = (!locks.is_empty()).then_some(Record::Locked { epoch, locks });
        let txids: Vec<Txid> = self.forgone.iter().copied().collect();
        locks.into_iter().chain((!txids.is_empty()).then_some(Record::Forgone { epoch, txids }))
    }
}

impl Payments {
    /// Counts a batch whose signature was checked; keeps it if it taught anything.
    pub fn on_vote_batch(&mut self, peer: Option<PeerTag>, batch: Arc<VoteBatch>, cx: &mut StepContext<'_>) {
        if !batch.has_valid_form() {
            if let Some(peer) = peer {
                cx.effect(Effect::Penalty(peer, Offence::InvalidVote));
            }
            return;
        }
        self.recognize_batch(&batch, cx);
        let Some(validators) = cx.chain.set_of(batch.epoch) else { return };
        let Some(voter) = validators.index_of(&batch.voter) else { return };
        if batch.epoch != self.voting.epoch && !is_broken(Mutation::OtherEpochsCount) {
            return self.voting.keep_ahead(batch);
        }
        let is_new = self.count_votes(&batch, voter, cx);
        for (_, txid) in &batch.votes {
            if !self.pool.contains(txid) && !cx.chain.has_recent(txid) {
                cx.peers.want_voted(*txid, peer, cx.now.plus_ms(GOSSIP_GRACE_MS));
            }
        }
        // Also during recovery: a Commit vote may rest on them afterwards.
        if is_new && cx.own_index().is_some() && !cx.signer.is_suspended() {
            self.voting.deferred_votes += batch.votes.len();
            self.voting.deferred.push(batch);
        }
    }

    /// Checks that the history contains a vote batch of the own key (D-17).
    fn recognize_batch(&self, batch: &VoteBatch, cx: &mut StepContext<'_>) {
        if !cx.signer.is_own(&batch.voter) || batch.epoch < self.voting.epoch {
            return;
        }
        let own = cx.own_index();
        for (phase, txid) in &batch.votes {
            let has_voted = |own| self.voting.tally(txid).is_some_and(|tally| tally.has_voted(*phase, own));
            let is_known = batch.epoch == self.voting.epoch
                && (own.is_some_and(has_voted)
                    || self.voting.forgone.contains(txid)
                    || cx.chain.has_recent(txid)
                    || cx.committed_at(txid).is_some());
            if !is_known {
                return cx.on_unknown_signature(batch.epoch);
            }
        }
    }

    /// Makes the votes of others durable together with the next record (D-12): in time for the own
    /// Commit vote that rests on them, without a commit of their own. Votes for settled
    /// transactions are needed no more.
    pub fn record_deferred(&mut self, cx: &mut StepContext<'_>) {
        if cx.turn.is_volatile() && self.voting.deferred_votes < DEFERRED_VOTES_MAX {
            return;
        }
        self.voting.deferred_votes = 0;
        let deferred = core::mem::take(&mut self.voting.deferred);
        let is_live = |batch: &Arc<VoteBatch>| batch.votes.iter().any(|(_, txid)| self.voting.tally(txid).is_some());
        cx.turn.record_first(deferred.into_iter().filter(is_live).map(Record::Votes));
    }

    /// Counts every vote of a batch, if it is a validator's (F-3).
    pub(super) fn count_batch(&mut self, batch: &Arc<VoteBatch>, cx: &mut StepContext<'_>) {
        if let Some(voter) = self.voting.validators.index_of(&batch.voter) {
            self.count_votes(batch, voter, cx);
        }
    }

    /// Counts every vote of a batch of validator number `voter`. Returns whether any was new.
    fn count_votes(&mut self, batch: &Arc<VoteBatch>, voter: ValidatorIndex, cx: &mut StepContext<'_>) -> bool {
        let validators = Arc::clone(&self.voting.validators);
        let mut is_new = false;
        for (phase, txid) in &batch.votes {
            let certified = match self.voting.tallies.get_mut(txid) {
                Some(tally) => tally.count(*phase, batch, voter, &validators),
                None if cx.chain.has_recent(txid) => continue,
                None => {
                    if self.pool.contains(txid) {
                        self.look_after(*txid, cx);
                    }
                    self.voting.tallies.entry(*txid).or_default().count(*phase, batch, voter, &validators)
                }
            };
            if certified != Certified::Ignored {
                is_new = true;
                if !self.pool.contains(txid) && !self.voting.needed.contains(txid) {
                    self.voting.early.add(*txid, batch);
                }
                // X-3, before the loser of a conflict is dropped.
                self.compare_votes((*phase, txid), batch, voter, cx);
            }
            if certified == Certified::Now
                || (certified == Certified::No && is_broken(Mutation::CommitWithoutCertificate))
            {
                self.on_certified(txid, *phase, cx);
            }
        }
        if is_new {
            self.voting.note_newest(voter, batch);
            self.trim_early();
        }
        is_new
    }

    /// Forgets the oldest votes for transactions that are not in the pool, if there are too many.
    pub fn trim_early(&mut self) {
        while let Some(oldest) = self.voting.early.take_surplus() {
            if !self.commits.open().contains(&oldest) {
                self.voting.tallies.remove(&oldest);
            }
        }
    }

    /// Applies the certificates of votes that came before the body.
    pub(super) fn count_early_votes(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        self.voting.early.remove(txid);
        for phase in [Phase::Prepare, Phase::Commit] {
            if self.voting.is_certified(txid, phase) {
                self.on_certified(txid, phase, cx);
            }
        }
    }

    fn on_certified(&mut self, txid: &Txid, phase: Phase, cx: &mut StepContext<'_>) {
        let Some(stage) = self.pool.get(txid).map(|entry| entry.stage) else {
            self.has_news = true; // A proposal may have waited for it.
            return;
        };
        match phase {
            Phase::Prepare if stage < Stage::Prepared => self.on_prepared(txid, cx),
            Phase::Commit if stage < Stage::Final => self.on_final(txid, cx),
            _ => {}
        }
    }

    /// Votes Commit for a transaction that has a prepare certificate (F-4), whatever this node
    /// preferred.
    fn on_prepared(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        self.pool.set_stage(txid, Stage::Prepared);
        self.pool.prefer(txid);
        self.has_news = true;
        cx.status(*txid, Status::Prepared);
        self.queue_commit(txid, cx);
    }

    /// Rejects the transactions that conflict with one that has a finality certificate (F-4).
    fn on_final(&mut self, txid: &Txid, cx: &mut StepContext<'_>) {
        self.pool.set_stage(txid, Stage::Final);
        self.has_news = true;
        cx.status(*txid, Status::Final(Path::Votes));
        let Some(entry) = self.pool.get(txid) else { return };
        let (transaction, children) = (Arc::clone(&entry.transaction), entry.children.clone());
        self.reject_conflicts(txid, &transaction, cx);
        self.release_children(&children, cx);
    }
}
