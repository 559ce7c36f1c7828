//! Proposals (`SPEC.md` B-2).

use super::{BlockPhase, BlockVote, CommitSignature, CompactBlock, Header};
use crate::bounds::VALIDATORS_MAX;
use crate::codec::{Decode, Encode};
use crate::hash::{BlockHash, Domain, GenesisHash, signing_digest};
use crate::keys::{PublicKey, SecretKey, Signature, SignatureCheck, Signed};
use crate::validator::{Epoch, Height, Round, ValidatorSet};
use alloc::vec::Vec;

/// A signed proposal of a block for one round.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Proposal {
    /// Round of the proposal. The height is in the block's header.
    pub round: Round,
    /// The earlier round in which a quorum prevoted this block, if it is a re-proposal.
    pub valid_round: Option<Round>,
    /// Proof of lock: a quorum's prevotes for this block in `valid_round`, sorted by
    /// validator. Empty for a new block. Not covered by the proposer's signature.
    pub proof: Vec<CommitSignature>,
    /// The block.
    pub block: CompactBlock,
    /// The proposer of this round; differs from the header's proposer in a re-proposal.
    pub proposer: PublicKey,
    /// The proposer's signature.
    pub signature: Signature,
}

impl Proposal {
    /// Signs a proposal of a new block, or a re-proposal with its proof of lock.
    #[must_use]
    pub fn sign(
        round: Round,
        valid: Option<(Round, Vec<CommitSignature>)>,
        block: CompactBlock,
        key: &SecretKey,
        genesis: &GenesisHash,
    ) -> Self {
        let (valid_round, proof) = valid.map_or((None, Vec::new()), |(round, proof)| (Some(round), proof));
        let mut proposal =
            Self { round, valid_round, proof, block, proposer: key.public(), signature: Signature([0; 64]) };
        proposal.signature = key.sign(&proposal.digest(genesis));
        proposal
    }

    /// Returns whether the block matches its signed header and the proof is within its size
    /// limit (B-2). Honest nodes forward only well-formed proposals.
    #[must_use]
    pub fn is_well_formed(&self) -> bool {
        let proof_max = if self.valid_round.is_some() { VALIDATORS_MAX } else { 0 };
        self.proof.len() <= proof_max && self.block.matches_header()
    }

    /// Returns the signature checks for the proof of lock, or `None` if it is not a sorted quorum
    /// of `validators`. A new block needs no proof.
    #[must_use]
    pub fn proof_checks(&self, validators: &ValidatorSet, genesis: &GenesisHash) -> Option<Vec<SignatureCheck>> {
        let mut checks = Vec::new();
        let Some(round) = self.valid_round else { return Some(checks) };
        let weight = validators.weight_at(self.proof.iter().map(|entry| entry.validator));
        let is_sorted = self.proof.is_sorted_by(|left, right| left.validator < right.validator);
        if !is_sorted || !validators.is_quorum(weight) {
            return None;
        }
        let Header { epoch, height, .. } = self.block.header;
        let phase = BlockPhase::Prevote;
        let block = Some(self.block.header.hash());
        for CommitSignature { validator, signature } in &self.proof {
            let voter = validators.at(*validator)?.key;
            let signature = *signature;
            BlockVote { epoch, height, round, phase, block, voter, signature }.signature_checks(genesis, &mut checks);
        }
        Some(checks)
    }

    fn digest(&self, genesis: &GenesisHash) -> [u8; 32] {
        let header = &self.block.header;
        proposal_digest((header.epoch, header.height, self.round), self.valid_round, header.hash(), genesis)
    }
}

/// Returns the digest that is signed for a proposal with these parts (B-2).
pub(super) fn proposal_digest(
    (epoch, height, round): (Epoch, Height, Round),
    valid_round: Option<Round>,
    block: BlockHash,
    genesis: &GenesisHash,
) -> [u8; 32] {
    signing_digest(Domain::Proposal, genesis, &(epoch, height, round, valid_round, block))
}

impl Signed for Proposal {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        checks.push(SignatureCheck { key: self.proposer, digest: self.digest(genesis), signature: self.signature });
    }
}
