//! Applies stored blocks to a ledger that is behind them: in its file, or only in memory (`SPEC.md` D-8).

use super::LedgerStore;
use super::backlog::Checkpoints;
use super::base::Base;
use super::layer::{Changes, Layer};
use super::overlay::Overlay;
use super::published::Published;
use crate::store::blocks::BlockStore;
use crate::store::database::DatabaseFile;
use crate::store::{LongWork, StoreError, StoreFile};
use std::cell::Cell;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::Ledger;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::ledger::{BlockDelta, ChainState, Unavailable, UtxoSet, apply_block};
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// Share of a node's limits (D-10) at which a replay ends. A node's last turn can take it beyond those limits.
const REPLAY_FILL_MAX: f64 = 1.5;

/// Brings a ledger file up to the last of `blocks`. Returns it with the final state.
pub(crate) fn bring_up(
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
    let work = LongWork::counted("rebuilding the ledger", tip.0.saturating_sub(state.height.0));
    while state.height < tip {
        let (_, delta) = apply_next(&state, blocks, params, ledger, || ledger.failure())?;
        work.advance(1);
        ledger.push(&delta);
        ledger.publish()?;
        state = delta.state.clone();
    }
    ledger.checkpoint()?;
    Ok(state)
}

/// Applies the blocks above the checkpoint in memory, and returns the ledger with its state. It has no indexes for those
/// blocks. If they are more than a node leaves, as after an interrupted rebuild, it ends before the last one.
pub fn replay(base: Base, blocks: &BlockStore, params: &Params) -> Result<(Overlay, ChainState), StoreError> {
    let (state, _) = base.resume(blocks)?;
    replay_while(Overlay::new(base), state, blocks, params, |ledger| ledger.fill() < REPLAY_FILL_MAX)
}

/// Continues a [`replay`] as long as `has_room` says so.
pub(crate) fn replay_while(
    mut ledger: Overlay,
    mut state: ChainState,
    blocks: &BlockStore,
    params: &Params,
    has_room: impl Fn(&Overlay) -> bool,
) -> Result<(Overlay, ChainState), StoreError> {
    let work = LongWork::counted("applying the last blocks", blocks.tip().0.saturating_sub(state.height.0));
    while state.height < blocks.tip() && has_room(&ledger) {
        let lookups = Lookups { ledger: &ledger, failure: Cell::new(None) };
        let (block, delta) = apply_next(&state, blocks, params, &lookups, || lookups.failure.take())?;
        ledger = ledger.with(&Arc::new(Layer::without_indexes(Arc::new(Changes::new(&delta)), &block)));
        state = delta.state.clone();
        work.advance(1);
    }
    Ok((ledger, state))
}

/// A ledger that keeps the cause of a failed lookup.
struct Lookups<'a> {
    ledger: &'a Overlay,
    failure: Cell<Option<StoreError>>,
}

impl UtxoSet for Lookups<'_> {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        StoreFile::Ledger.read(|| self.ledger.utxo(outpoint)).map_err(|error| {
            self.failure.set(Some(error));
            Unavailable
        })
    }
}

/// Returns the block after `state`, and its effect. `failure` returns the cause of a failed lookup.
fn apply_next(
    state: &ChainState,
    blocks: &BlockStore,
    params: &Params,
    ledger: &impl UtxoSet,
    failure: impl FnOnce() -> Option<StoreError>,
) -> Result<(Arc<CommittedBlock>, Arc<BlockDelta>), StoreError> {
    let height = state.height.next();
    let block = blocks.block(height)?.ok_or_else(|| StoreFile::Blocks.corrupt(format!("block {height} is missing")))?;
    let applied = apply_block(state, params, ledger, &block.block)
        .map_err(|_| failure().unwrap_or_else(|| StoreFile::Ledger.corrupt("it does not fit the blocks")))?;
    let delta = applied.map_err(|error| StoreFile::Blocks.corrupt(format!("block {height}: {error}")))?;
    Ok((block, Arc::new(delta)))
}
