//! Snapshots kept for joining nodes (`SPEC.md` D-21), and snapshots exported by the operator.

use super::file::{SnapshotError, SnapshotFile, Summary, check_free, check_room, write_snapshot};
use super::trust::check_own;
use crate::bounds::{EPOCHS_KEPT_MIN, HISTORY_FREE_BYTES_MIN, SNAPSHOTS_KEPT};
use crate::config::Retention;
use crate::mutex::lock;
use crate::platform::{free_bytes, is_same_disk};
use crate::store::blocks::BlockFiles;
use crate::store::budget::Budget;
use crate::store::database::DatabaseFile;
use crate::store::database::schema::layout_of;
use crate::store::directory::DirectoryLock;
use crate::store::ledger::base::Base;
use crate::store::ledger::checkpoint::has_closed_epoch;
use crate::store::ledger::headers;
use crate::store::ledger::overlay::Overlay;
use crate::store::ledger::rebuild::replay;
use crate::store::ledger::undo::Undo;
use crate::store::rename::rename_durably;
use crate::store::{ChainReader, LongWork, StoreError, StoreFile, StoredEpoch, disks_of};
use arc_swap::ArcSwap;
use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use timecoin_protocol::block::{CommittedBlock, Header};
use timecoin_protocol::bounds::SNAPSHOT_EPOCHS;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::trust::{Checkpoint, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::SnapshotRequest;

/// Subdirectory of the data directory for snapshots served to peers.
const FOLDER: &str = "snapshots";
/// File extension of snapshots.
const SUFFIX: &str = "snapshot";
/// File extension of snapshots being written.
pub(in crate::store) const SUFFIX_UNFINISHED: &str = "part";
/// Upper bound on the size of an ordinary output in a snapshot, in bytes.
const OUTPUT_BYTES: u64 = 80;

/// The latest snapshots. All nodes take their regular ones at the same blocks, so a joining node can fetch
/// each part from a different peer.
#[derive(Debug)]
pub struct KeptSnapshots {
    chain: Arc<ChainReader>,
    genesis: Arc<Genesis>,
    /// Snapshot files, newest first.
    files: ArcSwap<Vec<Arc<SnapshotFile>>>,
    writing: Mutex<()>,
    /// Whether the node stops, which ends all work on snapshots.
    pub(crate) stopped: AtomicBool,
}

impl KeptSnapshots {
    /// Creates an empty collection. Call [`find`](Self::find) to load existing snapshots.
    #[must_use]
    pub fn new(chain: Arc<ChainReader>, genesis: Arc<Genesis>) -> Self {
        Self { chain, genesis, files: ArcSwap::default(), writing: Mutex::default(), stopped: AtomicBool::new(false) }
    }

    /// Loads the snapshots written before the node started, and removes the damaged ones. They are served
    /// meanwhile, since a request checks the part that it needs.
    pub fn find(&self) {
        let paths = self.chain.dir().into_iter().flat_map(files_in);
        let files = paths.filter_map(|path| match SnapshotFile::open(&path).and_then(|file| self.checked(file)) {
            Ok(file) => Some(Arc::new(file)),
            Err(error) => {
                // Warn only of real damage. It is normal to find an unfinished file, or one whose blocks are gone.
                if path.extension().is_some_and(|suffix| suffix == SUFFIX) && !matches!(error, SnapshotError::NoBlock) {
                    tracing::warn!(path = %path.display(), %error, "removing a damaged snapshot; check the disk");
                }
                let _ = std::fs::remove_file(path);
                None
            }
        });
        let mut files: Vec<_> = files.collect();
        files.sort_unstable_by_key(|file| Reverse(file.height()));
        self.files.store(Arc::new(files.clone()));
        for file in files {
            file.check(&self.stopped).unwrap_or_else(|error| self.remove_damaged(&file, &error));
        }
    }

    fn remove_damaged(&self, file: &SnapshotFile, error: &SnapshotError) {
        if !matches!(error, SnapshotError::Stopped) {
            tracing::warn!(path = %file.path().display(), %error, "removing a damaged snapshot; check the disk");
            self.remove(|kept| kept.height() == file.height());
        }
    }

    /// Checks all of a snapshot but its outputs.
    fn checked(&self, file: SnapshotFile) -> Result<SnapshotFile, SnapshotError> {
        if !(self.chain.first_block()..=self.chain.tip()).contains(&file.height()) {
            return Err(SnapshotError::NoBlock);
        }
        check_own(&file.handover()?, &self.genesis)?;
        Ok(file)
    }

    /// Deletes the snapshots that `is_useless` selects.
    fn remove(&self, is_useless: impl Fn(&SnapshotFile) -> bool) {
        let before = self.files.rcu(|files| files.iter().filter(|file| !is_useless(file)).cloned().collect::<Vec<_>>());
        for file in before.iter().filter(|file| is_useless(file)) {
            let _ = std::fs::remove_file(file.path());
        }
    }

    /// Returns whether a block gets a snapshot: it must be the first of an epoch whose number is a
    /// nonzero multiple of `SNAPSHOT_EPOCHS`.
    #[must_use]
    pub const fn is_due(header: &Header, epoch_start: Height) -> bool {
        header.height.0 == epoch_start.0 && header.epoch.0 > 0 && header.epoch.0.is_multiple_of(SNAPSHOT_EPOCHS)
    }

    /// Returns the number of blocks from one snapshot to the next.
    #[must_use]
    pub const fn distance(genesis: &Genesis) -> u64 {
        genesis.params.epoch_blocks.saturating_mul(SNAPSHOT_EPOCHS)
    }

    /// Returns the answer to a peer's request, if it is in one of the snapshots.
    #[must_use]
    pub fn answer(&self, request: SnapshotRequest) -> Option<Vec<u8>> {
        self.files.load().iter().find_map(|file| {
            file.answer(request, &self.stopped).unwrap_or_else(|error| {
                self.remove_damaged(file, &error);
                None
            })
        })
    }

    /// Writes a snapshot of a recent block and deletes the oldest snapshot, while the node keeps
    /// running.
    ///
    /// # Errors
    /// [`SnapshotError`], also if the file would bring the node close to stopping (D-23).
    pub fn keep(&self, height: Height) -> Result<(), SnapshotError> {
        // If a new snapshot does not fit, first delete all but the newest. Otherwise no new one would ever be written.
        if self.check_fits(&self.folder()).is_err()
            && let Some(newest) = self.files.load().first().map(|file| file.height())
        {
            self.remove(|file| file.height() < newest);
        }
        let before = self.files.load_full();
        let (file, _) = self.write(height, &self.folder())?;
        let newest = SnapshotFile::open_written(&file).inspect_err(|_| _ = std::fs::remove_file(&file))?;
        let mut files = vec![Arc::new(newest)];
        files.extend(before.iter().filter(|file| file.height() != height).cloned());
        for old in files.split_off(files.len().min(SNAPSHOTS_KEPT)) {
            let _ = std::fs::remove_file(old.path());
        }
        self.files.store(Arc::new(files));
        Ok(())
    }

    /// Writes a snapshot of the latest block that can have one, if this node has neither a snapshot nor all
    /// blocks. Returns its height.
    ///
    /// Without it, a peer that lost its data could not catch up from this node. The next regular snapshot needs
    /// new blocks, which may in turn need that peer's vote.
    ///
    /// # Errors
    /// [`SnapshotError`], also if the file would bring the node close to stopping (D-23).
    #[doc(hidden)]
    pub fn keep_one(&self) -> Result<Option<Height>, SnapshotError> {
        if self.chain.first_block() <= Height(1) || !self.files.load().is_empty() {
            return Ok(None);
        }
        let ledger = self.chain.ledger();
        let state = ledger.state();
        let height = Height(state.height.0.saturating_sub(u64::from(has_closed_epoch(state))));
        self.keep(height).map(|()| Some(height))
    }

    /// Prunes the blocks beyond a limit, while the node keeps running. With a budget, more go if the blocks fill their
    /// disk in `dir`.
    ///
    /// # Errors
    /// Storage failed.
    pub fn prune(&self, retention: Retention, dir: Option<&Path>) -> Result<(), StoreError> {
        let epochs = match retention {
            Retention::Epochs(epochs) => epochs,
            Retention::Bytes(_) => EPOCHS_KEPT_MIN,
        };
        // Do not prune while a snapshot is being written, since that reads blocks.
        let _alone = lock(&self.writing);
        let epoch = Epoch(self.chain.last_epoch().0.saturating_sub(epochs));
        let first = match self.chain.epoch(epoch)? {
            Some(StoredEpoch { first, .. }) => first,
            // The node jumped over that epoch by loading a snapshot. The blocks from before the jump are even older, so
            // they can all go (D-28).
            None if self.epoch_before_gap()?.is_some_and(|before| before < epoch) => self.chain.first_block(),
            None => return Ok(()), // the stored chain starts after that epoch, so nothing is old enough
        };
        let pruned = match retention {
            Retention::Epochs(_) => self.chain.prune(first, &self.genesis, &self.stopped),
            Retention::Bytes(bytes) => {
                self.chain.prune_to(&Budget { bytes, floor: first, dir }, &self.genesis, &self.stopped)
            }
        };
        // Delete snapshots older than the first kept block: a joining node would need the blocks that follow them.
        self.remove(|file| file.height() < self.chain.first_block());
        pruned
    }

    /// Returns the epoch of the block before the last gap, if there is a gap.
    fn epoch_before_gap(&self) -> Result<Option<Epoch>, StoreError> {
        let before = self.chain.gaps().ranges().last().map(|gap| Height(gap.start().0 - 1));
        Ok(before.map_or(Ok(None), |before| self.chain.block(before))?.map(|block| block.block.header.epoch))
    }

    /// Writes a snapshot of the tip into the data directory, while the node keeps running. Returns
    /// its path.
    ///
    /// # Errors
    /// [`SnapshotError`]
    pub fn export(&self) -> Result<(PathBuf, Summary), SnapshotError> {
        self.write(self.chain.tip(), self.chain.dir().unwrap_or(Path::new("")))
    }

    /// Returns whether earlier exports take less space than is free, so that exports cannot fill the disk.
    pub(crate) fn has_room_for_export(&self) -> bool {
        let Some(dir) = self.chain.dir() else { return true };
        let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let exports = files.filter(|file| file.path().extension().is_some_and(|suffix| suffix == SUFFIX));
        let bytes: u64 = exports.filter_map(|file| Some(file.metadata().ok()?.len())).sum();
        free_bytes(dir).is_none_or(|free| bytes < free)
    }

    /// Cancels any write in progress, at shutdown.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Relaxed);
    }

    /// Fails if a snapshot of the present ledger in `dir` could stop the node (D-23).
    fn check_fits(&self, dir: &Path) -> Result<(), SnapshotError> {
        let bytes = self.chain.ledger().state().utxo_count.saturating_mul(OUTPUT_BYTES);
        if self.chain.dir().into_iter().flat_map(disks_of).any(|disk| is_same_disk(&disk, dir)) {
            return check_room(dir, bytes);
        }
        // This disk has no chain data, so the large reserve that `check_room` keeps for the chain is not needed. The
        // validator's vote history may be here, though, so leave its smaller reserve free after writing the snapshot.
        check_free(dir, bytes.saturating_add(HISTORY_FREE_BYTES_MIN))
    }

    fn folder(&self) -> PathBuf {
        self.chain.dir().unwrap_or(Path::new("")).join(FOLDER)
    }

    /// Returns the ledger after a block, or the one after the next block with its undo data.
    fn ledger_at(&self, height: Height) -> Result<Option<(Overlay, Option<Undo>)>, StoreError> {
        if let Some(ledger) = self.chain.ledger_at(height) {
            return Ok(Some((ledger, None)));
        }
        let Some(later) = self.chain.ledger_at(height.next()) else { return Ok(None) };
        let undo = StoreFile::Ledger.read(|| later.base().undo())?.filter(|undo| undo.state.height == height);
        Ok(undo.map(|undo| (later, Some(undo))))
    }

    fn write(&self, height: Height, dir: &Path) -> Result<(PathBuf, Summary), SnapshotError> {
        // Write one snapshot at a time, since two for the same height would write to the same file.
        let _one = lock(&self.writing);
        let (ledger, undo) = self.ledger_at(height)?.ok_or(SnapshotError::NoBlock)?;
        // Do not create missing parents. If the data directory was renamed while the node runs, a new one at the old
        // path would be in the way when the operator moves it back (D-32).
        if !dir.join(".").is_dir() {
            std::fs::create_dir(dir).map_err(SnapshotError::of_file("create", dir))?;
        }
        let file = dir.join(format!("chain-{height}.{SUFFIX}"));
        let part = file.with_extension(SUFFIX_UNFINISHED);
        let _ = std::fs::remove_file(&part); // a killed process may have left this partial file
        // All validators write a snapshot at the same block, so if it filled their disks, all would stop at once.
        self.check_fits(dir)?;
        let written = write(&ledger, undo, |height| self.chain.block(height), &self.genesis, &part, &self.stopped);
        if written.is_err() {
            let _ = std::fs::remove_file(&part);
        }
        let summary = written?;
        rename_durably(&part, &file).map_err(SnapshotError::of_file("give its name to", &part))?;
        Ok((file, summary))
    }
}

/// Returns the complete and partial snapshots that the node in `dir` wrote for its peers. Their folder
/// may be a link to a disk with other files.
pub(in crate::store) fn files_in(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let is_own = |path: &PathBuf| {
        let parts = path.file_name().and_then(|name| name.to_str()?.strip_prefix("chain-")?.split_once('.'));
        parts.is_some_and(|(height, suffix)| {
            height.parse::<u64>().is_ok() && [SUFFIX, SUFFIX_UNFINISHED].contains(&suffix)
        })
    };
    dir.join(FOLDER).read_dir().into_iter().flatten().flatten().map(|entry| entry.path()).filter(is_own)
}

/// Exports the ledger of the stopped node in `dir` to a file.
///
/// # Errors
/// [`SnapshotError`]
pub fn export_snapshot(dir: &Path, genesis: &Genesis, file: &Path) -> Result<Summary, SnapshotError> {
    let _lock = DirectoryLock::of_data(dir)?;
    crate::store::rescued::check_adopted(dir)?;
    let no_data = || StoreError::NoData { dir: dir.to_owned() };
    let database = DatabaseFile::look_at(StoreFile::Ledger, dir)?.ok_or_else(no_data)?;
    layout_of(StoreFile::Ledger, &database, genesis.hash())?; // fails if the ledger belongs to another network
    let base = Base::of(&database)?;
    let files = BlockFiles::look_at(dir, genesis.hash())?.ok_or_else(no_data)?;
    // Export only up to a height that is known to be in the write-ahead log. A later block may be left from a crash,
    // and hold a signature that this validator never logged. The validator may then sign another block at that height,
    // and the exported block would prove equivocation (D-3).
    let last = files.recorded_tip()?.clamp(base.height(), files.written(base.height())?.last);
    let blocks = base.blocks(files, last)?;
    let (ledger, _) = replay(base, &blocks, &genesis.params)?;
    let _work = LongWork::begin("writing the snapshot");
    let is_new = file.symlink_metadata().is_err();
    let written = write(&ledger, None, |height| blocks.block(height), genesis, file, &AtomicBool::new(false));
    if is_new && matches!(written, Err(SnapshotError::Store(_))) {
        let _ = std::fs::remove_file(file);
    }
    written
}

/// Writes a ledger into a file, as of the block before if there is `undo`. `block` returns the blocks of the chain.
fn write(
    ledger: &Overlay,
    undo: Option<Undo>,
    block: impl Fn(Height) -> Result<Option<Arc<CommittedBlock>>, StoreError>,
    genesis: &Genesis,
    file: &Path,
    stopped: &AtomicBool,
) -> Result<Summary, SnapshotError> {
    let state = undo.as_ref().map_or_else(|| ledger.state(), |undo| &undo.state);
    let mut last = block(state.height)?.ok_or(SnapshotError::NoBlock)?;
    let first = TrustedSet::of_genesis(genesis);
    let mut path = headers::path_to(state.height, &first, None, ledger, block)?;
    // The path's last header is that of the snapshot's block, which is stored separately, so drop it. But keep its
    // commit, which has late signatures that a light client may need in order to trust the block.
    if let Some(own) = path.pop().filter(|own| own.commit != last.commit) {
        Arc::make_mut(&mut last).commit = own.commit;
    }
    let handover = Handover::new(last, state, path)?;
    match &undo {
        Some(undo) => write_snapshot(StoreFile::Ledger.read(|| undo.outputs(ledger.base()))?, handover, file, stopped)?,
        None => write_snapshot(StoreFile::Ledger.read(|| ledger.outputs())?, handover, file, stopped)?,
    }
    Ok(Summary { block: Checkpoint::of(state), outputs: state.utxo_count })
}
