//! Locks between the calls of one process.
//!
//! Claims on files keep processes apart. Without a [`Queue`], each waiting call would poll such a claim, through the storage
//! queue that its holder needs too, and ask the node for coins that are not there yet.

use crate::host::Host;
use futures::channel::oneshot;
use futures::future::{Either, select};
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Locks a mutex, also after a panic of another call.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A fair lock without data.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The waiting calls, oldest first, or `None` if no call has the turn.
    waiting: Mutex<Option<VecDeque<oneshot::Sender<()>>>>,
}

/// A place in the queue. Dropping it passes the turn on, if it has that.
#[derive(Debug)]
pub(crate) struct Place<'a> {
    queue: &'a Queue,
    /// The signal for its turn, until that has come.
    signal: Option<oneshot::Receiver<()>>,
}

impl Queue {
    fn join(&self) -> Place<'_> {
        let mut waiting = locked(&self.waiting);
        let signal = waiting.as_mut().map(|others| {
            let (sender, signal) = oneshot::channel();
            others.push_back(sender);
            signal
        });
        waiting.get_or_insert_default();
        Place { queue: self, signal }
    }

    /// Waits for the turn, but no longer than `time_limit`.
    pub(crate) async fn turn_within(&self, host: &dyn Host, time_limit: Duration) -> Option<Place<'_>> {
        // The timer is created lazily, since the turn is usually free.
        match select(pin!(self.turn()), pin!(async { host.sleep(time_limit).await })).await {
            Either::Left((turn, _)) => Some(turn),
            Either::Right(_) => None,
        }
    }

    /// Waits until all earlier calls have had their turn. A dropped future leaves the queue.
    pub(crate) async fn turn(&self) -> Place<'_> {
        let mut place = self.join();
        if let Some(signal) = &mut place.signal {
            let _ = signal.await;
        }
        place.signal = None;
        place
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        // Lock the queue before checking whether our turn has come. Otherwise the previous caller could pass us the
        // turn just after the check. We would leave without passing it on, and later callers would never be woken.
        let mut waiting = locked(&self.queue.waiting);
        if self.signal.take().is_some_and(|mut signal| signal.try_recv() == Ok(None)) {
            return;
        }
        while let Some(next) = waiting.as_mut().and_then(VecDeque::pop_front) {
            if next.send(()).is_ok() {
                return;
            }
        }
        *waiting = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn turns_pass_in_order_and_over_calls_that_have_left() {
        let queue = Queue::default();
        let holder = queue.turn().now_or_never().unwrap();
        let mut calls = [(); 4].map(|()| Box::pin(queue.turn()));
        assert!(calls.iter_mut().all(|call| call.now_or_never().is_none()));
        let [leaves_early, leaves_with_turn, mut third, mut last] = calls;
        drop(leaves_early);
        drop(holder);
        assert!(third.as_mut().now_or_never().is_none());
        drop(leaves_with_turn);
        assert!(last.as_mut().now_or_never().is_none());
        assert!(third.now_or_never().is_some());
        assert!(last.now_or_never().is_some());
        assert!(queue.turn().now_or_never().is_some());
    }
}
