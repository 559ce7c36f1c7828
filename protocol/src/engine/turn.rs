//! The result of a step: records to persist, and effects that are withheld until then
//! (`SPEC.md` D-1, D-12).

use super::api::{Effect, Event, Path, RejectReason, Status};
use super::signer::Suspension;
use crate::block::{BlockVote, CommittedBlock, Evidence, Proposal};
use crate::codec::{Decode, Encode};
use crate::finality::{Seal, VoteBatch};
use crate::hash::{BlockHash, Txid};
use crate::ledger::{BlockDelta, Unavailable, UtxoSet};
use crate::transaction::{OutPoint, Transaction};
use crate::validator::{Epoch, Height, Round};
use crate::wire::Vote;
use alloc::sync::Arc;
use alloc::vec::Vec;
use hashbrown::HashSet;

/// A record that must be durable before the effects of its turn are released (D-1). After a
/// restart, [`Engine::restore`](super::Engine::restore) replays the records in order.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub enum Record {
    /// The body of a transaction that this node votes for.
    Transaction(Arc<Transaction>),
    /// Our own votes, or other validators' votes that certificates depend on.
    Votes(Arc<VoteBatch>),
    /// Outpoints locked to transactions by a Prepare vote (F-1).
    Locked {
        /// Epoch of the locks.
        epoch: Epoch,
        /// Each outpoint with the transaction that it is locked to.
        locks: Vec<(OutPoint, Txid)>,
    },
    /// Our Commit votes, each with the outputs that the transaction spends (E-4, F-7).
    Committing {
        /// Epoch of the votes.
        epoch: Epoch,
        /// Each transaction with its inputs.
        payments: Vec<(Txid, Vec<OutPoint>)>,
    },
    /// Outputs spent by uncertified transactions in a block that we prevote. Until the height is
    /// decided, we vote Commit for no other spend of them (B-11).
    Promised(Height, Vec<(OutPoint, Txid)>),
    /// A proposal that this node signed or prevoted.
    Proposal(Arc<Proposal>),
    /// A block vote signed by this node, and the resulting locks.
    BlockVote(BlockVote, crate::bft::Locks),
    /// The proof of lock for a block at the current height.
    Prevotes(Height, Round, BlockHash, Vec<crate::block::CommitSignature>),
    /// The round that this node had reached at a height.
    Round(Height, Round),
    /// A decided block.
    Block(Arc<CommittedBlock>),
    /// Our own seal, which ends our Prepare and Commit votes in the epoch (E-4), or a seal named by
    /// a block that we voted for.
    Sealed(Arc<Seal>),
    /// Evidence of equivocation that is not yet in a block.
    Evidence(Arc<Evidence>),
    /// Signing is disabled from here on; `None` ends the suspension (D-15).
    Suspension(Option<Suspension>),
    /// Transactions that this validator voted for in an epoch and that left the pool: all those without a
    /// block, and the latest with one (D-17).
    Forgone {
        /// Epoch of the votes.
        epoch: Epoch,
        /// The transactions.
        txids: Vec<Txid>,
    },
}

/// Durable storage for [`Record`]s.
pub trait Journal {
    /// The storage error.
    type Error;
    /// Appends records atomically. They are durable when this returns.
    ///
    /// # Errors
    /// Storage failed; nothing may be released, and the node must stop.
    fn append(&mut self, records: &[Record]) -> Result<(), Self::Error>;
}

/// The withheld result of one or more steps.
#[derive(Debug, Default)]
#[must_use = "a turn's messages leave only by `commit`"]
pub struct Turn {
    records: Vec<Record>,
    effects: Vec<Effect>,
    /// Whether storage could not be read.
    has_failed: bool,
}

impl Turn {
    pub(crate) fn record(&mut self, record: Record) {
        self.records.push(record);
    }

    /// Inserts records at the start of the turn, or right after its last block, which may have
    /// started their epoch.
    pub(crate) fn record_first(&mut self, records: impl Iterator<Item = Record>) {
        let last_block = self.records.iter().rposition(|record| matches!(record, Record::Block(_)));
        let at = last_block.map_or(0, |at| at + 1);
        self.records.splice(at..at, records);
    }

    pub(crate) fn effect(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    /// Makes room for the effects of a block, which a growing list would copy several times.
    pub(crate) fn reserve_effects(&mut self, count: usize) {
        self.effects.reserve(count);
    }

    /// Unwraps the result of a storage read, remembering any failure.
    pub(crate) fn note<T>(&mut self, read: Result<T, Unavailable>) -> Option<T> {
        self.has_failed |= read.is_err();
        read.ok()
    }

    /// Returns an error if any read for this turn has failed.
    pub(crate) const fn check(&self) -> Result<(), Unavailable> {
        if self.has_failed { Err(Unavailable) } else { Ok(()) }
    }

    /// Returns whether there is nothing to make durable.
    #[must_use]
    pub const fn is_volatile(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns whether the turn has neither records nor effects.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.records.is_empty() && self.effects.is_empty()
    }

    /// Returns the number of payments that entered the pool.
    #[doc(hidden)]
    #[must_use]
    pub fn admissions(&self) -> usize {
        self.effects.iter().filter(|effect| matches!(effect, Effect::Event(Event::Admitted { .. }))).count()
    }

    /// Appends the next turn, so that both share a commit (D-2).
    #[doc(hidden)]
    pub fn append(&mut self, next: Self) {
        self.records.extend(next.records);
        self.effects.extend(next.effects);
        self.has_failed |= next.has_failed;
    }

    /// Takes the effects that need not wait for this turn's records (D-1). All earlier turns must
    /// be committed.
    #[doc(hidden)]
    #[must_use]
    pub fn take_independent(&mut self) -> Vec<Effect> {
        if self.has_failed || self.is_volatile() {
            return Vec::new();
        }
        let mut finals: HashSet<Txid> = self.effects.iter().filter_map(finalized_by_votes).collect();
        for effect in self.effects.iter().filter(|effect| finalized_by_votes(effect).is_none()) {
            match effect {
                // A fork stops the node, and a new epoch changes the meaning of later events, so nothing may
                // overtake them.
                Effect::Event(Event::Fork(_) | Event::Epoch { .. }) => return Vec::new(),
                // The certificate may contain our own vote.
                Effect::PublishVote(Vote::Finality(batch)) => {
                    batch.votes.iter().for_each(|(_, txid)| _ = finals.remove(txid));
                }
                // The events of one payment stay together and in order.
                Effect::Event(Event::Admitted { admitted, .. }) => _ = finals.remove(&admitted.txid),
                Effect::Event(Event::Status { txid, status, .. }) => {
                    finals.remove(txid);
                    if let Status::Rejected(RejectReason::Conflict(other)) | Status::Contested(other) = status {
                        finals.remove(other);
                    }
                }
                _ => {}
            }
        }
        let is_independent = |effect: &mut Effect| {
            matches!(effect, Effect::PublishTransactions(_) | Effect::Verdict(..))
                || finalized_by_votes(effect).is_some_and(|txid| finals.contains(&txid))
        };
        self.effects.extract_if(.., is_independent).collect()
    }

    /// Persists the records, then releases the effects (D-1). This is the only way to obtain a vote or proposal
    /// to send.
    ///
    /// # Errors
    /// Storage failed; the effects are gone, and the node must stop.
    ///
    /// # Panics
    /// If a step of this turn failed: it must not be committed.
    pub fn commit<J: Journal>(self, journal: &mut J) -> Result<Vec<Effect>, J::Error> {
        assert!(!self.has_failed, "a turn that could not read storage must not be committed");
        if !self.records.is_empty() {
            journal.append(&self.records)?;
        }
        Ok(self.effects)
    }
}

/// Returns the payment whose finality certificate an effect reports.
const fn finalized_by_votes(effect: &Effect) -> Option<Txid> {
    match effect {
        Effect::Event(Event::Status { txid, status: Status::Final(Path::Votes), .. }) => Some(*txid),
        _ => None,
    }
}

/// A [`UtxoSet`] that applies decided blocks immediately, in memory.
pub trait Ledger: UtxoSet {
    /// Applies the next block.
    fn push(&mut self, delta: &Arc<BlockDelta>);
    /// Returns the height of the block that contains a transaction, if any.
    ///
    /// # Errors
    /// [`Unavailable`] if storage failed.
    fn committed_at(&self, txid: &Txid) -> Result<Option<Height>, Unavailable>;
}

#[cfg(test)]
mod tests;
