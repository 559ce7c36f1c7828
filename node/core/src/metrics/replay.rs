//! Separates new blocks from the history that a node replays while it catches up.
//!
//! Rates that counted history would show old payments as new ones.

use crate::clock::date;
use crate::view::{View, ViewEvent};
use std::sync::atomic::Ordering;
use timecoin_protocol::engine::{Path, Status};
use timecoin_protocol::ledger::ChainState;

/// Maximum age at which statistics count a block that the peers had first, in milliseconds.
const LIVE_BLOCK_AGE_MS_MAX: u64 = 5_000;

/// Classifies the events of one subscription, in their order.
#[derive(Debug, Default)]
pub struct Replay {
    is_last_block_live: bool,
}

impl Replay {
    /// Returns whether an event is a replayed block, or a payment that such a block made final.
    pub fn includes(&mut self, view: &View, event: &ViewEvent) -> bool {
        match event {
            ViewEvent::Block(_, delta) => {
                self.is_last_block_live = is_at_tip(view, &delta.state) || is_recent(view, &delta.state);
                !self.is_last_block_live
            }
            // The statuses that a block causes come between it and the next block.
            ViewEvent::Status { outcome, .. } => {
                matches!(outcome.status, Status::Final(Path::Block(_))) && !self.is_last_block_live
            }
            ViewEvent::Admitted(..) | ViewEvent::FinalityLost => false,
        }
    }
}

/// Returns whether the peers lacked a block at their last report. This is for a node with a wrong
/// date. With the right date, a node is in sync once it has a new block, which may be before any report.
fn is_at_tip(view: &View, block: &ChainState) -> bool {
    let new_ms = view.new_block_age_ms_max().saturating_add(LIVE_BLOCK_AGE_MS_MAX);
    let is_date_confirmed = age_ms(view, &view.state.load()) <= new_ms;
    let is_ahead = block.height.0 > view.standing.load().peers_height.0;
    !is_date_confirmed && is_ahead && view.is_synced()
}

/// Returns whether a block was made just now, and after this node's start. Peers cannot affect this.
fn is_recent(view: &View, block: &ChainState) -> bool {
    age_ms(view, block) <= view.uptime_ms().min(LIVE_BLOCK_AGE_MS_MAX)
}

/// Returns the distance of a block's date from the validators' present date.
fn age_ms(view: &View, block: &ChainState) -> u64 {
    let now_ms = date().millis().saturating_sub_signed(view.clock_ahead_ms.load(Ordering::Relaxed));
    now_ms.abs_diff(block.time_ms)
}
