//! Buffers fetched blocks until their predecessors have been applied (`SPEC.md` N-22).

use crate::block::CommittedBlock;
use crate::bounds::{EARLY_ANSWER_BYTES_MIN, EARLY_BLOCKS_BYTES_MAX};
use crate::engine::{PeerTag, Time, Usage};
use crate::validator::Height;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// One or more consecutive blocks from one response. Only their transaction signatures are
/// verified.
#[derive(Clone, Debug, Hash)]
pub struct GivenBlocks {
    pub peer: PeerTag,
    pub asked_at: Time,
    /// Time of the request, or of the last progress of its answer.
    pub heard_at: Time,
    pub blocks: Vec<Arc<CommittedBlock>>,
}

/// Answers by the height of their first block.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct EarlyBlocks {
    answers: BTreeMap<Height, (GivenBlocks, usize)>,
    bytes: usize,
}

impl EarlyBlocks {
    pub fn usage(&self) -> Usage {
        Usage::new("bytes of blocks that wait for those below them", self.bytes, EARLY_BLOCKS_BYTES_MAX)
    }

    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the half-open height range of each buffered response.
    pub fn spans(&self) -> impl Iterator<Item = (u64, u64)> {
        self.answers.iter().map(|(from, (given, _))| (from.0, from.0.saturating_add(given.blocks.len() as u64)))
    }

    /// Buffers blocks starting at `from`. On overflow, the highest blocks are dropped and requested
    /// again later.
    pub fn insert(&mut self, from: Height, given: GivenBlocks, bytes: usize) {
        if self.answers.contains_key(&from) {
            return;
        }
        let bytes = bytes.max(EARLY_ANSWER_BYTES_MIN);
        self.bytes += bytes;
        self.answers.insert(from, (given, bytes));
        while self.bytes > EARLY_BLOCKS_BYTES_MAX
            && let Some((_, (_, bytes))) = self.answers.pop_last()
        {
            self.bytes -= bytes;
        }
    }

    /// Retains only the responses for which `keeps` returns true.
    pub fn retain(&mut self, keeps: impl Fn(&GivenBlocks) -> bool) {
        self.answers.retain(|_, (given, _)| keeps(given));
        self.bytes = self.answers.values().map(|(_, bytes)| bytes).sum();
    }

    /// Returns whether there is something to [take](Self::take) for the height `next`.
    pub fn is_ready(&self, next: Height) -> bool {
        self.answers.first_key_value().is_some_and(|(from, _)| *from <= next)
    }

    /// Removes and returns the blocks of one response, starting at `next`, if that height is
    /// buffered.
    pub fn take(&mut self, next: Height) -> Option<GivenBlocks> {
        while self.is_ready(next)
            && let Some((_, (mut given, bytes))) = self.answers.pop_first()
        {
            self.bytes -= bytes;
            given.blocks.retain(|block| block.block.header.height >= next);
            if !given.blocks.is_empty() {
                return Some(given);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::block::{Block, Commit, CompactBlock};
    use crate::hash::BlockHash;
    use crate::validator::Round;
    use alloc::vec;

    fn given(from: u64, count: u64) -> GivenBlocks {
        let block = |height: u64| {
            let CompactBlock { mut header, parent_commit, coinbase, closing, .. } = crate::block::tests::block();
            header.height = Height(height);
            let block = Block { header, parent_commit, coinbase, transactions: vec![], closing, listed: vec![] };
            let commit =
                Commit { height: Height(height), round: Round(0), block: BlockHash([0; 32]), signatures: vec![] };
            Arc::new(CommittedBlock { block, commit })
        };
        GivenBlocks {
            peer: PeerTag(1),
            asked_at: Time(0),
            heard_at: Time(0),
            blocks: (from..from + count).map(block).collect(),
        }
    }

    #[test]
    fn the_highest_blocks_make_room_for_lower_ones_n_22() {
        let mut early = EarlyBlocks::default();
        for from in (2..2_000).rev() {
            early.insert(Height(from), given(from, 1), 1);
            assert!(early.usage().fits());
        }
        let held: Vec<_> = early.spans().collect();
        assert_eq!(held.first(), Some(&(2, 3)));
        assert_eq!(held.len(), EARLY_BLOCKS_BYTES_MAX / EARLY_ANSWER_BYTES_MIN);
    }

    #[test]
    fn blocks_come_out_in_order_and_none_twice() {
        let mut early = EarlyBlocks::default();
        for (from, count) in [(5, 4), (3, 4), (20, 1)] {
            early.insert(Height(from), given(from, count), 1);
        }
        let mut take = |next| {
            let taken = early.take(Height(next))?;
            Some(taken.blocks.iter().map(|block| block.block.header.height.0).collect::<Vec<_>>())
        };
        assert_eq!(take(2), None);
        assert_eq!(take(3), Some(vec![3, 4, 5, 6]));
        assert_eq!(take(7), Some(vec![7, 8]));
        assert_eq!(take(9), None);
        assert_eq!(take(21), None, "decided meanwhile");
        assert_eq!(early.bytes(), 0);
    }
}
