//! The table in `blocks.redb`, which has the block of a snapshot, and all blocks from before the migration (D-26).

use crate::store::database::durable_write;
use crate::store::database::schema::{BLOCKS_VERSION_RULES_1, META, raise_version, write_network};
use redb::{Database, ReadableDatabase, ReadableTable, ReadableTableMetadata, TableDefinition};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Height;

/// Height → canonical `CommittedBlock`.
pub const BLOCKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("blocks");
/// Key in [`META`]: height of the first block of the last write, 8 bytes little-endian.
pub(crate) const META_BATCH: &str = "batch";
/// Key in [`META`]: the validator key of the latest start. Earlier releases do not update it.
pub(crate) const META_SIGNER: &str = "signer";

/// Creates the empty table.
pub fn fill(database: &Database, network: GenesisHash) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    write_network(&transaction, BLOCKS_VERSION_RULES_1, network)?;
    transaction.open_table(BLOCKS)?;
    Ok(transaction.commit()?)
}

/// Stores blocks, and raises the file's version if older programs cannot validate them (U-7). `batch`
/// is the first height of their turn.
pub fn write(database: &Database, blocks: &[&CommittedBlock], batch: Height) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    transaction.open_table(META)?.insert(META_BATCH, batch.0.to_le_bytes().as_slice())?;
    let mut table = transaction.open_table(BLOCKS)?;
    for block in blocks {
        table.insert(block.block.header.height.0, encode(*block).as_slice())?;
    }
    drop(table);
    if let Some(rules) = blocks.iter().filter_map(|block| RuleSet::after(&block.block.coinbase)).max() {
        raise_version(&transaction, BLOCKS_VERSION_RULES_1 + rules.number() - RuleSet::FIRST.number())?;
    }
    Ok(transaction.commit()?)
}

/// Returns the canonical bytes of a block.
pub fn read(database: &Database, height: Height) -> Result<Option<Vec<u8>>, redb::Error> {
    Ok(database.begin_read()?.open_table(BLOCKS)?.get(height.0)?.map(|bytes| bytes.value().to_vec()))
}

/// Returns the first height of the last turn that wrote blocks.
pub fn batch(database: &Database) -> Result<Option<Height>, redb::Error> {
    Ok(meta(database, META_BATCH)?.and_then(batch_in))
}

/// Decodes the value of [`META_BATCH`].
pub(crate) fn batch_in(value: Vec<u8>) -> Option<Height> {
    value.try_into().ok().map(u64::from_le_bytes).map(Height)
}

/// Returns a value of [`META`].
pub fn meta(database: &Database, key: &str) -> Result<Option<Vec<u8>>, redb::Error> {
    Ok(database.begin_read()?.open_table(META)?.get(key)?.map(|bytes| bytes.value().to_vec()))
}

/// Stores a value of [`META`].
pub(crate) fn set_meta(database: &Database, key: &str, value: &[u8]) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    transaction.open_table(META)?.insert(key, value)?;
    Ok(transaction.commit()?)
}

/// Returns the lowest stored height at or above `from`.
pub(crate) fn first_from(database: &Database, from: Height) -> Result<Option<Height>, redb::Error> {
    let row = database.begin_read()?.open_table(BLOCKS)?.range(from.0..)?.next().transpose()?;
    Ok(row.map(|(height, _)| Height(height.value())))
}

/// Returns the highest stored height.
pub fn last(database: &Database) -> Result<Option<Height>, redb::Error> {
    Ok(database.begin_read()?.open_table(BLOCKS)?.last()?.map(|(height, _)| Height(height.value())))
}

/// Returns the number of blocks.
pub fn len(database: &Database) -> Result<u64, redb::Error> {
    Ok(database.begin_read()?.open_table(BLOCKS)?.len()?)
}

/// Removes the block at `height`, if the table has it.
pub(super) fn forget(database: &Database, height: Height) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    transaction.open_table(BLOCKS)?.remove(height.0)?;
    Ok(transaction.commit()?)
}

/// Removes the blocks below `end`.
pub(crate) fn remove_below(database: &Database, end: Height) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    transaction.open_table(BLOCKS)?.retain_in(..end.0, |_, _| false)?;
    Ok(transaction.commit()?)
}
