//! The last height at which each validator voted. A connection alone does not show that it signs.

use dashmap::DashMap;
use timecoin_protocol::block::Commit;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::{Height, ValidatorSet};

/// The height of each member's latest block vote. A member starts at the tip at which it is first seen.
#[derive(Debug, Default)]
pub(crate) struct LastVotes(DashMap<PublicKey, Height>);

impl LastVotes {
    /// Starts with the members of `state`.
    pub(super) fn of(state: &ChainState) -> Self {
        let votes = Self::default();
        votes.follow(state);
        votes
    }

    /// Adds the new members of `state`, and forgets former ones.
    pub(crate) fn follow(&self, state: &ChainState) {
        self.0.retain(|key, _| state.validators.index_of(key).is_some());
        for member in state.validators.members() {
            self.0.entry(member.key).or_insert(state.height);
        }
    }

    /// Notes a prevote or precommit of `voter` at `height`.
    pub(crate) fn note(&self, voter: &PublicKey, height: Height) {
        if let Some(mut last) = self.0.get_mut(voter) {
            *last = height.max(*last);
        }
    }

    /// Notes the precommits in a commit of the validators `signers`.
    pub(crate) fn note_commit(&self, commit: &Commit, signers: &ValidatorSet) {
        for signer in commit.signatures.iter().filter_map(|signature| signers.at(signature.validator)) {
            self.note(&signer.key, commit.height);
        }
    }

    /// Returns whether `key` is a member without a vote at `height` or above.
    pub(crate) fn is_below(&self, key: &PublicKey, height: Height) -> bool {
        self.0.get(key).is_some_and(|last| *last < height)
    }

    /// Returns whether any member has voted at `height` or above.
    pub(crate) fn has_reached(&self, height: Height) -> bool {
        self.0.iter().any(|last| *last >= height)
    }
}
