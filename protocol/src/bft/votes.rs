//! Messages of one round: the proposal and the votes, each voter counted once.

use crate::block::BlockPhase;
use crate::hash::BlockHash;
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Round, ValidatorIndex, ValidatorSet, Weight};
use alloc::collections::{BTreeMap, BTreeSet};

/// Result of comparing a message with its sender's earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// The first message, a duplicate, or a contradiction that was already reported.
    Unremarkable,
    /// The message contradicts the first one, which still counts.
    Contradiction,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Ballot {
    block: Option<BlockHash>,
    contradicted: bool,
}

/// Votes of one round and phase.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Tally {
    ballots: BTreeMap<ValidatorIndex, Ballot>,
    weights: BTreeMap<Option<BlockHash>, Weight>,
    /// Weight of all votes.
    pub(super) total: Weight,
}

impl Tally {
    /// Counts the first vote of `voter`.
    pub(super) fn count(&mut self, voter: ValidatorIndex, block: Option<BlockHash>, weight: Weight) -> Comparison {
        let Some(first) = self.ballots.get_mut(&voter) else {
            self.ballots.insert(voter, Ballot { block, contradicted: false });
            let sum = self.weights.entry(block).or_default();
            *sum = Weight(sum.0.saturating_add(weight.0));
            self.total = Weight(self.total.0.saturating_add(weight.0));
            return Comparison::Unremarkable;
        };
        if is_broken(Mutation::RoundVoteCountsTwice) {
            let sum = self.weights.entry(block).or_default();
            *sum = Weight(sum.0.saturating_add(weight.0));
        }
        if first.block == block || first.contradicted {
            return Comparison::Unremarkable;
        }
        first.contradicted = true;
        Comparison::Contradiction
    }

    /// Returns the weight of the votes for `block`.
    pub(super) fn weight_of(&self, block: Option<BlockHash>) -> Weight {
        self.weights.get(&block).copied().unwrap_or_default()
    }

    /// Returns the block with a quorum. Voters count once, so there is one at most.
    pub(super) fn quorum_block(&self, validators: &ValidatorSet) -> Option<BlockHash> {
        let decides = |weight| {
            validators.is_quorum(weight) || is_broken(Mutation::DecideWithoutQuorum) && validators.has_honest(weight)
        };
        if !decides(self.total) {
            return None;
        }
        self.weights.iter().find(|(_, weight)| decides(**weight)).and_then(|(block, _)| *block)
    }
}

/// A round's proposal and its validation result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Proposed {
    pub(super) block: BlockHash,
    pub(super) valid_round: Option<Round>,
    pub(super) valid: bool,
    pub(super) acceptable: bool,
}

/// A proof of lock: prevotes that arrived together.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Proof {
    block: BlockHash,
    voters: BTreeSet<ValidatorIndex>,
}

/// All stored messages of one round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct RoundLog {
    proposal: Option<Proposed>,
    proposal_contradicted: bool,
    pub(super) prevotes: Tally,
    pub(super) precommits: Tally,
    proof: Option<Proof>,
}

impl RoundLog {
    /// Forgets all votes, and keeps the proposal.
    pub(super) fn forget_voters(&mut self) {
        (self.prevotes, self.precommits, self.proof) = Default::default();
    }

    /// Stores the first proposal. A duplicate can only improve its validation result.
    pub(super) fn propose(&mut self, new: Proposed) -> Comparison {
        let first = self.proposal.get_or_insert(new);
        if (first.block, first.valid_round) == (new.block, new.valid_round) {
            first.valid |= new.valid;
            first.acceptable |= new.acceptable;
            return Comparison::Unremarkable;
        }
        if self.proposal_contradicted {
            return Comparison::Unremarkable;
        }
        self.proposal_contradicted = true;
        Comparison::Contradiction
    }

    /// Returns the votes of a phase.
    pub(super) const fn tally(&mut self, phase: BlockPhase) -> &mut Tally {
        match phase {
            BlockPhase::Prevote => &mut self.prevotes,
            BlockPhase::Precommit => &mut self.precommits,
        }
    }

    /// Keeps the first proof that is a quorum.
    pub(super) fn prove(&mut self, block: BlockHash, voters: BTreeSet<ValidatorIndex>, validators: &ValidatorSet) {
        let weight = validators.weight_at(voters.iter().copied());
        if self.proof.is_none() && (validators.is_quorum(weight) || is_broken(Mutation::ProofWithoutQuorum)) {
            self.proof = Some(Proof { block, voters });
        }
    }

    pub(super) const fn proposal(&self) -> Option<&Proposed> {
        self.proposal.as_ref()
    }

    /// Returns whether a validator has voted in a phase.
    pub(super) fn has_voted(&self, phase: BlockPhase, voter: ValidatorIndex) -> bool {
        match phase {
            BlockPhase::Prevote => self.prevotes.ballots.contains_key(&voter),
            BlockPhase::Precommit => self.precommits.ballots.contains_key(&voter),
        }
    }

    /// Returns whether a quorum prevoted `block`, counted here or proven.
    pub(super) fn has_prevote_quorum(&self, block: &BlockHash, validators: &ValidatorSet) -> bool {
        validators.is_quorum(self.prevotes.weight_of(Some(*block)))
            || self.proof.as_ref().is_some_and(|proof| proof.block == *block)
    }

    /// Returns whether a quorum prevoted, for any blocks or nil.
    pub(super) fn has_prevotes(&self, validators: &ValidatorSet) -> bool {
        validators.is_quorum(self.prevotes.total) || self.proof.is_some()
    }

    /// Returns the validators known to have prevoted `block`, in order.
    pub(super) fn prevoters(&self, block: &BlockHash) -> BTreeSet<ValidatorIndex> {
        let proven = self.proof.iter().filter(|proof| proof.block == *block).flat_map(|proof| &proof.voters);
        let counted = self.prevotes.ballots.iter().filter(|(_, ballot)| ballot.block == Some(*block));
        counted.map(|(voter, _)| voter).chain(proven).copied().collect()
    }
}
