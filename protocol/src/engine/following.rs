//! Blocks that others decided (`SPEC.md` N-22): judged by a commit (B-3) and by the ledger rules (B-5), and put on the chain.

use super::api::{Hold, Time};
use super::context::Chain;
use super::{Engine, Ledger, Turn};
use crate::block::{Commit, CommittedBlock};
use crate::ledger::{BlockDelta, Unavailable, apply_block};
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

impl<L: Ledger> Engine<L> {
    /// Returns the block at which the engine holds (N-24). It then signs nothing, sends no request,
    /// and does not answer local transactions.
    #[must_use]
    pub const fn hold(&self) -> Option<&Hold> {
        self.chain.hold.as_ref()
    }

    /// Judges the block at which an earlier run held, and holds if it still breaks the rules (N-24).
    /// Call it after [`restore`](Self::restore) and before [`start`](Self::start).
    ///
    /// # Errors
    /// Storage failed.
    pub fn restore_hold(&mut self, block: Arc<CommittedBlock>) -> Result<(), Unavailable> {
        let header = &block.block.header;
        let checkpoint = self.chain.known_blocks.checkpoint_at(header.height);
        if header.parent == self.chain.state.hash
            && checkpoint.is_none_or(|hash| hash == header.hash())
            && with_proven_commits(alloc::vec![Arc::clone(&block)], &self.chain).is_some()
        {
            self.judge_decided(&block)?;
        }
        Ok(())
    }

    /// Puts the next blocks on the chain that a peer gave: those of one answer, so that no turn takes long.
    pub(super) fn take_given_blocks(&mut self, now: Time, turn: &mut Turn) {
        if self.chain.hold.is_some() {
            return;
        }
        let Some(given) = self.peers.take_given_blocks(self.chain.next_height()) else { return };
        if !self.follow(given.blocks, now, turn) && self.chain.hold.is_none() {
            self.parts(now, turn).2.on_wrong_blocks(given.peer, given.asked_at);
        }
        self.run(now, turn);
    }

    /// Puts consecutive blocks on the chain. Returns whether they are what the network decided.
    fn follow(&mut self, mut blocks: Vec<Arc<CommittedBlock>>, now: Time, turn: &mut Turn) -> bool {
        while !blocks.is_empty() {
            let closing = blocks.iter().position(|block| block.block.header.closes_epoch());
            let later = blocks.split_off(closing.map_or(blocks.len(), |at| at + 1));
            let Some(decided) = with_proven_commits(blocks, &self.chain) else { return false };
            if !decided.into_iter().all(|block| self.follow_block(block, now, turn)) {
                return false;
            }
            blocks = later;
        }
        true
    }

    /// Puts the next block on the chain, whose commit is valid. Returns whether it keeps the rules and follows the own last block.
    fn follow_block(&mut self, block: Arc<CommittedBlock>, now: Time, turn: &mut Turn) -> bool {
        let (_, blocks, mut cx) = self.parts(now, turn);
        if cx.is_of_other_history(block.commit.block, block.block.header.parent) {
            return false;
        }
        blocks.recognize_commit(&block, &mut cx);
        let Some(Some(delta)) = turn.note(self.judge_decided(&block)) else { return false };
        self.commit((block, Arc::new(delta)), now, turn);
        true
    }

    /// Returns the effect of the next block, whose commit is valid, or `None` if it breaks a rule.
    fn judge_decided(&mut self, block: &Arc<CommittedBlock>) -> Result<Option<BlockDelta>, Unavailable> {
        match apply_block(&self.chain.state, &self.chain.params, &self.ledger, &block.block)? {
            Ok(delta) => return Ok(Some(delta)),
            // The quorum did not sign this content, so the peer is at fault.
            Err(error) if error.blames_lists() || !block.block.matches_header() => {}
            // A quorum found outputs that are missing here: the ledger is damaged (D-11).
            Err(error) if error.blames_utxo_set() => return Err(Unavailable),
            Err(error) => self.chain.hold = Some(Hold { block: Arc::clone(block), reason: error.to_string() }),
        }
        Ok(None)
    }
}

/// Returns consecutive blocks of the epoch in progress with commits that are valid (B-3), or `None` if the network did not decide them.
///
/// Signatures are checked of the last commit alone. Its quorum found the block valid, and with it the commit of the block below (B-5), to which the
/// header commits. So each block below is proven, and gets the commit that the next one has of it.
fn with_proven_commits(blocks: Vec<Arc<CommittedBlock>>, chain: &Chain) -> Option<Vec<Arc<CommittedBlock>>> {
    let mut proven: Vec<Arc<CommittedBlock>> = Vec::with_capacity(blocks.len());
    for block in blocks.into_iter().rev() {
        let commit = match proven.last().map(|above| &above.block) {
            Some(above) => above.parent_commit.clone().filter(|commit| commit.hash() == above.header.parent_commit)?,
            None => {
                block.commit.verify(chain.state.epoch, chain.validators(), &chain.genesis).ok()?;
                block.commit.clone()
            }
        };
        if !is_for(&commit, &block) {
            return None;
        }
        proven.push(if commit == block.commit {
            block
        } else {
            Arc::new(CommittedBlock { commit, ..Arc::unwrap_or_clone(block) })
        });
    }
    proven.reverse();
    Some(proven)
}

/// Returns whether a commit is for this block.
fn is_for(commit: &Commit, block: &CommittedBlock) -> bool {
    let header = &block.block.header;
    commit.height == header.height && commit.block == header.hash()
}
