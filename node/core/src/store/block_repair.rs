//! Replaces damaged blocks with copies from peers, which the ledger proves (`SPEC.md` D-27).

use super::blocks::BlockStore;
use super::database::schema::rules_after;
use super::ledger::overlay::Overlay;
use super::ledger::published::Published;
use super::{StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::block::{Block, CommittedBlock};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{Signed, verify_batch};
use timecoin_protocol::ledger::lists_its_seals;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::trust::SignedHeader;
use timecoin_protocol::validator::Height;

/// Stores the `copies` of damaged blocks, up to the first wrong one. Returns their number.
pub(crate) fn with_copies(
    published: &Published,
    blocks: &BlockStore,
    genesis: &Genesis,
    copies: &[Arc<CommittedBlock>],
) -> Result<u64, StoreError> {
    let ledger = published.overlay().clone();
    let mut repaired = 0;
    // Copies are checked and stored in groups. A block that closes an epoch begins a new group, because checking it
    // reads the preceding blocks from the disk, so those must be repaired first.
    for group in copies.chunk_by(|a, b| a.block.header.height < b.block.header.height && !b.block.closing.closes()) {
        let damaged = blocks.damaged();
        let mut proven = Vec::new();
        let mut wanted = group.iter().filter(|copy| damaged.range_with(copy.block.header.height).is_some()).peekable();
        while let Some(copy) = wanted.peek()
            && is_of_chain(&ledger, blocks, genesis, copy)?
        {
            proven.extend(wanted.next().map(Arc::as_ref));
        }
        blocks.files().replace(&proven)?;
        proven.iter().for_each(|block| blocks.unlist(block.block.header.height));
        repaired += proven.len() as u64;
        if wanted.peek().is_some() {
            break;
        }
    }
    Ok(repaired)
}

/// Takes a block off the list if the stored one is right, as after a passing error of the disk.
pub(crate) fn recheck(published: &Published, blocks: &BlockStore, genesis: &Genesis, height: Height) -> bool {
    let stored = blocks.files().read(height).ok().flatten().filter(|block| block.block.header.height == height);
    let is_right = |block| is_of_chain(&published.overlay(), blocks, genesis, &block).unwrap_or(false);
    let is_intact = stored.is_some_and(is_right);
    if is_intact {
        blocks.unlist(height);
    }
    is_intact
}

/// Returns whether the ledger knows a block's hash, and all that the hash does not cover is valid:
/// the commit (B-3), the payments' signatures (L-1), and `listed` (E-5).
fn is_of_chain(
    ledger: &Overlay,
    blocks: &BlockStore,
    genesis: &Genesis,
    copy: &CommittedBlock,
) -> Result<bool, StoreError> {
    let CommittedBlock { block, commit } = copy;
    let header = &block.header;
    let network = genesis.hash();
    // Accept the copy only if its hash is in the ledger's index of blocks. If the node started from a snapshot, the
    // snapshot's block is not in that index, so also accept a match with the header saved from the snapshot.
    let is_known = StoreFile::Ledger.read(|| {
        let is_indexed = ledger.height_of(&header.hash())? == Some(header.height);
        let is_last = |path: Vec<_>| path.last().is_some_and(|last: &SignedHeader| last.header == *header);
        Ok::<_, redb::Error>(is_indexed || is_last(ledger.base().path_below(header.height)?))
    })?;
    if !is_known || !block.matches_header() || (commit.block, commit.height) != (header.hash(), header.height) {
        return Ok(false);
    }
    let Some(epoch) = StoreFile::Ledger.read(|| ledger.epoch(header.epoch))? else { return Ok(false) };
    let mut signatures = Vec::new();
    copy.signature_checks(&network, &mut signatures);
    Ok(commit.verify(header.epoch, &epoch.validators, &network).is_ok()
        && verify_batch(&signatures, &mut rand::rng())
        && has_right_lists(block, epoch.first, blocks, genesis)?)
}

/// Checks `listed` against the blocks since the sealing of the epoch began (E-5).
fn has_right_lists(
    block: &Block,
    epoch_start: Height,
    blocks: &BlockStore,
    genesis: &Genesis,
) -> Result<bool, StoreError> {
    let height = block.header.height.0;
    let mut sealed = Vec::new();
    if block.closing.closes() && height > epoch_start.0 {
        let Some(parent) = blocks.block(Height(height - 1))? else { return Ok(false) };
        let epoch_blocks = rules_after(&parent)?.with(&genesis.params).params.epoch_blocks;
        for below in epoch_start.0.saturating_add(epoch_blocks).saturating_sub(1)..height {
            let Some(below) = blocks.block(Height(below))? else { return Ok(false) };
            sealed.extend(below.block.transactions.iter().map(Transaction::txid));
        }
    }
    Ok(lists_its_seals(block, &sealed))
}
