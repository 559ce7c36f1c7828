//! Prunes old blocks and their index rows (`SPEC.md` D-24).

use super::block_file::BlockFile;
use super::published::Published;
use super::tables::{BLOCK_HASHES, HISTORY, META, META_PATH, TRANSACTIONS, history_key};
use super::{StoreError, headers};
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
    blocks: &BlockFile,
    first: Height,
    genesis: &Genesis,
    stopped: &AtomicBool,
) -> Result<(), StoreError> {
    if let Some((first, path)) = begin(published, blocks, first, genesis)? {
        published.change(|transaction| {
            transaction.open_table(META)?.insert(META_PATH, encode(&path).as_slice())?;
            Ok(())
        })?;
        blocks.begin_at(first);
    }
    while !stopped.load(Ordering::Relaxed) {
        let hidden = blocks.hidden()?;
        let Some(last) = hidden.last() else { break };
        published.change(|transaction| remove_rows(transaction, &hidden))?;
        blocks.remove_hidden(last.block.header.height)?;
    }
    Ok(())
}

/// Returns the first block to keep and the header path to it, if there is anything to prune.
/// Releases the ledger snapshot on return, since open readers prevent the reuse of freed pages.
fn begin(
    published: &Published,
    blocks: &BlockFile,
    first: Height,
    genesis: &Genesis,
) -> Result<Option<(Height, Vec<SignedHeader>)>, StoreError> {
    let ledger = published.overlay();
    // Keep the blocks above the checkpoint, which a restart replays.
    let first = first.min(ledger.base().height());
    if first <= blocks.first() {
        return Ok(None);
    }
    let validators = TrustedSet::of_genesis(genesis);
    let path = headers::path_to(first, &validators, None, &ledger, |height| blocks.block(height))?;
    Ok(Some((first, path)))
}

/// Removes the index rows of blocks. Each owner's last history entry stays as a marker, so that a
/// pruned history is never reported as complete.
fn remove_rows(transaction: &WriteTransaction, blocks: &[CommittedBlock]) -> Result<(), redb::Error> {
    let mut hashes = transaction.open_table(BLOCK_HASHES)?;
    let mut transactions = transaction.open_table(TRANSACTIONS)?;
    let mut last_entries = BTreeMap::new();
    for CommittedBlock { block, commit } in blocks {
        hashes.remove(&commit.block.0)?;
        let coinbase = Transaction::new(block.coinbase.clone(), Vec::new());
        for (position, transaction) in (0..).zip(std::iter::once(&coinbase).chain(&block.transactions)) {
            transactions.remove(&transaction.txid().0)?;
            // The owners of all outputs that a transaction spends have signed it (L-6).
            let payers = transaction.body.signers.iter().map(Owner::from);
            let payees = transaction.body.outputs.iter().map(|output| *output.lock.owner());
            for owner in payers.chain(payees) {
                last_entries.insert(owner, history_key(&owner, block.header.height, position));
            }
        }
    }
    let mut history = transaction.open_table(HISTORY)?;
    for (owner, last) in last_entries {
        let first = history_key(&owner, Height(0), 0);
        history.retain_in::<&[u8; 32], _>(&first..&last, |_, _| false)?;
    }
    Ok(())
}
