//! Makes and receives proposals (`SPEC.md` B-10).

use super::Blocks;
use super::jobs::{BlockJob, Frame};
use super::rounds::{Candidate, Checked, Task};
use crate::bft::{Event as RoundEvent, Step};
use crate::block::{CompactBlock, Proposal};
use crate::bounds::BLOCK_TRANSACTIONS_MAX;
use crate::engine::PeerTag;
use crate::engine::api::{Destination, Effect, Offence};
use crate::engine::context::StepContext;
use crate::engine::payments::{Entry, Payments, Stage};
use crate::engine::peers::Purpose;
use crate::hash::{BlockHash, Txid};
use crate::keys::PublicKey;
use crate::transaction::Transaction;
use crate::validator::Round;
use crate::wire::Request;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

/// Time after which a block may settle a transaction that has no certificate, in milliseconds (B-10). It is long
/// enough for votes to succeed, even if some have to be requested again.
const FALLBACK_MS: u64 = 1_500;

impl Blocks {
    /// Re-proposes `valid`, or proposes a new block, in a round in which this validator is the proposer (B-10).
    pub(super) fn propose(
        &mut self,
        round: Round,
        valid: Option<(Round, BlockHash)>,
        payments: &Payments,
        cx: &mut StepContext<'_>,
    ) {
        if self.rounds.candidates.contains_key(&round) {
            return; // proposed before a crash, and its transactions are missing (D-13)
        }
        let Some((valid_round, hash)) = valid else { return self.build(round, payments, cx) };
        // If the block was lost in a crash, another proposer has it.
        let Some(candidate) = self.rounds.candidate_of(hash) else { return };
        let valid = Some((valid_round, self.rounds.proof_of(valid_round, hash)));
        if let Some(proposal) = cx.propose(round, valid, candidate.proposal.block.clone()) {
            self.take_candidate(None, proposal, cx);
        }
    }

    fn build(&mut self, round: Round, payments: &Payments, cx: &mut StepContext<'_>) {
        let mut seals = Vec::new();
        if cx.is_sealing() {
            seals = self.sealing.usable_seals(payments);
            // Use offenders' seals last: each node may hold a different one and would have to fetch
            // ours.
            let accused: BTreeSet<PublicKey> = cx.detector.held().map(|evidence| evidence.offender()).collect();
            seals.sort_by_key(|seal| accused.contains(&seal.voter));
        }
        let frame = Frame::Own {
            time_ms: cx.date_ms(),
            proposer: cx.signer.public().unwrap_or(PublicKey([0; 32])),
            parent_commit: self.last_commit.clone(),
            seals,
            evidence: cx.detector.for_block(),
            rules: self.wanted_rules(round, cx),
        };
        let job = BlockJob::new(round, frame, block_candidates(round, payments, cx), cx);
        if let Some(Task::Propose(round, hash)) = self.execute(job, cx) {
            self.propose_built(round, hash, cx);
        }
    }

    /// Signs the new block with `hash`, unless the round has a proposal by now (D-13).
    pub(super) fn propose_built(&mut self, round: Round, hash: BlockHash, cx: &mut StepContext<'_>) {
        if self.rounds.candidates.contains_key(&round) {
            return;
        }
        let Some((block, delta)) = self.rounds.checked.get(&hash) else { return };
        let compact = CompactBlock {
            header: block.header.clone(),
            parent_commit: block.parent_commit.clone(),
            coinbase: block.coinbase.clone(),
            txids: delta.txids.clone(),
            closing: block.closing.clone(),
        };
        if let Some(proposal) = cx.propose(round, None, compact) {
            self.take_candidate(None, proposal, cx);
        }
    }

    /// Asks the proposer for its status while gossip does not deliver its proposal (B-13).
    pub(crate) fn request_proposal(&mut self, cx: &mut StepContext<'_>) {
        let round = self.round();
        let is_missing = self.rounds.decided.is_none()
            && self.rounds.agreement.current_step() == Step::Propose
            && !self.rounds.candidates.contains_key(&round);
        if self.pacing.take_request(is_missing, cx.now)
            && cx.signing_index().is_some()
            && let Some(proposer) = cx.chain.state.proposer(round)
            && !cx.signer.is_own(&proposer.key)
        {
            let request = Request::Status(self.status_request(cx));
            cx.request(Purpose::Status, Destination::Validator(proposer.key), request);
        }
    }

    /// Handles a proposal whose signature is verified.
    pub(crate) fn on_proposal(&mut self, from: Option<PeerTag>, proposal: Proposal, cx: &mut StepContext<'_>) {
        self.recognize_proposal(&proposal, cx);
        let header = &proposal.block.header;
        let state = &cx.chain.state;
        let height = cx.chain.next_height();
        if header.height >= state.height && state.validators.index_of(&proposal.proposer).is_some() {
            self.attendance.note_proposer(proposal.proposer, false); // even a late one counts
        }
        let is_ahead = header.height == height.next();
        let is_present = header.height == height && header.epoch == state.epoch;
        if !is_present && !is_ahead {
            return;
        }
        if !proposal.is_well_formed() {
            if let Some(peer) = from {
                cx.effect(Effect::Penalty(peer, Offence::InvalidVote));
            }
            return;
        }
        // Do not penalize the sender of an unscheduled proposal: it may not know who the proposer
        // is (N-13).
        let Some(seed) = self.seed_of(&proposal, cx) else { return };
        if is_ahead {
            if let Some(first) = self.rounds.ahead.keep_proposal(seed, &proposal) {
                cx.compare_proposals(&first, &proposal);
            }
            return;
        }
        if self.rounds.is_near(proposal.round) {
            self.take_proof_of(&proposal, cx);
            self.take_candidate(from, Arc::new(proposal), cx);
        } // otherwise too far ahead; fetched again when its round starts (N-22)
    }

    /// Returns the seed that selects this proposer (V-3), or `None` if it is not scheduled. Proposers
    /// after a closing block are unknown until that block is validated.
    fn seed_of(&self, proposal: &Proposal, cx: &StepContext<'_>) -> Option<BlockHash> {
        let header = &proposal.block.header;
        let state = if header.epoch == cx.chain.state.epoch {
            &cx.chain.state
        } else {
            // The parent also determines which validators have lost their vote.
            let (_, delta) = self.rounds.checked.get(&header.parent)?;
            Some(&delta.state).filter(|state| state.epoch == header.epoch)?
        };
        let rightful = state.validators.proposer(state.proposer_schedule(header.height), proposal.round)?;
        (rightful.key == proposal.proposer).then_some(state.seed)
    }

    /// Checks that a proposal signed by our key is in the vote history (D-17).
    fn recognize_proposal(&self, proposal: &Proposal, cx: &mut StepContext<'_>) {
        let header = &proposal.block.header;
        let height = cx.chain.next_height();
        let is_live = header.height >= height && header.epoch >= cx.chain.state.epoch;
        if !cx.signer.is_own(&proposal.proposer) || !is_live {
            return;
        }
        let hash = header.hash();
        let mut restored = self.rounds.restored.proposals.iter();
        let is_known = header.height == height
            && (self.rounds.candidates.get(&proposal.round).is_some_and(|candidate| candidate.hash == hash)
                || restored.any(|own| own.round == proposal.round && own.block.header.hash() == hash));
        if !is_known {
            cx.on_unknown_signature(header.epoch);
        }
    }

    /// Queues a proposal of the current height for evaluation.
    pub(super) fn take_candidate(&mut self, from: Option<PeerTag>, proposal: Arc<Proposal>, cx: &mut StepContext<'_>) {
        let round = proposal.round;
        let hash = proposal.block.header.hash();
        // Only a round's first proposal counts, except for the decided block, which no peer
        // may be able to serve with a commit.
        let is_decided = self.rounds.decided.is_some_and(|(_, block)| block == hash);
        let known = self.rounds.candidates.get(&round);
        if let Some(known) = known.filter(|known| known.hash == hash || !is_decided) {
            cx.compare_proposals(&known.proposal, &proposal);
            if known.hash != hash {
                // Report the round's second proposal to the agreement.
                self.rounds.advance(RoundEvent::Proposal {
                    round,
                    block: hash,
                    valid_round: proposal.valid_round,
                    valid: false,
                    acceptable: false,
                });
            }
            return;
        }
        let candidate = Candidate { proposal, hash, from, signatures: Checked::default(), settled: false };
        self.rounds.candidates.insert(round, candidate);
        self.rounds.tasks.push_back(Task::Validate(round));
    }
}

/// Returns all certified transactions, parents first. In round 0, adds the uncertified ones that a
/// block may settle (B-10).
fn block_candidates(round: Round, payments: &Payments, cx: &StepContext<'_>) -> Vec<Arc<Transaction>> {
    let may_offer = round == Round(0) && !cx.is_sealing();
    let mut left_out = BTreeSet::new();
    let mut chosen = Vec::new();
    for (txid, entry) in payments.pool().in_order() {
        let fits = entry.stage >= Stage::Prepared || (may_offer && is_offerable(txid, entry, payments, cx));
        // A child without its parent would make the block invalid.
        if !fits || entry.parents.iter().any(|parent| left_out.contains(parent)) {
            left_out.insert(*txid);
            continue;
        }
        if chosen.len() >= BLOCK_TRANSACTIONS_MAX {
            break;
        }
        chosen.push(Arc::clone(&entry.transaction));
    }
    chosen
}

/// Returns whether to propose an uncertified transaction (B-10). It must have waited long enough,
/// or be contested with Prepare votes from a third of the weight. Among conflicting transactions,
/// the most Prepare weight wins.
fn is_offerable(txid: &Txid, entry: &Entry, payments: &Payments, cx: &StepContext<'_>) -> bool {
    if entry.stage == Stage::Waiting {
        return false;
    }
    let pool = payments.pool();
    // Ignore conflicts that wait for a parent, since they cannot be proposed.
    let is_ready = |other: &Txid| pool.get(other).is_some_and(|other| other.stage != Stage::Waiting);
    let mut conflicts = pool.conflicts(&entry.transaction);
    conflicts.retain(is_ready);
    let weight = payments.prepared_weight(txid);
    let has_waited = entry.admitted_at.plus_ms(FALLBACK_MS) <= cx.now;
    // Once over a third of the weight has voted for this spend, another can get a quorum only by equivocation. So
    // waiting for votes gains little.
    if !has_waited && (conflicts.is_empty() || !cx.chain.validators().has_honest(weight)) {
        return false;
    }
    // The spend with the most Prepare votes is the least likely to meet a certificate for another, which would waste
    // the round. The txid breaks ties, so that exactly one spend is offered.
    let rank = |txid: &Txid| (payments.prepared_weight(txid), pool.is_preferred(txid), Reverse(*txid));
    conflicts.iter().all(|other| rank(txid) > rank(other)) && payments.may_settle_by_block(&entry.transaction)
}
