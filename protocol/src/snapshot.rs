//! Snapshots, which let a node start from a block without its predecessors
//! (`SPEC.md` B-8, D-20, D-21).

use crate::amount::Amount;
use crate::block::{CommitError, CommittedBlock};
use crate::codec::{Decode, Encode};
use crate::genesis::Genesis;
use crate::hash::{Domain, GenesisHash, Hash, hash_of};
use crate::keys::{SignatureCheck, Signed};
use crate::ledger::{CarriedState, ChainState, UtxoSetHash};
use crate::rules::RuleSet;
use crate::transaction::{OutPoint, Utxo};
use crate::trust::{SignedHeader, TrustError, TrustedSet};
use crate::validator::ValidatorSet;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A block and everything a node needs to continue from it, except the UTXO set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Handover {
    /// The block. It must not close an epoch, since validating `listed` requires earlier
    /// blocks (E-5).
    pub block: Arc<CommittedBlock>,
    /// The state after the block that its header does not contain.
    pub state: CarriedState,
    /// Validators of the next height.
    pub validators: Arc<ValidatorSet>,
    /// Hash of each part of the UTXO set (H-4), so that a part can be checked without the others.
    pub parts: Box<[Hash; 256]>,
    /// Headers leading from the genesis validators to the block (T-5). Empty if enough of them
    /// signed the block itself.
    pub path: Vec<SignedHeader>,
}

/// An error from verifying a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandoverError {
    /// The block closes an epoch.
    #[error("the block closes an epoch; one above or below it is needed")]
    Closing,
    /// The named field does not match the header.
    #[error("{0} is not what the header of the block commits to")]
    Header(&'static str),
    /// The outputs do not match their part's hash, or are not strictly ascending. Enough duplicates
    /// would cancel out in the hash (H-4).
    #[error("the outputs whose txids begin with {0:02x} are not what the header of the block commits to")]
    Part(u8),
    /// The commit of the block is invalid.
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// Accumulates the hash, value and bonds of a UTXO set from its parts, in any order.
#[derive(Clone, Debug, Default)]
pub struct PartialUtxoSet {
    hash: UtxoSetHash,
    count: u64,
    units: u128,
    bonds: BTreeMap<OutPoint, Utxo>,
}

impl PartialUtxoSet {
    /// Adds outputs of any parts, none of which was added before.
    pub fn add_outputs(&mut self, outputs: &[(OutPoint, Utxo)]) {
        self.hash = self.hash.after(outputs, &[]);
        for (outpoint, utxo) in outputs {
            self.count = self.count.saturating_add(1);
            self.units = self.units.saturating_add(u128::from(utxo.output.amount.units()));
            if utxo.output.lock.validator().is_some() {
                self.bonds.insert(*outpoint, *utxo);
            }
        }
    }

    /// Returns whether the outputs added are exactly the UTXO set of `state`.
    #[must_use]
    pub fn is_of(&self, state: &ChainState) -> bool {
        let supply = self.units.saturating_add(u128::from(state.rewards_due().units()));
        self.hash == state.utxo_set
            && self.count == state.utxo_count
            && supply == u128::from(state.supply.units())
            && self.bonds == *state.bonds
    }
}

impl Handover {
    /// Creates the handover for `block` and the `state` after it. `path` leads from the genesis
    /// validators to the block.
    ///
    /// # Errors
    /// [`HandoverError::Closing`]
    pub fn new(block: Arc<CommittedBlock>, state: &ChainState, path: Vec<SignedHeader>) -> Result<Self, HandoverError> {
        if block.block.closing.closes() {
            return Err(HandoverError::Closing);
        }
        Ok(Self {
            block,
            state: state.carried(),
            validators: Arc::clone(&state.validators),
            parts: Box::new(state.utxo_set.parts()),
            path,
        })
    }

    /// Returns the block's header with the proof that it was decided.
    #[must_use]
    pub fn signed_header(&self) -> SignedHeader {
        SignedHeader {
            header: self.block.block.header.clone(),
            commit: self.block.commit.clone(),
            next_validators: Arc::clone(&self.validators),
        }
    }

    /// Returns whether the block was made under later rules, which mark their coinbase memo (N-25).
    #[must_use]
    pub fn has_later_rules(&self) -> bool {
        RuleSet::after(&self.block.block.coinbase).is_none()
    }

    /// Returns headers that lead from the genesis validators to the blocks after this one.
    #[must_use]
    pub fn path_onwards(&self) -> Vec<SignedHeader> {
        self.path.iter().cloned().chain([self.signed_header()]).collect()
    }

    /// Verifies the header path from the validators in `first` to the block, using
    /// [`TrustedSet::follow`]. Skips headers that are not newer than `first`.
    ///
    /// # Errors
    /// [`TrustError`] if a step of the path fails.
    pub fn follow_path(&self, first: &TrustedSet, genesis: &Genesis, now_ms: Option<u64>) -> Result<(), TrustError> {
        let next =
            |set: TrustedSet, header: &SignedHeader| set.follow(header, &genesis.hash(), &genesis.params, now_ms);
        // From genesis no header is skipped: the node keeps the whole path and passes it on.
        let path = self.path.iter().filter(|signed| first.height.0 == 0 || signed.header.height > first.height);
        path.chain([&self.signed_header()]).try_fold(first.clone(), next).map(drop)
    }

    /// Checks that all fields match the block. Checks neither the signatures covered by [`Signed`]
    /// nor that the block is on the chain.
    ///
    /// # Errors
    /// [`HandoverError`] names the first mismatch.
    pub fn check(&self, genesis: &GenesisHash) -> Result<(), HandoverError> {
        let Self { block: committed, state, validators, parts, .. } = self;
        let block = &committed.block;
        let header = &committed.block.header;
        if block.closing.closes() || !block.listed.is_empty() {
            return Err(HandoverError::Closing);
        }
        let belongs = [
            (block.matches_header(), "the content of the block"),
            (state.hash() == header.state, "the state"),
            (validators.hash() == header.next_validators, "the validator set"),
            (Hash(hash_of(Domain::UtxoSet, &**parts)) == header.utxo_set, "the list of parts"),
            (committed.commit.is_for(header), "the commit"),
        ];
        if let Some((_, what)) = belongs.into_iter().find(|(belongs, _)| !belongs) {
            return Err(HandoverError::Header(what));
        }
        Ok(committed.commit.verify(header.epoch, &state.signers.validators, genesis)?)
    }

    /// Returns the chain state after the block, if this handover and the UTXO set match it.
    ///
    /// # Errors
    /// [`HandoverError`] names the first mismatch.
    pub fn state_with(&self, set: PartialUtxoSet, genesis: &GenesisHash) -> Result<ChainState, HandoverError> {
        self.check(genesis)?;
        let Self { block: committed, state, validators, .. } = self;
        let header = &committed.block.header;
        if set.hash.commitment() != header.utxo_set {
            return Err(HandoverError::Header("the set of unspent outputs"));
        }
        let mut after = ChainState {
            height: header.height,
            hash: header.hash(),
            time_ms: header.time_ms,
            due_ms: state.due_ms,
            epoch: header.epoch,
            epoch_start: state.epoch_start,
            seed: state.seed,
            validators: Arc::clone(validators),
            next_validators: Arc::clone(&state.next_validators),
            signers: state.signers.clone(),
            bonds: Arc::new(set.bonds),
            offenders: Arc::clone(&state.offenders),
            sealed_txids: Arc::clone(&state.sealed_txids),
            utxo_set: set.hash,
            utxo_count: set.count,
            rewards: Arc::clone(&state.rewards),
            fee_rate: state.fee_rate,
            epoch_bytes: state.epoch_bytes,
            supply: Amount::default(),
            rules: RuleSet::after(&committed.block.coinbase).ok_or(HandoverError::Header("a known rule set"))?,
        };
        let supply = set.units.saturating_add(u128::from(after.rewards_due().units()));
        // No valid chain overflows (L-3).
        after.supply = Amount(u64::try_from(supply).unwrap_or(u64::MAX));
        Ok(after)
    }
}

impl Signed for Handover {
    /// Covers the signatures of the block's transfers, which no header commits to.
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        self.block.signature_checks(genesis, checks);
    }
}
