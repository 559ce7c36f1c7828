//! Returns space to the file system: compaction, and pruning of a stopped node (`SPEC.md` D-24).

use super::Maintenance;
use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::config::Retention;
use crate::platform::free_bytes;
use crate::store::blocks::BlockFiles;
use crate::store::database::schema::{Layout, layout_of};
use crate::store::directory::remove;
use crate::store::disks::reserve_of;
use crate::store::ledger::base::Base;
use crate::store::ledger::published::Published;
use crate::store::open::shrink_ledger;
use crate::store::snapshots::{adoption, retained};
use crate::store::{ChainReader, Heights, KeptSnapshots, LongWork, StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::genesis::Genesis;

impl Maintenance {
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

    /// Removes the blocks beyond a limit, compacts both databases, and returns the
    /// removed heights. On a full disk, the reserve and the snapshots for other nodes go first.
    ///
    /// # Errors
    /// The files are of another network or damaged, or the disk failed.
    pub fn prune(&self, genesis: &Genesis, retention: Retention) -> Result<Heights, StoreError> {
        let dir = self.lock.dir();
        self.lock.check_writable()?;
        adoption::remove_parts(dir)?;
        // Even opening a database needs space, so on a full disk first delete the snapshots and the reserve file.
        if free_bytes(&self.path(StoreFile::Ledger)).is_some_and(|free| free < DISK_FREE_BYTES_MIN) {
            BlockFiles::look_at(dir, genesis.hash())?; // fails for another network, before anything is deleted
            retained::files_in(dir).chain([reserve_of(dir)]).try_for_each(|file| remove(&file))?;
        }
        let files = self.open_blocks(genesis)?;
        let database = self.open(StoreFile::Ledger)?;
        match layout_of(StoreFile::Ledger, &database, genesis.hash())? {
            Layout::Current => {}
            Layout::None => return Err(StoreError::NoData { dir: dir.to_owned() }),
            Layout::Earlier(version) => return Err(StoreFile::Ledger.other_version(version)),
        }
        let base = Base::of(&database)?;
        let blocks = base.blocks(files, base.height())?;
        let before = blocks.kept();
        let chain = ChainReader::new(Arc::new(Published::new(database, base)), Arc::clone(&blocks), None);
        let work = LongWork::begin("removing old blocks");
        KeptSnapshots::new(Arc::new(chain), Arc::new(genesis.clone())).prune(retention, Some(dir))?;
        drop(work);
        // Compact even if nothing was pruned: an interrupted run may have removed blocks without freeing their space.
        blocks.files().shrink_table()?;
        shrink_ledger(&mut self.open(StoreFile::Ledger)?)?;
        Ok(before.without(&blocks.kept()))
    }
}
