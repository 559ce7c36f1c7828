//! Proof that a validator signed two messages that contradict each other (`SPEC.md` ).
//!
//! Evidence is self-contained: verifying it takes only the genesis hash. X-2 explains why an honest
//! validator is never accused.

mod payments;
mod rounds;

pub use payments::{PaymentSide, TwoPayments, TwoSeals};
pub use rounds::{ProposalSide, TwoBlockVotes, TwoProposals, VoteSide};

use super::BlockPhase;
use crate::codec::{Decode, Encode, encoded_len};
use crate::finality::Phase;
use crate::hash::GenesisHash;
use crate::keys::{PublicKey, SignatureCheck, Signed, verify};
use crate::validator::Epoch;
use alloc::vec::Vec;
use core::fmt;

/// Two signed messages of one validator that contradict each other. The sides are in
/// ascending order, so that a pair of messages has one encoding.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Evidence {
    /// Two prevotes or two precommits of one round.
    BlockVotes(TwoBlockVotes),
    /// Two proposals of one round.
    Proposals(TwoProposals),
    /// Two Prepare or two Commit votes of one epoch for payments that spend the same output.
    Payments(TwoPayments),
    /// Two seals of one epoch.
    Seals(TwoSeals),
}

/// The kind of message that a validator signed twice.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "snake_case")]
pub enum EvidenceKind {
    /// Prevoted two blocks, or a block and nil, in one round.
    DoublePrevote,
    /// Precommitted two blocks, or a block and nil, in one round.
    DoublePrecommit,
    /// Proposed twice in one round.
    DoubleProposal,
    /// Voted Prepare for two spends of one output.
    DoublePrepare,
    /// Voted Commit for two spends of one output.
    DoubleCommit,
    /// Sealed an epoch twice.
    DoubleSeal,
}

impl EvidenceKind {
    /// Returns the name used in messages and APIs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::DoublePrevote => "double_prevote",
            Self::DoublePrecommit => "double_precommit",
            Self::DoubleProposal => "double_proposal",
            Self::DoublePrepare => "double_prepare",
            Self::DoubleCommit => "double_commit",
            Self::DoubleSeal => "double_seal",
        }
    }
}

impl fmt::Display for EvidenceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Index of one of the two messages: 0 or 1.
pub type Side = usize;

/// An error from verifying evidence. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvidenceError {
    /// The two sides are equal or out of order.
    #[error("the two sides are out of order or do not conflict")]
    Order,
    /// A payment is larger than any that could be voted for.
    #[error("payment {0} is larger than a transaction can be")]
    TooLong(Side),
    /// The payments have no input in common.
    #[error("the two payments have no input in common")]
    NoCommonInput,
    /// A Merkle path does not fit a batch of votes.
    #[error("the path of vote {0} has an impossible shape")]
    Path(Side),
    /// A signature is invalid.
    #[error("signature {0} is invalid")]
    Signature(Side),
}

impl Evidence {
    /// Returns the validator that signed both.
    #[must_use]
    pub const fn offender(&self) -> PublicKey {
        match self {
            Self::BlockVotes(votes) => votes.voter,
            Self::Proposals(proposals) => proposals.proposer,
            Self::Payments(payments) => payments.voter,
            Self::Seals(seals) => seals.voter,
        }
    }

    /// Returns the epoch that both messages name.
    #[must_use]
    pub const fn epoch(&self) -> Epoch {
        match self {
            Self::BlockVotes(votes) => votes.epoch,
            Self::Proposals(proposals) => proposals.epoch,
            Self::Payments(payments) => payments.epoch,
            Self::Seals(seals) => seals.epoch,
        }
    }

    /// Returns the kind of message that the offender signed twice.
    #[must_use]
    pub const fn kind(&self) -> EvidenceKind {
        match self {
            Self::BlockVotes(TwoBlockVotes { phase: BlockPhase::Prevote, .. }) => EvidenceKind::DoublePrevote,
            Self::BlockVotes(TwoBlockVotes { phase: BlockPhase::Precommit, .. }) => EvidenceKind::DoublePrecommit,
            Self::Proposals(_) => EvidenceKind::DoubleProposal,
            Self::Payments(TwoPayments { phase: Phase::Prepare, .. }) => EvidenceKind::DoublePrepare,
            Self::Payments(TwoPayments { phase: Phase::Commit, .. }) => EvidenceKind::DoubleCommit,
            Self::Seals(_) => EvidenceKind::DoubleSeal,
        }
    }

    /// Returns the encoded size in bytes: at most `EVIDENCE_BYTES_MAX` if [`check`](Self::check)
    /// passes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        encoded_len(self)
    }

    /// Checks that the two messages are well formed and contradict each other. Use [`Signed`]
    /// or [`verify`](Self::verify) to check the signatures.
    ///
    /// # Errors
    /// [`EvidenceError`] describes the first problem.
    pub fn check(&self) -> Result<(), EvidenceError> {
        match self {
            Self::BlockVotes(votes) => check_order(&votes.sides, |side| side.block),
            Self::Proposals(proposals) => check_order(&proposals.sides, TwoProposals::says),
            Self::Payments(payments) => payments.check(),
            Self::Seals(seals) => check_order(&seals.sides, |side| side.0),
        }
    }

    /// Checks the form and both signatures.
    ///
    /// # Errors
    /// [`EvidenceError`] describes the first problem.
    pub fn verify(&self, genesis: &GenesisHash) -> Result<(), EvidenceError> {
        self.check()?;
        let mut checks = Vec::with_capacity(2);
        self.signature_checks(genesis, &mut checks);
        checks.iter().position(|check| !verify(check)).map_or(Ok(()), |side| Err(EvidenceError::Signature(side)))
    }
}

impl Signed for Evidence {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        match self {
            Self::BlockVotes(votes) => votes.signature_checks(genesis, checks),
            Self::Proposals(proposals) => proposals.signature_checks(genesis, checks),
            Self::Payments(payments) => payments.signature_checks(genesis, checks),
            Self::Seals(seals) => seals.signature_checks(genesis, checks),
        }
    }
}

/// Returns the two sides sorted by `says`, or `None` if they are equal.
fn ordered<T, K: Ord>(one: T, other: T, says: impl Fn(&T) -> K) -> Option<[T; 2]> {
    match says(&one).cmp(&says(&other)) {
        core::cmp::Ordering::Less => Some([one, other]),
        core::cmp::Ordering::Equal => None,
        core::cmp::Ordering::Greater => Some([other, one]),
    }
}

/// Checks that the sides are strictly ascending by `says`.
fn check_order<T, K: Ord>(sides: &[T; 2], says: impl Fn(&T) -> K) -> Result<(), EvidenceError> {
    let [left, right] = sides;
    if says(left) < says(right) { Ok(()) } else { Err(EvidenceError::Order) }
}
