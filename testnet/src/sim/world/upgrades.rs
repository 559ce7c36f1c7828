//! Upgrades at random moments (U-4, U-5): a node starts with the newest program or an older one, and liars
//! tell each node something else about theirs.

use super::{Happening, WARM_UP_MS, World};
use crate::sim::chance::mix;
use crate::sim::disk::Loss;
use crate::sim::report::Fault;
use timecoin_protocol::rules::RuleSet;

impl World {
    /// Returns the newest rule set that any program of the run knows.
    pub(super) fn newest_rules(&self) -> RuleSet {
        self.accidents.rules_max.unwrap_or(RuleSet::NEWEST)
    }

    /// Returns the rule set of an older program, chosen by `bits`.
    fn older_rules(&self, bits: u64) -> RuleSet {
        let older = u64::from(self.newest_rules().number() - 1).max(1);
        // A program that lacks the first rules refuses the network (G-4).
        let number = u32::try_from(1 + bits % older).unwrap_or_default();
        RuleSet::new(number).max(self.accidents.first_rules).unwrap_or(RuleSet::FIRST)
    }

    /// Gives half of the nodes an older program, and plans their upgrades.
    pub(super) fn plan_upgrades(&mut self) {
        for node in 0..self.nodes.len() {
            let (newest, older) = (self.newest_rules(), self.older_rules(mix(self.scenario.seed, 300 + node as u64)));
            let is_old = self.scenario.upgrade_ms > 0 && self.chance.below(2) == 0;
            self.nodes[node].install(if is_old { older } else { newest });
            if is_old {
                let at_ms = WARM_UP_MS + self.chance.below(self.scenario.upgrade_ms);
                self.after_ms(at_ms, Happening::Upgrade(node));
            }
        }
    }

    /// Restarts a node with the new program.
    pub(super) fn upgrade(&mut self, node: usize) {
        self.trace.note(self.now, node, || format!("n{node} gets the new program"));
        let holds = self.nodes[node].engine().is_some_and(|engine| engine.hold().is_some());
        self.checks.report.fault(if holds { Fault::UpgradedOnHold } else { Fault::Upgraded });
        let newest = self.newest_rules();
        self.nodes[node].install(newest);
        if self.nodes[node].is_up() {
            self.crash(node, Loss::Nothing);
        }
    }

    /// Tells every node which programs the others list. Called whenever a node has started or vanished.
    pub(super) fn identify(&mut self) {
        if self.scenario.upgrade_ms == 0 && self.accidents.strangers.is_empty() {
            return;
        }
        for &node in &self.online {
            let claim = |other: usize| {
                // Two of three lies claim readiness.
                let bits = mix(self.scenario.seed, (node * 100 + other) as u64);
                let lie = if bits.is_multiple_of(3) { self.older_rules(bits / 3) } else { self.newest_rules() };
                Some((
                    self.nodes[other].key()?.public(),
                    if self.is_honest(other) { self.nodes[other].program() } else { lie },
                ))
            };
            let ready = self.online.iter().copied().filter_map(claim).collect();
            self.nodes[node].set_ready(ready);
        }
    }
}
