//! Delivers events to subscriptions. They are indexed by the address or txid that they watch, so a payment is looked
//! up once, instead of being tested against each subscription.

use super::filter::{Filter, Notification, Subject, movement, transactions};
use crate::mutex::lock;
use crate::rpc::bounds::FOLLOWED_TRANSACTIONS_MAX;
use crate::view::{Missed, Payments, Subscription, View, ViewEvent, parties};
use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::{Admitted, Status};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// The block or payment that an event is about. Queues hold this instead of the event, so a slow
/// client cannot keep whole blocks in memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::rpc) enum Trigger {
    Block(Height),
    Payment(Txid),
}

impl Trigger {
    pub(in crate::rpc) fn of(event: &ViewEvent) -> Option<Self> {
        match event {
            ViewEvent::Block(block, _) => Some(Self::Block(block.block.header.height)),
            ViewEvent::Admitted(_, Admitted { txid, .. }) | ViewEvent::Status { txid, .. } => {
                Some(Self::Payment(*txid))
            }
            ViewEvent::FinalityLost => None,
        }
    }
}

/// An event's notifications for one subject.
type Routed = (Trigger, Vec<Notification>);
type Bodies = HashMap<Txid, Arc<Transaction>>;

/// The queues of all routed subscriptions.
#[derive(Debug, Default)]
pub(in crate::rpc) struct Router(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    /// Subjects with the ids of their queues.
    routes: HashMap<Subject, BTreeSet<u64>>,
    /// Queues by id. One that loses an event is removed, which closes it.
    queues: HashMap<u64, mpsc::Sender<Arc<Routed>>>,
    last_id: u64,
    /// Number of routes of addresses. Without any, no payment's parties need to be looked up.
    address_routes: usize,
    /// The pool as of the last routed event, since a status does not name its addresses and the view may be
    /// ahead. The first subscriber to an address starts it. It never ends, or clients could have the pool
    /// copied again and again.
    bodies: Option<Bodies>,
    /// Number of events that wait to be routed.
    lag: usize,
}

/// The receiving end of one subscription. Dropping it removes its routes.
pub(in crate::rpc) struct Inbox {
    router: Arc<Router>,
    id: u64,
    subjects: Vec<Subject>,
    queue: mpsc::Receiver<Arc<Routed>>,
}

impl Inbox {
    /// Returns the next event, or `None` at a gap. Later events follow the gap.
    pub(in crate::rpc) async fn next(&mut self) -> Option<Routed> {
        let routed = self.queue.recv().await;
        if routed.is_none() {
            self.queue = lock(&self.router.0).open(self.id);
        }
        routed.map(Arc::unwrap_or_clone)
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        let mut table = lock(&self.router.0);
        table.queues.remove(&self.id);
        for subject in &self.subjects {
            let Entry::Occupied(mut ids) = table.routes.entry(*subject) else { continue };
            let was_routed = ids.get_mut().remove(&self.id);
            if ids.get().is_empty() {
                ids.remove();
            }
            table.address_routes -= usize::from(was_routed && matches!(subject, Subject::Address(_)));
        }
    }
}

impl Router {
    /// Returns the number of events by which the threads of these clients lag behind the driver.
    pub(in crate::rpc) fn lag(&self) -> usize {
        lock(&self.0).lag
    }

    /// Opens a queue for the events of `subjects`. It also gets the height of every block. `pool` returns the
    /// [`bodies`] of the view's pool.
    pub(in crate::rpc) fn join(self: &Arc<Self>, subjects: Vec<Subject>, pool: impl FnOnce() -> Bodies) -> Inbox {
        let mut table = lock(&self.0);
        table.last_id += 1;
        let id = table.last_id;
        for subject in &subjects {
            let is_new = table.routes.entry(*subject).or_default().insert(id);
            table.address_routes += usize::from(is_new && matches!(subject, Subject::Address(_)));
        }
        if table.address_routes > 0 {
            table.bodies.get_or_insert_with(pool);
        }
        Inbox { router: Arc::clone(self), id, subjects, queue: table.open(id) }
    }

    /// Routes events until `stop`.
    pub(in crate::rpc) async fn run(
        self: Arc<Self>,
        view: Arc<View>,
        subscription: Subscription,
        stop: CancellationToken,
    ) {
        while let Some(received) = stop.run_until_cancelled(subscription.next()).await {
            match received {
                Ok(events) => {
                    let mut table = lock(&self.0);
                    table.lag = subscription.waiting();
                    events.iter().for_each(|event| table.route(event));
                }
                Err(Missed(_)) => {
                    // Skip the backlog, or the next event would cause another lag.
                    subscription.drain(|_| {});
                    let mut table = lock(&self.0);
                    table.bodies = table.bodies.take().map(|_| bodies(&view.payments()));
                    table.queues.clear();
                    table.lag = 0;
                }
            }
        }
    }
}

pub(in crate::rpc) fn bodies(payments: &Payments) -> Bodies {
    payments.pool().map(|entry| (entry.admitted.txid, Arc::clone(&entry.transaction))).collect()
}

impl Table {
    fn open(&mut self, id: u64) -> mpsc::Receiver<Arc<Routed>> {
        let (sender, receiver) = mpsc::channel(FOLLOWED_TRANSACTIONS_MAX);
        self.queues.insert(id, sender);
        receiver
    }

    fn ids(&self, subject: Subject) -> impl Iterator<Item = u64> {
        self.routes.get(&subject).into_iter().flatten().copied()
    }

    fn is_watched(&self, subject: Subject) -> bool {
        self.routes.contains_key(&subject)
    }

    /// Applies an event to the bodies, and returns the payment whose status it changes, if that is known.
    fn follow(&mut self, event: &ViewEvent) -> Option<Arc<Transaction>> {
        let bodies = self.bodies.as_mut()?;
        match event {
            ViewEvent::Admitted(transaction, admitted) => drop(bodies.insert(admitted.txid, Arc::clone(transaction))),
            ViewEvent::Status { txid, outcome, .. } => match outcome.status {
                Status::Committed(_) => drop(bodies.remove(txid)), // reported with its block
                Status::Rejected(_) => return bodies.remove(txid),
                _ => return bodies.get(txid).cloned(),
            },
            ViewEvent::Block(_, delta) => delta.txids.iter().for_each(|txid| drop(bodies.remove(txid))),
            ViewEvent::FinalityLost => {}
        }
        None
    }

    fn route(&mut self, event: &ViewEvent) {
        let body = self.follow(event);
        if self.queues.is_empty() {
            return;
        }
        let Some(trigger) = Trigger::of(event) else { return };
        let mut deliveries = BTreeMap::new();
        if matches!(trigger, Trigger::Block(_)) {
            let height_alone = Arc::new((trigger, Vec::new()));
            deliveries.extend(self.queues.keys().map(|id| (*id, Arc::clone(&height_alone))));
        }
        for (subject, notifications) in self.notifications(event, body.as_deref()) {
            let routed = Arc::new((trigger, notifications));
            deliveries.extend(self.ids(subject).map(|id| (id, Arc::clone(&routed))));
        }
        for (id, routed) in deliveries {
            if self.queues.get(&id).is_some_and(|queue| queue.try_send(routed).is_err()) {
                self.queues.remove(&id);
            }
        }
    }

    /// Returns an event's notifications for the watched subjects. `body` is the payment of a status.
    fn notifications(&self, event: &ViewEvent, body: Option<&Transaction>) -> BTreeMap<Subject, Vec<Notification>> {
        let mut found = BTreeMap::<Subject, Vec<Notification>>::new();
        let mut note = |transaction: &Transaction, status: &Status| {
            for owner in self.watched_parties(transaction) {
                found.entry(Subject::Address(owner)).or_default().extend(movement(transaction, &owner, status));
            }
        };
        match event {
            ViewEvent::Admitted(transaction, admitted) => {
                note(transaction, &admitted.conflict.map_or(Status::Pending, Status::Contested));
            }
            ViewEvent::Status { txid, outcome, .. } => {
                body.into_iter().for_each(|body| note(body, &outcome.status));
                if self.is_watched(Subject::Payment(*txid)) {
                    found.insert(Subject::Payment(*txid), vec![Notification::finality(*txid, outcome)]);
                }
            }
            ViewEvent::Block(block, _) => {
                for transaction in transactions(block) {
                    note(&transaction, &Status::Committed(block.block.header.height));
                }
                if self.is_watched(Subject::Blocks) {
                    found.insert(Subject::Blocks, Filter::Blocks.select(event));
                }
            }
            ViewEvent::FinalityLost => {}
        }
        found
    }

    /// Returns the payers and payees of a transaction that have subscribers.
    fn watched_parties(&self, transaction: &Transaction) -> BTreeSet<Owner> {
        if self.address_routes == 0 {
            return BTreeSet::new(); // saves hashing the signers
        }
        parties(transaction).filter(|owner| self.is_watched(Subject::Address(*owner))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::Outcome;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::hash::GenesisHash;
    use timecoin_testkit::{coin, genesis_output, key, spend};

    fn address(number: usize) -> Vec<Subject> {
        vec![Subject::Address(Owner::from(&key(2, number).public()))]
    }

    /// Returns the admission of a payment from owner 0 to owner 1, with change.
    fn admission() -> ViewEvent {
        let (genesis, outputs) = (GenesisHash([1; 32]), [0, 1].map(|to| coin(&key(2, to).public(), 5_000)));
        let payment = spend([(genesis_output(&genesis, 0), 11_000)], outputs, "", &[&key(2, 0)], &genesis);
        let admitted = Admitted { txid: payment.txid(), fee: Amount(1_000), bytes: 200, conflict: None };
        ViewEvent::Admitted(Arc::new(payment), admitted)
    }

    #[test]
    fn a_payment_reaches_payer_and_payee_once_and_no_other_queue() {
        let router = Arc::new(Router::default());
        let inboxes =
            [address(0), address(1), address(2), vec![Subject::Blocks]].map(|one| router.join(one, Bodies::new));
        lock(&router.0).route(&admission());
        let counts = inboxes.map(|mut inbox| inbox.queue.try_recv().ok().map(|item| item.1.len()));
        assert_eq!(counts, [Some(1), Some(1), None, None]);
        let table = lock(&router.0);
        assert!(table.routes.is_empty() && table.queues.is_empty());
    }

    #[test]
    fn the_first_subscriber_to_an_address_hears_of_a_payment_that_was_admitted_before() {
        let (router, event) = (Arc::new(Router::default()), admission());
        lock(&router.0).route(&event);
        let ViewEvent::Admitted(transaction, admitted) = event else { unreachable!() };
        let txid = admitted.txid;
        let mut inbox = router.join(address(1), || Bodies::from([(txid, transaction)]));
        lock(&router.0).route(&ViewEvent::Status {
            txid,
            outcome: Outcome::new(Status::Prepared),
            text: std::sync::OnceLock::new(),
        });
        assert_eq!(inbox.queue.try_recv().unwrap().0, Trigger::Payment(txid));
    }

    #[test]
    fn a_full_queue_is_closed_and_others_of_its_address_go_on() {
        let (router, event) = (Arc::new(Router::default()), admission());
        let (stalled, mut reading) = (router.join(address(1), Bodies::new), router.join(address(1), Bodies::new));
        for _ in 0..=FOLLOWED_TRANSACTIONS_MAX {
            assert!(!stalled.queue.is_closed());
            lock(&router.0).route(&event);
            reading.queue.try_recv().unwrap();
        }
        assert!(stalled.queue.is_closed() && !reading.queue.is_closed());
    }

    #[tokio::test]
    async fn a_gap_in_one_of_several_subjects_is_reported_and_all_continue() {
        let (router, txids) = (Arc::new(Router::default()), [Txid([1; 32]), Txid([2; 32])]);
        let mut inbox = router.join(txids.map(Subject::Payment).to_vec(), Bodies::new);
        let prepare = |txid| {
            let event =
                ViewEvent::Status { txid, outcome: Outcome::new(Status::Prepared), text: std::sync::OnceLock::new() };
            lock(&router.0).route(&event);
        };
        (0..=FOLLOWED_TRANSACTIONS_MAX).for_each(|_| prepare(txids[0]));
        assert!(inbox.queue.is_closed());
        while inbox.next().await.is_some() {}
        for txid in txids {
            prepare(Txid([3; 32]));
            prepare(txid);
            assert_eq!(inbox.queue.try_recv().unwrap().0, Trigger::Payment(txid));
        }
    }
}
