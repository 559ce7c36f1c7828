//! The proof that a block was decided (`SPEC.md` B-3).

use super::vote::vote_digest;
use super::{BlockPhase, Header};
use crate::codec::{Decode, Encode};
use crate::hash::{BlockHash, Domain, GenesisHash, Hash, hash_of};
use crate::keys::{Signature, SignatureCheck, verify};
use crate::validator::{Epoch, Height, Round, Validator, ValidatorIndex, ValidatorSet, Weight};
use alloc::vec::Vec;

/// One precommit of a [`Commit`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct CommitSignature {
    /// Position in the validator set of the block's epoch.
    pub validator: ValidatorIndex,
    /// Signature of the precommit.
    pub signature: Signature,
}

/// Proof that a quorum precommitted a block in one round (B-3).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Commit {
    /// Height of the block.
    pub height: Height,
    /// Round in which it was decided.
    pub round: Round,
    /// The block.
    pub block: BlockHash,
    /// Precommits, in strictly ascending order of validator.
    pub signatures: Vec<CommitSignature>,
}

/// An error from verifying a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// Validators are not sorted and unique.
    #[error("validators are not sorted and unique")]
    Order,
    /// No validator has this position.
    #[error("no validator has position {0}")]
    NotValidator(ValidatorIndex),
    /// A signature is invalid.
    #[error("the signature of validator {0} is invalid")]
    Signature(ValidatorIndex),
    /// The precommits are not a quorum.
    #[error("precommits of weight {found} where {needed} is needed")]
    NoQuorum {
        /// Weight of the precommits.
        found: Weight,
        /// Minimum weight of a quorum.
        needed: Weight,
    },
}

impl Commit {
    /// Returns the commitment to this commit in the next header.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(hash_of(Domain::Commit, self))
    }

    /// Verifies the commit against the validators of the block's epoch (B-3). The caller must check
    /// [`block`](Self::block) and [`height`](Self::height).
    ///
    /// # Errors
    /// [`CommitError`] describes the first problem.
    pub fn verify(&self, epoch: Epoch, validators: &ValidatorSet, genesis: &GenesisHash) -> Result<(), CommitError> {
        self.verify_except(epoch, validators, genesis, |_| false)
    }

    /// Like [`verify`](Self::verify), but skips the signature checks that `known` vouches for.
    ///
    /// # Errors
    /// [`CommitError`] describes the first problem.
    pub fn verify_except(
        &self,
        epoch: Epoch,
        validators: &ValidatorSet,
        genesis: &GenesisHash,
        known: impl Fn(&SignatureCheck) -> bool,
    ) -> Result<(), CommitError> {
        // Run the cheap checks first, so that a bad commit fails before signature verification.
        let members = members_at(validators, self.signers())?;
        require_quorum(validators, self.signers())?;
        let digest = vote_digest((epoch, self.height, self.round, BlockPhase::Precommit, Some(self.block)), genesis);
        for (entry, member) in self.signatures.iter().zip(members) {
            let check = SignatureCheck { key: member.key, digest, signature: entry.signature };
            if !known(&check) && !verify(&check) {
                return Err(CommitError::Signature(entry.validator));
            }
        }
        Ok(())
    }

    /// Returns whether the commit names the block with `header`.
    pub(crate) fn is_for(&self, header: &Header) -> bool {
        self.height == header.height && self.block == header.hash()
    }

    /// Returns the positions of the validators that precommitted.
    pub(crate) fn signers(&self) -> impl Iterator<Item = ValidatorIndex> + Clone {
        self.signatures.iter().map(|entry| entry.validator)
    }
}

/// Returns the validators at these positions, which must be sorted and unique (B-3, E-5).
pub(super) fn members_at(
    validators: &ValidatorSet,
    positions: impl Iterator<Item = ValidatorIndex> + Clone,
) -> Result<Vec<&Validator>, CommitError> {
    if !positions.clone().is_sorted_by(|left, right| left < right) {
        return Err(CommitError::Order);
    }
    positions.map(|position| validators.at(position).ok_or(CommitError::NotValidator(position))).collect()
}

/// Requires that the validators at these positions are a quorum (B-3, E-5).
pub(super) fn require_quorum(
    validators: &ValidatorSet,
    positions: impl Iterator<Item = ValidatorIndex>,
) -> Result<(), CommitError> {
    let found = validators.weight_at(positions);
    if validators.is_quorum(found) { Ok(()) } else { Err(CommitError::NoQuorum { found, needed: validators.quorum() }) }
}

#[cfg(test)]
mod tests {
    //! Tests of commit verification (B-3).

    use super::super::BlockVote;
    use super::*;
    use crate::validator::testing::{keys, validators};

    const GENESIS: GenesisHash = GenesisHash([7; 32]);
    const EPOCH: Epoch = Epoch(2);
    const BLOCK: BlockHash = BlockHash([9; 32]);

    /// Builds a commit from the precommits of the validators at `positions`.
    fn commit(positions: &[u16]) -> Commit {
        let precommit = |position: &u16| {
            let key = &keys()[usize::from(*position) % 4];
            let vote = BlockVote::sign(EPOCH, Height(5), Round(1), BlockPhase::Precommit, Some(BLOCK), key, &GENESIS);
            CommitSignature { validator: *position, signature: vote.signature }
        };
        let signatures = positions.iter().map(precommit).collect();
        Commit { height: Height(5), round: Round(1), block: BLOCK, signatures }
    }

    fn validate(commit: &Commit) -> Result<(), CommitError> {
        commit.verify(EPOCH, &validators(), &GENESIS)
    }

    #[test]
    fn a_quorum_of_precommits_is_a_commit_b_3() {
        assert_eq!(validate(&commit(&[0, 1, 2])), Ok(()));
        assert_eq!(validate(&commit(&[0, 1, 2, 3])), Ok(()));
        assert_eq!(validate(&commit(&[1, 2, 3])), Ok(()));
    }

    #[test]
    fn half_of_the_weight_is_no_commit_b_3() {
        let error = CommitError::NoQuorum { found: Weight(20), needed: Weight(27) };
        assert_eq!(validate(&commit(&[0, 3])), Err(error));
        assert_eq!(validate(&commit(&[])), Err(CommitError::NoQuorum { found: Weight(0), needed: Weight(27) }));
    }

    #[test]
    fn a_validator_counts_once_and_in_order_b_3() {
        assert_eq!(validate(&commit(&[0, 1, 1])), Err(CommitError::Order));
        assert_eq!(validate(&commit(&[0, 2, 1])), Err(CommitError::Order));
    }

    #[test]
    fn a_position_that_nobody_has_is_named_b_3() {
        assert_eq!(validate(&commit(&[0, 1, 2, 4])), Err(CommitError::NotValidator(4)));
    }

    #[test]
    fn one_bad_signature_spoils_a_commit_b_3() {
        let mut commit = commit(&[0, 1, 2, 3]);
        commit.signatures[2].signature.0[0] ^= 1;
        assert_eq!(validate(&commit), Err(CommitError::Signature(2)));
    }

    #[test]
    fn precommits_count_for_their_block_height_round_epoch_and_network_only_b_3() {
        let honest = commit(&[0, 1, 2]);
        let others = [
            Commit { block: BlockHash([8; 32]), ..honest.clone() },
            Commit { height: Height(6), ..honest.clone() },
            Commit { round: Round(0), ..honest.clone() },
        ];
        for other in others {
            assert_eq!(validate(&other), Err(CommitError::Signature(0)), "{other:?}");
        }
        let bad = Err(CommitError::Signature(0));
        assert_eq!(honest.verify(Epoch(3), &validators(), &GENESIS), bad);
        assert_eq!(honest.verify(EPOCH, &validators(), &GenesisHash([6; 32])), bad);
    }

    #[test]
    fn prevotes_make_no_commit_b_3() {
        let mut commit = commit(&[0, 1, 2]);
        let prevote = BlockPhase::Prevote;
        let vote = BlockVote::sign(EPOCH, Height(5), Round(1), prevote, Some(BLOCK), &keys()[0], &GENESIS);
        commit.signatures[0].signature = vote.signature;
        assert_eq!(validate(&commit), Err(CommitError::Signature(0)));
    }

    #[test]
    fn signatures_that_are_known_are_not_checked_again() {
        let mut commit = commit(&[0, 1, 2]);
        commit.signatures[1].signature.0[0] ^= 1;
        let vouched = commit.signatures[1].signature;
        let verdict = commit.verify_except(EPOCH, &validators(), &GENESIS, |check| check.signature == vouched);
        assert_eq!(verdict, Ok(()));
    }

    #[test]
    fn who_signed_changes_the_hash_of_a_commit_b_1() {
        assert_ne!(commit(&[0, 1, 2]).hash(), commit(&[0, 1, 3]).hash());
    }
}
