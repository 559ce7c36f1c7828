//! Spreads the statuses of a large block's payments over time, so that new payments do not
//! wait behind them.

use std::collections::VecDeque;
use timecoin_protocol::engine::{Path, Status, Time};
use timecoin_protocol::hash::Txid;

/// Largest block whose payments are reported in its own turn.
const AT_ONCE_MAX: usize = 200;
/// Number of portions in which a larger block's payments are reported.
const PORTIONS: usize = 20;
/// Interval between two portions, in milliseconds.
const PORTION_INTERVAL_MS: u64 = 5;

/// A payment's new status, and its time.
pub(super) type Report = (Txid, Status, Time);

/// The statuses that the last block caused and that are not reported yet. They keep their order, so
/// a parent leaves the pool before its child. No later status of these payments exists.
#[derive(Debug, Default)]
pub(super) struct Settled {
    /// Number of payments in the last block.
    payments: usize,
    waiting: VecDeque<Report>,
    next_at: Time,
}

impl Settled {
    /// Begins a block of `payments`, and returns all statuses that still wait.
    pub fn next_block(&mut self, payments: usize) -> VecDeque<Report> {
        self.payments = payments;
        std::mem::take(&mut self.waiting)
    }

    /// Returns a status that is to be reported now, or keeps it for later.
    pub fn pass(&mut self, report: Report) -> Option<Report> {
        let is_of_block = matches!(report.1, Status::Committed(_) | Status::Final(Path::Block(_)));
        if is_of_block && self.payments > AT_ONCE_MAX {
            self.waiting.push_back(report);
            return None;
        }
        Some(report)
    }

    /// Returns the next portion if it is due. It never parts the two statuses of one payment.
    pub(crate) fn take_due(&mut self, now: Time) -> Vec<Report> {
        if self.deadline().is_none_or(|at| at > now) {
            return Vec::new();
        }
        self.next_at = now.plus_ms(PORTION_INTERVAL_MS);
        let ends = (1..).zip(&self.waiting).filter(|(_, report)| matches!(report.1, Status::Committed(_)));
        let end = ends.take(self.payments.div_ceil(PORTIONS)).last().map_or(self.waiting.len(), |(end, _)| end);
        self.waiting.drain(..end).collect()
    }

    /// Returns the time of the next portion.
    pub fn deadline(&self) -> Option<Time> {
        (!self.waiting.is_empty()).then_some(self.next_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::engine::Fallback;
    use timecoin_protocol::validator::Height;

    /// Returns the statuses of a block in which every third payment was not final before.
    fn block(payments: u64) -> Vec<Report> {
        let statuses = |number: u64| {
            let first = number.is_multiple_of(3).then_some(Status::Final(Path::Block(Fallback::Unseen)));
            first.into_iter().chain([Status::Committed(Height(1))]).map(move |it| (Txid([0; 32]), it, Time(number)))
        };
        (0..payments).flat_map(statuses).collect()
    }

    #[test]
    fn a_new_payment_overtakes_a_large_block_whose_statuses_keep_their_order() {
        let (mut settled, all) = (Settled::default(), block(5_000));
        assert!(settled.next_block(5_000).is_empty());
        let mut reported: Vec<Report> = all.iter().cloned().filter_map(|report| settled.pass(report)).collect();
        assert_eq!(reported, []);
        assert!(settled.pass((Txid([1; 32]), Status::Final(Path::Votes), Time(0))).is_some());
        for _ in 0..4 {
            let now = settled.deadline().unwrap();
            reported.extend(settled.take_due(now));
            assert_eq!(settled.take_due(now), []);
        }
        assert_eq!(reported, block(1_000));
        reported.extend(settled.next_block(1));
        assert_eq!((reported, settled.deadline()), (all, None));
        assert!(block(1).into_iter().all(|report| settled.pass(report).is_some()), "a small block does not wait");
    }
}
