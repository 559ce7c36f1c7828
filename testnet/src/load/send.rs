//! Sends payments on schedule without waiting for responses (an open loop). A delayed payment
//! counts as late and is never skipped.
//!
//! Each payment has a request of its own, as from a wallet. With a batch interval, it waits for the end of its
//! interval and shares a request with the others, as from an exchange. That wait counts as time to finality.

use super::board::Board;
use super::plan::Source;
use super::sign::Signed;
use crate::rpc::{CALLS_IN_FLIGHT_MAX, CallError, NodeClient, Params};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use serde::de::IgnoredAny;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_api::Submission;
use timecoin_core::rpc::bounds::SENT_TRANSACTIONS_MAX;
use tokio::sync::Notify;

/// Refusal reason for a payment that was skipped because its parent was not accepted.
pub const PARENT_REFUSED: &str = "parent-not-accepted";

/// A payment's index, and its parameters for `sendrawtransaction`.
type Unsent = (usize, Params);
/// A payment's index, and whether the node accepted it.
type Answer = (usize, Result<(), CallError>);

/// One node's share of a run.
pub struct Sender {
    client: Arc<NodeClient>,
    board: Arc<Board>,
    /// The interval between batches, if payments share requests.
    batch: Option<Duration>,
    /// The unsent payments, in time order.
    queue: std::vec::IntoIter<Unsent>,
    /// Due payments waiting for their parent to be accepted.
    waiting: HashMap<usize, Unsent>,
}

impl Sender {
    /// Creates the sender for the payments planned for `node`.
    pub fn new(
        client: Arc<NodeClient>,
        board: Arc<Board>,
        node: usize,
        signed: &[Signed],
        batch: Option<Duration>,
    ) -> Self {
        let payments = board.plan.payments.iter().zip(signed).enumerate();
        let own = payments.filter(|(_, (payment, _))| payment.node == node);
        let queue: Vec<_> = own.map(|(index, (_, one))| (index, one.params.clone())).collect();
        Self { client, board, batch, queue: queue.into_iter(), waiting: HashMap::new() }
    }

    /// Sends all payments, and returns when every call is answered.
    pub async fn run(mut self) {
        let mut in_flight = FuturesUnordered::new();
        let mut times: Vec<_> = self.queue.as_slice().iter().map(|(index, _)| self.due(*index)).collect();
        times.dedup();
        let alarm = alarm(times);
        let per_request = if self.batch.is_some() { SENT_TRANSACTIONS_MAX } else { 1 };
        loop {
            while in_flight.len() < CALLS_IN_FLIGHT_MAX {
                let due: Vec<_> = std::iter::from_fn(|| self.next_due()).take(per_request).collect();
                if due.is_empty() {
                    break;
                }
                in_flight.push(self.send(due));
            }
            let can_send = !self.queue.as_slice().is_empty() && in_flight.len() < CALLS_IN_FLIGHT_MAX;
            tokio::select! {
                biased;
                Some(answers) = in_flight.next() => {
                    let children: Vec<_> = answers.into_iter().filter_map(|answer| self.answered(answer)).collect();
                    if !children.is_empty() {
                        in_flight.push(self.send(children));
                    }
                }
                () = alarm.notified(), if can_send => {}
                else => return,
            }
        }
    }

    /// Returns the time at which a payment is sent.
    fn due(&self, index: usize) -> Instant {
        let planned_us = self.board.plan.payments.get(index).map_or(0, |payment| payment.due_us);
        let interval_us = self.batch.and_then(|interval| u64::try_from(interval.as_micros()).ok());
        self.board.instant(planned_us.next_multiple_of(interval_us.unwrap_or(1)))
    }

    /// Returns the next payment that is due and ready to send.
    fn next_due(&mut self) -> Option<Unsent> {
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

    fn send(&self, payments: Vec<Unsent>) -> impl Future<Output = Vec<Answer>> + use<> {
        let client = self.client.clone();
        let is_batch = self.batch.is_some();
        let now_us = self.board.now_us();
        for record in payments.iter().filter_map(|(index, _)| self.board.records.get(*index)) {
            record.sent.set(now_us);
        }
        async move {
            if is_batch {
                return send_batch(&client, payments).await;
            }
            let mut answers = Vec::with_capacity(payments.len());
            for (index, params) in payments {
                let answer: Result<IgnoredAny, _> = client.call_prepared("sendrawtransaction", params).await;
                answers.push((index, answer.map(drop)));
            }
            answers
        }
    }

    /// Records a response, and returns any payment that was waiting for it.
    fn answered(&mut self, (index, result): Answer) -> Option<Unsent> {
        let record = self.board.records.get(index)?;
        match result {
            Ok(()) => record.accepted.set(self.board.now_us()),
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

/// Sends payments in one request. If that fails as a whole, each payment gets its error.
async fn send_batch(client: &NodeClient, payments: Vec<Unsent>) -> Vec<Answer> {
    const METHOD: &str = "sendrawtransactions";
    let malformed = |why: String| CallError::Answer { method: METHOD, why };
    let call = async {
        let params = Params::list_of(payments.iter().map(|(_, params)| params));
        let params = params.map_err(|error| malformed(error.to_string()))?;
        let submissions: Vec<Submission> = client.call_prepared(METHOD, params).await?;
        if submissions.len() != payments.len() {
            return Err(malformed(format!("it has {} results for {} payments", submissions.len(), payments.len())));
        }
        Ok(submissions)
    };
    let result = |submission| match submission {
        Submission::Accepted(_) => Ok(()),
        Submission::Refused(refused) => {
            let reason = refused.error.data.get("reason").and_then(|reason| reason.as_str()).unwrap_or_default();
            Err(CallError::Refused { reason: reason.to_owned(), message: refused.error.message })
        }
        other => Err(malformed(format!("{other:?} is unknown"))),
    };
    let indexes = payments.iter().map(|(index, _)| *index);
    match call.await {
        Ok(submissions) => indexes.zip(submissions.into_iter().map(result)).collect(),
        Err(error) => indexes.map(|index| (index, Err(error.clone()))).collect(),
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
