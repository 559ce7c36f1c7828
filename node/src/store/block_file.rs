//! Stores committed blocks, one per row, and caches the latest ones.

use super::database::DatabaseFile;
use super::tables::{self, BLOCKS, META, META_BATCH};
use super::{StoreError, StoreFile, durable_write};
use crate::bounds::{
    BLOCKS_CACHED_MAX, CACHED_BLOCK_BYTES_MAX, CACHED_TRANSACTIONS_MAX, PRUNED_BLOCKS, PRUNED_TRANSACTIONS,
};
use redb::{Database, ReadableDatabase, ReadableTable};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::validator::Height;

/// The block table, with a cache of decoded blocks.
///
/// Blocks have their own file because each commit saves the allocator state, which grows with the
/// file. Half a gigabyte of blocks slows every commit by 0.16 ms.
#[derive(Debug)]
pub struct BlockFile {
    database: DatabaseFile,
    /// Height of the first visible block. Earlier ones are hidden and about to be pruned.
    first: AtomicU64,
    /// The last height confirmed by the journal. Later blocks are hidden leftovers of an incomplete
    /// turn.
    tip: AtomicU64,
    /// Decoded blocks with the encoded size of their transactions.
    recent: Mutex<VecDeque<(Arc<CommittedBlock>, usize)>>,
}

impl BlockFile {
    /// Opens the blocks from `first` (from the ledger) to `tip` (from the journal).
    pub fn new(database: DatabaseFile, first: Height, tip: Height) -> Self {
        Self { database, first: AtomicU64::new(first.0), tip: AtomicU64::new(tip.0), recent: Mutex::default() }
    }

    /// Returns the height of the first block that is kept.
    pub fn first(&self) -> Height {
        Height(self.first.load(Ordering::Acquire))
    }

    /// Returns the height of the last durable block; 0 if there is none.
    pub fn tip(&self) -> Height {
        Height(self.tip.load(Ordering::Acquire))
    }

    /// Returns the number of decoded blocks in memory.
    pub fn cached(&self) -> usize {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Returns the block at `height`, if it is durable and was not removed.
    pub fn block(&self, height: Height) -> Result<Option<Arc<CommittedBlock>>, StoreError> {
        if height < self.first() || height > self.tip() {
            return Ok(None);
        }
        let recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        let known = recent.iter().map(|(known, _)| known).find(|known| known.block.header.height == height).cloned();
        drop(recent);
        if known.is_some() {
            return Ok(known);
        }
        let block = StoreFile::Blocks.tried(|| read(&self.database, height))?.map(Arc::new);
        if let Some(block) = &block {
            self.remember(block);
        }
        Ok(block)
    }

    /// Writes blocks to disk. They become visible once the journal confirms them.
    pub fn write<'a>(&self, blocks: impl Iterator<Item = &'a Arc<CommittedBlock>>) -> Result<(), StoreError> {
        StoreFile::Blocks.tried(|| -> Result<(), redb::Error> {
            let transaction = durable_write(&self.database)?;
            let mut first = true;
            for block in blocks {
                if std::mem::take(&mut first) {
                    let height = block.block.header.height.0.to_le_bytes();
                    transaction.open_table(META)?.insert(META_BATCH, height.as_slice())?;
                }
                super::schema::write_block(&transaction, block)?;
            }
            transaction.commit()?;
            Ok(())
        })
    }

    /// Makes the next block visible, once the journal has confirmed it.
    pub fn accept(&self, block: &Arc<CommittedBlock>) {
        self.remember(block);
        self.tip.store(block.block.header.height.0, Ordering::Release);
    }

    /// Hides the blocks below `first`.
    pub fn begin_at(&self, first: Height) {
        self.first.store(first.0, Ordering::Release);
    }

    /// Returns the next batch of hidden blocks to prune, lowest first.
    pub fn hidden(&self) -> Result<Vec<CommittedBlock>, StoreError> {
        StoreFile::Blocks.tried(|| -> Result<_, redb::Error> {
            let table = self.database.begin_read()?.open_table(BLOCKS)?;
            let (mut blocks, mut transactions) = (Vec::new(), 0);
            for row in table.range(..self.first().0)?.take(PRUNED_BLOCKS) {
                let block: CommittedBlock = tables::decode(row?.1.value())?;
                transactions += block.block.transactions.len();
                blocks.push(block);
                if transactions >= PRUNED_TRANSACTIONS {
                    break;
                }
            }
            Ok(blocks)
        })
    }

    /// Removes hidden blocks from the file, up to the height `last`.
    pub fn remove_hidden(&self, last: Height) -> Result<(), StoreError> {
        let end = last.next().min(self.first());
        StoreFile::Blocks.tried(|| -> Result<(), redb::Error> {
            let transaction = durable_write(&self.database)?;
            transaction.open_table(BLOCKS)?.retain_in(..end.0, |_, _| false)?;
            transaction.commit()?;
            Ok(())
        })
    }

    /// Caches a durable block, evicting the oldest entries.
    fn remember(&self, block: &Arc<CommittedBlock>) {
        let bytes = block.block.transactions.iter().map(|transfer| transfer.encoded_len()).sum();
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.push_back((Arc::clone(block), bytes));
        while recent.len() > 1
            && (recent.len() > BLOCKS_CACHED_MAX
                || recent.iter().map(|(block, _)| block.block.transactions.len()).sum::<usize>()
                    > CACHED_TRANSACTIONS_MAX
                || recent.iter().map(|(_, bytes)| bytes).sum::<usize>() > CACHED_BLOCK_BYTES_MAX)
        {
            recent.pop_front();
        }
    }
}

/// Reads the block at `height`, whether or not the journal confirms it.
pub fn read(database: &Database, height: Height) -> Result<Option<CommittedBlock>, redb::Error> {
    let blocks = database.begin_read()?.open_table(BLOCKS)?;
    blocks.get(height.0)?.map(|bytes| tables::decode(bytes.value())).transpose()
}

/// Returns the heights of the first and the last block; `None` if there is no block.
pub fn range(database: &Database) -> Result<Option<(Height, Height)>, redb::Error> {
    let blocks = database.begin_read()?.open_table(BLOCKS)?;
    let height = |row: Option<(redb::AccessGuard<'_, u64>, _)>| row.map(|(height, _)| Height(height.value()));
    Ok(height(blocks.first()?).zip(height(blocks.last()?)))
}

/// Returns whether the file is empty or starts at block 1, so that the ledger can be rebuilt from
/// it.
pub fn has_beginning(database: &Database) -> Result<bool, redb::Error> {
    Ok(range(database)?.is_none_or(|(first, _)| first == Height(1)))
}

/// Removes all blocks.
pub fn remove_all(database: &Database) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    transaction.delete_table(BLOCKS)?;
    transaction.open_table(BLOCKS)?;
    transaction.commit()?;
    Ok(())
}

/// The heights stored in a block file, independent of the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Height of the last block, 0 if there is none.
    pub last: Height,
    /// Height of the first block of the last turn that wrote any.
    pub batch: Option<Height>,
}

/// Reads the heights stored in a block file.
pub fn written(database: &Database) -> Result<Written, redb::Error> {
    let read = database.begin_read()?;
    let last = read.open_table(BLOCKS)?.last()?.map_or(0, |(height, _)| height.value());
    let meta = read.open_table(META)?;
    let batch = meta.get(META_BATCH)?.and_then(|bytes| bytes.value().try_into().ok());
    Ok(Written { last: Height(last), batch: batch.map(u64::from_le_bytes).map(Height) })
}
