//! Per-node invariants: an honest node never regresses and stays within its limits.

use super::{Checked, Checks};
use crate::sim::node::Node;
use crate::sim::report::Invariant;
use std::collections::BTreeSet;
use timecoin_core::bounds::{
    BLOCKS_CACHED_MAX, CHECKPOINT_LAYERS, CHECKPOINT_ROWS, COMPACT_BLOCKS, COMPACT_BYTES, DRIVER_INPUTS_MAX,
    REQUESTS_PER_PEER_MAX,
};
use timecoin_protocol::validator::{Epoch, Height};

/// The high-water marks of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Marks {
    /// Height and epoch of the durable chain.
    height: Height,
    epoch: Epoch,
    /// Process number, with the height and round of its engine, which may be ahead of the disk.
    round: (u64, Height, u32),
}

impl Checks {
    /// Resets a node's marks after a rollback.
    pub fn set_back(&mut self, index: usize) {
        self.marks.remove(&index);
    }

    /// Records a rollback of the vote history to `backup`, or its loss.
    pub fn history_set_back(&mut self, index: usize, backup: Option<usize>) {
        self.said.set_back(index, backup.unwrap_or(0), backup.is_some());
    }

    /// Records that a node stopped. Nodes after a rollback must still not contradict anything that
    /// recovery is certain to find (D-18). `is_missed` returns whether a recovery quorum can avoid
    /// all the given nodes.
    pub fn stopped(&mut self, index: usize, is_missed: impl Fn(&BTreeSet<usize>) -> bool) {
        self.said.stopped(index);
        self.said.excuse(is_missed);
    }

    /// Checks a node after each turn, write and start.
    pub fn stands(&mut self, index: usize, node: &Node) -> Checked {
        let Some(engine) = node.engine() else { return Ok(()) };
        self.report.check(Invariant::NeverBack);
        let state = engine.chain_state();
        let gauges = engine.gauges();
        let before = self.marks.get(&index).copied().unwrap_or_default();
        let epoch = if node.height() == state.height { state.epoch } else { before.epoch };
        let now = Marks { height: node.height(), epoch, round: (node.starts, state.height, gauges.round) };
        self.marks.insert(index, now);
        if before.height > now.height || before.epoch > state.epoch || before.round > now.round {
            return Err(format!("node {index} went back from {before:?} to {now:?}"));
        }
        if state.rules > node.program() {
            return Err(format!("node {index} follows rule set {}, which its program does not know", state.rules));
        }
        self.report.check(Invariant::Bounds);
        match exceeded(node) {
            Some(exceeded) => Err(format!("node {index} is beyond its bounds: {exceeded}")),
            None => Ok(()),
        }
    }
}

/// Describes a limit that the node exceeds, if any.
fn exceeded(node: &Node) -> Option<String> {
    let engine = node.engine()?;
    if let Some(kept) = engine.usage().find(|kept| !kept.fits()) {
        return Some(format!("{kept:?}"));
    }
    let (layers, rows) = engine.ledger().above_checkpoint();
    let (log_bytes, log_blocks) = node.since_compaction();
    let requests = engine.requests_on_the_way();
    // Checkpoints run inline here, so none is ever overdue (D-10). Live records are checked at
    // compaction (D-4); this bounds the growth in between.
    let is_within = layers < CHECKPOINT_LAYERS
        && rows < CHECKPOINT_ROWS
        && log_bytes < COMPACT_BYTES
        && log_blocks < COMPACT_BLOCKS
        && node.blocks_cached() <= BLOCKS_CACHED_MAX
        && node.inbox.len() <= DRIVER_INPUTS_MAX
        // Allow twice the request limit (N-14), since a turn's requests may still be waiting for
        // the disk.
        && requests <= 2 * node.peers.max(1) * REQUESTS_PER_PEER_MAX;
    (!is_within).then(|| {
        format!(
            "{layers} layers, {rows} rows, {log_bytes} bytes and {log_blocks} blocks since compaction, {} blocks cached, \
             {} inputs, {requests} requests",
            node.blocks_cached(),
            node.inbox.len()
        )
    })
}
