//! Sends payments on schedule without waiting for responses (an open loop). A delayed payment
//! counts as late and is never skipped.

use super::board::Board;
use super::plan::Source;
use super::sign::Signed;
use crate::rpc::{CALLS_IN_FLIGHT_MAX, CallError, NodeClient, Params};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde::de::IgnoredAny;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Notify;

/// Refusal reason for a payment that was skipped because its parent was not accepted.
pub const PARENT_REFUSED: &str = "parent-not-accepted";

/// One node's share of a run.
pub struct Sender {
    client: Arc<NodeClient>,
    board: Arc<Board>,
    /// Index and parameters of the unsent payments, in time order.
    queue: std::vec::IntoIter<(usize, Params)>,
    /// Due payments waiting for their parent to be accepted.
    waiting: HashMap<usize, (usize, Params)>,
}

impl Sender {
    /// Creates the sender for the payments planned for `node`.
    pub fn new(client: Arc<NodeClient>, board: Arc<Board>, node: usize, signed: &[Signed]) -> Self {
        let payments = board.plan.payments.iter().zip(signed).enumerate();
        let own = payments.filter(|(_, (payment, _))| payment.node == node);
        let queue: Vec<_> = own.map(|(index, (_, one))| (index, one.params.clone())).collect();
        Self { client, board, queue: queue.into_iter(), waiting: HashMap::new() }
    }

    /// Sends all payments, and returns when every call is answered.
    pub async fn run(mut self) {
        let mut in_flight = FuturesUnordered::new();
        let alarm = alarm(self.queue.as_slice().iter().map(|(index, _)| self.due(*index)).collect());
        loop {
            while let Some((index, params)) = self.next_due(in_flight.len()) {
                in_flight.push(self.send(index, params));
            }
            let can_send = !self.queue.as_slice().is_empty() && in_flight.len() < CALLS_IN_FLIGHT_MAX;
            tokio::select! {
                biased;
                Some((index, result)) = in_flight.next() => {
                    if let Some((child, params)) = self.answered(index, result) {
                        in_flight.push(self.send(child, params));
                    }
                }
                () = alarm.notified(), if can_send => {}
                else => return,
            }
        }
    }

    fn due(&self, index: usize) -> Instant {
        self.board.instant(self.board.plan.payments.get(index).map_or(0, |payment| payment.due_us))
    }

    /// Returns the next payment that is due and ready to send.
    fn next_due(&mut self, in_flight: usize) -> Option<(usize, Params)> {
        if in_flight >= CALLS_IN_FLIGHT_MAX {
            return None;
        }
        let now = Instant::now();
        loop {
            let next = self.queue.as_slice().first().map(|(index, _)| *index)?;
            if self.due(next) > now {
                return None;
            }
            let (index, params) = self.queue.next()?;
            match self.parent(index) {
                Some(parent) if self.is_refused(parent) => self.skip(index),
                Some(parent) if !self.is_accepted(parent) => {
                    self.waiting.insert(parent, (index, params));
                }
                _ => return Some((index, params)),
            }
        }
    }

    fn parent(&self, index: usize) -> Option<usize> {
        match self.board.plan.payments.get(index)?.source {
            Source::ChangeOf(parent) => Some(parent),
            Source::Coin(_) => None,
        }
    }

    fn is_accepted(&self, index: usize) -> bool {
        self.board.records.get(index).is_some_and(|record| record.accepted.at_us().is_some())
    }

    fn is_refused(&self, index: usize) -> bool {
        let record = self.board.records.get(index);
        record.is_some_and(|record| record.refusal.get().is_some() || record.failure.get().is_some())
    }

    fn skip(&self, index: usize) {
        if let Some(record) = self.board.records.get(index) {
            // Set once only: a payment is skipped or answered.
            let _ = record.refusal.set(PARENT_REFUSED.to_owned());
        }
    }

    fn send(
        &self,
        index: usize,
        params: Params,
    ) -> impl Future<Output = (usize, Result<IgnoredAny, CallError>)> + use<> {
        let client = self.client.clone();
        if let Some(record) = self.board.records.get(index) {
            record.sent.set(self.board.now_us());
        }
        async move { (index, client.call_prepared("sendrawtransaction", params).await) }
    }

    /// Records a response, and returns any payment that was waiting for it.
    fn answered(&mut self, index: usize, result: Result<IgnoredAny, CallError>) -> Option<(usize, Params)> {
        let record = self.board.records.get(index)?;
        match result {
            Ok(_) => record.accepted.set(self.board.now_us()),
            // Set once only: each payment is sent once.
            Err(CallError::Refused { reason, .. }) => drop(record.refusal.set(reason)),
            Err(error) => drop(record.failure.set(error)),
        }
        let (mut child, params) = self.waiting.remove(&index)?;
        if self.is_accepted(index) {
            return Some((child, params));
        }
        // Skip all its descendants.
        self.skip(child);
        while let Some((next, _)) = self.waiting.remove(&child) {
            self.skip(next);
            child = next;
        }
        None
    }
}

/// Returns an alarm that rings at each of the ascending `times`, until it is dropped.
///
/// Tokio's timers count whole milliseconds. They would send each payment about 1 ms late, which counts as
/// time to finality. With a sleeping thread, the median is 0.15 ms.
fn alarm(times: Vec<Instant>) -> Arc<Notify> {
    let alarm = Arc::new(Notify::new());
    let weak = Arc::downgrade(&alarm);
    std::thread::spawn(move || {
        for time in times {
            std::thread::sleep(time.saturating_duration_since(Instant::now()));
            let Some(alarm) = weak.upgrade() else { return };
            alarm.notify_one();
        }
    });
    alarm
}
