//! The layout in which releases up to 0.8.0 have stored the blocks of rule sets 1 and 2 (`FORMATS.md` D-26).

use redb::{ReadableTable, TableDefinition};
use std::path::Path;

const BLOCKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("blocks");
const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");

/// Moves all blocks of a stopped node from its segments to the table, and gives `blocks.redb` this version.
pub fn move_to_table(data: &Path, version: u32) {
    let database = redb::Database::open(data.join("blocks.redb")).unwrap();
    let transaction = database.begin_write().unwrap();
    let mut table = transaction.open_table(BLOCKS).unwrap();
    let mut meta = transaction.open_table(META).unwrap();
    let number = |bytes: &[u8]| bytes.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte));
    let mut batch = meta.get("batch").unwrap().map_or(0, |stored| number(stored.value()));
    for file in data.join("blocks").read_dir().unwrap().map(|file| file.unwrap().path()) {
        let first: u64 = file.file_stem().unwrap().to_str().unwrap().parse().unwrap();
        let segment = std::fs::read(file).unwrap();
        for (slot, height) in segment.chunks(32).take(1_024).zip(first..) {
            let [offset, length, position] = [&slot[..8], &slot[8..12], &slot[12..16]].map(number);
            if length > 0 {
                table.insert(height, &segment[offset as usize..][..length as usize]).unwrap();
                batch = batch.max(height + 1 - position.max(1));
            }
        }
    }
    meta.insert("batch", batch.to_le_bytes().as_slice()).unwrap();
    meta.insert("schema", version.to_le_bytes().as_slice()).unwrap();
    drop((table, meta));
    transaction.commit().unwrap();
    std::fs::remove_dir_all(data.join("blocks")).unwrap();
}
