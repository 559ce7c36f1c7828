//! Delivers payments to nodes that may be down. Like a wallet, a courier tries one node after
//! another until the payment is accepted or permanently refused.

use super::fleet::Doors;
use crate::load::board::Board;
use crate::load::plan::Source;
use crate::load::sign::Signed;
use crate::rpc::{CallError, NodeClient, Params};
use serde::de::IgnoredAny;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

/// Time to wait for a node before trying the next.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before another attempt.
const PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of concurrent deliveries.
const COURIERS_MAX: usize = 2_048;
/// Number of "unknown input" errors after which a coin counts as spent elsewhere. A node that has
/// just restarted may lack the newest payments.
const UNKNOWN_COIN_MAX: u32 = 50;

/// Shared state and counters of the couriers.
#[derive(Debug)]
pub struct Couriers {
    board: Arc<Board>,
    doors: Doors,
    params: Vec<Params>,
    /// Total number of retries.
    again: AtomicU64,
    /// Whether to stop sending new payments.
    stopped: AtomicBool,
}

/// The outcome of one delivery attempt.
enum Answer {
    Taken,
    Never(String),
    NotNow { coin_unknown: bool },
}

impl Couriers {
    pub fn new(board: Arc<Board>, doors: Doors, signed: &[Signed]) -> Arc<Self> {
        let params = signed.iter().map(|one| one.params.clone()).collect();
        Arc::new(Self { board, doors, params, again: AtomicU64::new(0), stopped: AtomicBool::new(false) })
    }

    /// Returns the total number of retries.
    pub fn again(&self) -> u64 {
        self.again.load(Ordering::Relaxed)
    }

    /// Cancels all payments that have not been sent yet.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Sends each payment on schedule, and returns once all are accepted or refused.
    pub async fn run(self: Arc<Self>) {
        let mut couriers = JoinSet::new();
        let slots = Arc::new(Semaphore::new(COURIERS_MAX));
        for (index, payment) in self.board.plan.payments.iter().enumerate() {
            tokio::time::sleep_until(self.board.instant(payment.due_us).into()).await;
            if self.stopped.load(Ordering::Relaxed) {
                break;
            }
            let Ok(slot) = Arc::clone(&slots).acquire_owned().await else { return };
            let this = Arc::clone(&self);
            couriers.spawn(async move {
                this.deliver(index).await;
                drop(slot);
            });
            while couriers.try_join_next().is_some() {}
        }
        while couriers.join_next().await.is_some() {}
    }

    /// Delivers one payment, trying its planned node first, until it is accepted or refused.
    pub async fn deliver(&self, index: usize) {
        let (Some(payment), Some(record)) = (self.board.plan.payments.get(index), self.board.records.get(index)) else {
            return;
        };
        record.sent.set(self.board.now_us());
        let mut unknown = 0;
        for attempt in 0.. {
            if attempt > 0 {
                self.again.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(PAUSE).await;
            }
            match self.offer(index, payment.node + attempt).await {
                Answer::Taken => return record.accepted.set(self.board.now_us()),
                // Keep only the first reason.
                Answer::Never(reason) => return drop(record.refusal.set(reason)),
                Answer::NotNow { coin_unknown: false } => {}
                Answer::NotNow { coin_unknown: true } => {
                    let may_come = self.offer_ancestors(index, payment.node + attempt).await;
                    unknown += u32::from(!may_come);
                }
            }
            if unknown > UNKNOWN_COIN_MAX {
                return drop(record.refusal.set("missing-input".to_owned()));
            }
        }
    }

    /// Sends the payments whose change a payment spends, oldest first. Returns whether its coin may still come.
    ///
    /// A node that accepted a parent can be killed before it has passed it on. Then nobody has the parent,
    /// and the child would be refused for as long as its wallet sends nothing else.
    async fn offer_ancestors(&self, index: usize, node: usize) -> bool {
        let parent = |child: &usize| match self.board.plan.payments.get(*child)?.source {
            Source::ChangeOf(parent) => Some(parent),
            Source::Coin(_) => None,
        };
        let ancestors: Vec<usize> = std::iter::successors(parent(&index), parent).collect();
        for ancestor in ancestors.iter().rev() {
            match self.offer(*ancestor, node).await {
                Answer::Taken => {}
                Answer::Never(_) | Answer::NotNow { coin_unknown: true } => return false,
                Answer::NotNow { coin_unknown: false } => return true,
            }
        }
        false
    }

    async fn offer(&self, index: usize, node: usize) -> Answer {
        let not_now = Answer::NotNow { coin_unknown: false };
        let door = self.doors.get(node % self.doors.len().max(1));
        let Some(client) = door.and_then(|door| door.borrow().clone()) else { return not_now };
        let Some(params) = self.params.get(index) else { return not_now };
        match tokio::time::timeout(ANSWER_TIMEOUT, send(&client, params.clone())).await {
            Ok(answer) => answer,
            Err(_) => not_now,
        }
    }
}

async fn send(client: &NodeClient, params: Params) -> Answer {
    match client.call_prepared::<IgnoredAny>("sendrawtransaction", params).await {
        Ok(_) => Answer::Taken,
        Err(CallError::Refused { reason, .. }) => match reason.as_str() {
            // Another courier or gossip delivered it, and it is already in a block.
            "committed" => Answer::Taken,
            "missing-input" => Answer::NotNow { coin_unknown: true },
            "busy" | "pool-full" | "chain-too-long" | "syncing" | "stopping" | "holding" => {
                Answer::NotNow { coin_unknown: false }
            }
            _ => Answer::Never(reason),
        },
        Err(_) => Answer::NotNow { coin_unknown: false },
    }
}
