//! The committed blocks (`FORMATS.md` D-3, D-26).
//!
//! [`BlockFiles`] stores blocks: a node writes them to `segments`, and also reads those in the `table` of
//! `blocks.redb`. [`BlockStore`] decides which of them readers see, caches the latest ones, and lists the damaged ones.

pub(super) mod damage;
mod files;
pub(super) mod folder;
mod heights;
pub(super) mod listing;
pub(super) mod segment;
pub(super) mod segments;
pub(super) mod table;

pub use files::Signer;
pub(crate) use files::{BlockFiles, Written};
pub use heights::Heights;

use super::StoreError;
use crate::bounds::BLOCKS_CACHED_MAX;
use crate::mutex::lock;
use arc_swap::ArcSwap;
use segment::{Stored, number_of};
use segments::heights_of;
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encode;
use timecoin_protocol::validator::Height;

/// Number of the latest blocks that leave the cache last. No peer may have them when their file is overwritten (D-32).
const LATEST_BLOCKS: u64 = 32;
/// Maximum encoded size of the decoded blocks cached for readers, in bytes; they take about three
/// times as much memory. The oldest is evicted first, and one always stays.
const CACHED_BLOCK_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Maximum number of transactions in cached blocks.
const CACHED_TRANSACTIONS_MAX: usize = 40_000;

/// The visible blocks, with a cache of decoded ones.
#[derive(Debug)]
pub struct BlockStore {
    files: BlockFiles,
    /// Height from which on all blocks are kept. Lower ones are hidden, unless they are `earlier`.
    first: AtomicU64,
    /// Blocks from before a snapshot, each run followed by a gap (D-28).
    earlier: ArcSwap<Heights>,
    /// The last height confirmed by the journal. Later blocks are hidden leftovers of an incomplete
    /// turn.
    tip: AtomicU64,
    /// Decoded blocks with the encoded size of their transactions.
    recent: Mutex<VecDeque<(Arc<CommittedBlock>, usize)>>,
    /// Visible blocks that could not be read.
    damaged: Mutex<Heights>,
}

impl BlockStore {
    /// Shows the `earlier` blocks and those from `first` (both from the ledger) to `tip` (from the
    /// journal).
    pub fn new(files: BlockFiles, earlier: Heights, first: Height, tip: Height) -> Self {
        Self {
            files,
            first: AtomicU64::new(first.0),
            earlier: ArcSwap::from_pointee(earlier),
            tip: AtomicU64::new(tip.0),
            recent: Mutex::default(),
            damaged: Mutex::default(),
        }
    }

    /// Returns the files, which also hold hidden blocks.
    pub const fn files(&self) -> &BlockFiles {
        &self.files
    }

    /// Returns the height from which on all blocks are kept.
    pub fn first(&self) -> Height {
        Height(self.first.load(Ordering::Acquire))
    }

    /// Returns the height of the last durable block; 0 if there is none.
    pub fn tip(&self) -> Height {
        Height(self.tip.load(Ordering::Acquire))
    }

    /// Returns the heights of all visible blocks.
    pub fn kept(&self) -> Heights {
        self.earlier.load().ranges().chain([self.first()..=self.tip()]).collect()
    }

    /// Returns whether the block at `height` is visible.
    pub fn has(&self, height: Height) -> bool {
        (self.first()..=self.tip()).contains(&height) || self.earlier.load().range_with(height).is_some()
    }

    /// Returns the number of decoded blocks in memory.
    pub fn cached(&self) -> usize {
        lock(&self.recent).len()
    }

    /// Returns the blocks in memory, in ascending order. Each counts as a turn of its own, so that no old vote history
    /// passes for a current one beside them (D-16).
    pub fn latest(&self) -> impl Iterator<Item = Stored> {
        let blocks: BTreeMap<_, _> =
            lock(&self.recent).iter().map(|(it, _)| (it.block.header.height, Arc::clone(it))).collect();
        blocks.into_iter().map(|(height, block)| Stored { height, batch: Some(height), bytes: encode(&*block) })
    }

    /// Returns the block at `height`, if it is visible. A damaged one is listed, and is an error.
    pub fn block(&self, height: Height) -> Result<Option<Arc<CommittedBlock>>, StoreError> {
        if !self.has(height) {
            return Ok(None);
        }
        let recent = lock(&self.recent);
        let known = recent.iter().map(|(known, _)| known).find(|known| known.block.header.height == height).cloned();
        drop(recent);
        if known.is_some() {
            return Ok(known);
        }
        match self.read(height) {
            Ok(block) => {
                let block = Arc::new(block);
                self.remember(&block);
                Ok(Some(block))
            }
            Err(_) if !self.has(height) => Ok(None), // the block was pruned during the read, so this is no damage
            Err(error) => Err(self.note_damage(height, error)),
        }
    }

    fn read(&self, height: Height) -> Result<CommittedBlock, StoreError> {
        self.files.read(height)?.ok_or_else(|| self.files.fault(height, "it is missing"))
    }

    /// Lists a block if `error` means that it is damaged, and logs the cause once.
    fn note_damage(&self, height: Height, error: StoreError) -> StoreError {
        let mut damaged = lock(&self.damaged);
        if error.damaged().is_some() && damaged.range_with(height).is_none() {
            damaged.insert(height..=height);
            tracing::error!(%error, "damaged on the disk: block {height}; the node asks its peers for a copy");
        }
        error
    }

    /// Returns the visible blocks that are known to be damaged.
    pub fn damaged(&self) -> Heights {
        lock(&self.damaged).within(&self.kept())
    }

    /// Lists blocks that were found damaged earlier.
    pub(crate) fn list_damaged(&self, heights: &Heights) {
        heights.within(&self.kept()).ranges().for_each(|range| lock(&self.damaged).insert(range));
    }

    /// Returns the numbers of the segments that are missing or were cut short.
    pub(crate) fn lost_segments(&self) -> Vec<u64> {
        let ends = |run: RangeInclusive<Height>| {
            let (first, last) = run.into_inner();
            (number_of(first)..=number_of(last))
                .filter_map(move |number| Some(heights_of(number).next_back()?.min(last)))
        };
        self.kept().ranges().flat_map(ends).filter(|end| !self.files.has_place(*end)).map(number_of).collect()
    }

    /// Returns the last visible block of a segment. An older copy of the file lacks at least that one.
    pub(crate) fn end_of(&self, number: u64) -> Option<Height> {
        heights_of(number).rfind(|height| self.has(*height))
    }

    /// Lists a visible block if it is not intact on the disk.
    pub fn check(&self, height: Height) {
        if !self.files.is_intact(height)
            && self.has(height)
            && let Err(error) = self.read(height)
        {
            self.note_damage(height, error);
        }
    }

    /// Lists all damaged blocks of the segment with this number, since damage seldom hits only one.
    pub fn survey(&self, number: u64) {
        let is_new = |height: &Height| self.has(*height) && lock(&self.damaged).range_with(*height).is_none();
        let mut found = Heights::default();
        let mut cause = None;
        for height in heights_of(number).filter(is_new) {
            if let Some(error) = self.read(height).err().filter(|error| error.damaged().is_some() && self.has(height)) {
                found.insert(height..=height);
                cause.get_or_insert(error);
            }
        }
        if let Some(error) = cause {
            tracing::error!(%error, "damaged on the disk: {found}; the node asks its peers for a copy");
            self.list_damaged(&found);
        }
    }

    /// Takes a block off the list of damaged ones. The next read goes to the disk.
    pub(crate) fn unlist(&self, height: Height) {
        lock(&self.damaged).remove(height);
        let mut recent = lock(&self.recent);
        recent.retain(|(block, _)| block.block.header.height != height);
    }

    /// Makes the next block visible, once the journal has confirmed it.
    pub fn accept(&self, block: &Arc<CommittedBlock>) {
        self.remember(block);
        self.tip.store(block.block.header.height.0, Ordering::Release);
    }

    /// Hides all blocks below `first`.
    pub(crate) fn begin_at(&self, first: Height) {
        self.earlier.store(Arc::default());
        self.first.store(first.0, Ordering::Release);
    }

    /// Caches a durable block, evicting the oldest entries.
    fn remember(&self, block: &Arc<CommittedBlock>) {
        let bytes = block.block.transactions.iter().map(|transfer| transfer.encoded_len()).sum();
        let mut recent = lock(&self.recent);
        recent.push_back((Arc::clone(block), bytes));
        while recent.len() > 1
            && (recent.len() > BLOCKS_CACHED_MAX
                || recent.iter().map(|(block, _)| block.block.transactions.len()).sum::<usize>()
                    > CACHED_TRANSACTIONS_MAX
                || recent.iter().map(|(_, bytes)| bytes).sum::<usize>() > CACHED_BLOCK_BYTES_MAX)
        {
            let is_old =
                |(block, _): &(Arc<CommittedBlock>, _)| block.block.header.height.0 + LATEST_BLOCKS <= self.tip().0;
            let evicted = recent.iter().take(recent.len() - 1).position(is_old).unwrap_or(0);
            recent.remove(evicted);
        }
    }
}
