//! Runs the nodes' turns: the decider takes queued inputs, while the writer waits for the disk and
//! the executor for a block.

use super::{Happening, World};
use crate::sim::disk::{FileName, Loss};
use crate::sim::node::{History, Node, Tidied};
use crate::sim::report::{Fault, Invariant};
use crate::sim::trace::short;
use timecoin_core::bounds::{DRIVER_INPUTS_MAX, TURN_INPUTS_MAX};
use timecoin_protocol::engine::{Effect, Event, Input, Signing, Status, Time};

/// Duration of a turn without disk time, in microseconds.
const TURN_US: u64 = 20;
/// Maximum duration of a block's execution, in microseconds.
const EXECUTION_US_MAX: u64 = 20_000;

impl World {
    /// Puts an input into a node's queue; a full queue drops it, as the driver's does.
    pub(super) fn receive(&mut self, node: usize, input: Input) {
        let at = &mut self.nodes[node];
        if at.is_up() && at.inbox.len() < DRIVER_INPUTS_MAX {
            at.inbox.push_back(input);
            self.plan_turn(node, self.now);
        }
    }

    /// Schedules the node's next turn for `wanted`, or for the end of its last one.
    fn plan_turn(&mut self, node: usize, wanted: Time) {
        let at = &mut self.nodes[node];
        let time = wanted.max(at.busy_until);
        if at.turn_at.is_none_or(|planned| planned > time) {
            at.turn_at = Some(time);
            self.at(time, Happening::Turn(node));
        }
    }

    pub(super) fn turn(&mut self, index: usize) -> Result<(), String> {
        let now = self.now;
        let node = &mut self.nodes[index];
        if node.turn_at != Some(now) || !node.is_up() {
            return Ok(());
        }
        node.turn_at = None;
        if node.is_blocked() {
            return Ok(()); // until the sync has finished
        }
        node.busy_until = Time(now.0 + TURN_US);
        let count = node.inbox.len().min(TURN_INPUTS_MAX);
        let inputs: Vec<Input> = node.inbox.drain(..count).collect();
        let was_awaiting = node.awaited_tip().is_some();
        let tip = |node: &Node| node.engine().map(|engine| engine.chain_state().height);
        let tip_before = tip(node);
        let outcome = node.turn(now, inputs);
        if node.speaks() {
            node.real_history = None;
        }
        let life = node.starts;
        let outcome = outcome.and_then(|has_block| Ok((has_block, node.tidy(self.scenario.disks.tidy_blocks)?)));
        self.checks.report.turns += 1;
        self.trace.note(now, (index, count), || format!("n{index} turn of {count} inputs"));
        let (has_block, tidied) = match outcome {
            Ok(outcome) => outcome,
            Err(error) => return self.stopped(index, &error),
        };
        self.note_tidied(tidied);
        if has_block {
            let done = Time(now.0 + self.chance.below(EXECUTION_US_MAX));
            self.at(done, Happening::Executed { node: index, life });
        }
        if self.is_honest(index) {
            let node = &self.nodes[index];
            if tidied == Tidied::Log {
                self.checks.compacted(index, node)?;
            }
            let has_replayed = was_awaiting && node.awaited_tip().is_none() && !node.is_set_back;
            if let Some(engine) = node.engine().filter(|_| has_replayed) {
                self.checks.remembers(index, &History::of(engine))?;
            }
            self.checks.stands(index, node)?;
            let are_answers_true = self.habits.is_empty() && !self.nodes.iter().any(|node| node.is_set_back);
            self.checks.closes_gap(index, node, are_answers_true && tip(node) == tip_before)?;
        }
        self.plan_next_turn(index);
        self.write(index)
    }

    pub(super) fn plan_next_turn(&mut self, index: usize) {
        let node = &self.nodes[index];
        if let Some(next) = if node.inbox.is_empty() { node.deadline() } else { Some(self.now) } {
            self.plan_turn(index, next.max(self.now));
        }
    }

    pub(super) fn executed(&mut self, index: usize, life: u64) -> Result<(), String> {
        if self.nodes[index].starts != life {
            return Ok(());
        }
        if let Err(error) = self.nodes[index].execute() {
            return self.stopped(index, &error);
        }
        self.plan_next_turn(index);
        Ok(())
    }

    /// Lets an idle writer take the waiting turns.
    fn write(&mut self, index: usize) -> Result<(), String> {
        let node = &mut self.nodes[index];
        let (turns, syncs, height) = (node.pending_turns(), node.disk.syncs(), node.height());
        if node.is_writing || turns == 0 {
            return Ok(());
        }
        if turns >= 3 && std::mem::take(&mut node.fails_in_flight) {
            node.disk.fail_power_after(self.chance.below(3));
        }
        let mut early = Vec::new();
        let written = node.write(&mut early);
        let (turns, syncs) = (turns - node.pending_turns(), node.disk.syncs() - syncs);
        self.trace.note(self.now, (index, turns, syncs), || format!("n{index} writes {turns} turns, {syncs} syncs"));
        // Early effects have left the node even if the write fails.
        early.into_iter().try_for_each(|effect| self.perform(index, effect))?;
        match written {
            Ok(effects) => self.await_sync(index, syncs, effects),
            Err(error) => {
                self.checks.sets.figures.turns_lost += turns as u64 - 1;
                return self.stopped(index, &error.into());
            }
        }
        if self.is_honest(index) && self.nodes[index].height() != height {
            self.checks.stands(index, &self.nodes[index])?;
            self.lose_tip_if_due(index);
        }
        Ok(())
    }

    fn note_tidied(&mut self, tidied: Tidied) {
        match tidied {
            Tidied::Nothing => {}
            Tidied::Log => self.checks.report.fault(Fault::Compaction),
            Tidied::Ledger => self.checks.report.fault(Fault::Checkpoint),
        }
    }

    /// Schedules the release of effects after their syncs.
    pub(super) fn await_sync(&mut self, index: usize, syncs: u64, effects: Vec<Effect>) {
        let node = &mut self.nodes[index];
        node.is_writing = true;
        let (done, life) = (Time(self.now.0 + TURN_US + syncs * node.sync_us), node.starts);
        self.at(done, Happening::Release { node: index, life, effects });
    }

    /// Releases effects and writes the next turns, unless the process has died.
    pub(super) fn release(&mut self, index: usize, life: u64, effects: Vec<Effect>) -> Result<(), String> {
        let node = &mut self.nodes[index];
        if !node.is_up() || node.starts != life {
            return Ok(());
        }
        let dies_after = node.dies_after.take_if(|sent| *sent < effects.len());
        let is_synced = node.disk.is_synced(FileName::Journal) && node.disk.is_synced(FileName::Blocks);
        if self.is_honest(index) {
            self.checks.report.check(Invariant::Durable);
            if !is_synced {
                return Err(format!("node {index} sends what rests on records that no sync made durable"));
            }
        }
        for (sent, effect) in effects.into_iter().enumerate() {
            if dies_after == Some(sent) {
                self.checks.report.fault(Fault::KilledSending);
                self.trace.note(self.now, (index, sent), || format!("n{index} is killed after {sent} effects"));
                self.crash(index, Loss::Nothing);
                return Ok(());
            }
            self.perform(index, effect)?;
        }
        self.nodes[index].is_writing = false;
        if self.nodes[index].is_blocked() {
            self.plan_next_turn(index);
        }
        self.write(index)
    }

    fn perform(&mut self, node: usize, effect: Effect) -> Result<(), String> {
        match effect {
            Effect::PublishTransactions(transactions) => self.publish_transactions(node, transactions),
            Effect::PublishVote(vote) => return self.publish_vote(node, vote),
            Effect::PublishProposal(proposal) => return self.publish_proposal(node, &proposal),
            Effect::Request(id, to, request) => self.request(node, id, to, request),
            Effect::Respond(tag, response) => self.reply(node, tag, response),
            Effect::Event(event) if self.is_honest(node) => {
                self.note_event(node, &event);
                if self.nodes[node].is_silent && !self.nodes[node].is_set_back {
                    return Err(format!("node {node} is silent although its history is whole: {event:?}"));
                }
                return self.checks.event(node, &event, self.now);
            }
            Effect::Penalty(peer, offence) if self.is_honest(node) => {
                self.checks.report.check(Invariant::NoBlame);
                if usize::try_from(peer.0).is_ok_and(|peer| self.is_honest(peer)) {
                    return Err(format!("node {node} blames honest node {}: {offence:?}", peer.0));
                }
            }
            Effect::Admission(..) | Effect::Verdict(..) | Effect::Penalty(..) | Effect::Event(_) => {}
        }
        Ok(())
    }

    fn note_event(&mut self, node: usize, event: &Event) {
        match event {
            Event::Status { txid, status, .. } => {
                let line = || match status {
                    Status::Rejected(reason) => format!("n{node} {} is rejected: {reason:?}", short(&txid.0)),
                    status => format!("n{node} {} is {status:?}", short(&txid.0)),
                };
                self.trace.note(self.now, (node, txid.0), line);
            }
            Event::Block { block, .. } => {
                let (height, hash) = (block.block.header.height, block.commit.block);
                let line = || {
                    let count = block.block.transactions.len();
                    format!("n{node} has block {height} {} of {count} payments", short(&hash.0))
                };
                self.trace.note(self.now, (node, height.0, hash.0), line);
            }
            Event::Signing(signing) => {
                self.trace.note(self.now, node, || format!("n{node} {signing:?}"));
                let is_silent = matches!(signing, Signing::Disabled(_));
                let was_silent = std::mem::replace(&mut self.nodes[node].is_silent, is_silent);
                self.checks.report.faults(Fault::SigningDisabled, u64::from(is_silent && !was_silent));
            }
            Event::Round { height, round } => {
                let line = || format!("n{node} works on height {height}, round {round}");
                self.trace.note(self.now, (node, height.0, round.0), line);
            }
            _ => {}
        }
    }
}
