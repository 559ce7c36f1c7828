//! Runs a load test from funding to the final checks.

use super::bank::{Group, Readers, Readings};
use super::board::Board;
use super::check::{judge, unexplained};
use super::funding;
use super::gather::gather;
use super::ledger::{self, OldCoins};
use super::plan::{PAYMENTS_MAX, Plan, Shape};
use super::report::{Report, Surroundings};
use super::sample::{Sampler, Samples};
use super::send::Sender;
use super::sign::{Signed, account_keys, sign};
use super::watch;
use super::work::{Scrape, Work};
use crate::endpoints::Endpoints;
use crate::failure::Failure;
use crate::rpc::{ChainInfo, NodeClient};
use futures::future::{OptionFuture, try_join_all};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Input;
use tokio::task::JoinSet;

/// Interval between checks whether all payments are settled.
const SETTLE_PERIOD: Duration = Duration::from_millis(50);
/// Time without notifications after which the nodes are polled.
const SILENCE: Duration = Duration::from_secs(3);

/// Two connections per node, so that responses do not queue behind notifications.
#[derive(Debug)]
pub struct Connections {
    /// Connections for calls.
    pub calls: Vec<Arc<NodeClient>>,
    /// Connections for subscriptions.
    pub news: Vec<Arc<NodeClient>>,
}

impl Connections {
    /// Connects to every node.
    ///
    /// # Errors
    /// One does not answer, or belongs to another network.
    pub async fn open(endpoints: &Endpoints) -> Result<Self, Failure> {
        let connect = async || try_join_all(endpoints.sockets().map(NodeClient::connect)).await;
        let shared = |clients: Vec<NodeClient>| clients.into_iter().map(Arc::new).collect();
        let connections = Self { calls: shared(connect().await?), news: shared(connect().await?) };
        for client in &connections.calls {
            let info: ChainInfo = client.call("getblockchaininfo", json!([])).await?;
            if info.genesis_hash != endpoints.genesis_hash.to_string() {
                return Err(Failure::OtherNetwork { url: client.url().to_owned(), genesis_hash: info.genesis_hash });
            }
        }
        Ok(connections)
    }
}

/// The options of a run, besides its payments.
#[derive(Clone, Copy, Debug)]
pub struct RunOptions {
    /// Time allowed for the payments to settle after the last one is sent.
    pub(crate) settle: Duration,
    /// Number of clients that check the answers about money during the run.
    pub(crate) readers: usize,
    /// The size of a ledger whose old coins the payments spend.
    pub(crate) outputs: Option<usize>,
    /// The interval between batches, if payments share requests.
    pub(crate) batch: Option<Duration>,
}

impl RunOptions {
    /// Returns the options of a run with single requests, on a small ledger and without readers.
    #[must_use]
    pub const fn new(settle: Duration) -> Self {
        Self { settle, readers: 0, outputs: None, batch: None }
    }
}

/// Runs `shape` against a network: funds, signs and sends the payments, counts the work of the nodes until all are
/// settled, and checks the result.
///
/// # Errors
/// The run could not be completed. Violations are in the report instead.
pub async fn run(
    connections: &Connections,
    endpoints: &Endpoints,
    shape: &Shape,
    RunOptions { settle, readers, outputs, batch }: RunOptions,
) -> Result<Report, Failure> {
    let mut run = match outputs {
        Some(outputs) => Run::on_large_ledger(connections, endpoints, shape, outputs).await?,
        None => Run::prepare(connections, endpoints, shape, 1).await?,
    };
    let readers = if readers > 0 { Some(run.start_readers(readers).await?) } else { None };
    let before = Scrape::of(endpoints).await;
    run.send(batch).await;
    let mut report = run.finish(settle).await?;
    let work = Work::between(&before, &Scrape::of(endpoints).await, report.counts.accepted);
    let readers = OptionFuture::from(readers.map(Readers::finish)).await.transpose()?;
    report.violations.extend(readers.iter().flat_map(Readings::violations));
    Ok(Report { work: Some(work), readers, ..report })
}

/// A run split into stages, so that the caller can act between them.
#[derive(Debug)]
pub struct Run<'a> {
    connections: &'a Connections,
    endpoints: &'a Endpoints,
    shape: &'a Shape,
    signed: Vec<Signed>,
    coins: Vec<Input>,
    fee_rate: u64,
    board: Arc<Board>,
    first_height: u64,
    /// Subscription tasks, aborted on drop.
    _news: JoinSet<()>,
    samples: Samples,
}

impl<'a> Run<'a> {
    /// Funds and signs all payments, at `fees` times the minimum fee.
    ///
    /// # Errors
    /// A node does not answer, or the funded accounts are too poor.
    pub async fn prepare(
        connections: &'a Connections,
        endpoints: &'a Endpoints,
        shape: &'a Shape,
        fees: u64,
    ) -> Result<Self, Failure> {
        let plan = Plan::new(shape);
        let keys = account_keys(shape.seed, shape.accounts);
        let fee_rate = funding::fee_rate(&connections.calls).await?.saturating_mul(fees);
        let coins = funding::fund(&connections.calls, endpoints, &keys, plan.coins, fee_rate).await?;
        Self::with_coins(connections, endpoints, shape, plan, &keys, coins, fee_rate).await
    }

    /// Prepares payments as wallets make them: each spends an old coin of another owner, and pays a new address.
    async fn on_large_ledger(
        connections: &'a Connections,
        endpoints: &'a Endpoints,
        shape: &'a Shape,
        outputs: usize,
    ) -> Result<Self, Failure> {
        let plan = Plan { pays_strangers: true, ..Plan::new(&Shape { accounts: PAYMENTS_MAX, ..shape.clone() }) };
        let OldCoins { keys, coins, fee_rate } =
            ledger::grow(&connections.calls, endpoints, outputs, plan.coins, shape.seed).await?;
        Self::with_coins(connections, endpoints, shape, plan, &keys, coins, fee_rate).await
    }

    async fn with_coins(
        connections: &'a Connections,
        endpoints: &'a Endpoints,
        shape: &'a Shape,
        plan: Plan,
        keys: &[SecretKey],
        coins: Vec<Input>,
        fee_rate: u64,
    ) -> Result<Self, Failure> {
        let signed = sign(&plan, &coins, keys, &endpoints.genesis_hash, fee_rate)?;
        let board = Arc::new(Board::new(plan, &signed, connections.calls.len()));
        let first_height = height(&connections.calls).await? + 1;
        let mut news = JoinSet::new();
        for (node, client) in connections.news.iter().enumerate() {
            watch::listen(&mut news, client, node, &board).await?;
        }
        let samples = Samples::default();
        Ok(Self { connections, endpoints, shape, signed, coins, fee_rate, board, first_height, _news: news, samples })
    }

    /// Starts the readers of the bank test.
    async fn start_readers(&self, count: usize) -> Result<Readers, Failure> {
        let keys = account_keys(self.shape.seed, self.shape.accounts);
        let board = Arc::clone(&self.board);
        let group = Group::read(&self.connections.calls, board, &keys, &self.coins, self.fee_rate).await?;
        Ok(Readers::start(group, self.endpoints, count, self.shape.seed).await?)
    }

    /// Sends all payments on schedule, and returns when every call is answered.
    /// With a `batch` interval, each node gets one request per interval.
    pub async fn send(&mut self, batch: Option<Duration>) {
        let sampler = Sampler::start(self.connections.calls.clone(), self.endpoints);
        let mut senders = JoinSet::new();
        self.board.begin();
        for (node, client) in self.connections.calls.iter().enumerate() {
            senders.spawn(Sender::new(client.clone(), self.board.clone(), node, &self.signed, batch).run());
        }
        while senders.join_next().await.is_some() {}
        self.samples = sampler.finish().await;
    }

    /// Waits up to `settle` for all payments to settle, then runs the checks.
    ///
    /// # Errors
    /// A node does not answer. Violations are in the report instead.
    pub async fn finish(self, settle: Duration) -> Result<Report, Failure> {
        let Self { connections, shape, board, first_height, samples, .. } = self;
        settled(connections, &board, settle).await?;
        let findings = gather(&connections.calls, &board, first_height).await?;
        let violations = judge(&findings.evidence);
        let report = Report::new(shape, &board, Surroundings { samples, blocks: findings.blocks, violations });
        Ok(Report { broken: unexplained(findings.evidence, &board.evicted()), ..report })
    }
}

/// Returns the lowest tip: blocks above it may hold payments of the run.
async fn height(clients: &[Arc<NodeClient>]) -> Result<u64, Failure> {
    let heights = clients.iter().map(|client| client.call::<u64>("getblockcount", json!([])));
    Ok(try_join_all(heights).await?.into_iter().min().unwrap_or_default())
}

/// Waits until all accepted payments are in a block or rejected, and all pools are empty. Gives up
/// after `settle`, leaving the checks to report the rest.
async fn settled(connections: &Connections, board: &Board, settle: Duration) -> Result<(), Failure> {
    let deadline = Instant::now() + settle;
    let mut open = board.open();
    let mut changed = Instant::now();
    while open > 0 && Instant::now() < deadline {
        tokio::time::sleep(SETTLE_PERIOD).await;
        let now_open = board.open();
        if now_open != open {
            (open, changed) = (now_open, Instant::now());
        } else if changed.elapsed() > SILENCE {
            watch::catch_up(&connections.calls, board).await?;
            (open, changed) = (board.open(), Instant::now());
        }
    }
    match funding::drained(&connections.calls, deadline).await {
        // The checks below report a pool that does not drain.
        Err(Failure::Timeout { .. }) | Ok(()) => Ok(()),
        Err(failure) => Err(failure),
    }
}
