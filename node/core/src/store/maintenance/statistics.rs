//! Sizes and heights of a stopped node's files.

use super::Maintenance;
use crate::store::blocks::BlockFiles;
use crate::store::blocks::folder::FOLDER;
use crate::store::database::schema;
use crate::store::ledger::base::Base;
use crate::store::ledger::index;
use crate::store::{Heights, LongWork, StoreError, StoreFile};
use redb::{Database, ReadableDatabase, ReadableTableMetadata, TableHandle};
use std::path::PathBuf;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::validator::Height;

/// The disk usage of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TableUse {
    /// Its name.
    pub name: String,
    /// Number of rows.
    pub rows: u64,
    /// Size of its pages, in bytes.
    pub bytes: u64,
}

/// A file and its contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileUse {
    /// The file.
    pub file: StoreFile,
    /// Path of the file.
    pub path: PathBuf,
    /// Size of the file, in bytes.
    pub bytes: u64,
    /// Its layout version; `None` if it was never initialized.
    pub version: Option<u32>,
    /// Its tables, or the log for a journal.
    pub tables: Vec<TableUse>,
}

/// Contents and sizes of a node's files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// The network.
    pub genesis: Option<GenesisHash>,
    /// First and last block.
    pub blocks: Option<(Height, Height)>,
    /// Height of the ledger's checkpoint.
    pub checkpoint: Option<Height>,
    /// The files that exist.
    pub files: Vec<FileUse>,
}

impl Maintenance {
    /// Returns the stored heights and the disk usage. Reads every page.
    ///
    /// # Errors
    /// A file is damaged or cannot be read.
    pub fn statistics(&self) -> Result<Statistics, StoreError> {
        let _work = LongWork::begin("measuring the tables");
        let mut statistics = Statistics::default();
        let mut folder = None;
        for (file, path) in self.files() {
            let Ok(metadata) = path.metadata() else { continue };
            let (version, tables) = match file {
                StoreFile::Journal | StoreFile::History => self.log()?,
                StoreFile::Blocks | StoreFile::Ledger => self.tables(file, &mut statistics, &mut folder)?,
            };
            statistics.files.push(FileUse { file, path, bytes: metadata.len(), version, tables });
        }
        statistics.files.extend(folder);
        Ok(statistics)
    }

    /// Returns the blocks that lie before a gap (D-28).
    pub fn earlier_blocks(&self) -> Result<Heights, StoreError> {
        let both = self.look_at(StoreFile::Ledger)?.zip(self.look_at_blocks().ok().flatten());
        both.map_or(Ok(Heights::default()), |(ledger, files)| Base::of(&ledger)?.earlier_blocks(&files))
    }

    fn log(&self) -> Result<(Option<u32>, Vec<TableUse>), StoreError> {
        let Some(journal) = self.read_journal()? else { return Ok((None, Vec::new())) };
        let log = TableUse { name: "log".to_owned(), rows: journal.items.len() as u64, bytes: journal.bytes() };
        Ok((journal.head.is_some().then_some(journal.version()), vec![log]))
    }

    /// Returns the version and the tables of a database. Notes its heights, and the use of `blocks/`.
    fn tables(
        &self,
        file: StoreFile,
        statistics: &mut Statistics,
        folder: &mut Option<FileUse>,
    ) -> Result<(Option<u32>, Vec<TableUse>), StoreError> {
        let Some(database) = self.look_at(file)? else { return Ok((None, Vec::new())) };
        let Some((version, genesis)) = schema::network_of(file, &database)? else { return Ok((None, Vec::new())) };
        statistics.genesis = Some(genesis);
        let mut tables = file.read(|| tables_of(&database))?;
        let is_current = (file.first_version()..=file.version()).contains(&version);
        if is_current && file == StoreFile::Ledger {
            let base = Base::of(&database)?;
            statistics.checkpoint = Some(base.height());
            let rows = file.read(|| rows_of(&base))?;
            for table in &mut tables {
                table.rows = rows.iter().find(|(name, _)| *name == table.name).map_or(table.rows, |(_, rows)| *rows);
            }
            // Take the first block's height from the ledger. The files may hold lower blocks: pruned ones that share a
            // file with kept ones, or ones below a gap in the stored chain.
            let kept = file.read(|| base.first_block())?;
            statistics.blocks = statistics.blocks.map(|(first, last)| (first.max(kept), last));
        } else if is_current {
            let files = BlockFiles::in_directory(database, self.lock.dir(), genesis)?;
            statistics.blocks = files.first_from(Height(1))?.zip(files.last()?);
            let bytes = files.segments().map(|segments| segments.bytes()).filter(|bytes| *bytes > 0);
            let path = self.lock.dir().join(FOLDER);
            *folder = bytes.map(|bytes| FileUse { file, path, bytes, version: Some(version), tables: Vec::new() });
        }
        Ok((Some(version), tables))
    }
}

/// Returns the number of rows in each index, whose tables hold chunks, tombstones, and the rows that those hide.
fn rows_of(base: &Base) -> Result<[(&str, u64); 5], redb::Error> {
    let owned = base.owner_utxos.all()?.try_fold(0, |count, row| row.map(|_| count + 1))?;
    Ok([
        (base.utxos.index.name(), base.utxos.all()?.try_fold(0, |count, row| row.map(|_| count + 1))?),
        (base.owner_utxos.index.name(), owned),
        (base.transactions.index.name(), base.transactions.rows),
        (base.owner_transactions.index.name(), base.owner_transactions.rows),
        (base.memos.index.name(), base.memos.rows),
    ])
}

/// Returns the use of each table. The runs of an index count as one.
fn tables_of(database: &Database) -> Result<Vec<TableUse>, redb::Error> {
    let read = database.begin_read()?;
    let mut tables: Vec<TableUse> = Vec::new();
    for handle in read.list_tables()? {
        let name = index::name_of(handle.name()).to_owned();
        let table = read.open_untyped_table(handle)?;
        let stats = table.stats()?;
        let bytes = stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
        match tables.iter_mut().find(|known| known.name == name) {
            Some(index) => {
                index.rows += table.len()?;
                index.bytes += bytes;
            }
            None => tables.push(TableUse { name, rows: table.len()?, bytes }),
        }
    }
    Ok(tables)
}
