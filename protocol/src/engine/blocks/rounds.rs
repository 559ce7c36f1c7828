//! The messages of the current height and their validation state (`SPEC.md` ).

use super::ahead::Ahead;
use super::jobs::BlockJob;
use super::restore::RestoredRounds;
use crate::bft::{Agreement, Event as RoundEvent, Step};
use crate::block::{Block, BlockPhase, BlockVote, CommitSignature, Proposal};
use crate::bounds::{BLOCK_TRANSACTIONS_MAX, ROUNDS_AHEAD_MAX};
use crate::engine::comparing::Unhashed;
use crate::engine::{PeerTag, Time, Usage, earlier};
use crate::hash::{BlockHash, Txid};
use crate::ledger::{BlockDelta, ChainState};
use crate::transaction::Transaction;
use crate::validator::{Round, ValidatorIndex};
use alloc::boxed::Box;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Caches a successful signature check.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct Checked(bool);

impl Checked {
    /// Returns whether the signatures are valid, calling `check` unless it has already succeeded.
    pub fn hold(&mut self, check: impl FnOnce() -> bool) -> bool {
        self.0 = self.0 || check();
        self.0
    }
}

/// Queued work for the current height. The queue is dropped when the height ends.
#[derive(Clone, Debug, Hash)]
pub(super) enum Task {
    /// Pass an event to the agreement and perform the resulting actions.
    Agree(RoundEvent),
    /// Validate or revalidate a round's proposal.
    Validate(Round),
    /// Propose the block that was built for a round.
    Propose(Round, BlockHash),
    /// Apply the decided block, if it is available.
    Commit,
}

/// A proposal and its validation state.
#[derive(Clone, Debug, Hash)]
pub(super) struct Candidate {
    pub proposal: Arc<Proposal>,
    pub hash: BlockHash,
    /// The peer that it came from.
    pub from: Option<PeerTag>,
    /// Whether the signatures in its closing are verified.
    pub signatures: Checked,
    /// Whether the agreement has been told that it may prevote this proposal, which ends its
    /// evaluation.
    pub settled: bool,
}

/// Agreement on the height after the tip.
#[derive(Clone, Debug, Hash)]
pub(super) struct Rounds {
    pub agreement: Agreement,
    pub tasks: VecDeque<Task>,
    /// Whether tasks and timeouts wait for the result of a job.
    pub is_paused: bool,
    /// The job, until the engine's owner takes it.
    pub job: Unhashed<Option<Box<BlockJob>>>,
    /// The block that a job found invalid, until its proposal is validated.
    pub just_refused: Option<BlockHash>,
    /// Earliest start of the height: one block interval after the last block.
    pub start_at: Time,
    pub started: bool,
    pub timeouts: BTreeMap<(Round, Step), Time>,
    pub candidates: BTreeMap<Round, Candidate>,
    /// Blocks that passed every ledger rule, with their effect.
    pub checked: BTreeMap<BlockHash, (Arc<Block>, Arc<BlockDelta>)>,
    pub votes: BTreeMap<(Round, BlockPhase, ValidatorIndex), BlockVote>,
    /// Prevotes that came with re-proposals, or from the journal.
    pub proofs: BTreeMap<(Round, BlockHash), Vec<CommitSignature>>,
    /// The valid block whose prevotes the journal has.
    pub recorded_proof: Option<(Round, BlockHash)>,
    /// Transactions of the proposals received so far, stored independently of the pool.
    pub bodies: BTreeMap<Txid, Arc<Transaction>>,
    /// Bodies that a proposal waits for.
    pub needed: BTreeSet<Txid>,
    /// Time at which to revalidate the candidates.
    pub revalidate_at: Option<Time>,
    pub decided: Option<(Round, BlockHash)>,
    pub ahead: Ahead,
    /// State from the journal, held until recovery ends (D-18).
    pub restored: RestoredRounds,
}

impl Rounds {
    /// Creates the state for the height after `state`. `own` is this validator's index, if it may
    /// sign.
    pub fn new(state: &ChainState, own: Option<ValidatorIndex>) -> Self {
        Self {
            agreement: Agreement::new(state.proposer_schedule(state.height.next()), Arc::clone(&state.validators), own),
            tasks: VecDeque::new(),
            is_paused: false,
            job: Unhashed(None),
            just_refused: None,
            start_at: Time(0),
            started: false,
            timeouts: BTreeMap::new(),
            candidates: BTreeMap::new(),
            checked: BTreeMap::new(),
            votes: BTreeMap::new(),
            proofs: BTreeMap::new(),
            recorded_proof: None,
            bodies: BTreeMap::new(),
            needed: BTreeSet::new(),
            revalidate_at: None,
            decided: None,
            ahead: Ahead::default(),
            restored: RestoredRounds::default(),
        }
    }

    pub fn round(&self) -> Round {
        self.agreement.round()
    }

    /// Returns the maximum number of rounds that may currently be stored.
    pub(crate) fn rounds_max(&self) -> usize {
        let last = self.round().0.saturating_add(ROUNDS_AHEAD_MAX);
        usize::try_from(last).unwrap_or(usize::MAX).saturating_add(1)
    }

    /// Returns usage and limits for a set of `members` validators.
    pub fn usage(&self, members: usize) -> impl Iterator<Item = Usage> {
        let rounds = self.rounds_max();
        let votes = rounds.saturating_mul(2 * members);
        let needed = rounds.saturating_mul(BLOCK_TRANSACTIONS_MAX);
        let usage = [
            Usage::new("block votes of the height", self.votes.len(), votes),
            Usage::new("proposals of the height", self.candidates.len(), rounds),
            Usage::new("checked blocks of the height", self.checked.len(), rounds),
            Usage::new("proofs of prevotes", self.proofs.len(), rounds),
            Usage::new("bodies that proposals wait for", self.needed.len(), needed),
        ];
        usage.into_iter().chain(self.ahead.usage(rounds))
    }

    /// Queues the unsettled proposals for revalidation.
    pub(crate) fn validate_candidates(&mut self) {
        let open = self.candidates.iter().filter(|(_, candidate)| !candidate.settled);
        self.tasks.extend(open.map(|(round, _)| Task::Validate(*round)));
    }

    /// Queues an event for the agreement.
    pub fn advance(&mut self, event: RoundEvent) {
        self.tasks.push_back(Task::Agree(event));
    }

    /// Returns the first candidate that proposes the block with `hash`.
    pub(crate) fn candidate_of(&self, hash: BlockHash) -> Option<&Candidate> {
        self.candidates.values().find(|candidate| candidate.hash == hash)
    }

    /// Queues a vote for the agreement.
    pub(crate) fn advance_vote(&mut self, voter: ValidatorIndex, vote: &BlockVote) {
        let BlockVote { round, phase, block, .. } = *vote;
        self.advance(RoundEvent::Vote { round, phase, block, voter });
    }

    pub fn deadline(&self) -> Option<Time> {
        if self.is_paused {
            return None;
        }
        if self.decided.is_some() {
            return self.revalidate_at;
        }
        if !self.started {
            return Some(self.start_at);
        }
        earlier(self.timeouts.values().min().copied(), self.revalidate_at)
    }

    /// Stores a validator's first vote in a round and phase. Returns the earlier vote if there is
    /// one.
    pub(crate) fn keep_vote(&mut self, index: ValidatorIndex, vote: BlockVote) -> Option<BlockVote> {
        match self.votes.entry((vote.round, vote.phase, index)) {
            Entry::Occupied(first) => Some(*first.get()),
            Entry::Vacant(place) => {
                place.insert(vote);
                None
            }
        }
    }

    /// Returns whether a message of `round` is near enough to be stored. A faulty validator could otherwise fill
    /// our memory with messages for any number of rounds.
    pub fn is_near(&self, round: Round) -> bool {
        round.0 <= self.round().0.saturating_add(ROUNDS_AHEAD_MAX)
    }

    /// Returns the votes of one round and phase, in order of the validators.
    pub(crate) fn votes_of(
        &self,
        round: Round,
        phase: BlockPhase,
    ) -> impl Iterator<Item = (ValidatorIndex, &BlockVote)> {
        let range = (round, phase, 0)..=(round, phase, ValidatorIndex::MAX);
        self.votes.range(range).map(|((_, _, index), vote)| (*index, vote))
    }

    /// Returns the available prevotes for a proof of lock.
    pub(crate) fn proof_of(&self, round: Round, block: BlockHash) -> Vec<CommitSignature> {
        let stored = self.proofs.get(&(round, block)).into_iter().flatten().cloned();
        let mut found: BTreeMap<ValidatorIndex, CommitSignature> =
            stored.map(|entry| (entry.validator, entry)).collect();
        for (validator, vote) in self.votes_of(round, BlockPhase::Prevote) {
            if vote.block == Some(block) {
                found.entry(validator).or_insert(CommitSignature { validator, signature: vote.signature });
            }
        }
        found.into_values().collect()
    }

    /// Returns whether this exact vote is stored or was restored from the journal.
    pub fn has_vote(&self, vote: &BlockVote) -> bool {
        let same = |own: &BlockVote| {
            (own.voter, own.height, own.round, own.phase, own.block)
                == (vote.voter, vote.height, vote.round, vote.phase, vote.block)
        };
        self.votes_of(vote.round, vote.phase).any(|(_, own)| same(own)) || self.restored.votes.iter().any(same)
    }
}

#[cfg(test)]
mod tests {
    //! Tests of caching the signature checks of seals (E-5) and evidence.

    use super::Checked;

    /// Regression test: a waiting closing block was verified again for each seal that arrived,
    /// which is quadratic in the number of validators.
    #[test]
    fn signatures_that_hold_are_not_checked_again_and_others_are() {
        let (mut signatures, mut checks) = (Checked::default(), 0);
        for (holds, expected) in [(false, false), (true, true), (false, true), (false, true)] {
            let found = signatures.hold(|| {
                checks += 1;
                holds
            });
            assert_eq!(found, expected);
        }
        assert_eq!(checks, 2, "not again once they held");
    }
}
