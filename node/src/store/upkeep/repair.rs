//! Repairs files that can be rebuilt. A vote history cannot be, and is never touched.

use super::Upkeep;
use crate::store::block_file::{self, BlockFile};
use crate::store::database::DatabaseFile;
use crate::store::ledger_store::LedgerStore;
use crate::store::open::last_durable;
use crate::store::published::{Checkpoints, Published};
use crate::store::rebuild::rebuild;
use crate::store::snapshot::Snapshot;
use crate::store::{StoreError, StoreFile, schema};
use std::sync::Arc;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::validator::Height;

/// A repair action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Rebuilds a database's list of free pages.
    FindFreePages(StoreFile),
    /// Deletes the journal of a node without a validator key; the next start begins a new one.
    DeleteJournal,
    /// Rebuilds the ledger from the blocks.
    RebuildLedger,
    /// Deletes blocks and ledger, so that the node fetches them again from its peers.
    DeleteBlocks,
}

impl Upkeep {
    /// Returns the remedies for these faults, and the faults that need manual repair. There
    /// are no remedies while the genesis is wrong or the vote history is in use.
    #[must_use]
    pub fn remedies(&self, faults: Vec<StoreError>) -> (Vec<Remedy>, Vec<StoreError>) {
        if faults.iter().any(StoreError::forbids_repair) {
            return (Vec::new(), faults);
        }
        let mut remedies = Vec::new();
        let mut left = Vec::new();
        for fault in faults {
            let remedy = match (&fault, fault.damaged()) {
                (StoreError::FreePages { file }, _) => Remedy::FindFreePages(*file),
                (_, Some(StoreFile::Journal)) => Remedy::DeleteJournal,
                (_, Some(StoreFile::Ledger)) if self.has_first_block() => Remedy::RebuildLedger,
                (_, Some(StoreFile::Ledger | StoreFile::Blocks)) => Remedy::DeleteBlocks,
                _ => {
                    left.push(fault);
                    continue;
                }
            };
            remedies.push(remedy);
        }
        if remedies.contains(&Remedy::DeleteBlocks) {
            remedies.retain(|remedy| matches!(remedy, Remedy::DeleteBlocks | Remedy::DeleteJournal));
        }
        remedies.dedup();
        (remedies, left)
    }

    /// Returns whether block 1 is stored, so that the ledger can be rebuilt.
    pub(super) fn has_first_block(&self) -> bool {
        let blocks = self.look_at(StoreFile::Blocks);
        let first = blocks.and_then(|blocks| match blocks {
            Some(blocks) => StoreFile::Blocks.tried(|| block_file::range(&blocks)),
            None => Ok(None),
        });
        first.is_ok_and(|range| range.is_some_and(|(first, _)| first == Height(1)))
    }

    /// Applies one of the [`remedies`](Self::remedies). If interrupted, the next start resumes it
    /// or finds the same fault.
    ///
    /// # Errors
    /// The disk failed, or a block does not fit the ledger.
    pub fn apply(&self, remedy: Remedy, genesis: &Genesis) -> Result<(), StoreError> {
        match remedy {
            Remedy::FindFreePages(file) => {
                let mut database = DatabaseFile::open(file, &self.path(file))?;
                file.tried(|| database.check_integrity()).map(drop)
            }
            Remedy::DeleteJournal => self.delete(StoreFile::Journal),
            Remedy::RebuildLedger => {
                self.delete(StoreFile::Ledger)?;
                self.rebuild_ledger(genesis)
            }
            // Delete the ledger first: leftover blocks without a ledger are harmless.
            Remedy::DeleteBlocks => {
                self.delete(StoreFile::Ledger)?;
                self.delete(StoreFile::Blocks)
            }
        }
    }

    fn delete(&self, file: StoreFile) -> Result<(), StoreError> {
        let path = self.path(file);
        if !path.exists() {
            return Ok(());
        }
        std::fs::remove_file(&path).map_err(|source| StoreError::Io { what: "delete", path, source })
    }

    fn rebuild_ledger(&self, genesis: &Genesis) -> Result<(), StoreError> {
        let open = |file: StoreFile| DatabaseFile::create(file, &self.path(file));
        let (blocks, ledger) = (open(StoreFile::Blocks)?, open(StoreFile::Ledger)?);
        let state = genesis_state(genesis)?;
        StoreFile::Ledger.tried(|| schema::fill_ledger(&ledger, genesis, &state))?;
        let written = StoreFile::Blocks.tried(|| block_file::written(&blocks))?;
        // Stop at the journal's tip, or the journal would look like an old copy (D-16).
        let head = self.read_journal()?.and_then(|journal| journal.head);
        let tip = head.map_or(written.last, |head| last_durable(head.tip, written, Height(0)));
        let blocks = Arc::new(BlockFile::new(blocks, Height(1), tip));
        let base = StoreFile::Ledger.tried(|| Snapshot::open(&ledger))?;
        let published = Arc::new(Published::new(ledger, base));
        let mut store = LedgerStore::new(published, Arc::clone(&blocks), Checkpoints::Inline, None);
        rebuild(&mut store, &blocks, &genesis.params, state).map(drop)
    }
}
