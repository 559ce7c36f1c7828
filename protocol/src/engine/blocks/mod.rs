//! Orders payments in blocks, and ends epochs (`SPEC.md` B, R, E).
//!
//! Votes make payments final, but leave three things open: split votes lock a coin, nodes that join
//! need one history, and the validators must change at a point that all agree on. Blocks settle these.
//!
//! They are agreed as in Tendermint. That state machine is in [`crate::bft`], and sees only hashes.
//! This module is its host: it builds and validates blocks, signs votes, and runs the timeouts.
//!
//! ```text
//! proposals ─► validation ─► agreement ◄─► bft ─► decided block ─► Engine::commit
//!     │            │           ▲    │
//!     └── jobs ────┘   votes, proofs └─► signer: prevote, precommit
//! ```
//!
//! # Blocks never undo a final payment
//!
//! Tendermint alone would accept any valid block, even one that spends the coin of a payment that is
//! final by votes. So a validator prevotes a new block only if each of its payments either
//!
//! - has a certificate, so that no conflicting one can have any, or
//! - conflicts with no payment that has a certificate or our Commit vote. We then *promise*, on disk,
//!   not to vote Commit for a conflicting payment until we have applied a block of this height.
//!
//! A quorum that prevotes such a block and a quorum that votes Commit for the other spend would share
//! an honest validator. Whichever of the two votes it cast first forbids the other (B-11).
//!
//! The second case is how a block settles split votes; otherwise their coins would stay locked until
//! the epoch ends. It is allowed only in round 0. Validators that have seen different votes may
//! disagree about such a block, and later rounds must be sure to decide.
//!
//! # Invariants
//!
//! - We sign at most one proposal in a round, and one vote in a round and phase, also across
//!   restarts (R-9).
//! - A block that we vote for is in the journal with its transactions, since we may be the only node
//!   that can propose it again.
//! - A block is applied only with a commit that others can verify (B-3).
//!
//! # Threads and files
//!
//! Follow-up work is queued as a [`Task`], never run recursively. [`Blocks::run`] runs tasks on the
//! engine's thread until a block is decided. A large block may be executed on another thread ([`jobs`]).
//!
//! - [`rounds`] stores the messages of a height, and [`ahead`] those of the next.
//! - [`agreement`] feeds them to the state machine, and [`pacing`] adapts its timeout.
//! - [`proposals`] makes and receives proposals, and [`validation`] decides which may be prevoted.
//! - [`votes`] receives single block votes, and [`proofs`] whole quorums.
//! - [`sealing`] closes the epoch, and [`upgrading`] chooses the rules of the next.
//! - [`restore`] resumes after a restart, and [`attendance`] counts who signs.

mod agreement;
mod ahead;
mod attendance;
mod jobs;
mod pacing;
mod proofs;
mod proposals;
mod restore;
mod rounds;
mod sealing;
mod upgrading;
mod validation;
mod votes;

pub use attendance::Participation;
pub use jobs::{BlockJob, Executed};

use super::Usage;
use super::api::Time;
use super::context::{Chain, StepContext};
use super::payments::Payments;
use crate::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock, Proposal};
use crate::bounds::{STATUS_PROPOSALS_MAX, STATUS_VOTES_MAX};
use crate::hash::{BlockHash, Txid};
use crate::keys::PublicKey;
use crate::ledger::{BlockDelta, ChainState};
use crate::transaction::Transaction;
use crate::validator::{Round, ValidatorSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use attendance::Attendance;
use pacing::Pacing;
use rounds::{Rounds, Task};
use sealing::Sealing;

/// Delay before a decided block is requested again, in milliseconds.
const DECIDED_RETRY_MS: u64 = 250;

/// A decided block, with its effect on the chain.
pub(super) type Decided = (Arc<CommittedBlock>, Arc<BlockDelta>);

/// Returns whether a vote can be part of a commit.
pub(super) fn is_for_commit(vote: &BlockVote) -> bool {
    vote.phase == BlockPhase::Precommit && vote.block.is_some()
}

/// Agreement on the next height, with the state it needs from earlier heights.
#[derive(Clone, Debug, Hash)]
pub(super) struct Blocks {
    rounds: Rounds,
    /// Precommits for the tip, including late ones. The next block carries them (B-6).
    last_commit: Option<Commit>,
    sealing: Sealing,
    attendance: Attendance,
    pacing: Pacing,
    /// Number of transactions from which the engine's owner executes a block.
    job_transactions_min: Option<usize>,
}

impl Blocks {
    /// Begins at the height after `state`, whose last block was decided by `last_commit`.
    pub fn new(state: &ChainState, last_commit: Option<Commit>) -> Self {
        let mut sealing = Sealing::default();
        sealing.note_block(&state.sealed_txids);
        Self {
            rounds: Rounds::new(state, None),
            last_commit,
            sealing,
            attendance: Attendance::default(),
            pacing: Pacing::default(),
            job_transactions_min: None,
        }
    }

    /// Forgets who voted; see [`Engine::forget_voters`](crate::engine::Engine::forget_voters).
    pub fn forget_voters(&mut self) {
        self.last_commit = None;
        self.rounds.votes.clear();
        self.rounds.agreement.forget_voters();
    }

    pub fn round(&self) -> Round {
        self.rounds.round()
    }

    /// Returns the participation of each validator in blocks, in order of the set (S-15).
    pub fn participation(&self, validators: &ValidatorSet) -> Vec<Participation> {
        self.attendance.report(validators)
    }

    pub fn deadline(&self, is_sealing: bool) -> Option<Time> {
        let sealing = is_sealing.then_some(self.sealing.retry_at);
        [self.rounds.deadline(), self.pacing.deadline(), sealing].into_iter().flatten().min()
    }

    /// Returns usage and limits for a set of `members` validators.
    pub fn usage(&self, members: usize) -> impl Iterator<Item = Usage> {
        let sealing = self.sealing.usage(members, self.rounds.rounds_max());
        self.rounds.usage(members).chain([sealing])
    }

    /// If a proposal is waiting for this transaction, stores it independently of the pool and
    /// revalidates the proposal (B-13).
    pub(crate) fn on_body(&mut self, body: &Transaction, now: Time) {
        if self.rounds.needed.is_empty() {
            return;
        }
        let txid = body.txid();
        if self.rounds.needed.remove(&txid) {
            self.rounds.bodies.insert(txid, Arc::new(body.clone()));
            self.rounds.revalidate_at = Some(now);
        }
    }

    /// Returns a transaction that a proposal needs and the pool did not take.
    pub fn body(&self, txid: &Txid) -> Option<Arc<Transaction>> {
        self.rounds.bodies.get(txid).cloned()
    }

    /// Returns the messages a peer in `round` needs (N-6): proposals from that round on, and the
    /// latest votes from the previous round on.
    pub(crate) fn messages_from(&self, round: Round) -> (Vec<Proposal>, Vec<BlockVote>) {
        let proposals = self.rounds.candidates.range(round..).map(|(_, candidate)| candidate.proposal.as_ref().clone());
        let below = Round(round.0.saturating_sub(1));
        let votes = self.rounds.votes.range((below, BlockPhase::Prevote, 0)..).map(|(_, vote)| *vote);
        let mut votes: Vec<_> = votes.rev().take(STATUS_VOTES_MAX).collect();
        votes.reverse();
        (proposals.take(STATUS_PROPOSALS_MAX).collect(), votes)
    }

    /// Revalidates proposals and seals after a certificate or a transaction has arrived.
    pub(crate) fn on_new_data(&mut self, now: Time) {
        self.sealing.wake();
        if self.rounds.decided.is_none() && self.rounds.candidates.values().any(|candidate| !candidate.settled) {
            self.rounds.revalidate_at = Some(now);
        }
    }

    /// Runs queued tasks until a block is decided, and returns it for the engine to apply.
    /// Remaining tasks are dropped with the height.
    pub fn run(&mut self, payments: &mut Payments, cx: &mut StepContext<'_>) -> Option<Decided> {
        while !self.rounds.is_paused
            && let Some(task) = self.rounds.tasks.pop_front()
        {
            match task {
                Task::Agree(event) => self.agree(event, payments, cx),
                Task::Validate(round) => self.validate(round, payments, cx),
                Task::Propose(round, hash) => self.propose_built(round, hash, cx),
                Task::Commit => {
                    if let Some(decided) = self.take_decided(cx) {
                        return Some(decided);
                    }
                }
            }
        }
        None
    }

    /// Returns the decided block if it is available, and requests it otherwise.
    fn take_decided(&mut self, cx: &mut StepContext<'_>) -> Option<Decided> {
        let (round, hash) = self.rounds.decided?;
        if let Some((block, _)) = self.rounds.checked.get(&hash) {
            if cx.is_of_other_history(hash, block.header.parent) {
                return None; // T-2: a checkpoint names another block
            }
            let commit = self.commit_of(round, hash, cx);
            let validators = cx.chain.validators();
            let weight = validators.weight_at(commit.signers());
            // Apply a block only with a commit that others can verify (B-3).
            if validators.is_quorum(weight) {
                let (block, delta) = self.rounds.checked.remove(&hash)?;
                return Some((Arc::new(CommittedBlock { block: Arc::unwrap_or_clone(block), commit }), delta));
            }
        }
        // After a restart, our journal may hold the only copy of the block (R-9).
        let is_decided = |proposal: &&Arc<Proposal>| proposal.block.header.hash() == hash;
        if self.rounds.candidate_of(hash).is_none()
            && let Some(restored) = self.rounds.restored.proposals.iter().find(is_decided).cloned()
        {
            self.take_candidate(None, restored, cx);
        }
        cx.request_next_block();
        self.rounds.revalidate_at = Some(cx.now.plus_ms(DECIDED_RETRY_MS));
        None
    }

    fn commit_of(&self, round: Round, hash: BlockHash, cx: &StepContext<'_>) -> Commit {
        let precommits = self.rounds.votes_of(round, BlockPhase::Precommit);
        let signatures: Vec<CommitSignature> = precommits
            .filter(|(_, vote)| vote.block == Some(hash))
            .map(|(validator, vote)| CommitSignature { validator, signature: vote.signature })
            .collect();
        Commit { height: cx.chain.next_height(), round, block: hash, signatures }
    }

    /// Ends the height of a block that is about to be put on the chain.
    pub(crate) fn end_height(&mut self, block: &CommittedBlock, delta: &BlockDelta, cx: &mut StepContext<'_>) {
        // Look for equivocation among the precommits (X-3).
        let commit = &block.commit;
        self.compare_with_stored((commit.round, BlockPhase::Precommit, commit.block), &commit.signatures, cx);
        self.note_participation(block.block.parent_commit.as_ref(), &cx.chain.state);
        let is_sealing = cx.chain.state.is_sealing(&cx.chain.params);
        if is_sealing {
            self.sealing.note_block(&delta.txids);
        }
        self.last_commit = Some(commit.clone());
        let was_proposer = cx.chain.state.proposer(Round(0)).is_some_and(|member| cx.signer.is_own(&member.key));
        self.pacing.end_height(!is_sealing && !was_proposer);
    }

    /// Records participation from a block's parent commit (S-15). Our own commit stops at the first
    /// quorum, so it would omit slower validators.
    fn note_participation(&mut self, parent_commit: Option<&Commit>, state: &ChainState) {
        let Some(commit) = parent_commit else { return };
        let validators = &state.signers.validators;
        let signers = commit.signers().filter_map(|index| validators.at(index));
        let signed: Vec<PublicKey> = signers.map(|member| member.key).collect();
        self.attendance.note_block(validators, &signed);
    }

    /// Forgets the seals of an epoch that has ended.
    pub(crate) fn end_epoch(&mut self) {
        self.sealing = Sealing::default();
    }

    /// Starts agreement on the next height, with the messages buffered for it (R-11).
    pub fn begin_height(&mut self, cx: &mut StepContext<'_>) {
        let ahead = core::mem::take(&mut self.rounds.ahead);
        self.rounds = Rounds::new(&cx.chain.state, cx.signing_index());
        self.schedule_start(cx.chain, cx.now);
        for proposal in ahead.proposals.into_values() {
            self.on_proposal(None, proposal, cx);
        }
        for vote in ahead.votes.into_values() {
            self.on_block_vote(None, vote, cx);
        }
    }

    /// Schedules the start of the height for the date at which its block is due (B-14).
    pub(crate) fn schedule_start(&mut self, chain: &Chain, now: Time) {
        self.rounds.start_at = now.max(chain.dates.time_of(chain.state.next_due_ms(&chain.params), now));
    }
}
