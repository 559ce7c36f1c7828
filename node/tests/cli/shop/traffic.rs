//! A shop's traffic: many customers, and a webhook that keeps what it is told.

use crate::shop::net::{Net, RICH, SHOP, TIME, key, owner};
use crate::shop::proxy::{respond, serve};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use timecoin_client::Order;
use timecoin_harness::{Process, block_on, run, until};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::OutPoint;
use timecoin_testkit::{coin, spend};

/// The units of each sale.
pub const PRICE: u64 = 1_000_000;
const CUSTOMER: u16 = 50;
/// Number of payments that can be under way at once.
const COINS: usize = 50;

pub struct Customers<'a> {
    net: &'a Net,
    coins: VecDeque<(OutPoint, u64)>,
    /// The txids of all sales.
    pub paid: Vec<String>,
}

impl<'a> Customers<'a> {
    pub fn new(net: &'a Net) -> Self {
        let order = Order::many([(owner(CUSTOMER), Amount(100 * TIME)); COINS]);
        let txid = block_on(async { net.wallet(&net.url(), RICH).await?.pay(&order).await }).unwrap().txid;
        let coins = (0..).take(COINS).map(|index| (OutPoint { txid, index }, 100 * TIME)).collect();
        Self { net, coins, paid: Vec::new() }
    }

    /// Runs a command of `time-cli`, and pays the shop `count` times meanwhile. Returns the command's JSON.
    pub fn buy_during(&mut self, count: usize, line: &str) -> Value {
        let mut command = self.net.command(&format!("--json {line}"));
        let running = std::thread::spawn(move || run(&mut command));
        (0..count).for_each(|_| self.buy(1));
        running.join().unwrap().ok().json()
    }

    /// Pays the shop `count` times, and returns once all payments are final.
    pub fn buy(&mut self, count: usize) {
        let (payer, shop, genesis) = (key(CUSTOMER), key(SHOP).public(), self.net.genesis.hash());
        for done in (0..count).step_by(COINS) {
            let first = self.paid.len();
            let mut payments = Vec::new();
            for _ in 0..COINS.min(count - done) {
                let input = self.coins.pop_front().unwrap();
                let change = input.1 - PRICE - 11_000;
                let payment =
                    spend([input], [coin(&shop, PRICE), coin(&payer.public(), change)], "", &[&payer], &genesis);
                self.coins.push_back((OutPoint { txid: payment.txid(), index: 1 }, change));
                self.paid.push(payment.txid().to_string());
                payments.push(hex::encode(encode(&payment)));
            }
            assert_eq!(self.net.call("sendrawtransactions", json!([payments])), json!(self.paid[first..]));
            for txid in &self.paid[first..] {
                assert_eq!(self.net.call("waittransactionfinality", json!([txid]))["final"], true);
            }
        }
    }
}

pub struct Till {
    url: String,
    reported: Arc<Mutex<Vec<String>>>,
}

impl Till {
    pub fn new() -> Self {
        let reported = Arc::new(Mutex::new(Vec::new()));
        let list = Arc::clone(&reported);
        let url = serve(move |stream, _, payment| {
            list.lock().unwrap().push(payment["txid"].as_str().unwrap().to_owned());
            respond(stream, 200, &json!({}))
        });
        Self { url, reported }
    }

    /// Starts a watcher with the progress file `p`, and its notes in `log`.
    pub fn watch(&self, net: &Net, rpc: &str) -> Process {
        let line = format!("--rpc {rpc} watch {} --progress p --from 1 --webhook {}", net.address(SHOP), self.url);
        Process::start(net.command(&line).stderr(std::fs::File::create(net.path("log")).unwrap()))
    }

    /// Waits for the reports of `txids`, and checks that there were no others, and none twice.
    #[track_caller]
    pub fn expect(&self, txids: &[String]) {
        (1..=txids.len()).for_each(|count| until("the next report", || self.reported.lock().unwrap().len() >= count));
        let mut lists = [self.reported.lock().unwrap().clone(), txids.to_vec()];
        lists.iter_mut().for_each(|list| list.sort());
        assert_eq!(lists[0], lists[1]);
    }
}
