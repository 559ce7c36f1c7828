//! One honest validator: its engine, disk, sent messages and violations.

use super::Bounds;
use super::face::{Face, Misdeed};
use super::kinds::Kinds;
use super::look::look;
use super::message::Message;
use super::setting::SETTING;
use crate::print::print;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::Hash;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use timecoin_protocol::block::{BlockPhase, Proposal};
use timecoin_protocol::engine::{Effect, Event, Input, MemoryLedger, Record, RequestId, Status};
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::wire::{Query, Request, Vote};
use timecoin_testkit::{Host, select};

/// Messages received since the last start that affect what is delivered next.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Heard {
    /// Votes of a quorum for a block of the current height.
    pub quorums: BTreeSet<(u32, BlockPhase, BlockHash)>,
    /// Validators whose seals it received in this epoch.
    pub seals: BTreeSet<usize>,
}

/// Messages that this validator ever received, which others must therefore have sent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Past {
    /// Epoch and payment of each vote quorum.
    pub votes: BTreeSet<(u64, usize)>,
    /// The proposal of a height and round.
    pub proposals: BTreeMap<(u64, u32), BlockHash>,
}

/// An honest validator.
#[derive(Clone)]
pub struct Local {
    /// This validator's index.
    pub own: usize,
    host: Host<MemoryLedger>,
    /// Its observable state.
    pub face: Face,
    /// Payments received since the last start.
    pub arrived: BTreeSet<usize>,
    /// Queries without an answer.
    pub asked: BTreeMap<RequestId, Arc<Query>>,
    /// Proposals received.
    pub proposals: BTreeMap<BlockHash, Proposal>,
    /// Other messages received since the last start.
    pub heard: Heard,
    /// Messages received across all starts.
    pub past: Past,
    /// The known kinds of blocks.
    pub kinds: Arc<Kinds>,
    print: u128,
}

impl Local {
    /// Creates a validator that has just started.
    pub fn new(own: usize, kinds: Arc<Kinds>) -> Self {
        let mut local = Self {
            own,
            host: Host::new(SETTING.engine(own), SETTING.start()),
            face: Face::default(),
            arrived: BTreeSet::new(),
            asked: BTreeMap::new(),
            proposals: BTreeMap::new(),
            heard: Heard::default(),
            past: Past::default(),
            kinds,
            print: 0,
        };
        let effects = local.host.start();
        local.take(effects);
        local
    }

    /// Processes inputs in one turn.
    pub fn turn(&mut self, inputs: Vec<Input>) {
        let effects = self.host.turn(inputs);
        self.take(effects);
    }

    /// Crashes between turns and restores from the disk.
    pub fn restart(&mut self) {
        self.face.crashes += 1;
        self.asked.clear();
        self.arrived.clear();
        let bodies = select!(self.journal, Record::Transaction(body) => SETTING.payment_of(&body.txid()));
        self.arrived.extend(bodies.into_iter().flatten());
        self.proposals.clear();
        self.heard = Heard::default();
        let effects = self.host.restart(SETTING.engine(self.own));
        self.take(effects);
        let height = self.engine.chain_state().height.next();
        for record in &self.host.journal {
            if let Record::Proposal(proposal) = record
                && proposal.block.header.height == height
            {
                self.proposals.insert(proposal.block.header.hash(), proposal.as_ref().clone());
            }
        }
    }

    /// Records the effects of a turn.
    fn take(&mut self, effects: Result<Vec<Effect>, Unavailable>) {
        let Ok(effects) = effects else {
            self.face.misdeeds.insert(Misdeed::Failed);
            return;
        };
        let mut epoch = self.engine.chain_state().epoch.0;
        // A turn that starts an epoch reports it with an event.
        if effects.iter().any(|effect| matches!(effect, Effect::Event(Event::Epoch { .. }))) {
            epoch = epoch.saturating_sub(1);
        }
        for effect in effects {
            match effect {
                Effect::PublishVote(vote) => self.publish(&vote),
                Effect::PublishProposal(proposal) => {
                    self.check_proposal(&proposal);
                    self.proposals.insert(proposal.block.header.hash(), proposal.as_ref().clone());
                    self.face.said.insert(Message::proposal(self.own, &proposal, &self.kinds));
                }
                Effect::Request(id, _, Request::Query(query)) => {
                    self.asked.insert(id, query);
                }
                Effect::Event(event) => self.note(&event, &mut epoch),
                _ => {}
            }
        }
        self.check_certificates();
        if self.engine.chain_state().epoch.0 > self.face.epoch {
            self.heard.seals.clear();
            let begun = self.engine.chain_state().epoch.0;
            self.past.votes.retain(|(epoch, _)| *epoch >= begun);
        }
        self.face.epoch = self.engine.chain_state().epoch.0;
    }

    fn note(&mut self, event: &Event, epoch: &mut u64) {
        match event {
            Event::Status { txid, status, .. } => {
                let Some(payment) = SETTING.payment_of(txid) else { return };
                match status {
                    Status::Prepared => drop(self.face.news.prepared.insert((*epoch, payment))),
                    Status::Final(path) => {
                        let sampled = *path == timecoin_protocol::engine::Path::Votes;
                        self.face.news.finals.insert((payment, sampled));
                    }
                    Status::Committed(_) => drop(self.face.news.committed.insert(payment)),
                    _ => {}
                }
            }
            Event::Block { block, .. } => {
                let header = &block.block.header;
                self.face.news.blocks.insert(header.height.0, self.kinds.of(header.hash()));
                self.proposals.retain(|_, proposal| proposal.block.header.height > header.height);
                self.heard.quorums.clear();
                self.past.proposals.retain(|(height, _), _| *height > header.height.0);
                self.check_closing(&block.block.closing);
            }
            Event::Epoch { epoch: begun, .. } => *epoch = begun.0,
            Event::Evidence(evidence) => self.check_evidence(evidence),
            Event::FinalityLost { .. } => drop(self.face.misdeeds.insert(Misdeed::FinalityLost)),
            _ => {}
        }
    }

    fn publish(&mut self, vote: &Vote) {
        match vote {
            Vote::Finality(batch) => self.check_batch(batch),
            Vote::Block(vote) => self.check_block_vote(vote),
            Vote::Seal(seal) => self.check_seal(seal),
            // Evidence is checked when found. It is not delivered, since gossip may be lost.
            Vote::Evidence(_) => return,
        }
        self.face.said.insert(Message::vote(self.own, vote, &self.kinds));
    }

    /// Updates the fingerprint, from the exact or the reduced state. Call it after each move.
    pub fn take_print(&mut self, bounds: &Bounds) {
        // With several rounds or noise, votes short of a quorum are delivered too.
        let exact = bounds.exact || bounds.rounds > 0 || bounds.noise;
        self.print = if exact {
            print((self.told(), &self.proposals, &self.asked, &self.journal, &self.engine))
        } else {
            look(self)
        };
    }

    /// Returns the fingerprint.
    pub const fn print(&self) -> u128 {
        self.print
    }

    /// Returns the part of its state that the model itself keeps.
    pub(super) fn told(&self) -> impl Hash {
        (self.own, self.now, &self.face, &self.arrived, &self.heard, &self.past)
    }
}

impl Deref for Local {
    type Target = Host<MemoryLedger>;

    fn deref(&self) -> &Self::Target {
        &self.host
    }
}

impl DerefMut for Local {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.host
    }
}

crate::print::compared_by_print!(Local);

impl fmt::Debug for Local {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} {:x}", self.own, self.print)
    }
}
