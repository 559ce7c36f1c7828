//! Signed headers, and short header paths for light clients (`SPEC.md` T-5).

use super::overlay::Overlay;
use crate::store::{StoreError, StoreFile};
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::Height;

/// Returns the header of a block of the chain.
pub fn signed_header(ledger: &Overlay, block: &CommittedBlock) -> Result<SignedHeader, StoreError> {
    let header = block.block.header.clone();
    let epoch = header.next_epoch();
    let missing = || StoreFile::Ledger.corrupt(format!("it lacks epoch {epoch}"));
    let next_validators = StoreFile::Ledger.read(|| ledger.epoch(epoch))?.ok_or_else(missing)?.validators;
    Ok(SignedHeader { header, commit: block.commit.clone(), next_validators })
}

/// Returns the header path from the genesis validators in `first` up to and including `height`.
/// Given a checkpoint height, the path starts with that header instead, which needs no proof.
pub fn path_to(
    height: Height,
    first: &TrustedSet,
    checkpoint: Option<Height>,
    ledger: &Overlay,
    block: impl Fn(Height) -> Result<Option<Arc<CommittedBlock>>, StoreError>,
) -> Result<Vec<SignedHeader>, StoreError> {
    let header_at = |height| {
        let missing = || StoreFile::Blocks.corrupt(format!("block {height} is missing"));
        signed_header(ledger, &*block(height)?.ok_or_else(missing)?)
    };
    if let Some(checkpoint) = checkpoint.filter(|checkpoint| checkpoint.0 > 0) {
        let known = header_at(checkpoint)?;
        let next = |number: u64| header_at(Height(checkpoint.0.saturating_add(number)));
        let path = known.names().path(height.0.saturating_sub(checkpoint.0), next)?;
        return Ok([known].into_iter().chain(path).collect());
    }
    // Stored headers stand in for blocks that were pruned or never fetched.
    let before = StoreFile::Ledger.read(|| ledger.base().path_below(height))?;
    let begin = before.last().map_or(Height(0), |last| last.header.height);
    if height < begin {
        return Err(StoreFile::Blocks.corrupt(format!("block {height} is missing")));
    }
    let led = u64::try_from(before.len()).unwrap_or(u64::MAX);
    first.path(led.saturating_add(height.0.saturating_sub(begin.0)), |number| {
        let at = usize::try_from(number.saturating_sub(1)).unwrap_or(usize::MAX);
        if let Some(header) = before.get(at) {
            return Ok(header.clone());
        }
        header_at(Height(begin.0.saturating_add(number.saturating_sub(led))))
    })
}
