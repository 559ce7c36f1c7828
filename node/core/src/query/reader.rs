//! Access to the node's state for queries, with limits on the work that they cause at once.

use super::error::{RpcError, address_reason, code};
use crate::status::quorum::is_cut_off;
use crate::view::{DriverHandle, Outcome, Pinned, View};
use futures::future::OptionFuture;
use std::sync::Arc;
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Output};
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

/// The node's state, as one group of callers reads it. Clones share the limits.
#[derive(Clone, Debug)]
pub struct Reader {
    /// The node's view.
    pub view: Arc<View>,
    /// Cancelled when the node stops.
    pub stop: CancellationToken,
    reads: Arc<Semaphore>,
    /// Answers questions about votes, which only the engine has.
    pub(super) driver: Arc<DriverHandle>,
    /// Held by the one read of a client that is queued or running.
    client_read: Option<Arc<Mutex<()>>>,
    /// The state of the running read, if this reader belongs to one.
    pinned: Option<Arc<Pinned>>,
}

impl Reader {
    /// Creates a reader with at most `reads_max` concurrent database reads.
    pub(crate) fn new(view: Arc<View>, stop: CancellationToken, reads_max: usize) -> Self {
        let driver = Arc::clone(&view.driver);
        Self { view, stop, reads: Arc::new(Semaphore::new(reads_max)), driver, client_read: None, pinned: None }
    }

    /// Lets the reader's questions count towards the limit of `driver`.
    pub(crate) fn asking(self, driver: &Arc<DriverHandle>) -> Self {
        Self { driver: Arc::clone(driver), ..self }
    }

    /// Returns a reader whose reads queue one at a time, so that clients take turns at the database.
    pub(crate) fn for_client(&self, client_read: Arc<Mutex<()>>) -> Self {
        Self { client_read: Some(client_read), ..self.clone() }
    }

    /// Returns a transaction's status, from memory if possible.
    pub(crate) async fn look_up(&self, txid: Txid) -> Result<Option<Outcome>, RpcError> {
        match self.recent_outcome(&txid) {
            Some(outcome) => Ok(Some(outcome)),
            None => self.blocking(move |reader| Ok(reader.view.try_outcome(&txid)?)).await,
        }
    }

    /// Runs a database read on a blocking thread, with one [state](Self::pinned) throughout (P-9).
    ///
    /// # Errors
    /// `read` failed or panicked, or the node is stopping.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let client_guard = OptionFuture::from(self.client_read.clone().map(Mutex::lock_owned)).await;
        let permit = Arc::clone(&self.reads).acquire_owned().await.map_err(|_| RpcError::stopping())?;
        let reader = self.clone();
        tokio::task::spawn_blocking(move || {
            let _held = (client_guard, permit);
            // Pinned only now, so that reads in the queue keep no old state alive.
            read(&Self { pinned: Some(reader.pinned()), ..reader })
        })
        .await
        .map_err(|_| RpcError::internal("the read did not end"))?
    }

    /// Returns the state that answers come from. All calls during one [`blocking`](Self::blocking) read
    /// return the same. Elsewhere each call returns the current one, so an answer calls it once.
    pub(crate) fn pinned(&self) -> Arc<Pinned> {
        self.pinned.clone().unwrap_or_else(|| Arc::new(self.view.pin()))
    }

    /// Returns the kind of network.
    #[must_use]
    pub fn network(&self) -> NetworkKind {
        self.view.network()
    }

    /// Returns whether the node is in sync with its peers.
    #[must_use]
    pub fn synced(&self) -> bool {
        self.view.is_synced() && self.view.storage_stall().is_none()
    }

    /// Returns whether the node is in sync, and has no gap (P-10). Otherwise it may lack a payment or its inputs.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.synced() && !is_cut_off(&self.view) && self.view.gap().is_none()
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
            RpcError::new(code::NOT_FOUND, format!("invalid address: {error}"), address_reason(&error), &hint)
        })
    }

    /// Returns the number of blocks from `height` to the tip, inclusive, or 0 above the tip.
    #[must_use]
    pub fn confirmations(&self, height: u64) -> u64 {
        (self.pinned().state.height.0 + 1).saturating_sub(height)
    }

    /// Returns a transaction's status from the pool or recent outcomes, without reading storage.
    #[must_use]
    pub(crate) fn recent_outcome(&self, txid: &Txid) -> Option<Outcome> {
        self.view.payments().outcome(txid)
    }

    /// Looks up an output, spent or not, in the pool, the blocks or genesis. An id coin describes itself.
    ///
    /// # Errors
    /// Storage failed.
    pub fn output(&self, outpoint: &OutPoint) -> Result<Option<Output>, RpcError> {
        if outpoint.is_id() {
            return Ok(outpoint.id_output());
        }
        let index = usize::try_from(outpoint.index).unwrap_or(usize::MAX);
        let Pinned { pool, chain, .. } = &*self.pinned();
        if let Some(entry) = pool.get(&outpoint.txid) {
            return Ok(entry.transaction.body.outputs.get(index).copied());
        }
        if outpoint.txid.0 == self.view.genesis_hash.0 {
            return Ok(self.view.genesis.outputs.get(index).copied());
        }
        if let Some(utxo) = chain.utxo(outpoint)? {
            return Ok(Some(utxo.output));
        }
        let stored = chain.transaction(&outpoint.txid)?;
        Ok(stored.and_then(|stored| stored.transaction.body.outputs.get(index).copied()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use futures::future::{join, join_all};
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::engine::Time;
    use timecoin_testkit::{bond, devnet, key};

    /// Regression test: a wallet waited seconds behind the queued reads of a few clients.
    #[tokio::test]
    async fn clients_take_turns_at_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let genesis = Arc::new(devnet("turns", 60, [bond(key(1, 0).public(), BOND_UNITS_MIN)]));
        let opened = Store::open(dir.path(), &genesis).unwrap();
        let calls = tokio::sync::mpsc::channel(1).0;
        let view = View::new(genesis, None, libp2p::PeerId::random(), opened.state, opened.reader, Time(0), calls);
        let shared = Reader::new(Arc::new(view), CancellationToken::new(), 1);
        let [busy, wallet] = [(); 2].map(|()| shared.for_client(Arc::default()));
        let (all_queued, gate) = std::sync::mpsc::channel::<()>();
        let order = Arc::new(std::sync::Mutex::new((gate, String::new())));
        let reads = [(&busy, 'b'), (&busy, 'b'), (&busy, 'b'), (&wallet, 'w')].map(|(reader, name)| {
            let order = Arc::clone(&order);
            reader.blocking(move |_| {
                let (gate, names) = &mut *order.lock().unwrap();
                let _ = gate.recv();
                names.push(name);
                Ok(())
            })
        });
        join(join_all(reads), async move { drop(all_queued) }).await;
        assert_eq!(order.lock().unwrap().1, "bwbb");
    }
}
