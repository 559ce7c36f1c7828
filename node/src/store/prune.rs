//! Prunes old blocks and their index rows (`SPEC.md` D-24).

use super::blocks::segment::number_of;
use super::blocks::{BlockFiles, BlockStore};
use super::database::schema::META;
use super::ledger::published::Published;
use super::ledger::tables::{
    BLOCK_HASHES, MEMOS, META_EARLIER, META_PATH, META_PRUNED, META_SPARSE, OWNER_TRANSACTIONS, TRANSACTIONS,
    owner_transaction_key,
};
use super::ledger::{headers, memos};
use super::{StoreError, StoreFile};
use crate::bounds::{PRUNED_BLOCKS, PRUNED_TRANSACTIONS};
use redb::WriteTransaction;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::Height;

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
    remove_hidden(published, blocks, stopped)?;
    // Freed pages are used again, so compaction pays only if most of a file was freed.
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

/// Removes the hidden blocks, each after its index rows. Marks the ledger as sparse as soon as more
/// are removed than kept, so that a stop does not lose the mark.
fn remove_hidden(published: &Published, blocks: &BlockStore, stopped: &AtomicBool) -> Result<(), StoreError> {
    let files = blocks.files();
    let mut segments = files.segments().map_or(Ok(Vec::new()), |segments| segments.numbers())?.into_iter().peekable();
    let mut pruned = StoreFile::Ledger.read(|| published.overlay().base().pruned())?.max(Height(1));
    let mut removed = 0;
    let mut from_table = Ok(());
    loop {
        let old = std::iter::from_fn(|| segments.next_if(|number| *number < number_of(pruned)));
        files.segments().map_or(Ok(()), |segments| segments.remove(old))?;
        // A damaged table waits for its repair, and must not hold up the segments.
        from_table = from_table.and_then(|()| files.remove_from_table(pruned));
        if pruned >= blocks.first() || stopped.load(Ordering::Relaxed) {
            return from_table;
        }
        let (batch, next) = next_batch(files, pruned, blocks.first())?;
        removed += batch.len() as u64;
        let is_sparse = removed > blocks.kept().len();
        published.change(|transaction| {
            transaction.open_table(META)?.insert(META_PRUNED, next.0.to_le_bytes().as_slice())?;
            if is_sparse {
                transaction.open_table(META)?.insert(META_SPARSE, &[][..])?;
            }
            remove_rows(transaction, &batch)
        })?;
        pruned = next;
    }
}

/// Returns the next stored blocks from `from` to below `end`, and the height after them. A damaged
/// block is skipped: its index rows stay, and name a block that is not kept.
fn next_batch(files: &BlockFiles, from: Height, end: Height) -> Result<(Vec<CommittedBlock>, Height), StoreError> {
    let (mut batch, mut transactions, mut height) = (Vec::new(), 0, from);
    while height < end && batch.len() < PRUNED_BLOCKS && transactions < PRUNED_TRANSACTIONS {
        height = match files.read(height) {
            Ok(Some(block)) => {
                transactions += block.block.transactions.len();
                batch.push(block);
                height.next()
            }
            Ok(None) => files.first_from(height.next())?.unwrap_or(end).min(end),
            Err(error) if error.damaged().is_some() => height.next(),
            Err(error) => return Err(error),
        };
    }
    Ok((batch, height))
}

/// Removes the index rows of blocks. Each owner's last transaction stays as a marker, so that a
/// pruned list is never reported as complete.
fn remove_rows(transaction: &WriteTransaction, blocks: &[CommittedBlock]) -> Result<(), redb::Error> {
    let mut hashes = transaction.open_table(BLOCK_HASHES)?;
    let mut transactions = transaction.open_table(TRANSACTIONS)?;
    let mut by_memo = transaction.open_table(MEMOS)?;
    let mut last_entries = BTreeMap::new();
    for CommittedBlock { block, commit } in blocks {
        hashes.remove(&commit.block.0)?;
        for key in memos::keys_of(block) {
            by_memo.remove(&key)?;
        }
        let coinbase = Transaction::new(block.coinbase.clone(), Vec::new());
        for (position, transaction) in (0..).zip(std::iter::once(&coinbase).chain(&block.transactions)) {
            transactions.remove(&transaction.txid().0)?;
            // The owners of all outputs that a transaction spends have signed it (L-6).
            let payers = transaction.body.signers.iter().map(Owner::from);
            let payees = transaction.body.outputs.iter().map(|output| *output.lock.owner());
            for owner in payers.chain(payees) {
                last_entries.insert(owner, owner_transaction_key(&owner, block.header.height, position));
            }
        }
    }
    let mut of_owners = transaction.open_table(OWNER_TRANSACTIONS)?;
    for (owner, last) in last_entries {
        let first = owner_transaction_key(&owner, Height(0), 0);
        of_owners.retain_in::<&[u8; 32], _>(&first..&last, |_, _| false)?;
    }
    Ok(())
}
