//! A vote history that is ahead of the chain, because the blocks were lost (`SPEC.md` D-16).
//!
//! Its records mean nothing below the history's tip, so they are set aside. The engine only fetches
//! blocks and answers requests until it has that block. Then it replays the records and starts, as
//! after a restart from a checkpoint at the tip (D-5).

use super::api::{Effect, Input, Refusal, Source, Time, Verdict};
use super::blocks::is_for_commit;
use super::{Engine, Ledger, Record, Turn};
use crate::block::BlockVote;
use crate::bounds::STATUS_VOTES_MAX;
use crate::ledger::TransactionError;
use crate::mutation::{Mutation, is_broken};
use crate::transaction::TransactionBody;
use crate::validator::Height;
use alloc::vec::Vec;

/// A vote history that is set aside.
#[derive(Clone, Debug, Hash)]
pub(super) struct AwaitedHistory {
    /// Height of the last block that the history knows.
    pub tip: Height,
    /// Its records, without blocks.
    pub records: Vec<Record>,
}

impl AwaitedHistory {
    /// Returns the recorded precommits for a block at `height`, the latest first. If this validator
    /// alone had stored that block, the others need them to decide it again (D-16).
    pub fn precommits(&self, height: Height) -> Vec<BlockVote> {
        let votes = self.records.iter().rev().filter_map(|record| match record {
            Record::BlockVote(vote, _) if vote.height == height && is_for_commit(vote) => Some(*vote),
            _ => None,
        });
        votes.take(STATUS_VOTES_MAX).collect()
    }
}

impl<L: Ledger> Engine<L> {
    /// Sets aside the `records` of a complete vote history whose last block, at `tip`, is above the
    /// chain (D-16). Call it after restoring the stored blocks and before [`start`](Self::start).
    ///
    /// Until the chain reaches `tip`, the engine signs nothing, admits no transaction, and records
    /// only blocks.
    pub fn await_history(&mut self, tip: Height, mut records: Vec<Record>) {
        records.retain(|record| !matches!(record, Record::Block(_)));
        if is_broken(Mutation::HistoryDroppedWithBlocks) {
            records.clear();
        }
        let tip = if is_broken(Mutation::SigningBelowHistoryTip) { self.chain.state.height } else { tip };
        self.signer.await_history(AwaitedHistory { tip, records });
    }

    /// Returns the height that the chain must reach before the vote history is replayed (D-16).
    #[must_use]
    pub fn awaited_tip(&self) -> Option<Height> {
        self.signer.awaited().map(|history| history.tip)
    }

    /// Replays the vote history if the chain has reached its tip. Returns whether it did.
    pub(super) fn replay_awaited(&mut self, turn: &mut Turn) -> bool {
        let Some(history) = self.signer.take_awaited(self.chain.state.height) else { return false };
        for record in history.records {
            turn.note(self.restore(record));
        }
        true
    }

    /// Processes an input while the vote history is set aside.
    pub(super) fn step_awaiting(&mut self, now: Time, input: Input, turn: &mut Turn) {
        match input {
            Input::Asked(peer, tag, request) => self.on_asked(peer, tag, request, now, turn),
            Input::Answered(id, peer, response) => self.on_answered(id, peer, response, now, turn),
            Input::Failed(id) => self.on_failed(id, now, turn),
            input => refuse_transactions(input, turn),
        }
    }
}

/// Answers the senders of transactions while the chain stands behind the network's (D-16, N-24).
/// Other inputs are dropped.
pub(super) fn refuse_transactions(input: Input, turn: &mut Turn) {
    match input {
        Input::Transactions(Source::Gossip(_, tag), _) => turn.effect(Effect::Verdict(tag, Verdict::Ignore)),
        Input::Transactions(Source::Local(tag), transactions) => {
            let inputs = transactions.iter().map(|transaction| &transaction.body);
            inputs.for_each(|body| turn.effect(Effect::Admission(tag, Err(refusal(body)))));
        }
        Input::Test(tag, transaction) => turn.effect(Effect::Admission(tag, Err(refusal(&transaction.body)))),
        _ => {}
    }
}

/// Returns the refusal of a node that is behind: it cannot know the inputs yet.
fn refusal(body: &TransactionBody) -> Refusal {
    body.outpoints().next().map_or(TransactionError::InputCount(0).into(), |input| Refusal::MissingInput(*input))
}
