//! The engine: one node's consensus state, driven by [`Engine::step`].
//!
//! # The problem and the idea
//!
//! A blockchain makes a payment wait until all validators agree on its place in a total order. But
//! payments that spend different coins need no order: it is enough that no coin is spent twice. So
//! the engine runs two protocols side by side, over one set of validators with weights:
//!
//! - [`payments`] finalizes each payment by itself, without a leader, as in FastPay. Validators lock
//!   its coins and vote Prepare, then vote Commit. A quorum of Commit votes makes it *final*.
//!   If a coin is spent twice, undecided validators choose a side by Avalanche sampling.
//! - [`blocks`] orders the payments afterwards, as in Tendermint. Blocks also do what votes cannot:
//!   they settle split votes, pay rewards, and change the validators at the end of an *epoch*.
//!
//! ```text
//! payment ─► Prepare ─► Commit ─► final ───────────────┐
//!    │          │                                      ▼
//!    │          └─ votes split ──────────► propose ─► prevote ─► precommit ─► in a block
//!    └─ conflict known ─► poll ─► Prepare
//! ```
//!
//! A *quorum* is more than two thirds of the weight. While less than a third is faulty, any two
//! quorums share an honest validator. Every safety argument in this folder ends with that validator,
//! which would have had to contradict itself.
//!
//! # Turns
//!
//! The engine does no I/O. Its owner runs it in *turns*, each one iteration of an event loop:
//!
//! ```text
//! step(input) ... step(input), finish ─► Turn { records, effects }
//!                                           │ commit: the journal syncs the records
//!                                           ▼
//!                                        effects: votes, requests, replies, events
//! ```
//!
//! The journal is a write-ahead log. A validator that dies before the sync has sent no vote of that turn, and
//! one that dies after it finds its votes and locks again ([`restore`]). [`signer`] handles a lost journal.
//!
//! # Invariants
//!
//! - A signed message leaves only through [`Turn::commit`], after the records that stop this
//!   validator from contradicting it (`SPEC.md` D-1). The exception is [`Engine::certificate`]: it may contain
//!   a vote of an uncommitted turn, so the owner must hold it back too.
//! - No block conflicts with a final payment (B-11; see [`blocks`]), and every final payment is in a
//!   block when its epoch ends (E-8; see `blocks/sealing.rs`).
//! - The same inputs, times and seed give the same outputs. The simulator and the model checker
//!   rely on that, so no hash table exposes its order.
//! - Every collection that peers can grow has a limit. [`usage`] reports most of them.
//!
//! # Threads and parts
//!
//! One thread owns the engine. Only the execution of a large block may run elsewhere (`blocks/jobs.rs`).
//!
//! Both protocols get a [`context`] with the chain and three services: the [`signer`] holds the key,
//! the [`detector`] finds equivocation, and [`peers`] tracks requests. Services never call back, and
//! payments know nothing of blocks.
//!
//! The engine itself routes peer [`messages`], fetched blocks ([`following`]), decided blocks
//! ([`commit`]) and journal records ([`restore`], [`awaiting`]). [`forks`] compares the chain with
//! those of peers, [`date`] guards block times, [`gap`] finds the payments that the node has missed, and
//! [`comparing`] supports model checking.
//!
//! # The word "commit"
//!
//! It has three standard meanings here. A *Commit vote* is the second vote for a payment. A block's
//! *commit* is its quorum of precommits, and a *committed* payment is in a block. To *commit a turn*
//! is to write it to the journal, as in a database.

mod api;
mod awaiting;
mod blocks;
mod commit;
mod comparing;
mod config;
mod context;
mod date;
mod detector;
mod following;
mod forks;
mod gap;
mod memory;
mod messages;
mod payments;
mod peers;
mod recent;
mod restore;
mod signer;
mod turn;
mod usage;

pub use api::*;
pub use blocks::Participation;
#[doc(hidden)]
pub use blocks::{BlockJob, Executed};
pub use config::{Config, Gauges, Tuning};
pub use forks::Fork;
pub use memory::MemoryLedger;
// Shared with the node's downloads, and not part of the API.
#[doc(hidden)]
pub use peers::{Ticket, Window};
pub use signer::{Cause, Past, Signing, Suspension, has_unrecorded_precommit};
pub use turn::{Journal, Ledger, Record, Turn};
pub use usage::Usage;

use crate::block::Commit;
use crate::codec::{Encode, encoded_len};
use crate::finality::{Certificate, Phase};
use crate::hash::Txid;
use crate::keys::PublicKey;
use crate::ledger::{ChainState, Unavailable};
use crate::rules::RuleSet;
use crate::validator::ValidatorSet;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use blocks::Blocks;
use context::{Chain, StepContext};
use detector::Detector;
use gap::Gap;
use payments::{Payments, Stage};
use peers::Peers;
use signer::Signer;

/// The consensus state of one node. See the module documentation.
#[derive(Clone, Debug)]
pub struct Engine<L> {
    tuning: Tuning,
    chain: Chain,
    /// The UTXO set after the tip.
    ledger: L,
    signer: Signer,
    detector: Detector,
    peers: Peers,
    payments: Payments,
    blocks: Blocks,
    gap: Gap,
    /// Time of the next status request.
    next_status: Time,
}

impl<L: Ledger> Engine<L> {
    /// Creates an engine at `state`, whose last block was decided by `last_commit` (`None` at
    /// genesis). `ledger` holds the UTXO set of `state`. Replay the journal with
    /// [`restore`](Self::restore), then call [`start`](Self::start) once.
    #[must_use]
    pub fn new(config: Config, state: ChainState, last_commit: Option<Commit>, ledger: L) -> Self {
        Self {
            signer: Signer::new(config.key, config.past),
            detector: Detector::default(),
            peers: Peers::default(),
            payments: Payments::new(&state, config.seed),
            blocks: Blocks::new(&state, last_commit),
            chain: Chain::new(&config.genesis, state),
            tuning: config.tuning,
            ledger,
            gap: Gap::default(),
            next_status: Time(0),
        }
    }

    /// Borrows both components and the context for a step.
    fn parts<'a>(&'a mut self, now: Time, turn: &'a mut Turn) -> (&'a mut Payments, &'a mut Blocks, StepContext<'a>) {
        let Self { tuning, chain, ledger, signer, detector, peers, payments, blocks, .. } = self;
        (payments, blocks, StepContext { now, chain, ledger, tuning, signer, detector, peers, turn })
    }

    /// Borrows the gap, with the payments and the context that it reads.
    fn gap_parts<'a>(&'a mut self, now: Time, turn: &'a mut Turn) -> (&'a mut Gap, &'a Payments, StepContext<'a>) {
        let Self { tuning, chain, ledger, signer, detector, peers, payments, gap, .. } = self;
        (gap, payments, StepContext { now, chain, ledger, tuning, signer, detector, peers, turn })
    }

    /// Processes one input. Results are added to `turn`, so that one commit can cover many inputs.
    ///
    /// # Errors
    /// Storage failed; the node must stop without committing the turn.
    pub fn step(&mut self, now: Time, input: Input, turn: &mut Turn) -> Result<(), Unavailable> {
        if self.awaited_tip().is_some() && !self.chain.is_holding() {
            self.step_awaiting(now, input, turn);
            return turn.check();
        }
        let (payments, blocks, mut cx) = self.parts(now, turn);
        match input {
            // A node that has stopped at a block with unknown rules still answers requests, but nothing else
            // (N-24).
            Input::Asked(peer, tag, ask) => self.on_asked(peer, tag, ask, now, turn),
            input if cx.chain.is_holding() => awaiting::refuse_transactions(input, turn),
            Input::Transactions(source, transactions) => {
                // A proposal may need a transaction that the pool refuses, so blocks see it first.
                transactions.iter().for_each(|transaction| blocks.on_body(transaction, now));
                payments.on_transactions(source, transactions, &mut cx);
            }
            Input::Test(tag, transaction) => payments.on_test(tag, &transaction, &mut cx),
            Input::Votes(peer, votes) => self.on_votes(peer, votes, now, turn),
            Input::Proposal(peer, proposal) => blocks.on_proposal(Some(peer), (*proposal).into_inner(), &mut cx),
            Input::Answered(id, peer, response) => self.on_answered(id, peer, response, now, turn),
            Input::Failed(id) => self.on_failed(id, now, turn),
            Input::Wake => {}
        }
        self.run(now, turn);
        turn.check()
    }

    /// Ends a turn by running all work that is due: timeouts, polls, votes and gossip. Call it once
    /// after the last input of every turn.
    ///
    /// # Errors
    /// Storage failed; the node must stop without committing the turn.
    pub fn finish(&mut self, now: Time, turn: &mut Turn) -> Result<(), Unavailable> {
        self.take_given_blocks(now, turn);
        if !self.chain.is_holding() {
            if self.awaited_tip().is_none() {
                self.run_timers(now, turn);
            }
            self.parts(now, turn).2.run_catch_up();
            self.request_status(now, turn);
        }
        let (payments, _, mut cx) = self.parts(now, turn);
        payments.end_turn(&mut cx);
        turn.check()
    }

    /// Runs the timeouts, polls and votes that are due, and requests what they lack.
    fn run_timers(&mut self, now: Time, turn: &mut Turn) {
        let (payments, blocks, mut cx) = self.parts(now, turn);
        if cx.run_recovery() {
            payments.queue_commits(&mut cx);
            payments.reconsider_open(now);
            blocks.take_part(&mut cx);
            self.run(now, turn);
        }
        self.run_due(now, turn);

        let (payments, blocks, mut cx) = self.parts(now, turn);
        payments.expire_orphans(&mut cx);
        payments.run_polls(&mut cx);
        blocks.seal_if_due(payments, &mut cx);
        payments.flush_votes(&mut cx);
        self.forward_new_data(now);
        let (payments, blocks, cx) = self.parts(now, turn);
        if blocks.start_if_closable(payments, &cx) {
            self.run_due(now, turn);
        }

        let (payments, blocks, mut cx) = self.parts(now, turn);
        blocks.request_seals(payments, &mut cx);
        blocks.request_proposal(&mut cx);
        cx.request_bodies();
        payments.request_lost_votes(&mut cx);

        let (gap, payments, mut cx) = self.gap_parts(now, turn);
        gap.run(payments, &mut cx);
    }

    /// Sets the latest rule set that each validator claims to know (U-4).
    pub fn set_ready(&mut self, ready: BTreeMap<PublicKey, RuleSet>) {
        self.chain.ready = ready;
    }

    /// Sets the date to `offset_ms` after the time of the steps, because the system's date was set
    /// or the machine slept. Block times follow the date, a large forward jump only once it has
    /// lasted (B-12); timeouts do not.
    pub fn set_date_offset(&mut self, now: Time, offset_ms: i64) {
        self.chain.dates.set_system_offset(offset_ms, now);
        self.blocks.schedule_start(&self.chain, now);
    }

    /// Lets a late launch have the date of the start, and any later date count after a minute (B-12). A wrong date
    /// then halts the chain more easily. Call it before [`start`](Self::start).
    pub fn relax_dates(&mut self) {
        self.chain.dates.is_relaxed = true;
    }

    /// Notes that more of the answer to a request has arrived, which restarts its timeout (N-22).
    /// The caller ensures a least rate (N-14).
    pub fn note_progress(&mut self, now: Time, id: RequestId) {
        self.peers.note_progress(id, now);
    }

    /// Returns the time by which the engine needs [`Input::Wake`] or any other input.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        if self.chain.is_holding() {
            return None;
        }
        if self.awaited_tip().is_some() {
            return earlier(self.peers.blocks_deadline(self.chain.next_height()), Some(self.next_status));
        }
        let is_sealing = self.signer.is_sealing(&self.chain);
        let awaited_until = self.peers.votes_awaited_until().unwrap_or_default();
        let deadlines = [
            self.blocks.deadline(is_sealing),
            self.payments.deadline(awaited_until),
            self.peers.deadline(self.chain.next_height()),
            self.signer.deadline(),
            Some(self.next_status),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Returns numbers for gauges and status lines.
    #[must_use]
    pub fn gauges(&self) -> Gauges {
        let pool = self.payments.pool();
        Gauges {
            pool_transactions: pool.len(),
            pool_bytes: pool.bytes(),
            pool_final: pool.finals(),
            pool_contested: pool.contested(),
            vote_rate: self.payments.vote_rate(&self.chain, &self.tuning),
            orphans: pool.orphans(),
            polls: self.payments.polls(),
            height: self.chain.state.height.0,
            tip: Some(self.chain.state.hash),
            round: self.blocks.round().0,
            epoch: self.chain.state.epoch.0,
            signing: self.signing(),
        }
    }

    /// Returns the signing state of this node's validator key.
    #[must_use]
    pub fn signing(&self) -> Signing {
        self.signer.signing(self.validators())
    }

    /// Returns the chain state after the last block.
    #[must_use]
    pub const fn chain_state(&self) -> &ChainState {
        &self.chain.state
    }

    /// Returns the validators of the next height.
    #[must_use]
    pub const fn validators(&self) -> &Arc<ValidatorSet> {
        self.chain.validators()
    }

    /// Returns the participation of each validator of the epoch in blocks, in order of the
    /// set (S-15).
    #[must_use]
    pub fn participation(&self) -> Vec<Participation> {
        self.blocks.participation(self.validators())
    }

    /// Returns the UTXO set.
    #[must_use]
    pub const fn ledger(&self) -> &L {
        &self.ledger
    }

    /// Returns the UTXO set mutably, for storage maintenance.
    pub const fn ledger_mut(&mut self) -> &mut L {
        &mut self.ledger
    }

    /// Returns the proof that a transaction is final, if this node has one (F-5). It may contain our own vote,
    /// so it must not leave the node before all turns so far are committed.
    #[must_use]
    pub fn certificate(&self, txid: &Txid) -> Option<Certificate> {
        self.payments.certificate(txid)
    }

    /// Returns whether a payment needs no more votes of a phase.
    #[doc(hidden)]
    #[must_use]
    pub fn has_quorum(&self, txid: &Txid, phase: Phase) -> bool {
        let needed = if phase == Phase::Prepare { Stage::Prepared } else { Stage::Final };
        self.payments.pool().get(txid).is_some_and(|entry| entry.stage >= needed)
    }

    /// Returns the votes counted for a transaction in this epoch. Empty once it is in a block.
    #[must_use]
    pub fn support(&self, txid: &Txid) -> Support {
        self.payments.support(txid)
    }
}

/// Returns the earlier of two deadlines, where either may be missing.
fn earlier(left: Option<Time>, right: Option<Time>) -> Option<Time> {
    left.into_iter().chain(right).min()
}

/// Rotates `items` by the time, so that repeated requests eventually return all items of a
/// truncated response.
fn rotated<T>(mut items: Vec<T>, now: Time) -> Vec<T> {
    let first = usize::try_from(now.millis()).unwrap_or_default().checked_rem(items.len());
    items.rotate_left(first.unwrap_or_default());
    items
}

/// Returns the longest prefix of `items` that fits in `bytes_left` bytes.
fn fitting<T: Encode>(items: impl Iterator<Item = T>, mut bytes_left: usize) -> impl Iterator<Item = T> {
    items.map_while(move |item| {
        bytes_left = bytes_left.checked_sub(encoded_len(&item))?;
        Some(item)
    })
}
