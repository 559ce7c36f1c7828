//! Decodes messages and checks their signatures, before the engine sees them.
//!
//! Signatures are about half of the instructions that a payment costs, and checking them needs no
//! ledger. So they are checked on all cores, and in batches, which halves the cost of each.
//!
//! ```text
//! Job ─► lanes ─► worker: decode ─► drop strangers ─► verify the batch ─► the driver's lanes
//!                            │                              │
//!                            └── malformed or forged ───────┴─► verdict or penalty
//! ```
//!
//! # Bad signatures
//!
//! A batch check says only that some signature is bad. The batch is then split until the bad messages
//! are found (`keys::verify_groups`), and all others go on. A bad message is dropped whole. The peer
//! that delivered it is penalized, since honest peers verify before they forward. The claimed signer is
//! not, since anyone can forge its name. A local caller only gets an error.
//!
//! # Signatures that are not checked here
//!
//! - Requests of peers and answers to polls have none. The intake passes them straight to the driver.
//! - The commits of fetched blocks need the validators of their height, so the engine checks them. It also
//!   checks all that a proposal carries: the parent's commit, a proof of lock, seals and evidence. The proof of
//!   lock is checked here too, but only to decide whether to forward the proposal.
//! - Gossiped votes of keys that are no validators are dropped unchecked, so they cost us almost nothing.
//! - Records from our own journal are trusted, and a signature in the [`cache`] has passed before.
//!
//! # Threads
//!
//! There is one worker for each core, up to eight, and one more that takes only consensus messages. Those
//! messages also have their own lane in each queue ([`lanes`]), so a flood of transactions delays only
//! transactions. Workers wait when the driver's queue is full. Small messages skip the workers: the driver runs the
//! same code (`batch.rs`) on them, since waking a worker would cost more than the check. While no core is free, a
//! whole turn's payments skip them too, since one large batch costs less than several small ones.
//!
//! # Invariants
//!
//! - The engine gets signed messages only as [`Verified`] values.
//! - Gossip is forwarded only after its verdict, and gets exactly one. For transactions the engine gives
//!   it, since their validity depends on the ledger.
//! - Decoding checks all size limits first, so the work for a message is bounded before any signature is checked.

pub mod cache;
pub mod lanes;
pub(crate) mod passing_on;
pub mod seen;

mod batch;
mod decode;
mod proposals;

pub use batch::VerifierOutputs;

use crate::bounds::{VERIFY_BULK_BYTES_MAX, VERIFY_BULK_MAX};
use crate::failure::Failure;
use crate::network::{GossipId, Permit, RequestKind};
use crate::view::{Question, SubmitError};
use lanes::{Lane, Lanes, Limits, Portion, Taken};
use libp2p::PeerId;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Instant;
use timecoin_protocol::engine::{Admitted, Input, PeerTag, RequestId};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::Topic;
use tokio::sync::oneshot;

/// Number of callers' payments below which a verifier waits for more. Larger batches are hardly cheaper.
const VERIFY_BATCH_TARGET: usize = 32;
/// Time for which a verifier waits for more payments of callers. The driver needs longer for its backlog of
/// small messages.
const VERIFY_BATCH_PAUSE: std::time::Duration = std::time::Duration::from_millis(1);
/// Maximum number of consensus messages (votes, proposals, responses) queued for verification.
/// Beyond this, gossip is ignored and requests fail.
const VERIFY_URGENT_MAX: usize = 4_096;
/// Maximum size of the consensus messages queued for verification, in bytes. One message always
/// fits.
const VERIFY_URGENT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Maximum number of consensus messages verified in one batch.
const VERIFY_TAKE_MAX: usize = 64;
/// Maximum size of one verification batch, in bytes: about 2,600 vote signatures. One message
/// always fits.
const VERIFY_TAKE_BYTES_MAX: usize = 256 * 1024;
/// Maximum number of general verifier threads. One more thread handles only consensus messages.
const VERIFY_THREADS_MAX: usize = 8;

/// A peer's network id and engine tag.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourcePeer {
    /// Id for network commands.
    pub peer: PeerId,
    /// Tag for engine inputs.
    pub tag: PeerTag,
}

/// The reply channel for a local transaction.
pub type Admission = oneshot::Sender<Result<Admitted, SubmitError>>;

/// A message to decode and verify.
#[derive(Debug)]
pub enum Job {
    /// A gossiped message; gets exactly one verdict.
    Gossip {
        /// Id to pass with the verdict.
        id: GossipId,
        /// The sender.
        from: SourcePeer,
        /// The topic, which determines the message type.
        topic: Topic,
        /// Content.
        bytes: Vec<u8>,
    },
    /// A bundle of votes. It is not forwarded, so it gets no verdict.
    Votes {
        /// The sender.
        from: SourcePeer,
        /// Content.
        bytes: Vec<u8>,
        /// The sender's reservation, released once the votes are verified.
        room: Permit,
    },
    /// The response to an engine request. Results in `Input::Answered` or `Input::Failed`.
    Answer {
        /// The request.
        request: RequestId,
        /// The responding peer.
        from: SourcePeer,
        /// The request kind, which determines the response type.
        kind: RequestKind,
        /// Content.
        bytes: Vec<u8>,
    },
    /// A transaction of a local caller.
    Local {
        /// The transaction.
        transaction: Box<Transaction>,
        /// Whether this is a dry run.
        test_only: bool,
        /// The reply channel.
        admission: Admission,
    },
}

impl Job {
    /// Returns the job's lane. Responses are urgent, since peers cannot send them unasked.
    #[must_use]
    pub const fn lane(&self) -> Lane {
        match self {
            Self::Gossip { topic: Topic::Blocks, .. } | Self::Votes { .. } | Self::Answer { .. } => Lane::Urgent,
            Self::Gossip { .. } | Self::Local { .. } => Lane::Bulk,
        }
    }

    /// Its size, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Gossip { bytes, .. } | Self::Votes { bytes, .. } | Self::Answer { bytes, .. } => bytes.len(),
            Self::Local { transaction, .. } => transaction.encoded_len(),
        }
    }
}

/// An item of the driver's queue: decoded, within bounds, every signature checked, except for a
/// [`Job`](Self::Job).
#[derive(Debug)]
pub enum DriverInput {
    /// An input that is ready for the engine.
    Input(Input),
    /// A transaction of a local caller, to be admitted or only tested.
    Local {
        /// The transaction.
        transaction: Verified<Transaction>,
        /// Whether this is a dry run.
        test_only: bool,
        /// The reply channel.
        admission: Admission,
    },
    /// A small message that the driver verifies itself, which is cheaper than waking a verifier.
    Job(Box<Job>),
    /// A local caller's question about a transaction.
    Question(Question),
}

/// The running verifiers.
#[derive(Debug)]
pub struct Verifiers {
    jobs: Arc<Lanes<Job>>,
    threads: Vec<JoinHandle<()>>,
}

/// Creates the verifiers' bounded queue.
#[must_use]
pub fn queue() -> Arc<Lanes<Job>> {
    Arc::new(Lanes::new(
        Limits { items: VERIFY_URGENT_MAX, bytes: VERIFY_URGENT_BYTES_MAX },
        Limits { items: VERIFY_BULK_MAX, bytes: VERIFY_BULK_BYTES_MAX },
    ))
}

impl Verifiers {
    /// Starts one general worker per core, and one for consensus messages only. Panics are reported
    /// to `failure`.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub fn start(
        jobs: Arc<Lanes<Job>>,
        outputs: &Arc<VerifierOutputs>,
        driver: &Arc<Lanes<DriverInput>>,
        failure: &Failure,
    ) -> std::io::Result<Self> {
        let cores = general_threads();
        let mut verifiers = Self { jobs, threads: Vec::with_capacity(cores + 1) };
        for number in 0..=cores {
            let worker = Worker {
                jobs: Arc::clone(&verifiers.jobs),
                driver: Arc::clone(driver),
                outputs: Arc::clone(outputs),
                takers: cores + 1,
                takes_bulk: number > 0,
            };
            let failure = failure.clone();
            let thread = std::thread::Builder::new()
                .name(format!("verify-{number}"))
                .spawn(move || failure.watch_thread("a verifier", || worker.run()))?;
            verifiers.threads.push(thread);
        }
        Ok(verifiers)
    }

    /// Drops queued jobs and blocks until the workers finish their current batches. The driver's
    /// queue must be closed or drained meanwhile.
    pub fn stop(self) {
        self.jobs.close();
        for thread in self.threads {
            // A panic was reported by the worker itself.
            let _ = thread.join();
        }
    }
}

/// Returns the number of verifiers that take any job.
pub(crate) fn general_threads() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from).min(VERIFY_THREADS_MAX)
}

/// One thread of the pool.
struct Worker {
    jobs: Arc<Lanes<Job>>,
    /// The driver's queue. Pushing blocks while a lane is full.
    driver: Arc<Lanes<DriverInput>>,
    outputs: Arc<VerifierOutputs>,
    takers: usize,
    takes_bulk: bool,
}

impl Worker {
    fn run(&self) {
        let urgent = Portion {
            urgent: VERIFY_TAKE_MAX,
            urgent_bytes: VERIFY_TAKE_BYTES_MAX,
            bulk_bytes: 0,
            takers: self.takers,
        };
        let bulk = Portion { urgent: 0, urgent_bytes: 0, bulk_bytes: VERIFY_TAKE_BYTES_MAX, takers: 1 };
        // General workers alternate their preferred lane, so that neither starves.
        let mut choices = if self.takes_bulk { vec![urgent, bulk] } else { vec![urgent] };
        // This fails only at shutdown, when the result no longer matters.
        let hand_over = |lane, checked, bytes| drop(self.driver.push(lane, checked, bytes));
        while let Taken::Items(mut jobs) = self.jobs.take(&choices, None) {
            // Callers' payments come one by one, and reach this queue when the driver already has a backlog.
            // A short pause then delays nothing, and a signature costs half as much in a batch.
            if jobs.len() < VERIFY_BATCH_TARGET && jobs.iter().all(|job| matches!(job, Job::Local { .. })) {
                std::thread::sleep(VERIFY_BATCH_PAUSE);
                if let Taken::Items(more) = self.jobs.take(&[bulk], Some(Instant::now())) {
                    jobs.extend(more);
                }
            }
            self.outputs.check(jobs, &hand_over);
            choices.reverse();
        }
    }
}
