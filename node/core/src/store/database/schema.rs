//! Database layout versions (`FORMATS.md`, "Versions").
//!
//! No start rewrites a file. A new layout gets a higher version, and the program goes on reading the earlier ones. A
//! file's version is raised in place, at the latest when it first holds something that older programs would misread.
//! Below a file's first supported version, blocks are refused, and a ledger is rebuilt if all blocks are stored.

use crate::store::{StoreError, StoreFile};
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::rules::RuleSet;

/// Highest version of `blocks.redb`: blocks may spend id coins (U-7).
pub(crate) const BLOCKS_VERSION: u32 = 14;
/// Version of `blocks.redb` from which new blocks go to the segments in `blocks/` (D-26).
pub(crate) const BLOCKS_VERSION_SEGMENTS: u32 = 12;
/// Version of `blocks.redb` under rule set 1. It rises with each later set, so that older programs
/// open the file for as long as they can validate it (U-7).
pub(crate) const BLOCKS_VERSION_RULES_1: u32 = 9;
const _: () = assert!(BLOCKS_VERSION == BLOCKS_VERSION_RULES_1 + RuleSet::NEWEST.number());
/// Highest version of `ledger.redb`: its large tables are packed runs (D-34).
pub(crate) const LEDGER_VERSION: u32 = 12;
/// Lowest version of a `ledger.redb` whose tables serve as the oldest runs.
const LEDGER_VERSION_MIN: u32 = 10;
/// Layout version of journals and vote histories.
pub(crate) const JOURNAL_VERSION: u32 = 9;
/// Version of a journal or vote history that has held the entry of a group (U-7).
pub(crate) const JOURNAL_VERSION_GROUPS: u32 = 10;

/// The table of single values in both databases.
pub const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
/// Key in [`META`]: version of the layout, 4 bytes little-endian.
pub(crate) const META_SCHEMA: &str = "schema";
/// Key in [`META`]: the genesis hash.
pub(crate) const META_GENESIS: &str = "genesis";

/// The layout of a database, compared with those that this program supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// The database is new.
    None,
    /// A version that this program uses as it is.
    Current,
    /// A version that is too old for this program.
    Earlier(u32),
}

impl StoreFile {
    /// Returns the highest version of the layout that this program writes.
    pub(in crate::store) const fn version(self) -> u32 {
        match self {
            Self::Blocks => BLOCKS_VERSION,
            Self::Ledger => LEDGER_VERSION,
            Self::Journal | Self::History => JOURNAL_VERSION,
        }
    }

    /// Returns the lowest version that this program uses as it is.
    pub(in crate::store) const fn first_version(self) -> u32 {
        match self {
            Self::Blocks => BLOCKS_VERSION_RULES_1,
            Self::Ledger => LEDGER_VERSION_MIN,
            Self::Journal | Self::History => JOURNAL_VERSION,
        }
    }

    /// Returns the error about a file of another version.
    pub(in crate::store) const fn other_version(self, found: u32) -> StoreError {
        StoreError::OtherVersion { file: self, found, supported: self.version() }
    }
}

/// Returns the layout of a database, which must belong to this network and not have a later
/// version.
pub(crate) fn layout_of(file: StoreFile, database: &Database, network: GenesisHash) -> Result<Layout, StoreError> {
    let Some((version, found)) = network_of(file, database)? else { return Ok(Layout::None) };
    let is_current = (file.first_version()..=file.version()).contains(&version);
    match (is_current, found == network) {
        (true, true) => Ok(Layout::Current),
        (true, false) => Err(StoreError::OtherGenesis { file, found, expected: network }),
        (false, true) if version < file.first_version() => Ok(Layout::Earlier(version)),
        // Report the wrong version even if the genesis hash differs too: another version may hash it differently.
        (false, _) => Err(file.other_version(version)),
    }
}

/// Returns the version of a database and its network; `None` if it is new.
pub(crate) fn network_of(file: StoreFile, database: &Database) -> Result<Option<(u32, GenesisHash)>, StoreError> {
    let Some([schema, genesis]) = file.read(|| read_network(database))? else { return Ok(None) };
    let schema = <[u8; 4]>::try_from(schema.as_slice());
    let genesis = <[u8; 32]>::try_from(genesis.as_slice());
    Ok(Some((
        schema.map(u32::from_le_bytes).map_err(|_| file.corrupt("its layout version is unreadable"))?,
        genesis.map(GenesisHash).map_err(|_| file.corrupt("its genesis hash is unreadable"))?,
    )))
}

fn read_network(database: &Database) -> Result<Option<[Vec<u8>; 2]>, redb::Error> {
    let meta = match database.begin_read()?.open_table(META) {
        Ok(meta) => meta,
        Err(TableError::TableDoesNotExist(_)) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let value = |key| Ok::<_, redb::Error>(meta.get(key)?.map(|value| value.value().to_vec()).unwrap_or_default());
    Ok(Some([value(META_SCHEMA)?, value(META_GENESIS)?]))
}

/// Writes a database's network and layout version.
pub(crate) fn write_network(
    transaction: &WriteTransaction,
    version: u32,
    network: GenesisHash,
) -> Result<(), redb::Error> {
    write_version(transaction, version)?;
    transaction.open_table(META)?.insert(META_GENESIS, network.0.as_slice())?;
    Ok(())
}

/// Returns the rules after a stored block.
pub(crate) fn rules_after(block: &CommittedBlock) -> Result<RuleSet, StoreError> {
    RuleSet::after(&block.block.coinbase).ok_or(StoreFile::Blocks.other_version(BLOCKS_VERSION + 1))
}

/// Raises a database's version to at least `version`.
pub(crate) fn raise_version(transaction: &WriteTransaction, version: u32) -> Result<(), redb::Error> {
    if version_in(&transaction.open_table(META)?)? < Some(version) {
        write_version(transaction, version)
    } else {
        Ok(())
    }
}

fn version_in(meta: &impl ReadableTable<&'static str, &'static [u8]>) -> Result<Option<u32>, redb::Error> {
    Ok(meta.get(META_SCHEMA)?.and_then(|stored| stored.value().try_into().ok()).map(u32::from_le_bytes))
}

pub(crate) fn write_version(transaction: &WriteTransaction, version: u32) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(META_SCHEMA, version.to_le_bytes().as_slice())?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::blocks::table;
    use redb::backends::InMemoryBackend;

    const NETWORK: GenesisHash = GenesisHash([7; 32]);

    /// Returns a block database of this version.
    fn blocks(version: u32) -> Database {
        let database = Database::builder().create_with_backend(InMemoryBackend::new()).unwrap();
        table::fill(&database, NETWORK).unwrap();
        let transaction = database.begin_write().unwrap();
        write_version(&transaction, version).unwrap();
        transaction.commit().unwrap();
        database
    }

    #[test]
    fn a_file_of_an_earlier_version_is_recognized() {
        let version = BLOCKS_VERSION_RULES_1 - 1;
        assert_eq!(layout_of(StoreFile::Blocks, &blocks(version), NETWORK).unwrap(), Layout::Earlier(version));
    }

    #[test]
    fn files_of_later_versions_and_other_networks_are_refused() {
        let refused = |version, network| layout_of(StoreFile::Blocks, &blocks(version), network).unwrap_err();
        let error = refused(BLOCKS_VERSION + 1, NETWORK);
        assert!(matches!(error, StoreError::OtherVersion { found, .. } if found == BLOCKS_VERSION + 1), "{error}");
        let other = GenesisHash([8; 32]);
        assert!(matches!(refused(BLOCKS_VERSION_RULES_1, other), StoreError::OtherGenesis { found: NETWORK, .. }));
        assert!(matches!(refused(BLOCKS_VERSION_RULES_1 - 1, other), StoreError::OtherVersion { .. }));
    }
}
