//! Checks that only liars are accused of equivocation.

use super::{Checked, Checks};
use crate::sim::report::Invariant;
use crate::sim::scenario::Scenario;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::block::Evidence;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;

/// The liars of a run, and the consequences they faced.
#[derive(Debug)]
pub(super) struct Accusations {
    genesis: GenesisHash,
    liars: BTreeMap<PublicKey, usize>,
    /// The honest validators, including those that may join.
    honest: BTreeMap<PublicKey, usize>,
    /// Honest validators that unavoidably contradicted themselves after a rollback (D-19).
    excused: BTreeSet<PublicKey>,
    /// Liars that sent contradictory messages.
    contradicted: BTreeSet<usize>,
    /// Liars that an honest node has evidence against.
    caught: BTreeSet<PublicKey>,
    /// Liars that lost their vote.
    removed: BTreeSet<PublicKey>,
}

impl Accusations {
    pub fn new(scenario: &Scenario, genesis: GenesisHash) -> Self {
        let all = 0..scenario.weights.len() + scenario.joiners;
        let (liars, honest) = all
            .map(|index| (timecoin_testkit::key(1, index).public(), index))
            .partition(|(_, index)| (scenario.honest()..scenario.weights.len()).contains(index));
        Self {
            genesis,
            liars,
            honest,
            excused: BTreeSet::new(),
            contradicted: BTreeSet::new(),
            caught: BTreeSet::new(),
            removed: BTreeSet::new(),
        }
    }
}

impl Checks {
    /// Records that a liar sent contradictory messages.
    pub fn contradicts(&mut self, node: usize) {
        self.accusations.contradicted.insert(node);
        self.report.contradicted = count(self.accusations.contradicted.len());
    }

    /// Checks evidence that an honest node found or accepted.
    pub fn evidence(&mut self, node: usize, evidence: &Evidence) -> Checked {
        self.report.check(Invariant::OnlyLiarsAccused);
        let offender = evidence.offender();
        if let Err(error) = evidence.verify(&self.accusations.genesis) {
            return Err(format!("node {node} believes evidence that is none ({error}): {evidence:?}"));
        }
        let honest = self.accusations.honest.get(&offender);
        if honest.is_some_and(|honest| self.said.is_excused(*honest, evidence)) {
            self.accusations.excused.insert(offender);
            return Ok(());
        }
        if !self.accusations.liars.contains_key(&offender) {
            return Err(format!("node {node} accuses {offender}, which is honest: {evidence:?}"));
        }
        self.accusations.caught.insert(offender);
        self.report.caught = count(self.accusations.caught.len());
        Ok(())
    }

    /// Checks that every offender is a liar, and is left out of future sets unless they would be
    /// empty (E-6).
    pub(super) fn offenders(&mut self, node: usize, state: &ChainState) -> Checked {
        for offender in state.offenders.keys() {
            self.report.check(Invariant::OnlyLiarsAccused);
            if !self.accusations.liars.contains_key(offender) && !self.accusations.excused.contains(offender) {
                return Err(format!("node {node}: the honest {offender} lost its vote at {}", state.height));
            }
            if state.next_validators.index_of(offender).is_some() {
                return Err(format!(
                    "node {node}: {offender} lost its vote and is in the next set at {}",
                    state.height
                ));
            }
            self.accusations.removed.insert(*offender);
        }
        self.report.removed = count(self.accusations.removed.len());
        Ok(())
    }
}

fn count(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
