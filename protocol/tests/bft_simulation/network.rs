//! A seeded network of agreement machines, with message loss, delay and reordering, arbitrary
//! timeouts, restarts and Byzantine validators. After healing, all messages are delivered and
//! timeouts fire only when the network is idle.

use crate::bft_support::{SCHEDULE, proposer, validators};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::sync::Arc;
use timecoin_protocol::bft::{Action, Agreement, Event, Locks, Step};
use timecoin_protocol::block::BlockPhase::{self, Precommit, Prevote};
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::validator::{Round, ValidatorIndex, ValidatorSet};

/// The parameters of a simulation.
#[derive(Clone, Copy)]
pub struct Setting {
    pub count: u8,
    pub faulty: u8,
    /// Whether locks survive a restart.
    pub locks_survive: bool,
    /// Whether a validator's votes survive a restart.
    pub votes_survive: bool,
    /// Whether a re-proposal comes with its prevotes.
    pub proofs: bool,
}

/// A safety violation.
#[derive(Debug, PartialEq, Eq)]
pub enum Violation {
    TwoDecisions,
    InvalidDecision,
    VotedTwice,
    ProposedTwice,
}

/// A validator that follows the protocol, and what it has made durable.
struct Honest {
    agreement: Agreement,
    own: ValidatorIndex,
    votes: Vec<(Round, BlockPhase, Option<BlockHash>)>,
    proposals: Vec<(Round, BlockHash, Option<Round>)>,
    locks: Locks,
    /// Validators that prevoted the valid block of `locks`.
    prevoters: Vec<ValidatorIndex>,
    timers: Vec<(Round, Step)>,
    /// Number of broadcasts delivered to it since healing.
    heard: usize,
}

pub struct RandomNetwork {
    setting: Setting,
    rng: ChaCha8Rng,
    validators: Arc<ValidatorSet>,
    honest: Vec<Honest>,
    /// Events in flight, each with its receiver's index.
    flying: Vec<(usize, Event)>,
    /// Everything broadcast by honest validators.
    said: Vec<Event>,
    blocks: Vec<BlockHash>,
    decision: Option<BlockHash>,
    healed: bool,
}

type Checked = Result<(), Violation>;

impl RandomNetwork {
    pub fn new(setting: Setting, seed: u64) -> Self {
        let validators = validators(setting.count);
        // Rotate the faulty validators with the seed, to cover faulty proposers in every round.
        let first = u8::try_from(seed % u64::from(setting.count)).unwrap();
        let honest = (0..setting.count - setting.faulty).map(|n| u16::from((first + n) % setting.count));
        let honest = honest.map(|own| Honest {
            agreement: Agreement::new(SCHEDULE, Arc::clone(&validators), Some(own)),
            own,
            votes: Vec::new(),
            proposals: Vec::new(),
            locks: Locks::default(),
            prevoters: Vec::new(),
            timers: Vec::new(),
            heard: 0,
        });
        Self {
            honest: honest.collect(),
            setting,
            rng: ChaCha8Rng::seed_from_u64(seed),
            validators,
            flying: Vec::new(),
            said: Vec::new(),
            blocks: vec![BlockHash([0; 32])],
            decision: None,
            healed: false,
        }
    }

    /// Starts all validators and runs `steps` random events.
    pub fn chaos(&mut self, steps: usize) -> Checked {
        for to in 0..self.honest.len() {
            self.hand(to, Event::Start)?;
        }
        for _ in 0..steps {
            match self.below(100) {
                0..66 => self.deliver_any()?,
                66..73 => self.fire_any()?,
                73..76 => self.repeat_any()?,
                76..98 => self.lie()?,
                _ => self.restart_any()?,
            }
        }
        Ok(())
    }

    /// Heals the network and runs until one validator decides, from which the others could fetch
    /// the block, or until `waits` run out. Faulty validators keep lying.
    pub fn heal(&mut self, waits: usize) -> Result<bool, Violation> {
        self.healed = true;
        for _ in 0..waits {
            self.spread()?;
            if self.decision.is_some() {
                return Ok(true);
            }
            let ticking: Vec<_> = self.honest.iter_mut().map(|node| std::mem::take(&mut node.timers)).collect();
            for (to, timers) in ticking.into_iter().enumerate() {
                for (round, step) in timers {
                    self.hand(to, Event::Timeout { round, step })?;
                    self.spread()?;
                }
            }
            for _ in 0..4 {
                self.lie()?;
            }
        }
        Ok(false)
    }

    pub const fn is_decided(&self) -> bool {
        self.decision.is_some()
    }

    fn below(&mut self, bound: usize) -> usize {
        usize::try_from(self.rng.next_u32()).unwrap() % bound
    }

    /// Delivers every broadcast to every validator.
    fn spread(&mut self) -> Checked {
        self.flying.clear();
        while let Some(to) = self.honest.iter().position(|node| node.heard < self.said.len()) {
            let event = self.said[self.honest[to].heard].clone();
            self.honest[to].heard += 1;
            self.hand(to, event)?;
        }
        Ok(())
    }

    fn deliver_any(&mut self) -> Checked {
        if self.flying.is_empty() {
            return Ok(());
        }
        let at = self.below(self.flying.len());
        let (to, event) = self.flying.swap_remove(at);
        self.hand(to, event)
    }

    fn fire_any(&mut self) -> Checked {
        let to = self.below(self.honest.len());
        if self.honest[to].timers.is_empty() {
            return Ok(());
        }
        let at = self.below(self.honest[to].timers.len());
        let (round, step) = self.honest[to].timers.swap_remove(at);
        self.hand(to, Event::Timeout { round, step })
    }

    fn repeat_any(&mut self) -> Checked {
        if self.said.is_empty() {
            return Ok(());
        }
        let (at, to) = (self.below(self.said.len()), self.below(self.honest.len()));
        let event = self.said[at].clone();
        self.hand(to, event)
    }

    /// Crashes and restarts a random validator right after its last message.
    fn restart_any(&mut self) -> Checked {
        let to = self.below(self.honest.len());
        let node = &mut self.honest[to];
        let round = node.votes.last().map_or(Round(0), |(round, ..)| *round);
        let locks = if self.setting.locks_survive { node.locks } else { Locks::default() };
        node.agreement = Agreement::resume(SCHEDULE, Arc::clone(&self.validators), Some(node.own), round, locks);
        node.timers.clear();
        node.heard = 0;
        for &(round, block, valid_round) in &node.proposals {
            let own = Event::Proposal { round, block, valid_round, valid: true, acceptable: true };
            assert_eq!(node.agreement.step(own), []);
        }
        for &(round, phase, block) in node.votes.iter().filter(|_| self.setting.votes_survive) {
            assert_eq!(node.agreement.step(Event::Vote { round, phase, block, voter: node.own }), []);
        }
        if let Some((round, block)) = node.locks.valid {
            let voters = node.prevoters.clone();
            assert_eq!(node.agreement.step(Event::PrevoteProof { round, block, voters }), []);
        }
        self.hand(to, Event::Start)
    }

    /// Sends one honest validator a faulty message: an invented proposal or vote near its round, a
    /// copy of a recent honest vote, or a proof.
    fn lie(&mut self) -> Checked {
        let faulty: Vec<_> = (0..u16::from(self.setting.count)).filter(|v| !self.is_honest(*v)).collect();
        if faulty.is_empty() {
            return Ok(());
        }
        let to = self.below(self.honest.len());
        let back = u32::try_from(self.below(3)).unwrap();
        let round = Round((self.honest[to].agreement.round().0 + 1).saturating_sub(back));
        let recent = self.blocks.len().saturating_sub(3);
        let at = recent + self.below(self.blocks.len() - recent);
        let block = self.blocks[at];
        let voter = faulty[self.below(faulty.len())];
        let phase = [Prevote, Precommit][self.below(2)];
        let event = match self.below(8) {
            0 | 1 if faulty.contains(&proposer(&self.validators, round)) => {
                let valid_round = [None, Some(Round(0)), round.0.checked_sub(1).map(Round)][self.below(3)];
                Event::Proposal { round, block, valid_round, valid: true, acceptable: true }
            }
            2 => Event::PrevoteProof { round, block, voters: self.true_prevoters(round, block, faulty) },
            3 => Event::Vote { round, phase, block: None, voter },
            4 => Event::Vote { round, phase, block: Some(block), voter },
            _ => self.echo(voter).unwrap_or(Event::Vote { round, phase, block: Some(block), voter }),
        };
        self.hand(to, event)
    }

    /// Returns a recent honest vote, recast by `voter`.
    fn echo(&mut self, voter: ValidatorIndex) -> Option<Event> {
        let recent = self.said.len().saturating_sub(12);
        let at = recent + self.below((self.said.len() - recent).max(1));
        match self.said.get(at)? {
            &Event::Vote { round, phase, block, .. } => Some(Event::Vote { round, phase, block, voter }),
            _ => None,
        }
    }

    fn is_honest(&self, voter: ValidatorIndex) -> bool {
        self.honest.iter().any(|node| node.own == voter)
    }

    /// Keeps the voters that are faulty or really prevoted, since signatures cannot be forged.
    fn true_prevoters(&self, round: Round, block: BlockHash, mut voters: Vec<u16>) -> Vec<u16> {
        let vote = (round, Prevote, Some(block));
        voters.extend(self.honest.iter().filter(|node| node.votes.contains(&vote)).map(|node| node.own));
        voters
    }

    /// Delivers an event to an honest validator, validating proposals as it would.
    fn hand(&mut self, to: usize, mut event: Event) -> Checked {
        let is_lucky = self.healed || self.below(3) > 0;
        if let Event::Proposal { block, valid, acceptable, .. } = &mut event {
            *valid = is_valid(*block);
            *acceptable = is_lucky;
        }
        let actions = self.honest[to].agreement.step(event);
        actions.into_iter().try_for_each(|action| self.act(to, action))
    }

    fn act(&mut self, to: usize, action: Action) -> Checked {
        match action {
            Action::Propose { round, valid } => self.propose(to, round, valid),
            Action::Vote { round, phase, block } => {
                let node = &mut self.honest[to];
                if node.votes.iter().any(|vote| (vote.0, vote.1) == (round, phase)) {
                    return Err(Violation::VotedTwice);
                }
                node.votes.push((round, phase, block));
                node.locks = node.agreement.locks();
                if let Some((round, block)) = node.locks.valid {
                    node.prevoters = node.agreement.prevoters(round, &block).into_iter().collect();
                }
                let voter = node.own;
                self.broadcast(to, &Event::Vote { round, phase, block, voter });
                Ok(())
            }
            Action::Schedule { round, step } => {
                self.honest[to].timers.push((round, step));
                Ok(())
            }
            Action::Decide { block, .. } if !is_valid(block) => Err(Violation::InvalidDecision),
            Action::Decide { block, .. } if *self.decision.get_or_insert(block) != block => {
                Err(Violation::TwoDecisions)
            }
            Action::Decide { .. } | Action::Equivocation { .. } | Action::ProposalEquivocation { .. } => Ok(()),
        }
    }

    fn propose(&mut self, to: usize, round: Round, valid: Option<(Round, BlockHash)>) -> Checked {
        let fresh = BlockHash([u8::try_from(self.blocks.len()).unwrap(); 32]);
        let block = valid.map_or(fresh, |(_, block)| block);
        let valid_round = valid.map(|(round, _)| round);
        if self.honest[to].proposals.iter().any(|old| old.0 == round) {
            return Err(Violation::ProposedTwice);
        }
        self.honest[to].proposals.push((round, block, valid_round));
        if valid.is_none() {
            self.blocks.push(block);
        }
        let event = Event::Proposal { round, block, valid_round, valid: true, acceptable: true };
        self.broadcast(to, &event);
        if let Some((round, block)) = valid.filter(|_| self.setting.proofs) {
            let voters = self.honest[to].agreement.prevoters(round, &block).into_iter().collect();
            self.broadcast(to, &Event::PrevoteProof { round, block, voters });
        }
        self.hand(to, event)
    }

    fn broadcast(&mut self, from: usize, event: &Event) {
        self.said.push(event.clone());
        for to in (0..self.honest.len()).filter(|to| *to != from) {
            if !self.rng.next_u32().is_multiple_of(8) {
                self.flying.push((to, event.clone()));
            }
        }
    }
}

/// Returns whether a block is valid. Only faulty validators propose the invalid all-zero block.
fn is_valid(block: BlockHash) -> bool {
    block != BlockHash([0; 32])
}
