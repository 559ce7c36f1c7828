//! Going on from a block without those before it (`SPEC.md` B-8, D-20, D-21).

use crate::amount::Amount;
use crate::block::{CommitError, CommittedBlock};
use crate::codec::{Decode, Encode};
use crate::genesis::Genesis;
use crate::hash::{Domain, GenesisHash, Hash, hash_of};
use crate::keys::{SignatureCheck, Signed};
use crate::ledger::{CarriedState, ChainState, UtxoSetHash};
use crate::transaction::{Lock, OutPoint, Utxo};
use crate::trust::{SignedHeader, TrustError, TrustedSet};
use crate::validator::ValidatorSet;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A block and all that a node needs to go on after it, except for the UTXO set.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Handover {
    /// The block. It may not close an epoch: whether `listed` of such a block is right depends on earlier ones (E-5).
    pub block: Arc<CommittedBlock>,
    /// The state after it that is not in its header.
    pub state: CarriedState,
    /// Validators of the next height.
    pub validators: Arc<ValidatorSet>,
    /// Hash of each part of the UTXO set (H-4), so that a part can be checked without the others.
    pub parts: Box<[Hash; 256]>,
    /// Headers that lead from the first validators to the block (T-5); none if enough of these validators signed the block itself.
    pub path: Vec<SignedHeader>,
}

/// The reason why a snapshot is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandoverError {
    /// The block closes an epoch.
    #[error("the block closes an epoch; one above or below it is needed")]
    Closing,
    /// Something is not what the header commits to.
    #[error("{0} is not what the header of the block commits to")]
    Header(&'static str),
    /// Outputs are not those of their part, or not in strictly ascending order: one could stand there so often that it does not count (H-4).
    #[error("the outputs whose txids begin with {0:02x} are not what the header of the block commits to")]
    Part(u8),
    /// The commit of the block is invalid.
    #[error(transparent)]
    Commit(#[from] CommitError),
}

/// Outputs that are a whole part of the UTXO set after a block.
#[derive(Clone, Debug)]
pub struct CheckedPart {
    outputs: Vec<(OutPoint, Utxo)>,
    hash: UtxoSetHash,
}

impl CheckedPart {
    /// Returns the outputs, in order of outpoint.
    #[must_use]
    pub fn outputs(&self) -> &[(OutPoint, Utxo)] {
        &self.outputs
    }
}

/// A UTXO set whose parts are added one by one, in any order: its hash, its value and its bonds.
#[derive(Clone, Debug, Default)]
pub struct PartialUtxoSet {
    hash: UtxoSetHash,
    count: u64,
    units: u128,
    bonds: BTreeMap<OutPoint, Utxo>,
}

impl PartialUtxoSet {
    /// Adds a part that was not added before.
    pub fn add(&mut self, part: &CheckedPart) {
        self.count_in(&part.outputs);
        self.hash = self.hash.joined(&part.hash);
    }

    /// Adds outputs of any parts, none of which was added before.
    pub fn add_outputs(&mut self, outputs: &[(OutPoint, Utxo)]) {
        self.count_in(outputs);
        self.hash = self.hash.after(outputs, &[]);
    }

    fn count_in(&mut self, outputs: &[(OutPoint, Utxo)]) {
        for (outpoint, utxo) in outputs {
            self.count = self.count.saturating_add(1);
            self.units = self.units.saturating_add(u128::from(utxo.output.amount.units()));
            if !matches!(utxo.output.lock, Lock::Address(_)) {
                self.bonds.insert(*outpoint, *utxo);
            }
        }
    }

    /// Returns whether these are all unspent outputs of a state, and no others.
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
    /// Returns the handover at `block`, after which the chain is in `state`. The headers in `path` lead from the first validators to there.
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

    /// Returns the header of the block, with what shows that the block was decided.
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
        let block = &self.block.block;
        block.coinbase.memo != block.header.height.0.to_le_bytes()
    }

    /// Returns headers that lead from the first validators to the blocks after this one.
    #[must_use]
    pub fn path_onwards(&self) -> Vec<SignedHeader> {
        self.path.iter().cloned().chain([self.signed_header()]).collect()
    }

    /// Checks that the validators in `first` vouch for the block, by way of the headers above theirs in the path, as [`TrustedSet::follow`] does.
    ///
    /// # Errors
    /// [`TrustError`] names what breaks the path.
    pub fn follow_path(&self, first: &TrustedSet, genesis: &Genesis, now_ms: Option<u64>) -> Result<(), TrustError> {
        let next =
            |set: TrustedSet, header: &SignedHeader| set.follow(header, &genesis.hash(), &genesis.params, now_ms);
        // From genesis no header is skipped: the node keeps the whole path and passes it on.
        let path = self.path.iter().filter(|signed| first.height.0 == 0 || signed.header.height > first.height);
        path.chain([&self.signed_header()]).try_fold(first.clone(), next).map(drop)
    }

    /// Checks that all but the signatures of [`Signed`] belongs to the block. Whether that is on the chain is another question.
    ///
    /// # Errors
    /// [`HandoverError`] names the first thing that does not belong to it.
    pub fn check(&self, genesis: &GenesisHash) -> Result<(), HandoverError> {
        let Self { block: committed, state, validators, parts, .. } = self;
        let (block, header) = (&committed.block, &committed.block.header);
        if block.closing.closes() || !block.listed.is_empty() {
            return Err(HandoverError::Closing);
        }
        let belongs = [
            (block.matches_header(), "the content of the block"),
            (state.hash() == header.state, "the state"),
            (validators.hash() == header.next_validators, "the validator set"),
            (Hash(hash_of(Domain::UtxoSet, &**parts)) == header.utxo_set, "the list of parts"),
            (committed.commit.block == header.hash() && committed.commit.height == header.height, "the commit"),
        ];
        if let Some((_, what)) = belongs.into_iter().find(|(belongs, _)| !belongs) {
            return Err(HandoverError::Header(what));
        }
        Ok(committed.commit.verify(header.epoch, &state.signers.validators, genesis)?)
    }

    /// Checks the outputs whose txids begin with `first`: whether they are all of the set, and no others.
    ///
    /// # Errors
    /// [`HandoverError::Part`]
    pub fn check_part(&self, first: u8, outputs: Vec<(OutPoint, Utxo)>) -> Result<CheckedPart, HandoverError> {
        let is_in_order = outputs.is_sorted_by(|(left, _), (right, _)| left < right);
        let are_here = outputs.iter().all(|(outpoint, _)| outpoint.txid.0.first() == Some(&first));
        let hash = UtxoSetHash::default().after(&outputs, &[]);
        let at = usize::from(first);
        if is_in_order && are_here && hash.parts().get(at) == self.parts.get(at) {
            Ok(CheckedPart { outputs, hash })
        } else {
            Err(HandoverError::Part(first))
        }
    }

    /// Returns the state to go on from, if this and the UTXO set belong to the block.
    ///
    /// # Errors
    /// [`HandoverError`] names the first thing that does not belong to it.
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
        };
        let supply = set.units.saturating_add(u128::from(after.rewards_due().units()));
        after.supply = Amount(u64::try_from(supply).unwrap_or(u64::MAX)); // A block with more money is on no chain (L-3).
        Ok(after)
    }
}

impl Signed for Handover {
    /// Covers the signatures of the block's transfers, which no header commits to.
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        self.block.signature_checks(genesis, checks);
    }
}
