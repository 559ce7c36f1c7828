//! Sizes and heights of a stopped node's files.

use super::Upkeep;
use crate::store::snapshot::Snapshot;
use crate::store::{StoreError, StoreFile, block_file, schema};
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

impl Upkeep {
    /// Returns the stored heights and the disk usage. Reads every page.
    ///
    /// # Errors
    /// A file is damaged or cannot be read.
    pub fn statistics(&self) -> Result<Statistics, StoreError> {
        let mut statistics = Statistics::default();
        for (file, path) in self.files() {
            let Ok(metadata) = path.metadata() else { continue };
            let (version, tables) = match file {
                StoreFile::Journal | StoreFile::History => self.log()?,
                StoreFile::Blocks | StoreFile::Ledger => self.tables(file, &mut statistics)?,
            };
            statistics.files.push(FileUse { file, path, bytes: metadata.len(), version, tables });
        }
        Ok(statistics)
    }

    fn log(&self) -> Result<(Option<u32>, Vec<TableUse>), StoreError> {
        let Some(journal) = self.read_journal()? else { return Ok((None, Vec::new())) };
        let log = TableUse { name: "log".to_owned(), rows: journal.items.len() as u64, bytes: journal.bytes() };
        Ok((journal.head.is_some().then_some(StoreFile::Journal.version()), vec![log]))
    }

    fn tables(&self, file: StoreFile, statistics: &mut Statistics) -> Result<(Option<u32>, Vec<TableUse>), StoreError> {
        let Some(database) = self.look_at(file)? else { return Ok((None, Vec::new())) };
        let Some((version, genesis)) = schema::network_of(file, &database)? else { return Ok((None, Vec::new())) };
        statistics.genesis = Some(genesis);
        if (file.first_version()..=file.version()).contains(&version) {
            match file {
                StoreFile::Ledger => statistics.checkpoint = Some(file.tried(|| Snapshot::open(&database))?.height()),
                _ => statistics.blocks = file.tried(|| block_file::range(&database))?,
            }
        }
        Ok((Some(version), file.tried(|| tables_of(&database))?))
    }
}

fn tables_of(database: &Database) -> Result<Vec<TableUse>, redb::Error> {
    let read = database.begin_read()?;
    let mut tables = Vec::new();
    for handle in read.list_tables()? {
        let name = handle.name().to_owned();
        let table = read.open_untyped_table(handle)?;
        let stats = table.stats()?;
        let bytes = stats.stored_bytes() + stats.metadata_bytes() + stats.fragmented_bytes();
        tables.push(TableUse { name, rows: table.len()?, bytes });
    }
    Ok(tables)
}
