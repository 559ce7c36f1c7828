//! Programs that keep a wallet open, and make many calls on it at once.
//!
//! Two of them share a state directory and their ids, while a copy spends the coins that they remember. The oracle is
//! that each order is paid once, that a call which succeeds has the only payment of its order, and that no order waits
//! for a proof that nodes have pruned.

use super::host::Process;
use super::ledger::{Rules, TIME, own, pay};
use super::machines::{PAUSE_MS, WAIT, is_doubt, open};
use super::node::Mode;
use super::world::World;
use crate::{Error, Observer, Order, Paid, Wallet};
use futures::future::{Either, join, join_all, select};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Number of steps for each call within which a process may be killed.
const STEPS_PER_CALL: u64 = 70;
const MACHINE: &str = "first";

struct Crowd<'a> {
    world: &'a World,
    /// The orders, each with a memo of its own.
    orders: Vec<Order>,
    /// The result that a caller has got for each.
    results: RefCell<BTreeMap<usize, Txid>>,
}

/// The result that a program has saved. A crash can lose the return value of an order without an id ([`Wallet::pay`]).
#[derive(Default)]
struct Stored(Option<Txid>);

impl Observer for Stored {
    fn paid(&mut self, paid: &Paid) {
        self.0 = Some(paid.txid);
    }
}

fn order(number: usize) -> Order {
    Order { wait: 10 * WAIT, ..Order::new(Owner([9; 20]), Amount(TIME / 10)).with_memo(format!("call {number}")) }
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let coins = [1, 1, 3, 20][world.below(4) as usize];
    {
        let mut state = world.state();
        state.found(vec![pay(own(0), 100 * TIME); coins]);
        state.files.clear();
        state.nodes.iter_mut().for_each(|node| (node.mode, node.first_block) = (Mode::Honest, 1));
    }
    let mut crowd = Crowd { world, orders: Vec::new(), results: RefCell::default() };
    for _ in 0..=world.below(3) {
        world.state().is_calm = false;
        for _ in 0..2 + world.below(6) {
            let number = crowd.orders.len();
            let id = (!world.one_in(4)).then(|| format!("id {number}"));
            crowd.orders.push(Order { id, ..order(number) });
        }
        let has_rival = world.one_in(2);
        let rival = async {
            if has_rival {
                crowd.program(false).await;
            }
        };
        Box::pin(join(crowd.program(true), rival)).await;
        world.state().may_upgrade(4);
        if world.one_in(3) {
            crowd.spend_elsewhere().await;
        }
    }
    world.state().is_calm = true;
    for _ in 0..4 {
        world.sleep_ms(PAUSE_MS).await;
        crowd.program(true).await;
    }
    crowd.check();
    crowd.pay_after_pruning().await;
}

impl Crowd<'_> {
    /// Opens the wallet, and pays all orders without a result at once. Only one program owns those without an id.
    async fn program(&self, is_owner: bool) {
        let is_due =
            |at: &usize| !self.results.borrow().contains_key(at) && (is_owner || self.orders[*at].id.is_some());
        let due = Vec::from_iter((0..self.orders.len()).filter(is_due));
        let process = Process::start(self.world, STEPS_PER_CALL * (1 + due.len() as u64));
        let mut stores = Vec::from_iter(due.iter().map(|at| (*at, Stored::default())));
        let work = async {
            let Ok(wallet) = open(&process, MACHINE).await else { return };
            join_all(stores.iter_mut().map(|(at, stored)| self.call(&wallet, *at, stored))).await;
        };
        if process.run(600_000, work).await.is_none() {
            let without_ids = stores.iter().filter(|(at, _)| self.orders[*at].id.is_none());
            self.results.borrow_mut().extend(without_ids.filter_map(|(at, stored)| Some((*at, stored.0?))));
        }
    }

    async fn call(&self, wallet: &Wallet, at: usize, stored: &mut Stored) {
        let world = self.world;
        let mut order = self.orders[at].clone();
        let patience_ms = if world.state().mishap("call dropped", 5) { world.below(1_500) } else { 600_000 };
        let paying = async {
            match wallet.pay_observed(&order, stored).await {
                // The user knows that the copy pays no ids.
                Err(error) if is_doubt(&error) => {
                    order.again = true;
                    wallet.pay_observed(&order, stored).await
                }
                result => result,
            }
        };
        let Either::Left((result, _)) = select(Box::pin(paying), Box::pin(world.sleep_ms(patience_ms))).await else {
            return;
        };
        match result {
            Ok(paid) => {
                if paid.body.outputs.len() > 2 {
                    world.state().count("change split");
                }
                let first = *self.results.borrow_mut().entry(at).or_insert(paid.txid);
                world.check(first == paid.txid, || format!("call {at} has the results {first} and {}", paid.txid));
            }
            Err(error @ (Error::IdInUse(_) | Error::Input(_) | Error::AlreadyPaid(_) | Error::Build(_))) => {
                world.check(false, || format!("call {at} has failed: {error}"));
            }
            Err(error) => world.state().trace(|| format!("call {at}: {error}")),
        }
    }

    /// Lets a copy spend all coins, and return the money.
    async fn spend_elsewhere(&self) {
        let process = Process::start(self.world, u64::MAX >> 1);
        let all = Order { wait: WAIT, ..Order::everything(own(0)) };
        process.run(600_000, async { open(&process, "second").await?.pay(&all).await }).await;
    }

    fn check(&self) {
        let mut state = self.world.state();
        for at in 0..self.orders.len() {
            let memo = format!("call {at}");
            let paid = Vec::from_iter(state.ledger.with_memo(&memo).map(|done| done.transaction.txid()));
            let result = Vec::from_iter(self.results.borrow().get(&at).copied());
            state
                .check(paid.len() == 1 && paid == result, || format!("{memo} was paid by {paid:?}, not by {result:?}"));
        }
    }

    /// Checks that remembered coins stop no payment when no node can show any more how they were spent.
    async fn pay_after_pruning(&self) {
        let world = self.world;
        let id = (world.state().ledger.rules == Rules::Coins && world.one_in(2)).then(|| "last".to_owned());
        self.spend_elsewhere().await;
        world.sleep_ms(PAUSE_MS).await;
        {
            let mut state = world.state();
            let now_ms = state.now_ms();
            state.ledger.advance(now_ms);
            let tip = state.ledger.tip();
            state.nodes.iter_mut().for_each(|node| node.first_block = tip);
        }
        world.sleep_ms(PAUSE_MS).await;
        let last = Order { id, wait: Duration::from_secs(10), ..order(self.orders.len()) };
        let result = async { open(&Process::start(world, 1), MACHINE).await?.pay(&last).await }.await;
        world.check(result.is_ok(), || format!("a remembered coin has stopped a payment: {:?}", result.err()));
    }
}
