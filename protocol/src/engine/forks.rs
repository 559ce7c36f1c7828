//! Fork detection (`SPEC.md` T-2, T-4): this node compares its blocks with those of peers and with
//! checkpoints. An unproven claim only makes it ask for the block; a valid commit for another block
//! stops the node.

use super::api::{Effect, Event, PeerTag};
use super::context::StepContext;
use super::{Engine, Ledger, Usage};
use crate::block::CommittedBlock;
use crate::bounds::RECENT_BLOCKS_MAX;
use crate::hash::BlockHash;
use crate::ledger::ChainState;
use crate::trust::Checkpoint;
use crate::validator::{Epoch, Height, ValidatorSet};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Proof of two conflicting histories that this node cannot choose between (T-4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fork {
    /// A height at or above the point where the histories diverge.
    pub height: Height,
    /// The block of this node's chain or checkpoint.
    pub own: BlockHash,
    /// The block of the other history.
    pub other: BlockHash,
}

/// Block hashes to compare with those of peers.
#[derive(Clone, Debug, Hash)]
pub(super) struct KnownBlocks {
    checkpoints: Vec<Checkpoint>,
    /// Latest blocks of our chain.
    recent: BTreeMap<Height, BlockHash>,
}

impl KnownBlocks {
    pub fn new(state: &ChainState) -> Self {
        let mut known = Self { checkpoints: Vec::new(), recent: BTreeMap::new() };
        if state.height > Height(0) {
            known.note(state); // all peers have the same genesis (N-10)
        }
        known
    }

    pub fn note(&mut self, state: &ChainState) {
        self.recent.insert(state.height, state.hash);
        if self.recent.len() > RECENT_BLOCKS_MAX {
            self.recent.pop_first();
        }
    }

    pub fn usage(&self) -> Usage {
        Usage::new("remembered hashes of recent blocks", self.recent.len(), RECENT_BLOCKS_MAX)
    }

    pub fn checkpoint_at(&self, height: Height) -> Option<BlockHash> {
        self.checkpoints.iter().find(|checkpoint| checkpoint.height == height).map(|checkpoint| checkpoint.hash)
    }
}

impl<L: Ledger> Engine<L> {
    /// Sets the blocks that are known to be on the chain (T-2). Call it before
    /// [`start`](Self::start).
    pub fn set_checkpoints(&mut self, checkpoints: Vec<Checkpoint>) {
        self.chain.known_blocks.checkpoints = checkpoints;
    }
}

/// Returns the epoch and validators that decided a recent block, if still known.
fn deciders(state: &ChainState, height: Height) -> Option<(Epoch, &ValidatorSet)> {
    if height >= state.epoch_start {
        Some((state.epoch, &state.validators))
    } else {
        (height == state.height).then_some((state.signers.epoch, &*state.signers.validators))
    }
}

impl StepContext<'_> {
    /// Requests a peer's tip block if it differs from our block at that height.
    pub(crate) fn compare_tip(&mut self, peer: PeerTag, tip: Height, hash: BlockHash) {
        let own = self.chain.known_blocks.recent.get(&tip);
        if own.is_some_and(|own| *own != hash) && deciders(&self.chain.state, tip).is_some() {
            self.request_proof(tip, peer);
        }
    }

    /// Compares a peer's block with ours at the same height. Returns whether an honest peer could
    /// have sent it.
    pub(crate) fn compare_block(&mut self, block: &CommittedBlock) -> bool {
        let height = block.block.header.height;
        let hash = block.block.header.hash();
        let chain = self.chain;
        let Some(own) = chain.known_blocks.recent.get(&height).filter(|own| **own != hash) else { return true };
        let Some((epoch, validators)) = deciders(&chain.state, height) else { return true };
        let commit = &block.commit;
        // A fork stops the node, so only a quorum's signatures may claim one.
        let is_proof = commit.is_for(&block.block.header) && commit.verify(epoch, validators, &chain.genesis).is_ok();
        is_proof && self.report_fork(Fork { height, own: *own, other: hash })
    }

    /// Returns whether a decided block at the next height conflicts with our chain or a checkpoint.
    pub(crate) fn is_of_other_history(&mut self, hash: BlockHash, parent: BlockHash) -> bool {
        let height = self.chain.state.height;
        let tip = self.chain.state.hash;
        if parent != tip {
            self.report_fork(Fork { height, own: tip, other: parent });
            return true;
        }
        let checkpoint = self.chain.known_blocks.checkpoint_at(height.next()).filter(|checkpoint| *checkpoint != hash);
        if let Some(own) = checkpoint {
            self.effect(Effect::Event(Event::Fork(Fork { height: height.next(), own, other: hash })));
        }
        checkpoint.is_some()
    }

    /// Reports a fork and returns true, unless a checkpoint decides which history is right.
    fn report_fork(&mut self, fork: Fork) -> bool {
        let is_settled = self.chain.known_blocks.checkpoints.iter().any(|checkpoint| checkpoint.height >= fork.height);
        if !is_settled {
            self.effect(Effect::Event(Event::Fork(fork)));
        }
        !is_settled
    }
}
