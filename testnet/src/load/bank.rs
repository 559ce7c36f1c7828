//! The bank test: readers check what nodes say about money while the load moves it (`SPEC.md` P-9).
//!
//! The accounts of a run are a closed group. They pay only each other, and each payment burns one fee and
//! adds one output. So every state of the group obeys equations, whichever payments are final in it. An
//! answer that mixes two states breaks them, although consensus is right. The checks after a run cannot
//! see that.

use super::board::Board;
use super::plan::Source;
use super::sign::{CHANGE_INDEX, FEE_UNITS, PAID_UNITS};
use super::watch::standing;
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::{CallError, NodeClient};
use rand::{RngExt as _, SeedableRng as _};
use rand_chacha::ChaCha12Rng;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use timecoin_api::{Balance, BalanceSum, Balances, History, NetworkInfo, Selection, StatusName, TxOut, Unspent};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Input, OutPoint};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

/// Maximum size of the group: the number of addresses that one call of `getbalances` takes.
pub(crate) const GROUP_ACCOUNTS_MAX: usize = 100;
/// Number of the latest payments from which a reader picks one, since their status is about to change.
const RECENT_PAYMENTS: usize = 200;
/// Number of coins and of history entries that a reader asks for.
const LISTED_MAX: usize = 50;
/// Interval between checks whether a node has the coins of the run.
const START_PERIOD: Duration = Duration::from_millis(50);

/// The answers that readers have checked.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Readings {
    pub(crate) answers: u64,
    /// The wrong answers, by the rule that they break.
    faults: BTreeMap<&'static str, Fault>,
}

/// The answers that break one rule.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Fault {
    count: u64,
    first: String,
}

impl Readings {
    /// Notes a fault against `rule`, unless it `holds`.
    pub(crate) fn expect(&mut self, holds: bool, rule: &'static str, answer: impl FnOnce() -> String) {
        if !holds {
            self.faults.entry(rule).or_insert_with(|| Fault { count: 0, first: answer() }).count += 1;
        }
    }

    /// Returns a line for each broken rule. A run without answers has checked nothing, and fails too.
    pub(crate) fn violations(&self) -> impl Iterator<Item = String> {
        let line = |(rule, Fault { count, first }): (_, &Fault)| {
            format!("{count} answers break the rule \"{rule}\"; the first: {first}")
        };
        self.faults.iter().map(line).chain((self.answers == 0).then(|| "the readers got no answer".to_owned()))
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.answers += other.answers;
        for (rule, Fault { count, first }) in other.faults {
            self.faults.entry(rule).or_insert(Fault { count: 0, first }).count += count;
        }
    }
}

impl fmt::Display for Readings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let broken: u64 = self.faults.values().map(|fault| fault.count).sum();
        write!(f, "readers: {} answers, {broken} failed checks", self.answers)
    }
}

/// The accounts of a run, and all that may happen to their money.
#[derive(Debug)]
pub(crate) struct Group {
    board: Arc<Board>,
    addresses: Vec<String>,
    /// The input of each payment.
    inputs: HashMap<Txid, OutPoint>,
    fee_units: u64,
    /// The money and the number of outputs of the group before the first payment.
    start: Balance,
    /// A height at which the group had the money of `start`.
    start_height: u64,
    /// The money of each account if it paid nothing, and got all payments that are planned for it.
    most_units: Vec<u64>,
}

impl Group {
    /// Reads the money of the accounts. The `coins` of the run must be in blocks, and no payment sent.
    pub(crate) async fn read(
        clients: &[Arc<NodeClient>],
        board: Arc<Board>,
        keys: &[SecretKey],
        coins: &[Input],
        fee_rate: u64,
    ) -> Result<Self, Failure> {
        let first = clients.first().ok_or(Failure::Funds { found: 0, needed: coins.len() })?;
        let NetworkInfo { network, .. } = first.call("getnetworkinfo", json!([])).await?;
        let addresses: Vec<String> =
            keys.iter().map(|key| address_text(&Owner::from(&key.public()), network)).collect();
        let start: BalanceSum = first.call("sumbalances", json!([addresses])).await?;
        let start_height = first.call("getblockcount", json!([])).await?;
        let mut most_units: Vec<u64> = start.spendable.iter().map(|amount| amount.0).collect();
        let mut inputs = HashMap::new();
        for (payment, txid) in board.plan.payments.iter().zip(&board.txids) {
            let input = match payment.source {
                Source::Coin(number) => coins.get(number).map(|coin| coin.outpoint),
                Source::ChangeOf(parent) => {
                    board.txids.get(parent).map(|txid| OutPoint { txid: *txid, index: CHANGE_INDEX })
                }
            };
            inputs.extend(input.map(|input| (*txid, input)));
            if let Some(most) = most_units.get_mut(payment.payee) {
                *most += PAID_UNITS * fee_rate;
            }
        }
        Ok(Self {
            board,
            addresses,
            inputs,
            fee_units: FEE_UNITS * fee_rate,
            start: start.total,
            start_height,
            most_units,
        })
    }

    /// Returns whether a balance of the whole group is that of some state.
    fn adds_up(&self, total: &Balance) -> bool {
        let committed_payments = total.outputs.saturating_sub(self.start.outputs);
        let is_ledger_right = total.committed.0 + committed_payments * self.fee_units == self.start.committed.0;
        // Final payments of the pool burn further fees, and undecided ones after them.
        let lacks_only_fees =
            |before: u64, after: u64| after <= before && (before - after).is_multiple_of(self.fee_units);
        let least = self.start.committed.0.saturating_sub(self.fee_units * self.board.txids.len() as u64);
        is_ledger_right
            && lacks_only_fees(total.committed.0, total.settled.0)
            && total.settled.0 >= least
            && total.spendable.0 + total.pending.0 <= total.settled.0
    }

    /// Returns a coin that is listed twice, or together with a coin that was made from it.
    fn counted_twice(&self, coins: &[Unspent]) -> Option<OutPoint> {
        let mut listed = HashSet::new();
        let mut outpoints = coins.iter().map(|coin| OutPoint { txid: coin.txid, index: coin.vout });
        let repeated = outpoints.find(|outpoint| !listed.insert(*outpoint));
        let ancestors =
            |coin: &Unspent| std::iter::successors(self.inputs.get(&coin.txid), |input| self.inputs.get(&input.txid));
        repeated.or_else(|| coins.iter().flat_map(ancestors).find(|spent| listed.contains(spent)).copied())
    }
}

/// The readers of a run, which stop when they are dropped.
#[derive(Debug, Default)]
pub(crate) struct Readers {
    tasks: JoinSet<Result<Readings, CallError>>,
    stop: CancellationToken,
}

impl Readers {
    /// Starts `count` readers, spread over the nodes. Each stays with its node, which must keep running.
    pub(super) async fn start(group: Group, endpoints: &Endpoints, count: usize, seed: u64) -> Result<Self, CallError> {
        let group = Arc::new(group);
        let mut readers = Self::default();
        let sockets: Vec<(usize, &str)> = endpoints.sockets().enumerate().collect();
        for ((node, url), number) in sockets.into_iter().cycle().take(count).zip(0..) {
            let client = Arc::new(NodeClient::connect(url).await?);
            let group = Arc::clone(&group);
            readers.spawn(async move |stop| {
                let mut reader = Reader::new(client, node, group, seed.wrapping_add(number));
                reader.run(&stop).await.map(|()| reader.readings)
            });
        }
        Ok(readers)
    }

    /// Adds a task that reads until its token is cancelled.
    pub(crate) fn spawn<F>(&mut self, read: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = Result<Readings, CallError>> + Send + 'static,
    {
        self.tasks.spawn(read(self.stop.clone()));
    }

    /// Stops the readers, and returns what they have found.
    pub(crate) async fn finish(self) -> Result<Readings, CallError> {
        self.stop.cancel();
        let mut all = Readings::default();
        for readings in self.tasks.join_all().await {
            all.add(readings?);
        }
        Ok(all)
    }
}

/// A client that asks one running node, one call at a time, so that each answer is later than the one before.
pub(crate) struct Reader {
    client: Arc<NodeClient>,
    /// The index of the node.
    node: usize,
    /// The time of the reader's start. Earlier notifications may be from before a restart of the node.
    since_us: u64,
    group: Arc<Group>,
    rng: ChaCha12Rng,
    pub(crate) readings: Readings,
    /// The final money of the group in the last answer.
    final_units: u64,
    /// The last payment that the node has reported as final.
    last_final: Option<Txid>,
}

impl Reader {
    pub(crate) fn new(client: Arc<NodeClient>, node: usize, group: Arc<Group>, seed: u64) -> Self {
        Self {
            client,
            node,
            since_us: group.board.now_us(),
            group,
            rng: ChaCha12Rng::seed_from_u64(seed),
            readings: Readings::default(),
            final_units: u64::MAX,
            last_final: None,
        }
    }

    /// Checks answers until `stop`, or until a call fails.
    pub(crate) async fn run(&mut self, stop: &CancellationToken) -> Result<(), CallError> {
        stop.run_until_cancelled(self.check_all()).await.unwrap_or(Ok(()))
    }

    async fn check_all(&mut self) -> Result<(), CallError> {
        // A node that lost its data goes through the states before the run once more.
        while self.client.call::<u64>("getblockcount", json!([])).await? < self.group.start_height {
            tokio::time::sleep(START_PERIOD).await;
        }
        let board = Arc::clone(&self.group.board);
        loop {
            let now_us = board.now_us();
            let due = board.plan.payments.partition_point(|payment| payment.due_us <= now_us);
            let picked = due.saturating_sub(self.rng.random_range(1..=RECENT_PAYMENTS));
            let Some((payment, txid)) = board.plan.payments.get(picked).zip(board.txids.get(picked)) else {
                return Ok(());
            };
            let notified_us = board.records.get(picked).and_then(|record| record.finished.at_us());
            let is_notified = payment.node == self.node && notified_us > Some(self.since_us);
            self.check_finality(*txid, is_notified).await?;
            self.check_account(payment.payer).await?;
            self.check_group().await?;
        }
    }

    async fn ask<T: serde::de::DeserializeOwned>(
        &mut self,
        method: &'static str,
        params: Value,
    ) -> Result<T, CallError> {
        self.readings.answers += 1;
        self.client.call(method, params).await
    }

    async fn is_final(&mut self, txid: Txid) -> Result<bool, CallError> {
        self.readings.answers += 1;
        Ok(standing(&self.client, &txid).await?.is_some_and(|standing| standing.status.is_final()))
    }

    /// Checks a payment, of whose finality the node may have notified another connection.
    async fn check_finality(&mut self, txid: Txid, is_notified: bool) -> Result<(), CallError> {
        if let Some(earlier) = self.last_final.take() {
            let is_final = self.is_final(earlier).await?;
            self.readings.expect(is_final, "what was final stays final", || earlier.to_string());
        }
        let is_final = self.is_final(txid).await?;
        self.readings.expect(is_final || !is_notified, "what was notified as final is final", || txid.to_string());
        if is_final {
            self.last_final = Some(txid);
            // The plan never spends the payee's output.
            let paid: Option<TxOut> = self.ask("gettxout", json!([txid, 0])).await?;
            let is_shown =
                paid.as_ref().is_some_and(|paid| matches!(paid.coin.status, StatusName::Final | StatusName::Committed));
            self.readings.expect(is_shown, "a final payment shows in the next answer", || format!("{txid}: {paid:?}"));
        }
        Ok(())
    }

    async fn check_account(&mut self, account: usize) -> Result<(), CallError> {
        let group = Arc::clone(&self.group);
        let Some((address, most)) = group.addresses.get(account).zip(group.most_units.get(account)) else {
            return Ok(());
        };
        let balance: Balance = self.ask("getbalance", json!([address])).await?;
        let is_possible = balance.settled.0 <= *most && balance.spendable.0 <= balance.settled.0;
        self.readings
            .expect(is_possible, "no account has more than it can", || format!("at most {most}: {}", json!(balance)));

        let coins: Vec<Unspent> = self.ask("listunspent", json!([address, {"limit": LISTED_MAX}])).await?;
        self.check_coins("listunspent", &coins);

        let history: History = self.ask("getaddresshistory", json!([address, LISTED_MAX])).await?;
        let mut listed = HashSet::new();
        let repeated = history.pool.iter().chain(&history.transactions).find(|entry| !listed.insert(entry.txid));
        self.readings.expect(repeated.is_none(), "a history has each payment once", || format!("{repeated:?}"));
        let is_final = |entry: &&timecoin_api::HistoryEntry| entry.status.is_final;
        let newest_final = history.pool.iter().chain(&history.transactions).find(is_final);
        self.last_final = newest_final.map(|entry| entry.txid).or(self.last_final);
        Ok(())
    }

    async fn check_group(&mut self) -> Result<(), CallError> {
        let group = Arc::clone(&self.group);
        let sum: BalanceSum = self.ask("sumbalances", json!([group.addresses])).await?;
        self.check_total("sumbalances", &sum.total);

        let each: Balances = self.ask("getbalances", json!([group.addresses])).await?;
        let mut total = Balance::default();
        for balance in each.addresses.iter().map(|address| &address.balance) {
            total.committed.0 += balance.committed.0;
            total.settled.0 += balance.settled.0;
            total.spendable.0 += balance.spendable.0;
            total.pending.0 += balance.pending.0;
            total.outputs += balance.outputs;
        }
        self.check_total("getbalances", &total);

        let selection: Selection = self.ask("selectcoins", json!([group.addresses, group.start.committed])).await?;
        self.check_coins("selectcoins", &selection.coins);
        Ok(())
    }

    fn check_total(&mut self, method: &str, total: &Balance) {
        let answer = || format!("{method}: {}, from {}", json!(total), json!(self.group.start));
        self.readings.expect(self.group.adds_up(total), "the group's money adds up", answer);
        // Each final payment burns a fee, so the sum rises only if one is no longer final.
        self.readings.expect(total.settled.0 <= self.final_units, "what was final stays final", answer);
        self.final_units = total.settled.0;
    }

    fn check_coins(&mut self, method: &str, coins: &[Unspent]) {
        let twice = self.group.counted_twice(coins);
        self.readings.expect(twice.is_none(), "no coin is listed twice, or with its descendant", || {
            format!("{method}: {twice:?}")
        });
    }
}
