//! Finality votes and certificates (`SPEC.md` F-1…F-6): two phases of signed votes make a payment
//! irreversible. A seal ends a validator's votes in an epoch (E-4).

mod certificate;
mod seal;
mod tally;

pub use certificate::{Certificate, CertificateError, CertificateVote};
pub use seal::Seal;
pub(crate) use seal::seal_check;
pub use tally::{Certified, Tally};

use crate::bounds::VOTES_PER_BATCH_MAX;
use crate::codec::{Decode, Encode};
use crate::hash::{
    Domain, GenesisHash, MerklePath, MerkleRoot, Txid, hash_each, hash_of, path_among_leaves, root_of_leaves,
    signing_digest,
};
use crate::keys::{PublicKey, SecretKey, Signature, SignatureCheck, Signed};
use crate::validator::Epoch;
use alloc::vec::Vec;
use hashbrown::HashSet;

/// The two phases of finality (F-1).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// "I locked every input to this transaction."
    Prepare,
    /// "I hold a prepare certificate of this transaction."
    Commit,
}

impl Phase {
    /// Returns a vote of this phase for each of `txids`.
    #[must_use]
    pub fn votes(self, txids: &[Txid]) -> Vec<(Self, Txid)> {
        txids.iter().map(|txid| (self, *txid)).collect()
    }
}

/// Returns the digest that is signed for a batch of votes with this Merkle root (F-2); no vote
/// counts in another epoch (E-2).
fn vote_digest(genesis: &GenesisHash, epoch: Epoch, root: MerkleRoot) -> [u8; 32] {
    signing_digest(Domain::FinalityVote, genesis, &(epoch, root))
}

/// Returns the signed digest of a batch, computed from one vote and its Merkle path. Returns `None`
/// if the path is malformed.
#[must_use]
pub fn digest_from_vote(
    genesis: &GenesisHash,
    epoch: Epoch,
    vote: (Phase, Txid),
    path: &MerklePath,
) -> Option<[u8; 32]> {
    Some(vote_digest(genesis, epoch, path.root_from(leaf(&vote))?))
}

/// Returns a vote's Merkle leaf. It covers the phase, so a Prepare vote cannot pass for a Commit
/// vote.
fn leaf(vote: &(Phase, Txid)) -> [u8; 32] {
    hash_of(Domain::VoteLeaf, vote)
}

fn leaves(votes: &[(Phase, Txid)]) -> Vec<[u8; 32]> {
    hash_each(Domain::VoteLeaf, votes)
}

/// One validator's votes for many transactions under one signature (F-2).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct VoteBatch {
    /// Epoch of the votes.
    pub epoch: Epoch,
    /// The voter.
    pub voter: PublicKey,
    /// The votes, 1 to [`VOTES_PER_BATCH_MAX`] of them.
    pub votes: Vec<(Phase, Txid)>,
    /// Signature over the epoch and the Merkle root of `votes`.
    pub signature: Signature,
}

impl VoteBatch {
    /// Signs votes.
    #[must_use]
    pub fn sign(epoch: Epoch, votes: Vec<(Phase, Txid)>, key: &SecretKey, genesis: &GenesisHash) -> Self {
        let digest = vote_digest(genesis, epoch, root_of_leaves(leaves(&votes)));
        Self { epoch, voter: key.public(), votes, signature: key.sign(&digest) }
    }

    /// Returns whether the batch has an allowed number of votes and no duplicates (F-2).
    #[must_use]
    pub fn has_valid_form(&self) -> bool {
        let mut seen = HashSet::with_capacity(self.votes.len().min(VOTES_PER_BATCH_MAX));
        (1..=VOTES_PER_BATCH_MAX).contains(&self.votes.len()) && self.votes.iter().all(|vote| seen.insert(vote))
    }

    /// Returns the transactions that are voted for in `phase`.
    pub fn txids(&self, phase: Phase) -> impl Iterator<Item = &Txid> {
        self.votes.iter().filter(move |vote| vote.0 == phase).map(|(_, txid)| txid)
    }

    /// Returns the vote of `phase` for `txid` alone, with the Merkle path that ties it to the
    /// signature (F-5).
    #[must_use]
    pub fn cut_out(&self, phase: Phase, txid: &Txid) -> Option<CertificateVote> {
        let index = self.votes.iter().position(|vote| *vote == (phase, *txid))?;
        let path = path_among_leaves(leaves(&self.votes), index)?;
        Some(CertificateVote { voter: self.voter, path, signature: self.signature })
    }
}

impl Signed for VoteBatch {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        let digest = vote_digest(genesis, self.epoch, root_of_leaves(leaves(&self.votes)));
        checks.push(SignatureCheck { key: self.voter, digest, signature: self.signature });
    }
}
