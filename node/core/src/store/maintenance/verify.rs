//! Verifies all files of a stopped node, trusting none of them.

use super::Maintenance;
use super::chain_check::{ChainCheck, KnownSets};
use super::ledger_check::{check_indexes, check_ledger};
use crate::store::blocks::folder::segment_files;
use crate::store::blocks::{BlockFiles, BlockStore, damage};
use crate::store::database::DatabaseFile;
use crate::store::database::schema::{Layout, layout_of};
use crate::store::journal::{JournalHead, Owner};
use crate::store::ledger::base::Base;
use crate::store::ledger::overlay::Overlay;
use crate::store::ledger::rebuild::replay;
use crate::store::open::{last_durable, usable_blocks};
use crate::store::{Heights, LongWork, StoreError, StoreFile};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::validator::Height;

/// Number of blocks between progress reports.
pub(super) const REPORT_BLOCKS: u64 = 20_000;

/// A progress callback, called with a description of each step.
pub type Progress<'a> = &'a dyn Fn(&str);

/// The result of a check of all files.
#[derive(Debug, Default)]
pub struct MaintenanceReport {
    /// A description of each intact file.
    pub sound: Vec<String>,
    /// Faults, each with its remedy.
    pub faults: Vec<StoreError>,
}

impl MaintenanceReport {
    fn note(&mut self, file: StoreFile, text: impl std::fmt::Display) {
        self.sound.push(format!("{file}: {text}"));
    }

    /// Turns the note about a missing file into a fault.
    fn lost(&mut self, file: StoreFile, reason: &str) {
        self.sound.retain(|text| !text.starts_with(file.name()));
        self.faults.push(file.corrupt(reason));
    }

    fn take<T>(&mut self, result: Result<T, StoreError>) -> Option<T> {
        result.map_err(|error| self.faults.push(error)).ok()
    }
}

/// The result of a check, with the damage of the blocks kept apart for their repair.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Everything but the `damaged` blocks.
    pub report: MaintenanceReport,
    /// Whether `blocks.redb` is lost or has damaged pages.
    pub is_table_damaged: bool,
    pub damaged: Heights,
    /// The fault of the first damaged block.
    first_damage: Option<StoreError>,
}

impl Maintenance {
    /// Verifies all files without changing them: checksums, block links, the last commit, the
    /// ledger against its header, and the indexes.
    ///
    /// With `signatures`, also verifies all payments, and all commits whose validators are known.
    #[must_use]
    pub fn verify(&self, genesis: &Genesis, signatures: bool, progress: Progress<'_>) -> MaintenanceReport {
        if let Err(fault) = crate::store::rescued::check_adopted(self.lock.dir()) {
            return MaintenanceReport { sound: Vec::new(), faults: vec![fault] };
        }
        let Findings { mut report, damaged, first_damage, .. } = self.examine(genesis, signatures, progress);
        let is_listed = damaged.without(&damage::load(self.lock.dir())).is_empty();
        report.faults.extend(first_damage.map(|fault| fault.among(&damaged, is_listed)));
        report
    }

    pub(super) fn examine(&self, genesis: &Genesis, signatures: bool, progress: Progress<'_>) -> Findings {
        let mut check = Check { maintenance: self, genesis, signatures, progress, found: Findings::default() };
        let head = check.journal();
        let faults_before = check.found.report.faults.len();
        let blocks = check.database(StoreFile::Blocks);
        let fault = check.found.report.faults.get(faults_before);
        let is_absent = fault.is_none();
        check.found.is_table_damaged = matches!(fault, Some(StoreError::Corrupt { .. }));
        let faults_before = check.found.report.faults.len();
        let ledger = check.database(StoreFile::Ledger);
        let is_ledger_absent = check.found.report.faults.len() == faults_before && ledger.is_none();
        let ledger = ledger.and_then(|ledger| Some((check.found.report.take(Base::of(&ledger))?, ledger)));
        let has_segments = || segment_files(self.lock.dir()).is_ok_and(|files| !files.is_empty());
        match blocks {
            Some(blocks) => {
                let checked = check.chain(blocks, ledger, is_ledger_absent, head);
                check.found.report.take(checked);
            }
            None if is_absent && (ledger.is_some_and(|(base, _)| base.height().0 > 0) || has_segments()) => {
                check.found.report.lost(StoreFile::Blocks, "it is missing, though the other files were built on it");
                check.found.is_table_damaged = true;
            }
            None => {}
        }
        check.found
    }
}

/// A verification in progress.
struct Check<'a> {
    maintenance: &'a Maintenance,
    genesis: &'a Genesis,
    signatures: bool,
    progress: Progress<'a>,
    found: Findings,
}

impl Check<'_> {
    /// Returns the state of the journal, if it can be read.
    fn journal(&mut self) -> Option<JournalHead> {
        let [(file, _), ..] = self.maintenance.files();
        let Some(journal) = self.found.report.take(self.maintenance.read_journal())? else {
            self.found.report.note(file, "missing; the next start creates it");
            return None;
        };
        let Some(head) = journal.head else {
            self.found.report.note(file, "empty; the next start fills it");
            return None;
        };
        let network = match &head.owner {
            Owner::Node(network) => Some(*network),
            Owner::Validator(history) => history.genesis,
        };
        let expected = self.genesis.hash();
        if let Some(found) = network.filter(|found| *found != expected) {
            self.found.report.faults.push(StoreError::OtherGenesis { file, found, expected });
            return None;
        }
        self.found.report.note(file, format!("{} records, blocks up to {}", journal.items.len(), head.tip));
        Some(head)
    }

    /// Opens a database and verifies its checksums. Returns `None` if it is damaged, missing, new
    /// or outdated.
    fn database(&mut self, file: StoreFile) -> Option<DatabaseFile> {
        let Some(mut database) = self.found.report.take(self.maintenance.look_at(file))? else {
            self.found.report.note(file, "missing; the next start creates it");
            return None;
        };
        (self.progress)(&format!("{file}: reading all pages"));
        self.found.report.take(database.check())?;
        match self.found.report.take(layout_of(file, &database, self.genesis.hash()))? {
            Layout::Current => return Some(database),
            Layout::None => self.found.report.note(file, "empty; the next start fills it"),
            Layout::Earlier(version) if file == StoreFile::Ledger && self.maintenance.has_first_block() => {
                self.found.report.note(file, format!("layout version {version}; the next start brings it up to date"));
            }
            Layout::Earlier(version) => self.found.report.faults.push(file.other_version(version)),
        }
        None
    }

    /// Checks blocks and ledger against one another.
    fn chain(
        &mut self,
        blocks: DatabaseFile,
        ledger: Option<(Base, DatabaseFile)>,
        is_ledger_absent: bool,
        head: Option<JournalHead>,
    ) -> Result<(), StoreError> {
        let files = BlockFiles::in_directory(blocks, self.maintenance.lock.dir(), self.genesis.hash())?;
        let mut sets = KnownSets::default();
        let Some((base, database)) = ledger else {
            // Only the ledger says which blocks are kept. Without it, expect all from the first stored one to the last.
            let first = files.first_from(Height(1))?.unwrap_or(Height(1));
            let tip = files.last_named()?.unwrap_or_default();
            if is_ledger_absent && first > Height(1) {
                let reason = format!("it is missing, and cannot be rebuilt without the blocks below {first}");
                self.found.report.lost(StoreFile::Ledger, &reason);
            }
            return self.blocks(&BlockStore::new(files, Heights::default(), first, tip), None, sets);
        };
        let tip = self.tip(&files, base.height(), head)?;
        let blocks = base.blocks(files, tip)?;
        let ledger = self.ledger(&database, base, &blocks, &mut sets);
        self.blocks(&blocks, ledger, sets)
    }

    /// Returns the last usable height, as a start finds it. Notes a durable block that cuts it short.
    fn tip(&mut self, files: &BlockFiles, checkpoint: Height, head: Option<JournalHead>) -> Result<Height, StoreError> {
        let written = files.written(checkpoint)?;
        let next = written.last.next();
        let journal_tip = head.as_ref().map(|head| head.tip);
        let waiting = files.last_beyond(written)?;
        let was_recorded = files.recorded_tip()? >= next;
        match files.read(next) {
            Err(fault) if waiting.is_some() || was_recorded || journal_tip >= Some(next) => {
                self.note_damage(next, fault)
            }
            Ok(_) if waiting.is_some() || was_recorded => self.note_damage(next, files.fault(next, "it is missing")),
            _ => {}
        }
        let written = usable_blocks(files, written, checkpoint, head.as_ref())?;
        Ok(journal_tip.map_or(written.last, |tip| last_durable(tip, written, checkpoint)))
    }

    fn note_damage(&mut self, height: Height, fault: StoreError) {
        self.found.damaged.insert(height..=height);
        self.found.first_damage.get_or_insert(fault);
    }

    /// Checks every kept block, and its rows in the indexes of `ledger`.
    fn blocks(&mut self, blocks: &BlockStore, mut ledger: Option<Overlay>, sets: KnownSets) -> Result<(), StoreError> {
        let kept = blocks.kept();
        let tip = blocks.tip();
        let mut check = ChainCheck::new(self.genesis, sets, if self.signatures { Height(1) } else { tip })?;
        let work = LongWork::counted("checking the blocks", kept.len());
        for height in kept.iter() {
            work.advance(1);
            if height.0.is_multiple_of(REPORT_BLOCKS) {
                (self.progress)(&format!("blocks: {height} of {tip}"));
            }
            let block = match check.next(blocks, height) {
                Ok(block) => block,
                Err(fault) if fault.damaged().is_some() => {
                    self.note_damage(height, fault);
                    continue;
                }
                Err(error) => return Err(error),
            };
            // Check the indexes only if the parent is stored. Otherwise the block may have come with a snapshot, and
            // such a block is never indexed (D-20).
            let is_indexed = height == Height(1) || blocks.has(Height(height.0 - 1));
            if is_indexed
                && let Some(indexes) = &ledger
                && height <= indexes.tip()
                && self.found.report.take(check_indexes(indexes, &block)).is_none()
            {
                ledger = None;
            }
        }
        if kept.is_empty() && self.found.damaged.is_empty() {
            self.found.report.note(StoreFile::Blocks, "no blocks yet");
        } else if self.found.damaged.is_empty() {
            let text = format!("{kept}, each linked to its parent; signatures of {} checked", check.commits);
            self.found.report.note(StoreFile::Blocks, text);
        }
        Ok(())
    }

    /// Checks the ledger and replays the blocks above its checkpoint, as at startup. Returns the
    /// checkpoint and adds its validator sets to `sets`.
    fn ledger(
        &mut self,
        database: &DatabaseFile,
        base: Base,
        blocks: &BlockStore,
        sets: &mut KnownSets,
    ) -> Option<Overlay> {
        (self.progress)("ledger.redb: adding up the unspent outputs");
        let state = self.found.report.take(check_ledger(database, blocks, self.genesis))?;
        sets.add(&state);
        let (ledger, last) = self.found.report.take(replay(base, blocks, &self.genesis.params))?;
        sets.add(&last);
        self.found
            .report
            .note(StoreFile::Ledger, format!("{} unspent outputs after block {}", state.utxo_count, state.height));
        ledger.at(state.height)
    }
}
