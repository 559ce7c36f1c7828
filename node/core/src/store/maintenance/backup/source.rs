//! Reads the blocks of a node without its lock. Every read is checked, so the node may be running.

use crate::store::blocks::Written;
use crate::store::blocks::folder::InDirectory;
use crate::store::blocks::segment::Stored;
use crate::store::blocks::segments::Segments;
use crate::store::blocks::table::{BLOCKS, META_BATCH, META_SIGNER, batch_in};
use crate::store::database::LiveFile;
use crate::store::database::schema::{META_GENESIS, META_SCHEMA};
use crate::store::directory::{check_links, has_data};
use crate::store::journal::history_files::durable_head;
use crate::store::ledger::base::first_of;
use crate::store::ledger::tables::{META_PATH, META_STATE, decode};
use crate::store::{StoreError, StoreFile};
use redb::TableHandle;
use std::path::{Path, PathBuf};
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// The files that are backed up.
#[derive(Debug)]
pub struct Source {
    table: LiveFile,
    segments: Segments,
    /// The places at which the node may have its journal.
    journals: Vec<PathBuf>,
    /// `None` if the ledger is missing or damaged. The blocks are then worth all the more.
    pub ledger: Option<LiveFile>,
}

impl Source {
    pub fn open(dir: &Path, history: Option<&Path>, network: GenesisHash) -> Result<Self, StoreError> {
        if !has_data(dir) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        check_links(dir)?;
        let table = open(StoreFile::Blocks, dir, network)?;
        let segments = Segments::new(Box::new(InDirectory::new(dir)), network);
        let journals = history.map(Path::to_owned).into_iter().chain([dir.join(StoreFile::Journal.name())]).collect();
        Ok(Self { table, segments, journals, ledger: open(StoreFile::Ledger, dir, network).ok() })
    }

    /// Returns the height from which on the node keeps all blocks.
    pub fn first(&self) -> Result<Height, StoreError> {
        Ok(first_of(&self.of_ledger::<Vec<_>>(META_PATH)?.unwrap_or_default()))
    }

    /// Returns the height of the last block that the node has recorded. The checkpoint counts, so that lost
    /// segments are noticed.
    ///
    /// A block is written before its journal entry (D-3). A validator that dies in between signs another block
    /// at that height, so a backup with the first one would prove two histories.
    pub fn last(&self) -> Result<Height, StoreError> {
        let checkpoint = self.of_ledger::<ChainState>(META_STATE)?.map(|state| state.height).unwrap_or_default();
        let written = self.written()?;
        let journal_tip = self.journals.iter().filter_map(|path| durable_head(path)).map(|head| head.tip).max();
        // Leave out blocks that a crash may have kept from reaching the node's write-ahead log. If no node has run in
        // this directory, it is itself a backup and has no such blocks, so take all.
        let has_node_run = journal_tip.is_some() || self.table.meta(META_SIGNER)?.is_some();
        let last = if has_node_run { written.recorded(journal_tip.unwrap_or_default()) } else { written.last };
        Ok(last.max(checkpoint))
    }

    /// Returns the last stored block with its turn, whether or not it is recorded.
    fn written(&self) -> Result<Written, StoreError> {
        let in_segments = self.segments.last(|read| read.is_ok())?;
        let in_table = self.table.last(BLOCKS.name()).or_else(|error| in_segments.map(|_| None).ok_or(error))?;
        let last = in_segments.max(in_table.map(Height)).unwrap_or_default();
        let of_table = self.table.meta(META_BATCH).map(|value| value.and_then(batch_in));
        let batch = match in_segments {
            // Find `batch`, the height from which blocks may not be in the write-ahead log yet. Each write of blocks
            // stores it in the segment file. A shutdown, after which all blocks are logged, stores a higher value in
            // `blocks.redb`. So take the higher of the two (D-10).
            Some(height) if height == last => {
                self.segments.read(last)?.and_then(|stored| stored.batch).max(of_table.unwrap_or_default())
            }
            _ => of_table?,
        };
        let last = last.max(Height(batch.unwrap_or_default().0.saturating_sub(1)));
        Ok(Written { last, batch })
    }

    /// Returns a block, unless it is missing or damaged.
    pub fn block(&self, height: Height) -> Result<Option<Stored>, StoreError> {
        let stored = match self.segments.read(height) {
            Err(error) if error.damaged().is_none() => return Err(error),
            Ok(Some(stored)) => Some(stored),
            _ => self.table.get(BLOCKS.name(), height.0).ok().flatten().map(|bytes| Stored {
                height,
                batch: None,
                bytes,
            }),
        };
        // `batch` is the first height of the write that stored the block. At startup, a node ignores the blocks of the
        // last write unless its log confirms them (D-3). Without a `batch`, that could hit all blocks of this backup,
        // so record such a block as a write of its own.
        Ok(stored.map(|stored| Stored { batch: stored.batch.or(Some(height)), ..stored }))
    }

    fn of_ledger<T: Encode + Decode<()>>(&self, key: &str) -> Result<Option<T>, StoreError> {
        let bytes = self.ledger.as_ref().map_or(Ok(None), |ledger| ledger.meta(key))?;
        bytes.map(|bytes| StoreFile::Ledger.tried(|| decode(&bytes))).transpose()
    }
}

/// Opens a database, which must be of this network and have a current layout.
fn open(file: StoreFile, dir: &Path, network: GenesisHash) -> Result<LiveFile, StoreError> {
    let database = LiveFile::open(file, dir)?;
    let version = database.meta(META_SCHEMA)?.and_then(|bytes| bytes.try_into().ok()).map(u32::from_le_bytes);
    let found = database.meta(META_GENESIS)?.and_then(|bytes| bytes.try_into().ok()).map(GenesisHash);
    match version.zip(found) {
        None => Err(StoreError::NoData { dir: dir.to_owned() }),
        Some((version, _)) if !(file.first_version()..=file.version()).contains(&version) => {
            Err(file.other_version(version))
        }
        Some((_, found)) if found != network => Err(StoreError::OtherGenesis { file, found, expected: network }),
        Some(_) => Ok(database),
    }
}
