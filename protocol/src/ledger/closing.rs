//! Closing an epoch (`SPEC.md` E-5, X-6): which seals a block covers, which validators lose their
//! vote, and the next validator set.

use super::transfer::bond_validator;
use super::weights::Weighing;
use super::{ChainState, Offender, validators_from_bonds};
use crate::bitmap::Bitmap;
use crate::block::{Block, Closing, CommitError, Evidence, EvidenceError, SealSignature};
use crate::bounds::{CLOSING_EVIDENCE_BYTES_MAX, CLOSING_EVIDENCE_MAX, CLOSING_LISTED_BYTES_MAX};
use crate::finality::Seal;
use crate::genesis::Params;
use crate::hash::{Hash, Txid};
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::{Transaction, Utxo};
use crate::validator::{Height, ValidatorIndex, ValidatorSet, Weight};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use hashbrown::HashMap;

/// The reason a block cannot close its epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClosingError {
    /// The epoch is not long enough yet.
    #[error("the epoch can be closed from height {first} on")]
    Early {
        /// Lowest height at which the epoch can close.
        first: Height,
    },
    /// The seals are not from a quorum.
    #[error(transparent)]
    Seals(#[from] CommitError),
    /// The number of lists differs from the number of seals.
    #[error("{lists} lists for {seals} seals")]
    ListCount {
        /// Lists in the block.
        lists: usize,
        /// Seals in the block.
        seals: usize,
    },
    /// The lists together are too long.
    #[error("the lists have {0} bytes, at most {CLOSING_LISTED_BYTES_MAX} are allowed")]
    ListBytes(usize),
    /// A list has an index out of range, or differs from the signed list.
    #[error("the list of validator {0} does not match its seal")]
    List(ValidatorIndex),
    /// Evidence in a block that does not close its epoch.
    #[error("a block that closes no epoch has evidence")]
    EvidenceWithoutSeals,
    /// Too many pieces of evidence.
    #[error("{0} pieces of evidence, at most {CLOSING_EVIDENCE_MAX} are allowed")]
    EvidenceCount(usize),
    /// The evidence is too long.
    #[error("the evidence has {0} bytes, at most {CLOSING_EVIDENCE_BYTES_MAX} are allowed")]
    EvidenceBytes(usize),
    /// Offenders are not sorted and unique.
    #[error("the evidence is not sorted by offender, each offender once")]
    EvidenceOrder,
    /// Evidence against a key that cannot be punished.
    #[error("{0} is not a validator and has no bond, or has lost its vote already")]
    NotAccusable(PublicKey),
    /// Invalid evidence.
    #[error("the evidence against {0} is invalid: {1}")]
    Evidence(PublicKey, EvidenceError),
}

/// Returns the txids that seal bitmaps index: the block's transfers, then those of earlier blocks
/// since sealing began.
fn listable<'a>(txids: &'a [Txid], sealed: &'a [Txid]) -> impl Iterator<Item = &'a Txid> {
    txids.iter().chain(sealed)
}

/// Checks a block's seals (E-5) and evidence, except for their signatures.
pub(super) fn check_closing(
    state: &ChainState,
    params: &Params,
    txids: &[Txid],
    (closing, listed): (&Closing, &[Bitmap]),
) -> Result<(), ClosingError> {
    check_evidence(state, closing)?;
    let (lists, seals) = (listed.len(), closing.seals.len());
    if lists != seals {
        return Err(ClosingError::ListCount { lists, seals });
    }
    if !closing.closes() {
        return Ok(());
    }
    if !state.is_sealing(params) {
        return Err(ClosingError::Early { first: state.sealed_from(params).next() });
    }
    let bytes = listed.iter().map(Bitmap::byte_len).sum();
    if bytes > CLOSING_LISTED_BYTES_MAX {
        return Err(ClosingError::ListBytes(bytes));
    }
    closing.check_members(&state.validators)?;
    check_lists(closing, listed, txids, &state.sealed_txids)
}

/// Returns whether a block's `listed` names the transactions of its seals (E-5). `sealed` has the
/// transfers of the epoch's earlier blocks since sealing began.
#[must_use]
pub fn lists_its_seals(block: &Block, sealed: &[Txid]) -> bool {
    let txids: Vec<Txid> = block.transactions.iter().map(Transaction::txid).collect();
    block.listed.len() == block.closing.seals.len()
        && block.listed.iter().map(Bitmap::byte_len).sum::<usize>() <= CLOSING_LISTED_BYTES_MAX
        && check_lists(&block.closing, &block.listed, &txids, sealed).is_ok()
}

fn check_lists(closing: &Closing, listed: &[Bitmap], txids: &[Txid], sealed: &[Txid]) -> Result<(), ClosingError> {
    let all: Vec<Txid> = listable(txids, sealed).copied().collect();
    // Cache the hashes, since most seals have the same list.
    let mut hashes: BTreeMap<&Bitmap, Option<Hash>> = BTreeMap::new();
    for (seal, bitmap) in closing.seals.iter().zip(listed) {
        let hash = hashes.entry(bitmap).or_insert_with(|| {
            let mut list = bitmap.numbers().map(|number| all.get(number).copied()).collect::<Option<Vec<Txid>>>()?;
            list.sort_unstable();
            Some(Seal::list_of(&list))
        });
        if *hash != Some(seal.list) {
            return Err(ClosingError::List(seal.validator));
        }
    }
    Ok(())
}

/// Checks a block's evidence, except for its signatures.
fn check_evidence(state: &ChainState, closing: &Closing) -> Result<(), ClosingError> {
    let all = &closing.evidence;
    if all.is_empty() {
        return Ok(());
    }
    if !closing.closes() {
        return Err(ClosingError::EvidenceWithoutSeals);
    }
    if all.len() > CLOSING_EVIDENCE_MAX {
        return Err(ClosingError::EvidenceCount(all.len()));
    }
    let bytes = all.iter().map(Evidence::bytes).sum();
    if bytes > CLOSING_EVIDENCE_BYTES_MAX {
        return Err(ClosingError::EvidenceBytes(bytes));
    }
    if !all.is_sorted_by(|left, right| left.offender() < right.offender()) {
        return Err(ClosingError::EvidenceOrder);
    }
    for evidence in all {
        let offender = evidence.offender();
        if !state.is_accusable(&offender) {
            return Err(ClosingError::NotAccusable(offender));
        }
        evidence.check().map_err(|error| ClosingError::Evidence(offender, error))?;
    }
    Ok(())
}

/// Selects evidence for a closing block: one piece per punishable offender, as many as fit, sorted
/// by offender.
pub(super) fn choose_evidence<'a>(state: &ChainState, evidence: impl Iterator<Item = &'a Evidence>) -> Vec<Evidence> {
    let mut chosen: BTreeMap<PublicKey, Evidence> = BTreeMap::new();
    let mut bytes_left = CLOSING_EVIDENCE_BYTES_MAX;
    for piece in evidence {
        let offender = piece.offender();
        let is_new = state.is_accusable(&offender) && !chosen.contains_key(&offender) && piece.check().is_ok();
        if is_new
            && chosen.len() < CLOSING_EVIDENCE_MAX
            && let Some(left) = bytes_left.checked_sub(piece.bytes())
        {
            bytes_left = left;
            chosen.insert(offender, piece.clone());
        }
    }
    chosen.into_values().collect()
}

/// Returns all offenders after a block with this closing.
pub(super) fn offenders_after(state: &ChainState, closing: &Closing) -> Arc<BTreeMap<PublicKey, Offender>> {
    let mut offenders = Arc::clone(&state.offenders);
    if !closing.evidence.is_empty() {
        let height = state.height.next();
        let fresh = closing.evidence.iter().map(|piece| (piece.offender(), Offender { kind: piece.kind(), height }));
        Arc::make_mut(&mut offenders).extend(fresh);
    }
    offenders
}

/// Selects a quorum of the `seals` that a block with `txids` covers, or none if there is no quorum.
pub(super) fn close<'a>(
    state: &ChainState,
    params: &Params,
    txids: &[Txid],
    seals: impl Iterator<Item = &'a Seal>,
) -> (Closing, Vec<Bitmap>) {
    if !state.is_sealing(params) {
        return (Closing::default(), Vec::new());
    }
    let numbers: HashMap<&Txid, usize> = listable(txids, &state.sealed_txids).zip(0..).collect();
    let mut chosen: BTreeMap<ValidatorIndex, (SealSignature, Bitmap)> = BTreeMap::new();
    let mut weight = 0_u64;
    let mut bytes = 0;
    for seal in seals.filter(|seal| seal.epoch == state.epoch) {
        let Some(validator) = state.validators.index_of(&seal.voter).filter(|at| !chosen.contains_key(at)) else {
            continue;
        };
        let numbers = seal.txids.iter().map(|txid| numbers.get(txid).copied());
        let Some(bitmap) = numbers.collect::<Option<Bitmap>>() else { continue };
        if bytes + bitmap.byte_len() > CLOSING_LISTED_BYTES_MAX {
            continue;
        }
        bytes += bitmap.byte_len();
        weight = weight.saturating_add(state.validators.weight_of(&seal.voter).0);
        let signature = SealSignature { validator, list: seal.list(), signature: seal.signature };
        chosen.insert(validator, (signature, bitmap));
        if state.validators.is_quorum(Weight(weight)) || is_broken(Mutation::ClosedWithoutQuorum) {
            let (seals, listed) = chosen.into_values().unzip();
            return (Closing { seals, evidence: Vec::new() }, listed);
        }
    }
    (Closing::default(), Vec::new())
}

/// Computes the bitmaps for the seals that a proposal names (E-5). Returns `None`, making the block
/// invalid, if a listed transaction is in neither this block nor an earlier one since sealing
/// began.
#[must_use]
pub fn lists_of<'a>(state: &ChainState, txids: &[Txid], seals: impl Iterator<Item = &'a Seal>) -> Option<Vec<Bitmap>> {
    let numbers: HashMap<&Txid, usize> = listable(txids, &state.sealed_txids).zip(0..).collect();
    seals.map(|seal| seal.txids.iter().map(|txid| numbers.get(txid).copied()).collect()).collect()
}

/// Returns `set` without the offenders, or unchanged if that would leave it empty (E-6).
pub(super) fn without(set: &Arc<ValidatorSet>, offenders: &BTreeMap<PublicKey, Offender>) -> Arc<ValidatorSet> {
    if set.members().iter().all(|member| !offenders.contains_key(&member.key)) {
        return Arc::clone(set);
    }
    let rest = set.members().iter().filter(|member| !offenders.contains_key(&member.key)).copied().collect();
    let rest = ValidatorSet::new(rest);
    if rest.is_empty() { Arc::clone(set) } else { Arc::new(rest) }
}

/// Derives the set that follows the next one, from the non-offenders' bonds (E-6). `after` is the
/// state after the closing block at `height`, still with the rules that validate this block.
pub(super) fn set_after_next(after: &ChainState, params: &Params, height: Height) -> Arc<ValidatorSet> {
    let has_vote = |utxo: &Utxo| bond_validator(&utxo.output).is_some_and(|key| !after.offenders.contains_key(&key));
    let bonds = after.bonds.iter().filter(|(_, utxo)| has_vote(utxo)).map(|(outpoint, utxo)| (*outpoint, *utxo));
    let closing = &after.signers;
    let next = &*after.validators;
    let set = match after.rules.with(params).weight_steps() {
        Some(steps) => Weighing { closing, next, steps, lots: after.proposer_schedule(height) }.set_of(bonds),
        None => validators_from_bonds(bonds),
    };
    if set.is_empty() { Arc::clone(&after.validators) } else { Arc::new(set) }
}
