//! Prevotes and precommits (`SPEC.md` B-3).

use crate::codec::{Decode, Encode};
use crate::hash::{BlockHash, Domain, GenesisHash, signing_digest};
use crate::keys::{PublicKey, SecretKey, Signature, SignatureCheck, Signed};
use crate::validator::{Epoch, Height, Round};
use alloc::vec::Vec;

/// The two vote phases of a round.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum BlockPhase {
    /// "This proposal is acceptable to me."
    Prevote,
    /// "A quorum prevoted this."
    Precommit,
}

/// Returns the digest that is signed for a [`BlockVote`] with these fields.
pub(super) fn vote_digest(
    fields: (Epoch, Height, Round, BlockPhase, Option<BlockHash>),
    genesis: &GenesisHash,
) -> [u8; 32] {
    signing_digest(Domain::BlockVote, genesis, &fields)
}

/// A signed prevote or precommit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct BlockVote {
    /// Epoch of the height.
    pub epoch: Epoch,
    /// Height voted on.
    pub height: Height,
    /// Round voted in.
    pub round: Round,
    /// Prevote or precommit.
    pub phase: BlockPhase,
    /// The block, or none ("nil").
    pub block: Option<BlockHash>,
    /// The voter.
    pub voter: PublicKey,
    /// Its signature.
    pub signature: Signature,
}

impl BlockVote {
    /// Signs a vote.
    #[must_use]
    pub fn sign(
        epoch: Epoch,
        height: Height,
        round: Round,
        phase: BlockPhase,
        block: Option<BlockHash>,
        key: &SecretKey,
        genesis: &GenesisHash,
    ) -> Self {
        let digest = vote_digest((epoch, height, round, phase, block), genesis);
        Self { epoch, height, round, phase, block, voter: key.public(), signature: key.sign(&digest) }
    }
}

impl Signed for BlockVote {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        let digest = vote_digest((self.epoch, self.height, self.round, self.phase, self.block), genesis);
        checks.push(SignatureCheck { key: self.voter, digest, signature: self.signature });
    }
}
