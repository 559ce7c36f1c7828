//! Ends an epoch without losing a final payment (`SPEC.md` E-3 to E-5, E-8).
//!
//! The next epoch's validators have none of our locks, so they could vote for another spend of a coin
//! whose payment is final but in no block. All final payments must therefore be on the chain before
//! the set changes. But no single node knows them all, since a certificate may have reached only its payee.
//!
//! So near the end, each validator stops voting for payments and signs a *seal*: the list of its
//! Commit votes that no block has settled. This resembles a view-change message in PBFT. The *closing
//! block* needs the seals of a quorum, and every payment that they list must be on the chain with it.
//!
//! ```text
//! votes for payments ────────┤ none            ├─ votes of the next set
//! blocks:  ... ─► last but one ─► closing block ─► first block of the next epoch
//!                            └► seals ─┘
//! ```
//!
//! A final payment has Commit votes of a quorum, which shares an honest validator with the quorum of
//! seals. That validator voted before it sealed, so its seal lists the payment, unless a block had it already.
//!
//! A faulty validator can list payments that do not exist. A proposer therefore uses a seal only if it
//! can supply all that the seal lists, and the honest validators alone are a quorum. Until it has
//! enough usable seals, it proposes ordinary blocks.

use super::Blocks;
use crate::bitmap::Bitmap;
use crate::block::evidence::TwoSeals;
use crate::block::{Closing, CompactBlock, Evidence};
use crate::bounds::{REQUEST_CERTIFICATES_MAX, SEALS_PER_VALIDATOR_MAX, STATUS_SEALS_BYTES_MAX};
use crate::engine::api::{Destination, Effect, Offence};
use crate::engine::context::StepContext;
use crate::engine::payments::{Payments, Stage};
use crate::engine::peers::Purpose;
use crate::engine::{PeerTag, Record, Time, Usage, fitting, rotated};
use crate::finality::Seal;
use crate::hash::{Hash, Txid};
use crate::keys::{PublicKey, Signature, SignatureCheck};
use crate::ledger::{ChainState, lists_of};
use crate::mutation::{Mutation, is_broken};
use crate::validator::{ValidatorIndex, ValidatorSet};
use crate::wire::{Request, StatusRequest};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Interval between requests for data needed to close the epoch, in milliseconds.
const SEAL_RETRY_MS: u64 = 200;
/// Maximum number of validators asked for votes on each retry.
const SEAL_ASKED_MAX: usize = 8;

/// Identifies a seal by its signer and the hash of its list.
type SealId = (ValidatorIndex, Hash);

/// Seals of the current epoch.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Sealing {
    /// Our own seal. Once it exists, we cast no more Prepare or Commit votes in the epoch (E-4).
    pub own: Option<Arc<Seal>>,
    seals: BTreeMap<SealId, Arc<Seal>>,
    /// Seals whose transactions are all certified here, or in a block since sealing began.
    usable: BTreeSet<SealId>,
    /// Transactions in blocks since sealing began.
    in_blocks: BTreeSet<Txid>,
    /// Missing seals named by a proposal.
    wanted: BTreeSet<SealId>,
    /// Other validators' seals that have been persisted.
    recorded: BTreeSet<SealId>,
    /// Whether new data may have made more seals usable.
    stale: bool,
    pub retry_at: Time,
    /// Index of the validator to ask first on the next retry.
    next_asked: usize,
}

impl Sealing {
    /// Returns usage and limit for `members` validators. Each round's proposal may name one seal
    /// per validator (E-5).
    pub fn usage(&self, members: usize, rounds: usize) -> Usage {
        let most = members.saturating_mul(SEALS_PER_VALIDATOR_MAX.saturating_add(rounds));
        Usage::new("seals", self.seals.len(), most)
    }

    /// Notes that a new block or certificate may have made more seals usable.
    pub const fn wake(&mut self) {
        self.stale = true;
    }

    pub fn note_block(&mut self, txids: &[Txid]) {
        self.in_blocks.extend(txids.iter().copied());
        self.stale = true;
    }

    /// Returns the other validators' seals in `closing` that still need persisting, and marks them
    /// as persisted for the epoch (R-9).
    pub(crate) fn take_unrecorded(&mut self, closing: &Closing) -> Vec<Arc<Seal>> {
        let ids = closing.seals.iter().map(|seal| (seal.validator, seal.list));
        let held = ids.filter_map(|id| Some((id, self.seals.get(&id)?)));
        let of_others = held.filter(|(_, seal)| self.own.as_ref().is_none_or(|own| own.voter != seal.voter));
        of_others.filter(|(id, _)| self.recorded.insert(*id)).map(|(_, seal)| Arc::clone(seal)).collect()
    }

    /// Restores our own seal from the journal (D-13).
    pub fn restore(&mut self, seal: Arc<Seal>, index: Option<ValidatorIndex>) {
        if let Some(index) = index {
            self.seals.insert((index, seal.list()), Arc::clone(&seal));
        }
        self.own = Some(seal);
    }

    pub fn seals_of(&self, validator: ValidatorIndex) -> impl Iterator<Item = &Arc<Seal>> {
        let range = (validator, Hash([0; 32]))..=(validator, Hash([255; 32]));
        self.seals.range(range).map(|(_, seal)| seal)
    }

    fn find_usable(&mut self, payments: &Payments) {
        let open = self.seals.iter().filter(|(id, _)| !self.usable.contains(id));
        let is_usable = |seal: &Seal| seal.txids.iter().all(|txid| self.can_close_with(txid, payments));
        let found: Vec<SealId> = open.filter(|(_, seal)| is_usable(seal)).map(|(id, _)| *id).collect();
        self.usable.extend(found);
    }

    /// Returns whether a listed transaction is in a block since sealing began, or this node can put
    /// it into one.
    fn can_close_with(&self, txid: &Txid, payments: &Payments) -> bool {
        self.in_blocks.contains(txid) || payments.pool().get(txid).is_some_and(|entry| entry.stage >= Stage::Prepared)
    }

    fn is_quorum_usable(&self, validators: &ValidatorSet) -> bool {
        let members: BTreeSet<ValidatorIndex> = self.usable.iter().map(|(index, _)| *index).collect();
        let weight = validators.weight_at(members);
        validators.is_quorum(weight) || (weight.0 > 0 && is_broken(Mutation::ClosedWithoutQuorum))
    }

    /// Returns the seals that a proposal of this node may name, in order of the validators.
    pub(crate) fn usable_seals(&mut self, payments: &Payments) -> Vec<Arc<Seal>> {
        self.find_usable(payments);
        self.usable.iter().filter_map(|id| self.seals.get(id).cloned()).collect()
    }

    /// Returns the bitmaps for a proposal's seals, or `None` if the proposal is invalid (E-5). All
    /// its seals must be present.
    pub fn lists_of(&self, block: &CompactBlock, state: &ChainState) -> Option<Vec<Bitmap>> {
        let seals = block.closing.seals.iter().filter_map(|seal| self.seals.get(&(seal.validator, seal.list)));
        lists_of(state, &block.txids, seals.map(Arc::as_ref))
    }

    /// Returns whether a proposal's seals have valid signatures (E-5). Skips seals verified
    /// earlier.
    pub(crate) fn are_valid(&self, closing: &Closing, cx: &StepContext<'_>) -> bool {
        let signer = |seal: &Arc<Seal>| (seal.voter, seal.signature);
        let named = closing.seals.iter().filter_map(|seal| self.seals.get(&(seal.validator, seal.list)));
        let known: BTreeSet<(PublicKey, Signature)> = named.map(signer).collect();
        let is_known = |check: &SignatureCheck| known.contains(&(check.key, check.signature));
        closing.verify_except(cx.chain.state.epoch, cx.chain.validators(), &cx.chain.genesis, is_known).is_ok()
    }
}

impl Blocks {
    /// Seals the epoch when due (E-4). The seal is made once, is persisted, and lists this
    /// validator's outstanding Commit votes.
    pub(crate) fn seal_if_due(&mut self, payments: &Payments, cx: &mut StepContext<'_>) {
        // A second seal could list other payments, and would be equivocation.
        if !cx.is_sealing() || self.sealing.own.is_some() {
            return;
        }
        let index = cx.own_index();
        if let Some(seal) = cx.seal(payments.seal_list()) {
            self.sealing.restore(seal, index);
            self.sealing.stale = true;
        }
    }

    /// Restores a seal of the epoch from the journal (R-9).
    pub(crate) fn restore_seal(&mut self, seal: Arc<Seal>, cx: &mut StepContext<'_>) {
        match cx.chain.validators().index_of(&seal.voter) {
            Some(index) if !cx.signer.is_own(&seal.voter) => {
                let id = (index, seal.list());
                self.sealing.seals.insert(id, seal);
                self.sealing.recorded.insert(id);
                self.sealing.stale = true;
            }
            index => {
                cx.signer.note_seal();
                self.sealing.restore(seal, index);
            }
        }
    }

    /// Handles a seal whose signature is verified.
    pub(crate) fn on_seal(&mut self, peer: PeerTag, seal: Seal, cx: &mut StepContext<'_>) {
        if !seal.has_valid_form() {
            return cx.effect(Effect::Penalty(peer, Offence::InvalidVote));
        }
        let epoch = cx.chain.state.epoch;
        // A seal signed by our key must be in the vote history (D-17).
        let is_known = || self.sealing.own.as_ref().is_some_and(|own| **own == seal);
        if cx.signer.is_own(&seal.voter) && seal.epoch >= epoch && !is_known() {
            cx.on_unknown_signature(seal.epoch);
        }
        if seal.epoch != epoch {
            return;
        }
        let Some(index) = cx.chain.validators().index_of(&seal.voter) else { return };
        if let Some(evidence) = self.sealing.seals_of(index).find_map(|stored| TwoSeals::of(stored, &seal)) {
            cx.accuse(Evidence::Seals(evidence)); // two different seals (X-3)
        }
        let id = (index, seal.list());
        let is_wanted = self.sealing.wanted.remove(&id);
        // A faulty validator can sign any number of seals. We store only a few, and those that a proposal names.
        if is_wanted || self.sealing.seals_of(index).count() < SEALS_PER_VALIDATOR_MAX {
            self.sealing.seals.entry(id).or_insert_with(|| Arc::new(seal));
            self.sealing.stale = true;
        }
        if is_wanted {
            self.rounds.revalidate_at = Some(cx.now);
        }
    }

    /// Starts the next height early if it can close the epoch (E-5). Returns whether it did.
    pub(crate) fn start_if_closable(&mut self, payments: &Payments, cx: &StepContext<'_>) -> bool {
        if !cx.is_sealing() {
            return false;
        }
        if core::mem::take(&mut self.sealing.stale) {
            self.sealing.find_usable(payments);
        }
        let starts = !self.rounds.started && self.sealing.is_quorum_usable(cx.chain.validators());
        if starts {
            self.rounds.start_at = cx.now;
        }
        starts
    }

    /// Requests the data still needed to close the epoch.
    pub(crate) fn request_seals(&mut self, payments: &Payments, cx: &mut StepContext<'_>) {
        if !cx.is_sealing() || self.sealing.retry_at > cx.now {
            return;
        }
        self.sealing.retry_at = cx.now.plus_ms(SEAL_RETRY_MS);
        if !self.sealing.is_quorum_usable(cx.chain.validators()) || !self.sealing.wanted.is_empty() {
            self.request_seals_of(Destination::Any, cx);
            self.request_listed(payments, cx);
        }
    }

    /// Returns a status request listing the seals and evidence this node already has (N-6).
    pub(crate) fn status_request(&self, cx: &StepContext<'_>) -> StatusRequest {
        let is_wanted = |index: &ValidatorIndex| self.sealing.wanted.iter().any(|(wanted, _)| wanted == index);
        let held = self.sealing.seals.keys().map(|(index, _)| *index).filter(|index| !is_wanted(index));
        StatusRequest {
            tip: cx.chain.state.height,
            // While the decided block is missing, ask for its round.
            round: self.rounds.decided.map_or(self.rounds.round(), |(round, _)| round),
            seals: held.map(usize::from).collect(),
            evidence: cx.detector.offenders(),
            voter: None,
        }
    }

    fn request_seals_of(&self, to: Destination, cx: &mut StepContext<'_>) {
        let held: BTreeSet<ValidatorIndex> = self.sealing.seals.keys().map(|(index, _)| *index).collect();
        if held.len() < cx.chain.validators().len() || !self.sealing.wanted.is_empty() {
            cx.request(Purpose::Status, to, Request::Status(self.status_request(cx)));
        }
    }

    /// Requests missing certificates (F-4) from the validators whose seals list them, a few
    /// validators at a time. Transaction bodies are requested when their votes arrive.
    fn request_listed(&mut self, payments: &Payments, cx: &mut StepContext<'_>) {
        let sealing = &self.sealing;
        let unusable = sealing.seals.iter().filter(|(id, _)| !sealing.usable.contains(id));
        let open: Vec<(PublicKey, Vec<Txid>)> = unusable
            .map(|(_, seal)| {
                let lacking = seal.txids.iter().filter(|txid| !sealing.can_close_with(txid, payments));
                (seal.voter, lacking.take(REQUEST_CERTIFICATES_MAX).copied().collect())
            })
            .collect();
        if open.is_empty() {
            return;
        }
        let first = self.sealing.next_asked % open.len();
        self.sealing.next_asked = first + SEAL_ASKED_MAX;
        for (voter, txids) in open.iter().cycle().skip(first).take(open.len().min(SEAL_ASKED_MAX)) {
            for txid in txids {
                if payments.has_certificate(txid) && !payments.pool().contains(txid) {
                    cx.peers.want_for_block(*txid, None, cx.now);
                }
            }
            cx.request_certificates(txids.clone(), Destination::Validator(*voter));
        }
    }

    /// Returns whether all seals named by a proposal are present, and requests any that are
    /// missing. The closing's signatures must already be verified.
    pub(super) fn has_seals(&mut self, closing: &Closing, from: Option<PeerTag>, cx: &mut StepContext<'_>) -> bool {
        self.compare_closing(closing, cx);
        let ids = closing.seals.iter().map(|seal| (seal.validator, seal.list));
        let missing: Vec<SealId> = ids.filter(|id| !self.sealing.seals.contains_key(id)).collect();
        let before = self.sealing.wanted.len();
        let has_all = missing.is_empty();
        self.sealing.wanted.extend(missing);
        if self.sealing.wanted.len() > before {
            self.request_seals_of(from.map_or(Destination::Any, Destination::Peer), cx);
        }
        has_all
    }

    /// Checks the seals in a closing against stored ones, to detect equivocation (X-3).
    fn compare_closing(&self, closing: &Closing, cx: &mut StepContext<'_>) {
        for named in &closing.seals {
            for stored in self.sealing.seals_of(named.validator) {
                let (one, other) = ((named.list, named.signature), (stored.list(), stored.signature));
                if let Some(evidence) = TwoSeals::of_lists(stored.voter, cx.chain.state.epoch, one, other) {
                    cx.accuse(Evidence::Seals(evidence));
                }
            }
        }
    }

    /// Returns as many of a validator's stored seals as fit in a response (N-6).
    pub fn seals_of(&self, validator: ValidatorIndex) -> Vec<Seal> {
        self.sealing.seals_of(validator).take(SEALS_PER_VALIDATOR_MAX).map(|seal| seal.as_ref().clone()).collect()
    }

    /// Returns the seals that a peer lacks, as many as fit (N-6).
    pub(crate) fn seals_for_peer(&self, held: &Bitmap, now: Time) -> Vec<Seal> {
        let lacking = self.sealing.seals.iter().filter(|((index, _), _)| !held.contains(usize::from(*index)));
        let seals = rotated(lacking.map(|(_, seal)| seal).collect(), now);
        fitting(seals.into_iter(), STATUS_SEALS_BYTES_MAX).map(|seal| seal.as_ref().clone()).collect()
    }

    /// Returns the seals that a restart needs (D-4): ours and the persisted ones of others.
    pub(crate) fn live_seals(&self) -> impl Iterator<Item = Record> {
        let of_others = self.sealing.recorded.iter().filter_map(|id| self.sealing.seals.get(id));
        self.sealing.own.iter().chain(of_others).cloned().map(Record::Sealed)
    }
}
