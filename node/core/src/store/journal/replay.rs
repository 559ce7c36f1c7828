//! Collects the records to replay after a restart, in write order (`SPEC.md` D-5).

use super::LogItem;
use crate::store::blocks::BlockStore;
use crate::store::{StoreError, StoreFile};
use timecoin_protocol::engine::Record;
use timecoin_protocol::validator::Height;

/// Returns the log's records, interleaved with the blocks above `checkpoint`. Blocks from before
/// the last compaction come first.
pub fn records(blocks: &BlockStore, log: Vec<LogItem>, checkpoint: Height) -> Result<Vec<Record>, StoreError> {
    let tip = blocks.tip();
    let first_marked = log.iter().find_map(|item| match item {
        LogItem::Block(height) => Some(height.0),
        LogItem::Record(_) => None,
    });
    let mut records = Vec::new();
    for height in checkpoint.next().0..first_marked.unwrap_or(tip.next().0) {
        records.push(block(blocks, Height(height))?);
    }
    for item in log {
        match item {
            LogItem::Record(record) => records.push(*record),
            LogItem::Block(height) if height > checkpoint => records.push(block(blocks, height)?),
            LogItem::Block(_) => {}
        }
    }
    Ok(records)
}

fn block(blocks: &BlockStore, height: Height) -> Result<Record, StoreError> {
    let block = blocks.block(height)?;
    block.map(Record::Block).ok_or_else(|| StoreFile::Blocks.corrupt(format!("block {height} is missing")))
}
