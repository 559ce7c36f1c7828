//! Contradictions among finality votes and seals (`SPEC.md` X-1, F-1, F-7, E-4).

use super::{EvidenceError, check_order, ordered};
use crate::bounds::{INPUTS_MAX, TRANSACTION_BYTES_MAX, VOTES_PER_BATCH_MAX};
use crate::codec::{Decode, Encode, encoded_len};
use crate::finality::{CertificateVote, Phase, Seal, VoteBatch, digest_from_vote, seal_check};
use crate::hash::{GenesisHash, Hash, MerklePath};
use crate::keys::{PublicKey, Signature, SignatureCheck, Signed};
use crate::transaction::{OutPoint, TransactionBody};
use crate::validator::Epoch;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// Two votes with the same voter, epoch and phase, for transactions that spend the same output.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct TwoPayments {
    /// The validator that voted for both.
    pub voter: PublicKey,
    /// Epoch of both votes.
    pub epoch: Epoch,
    /// Phase of both votes.
    pub phase: Phase,
    /// The two votes, sorted by txid.
    pub sides: [PaymentSide; 2],
}

/// One of two conflicting votes, extracted from its batch, with its transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct PaymentSide {
    /// The payment that was voted for; its hash is the txid. Its signatures are not needed to prove
    /// the conflict.
    pub body: TransactionBody,
    /// Merkle path from the vote to the signed root.
    pub path: MerklePath,
    /// Signature of the batch.
    pub signature: Signature,
}

impl PaymentSide {
    fn of(phase: Phase, batch: &VoteBatch, body: &TransactionBody) -> Option<Self> {
        let CertificateVote { path, signature, .. } = batch.cut_out(phase, &body.txid())?;
        Some(Self { body: body.clone(), path, signature })
    }

    fn check(&self, at: usize) -> Result<(), EvidenceError> {
        if encoded_len(&self.body) > TRANSACTION_BYTES_MAX || self.body.inputs.len() > INPUTS_MAX {
            return Err(EvidenceError::TooLong(at));
        }
        let leaves = usize::try_from(self.path.leaves).unwrap_or(usize::MAX);
        let fits = leaves <= VOTES_PER_BATCH_MAX && self.path.root(&self.body.txid()).is_some();
        if fits { Ok(()) } else { Err(EvidenceError::Path(at)) }
    }
}

impl TwoPayments {
    /// Builds evidence from two batches, if each has a `phase` vote for its transaction and the
    /// transactions conflict.
    #[must_use]
    pub fn of(
        phase: Phase,
        one: (&VoteBatch, &TransactionBody),
        other: (&VoteBatch, &TransactionBody),
    ) -> Option<Self> {
        let place = |(batch, _): &(&VoteBatch, &TransactionBody)| (batch.voter, batch.epoch);
        if place(&one) != place(&other) {
            return None;
        }
        let side = |(batch, body): (&VoteBatch, &TransactionBody)| PaymentSide::of(phase, batch, body);
        let sides = ordered(side(one)?, side(other)?, |side| side.body.txid())?;
        let (voter, epoch) = place(&one);
        let evidence = Self { voter, epoch, phase, sides };
        evidence.check().is_ok().then_some(evidence)
    }

    pub(super) fn check(&self) -> Result<(), EvidenceError> {
        for (at, side) in self.sides.iter().enumerate() {
            side.check(at)?;
        }
        check_order(&self.sides, |side| side.body.txid())?;
        let [left, right] = &self.sides;
        let spent: BTreeSet<&OutPoint> = left.body.outpoints().collect();
        let common = right.body.outpoints().any(|input| spent.contains(input));
        if common { Ok(()) } else { Err(EvidenceError::NoCommonInput) }
    }
}

impl Signed for TwoPayments {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        for side in &self.sides {
            // An invalid path already fails the form check, and an all-zero digest is never signed.
            let vote = (self.phase, side.body.txid());
            let digest = digest_from_vote(genesis, self.epoch, vote, &side.path).unwrap_or_default();
            checks.push(SignatureCheck { key: self.voter, digest, signature: side.signature });
        }
    }
}

/// Two seals of one voter and epoch with different lists.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct TwoSeals {
    /// The validator that sealed twice.
    pub voter: PublicKey,
    /// The epoch.
    pub epoch: Epoch,
    /// The list hash and signature of each seal, sorted by hash.
    pub sides: [(Hash, Signature); 2],
}

impl TwoSeals {
    /// Builds evidence from two seals, if they contradict each other.
    #[must_use]
    pub fn of(one: &Seal, other: &Seal) -> Option<Self> {
        if (one.voter, one.epoch) != (other.voter, other.epoch) {
            return None;
        }
        let side = |seal: &Seal| (seal.list(), seal.signature);
        Self::of_lists(one.voter, one.epoch, side(one), side(other))
    }

    /// Builds evidence from the list hashes and signatures of two seals, if the lists differ.
    #[must_use]
    pub(crate) fn of_lists(
        voter: PublicKey,
        epoch: Epoch,
        one: (Hash, Signature),
        other: (Hash, Signature),
    ) -> Option<Self> {
        Some(Self { voter, epoch, sides: ordered(one, other, |side| side.0)? })
    }
}

impl Signed for TwoSeals {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        for (list, signature) in self.sides {
            checks.push(seal_check(self.epoch, list, self.voter, signature, genesis));
        }
    }
}
