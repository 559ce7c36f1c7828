//! The pool's fee policy (`SPEC.md` P-6, N-17). Nodes need not agree on it: it can delay a payment,
//! but never makes a block invalid.

use crate::amount::Amount;
use crate::rules::RuleSet;

/// Doublings of the required fee rate while the priced part of a [`Capacity`] fills.
const VOTE_RATE_DOUBLINGS: usize = 10;

/// One limit on voted payments, as a number or in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Capacity {
    pub(crate) used: usize,
    pub(crate) limit: usize,
    /// Share of the limit that is available at the minimum rate, in thousandths.
    pub(crate) cheap_permille: usize,
}

impl Capacity {
    /// Returns how often the required rate has doubled, or `None` if the limit is reached.
    fn doublings(self) -> Option<usize> {
        let filled = self.used.saturating_mul(1_000).checked_div(self.limit).filter(|filled| *filled < 1_000)?;
        let priced = filled.saturating_sub(self.cheap_permille);
        (priced * VOTE_RATE_DOUBLINGS).checked_div(1_000_usize.saturating_sub(self.cheap_permille))
    }
}

/// Returns the fee rate that one more vote requires, or `None` if one of the `capacities` is full.
///
/// Voted payments are never evicted, so the last part of each room is kept for higher fees.
pub(crate) fn vote_rate(minimum: u64, capacities: &[Capacity]) -> Option<u64> {
    let doublings = capacities.iter().try_fold(0, |most, capacity| Some(capacity.doublings()?.max(most)))?;
    Some(minimum.saturating_mul(1 << doublings))
}

/// Returns whether a fee rate, in thousandths of a unit per byte, reaches the [`vote_rate`].
pub(crate) fn buys_vote(rate_milli: u64, vote_rate: Option<u64>) -> bool {
    vote_rate.is_some_and(|rate| rate_milli >= rate.saturating_mul(1_000))
}

/// Returns whether a fee suffices in the cheapest epoch of any rule set, so an honest peer may have
/// relayed it.
pub(crate) fn could_suffice(fee: Amount, bytes: usize, new_outputs: usize) -> bool {
    let sets = core::iter::successors(Some(RuleSet::FIRST), |set| set.next());
    sets.map(RuleSet::limits).any(|limits| fee >= limits.fee_at(limits.fee_rate_min, bytes, new_outputs))
}
