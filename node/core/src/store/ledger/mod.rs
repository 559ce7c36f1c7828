//! The ledger as seen by consensus: the published state plus decided blocks that are not yet
//! durable.
//!
//! `tables` has the rows of `ledger.redb`, and `base` reads them as of one checkpoint. Each later
//! block is a `layer` in memory, and an `overlay` joins both. `published` shares the current overlay
//! between threads, and `backlog` runs each `checkpoint`.
//!
//! An `index` keeps a large table as sorted runs, so that writes stay cheap. `memos` keeps the one by memo complete,
//! `summaries` spare histories the blocks, and `sweep` removes the rows of pruned blocks.

pub(super) mod backlog;
pub(super) mod base;
pub(super) mod checkpoint;
pub(super) mod headers;
pub(super) mod index;
mod layer;
pub(super) mod memos;
pub(super) mod overlay;
pub(super) mod published;
pub(super) mod rebuild;
pub(super) mod summaries;
pub(super) mod sweep;
pub(super) mod tables;
pub(super) mod totals;
pub(super) mod undo;

use crate::store::blocks::BlockStore;
use crate::store::directory::DirectoryLock;
use crate::store::{StoreError, StoreFile};
use backlog::Checkpoints;
pub(crate) use layer::Changes;
use layer::Layer;
use overlay::Overlay;
use published::Published;
use std::sync::Arc;
use timecoin_protocol::engine::Ledger;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{BlockDelta, Unavailable, UtxoSet};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// The UTXO set and transaction index, owned by the driver.
#[derive(Debug)]
pub struct LedgerStore {
    /// The latest decided blocks, including all that readers do not see yet.
    pending: Vec<Arc<Changes>>,
    /// The pending blocks that were not handed to the publisher.
    new: Vec<Arc<Changes>>,
    published: Arc<Published>,
    publisher: Arc<LedgerPublisher>,
}

/// The part of the ledger that shows durable blocks to readers.
#[derive(Debug)]
pub(crate) struct LedgerPublisher {
    published: Arc<Published>,
    blocks: Arc<BlockStore>,
    checkpoints: Checkpoints,
    _lock: Option<Arc<DirectoryLock>>,
}

impl LedgerPublisher {
    /// Publishes the next blocks; see [`LedgerStore::publish`].
    pub(crate) fn publish(&self, blocks: Vec<Arc<Changes>>) -> Result<(), StoreError> {
        if blocks.is_empty() {
            return Ok(());
        }
        for changes in blocks {
            let height = changes.height();
            let block = self.blocks.block(height)?.ok_or(StoreError::NotDurable(height))?;
            self.published.add(&Arc::new(Layer::new(changes, &block)));
        }
        self.checkpoints.run(&self.published)
    }
}

/// The UTXO set after one decided block, for another thread.
#[derive(Debug)]
pub(crate) struct FrozenLedger {
    pending: Vec<Arc<Changes>>,
    overlay: Arc<Overlay>,
    published: Arc<Published>,
}

impl UtxoSet for FrozenLedger {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        latest(&self.pending, outpoint).map_or_else(|| read(&self.published, || self.overlay.utxo(outpoint)), Ok)
    }
}

/// Returns the last change that `blocks` make to an output.
fn latest(blocks: &[Arc<Changes>], outpoint: &OutPoint) -> Option<Option<Utxo>> {
    layer::first_change(blocks.iter().rev().map(Arc::as_ref), outpoint)
}

/// Removes the published blocks from the front of `pending`. The writer publishes more meanwhile, and
/// a block that outlived its successor would hide later spends.
fn forget_published<T>(pending: &mut Vec<T>, is_published: impl FnMut(&&T) -> bool) {
    let published = pending.iter().take_while(is_published).count();
    pending.drain(..published);
}

/// Runs a lookup, and records its failure (D-11).
fn read<T>(published: &Published, lookup: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, Unavailable> {
    StoreFile::Ledger.read(lookup).map_err(|error| {
        published.fail(error);
        Unavailable
    })
}

impl LedgerStore {
    pub(super) fn new(
        published: Arc<Published>,
        blocks: Arc<BlockStore>,
        checkpoints: Checkpoints,
        lock: Option<Arc<DirectoryLock>>,
    ) -> Self {
        let publisher = LedgerPublisher { published: Arc::clone(&published), blocks, checkpoints, _lock: lock };
        Self { pending: Vec::new(), new: Vec::new(), published, publisher: Arc::new(publisher) }
    }

    pub(crate) fn publisher(&self) -> Arc<LedgerPublisher> {
        Arc::clone(&self.publisher)
    }

    /// Returns the blocks pushed since the last call, and forgets those that are published.
    pub(crate) fn take_new(&mut self) -> Vec<Arc<Changes>> {
        forget_published(&mut self.pending, |changes| changes.height() <= self.published.overlay().tip());
        std::mem::take(&mut self.new)
    }

    pub(crate) fn frozen(&self) -> FrozenLedger {
        let overlay = Arc::clone(&self.published.overlay());
        FrozenLedger { pending: self.pending.clone(), overlay, published: Arc::clone(&self.published) }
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
        let blocks = self.take_new();
        self.publisher.publish(blocks)
    }

    /// Returns the number of layers above the checkpoint and their rows, excluding this
    /// turn's (D-10).
    #[must_use]
    pub fn above_checkpoint(&self) -> (usize, usize) {
        let overlay = self.published.overlay();
        (overlay.layers().len(), overlay.rows())
    }

    /// Writes all published blocks to the ledger file, so that the next start replays nothing. May take
    /// a minute on a large ledger.
    ///
    /// # Errors
    /// Storage failed. Nothing is lost: the next start replays the blocks.
    pub fn checkpoint(&self) -> Result<(), StoreError> {
        self.published.checkpoint()
    }

    /// Writes a checkpoint if the time of a stop allows it. Otherwise the blocks record their tip, since only the
    /// checkpoint would show that a journal is stale, or a disk not mounted (D-10).
    pub(crate) fn close(&self) -> Result<(), StoreError> {
        if self.publisher.checkpoints.finish(&self.published)? {
            return Ok(());
        }
        let overlay = self.published.overlay();
        tracing::info!(
            blocks = overlay.layers().len(),
            "the ledger is not up to date; the next start applies its last blocks"
        );
        self.publisher.blocks.files().record_tip(overlay.tip())
    }

    /// Returns the cause of a ledger failure, which lookups report only as [`Unavailable`] (D-11).
    #[must_use]
    pub fn failure(&self) -> Option<StoreError> {
        self.published.failure()
    }
}

impl UtxoSet for LedgerStore {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        let published = &self.published;
        latest(&self.pending, outpoint).map_or_else(|| read(published, || published.overlay().utxo(outpoint)), Ok)
    }
}

impl Ledger for LedgerStore {
    fn push(&mut self, delta: &Arc<BlockDelta>) {
        let changes = Arc::new(Changes::new(delta));
        self.pending.push(Arc::clone(&changes));
        self.new.push(changes);
    }

    fn committed_at(&self, txid: &Txid) -> Result<Option<Height>, Unavailable> {
        match self.pending.iter().find(|changes| changes.position(txid).is_some()) {
            Some(changes) => Ok(Some(changes.height())),
            None => Ok(read(&self.published, || self.published.overlay().place_of(txid))?.map(|(height, _)| height)),
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_block_outlives_its_successor_while_the_tip_moves() {
        let mut pending = vec![1, 2, 3, 4];
        let mut tips = [1, 1, 3, 3].into_iter();
        super::forget_published(&mut pending, |height| Some(**height) <= tips.next());
        assert_eq!(pending, [2, 3, 4]);
    }
}
