//! Buffers proposals and block votes for the next height.

use crate::block::{BlockPhase, BlockVote, Proposal};
use crate::bounds::{AHEAD_ROUNDS, AHEAD_VOTES_MAX};
use crate::engine::Usage;
use crate::hash::BlockHash;
use crate::validator::{Epoch, Round, ValidatorIndex};
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

/// Messages of the first rounds of the next height.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Ahead {
    pub votes: BTreeMap<(Epoch, Round, BlockPhase, ValidatorIndex), BlockVote>,
    /// Keyed by the seed that selects the proposer (V-3), and by round.
    pub proposals: BTreeMap<(BlockHash, Round), Proposal>,
}

impl Ahead {
    /// Keeps the first vote of a validator in a round and phase, and returns it.
    pub(crate) fn keep_vote(&mut self, index: ValidatorIndex, vote: BlockVote) -> Option<BlockVote> {
        let fits = vote.round.0 < AHEAD_ROUNDS && self.votes.len() < AHEAD_VOTES_MAX;
        fits.then(|| *self.votes.entry((vote.epoch, vote.round, vote.phase, index)).or_insert(vote))
    }

    /// Stores a proposal from the proposer that `seed` selects. Returns the earlier one, if any.
    pub(crate) fn keep_proposal(&mut self, seed: BlockHash, proposal: &Proposal) -> Option<Proposal> {
        if proposal.round.0 >= AHEAD_ROUNDS {
            return None;
        }
        match self.proposals.entry((seed, proposal.round)) {
            Entry::Occupied(first) => Some(first.get().clone()),
            Entry::Vacant(place) => {
                place.insert(proposal.clone());
                None
            }
        }
    }

    /// Returns usage and limits, given that `rounds` rounds of the current height are kept.
    pub fn usage(&self, rounds: usize) -> [Usage; 2] {
        let ahead = usize::try_from(AHEAD_ROUNDS).unwrap_or(usize::MAX);
        [
            Usage::new("block votes of the next height", self.votes.len(), AHEAD_VOTES_MAX),
            // One seed for this epoch, plus one for each validated block that would close it.
            Usage::new("proposals of the next height", self.proposals.len(), ahead.saturating_mul(rounds + 1)),
        ]
    }
}
