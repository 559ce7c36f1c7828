//! Block agreement: Tendermint rounds as a table of rules (`SPEC.md` R-*; Buchman, Kwon, Milosevic,
//! "The latest gossip on BFT consensus", arXiv 1807.04938, algorithm 1).
//!
//! This is a pure state machine for one height, and it sees only block hashes. The engine handles
//! validation, transport, signing and persistence.
//!
//! Each [`Event`] is stored (`votes.rs`), then the rules (`rules.rs`) run until none fires. This
//! file turns their moves into state changes and [`Action`]s. `SPEC.md` has the arguments for
//! safety and liveness.

mod event;
mod rules;
mod votes;

pub use event::{Action, Event, Locks, Step};

use crate::block::BlockPhase;
use crate::bounds::{ROUND_TIMEOUT_MS_MAX, ROUNDS_AHEAD_MAX};
use crate::hash::BlockHash;
use crate::mutation::{Mutation, is_broken};
use crate::validator::{ProposerSchedule, Round, ValidatorIndex, ValidatorSet, Weight};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use votes::{Comparison, Proposed, RoundLog};

/// Returns the timeout for `round`, in milliseconds: `first_ms`, plus half of it per round, up to a
/// limit.
#[must_use]
pub fn timeout_ms(first_ms: u64, round: Round) -> u64 {
    let grown = first_ms.saturating_add((first_ms / 2).saturating_mul(u64::from(round.0)));
    grown.min(ROUND_TIMEOUT_MS_MAX.max(first_ms))
}

/// The effect of a rule that fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Move {
    Prevote(Option<BlockHash>),
    Precommit(Option<BlockHash>),
    /// Lines 37 to 43: lock, precommit, remember as valid.
    Lock(BlockHash),
    AwaitPrevotes,
    AwaitPrecommits,
    StartRound(Round),
    Decide(Round, BlockHash),
}

/// Timeouts already scheduled in the current round ("for the first time" in the paper).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Scheduled {
    prevote: bool,
    precommit: bool,
}

/// Agreement on one height.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Agreement {
    schedule: ProposerSchedule,
    validators: Arc<ValidatorSet>,
    own: Option<ValidatorIndex>,
    started: bool,
    round: Round,
    step: Step,
    locks: Locks,
    scheduled: Scheduled,
    rounds: BTreeMap<Round, RoundLog>,
    /// The highest round seen from each validator.
    latest: BTreeMap<ValidatorIndex, Round>,
    decided: Option<(Round, BlockHash)>,
}

impl Agreement {
    /// Creates the agreement for the height of `schedule`. `own` is this node's validator index, or
    /// `None` for a follower, which decides but never votes or proposes.
    #[must_use]
    pub fn new(schedule: ProposerSchedule, validators: Arc<ValidatorSet>, own: Option<ValidatorIndex>) -> Self {
        Self::resume(schedule, validators, own, Round(0), Locks::default())
    }

    /// Resumes in `round` after a restart, with the saved locks.
    ///
    /// The caller then replays, in any order, its own votes as [`Event::Vote`]s, its own proposal
    /// of this round as an [`Event::Proposal`], and the prevotes for the valid block as an
    /// [`Event::PrevoteProof`]. [`Event::Start`] comes last and reschedules the timeouts. Replayed
    /// votes and proposals are never made again. A replayed vote from a later round advances the
    /// agreement to that round.
    #[must_use]
    pub fn resume(
        schedule: ProposerSchedule,
        validators: Arc<ValidatorSet>,
        own: Option<ValidatorIndex>,
        round: Round,
        locks: Locks,
    ) -> Self {
        let locks = if is_broken(Mutation::LocksForgottenOnRestart) { Locks::default() } else { locks };
        Self {
            schedule,
            validators,
            own,
            started: false,
            round,
            step: Step::Propose,
            locks,
            scheduled: Scheduled::default(),
            rounds: BTreeMap::new(),
            latest: BTreeMap::new(),
            decided: None,
        }
    }

    /// Processes one event, applying rules until none fires.
    #[must_use]
    pub fn step(&mut self, event: Event) -> Vec<Action> {
        let mut actions = Vec::new();
        match event {
            Event::Start if self.started => {}
            Event::Start => {
                self.started = true;
                self.enter(&mut actions);
            }
            Event::Proposal { round, block, valid_round, valid, acceptable } => {
                // Line 28 requires the valid round to be below the proposal's round.
                let valid = valid && valid_round.is_none_or(|valid_round| valid_round < round);
                self.take_proposal(round, Proposed { block, valid_round, valid, acceptable }, &mut actions);
            }
            Event::Vote { round, phase, block, voter } => self.take_vote(round, phase, block, voter, &mut actions),
            Event::PrevoteProof { round, block, voters } => self.take_proof(round, block, voters, &mut actions),
            Event::Timeout { round, step } => {
                if self.is_running()
                    && let Some(fired) = rules::timeout(self, round, step)
                {
                    self.apply(fired, &mut actions);
                }
            }
        }
        self.settle(&mut actions);
        actions
    }

    /// Switches to following: the agreement still decides, but never votes or proposes (D-15).
    pub const fn follow(&mut self) {
        self.own = None;
    }

    /// Forgets the voters but keeps the results. Used by models, which treat all quorums alike.
    pub(crate) fn forget_voters(&mut self) {
        self.latest.clear();
        self.rounds.values_mut().for_each(RoundLog::forget_voters);
    }

    /// Returns the current round.
    #[must_use]
    pub const fn round(&self) -> Round {
        self.round
    }

    /// Returns the current step.
    #[must_use]
    pub const fn current_step(&self) -> Step {
        self.step
    }

    /// Returns the locked and valid blocks.
    #[must_use]
    pub const fn locks(&self) -> Locks {
        self.locks
    }

    /// Returns the decision, once there is one.
    #[must_use]
    pub const fn decided(&self) -> Option<(Round, BlockHash)> {
        self.decided
    }

    /// Returns whether a quorum prevoted `block` in `round`.
    #[must_use]
    pub fn has_prevote_quorum(&self, round: Round, block: &BlockHash) -> bool {
        self.rounds.get(&round).is_some_and(|log| log.has_prevote_quorum(block, &self.validators))
    }

    /// Returns the validators known to have prevoted `block` in `round`. Their prevotes form the
    /// proof of lock.
    #[must_use]
    pub fn prevoters(&self, round: Round, block: &BlockHash) -> BTreeSet<ValidatorIndex> {
        self.rounds.get(&round).map(|log| log.prevoters(block)).unwrap_or_default()
    }

    /// Returns each round and block whose valid proposal has a known prevote quorum, latest first.
    pub fn proven(&self) -> impl Iterator<Item = (Round, BlockHash)> {
        self.rounds.iter().rev().filter_map(|(round, log)| {
            let block = log.proposal().filter(|proposal| proposal.valid)?.block;
            log.has_prevote_quorum(&block, &self.validators).then_some((*round, block))
        })
    }

    const fn is_running(&self) -> bool {
        self.started && self.decided.is_none()
    }

    fn log(&self) -> Option<&RoundLog> {
        self.rounds.get(&self.round)
    }

    fn weight_at(&self, voter: ValidatorIndex) -> Weight {
        self.validators.at(voter).map_or(Weight(0), |member| member.weight)
    }

    fn proposer(&self, round: Round) -> Option<ValidatorIndex> {
        self.validators.index_of(&self.validators.proposer(self.schedule, round)?.key)
    }

    /// Applies rules until none fires. This terminates because each move leaves a step, enters a
    /// higher round or disables its own guard.
    fn settle(&mut self, actions: &mut Vec<Action>) {
        while self.is_running() {
            let Some(fired) = rules::RULES.iter().find_map(|rule| rule(self)) else {
                return;
            };
            self.apply(fired, actions);
        }
    }

    fn apply(&mut self, fired: Move, actions: &mut Vec<Action>) {
        let round = self.round;
        match fired {
            Move::Prevote(block) => self.vote(BlockPhase::Prevote, block, actions),
            Move::Precommit(block) => self.vote(BlockPhase::Precommit, block, actions),
            Move::Lock(block) => {
                let locked = (!is_broken(Mutation::PrecommitWithoutLock)).then_some((round, block));
                self.locks = Locks { locked, valid: Some((round, block)) };
                self.vote(BlockPhase::Precommit, Some(block), actions);
            }
            Move::AwaitPrevotes => {
                self.scheduled.prevote = true;
                actions.push(Action::Schedule { round, step: Step::Prevote });
            }
            Move::AwaitPrecommits => {
                self.scheduled.precommit = true;
                actions.push(Action::Schedule { round, step: Step::Precommit });
            }
            Move::StartRound(next) => {
                self.round = next;
                self.scheduled = Scheduled::default();
                self.enter(actions);
            }
            Move::Decide(round, block) => {
                self.decided = Some((round, block));
                actions.push(Action::Decide { round, block });
            }
        }
    }

    /// R-2, line 11: starts the current round, or resumes it after our last vote.
    fn enter(&mut self, actions: &mut Vec<Action>) {
        self.renew_valid();
        self.finish_round_below(actions);
        let has_voted =
            |phase: &BlockPhase| self.own.zip(self.log()).is_some_and(|(own, log)| log.has_voted(*phase, own));
        let said = [BlockPhase::Precommit, BlockPhase::Prevote].into_iter().find(has_voted);
        let said = if is_broken(Mutation::VotesForgottenOnRestart) { None } else { said };
        self.step = said.map_or(Step::Propose, Step::after);
        if self.step != Step::Propose {
            return;
        }
        let round = self.round;
        let is_proposed = self.log().is_some_and(|log| log.proposal().is_some());
        if self.own.is_some() && self.own == self.proposer(round) && !is_proposed {
            actions.push(Action::Propose { round, valid: self.locks.valid });
        }
        actions.push(Action::Schedule { round, step: Step::Propose });
    }

    /// takes the valid block from the latest earlier round with a known prevote quorum,
    /// however late the prevotes arrived. Only a precommit moves the lock.
    fn renew_valid(&mut self) {
        let Some(latest) = self.proven().find(|(round, _)| *round < self.round) else { return };
        if self.locks.valid.is_none_or(|valid| valid.0 < latest.0) {
            self.locks.valid = Some(latest);
            if is_broken(Mutation::LateProofMovesLock) {
                self.locks.locked = Some(latest);
            }
        }
    }

    /// votes nil in each phase of the previous round that this validator skipped. Others may
    /// need the vote to leave that round, since a faulty validator may not repeat the votes that
    /// completed our quorum.
    fn finish_round_below(&mut self, actions: &mut Vec<Action>) {
        let below = self.round.0.checked_sub(1).map(Round);
        let (Some(own), Some(round)) = (self.own, below) else {
            return;
        };
        let weight = self.weight_at(own);
        let log = self.rounds.entry(round).or_default();
        for phase in [BlockPhase::Prevote, BlockPhase::Precommit] {
            if !log.has_voted(phase, own) {
                let _ = log.tally(phase).count(own, None, weight);
                actions.push(Action::Vote { round, phase, block: None });
            }
        }
    }

    /// Votes and advances to the next step. A follower advances without voting.
    fn vote(&mut self, phase: BlockPhase, block: Option<BlockHash>, actions: &mut Vec<Action>) {
        self.step = Step::after(phase);
        let Some(own) = self.own else {
            return;
        };
        let round = self.round;
        let weight = self.weight_at(own);
        let _ = self.rounds.entry(round).or_default().tally(phase).count(own, block, weight);
        actions.push(Action::Vote { round, phase, block });
    }

    fn take_proposal(&mut self, round: Round, proposed: Proposed, actions: &mut Vec<Action>) {
        if let Some(proposer) = self.proposer(round) {
            self.hear(proposer, round);
        }
        if !self.reaches(round, actions) {
            return;
        }
        if self.rounds.entry(round).or_default().propose(proposed) == Comparison::Contradiction {
            actions.push(Action::ProposalEquivocation { round });
        }
    }

    fn take_vote(
        &mut self,
        round: Round,
        phase: BlockPhase,
        block: Option<BlockHash>,
        voter: ValidatorIndex,
        actions: &mut Vec<Action>,
    ) {
        let Some(weight) = self.validators.at(voter).map(|member| member.weight) else {
            return;
        };
        self.hear(voter, round);
        let is_own = self.own == Some(voter);
        if is_own && !self.started {
            self.round = self.round.max(round);
        }
        if !is_own && !self.reaches(round, actions) {
            return;
        }
        if self.rounds.entry(round).or_default().tally(phase).count(voter, block, weight) == Comparison::Contradiction {
            actions.push(Action::Equivocation { round, phase, voter });
        }
        if is_own && round == self.round {
            // Our key has voted in this phase, so it must not vote in it again.
            self.step = self.step.max(Step::after(phase));
        }
    }

    fn take_proof(&mut self, round: Round, block: BlockHash, voters: Vec<ValidatorIndex>, actions: &mut Vec<Action>) {
        let voters: BTreeSet<_> = voters.into_iter().filter(|voter| self.validators.at(*voter).is_some()).collect();
        for voter in &voters {
            self.hear(*voter, round);
        }
        if self.reaches(round, actions) {
            self.rounds.entry(round).or_default().prove(block, voters, &self.validators);
        }
    }

    fn hear(&mut self, voter: ValidatorIndex, round: Round) {
        let latest = self.latest.entry(voter).or_default();
        *latest = round.max(*latest);
    }

    /// Returns whether `round` is near enough to keep its messages. May first skip to a
    /// higher round.
    fn reaches(&mut self, round: Round, actions: &mut Vec<Action>) -> bool {
        let is_near = |own: Round| round.0 <= own.0.saturating_add(ROUNDS_AHEAD_MAX);
        if !is_near(self.round) {
            self.settle(actions);
        }
        is_near(self.round)
    }
}
