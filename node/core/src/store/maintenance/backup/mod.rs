//! Copies the chain of a running or stopped node into a directory (`FORMATS.md` D-31).
//!
//! A backup is a data directory that no node has run on. It has a ledger only if its blocks cannot
//! rebuild one. Later runs add blocks, and never replace an intact one.

mod source;

use super::Maintenance;
use super::salvage::SALVAGED_BYTES;
use super::verify::{Progress, REPORT_BLOCKS};
use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::platform::{free_bytes, is_same_disk};
use crate::store::blocks::BlockFiles;
use crate::store::blocks::segment::Stored;
use crate::store::directory::{STORE_FILES, failed, remove};
use crate::store::disks::reserve_of;
use crate::store::ledger::base::Base;
use crate::store::ledger::tables::decode;
use crate::store::rename::rename_durably;
use crate::store::{DirectoryLock, Heights, SEGMENT_FOLDER, Store, StoreError, StoreFile, disks_of};
use source::Source;
use std::io;
use std::path::Path;
use timecoin_common::files::directory_of;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::decode_trusted;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::validator::Height;

/// The content of a checked backup.
#[derive(Debug)]
pub struct Backup {
    /// The intact blocks.
    pub blocks: Heights,
    /// The blocks that this run has written.
    pub copied: Heights,
    /// The blocks that are intact neither at the node nor in the backup.
    pub missing: Heights,
    /// The node's last block. A damaged index of the backup can claim later ones.
    pub last: Height,
}

/// The reason why a backup has failed.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The directory is not suitable.
    #[error("{0}")]
    Refused(&'static str),
    /// The files of the node or of the backup have failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Copies the blocks of the data directory `from` that `to` lacks, and verifies all of `to`. `history` is
/// the vote history of a validator, which tells whether its last block counts.
pub fn back_up(
    from: &Path,
    history: Option<&Path>,
    to: &Path,
    genesis: &Genesis,
    progress: Progress<'_>,
) -> Result<Backup, BackupError> {
    crate::store::rescued::check_adopted(from)?;
    let source = Source::open(from, history, genesis.hash())?;
    check_place(from, to)?;
    let lock = DirectoryLock::acquire(to).map_err(|error| match error {
        StoreError::InUse { .. } => {
            BackupError::Refused("another command is using the backup; wait until it has ended")
        }
        error => error.into(),
    })?;
    let target = Maintenance { lock, history: None };
    let shares_disk = disks_of(from).iter().any(|disk| is_same_disk(disk, to));
    let mut run = Run { source, target, genesis, progress, shares_disk, copied: Heights::default() };

    let files = run.open_blocks()?;
    let had = files.last()?.unwrap_or_default();
    run.check_chain(&files, had)?;
    let first = run.source.first()?;
    if had.0 == 0 && first > Height(1) {
        run.copy_ledger(from)?;
    }
    let (mut wanted, own_first) = run.earlier_and_first(&files).map_err(|fault| run.unusable(fault))?;
    let next = had.next().max(own_first);
    if next < first {
        return Err(BackupError::Refused(
            "the node has pruned or skipped the blocks that follow this backup; keep the backup, and begin another one \
             in a new directory",
        ));
    }
    let last = run.source.last()?;
    wanted.insert(own_first..=last.max(had));
    let missing = run.copy(&files, &wanted)?;
    drop(files);

    progress("checking the backup");
    let found = run.target.examine(genesis, false, progress);
    // Fail on a fault only if all blocks were copied. Otherwise the fault may just be a block that the source lacked.
    if missing.is_empty()
        && let Some(fault) = found.report.faults.into_iter().next()
    {
        return Err(run.unusable(fault).into());
    }
    let missing = missing.ranges().chain(found.damaged.ranges()).collect();
    Ok(Backup { blocks: wanted.without(&missing), copied: run.copied, missing, last })
}

impl Store {
    /// Runs a backup for a simulation, and returns its last block.
    ///
    /// # Errors
    /// The backup was refused, has failed or is incomplete.
    #[doc(hidden)]
    pub fn back_up(from: &Path, history: &Path, to: &Path, genesis: &Genesis) -> Result<Height, String> {
        let backup = back_up(from, Some(history), to, genesis, &|_| {}).map_err(|error| error.to_string())?;
        if backup.missing.is_empty() { Ok(backup.last) } else { Err(format!("the backup lacks {}", backup.missing)) }
    }
}

/// Refuses a directory that is part of a node, or leads back to one.
fn check_place(from: &Path, to: &Path) -> Result<(), BackupError> {
    let Ok(real) = to.canonicalize().or_else(|_| directory_of(to).canonicalize()) else {
        return Err(BackupError::Refused("the directory above the backup does not exist; is its disk mounted?"));
    };
    let is_folder = to.exists() && from.join(SEGMENT_FOLDER).canonicalize().is_ok_and(|folder| folder == real);
    let of_node = [reserve_of(to), to.join(StoreFile::Journal.name()), to.join("peers.json"), to.join("snapshots")];
    let mut names = STORE_FILES.map(StoreFile::name).into_iter().chain([SEGMENT_FOLDER]);
    Err(BackupError::Refused(if is_folder || from.canonicalize().is_ok_and(|from| real.starts_with(from)) {
        "a backup cannot be inside the node's data directory; choose a directory on another disk"
    } else if of_node.iter().any(|file| file.exists()) {
        "a node has run on the directory of the backup; choose a new directory"
    } else if names.any(|name| to.join(name).is_symlink()) {
        "the backup has a link in place of its blocks or ledger, so it is no copy; choose a new directory"
    } else {
        return Ok(());
    }))
}

/// A backup in progress.
struct Run<'a> {
    source: Source,
    target: Maintenance,
    genesis: &'a Genesis,
    progress: Progress<'a>,
    /// Whether the backup takes free space from the node.
    shares_disk: bool,
    copied: Heights,
}

impl Run<'_> {
    /// Opens or creates the blocks of the backup, and repairs its `blocks.redb`.
    fn open_blocks(&self) -> Result<BlockFiles, BackupError> {
        let network = self.genesis.hash();
        let table = self.target.look_at(StoreFile::Blocks);
        let checked = match table.and_then(|table| table.map_or(Ok(()), |mut table| table.check())) {
            Err(StoreError::Corrupt { .. } | StoreError::FreePages { .. }) => self.target.salvage_blocks(network),
            checked => checked,
        };
        let opened = checked.and_then(|()| BlockFiles::open(self.target.lock.dir(), network));
        match opened.and_then(|files| files.migrate().map(|()| files)) {
            Err(StoreError::OtherGenesis { .. }) => {
                Err(BackupError::Refused("the backup is of another network; choose a new directory"))
            }
            files => Ok(files.map_err(|fault| self.unusable(fault))?),
        }
    }

    /// Refuses a node whose chain differs from the backup, which ends at `had`.
    fn check_chain(&self, files: &BlockFiles, had: Height) -> Result<(), BackupError> {
        let height = had.min(self.source.last()?);
        let of_node = self.source.block(height)?.and_then(|stored| decode::<CommittedBlock>(&stored.bytes).ok());
        match of_node.zip(files.read(height).ok().flatten()) {
            Some((of_node, own)) if of_node.commit.block != own.commit.block => {
                let is_last_alone = height == had && of_node.block.header.parent == own.block.header.parent;
                Err(BackupError::Refused(if is_last_alone {
                    "the last block of the backup differs from the node's, and all earlier ones agree. Version 0.3.0 \
                     and other tools can copy a block that a crashed validator never recorded. Do not restore this \
                     backup, since that block would stop the nodes that see it; back up to a new directory"
                } else {
                    "the backup has another history of this network than the node; keep it, and choose a new directory"
                }))
            }
            _ => Ok(()),
        }
    }

    fn copy_ledger(&self, from: &Path) -> Result<(), StoreError> {
        let Some(ledger) = &self.source.ledger else { return Ok(()) };
        (self.progress)("copying the ledger, since the node lacks the blocks that would rebuild it");
        let path = self.target.path(StoreFile::Ledger);
        let part = path.with_extension("part");
        remove(&part)?;
        self.check_room(from.join(StoreFile::Ledger.name()).metadata().map_or(0, |file| file.len()))?;
        ledger.copy_to(&part).inspect_err(|_| _ = remove(&part))?;
        rename_durably(&part, &path).map_err(failed("create", &path))
    }

    /// Returns the backup's blocks before gaps (D-28), and the height from which on it keeps all.
    fn earlier_and_first(&self, files: &BlockFiles) -> Result<(Heights, Height), StoreError> {
        let Some(ledger) = self.target.look_at(StoreFile::Ledger)? else { return Ok((Heights::default(), Height(1))) };
        let base = Base::of(&ledger)?;
        Ok((base.earlier_blocks(files)?, StoreFile::Ledger.read(|| base.first_block())?))
    }

    /// Copies the `wanted` blocks that are not intact in the backup. Returns those that the node lacks too.
    fn copy(&mut self, files: &BlockFiles, wanted: &Heights) -> Result<Heights, StoreError> {
        let mut missing = Heights::default();
        let mut batch = Vec::new();
        let mut bytes = 0;
        for (done, height) in (0_u64..).zip(wanted.iter()) {
            if done.is_multiple_of(REPORT_BLOCKS) || bytes >= SALVAGED_BYTES {
                self.write(files, &std::mem::take(&mut batch))?;
                bytes = 0;
                (self.progress)(&format!("backing up: {done} of {} blocks", wanted.len()));
            }
            if files.is_intact(height) {
                continue;
            }
            match self.source.block(height)? {
                Some(block) => {
                    bytes += block.bytes.len();
                    batch.push(block);
                }
                None => missing.insert(height..=height),
            }
        }
        self.write(files, &batch)?;
        Ok(missing)
    }

    fn write(&mut self, files: &BlockFiles, blocks: &[Stored]) -> Result<(), StoreError> {
        if blocks.is_empty() {
            return Ok(());
        }
        let Some(segments) = files.segments() else { return Ok(()) };
        self.check_room(SALVAGED_BYTES as u64)?;
        // Raise the backup's format version to the one that these blocks' consensus rules require. Rules only advance
        // with the height, so the last block decides.
        let last = blocks.iter().rev().find_map(|block| decode_trusted::<CommittedBlock>(&block.bytes).ok());
        last.map_or(Ok(()), |block| files.raise_for(&block))?;
        segments.replace(blocks)?;
        blocks.iter().for_each(|block| self.copied.insert(block.height..=block.height));
        Ok(())
    }

    /// Returns an error if writing `bytes` would bring the node close to stopping (D-23).
    fn check_room(&self, bytes: u64) -> Result<(), StoreError> {
        let is_scarce = |free: u64| free.saturating_sub(bytes) < 2 * DISK_FREE_BYTES_MIN;
        if self.shares_disk && free_bytes(self.target.lock.dir()).is_some_and(is_scarce) {
            return Err(self.failure("it would fill a disk that the node needs; choose another disk".to_owned()));
        }
        Ok(())
    }

    /// Returns a fault of the backup's files without its usual advice, which is about the node's.
    fn unusable(&self, fault: StoreError) -> StoreError {
        self.failure(match fault {
            StoreError::Corrupt { file, reason } => {
                format!("its {file} is damaged ({reason}); check that disk, and back up to a new directory")
            }
            StoreError::Database { source, .. } => source.to_string(),
            fault => return fault,
        })
    }

    fn failure(&self, cause: String) -> StoreError {
        failed("back up to", self.target.lock.dir())(io::Error::other(cause))
    }
}
