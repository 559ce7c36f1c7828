//! Honest validators in virtual time, attacked by omniscient faulty ones.

use crate::bft_support::validators;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use timecoin_protocol::bft::{Action, Agreement, Event, Step, timeout_ms};
use timecoin_protocol::block::BlockPhase::Prevote;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round, ValidatorIndex, ValidatorSet};

const VALIDATORS: u8 = 100;
/// Number of faulty validators. They have the lowest keys, so that they are adjacent.
const FAULTY: u16 = 33;
const PROPOSE_MS: u64 = 1_000;
const VOTE_MS: u64 = 500;
/// Status intervals in round 0 and in later rounds.
const STATUS_INTERVALS_MS: [u64; 2] = [500, 200];
const DELAY_MS: std::ops::Range<u64> = 20..250;

/// Behaviour of the faulty validators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attack {
    /// They send nothing.
    Silence,
    /// They propose so late that only some honest validators prevote. Then they complete the quorum
    /// for just one, whose turn to propose is furthest away. It locks and refuses other proposals,
    /// and the attack repeats.
    LoneLocks,
}

/// An event at an honest validator.
enum Happening {
    Agreement(Event),
    /// It asks a peer for its status.
    Asks,
    /// It answers the given validator.
    Answers(usize),
}

/// Prevotes of a quorum.
type Proof = (Round, BlockHash, Vec<ValidatorIndex>);

struct Honest {
    own: ValidatorIndex,
    agreement: Agreement,
    proposed: BTreeSet<Round>,
    /// The latest proof of lock received in a status.
    proof: Option<Proof>,
    /// Validators that missed their last turn, as far as it knows.
    silent: BTreeSet<ValidatorIndex>,
}

pub struct AttackedNetwork {
    attack: Attack,
    rng: ChaCha8Rng,
    validators: Arc<ValidatorSet>,
    schedule: ProposerSchedule,
    honest: Vec<Honest>,
    now_ms: u64,
    count: u64,
    queue: BinaryHeap<Reverse<(u64, u64)>>,
    happenings: BTreeMap<u64, (usize, Happening)>,
    /// Honest prevotes of each round.
    prevotes: BTreeMap<Round, Vec<Option<BlockHash>>>,
    /// Rounds in which the faulty proposer has acted.
    attacked: BTreeSet<Round>,
    decided: Option<Round>,
}

impl AttackedNetwork {
    pub fn new(attack: Attack) -> Self {
        let validators = validators(VALIDATORS);
        let schedule = ProposerSchedule { seed: BlockHash([1; 32]), height: Height(0) };
        let honest = (FAULTY..u16::from(VALIDATORS)).map(|own| Honest {
            own,
            agreement: Agreement::new(schedule, Arc::clone(&validators), Some(own)),
            proposed: BTreeSet::new(),
            proof: None,
            silent: BTreeSet::new(),
        });
        Self {
            attack,
            rng: ChaCha8Rng::seed_from_u64(7),
            honest: honest.collect(),
            validators,
            schedule,
            now_ms: 0,
            count: 0,
            queue: BinaryHeap::new(),
            happenings: BTreeMap::new(),
            prevotes: BTreeMap::new(),
            attacked: BTreeSet::new(),
            decided: None,
        }
    }

    /// Runs one height until the first honest validator decides. Returns how long that took, in
    /// milliseconds, and its round.
    pub fn decide(&mut self, height: u64) -> (u64, u32) {
        self.schedule.height = Height(height);
        self.queue.clear();
        self.happenings.clear();
        self.prevotes.clear();
        self.attacked.clear();
        self.decided = None;
        let begun_ms = self.now_ms;
        for to in 0..self.honest.len() {
            let node = &mut self.honest[to];
            node.agreement = Agreement::new(self.schedule, Arc::clone(&self.validators), Some(node.own));
            node.proposed.clear();
            node.proof = None;
            let (begins, asks) = (self.below(DELAY_MS.end), self.below(STATUS_INTERVALS_MS[0]));
            self.schedule(begins, to, Happening::Agreement(Event::Start));
            self.schedule(asks, to, Happening::Asks);
        }
        loop {
            let Reverse((at_ms, id)) = self.queue.pop().unwrap();
            let (to, happening) = self.happenings.remove(&id).unwrap();
            self.now_ms = at_ms;
            match happening {
                Happening::Agreement(event) => self.hand(to, event),
                Happening::Asks => self.ask(to),
                Happening::Answers(asker) => self.answer(to, asker),
            }
            if let Some(round) = self.decided {
                return (self.now_ms - begun_ms, round.0);
            }
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    fn delay_ms(&mut self) -> u64 {
        DELAY_MS.start + self.below(DELAY_MS.end - DELAY_MS.start)
    }

    fn schedule(&mut self, in_ms: u64, to: usize, happening: Happening) {
        self.count += 1;
        self.queue.push(Reverse((self.now_ms + in_ms, self.count)));
        self.happenings.insert(self.count, (to, happening));
    }

    fn proposer(&self, round: Round) -> ValidatorIndex {
        self.validators.index_of(&self.validators.proposer(self.schedule, round).unwrap().key).unwrap()
    }

    fn hand(&mut self, to: usize, event: Event) {
        match &event {
            Event::Proposal { round, .. } => {
                let proposer = self.proposer(*round);
                self.honest[to].proposed.insert(*round);
                self.honest[to].silent.remove(&proposer);
            }
            Event::Timeout { round, step: Step::Propose } => {
                let proposer = self.proposer(*round);
                let node = &mut self.honest[to];
                if *round == node.agreement.round() && !node.proposed.contains(round) {
                    node.silent.insert(proposer);
                }
            }
            _ => {}
        }
        for action in self.honest[to].agreement.step(event) {
            self.act(to, action);
        }
    }

    fn act(&mut self, to: usize, action: Action) {
        match action {
            Action::Propose { round, valid } => {
                let fresh = BlockHash([u8::try_from(round.0 % 256).unwrap(); 32]);
                let (block, valid_round) = valid.map_or((fresh, None), |(round, block)| (block, Some(round)));
                let proof = valid.map(|(round, block)| {
                    let voters = self.honest[to].agreement.prevoters(round, &block).into_iter().collect();
                    Event::PrevoteProof { round, block, voters }
                });
                let proposal = Event::Proposal { round, block, valid_round, valid: true, acceptable: true };
                self.schedule(0, to, Happening::Agreement(proposal.clone()));
                for event in proof.into_iter().chain([proposal]) {
                    self.broadcast(to, &event);
                }
            }
            Action::Vote { round, phase, block } => {
                let voter = self.honest[to].own;
                self.broadcast(to, &Event::Vote { round, phase, block, voter });
                if phase == Prevote {
                    self.prevotes.entry(round).or_default().push(block);
                    self.lock_one(round);
                }
            }
            Action::Schedule { round, step } => {
                let is_short = step != Step::Propose || self.honest[to].silent.contains(&self.proposer(round));
                let wait_ms = timeout_ms(if is_short { VOTE_MS } else { PROPOSE_MS }, round);
                self.schedule(wait_ms, to, Happening::Agreement(Event::Timeout { round, step }));
                if step == Step::Propose && self.proposer(round) < FAULTY {
                    self.propose_late(round, wait_ms);
                }
            }
            Action::Decide { round, .. } => self.decided = Some(round),
            Action::Equivocation { .. } | Action::ProposalEquivocation { .. } => {}
        }
    }

    fn broadcast(&mut self, from: usize, event: &Event) {
        for to in (0..self.honest.len()).filter(|to| *to != from) {
            let delay_ms = self.delay_ms();
            self.schedule(delay_ms, to, Happening::Agreement(event.clone()));
        }
    }

    /// A faulty proposer's block reaches two thirds of the honest validators in time, and the
    /// others too late.
    fn propose_late(&mut self, round: Round, wait_ms: u64) {
        if self.attack == Attack::Silence || !self.attacked.insert(round) {
            return;
        }
        let block = BlockHash([0xff - u8::try_from(round.0 % 100).unwrap(); 32]);
        let proposal = Event::Proposal { round, block, valid_round: None, valid: true, acceptable: true };
        for to in 0..self.honest.len() {
            let late_ms = if to % 3 == 0 { DELAY_MS.end * 2 } else { 0 };
            self.schedule(wait_ms - 1 + late_ms, to, Happening::Agreement(proposal.clone()));
        }
    }

    /// Once all honest validators have prevoted, completes a quorum for just one of them if the
    /// faulty votes suffice. The others get nil votes.
    fn lock_one(&mut self, round: Round) {
        let prevotes = &self.prevotes[&round];
        if self.attack == Attack::Silence || prevotes.len() < self.honest.len() {
            return;
        }
        let count = |block: &BlockHash| prevotes.iter().filter(|vote| **vote == Some(*block)).count();
        let quorum = usize::try_from(self.validators.quorum().0).unwrap();
        let best = prevotes.iter().flatten().max_by_key(|block| count(block)).copied();
        let Some(block) = best.filter(|block| (quorum - usize::from(FAULTY)..quorum).contains(&count(block))) else {
            return;
        };
        let next_turn =
            |node: &Honest| (round.0 + 1..round.0 + 1_000).find(|round| self.proposer(Round(*round)) == node.own);
        let waits = |at: &usize| {
            let node = &self.honest[*at];
            (node.agreement.round(), node.agreement.current_step()) == (round, Step::Prevote)
        };
        let victim =
            (0..self.honest.len()).filter(waits).max_by_key(|at| next_turn(&self.honest[*at]).unwrap_or(u32::MAX));
        for to in 0..self.honest.len() {
            let block = Some(block).filter(|_| Some(to) == victim);
            for voter in 0..FAULTY {
                let event = Event::Vote { round, phase: Prevote, block, voter };
                self.schedule(DELAY_MS.start, to, Happening::Agreement(event));
            }
        }
    }

    /// Asks a random validator for its status (N-22). Faulty ones do not answer.
    fn ask(&mut self, from: usize) {
        let is_later = self.honest[from].agreement.round() > Round(0);
        self.schedule(STATUS_INTERVALS_MS[usize::from(is_later)], from, Happening::Asks);
        let asked = usize::try_from(self.below(u64::from(VALIDATORS))).unwrap();
        if asked < self.honest.len() && asked != from {
            let delay_ms = self.delay_ms();
            self.schedule(delay_ms, asked, Happening::Answers(from));
        }
    }

    /// Sends only the proof of lock, since this network loses no other messages.
    fn answer(&mut self, from: usize, asker: usize) {
        let node = &self.honest[from];
        let own = node.agreement.locks().valid.map(|(round, block)| {
            let voters = node.agreement.prevoters(round, &block).into_iter().collect();
            (round, block, voters)
        });
        let latest = own.into_iter().chain(node.proof.clone()).max_by_key(|(round, ..)| *round);
        let Some((round, block, voters)) = latest else { return };
        let known = self.honest[asker].proof.as_ref().is_some_and(|(latest, ..)| *latest >= round);
        if !known {
            self.honest[asker].proof = Some((round, block, voters.clone()));
            let delay_ms = self.delay_ms();
            self.schedule(delay_ms, asker, Happening::Agreement(Event::PrevoteProof { round, block, voters }));
        }
    }
}
