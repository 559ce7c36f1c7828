//! A bounded queue with two lanes, so that a flood of transactions never delays a vote.

use crate::mutex::lock;
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// The class of an item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Consensus messages: votes, proposals, queries and responses.
    Urgent,
    /// Messages that any peer can flood: transactions and announcements.
    Bulk,
}

/// The capacity of a lane.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Maximum number of items.
    pub items: usize,
    /// Maximum total size, in bytes. An empty lane accepts an item of any size.
    pub bytes: usize,
}

/// Limits of one batch taken from the queue. Zero skips a lane.
#[derive(Clone, Copy, Debug)]
pub struct Portion {
    /// Maximum number of urgent items.
    pub urgent: usize,
    /// Maximum size of the urgent items, in bytes. The first always fits.
    pub urgent_bytes: usize,
    /// Maximum size of the bulk items, in bytes. The first always fits.
    pub bulk_bytes: usize,
    /// Number of consumers that share the urgent items. Each takes only its share.
    pub takers: usize,
}

/// The outcome of [`Lanes::take`].
#[derive(Debug, PartialEq, Eq)]
pub enum Taken<T> {
    /// At least one item; urgent ones first, each lane in order.
    Items(Vec<T>),
    /// The wait timed out.
    Nothing,
    /// The queue is closed and its items were dropped.
    Closed,
}

#[derive(Debug)]
struct Queue<T> {
    items: VecDeque<(T, usize)>,
    bytes: usize,
    limits: Limits,
}

impl<T> Queue<T> {
    const fn new(limits: Limits) -> Self {
        Self { items: VecDeque::new(), bytes: 0, limits }
    }

    fn has_capacity(&self, bytes: usize) -> bool {
        self.items.is_empty()
            || (self.items.len() < self.limits.items && self.bytes.saturating_add(bytes) <= self.limits.bytes)
    }

    fn push(&mut self, item: T, bytes: usize) {
        self.bytes = self.bytes.saturating_add(bytes);
        self.items.push_back((item, bytes));
    }

    fn pop(&mut self) -> Option<(T, usize)> {
        let (item, bytes) = self.items.pop_front()?;
        self.bytes = self.bytes.saturating_sub(bytes);
        Some((item, bytes))
    }
}

#[derive(Debug)]
struct State<T> {
    urgent: Queue<T>,
    bulk: Queue<T>,
    /// Number of waiting consumers that take both lanes.
    idle: usize,
    /// Number of waiting consumers that take only urgent items.
    idle_urgent: usize,
    /// Number of producers waiting for room.
    blocked: usize,
    closed: bool,
}

impl<T> State<T> {
    const fn lane(&mut self, lane: Lane) -> &mut Queue<T> {
        match lane {
            Lane::Urgent => &mut self.urgent,
            Lane::Bulk => &mut self.bulk,
        }
    }

    const fn idle(&mut self, takes_bulk: bool) -> &mut usize {
        if takes_bulk { &mut self.idle } else { &mut self.idle_urgent }
    }

    fn portion(&mut self, portion: Portion) -> Vec<T> {
        let share = self.urgent.items.len().div_ceil(portion.takers.max(1)).min(portion.urgent);
        let mut taken = Vec::with_capacity(share);
        let mut bytes = 0_usize;
        while taken.len() < share
            && bytes < portion.urgent_bytes
            && let Some((item, size)) = self.urgent.pop()
        {
            bytes = bytes.saturating_add(size.max(1));
            taken.push(item);
        }
        bytes = 0;
        while bytes < portion.bulk_bytes
            && let Some((item, size)) = self.bulk.pop()
        {
            bytes = bytes.saturating_add(size.max(1));
            taken.push(item);
        }
        taken
    }
}

/// The queue. Both ends may be shared by several threads.
#[derive(Debug)]
pub struct Lanes<T> {
    state: Mutex<State<T>>,
    arrived: Condvar,
    arrived_urgent: Condvar,
    left: Condvar,
}

impl<T> Lanes<T> {
    /// Creates an empty queue.
    #[must_use]
    pub const fn new(urgent: Limits, bulk: Limits) -> Self {
        let state = State {
            urgent: Queue::new(urgent),
            bulk: Queue::new(bulk),
            idle: 0,
            idle_urgent: 0,
            blocked: 0,
            closed: false,
        };
        Self { state: Mutex::new(state), arrived: Condvar::new(), arrived_urgent: Condvar::new(), left: Condvar::new() }
    }

    /// Wakes one waiting consumer for each lane that has items. Each notification is a system
    /// call, so there is none unless a consumer waits.
    fn announce(&self, state: MutexGuard<'_, State<T>>) {
        let has_urgent = !state.urgent.items.is_empty();
        let has_bulk = !state.bulk.items.is_empty();
        let wakes_urgent = has_urgent && state.idle_urgent > 0;
        let wakes_general = state.idle > 0 && (has_bulk || (has_urgent && !wakes_urgent));
        drop(state);
        if wakes_urgent {
            self.arrived_urgent.notify_one();
        }
        if wakes_general {
            self.arrived.notify_one();
        }
    }

    /// Returns the size of the items in a lane, in bytes.
    pub(crate) fn bytes(&self, lane: Lane) -> usize {
        lock(&self.state).lane(lane).bytes
    }

    /// Pushes an item without blocking.
    ///
    /// # Errors
    /// The item itself, if its lane is full or the queue is closed.
    pub fn try_push(&self, lane: Lane, item: T, bytes: usize) -> Result<(), T> {
        self.push_within(lane, item, bytes, usize::MAX)
    }

    /// Pushes an item without blocking, unless its lane would then exceed `budget` bytes.
    pub(crate) fn push_within(&self, lane: Lane, item: T, bytes: usize, budget: usize) -> Result<(), T> {
        let mut state = lock(&self.state);
        if state.closed
            || !state.lane(lane).has_capacity(bytes)
            || state.lane(lane).bytes.saturating_add(bytes) > budget
        {
            return Err(item);
        }
        state.lane(lane).push(item, bytes);
        self.announce(state);
        Ok(())
    }

    /// Pushes an item only if the queue is empty and a consumer is idle.
    ///
    /// # Errors
    /// The item itself, if it would have to wait.
    pub fn hand_over(&self, lane: Lane, item: T, bytes: usize) -> Result<(), T> {
        let mut state = lock(&self.state);
        if state.closed
            || state.idle + state.idle_urgent == 0
            || !state.urgent.items.is_empty()
            || !state.bulk.items.is_empty()
        {
            return Err(item);
        }
        state.lane(lane).push(item, bytes);
        self.announce(state);
        Ok(())
    }

    /// Pushes an item, blocking until there is room.
    ///
    /// # Errors
    /// The item itself, if the queue is closed.
    pub fn push(&self, lane: Lane, item: T, bytes: usize) -> Result<(), T> {
        let mut state = lock(&self.state);
        while !state.closed && !state.lane(lane).has_capacity(bytes) {
            state.blocked += 1;
            state = self.left.wait(state).unwrap_or_else(PoisonError::into_inner);
            state.blocked -= 1;
        }
        if state.closed {
            return Err(item);
        }
        state.lane(lane).push(item, bytes);
        self.announce(state);
        Ok(())
    }

    /// Takes a batch using the first of `choices` that yields items. Blocks until `until`, or
    /// indefinitely if it is `None`.
    pub fn take(&self, choices: &[Portion], until: Option<Instant>) -> Taken<T> {
        let takes_bulk = choices.iter().any(|portion| portion.bulk_bytes > 0);
        let arrived = if takes_bulk { &self.arrived } else { &self.arrived_urgent };
        let mut state = lock(&self.state);
        loop {
            if state.closed {
                return Taken::Closed;
            }
            let taken = choices.iter().map(|portion| state.portion(*portion)).find(|taken| !taken.is_empty());
            if let Some(taken) = taken {
                if state.blocked > 0 {
                    self.left.notify_all();
                }
                self.announce(state); // another consumer takes the rest
                return Taken::Items(taken);
            }
            let rest = until.map(|until| until.saturating_duration_since(Instant::now()));
            if rest.is_some_and(|rest| rest.is_zero()) {
                return Taken::Nothing;
            }
            *state.idle(takes_bulk) += 1;
            state = match rest {
                Some(rest) => arrived.wait_timeout(state, rest).unwrap_or_else(PoisonError::into_inner).0,
                None => arrived.wait(state).unwrap_or_else(PoisonError::into_inner),
            };
            *state.idle(takes_bulk) -= 1;
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.state).closed
    }

    /// Closes the queue, dropping its items and waking all waiters.
    pub fn close(&self) {
        let mut state = lock(&self.state);
        state.closed = true;
        let dropped = (std::mem::take(&mut state.urgent.items), std::mem::take(&mut state.bulk.items));
        drop(state);
        self.arrived.notify_all();
        self.arrived_urgent.notify_all();
        self.left.notify_all();
        drop(dropped);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    const ALL: Portion = Portion { urgent: 8, urgent_bytes: 100, bulk_bytes: 100, takers: 1 };

    fn lanes() -> Lanes<u32> {
        Lanes::new(Limits { items: 4, bytes: 100 }, Limits { items: 2, bytes: 100 })
    }

    #[test]
    fn urgent_items_come_out_before_bulk_ones_that_came_earlier() {
        let lanes = lanes();
        lanes.try_push(Lane::Bulk, 1, 1).unwrap();
        lanes.try_push(Lane::Urgent, 2, 1).unwrap();
        lanes.try_push(Lane::Urgent, 3, 1).unwrap();
        assert_eq!(lanes.take(&[ALL], None), Taken::Items(vec![2, 3, 1]));
    }

    #[test]
    fn a_full_bulk_lane_leaves_the_urgent_lane_open() {
        let lanes = lanes();
        lanes.try_push(Lane::Bulk, 1, 60).unwrap();
        assert_eq!(lanes.try_push(Lane::Bulk, 2, 60), Err(2), "more bytes than the lane holds");
        lanes.try_push(Lane::Bulk, 3, 10).unwrap();
        assert_eq!(lanes.try_push(Lane::Bulk, 4, 1), Err(4), "more items than the lane holds");
        assert_eq!(lanes.try_push(Lane::Urgent, 5, 1), Ok(()));
    }

    #[test]
    fn an_item_larger_than_the_lane_passes_alone() {
        let lanes = lanes();
        lanes.try_push(Lane::Bulk, 1, 1_000).unwrap();
        assert_eq!(lanes.try_push(Lane::Bulk, 2, 0), Err(2));
        assert_eq!(lanes.take(&[ALL], None), Taken::Items(vec![1]));
        assert_eq!(lanes.try_push(Lane::Bulk, 2, 0), Ok(()));
    }

    #[test]
    fn a_take_stops_at_its_bytes_in_each_lane() {
        let lanes = Lanes::new(Limits { items: 9, bytes: 900 }, Limits { items: 9, bytes: 900 });
        for item in 0..4 {
            lanes.try_push(Lane::Bulk, item, 60).unwrap();
            lanes.try_push(Lane::Urgent, 10 + item, 60).unwrap();
        }
        assert_eq!(lanes.take(&[ALL], None), Taken::Items(vec![10, 11, 0, 1]));
    }

    #[test]
    fn takers_of_urgent_items_leave_one_another_a_share() {
        let lanes = lanes();
        for item in 0..4 {
            lanes.try_push(Lane::Urgent, item, 1).unwrap();
        }
        let half = Portion { takers: 2, ..ALL };
        assert_eq!(lanes.take(&[half], None), Taken::Items(vec![0, 1]));
    }

    #[test]
    fn an_item_is_handed_over_only_to_a_taker_that_waits_and_has_nothing_else() {
        let lanes = Arc::new(lanes());
        assert_eq!(lanes.hand_over(Lane::Urgent, 1, 1), Err(1), "nobody waits");
        let deadline = Instant::now() + std::time::Duration::from_secs(120);
        let taker = std::thread::spawn({
            let lanes = Arc::clone(&lanes);
            move || lanes.take(&[ALL], Some(deadline))
        });
        while lanes.hand_over(Lane::Urgent, 2, 1).is_err() {
            assert!(Instant::now() < deadline, "the taker never waits");
            std::thread::yield_now();
        }
        assert_eq!(taker.join().unwrap(), Taken::Items(vec![2]));
    }

    #[test]
    fn a_budget_counts_the_bytes_of_one_lane() {
        let lanes = lanes();
        assert_eq!(lanes.push_within(Lane::Bulk, 1, 6, 10), Ok(()));
        assert_eq!(lanes.push_within(Lane::Bulk, 2, 5, 10), Err(2));
        assert_eq!(lanes.push_within(Lane::Urgent, 3, 10, 10), Ok(()));
    }

    #[test]
    fn no_item_is_left_while_a_consumer_for_it_waits() {
        let one = Portion { urgent: 1, ..ALL };
        for second in [Lane::Urgent, Lane::Bulk].repeat(20) {
            let (lanes, deadline) = (&lanes(), Instant::now() + std::time::Duration::from_secs(120));
            std::thread::scope(|scope| {
                let (urgent_only, bulk_only) = (Portion { bulk_bytes: 0, ..one }, Portion { urgent: 0, ..one });
                scope.spawn(move || lanes.take(&[urgent_only], Some(deadline)));
                scope.spawn(move || lanes.take(&[bulk_only, urgent_only], Some(deadline)));
                while lock(&lanes.state).idle == 0 || lock(&lanes.state).idle_urgent == 0 {
                    std::thread::yield_now();
                }
                lanes.try_push(Lane::Urgent, 1, 1).unwrap();
                lanes.try_push(second, 2, 1).unwrap();
            });
            assert!(Instant::now() < deadline, "a consumer was not woken");
        }
    }

    #[test]
    fn a_take_that_nothing_reaches_ends_at_its_time() {
        let lanes = lanes();
        lanes.try_push(Lane::Bulk, 1, 1).unwrap();
        let urgent_only = Portion { bulk_bytes: 0, ..ALL };
        assert_eq!(lanes.take(&[urgent_only], Some(Instant::now())), Taken::Nothing);
    }

    #[test]
    fn a_push_that_waits_goes_on_when_there_is_room_and_ends_when_the_queue_closes() {
        let lanes = Arc::new(lanes());
        lanes.try_push(Lane::Bulk, 1, 100).unwrap();
        let pusher = std::thread::spawn({
            let lanes = Arc::clone(&lanes);
            move || (lanes.push(Lane::Bulk, 2, 100), lanes.push(Lane::Bulk, 3, 100))
        });
        // Fail instead of hanging if the queue loses a push.
        let deadline = Instant::now() + std::time::Duration::from_secs(120);
        for item in 1..=3 {
            assert_eq!(lanes.take(&[ALL], Some(deadline)), Taken::Items(vec![item]));
        }
        while !pusher.is_finished() {
            assert!(Instant::now() < deadline, "a push still waits although there is room");
            std::thread::yield_now();
        }
        assert_eq!(pusher.join().unwrap(), (Ok(()), Ok(())));
        lanes.close();
        assert_eq!(lanes.push(Lane::Bulk, 4, 1), Err(4));
        assert_eq!(lanes.take(&[ALL], None), Taken::Closed);
    }
}
