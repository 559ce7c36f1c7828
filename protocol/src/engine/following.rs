//! Applies blocks fetched from peers (`SPEC.md` N-22), after checking their commits (B-3) and the
//! ledger rules (B-5).

use super::api::{Hold, Time};
use super::context::Chain;
use super::{Engine, Ledger, Turn};
use crate::block::CommittedBlock;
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

    /// Validates the block at which an earlier run held, and holds if it still breaks the
    /// rules (N-24). Call it after [`restore`](Self::restore) and before [`start`](Self::start).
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
            self.validate_decided(&block)?;
        }
        Ok(())
    }

    /// Applies the next fetched blocks, one response at a time to keep turns short.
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

    /// Applies consecutive blocks. Returns whether the network really decided them.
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

    /// Applies the next block, whose commit is verified. Returns whether it is valid and extends
    /// our tip.
    fn follow_block(&mut self, block: Arc<CommittedBlock>, now: Time, turn: &mut Turn) -> bool {
        let (_, blocks, mut cx) = self.parts(now, turn);
        if cx.is_of_other_history(block.commit.block, block.block.header.parent) {
            return false;
        }
        if cx.signer.awaited().is_none() {
            blocks.recognize_commit(&block, &mut cx);
        }
        let Some(Some(delta)) = turn.note(self.validate_decided(&block)) else { return false };
        self.gap.on_fetched_block();
        self.commit((block, Arc::new(delta)), now, turn);
        if self.replay_awaited(turn) {
            self.resume(now, turn);
        }
        true
    }

    /// Returns the effect of the next block, whose commit is valid, or `None` if it breaks a rule.
    fn validate_decided(&mut self, block: &Arc<CommittedBlock>) -> Result<Option<BlockDelta>, Unavailable> {
        match apply_block(&self.chain.state, &self.chain.params, &self.ledger, &block.block)? {
            Ok(delta) if self.chain.exceeds(self.tuning.rules_max, &block.block.coinbase) => {
                let reason = alloc::format!("rule set {} is above the configured `rules_max`", delta.state.rules);
                self.chain.hold = Some(Hold { block: Arc::clone(block), reason });
            }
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

/// Returns consecutive blocks of the current epoch with valid commits (B-3), or `None` if the
/// network did not decide them.
///
/// Only the last commit's signatures are verified. Its quorum validated the block, including the
/// parent commit (B-5). By induction this proves every earlier block, which takes its commit from
/// its child.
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
        if !commit.is_for(&block.block.header) {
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
