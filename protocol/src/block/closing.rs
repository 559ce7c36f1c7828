//! The seals and evidence in a block that closes an epoch (`SPEC.md` E-5, X-6).

use super::commit::{members_at, require_quorum};
use super::{CommitError, Evidence};
use crate::codec::{Decode, Encode};
use crate::finality::seal_check;
use crate::hash::{Domain, GenesisHash, Hash, hash_of};
use crate::keys::{Signature, SignatureCheck, verify};
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Epoch, Validator, ValidatorIndex, ValidatorSet};
use alloc::vec::Vec;

/// A seal in a closing block, with its transaction list replaced by a hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct SealSignature {
    /// Position in the validator set of the block's epoch.
    pub validator: ValidatorIndex,
    /// Hash of the transactions that the seal lists.
    pub list: Hash,
    /// Signature of the seal.
    pub signature: Signature,
}

/// The seals and evidence of a block that closes its epoch. Empty in an ordinary block.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Closing {
    /// Seals of a quorum, in strictly ascending order of validator. Empty in an ordinary block.
    pub seals: Vec<SealSignature>,
    /// Evidence against validators that lose their vote with this block, in strictly ascending
    /// order of offender.
    pub evidence: Vec<Evidence>,
}

impl Closing {
    /// Returns whether there are no seals and no evidence.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.seals.is_empty() && self.evidence.is_empty()
    }

    /// Returns whether it closes the epoch.
    #[must_use]
    pub const fn closes(&self) -> bool {
        !self.seals.is_empty()
    }

    /// Returns the commitment in the header; zeros if there is nothing to commit to.
    #[must_use]
    pub fn hash(&self) -> Hash {
        if self.is_empty() { Hash([0; 32]) } else { Hash(hash_of(Domain::Closing, self)) }
    }

    /// Checks that the seals come from a quorum of distinct validators, in order, and returns those
    /// validators. Does not verify signatures.
    ///
    /// # Errors
    /// [`CommitError`] describes the first problem.
    pub(crate) fn check_members<'a>(&self, validators: &'a ValidatorSet) -> Result<Vec<&'a Validator>, CommitError> {
        let positions = self.seals.iter().map(|seal| seal.validator);
        let members = members_at(validators, positions.clone())?;
        if !is_broken(Mutation::ClosedWithoutQuorum) {
            require_quorum(validators, positions)?;
        }
        Ok(members)
    }

    /// Verifies the seals, skipping signatures that `known` accepts. Does not check their lists or
    /// the evidence. An ordinary block always passes.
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
        if !self.closes() {
            return Ok(());
        }
        for (seal, member) in self.seals.iter().zip(self.check_members(validators)?) {
            let check = seal_check(epoch, seal.list, member.key, seal.signature, genesis);
            if !known(&check) && !verify(&check) {
                return Err(CommitError::Signature(seal.validator));
            }
        }
        Ok(())
    }
}
