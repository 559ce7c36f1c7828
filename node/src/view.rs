//! What readers see of the node: RPC, metrics and status lines. The driver writes, everyone else
//! reads whole values; nobody who reads can make consensus wait.

use crate::bounds::NEWS_MAX;
use crate::clock::Clock;
use crate::config::WatchedValidator;
use crate::network::{BootstrapInfo, PeerInfo, PeerRules, RelayNeeds};
use crate::store::{ChainReader, KeptSnapshots};
use arc_swap::{ArcSwap, ArcSwapOption};
use dashmap::DashMap;
use jsonrpsee::core::JsonRawValue;
use libp2p::{Multiaddr, PeerId};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::{CommittedBlock, EvidenceKind};
use timecoin_protocol::engine::{Admitted, Gauges, Participation, Path, Refusal, Status, Support, Time};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{BlockDelta, ChainState};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;
use tokio::sync::{broadcast, mpsc, oneshot, watch};

/// A node whose last block is no older than so many intervals is level with the network.
const NEW_BLOCK_INTERVALS: u64 = 2;
/// Longest that a reader waits for the votes for a transaction.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// A transaction in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry {
    /// The transaction.
    pub transaction: Arc<Transaction>,
    /// Fee, size, conflict.
    pub admitted: Admitted,
    /// When it entered the pool.
    pub admitted_at: Time,
    /// Where it stands.
    pub status: Status,
    /// When a quorum had voted Prepare, if it has.
    pub prepared_at: Option<Time>,
    /// When it became final, if it did.
    pub final_at: Option<Time>,
}

impl PoolEntry {
    /// Where it stands.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let mut outcome = Outcome::new(self.status.clone());
        outcome.admitted_at = Some(self.admitted_at);
        (outcome.prepared_at, outcome.final_at) = (self.prepared_at, self.final_at);
        outcome
    }
}

/// The status of a transaction, and how it got there.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The status.
    pub status: Status,
    /// When it entered the pool, if it did here.
    pub admitted_at: Option<Time>,
    /// When a quorum had voted Prepare for it, if this node saw that.
    pub prepared_at: Option<Time>,
    /// When it became final here, if it did.
    pub final_at: Option<Time>,
    /// How, if it did here.
    pub path: Option<Path>,
}

impl Outcome {
    /// A status of which no more is known.
    #[must_use]
    pub const fn new(status: Status) -> Self {
        let path = if let Status::Final(path) = &status { Some(*path) } else { None };
        Self { status, admitted_at: None, prepared_at: None, final_at: None, path }
    }
}

/// News for subscribers, in the order in which things happened. Sent only once durable.
#[derive(Clone, Debug)]
pub enum News {
    /// A transaction entered the pool.
    Admitted(Arc<Transaction>, Admitted),
    /// A transaction's status changed.
    Status {
        /// Which.
        txid: Txid,
        /// The new status, and when the transaction had which one.
        outcome: Outcome,
        /// The notification for subscribers to all payments: the first one who needs it writes it for the others.
        text: Arc<OnceLock<Box<JsonRawValue>>>,
    },
    /// A block was committed.
    Block(Arc<CommittedBlock>, Arc<BlockDelta>),
    /// Something final was in no block when its epoch ended: a third of the weight is faulty (E-8).
    FinalityLost,
}

/// A validator's node, as it announced itself.
#[derive(Clone, Debug)]
pub struct MasternodeEntry {
    /// Its peer id.
    pub peer: PeerId,
    /// Its addresses.
    pub addresses: Vec<Multiaddr>,
    /// When it signed the announcement, in milliseconds since 1970 UTC.
    pub announced_ms: u64,
}

/// What RPC asks the driver; the driver answers through the channel inside.
#[derive(Debug)]
pub enum Call {
    /// Admit a transaction and gossip it.
    Submit(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Say whether it would be admitted.
    Test(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Answer a question about a transaction.
    Ask(Question),
}

/// A question about a transaction. The driver answers after its turn, since the answer may hold a vote of that very turn.
#[derive(Debug)]
pub enum Question {
    /// The proof that it is final, if this node has one.
    Certificate(Txid, oneshot::Sender<Option<Certificate>>),
    /// The votes for it.
    Support(Txid, oneshot::Sender<Support>),
}

/// Why a local transaction was not taken.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The engine refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A signature is invalid.
    #[error("a signature is invalid")]
    Signature,
    /// More calls at once than the node takes.
    #[error("the node is busy; try again")]
    Busy,
}

/// Counts events since the start.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// One more.
    pub fn count(&self) {
        self.add(1);
    }

    /// Adds `count` events.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// How many so far.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// What was dropped because a queue was full.
#[derive(Debug, Default)]
pub struct Overload {
    /// Gossiped transactions, votes and proposals that no verifier had room for.
    pub gossip: Counter,
    /// Peers' requests that the driver or the readers of blocks had no room for.
    pub requests: Counter,
    /// Answers to own requests that no verifier had room for.
    pub answers: Counter,
    /// Announcements that the directory had no room for.
    pub announcements: Counter,
    /// Commands that the swarm had no room for.
    pub commands: Counter,
    /// News that came too fast for the metrics.
    pub news: Counter,
}

/// How far a snapshot is fetched (D-21).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Fetching {
    /// Height of its block.
    pub height: Height,
    /// Parts of the UTXO set that have outputs.
    pub parts: usize,
    /// Parts that are here.
    pub fetched: usize,
    /// Bytes that came so far.
    pub bytes: u64,
}

impl Fetching {
    /// Returns the percentage that is here, rounded down.
    #[must_use]
    pub const fn percent(&self) -> usize {
        match self.fetched.saturating_mul(100).checked_div(self.parts) {
            Some(percent) => percent,
            None => 100,
        }
    }
}

/// Everything readers see.
#[derive(Debug)]
pub struct View {
    /// The network.
    pub genesis: Arc<Genesis>,
    /// Its hash.
    pub genesis_hash: GenesisHash,
    /// This node's validator key, if it has one.
    pub validator: Option<PublicKey>,
    /// This node's peer id.
    pub peer_id: PeerId,
    /// The chain after the last block.
    pub state: ArcSwap<ChainState>,
    /// Blocks, transactions and outputs in storage; sees what `state` says.
    pub chain: Arc<ChainReader>,
    /// Snapshots of the chain for nodes that join.
    pub snapshots: KeptSnapshots,
    /// The snapshot that this node fetches, since it is far behind.
    pub fetching: ArcSwapOption<Fetching>,
    /// Whether a snapshot is preferred to blocks when this node is far behind.
    pub prefers_snapshot: AtomicBool,
    /// The reason why this node holds, if it does (N-24).
    pub(crate) hold: ArcSwapOption<String>,
    /// Peers that may follow later rules (N-25).
    pub peer_rules: Arc<PeerRules>,
    /// The pool, by txid.
    pub pool: DashMap<Txid, PoolEntry>,
    /// Recent outcomes, by txid (bounded by `OUTCOMES_MAX`).
    pub outcomes: DashMap<Txid, Outcome>,
    /// Numbers of the last turn.
    pub gauges: ArcSwap<Gauges>,
    /// Participation of each validator as this node has seen it, in the order of the set; refreshed with each block.
    pub participation: ArcSwap<Vec<Participation>>,
    /// Connected peers, refreshed each second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// State of each bootstrap address, refreshed each second.
    pub bootstrap: Arc<ArcSwap<Vec<BootstrapInfo>>>,
    /// Whether votes have to be passed on (N-36).
    pub relay_needs: Arc<RelayNeeds>,
    /// Validators' nodes.
    pub masternodes: DashMap<PublicKey, MasternodeEntry>,
    /// When the latest vote or proposal of each validator arrived by gossip.
    pub heard: DashMap<PublicKey, Instant>,
    /// Validators against whom there is evidence that is in no block yet, and what they did twice.
    pub accused: DashMap<PublicKey, EvidenceKind>,
    /// Where this node listens.
    pub listening: ArcSwap<Vec<Multiaddr>>,
    /// When this node started.
    pub started_at: Time,
    /// Whether the node is level with its peers.
    pub synced: AtomicBool,
    /// How far this machine's clock is ahead of those of the validators, in milliseconds; negative if it is behind.
    pub clock_ahead_ms: AtomicI64,
    /// Height that half of the peers claim to have reached; 0 before any peer has answered.
    pub peers_height: AtomicU64,
    /// Prepare and Commit votes for payments that this validator signed.
    pub payment_votes: Counter,
    /// What was dropped because a queue was full.
    pub overload: Overload,
    /// Whether this node takes part in the network; the swarm follows it.
    pub network_active: watch::Sender<bool>,
    /// Whether another node seems to use this node's peer id.
    pub peer_id_in_use: Arc<AtomicBool>,
    /// Validators that the operator listed in `metrics.watch`.
    pub watched: ArcSwap<Vec<WatchedValidator>>,
    clock: Clock,
    news: broadcast::Sender<News>,
    calls: mpsc::Sender<Call>,
}

impl View {
    /// A view of a node that is about to start; `calls` leads to the driver.
    #[must_use]
    pub fn new(
        genesis: Arc<Genesis>,
        validator: Option<PublicKey>,
        peer_id: PeerId,
        state: ChainState,
        chain: Arc<ChainReader>,
        started_at: Time,
        calls: mpsc::Sender<Call>,
    ) -> Self {
        Self {
            genesis_hash: genesis.hash(),
            snapshots: KeptSnapshots::new(Arc::clone(&chain), Arc::clone(&genesis)),
            fetching: ArcSwapOption::empty(),
            prefers_snapshot: AtomicBool::new(false),
            hold: ArcSwapOption::empty(),
            peer_rules: Arc::default(),
            clock: Clock::start(),
            genesis,
            validator,
            peer_id,
            state: ArcSwap::from_pointee(state),
            chain,
            pool: DashMap::new(),
            outcomes: DashMap::new(),
            gauges: ArcSwap::from_pointee(Gauges::default()),
            participation: ArcSwap::from_pointee(Vec::new()),
            peers: Arc::default(),
            bootstrap: Arc::default(),
            relay_needs: Arc::default(),
            masternodes: DashMap::new(),
            heard: DashMap::new(),
            accused: DashMap::new(),
            listening: ArcSwap::from_pointee(Vec::new()),
            started_at,
            synced: AtomicBool::new(false),
            clock_ahead_ms: AtomicI64::new(0),
            peers_height: AtomicU64::new(0),
            payment_votes: Counter::default(),
            overload: Overload::default(),
            network_active: watch::Sender::new(true),
            peer_id_in_use: Arc::default(),
            watched: ArcSwap::default(),
            news: broadcast::channel(NEWS_MAX).0,
            calls,
        }
    }

    /// Returns whether the last block was made lately. A quorum has signed it: while it is new, there is no later one, whatever heights strangers claim.
    #[must_use]
    pub fn has_new_block(&self, now_ms: u64) -> bool {
        let state = self.state.load();
        let age_ms_max = self.genesis.params.block_interval_ms.saturating_mul(NEW_BLOCK_INTERVALS);
        state.height.0 > 0 && now_ms.saturating_sub(state.time_ms) <= age_ms_max
    }

    /// Returns whether the chain is longer than this node's by so many blocks that there must be a snapshot of one of them.
    #[must_use]
    pub fn is_far_behind(&self) -> bool {
        let height = self.state.load().height.0.saturating_add(KeptSnapshots::distance(&self.genesis));
        self.peers_height.load(Ordering::Relaxed) >= height
    }

    /// Returns the name of the signing state, and the reason if signing is not enabled.
    pub(crate) fn signing(&self) -> (&'static str, Option<String>) {
        let signing = self.gauges.load().signing;
        match self.hold.load().as_deref() {
            Some(reason) if self.validator.is_some() => ("disabled", Some(reason.clone())),
            _ => (crate::signing::word(&signing), crate::signing::reason(&signing)),
        }
    }

    /// Returns the time since the start in milliseconds, even if the date was set since.
    pub(crate) fn uptime_ms(&self) -> u64 {
        self.clock.now().micros_since(self.started_at) / 1_000
    }

    /// Kind of network, for address texts.
    #[must_use]
    pub fn network(&self) -> NetworkKind {
        self.genesis.network
    }

    /// News from now on.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<News> {
        self.news.subscribe()
    }

    /// Tells subscribers; without any, nothing happens.
    pub fn publish(&self, news: News) {
        let _ = self.news.send(news);
    }

    /// Hands a transaction to the driver, to be admitted (`submit`) or only tested.
    ///
    /// # Errors
    /// [`SubmitError`]: refused, badly signed, or too many calls at once.
    pub async fn submit(&self, transaction: Transaction, test_only: bool) -> Result<Admitted, SubmitError> {
        let (reply, answer) = oneshot::channel();
        let call = if test_only { Call::Test(transaction, reply) } else { Call::Submit(transaction, reply) };
        self.calls.try_send(call).map_err(|_| SubmitError::Busy)?;
        answer.await.map_err(|_| SubmitError::Busy)?
    }

    /// The best certificate that the node holds for a transaction in the pool.
    pub async fn certificate(&self, txid: Txid) -> Option<Certificate> {
        let (reply, answer) = oneshot::channel();
        self.calls.send(Call::Ask(Question::Certificate(txid, reply))).await.ok()?;
        answer.await.ok()?
    }

    /// The votes that the node has counted for a transaction that is in no block yet; `None` if the driver has no time.
    pub async fn support(&self, txid: Txid) -> Option<Support> {
        let (reply, answer) = oneshot::channel();
        self.calls.try_send(Call::Ask(Question::Support(txid, reply))).ok()?;
        tokio::time::timeout(ANSWER_TIMEOUT, answer).await.ok()?.ok()
    }

    /// Where a transaction stands: in the pool, or finished lately, or in a block.
    #[must_use]
    pub fn outcome(&self, txid: &Txid) -> Option<Outcome> {
        if let Some(entry) = self.pool.get(txid) {
            return Some(entry.outcome());
        }
        if let Some(outcome) = self.outcomes.get(txid) {
            return Some(outcome.clone());
        }
        let height = self.chain.transaction(txid).ok().flatten()?.height;
        Some(Outcome::new(Status::Committed(height)))
    }
}
