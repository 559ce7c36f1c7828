//! Runs the operator's commands on the files of a simulated node.
//!
//! Backups, pruning and snapshots work on directories. So the files are copied into a temporary one, the node's
//! own code changes them there, and the result goes back to the simulated disk.

use super::disk::{Backup, FileName};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::config::Retention;
use timecoin_core::store::{
    DirectoryLock, HistoryAt, KeptSnapshots, Maintenance, Store, StoreFile, Trust, import_snapshot,
};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Number of heights in a segment (`FORMATS.md` D-26).
const SEGMENT_BLOCKS: u64 = 1_024;

/// The result of a command.
pub(super) type Done<T> = Result<T, Box<dyn std::error::Error>>;

/// A validator's data directory and vote history on the real disk.
#[derive(Debug)]
pub(super) struct Workbench {
    root: TempDir,
    data: PathBuf,
    history: HistoryAt,
    genesis: Arc<Genesis>,
}

impl Workbench {
    pub fn new(files: &Backup, key: PublicKey, genesis: &Arc<Genesis>) -> Done<Self> {
        let root = TempDir::new()?;
        let data = root.path().join("data");
        let history = HistoryAt { path: root.path().join("validator.key.history"), key };
        let bench = Self { root, data, history, genesis: Arc::clone(genesis) };
        drop(DirectoryLock::acquire(&bench.data)?);
        for (&(file, segment), bytes) in &files.0 {
            let path = match segment {
                Some(number) => {
                    let folder = bench.data.join("blocks");
                    std::fs::create_dir_all(&folder)?;
                    folder.join(format!("{:010}.blocks", number * SEGMENT_BLOCKS))
                }
                None => bench.path(&bench.data, file),
            };
            std::fs::write(path, bytes)?;
        }
        Ok(bench)
    }

    fn path(&self, data: &Path, file: FileName) -> PathBuf {
        match file {
            FileName::Journal => self.history.path.clone(),
            FileName::FollowerJournal => data.join(StoreFile::Journal.name()),
            FileName::Blocks => data.join(StoreFile::Blocks.name()),
            FileName::Ledger => data.join(StoreFile::Ledger.name()),
        }
    }

    /// Returns the node's files as they are now.
    pub fn files(&self) -> Done<Backup> {
        self.read(&self.data)
    }

    fn read(&self, data: &Path) -> Done<Backup> {
        let mut files = Backup::default();
        for file in FileName::ALL.into_iter().filter(|file| self.path(data, *file).exists()) {
            files.0.insert((file, None), std::fs::read(self.path(data, file))?);
        }
        for entry in data.join("blocks").read_dir().into_iter().flatten() {
            let path = entry?.path();
            let first: u64 = path.file_stem().unwrap_or_default().to_string_lossy().parse()?;
            files.0.insert((FileName::Blocks, Some(first / SEGMENT_BLOCKS)), std::fs::read(path)?);
        }
        Ok(files)
    }

    /// Runs `timed db backup` into a new directory. Returns its files and its last block.
    pub fn back_up(&self) -> Done<(Backup, Height)> {
        let target = self.root.path().join("backup");
        let last = Store::back_up(&self.data, &self.history.path, &target, &self.genesis)?;
        Ok((self.read(&target)?, last))
    }

    /// Runs `timed db prune`, but keeps only the last whole epoch, since runs are short. Returns whether that
    /// removed any block.
    pub fn prune(&self) -> Done<bool> {
        let removed =
            Maintenance::of(&self.data, Some(self.history.path.clone()))?.prune(&self.genesis, Retention::Epochs(1))?;
        Ok(!removed.is_empty())
    }

    /// Writes the snapshot that the node would write for a peer, and returns its path.
    pub fn offer_snapshot(&self) -> Done<PathBuf> {
        let opened = Store::open_with(&self.data, &self.genesis, Some(&self.history))?;
        let height = KeptSnapshots::new(Arc::clone(&opened.reader), Arc::clone(&self.genesis)).keep_one()?;
        let height = height.ok_or("it lacks old blocks, and wrote no snapshot")?;
        Ok(self.data.join(format!("snapshots/chain-{height}.snapshot")))
    }

    /// Checks a snapshot and adopts it, as a node does with one that it has fetched.
    pub fn adopt(&self, snapshot: &Path) -> Done<()> {
        let trust = Trust { block: None, checkpoints: &[], known: None, now_ms: 0 };
        import_snapshot(&self.data.join("next"), &self.genesis, snapshot, trust)?;
        Store::open_with(&self.data, &self.genesis, Some(&self.history))?;
        Ok(())
    }
}
