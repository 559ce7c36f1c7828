//! Drives the [agreement](crate::bft::Agreement) on a height (`SPEC.md` R-*): signs its votes and
//! tracks its timeouts.

use super::Blocks;
use super::rounds::Task;
use crate::bft::{Action, Event as RoundEvent, Step, timeout_ms};
use crate::block::{BlockPhase, Proposal};
use crate::engine::api::{Effect, Event};
use crate::engine::context::StepContext;
use crate::engine::payments::Payments;
use crate::engine::{Record, Time};
use crate::hash::BlockHash;
use crate::validator::Round;
use alloc::sync::Arc;

impl Blocks {
    /// Revalidates candidates whose missing data may have arrived. Returns whether there is work
    /// to [run](Self::run).
    pub(crate) fn revalidate_if_due(&mut self, now: Time) -> bool {
        let is_due = !self.rounds.is_paused && self.rounds.revalidate_at.take_if(|at| *at <= now).is_some();
        if is_due {
            self.rounds.validate_candidates();
            // Keep requesting a decided block until it arrives.
            self.rounds.tasks.push_back(Task::Commit);
        }
        is_due
    }

    /// Starts the height if it is due. Returns whether there is work to [run](Self::run).
    pub(crate) fn start_if_due(&mut self, now: Time) -> bool {
        let is_due = !self.rounds.started && self.rounds.start_at <= now;
        if is_due {
            self.rounds.started = true;
            self.rounds.advance(RoundEvent::Start);
            self.rounds.validate_candidates();
        }
        is_due
    }

    /// Takes the next expired timeout. Returns whether there is work to [run](Self::run).
    pub(crate) fn take_timeout(&mut self, cx: &StepContext<'_>) -> bool {
        let rounds = &mut self.rounds;
        if !rounds.started || rounds.is_paused || rounds.decided.is_some() {
            return false;
        }
        let due = rounds.timeouts.iter().find(|(_, at)| **at <= cx.now).map(|(key, _)| *key);
        let Some((round, step)) = due else { return false };
        rounds.timeouts.remove(&(round, step));
        if step == Step::Propose
            && round == rounds.round()
            && !rounds.candidates.contains_key(&round)
            && let Some(proposer) = cx.chain.state.proposer(round)
        {
            self.attendance.note_proposer(proposer.key, true);
        }
        self.rounds.advance(RoundEvent::Timeout { round, step });
        true
    }

    /// Passes an event to the agreement and performs the resulting actions.
    pub(super) fn agree(&mut self, event: RoundEvent, payments: &mut Payments, cx: &mut StepContext<'_>) {
        if cx.signing_index().is_none() {
            self.rounds.agreement.follow(); // signing is disabled (D-15)
        }
        let before = self.rounds.round();
        let vote = match &event {
            RoundEvent::Vote { round, phase, voter, .. } => Some((*round, *phase, *voter)),
            _ => None,
        };
        for action in self.rounds.agreement.step(event) {
            self.act(action, payments, cx);
        }
        if let Some(vote) = vote.filter(|(round, ..)| !self.rounds.is_near(*round)) {
            // Drop the vote as the agreement did, since commits are built from stored votes.
            self.rounds.votes.remove(&vote);
        }
        if self.rounds.round() != before {
            cx.effect(Effect::Event(Event::Round { height: cx.chain.next_height(), round: self.rounds.round() }));
            self.rounds.validate_candidates();
        }
    }

    fn act(&mut self, action: Action, payments: &mut Payments, cx: &mut StepContext<'_>) {
        match action {
            Action::Propose { round, valid } => self.propose(round, valid, payments, cx),
            Action::Vote { round, phase, block } => self.vote(round, phase, block, payments, cx),
            Action::Schedule { round, step } => {
                let timeout_ms = self.timeout_ms(round, step, cx);
                self.rounds.timeouts.insert((round, step), cx.now.plus_ms(timeout_ms));
                if step == Step::Propose {
                    self.pacing.begin_round(round, timeout_ms, cx.now);
                }
            }
            Action::Decide { round, block } => {
                self.rounds.decided = Some((round, block));
                self.rounds.tasks.push_back(Task::Commit);
            }
            // Equivocation was already detected when the signed messages arrived.
            Action::Equivocation { .. } | Action::ProposalEquivocation { .. } => {}
        }
    }

    /// Returns the timeout of a step. A proposer that missed its last proposal gets only the
    /// vote timeout.
    fn timeout_ms(&self, round: Round, step: Step, cx: &StepContext<'_>) -> u64 {
        let proposer = cx.chain.state.proposer(round);
        let is_silent = proposer.is_some_and(|member| self.attendance.has_missed_proposal(&member.key));
        // Otherwise a validator that is offline would cost the long timeout in each of its rounds.
        if step != Step::Propose || is_silent {
            return timeout_ms(cx.tuning.vote_timeout_ms, round);
        }
        timeout_ms(cx.tuning.propose_timeout_ms, round).max(self.pacing.timeout_ms)
    }

    /// Casts a prevote or precommit.
    fn vote(
        &mut self,
        round: Round,
        phase: BlockPhase,
        block: Option<BlockHash>,
        payments: &mut Payments,
        cx: &mut StepContext<'_>,
    ) {
        let Some(index) = cx.signing_index() else { return };
        let prevote = self.rounds.votes.get(&(round, BlockPhase::Prevote, index));
        let is_recorded = prevote.is_some_and(|prevote| prevote.block == block);
        if !is_recorded && let Some(candidate) = block.and_then(|hash| self.rounds.candidate_of(hash)) {
            // Persist the block, so that it can be re-proposed or decided after a restart.
            let proposal = Arc::clone(&candidate.proposal);
            self.record_candidate(&proposal, payments, cx);
        }
        let height = cx.chain.next_height();
        let locks = self.rounds.agreement.locks();
        let Some(vote) = cx.vote_for_block((height, round, phase), block, locks) else { return };
        self.rounds.keep_vote(index, vote);
        if locks.valid != self.rounds.recorded_proof
            && let Some((round, hash)) = locks.valid
        {
            // Re-proposing the valid block after a restart requires its prevotes. They may
            // include the vote above, if that completed the quorum.
            self.rounds.recorded_proof = locks.valid;
            cx.record(Record::Prevotes(height, round, hash, self.rounds.proof_of(round, hash)));
        }
    }

    fn record_candidate(&mut self, proposal: &Arc<Proposal>, payments: &mut Payments, cx: &mut StepContext<'_>) {
        for txid in &proposal.block.txids {
            if payments.pool().contains(txid) {
                payments.record_body(txid, cx);
            } else if let Some(body) = self.body(txid) {
                cx.record(Record::Transaction(body));
            }
        }
        for seal in self.sealing.take_unrecorded(&proposal.block.closing) {
            cx.record(Record::Sealed(seal));
        }
        cx.record(Record::Proposal(Arc::clone(proposal)));
    }
}
