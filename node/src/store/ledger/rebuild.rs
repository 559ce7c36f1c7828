//! Rebuilds a ledger that is far behind its blocks, before the node starts (`SPEC.md` D-8).

use super::LedgerStore;
use super::base::Base;
use super::published::{Checkpoints, Published};
use crate::store::blocks::BlockStore;
use crate::store::database::DatabaseFile;
use crate::store::{StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::engine::Ledger;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::ledger::{ChainState, apply_block};

/// Number of blocks between progress messages.
const REPORT_BLOCKS: u64 = 100_000;

/// Brings a ledger file up to the last of `blocks`. Returns it with the final state.
pub fn bring_up(
    database: DatabaseFile,
    base: Base,
    blocks: &Arc<BlockStore>,
    params: &Params,
) -> Result<(Arc<Published>, ChainState), StoreError> {
    let (state, _) = base.resume(blocks)?;
    let published = Arc::new(Published::new(database, base));
    if state.height == blocks.tip() {
        return Ok((published, state));
    }
    let mut store = LedgerStore::new(Arc::clone(&published), Arc::clone(blocks), Checkpoints::Inline, None);
    Ok((published, rebuild(&mut store, blocks, params, state)?))
}

/// Applies all blocks above `state` with bounded memory, and returns the final state. Skips
/// signature checks, since this node stored the blocks itself.
pub fn rebuild(
    ledger: &mut LedgerStore,
    blocks: &BlockStore,
    params: &Params,
    mut state: ChainState,
) -> Result<ChainState, StoreError> {
    let tip = blocks.tip();
    tracing::info!(from = state.height.0, to = tip.0, "rebuilding the ledger from its blocks");
    while state.height < tip {
        let height = state.height.next();
        if height.0.is_multiple_of(REPORT_BLOCKS) {
            tracing::info!(%height, %tip, "rebuilding the ledger");
        }
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} is missing"));
        let block = blocks.block(height)?.ok_or_else(missing)?;
        let applied = apply_block(&state, params, ledger, &block.block)
            .map_err(|_| ledger.failure().unwrap_or_else(|| StoreFile::Ledger.corrupt("it does not fit the blocks")))?;
        let delta = applied.map_err(|error| StoreFile::Blocks.corrupt(format!("block {height}: {error}")))?;
        let delta = Arc::new(delta);
        ledger.push(&delta);
        ledger.publish()?;
        state = delta.state.clone();
    }
    ledger.checkpoint()?;
    Ok(state)
}
