//! State shared by all RPC methods.

use super::bounds::{READ_ATTEMPTS_MAX, STORAGE_READS_MAX};
use super::calls::Calls;
use super::error::{RpcError, code};
use super::subscriptions::Router;
use super::table::Answer;
use super::waiters::Waiters;
pub use crate::clock::date as now;
use crate::sync::SyncState;
use crate::view::{Outcome, View};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{OutPoint, Output};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

/// State shared by all RPC methods.
#[derive(Debug)]
pub struct Context {
    /// The node's view.
    pub view: Arc<View>,
    /// Counts of finished calls.
    pub calls: Calls,
    /// Clients that wait for finality.
    pub waiters: Arc<Waiters>,
    /// Cancelled when the node stops.
    pub stop: CancellationToken,
    /// Whether unsafe methods are allowed.
    pub unsafe_methods: bool,
    /// Subscriptions to addresses, txids and blocks.
    pub(super) router: Arc<Router>,
    reads: Arc<Semaphore>,
}

impl Context {
    /// Creates a context for a view.
    #[must_use]
    pub fn new(view: Arc<View>, calls: Calls, stop: CancellationToken, unsafe_methods: bool) -> Self {
        Self {
            view,
            calls,
            waiters: Arc::new(Waiters::default()),
            stop,
            unsafe_methods,
            router: Arc::default(),
            reads: Arc::new(Semaphore::new(STORAGE_READS_MAX)),
        }
    }

    /// Sets the maximum number of concurrent database reads.
    #[must_use]
    pub fn with_reads(self, reads_max: usize) -> Self {
        Self { reads: Arc::new(Semaphore::new(reads_max)), ..self }
    }

    /// Runs a database read on a blocking thread.
    ///
    /// # Errors
    /// Those of `read`; internal if it panicked or the node is stopping.
    pub async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let permit = Arc::clone(&self.reads).acquire_owned().await.map_err(|_| RpcError::stopping())?;
        let context = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            let _permit = permit;
            read(&context)
        })
        .await
        .map_err(|_| RpcError::internal("the read did not end"))?
    }

    /// Retries `read` until no block arrives during it, so that it sees the pool and the chain at
    /// one height. Returns the last result after [`READ_ATTEMPTS_MAX`] attempts.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn at_one_height<T>(&self, read: impl Fn(&ChainState) -> Result<T, RpcError>) -> Result<T, RpcError> {
        let mut attempts = 1;
        loop {
            let tip = self.view.chain.tip();
            let answer = read(&self.view.state.load_full())?;
            if self.view.chain.tip() == tip || attempts >= READ_ATTEMPTS_MAX {
                return Ok(answer);
            }
            attempts += 1;
        }
    }

    /// Returns the kind of network.
    #[must_use]
    pub fn network(&self) -> NetworkKind {
        self.view.network()
    }

    /// Returns whether the node is in sync with its peers.
    #[must_use]
    pub fn synced(&self) -> bool {
        self.view.synced.load(Ordering::Relaxed) && !self.view.disks.is_any_hung()
    }

    /// Fails if the node holds, since it then takes no transactions (N-24).
    pub(super) fn check_not_holding(&self) -> Result<(), RpcError> {
        match SyncState::of(&self.view) {
            holding @ SyncState::Holding(_) => {
                Err(RpcError::new(code::IN_WARMUP, format!("this node is {holding}"), "holding", "use another node"))
            }
            _ => Ok(()),
        }
    }

    /// Returns the text of an address on this network.
    #[must_use]
    pub fn address(&self, owner: &Owner) -> String {
        address_text(owner, self.network())
    }

    /// Parses an address of this network.
    ///
    /// # Errors
    /// The address is invalid; the message says why.
    pub fn owner(&self, address: &str) -> Result<Owner, RpcError> {
        parse_address(address, self.network()).map_err(|error| {
            let hint = format!("addresses of this network begin with {}1", self.network().prefix());
            RpcError::new(
                code::NOT_FOUND,
                format!("invalid address: {error}"),
                super::error::address_reason(&error),
                &hint,
            )
        })
    }

    /// Returns the number of blocks from `height` to the tip, inclusive, or 0 above the tip.
    #[must_use]
    pub fn confirmations(&self, height: u64) -> u64 {
        (self.view.state.load().height.0 + 1).saturating_sub(height)
    }

    /// Returns a transaction's status from the pool or recent outcomes, without reading storage.
    #[must_use]
    pub fn recent_outcome(&self, txid: &Txid) -> Option<Outcome> {
        let pooled = self.view.pool.get(txid).map(|entry| entry.outcome());
        pooled.or_else(|| self.view.outcomes.get(txid).map(|outcome| outcome.clone()))
    }

    /// Looks up an output, spent or not, in the pool, the blocks or genesis.
    ///
    /// # Errors
    /// Storage failed.
    pub fn output(&self, outpoint: &OutPoint) -> Result<Option<Output>, RpcError> {
        let index = usize::try_from(outpoint.index).unwrap_or(usize::MAX);
        if let Some(entry) = self.view.pool.get(&outpoint.txid) {
            return Ok(entry.transaction.body.outputs.get(index).copied());
        }
        if outpoint.txid.0 == self.view.genesis_hash.0 {
            return Ok(self.view.genesis.outputs.get(index).copied());
        }
        if let Some(utxo) = self.view.chain.utxo(outpoint)? {
            return Ok(Some(utxo.output));
        }
        let stored = self.view.chain.transaction(&outpoint.txid)?;
        Ok(stored.and_then(|stored| stored.transaction.body.outputs.get(index).copied()))
    }
}

/// Serializes a method's result.
///
/// # Errors
/// Internal: the value has no JSON form.
pub fn answer(value: impl serde::Serialize) -> Answer {
    serde_json::to_value(value).map_err(|error| RpcError::internal(error.to_string()))
}
