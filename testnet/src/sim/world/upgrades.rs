//! Upgrades at random moments (U-4, U-5): a node starts with the old or the new program, and liars
//! tell each node something else about theirs.

use super::{Happening, WARM_UP_MS, World};
use crate::sim::chance::mix;
use crate::sim::disk::Loss;
use crate::sim::report::Fault;
use timecoin_protocol::rules::RuleSet;

impl World {
    /// Gives half of the nodes the old program, and plans their upgrades.
    pub(super) fn plan_upgrades(&mut self) {
        for node in 0..self.nodes.len() {
            if self.scenario.upgrade_ms > 0 && self.chance.below(2) == 0 {
                self.nodes[node].install(RuleSet::FIRST);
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
        self.nodes[node].install(RuleSet::NEWEST);
        if self.nodes[node].is_up() {
            self.crash(node, Loss::Nothing);
        }
    }

    /// Tells every node which programs the others list. Called whenever a node has started.
    pub(super) fn identify(&mut self) {
        for node in 0..if self.scenario.upgrade_ms > 0 { self.nodes.len() } else { 0 } {
            let claim = |other: usize| {
                // Two of three lies claim readiness.
                let is_ready = !mix(self.scenario.seed, (node * 100 + other) as u64).is_multiple_of(3);
                let lie = if is_ready { RuleSet::NEWEST } else { RuleSet::FIRST };
                Some((
                    self.nodes[other].key()?.public(),
                    if self.is_honest(other) { self.nodes[other].program() } else { lie },
                ))
            };
            let ready = (0..self.nodes.len()).filter_map(claim).collect();
            self.nodes[node].set_ready(ready);
        }
    }
}
