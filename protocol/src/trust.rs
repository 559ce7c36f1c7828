//! Trust periods of validator sets, and light client verification (`SPEC.md` T-1…T-6).
//!
//! Keys that held two thirds of the weight in a past epoch can sign another history once their
//! bonds are released. Signatures cannot reveal this, so a set is trusted only for a limited time.
//! After that, a checkpoint is needed.

use crate::block::{Commit, CommitError, Header};
use crate::codec::{Decode, Encode};
use crate::finality::{Certificate, CertificateError};
use crate::genesis::{Genesis, Params};
use crate::hash::{BlockHash, GenesisHash};
use crate::ledger::{ChainState, validators_from_bonds};
use crate::validator::{Epoch, Height, ValidatorSet, Weight};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

/// Maximum number of epochs between the withdrawal of a bond and its validator's last vote (E-6).
const EPOCHS_BEFORE_USE: u64 = 2;
/// Number of neighbouring headers that the search for a path tries before it calls a height too far. One header says
/// little, since it may close its epoch, or lack just the old validators' signatures.
const NEIGHBOURS: u64 = 4;

/// A block that is known to be on the chain (T-2). Its text is `height:hash:time_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Checkpoint {
    /// Height of the block.
    pub height: Height,
    /// Hash of the block.
    pub hash: BlockHash,
    /// A time at which the block was known to be on the chain, in milliseconds since 1970 UTC. At
    /// least the block's own time.
    pub time_ms: u64,
}

impl Checkpoint {
    /// Returns the last block of a chain as a checkpoint.
    #[must_use]
    pub const fn of(state: &ChainState) -> Self {
        Self { height: state.height, hash: state.hash, time_ms: state.time_ms }
    }

    /// Returns the block of a header as a checkpoint.
    #[must_use]
    pub fn of_header(header: &Header) -> Self {
        Self { height: header.height, hash: header.hash(), time_ms: header.time_ms }
    }
}

/// The text of a checkpoint is malformed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a checkpoint is HEIGHT:HASH:TIME_MS, as `getblockchaininfo` of a node shows it")]
pub struct CheckpointError;

impl FromStr for Checkpoint {
    type Err = CheckpointError;

    fn from_str(text: &str) -> Result<Self, CheckpointError> {
        let mut parts = text.split(':');
        let (Some(height), Some(hash), Some(time_ms), None) = (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(CheckpointError);
        };
        Ok(Self {
            height: Height(height.parse().map_err(|_| CheckpointError)?),
            hash: hash.parse().map_err(|_| CheckpointError)?,
            time_ms: time_ms.parse().map_err(|_| CheckpointError)?,
        })
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.height, self.hash, self.time_ms)
    }
}

/// Returns how long a validator set stays trusted after its latest known block, in
/// milliseconds (T-1).
#[must_use]
pub const fn trust_period_ms(params: &Params) -> u64 {
    let used = params.epoch_blocks.saturating_mul(EPOCHS_BEFORE_USE);
    params.unbonding_blocks.saturating_sub(used).saturating_mul(params.block_interval_ms)
}

/// The validators of the height after a block, as a light client knows them (T-5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedSet {
    /// Height of the block.
    pub height: Height,
    /// Time of the block, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// Epoch in which the validators vote.
    pub epoch: Epoch,
    /// The validators.
    pub validators: Arc<ValidatorSet>,
}

/// A header with the proof that its block was decided, and the validators that it names.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedHeader {
    /// The header.
    pub header: Header,
    /// Precommits of a quorum for the block.
    pub commit: Commit,
    /// Validators of the next height, to which the header commits as `next_validators`.
    pub next_validators: Arc<ValidatorSet>,
}

impl SignedHeader {
    /// Returns the validators of the next height, for readers that trust the header.
    #[must_use]
    pub fn names(&self) -> TrustedSet {
        let Header { height, time_ms, .. } = self.header;
        TrustedSet { height, time_ms, epoch: self.header.next_epoch(), validators: Arc::clone(&self.next_validators) }
    }

    /// Returns the validators of the next height, after checking them against the header. The
    /// header must already be trusted, for example through a checkpoint.
    ///
    /// # Errors
    /// [`TrustError::OtherValidators`]
    pub fn checked_names(&self) -> Result<TrustedSet, TrustError> {
        if self.next_validators.hash() == self.header.next_validators {
            Ok(self.names())
        } else {
            Err(TrustError::OtherValidators)
        }
    }
}

/// The reason a light client rejects a header or a certificate (T-5, T-6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The trusted set is too old (T-1).
    #[error("the trusted validator set is older than the unbonding time; a newer checkpoint is needed")]
    Expired,
    /// The header is not newer than the trusted set.
    #[error("the header is not newer than the trusted validator set")]
    NotNewer,
    /// The commit is for another block.
    #[error("the commit is for another block")]
    OtherBlock,
    /// The validators do not match the header.
    #[error("the validators are not those that the header names")]
    OtherValidators,
    /// The header closes a later epoch than the trusted one, so it does not name its own signers.
    #[error("the header closes a later epoch, so it does not name its own validators; take one below or above")]
    ClosesLaterEpoch,
    /// Too little of the trusted weight signed. Try an intermediate header.
    #[error(
        "validators with {found} of {total} of the trusted weight signed, which is too little: take an older header first"
    )]
    TooFewTrusted {
        /// Trusted weight that signed.
        found: Weight,
        /// Weight of the whole trusted set.
        total: Weight,
    },
    /// The commit is invalid.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// The certificate belongs to another epoch.
    #[error("the certificate is of another epoch than the trusted validator set")]
    OtherEpoch,
    /// The certificate is invalid.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

impl TrustedSet {
    /// Returns the first validators of a network.
    #[must_use]
    pub fn of_genesis(genesis: &Genesis) -> Self {
        let validators = Arc::new(validators_from_bonds(genesis.utxos()));
        Self { height: Height(0), time_ms: genesis.time_ms, epoch: Epoch(0), validators }
    }

    /// Returns the validators after the last block of a trusted chain.
    #[must_use]
    pub fn after(state: &ChainState) -> Self {
        let validators = Arc::clone(&state.validators);
        Self { height: state.height, time_ms: state.time_ms, epoch: state.epoch, validators }
    }

    /// Returns whether the money of these validators is still locked, so that their signatures
    /// count (T-1).
    #[must_use]
    pub const fn is_trusted(&self, params: &Params, now_ms: u64) -> bool {
        now_ms <= self.time_ms.saturating_add(trust_period_ms(params))
    }

    /// Returns the validators that a newer header names, if validators of this set vouch for
    /// it (T-5). The header may be any number of epochs ahead as long as enough of this set still
    /// votes.
    ///
    /// Without `now_ms`, sets never expire, but a quorum of this set must have signed instead of a
    /// third. Old keys then gain nothing over a node that follows every block (D-20).
    ///
    /// # Errors
    /// [`TrustError`]. After [`TrustError::TooFewTrusted`] or [`TrustError::ClosesLaterEpoch`],
    /// another header may succeed.
    pub fn follow(
        &self,
        signed: &SignedHeader,
        genesis: &GenesisHash,
        params: &Params,
        now_ms: Option<u64>,
    ) -> Result<Self, TrustError> {
        if now_ms.is_some_and(|now_ms| !self.is_trusted(params, now_ms)) {
            return Err(TrustError::Expired);
        }
        let signers = self.signers_of(signed, now_ms.is_some())?;
        signed.commit.verify(signed.header.epoch, signers, genesis)?;
        Ok(signed.names())
    }

    /// Returns the validators whose commit makes a header trusted, if this set vouches for
    /// them (T-5). Signatures are not checked.
    fn signers_of<'a>(
        &'a self,
        signed: &'a SignedHeader,
        a_third_is_enough: bool,
    ) -> Result<&'a ValidatorSet, TrustError> {
        let SignedHeader { header, commit, next_validators } = signed;
        if header.height <= self.height || header.time_ms <= self.time_ms || header.epoch < self.epoch {
            return Err(TrustError::NotNewer);
        }
        if !commit.is_for(header) {
            return Err(TrustError::OtherBlock);
        }
        if next_validators.hash() != header.next_validators {
            return Err(TrustError::OtherValidators);
        }
        if header.epoch == self.epoch {
            return Ok(&self.validators);
        }
        if header.closes_epoch() {
            return Err(TrustError::ClosesLaterEpoch);
        }
        let found = self.weight_behind(commit, next_validators);
        let is_enough =
            if a_third_is_enough { self.validators.has_honest(found) } else { self.validators.is_quorum(found) };
        if is_enough {
            Ok(next_validators)
        } else {
            Err(TrustError::TooFewTrusted { found, total: self.validators.total() })
        }
    }

    /// Returns whether [`follow`](Self::follow) accepts a header at any age, provided that its signatures are valid.
    /// This serves the search in a trusted chain, and proves nothing.
    #[must_use]
    pub fn can_skip_to(&self, signed: &SignedHeader) -> bool {
        self.signers_of(signed, false).is_ok()
    }

    /// Returns a short path of headers from this set to the last of `count` headers of a trusted
    /// chain. Each header is vouched for by the set before it (T-5). `header_at` looks up headers
    /// by number, starting at 1.
    ///
    /// # Errors
    /// The errors of `header_at`.
    pub fn path<E>(
        &self,
        count: u64,
        mut header_at: impl FnMut(u64) -> Result<SignedHeader, E>,
    ) -> Result<Vec<SignedHeader>, E> {
        let mut trusted = self.clone();
        let mut path = Vec::new();
        let mut passed = 0;
        while passed < count {
            let (at, next) = trusted.farthest(passed, count, &mut header_at)?;
            trusted = next.names();
            path.push(next);
            passed = at;
        }
        Ok(path)
    }

    /// Bisects for the farthest header after number `passed` that this set vouches for. Returns it with its number.
    fn farthest<E>(
        &self,
        passed: u64,
        count: u64,
        header_at: &mut impl FnMut(u64) -> Result<SignedHeader, E>,
    ) -> Result<(u64, SignedHeader), E> {
        let adjacent = passed.saturating_add(1);
        let (mut low, mut high) = (adjacent, count);
        let mut probe = count;
        let mut best = None;
        while low < high {
            let below = probe.saturating_sub(NEIGHBOURS).max(low);
            for at in (below.saturating_add(1)..=probe).rev() {
                let signed = header_at(at)?;
                if self.can_skip_to(&signed) {
                    best = Some((at, signed));
                    low = probe;
                    break;
                }
            }
            if low < probe {
                high = below;
            }
            probe = low.midpoint(high).saturating_add(1);
        }
        // The adjacent header always works, since it is in this set's epoch.
        best.map_or_else(|| Ok((adjacent, header_at(adjacent)?)), Ok)
    }

    /// Returns the weight in this set of the validators that signed a commit.
    fn weight_behind(&self, commit: &Commit, signers: &ValidatorSet) -> Weight {
        let keys = commit.signers().filter_map(|index| signers.at(index)).map(|member| &member.key);
        Weight(keys.fold(0, |sum, key| sum.saturating_add(self.validators.weight_of(key).0)))
    }

    /// Verifies a finality certificate (F-5), which is valid only while its validators are
    /// trusted (T-6). Without `now_ms`, they never expire.
    ///
    /// # Errors
    /// [`TrustError`]: the set is too old or of another epoch, or the certificate is invalid.
    pub fn check_certificate(
        &self,
        certificate: &Certificate,
        genesis: &GenesisHash,
        params: &Params,
        now_ms: Option<u64>,
    ) -> Result<(), TrustError> {
        if now_ms.is_some_and(|now_ms| !self.is_trusted(params, now_ms)) {
            return Err(TrustError::Expired);
        }
        if certificate.epoch != self.epoch {
            return Err(TrustError::OtherEpoch);
        }
        Ok(certificate.verify(&self.validators, genesis)?)
    }
}

#[cfg(test)]
mod tests {
    //! Tests of the trust period (T-1) and checkpoints (T-2).

    use super::*;
    use alloc::format;
    use alloc::string::ToString;

    #[test]
    fn a_checkpoint_has_one_text_t_2() {
        let checkpoint = Checkpoint { height: Height(7), hash: BlockHash([0xab; 32]), time_ms: 1_700_000_000_000 };
        let text = format!("7:{}:1700000000000", "ab".repeat(32));
        assert_eq!(checkpoint.to_string(), text);
        assert_eq!(text.parse(), Ok(checkpoint));
        let hash = "ab".repeat(32);
        for malformed in ["", "7", &format!("7:{hash}"), &format!("7:{hash}:"), &format!("7:{hash}:1:2"), "7:ab:1"] {
            assert_eq!(malformed.parse::<Checkpoint>(), Err(CheckpointError), "{malformed}");
        }
    }

    #[test]
    fn a_set_is_trusted_for_the_unbonding_time_less_two_epochs_t_1() {
        let params = |unbonding_blocks, epoch_blocks| Params {
            block_interval_ms: 1_000,
            block_reward_units: 0,
            unbonding_blocks,
            epoch_blocks,
        };
        assert_eq!(trust_period_ms(&params(86_400, 600)), 85_200_000);
        assert_eq!(trust_period_ms(&params(1_800, 600)), 600_000, "the least that G-3 allows is one epoch");
    }
}
