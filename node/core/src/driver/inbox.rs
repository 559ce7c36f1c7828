//! Takes the inputs of a turn from the queue, and verifies the small messages among them as one batch.

use crate::bounds::{TURN_BULK_BYTES_MAX, TURN_INPUTS_MAX};
use crate::verify::lanes::{Lane, Lanes, Portion, Taken};
use crate::verify::{DriverInput, VerifierOutputs};
use std::cell::RefCell;
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};
use timecoin_protocol::engine::Input;

/// Maximum size of the consensus inputs in one turn, in bytes. One input always fits.
const TURN_URGENT_BYTES_MAX: usize = 256 * 1024;

/// The driver's queue with its verifier.
#[derive(Clone, Copy)]
pub(crate) struct Inbox<'a> {
    pub queue: &'a Lanes<DriverInput>,
    pub verifier: &'a VerifierOutputs,
}

impl Inbox<'_> {
    /// Waits for inputs or a deadline. Returns `None` once the queue is closed.
    pub fn take(self, until: Option<Instant>) -> Option<Vec<DriverInput>> {
        let all = Portion {
            urgent: TURN_INPUTS_MAX,
            urgent_bytes: TURN_URGENT_BYTES_MAX,
            bulk_bytes: TURN_BULK_BYTES_MAX,
            takers: 1,
        };
        match self.queue.take(&[all], until) {
            Taken::Items(items) => Some(items),
            Taken::Nothing => Some(Vec::new()),
            Taken::Closed => None,
        }
    }

    /// Verifies the jobs among `items`, and puts transactions before the votes for them.
    pub fn verified(self, items: Vec<DriverInput>) -> Vec<DriverInput> {
        let mut jobs = Vec::new();
        let checked = RefCell::new(Vec::with_capacity(items.len()));
        for item in items {
            match item {
                DriverInput::Job(job) => jobs.push(*job),
                item => checked.borrow_mut().push(item),
            }
        }
        self.verifier.check(jobs, &|_, result, _| checked.borrow_mut().push(result));
        let mut checked = checked.into_inner();
        // Put transactions first. If the engine saw a vote before its transaction, it would buffer the vote and
        // schedule a needless request for the transaction. The sort is stable, so parents stay before their children.
        checked.sort_by_key(|item| {
            !matches!(item, DriverInput::Local { .. } | DriverInput::Input(Input::Transactions(..)))
        });
        checked
    }

    /// Answers each order with a verified batch, while the driver works on the one before. An order
    /// is the pause before the batch, so batches grow on a machine that is slow to check them. A
    /// backlog does not wait.
    pub fn serve(self, orders: Receiver<Duration>, batches: Sender<Vec<DriverInput>>) {
        let mut was_full = false;
        for pause in orders {
            if !was_full && self.queue.bytes(Lane::Bulk) <= TURN_BULK_BYTES_MAX / 2 {
                std::thread::sleep(pause);
            }
            let Some(items) = self.take(Some(Instant::now())) else { return };
            was_full = items.len() >= TURN_INPUTS_MAX;
            if batches.send(self.verified(items)).is_err() {
                return;
            }
        }
    }
}

/// Returns the order for [`Inbox::serve`] if there is a `pause` or payments wait, and `None` if the driver
/// takes its next inputs itself.
///
/// An idle driver verifies an input itself, which saves two wake-ups. Payments that have arrived while it
/// was busy are verified beside its next turn, so that more cores give more payments. Without inputs and
/// a pause there is no order, since both threads would spin.
pub(super) fn next_order(queue: &Lanes<DriverInput>, pause: Option<Duration>) -> Option<Duration> {
    pause.or_else(|| (queue.bytes(Lane::Bulk) > 0).then_some(Duration::ZERO))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waiting_payments_are_verified_off_the_driver_without_a_pause_and_an_idle_node_orders_nothing() {
        let (queue, pause) = (crate::driver::queue(), Some(Duration::from_millis(3)));
        assert_eq!([None, pause].map(|pause| next_order(&queue, pause)), [None, pause]);
        assert!(queue.try_push(Lane::Urgent, DriverInput::Input(Input::Wake), 200).is_ok());
        assert_eq!(next_order(&queue, None), None, "a lone vote is not worth two wake-ups");
        assert!(queue.try_push(Lane::Bulk, DriverInput::Input(Input::Wake), 200).is_ok());
        assert_eq!(next_order(&queue, None), Some(Duration::ZERO));
    }
}
