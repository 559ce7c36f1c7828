//! Validates proposals (`SPEC.md` B-11…B-13): whether the block is valid, and whether this
//! validator may prevote it.

use super::Blocks;
use super::jobs::{BlockJob, Frame};
use super::rounds::{Candidate, Task};
use crate::bft::{Event as RoundEvent, Step};
use crate::block::{Block, CommitSignature, CompactBlock, Proposal};
use crate::bounds::{BLOCK_TRANSACTIONS_MAX, CLOCK_DRIFT_MS_MAX, REQUEST_CERTIFICATES_MAX};
use crate::engine::api::Destination;
use crate::engine::context::StepContext;
use crate::engine::payments::Payments;
use crate::hash::Txid;
use crate::keys::{PublicKey, Signature, SignatureCheck};
use crate::mutation::{Mutation, is_broken};
use crate::rules::RuleSet;
use crate::transaction::Transaction;
use crate::validator::Round;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Delay before a waiting candidate is revalidated, in milliseconds.
const REVALIDATE_MS: u64 = 50;

/// Whether this validator may prevote a valid block before a quorum has.
enum Acceptance {
    /// Acceptable after a promise about these uncertified transactions (B-11).
    Now(Vec<Txid>),
    /// Not acceptable until the certificates of these transactions arrive (B-11).
    Lacks(Vec<Txid>),
    /// Not yet: the block's time is too far ahead of this node's clock (B-12).
    Early,
}

impl Blocks {
    /// Validates a round's proposal and passes the result to the agreement.
    pub(super) fn validate(&mut self, round: Round, payments: &mut Payments, cx: &mut StepContext<'_>) {
        let Some(candidate) = self.rounds.candidates.get(&round).cloned() else { return };
        let proposal = &candidate.proposal;
        let Some(valid) = self.is_valid_block(&candidate, payments, cx) else { return };
        if valid {
            self.pacing.note_proposal(round, cx.tuning.propose_timeout_ms, cx.now);
        }
        if valid && proposal.block.closing.closes() && !self.rounds.started {
            self.rounds.start_at = cx.now; // a closing block skips the block interval (E-5)
        }
        // Check acceptability and make promises (B-11) only if we can still prevote in this round.
        // A later round is revalidated when it starts.
        let current = self.rounds.round();
        let undecided =
            self.rounds.started && round == current && self.rounds.agreement.current_step() == Step::Propose;
        // A re-proposal with a prevote quorum needs no acceptability check.
        let mut acceptable = proposal.valid_round.is_some();
        if valid && undecided && !acceptable {
            match self.acceptance(proposal, payments, cx) {
                Acceptance::Now(uncertified) => {
                    let bodies: Vec<_> = uncertified.iter().filter_map(|txid| self.body_of(txid, payments)).collect();
                    // The promise is recorded in the turn of the prevote, so a restart cannot forget it.
                    payments.promise(bodies.iter().map(Arc::as_ref), cx);
                    acceptable = true;
                }
                Acceptance::Lacks(txids) => {
                    payments.need_certificates(&txids);
                    self.request_certificates(round, txids, cx);
                }
                Acceptance::Early => self.rounds.revalidate_at = Some(cx.now.plus_ms(REVALIDATE_MS)),
            }
        }
        let open = undecided || !self.rounds.started || round > current;
        if let Some(candidate) = self.rounds.candidates.get_mut(&round) {
            candidate.settled = !valid || acceptable || !open;
        }
        let event =
            RoundEvent::Proposal { round, block: candidate.hash, valid_round: proposal.valid_round, valid, acceptable };
        self.agree(event, payments, cx);
        if self.rounds.decided.is_some_and(|(_, block)| block == candidate.hash) {
            self.rounds.tasks.push_back(Task::Commit);
        }
    }

    /// Returns a transaction that is in the pool, or that a proposal needs.
    pub(crate) fn body_of(&self, txid: &Txid, payments: &Payments) -> Option<Arc<Transaction>> {
        payments.pool().get(txid).map(|entry| Arc::clone(&entry.transaction)).or_else(|| self.body(txid))
    }

    /// Keeps the transactions of a proposal until the height ends, since the pool may drop
    /// them (B-13).
    pub(super) fn keep_bodies(&mut self, txids: &[Txid], payments: &Payments) {
        for txid in txids {
            if let Some(body) = self.body_of(txid, payments) {
                self.rounds.bodies.insert(*txid, body);
            }
        }
    }

    /// Returns whether the block is valid, or `None` while data is missing or a job runs.
    fn is_valid_block(&mut self, candidate: &Candidate, payments: &Payments, cx: &mut StepContext<'_>) -> Option<bool> {
        if self.rounds.just_refused.take() == Some(candidate.hash) {
            return Some(false);
        }
        if self.rounds.checked.contains_key(&candidate.hash) {
            return Some(true);
        }
        let compact = &candidate.proposal.block;
        if compact.txids.len() > BLOCK_TRANSACTIONS_MAX || cx.chain.exceeds(cx.tuning.rules_max, &compact.coinbase) {
            return Some(false);
        }
        let transactions = self.bodies_for(candidate, payments, cx)?;
        let mut listed = Vec::new();
        if compact.closing.closes() {
            // Verify evidence and seals (E-5) only once, since the proposal is revalidated
            // whenever missing data arrives.
            let mut signatures = candidate.signatures;
            let closing = &compact.closing;
            let hold = || cx.detector.is_valid(closing, &cx.chain.genesis) && self.sealing.are_valid(closing, cx);
            if !signatures.hold(hold) {
                return Some(false);
            }
            if let Some(candidate) = self.rounds.candidates.get_mut(&candidate.proposal.round) {
                candidate.signatures = signatures;
            }
            if !self.has_seals(closing, candidate.from, cx) {
                return None;
            }
            match self.sealing.lists_of(compact, &cx.chain.state) {
                Some(lists) => listed = lists,
                None => return Some(false),
            }
        }
        let CompactBlock { header, parent_commit, coinbase, closing, .. } = compact.clone();
        let block = Block { header, parent_commit, coinbase, transactions: Vec::new(), closing, listed };
        if !self.is_valid_parent_commit(&block, cx) {
            return Some(false);
        }
        self.execute(BlockJob::new(candidate.proposal.round, Frame::Proposed(Box::new(block)), transactions, cx), cx)?;
        Some(self.rounds.just_refused.take().is_none())
    }

    /// Returns the transactions of a proposed block, or asks for those that are missing.
    fn bodies_for(
        &mut self,
        candidate: &Candidate,
        payments: &Payments,
        cx: &mut StepContext<'_>,
    ) -> Option<Vec<Arc<Transaction>>> {
        let txids = &candidate.proposal.block.txids;
        // Request a later round's transactions only when it starts: its proposer may have invented
        // them.
        let is_due = candidate.proposal.round <= self.rounds.round() || self.rounds.decided.is_some();
        let mut transactions = Vec::with_capacity(txids.len());
        for txid in txids {
            match self.body_of(txid, payments) {
                Some(body) => {
                    // The pool may drop it before the block is decided.
                    self.rounds.bodies.insert(*txid, Arc::clone(&body));
                    transactions.push(body);
                }
                None if is_due => {
                    self.rounds.needed.insert(*txid);
                    cx.peers.want_for_block(*txid, candidate.from, cx.now);
                }
                None => {}
            }
        }
        (transactions.len() == txids.len()).then_some(transactions)
    }

    /// Checks the signatures of the parent's commit, except those that are known (B-3).
    fn is_valid_parent_commit(&self, block: &Block, cx: &StepContext<'_>) -> bool {
        let Some(commit) = &block.parent_commit else { return true };
        let same = self.last_commit.as_ref().filter(|own| own.round == commit.round && own.block == commit.block);
        // Match by signer too: a known signature attributed to another validator is a
        // forgery (B-3).
        let signers = &cx.chain.state.signers;
        let signer = |entry: &CommitSignature| Some((signers.validators.at(entry.validator)?.key, entry.signature));
        let known: BTreeSet<(PublicKey, Signature)> =
            same.into_iter().flat_map(|own| own.signatures.iter().filter_map(signer)).collect();
        let is_known = |check: &SignatureCheck| known.contains(&(check.key, check.signature));
        commit.verify_except(signers.epoch, &signers.validators, &cx.chain.genesis, is_known).is_ok()
    }

    /// Returns whether this validator may prevote a valid block for the first time (B-11, B-12).
    fn acceptance(&self, proposal: &Proposal, payments: &Payments, cx: &StepContext<'_>) -> Acceptance {
        if proposal.block.header.time_ms > cx.date_ms().saturating_add(CLOCK_DRIFT_MS_MAX) {
            return Acceptance::Early; // dated too far in the future (B-12)
        }
        if proposal.valid_round.is_none() && proposal.block.header.proposer != proposal.proposer {
            return Acceptance::Lacks(Vec::new()); // a new block names its own proposer (B-10)
        }
        let rules = RuleSet::after(&proposal.block.coinbase);
        if rules != Some(cx.chain.state.rules) && rules != Some(self.wanted_rules(proposal.round, cx)) {
            return Acceptance::Lacks(Vec::new()); // too few validators are ready for the change (U-5)
        }
        let uncertified: Vec<Txid> =
            proposal.block.txids.iter().filter(|txid| !payments.has_certificate(txid)).copied().collect();
        // Only round 0 may settle uncertified payments. Validators can disagree about them, and later rounds must be
        // sure to decide.
        let first = proposal.round == Round(0) || is_broken(Mutation::UncertifiedInLaterRounds);
        // Nor may a block at the end of an epoch: it could displace a payment that a seal lists, and that seal could
        // never be used.
        let early = !cx.is_sealing() || is_broken(Mutation::UncertifiedWhileSealing);
        let may_settle = |txid: &Txid| {
            self.body_of(txid, payments).is_some_and(|transaction| payments.may_settle_by_block(&transaction))
        };
        if uncertified.is_empty() || (first && early && uncertified.iter().all(may_settle)) {
            Acceptance::Now(uncertified)
        } else {
            Acceptance::Lacks(uncertified)
        }
    }

    /// Requests a proposal's missing certificates, first from its sender, then from any peer.
    fn request_certificates(&mut self, round: Round, mut txids: Vec<Txid>, cx: &mut StepContext<'_>) {
        txids.truncate(REQUEST_CERTIFICATES_MAX);
        if !txids.is_empty() && self.rounds.revalidate_at.is_none() {
            let from = self.rounds.candidates.get_mut(&round).and_then(|candidate| candidate.from.take());
            self.rounds.revalidate_at = Some(cx.now.plus_ms(REVALIDATE_MS));
            cx.request_certificates(txids, from.map_or(Destination::Any, Destination::Peer));
        }
    }
}
