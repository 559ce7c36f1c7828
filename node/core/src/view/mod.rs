//! The state that the node's threads share, and that RPC, pages, metrics and status lines read.
//!
//! The [`View`] is a blackboard: each component posts its own facts there, and any may read them. Its core is a copy
//! of the engine's pool and chain. The engine belongs to one thread, and is ahead of the disk, but readers must
//! neither slow it down nor see what a crash could undo.
//!
//! | Part | Written by |
//! |---|---|
//! | payments, chain state, [`Standing`], events | the driver's `ViewWriter`, once a turn is durable |
//! | peers, and this node's addresses | the swarm |
//! | validators' nodes, the clock's offset, the coming rules | validator discovery |
//! | validators that are heard | the verifiers |
//! | validators that are accused | the verifiers, and the driver |
//! | downloads and their obstacles | the tasks of `sync`, and the driver |
//! | disks and files | the monitors in `node`, and the health checks |
//!
//! Payments go the other way, through a `DriverHandle` (`calls.rs`).
//!
//! There are four ways to read:
//!
//! - **A single value** is swapped whole, or is an atomic number. Loading it takes no lock that
//!   consensus could wait for, but two values may be from different moments.
//! - **A map**, such as that of the [`Payments`], is locked while it is read. The writer needs the same lock, so
//!   a reader must copy an entry and let go at once.
//! - **A pin** is for answers about money, which need pool and ledger of one moment. It is a snapshot
//!   that a query can keep for as long as it likes, without holding up the writer (`pinned.rs`).
//! - **A subscription** is a bounded queue of events. A slow subscriber loses the oldest and is told so; the writer
//!   never waits for it.
//!
//! # Invariants
//!
//! - No safety rule depends on the view. The verifiers read it to drop useless messages early, so a
//!   stale value can cost only time.
//! - A change is visible to queries before its event is sent. A client that hears "final" finds the
//!   payment in its next answer (`SPEC.md` P-9).
//! - Calls to the driver pass a bounded queue, and `backlog.rs` refuses payments under overload.
//!
//! # Threads
//!
//! The view has no thread of its own. Its fields are grouped by the component that writes them.

mod backlog;
mod calls;
mod catch_up;
mod counters;
mod disks;
mod events;
mod gap;
mod last_votes;
mod network;
mod omissions;
mod payments;
mod pinned;
mod pool;
mod queued_gossip;
mod standing;
mod subscriptions;
mod tip;
mod weights;
mod work;

pub(crate) use backlog::CallerGroup;
pub(crate) use calls::DriverHandle;
pub use calls::{Call, Question, SubmitError};
pub(crate) use catch_up::Fetching;
pub(crate) use catch_up::SyncProgress;
pub use catch_up::Trend;
pub(crate) use counters::{Counter, Overload};
pub(crate) use disks::{DataRead, DiskRead};
pub use events::ViewEvent;
pub(crate) use gap::{GapCause, Hearing, Heartbeat};
pub use network::MasternodeEntry;
pub(crate) use network::{Invitation, Upgrade, is_ready, listed_by, ready_rules};
pub use payments::{Outcome, Payments, PoolEntry};
pub(crate) use pinned::Pinned;
pub(crate) use pool::{Pool, parties};
pub(crate) use queued_gossip::QueuedGossip;
pub use standing::Standing;
pub(crate) use subscriptions::Missed;
pub use subscriptions::Subscription;
pub(crate) use tip::{Arrival, TipAge};
pub(crate) use weights::{real_total, real_weight};

use crate::bounds::EVENTS_MAX;
use crate::clock::Clock;
use crate::config::{Profile, WatchedValidator};
use crate::mutex::lock;
use crate::network::{PeerInfo, PeerRules, RelayNeeds, SwarmHandles};
use crate::store::{ChainReader, KeptSnapshots, Pressure, StoreError};
use arc_swap::{ArcSwap, ArcSwapOption};
use dashmap::{DashMap, DashSet};
use libp2p::{Multiaddr, PeerId};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Instant;
use timecoin_api::BootstrapPeer;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::EvidenceKind;
use timecoin_protocol::engine::{Admitted, Status, Support, Time};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::Height;
use tokio::sync::{broadcast, mpsc, watch};

/// Maximum number of blocks that wait for a subscriber to blocks alone, such as the snapshot writer.
const BLOCK_EVENTS_MAX: usize = 64;
/// A node counts as in sync if its last block is at most this many block intervals old.
const NEW_BLOCK_INTERVALS: u64 = 2;

/// The node's state, shared with readers.
#[derive(Debug)]
pub struct View {
    // Set at the start (`node/start.rs`), and not changed by the node afterwards.
    /// The network.
    pub genesis: Arc<Genesis>,
    /// The genesis hash.
    pub genesis_hash: GenesisHash,
    /// The genesis validators. Deriving them for each receipt would take milliseconds with a large genesis.
    pub(crate) first_set: TrustedSet,
    /// This node's validator key, if it has one.
    pub validator: Option<PublicKey>,
    /// This node's peer id.
    pub peer_id: PeerId,
    /// This node's start time.
    pub started_at: Time,
    /// Validators that the operator listed in `metrics.watch`.
    pub watched: ArcSwap<Vec<WatchedValidator>>,
    /// The configuration file, if the node has one.
    pub(crate) config_file: OnceLock<PathBuf>,
    /// The way in. It is here because programs submit through the view; RPC has handles of its own.
    pub(crate) driver: Arc<DriverHandle>,
    clock: Clock,

    // Written by the driver (`driver/view_writer.rs`), after the turn is durable.
    /// The chain state after the last block.
    pub state: ArcSwap<ChainState>,
    /// The arrival of the last block.
    pub(crate) arrival: ArcSwap<Arrival>,
    /// The gauges, and the distance from the peers.
    pub standing: ArcSwap<Standing>,
    /// Warnings about blocks that lack this validator's precommit.
    pub(crate) own_votes: omissions::OwnVotes,
    payments: Mutex<Payments>,
    /// The pool and the ledger that readers pin. They follow the published events.
    current: pinned::Current,
    /// Whether the pool and the ledger may lack final payments.
    hearing: Mutex<Hearing>,
    subscriptions: subscriptions::Subscriptions,
    /// The events one by one, once a program has asked for them.
    events: OnceLock<broadcast::Sender<ViewEvent>>,
    blocks: broadcast::Sender<ViewEvent>,

    // Written by the driver, also while it takes inputs and sends votes (`driver/mod.rs`, `driver/effects.rs`).
    /// The last height at which each validator voted.
    pub(crate) last_votes: last_votes::LastVotes,
    /// Payments that were restored from the journal at the start.
    pub(crate) restored: DashSet<Txid>,
    /// Prepare and Commit votes for payments that this validator signed.
    pub payment_votes: Counter,
    /// Whether the driver spaces its turns, because the machine lacks processor time.
    pub(crate) is_pacing: AtomicBool,

    // Written by the swarm (`network/peers`). `node/wiring.rs` shares these with it.
    /// Connected peers, refreshed each second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// State of each bootstrap address, refreshed each second.
    pub bootstrap: Arc<ArcSwap<Vec<BootstrapPeer>>>,
    /// The rule sets of this node and its peers (U-4).
    pub peer_rules: Arc<PeerRules>,
    /// Whether another node seems to use this node's peer id.
    pub peer_id_in_use: Arc<AtomicBool>,
    /// The parts of the swarm that other components use.
    pub swarm: SwarmHandles,
    /// The instructions for newcomers.
    pub invitation: Invitation,

    // Written by validator discovery and its directory (`masternodes/`).
    /// Validators' nodes.
    pub masternodes: DashMap<PublicKey, MasternodeEntry>,
    /// The names and contacts that validators claim, also while they are offline.
    pub(crate) profiles: ArcSwap<BTreeMap<PublicKey, Profile>>,
    /// The last announcement that another node has signed with this node's validator key, and its arrival.
    pub(crate) key_elsewhere: ArcSwapOption<(MasternodeEntry, Instant)>,
    /// Number of times that this node has lost its last peer.
    pub(crate) isolations: Counter,
    /// Offset of the local clock from the validators', in milliseconds. Positive if ahead.
    pub clock_ahead_ms: AtomicI64,
    /// The coming change of the rules, refreshed each second.
    pub(crate) upgrade: ArcSwapOption<Upgrade>,

    // Written by the tasks of `sync`, except as `catch_up.rs` says. The start sets the first preference.
    /// The obstacles to catching up.
    pub(crate) catch_up: SyncProgress,
    /// The snapshot download in progress, if any.
    pub fetching: ArcSwapOption<Fetching>,
    /// Whether a snapshot is preferred to blocks when this node is far behind.
    pub prefers_snapshot: AtomicBool,

    // Written by the verifiers.
    /// Arrival time of each validator's latest gossiped vote or proposal. It may have former validators.
    pub heard: DashMap<PublicKey, Instant>,

    // Written by RPC, or by the program that embeds the node.
    /// Whether networking is enabled. The swarm watches this.
    pub network_active: watch::Sender<bool>,

    // Written by several components, which each field names.
    /// Stored blocks, transactions and outputs, at least up to `state`.
    /// The driver publishes blocks, and the snapshot writer and the block repairer change old ones.
    pub chain: Arc<ChainReader>,
    /// Snapshots of the chain for nodes that join.
    /// The snapshot writer (`sync/keep.rs`) and the RPC method `exportsnapshot` write them.
    pub snapshots: KeptSnapshots,
    /// Validators with pending evidence against them, and its kind.
    /// The verifiers and the driver add entries, and the driver removes them.
    pub accused: DashMap<PublicKey, EvidenceKind>,
    /// This node's listening addresses.
    /// The start sets them, the intake adds new ones, and validator discovery drops lost ones.
    pub listening: ArcSwap<Vec<Multiaddr>>,
    /// Demand for relayed votes (N-36).
    /// The directory writes this node's demand, and the swarm that of its peers.
    pub relay_needs: Arc<RelayNeeds>,
    /// The state of the disks.
    /// The monitors (`node/disk.rs`, `node/files.rs`) and the health checks write it.
    pub(crate) disks: disks::Disks,
    /// Counts of messages dropped because a queue was full.
    /// Each sender counts its own; the metrics task counts the events that it missed.
    pub overload: Overload,
    /// The payments in progress (P-8), which the driver adds and RPC consults.
    pub(crate) backlog: backlog::Backlog,
    /// Gossip that waits in a queue. The intake adds it, and the publisher or a verifier removes it.
    pub(crate) queued_gossip: QueuedGossip,
    /// Counts of work. The verifiers, the driver and RPC count their own.
    pub(crate) work: work::Work,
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
            first_set: TrustedSet::of_genesis(&genesis),
            snapshots: KeptSnapshots::new(Arc::clone(&chain), Arc::clone(&genesis)),
            current: pinned::Current::new(&chain),
            catch_up: SyncProgress::default(),
            own_votes: omissions::OwnVotes::default(),
            swarm: SwarmHandles::default(),
            profiles: ArcSwap::default(),
            fetching: ArcSwapOption::empty(),
            prefers_snapshot: AtomicBool::new(false),
            arrival: ArcSwap::from_pointee(Arrival { at: Instant::now(), made_after: None, is_since_start: false }),
            last_votes: last_votes::LastVotes::of(&state),
            disks: disks::Disks::default(),
            upgrade: ArcSwapOption::empty(),
            peer_rules: Arc::default(),
            clock: Clock::start(),
            genesis,
            validator,
            peer_id,
            state: ArcSwap::from_pointee(state),
            chain,
            payments: Mutex::default(),
            hearing: Mutex::new(Hearing::Complete),
            standing: ArcSwap::default(),
            peers: Arc::default(),
            bootstrap: Arc::default(),
            relay_needs: Arc::default(),
            masternodes: DashMap::new(),
            key_elsewhere: ArcSwapOption::empty(),
            config_file: OnceLock::new(),
            isolations: Counter::default(),
            heard: DashMap::new(),
            accused: DashMap::new(),
            listening: ArcSwap::from_pointee(Vec::new()),
            restored: DashSet::new(),
            started_at,
            clock_ahead_ms: AtomicI64::new(0),
            is_pacing: AtomicBool::new(false),
            payment_votes: Counter::default(),
            overload: Overload::default(),
            backlog: backlog::Backlog::default(),
            queued_gossip: QueuedGossip::default(),
            work: work::Work::default(),
            invitation: Invitation::default(),
            network_active: watch::Sender::new(true),
            peer_id_in_use: Arc::default(),
            watched: ArcSwap::default(),
            subscriptions: subscriptions::Subscriptions::default(),
            events: OnceLock::new(),
            blocks: broadcast::channel(BLOCK_EVENTS_MAX).0,
            driver: Arc::new(DriverHandle::new(calls)),
        }
    }

    /// Returns whether the last block is recent. If so, no later block exists, whatever heights
    /// peers claim.
    #[must_use]
    pub fn has_new_block(&self, now_ms: u64) -> bool {
        self.is_block_new(&self.state.load(), now_ms)
    }

    /// Returns whether the last block of `state` is recent.
    pub(crate) fn is_block_new(&self, state: &ChainState, now_ms: u64) -> bool {
        state.height.0 > 0 && now_ms.saturating_sub(state.time_ms) <= self.new_block_age_ms_max()
    }

    /// Returns the age up to which the last block shows that this node is in sync.
    pub(crate) fn new_block_age_ms_max(&self) -> u64 {
        self.genesis.params.block_interval_ms.saturating_mul(NEW_BLOCK_INTERVALS)
    }

    /// Returns whether this node is so far behind that a newer snapshot must exist.
    #[must_use]
    pub(crate) fn is_far_behind(&self) -> bool {
        self.is_far_below(self.state.load().height, self.standing.load().peers_height)
    }

    /// Returns whether a snapshot must exist between the heights `own` and `peers`.
    pub(crate) fn is_far_below(&self, own: Height, peers: Height) -> bool {
        peers.0 >= own.0.saturating_add(KeptSnapshots::distance(&self.genesis))
    }

    /// Returns the reason for which the driver waits for its storage, if it does. Public pages show this text, so
    /// it has no path.
    pub(crate) fn storage_stall(&self) -> Option<&'static str> {
        if self.disks.is_any_hung() {
            return Some("its disk hangs; `timed healthcheck` names it");
        }
        // Fetched blocks always come faster than they are written, and such a node is not taken for current.
        if self.is_synced() && self.chain.pressure() == Pressure::Stalled {
            return Some("it waits for its ledger, which is written too slowly");
        }
        self.chain
            .files()?
            .is_lost()
            .then_some("its files were deleted or overwritten; read its log before you stop it")
    }

    /// Returns the time on a clock that never goes back.
    pub(crate) fn now(&self) -> Time {
        self.clock.now()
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
    pub fn subscribe(&self) -> broadcast::Receiver<ViewEvent> {
        self.events.get_or_init(|| broadcast::channel(EVENTS_MAX).0).subscribe()
    }

    /// Like [`subscribe`](Self::subscribe), but the events come by turns, and are not copied.
    pub fn follow(&self) -> Subscription {
        self.subscriptions.add()
    }

    /// Returns the number of readers of all events.
    pub(crate) fn subscribers(&self) -> usize {
        self.subscriptions.len()
    }

    /// Subscribes to future blocks alone. Only the latest ones wait for a slow reader.
    pub(crate) fn subscribe_blocks(&self) -> broadcast::Receiver<ViewEvent> {
        self.blocks.subscribe()
    }

    /// Locks the pool and the recent outcomes. The driver's writer waits until the guard is dropped.
    pub fn payments(&self) -> MutexGuard<'_, Payments> {
        lock(&self.payments)
    }

    /// Shows an event to queries, and sends it to all subscribers. [`payments`](Self::payments) and
    /// [`chain`](Self::chain) must already have the change that it reports.
    pub fn publish(&self, event: ViewEvent) {
        if let ViewEvent::Block(_, delta) = &event {
            self.show_block(delta);
        }
        self.announce(&Arc::from([event]));
    }

    /// Sends events to all subscribers. Their changes must already be visible to queries.
    pub(crate) fn announce(&self, events: &subscriptions::Events) {
        self.subscriptions.send(events);
        // A send fails only if nobody listens.
        for event in events.iter() {
            if matches!(event, ViewEvent::Block(..)) {
                let _ = self.blocks.send(event.clone());
            }
            if let Some(one_by_one) = self.events.get() {
                let _ = one_by_one.send(event.clone());
            }
        }
    }

    /// Submits a transaction for admission. With `test_only`, it is only checked, and **not sent**.
    ///
    /// # Errors
    /// [`SubmitError`]: refused, badly signed, or too many calls at once.
    pub async fn submit(&self, transaction: Transaction, test_only: bool) -> Result<Admitted, SubmitError> {
        self.driver.submit(transaction, test_only).await
    }

    /// Returns the best certificate that the node holds for a transaction in the pool.
    pub async fn certificate(&self, txid: Txid) -> Option<Certificate> {
        self.driver.certificate(txid).await
    }

    /// Returns the votes counted for a transaction that is not yet in a block, or `None` if the
    /// driver is busy.
    pub async fn support(&self, txid: Txid) -> Option<Support> {
        self.driver.support(txid).await
    }

    /// Looks up a transaction's status in the pool, the recent outcomes and the blocks.
    #[must_use]
    pub fn outcome(&self, txid: &Txid) -> Option<Outcome> {
        self.try_outcome(txid).ok().flatten()
    }

    /// Like [`outcome`](Self::outcome), but a failed read does not pass for an unknown transaction (P-10).
    pub(crate) fn try_outcome(&self, txid: &Txid) -> Result<Option<Outcome>, StoreError> {
        if let Some(outcome) = self.payments().outcome(txid) {
            return Ok(Some(outcome));
        }
        let height = self.chain.transaction(txid)?.map(|stored| stored.height);
        // The ledger has a block before balances do, and the next answer must show a final payment (P-9).
        let height = height.filter(|height| *height <= self.state.load().height);
        Ok(height.map(|height| Outcome::new(Status::Committed(height))))
    }
}
