//! The event queue and virtual clock.

mod accidents;
mod envelope;
mod faults;
mod life;
mod maintenance;
mod messages;
mod plan;
mod strangers;
mod turns;
mod upgrades;

use super::accidents::Accidents;
use super::byzantine::{Habits, Knowledge, Liar};
use super::chance::Chance;
use super::checks::Checks;
use super::figures::SetFigures;
use super::ids::IdPayers;
use super::network::{Cut, FaultyLinks};
use super::node::Node;
use super::purse::Purse;
use super::regions::Regions;
use super::report::{Invariant, Report, Violation};
use super::scenario::Scenario;
use super::trace::{Print, Trace, short};
use super::workload::{self, Workload};
use accidents::Accident;
use envelope::{Envelope, Message};
use faults::NodeFault;
use maintenance::{Command, Outage};
use messages::{OnTheWay, Question};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use strangers::Script;
use timecoin_protocol::engine::{Effect, Input, ReplyTag, RequestId, Source, Time};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::Epoch;

/// Start time of each run, in milliseconds since 1970 UTC.
const START_MS: u64 = 1_700_000_000_000;
/// Delay before payments and faults begin, in milliseconds.
const WARM_UP_MS: u64 = 1_000;
/// Further time for settling with small pools, in milliseconds. A block then takes a few payments.
const SMALL_POOLS_MS: u64 = 120_000;
/// Minimum number of epochs that each run completes.
const EPOCHS_MIN: u64 = 2;
/// Time without a block, at the end of a run, that counts as a halt, in milliseconds.
const HALT_MS: u64 = 15_000;
/// Delay before a wallet resubmits a payment, in milliseconds.
const RESUBMIT_MS: u64 = 1_500;
/// Delay before a final payment is sent again, in milliseconds.
const RESUBMIT_FINAL_MS: u64 = 15_000;

#[derive(Debug)]
enum Happening {
    Deliver {
        from: usize,
        to: usize,
        message: Rc<Envelope>,
    },
    /// A request has timed out.
    Unanswered {
        node: usize,
        request: RequestId,
        serial: u64,
    },
    Turn(usize),
    /// A node's executor has finished a block.
    Executed {
        node: usize,
        life: u64,
    },
    /// The sync of a group of turns has finished.
    Release {
        node: usize,
        life: u64,
        effects: Vec<Effect>,
    },
    Submit(usize),
    Strike(usize, NodeFault),
    Accident(Accident),
    Maintenance(usize, Outage, Vec<Command>),
    SnapshotSearch,
    Cut(Cut),
    Heal,
    Start(usize),
    DiskAgain(usize),
    Upgrade(usize),
    HealAll,
}

/// One run.
#[derive(Debug)]
pub(super) struct World {
    scenario: Scenario,
    accidents: Accidents,
    genesis: Arc<Genesis>,
    hash: GenesisHash,
    /// The scenario's validators, then the strangers' nodes.
    nodes: Vec<Node>,
    /// The nodes that have not vanished, in ascending order. They may be down for a fault.
    online: Vec<usize>,
    scripts: Vec<Script>,
    /// The commands that each node's operator runs before its next start.
    commands: BTreeMap<usize, Vec<Command>>,
    purse: Option<Purse>,
    habits: BTreeMap<usize, Habits>,
    knowledge: Knowledge,
    workload: Workload,
    queue: BTreeMap<(Time, u64), Happening>,
    sequence: u64,
    now: Time,
    /// Time of the operators' last remedy. The time to settle counts from it, if it follows the faults.
    remedied: Time,
    network: FaultyLinks,
    /// Requests without a reply, by node and tag.
    asked: BTreeMap<(usize, ReplyTag), Question>,
    /// Requests that wait for an answer.
    open: BTreeMap<(usize, RequestId), OnTheWay>,
    tags: u64,
    chance: Chance,
    checks: Checks,
    trace: Trace,
}

impl World {
    pub fn new(scenario: Scenario, accidents: Accidents, print: Option<Print>) -> Result<Self, Violation> {
        let mut chance = Chance::new(scenario.seed);
        let mut genesis = workload::genesis(&scenario, START_MS + accidents.launch_wait_ms);
        let id_payers = accidents.ids.then(|| IdPayers::add_to(&mut genesis));
        genesis.begin_with(accidents.first_rules.unwrap_or(timecoin_protocol::rules::RuleSet::FIRST));
        // The purse comes last, since it takes the hash.
        let purse = (!accidents.strangers.is_empty()).then(|| Purse::add_to(&mut genesis));
        let genesis = Arc::new(genesis);
        let mut workload = Workload::draw(&genesis, &scenario, accidents.long_memos, &mut chance);
        if let Some(payers) = id_payers {
            payers.plan(&mut workload, &genesis.hash(), &scenario, &mut chance);
        }
        let count = scenario.weights.len();
        let nodes =
            (0..count).map(|index| Node::new(Arc::clone(&genesis), timecoin_testkit::key(1, index), chance.bytes()));
        let nodes: Vec<Node> = nodes.collect();
        let checks = Checks::new(&scenario, &genesis, &workload);
        let regions = Regions::measured().map_err(|error| checks.violation(0, error.to_string()))?;
        let now = Time(START_MS * 1_000);
        let mut world = Self {
            habits: (scenario.honest()..count).map(|index| (index, Habits::draw(&mut chance))).collect(),
            network: FaultyLinks::new(scenario.network.clone(), regions, &mut chance),
            trace: Trace::new(now, print),
            knowledge: Knowledge::default(),
            hash: genesis.hash(),
            genesis,
            nodes,
            online: (0..count).collect(),
            scripts: accidents.strangers.iter().map(|steps| Script::new(steps)).collect(),
            commands: BTreeMap::new(),
            purse,
            workload,
            queue: BTreeMap::new(),
            sequence: 0,
            now,
            remedied: now,
            asked: BTreeMap::new(),
            open: BTreeMap::new(),
            tags: 0,
            chance,
            checks,
            scenario,
            accidents,
        };
        world.plan();
        Ok(world)
    }

    fn at(&mut self, time: Time, happening: Happening) {
        self.sequence += 1;
        self.queue.insert((time, self.sequence), happening);
    }

    fn after_ms(&mut self, millis: u64, happening: Happening) {
        self.at(self.now.plus_ms(millis), happening);
    }

    /// Schedules all payments and faults before the run.
    fn plan(&mut self) {
        for (node, habits) in &self.habits {
            self.trace.note(self.now, node, || format!("n{node} lies: {habits:?}"));
        }
        let start = self.now;
        self.plan_wait(self.accidents.launch_wait_ms);
        // Payments and faults count from the launch.
        self.now = start.plus_ms(self.accidents.launch_wait_ms);
        for index in 0..self.workload.submissions.len() {
            let at_ms = self.workload.submissions[index].at_ms;
            self.after_ms(WARM_UP_MS + at_ms, Happening::Submit(index));
        }
        self.plan_faults();
        self.plan_upgrades();
        self.plan_accidents();
        self.plan_maintenance();
        self.after_ms(WARM_UP_MS + self.scenario.faulty_ms, Happening::HealAll);
        self.now = start;
        let late = self.scenario.spare().first().copied();
        for node in 0..self.nodes.len() - self.scenario.network.absent {
            self.launch(node, if late == Some(node) { self.scenario.late_start_ms } else { 0 });
        }
    }

    /// Sets a node up, and schedules its first start.
    fn launch(&mut self, index: usize, start_ms: u64) {
        let peers = self.nodes.len() - 1;
        let node = &mut self.nodes[index];
        node.peers = peers;
        node.sync_us = self.scenario.disks.sync_us;
        node.executor_transactions_min = (self.scenario.seed % 3) as usize;
        node.believes_all = self.scenario.disks.believes_all;
        if self.scenario.disks.forgets_syncs {
            node.disk.forget_syncs();
        }
        self.after_ms(start_ms, Happening::Start(index));
    }

    /// Runs to the end.
    pub fn run(mut self) -> Result<(Report, SetFigures), Violation> {
        self.run_checked().map_err(|what| self.violation(what))?;
        let report = &mut self.checks.report;
        report.syncs = self.nodes.iter().map(|node| node.disk.syncs()).sum();
        report.finality_ms.sort_unstable();
        report.trace = self.trace.fingerprint();
        Ok((self.checks.report, self.checks.sets.figures))
    }

    fn run_checked(&mut self) -> Result<(), String> {
        let settle_ms = self.scenario.settle_ms + self.accidents.pool_transactions_max.map_or(0, |_| SMALL_POOLS_MS);
        let mut end =
            self.now.plus_ms(self.accidents.launch_wait_ms + WARM_UP_MS + self.scenario.faulty_ms + settle_ms);
        let mut epoch = Epoch(0);
        while let Some(((at, _), happening)) = self.queue.pop_first() {
            self.now = at;
            self.happen(happening)?;
            if epoch != self.checks.sets.now.epoch {
                let now = &self.checks.sets.now;
                epoch = now.epoch;
                self.trace.note(at, epoch.0, || format!("epoch {epoch} begins: {now:?}"));
                if self.liars_hold_a_third() {
                    self.checks.sets.figures.lost_to_liars.push(self.scenario.seed);
                    return Ok(());
                }
                if self.strangers_are_busy() {
                    self.move_strangers()?;
                    end = end.max(at.plus_ms(settle_ms));
                }
                self.note_absence();
            }
            if at > end.max(self.remedied.plus_ms(settle_ms)) || (self.network.healed && self.is_settled()) {
                break;
            }
        }
        if self.checks.blockless_ms(self.now) >= HALT_MS && self.lacks_quorum() {
            self.checks.sets.figures.without_quorum.push(self.scenario.seed);
            return Ok(());
        }
        self.check_end()
    }

    /// Checks that the chain went on, and that everything is settled.
    fn check_end(&mut self) -> Result<(), String> {
        self.checks.resumed()?;
        if self.strangers_are_busy() {
            return Err(self.checks.halt());
        }
        let epochs = self.checks.report.epochs;
        if epochs < EPOCHS_MIN {
            return Err(format!("only {epochs} epochs ended"));
        }
        self.checks.settled(&self.workload, self.scenario.honest())?;
        let ended = self.workload.lone.len() + self.workload.pairs.len() + self.workload.chained.len();
        *self.checks.report.checks.entry(Invariant::Settled).or_default() += ended as u64;
        Ok(())
    }

    fn is_settled(&self) -> bool {
        let honest = self.scenario.honest();
        self.checks.report.epochs >= EPOCHS_MIN
            && !self.strangers_are_busy()
            && self.checks.resumed().is_ok()
            && self.workload.outstanding == 0
            && self.nodes.iter().take(honest).all(Node::speaks)
            && self.checks.settled(&self.workload, honest).is_ok()
    }

    fn violation(&self, what: String) -> Violation {
        self.checks.violation(self.now.millis() - START_MS, what)
    }

    fn happen(&mut self, happening: Happening) -> Result<(), String> {
        match happening {
            Happening::Deliver { from, to, message } => return self.deliver(from, to, &message),
            Happening::Turn(node) => return self.turn(node),
            Happening::Executed { node, life } => return self.executed(node, life),
            Happening::Release { node, life, effects } => return self.release(node, life, effects),
            Happening::Start(node) => return self.start(node),
            Happening::Strike(node, fault) => return self.strike(node, fault),
            Happening::Accident(accident) => return self.suffer(accident),
            Happening::Maintenance(node, outage, commands) => return self.begin_maintenance(node, outage, commands),
            Happening::SnapshotSearch => return self.search_snapshots(),
            Happening::Unanswered { node, request, serial } => self.unanswered(node, request, serial),
            Happening::Submit(index) => self.submit(index),
            Happening::Cut(cut) => self.cut(cut),
            Happening::Heal => self.heal(),
            Happening::DiskAgain(node) => self.disk_again(node),
            Happening::Upgrade(node) => self.upgrade(node),
            Happening::HealAll => self.heal_all(),
        }
        Ok(())
    }

    /// Submits a payment to one node after another until it is settled. A node may lack its parent,
    /// or crash before gossiping it. A final payment is sent again now and then, as by a payer in doubt (P-10).
    fn submit(&mut self, index: usize) {
        let submission = self.workload.submissions[index].clone();
        // Submit the second side of a double spend even if the first is already final.
        let is_first = !std::mem::replace(&mut self.workload.submissions[index].handed_in, true);
        self.workload.outstanding -= usize::from(is_first);
        let is_final = self.checks.finals.contains(&submission.transaction.txid());
        if !is_first && !is_final && self.checks.has_ended(&submission.transaction) {
            return;
        }
        self.checks.submitted(&submission.transaction, self.now);
        let node = submission.node;
        self.workload.submissions[index].node = self.next_honest(node + 1);
        self.after_ms(if is_final { RESUBMIT_FINAL_MS } else { RESUBMIT_MS }, Happening::Submit(index));
        let txid = submission.transaction.txid().0;
        self.trace.note(self.now, (node, txid), || format!("n{node} gets {} from its wallet", short(&txid)));
        // A liar also gossips the group's payments, whatever the rules.
        if submission.transaction.has_entries()
            && let Some(liar) = self.habits.keys().next().copied()
        {
            self.gossip(liar, Message::Transactions(vec![Arc::new(submission.transaction.clone())]));
        }
        let source = Source::Local(ReplyTag(self.next_tag()));
        let transaction = Verified::assume_verified(submission.transaction);
        self.receive(node, Input::Transactions(source, vec![transaction]));
    }

    fn next_tag(&mut self) -> u64 {
        self.tags += 1;
        self.tags
    }

    /// Returns the node's liar, if it is Byzantine.
    fn liar(&self, node: usize) -> Option<Liar<'_>> {
        let habits = *self.habits.get(&node)?;
        Some(Liar { habits, key: self.nodes[node].key()?, genesis: &self.hash })
    }

    fn is_honest(&self, node: usize) -> bool {
        !self.habits.contains_key(&node)
    }
}
