//! Makes payments final by votes, before they are in a block (`SPEC.md` P, S, F).
//!
//! # Two rounds of votes
//!
//! ```text
//!           parents final     we vote Prepare     quorum of Prepare       quorum of Commit
//! Waiting ───────────────► Open ──────────► Accepted ──────────► Prepared ──────────► Final
//!                          │ ▲   locks the inputs          we vote Commit
//!                          └─┘ polls, while a conflict is known
//! ```
//!
//! A validator votes Prepare for at most one spend of a coin in an epoch. So at most one spend gets a
//! quorum of Prepare votes, its *prepare certificate*. That is all that FastPay needs, but there a coin
//! whose votes split stays locked. Here a block may settle such a coin, against the Prepare
//! votes of some validators, and locks end with the epoch.
//!
//! A prepare certificate is therefore not yet finality. One may exist that only the payee has seen, while the
//! validators, who know only split votes, put the other spend into a block. The second round makes the
//! certificate known. A Commit vote says: "I have the certificate on my disk, I will prevote no new block
//! against it, and I will bring it into a block before the epoch ends." A quorum of such votes shares an honest
//! validator with every quorum that decides a block or closes the epoch.
//!
//! # Double spends
//!
//! 1. A validator that sees only one spend votes for it at once. Most payments are never polled, which
//!    halves their time to finality.
//! 2. One that sees both before it has voted polls the others, and joins the side that they prefer.
//! 3. If one side gets a prepare certificate, all validators vote Commit for it, even those that are
//!    locked to the other side.
//! 4. Otherwise a block settles the conflict (`blocks/proposals.rs`).
//!
//! Polls only make it likely that one side gets a quorum. They can never make a payment final: their
//! answers are unsigned, so they bind nobody and prove nothing, and a sample can be unlucky.
//!
//! # Invariants
//!
//! - Within an epoch, a coin is locked to at most one payment (F-1), and gets at most one Commit vote
//!   of ours (F-7). Both are in the journal before the vote leaves.
//! - We vote Commit only with a prepare certificate (F-4), and Prepare only once the parents are
//!   final (F-8).
//! - A payment that we voted for, or that has a certificate, is never evicted (P-5). Others may need
//!   its body to close the epoch.
//!
//! # Files
//!
//! All of this runs on the engine's thread. The [`pool`] holds the data: one row for each payment and
//! one for each coin. The other modules hold the rules, in the order of a payment's life:
//! [`admission`] lets it in, [`polls`] chooses between conflicting payments, [`casting`] locks inputs
//! and votes, [`voting`] counts votes, and [`settling`] removes it. [`conflicts`] finds equivocation,
//! [`restore`] replays the journal, and [`local`] looks after the payments of this node's users.

mod admission;
mod casting;
mod conflicts;
mod local;
mod polls;
mod pool;
mod restore;
mod settling;
mod voting;

pub(super) use admission::Origin;
pub(super) use pool::{Entry, Pool, Stage};

use super::api::{Support, Time};
use super::{Tuning, Usage};
use crate::bounds::POLLS_MAX;
use crate::finality::{Certificate, Phase, Tally, VoteBatch};
use crate::hash::Txid;
use crate::ledger::ChainState;
use crate::transaction::Transaction;
use crate::validator::{Epoch, ValidatorSet, Weight};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use casting::Outgoing;
use polls::Polls;
use voting::Batches;

/// Maximum number of votes visited to answer one request for certificates.
const VOTES_VISITED_MAX: usize = 16_384;

/// All payments that are in no block yet, and the messages about them that are under way.
#[derive(Clone, Debug, Hash)]
pub(super) struct Payments {
    epoch: Epoch,
    validators: Arc<ValidatorSet>,
    pool: Pool,
    polls: Polls,
    batches: Batches,
    outgoing: Outgoing,
    /// Times at which to request the votes for payments that are not final by then (F-6).
    reminders: BTreeSet<(Time, Txid)>,
    /// Transactions of local users or from the journal, gossiped at the end of the turn.
    outbox: Vec<Arc<Transaction>>,
    /// Whether a certificate or a body has arrived that a proposal may be waiting for.
    has_new_data: bool,
}

impl Payments {
    pub fn new(state: &ChainState, seed: [u8; 32]) -> Self {
        Self {
            epoch: state.epoch,
            validators: Arc::clone(&state.validators),
            pool: Pool::default(),
            polls: Polls::new(seed),
            batches: Batches::default(),
            outgoing: Outgoing::default(),
            reminders: BTreeSet::new(),
            outbox: Vec::new(),
            has_new_data: false,
        }
    }

    pub const fn pool(&self) -> &Pool {
        &self.pool
    }

    /// Returns whether a certificate or a body has arrived since the last call.
    pub(crate) const fn take_new_data(&mut self) -> bool {
        core::mem::replace(&mut self.has_new_data, false)
    }

    /// Returns the time of the next task. Lost votes are not requested before `awaited_until`.
    pub fn deadline(&self, awaited_until: Time) -> Option<Time> {
        let reminder = self.reminders.first().map(|(at, _)| awaited_until.max(*at));
        let orphan = self.pool.oldest_orphan().map(|(_, at)| at);
        [self.pool.next_due(), self.polls.deadline(), self.outgoing.deadline(), reminder, orphan]
            .into_iter()
            .flatten()
            .min()
    }

    pub fn usage(&self, tuning: &Tuning) -> impl Iterator<Item = Usage> {
        let polls = Usage::new("polls on the way", self.polls(), POLLS_MAX);
        self.pool.usage(tuning).into_iter().chain([polls]).chain(self.batches.usage())
    }

    fn is_certified(&self, txid: &Txid, phase: Phase) -> bool {
        self.pool.tally(txid).is_some_and(|tally| self.validators.is_quorum(tally.weight(phase)))
    }

    /// Returns whether a payment has a certificate of either phase. A finality certificate proves
    /// that honest validators hold a prepare certificate (F-4).
    pub(crate) fn has_certificate(&self, txid: &Txid) -> bool {
        self.is_certified(txid, Phase::Prepare) || self.is_certified(txid, Phase::Commit)
    }

    pub(crate) fn prepared_weight(&self, txid: &Txid) -> Weight {
        self.pool.tally(txid).map_or(Weight(0), |tally| tally.weight(Phase::Prepare))
    }

    /// Returns the proof that a payment is final, if this node has one (F-5).
    pub fn certificate(&self, txid: &Txid) -> Option<Certificate> {
        self.pool.tally(txid)?.certificate(txid, self.epoch, &self.validators)
    }

    /// Returns the voters for a payment, and the parent that it waits for.
    pub fn support(&self, txid: &Txid) -> Support {
        let tally = self.pool.tally(txid);
        let voters = |phase| tally.iter().flat_map(|tally| tally.batches(phase)).map(|batch| batch.voter).collect();
        let missing_parent = self.pool.missing_parent(txid);
        Support { prepared: voters(Phase::Prepare), committed: voters(Phase::Commit), missing_parent }
    }

    /// Returns the batches with votes for `txids`, at a bounded cost even if txids repeat.
    pub(crate) fn batches_for_peer(&self, txids: &[Txid]) -> Vec<Arc<VoteBatch>> {
        self.batches_of(txids.iter(), VOTES_VISITED_MAX)
    }

    /// Returns the distinct batches behind the first `votes_max` votes for `txids`.
    fn batches_of<'a>(&self, txids: impl Iterator<Item = &'a Txid>, votes_max: usize) -> Vec<Arc<VoteBatch>> {
        let mut found = BTreeSet::new();
        let batches = txids.filter_map(|txid| self.pool.tally(txid)).flat_map(Tally::all_batches);
        batches.take(votes_max).filter(|batch| found.insert(Arc::as_ptr(batch))).cloned().collect()
    }

    /// Keeps the votes for payments whose certificates a proposal needs, until the next block.
    pub(crate) fn need_certificates(&mut self, txids: &[Txid]) {
        self.pool.need(txids);
    }
}
