//! Committed state for RPC and peers.

use super::blocks::{BlockStore, Heights, damage};
use super::budget::Budget;
use super::directory::DirectoryLock;
use super::ledger::overlay::Overlay;
use super::ledger::published::Published;
use super::ledger::{headers, memos};
use super::{
    Pressure, Rank, SegmentListing, StoreError, StoreFile, StoredEpoch, Summary, Total, WatchedFiles, block_repair,
    prune,
};
use arc_swap::ArcSwapOption;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::{Block, CommittedBlock};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, MerklePath, MerkleTree, Txid};
use timecoin_protocol::snapshot::PartialUtxoSet;
use timecoin_protocol::transaction::{OutPoint, Transaction, Utxo};
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};

/// The spend of an id coin in a block.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IdUse {
    pub height: Height,
    /// The start of the spender's txid.
    pub spender: [u8; 20],
    /// The whole txid, if this node still has it in its index.
    pub txid: Option<Txid>,
}

/// The height, position and id of a transaction in a history.
type Listed = (Height, u32, Txid);

/// A transaction in a block.
#[derive(Clone, Debug)]
pub struct StoredTransaction {
    /// Height of its block.
    pub height: Height,
    /// Position in the block: 0 is the coinbase, transfers follow from 1.
    pub position: u32,
    /// The transaction; a coinbase has no signatures.
    pub transaction: Transaction,
    /// Its block.
    pub block: Arc<CommittedBlock>,
}

impl StoredTransaction {
    /// Returns the Merkle path from the transaction to `transactions_root` of its block; `None` if
    /// the block has no such position.
    #[must_use]
    pub fn path(&self) -> Option<MerklePath> {
        self.tree().path(usize::try_from(self.position).ok()?)
    }

    fn tree(&self) -> MerkleTree {
        let Block { coinbase, transactions, .. } = &self.block.block;
        let txids: Vec<Txid> =
            std::iter::once(coinbase.txid()).chain(transactions.iter().map(Transaction::txid)).collect();
        MerkleTree::new(&txids)
    }
}

/// Reads committed state from any number of threads. Calls may block on the disk, so use a blocking
/// thread. Each call sees a consistent snapshot of the published blocks.
#[derive(Debug)]
pub struct ChainReader {
    pub(super) published: Arc<Published>,
    pub(super) blocks: Arc<BlockStore>,
    lock: Option<Arc<DirectoryLock>>,
    /// The ledger of all calls, if this reader is pinned.
    pinned: Option<Arc<Overlay>>,
    skips: Arc<headers::Skips>,
    /// The tree of the block in which a Merkle path was last looked up.
    last_tree: Arc<ArcSwapOption<(BlockHash, MerkleTree)>>,
}

impl ChainReader {
    pub(super) fn new(published: Arc<Published>, blocks: Arc<BlockStore>, lock: Option<Arc<DirectoryLock>>) -> Self {
        Self { published, blocks, lock, pinned: None, skips: Arc::default(), last_tree: Arc::default() }
    }

    /// Returns a reader whose calls all see the ledger that this one sees now (P-9).
    pub(crate) fn pinned(&self) -> Self {
        Self {
            published: Arc::clone(&self.published),
            blocks: Arc::clone(&self.blocks),
            lock: self.lock.clone(),
            pinned: Some(self.ledger()),
            skips: Arc::clone(&self.skips),
            last_tree: Arc::clone(&self.last_tree),
        }
    }

    pub(super) fn ledger(&self) -> Arc<Overlay> {
        self.pinned.clone().unwrap_or_else(|| self.published.overlay().clone())
    }

    /// Returns the height of the last block; 0 is genesis.
    #[must_use]
    pub fn tip(&self) -> Height {
        self.ledger().tip()
    }

    /// Returns the epoch of the next block.
    pub(super) fn last_epoch(&self) -> Epoch {
        self.ledger().state().epoch
    }

    /// Returns the block at a height above 0, if this node keeps it.
    ///
    /// # Errors
    /// The block is damaged, or storage failed.
    pub fn block(&self, height: Height) -> Result<Option<Arc<CommittedBlock>>, StoreError> {
        if height > self.tip() { Ok(None) } else { self.blocks.block(height) }
    }

    /// Returns the height from which on all blocks are kept. It is above 1 after pruning or a snapshot.
    #[must_use]
    pub fn first_block(&self) -> Height {
        self.blocks.first()
    }

    /// Returns the heights of all blocks that this node keeps.
    #[must_use]
    pub fn kept(&self) -> Heights {
        self.blocks.kept()
    }

    /// Returns whether no block is stored, not even one that waits for a damaged block below it.
    pub(crate) fn is_new(&self) -> bool {
        self.tip().0 == 0 && self.blocks.files().last_named().is_ok_and(|last| last.is_none())
    }

    /// Returns the blocks that are missing between kept ones, since snapshots took their place (D-28).
    #[must_use]
    pub fn gaps(&self) -> Heights {
        let kept = self.kept();
        let span: Heights = kept.iter().next().map(|lowest| lowest..=self.first_block()).into_iter().collect();
        span.without(&kept)
    }

    /// Returns the kept blocks that are known to be damaged (D-27).
    #[must_use]
    pub fn damaged_blocks(&self) -> Heights {
        self.blocks.damaged()
    }

    /// Returns the numbers of the segments that are missing or were cut short. Reads no block.
    pub(crate) fn lost_segments(&self) -> Vec<u64> {
        self.blocks.lost_segments()
    }

    /// Returns the files that the node writes, unless they are on custom backends.
    pub(crate) fn files(&self) -> Option<&WatchedFiles> {
        self.lock.as_ref().map(|lock| &lock.files)
    }

    /// Lists a damaged block for each segment that was lost since `listing` was last used.
    pub(crate) fn check_segments(&self, listing: &mut SegmentListing) {
        let former_tip = std::mem::replace(&mut listing.tip, self.blocks.tip());
        let changed = self.dir().into_iter().flat_map(|dir| listing.changes(dir));
        let ends = changed.filter_map(|number| self.blocks.end_of(number));
        ends.chain([former_tip]).for_each(|height| self.blocks.check(height));
    }

    /// Reads all blocks of a segment, and lists the damaged ones.
    pub(crate) fn survey(&self, segment: u64) {
        self.blocks.survey(segment);
    }

    /// Saves the list of damaged blocks for the next start.
    pub(crate) fn save_damaged_blocks(&self, heights: &Heights) -> Result<(), StoreError> {
        self.dir().map_or(Ok(()), |dir| damage::save(dir, heights))
    }

    /// Stores those `copies` that replace damaged blocks, if they are proven to be the same blocks
    /// (D-27). Returns their number.
    ///
    /// # Errors
    /// Storage failed.
    pub fn mend(&self, genesis: &Genesis, copies: &[Arc<CommittedBlock>]) -> Result<u64, StoreError> {
        block_repair::with_copies(&self.published, &self.blocks, genesis, copies)
    }

    /// Reads a damaged block again, and takes it off the list if it is intact after all.
    pub(crate) fn recheck(&self, genesis: &Genesis, height: Height) -> bool {
        block_repair::recheck(&self.published, &self.blocks, genesis, height)
    }

    /// Returns the first damage that a read of the ledger has found (D-25).
    #[must_use]
    pub(crate) fn ledger_damage(&self) -> Option<StoreError> {
        self.published.damage()
    }

    /// Returns how far the checkpoints are behind (D-10).
    pub(crate) fn pressure(&self) -> Pressure {
        self.published.backlog.pressure()
    }

    /// Returns the blocks that wait for a checkpoint, as a share of their limit.
    pub(crate) fn backlog_fill(&self) -> f64 {
        self.published.overlay().fill()
    }

    /// Ends the writer's waits for checkpoints, because the node stops.
    pub(crate) fn release_writer(&self) {
        self.published.backlog.release_writer();
    }

    /// Returns the size of `blocks/`, in bytes.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.blocks.files().segments().map_or(0, |segments| segments.bytes())
    }

    /// Estimates the bytes that count against the budget of pruning (D-24).
    pub(crate) fn prunable_bytes(&self) -> u64 {
        let table_bytes: u64 = self.blocks.files().table_sizes().iter().map(|(_, bytes)| bytes).sum();
        self.segment_bytes() + table_bytes + self.ledger().base().block_rows_bytes()
    }

    /// Returns the height up to which this node cannot tell whether a block concerned an owner. It is that of the last
    /// snapshot that the node took, or one that it has long pruned (D-24), or 0.
    ///
    /// # Errors
    /// Storage failed.
    pub(crate) fn began_with(&self) -> Result<Height, StoreError> {
        Ok(self.ledger().base().begin())
    }

    /// Returns the height from which all transactions can be found. The block of a snapshot is
    /// kept, but not indexed.
    pub(crate) fn known_from(&self) -> Height {
        self.first_block().max(self.ledger().base().begin().next())
    }

    /// Returns a time after which the transactions of all blocks can be found, in milliseconds, or 0
    /// if no block is missing.
    pub(crate) fn known_from_ms(&self) -> Result<Option<u64>, StoreError> {
        if self.known_from() <= Height(1) {
            return Ok(Some(0));
        }
        // Return the time of the first stored block. That block is not indexed if it came with a snapshot, but all
        // later ones are, and they have later times (B-5).
        StoreFile::Ledger.read(|| self.ledger().base().first_block_ms())
    }

    /// Returns the height from which on all blocks are kept, and its date in milliseconds. That of the network's start
    /// stands for block 1.
    pub(crate) fn dated_first_block(&self, genesis: &Genesis) -> Result<(Height, u64), StoreError> {
        let first_ms = StoreFile::Ledger.read(|| self.ledger().base().first_block_ms())?;
        Ok((self.first_block(), first_ms.unwrap_or(genesis.time_ms)))
    }

    /// Returns the ledger after the block at `height`, unless it is too far back.
    pub(super) fn ledger_at(&self, height: Height) -> Option<Overlay> {
        self.ledger().at(height)
    }

    /// Returns an epoch, or `None` if it is in the future or before this node's initial snapshot.
    ///
    /// # Errors
    /// Storage failed.
    pub fn epoch(&self, epoch: Epoch) -> Result<Option<StoredEpoch>, StoreError> {
        StoreFile::Ledger.read(|| self.ledger().epoch(epoch))
    }

    /// Returns the header path to `height` (T-5), starting from the genesis validators in `first`
    /// or from a checkpoint's header.
    ///
    /// # Errors
    /// Storage failed, or blocks from the checkpoint on are missing.
    pub fn path_to(
        &self,
        height: Height,
        first: &TrustedSet,
        checkpoint: Option<Height>,
    ) -> Result<Vec<SignedHeader>, StoreError> {
        loop {
            let begin = self.first_block();
            // Read the latest ledger, not this reader's view of it. Pruning saves the headers that a path needs in the
            // ledger, and an older view would lack those of blocks pruned since.
            let ledger = self.published.overlay().clone();
            let path = self.skips.path_to(height, first, checkpoint, &ledger, |height| self.blocks.block(height));
            // Retry if blocks were pruned meanwhile; the ledger now has headers in their place.
            if path.is_ok() || self.first_block() == begin {
                return path;
            }
        }
    }

    /// Removes the blocks below `first`, or those below the checkpoint if that is lower (D-24).
    ///
    /// # Errors
    /// Storage failed.
    pub(super) fn prune(&self, first: Height, genesis: &Genesis, stopped: &AtomicBool) -> Result<(), StoreError> {
        prune::prune(&self.published, &self.blocks, first, genesis, stopped)
    }

    /// Removes the oldest blocks until the rest fits `budget` (D-24).
    pub(super) fn prune_to(
        &self,
        budget: &Budget<'_>,
        genesis: &Genesis,
        stopped: &AtomicBool,
    ) -> Result<(), StoreError> {
        budget.enforce(&self.published, &self.blocks, genesis, stopped)
    }

    /// Returns the data directory, if there is one.
    #[must_use]
    pub fn dir(&self) -> Option<&Path> {
        self.lock.as_ref().map(|lock| lock.dir())
    }

    /// Checks all unspent outputs against the hash in the last header (H-4). Reads the whole set.
    pub(crate) fn check_outputs(&self) -> Result<(), StoreError> {
        let file = StoreFile::Ledger;
        let ledger = self.ledger();
        if file.read(|| set_of(ledger.outputs()?))?.is_of(ledger.state()) {
            return Ok(());
        }
        Err(file.corrupt("its unspent outputs do not match the last block"))
    }

    /// Returns the number of cached blocks.
    #[must_use]
    pub fn blocks_cached(&self) -> usize {
        self.blocks.cached()
    }

    /// Returns the height of the block with this hash (not for genesis).
    ///
    /// # Errors
    /// Storage failed.
    pub fn height_of(&self, hash: &BlockHash) -> Result<Option<Height>, StoreError> {
        // Index rows outlive a pruned block until the next sweep, so check that the block is still kept.
        Ok(StoreFile::Ledger.read(|| self.ledger().height_of(hash))?.filter(|height| self.blocks.has(*height)))
    }

    /// Returns a transaction in a block.
    ///
    /// # Errors
    /// Storage failed.
    pub fn transaction(&self, txid: &Txid) -> Result<Option<StoredTransaction>, StoreError> {
        let place = StoreFile::Ledger.read(|| self.ledger().place_of(txid))?;
        let Some((height, position)) = place else { return Ok(None) };
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} lacks transaction {position}"));
        let Some(block) = self.blocks.block(height)? else { return Ok(None) };
        let transaction = transaction_at(&block, position).ok_or_else(missing)?;
        Ok(Some(StoredTransaction { height, position, transaction, block }))
    }

    /// Visits the owners that pay or are paid from the block `from` on, while `visit` returns `true`. Returns whether it
    /// has visited all, which takes the summaries of all those blocks (D-35).
    pub(crate) fn visit_active(&self, from: Height, visit: &mut dyn FnMut(Owner) -> bool) -> Result<bool, StoreError> {
        Ok(self.known_from() <= from && StoreFile::Ledger.read(|| self.ledger().visit_active(from, visit))?)
    }

    /// Returns the summary of a transaction in a history, unless an earlier program has indexed its block (D-35).
    pub(crate) fn summary(&self, height: Height, position: u32) -> Result<Option<Summary>, StoreError> {
        StoreFile::Ledger.read(|| self.ledger().summary(height, position))
    }

    /// Returns [`StoredTransaction::path`]. A shop asks for thousands of receipts from one block, so that block's tree
    /// is kept.
    pub(crate) fn merkle_path(&self, stored: &StoredTransaction) -> Option<MerklePath> {
        let block = stored.block.commit.block;
        let kept = self.last_tree.load_full().filter(|kept| kept.0 == block).unwrap_or_else(|| {
            let built = Arc::new((block, stored.tree()));
            self.last_tree.store(Some(Arc::clone(&built)));
            built
        });
        kept.1.path(usize::try_from(stored.position).ok()?)
    }

    /// Returns an unspent output. An id coin is none; see [`use_of`](Self::use_of).
    ///
    /// # Errors
    /// Storage failed.
    pub fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, StoreError> {
        if outpoint.is_id() { Ok(None) } else { StoreFile::Ledger.read(|| self.ledger().utxo(outpoint)) }
    }

    /// Returns the spend of an id coin, if any block has one, even a block that this node lacks (L-14).
    pub(crate) fn use_of(&self, id: &OutPoint) -> Result<Option<IdUse>, StoreError> {
        let ledger = self.ledger();
        StoreFile::Ledger.read(|| {
            let Some(entry) = ledger.utxo(id)? else { return Ok(None) };
            let (spender, height) = (entry.output.lock.owner().0, Height(entry.height));
            Ok::<_, redb::Error>(Some(IdUse { height, spender, txid: ledger.txid_from(&spender, height)? }))
        })
    }

    /// Returns up to `limit` unspent outputs of an owner (bonds and unbonding ones too), the
    /// largest first, after `after`.
    ///
    /// # Errors
    /// Storage failed.
    pub fn utxos_of(
        &self,
        owner: &Owner,
        after: Option<Rank>,
        limit: usize,
    ) -> Result<Vec<(OutPoint, Utxo)>, StoreError> {
        StoreFile::Ledger.read(|| self.ledger().utxos_of(owner, after, limit))
    }

    /// Returns the number and sum of an owner's outputs.
    pub(crate) fn total_of(&self, owner: &Owner) -> Result<Total, StoreError> {
        let ledger = self.ledger();
        Ok(StoreFile::Ledger.read(|| ledger.base().total_of(owner))?.after(ledger.layers(), owner))
    }

    /// Returns the first height at or above `from` with a transaction that involves `owner`.
    ///
    /// # Errors
    /// Storage failed.
    pub fn next_block_of(&self, owner: &Owner, from: Height) -> Result<Option<Height>, StoreError> {
        StoreFile::Ledger.read(|| self.ledger().next_block_of(owner, from))
    }

    /// Returns up to `limit` transactions that paid or spent outputs of an owner, newest first,
    /// below `before` (height, position).
    ///
    /// # Errors
    /// Storage failed.
    pub fn history_of(
        &self,
        owner: &Owner,
        before: Option<(Height, u32)>,
        limit: usize,
    ) -> Result<Vec<(Height, u32, Txid)>, StoreError> {
        let mut found = StoreFile::Ledger.read(|| self.ledger().transactions_of(owner, before, limit))?;
        // Pruning keeps each owner's last pruned row in the index, to show that the list is incomplete. Hide such rows.
        found.retain(|(height, ..)| self.blocks.has(*height));
        Ok(found)
    }

    /// Like [`history_of`](Self::history_of), but only for transactions with a memo, which must not be
    /// empty. Returns `None` until [`index_memos`](Self::index_memos) has completed the index.
    ///
    /// # Errors
    /// Storage failed.
    pub fn history_with_memo(
        &self,
        owner: &Owner,
        memo: &[u8],
        before: Option<(Height, u32)>,
        limit: usize,
    ) -> Result<Option<Vec<Listed>>, StoreError> {
        let file = StoreFile::Ledger;
        let ledger = self.ledger();
        if file.read(|| ledger.base().memos_end())? < ledger.base().height() {
            return Ok(None);
        }
        // The index may still have rows of pruned blocks, so search only from the first kept block on.
        let lowest = self.kept().iter().next().unwrap_or_default();
        file.read(|| ledger.transactions_with_memo(owner, memo, lowest, before, limit)).map(Some)
    }

    /// Indexes the memos in one batch of the blocks that came from an earlier program or a snapshot
    /// (D-29). Returns `false` if the index was already complete.
    ///
    /// # Errors
    /// A block is damaged, or storage failed.
    pub fn index_memos(&self) -> Result<bool, StoreError> {
        memos::catch_up(&self.published, &self.blocks)
    }
}

/// Number of outputs hashed per batch.
const OUTPUTS_AT_ONCE: usize = 16_384;

/// Reads a table of outputs, in any order.
pub(super) fn set_of<E>(mut outputs: impl Iterator<Item = Result<(OutPoint, Utxo), E>>) -> Result<PartialUtxoSet, E> {
    let mut set = PartialUtxoSet::default();
    loop {
        let some: Vec<_> = outputs.by_ref().take(OUTPUTS_AT_ONCE).collect::<Result<_, _>>()?;
        if some.is_empty() {
            return Ok(set);
        }
        set.add_outputs(&some);
    }
}

fn transaction_at(block: &CommittedBlock, position: u32) -> Option<Transaction> {
    match usize::try_from(position).ok()?.checked_sub(1) {
        None => Some(Transaction::new(block.block.coinbase.clone(), Vec::new())),
        Some(index) => block.block.transactions.get(index).cloned(),
    }
}
