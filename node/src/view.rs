//! The node's state as seen by RPC, metrics and status lines. The driver writes it, and readers
//! load whole values, so they never block consensus.

mod counters;
mod disks;
mod last_votes;
mod omissions;
mod signing;
mod tip;

pub use counters::{Counter, Overload};
pub(crate) use disks::{DataRead, DiskRead};
pub(crate) use tip::{Arrival, TipAge};

use crate::bounds::{BLOCK_NEWS_MAX, NEWS_MAX};
use crate::clock::Clock;
use crate::config::WatchedValidator;
use crate::network::{BootstrapInfo, PeerInfo, PeerRules, RelayNeeds, Surroundings, Transfers};
use crate::pool_index::PoolIndex;
use crate::store::{ChainReader, KeptSnapshots};
use arc_swap::{ArcSwap, ArcSwapOption};
use dashmap::{DashMap, DashSet};
use jsonrpsee::core::JsonRawValue;
use libp2p::{Multiaddr, PeerId};
use std::collections::BTreeSet;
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
use timecoin_protocol::validator::{Height, Weight};
use tokio::sync::{broadcast, mpsc, oneshot, watch};

/// A node counts as in sync if its last block is at most this many block intervals old.
const NEW_BLOCK_INTERVALS: u64 = 2;
/// Timeout for a reader's query of a transaction's votes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// A transaction in the pool.
#[derive(Clone, Debug)]
pub struct PoolEntry {
    /// The transaction.
    pub transaction: Arc<Transaction>,
    /// Fee, size, conflict.
    pub admitted: Admitted,
    /// Time of admission to the pool.
    pub admitted_at: Time,
    /// Its status.
    pub status: Status,
    /// Time at which a quorum voted Prepare, if one has.
    pub prepared_at: Option<Time>,
    /// Time at which it became final, if it has.
    pub final_at: Option<Time>,
}

impl PoolEntry {
    /// Returns the status with its timestamps.
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        let mut outcome = Outcome::new(self.status.clone());
        outcome.admitted_at = Some(self.admitted_at);
        (outcome.prepared_at, outcome.final_at) = (self.prepared_at, self.final_at);
        outcome
    }
}

/// The status of a transaction, with its timestamps.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The status.
    pub status: Status,
    /// Time of admission to this node's pool, if any.
    pub admitted_at: Option<Time>,
    /// Time at which this node saw a Prepare quorum, if it did.
    pub prepared_at: Option<Time>,
    /// Time at which this node saw it become final, if it did.
    pub final_at: Option<Time>,
    /// The way it became final, if this node saw that.
    pub path: Option<Path>,
}

impl Outcome {
    /// Creates an outcome without timestamps.
    #[must_use]
    pub const fn new(status: Status) -> Self {
        let path = if let Status::Final(path) = &status { Some(*path) } else { None };
        Self { status, admitted_at: None, prepared_at: None, final_at: None, path }
    }
}

/// An event for subscribers. Events are sent in order, and only once durable.
#[derive(Clone, Debug)]
pub enum News {
    /// A transaction entered the pool.
    Admitted(Arc<Transaction>, Admitted),
    /// A transaction's status changed.
    Status {
        /// The transaction.
        txid: Txid,
        /// The new status, with its timestamps.
        outcome: Outcome,
        /// Cached notification for subscribers to all payments, serialized by the first that needs
        /// it.
        text: Arc<OnceLock<Box<JsonRawValue>>>,
    },
    /// A block was committed.
    Block(Arc<CommittedBlock>, Arc<BlockDelta>),
    /// A final transaction was in no block when its epoch ended, so a third of the weight is
    /// faulty (E-8).
    FinalityLost,
}

impl News {
    /// Passes all waiting events to `handle`. Returns the number of events that were lost.
    pub(crate) fn drain(receiver: &mut broadcast::Receiver<Self>, mut handle: impl FnMut(&Self)) -> u64 {
        let mut lost = 0;
        loop {
            match receiver.try_recv() {
                Ok(news) => handle(&news),
                Err(broadcast::error::TryRecvError::Lagged(missed)) => lost += missed,
                Err(_) => return lost,
            }
        }
    }
}

/// A validator's node, as it announced itself.
#[derive(Clone, Debug)]
pub struct MasternodeEntry {
    /// Its peer id.
    pub peer: PeerId,
    /// Its addresses.
    pub addresses: Vec<Multiaddr>,
    /// Time of the announcement, in milliseconds since 1970 UTC.
    pub announced_ms: u64,
}

/// A call from RPC to the driver, with its reply channel.
#[derive(Debug)]
pub enum Call {
    /// Admit a transaction and gossip it.
    Submit(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Check whether a transaction would be admitted.
    Test(Transaction, oneshot::Sender<Result<Admitted, SubmitError>>),
    /// Answer a question about a transaction.
    Ask(Question),
}

/// A question about a transaction. The driver answers after committing its turn, since the answer
/// may include a vote from that turn.
#[derive(Debug)]
pub enum Question {
    /// The proof that it is final, if this node has one.
    Certificate(Txid, oneshot::Sender<Option<Certificate>>),
    /// The votes for it.
    Support(Txid, oneshot::Sender<Support>),
}

/// The reason a local transaction was not admitted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmitError {
    /// The engine refused it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A signature is invalid.
    #[error("a signature is invalid")]
    Signature,
    /// Too many concurrent calls.
    #[error("the node is busy; try again")]
    Busy,
}

/// The progress of a snapshot download (D-21).
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Fetching {
    /// Height of its block.
    pub height: Height,
    /// Number of non-empty parts in the UTXO set.
    pub parts: usize,
    /// Number of parts fetched.
    pub fetched: usize,
    /// Bytes received so far.
    pub bytes: u64,
}

impl Fetching {
    /// Returns the percentage fetched, rounded down.
    #[must_use]
    pub const fn percent(&self) -> usize {
        match self.fetched.saturating_mul(100).checked_div(self.parts) {
            Some(percent) => percent,
            None => 100,
        }
    }
}

/// A coming change of the rules (U-4).
#[derive(Clone, Debug, serde::Serialize)]
pub(crate) struct Upgrade {
    /// Number of the rule set.
    pub(crate) set: u32,
    /// Whether this node is ready for it.
    pub(crate) known: bool,
    /// Date at which this node noticed it, in milliseconds since 1970 UTC.
    pub(crate) since_ms: u64,
    /// Earliest date of the change, in milliseconds since 1970 UTC.
    pub(crate) first_date_ms: u64,
    /// Connected validators that list the set.
    pub(crate) ready: BTreeSet<PublicKey>,
    pub(crate) ready_weight: Weight,
    pub(crate) total_weight: Weight,
}

/// The node's state, shared with readers.
#[derive(Debug)]
pub struct View {
    /// The network.
    pub genesis: Arc<Genesis>,
    /// The genesis hash.
    pub genesis_hash: GenesisHash,
    /// This node's validator key, if it has one.
    pub validator: Option<PublicKey>,
    /// This node's peer id.
    pub peer_id: PeerId,
    /// The chain state after the last block.
    pub state: ArcSwap<ChainState>,
    /// Stored blocks, transactions and outputs, at least up to `state`.
    pub chain: Arc<ChainReader>,
    /// Snapshots of the chain for nodes that join.
    pub snapshots: KeptSnapshots,
    /// The snapshot download in progress, if any.
    pub fetching: ArcSwapOption<Fetching>,
    /// Whether a snapshot is preferred to blocks when this node is far behind.
    pub prefers_snapshot: AtomicBool,
    /// The reason why this node holds, if it does (N-24).
    pub(crate) hold: ArcSwapOption<String>,
    /// Whether this node fetches all blocks, and never a snapshot.
    pub(crate) is_archive: AtomicBool,
    /// Damaged blocks that can be read again (D-27).
    pub(crate) mended_blocks: Counter,
    /// Whether all peers that are ahead lack the next block.
    pub(crate) lacks_source: AtomicBool,
    /// The arrival of the last block.
    pub(crate) arrival: ArcSwap<Arrival>,
    /// The last height at which each validator voted.
    pub(crate) last_votes: last_votes::LastVotes,
    /// The state of the disks.
    pub(crate) disks: disks::Disks,
    /// The tip of the vote history while it is ahead of the chain, otherwise 0 (D-16).
    pub(crate) awaited_tip: AtomicU64,
    /// The coming change of the rules, refreshed each second.
    pub(crate) upgrade: ArcSwapOption<Upgrade>,
    /// The epochs whose blocks left this validator out (V-8).
    pub(crate) omissions: omissions::Omissions,
    /// The rule sets of this node and its peers (U-4).
    pub peer_rules: Arc<PeerRules>,
    /// The pool, by txid.
    pub pool: DashMap<Txid, PoolEntry>,
    /// The pool by address. A transaction enters it when its admission is published.
    pub(crate) pool_index: PoolIndex,
    /// Recent outcomes, by txid (bounded by `OUTCOMES_MAX`).
    pub outcomes: DashMap<Txid, Outcome>,
    /// Gauges as of the last turn.
    pub gauges: ArcSwap<Gauges>,
    /// Participation of each validator as this node has seen it, in the order of the set; refreshed
    /// with each block.
    pub participation: ArcSwap<Vec<Participation>>,
    /// Connected peers, refreshed each second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// State of each bootstrap address, refreshed each second.
    pub bootstrap: Arc<ArcSwap<Vec<BootstrapInfo>>>,
    /// Demand for relayed votes (N-36).
    pub relay_needs: Arc<RelayNeeds>,
    /// Validators' nodes.
    pub masternodes: DashMap<PublicKey, MasternodeEntry>,
    /// Arrival time of each validator's latest gossiped vote or proposal.
    pub heard: DashMap<PublicKey, Instant>,
    /// Validators with pending evidence against them, and its kind.
    pub accused: DashMap<PublicKey, EvidenceKind>,
    /// This node's listening addresses.
    pub listening: ArcSwap<Vec<Multiaddr>>,
    /// This node's addresses and private networks, refreshed each second.
    pub(crate) surroundings: Arc<ArcSwap<Surroundings>>,
    /// The progress of long answers (N-14).
    pub(crate) transfers: Arc<Transfers>,
    /// Payments that were restored from the journal at the start.
    pub(crate) restored: DashSet<Txid>,
    /// This node's start time.
    pub started_at: Time,
    /// Whether the node is in sync with its peers.
    pub synced: AtomicBool,
    /// Offset of the local clock from the validators', in milliseconds. Positive if ahead.
    pub clock_ahead_ms: AtomicI64,
    /// Median height claimed by peers; 0 until one has answered.
    pub peers_height: AtomicU64,
    /// Prepare and Commit votes for payments that this validator signed.
    pub payment_votes: Counter,
    /// Counts of messages dropped because a queue was full.
    pub overload: Overload,
    /// Whether networking is enabled. The swarm watches this.
    pub network_active: watch::Sender<bool>,
    /// Whether another node seems to use this node's peer id.
    pub peer_id_in_use: Arc<AtomicBool>,
    /// Validators that the operator listed in `metrics.watch`.
    pub watched: ArcSwap<Vec<WatchedValidator>>,
    clock: Clock,
    news: broadcast::Sender<News>,
    blocks: broadcast::Sender<News>,
    calls: mpsc::Sender<Call>,
}

impl View {
    /// Creates the view of a starting node. `calls` leads to the driver.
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
            is_archive: AtomicBool::new(false),
            mended_blocks: Counter::default(),
            lacks_source: AtomicBool::new(false),
            arrival: ArcSwap::from_pointee(Arrival { at: Instant::now(), made_after: None }),
            last_votes: last_votes::LastVotes::of(&state),
            disks: disks::Disks::default(),
            awaited_tip: AtomicU64::new(0),
            upgrade: ArcSwapOption::empty(),
            omissions: omissions::Omissions::default(),
            peer_rules: Arc::default(),
            clock: Clock::start(),
            genesis,
            validator,
            peer_id,
            state: ArcSwap::from_pointee(state),
            chain,
            pool: DashMap::new(),
            pool_index: PoolIndex::default(),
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
            surroundings: Arc::default(),
            transfers: Arc::default(),
            restored: DashSet::new(),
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
            blocks: broadcast::channel(BLOCK_NEWS_MAX).0,
            calls,
        }
    }

    /// Returns whether the last block is recent. If so, no later block exists, whatever heights
    /// peers claim.
    #[must_use]
    pub fn has_new_block(&self, now_ms: u64) -> bool {
        let state = self.state.load();
        state.height.0 > 0 && now_ms.saturating_sub(state.time_ms) <= self.new_block_age_ms_max()
    }

    /// Returns the age up to which the last block shows that this node is in sync.
    pub(crate) fn new_block_age_ms_max(&self) -> u64 {
        self.genesis.params.block_interval_ms.saturating_mul(NEW_BLOCK_INTERVALS)
    }

    /// Returns whether this node is so far behind that a newer snapshot must exist.
    #[must_use]
    pub fn is_far_behind(&self) -> bool {
        let height = self.state.load().height.0.saturating_add(KeptSnapshots::distance(&self.genesis));
        self.peers_height.load(Ordering::Relaxed) >= height
    }

    /// Returns the time since the start in milliseconds, even if the date was set since.
    pub(crate) fn uptime_ms(&self) -> u64 {
        self.clock.now().micros_since(self.started_at) / 1_000
    }

    /// Returns the kind of network, for formatting addresses.
    #[must_use]
    pub fn network(&self) -> NetworkKind {
        self.genesis.network
    }

    /// Subscribes to future events.
    #[must_use]
    pub fn subscribe(&self) -> broadcast::Receiver<News> {
        self.news.subscribe()
    }

    /// Returns the number of readers of all events.
    pub(crate) fn subscribers(&self) -> usize {
        self.news.receiver_count()
    }

    /// Subscribes to future blocks alone. Only the latest ones wait for a slow reader.
    pub(crate) fn subscribe_blocks(&self) -> broadcast::Receiver<News> {
        self.blocks.subscribe()
    }

    /// Sends an event to all subscribers, if any.
    pub fn publish(&self, news: News) {
        match &news {
            News::Admitted(transaction, _) => self.pool_index.insert(transaction),
            News::Block(..) => drop(self.blocks.send(news.clone())),
            News::Status { .. } | News::FinalityLost => {}
        }
        let _ = self.news.send(news);
    }

    /// Submits a transaction to the driver, for admission or as a dry run.
    ///
    /// # Errors
    /// [`SubmitError`]: refused, badly signed, or too many calls at once.
    pub async fn submit(&self, transaction: Transaction, test_only: bool) -> Result<Admitted, SubmitError> {
        let (reply, answer) = oneshot::channel();
        let call = if test_only { Call::Test(transaction, reply) } else { Call::Submit(transaction, reply) };
        self.calls.try_send(call).map_err(|_| SubmitError::Busy)?;
        answer.await.map_err(|_| SubmitError::Busy)?
    }

    /// Returns the best certificate that the node holds for a transaction in the pool.
    pub async fn certificate(&self, txid: Txid) -> Option<Certificate> {
        let (reply, answer) = oneshot::channel();
        self.calls.send(Call::Ask(Question::Certificate(txid, reply))).await.ok()?;
        answer.await.ok()?
    }

    /// Returns the votes counted for a transaction that is not yet in a block, or `None` if the
    /// driver is busy.
    pub async fn support(&self, txid: Txid) -> Option<Support> {
        let (reply, answer) = oneshot::channel();
        self.calls.try_send(Call::Ask(Question::Support(txid, reply))).ok()?;
        tokio::time::timeout(ANSWER_TIMEOUT, answer).await.ok()?.ok()
    }

    /// Looks up a transaction's status in the pool, the recent outcomes and the blocks.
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
