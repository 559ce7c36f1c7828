//! The checks `history` and `archive`: the old blocks that a node has, and those that it should have.

use super::check::Check;
use crate::clock::{date, span_text};
use crate::store::Heights;
use crate::view::{DataRead, View};
use std::sync::atomic::Ordering;
use timecoin_protocol::validator::Height;

/// Returns how far back unbroken blocks reach that begin at `first`, as the predicate of a sentence.
pub fn reach_text(first: Height, first_ms: u64) -> String {
    let span = span_text(date().millis().saturating_sub(first_ms));
    if first <= Height(1) {
        return format!("reach back {span}, to the start of the network");
    }
    format!("reach back {span}, to block {first}")
}

/// Says how far back the blocks reach. It always passes.
pub(super) fn reach(read: &DataRead) -> Option<Check> {
    let (first, first_ms) = read.first_block?;
    Some(Check::new(true, format!("the blocks {}", reach_text(first, first_ms))))
}

/// Warns if `node.archive` is set, but the node started from a snapshot or has pruned. It never fetches old blocks.
pub(super) fn archive(view: &View) -> Option<Check> {
    let first = view.chain.first_block();
    if !view.catch_up.is_archive.load(Ordering::Relaxed) || first <= Height(1) {
        return None;
    }
    let span: Heights = [Height(1)..=first].into_iter().collect();
    Some(Check::degraded(format!(
        "node.archive is set, but this node lacks {}, and does not fetch earlier blocks. To get them, name an archive \
         in network.bootstrap, stop this node, rename its data directory, and start it again. Keep the old directory \
         until it has caught up",
        span.without(&view.chain.kept())
    )))
}
