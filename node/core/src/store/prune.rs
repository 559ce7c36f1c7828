//! Prunes old blocks and their index rows (`SPEC.md` D-24).

use super::StoreError;
use super::blocks::BlockStore;
use super::blocks::segment::number_of;
use super::database::schema::META;
use super::ledger::headers;
use super::ledger::published::Published;
use super::ledger::sweep::sweep;
use super::ledger::tables::{META_EARLIER, META_PATH};
use std::sync::atomic::{AtomicBool, Ordering};
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::Height;

/// Maximum number of blocks pruned in one batch. New blocks cannot be written meanwhile.
const PRUNED_BLOCKS: usize = 256;

/// Prunes the blocks below `first` in small batches, to avoid stalling consensus or readers. Safe
/// to interrupt: leftover blocks stay hidden and are removed next time.
pub fn prune(
    published: &Published,
    blocks: &BlockStore,
    first: Height,
    genesis: &Genesis,
    stopped: &AtomicBool,
) -> Result<(), StoreError> {
    // Keep the blocks above the checkpoint, which a restart replays.
    let first = first.min(published.overlay().base().height());
    let has_earlier = blocks.kept().ranges().count() > 1;
    if has_earlier && first < blocks.first() {
        return Ok(());
    }
    if has_earlier || first > blocks.first() {
        let path = path_to(first, published, blocks, genesis)?;
        published.change(|transaction| {
            let mut meta = transaction.open_table(META)?;
            meta.insert(META_PATH, encode(&path).as_slice())?;
            meta.remove(META_EARLIER)?;
            Ok(())
        })?;
        blocks.begin_at(first);
    }
    let table_blocks = blocks.files().table_blocks()?;
    // Sweep the ledger's indexes before returning this error, so that damaged blocks do not hold up the sweep.
    let removed = remove_hidden(blocks, stopped);
    sweep(published, blocks.first(), stopped)?;
    removed?;
    // redb reuses freed pages, so compacting the file pays only if most of its blocks were removed.
    if !stopped.load(Ordering::Relaxed) && table_blocks > 2 * blocks.files().table_blocks()? {
        blocks.files().shrink_table()?;
    }
    Ok(())
}

/// Returns the header path to the first block that stays. Releases the overlay on return, since
/// open readers prevent the reuse of freed pages.
fn path_to(
    first: Height,
    published: &Published,
    blocks: &BlockStore,
    genesis: &Genesis,
) -> Result<Vec<SignedHeader>, StoreError> {
    let validators = TrustedSet::of_genesis(genesis);
    headers::path_to(first, &validators, None, &published.overlay(), |height| blocks.block(height))
}

/// Removes the hidden blocks from their files.
fn remove_hidden(blocks: &BlockStore, stopped: &AtomicBool) -> Result<(), StoreError> {
    let files = blocks.files();
    let first = blocks.first();
    if let Some(segments) = files.segments() {
        segments.remove(segments.numbers()?.into_iter().take_while(|number| *number < number_of(first)))?;
    }
    while !stopped.load(Ordering::Relaxed) && files.remove_from_table(first, PRUNED_BLOCKS)? {}
    Ok(())
}
