//! Reads the blocks of a node without its lock. Every read is checked, so the node may be running.

use crate::store::blocks::folder::InDirectory;
use crate::store::blocks::segment::Stored;
use crate::store::blocks::segments::Segments;
use crate::store::blocks::table::BLOCKS;
use crate::store::database::LiveFile;
use crate::store::database::schema::{META_GENESIS, META_SCHEMA};
use crate::store::directory::{check_links, is_missing};
use crate::store::ledger::base::first_of;
use crate::store::ledger::tables::{META_PATH, META_STATE, decode};
use crate::store::{LOCK_FILE, StoreError, StoreFile};
use redb::TableHandle;
use std::path::Path;
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// The files that are backed up.
#[derive(Debug)]
pub struct Source {
    table: LiveFile,
    segments: Segments,
    /// `None` if the ledger is missing or damaged. The blocks are then worth all the more.
    pub ledger: Option<LiveFile>,
}

impl Source {
    pub fn open(dir: &Path, network: GenesisHash) -> Result<Self, StoreError> {
        if is_missing(&dir.join(LOCK_FILE)) {
            return Err(StoreError::NoData { dir: dir.to_owned() });
        }
        check_links(dir)?;
        let table = open(StoreFile::Blocks, dir, network)?;
        let segments = Segments::new(Box::new(InDirectory::new(dir)), network);
        Ok(Self { table, segments, ledger: open(StoreFile::Ledger, dir, network).ok() })
    }

    /// Returns the height from which on the node keeps all blocks.
    pub fn first(&self) -> Result<Height, StoreError> {
        Ok(first_of(&self.of_ledger::<Vec<_>>(META_PATH)?.unwrap_or_default()))
    }

    /// Returns the height of the last block. The checkpoint counts, so that lost segments are noticed.
    pub fn last(&self) -> Result<Height, StoreError> {
        let checkpoint = self.of_ledger::<ChainState>(META_STATE)?.map(|state| state.height);
        let in_segments = self.segments.last(|read| read.is_ok())?;
        let in_table = self.table.last(BLOCKS.name()).or_else(|error| in_segments.map(|_| None).ok_or(error))?;
        Ok(checkpoint.max(in_segments).max(in_table.map(Height)).unwrap_or_default())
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
        // Without a turn, a restored node would take its blocks for leftovers (D-3).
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
