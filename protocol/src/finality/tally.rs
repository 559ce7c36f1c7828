//! Counting votes for one transaction (`SPEC.md` F-3, F-4).

use super::{Certificate, Phase, VoteBatch};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Epoch, ValidatorIndex, ValidatorSet, Weight};
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The votes of one phase for one transaction, stored as their batches.
#[derive(Clone, Debug, Default, Hash)]
struct PhaseTally {
    weight: Weight,
    votes: BTreeMap<ValidatorIndex, Arc<VoteBatch>>,
}

/// The votes of one epoch for one transaction. A voter counts once in each phase.
#[derive(Clone, Debug, Default, Hash)]
pub struct Tally {
    prepare: PhaseTally,
    commit: PhaseTally,
}

/// The effect of a vote on a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certified {
    /// This vote completed the quorum of its phase.
    Now,
    /// The vote counted, but did not complete a quorum.
    No,
    /// The voter has already voted, or is not a validator.
    Ignored,
}

impl Tally {
    const fn phase(&self, phase: Phase) -> &PhaseTally {
        match phase {
            Phase::Prepare => &self.prepare,
            Phase::Commit => &self.commit,
        }
    }

    /// Counts the vote of `batch.voter`, which has the position `voter` in the set; the batch must
    /// have a vote of `phase` for the transaction (F-3).
    pub fn count(
        &mut self,
        phase: Phase,
        batch: &Arc<VoteBatch>,
        voter: ValidatorIndex,
        validators: &ValidatorSet,
    ) -> Certified {
        let tally = match phase {
            Phase::Prepare => &mut self.prepare,
            Phase::Commit => &mut self.commit,
        };
        let Some(member) = validators.at(voter).filter(|member| member.key == batch.voter) else {
            return Certified::Ignored;
        };
        match tally.votes.entry(voter) {
            Entry::Vacant(place) => drop(place.insert(Arc::clone(batch))),
            Entry::Occupied(_) if is_broken(Mutation::VoterCountsTwice) => {}
            Entry::Occupied(_) => return Certified::Ignored,
        }
        let before = validators.is_quorum(tally.weight);
        tally.weight = Weight(tally.weight.0.saturating_add(member.weight.0));
        if !before && validators.is_quorum(tally.weight) { Certified::Now } else { Certified::No }
    }

    /// Returns the weight that voted in `phase`.
    #[must_use]
    pub const fn weight(&self, phase: Phase) -> Weight {
        self.phase(phase).weight
    }

    /// Returns whether `voter` voted in `phase`.
    #[must_use]
    pub fn has_voted(&self, phase: Phase, voter: ValidatorIndex) -> bool {
        self.phase(phase).votes.contains_key(&voter)
    }

    /// Returns the batch holding each voter's vote in `phase`.
    #[must_use]
    pub const fn votes(&self, phase: Phase) -> &BTreeMap<ValidatorIndex, Arc<VoteBatch>> {
        &self.phase(phase).votes
    }

    /// Returns the batches that hold the votes of `phase`, in order of the voters' keys.
    pub fn batches(&self, phase: Phase) -> impl Iterator<Item = &Arc<VoteBatch>> {
        self.phase(phase).votes.values()
    }

    /// Returns the batches that hold votes of either phase; those that hold both are returned
    /// twice.
    pub(crate) fn all_batches(&self) -> impl Iterator<Item = &Arc<VoteBatch>> {
        self.batches(Phase::Prepare).chain(self.batches(Phase::Commit))
    }

    /// Returns a certificate with just enough Commit votes, in key order, or `None` without a
    /// quorum (F-5).
    #[must_use]
    pub fn certificate(&self, txid: &Txid, epoch: Epoch, validators: &ValidatorSet) -> Option<Certificate> {
        let mut weight = 0_u64;
        let mut votes = Vec::new();
        for batch in self.batches(Phase::Commit) {
            votes.push(batch.cut_out(Phase::Commit, txid)?);
            weight = weight.saturating_add(validators.weight_of(&batch.voter).0);
            if validators.is_quorum(Weight(weight)) {
                return Some(Certificate { epoch, txid: *txid, votes });
            }
        }
        None
    }
}
