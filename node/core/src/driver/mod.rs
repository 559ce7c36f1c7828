//! Runs the engine: feeds it inputs, makes its decisions durable, and performs its effects.
//!
//! The engine is one state machine, so only one thread can step it, and each of its votes must wait
//! for a disk sync. To keep that thread from waiting too, the driver is a pipeline. A *turn*, one
//! iteration of the event loop over a batch of inputs, passes four stages:
//!
//! ```text
//!          swarm or RPC      verify-N or verify-batch      driver                writer
//! payment ──► intake ───────────► 1 verify ─────────────► 2 decide ────► 3 write ─► 4 publish ─┬► swarm
//!                │                                          ▲ ▲▼                               └► view
//!                └── small messages, while it is idle ──────┘ executor: large blocks
//! ```
//!
//! 1. **Verify** (`inbox.rs`, [`crate::verify`]). Signatures are checked in a batch, which is whatever
//!    arrived while the driver was busy. An idle driver checks a small message itself, which saves two
//!    wake-ups. Only on a machine that lacks processor time are batches spaced out (`pace.rs`).
//! 2. **Decide** (`event_loop.rs`). The engine steps through the inputs. The result is a pending turn:
//!    records, and the effects that depend on them. The next turn starts at once.
//! 3. **Write** (`stages.rs`). The writer appends all pending turns to the journal, a write-ahead log,
//!    with one sync (group commit).
//! 4. **Publish** (`publisher.rs`). Messages go to the swarm ([`effects`]), and changes to the view
//!    (`view_writer.rs`). Each kind leaves in a row, so that it shares packets and wake-ups.
//!
//! ```text
//! driver:  turn 1 | turn 2 | turn 3 | turn 4 ...
//! writer:         | write 1, sync   | write 2 and 3, sync |
//! network:                          ^ votes of 1 leave    ^ votes of 2 and 3 leave
//! ```
//!
//! A payment usually takes three turns: it arrives and gets our Prepare vote, a quorum of those
//! brings our Commit vote, and a quorum of Commit votes makes it final. It waits for the syncs of the first
//! two. The executor builds and validates large blocks, so that payments go on meanwhile. Two kinds of
//! work are deferred so that payments need not wait: checking votes that arrive after their quorum
//! (`late_votes.rs`), and reporting the statuses of a large block (`settled.rs`).
//!
//! # Backpressure
//!
//! All queues are bounded. If the disk is slow, more turns share a sync. Once 32 are pending, the
//! driver waits, its queue fills, and the verifiers wait too. The [`intake`] runs in the swarm's
//! task and must not wait, so it sheds load: it drops gossip, refuses requests, and tells callers
//! "busy". That is safe, since the engine requests what it lacks. Votes have a lane of their own in
//! each queue, so a flood of payments does not displace them. Callers are usually refused much earlier,
//! as soon as finality slows down (`view/backlog.rs`).
//!
//! # Invariants
//!
//! - No vote, proposal or seal leaves before its record is synced (`SPEC.md` D-1). Only the writer can
//!   take the effects out of a pending turn. A payment's gossip and verdict need not wait for the sync.
//!   Nor does its finality, once this node's own votes for it have left.
//! - A failed write stops the node, because the state of the disk is then unknown.
//! - Readers see data before the event that mentions it.
//! - Deciding, writing and executing use no clock or channel. So `testnet sim` runs the same code in
//!   virtual time, on disks that lose power while several turns are in flight.

pub mod consensus;
pub mod effects;
pub mod intake;
#[doc(hidden)]
pub mod stages;
pub mod tags;

pub mod blocks;
mod body_requests;
pub(crate) mod event_loop;
mod hearing;
mod idle;
pub(crate) mod inbox;
mod late_votes;
mod local_payments;
mod missed_blocks;
mod outbox;
mod pace;
pub(crate) mod publisher;
mod rebroadcast;
mod recovery_quota;
mod settled;
mod stranded;
mod summary;
mod threads;
mod view_writer;

pub use outbox::Outbox;
pub use rebroadcast::Rebroadcast;
pub use recovery_quota::RecoveryQuota;
pub use view_writer::ViewWriter;

use crate::bounds::DRIVER_INPUTS_MAX;
use crate::clock::Clock;
use crate::platform::{BEHIND_CONSENSUS, lower_priority};
use crate::store::{StoreFile, WatchedFiles, forget_rescued};
use crate::sync::hold;
use crate::verify::lanes::{Lane, Lanes, Limits};
use crate::verify::{DriverInput, VerifierOutputs};
use crate::view::Question;
use consensus::{Consensus, TurnError};
use effects::EffectHandler;
use event_loop::{EventLoop, Links};
use inbox::Inbox;
use publisher::Publisher;
use stages::{Execution, PENDING_TURNS_MAX, Writer};
use std::sync::{Arc, mpsc};
use timecoin_common::exit::Exit;
use timecoin_protocol::engine::{Fork, Input};
use timecoin_protocol::hash::Txid;

/// Number of transactions from which a block is executed beside the driver.
pub(crate) const EXECUTOR_TRANSACTIONS_MIN: usize = 32;
/// Maximum size of the consensus inputs queued for the driver, in bytes. One input always fits.
const DRIVER_URGENT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Maximum size of the transactions queued for the driver, in bytes. One input always fits.
const DRIVER_BULK_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Creates the driver's bounded queue.
#[must_use]
pub fn queue() -> Arc<Lanes<DriverInput>> {
    Arc::new(Lanes::new(
        Limits { items: DRIVER_INPUTS_MAX, bytes: DRIVER_URGENT_BYTES_MAX },
        Limits { items: DRIVER_INPUTS_MAX, bytes: DRIVER_BULK_BYTES_MAX },
    ))
}

/// Waits until readers see the restored pool, or the driver has ended. Any answer follows the first turn.
pub(crate) async fn first_turn(queue: &Lanes<DriverInput>) {
    let (reply, answer) = tokio::sync::oneshot::channel();
    drop(queue.try_push(Lane::Urgent, DriverInput::Question(Question::Support(Txid([0; 32]), reply)), 0));
    let _ = answer.await;
}

/// The reason the driver stopped.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    /// A fatal consensus error.
    #[error(transparent)]
    Turn(#[from] TurnError),
    /// A fork was detected (T-4).
    #[error(
        "there are two histories: block {} is {} here, and validators with more than two thirds of the voting weight signed \
         {}. A third of the weight signed both, or old keys forged one of them, so payments that are final here may not be \
         final for others. Ask the other operators which block is right, and add it to network.checkpoints \
         (HEIGHT:HASH:TIME_MS) before you start this node again; if it is the other one, delete the data directory first \
         (never the vote history)",
        .0.height, .0.own, .0.other
    )]
    Fork(Fork),
}

impl DriverError {
    /// Returns the process exit code. After a fork, restarting does not help.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Turn(TurnError::Store(error)) => error.exit(),
            Self::Turn(TurnError::Ledger(_)) => Exit::Database,
            Self::Fork(_) => Exit::Usage,
        }
    }

    /// Returns whether the driver met a damaged ledger (D-11).
    pub(crate) fn is_ledger_damage(&self) -> bool {
        match self {
            Self::Turn(TurnError::Store(error)) => error.damaged() == Some(StoreFile::Ledger),
            Self::Turn(TurnError::Ledger(_)) => true,
            Self::Fork(_) => false,
        }
    }
}

/// The sole owner of the consensus state. Runs on its own thread.
#[derive(Debug)]
pub struct Driver {
    consensus: Consensus,
    queue: Arc<Lanes<DriverInput>>,
    /// Checks small messages.
    verifier: Arc<VerifierOutputs>,
    handler: EffectHandler,
    clock: Clock,
}

impl Driver {
    /// Creates a driver for restored consensus state.
    #[must_use]
    pub fn new(
        consensus: Consensus,
        queue: Arc<Lanes<DriverInput>>,
        verifier: Arc<VerifierOutputs>,
        handler: EffectHandler,
        clock: Clock,
    ) -> Self {
        Self { consensus, queue, verifier, handler, clock }
    }

    /// Runs turns until the queue closes, then closes the storage.
    ///
    /// # Errors
    /// Storage failed or a fork was detected. Nothing that rests on the failed turn was released.
    pub fn run(self) -> Result<(), DriverError> {
        let Self { mut consensus, queue, verifier, mut handler, clock } = self;
        let view = Arc::clone(&handler.view);
        if let Some(block) = hold::saved(&view.chain) {
            consensus.restore_hold(block)?;
        }
        if consensus.engine().hold().is_none() {
            hold::forget(&view.chain);
        }
        local_payments::restore(view.chain.dir(), &view.genesis_hash, &mut consensus)?;
        handler.readers.missed_blocks.syncs = consensus.syncs();
        let (decider, mut writer) = consensus.into_stages();
        let inbox = Inbox { queue: &queue, verifier: &verifier };
        let mut event_loop = EventLoop::new(decider, inbox, &view, &handler, clock);
        let mut publisher = Publisher::new(handler, Arc::clone(&queue), clock, event_loop.summary.clone());
        let run = || {
            publisher.write(&mut writer, event_loop.start()?)?;
            event_loop.decider.engine.delegate_blocks(EXECUTOR_TRANSACTIONS_MIN);
            run_stages(inbox, &mut event_loop, &mut writer, publisher)
        };
        let result = run();
        // Rescue any database file that was deleted while open, since closing it would destroy the last copy of its
        // data. Do this even if the driver has failed, because the deletion may be what made it fail.
        WatchedFiles::check(&view.chain, &mut writer.journal, || true).map_err(TurnError::from)?;
        result?;
        local_payments::save(view.chain.dir(), &event_loop.decider.engine.local_payments());
        event_loop.decider.close(writer).map_err(TurnError::from)?;
        Ok(view.chain.dir().map_or(Ok(()), forget_rescued).map_err(TurnError::from)?)
    }
}

/// Runs each stage on its thread, until one fails or the queue is closed and all turns are written.
fn run_stages(
    inbox: Inbox<'_>,
    event_loop: &mut EventLoop<'_>,
    writer: &mut Writer,
    publisher: Publisher,
) -> Result<(), DriverError> {
    let queue = inbox.queue;
    std::thread::scope(|scope| {
        let (pending, to_write) = mpsc::sync_channel(PENDING_TURNS_MAX);
        let writing = threads::spawn(scope, "writer", queue, move || publisher.run(writer, to_write));

        let (orders, ordered) = mpsc::channel();
        let (verified, batches) = mpsc::channel();
        let batching = threads::spawn(scope, "verify-batch", queue, move || inbox.serve(ordered, verified));

        let (executions, to_execute) = mpsc::sync_channel::<Execution>(1);
        let (results, executed) = mpsc::channel();
        let executing = threads::spawn(scope, "executor", queue, move || {
            // Executing a large block must not take the processor from the threads that vote on payments.
            lower_priority(BEHIND_CONSENSUS);
            for execution in to_execute {
                let _ = results.send(execution.run());
                // Wake the driver, so that it collects the result. If its queue is full, it is awake anyway.
                let _ = queue.try_push(Lane::Urgent, DriverInput::Input(Input::Wake), 0);
            }
        });

        let decided = event_loop.run(Links { pending, orders, batches, executions, executed });
        [batching, executing].into_iter().for_each(threads::join);
        threads::join(writing)?;
        Ok(decided?)
    })
}
