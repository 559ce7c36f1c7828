//! Detects equivocation (`SPEC.md` X-3…X-6). Other components pass in pairs of signed messages, and
//! the detector holds any evidence until it is in a block.

use super::api::{Effect, Event, Offence};
use super::context::StepContext;
use super::{PeerTag, Record, Usage, fitting};
use crate::bitmap::Bitmap;
use crate::block::evidence::{TwoBlockVotes, TwoProposals};
use crate::block::{BlockVote, Closing, Evidence, Proposal};
use crate::bounds::{CLOSING_EVIDENCE_MAX, EVIDENCE_HELD_BYTES_MAX, STATUS_EVIDENCE_BYTES_MAX};
use crate::hash::GenesisHash;
use crate::keys::PublicKey;
use crate::ledger::ChainState;
use crate::wire::Vote;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Evidence that is not yet in a block.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Detector {
    /// The first evidence against each validator that still has something to lose.
    held: BTreeMap<PublicKey, Arc<Evidence>>,
    /// The offenders, by their index in status bitmaps.
    numbers: BTreeMap<usize, PublicKey>,
    bytes: usize,
}

impl Detector {
    /// Returns all evidence that is held, in order of the offenders.
    pub fn held(&self) -> impl Iterator<Item = &Arc<Evidence>> {
        self.held.values()
    }

    /// Returns usage and limits, given that at most `accusable` validators can be punished.
    pub fn usage(&self, accusable: usize) -> [Usage; 2] {
        [
            Usage::new("pieces of evidence", self.held.len(), accusable),
            Usage::new("bytes of evidence", self.bytes, EVIDENCE_HELD_BYTES_MAX),
        ]
    }

    /// Keeps evidence if it is the first against a validator that has something to lose, and there
    /// is room.
    pub fn hold(&mut self, evidence: Arc<Evidence>, state: &ChainState) -> bool {
        let offender = evidence.offender();
        let bytes = evidence.bytes();
        let fits = self.bytes.saturating_add(bytes) <= EVIDENCE_HELD_BYTES_MAX;
        let is_held = fits && self.would_accuse(&offender, state);
        if is_held {
            self.bytes += bytes;
            self.held.insert(offender, evidence);
            self.number(state);
        }
        is_held
    }

    /// Returns whether evidence against a validator would be kept.
    pub(crate) fn would_accuse(&self, key: &PublicKey, state: &ChainState) -> bool {
        state.is_accusable(key) && !self.held.contains_key(key)
    }

    /// Drops evidence against validators that were punished in a block or have withdrawn their
    /// money.
    pub fn note_block(&mut self, state: &ChainState) {
        self.held.retain(|offender, _| state.is_accusable(offender));
        self.bytes = self.held.values().map(|evidence| evidence.bytes()).sum();
        self.number(state);
    }

    fn number(&mut self, state: &ChainState) {
        self.numbers.clear();
        if !self.held.is_empty() {
            let all = state.accusable().into_iter().enumerate();
            self.numbers.extend(all.filter(|(_, key)| self.held.contains_key(key)));
        }
    }

    /// Returns the evidence to propose, shortest first to fit as many offenders as possible.
    pub(crate) fn for_block(&self) -> Vec<Arc<Evidence>> {
        let mut held: Vec<Arc<Evidence>> = self.held().cloned().collect();
        held.sort_by_key(|evidence| evidence.bytes());
        held
    }

    /// Returns whether all evidence in a proposal has valid signatures. Skips evidence
    /// verified earlier.
    pub fn is_valid(&self, closing: &Closing, genesis: &GenesisHash) -> bool {
        let is_bounded = closing.evidence.len() <= CLOSING_EVIDENCE_MAX; // cheap check first
        is_bounded
            && closing.evidence.iter().all(|piece| {
                let is_held = self.held.get(&piece.offender()).is_some_and(|held| **held == *piece);
                is_held || piece.verify(genesis).is_ok()
            })
    }

    /// Returns the bitmap of a status request: the validators against whom this node has
    /// evidence.
    pub fn offenders(&self) -> Bitmap {
        self.numbers.keys().copied().collect()
    }

    /// Returns the evidence that a peer at the same height lacks, as much as fits.
    pub(crate) fn for_peer(&self, has: &Bitmap) -> Vec<Evidence> {
        let lacking = self.numbers.iter().filter(|(number, _)| !has.contains(**number));
        let held = lacking.filter_map(|(_, key)| self.held.get(key));
        fitting(held, STATUS_EVIDENCE_BYTES_MAX).map(|evidence| evidence.as_ref().clone()).collect()
    }
}

impl StepContext<'_> {
    /// Returns whether evidence against a validator would be kept.
    pub(crate) fn would_accuse(&self, key: &PublicKey) -> bool {
        self.detector.would_accuse(key, &self.chain.state)
    }

    /// Persists and gossips evidence found by this node.
    pub fn accuse(&mut self, evidence: Evidence) {
        // Never publish evidence that does not verify.
        if !self.would_accuse(&evidence.offender()) || evidence.verify(&self.chain.genesis).is_err() {
            return;
        }
        let evidence = Arc::new(evidence);
        if self.hold_evidence(&evidence) {
            self.effect(Effect::PublishVote(Vote::Evidence(evidence)));
        }
    }

    fn hold_evidence(&mut self, evidence: &Arc<Evidence>) -> bool {
        let is_held = self.detector.hold(Arc::clone(evidence), &self.chain.state);
        if is_held {
            self.record(Record::Evidence(Arc::clone(evidence)));
            self.effect(Effect::Event(Event::Evidence(Arc::clone(evidence))));
        }
        is_held
    }

    /// Handles verified evidence from a peer. The node takes care of forwarding it (N-13).
    pub(crate) fn on_evidence(&mut self, peer: PeerTag, evidence: &Arc<Evidence>) {
        if evidence.check().is_ok() {
            self.hold_evidence(evidence);
        } else {
            self.effect(Effect::Penalty(peer, Offence::InvalidVote));
        }
    }

    /// Accuses the voter if two block votes contradict each other.
    pub(crate) fn compare_block_votes(&mut self, one: &BlockVote, other: &BlockVote) {
        if let Some(evidence) = TwoBlockVotes::of(one, other) {
            self.accuse(Evidence::BlockVotes(evidence));
        }
    }

    /// Accuses the proposer if two proposals contradict each other.
    pub(crate) fn compare_proposals(&mut self, one: &Proposal, other: &Proposal) {
        if let Some(evidence) = TwoProposals::of(one, other) {
            self.accuse(Evidence::Proposals(evidence));
        }
    }
}
