//! Restores the current height after a restart (`SPEC.md` R-9, D-13), so that a validator resumes
//! without contradicting anything it signed.

use super::{Blocks, is_for_commit};
use crate::bft::{Agreement, Event as RoundEvent, Locks};
use crate::block::{BlockPhase, BlockVote, CommitSignature, Proposal};
use crate::engine::Record;
use crate::engine::api::Effect;
use crate::engine::context::StepContext;
use crate::engine::payments::Payments;
use crate::hash::{BlockHash, Txid};
use crate::keys::PublicKey;
use crate::ledger::ChainState;
use crate::transaction::Transaction;
use crate::validator::{Height, Round};
use crate::wire::Vote;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// This validator's agreement state for the current height, read from the journal.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct RestoredRounds {
    pub votes: Vec<BlockVote>,
    pub proposals: Vec<Arc<Proposal>>,
    pub locks: Locks,
    pub round: Round,
}

impl RestoredRounds {
    fn is_empty(&self) -> bool {
        self.votes.is_empty() && self.proposals.is_empty()
    }
}

impl Blocks {
    /// Restores the body of a transaction that only a proposal needs.
    pub(crate) fn restore_body(&mut self, txid: Txid, transaction: Arc<Transaction>) {
        self.rounds.bodies.insert(txid, transaction);
    }

    /// Restores a proposal that this validator made or voted for, with its transactions: the pool
    /// may have no room for them.
    pub(crate) fn restore_proposal(&mut self, proposal: Arc<Proposal>, payments: &Payments) {
        self.keep_bodies(&proposal.block.txids, payments);
        self.rounds.restored.proposals.push(proposal);
    }

    /// Restores one of our votes and the resulting locks.
    pub(crate) fn restore_vote(&mut self, vote: BlockVote, locks: Locks) {
        self.restore_round(vote.round);
        self.rounds.restored.votes.push(vote);
        self.rounds.restored.locks = locks;
    }

    /// Restores the proof of lock for a valid block.
    pub(crate) fn restore_proof(&mut self, round: Round, block: BlockHash, proof: Vec<CommitSignature>) {
        self.rounds.proofs.insert((round, block), proof);
    }

    /// Restores the round that this validator had reached.
    pub(crate) fn restore_round(&mut self, round: Round) {
        self.rounds.restored.round = self.rounds.restored.round.max(round);
    }

    /// Resumes the current height once all records are restored. A validator only follows until it
    /// has recovered its own signatures (D-18).
    pub fn start(&mut self, cx: &mut StepContext<'_>) {
        self.schedule_start(cx.chain, cx.now);
        if cx.signer.is_recovering() {
            self.count_own_precommits(cx);
        } else {
            self.rejoin(Vec::new(), cx);
        }
        if let Some(seal) = &self.sealing.own {
            cx.effect(Effect::PublishVote(Vote::Seal(seal.as_ref().clone())));
        }
        self.sealing.wake();
    }

    /// Counts our recorded precommits, and offers them to peers. Recovery may need the answer of a
    /// validator that waits for the block which they decide (D-16).
    fn count_own_precommits(&mut self, cx: &StepContext<'_>) {
        let votes: Vec<BlockVote> = self.rounds.restored.votes.iter().copied().filter(is_for_commit).collect();
        let Some((own, round)) = cx.own_index().zip(votes.iter().map(|vote| vote.round).max()) else { return };
        let schedule = cx.chain.state.proposer_schedule(cx.chain.next_height());
        self.rounds.agreement =
            Agreement::resume(schedule, Arc::clone(cx.chain.validators()), None, round, Locks::default());
        for vote in votes {
            self.rounds.keep_vote(own, vote);
            self.rounds.advance_vote(own, &vote);
        }
    }

    /// Returns the precommit of `own` for the last block, which no peer may have stored yet (D-16).
    pub(crate) fn last_precommit(&self, own: PublicKey, state: &ChainState) -> Option<Record> {
        let commit = self.last_commit.as_ref()?;
        let index = state.signers.validators.index_of(&own)?;
        let vote = BlockVote {
            epoch: state.signers.epoch,
            height: commit.height,
            round: commit.round,
            phase: BlockPhase::Precommit,
            block: Some(commit.block),
            voter: own,
            signature: commit.signatures.iter().find(|entry| entry.validator == index)?.signature,
        };
        Some(Record::BlockVote(vote, Locks::default()))
    }

    /// Joins the agreement after recovery (D-18), restarting it from the journal and the messages
    /// received since.
    pub(crate) fn take_part(&mut self, cx: &mut StepContext<'_>) {
        if self.rounds.decided.is_some() {
            return; // nothing left to sign at this height
        }
        let started = self.rounds.started;
        // Join the others in the round we followed during recovery.
        self.restore_round(self.rounds.round());
        let votes = self.rounds.votes.values();
        let others: Vec<BlockVote> = votes.filter(|vote| !cx.signer.is_own(&vote.voter)).copied().collect();
        for candidate in self.rounds.candidates.values_mut() {
            candidate.settled = false;
        }
        self.rounds.timeouts.clear();
        self.rounds.started = false;
        self.rejoin(others, cx);
        if started && !self.rounds.started {
            self.rounds.started = true;
            self.rounds.advance(RoundEvent::Start);
        }
        self.rounds.validate_candidates();
    }

    /// Restarts agreement on the current height from the journal and the other validators' votes.
    fn rejoin(&mut self, others: Vec<BlockVote>, cx: &mut StepContext<'_>) {
        assert!(!self.rounds.is_paused, "no job runs before the agreement is joined");
        let restored = core::mem::take(&mut self.rounds.restored);
        let is_new = restored.is_empty();
        let validators = cx.chain.validators();
        let schedule = cx.chain.state.proposer_schedule(cx.chain.next_height());
        self.rounds.agreement =
            Agreement::resume(schedule, Arc::clone(validators), cx.signing_index(), restored.round, restored.locks);
        for ((round, block), proof) in self.rounds.proofs.clone() {
            let voters = proof.iter().map(|entry| entry.validator).collect();
            self.rounds.advance(RoundEvent::PrevoteProof { round, block, voters });
        }
        for vote in restored.votes.into_iter().chain(others) {
            if let Some(index) = validators.index_of(&vote.voter) {
                self.rounds.keep_vote(index, vote);
                self.rounds.advance_vote(index, &vote);
            }
        }
        if is_new {
            return;
        }
        // Replay our proposals before starting, so that none is made twice. Replay those we
        // voted for before newer ones: a faulty proposer may send two, and we need the block we are
        // locked on.
        self.rounds.started = true;
        let rounds = restored.proposals.iter().map(|proposal| proposal.round);
        let heard: Vec<_> = rounds.filter_map(|round| self.rounds.candidates.remove(&round)).collect();
        let heard = heard.into_iter().map(|candidate| (candidate.from, candidate.proposal));
        for (from, proposal) in restored.proposals.into_iter().map(|proposal| (None, proposal)).chain(heard) {
            self.take_candidate(from, proposal, cx);
        }
        self.rounds.advance(RoundEvent::Start);
    }

    /// Returns the records of the current height that a restart needs (D-4), for the validator with
    /// the key `own`.
    pub fn live_records(&self, height: Height, own: &PublicKey, payments: &Payments) -> Vec<Record> {
        let mut records = Vec::new();
        // During recovery (D-18) the agreement only follows, so use the state from the journal.
        let restored = &self.rounds.restored;
        let locks = if restored.is_empty() { self.rounds.agreement.locks() } else { restored.locks };
        let own_votes = self.rounds.votes.values().filter(|vote| vote.voter == *own && !restored.votes.contains(vote));
        let votes: Vec<Record> = own_votes.chain(&restored.votes).map(|vote| Record::BlockVote(*vote, locks)).collect();
        let heard = self.rounds.candidates.values().map(|candidate| &candidate.proposal);
        let proposals: Vec<&Arc<Proposal>> = restored.proposals.iter().chain(heard).collect();
        if votes.is_empty() && proposals.iter().all(|proposal| proposal.proposer != *own) {
            return records;
        }
        let mut seen = BTreeSet::new();
        for proposal in proposals {
            for txid in &proposal.block.txids {
                // The pool records only what was voted for.
                if payments.pool().get(txid).is_none_or(|entry| !entry.recorded)
                    && seen.insert(*txid)
                    && let Some(body) = self.body(txid)
                {
                    records.push(Record::Transaction(body));
                }
            }
            records.push(Record::Proposal(Arc::clone(proposal)));
        }
        let proofs = self.rounds.proofs.keys().chain(locks.valid.iter());
        records.extend(
            proofs.map(|(round, block)| Record::Prevotes(height, *round, *block, self.rounds.proof_of(*round, *block))),
        );
        records.extend(votes);
        records.push(Record::Round(height, self.rounds.round().max(restored.round)));
        records
    }
}
