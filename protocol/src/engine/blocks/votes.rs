//! Handles incoming prevotes and precommits (`SPEC.md` R-1, B-14).

use super::Blocks;
use crate::block::{BlockPhase, BlockVote, CommitSignature, CommittedBlock};
use crate::engine::PeerTag;
use crate::engine::context::StepContext;
use crate::validator::Height;

impl Blocks {
    /// Handles a prevote or precommit whose signature is verified.
    pub(crate) fn on_block_vote(&mut self, from: Option<PeerTag>, vote: BlockVote, cx: &mut StepContext<'_>) {
        self.recognize_vote(&vote, cx);
        let state = &cx.chain.state;
        let height = cx.chain.next_height();
        if vote.height == state.height {
            return self.add_late_precommit(&vote, cx);
        }
        let Some(validators) = cx.chain.set_of(vote.epoch) else { return };
        let Some(index) = validators.index_of(&vote.voter) else { return };
        if vote.height > height {
            if vote.height == height.next()
                && let Some(first) = self.rounds.ahead.keep_vote(index, vote)
            {
                cx.compare_block_votes(&first, &vote);
            }
            if let Some(peer) = from {
                // A validator that votes on a height has decided the previous one.
                cx.peers.hint(Height(vote.height.0 - 1), peer, cx.now);
            }
            return;
        }
        if vote.height < height || vote.epoch != state.epoch {
            return;
        }
        if self.rounds.is_paused && !self.rounds.is_near(vote.round) {
            return; // only the agreement can bound such votes; a status repeats them (N-22)
        }
        // Votes that the agreement counts must be kept: commits are made of them.
        match self.rounds.keep_vote(index, vote) {
            Some(first) => cx.compare_block_votes(&first, &vote),
            None => self.rounds.advance_vote(index, &vote),
        }
    }

    /// Adds a precommit that arrived after the decision, since it still earns a reward (B-6). Uses
    /// the last block's validator set, which may belong to the previous epoch.
    fn add_late_precommit(&mut self, vote: &BlockVote, cx: &mut StepContext<'_>) {
        let signers = &cx.chain.state.signers;
        if signers.epoch != vote.epoch {
            return;
        }
        let Some(index) = signers.validators.index_of(&vote.voter) else { return };
        let Some(commit) = &mut self.last_commit else { return };
        if vote.phase != BlockPhase::Precommit || vote.round != commit.round {
            return;
        }
        match commit.signatures.binary_search_by_key(&index, |entry| entry.validator) {
            Err(at) if vote.block == Some(commit.block) => {
                commit.signatures.insert(at, CommitSignature { validator: index, signature: vote.signature });
            }
            Ok(at) => {
                let Some(entry) = commit.signatures.get(at) else { return };
                let counted = BlockVote { block: Some(commit.block), signature: entry.signature, ..*vote };
                cx.compare_block_votes(&counted, vote);
            }
            _ => {}
        }
    }

    /// Checks that a block vote signed by our key is in the vote history (D-17).
    fn recognize_vote(&self, vote: &BlockVote, cx: &mut StepContext<'_>) {
        let is_live = vote.height >= cx.chain.next_height() && vote.epoch >= cx.chain.state.epoch;
        if cx.signer.is_own(&vote.voter) && is_live && !self.rounds.has_vote(vote) {
            cx.on_unknown_signature(vote.epoch);
        }
    }

    /// Checks that our precommit in a decided block's commit is in the vote history (D-17). Unknown
    /// precommits are expected in blocks older than the current suspension.
    pub(crate) fn recognize_commit(&self, block: &CommittedBlock, cx: &mut StepContext<'_>) {
        let commit = &block.commit;
        let epoch = cx.chain.state.epoch;
        let Some((own, voter)) = cx.own_index().zip(cx.signer.public()) else { return };
        let Some(entry) = commit.signatures.iter().find(|entry| entry.validator == own) else { return };
        let vote = BlockVote {
            epoch,
            height: commit.height,
            round: commit.round,
            phase: BlockPhase::Precommit,
            block: Some(commit.block),
            voter,
            signature: entry.signature,
        };
        if !cx.signer.may_have_signed_at(block.block.header.time_ms) && !self.rounds.has_vote(&vote) {
            cx.on_unknown_signature(epoch);
        }
    }
}
