//! The ledger as seen by consensus: the published state plus decided blocks that are not yet
//! durable.
//!
//! `tables` has the rows of `ledger.redb`, and `base` reads them as of one checkpoint. Each later
//! block is a `layer` in memory, and an `overlay` joins both. `published` shares the current overlay
//! between threads, and runs each `checkpoint`. `memos` keeps the index by memo complete.

pub(super) mod base;
pub(super) mod checkpoint;
pub(super) mod headers;
mod layer;
pub(super) mod memos;
pub(super) mod overlay;
pub(super) mod published;
pub(super) mod rebuild;
pub(super) mod tables;
pub(super) mod totals;

use crate::store::blocks::BlockStore;
use crate::store::directory::DirectoryLock;
use crate::store::{StoreError, StoreFile};
use layer::{Changes, Layer};
use overlay::Overlay;
use published::{Checkpoints, Published};
use std::sync::Arc;
use timecoin_protocol::engine::Ledger;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{BlockDelta, Unavailable, UtxoSet};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// The UTXO set and transaction index, owned by the driver.
#[derive(Debug)]
pub struct LedgerStore {
    /// Blocks decided in this turn. Readers see them only after [`publish`](Self::publish).
    pending: Vec<Changes>,
    published: Arc<Published>,
    blocks: Arc<BlockStore>,
    checkpoints: Checkpoints,
    _lock: Option<Arc<DirectoryLock>>,
}

impl LedgerStore {
    pub(super) fn new(
        published: Arc<Published>,
        blocks: Arc<BlockStore>,
        checkpoints: Checkpoints,
        lock: Option<Arc<DirectoryLock>>,
    ) -> Self {
        Self { pending: Vec::new(), published, blocks, checkpoints, _lock: lock }
    }

    /// Makes the pushed blocks visible to readers. Call it after each journal commit, and once
    /// after a restore. Without new blocks it costs nothing.
    ///
    /// Blocks if the background checkpoint is too far behind (D-10). `push` cannot do that, because
    /// the checkpoint may need this turn's blocks.
    ///
    /// # Errors
    /// A block is not in the journal (D-1), or storage failed, now or in the background; the node
    /// must stop.
    pub fn publish(&mut self) -> Result<(), StoreError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        for changes in std::mem::take(&mut self.pending) {
            let height = changes.height();
            let block = self.blocks.block(height)?.ok_or(StoreError::NotDurable(height))?;
            self.published.add(&Arc::new(Layer::new(changes, &block)));
        }
        self.checkpoints.run(&self.published)
    }

    /// Returns the number of layers above the checkpoint and their rows, excluding this
    /// turn's (D-10).
    #[must_use]
    pub fn above_checkpoint(&self) -> (usize, usize) {
        let overlay = self.published.overlay();
        (overlay.layers().len(), overlay.rows())
    }

    /// Writes all published blocks to the ledger file, so that the next start replays nothing. Used
    /// at shutdown; may take a second.
    ///
    /// # Errors
    /// Storage failed. Nothing is lost: the next start replays the blocks.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        self.published.checkpoint()
    }

    /// Returns the cause of a ledger failure, which lookups report only as [`Unavailable`] (D-11).
    #[must_use]
    pub fn failure(&self) -> Option<StoreError> {
        self.published.failure()
    }

    fn read<T>(&self, work: impl FnOnce(&Overlay) -> Result<T, redb::Error>) -> Result<T, Unavailable> {
        let overlay = self.published.overlay();
        StoreFile::Ledger.read(|| work(&overlay)).map_err(|error| {
            self.published.fail(error);
            Unavailable
        })
    }
}

impl UtxoSet for LedgerStore {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        match self.pending.iter().rev().find_map(|changes| changes.output(outpoint)) {
            Some(output) => Ok(output),
            None => self.read(|overlay| overlay.utxo(outpoint)),
        }
    }
}

impl Ledger for LedgerStore {
    fn push(&mut self, delta: &Arc<BlockDelta>) {
        self.pending.push(Changes::new(delta));
    }

    fn committed_at(&self, txid: &Txid) -> Result<Option<Height>, Unavailable> {
        match self.pending.iter().find(|changes| changes.position(txid).is_some()) {
            Some(changes) => Ok(Some(changes.height())),
            None => Ok(self.read(|overlay| overlay.place_of(txid))?.map(|(height, _)| height)),
        }
    }
}
