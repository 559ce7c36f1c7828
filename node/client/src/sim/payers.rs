//! People and programs that pay from the wallet, and do what the manual says when a command fails.

use super::host::Process;
use super::ledger::{IN_POOL, KEYS, Rules, TIME, own};
use super::world::World;
use crate::chain::sending::is_cancellation;
use crate::keys::Payment;
use crate::{Chain, Error, Observer, Order, Paid, Trust, Wallet};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Number of steps within which a paying process may be killed.
const STEPS: u64 = 90;
/// The amount of the payment that is refunded.
pub const REFUNDABLE: u64 = 10 * TIME;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// A plain payment by a copy of the wallet, with its own state directory.
    Copy,
    /// The same plain order on several occasions.
    Rent,
    /// A list whose rows are in another order at each try.
    Payroll,
    /// Equal contents under one of several ids.
    Id(u64),
    /// An id that is signed elsewhere.
    Draft,
    Link,
    /// A payment to the wallet's own deposit address.
    Internal,
    /// Whole TIME of a payment, or its rest. The flag forces it.
    Refund(Txid, Option<u64>, bool),
}

/// One wish to pay.
#[derive(Clone, Debug)]
pub struct Wish {
    pub kind: Kind,
    pub memo: String,
    pub units: u64,
    /// The number that tells it from other wishes. Several processes may have the same wish.
    pub number: u64,
    /// The date from which it may be paid.
    pub since_ms: u64,
    /// Whether the user adds `--again`, since an earlier occasion was paid, or an id without a coin is in doubt.
    pub again: bool,
}

/// The results that users have seen.
#[derive(Default)]
pub struct Books {
    /// The wish that each payment was reported for.
    pub paid: BTreeMap<Txid, u64>,
    /// Payments that were printed by a process that was then killed, with the other attempts that their users know.
    printed: Vec<Txid>,
    /// The attempts that failures have named, each with the number of its wish.
    named: Vec<(u64, Txid)>,
    /// The attempts that left for each wish.
    sent: BTreeMap<Txid, u64>,
    /// The contents of those attempts.
    bodies: BTreeMap<Txid, Transaction>,
    /// Memos of the wishes that were cancelled.
    pub cancelled: Vec<String>,
    /// Units of forced refunds that were asked for.
    pub forced: u64,
}

/// The standard output of a command.
struct Screen<'a> {
    process: &'a Process,
    books: &'a RefCell<Books>,
    number: u64,
    printed: Option<Paid>,
}

impl Observer for Screen<'_> {
    fn merged(&mut self, _: &Paid, _: Amount, _: Amount) {
        self.process.world.state().count("merged");
    }

    fn sending(&mut self, transaction: &Transaction) {
        self.books.borrow_mut().sent.entry(transaction.txid()).or_insert(self.number);
        self.books.borrow_mut().bodies.insert(transaction.txid(), transaction.clone());
    }

    fn paid(&mut self, paid: &Paid) {
        self.printed = self.process.step().then(|| paid.clone());
    }
}

async fn open(process: &Process, state: &str) -> Result<Wallet, Error> {
    let trust = Trust { file: Some(Path::new(state).join("trust.json")), ..Trust::default() };
    Wallet::new(Chain::connect(process.client(), trust).await?, KEYS[..2].to_vec(), Some(state.as_ref()))
}

impl Wish {
    async fn order(&self, wallet: &Wallet, world: &World) -> Result<Order, Error> {
        let (to, amount) = (Owner([9; 20]), Amount(self.units));
        let mut order = match self.kind {
            Kind::Plain | Kind::Copy | Kind::Rent => Order::new(to, amount),
            Kind::Id(id) => Order::new(to, amount).with_id(format!("id {id}")),
            Kind::Draft => Order::new(to, amount).with_id(&self.memo),
            Kind::Internal => Order::new(own(1), amount),
            Kind::Link => Order::once(Payment { to, amount, memo: Vec::new() }),
            Kind::Payroll => {
                let first = world.below(3) as u8;
                Order::many((0..3).map(|row| (Owner([10 + (first + row) % 3; 20]), amount)))
            }
            Kind::Refund(txid, part, _) => wallet.refund(txid, part.map(|whole| Amount(whole * TIME))).await?,
        }
        .with_memo(self.memo.as_str());
        order.again = self.again || matches!(self.kind, Kind::Refund(.., true));
        order.rest = matches!(self.kind, Kind::Refund(_, None, _));
        let mut state = world.state();
        let may_skip_wait = matches!(self.kind, Kind::Link | Kind::Id(_) | Kind::Rent);
        order.wait = Duration::from_secs(if may_skip_wait && state.mishap("no wait", 4) { 0 } else { 3 });
        order.fee_rate = state.mishap("another fee rate", 5).then_some(2);
        Ok(order)
    }

    /// Runs the command once. Returns its result, or `None` if it showed none.
    async fn command(&self, world: &World, books: &RefCell<Books>) -> Option<Result<Paid, Error>> {
        let process = Process::start(world, STEPS);
        let mut screen = Screen { process: &process, books, number: self.number, printed: None };
        // A program with a timeout drops the future, and sees only what it returns.
        let timeout_ms = if world.state().mishap("impatient", 6) { 200 + world.below(700) } else { 600_000 };
        let work = async {
            let wallet = open(&process, if self.kind == Kind::Copy { "copy" } else { "state" }).await?;
            let order = self.order(&wallet, world).await?;
            if self.kind != Kind::Draft {
                let earlier = self.attempts(&books.borrow());
                return wallet
                    .pay_observed(&order, &mut screen)
                    .await
                    .inspect_err(|error| self.check_failure(world, error, &earlier));
            }
            let mut draft = wallet.draft(&order, &mut screen).await?;
            draft.sign(&KEYS[..2]);
            Ok(wallet.submit_checked(&draft, order.again, order.wait, &mut screen).await?.remove(0))
        };
        let returned = process.run(timeout_ms, work).await;
        // A killed process has left its output.
        let was_killed_after_printing = screen.printed.is_some() && returned.is_none() && !process.step();
        let printed = if was_killed_after_printing { screen.printed } else { None };
        let books = &mut *books.borrow_mut();
        if let Some(Err(Error::NotFinal { txid, .. })) = returned {
            books.named.push((self.number, txid));
        }
        if let Some(paid) = &printed {
            let earlier = books.named.iter().filter(|(number, _)| *number == self.number).map(|(_, txid)| *txid);
            books.printed.extend(earlier.chain([paid.txid]));
        }
        returned.or(printed.map(Ok))
    }

    /// Tries to pay once, and checks the result. Returns whether the wish is settled.
    pub async fn attempt(&mut self, world: &World, books: &RefCell<Books>) -> bool {
        let was_printed = books.borrow().printed.clone();
        let result = Box::pin(self.command(world, books)).await;
        world.state().trace(|| {
            format!(
                "{self:?}: {:?}",
                result.as_ref().map(|result| result.as_ref().map(|paid| (paid.txid, paid.proven.is_some())))
            )
        });
        match result {
            // The user knows this txid from a command that was killed after printing it.
            Some(Ok(paid)) if paid.earlier && self.kind == Kind::Rent && was_printed.contains(&paid.txid) => false,
            Some(Ok(paid)) if paid.proven.is_none() => self.kind == Kind::Rent,
            Some(Ok(paid)) => {
                self.check_success(world, &mut books.borrow_mut(), &paid);
                true
            }
            Some(Err(Error::AlreadyPaid(txid))) => self.accept_earlier(world, &mut books.borrow_mut(), txid),
            // The user knows that the copy pays no ids.
            Some(Err(error @ (Error::PaidByCopy(_) | Error::Unaccounted(_)))) => {
                let may_doubt =
                    matches!(self.kind, Kind::Id(_) | Kind::Draft) && world.state().ledger.rules != Rules::Coins;
                world.check(may_doubt, || format!("{self:?} is in doubt: {error}"));
                self.again = true;
                false
            }
            // A cancellation has won after its command was killed.
            Some(Err(Error::Cancelled(txid))) => {
                let mut state = world.state();
                let is_true = state.ledger.find(txid).is_some_and(|done| is_cancellation(&done.transaction.body));
                state.check(is_true && self.kind == Kind::Draft, || format!("{self:?} is called cancelled by {txid}"));
                books.borrow_mut().cancelled.push(self.memo.clone());
                true
            }
            Some(Err(Error::Unfinished { txid, .. })) if matches!(self.kind, Kind::Refund(..)) => {
                cancel(world, |_| Some(txid)).await;
                false
            }
            Some(Err(error @ (Error::IdInUse(_) | Error::Input(_) | Error::Usage { .. } | Error::File(_)))) => {
                world.check(false, || format!("{self:?} failed: {error}"));
                false
            }
            _ if matches!(self.kind, Kind::Plain | Kind::Draft) && world.state().mishap("cancel tried", 4) => {
                let is_cancelled = cancel(world, |(txid, memo)| (memo == self.memo.as_bytes()).then_some(txid)).await;
                if is_cancelled {
                    books.borrow_mut().cancelled.push(self.memo.clone());
                }
                is_cancelled
            }
            _ => false,
        }
    }

    /// Returns the attempts that have left for this wish, with its present amount.
    fn attempts(&self, books: &Books) -> Vec<Transaction> {
        let sent = books.bodies.values().filter(|attempt| books.sent[&attempt.txid()] == self.number);
        let has_amount =
            |attempt: &&Transaction| self.units == 0 || attempt.body.outputs[0].amount.units() == self.units;
        sent.filter(has_amount).cloned().collect()
    }

    /// Checks that a program may book the order as failed, unless the error names a payment.
    fn check_failure(&self, world: &World, error: &Error, earlier: &[Transaction]) {
        let mut state = world.state();
        match error {
            Error::NotFinal { reason, .. } if reason.contains("an earlier one") => return state.count("retry failed"),
            Error::NotFinal { .. } | Error::Unfinished { .. } | Error::IdUsed { .. } => return,
            Error::AlreadyPaid(_) | Error::PartlyPaid { .. } | Error::PaidByCopy(_) => return,
            _ => {}
        }
        for attempt in earlier {
            let is_live = attempt.body.outpoints().all(|coin| state.ledger.unspent(coin, IN_POOL).is_some());
            let has_paid = matches!(self.kind, Kind::Id(_) | Kind::Link) && state.ledger.find(attempt.txid()).is_some();
            state.check(!is_live && !has_paid, || {
                format!("{self:?} has failed without naming {}: {error}", attempt.txid())
            });
        }
    }

    fn check_success(&self, world: &World, books: &mut Books, paid: &Paid) {
        let mut state = world.state();
        state.count(if paid.earlier { "paid earlier" } else { "paid" });
        let done = state.ledger.find(paid.txid).map(|done| (done.transaction.body.clone(), done.time_ms));
        let is_own = done.is_some_and(|(body, time_ms)| {
            let units = body.outputs[0].amount.units();
            let is_due = units == self.units || matches!(self.kind, Kind::Refund(_, None, _));
            is_due && body.memo == self.memo.as_bytes() && time_ms >= self.since_ms
        });
        let number = *books.paid.entry(paid.txid).or_insert(self.number);
        state.check(is_own && number == self.number, || {
            format!("success for {self:?} with {}, which is not its payment", paid.txid)
        });
    }

    /// Handles "already paid". Returns whether that settles the wish.
    fn accept_earlier(&mut self, world: &World, books: &mut Books, txid: Txid) -> bool {
        let mut state = world.state();
        let is_true = state.ledger.with_memo(&self.memo).any(|done| done.transaction.txid() == txid);
        state.check(is_true, || format!("{self:?} is called paid by {txid}, which is not final"));
        if self.kind != Kind::Rent {
            return true;
        }
        state.count("stale");
        // The user looks the txid up, and learns which month it has paid.
        let is_own = books.sent.get(&txid) == Some(&self.number)
            && *books.paid.entry(txid).or_insert(self.number) == self.number;
        self.again = !is_own;
        is_own
    }

    /// Repeats a paid id, with its own contents and with others.
    pub async fn repeat(&self, world: &World, books: &RefCell<Books>) {
        self.clone().attempt(world, books).await;
        let other = Self { units: self.units + 1, ..self.clone() };
        let result = Box::pin(other.command(world, books)).await;
        world.check(!matches!(result, Some(Ok(_))), || format!("{other:?} succeeded under the id of another order"));
    }
}

/// Cancels the first unfinished payment that `choose` picks by txid and memo. Returns whether that
/// was reported as done.
async fn cancel(world: &World, choose: impl Fn((Txid, &[u8])) -> Option<Txid>) -> bool {
    let process = Process::start(world, STEPS);
    let work = async {
        let wallet = open(&process, "state").await.ok()?;
        let txid = wallet.unfinished().await.ok()?.iter().find_map(|payment| choose((payment.txid, &payment.memo)))?;
        wallet.cancel(txid, None, Duration::from_secs(3)).await.ok()
    };
    let is_cancelled = process.run(600_000, work).await.flatten().is_some();
    if is_cancelled {
        world.state().count("cancelled");
    }
    is_cancelled
}
