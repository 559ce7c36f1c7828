//! One honest validator: its agreement state, disk and sent messages.

use super::{Agreeing, is_valid};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::bft::{Action, Agreement, Event, Locks, Step};
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::validator::{Round, ValidatorIndex};

/// A broadcast message.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// A proposal, with the prevotes of a re-proposal.
    Proposal {
        /// Its round.
        round: Round,
        /// The block.
        block: BlockHash,
        /// The earlier round that it refers to.
        valid_round: Option<Round>,
        /// Validators that prevoted the block in the valid round. Prevotes cannot be forged.
        proof: Vec<ValidatorIndex>,
    },
    /// A prevote or precommit.
    Vote {
        /// Its round.
        round: Round,
        /// Prevote or precommit.
        phase: BlockPhase,
        /// The block, or `None` for nil.
        block: Option<BlockHash>,
        /// The voter.
        voter: ValidatorIndex,
    },
}

/// A rule violation that an honest validator must never commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Misdeed {
    /// Voted twice in a round and phase.
    VotedTwice,
    /// Proposed twice in a round.
    ProposedTwice,
}

/// Round, phase and block.
type Vote = (Round, BlockPhase, Option<BlockHash>);

/// The durable state, written before any message is sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Disk {
    votes: Vec<Vote>,
    /// Own proposals, and those of blocks voted for.
    proposals: BTreeMap<Round, (BlockHash, Option<Round>)>,
    locks: Locks,
    /// Validators that prevoted the valid block of `locks`.
    prevoters: Vec<ValidatorIndex>,
}

/// An honest validator.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Local {
    /// The state machine under test.
    pub agreement: Agreement,
    /// This validator's index.
    pub own: ValidatorIndex,
    /// All messages sent, except nil votes (see `moves`).
    pub said: BTreeSet<Message>,
    /// Number of crashes.
    pub crashes: u8,
    /// Violations committed.
    pub misdeeds: BTreeSet<Misdeed>,
    /// The first proposal received in each round.
    candidates: BTreeMap<Round, (BlockHash, Option<Round>)>,
    /// The voters heard in each round and phase.
    counted: BTreeSet<(Round, BlockPhase, ValidatorIndex)>,
    disk: Disk,
}

/// The part of a validator's state that others can notice or that influences its later steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Face {
    round: Round,
    step: Step,
    locks: Locks,
    /// Blocks that may become its valid block when a round begins.
    proven: Vec<(Round, BlockHash)>,
    decided: Option<(Round, BlockHash)>,
    voted: Option<Vote>,
    said: usize,
    misdeeds: usize,
}

impl Local {
    /// Creates a validator at the beginning of the height.
    pub fn new(setting: &Agreeing, own: ValidatorIndex) -> Self {
        let mut local = Self {
            agreement: Agreement::new(setting.turns, Arc::clone(&setting.validators), Some(own)),
            own,
            said: BTreeSet::new(),
            crashes: 0,
            misdeeds: BTreeSet::new(),
            candidates: BTreeMap::new(),
            counted: BTreeSet::new(),
            disk: Disk::default(),
        };
        local.feed(Event::Start);
        local
    }

    /// Passes an event to the machine and performs its actions.
    pub fn feed(&mut self, event: Event) {
        for action in self.agreement.step(event) {
            self.act(action);
        }
    }

    /// Delivers a message. Proposals are always acceptable here, since an unacceptable one acts
    /// like one that arrives after the propose timeout.
    pub fn hear(&mut self, message: &Message) {
        match message {
            Message::Vote { round, phase, block, voter } => {
                self.counted.insert((*round, *phase, *voter));
                self.feed(Event::Vote { round: *round, phase: *phase, block: *block, voter: *voter });
            }
            Message::Proposal { round, block, valid_round, proof } => {
                self.candidates.entry(*round).or_insert((*block, *valid_round));
                if let Some(valid_round) = valid_round {
                    self.feed(Event::PrevoteProof { round: *valid_round, block: *block, voters: proof.clone() });
                }
                self.validate(*round, *block, *valid_round);
            }
        }
    }

    fn validate(&mut self, round: Round, block: BlockHash, valid_round: Option<Round>) {
        self.feed(Event::Proposal { round, block, valid_round, valid: is_valid(block), acceptable: true });
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Propose { round, valid } => self.propose(round, valid),
            Action::Vote { round, phase, block } => self.vote(round, phase, block),
            // Timeouts may fire at any time in this model.
            Action::Schedule { .. }
            | Action::Decide { .. }
            | Action::Equivocation { .. }
            | Action::ProposalEquivocation { .. } => {}
        }
    }

    fn propose(&mut self, round: Round, valid: Option<(Round, BlockHash)>) {
        let block = valid.map_or_else(|| super::block_of(round), |(_, block)| block);
        let valid_round = valid.map(|(round, _)| round);
        if self.disk.proposals.get(&round).is_some_and(|old| *old != (block, valid_round)) {
            self.misdeeds.insert(Misdeed::ProposedTwice);
        }
        self.disk.proposals.insert(round, (block, valid_round));
        self.candidates.entry(round).or_insert((block, valid_round));
        let proof = valid_round.map(|round| self.agreement.prevoters(round, &block).into_iter().collect());
        self.said.insert(Message::Proposal { round, block, valid_round, proof: proof.unwrap_or_default() });
        self.validate(round, block, valid_round);
    }

    fn vote(&mut self, round: Round, phase: BlockPhase, block: Option<BlockHash>) {
        if self.disk.votes.iter().any(|vote| (vote.0, vote.1) == (round, phase) && vote.2 != block) {
            self.misdeeds.insert(Misdeed::VotedTwice);
        }
        self.disk.votes.push((round, phase, block));
        let known = self.candidates.iter().find(|(_, (candidate, _))| Some(*candidate) == block);
        if let Some((round, proposal)) = known {
            self.disk.proposals.insert(*round, *proposal);
        }
        self.disk.locks = self.agreement.locks();
        if let Some((round, block)) = self.disk.locks.valid {
            self.disk.prevoters = self.agreement.prevoters(round, &block).into_iter().collect();
        }
        if block.is_some() {
            self.said.insert(Message::Vote { round, phase, block, voter: self.own });
        }
    }

    /// Crashes and restores from the disk, as the engine does.
    pub fn restart(&mut self, setting: &Agreeing) {
        self.crashes += 1;
        self.counted.clear();
        let round = self.disk.votes.iter().map(|(round, ..)| *round).max().unwrap_or_default();
        let validators = Arc::clone(&setting.validators);
        self.agreement = Agreement::resume(setting.turns, validators, Some(self.own), round, self.disk.locks);
        if let Some((round, block)) = self.disk.locks.valid {
            self.feed(Event::PrevoteProof { round, block, voters: self.disk.prevoters.clone() });
        }
        for (round, phase, block) in self.disk.votes.clone() {
            self.feed(Event::Vote { round, phase, block, voter: self.own });
        }
        self.candidates = self.disk.proposals.clone();
        for (round, (block, valid_round)) in self.disk.proposals.clone() {
            self.validate(round, block, valid_round);
        }
        self.feed(Event::Start);
    }

    /// Returns the state that is observable or affects later steps.
    pub fn face(&self) -> Face {
        Face {
            round: self.agreement.round(),
            step: self.agreement.current_step(),
            locks: self.agreement.locks(),
            proven: self.agreement.proven().collect(),
            decided: self.agreement.decided(),
            voted: self.disk.votes.last().copied(),
            said: self.said.len(),
            misdeeds: self.misdeeds.len(),
        }
    }

    /// Returns the first proposal received in a round.
    pub fn candidate(&self, round: Round) -> Option<(BlockHash, Option<Round>)> {
        self.candidates.get(&round).copied()
    }

    /// Returns whether it has heard a vote of `voter`.
    pub fn has_counted(&self, (round, phase): (Round, BlockPhase), voter: ValidatorIndex) -> bool {
        self.counted.contains(&(round, phase, voter))
    }

    /// Returns its votes in one round and phase. More than one is a violation.
    pub fn votes(&self, of: (Round, BlockPhase)) -> impl Iterator<Item = Option<BlockHash>> {
        self.disk.votes.iter().filter(move |vote| (vote.0, vote.1) == of).map(|vote| vote.2)
    }

    /// Returns all its votes.
    pub fn all_votes(&self) -> impl Iterator<Item = &Vote> {
        self.disk.votes.iter()
    }
}
