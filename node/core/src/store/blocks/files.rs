//! The stored blocks, whether they are in the table or in segments (`FORMATS.md` D-3, D-26).

use super::folder::{InDirectory, SegmentFolder, name_of};
use super::segment::{Stored, number_of};
use super::segments::Segments;
use super::table;
use crate::store::database::schema::{self, BLOCKS_VERSION_RULES_1, BLOCKS_VERSION_SEGMENTS, Layout};
use crate::store::database::{DatabaseFile, durable_write};
use crate::store::ledger::tables::decode;
use crate::store::{StoreError, StoreFile};
use redb::Database;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{PoisonError, RwLock};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::{Decode, Encode, append, encode};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Height;

/// Number of blocks from which the size of those in the table is estimated.
const TABLE_SAMPLES: u64 = 4_096;

/// The unbroken run of intact blocks above some height, independent of the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Written {
    /// Height of its last block.
    pub last: Height,
    /// Height of the first block of the last turn that wrote any.
    pub batch: Option<Height>,
}

impl Written {
    /// Returns the last of these blocks that is certainly in a journal, given that `known` is. A turn begins
    /// only after the one before it is complete, so only the last one is in doubt (D-3).
    pub fn recorded(self, known: Height) -> Height {
        let before_last_turn = self.batch.map_or(self.last, |first| Height(first.0.saturating_sub(1)));
        before_last_turn.max(known).min(self.last)
    }
}

/// The validator key of the latest start. It is stored with the blocks, so that their copies have it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Signer {
    /// `None` for a node that only follows.
    pub key: Option<PublicKey>,
    /// The tip at the first start with this key. It is a part of the format, and is not read.
    pub since: Height,
}

/// `blocks.redb` and `blocks/`.
#[derive(Debug)]
pub struct BlockFiles {
    /// Locked for writing only to compact it.
    database: RwLock<DatabaseFile>,
    /// `None` on disks that have no folder.
    segments: Option<Segments>,
    /// Layout version of the database. Below [`BLOCKS_VERSION_SEGMENTS`] it may lag, since the table raises it too.
    version: AtomicU32,
    pub network: GenesisHash,
}

impl BlockFiles {
    /// Opens the blocks of `network`. A new database is initialized.
    pub fn new(
        database: DatabaseFile,
        folder: Option<Box<dyn SegmentFolder>>,
        network: GenesisHash,
    ) -> Result<Self, StoreError> {
        let file = StoreFile::Blocks;
        match schema::layout_of(file, &database, network)? {
            Layout::Current => {}
            Layout::None => file.tried(|| table::fill(&database, network))?,
            Layout::Earlier(found) => return Err(file.other_version(found)),
        }
        let version = schema::network_of(file, &database)?.map_or(0, |(version, _)| version);
        let segments = folder.map(|folder| Segments::new(folder, network));
        Ok(Self { database: RwLock::new(database), segments, version: AtomicU32::new(version), network })
    }

    /// Opens the blocks of a data directory, given its `blocks.redb`.
    pub(crate) fn in_directory(database: DatabaseFile, dir: &Path, network: GenesisHash) -> Result<Self, StoreError> {
        Self::new(database, Some(Box::new(InDirectory::new(dir))), network)
    }

    /// Opens or creates the blocks of a data directory.
    pub fn open(dir: &Path, network: GenesisHash) -> Result<Self, StoreError> {
        let database = DatabaseFile::create(StoreFile::Blocks, &dir.join(StoreFile::Blocks.name()))?;
        Self::in_directory(database, dir, network)
    }

    /// Opens the blocks of a data directory without modifying them, if it has any.
    pub(crate) fn look_at(dir: &Path, network: GenesisHash) -> Result<Option<Self>, StoreError> {
        let database = DatabaseFile::look_at(StoreFile::Blocks, dir)?;
        database.map(|database| Self::in_directory(database, dir, network)).transpose()
    }

    fn read_table<T>(&self, work: impl FnOnce(&Database) -> Result<T, redb::Error>) -> Result<T, StoreError> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        StoreFile::Blocks.read(|| work(&database)).map_err(|error| database.cause(error))
    }

    fn write_table(&self, work: impl FnOnce(&Database) -> Result<(), redb::Error>) -> Result<(), StoreError> {
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        StoreFile::Blocks.tried(|| work(&database)).map_err(|error| database.cause(error))
    }

    /// Returns the segments, unless the disk has no folder.
    pub const fn segments(&self) -> Option<&Segments> {
        self.segments.as_ref()
    }

    /// Reads a block. Segments come first, since they replace damaged rows of the table.
    fn stored(&self, height: Height) -> Result<Option<Stored>, StoreError> {
        let in_segment = self.segments().map_or(Ok(None), |segments| segments.read(height));
        if matches!(in_segment, Ok(Some(_))) {
            return in_segment;
        }
        match self.read_table(|database| table::read(database, height)) {
            Ok(Some(bytes)) => Ok(Some(Stored { height, batch: None, bytes })),
            Ok(None) => in_segment,
            Err(StoreError::Corrupt { file, reason }) => {
                in_segment.and(Err(StoreError::damaged_block(file.name(), height, reason)))
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the block at `height`, whether or not the journal confirms it.
    pub fn read(&self, height: Height) -> Result<Option<CommittedBlock>, StoreError> {
        let block = self.stored(height)?.map(|stored| decode(&stored.bytes));
        block.transpose().map_err(|_| self.fault(height, "it does not decode"))
    }

    /// Returns whether a block is stored with the right checksum.
    pub(crate) fn is_intact(&self, height: Height) -> bool {
        matches!(self.stored(height), Ok(Some(_)))
    }

    /// Returns the error about a block that is missing or wrong.
    pub fn fault(&self, height: Height, cause: &str) -> StoreError {
        let is_in_table = match self.segments().map(|segments| segments.read(height)) {
            Some(Ok(None)) if self.is_migrated() => self.read_table(table::last).is_ok_and(|last| last >= Some(height)),
            Some(Ok(None)) | None => true,
            Some(_) => false,
        };
        let name = if is_in_table { StoreFile::Blocks.name().into() } else { name_of(number_of(height)) };
        StoreError::damaged_block(name, height, cause)
    }

    /// Returns the run of intact blocks above `checkpoint`. Later blocks are of no use until the
    /// one that ends the run has been fetched again.
    pub fn written(&self, checkpoint: Height) -> Result<Written, StoreError> {
        let mut written = Written { last: checkpoint, batch: self.read_table(table::batch)? };
        loop {
            match self.stored(written.last.next()) {
                Ok(Some(stored)) => written = Written { last: stored.height, batch: written.batch.max(stored.batch) },
                Err(error) if error.damaged().is_none() => return Err(error),
                _ => return Ok(written),
            }
        }
    }

    /// Removes the blocks that an interrupted turn has left above `tip`, the last one first (D-3). Call it before any
    /// block is written.
    pub(in crate::store) fn forget_above(&self, tip: Height, written: Written) -> Result<(), StoreError> {
        (tip.next().0..=written.last.0).rev().map(Height).try_for_each(|height| {
            self.segments().map_or(Ok(()), |segments| segments.forget(height))?;
            self.write_table(|database| table::forget(database, height))
        })
    }

    /// Durably notes that a journal has all blocks up to `tip`. The note is an empty turn above them, which earlier
    /// releases understand too.
    pub(crate) fn record_tip(&self, tip: Height) -> Result<(), StoreError> {
        self.write_table(|database| table::set_meta(database, table::META_BATCH, &tip.next().0.to_le_bytes()))
    }

    /// Returns a height up to which all blocks were stored and recorded, even if the segments are gone.
    pub fn recorded_tip(&self) -> Result<Height, StoreError> {
        Ok(Height(self.read_table(table::batch)?.unwrap_or_default().0.saturating_sub(1)))
    }

    /// Returns the key of the latest start, unless no node or only an earlier release has run on these blocks.
    pub fn signer(&self) -> Result<Option<Signer>, StoreError> {
        self.read_table(|database| table::meta(database, table::META_SIGNER)?.map(|row| decode(&row)).transpose())
    }

    /// Durably stores the key of this start.
    pub(crate) fn set_signer(&self, signer: Signer) -> Result<(), StoreError> {
        self.write_table(|database| table::set_meta(database, table::META_SIGNER, &encode(&signer)))
    }

    /// Returns the lowest stored height at or above `from`.
    pub(crate) fn first_from(&self, from: Height) -> Result<Option<Height>, StoreError> {
        let in_table = self.read_table(|database| table::first_from(database, from));
        if in_table.as_ref().is_ok_and(|first| *first == Some(from)) {
            return in_table;
        }
        let in_segments = self.segments().map_or(Ok(None), |segments| segments.first_from(from))?;
        if in_segments == Some(from) {
            return Ok(in_segments);
        }
        Ok(in_table?.into_iter().chain(in_segments).min())
    }

    /// Returns the highest height with an intact block.
    pub fn last(&self) -> Result<Option<Height>, StoreError> {
        self.last_that(|read| read.is_ok())
    }

    /// Returns the highest height with a block, even a damaged one.
    pub(crate) fn last_named(&self) -> Result<Option<Height>, StoreError> {
        self.last_that(|_| true)
    }

    /// Returns the last block that waits for the missing one after `written`. Leftovers of the turn
    /// that was writing that one do not count.
    pub(crate) fn last_beyond(&self, written: Written) -> Result<Option<Height>, StoreError> {
        let missing = written.last.next();
        let is_later = |stored: Stored| stored.height < missing || stored.batch.is_none_or(|batch| batch > missing);
        Ok(self.last_that(|read| read.is_ok_and(is_later))?.filter(|last| *last > missing))
    }

    fn last_that(&self, counts: impl Fn(Result<Stored, StoreError>) -> bool) -> Result<Option<Height>, StoreError> {
        Ok(self.read_table(table::last)?.max(self.segments().map_or(Ok(None), |segments| segments.last(counts))?))
    }

    /// Returns whether a block seems to be stored, without reading it.
    pub(crate) fn has_place(&self, height: Height) -> bool {
        self.segments().is_some_and(|segments| segments.has_place(height))
            || self.read_table(table::last).is_ok_and(|last| last >= Some(height))
    }

    /// Writes the consecutive blocks of one turn. They are durable when this returns.
    pub fn write(&self, blocks: &[&CommittedBlock]) -> Result<(), StoreError> {
        let Some(batch) = blocks.first().map(|first| first.block.header.height) else { return Ok(()) };
        blocks.iter().try_for_each(|block| self.raise_for(block))?;
        match self.segments() {
            Some(segments) if self.is_migrated() => segments.append(&encoded(blocks, Some(batch))),
            _ => self.write_table(|database| table::write(database, blocks, batch)),
        }
    }

    /// Stores blocks, in ascending order, in place of damaged or missing ones.
    pub fn replace(&self, blocks: &[&CommittedBlock]) -> Result<(), StoreError> {
        let segments = self.segments().ok_or_else(|| StoreFile::Blocks.corrupt("its disk has no folder"))?;
        if self.is_migrated() {
            blocks.iter().try_for_each(|block| self.raise_for(block))?;
        }
        segments.replace(&encoded(blocks, None))
    }

    /// Stores salvaged blocks, in ascending order, in the layout that the directory has.
    pub fn restore(&self, blocks: &[&CommittedBlock]) -> Result<(), StoreError> {
        match blocks.last() {
            // The store records where its latest write began, since a crash may keep the blocks of that write out of
            // the vote history. A history that also lacks earlier blocks is detected as an old copy (D-16). The true
            // start is lost, so use the last block. A lower height could let an old copy pass, and sign twice.
            Some(last) if !self.is_migrated() => {
                self.write_table(|database| table::write(database, blocks, last.block.header.height))
            }
            _ => self.replace(blocks),
        }
    }

    /// Returns whether new blocks go to segments.
    pub(crate) fn is_migrated(&self) -> bool {
        self.version.load(Ordering::Acquire) >= BLOCKS_VERSION_SEGMENTS
    }

    /// Sends all further blocks to segments. Stored ones stay, so this is one small transaction.
    pub(crate) fn migrate(&self) -> Result<(), StoreError> {
        self.raise_to(BLOCKS_VERSION_SEGMENTS)
    }

    /// Raises the version so that programs which cannot validate this block refuse the directory (U-7). They would
    /// take a block that they cannot decode for a damaged one.
    pub(crate) fn raise_for(&self, block: &CommittedBlock) -> Result<(), StoreError> {
        match RuleSet::after(&block.block.coinbase) {
            Some(rules) if rules >= RuleSet::PRESENCE => self.raise_to(BLOCKS_VERSION_RULES_1 + rules.number()),
            _ => Ok(()),
        }
    }

    /// Raises the version to one that has segments.
    pub(crate) fn raise_to(&self, version: u32) -> Result<(), StoreError> {
        if self.version.load(Ordering::Acquire) >= version || self.segments.is_none() {
            return Ok(());
        }
        self.write_table(|database| {
            let transaction = durable_write(database)?;
            schema::raise_version(&transaction, version)?;
            Ok(transaction.commit()?)
        })?;
        if self.version.fetch_max(version, Ordering::AcqRel) < BLOCKS_VERSION_SEGMENTS {
            tracing::info!("new blocks are stored in blocks/");
        }
        Ok(())
    }

    /// Ends all writes to `blocks.redb`.
    pub(crate) fn abandon_table(&self) {
        self.database.read().unwrap_or_else(PoisonError::into_inner).abandon();
    }

    /// Returns the number of blocks in the table.
    pub(crate) fn table_blocks(&self) -> Result<u64, StoreError> {
        self.read_table(table::len)
    }

    /// Returns the size of each run of blocks in bytes, by the height after its last one, in ascending order.
    pub fn sizes(&self) -> Result<Vec<(Height, u64)>, StoreError> {
        let mut sizes = self.segments().map_or(Ok(Vec::new()), Segments::sizes)?;
        sizes.extend(self.table_sizes());
        sizes.sort_unstable();
        Ok(sizes)
    }

    /// Returns the runs of the table. Its file keeps its size when blocks go, so they are estimated from one block each.
    pub(crate) fn table_sizes(&self) -> Vec<(Height, u64)> {
        let mut sizes = Vec::new();
        // Ignore read errors in `blocks.redb`. Damage there must not stop the pruning of blocks in the segment files.
        let run_blocks = self.table_blocks().unwrap_or(0).div_ceil(TABLE_SAMPLES).max(1);
        let mut from = Height(0);
        while let Ok(Some(first)) = self.read_table(|database| table::first_from(database, from)) {
            let sample = self.read_table(|database| table::read(database, first)).ok().flatten();
            from = Height(first.0.saturating_add(run_blocks));
            // The pages of a B-tree are two thirds full on average.
            sizes.push((from, sample.map_or(0, |bytes| bytes.len() as u64) * run_blocks * 3 / 2));
        }
        sizes
    }

    /// Removes up to `count` of the table's blocks below `end`. Returns `false` if it has none.
    pub(crate) fn remove_from_table(&self, end: Height, count: usize) -> Result<bool, StoreError> {
        let first = self.read_table(|database| table::first_from(database, Height(0)))?;
        let Some(first) = first.filter(|first| *first < end) else { return Ok(false) };
        // Do not write to a file with known damage. If the write met the damaged page, redb would refuse all further
        // work, even reads of intact blocks.
        let damage = self.database.read().unwrap_or_else(PoisonError::into_inner).damage();
        let end = end.min(Height(first.0.saturating_add(count as u64)));
        damage.map_or_else(|| self.write_table(|database| table::remove_below(database, end)), Err)?;
        Ok(true)
    }

    /// Returns the table's unused space to the file system. Its readers and writers wait meanwhile.
    pub(crate) fn shrink_table(&self) -> Result<(), StoreError> {
        self.database.write().unwrap_or_else(PoisonError::into_inner).shrink()
    }
}

/// Size of a block without its transfers, in bytes. One of over some thirty validators is larger.
const BLOCK_FRAME_BYTES: usize = 4_096;

fn encoded(blocks: &[&CommittedBlock], batch: Option<Height>) -> Vec<Stored> {
    let stored = |block: &&CommittedBlock| {
        // Allocate the buffer once, from the lengths that the transactions already know. Measuring the block exactly
        // would take an extra pass over all of them.
        let transfers_bytes: usize = block.block.transactions.iter().map(|transfer| transfer.encoded_len()).sum();
        let mut bytes = Vec::with_capacity(transfers_bytes + BLOCK_FRAME_BYTES);
        append(*block, &mut bytes);
        Stored { height: block.block.header.height, batch, bytes }
    };
    blocks.iter().map(stored).collect()
}
