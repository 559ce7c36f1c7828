//! Holds the validator key, and provides its slashing protection (`SPEC.md` D-1, D-12, D-15 to D-18).
//!
//! A validator that signs two conflicting messages is faulty, and loses its vote and part of its bond.
//! An honest one would do that only by forgetting what it has signed. So each function here adds the
//! signed message to the turn twice: as a record for the journal, and as an effect that waits for it.
//!
//! That covers a crash. It does not cover a journal, here called the *vote history*, that was lost or
//! restored from a backup. For those cases signing has a state:
//!
//! ```text
//!                             a quorum has answered
//! start ───────► Recovering ─────────────────────────► Enabled
//!   │              ▲     │ a message of our key that      │
//!   │    new epoch │     ▼ the history lacks              │
//!   └──────────► Disabled ◄───────────────────────────────┘
//!  history missing or old
//! ```
//!
//! - An old copy of the history looks like a current one. So after each start, [`recovery`] asks a
//!   quorum for the messages of our key that they hold. In case that quorum was restored too, [`listening`]
//!   gives followers time to bring later blocks.
//! - If the history may be incomplete, [`suspension`] disables signing until an epoch begins in which
//!   the key cannot have signed. Votes and locks end with their epoch, so nothing is left to contradict.
//!
//! # Invariants
//!
//! - Every vote, proposal and seal passes `signing_key`, which checks the state. Outside the engine, the node
//!   uses the key only to announce its addresses.
//! - A suspension is itself a record, so a restart does not end it.
//! - After our seal, we sign no vote for a payment in that epoch (E-4).
//!
//! The signer runs on the engine's thread. It checks whether the key may sign at all; its callers
//! check that a message agrees with their locks.

mod listening;
mod recovery;
mod suspension;

pub use suspension::{Cause, Past, Signing, Suspension, has_unrecorded_precommit};

use super::Record;
use super::api::{Effect, Time};
use super::awaiting::AwaitedHistory;
use super::comparing::Unhashed;
use super::context::{Chain, StepContext};
use crate::bft::Locks;
use crate::block::{BlockPhase, BlockVote, CommitSignature, CompactBlock, Proposal};
use crate::finality::{Phase, Seal, VoteBatch};
use crate::hash::{BlockHash, Txid};
use crate::keys::{PublicKey, SecretKey};
use crate::mutation::{Mutation, is_broken};
use crate::validator::{Height, Round, ValidatorIndex};
use crate::wire::Vote;
use alloc::sync::Arc;
use alloc::vec::Vec;
use recovery::Recovery;

/// The key of this validator, and whether it may sign.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Signer {
    key: Unhashed<Option<SecretKey>>,
    public: Option<PublicKey>,
    /// Whether this validator has sealed the current epoch (E-4).
    has_sealed: bool,
    /// State of the vote history when the storage was opened; `doubt` is taken at the start.
    past: Past,
    suspension: Option<Suspension>,
    recovery: Option<Recovery>,
    /// The time before which no recovery ends (D-18).
    listens_until: Time,
    /// The vote history, while it is ahead of the chain (D-16).
    awaited: Option<AwaitedHistory>,
}

impl Signer {
    pub fn new(key: Option<SecretKey>, past: Past) -> Self {
        let recovery = past.asks_quorum.then(Recovery::default);
        Self { public: key.as_ref().map(SecretKey::public), key: Unhashed(key), past, recovery, ..Self::default() }
    }

    /// Returns the public key of this node's validator.
    pub const fn public(&self) -> Option<PublicKey> {
        self.public
    }

    pub fn is_own(&self, key: &PublicKey) -> bool {
        self.public.as_ref() == Some(key)
    }

    /// Sets a complete history aside. A suspension returns with its records.
    pub fn await_history(&mut self, history: AwaitedHistory) {
        self.past.doubt.take_if(|doubt| *doubt == Cause::NewerThanBlocks);
        self.suspension = None;
        self.awaited = Some(history);
    }

    /// Returns the vote history that is set aside.
    pub const fn awaited(&self) -> Option<&AwaitedHistory> {
        self.awaited.as_ref()
    }

    /// Takes the vote history that is set aside, if a chain of `height` has reached its tip.
    pub(crate) fn take_awaited(&mut self, height: Height) -> Option<AwaitedHistory> {
        self.awaited.take_if(|history| history.tip <= height)
    }

    /// Records that we sealed the epoch, which ends our Prepare and Commit votes in it (E-4).
    pub(crate) const fn note_seal(&mut self) {
        self.has_sealed = true;
    }

    /// Returns whether this node has stopped casting Prepare and Commit votes in this
    /// epoch (E-3, E-4).
    pub fn is_sealing(&self, chain: &Chain) -> bool {
        self.has_sealed || chain.state.is_sealing(&chain.params)
    }
}

impl StepContext<'_> {
    /// Returns this node's position among the validators, if it is one.
    pub(crate) fn own_index(&self) -> Option<ValidatorIndex> {
        self.chain.validators().index_of(self.signer.public.as_ref()?)
    }

    /// Returns this node's position among the validators, if it may sign (D-15, D-16, D-18).
    pub(crate) fn signing_index(&self) -> Option<ValidatorIndex> {
        let is_enabled = self.signer.suspension.is_none() && self.signer.recovery.is_none();
        if is_enabled && self.signer.awaited.is_none() && !self.chain.is_holding() { self.own_index() } else { None }
    }

    /// Returns whether this node has stopped casting Prepare and Commit votes in this
    /// epoch (E-3, E-4).
    pub fn is_sealing(&self) -> bool {
        self.signer.is_sealing(self.chain)
    }

    /// Returns whether this node may cast Prepare and Commit votes now.
    pub(crate) fn may_vote(&self) -> bool {
        (!self.is_sealing() || is_broken(Mutation::VoteAfterSeal)) && self.signing_index().is_some()
    }

    /// Returns the key, if this validator may sign.
    fn signing_key(&self) -> Option<&SecretKey> {
        self.signing_index().and(self.signer.key.as_ref())
    }

    /// Votes for payments (F-2).
    pub(crate) fn vote_for_payments(&mut self, votes: Vec<(Phase, Txid)>) -> Option<Arc<VoteBatch>> {
        if !self.may_vote() {
            return None;
        }
        let key = self.signing_key()?;
        let batch = Arc::new(VoteBatch::sign(self.chain.state.epoch, votes, key, &self.chain.genesis));
        self.record(Record::Votes(Arc::clone(&batch)));
        self.effect(Effect::PublishVote(Vote::Finality(Arc::clone(&batch))));
        Some(batch)
    }

    /// Votes for a block or nil. `locks` are the agreement's locks after the vote (R-9).
    pub(crate) fn vote_for_block(
        &mut self,
        (height, round, phase): (Height, Round, BlockPhase),
        block: Option<BlockHash>,
        locks: Locks,
    ) -> Option<BlockVote> {
        let epoch = self.chain.state.epoch;
        let key = self.signing_key()?;
        let vote = BlockVote::sign(epoch, height, round, phase, block, key, &self.chain.genesis);
        self.record(Record::BlockVote(vote, locks));
        self.effect(Effect::PublishVote(Vote::Block(vote)));
        Some(vote)
    }

    /// Proposes a block. A re-proposal includes its valid round and proof of lock (R-16).
    pub fn propose(
        &mut self,
        round: Round,
        valid: Option<(Round, Vec<CommitSignature>)>,
        block: CompactBlock,
    ) -> Option<Arc<Proposal>> {
        let key = self.signing_key()?;
        let proposal = Arc::new(Proposal::sign(round, valid, block, key, &self.chain.genesis));
        self.record(Record::Proposal(Arc::clone(&proposal)));
        self.effect(Effect::PublishProposal(Arc::clone(&proposal)));
        Some(proposal)
    }

    /// Seals the epoch (E-4).
    pub fn seal(&mut self, txids: Vec<Txid>) -> Option<Arc<Seal>> {
        let epoch = self.chain.state.epoch;
        let key = self.signing_key()?;
        let seal = Arc::new(Seal::sign(epoch, txids, key, &self.chain.genesis));
        self.signer.note_seal();
        self.record(Record::Sealed(Arc::clone(&seal)));
        self.effect(Effect::PublishVote(Vote::Seal(seal.as_ref().clone())));
        Some(seal)
    }
}
