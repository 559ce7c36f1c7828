//! Payments that are in no block yet (`SPEC.md` P, S, F): the pool, polls about conflicts, votes
//! and certificates.
//!
//! In the order of a payment's life: [`admission`] takes it into the [`pool`], [`polls`] decides
//! between conflicting ones, [`casting`] locks inputs and votes, [`voting`] counts votes,
//! [`settling`] ends it. [`commits`] remembers what own Commit votes and promises exclude,
//! [`conflicts`] notices validators that vote for both sides, [`watch`] asks for lost votes, and
//! [`restore`] brings all of it back after a restart.

mod admission;
mod casting;
mod commits;
mod conflicts;
mod early_votes;
mod orphans;
mod polls;
mod pool;
mod restore;
mod settling;
mod voting;
mod watch;

pub(super) use admission::Way;
pub(super) use pool::{Entry, Pool, Stage};

use super::api::{Effect, Support, Time};
use super::context::StepContext;
use super::{Kept, Tuning, earlier};
use crate::finality::{Certificate, Phase, VoteBatch};
use crate::hash::Txid;
use crate::ledger::ChainState;
use crate::transaction::Transaction;
use crate::validator::{ValidatorIndex, Weight};
use alloc::sync::Arc;
use alloc::vec::Vec;
use commits::{OwnCommits, Promises};
use conflicts::Watched;
use orphans::Orphans;
use polls::Polls;
use voting::Voting;
use watch::LostVotes;

/// Votes that are looked at for one answer to a peer that asks for certificates.
const VOTES_VISITED_MAX: usize = 16_384;

/// All payments that are in no block yet, and the votes for them.
#[derive(Clone, Debug, Hash)]
pub(super) struct Payments {
    pool: Pool,
    orphans: Orphans,
    polls: Polls,
    voting: Voting,
    commits: OwnCommits,
    promises: Promises,
    conflicts: Watched,
    lost_votes: LostVotes,
    /// Transactions of own users to gossip at the end of the turn.
    outbox: Vec<Arc<Transaction>>,
    /// Whether a certificate or a body arrived that blocks may wait for.
    has_news: bool,
}

impl Payments {
    pub fn new(state: &ChainState, seed: [u8; 32]) -> Self {
        Self {
            pool: Pool::default(),
            orphans: Orphans::default(),
            polls: Polls::new(seed),
            voting: Voting::new(state.epoch, &state.validators),
            commits: OwnCommits::default(),
            promises: Promises::default(),
            conflicts: Watched::default(),
            lost_votes: LostVotes::default(),
            outbox: Vec::new(),
            has_news: false,
        }
    }

    /// Returns the transactions that are in no block yet.
    pub const fn pool(&self) -> &Pool {
        &self.pool
    }

    pub fn orphans(&self) -> usize {
        self.orphans.len()
    }

    pub fn polls(&self) -> usize {
        self.polls.len()
    }

    /// Returns whether a certificate or a body has arrived since the last call that blocks may wait
    /// for.
    pub const fn take_news(&mut self) -> bool {
        core::mem::replace(&mut self.has_news, false)
    }

    /// Returns when something is due, except for asking for lost votes.
    pub fn deadline(&self) -> Option<Time> {
        earlier(earlier(self.polls.deadline(), self.voting.deadline()), self.orphans.deadline())
    }

    /// Returns when lost votes are to be asked for.
    pub fn lost_votes_deadline(&self) -> Option<Time> {
        self.lost_votes.deadline()
    }

    pub fn kept(&self, tuning: &Tuning) -> impl Iterator<Item = Kept> {
        let pool = [
            Kept::new("transactions in the pool", self.pool.len(), tuning.pool_transactions_max),
            Kept::new("bytes in the pool", self.pool.bytes(), tuning.pool_bytes_max),
            self.polls.kept(),
            self.orphans.kept(),
            self.commits.kept(),
            self.conflicts.kept(),
        ];
        pool.into_iter().chain(self.voting.kept())
    }

    /// Returns whether a certificate of either phase is at hand. One of Commit votes is proof that
    /// honest validators hold one of Prepare votes (F-4).
    pub fn has_certificate(&self, txid: &Txid) -> bool {
        self.voting.is_certified(txid, Phase::Prepare) || self.voting.is_certified(txid, Phase::Commit)
    }

    /// Returns the weight of the Prepare votes for a transaction.
    pub fn prepared_weight(&self, txid: &Txid) -> Weight {
        self.voting.tally(txid).map_or(Weight(0), |tally| tally.weight(Phase::Prepare))
    }

    /// Returns the proof that a transaction is final, if this node has one (F-5).
    pub fn certificate(&self, txid: &Txid) -> Option<Certificate> {
        self.voting.certificate(txid)
    }

    /// Returns the voters for a transaction, and the parent that it waits for.
    pub fn support(&self, txid: &Txid) -> Support {
        let voters = |phase| {
            let batches = self.voting.tally(txid).into_iter().flat_map(move |tally| tally.batches(phase));
            batches.map(|batch| batch.voter).collect()
        };
        Support {
            prepared: voters(Phase::Prepare),
            committed: voters(Phase::Commit),
            missing_parent: self.orphans.parent_of(txid),
        }
    }

    /// Returns the vote batches that cover any of `txids`, each once, for a peer: it may name a
    /// transaction again and again.
    pub fn batches_for_peer(&self, txids: &[Txid]) -> Vec<Arc<VoteBatch>> {
        self.voting.batches_of(txids, VOTES_VISITED_MAX)
    }

    /// Keeps the votes for transactions without whose certificates a block cannot be judged, until
    /// the next one is decided.
    pub fn need_certificates(&mut self, txids: &[Txid]) {
        self.voting.need(txids);
    }

    /// Forgets who voted; see [`Engine::forget_voters`](crate::engine::Engine::forget_voters).
    pub fn forget_voters(&mut self) {
        self.lost_votes = LostVotes::default();
        self.voting.forget_voters();
    }

    /// Returns the newest vote batches of a validator that still matter, newest first, as many as
    /// fit (N-6).
    pub fn newest_of(&self, voter: ValidatorIndex) -> Vec<Arc<VoteBatch>> {
        self.voting.newest_of(voter)
    }

    /// Gossips the new transactions of own users.
    pub fn publish(&mut self, cx: &mut StepContext<'_>) {
        if !self.outbox.is_empty() {
            cx.effect(Effect::PublishTransactions(core::mem::take(&mut self.outbox)));
        }
    }
}
