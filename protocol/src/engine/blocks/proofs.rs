//! Quorums of block votes that arrive together (`SPEC.md` R-16): proofs of lock, and commits.

use super::Blocks;
use crate::bft::Event as RoundEvent;
use crate::block::{BlockPhase, BlockVote, CommitSignature, Proposal};
use crate::bounds::STATUS_PROPOSALS_MAX;
use crate::engine::context::StepContext;
use crate::hash::BlockHash;
use crate::keys::{PublicKey, verify};
use crate::validator::{Round, ValidatorIndex};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A block and the round in which a quorum prevoted it.
pub(super) type ProofName = (Round, BlockHash);

impl Blocks {
    /// Handles the proof of lock in a re-proposal. A relaying peer may have corrupted it, so it
    /// counts only if all of it is valid.
    pub(super) fn take_proof_of(&mut self, proposal: &Proposal, cx: &mut StepContext<'_>) {
        let Some(valid_round) = proposal.valid_round.filter(|valid_round| *valid_round < proposal.round) else {
            return;
        };
        let block = proposal.block.header.hash();
        let is_known = self.rounds.agreement.has_prevote_quorum(valid_round, &block);
        let checks = || proposal.proof_checks(cx.chain.validators(), &cx.chain.genesis);
        if !is_known && checks().is_some_and(|checks| checks.iter().all(verify)) {
            self.take_proof((valid_round, block), proposal.proof.clone(), cx);
        }
    }

    /// Extracts prevote quorums from the votes of a status response. They may be the only way to
    /// learn why a validator is locked.
    pub(crate) fn take_proofs_among(&mut self, votes: &[BlockVote], cx: &mut StepContext<'_>) {
        let validators = cx.chain.validators();
        let about = (cx.chain.state.epoch, cx.chain.next_height(), BlockPhase::Prevote);
        let mut found: BTreeMap<ProofName, BTreeMap<ValidatorIndex, CommitSignature>> = BTreeMap::new();
        let is_prevote = |vote: &&BlockVote| (vote.epoch, vote.height, vote.phase) == about;
        for vote in votes.iter().filter(is_prevote).filter(|vote| self.rounds.is_near(vote.round)) {
            if let (Some(block), Some(validator)) = (vote.block, validators.index_of(&vote.voter)) {
                let entry = CommitSignature { validator, signature: vote.signature };
                found.entry((vote.round, block)).or_default().insert(validator, entry);
            }
        }
        for ((round, block), proof) in found {
            let is_quorum = validators.is_quorum(validators.weight_at(proof.keys().copied()));
            if is_quorum && !self.rounds.agreement.has_prevote_quorum(round, &block) {
                self.take_proof((round, block), proof.into_values().collect(), cx);
            }
        }
    }

    /// Handles a verified prevote quorum. It may contradict votes that an equivocating validator
    /// sent to this node.
    fn take_proof(&mut self, (round, block): ProofName, proof: Vec<CommitSignature>, cx: &mut StepContext<'_>) {
        self.compare_with_stored((round, BlockPhase::Prevote, block), &proof, cx);
        let voters = proof.iter().map(|entry| entry.validator).collect();
        self.rounds.proofs.insert((round, block), proof);
        self.rounds.advance(RoundEvent::PrevoteProof { round, block, voters });
    }

    /// Checks a quorum of votes against individually received ones, to detect equivocation.
    pub(super) fn compare_with_stored(
        &self,
        (round, phase, block): (Round, BlockPhase, BlockHash),
        votes: &[CommitSignature],
        cx: &mut StepContext<'_>,
    ) {
        for (index, stored) in self.rounds.votes_of(round, phase).filter(|(_, stored)| stored.block != Some(block)) {
            let entry = votes.binary_search_by_key(&index, |entry| entry.validator).ok();
            if let Some(CommitSignature { signature, .. }) = entry.and_then(|at| votes.get(at)) {
                cx.compare_block_votes(stored, &BlockVote { block: Some(block), signature: *signature, ..*stored });
            }
        }
    }

    /// Returns the prevotes of the latest quorum that this node knows of: the next proposer may
    /// lack it.
    pub(crate) fn latest_proof(&self, cx: &StepContext<'_>) -> Vec<BlockVote> {
        let proven = self.rounds.proofs.keys().copied();
        let latest = proven.chain(self.rounds.agreement.locks().valid).max_by_key(|(round, _)| *round);
        latest.map(|name| prevotes_of(name, &self.rounds.proof_of(name.0, name.1), cx).collect()).unwrap_or_default()
    }

    /// Returns one validator's stored proposals and block votes for the current and next
    /// heights (N-6).
    pub fn signed_by(&self, voter: &PublicKey, cx: &StepContext<'_>) -> (Vec<Proposal>, Vec<BlockVote>) {
        let ahead = &self.rounds.ahead;
        let held = self.rounds.candidates.values().rev().map(|candidate| candidate.proposal.as_ref());
        let proposals = held.chain(ahead.proposals.values()).filter(|proposal| proposal.proposer == *voter);
        let votes = self.rounds.votes.values().chain(ahead.votes.values()).filter(|vote| vote.voter == *voter);
        // Some votes are stored only inside proofs.
        let proven = self.rounds.proofs.iter().flat_map(|(name, proof)| prevotes_of(*name, proof, cx));
        let proven = proven.filter(|vote| vote.voter == *voter && !self.rounds.has_vote(vote));
        (proposals.take(STATUS_PROPOSALS_MAX).cloned().collect(), votes.copied().chain(proven).collect())
    }
}

/// Returns the entries of a proof as votes.
fn prevotes_of(
    (round, block): ProofName,
    proof: &[CommitSignature],
    cx: &StepContext<'_>,
) -> impl Iterator<Item = BlockVote> {
    let chain = cx.chain;
    let phase = BlockPhase::Prevote;
    let epoch = chain.state.epoch;
    let height = chain.next_height();
    proof.iter().filter_map(move |CommitSignature { validator, signature }| {
        let voter = chain.validators().at(*validator)?.key;
        Some(BlockVote { epoch, height, round, phase, block: Some(block), voter, signature: *signature })
    })
}
