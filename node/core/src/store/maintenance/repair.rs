//! Repairs files that can be rebuilt. A vote history cannot be, and is never touched.

use super::Maintenance;
use super::saved::{delete, save};
use super::verify::Progress;
use crate::store::blocks::folder::{FOLDER, segment_files};
use crate::store::blocks::{BlockFiles, damage};
use crate::store::database::DatabaseFile;
use crate::store::directory::remove;
use crate::store::ledger::base::Base;
use crate::store::ledger::checkpoint;
use crate::store::ledger::rebuild::bring_up;
use crate::store::open::{last_durable, usable_blocks};
use crate::store::{DAMAGE_FILE, Heights, StoreError, StoreFile, forget_rescued};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::validator::Height;

/// A repair action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Rebuilds a database's list of free pages.
    FindFreePages(StoreFile),
    /// Sets aside the journal of a node without a validator key; the next start begins a new one.
    DeleteJournal,
    /// Sets the ledger aside, and rebuilds it from the blocks.
    RebuildLedger,
    /// Deletes blocks and ledger, so that the node fetches them again from its peers.
    DeleteBlocks,
}

/// The state of the files after [`Maintenance::repair_blocks`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Repair {
    /// Whether `blocks.redb` was replaced with a file that has its intact blocks.
    pub is_salvaged: bool,
    /// Blocks that the node fetches from its peers after its next start.
    pub to_fetch: Heights,
    /// The other faults, for [`Maintenance::remedies`].
    pub faults: Vec<StoreError>,
}

impl Maintenance {
    /// Verifies all files, and repairs the blocks: the ledger and the intact blocks stay, and the
    /// others are listed for the node to fetch (D-27).
    ///
    /// # Errors
    /// The disk failed, or has no room for a copy of `blocks.redb`.
    pub fn repair_blocks(&self, genesis: &Genesis, progress: Progress<'_>) -> Result<Repair, StoreError> {
        let mut found = self.examine(genesis, false, progress);
        if found.report.faults.iter().any(StoreError::forbids_repair) {
            return Ok(Repair { faults: found.report.faults, ..Repair::default() });
        }
        self.lock.check_writable()?;
        let is_salvaged = found.is_table_damaged;
        if is_salvaged {
            progress("blocks.redb: copying the intact blocks");
            self.salvage_blocks(genesis.hash())?;
            found = self.examine(genesis, false, progress);
        }
        found.damaged.segments().into_iter().try_for_each(|number| self.salvage_segment(number))?;
        damage::save(self.lock.dir(), &found.damaged)?;
        Ok(Repair { is_salvaged, to_fetch: found.damaged, faults: found.report.faults })
    }

    /// Returns the remedies for these faults, and the faults that need manual repair. There
    /// are no remedies while the genesis is wrong or the vote history is in use.
    ///
    /// The remedy for damaged blocks deletes all of them; [`repair_blocks`](Self::repair_blocks) does not.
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
        let files = self.look_at_blocks().ok().flatten();
        files.is_some_and(|files| files.first_from(Height(1)).is_ok_and(|first| first == Some(Height(1))))
    }

    /// Applies one of the [`remedies`](Self::remedies). If interrupted, the next start resumes it
    /// or finds the same fault.
    ///
    /// # Errors
    /// The disk failed, or a block does not fit the ledger.
    pub fn apply(&self, remedy: Remedy, genesis: &Genesis) -> Result<(), StoreError> {
        self.lock.check_writable()?;
        let set_aside = |file| save(&self.path(file)).and_then(|()| delete(&self.path(file)));
        match remedy {
            Remedy::FindFreePages(file) => {
                let mut database = self.open(file)?;
                file.tried(|| database.check_integrity()).map(drop)
            }
            Remedy::DeleteJournal => set_aside(StoreFile::Journal),
            Remedy::RebuildLedger => set_aside(StoreFile::Ledger).and_then(|()| self.rebuild_ledger(genesis)),
            Remedy::DeleteBlocks => self.delete_blocks(),
        }
    }

    fn delete_blocks(&self) -> Result<(), StoreError> {
        let dir = self.lock.dir();
        forget_rescued(dir)?;
        // Delete the ledger first, in case of a crash: a start accepts blocks without a ledger, but not the reverse.
        delete(&self.path(StoreFile::Ledger))?;
        segment_files(dir)?.iter().try_for_each(|file| delete(file))?;
        // Ignore a failure: the folder may be a mount point or a link, or hold files that are not ours.
        let _ = std::fs::remove_dir(dir.join(FOLDER));
        remove(&dir.join(DAMAGE_FILE))?;
        delete(&self.path(StoreFile::Blocks))
    }

    fn rebuild_ledger(&self, genesis: &Genesis) -> Result<(), StoreError> {
        let files = BlockFiles::open(self.lock.dir(), genesis.hash())?;
        let ledger = DatabaseFile::create(StoreFile::Ledger, &self.path(StoreFile::Ledger))?;
        let state = genesis_state(genesis)?;
        StoreFile::Ledger.tried(|| checkpoint::write_genesis(&ledger, genesis, &state))?;
        // Rebuild only up to the last block that the write-ahead log has recorded. If the ledger were ahead of the log,
        // the next start would take the log for an old copy, and disable a validator's signing (D-16).
        let head = self.read_journal()?.and_then(|journal| journal.head);
        let written = usable_blocks(&files, files.written(Height(0))?, Height(0), head.as_ref())?;
        let tip = head.map_or(written.last, |head| last_durable(head.tip, written, Height(0)));
        let base = Base::of(&ledger)?;
        let blocks = base.blocks(files, tip)?;
        bring_up(ledger, base, &blocks, &genesis.params).map(drop)
    }
}
