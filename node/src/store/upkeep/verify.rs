//! Verifies all files of a stopped node, trusting none of them.

use super::Upkeep;
use super::chain_check::{ChainCheck, KnownSets};
use super::ledger_check::{check_indexes, check_ledger};
use crate::store::block_file::{self, BlockFile};
use crate::store::database::DatabaseFile;
use crate::store::journal::{JournalHead, Owner};
use crate::store::ledger_store::LedgerStore;
use crate::store::open::{is_far_behind, last_durable};
use crate::store::published::{Checkpoints, Published};
use crate::store::rebuild::rebuild;
use crate::store::schema::{Layout, can_update, layout_of};
use crate::store::snapshot::Snapshot;
use crate::store::{StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::validator::Height;

/// Number of blocks between progress reports.
const REPORT_BLOCKS: u64 = 20_000;

/// A progress callback, called with a description of each step.
pub type Progress<'a> = &'a dyn Fn(&str);

/// The result of a check of all files.
#[derive(Debug, Default)]
pub struct UpkeepReport {
    /// A description of each intact file.
    pub sound: Vec<String>,
    /// Faults, each with its remedy.
    pub faults: Vec<StoreError>,
}

impl UpkeepReport {
    fn note(&mut self, file: StoreFile, text: impl std::fmt::Display) {
        self.sound.push(format!("{file}: {text}"));
    }

    fn take<T>(&mut self, result: Result<T, StoreError>) -> Option<T> {
        result.map_err(|error| self.faults.push(error)).ok()
    }
}

impl Upkeep {
    /// Verifies all files without changing them: checksums, block links, the last commit, the
    /// ledger against its header, and the indexes.
    ///
    /// With `signatures`, also verifies all payments, and all commits whose validators are known.
    #[must_use]
    pub fn verify(&self, genesis: &Genesis, signatures: bool, progress: Progress<'_>) -> UpkeepReport {
        let mut check = Check { upkeep: self, genesis, signatures, progress, report: UpkeepReport::default() };
        let head = check.journal();
        let blocks = check.database(StoreFile::Blocks);
        let ledger = check.database(StoreFile::Ledger);
        match blocks {
            Some(blocks) => {
                let checked = check.chain(blocks, ledger, head);
                check.report.take(checked);
            }
            None if ledger.is_some() && check.report.faults.is_empty() => {
                let reason = "it is missing, though ledger.redb was built from it";
                check.report.faults.push(StoreFile::Blocks.corrupt(reason));
            }
            None => {}
        }
        check.report
    }
}

/// A verification in progress.
struct Check<'a> {
    upkeep: &'a Upkeep,
    genesis: &'a Genesis,
    signatures: bool,
    progress: Progress<'a>,
    report: UpkeepReport,
}

impl Check<'_> {
    /// Returns the state of the journal, if it can be read.
    fn journal(&mut self) -> Option<JournalHead> {
        let [(file, _), ..] = self.upkeep.files();
        let Some(journal) = self.report.take(self.upkeep.read_journal())? else {
            self.report.note(file, "missing; the next start makes it");
            return None;
        };
        let Some(head) = journal.head else {
            self.report.note(file, "empty; the next start fills it");
            return None;
        };
        let network = match &head.owner {
            Owner::Node(network) => Some(*network),
            Owner::Validator(history) => history.genesis,
        };
        let expected = self.genesis.hash();
        if let Some(found) = network.filter(|found| *found != expected) {
            self.report.faults.push(StoreError::OtherGenesis { file, found, expected });
            return None;
        }
        self.report.note(file, format!("{} records, blocks up to {}", journal.items.len(), head.tip));
        Some(head)
    }

    /// Opens a database and verifies its checksums. Returns `None` if it is damaged, missing, new
    /// or outdated.
    fn database(&mut self, file: StoreFile) -> Option<DatabaseFile> {
        (self.progress)(&format!("{file}: reading all pages"));
        let Some(mut database) = self.report.take(self.upkeep.look_at(file))? else {
            self.report.note(file, "missing; the next start makes it");
            return None;
        };
        if !self.report.take(file.tried(|| database.check_integrity()))? {
            self.report.faults.push(StoreError::FreePages { file });
            return None;
        }
        match self.report.take(layout_of(file, &database, self.genesis.hash()))? {
            Layout::Current => return Some(database),
            Layout::None => self.report.note(file, "empty; the next start fills it"),
            Layout::Earlier(version)
                if can_update(file, version) || (file == StoreFile::Ledger && self.upkeep.has_first_block()) =>
            {
                self.report.note(file, format!("layout version {version}; the next start brings it up to date"));
            }
            Layout::Earlier(version) => self.report.faults.push(file.other_version(version)),
        }
        None
    }

    /// Checks blocks and ledger against one another.
    fn chain(
        &mut self,
        blocks: DatabaseFile,
        ledger: Option<DatabaseFile>,
        head: Option<JournalHead>,
    ) -> Result<(), StoreError> {
        let written = StoreFile::Blocks.tried(|| block_file::written(&blocks))?;
        let mut first = StoreFile::Blocks.tried(|| block_file::range(&blocks))?.map_or(Height(1), |(first, _)| first);
        let ledger = ledger.and_then(|ledger| {
            let begin = StoreFile::Ledger.tried(|| {
                let snapshot = Snapshot::open(&ledger)?;
                Ok::<_, redb::Error>((snapshot.first_block()?, snapshot.height()))
            });
            Some((ledger, self.report.take(begin)?))
        });
        let mut checkpoint = Height(0);
        if let Some((_, (begin, height))) = &ledger {
            // Pruning may have been interrupted (D-24).
            first = first.max(*begin);
            checkpoint = *height;
        }
        let tip = head.map_or(written.last, |head| last_durable(head.tip, written, checkpoint));
        let blocks = Arc::new(BlockFile::new(blocks, first, tip));
        let mut sets = KnownSets::default();
        let mut ledger = ledger.and_then(|(ledger, _)| self.ledger(ledger, &blocks, &mut sets));
        let signed_from = if self.signatures { first } else { tip };
        let mut check = ChainCheck::new(self.genesis, sets, signed_from)?;
        for height in first.0..=tip.0 {
            if height % REPORT_BLOCKS == 0 {
                (self.progress)(&format!("blocks.redb: {height} of {tip} blocks"));
            }
            let block = check.next(&blocks, Height(height))?;
            // The transactions of the initial snapshot's block are not indexed (D-20).
            let is_indexed = height == 1 || height > first.0;
            if let Some(published) = ledger.as_ref().filter(|_| is_indexed)
                && Height(height) <= published.overlay().tip()
                && self.report.take(check_indexes(&published.overlay(), &block)).is_none()
            {
                ledger = None;
            }
        }
        let text = match tip {
            Height(0) => "no blocks yet".to_owned(),
            _ => {
                let signed = check.commits;
                format!("blocks {first} to {tip}, each on the one before; signatures of {signed} checked")
            }
        };
        self.report.note(StoreFile::Blocks, text);
        Ok(())
    }

    /// Checks the ledger and replays the blocks above its checkpoint, as at startup. Returns the
    /// result and adds its validator sets to `sets`.
    fn ledger(
        &mut self,
        ledger: DatabaseFile,
        blocks: &Arc<BlockFile>,
        sets: &mut KnownSets,
    ) -> Option<Arc<Published>> {
        (self.progress)("ledger.redb: adding up the unspent outputs");
        let mut state = self.report.take(check_ledger(&ledger, blocks, self.genesis))?;
        sets.add(&state);
        let text = format!("{} unspent outputs after block {}", state.utxo_count, state.height);
        let base = self.report.take(StoreFile::Ledger.tried(|| Snapshot::open(&ledger)))?;
        let published = Arc::new(Published::new(ledger, base));
        // Skip the replay after an interrupted rebuild, which the next start resumes.
        if !is_far_behind(&state, blocks.tip()) {
            let mut store = LedgerStore::new(Arc::clone(&published), Arc::clone(blocks), Checkpoints::Inline, None);
            state = self.report.take(rebuild(&mut store, blocks, &self.genesis.params, state))?;
            sets.add(&state);
        }
        self.report.note(StoreFile::Ledger, text);
        Some(published)
    }
}
