//! The index of transactions by owner and memo (`FORMATS.md` D-29).
//!
//! Earlier programs open the same ledger and do not write this table. The ledger therefore records
//! the height up to which it is complete, and [`catch_up`] adds the rest from the blocks.

use super::index::{self, Batch};
use super::published::Published;
use super::tables::{MEMOS, META_MEMOS, memo_key};
use crate::store::blocks::BlockStore;
use crate::store::database::SteppedWrite;
use crate::store::database::schema::META;
use crate::store::{StoreError, StoreFile};
use redb::ReadableTable;
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::Block;
use timecoin_protocol::validator::Height;

/// Maximum number of stored blocks whose memos are indexed in one batch.
const MEMO_BATCH_BLOCKS: usize = 4_096;
/// Number of rows at which a batch of memos ends. Checkpoints wait while it is written.
const MEMO_BATCH_ROWS: usize = 16_384;

/// Returns a block's keys in order: one for each signer and payee of a transaction with a memo.
pub(crate) fn keys_of(block: &Block) -> Vec<[u8; 32]> {
    let bodies = std::iter::once(&block.coinbase).chain(block.transactions.iter().map(|transfer| &transfer.body));
    let mut keys = Vec::new();
    for (position, body) in (0..).zip(bodies).filter(|(_, body)| !body.memo.is_empty()) {
        let payees = body.outputs.iter().map(|output| *output.lock.owner());
        let owners = body.signers.iter().map(Owner::from).chain(payees);
        keys.extend(owners.map(|owner| memo_key(&owner, &body.memo, block.header.height, position)));
    }
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Adds the `keys` of the blocks from `first` to `last`, unless the index ends elsewhere than right
/// below them.
pub fn extend(
    transaction: &mut SteppedWrite<'_>,
    first: Height,
    last: Height,
    keys: Vec<[u8; 32]>,
) -> Result<(), redb::Error> {
    let mut meta = transaction.open_table(META)?;
    let end = meta.get(META_MEMOS)?.and_then(|end| end.value().try_into().ok()).map_or(0, u64::from_le_bytes);
    if Height(end).next() != first {
        return Ok(());
    }
    meta.insert(META_MEMOS, last.0.to_le_bytes().as_slice())?;
    drop(meta);
    let mut batch = Batch::default();
    keys.into_iter().for_each(|key| batch.push(key, &[]));
    index::insert(transaction, MEMOS, batch)
}

/// Indexes one batch of the blocks between the end of the index and the checkpoint. Returns `false`
/// if there were none.
pub fn catch_up(published: &Published, blocks: &BlockStore) -> Result<bool, StoreError> {
    let (end, checkpoint) = {
        let ledger = published.overlay();
        (StoreFile::Ledger.read(|| ledger.base().memos_end())?, ledger.base().height())
    };
    if end >= checkpoint {
        return Ok(false);
    }
    let first = end.next();
    let kept = blocks.kept();
    let heights = kept.ranges().flat_map(|run| first.max(*run.start()).0..=checkpoint.min(*run.end()).0);
    let mut keys = Vec::new();
    let mut last = checkpoint;
    for (count, height) in heights.enumerate() {
        if count >= MEMO_BATCH_BLOCKS || keys.len() >= MEMO_BATCH_ROWS {
            last = Height(height - 1);
            break;
        }
        keys.extend(blocks.block(Height(height))?.iter().flat_map(|block| keys_of(&block.block)));
    }
    published.change(|transaction| extend(transaction, first, last, keys))?;
    Ok(true)
}
