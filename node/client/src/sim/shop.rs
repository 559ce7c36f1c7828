//! The receiving side: customers pay requests, the shop asks for their status, and a watcher reports.

use super::host::Process;
use super::ledger::{TIME, own};
use super::node::LAG_MS_MAX;
use super::world::World;
use crate::chain::history::{Extent, Query};
use crate::chain::watch::{Declined, Incoming, Watcher};
use crate::keys::PaymentRequest;
use crate::text::date;
use crate::{Chain, Error, Invoice, InvoiceState, Trust};
use futures::future::join;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::NetworkKind::Devnet;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// The address at which only a search of the whole wallet finds money.
pub const FAR: usize = 125;
/// The money at that address.
pub const FAR_UNITS: u64 = 500 * TIME;

pub struct Shop {
    world: World,
    /// Whether the watcher follows both addresses of the wallet, or only the second.
    pub follows_wallet: bool,
    /// Requests, each with the date of its payment.
    requests: RefCell<Vec<(Invoice, Option<u64>)>>,
    /// The units that the watcher has to report, by transaction.
    pub expected: RefCell<BTreeMap<Txid, u64>>,
    pub booked: RefCell<BTreeMap<Txid, u64>>,
}

impl Shop {
    pub fn new(world: &World) -> Self {
        let (requests, expected, booked) = Default::default();
        Self { world: world.clone(), follows_wallet: world.one_in(2), requests, expected, booked }
    }

    /// Lets a customer pay the deposit address.
    pub fn income(&self, units: u64, memo: &str) -> Txid {
        let mut state = self.world.state();
        let now_ms = state.now_ms();
        let txid = state.ledger.income(own(1), units, memo, now_ms);
        self.expected.borrow_mut().insert(txid, units);
        txid
    }

    /// Makes a request, which a customer may pay at once.
    pub fn sell(&self) {
        let reference = format!("order {}", self.requests.borrow().len());
        let request =
            PaymentRequest { to: own(1), network: Devnet, amount: Some(Amount(TIME)), reference, label: String::new() };
        let (lifetime, is_paid) = (self.world.one_in(2).then_some(Duration::from_secs(900)), !self.world.one_in(4));
        let invoice = Invoice::issued_at(request, self.world.state().now_ms(), lifetime);
        if is_paid {
            self.income(TIME, &invoice.request.reference);
        }
        self.requests.borrow_mut().push((invoice, is_paid.then(|| self.world.state().now_ms())));
    }

    /// Asks for the status of some request.
    pub async fn ask_status(&self) {
        let count = self.requests.borrow().len() as u64;
        let (invoice, paid_ms) = self.requests.borrow()[self.world.below(count) as usize].clone();
        let is_paid = paid_ms.is_some();
        let asked_ms = self.world.state().now_ms();
        // No client can know of a payment that is still on its way to a healthy node.
        let is_under_way = self.world.state().has_gateway && paid_ms > Some(asked_ms - LAG_MS_MAX);
        let process = Process::start(&self.world, 1_000);
        let work =
            async { invoice.status(&Chain::connect(process.client(), Trust::default()).await?, Duration::ZERO).await };
        let result = process.run(600_000, work).await;
        let mut state = self.world.state();
        let is_expired = state.now_ms() > invoice.deadline_ms();
        match result {
            Some(Ok(status)) => {
                let is_true = match status.state {
                    InvoiceState::Paid => is_paid,
                    InvoiceState::Open => !is_paid || is_under_way,
                    InvoiceState::Expired => !is_paid && is_expired,
                    _ => false,
                };
                state.check(is_true, || format!("{invoice} is called {:?}; paid: {is_paid}", status.state));
            }
            Some(Err(Error::MissingBlocks { .. } | Error::Behind { .. })) => state.count("unknown"),
            failed => {
                let is_calm = state.is_calm;
                state.check(!is_calm, || format!("no status of {invoice}: {failed:?}"));
            }
        }
    }

    /// Lets customers pay in quick succession, while the watcher starts late. A few rushes fill a segment of its progress.
    pub async fn rush(&self) {
        let (count, pause_ms) = if self.world.one_in(8) { (36, 1) } else { (12, 600) };
        let customers = async {
            for _ in 0..count {
                self.income(TIME / 100, "rush");
                self.world.sleep_ms(self.world.below(pause_ms)).await;
            }
        };
        let watcher = async {
            self.world.sleep_ms(self.world.below(6_000)).await;
            self.watch(6_000).await;
        };
        join(customers, Box::pin(watcher)).await;
    }

    /// Exports the deposit address's latest payments on a calm day, and compares dates and balance with the ledger.
    pub async fn export(&self) {
        self.income(TIME / 100, "during an export");
        let process = Process::start(&self.world, 1);
        let owners = [own(1)];
        let query = Query::new(&owners, Extent { since_ms: self.world.state().now_ms() - 60_000, ..Extent::ALL });
        let work = async { Chain::connect(process.client(), Trust::default()).await?.statement(query).await };
        let entries = match process.run(600_000, work).await.unwrap() {
            Ok(statement) => statement.entries,
            Err(error) => return self.world.check(false, || format!("no export: {error}")),
        };
        let mut state = self.world.state();
        let mut last_of_blocks = Vec::from_iter(entries.iter().filter(|entry| entry.booking.date.is_some()));
        last_of_blocks.dedup_by_key(|entry| entry.height);
        for entry in last_of_blocks {
            let height = state.ledger.find(entry.txid).unwrap().height;
            let units = state.ledger.coins_of(own(1), height).map(|coin| coin.amount.units()).sum();
            let is_true = entry.booking.balance == Some(units)
                && entry.booking.date == Some(date(state.ledger.blocks[height as usize].time_ms));
            state.check(is_true, || format!("the export has {entry:?}, but block {height} leaves {units}"));
        }
    }

    /// Restores the wallet into a new state directory, and asks for its balance.
    pub async fn restore(&self) {
        let process = Process::start(&self.world, 1_000);
        let work = async { super::restores::open(&process).await?.balance().await };
        if let Some(Ok(balance)) = process.run(600_000, work).await {
            self.world.check(balance.spendable >= FAR_UNITS, || format!("the restored wallet has only {balance:?}"));
        }
    }

    /// Runs the watcher for some time, unless it is killed.
    pub async fn watch(&self, duration_ms: u64) {
        let (process, progress) = (Process::start(&self.world, 60), "progress".as_ref());
        let mut watcher = match self.follows_wallet {
            true => Watcher::of_wallet(process.client(), Arc::new(vec![own(0), own(1)]), Devnet, progress),
            false => Watcher::new(process.client(), (own(1), Devnet), progress),
        };
        (watcher.from, watcher.internal) = (Some(1), self.follows_wallet);
        let mut waiting = None;
        let receive = |payment: Incoming| {
            let mut state = self.world.state();
            let first = waiting.take().unwrap_or(payment.txid);
            state.check(first == payment.txid, || format!("{} overtook {first} while the shop was down", payment.txid));
            std::future::ready(if !process.step() || state.mishap("refused", 6) {
                Err(Declined::Refused(String::new()))
            } else if state.mishap("shop down", 6) {
                waiting = Some(payment.txid);
                Err(Declined::Unavailable(String::new()))
            } else {
                self.booked.borrow_mut().insert(payment.txid, payment.amount.units());
                Ok(())
            })
        };
        let note = |text: &str| self.world.state().trace(|| text.to_owned());
        match process.run(duration_ms, watcher.run(receive, note)).await {
            Some(Err(Error::MissingBlocks { .. })) => self.world.state().count("unknown"),
            Some(Err(error)) => self.world.check(false, || format!("the watcher ended: {error}")),
            _ => {}
        }
    }
}
