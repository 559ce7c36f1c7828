//! Clients waiting for a transaction's finality. One task reads the events for all of them, so each
//! costs only a map entry.

use crate::query::is_terminal;
use crate::rpc::bounds::WAITERS_MAX;
use crate::view::{Missed, Outcome, Subscription, View, ViewEvent};
use dashmap::DashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use timecoin_protocol::hash::Txid;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Waiting clients, by transaction.
#[derive(Debug, Default)]
pub struct Waiters {
    by_txid: DashMap<Txid, Vec<(u64, oneshot::Sender<Outcome>)>, hashbrown::DefaultHashBuilder>,
    next: AtomicU64,
    count: AtomicUsize,
}

/// One client's registration, cancelled on drop.
#[derive(Debug)]
pub struct Waiting {
    waiters: Arc<Waiters>,
    txid: Txid,
    number: u64,
    /// Resolves with the outcome.
    pub outcome: oneshot::Receiver<Outcome>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.waiters.count.fetch_sub(1, Ordering::Relaxed);
        self.waiters.by_txid.remove_if_mut(&self.txid, |_, list| {
            list.retain(|(number, _)| *number != self.number);
            list.is_empty()
        });
    }
}

impl Waiters {
    /// Registers a waiter for `txid`, or returns `None` at [`WAITERS_MAX`]. Check the transaction's
    /// status only afterwards, to avoid missing its event.
    #[must_use]
    pub fn join(self: &Arc<Self>, txid: Txid) -> Option<Waiting> {
        if self.count.fetch_add(1, Ordering::Relaxed) >= WAITERS_MAX {
            self.count.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let (sender, outcome) = oneshot::channel();
        self.by_txid.entry(txid).or_default().push((number, sender));
        Some(Waiting { waiters: Arc::clone(self), txid, number, outcome })
    }

    /// Returns the number of waiting clients.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }

    /// Returns whether no client is waiting.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Delivers events to the waiters until `stop`.
    pub(in crate::rpc) async fn run(
        self: Arc<Self>,
        view: Arc<View>,
        subscription: Subscription,
        stop: CancellationToken,
    ) {
        while let Some(received) = stop.run_until_cancelled(subscription.next()).await {
            match received {
                Ok(events) => events.iter().for_each(|event| self.deliver(event)),
                Err(Missed(_)) => catch_up(&view, &self).await,
            }
        }
    }

    fn deliver(&self, event: &ViewEvent) {
        if let ViewEvent::Status { txid, outcome, .. } = event
            && is_terminal(&outcome.status)
        {
            self.resolve(txid, outcome);
        }
    }

    fn resolve(&self, txid: &Txid, outcome: &Outcome) {
        let Some((_, list)) = self.by_txid.remove(txid) else { return };
        for (_, sender) in list {
            let _ = sender.send(outcome.clone());
        }
    }
}

/// Looks up every awaited transaction after events were lost.
async fn catch_up(view: &Arc<View>, waiters: &Arc<Waiters>) {
    let view = Arc::clone(view);
    let waiters = Arc::clone(waiters);
    let look = move || {
        let txids: Vec<Txid> = waiters.by_txid.iter().map(|entry| *entry.key()).collect();
        for txid in txids {
            if let Some(outcome) = view.outcome(&txid).filter(|outcome| is_terminal(&outcome.status)) {
                waiters.resolve(&txid, &outcome);
            }
        }
    };
    if let Err(error) = tokio::task::spawn_blocking(look).await {
        tracing::warn!(%error, "could not look up the transactions that clients wait for");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::engine::{Path, Status};

    #[test]
    fn exactly_the_waiters_of_a_transaction_are_woken() {
        let waiters = Arc::new(Waiters::default());
        let mut first = waiters.join(Txid([1; 32])).unwrap();
        let mut second = waiters.join(Txid([1; 32])).unwrap();
        let mut other = waiters.join(Txid([2; 32])).unwrap();
        waiters.resolve(&Txid([1; 32]), &Outcome::new(Status::Final(Path::Votes)));
        assert_eq!(first.outcome.try_recv().unwrap().status, Status::Final(Path::Votes));
        assert_eq!(second.outcome.try_recv().unwrap().status, Status::Final(Path::Votes));
        assert!(other.outcome.try_recv().is_err());
    }

    #[test]
    fn a_dropped_waiter_is_removed() {
        let waiters = Arc::new(Waiters::default());
        let first = waiters.join(Txid([1; 32])).unwrap();
        let second = waiters.join(Txid([1; 32])).unwrap();
        drop(first);
        assert_eq!((waiters.len(), waiters.by_txid.len()), (1, 1));
        drop(second);
        assert!(waiters.is_empty() && waiters.by_txid.is_empty());
    }
}
