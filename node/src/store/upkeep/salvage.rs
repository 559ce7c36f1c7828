//! Replaces a damaged `blocks.redb` with a file that has its intact blocks (`STORE.md` D-22).

use super::Upkeep;
use crate::bounds::SALVAGED_BYTES;
use crate::store::blocks::{BlockFiles, table};
use crate::store::database::schema::{BLOCKS_VERSION, META, META_GENESIS, META_SCHEMA};
use crate::store::database::{DatabaseFile, Scratch, salvage};
use crate::store::directory::{failed, remove};
use crate::store::ledger::tables::decode;
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use redb::TableHandle;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::hash::GenesisHash;

impl Upkeep {
    /// Copies the intact blocks, to the segments if the directory has migrated. The old file stays
    /// until the new one is complete.
    pub(super) fn salvage_blocks(&self, network: GenesisHash) -> Result<(), StoreError> {
        let path = self.path(StoreFile::Blocks);
        let (old, part) = (Scratch::open(&path)?, path.with_extension("salvage"));
        let is_migrated = old.as_ref().map_or(Ok(false), |old| is_migrated(old, network))?;
        remove(&part)?;
        let files =
            BlockFiles::in_directory(DatabaseFile::create(StoreFile::Blocks, &part)?, self.lock.dir(), network)?;
        if is_migrated {
            files.migrate()?;
        }
        let copied = old.map_or(Ok(()), |old| copy_blocks(&old, &files));
        drop(files);
        copied.inspect_err(|_| _ = remove(&part))?;
        rename_durably(&part, &path).map_err(failed("replace", &path))
    }
}

/// Returns whether the file says that it has migrated. Refuses another network or a later version.
fn is_migrated(old: &Scratch, network: GenesisHash) -> Result<bool, StoreError> {
    let (file, mut version) = (StoreFile::Blocks, 0);
    salvage::rows(old, META.name(), &mut |key, value| {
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
    Ok(version == BLOCKS_VERSION)
}

fn copy_blocks(old: &Scratch, files: &BlockFiles) -> Result<(), StoreError> {
    let (mut batch, mut bytes) = (Vec::<CommittedBlock>::new(), 0);
    let store = |batch: Vec<CommittedBlock>| files.restore(&batch.iter().collect::<Vec<_>>());
    salvage::rows(old, table::BLOCKS.name(), &mut |_, row| {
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
