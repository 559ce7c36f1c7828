//! The pool's fee policy (`SPEC.md` P-6, N-17). Nodes need not agree on it: it can delay a payment,
//! but never makes a block invalid.

use super::fee_at;
use crate::amount::Amount;
use crate::bounds::FEE_RATE_MIN;

/// Share of the room for voted payments that is available at the minimum rate, in thousandths.
const CHEAP_ROOM_PERMILLE: usize = 750;
/// Doublings of the required fee rate while the rest of the room fills.
const VOTE_RATE_DOUBLINGS: usize = 10;

/// Returns the fee rate that one more vote requires, or `None` if there is no room. `room` has the
/// used amount and the limit, in payments and in bytes.
///
/// Voted payments are never evicted, so the last part of the room is kept for higher fees.
pub(crate) fn vote_rate(minimum: u64, room: [(usize, usize); 2]) -> Option<u64> {
    let [count, bytes] = room.map(|(used, limit)| used.saturating_mul(1_000).checked_div(limit));
    let filled = Some(count?.max(bytes?)).filter(|filled| *filled < 1_000)?;
    let doublings = filled.saturating_sub(CHEAP_ROOM_PERMILLE) * VOTE_RATE_DOUBLINGS / (1_000 - CHEAP_ROOM_PERMILLE);
    Some(minimum.saturating_mul(1 << doublings))
}

/// Returns whether a fee rate, in thousandths of a unit per byte, reaches the [`vote_rate`].
pub(crate) fn buys_vote(rate_milli: u64, vote_rate: Option<u64>) -> bool {
    vote_rate.is_some_and(|rate| rate_milli >= rate.saturating_mul(1_000))
}

/// Returns whether a fee suffices in the cheapest epoch, so an honest peer may have relayed it.
pub(crate) fn could_suffice(fee: Amount, bytes: usize, new_outputs: usize) -> bool {
    fee >= fee_at(FEE_RATE_MIN, bytes, new_outputs)
}
