//! One running node: opens storage, starts network, verifiers, driver, RPC and metrics in the
//! right order, and stops them in the reverse one.

mod disk;
mod start;
mod trust;
mod workers;

use crate::driver::consensus::TurnError;
use crate::failure::{Failure, Reason};
use crate::network::NetworkError;
use crate::store::{DirectoryLock, StoreError};
use crate::verify::lanes::Lanes;
use crate::verify::{DriverInput, Job, Verifiers};
use crate::view::View;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::trust::Checkpoint;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use workers::Workers;

/// What a node is started with.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// The network.
    pub genesis: Arc<Genesis>,
    /// Where its files are.
    pub data_dir: PathBuf,
    /// The validator key; none for a node that only follows.
    pub validator_key: Option<SecretKey>,
    /// File of its vote history, beside the key and not in the data directory; of no use without a key.
    pub history_file: PathBuf,
    /// The key behind the peer id.
    pub node_key: libp2p::identity::Keypair,
    /// Addresses to listen on (TCP and QUIC); port 0 lets the system choose.
    pub listen: Vec<Multiaddr>,
    /// Peers to join through, each ending in `/p2p/<peer id>`.
    pub bootstrap: Vec<Multiaddr>,
    /// Addresses to announce in place of those listened on (behind NAT); usually empty.
    pub external: Vec<Multiaddr>,
    /// Blocks that are known to be on the chain (T-2).
    pub checkpoints: Vec<Checkpoint>,
    /// Whether it must have all blocks, and so never begins with a snapshot (D-21).
    pub archive: bool,
    /// Epochs whose blocks it keeps, 12 at least; none: it removes no blocks (D-24).
    pub keep_epochs: Option<u64>,
    /// JSON-RPC; none switches it off.
    pub rpc: Option<crate::rpc::RpcOptions>,
    /// Where `/metrics`, `/livez` and `/readyz` are served; none switches them off.
    pub metrics: Option<SocketAddr>,
    /// The block explorer; none switches it off.
    pub web: Option<crate::web::WebOptions>,
    /// Own choices of the engine.
    pub tuning: Tuning,
}

impl NodeOptions {
    /// Returns the options of a node that only follows a network on this machine, at a port that the system chooses, without RPC, metrics and web pages.
    #[must_use]
    pub fn local(genesis: Arc<Genesis>, data_dir: PathBuf, node_key: libp2p::identity::Keypair) -> Self {
        Self {
            genesis,
            data_dir,
            validator_key: None,
            history_file: PathBuf::new(),
            node_key,
            listen: vec![Multiaddr::from(Ipv4Addr::LOCALHOST).with(Protocol::Tcp(0))],
            bootstrap: Vec::new(),
            external: Vec::new(),
            checkpoints: Vec::new(),
            archive: false,
            keep_epochs: None,
            rpc: None,
            metrics: None,
            web: None,
            tuning: Tuning::default(),
        }
    }

    /// Takes the ports that the system chose for `node`, so that the next one listens where this one did.
    pub fn listen_as(&mut self, node: &Node) {
        if self
            .listen
            .iter()
            .any(|address| address.iter().any(|part| matches!(part, Protocol::Tcp(0) | Protocol::Udp(0))))
        {
            self.listen = Vec::clone(&node.view.listening.load());
        }
        if let (Some(rpc), Some(address)) = (&mut self.rpc, node.rpc) {
            rpc.listen = address;
        }
        self.metrics = node.metrics;
        if let (Some(web), Some(address)) = (&mut self.web, node.web) {
            web.listen = address;
        }
    }
}

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Storage.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An address cannot be listened on.
    #[error("cannot listen on {address} for {purpose}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// Purpose of the address: "peers", "RPC", "metrics" or "the block explorer".
        purpose: &'static str,
        /// The system's reason.
        source: std::io::Error,
    },
    /// The genesis description is unusable.
    #[error("the genesis description is unusable: {0}")]
    Genesis(#[from] timecoin_protocol::ledger::GenesisError),
    /// The journal does not lead to a state to start from.
    #[error(
        "the node cannot resume: ledger.redb does not match the blocks or the journal ({0}); run `timed db repair`"
    )]
    Restore(Unavailable),
    /// The chain has another block than a checkpoint says (T-2).
    #[error(
        "block {} in the data directory is {found}, but the checkpoint {checkpoint} in network.checkpoints or in the \
         genesis file names another: one of them belongs to a forged history. Ask operators whom you trust; if the checkpoint is \
         right, delete the data directory (never the vote history) and start again, else correct it",
        .checkpoint.height
    )]
    OtherHistory {
        /// The checkpoint.
        checkpoint: Checkpoint,
        /// The block that is there.
        found: BlockHash,
    },
    /// The chain is so old that its validators may have their money back (T-3).
    #[error(
        "the last block here, {}, is {hours} hours old. Its validators can be trusted for {hours_max} hours; after that, old \
         keys could lead this node to a forged history. Add a newer checkpoint to network.checkpoints: \
         `time-cli getblockchaininfo` at a node that you trust shows one. If the whole network has been stopped since, and its \
         operators agree on the last block, add {tip}",
        .tip.height
    )]
    Outdated {
        /// The last block, as a checkpoint of this moment.
        tip: Checkpoint,
        /// Age of the last block, in hours.
        hours: u64,
        /// How long its validators are trusted, in hours.
        hours_max: u64,
    },
    /// The system starts no more threads.
    #[error("cannot start a thread: {0}")]
    Thread(std::io::Error),
    /// The network layer could not be set up.
    #[error("the network cannot be set up: {0}")]
    Network(String),
}

impl From<TurnError> for StartError {
    fn from(error: TurnError) -> Self {
        match error {
            TurnError::Store(error) => Self::Store(error),
            TurnError::Ledger(error) => Self::Restore(error),
        }
    }
}

impl From<NetworkError> for StartError {
    fn from(error: NetworkError) -> Self {
        match error {
            NetworkError::Listen { address, source } => {
                Self::Listen { address: address.to_string(), purpose: "peers", source }
            }
            NetworkError::Setup(reason) => Self::Network(reason),
        }
    }
}

/// A running node. Dropping it without [`stop`](Self::stop) tells its tasks and threads to end, and
/// waits for none of them.
#[derive(Debug)]
pub struct Node {
    /// What readers see.
    pub view: Arc<View>,
    /// Where peers can connect: listening addresses with `/p2p/<peer id>`.
    pub addresses: Vec<Multiaddr>,
    /// Where RPC listens.
    pub rpc: Option<SocketAddr>,
    /// Where metrics are served.
    pub metrics: Option<SocketAddr>,
    /// Where the block explorer is served.
    pub web: Option<SocketAddr>,
    failure: Failure,
    stop_requests: CancellationToken,
    fetched: CancellationToken,
    running: Running,
}

impl Node {
    /// Starts a node; returns once it listens everywhere it was told to.
    ///
    /// # Errors
    /// [`StartError`]; whatever was started is stopped again.
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Box::pin(start::start(options, false)).await
    }

    /// Like [`start`](Self::start), but serves RPC without a password on any address. For
    /// `timed dev`, whose money is worthless.
    pub(crate) async fn start_with_open_rpc(options: NodeOptions) -> Result<Self, StartError> {
        Box::pin(start::start(options, true)).await
    }

    /// Resolves when the node cannot go on (storage failed, a part of it panicked, or there are two histories); says why.
    pub async fn failed(&self) -> Reason {
        self.failure.reported().await
    }

    /// Resolves when somebody asked the node to stop over RPC.
    pub async fn stop_requested(&self) {
        self.stop_requests.cancelled().await;
    }

    /// Resolves when a snapshot was fetched: started again, the node goes on from there (D-21).
    pub async fn snapshot_fetched(&self) {
        self.fetched.cancelled().await;
    }

    /// Stops everything cleanly: no new work, the turn in progress is committed, files and sockets are closed.
    /// Returns whether all tasks ended within `grace` and nothing holds the files any more, so that
    /// the directory can be opened again at once. (Clones of [`view`](Self::view) hold them.)
    pub async fn stop(self, grace: Duration) -> bool {
        let deadline = Instant::now() + grace;
        let dir = self.view.chain.dir().map(Path::to_owned);
        let Self { view, running, .. } = self;
        view.snapshots.stop();
        let ended = running.end(deadline).await;
        drop(view);
        match dir {
            Some(dir) => ended && released(&dir, deadline).await,
            None => ended,
        }
    }
}

/// Waits until the files in `dir` are closed: a task that has just ended drops what it held a moment later.
async fn released(dir: &Path, deadline: Instant) -> bool {
    while matches!(DirectoryLock::acquire(dir), Err(StoreError::InUse { .. })) {
        if Instant::now() >= deadline {
            return false;
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    true
}

/// Tasks, threads and queues of a node, and how they end.
#[derive(Debug)]
struct Running {
    stop: CancellationToken,
    tasks: TaskTracker,
    jobs: Arc<Lanes<Job>>,
    inputs: Arc<Lanes<DriverInput>>,
    verifiers: Option<Verifiers>,
    driver: Option<JoinHandle<()>>,
    swarm: Workers,
    clients: Option<Workers>,
}

impl Running {
    /// Ends what serves others first, then what feeds the driver, then the driver; says whether
    /// all of it ended before `deadline`.
    async fn end(mut self, deadline: Instant) -> bool {
        self.stop.cancel();
        self.tasks.close();
        // A client that takes no answer must not take the time in which the driver closes its files.
        let now = Instant::now();
        let half = now + deadline.saturating_duration_since(now) / 2;
        let tasks = timeout_at(half, self.tasks.wait()).await;
        // The driver ends after the turn in progress; verifiers that wait for it wait no more.
        self.inputs.close();
        let (verifiers, driver) = (self.verifiers.take(), self.driver.take());
        let threads = tokio::task::spawn_blocking(move || {
            if let Some(verifiers) = verifiers {
                verifiers.stop();
            }
            driver.is_none_or(|driver| driver.join().is_ok())
        });
        let threads = timeout_at(deadline, threads).await;
        let has_ended = tasks.is_ok() || timeout_at(deadline, self.tasks.wait()).await.is_ok();
        self.swarm.end(deadline).await;
        if let Some(clients) = &mut self.clients {
            clients.end(deadline).await;
        }
        has_ended && matches!(threads, Ok(Ok(true)))
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.cancel();
        self.jobs.close();
        self.inputs.close();
    }
}
