//! Routes events to the subscribers of the addresses that they involve, so a payment costs the
//! same however many other addresses are watched.

use super::filter::{movement, transactions};
use crate::rpc::bounds::FOLLOWED_TRANSACTIONS_MAX;
use crate::view::{News, View};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, mpsc};
use tokio_util::sync::CancellationToken;

/// An event with its notifications for one address.
pub(super) type Routed = Arc<(News, Vec<Value>)>;
type Queues = HashMap<Owner, Vec<mpsc::Sender<Routed>>>;
/// The pool as of the last routed event. The view may be ahead.
type Bodies = HashMap<Txid, Arc<Transaction>>;

/// The queues of all address subscriptions.
#[derive(Debug, Default)]
pub(in crate::rpc) struct Router(Mutex<Queues>);

impl Router {
    fn queues(&self) -> MutexGuard<'_, Queues> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens a queue for all blocks and the payments of `owner`. It closes if an event is lost.
    pub(super) fn join(&self, owner: Owner) -> mpsc::Receiver<Routed> {
        let (sender, receiver) = mpsc::channel(FOLLOWED_TRANSACTIONS_MAX);
        self.queues().entry(owner).or_default().push(sender);
        receiver
    }

    /// Removes the queues of `owner` whose receivers are closed.
    pub(super) fn leave(&self, owner: &Owner) {
        retain(&mut self.queues(), owner, |queue| !queue.is_closed());
    }

    /// Routes events until `stop`.
    pub(in crate::rpc) async fn run(
        self: Arc<Self>,
        view: Arc<View>,
        mut news: broadcast::Receiver<News>,
        stop: CancellationToken,
    ) {
        let pool = || view.pool.iter().map(|entry| (*entry.key(), Arc::clone(&entry.transaction))).collect();
        let mut bodies: Bodies = pool();
        while let Some(item) = stop.run_until_cancelled(news.recv()).await {
            match item {
                Ok(news) => self.route(&news, &mut bodies),
                Err(RecvError::Lagged(_)) => {
                    self.queues().clear();
                    bodies = pool();
                }
                Err(RecvError::Closed) => return,
            }
        }
    }

    fn route(&self, news: &News, bodies: &mut Bodies) {
        let (mut queues, mut routed) = (self.queues(), HashMap::<Owner, Vec<Value>>::new());
        let mut note = |transaction: &Transaction, status: &Status| {
            for owner in watched_owners(transaction, &queues) {
                routed.entry(owner).or_default().extend(movement(transaction, &owner, status));
            }
        };
        match news {
            News::Admitted(transaction, admitted) => {
                bodies.insert(admitted.txid, Arc::clone(transaction));
                note(transaction, &admitted.conflict.map_or(Status::Pending, Status::Contested));
            }
            News::Status { txid, outcome, .. } => match &outcome.status {
                Status::Committed(_) => drop(bodies.remove(txid)), // reported with its block
                status @ Status::Rejected(_) => bodies.remove(txid).iter().for_each(|body| note(body, status)),
                status => bodies.get(txid).iter().for_each(|body| note(body, status)),
            },
            News::Block(block, _) => {
                for transaction in transactions(block) {
                    bodies.remove(&transaction.txid());
                    note(&transaction, &Status::Committed(block.block.header.height));
                }
                queues.keys().for_each(|owner| _ = routed.entry(*owner).or_default());
            }
            News::FinalityLost => {}
        }
        for (owner, notifications) in routed {
            let item = Arc::new((news.clone(), notifications));
            retain(&mut queues, &owner, |queue| queue.try_send(Arc::clone(&item)).is_ok());
        }
    }
}

/// Returns the payers and payees of a transaction that have subscribers.
fn watched_owners(transaction: &Transaction, queues: &Queues) -> BTreeSet<Owner> {
    if queues.is_empty() {
        return BTreeSet::new(); // saves hashing the signers
    }
    let payees = transaction.body.outputs.iter().map(|output| *output.lock.owner());
    let payers = transaction.body.signers.iter().map(Owner::from);
    payers.chain(payees).filter(|owner| queues.contains_key(owner)).collect()
}

fn retain(queues: &mut Queues, owner: &Owner, keep: impl FnMut(&mpsc::Sender<Routed>) -> bool) {
    let Some(list) = queues.get_mut(owner) else { return };
    list.retain(keep);
    if list.is_empty() {
        queues.remove(owner);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::engine::Admitted;
    use timecoin_protocol::hash::GenesisHash;
    use timecoin_testkit::{coin, genesis_output, key, spend};

    fn owner(number: usize) -> Owner {
        Owner::from(&key(2, number).public())
    }

    /// Returns the admission of a payment from owner 0 to owner 1, with change.
    fn admission() -> News {
        let (genesis, outputs) = (GenesisHash([1; 32]), [0, 1].map(|to| coin(&key(2, to).public(), 5_000)));
        let payment = spend([(genesis_output(&genesis, 0), 11_000)], outputs, "", &[&key(2, 0)], &genesis);
        let admitted = Admitted { txid: payment.txid(), fee: Amount(1_000), bytes: 200, conflict: None };
        News::Admitted(Arc::new(payment), admitted)
    }

    #[test]
    fn a_payment_reaches_payer_and_payee_once_and_no_other_queue() {
        let router = Router::default();
        let queues = [0, 1, 2].map(|number| router.join(owner(number)));
        router.route(&admission(), &mut Bodies::new());
        assert_eq!(queues.map(|mut queue| queue.try_recv().ok().map(|item| item.1.len())), [Some(1), Some(1), None]);
        (0..3).for_each(|number| router.leave(&owner(number)));
        assert!(router.queues().is_empty());
    }

    #[test]
    fn a_full_queue_is_closed_and_others_of_its_address_go_on() {
        let (router, news) = (Router::default(), admission());
        let (stalled, mut reading) = (router.join(owner(1)), router.join(owner(1)));
        for _ in 0..=FOLLOWED_TRANSACTIONS_MAX {
            assert!(!stalled.is_closed());
            router.route(&news, &mut Bodies::new());
            reading.try_recv().unwrap();
        }
        assert!(stalled.is_closed() && !reading.is_closed());
    }
}
