//! A wallet with copies: two machines and a watch-only copy, whose states are restored or lost.
//!
//! An id or a request is paid twice only if the wallet has warned, or a node lacks the block of the id's
//! payment. Each success is a payment of its own, unless two copies drew the same salt (`WALLETS.md`).
//! Transactions arrive between two steps, since no wallet can know of one that is still under way.

use super::host::Process;
use super::ledger::{KEYS, Ledger, TIME, own, pay};
use super::node::Mode;
use super::world::World;
use crate::codec::from_hex;
use crate::keys::Payment;
use crate::payments::journal::Stage;
use crate::payments::payer::SALTS;
use crate::{Chain, Error, Observer, Order, Paid, Trust, Wallet};
use futures::future::join;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// The state directories.
const MACHINES: [&str; 3] = ["first", "second", WATCH_ONLY];
const WATCH_ONLY: &str = "twin";
/// Number of steps within which a process may be killed.
const STEPS: u64 = 90;
/// Pause between two steps, in milliseconds. Slow transactions take less.
const PAUSE_MS: u64 = 12_000;

/// The output of a command.
#[derive(Default)]
struct Screen {
    is_warned: bool,
    sent: Vec<Txid>,
}

impl Observer for Screen {
    fn warning(&mut self, _: &str) {
        self.is_warned = true;
    }

    fn sending(&mut self, transaction: &Transaction) {
        self.sent.push(transaction.txid());
    }
}

/// An attempt that has left a machine.
struct Attempt {
    /// The position of its order.
    order: usize,
    /// Another order for which a copy has built the same transaction, since it drew the same salt. Each copy
    /// then takes it for its own order's, and sees no payment of the other order.
    equal_order: Option<usize>,
    /// Whether it may be a second payment.
    is_excused: bool,
}

struct Copies<'a> {
    world: &'a World,
    orders: Vec<Order>,
    attempts: RefCell<BTreeMap<Txid, Attempt>>,
    /// The salts that the commands of each order have drawn.
    salts: RefCell<BTreeMap<usize, BTreeSet<u64>>>,
    backup: BTreeMap<PathBuf, String>,
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let coins = vec![pay(own(0), 100 * TIME); 1 + world.below(3) as usize];
    {
        let mut state = world.state();
        state.ledger = Ledger::new(1_000, coins);
        state.files.clear();
        state.is_calm = state.one_in(3);
    }
    let mut copies = Copies {
        world,
        orders: Vec::new(),
        attempts: RefCell::default(),
        salts: RefCell::default(),
        backup: BTreeMap::new(),
    };
    for _ in 0..6 {
        copies.pay_something().await;
        world.sleep_ms(PAUSE_MS).await;
        copies.check_ledger();
        copies.upset();
    }
}

async fn open(process: &Process, machine: &str) -> Result<Wallet, Error> {
    let chain = Chain::connect(process.client(), Trust::default()).await?;
    match machine {
        WATCH_ONLY => Wallet::watch_only(chain, vec![KEYS[0].public()], 1, Some(machine.as_ref())),
        _ => Wallet::new(chain, KEYS[..1].to_vec(), Some(machine.as_ref())),
    }
}

impl Copies<'_> {
    fn machine(&self) -> &'static str {
        MACHINES[self.world.below(3) as usize]
    }

    /// Adds an id of this many TIME, or else a request. Returns its position.
    fn order(&mut self, whole: Option<u64>) -> usize {
        let name = format!("order {}", self.orders.len());
        let to = Owner([9; 20]);
        let order = match whole {
            Some(whole) => Order::new(to, Amount(whole * TIME)).with_id(name),
            None => {
                let since_ms = if self.world.one_in(3) { 0 } else { self.world.state().now_ms() };
                Order { since_ms, ..Order::once(Payment { to, amount: Amount(TIME), memo: name.into() }) }
            }
        };
        self.orders.push(Order { wait: Duration::from_secs(3), ..order });
        self.orders.len() - 1
    }

    async fn pay_something(&mut self) {
        let whole = Some(1 + self.world.below(3));
        let order = match self.world.below(10) {
            0..5 if !self.orders.is_empty() => self.world.below(self.orders.len() as u64) as usize,
            5 => {
                self.world.state().count("two at once");
                let [one, other] = [self.order(whole), self.order(whole)];
                let common_salt = self.world.one_in(8).then(|| self.world.below(SALTS));
                self.world.state().common_salt = common_salt;
                Box::pin(join(self.pay(one, "first"), self.pay(other, "second"))).await;
                self.world.state().common_salt = None;
                self.note_saved_twin(one, "first", other);
                self.note_saved_twin(other, "second", one);
                return;
            }
            6 | 7 => self.order(None),
            _ => self.order(whole),
        };
        self.pay(order, self.machine()).await;
    }

    /// Notes that the command of `order` has saved the transaction that its `rival` has sent, with the same salt. If it
    /// was killed before sending, only its journal shows that.
    fn note_saved_twin(&self, order: usize, machine: &str, rival: usize) {
        let (state, salts) = (self.world.state(), self.salts.borrow());
        let lines = state.files.iter().filter(|(path, _)| path.starts_with(machine)).flat_map(|(_, text)| text.lines());
        for saved in lines.filter_map(from_hex::<Transaction>) {
            if let Some(attempt) = self.attempts.borrow_mut().get_mut(&saved.txid())
                && attempt.order == rival
                && !salts[&rival].is_disjoint(&salts[&order])
            {
                attempt.equal_order = Some(order);
            }
        }
    }

    /// Returns the heights of the payments of an order alone, and whether each may be a second one.
    fn payments(&self, order: usize) -> Vec<(u64, bool)> {
        let (state, attempts) = (self.world.state(), self.attempts.borrow());
        let all =
            state.ledger.finals.iter().filter_map(|done| Some((done.height, attempts.get(&done.transaction.txid())?)));
        all.filter(|(_, attempt)| attempt.order == order && attempt.equal_order.is_none())
            .map(|(height, attempt)| (height, attempt.is_excused))
            .collect()
    }

    async fn pay(&self, order: usize, machine: &str) {
        let earlier = self.payments(order);
        let first_block = self.world.state().nodes.iter().map(|node| node.first_block).max();
        let is_pruned = earlier.iter().any(|(height, _)| Some(*height) < first_block);
        for again in [false, true] {
            let (process, mut screen) = (Process::start(self.world, STEPS), Screen::default());
            let wanted = Order { again, ..self.orders[order].clone() };
            let result = process.run(600_000, self.command(&process, machine, &wanted, &mut screen)).await;
            let (mut state, mut attempts) = (self.world.state(), self.attempts.borrow_mut());
            state.trace(|| format!("order {order} at {machine}: {result:?}"));
            if screen.is_warned {
                state.count("warned");
            }
            let mut salts = self.salts.borrow_mut();
            salts.entry(order).or_default().extend(process.salts.lock().unwrap().iter());
            for txid in &screen.sent {
                let attempt = attempts.entry(*txid).or_insert(Attempt { order, equal_order: None, is_excused: false });
                attempt.is_excused |= screen.is_warned || is_pruned && wanted.id.is_some();
            }
            // A killed command may have saved an attempt that only the other copy has sent.
            let found = match &result {
                Some(Ok(Paid { txid, .. }) | Err(Error::AlreadyPaid(txid))) => Some(txid),
                _ => None,
            };
            for txid in screen.sent.iter().chain(found) {
                let Some(attempt) = attempts.get_mut(txid) else { continue };
                if attempt.order != order && !salts[&attempt.order].is_disjoint(&salts[&order]) {
                    attempt.equal_order = Some(order);
                    state.count("one transaction for two orders");
                }
            }
            match result {
                Some(Ok(Paid { txid, .. }) | Err(Error::AlreadyPaid(txid))) => {
                    let is_its = |attempt: &Attempt| attempt.order == order || attempt.equal_order == Some(order);
                    let is_own = state.ledger.find(txid).is_some() && is_its(&attempts[&txid]);
                    return state
                        .check(is_own, || format!("order {order} is called paid by {txid}, which is another's"));
                }
                // The user looks the payment up, and adds `--again` if it was for another order.
                Some(Err(Error::PaidByCopy(_))) if earlier.is_empty() => {}
                Some(Err(Error::PaidByCopy(_))) => return state.count("stopped by a copy"),
                _ => return,
            }
        }
    }

    async fn command(
        &self,
        process: &Process,
        machine: &str,
        order: &Order,
        screen: &mut Screen,
    ) -> Result<Paid, Error> {
        let wallet = open(process, machine).await?;
        if machine != WATCH_ONLY {
            return wallet.pay_observed(order, screen).await;
        }
        let mut draft = wallet.draft(order, screen).await?;
        draft.sign(&KEYS[..1]);
        // The file may be submitted through a wallet that has not drafted it.
        let paid = open(process, self.machine()).await?.submit(&draft, order.wait, screen).await?.remove(0);
        if wallet.unfinished().await?.iter().any(|listed| listed.txid == paid.txid && listed.stage == Stage::Proved) {
            wallet.forget(paid.txid).await?;
            self.world.state().count("final and forgotten");
            if order.id.is_some() {
                let repeated = wallet.draft(&Order { again: true, ..order.clone() }, screen).await;
                self.world.check(repeated.is_err(), || format!("{} has lost its id", paid.txid));
            }
        }
        Ok(paid)
    }

    fn check_ledger(&self) {
        let now_ms = self.world.state().now_ms();
        self.world.state().ledger.advance(now_ms);
        for order in 0..self.orders.len() {
            let is_excused = self.payments(order).iter().skip(1).all(|(_, is_excused)| *is_excused);
            self.world.check(is_excused, || format!("order {order} was paid twice without a warning"));
        }
    }

    /// Changes a state directory and a node.
    fn upset(&mut self) {
        let machine = self.machine();
        let mut state = self.world.state();
        match state.below(6) {
            0 => self.backup = state.files.clone(),
            1 | 2 => {
                state.files.retain(|path, _| !path.starts_with(machine));
                let saved = self.backup.clone().into_iter().filter(|(path, _)| path.starts_with(machine));
                state.files.extend(saved);
                state.count("restored");
            }
            3 => {
                state.files.retain(|path, _| !path.starts_with(machine));
                state.count("state lost");
            }
            _ => {}
        }
        let count = state.nodes.len() as u64;
        let (at, tip) = (state.below(count) as usize, state.ledger.tip());
        state.nodes[at].mode = Mode::Honest;
        match state.below(8) {
            0 => state.nodes[at].first_block = tip.max(1),
            1 => state.nodes[at].mode = Mode::Lagging(tip, true),
            2 => state.nodes[at].mode = Mode::Down,
            3 => state.nodes[at].first_block = 1,
            _ => {}
        }
    }
}
