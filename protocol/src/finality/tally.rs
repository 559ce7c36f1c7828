//! Counting votes for one transaction (`SPEC.md` F-3, F-4).

use super::{Certificate, Phase, VoteBatch};
use crate::hash::Txid;
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Epoch, ValidatorIndex, ValidatorSet, Weight};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Number of votes for which a tally has room at first: both phases of four validators.
const VOTES_EXPECTED: usize = 8;

/// The votes of one epoch for one transaction. A voter counts once in each phase.
#[derive(Clone, Debug, Default, Hash)]
pub struct Tally {
    prepare: Weight,
    commit: Weight,
    /// The votes as their batches, in order of phase and voter.
    votes: Vec<((Phase, ValidatorIndex), Arc<VoteBatch>)>,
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
    /// Returns the position of a vote, or the one at which it belongs.
    fn find(&self, phase: Phase, voter: ValidatorIndex) -> Result<usize, usize> {
        self.votes.binary_search_by_key(&(phase, voter), |(vote, _)| *vote)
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
        let Some(member) = validators.at(voter).filter(|member| member.key == batch.voter) else {
            return Certified::Ignored;
        };
        if self.votes.is_empty() {
            self.votes.reserve(VOTES_EXPECTED);
        }
        match self.find(phase, voter) {
            Err(at) => self.votes.insert(at, ((phase, voter), Arc::clone(batch))),
            Ok(_) if is_broken(Mutation::VoterCountsTwice) => {}
            Ok(_) => return Certified::Ignored,
        }
        let weight = match phase {
            Phase::Prepare => &mut self.prepare,
            Phase::Commit => &mut self.commit,
        };
        let before = validators.is_quorum(*weight);
        *weight = Weight(weight.0.saturating_add(member.weight.0));
        if !before && validators.is_quorum(*weight) { Certified::Now } else { Certified::No }
    }

    /// Returns the weight that voted in `phase`.
    #[must_use]
    pub const fn weight(&self, phase: Phase) -> Weight {
        match phase {
            Phase::Prepare => self.prepare,
            Phase::Commit => self.commit,
        }
    }

    /// Returns whether `voter` voted in `phase`.
    #[must_use]
    pub fn has_voted(&self, phase: Phase, voter: ValidatorIndex) -> bool {
        self.find(phase, voter).is_ok()
    }

    /// Returns the batch that holds the vote of `voter` in `phase`.
    pub(crate) fn batch_of(&self, phase: Phase, voter: ValidatorIndex) -> Option<&VoteBatch> {
        self.votes.get(self.find(phase, voter).ok()?).map(|(_, batch)| &**batch)
    }

    /// Returns the voters of `phase`, in order.
    pub(crate) fn voters(&self, phase: Phase) -> impl Iterator<Item = ValidatorIndex> {
        self.votes.iter().filter(move |((other, _), _)| *other == phase).map(|((_, voter), _)| *voter)
    }

    /// Returns the batches that hold the votes of `phase`, in order of the voters' keys.
    pub fn batches(&self, phase: Phase) -> impl Iterator<Item = &Arc<VoteBatch>> {
        self.votes.iter().filter(move |((other, _), _)| *other == phase).map(|(_, batch)| batch)
    }

    /// Returns the batches that hold Prepare votes, and then those that hold Commit votes.
    pub(crate) fn all_batches(&self) -> impl Iterator<Item = &Arc<VoteBatch>> {
        self.votes.iter().map(|(_, batch)| batch)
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
