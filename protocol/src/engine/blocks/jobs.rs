//! Builds and validates blocks as jobs, which the engine's owner can run on another thread.
//!
//! The tasks and timeouts of the height wait for the job, so the agreement sees the same order of
//! events as without a thread. Payments go on meanwhile.

use super::Blocks;
use super::rounds::Task;
use crate::block::{Block, Commit, Evidence};
use crate::engine::Engine;
use crate::engine::context::StepContext;
use crate::finality::Seal;
use crate::genesis::Params;
use crate::hash::{BlockHash, Txid};
use crate::keys::PublicKey;
use crate::ledger::{BlockDelta, BlockParts, ChainState, Unavailable, UtxoSet, apply_block, build_block};
use crate::rules::RuleSet;
use crate::transaction::Transaction;
use crate::validator::Round;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The parts of a block other than its transactions.
#[derive(Clone, Debug)]
pub(super) enum Frame {
    /// A proposed block, which is to be validated.
    Proposed(Box<Block>),
    /// The parts of our own block.
    Own {
        time_ms: u64,
        proposer: PublicKey,
        parent_commit: Option<Commit>,
        seals: Vec<Arc<Seal>>,
        evidence: Vec<Arc<Evidence>>,
        rules: RuleSet,
    },
}

/// A block to build or validate.
#[derive(Clone, Debug)]
pub struct BlockJob {
    state: ChainState,
    params: Params,
    round: Round,
    frame: Frame,
    transactions: Vec<Arc<Transaction>>,
}

/// The result of a [`BlockJob`].
#[derive(Debug)]
pub struct Executed {
    parent: BlockHash,
    /// The task that continues with the result.
    next: Task,
    /// The block and its effect, or the hash of an invalid block.
    block: Result<(Block, BlockDelta), BlockHash>,
    /// The transactions of our own block, which the pool may have dropped meanwhile (B-13).
    bodies: BTreeMap<Txid, Arc<Transaction>>,
}

impl BlockJob {
    pub(super) fn new(round: Round, frame: Frame, transactions: Vec<Arc<Transaction>>, cx: &StepContext<'_>) -> Self {
        Self { state: cx.chain.state.clone(), params: cx.chain.params.clone(), round, frame, transactions }
    }

    /// Executes the block on `utxos`, the engine's ledger at the time when the job was taken.
    ///
    /// # Errors
    /// Storage failed; the node must stop.
    pub fn run(self, utxos: &impl UtxoSet) -> Result<Executed, Unavailable> {
        let Self { state, params, round, frame, transactions } = self;
        let parent = state.hash;
        match frame {
            Frame::Proposed(mut block) => {
                block.transactions = transactions.iter().map(|body| body.as_ref().clone()).collect();
                let block = match apply_block(&state, &params, utxos, &block)? {
                    Ok(delta) => Ok((*block, delta)),
                    Err(_) => Err(block.header.hash()),
                };
                Ok(Executed { parent, next: Task::Validate(round), block, bodies: BTreeMap::new() })
            }
            Frame::Own { time_ms, proposer, parent_commit, seals, evidence, rules } => {
                let parts =
                    BlockParts { parent_commit, transactions: &transactions, seals: &seals, evidence: &evidence };
                let (block, delta) = build_block(&state, &params, utxos, time_ms, proposer, parts, rules)?;
                let mut included = delta.txids.iter().peekable();
                let offered = transactions.into_iter();
                let bodies = offered.filter_map(|body| Some((*included.next_if_eq(&&body.txid())?, body))).collect();
                let next = Task::Propose(round, block.header.hash());
                Ok(Executed { parent, next, block: Ok((block, delta)), bodies })
            }
        }
    }
}

impl Blocks {
    /// Runs a job and returns the task that follows it. Returns `None` if the job is left to the
    /// engine's owner, or storage failed.
    pub(super) fn execute(&mut self, job: BlockJob, cx: &mut StepContext<'_>) -> Option<Task> {
        let is_large = self.job_transactions_min.is_some_and(|least| job.transactions.len() >= least);
        // No payment gets votes while the epoch is sealed (E-4). The end of recovery replaces the
        // agreement (D-18), which must not find tasks of the old one.
        if is_large && !cx.is_sealing() && !cx.signer.is_recovering() {
            self.rounds.is_paused = true;
            *self.rounds.job = Some(Box::new(job));
            return None;
        }
        let executed = job.run(&cx.ledger);
        cx.read(executed).map(|executed| self.keep_result(executed))
    }

    fn keep_result(&mut self, Executed { next, block, mut bodies, .. }: Executed) -> Task {
        self.rounds.bodies.append(&mut bodies);
        match block {
            Ok((block, delta)) => _ = self.rounds.checked.insert(delta.state.hash, (Arc::new(block), Arc::new(delta))),
            Err(hash) => self.rounds.just_refused = Some(hash),
        }
        next
    }
}

#[doc(hidden)]
impl<L> Engine<L> {
    /// Leaves blocks of at least `transactions` to the caller, who must then call
    /// [`take_block_job`](Self::take_block_job) after each turn.
    pub const fn delegate_blocks(&mut self, transactions: usize) {
        self.blocks.job_transactions_min = Some(transactions);
    }

    /// Takes the job that the agreement waits for.
    pub fn take_block_job(&mut self) -> Option<BlockJob> {
        self.blocks.rounds.job.take().map(|job| *job)
    }

    /// Accepts the result of a job, unless its height has ended. The next step continues with it.
    pub fn finish_block_job(&mut self, executed: Executed) {
        // A block from a peer may have ended the height while the job ran.
        if executed.parent == self.chain.state.hash {
            let next = self.blocks.keep_result(executed);
            self.blocks.rounds.tasks.push_front(next);
            self.blocks.rounds.is_paused = false;
        }
    }
}
