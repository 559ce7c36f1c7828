//! Replaces a damaged file of blocks with one that has its intact parts (`STORE.md` D-22).

use super::Maintenance;
use super::saved::save;
use crate::platform::link_target;
use crate::store::blocks::folder::name_of;
use crate::store::blocks::segment::{PAGE_BYTES, is_index_readable};
use crate::store::blocks::{BlockFiles, table};
use crate::store::database::schema::{BLOCKS_VERSION, BLOCKS_VERSION_SEGMENTS, META, META_GENESIS, META_SCHEMA};
use crate::store::database::{DatabaseFile, Scratch, raw};
use crate::store::directory::{failed, remove};
use crate::store::ledger::tables::decode;
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use redb::{StorageBackend, TableHandle};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::hash::GenesisHash;

/// Size of the blocks that a repair or a backup copies in one batch, in bytes.
pub(super) const SALVAGED_BYTES: usize = 8 * 1024 * 1024;

impl Maintenance {
    /// Copies the intact blocks, to the segments if the directory has migrated. The old file is saved.
    pub(super) fn salvage_blocks(&self, network: GenesisHash) -> Result<(), StoreError> {
        let path = link_target(&self.path(StoreFile::Blocks));
        let old = Scratch::open(&path)?;
        let part = path.with_extension("salvage");
        let version = old.as_ref().map_or(Ok(0), |old| version_of(old, network))?;
        remove(&part)?;
        let files =
            BlockFiles::in_directory(DatabaseFile::create(StoreFile::Blocks, &part)?, self.lock.dir(), network)?;
        if version >= BLOCKS_VERSION_SEGMENTS {
            files.raise_to(version)?;
        }
        let copied = old.map_or(Ok(()), |old| copy_blocks(&old, &files)).and_then(|()| raise_for_rules(&files));
        drop(files);
        copied.inspect_err(|_| _ = remove(&part))?;
        replace(&path, &part)
    }

    /// Replaces a segment whose index has an unreadable sector, since no block could be appended to it.
    pub(super) fn salvage_segment(&self, number: u64) -> Result<(), StoreError> {
        let path = link_target(&self.lock.dir().join(name_of(number)));
        let Some(old) = Scratch::open(&path)?.filter(|old| !is_index_readable(old)) else { return Ok(()) };
        let part = path.with_extension("salvage");
        copy_readable(old, &part).inspect_err(|_| _ = remove(&part)).map_err(failed("write", &part))?;
        replace(&path, &part)
    }
}

/// Restores the version that the rules of the last block need, which may have been lost with the old file (U-7).
fn raise_for_rules(files: &BlockFiles) -> Result<(), StoreError> {
    let last = files.last().ok().flatten().and_then(|height| files.read(height).ok()?);
    last.map_or(Ok(()), |block| files.raise_for(&block))
}

fn replace(path: &Path, new: &Path) -> Result<(), StoreError> {
    save(path)?;
    rename_durably(new, path).map_err(failed("replace", path))
}

/// Copies a file, with zeros in place of its unreadable pages.
fn copy_readable(old: Scratch, path: &Path) -> io::Result<()> {
    let mut new = File::create(path)?;
    let bytes = old.len()?;
    for offset in (0..bytes).step_by(PAGE_BYTES) {
        let mut page = vec![0; (bytes - offset).min(PAGE_BYTES as u64) as usize];
        if old.read(offset, &mut page).is_err() {
            page.fill(0);
        }
        new.write_all(&page)?;
    }
    new.sync_all()
}

/// Returns the version that the file states, or 0. Refuses another network or a later version.
fn version_of(old: &Scratch, network: GenesisHash) -> Result<u32, StoreError> {
    let file = StoreFile::Blocks;
    let mut version = 0;
    raw::salvage(old, META.name(), &mut |key, value| {
        if key == META_SCHEMA.as_bytes() {
            version = value.try_into().map_or(0, u32::from_le_bytes);
        }
        match value.try_into().map(GenesisHash) {
            Ok(found) if key == META_GENESIS.as_bytes() && found != network => {
                Err(StoreError::OtherGenesis { file, found, expected: network })
            }
            _ if version > BLOCKS_VERSION => Err(file.other_version(version)),
            _ => Ok(()),
        }
    })?;
    Ok(version)
}

fn copy_blocks(old: &Scratch, files: &BlockFiles) -> Result<(), StoreError> {
    let mut batch = Vec::<CommittedBlock>::new();
    let mut bytes = 0;
    let store = |batch: Vec<CommittedBlock>| files.restore(&batch.iter().collect::<Vec<_>>());
    raw::salvage(old, table::BLOCKS.name(), &mut |_, row| {
        batch.extend(decode(row).ok());
        bytes += row.len();
        if bytes < SALVAGED_BYTES {
            return Ok(());
        }
        bytes = 0;
        store(std::mem::take(&mut batch))
    })?;
    store(batch)
}
