//! Nodes that come and go, and the share of each set that the network can rely on (V-8).

use super::{Happening, World};
use crate::sim::checks::Set;
use crate::sim::disk::Loss;
use crate::sim::node::Node;
use crate::sim::strangers::Step;
use crate::sim::workload::withdrawal;
use std::collections::VecDeque;
use std::sync::Arc;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::Transaction;

/// Maximum number of epochs that [`Step::Sign`] takes. Short epochs may never record a slow node.
const SIGN_EPOCHS_MAX: u64 = 8;
/// Maximum number of epochs that [`Step::ReplaceFounder`] takes.
const REPLACE_EPOCHS_MAX: u64 = 12;

/// The rest of a stranger's steps.
#[derive(Debug)]
pub(super) struct Script {
    steps: VecDeque<Step>,
    /// Number of epochs for which the first step has lasted.
    waited: u64,
}

impl Script {
    pub fn new(steps: &[Step]) -> Self {
        Self { steps: steps.iter().copied().collect(), waited: 0 }
    }
}

/// Returns the validator key of a stranger.
pub(super) fn stranger_key(number: usize) -> SecretKey {
    timecoin_testkit::key(7, number)
}

impl World {
    /// Returns whether the strangers have begun, and have steps left.
    pub(super) fn strangers_are_busy(&self) -> bool {
        self.checks.sets.now.rules == self.newest_rules() && self.scripts.iter().any(|script| !script.steps.is_empty())
    }

    /// Takes the strangers' steps that are due at the start of the newest epoch.
    pub(super) fn move_strangers(&mut self) -> Result<(), String> {
        for number in 0..self.scripts.len() {
            while let Some(step) = self.scripts[number].steps.front().copied() {
                let waited = self.scripts[number].waited;
                if !self.take_step(number, step, waited)? {
                    self.scripts[number].waited += 1;
                    break;
                }
                self.scripts[number].steps.pop_front();
                self.scripts[number].waited = 0;
            }
        }
        Ok(())
    }

    /// Returns whether the step is over.
    fn take_step(&mut self, number: usize, step: Step, waited: u64) -> Result<bool, String> {
        let key = &stranger_key(number);
        let node = self.node_of(&key.public());
        match (step, node) {
            (Step::Wait(epochs), _) => return Ok(waited >= epochs),
            (Step::Sign, _) => {
                return Ok(waited >= SIGN_EPOCHS_MAX || self.checks.sets.now.signed.contains(&key.public()));
            }
            (Step::ReplaceFounder, _) => return Ok(waited >= REPLACE_EPOCHS_MAX || self.replace_founder(number)),
            (Step::Bond(time), _) => self.bond(key, time)?,
            (Step::Start, None) => _ = self.add_node(key.clone()),
            (Step::Start, Some(node)) => self.come_back(node),
            (Step::Stop, Some(node)) if self.can_spare(node) => self.vanish(node),
            (Step::Stop, _) => {}
        }
        Ok(true)
    }

    /// Withdraws a founder's bond if the key of this stranger has its full vote. Returns whether it did.
    fn replace_founder(&mut self, number: usize) -> bool {
        let (key, sets) = (stranger_key(number).public(), &self.checks.sets);
        let has_full_vote = sets.bonded().get(&key).is_some_and(|bond| sets.now.set.get(&key) == Some(&bond.units));
        let founder = self.scenario.joiners + self.scenario.leavers + number;
        let is_due = has_full_vote && founder < self.scenario.honest();
        if is_due {
            self.send_now(withdrawal(&self.scenario, &self.genesis.hash(), founder));
            self.checks.sets.figures.keys_changed += 1;
        }
        is_due
    }

    pub(super) fn bond(&mut self, key: &SecretKey, time: u64) -> Result<(), String> {
        let bond = self.purse.as_mut().and_then(|purse| purse.bond(key, time));
        self.send_now(bond.ok_or("the strangers have no money left")?);
        self.checks.sets.figures.bonds += 1;
        Ok(())
    }

    /// Submits a payment that the workload has not planned.
    pub(super) fn send_now(&mut self, transaction: Transaction) {
        let index = self.workload.add(self.next_honest(0), transaction);
        self.after_ms(0, Happening::Submit(index));
    }

    /// Adds an honest node, schedules its start, and returns its index.
    pub(super) fn add_node(&mut self, key: SecretKey) -> usize {
        let index = self.nodes.len();
        let mut node = Node::new(Arc::clone(&self.genesis), key, self.chance.bytes());
        node.install(self.newest_rules());
        self.nodes.push(node);
        self.nodes.iter_mut().for_each(|node| node.peers = index);
        self.online.push(index);
        self.launch(index, 0);
        index
    }

    /// Switches a node off until [`come_back`](Self::come_back).
    pub(super) fn vanish(&mut self, index: usize) {
        let Ok(at) = self.online.binary_search(&index) else { return };
        self.trace.note(self.now, index, || format!("n{index} vanishes"));
        self.online.remove(at);
        self.crash(index, Loss::Nothing);
        self.checks.sets.figures.vanished += 1;
        self.identify();
    }

    pub(super) fn come_back(&mut self, index: usize) {
        let Err(at) = self.online.binary_search(&index) else { return };
        self.online.insert(at, index);
        self.after_ms(0, Happening::Start(index));
        self.checks.sets.figures.returned += 1;
    }

    pub(super) fn node_of(&self, key: &PublicKey) -> Option<usize> {
        self.nodes.iter().position(|node| node.key().is_some_and(|own| own.public() == *key))
    }

    /// Returns the first honest node from `index` on that has not vanished, in a circle.
    pub(super) fn next_honest(&self, index: usize) -> usize {
        let honest = self.online.iter().copied().filter(|node| self.is_honest(*node));
        honest.clone().find(|node| *node >= index).or(honest.min()).unwrap_or_default()
    }

    /// Returns the weight in `set` of the nodes that `counts` accepts and that have not vanished.
    pub(super) fn weight_online(&self, set: &Set, counts: impl Fn(usize) -> bool) -> u64 {
        let keys = self.online.iter().filter(|node| counts(**node)).filter_map(|node| self.nodes[*node].key());
        keys.filter_map(|key| set.get(&key.public())).sum()
    }

    /// Returns whether honest nodes are a quorum of `set` without those that `is_out` accepts.
    fn has_quorum(&self, set: &Set, is_out: impl Fn(usize) -> bool) -> bool {
        self.weight_online(set, |node| self.is_honest(node) && !is_out(node)) * 3 > set.values().sum::<u64>() * 2
    }

    /// Returns whether both known sets keep a quorum without this node, the liars, and the nodes that
    /// vanished or were rolled back. Before rule set 3 the scenario decides that by itself.
    pub(super) fn can_spare(&self, index: usize) -> bool {
        let (now, spare) = (&self.checks.sets.now, self.scenario.spare());
        let is_out = |node: usize| node == index || (spare.contains(&node) && self.nodes[node].is_set_back);
        now.rules < RuleSet::PRESENCE || [&now.set, &now.next].into_iter().all(|set| self.has_quorum(set, is_out))
    }

    /// Returns whether weights have moved so far that liars hold a third of the set in force (V-8).
    pub(super) fn liars_hold_a_third(&self) -> bool {
        let now = &self.checks.sets.now;
        let lying = self.weight_online(&now.set, |node| !self.is_honest(node));
        now.rules >= RuleSet::PRESENCE && lying * 3 >= now.set.values().sum()
    }

    /// Returns whether weights have moved so far that the set in force has no quorum without liars,
    /// absent keys, and spare validators whose signing a rollback disabled (V-8).
    pub(super) fn lacks_quorum(&self) -> bool {
        let (now, spare) = (&self.checks.sets.now, self.scenario.spare());
        let is_disabled = |node: usize| spare.contains(&node) && self.nodes[node].is_silent;
        now.rules >= RuleSet::PRESENCE && !self.has_quorum(&now.set, is_disabled)
    }

    /// Records the share of the set in force that has no node or has vanished.
    pub(super) fn note_absence(&mut self) {
        let set = &self.checks.sets.now.set;
        let total: u64 = set.values().sum();
        let absent = permille(total - self.weight_online(set, |_| true), total);
        let most = &mut self.checks.sets.figures.absent_permille;
        *most = absent.max(*most);
    }
}

/// Returns a share in parts per thousand, rounded to the nearest.
pub(super) fn permille(part: u64, total: u64) -> u64 {
    let (part, total) = (u128::from(part), u128::from(total.max(1)));
    u64::try_from((part * 1_000 + total / 2) / total).unwrap_or(u64::MAX)
}
