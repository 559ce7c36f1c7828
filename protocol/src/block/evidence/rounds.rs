//! Contradictions within a round of block agreement (`SPEC.md` ).

use super::super::proposal::proposal_digest;
use super::super::{BlockPhase, BlockVote, Proposal};
use super::ordered;
use crate::codec::{Decode, Encode};
use crate::hash::{BlockHash, GenesisHash};
use crate::keys::{PublicKey, Signature, SignatureCheck, Signed};
use crate::validator::{Epoch, Height, Round};
use alloc::vec::Vec;

/// Two votes of one voter, epoch, height, round and phase for different blocks.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct TwoBlockVotes {
    /// The validator that voted twice.
    pub voter: PublicKey,
    /// Epoch of both messages.
    pub epoch: Epoch,
    /// Height of both messages.
    pub height: Height,
    /// Round of both messages.
    pub round: Round,
    /// Phase of both votes.
    pub phase: BlockPhase,
    /// The two votes, sorted by `block`, with `None` first.
    pub sides: [VoteSide; 2],
}

/// One of two block votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct VoteSide {
    /// The block, or `None` for nil.
    pub block: Option<BlockHash>,
    /// Signature of the vote.
    pub signature: Signature,
}

impl TwoBlockVotes {
    /// Builds evidence from two votes, if they contradict each other.
    #[must_use]
    pub fn of(one: &BlockVote, other: &BlockVote) -> Option<Self> {
        let place = |vote: &BlockVote| (vote.voter, vote.epoch, vote.height, vote.round, vote.phase);
        if place(one) != place(other) {
            return None;
        }
        let side = |vote: &BlockVote| VoteSide { block: vote.block, signature: vote.signature };
        let sides = ordered(side(one), side(other), |side| side.block)?;
        let BlockVote { voter, epoch, height, round, phase, .. } = *one;
        Some(Self { voter, epoch, height, round, phase, sides })
    }
}

impl Signed for TwoBlockVotes {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        let Self { voter, epoch, height, round, phase, .. } = *self;
        for VoteSide { block, signature } in self.sides {
            BlockVote { epoch, height, round, phase, block, voter, signature }.signature_checks(genesis, checks);
        }
    }
}

/// Two proposals of one proposer, epoch, height and round with different blocks or valid rounds.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct TwoProposals {
    /// The validator that proposed twice.
    pub proposer: PublicKey,
    /// Epoch of both messages.
    pub epoch: Epoch,
    /// Height of both messages.
    pub height: Height,
    /// Round of both messages.
    pub round: Round,
    /// The two proposals, sorted by `valid_round` (`None` first), then by `block`.
    pub sides: [ProposalSide; 2],
}

/// The signed fields of one of two conflicting proposals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct ProposalSide {
    /// The earlier round in which a quorum prevoted the block, if the proposer says so.
    pub valid_round: Option<Round>,
    /// The block.
    pub block: BlockHash,
    /// Signature of the proposal.
    pub signature: Signature,
}

impl TwoProposals {
    /// Builds evidence from two proposals, if they contradict each other. Proofs of lock are
    /// ignored, since the proposer does not sign them.
    #[must_use]
    pub fn of(one: &Proposal, other: &Proposal) -> Option<Self> {
        let place = |proposal: &Proposal| {
            let header = &proposal.block.header;
            (proposal.proposer, header.epoch, header.height, proposal.round)
        };
        if place(one) != place(other) {
            return None;
        }
        let side = |proposal: &Proposal| ProposalSide {
            valid_round: proposal.valid_round,
            block: proposal.block.header.hash(),
            signature: proposal.signature,
        };
        let sides = ordered(side(one), side(other), Self::says)?;
        let (proposer, epoch, height, round) = place(one);
        Some(Self { proposer, epoch, height, round, sides })
    }

    pub(super) const fn says(side: &ProposalSide) -> (Option<Round>, BlockHash) {
        (side.valid_round, side.block)
    }
}

impl Signed for TwoProposals {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        for side in &self.sides {
            let place = (self.epoch, self.height, self.round);
            let digest = proposal_digest(place, side.valid_round, side.block, genesis);
            checks.push(SignatureCheck { key: self.proposer, digest, signature: side.signature });
        }
    }
}
