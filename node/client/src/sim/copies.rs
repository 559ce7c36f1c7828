//! Single payments of a wallet with [copies](super::machines), which repeat, race, cancel and publish each other's ids.
//!
//! - Each success names a final payment of that very order.
//! - An id with a coin is paid at most once, and never beside its cancellation. Nothing excuses that.
//! - An id without one is paid again only by a state whose user has accepted the first payment with `again`. Once a
//!   state that knows the id has published, not even that excuses it.
//! - A request is paid twice only if the wallet has warned.
//!
//! Transactions without id coins arrive between two steps, since no wallet can know of one that is still under way.

use super::host::Process;
use super::ledger::{KEYS, Rules, TIME, own, pay};
use super::machines::{
    self, Backup, PAUSE_MS, WAIT, WATCH_ONLY, has_coins, is_doubt, is_published, open, some_machine,
};
use super::world::{State, World};
use crate::chain::sending::is_cancellation;
use crate::keys::{Draft, Payment, has_id_coin};
use crate::payments::journal::Stage;
use crate::{Error, Observer, Order, Paid};
use futures::future::join;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Number of steps within which a process may be killed.
const STEPS: u64 = 160;

/// The output of a command.
struct Screen<'a> {
    /// The position of its order.
    order: usize,
    /// A rival may report an attempt before the command that sent it has ended.
    attempts: &'a RefCell<BTreeMap<Txid, Attempt>>,
    is_warned: bool,
    sent: Vec<Txid>,
}

impl Observer for Screen<'_> {
    fn warning(&mut self, _: &str) {
        self.is_warned = true;
    }

    fn sending(&mut self, transaction: &Transaction) {
        self.sent.push(transaction.txid());
        let attempt = Attempt { order: self.order, is_excused: false };
        self.attempts.borrow_mut().entry(transaction.txid()).or_insert(attempt);
    }
}

/// A fact about a state directory. It is kept as a file in there, so that it is restored and lost with the journal.
#[derive(Clone, Copy)]
enum Note {
    /// Its user has passed `again` while a transaction was final or under way.
    Accepted(Txid),
    /// It has reported the order at this position as paid or cancelled.
    Settled(usize),
}

impl Note {
    fn file(self, machine: &str) -> std::path::PathBuf {
        let name = match self {
            Self::Accepted(txid) => format!("accepted {txid}"),
            Self::Settled(order) => format!("settled {order}"),
        };
        Path::new(machine).join("notes").join(name)
    }

    fn write(self, state: &mut State, machine: &str) {
        state.files.insert(self.file(machine), String::new());
    }

    fn is_at(self, state: &State, machine: &str) -> bool {
        state.files.contains_key(&self.file(machine))
    }
}

/// An attempt that has left a machine.
struct Attempt {
    /// The position of its order.
    order: usize,
    /// Whether it may follow a payment of its order.
    is_excused: bool,
}

#[derive(Clone, Copy)]
enum Command<'a> {
    Pay,
    Cancel,
    /// Submits a file that was signed a while ago.
    Submit(&'a Draft),
}

struct Copies<'a> {
    world: &'a World,
    orders: Vec<Order>,
    attempts: RefCell<BTreeMap<Txid, Attempt>>,
    /// Signed files, each with the position of its order.
    files: RefCell<Vec<(usize, Draft)>>,
    /// The orders whose ids are published, each with the number of payments that it had by then.
    closed: RefCell<BTreeMap<usize, usize>>,
    /// The payments that a publishing state has accepted without knowing their ids.
    unpublished: RefCell<BTreeSet<Txid>>,
    /// Whether the user records a copy's payment under its id, and does not just pass `again`.
    is_careful: Cell<bool>,
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let coins = vec![pay(own(0), 100 * TIME); 1 + world.below(3) as usize];
    {
        let mut state = world.state();
        state.found(coins);
        state.files.clear();
        state.is_calm = state.one_in(3);
    }
    let (attempts, files, closed, unpublished, is_careful) = Default::default();
    let mut copies = Copies { world, orders: Vec::new(), attempts, files, closed, unpublished, is_careful };
    let mut backup = Backup::default();
    let steps = if world.state().ledger.rules == Rules::Upgraded { 9 } else { 6 };
    for _ in 0..steps {
        copies.is_careful.set(world.one_in(2));
        Box::pin(copies.act()).await;
        world.state().may_upgrade(3);
        copies.pause().await;
        backup.upset(world);
    }
    // Payments that a liar has held back arrive.
    world.state().skipped_ms += 4_000_000;
    copies.pause().await;
}

impl Copies<'_> {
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
        self.orders.push(Order { wait: WAIT, ..order });
        self.orders.len() - 1
    }

    async fn act(&mut self) {
        let world = self.world;
        let whole = Some(1 + world.below(3));
        let machine = some_machine(world);
        let has_coins = has_coins(&world.state());
        let may_publish = has_coins && world.state().ledger.rules == Rules::Upgraded && !is_published(&world.state());
        if may_publish && world.one_in(2) {
            return self.publish(machine).await;
        }
        let known = (!self.orders.is_empty()).then(|| world.below(self.orders.len() as u64) as usize);
        let files = self.files.borrow().len() as u64;
        let (order, command) = match (world.below(14), known) {
            (0..5, Some(order)) => (order, Command::Pay),
            (5, _) => {
                world.state().count("two at once");
                let [one, other] = [self.order(whole), self.order(whole)];
                return self.race((one, Command::Pay), (other, Command::Pay)).await;
            }
            (6 | 7, _) => (self.order(None), Command::Pay),
            (8, _) if has_coins => {
                world.state().count("one id at once");
                let order = self.order(whole);
                let rival = if world.one_in(3) { Command::Cancel } else { Command::Pay };
                return self.race((order, Command::Pay), (order, rival)).await;
            }
            (9 | 10, Some(order)) if self.orders[order].id.is_some() => (order, Command::Cancel),
            (11, _) if files > 0 => {
                let (order, file) = self.files.borrow()[world.below(files) as usize].clone();
                return self.carry_out(order, machine, Command::Submit(&file)).await;
            }
            _ => (self.order(whole), Command::Pay),
        };
        self.carry_out(order, machine, command).await;
    }

    async fn race(&self, one: (usize, Command<'_>), other: (usize, Command<'_>)) {
        Box::pin(join(self.carry_out(one.0, "first", one.1), self.carry_out(other.0, "second", other.1))).await;
    }

    fn payments(&self, order: usize) -> Vec<Transaction> {
        self.finals(order).into_iter().filter(|done| !is_cancellation(&done.body)).collect()
    }

    /// Returns the final payments and cancellations of an order, oldest first.
    fn finals(&self, order: usize) -> Vec<Transaction> {
        let (state, attempts) = (self.world.state(), self.attempts.borrow());
        let is_its = |done: &&Transaction| attempts.get(&done.txid()).is_some_and(|attempt| attempt.order == order);
        state.ledger.finals.iter().map(|done| &done.transaction).filter(is_its).cloned().collect()
    }

    /// Notes that the user of a machine passes `again`. That also covers what a rival sends while the command runs.
    fn accept_all(&self, machine: &str) {
        let mut state = self.world.state();
        for txid in state.ledger.known(|_| true) {
            Note::Accepted(txid).write(&mut state, machine);
        }
    }

    /// Returns whether a machine has been told to overlook every payment of an id.
    fn may_overlook(&self, payments: &[Transaction], machine: &str) -> bool {
        let state = self.world.state();
        let is_accepted = |paid: &Transaction| {
            Note::Accepted(paid.txid()).is_at(&state, machine) || self.unpublished.borrow().contains(&paid.txid())
        };
        state.ledger.rules != Rules::Coins && payments.iter().all(|paid| !has_id_coin(&paid.body) && is_accepted(paid))
    }

    /// Handles a doubt as the manual says. Returns whether the next try has `again`.
    async fn resolve(&self, doubt: &Error, machine: &str) -> bool {
        let is_allowed = self.world.state().ledger.rules != Rules::Coins;
        self.world.check(is_allowed, || format!("a doubt although all ids have coins: {doubt}"));
        self.world.state().count("stopped by a copy");
        let Error::PaidByCopy(txid) = *doubt else { return true };
        let order = self.attempts.borrow().get(&txid).map(|attempt| &self.orders[attempt.order]);
        let Some(order) = order.filter(|order| order.id.is_some() && self.is_careful.get()) else { return true };
        let process = Process::start(self.world, STEPS);
        let result =
            process.run(600_000, Box::pin(async { open(&process, machine).await?.adopt(order, txid).await })).await;
        if let Some(Ok(())) = result {
            self.world.state().count("adopted");
        }
        false
    }

    async fn carry_out(&self, order: usize, machine: &str, command: Command<'_>) {
        let earlier = self.payments(order);
        let is_id = self.orders[order].id.is_some();
        // `again` never overrides an id that is known to be used.
        let mut again = is_id && self.world.one_in(8);
        for _ in 0..3 {
            // A file may be submitted through a wallet that has not drafted it.
            let submitter = if machine == WATCH_ONLY { some_machine(self.world) } else { machine };
            if again {
                [machine, submitter].into_iter().for_each(|machine| self.accept_all(machine));
            }
            let may_overlook = self.may_overlook(&earlier, machine) || self.may_overlook(&earlier, submitter);
            let recorder = (machine == submitter).then_some(machine);
            let process = Process::start(self.world, STEPS);
            let mut screen = Screen { order, attempts: &self.attempts, is_warned: false, sent: Vec::new() };
            let wanted = Order { again, ..self.orders[order].clone() };
            let work = self.command(&process, [machine, submitter], (order, &wanted), command, &mut screen);
            let result = process.run(600_000, Box::pin(work)).await;
            self.world.state().trace(|| {
                let result =
                    result.as_ref().map(|result| result.as_ref().map(|paid| paid.as_ref().map(|paid| paid.txid)));
                let name = match command {
                    Command::Pay => "pay",
                    Command::Cancel => "cancel",
                    Command::Submit(_) => "submit",
                };
                format!("order {order} at {machine}, {submitter}: {name}, again: {again}: {result:?}")
            });
            if again {
                [machine, submitter].into_iter().for_each(|machine| self.accept_all(machine));
            }
            if screen.is_warned {
                self.world.state().count("warned");
            }
            for txid in &screen.sent {
                let mut attempts = self.attempts.borrow_mut();
                let attempt = attempts.get_mut(txid).unwrap();
                attempt.is_excused |= if is_id { may_overlook && !earlier.is_empty() } else { screen.is_warned };
                self.world.check(attempt.order == order, || format!("{txid} was built for two orders"));
            }
            match result {
                Some(Ok(Some(Paid { txid, .. }))) => {
                    return self.check_result(order, txid, matches!(command, Command::Cancel), recorder);
                }
                Some(Err(Error::AlreadyPaid(txid))) => return self.check_result(order, txid, false, recorder),
                Some(Err(Error::Cancelled(txid))) => return self.check_result(order, txid, true, recorder),
                Some(Err(Error::IdInUse(_))) => {
                    return self.world.check(false, || format!("the id of order {order} is called another's"));
                }
                Some(Err(Error::IdUsed { .. })) => return self.world.state().count("outcome of an id unknown"),
                Some(Err(doubt)) if is_doubt(&doubt) => again = Box::pin(self.resolve(&doubt, machine)).await,
                _ => return,
            }
        }
    }

    /// Checks that a reported transaction is the order's own final payment, or else its cancellation. The journal of
    /// `recorder` has it from now on.
    fn check_result(&self, order: usize, txid: Txid, is_cancelled: bool, recorder: Option<&str>) {
        let is_it = |done: &Transaction| done.txid() == txid && is_cancellation(&done.body) == is_cancelled;
        let is_own = self.finals(order).iter().any(is_it);
        let mut state = self.world.state();
        let outcome = if is_cancelled { "id cancelled" } else { "order paid" };
        state.count(outcome);
        state.check(is_own, || format!("order {order} is wrongly reported with {txid}: {outcome}"));
        if let Some(machine) = recorder {
            Note::Settled(order).write(&mut state, machine);
        }
    }

    /// Returns the final payment or cancellation, or `None` if a file was signed and put aside.
    async fn command(
        &self,
        process: &Process,
        [machine, submitter]: [&str; 2],
        (position, order): (usize, &Order),
        command: Command<'_>,
        screen: &mut Screen<'_>,
    ) -> Result<Option<Paid>, Error> {
        let wallet = open(process, machine).await?;
        let id = order.id.as_deref().unwrap_or_default();
        let options = machines::options(order.again);
        if let Command::Cancel = command
            && let Some(txid) = wallet.ensure_may_cancel(id, true).await?
        {
            return Err(Error::Cancelled(txid));
        }
        let mut draft = match (command, machine) {
            (Command::Submit(file), _) => file.clone(),
            (Command::Pay, WATCH_ONLY) => wallet.draft(order, screen).await?,
            (Command::Cancel, WATCH_ONLY) => wallet.draft(&Order::cancellation(id, &options), screen).await?,
            (Command::Pay, _) => return wallet.pay_observed(order, screen).await.map(Some),
            (Command::Cancel, _) => return wallet.cancel_id(id, &options, screen).await.map(Some),
        };
        draft.sign(&KEYS[..1]);
        if order.id.is_some() && matches!(command, Command::Pay) {
            self.files.borrow_mut().push((position, draft.clone()));
            if self.world.one_in(3) {
                return Ok(None);
            }
        }
        let paid = open(process, submitter).await?.submit_checked(&draft, order.again, WAIT, screen).await?.remove(0);
        if wallet.unfinished().await?.iter().any(|listed| listed.txid == paid.txid && listed.stage == Stage::Proved) {
            wallet.forget(paid.txid).await?;
            self.world.state().count("final and forgotten");
            if order.id.is_some() {
                let repeated = wallet.draft(&Order { again: true, ..order.clone() }, screen).await;
                self.world.check(repeated.is_err(), || format!("{} has lost its id", paid.txid));
            }
        }
        Ok(Some(paid))
    }

    async fn publish(&self, machine: &str) {
        let mut again = false;
        for _ in 0..4 {
            if again {
                self.accept_all(machine);
            }
            let process = Process::start(self.world, 2 * STEPS);
            let work = async { machines::publish(&open(&process, machine).await?, again).await };
            let result = process.run(600_000, Box::pin(work)).await;
            self.world.state().trace(|| format!("publication at {machine}, again: {again}: {result:?}"));
            match result {
                Some(Err(doubt)) if is_doubt(&doubt) => again = Box::pin(self.resolve(&doubt, machine)).await,
                _ => break,
            }
        }
        self.pause().await;
        if !is_published(&self.world.state()) {
            return;
        }
        self.world.state().count("published");
        for order in (0..self.orders.len()).filter(|order| self.orders[*order].id.is_some()) {
            let payments = self.payments(order);
            let is_known = Note::Settled(order).is_at(&self.world.state(), machine);
            if is_known || !payments.is_empty() && !self.may_overlook(&payments, machine) {
                self.closed.borrow_mut().entry(order).or_insert(payments.len());
            } else {
                self.unpublished.borrow_mut().extend(payments.iter().map(Transaction::txid));
            }
        }
    }

    /// Lets transactions arrive, and checks the ledger.
    async fn pause(&self) {
        self.world.sleep_ms(PAUSE_MS).await;
        let now_ms = self.world.state().now_ms();
        self.world.state().ledger.advance(now_ms);
        for order in 0..self.orders.len() {
            let payments = self.payments(order);
            let finals = self.finals(order);
            let mut after_payment = finals.iter().skip_while(|done| is_cancellation(&done.body)).skip(1);
            let is_excused = after_payment.all(|done| self.attempts.borrow()[&done.txid()].is_excused);
            self.world.check(is_excused, || format!("order {order} was paid twice, or paid and then cancelled"));
            // A cancellation from before rule set 5 binds only the state that has it.
            let has_only_coins = self.world.state().ledger.rules == Rules::Coins;
            let binds = |done: &Transaction| is_cancellation(&done.body) && (has_only_coins || has_id_coin(&done.body));
            let is_kept = finals.iter().skip_while(|done| !binds(done)).all(|done| is_cancellation(&done.body));
            self.world.check(is_kept, || format!("order {order} was paid after its cancellation"));
            let is_late = self.closed.borrow().get(&order).is_some_and(|count| payments.len() > *count);
            self.world.check(!is_late, || format!("order {order} was paid after its publication"));
        }
    }
}
