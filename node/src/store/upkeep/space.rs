//! Returns space to the file system: compaction, and pruning of a stopped node (`SPEC.md` D-24).

use super::Upkeep;
use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::platform::free_bytes;
use crate::store::database::schema::{Layout, layout_of};
use crate::store::directory::remove;
use crate::store::ledger::base::Base;
use crate::store::ledger::published::Published;
use crate::store::open::shrink_if_sparse;
use crate::store::snapshots::{adoption, kept};
use crate::store::{ChainReader, Heights, KeptSnapshots, StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::genesis::Genesis;

impl Upkeep {
    /// Compacts a database. Returns its size in bytes before and after, or `None` if there is no
    /// file. An interruption loses nothing, but slows the next start.
    ///
    /// # Errors
    /// The file is damaged, or the disk failed.
    pub fn compact(&self, file: StoreFile) -> Result<Option<(u64, u64)>, StoreError> {
        let path = self.path(file);
        if !path.exists() {
            return Ok(None);
        }
        let size = || path.metadata().map(|metadata| metadata.len()).map_err(|error| file.failed(error));
        let before = size()?;
        self.open(file)?.shrink()?;
        Ok(Some((before, size()?)))
    }

    /// Removes the blocks from before the last `epochs` epochs, and returns them. On a full disk,
    /// the snapshots for other nodes go first.
    ///
    /// # Errors
    /// The files are of another network or damaged, or the disk failed.
    pub fn prune(&self, genesis: &Genesis, epochs: u64) -> Result<Heights, StoreError> {
        let dir = self.lock.dir();
        self.lock.check_writable()?;
        adoption::remove_parts(dir)?;
        let (files, database) = (self.open_blocks(genesis)?, self.open(StoreFile::Ledger)?);
        match layout_of(StoreFile::Ledger, &database, genesis.hash())? {
            Layout::Current => {}
            Layout::None => return Err(StoreError::NoData { dir: dir.to_owned() }),
            Layout::Earlier(version) => return Err(StoreFile::Ledger.other_version(version)),
        }
        if free_bytes(dir).is_some_and(|free| free < DISK_FREE_BYTES_MIN) {
            remove(&dir.join(kept::FOLDER))?;
        }
        let base = Base::of(&database)?;
        let blocks = base.blocks(files, base.height())?;
        let before = blocks.kept();
        let chain = ChainReader::new(Arc::new(Published::new(database, base)), Arc::clone(&blocks), None)?;
        KeptSnapshots::new(Arc::new(chain), Arc::new(genesis.clone())).prune(epochs)?;
        shrink_if_sparse(&mut self.open(StoreFile::Ledger)?)?;
        Ok(before.without(&blocks.kept()))
    }
}
