//! Holding at a decided block that breaks the rules of this program (`SPEC.md` N-24).
//!
//! The block is kept in a file of its own and validated again at each start. The file proves itself,
//! so a newer program needs no migration, and a lost or torn file only costs fetching the block.

use super::SyncState;
use crate::store::{ChainReader, StoreError};
use crate::view::View;
use std::path::PathBuf;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::RESPONSE_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::engine::Hold;
use timecoin_protocol::rules::RuleSet;

fn file(chain: &ChainReader) -> Option<PathBuf> {
    Some(chain.dir()?.join("held.block"))
}

/// Returns the block at which the last run held.
pub(crate) fn saved(chain: &ChainReader) -> Option<Arc<CommittedBlock>> {
    decode(&std::fs::read(file(chain)?).ok()?, RESPONSE_BYTES_MAX).ok()
}

/// Removes the block of an earlier hold. If that fails, the next start validates it once more.
pub(crate) fn forget(chain: &ChainReader) {
    let _ = file(chain).map(std::fs::remove_file);
}

/// Saves the block for the next start and informs the operator. `in_force` is the rule set of the
/// last applied block.
///
/// # Errors
/// The ledger is damaged. That, and not a new rule, is why the block does not fit (D-11).
pub(crate) fn begin(view: &View, hold: &Hold, in_force: RuleSet) -> Result<(), StoreError> {
    view.chain.check_outputs()?;
    if let Some(Err(error)) = file(&view.chain).map(|file| std::fs::write(file, encode(&hold.block))) {
        tracing::warn!(%error, "cannot save the held block; the next start fetches it again");
    }
    let height = hold.block.block.header.height;
    let rules = match RuleSet::after(&hold.block.block.coinbase).filter(|rules| *rules > in_force) {
        Some(rules) => format!("rule set {rules}, which consensus.rules_max or this program does not accept"),
        None => "rules that this program does not know".to_owned(),
    };
    report(view, format!("the network decided block {height} under {rules}"));
    tracing::info!(%height, reason = hold.reason, "the held block breaks a known rule");
    Ok(())
}

/// Shows readers that the node holds, and logs it.
pub(super) fn report(view: &View, reason: String) {
    view.catch_up.hold.store(Some(Arc::new(reason)));
    tracing::error!("{}", SyncState::of(view));
}
