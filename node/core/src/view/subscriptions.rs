//! Passes the events of a turn to the node's own readers as one shared message, so that none is copied for a reader.
//!
//! A broadcast channel would bound the messages that wait for a slow reader, but not their size. So each reader has
//! a queue, which is bounded in events.

use super::ViewEvent;
use crate::bounds::EVENTS_MAX;
use crate::mutex::lock;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use tokio::sync::Notify;

/// Events in order.
pub(crate) type Events = Arc<[ViewEvent]>;

/// The number of events that a slow reader has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Missed(pub(crate) u64);

/// The sending end of all subscriptions.
#[derive(Debug, Default)]
pub(super) struct Subscriptions(Mutex<Vec<Weak<Inbox>>>);

/// A reader's events. The writer never waits for it: a slow one loses the oldest, and is told so.
#[derive(Debug)]
pub struct Subscription(Arc<Inbox>);

#[derive(Debug, Default)]
struct Inbox {
    queue: Mutex<Queue>,
    arrival: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Events>,
    events: usize,
    missed: u64,
}

impl Queue {
    fn pop(&mut self) -> Option<Events> {
        self.waiting.pop_front().inspect(|events| self.events -= events.len())
    }
}

impl Subscriptions {
    pub(super) fn add(&self) -> Subscription {
        let inbox = Arc::default();
        let mut inboxes = lock(&self.0);
        // An idle node sends too seldom to forget the readers that come and go.
        inboxes.retain(|other| other.strong_count() > 0);
        inboxes.push(Arc::downgrade(&inbox));
        Subscription(inbox)
    }

    pub(super) fn len(&self) -> usize {
        lock(&self.0).len()
    }

    pub(super) fn send(&self, events: &Events) {
        lock(&self.0).retain(|inbox| {
            let Some(inbox) = inbox.upgrade() else { return false };
            let mut queue = lock(&inbox.queue);
            queue.waiting.push_back(Arc::clone(events));
            queue.events += events.len();
            while queue.events > EVENTS_MAX
                && let Some(oldest) = queue.pop()
            {
                queue.missed += oldest.len() as u64;
            }
            drop(queue);
            inbox.arrival.notify_one();
            true
        });
    }
}

impl Subscription {
    /// Returns the number of events that wait.
    pub(crate) fn waiting(&self) -> usize {
        lock(&self.0.queue).events
    }

    fn try_next(&self) -> Option<Result<Events, Missed>> {
        let mut queue = lock(&self.0.queue);
        match std::mem::take(&mut queue.missed) {
            0 => queue.pop().map(Ok),
            missed => Some(Err(Missed(missed))),
        }
    }

    /// Waits until there are events, and leaves them in the queue.
    pub async fn ready(&self) {
        while self.waiting() == 0 {
            self.0.arrival.notified().await;
        }
    }

    /// Waits for the next events, or for the news that some were lost before them. Cancelling it loses none.
    pub(crate) async fn next(&self) -> Result<Events, Missed> {
        // Other tasks must get their turn, such as those that empty the queues which this reader fills.
        if self.waiting() > 0 {
            tokio::task::yield_now().await;
        }
        loop {
            match self.try_next() {
                Some(next) => return next,
                None => self.0.arrival.notified().await,
            }
        }
    }

    /// Passes all waiting events to `handle`. Returns the number of events that were lost.
    pub fn drain(&self, mut handle: impl FnMut(&ViewEvent)) -> u64 {
        let mut lost = 0;
        while let Some(next) = self.try_next() {
            match next {
                Ok(events) => events.iter().for_each(&mut handle),
                Err(Missed(missed)) => lost += missed,
            }
        }
        lost
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_slow_reader_loses_the_oldest_events_and_hears_so_before_the_rest() {
        let subscriptions = Subscriptions::default();
        let (slow, prompt, gone) = (subscriptions.add(), subscriptions.add(), subscriptions.add());
        drop(gone);
        for count in [3, EVENTS_MAX - 4, 2] {
            subscriptions.send(&Events::from(vec![ViewEvent::FinalityLost; count]));
            assert_eq!(prompt.next().await.unwrap().len(), count);
        }
        assert_eq!((subscriptions.len(), slow.waiting()), (2, EVENTS_MAX - 2));
        assert_eq!(slow.next().await.unwrap_err(), Missed(3));
        let mut count = 0;
        assert_eq!((slow.drain(|_| count += 1), count), (0, EVENTS_MAX - 2));
    }
}
