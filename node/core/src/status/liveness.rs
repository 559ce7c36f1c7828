//! Decides whether the chain moves, so that the status and the hints for payments do not advise waiting for a
//! block or an epoch that is not coming.

use crate::clock::{BEHIND_MS_MAX, date};
use crate::view::View;

/// Time that absent proposers may add to the age of a new block, in milliseconds.
const ROUNDS_MS: u64 = 5_000;
/// Time after which a block that is due counts as not coming, in milliseconds. Several proposers in a row
/// may be absent, and the operator should still learn of a halt within a minute.
const OVERDUE_MS: u64 = 30_000;

/// The movement of the chain, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// The network has just decided a block.
    Deciding,
    /// This node is receiving earlier blocks or a snapshot. The network may have halted since.
    Fetching,
    /// No block has come yet since the start, or one is late. Waiting may or may not help.
    Uncertain,
    /// A block is overdue.
    Stalled,
}

impl Liveness {
    pub(crate) fn of(view: &View) -> Self {
        let date_ms = date().millis();
        // A block from before the start says nothing about the network now.
        let age_ms = date_ms.checked_sub(view.state.load().time_ms.saturating_sub(BEHIND_MS_MAX));
        let is_since_start = age_ms.is_some_and(|age_ms| age_ms < view.uptime_ms());
        let arrival = view.arrival.load();
        let has_just_arrived = arrival.is_since_start && arrival.at.elapsed().as_millis() <= u128::from(ROUNDS_MS);
        if is_since_start && view.has_new_block(date_ms.saturating_sub(ROUNDS_MS)) {
            Self::Deciding
        } else if has_just_arrived || view.fetching.load().is_some() {
            Self::Fetching
        } else if view.tip_age().millis() > view.new_block_age_ms_max().saturating_add(OVERDUE_MS) {
            Self::Stalled
        } else {
            Self::Uncertain
        }
    }
}
