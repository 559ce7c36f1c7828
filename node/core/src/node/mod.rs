//! A running node. Opens storage, starts the network, verifiers, driver, RPC and metrics, and stops
//! them in reverse order.

mod builder;
mod disk;
mod embedded;
mod files;
mod first_start;
mod running;
mod self_test;
mod start;
mod trust;
mod wiring;
mod workers;

pub use builder::{NodeBuilder, NodeError};
pub use builder::{credentials_warning, keypair, random_key, read_credentials};
pub use embedded::{NodeEvent, NodeHandle};
pub use first_start::check_files;
pub use workers::threads_at_start;

use crate::driver::consensus::TurnError;
use crate::failure::{Failure, Reason};
use crate::network::NetworkError;
use crate::store::StoreError;
use crate::view::View;
use libp2p::Multiaddr;
use running::Running;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::trust::Checkpoint;
use tokio_util::sync::CancellationToken;

/// An error from starting a node.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Storage failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An address cannot be bound.
    #[error("cannot listen on {address} for {purpose}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// Purpose of the address: "peers", "RPC", "metrics" or "the block explorer".
        purpose: &'static str,
        /// The OS error.
        source: std::io::Error,
    },
    /// The genesis description is unusable.
    #[error("the genesis description is unusable: {0}")]
    Genesis(#[from] timecoin_protocol::ledger::GenesisError),
    /// The journal cannot be replayed.
    #[error(
        "the node cannot resume: ledger.redb does not match the blocks or the journal ({0}); run `timed db repair`"
    )]
    Restore(Unavailable),
    /// The stored chain contradicts a checkpoint (T-2).
    #[error(
        "block {} in the data directory is {found}, but the checkpoint {checkpoint} in network.checkpoints or in the \
         genesis file names another: one of them belongs to a forged history. Ask operators whom you trust; if the checkpoint is \
         right, delete the data directory (never the vote history) and start again, else correct it",
        .checkpoint.height
    )]
    OtherHistory {
        /// The checkpoint.
        checkpoint: Checkpoint,
        /// The stored block.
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
        /// The last block, as a checkpoint dated now.
        tip: Checkpoint,
        /// Age of the last block, in hours.
        hours: u64,
        /// The trust period, in hours.
        hours_max: u64,
    },
    /// A thread could not be spawned.
    #[error("cannot start a thread: {0}; {remedy}", remedy = timecoin_common::threads::REMEDY)]
    Thread(std::io::Error),
    /// The network layer could not be set up.
    #[error("the network cannot be set up: {0}")]
    Network(String),
    /// This machine computes hashes or signatures wrongly.
    #[error("{0}")]
    SelfTest(String),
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

/// A running node. Dropping it without [`stop`](Self::stop) signals its tasks and threads to end,
/// but does not wait for them.
#[derive(Debug)]
pub struct Node {
    /// The node's state, for readers.
    pub view: Arc<View>,
    /// Listening addresses for peers, ending in `/p2p/<peer id>`.
    pub addresses: Vec<Multiaddr>,
    /// Address of the RPC server.
    pub rpc: Option<SocketAddr>,
    /// Address of the public endpoint.
    pub public_rpc: Option<SocketAddr>,
    /// Address of the metrics server.
    pub metrics: Option<SocketAddr>,
    /// Address of the block explorer.
    pub web: Option<SocketAddr>,
    /// The first failure of any of its parts.
    pub failure: Failure,
    stop_requests: CancellationToken,
    fetched: CancellationToken,
    running: Running,
}

impl Node {
    /// Resolves with the reason when the node fails: a storage error, a panic or a fork.
    pub async fn failed(&self) -> Reason {
        self.failure.reported().await
    }

    /// Resolves when a stop is requested over RPC.
    pub async fn stop_requested(&self) {
        self.stop_requests.cancelled().await;
    }

    /// Resolves when a snapshot has been fetched. The node continues from it after a
    /// restart (D-21).
    pub async fn snapshot_fetched(&self) {
        self.fetched.cancelled().await;
    }

    /// Stops everything cleanly: no new work, the turn in progress is committed, files and sockets
    /// are closed. Returns whether all tasks ended within `grace` and nothing holds the files any
    /// more, so that the directory can be opened again at once. (Clones of [`view`](Self::view)
    /// hold them.)
    pub async fn stop(self, grace: Duration) -> bool {
        self.stop_reporting(grace, |what| tracing::warn!("the stop waits for {what}")).await
    }

    /// Like [`stop`](Self::stop), and tells `report` what a slow stop waits for.
    pub async fn stop_reporting(self, grace: Duration, report: impl Fn(&str)) -> bool {
        self.running.end(self.view, grace, report).await
    }
}
