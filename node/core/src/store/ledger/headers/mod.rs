//! Signed headers, and short header paths for light clients (`SPEC.md` T-5).
//!
//! A path skips from a validator set to the farthest header that a quorum of it has signed, as in Tendermint's light
//! client. Finding a skip takes a bisection over the blocks, but its result stays true, so [`Skips`] caches it.

use super::overlay::Overlay;
use crate::mutex::lock;
use crate::store::{StoreError, StoreFile};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use timecoin_protocol::block::{Commit, CommittedBlock};
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::hash::Hash;
use timecoin_protocol::trust::{SignedHeader, TrustedSet};
use timecoin_protocol::validator::Height;

/// Size at which the cache of skips is emptied, in bytes. Clients choose their checkpoints, and so can fill it.
const SKIPS_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Distance from the end of a path within which no skip is cached. The end has cut such a skip short.
const END_BLOCKS: u64 = 8;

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
    Skips::default().path_to(height, first, checkpoint, ledger, block)
}

/// Adds the signatures of another commit for the same block. Precommits of different rounds do not mix.
fn enlarge(commit: &mut Commit, other: &Commit) {
    if other.round == commit.round {
        commit.signatures.extend_from_slice(&other.signatures);
        commit.signatures.sort_by_key(|entry| entry.validator);
        commit.signatures.dedup_by_key(|entry| entry.validator);
    } else if other.signatures.len() > commit.signatures.len() {
        commit.clone_from(other);
    }
}

/// A cache of the farthest known header that each set vouches for.
#[derive(Debug, Default)]
pub struct Skips(Mutex<SkipTable>);

#[derive(Debug, Default)]
struct SkipTable {
    /// The ends of the skips, by the height and hash of the set at their start.
    ends: HashMap<(Height, Hash), SignedHeader>,
    bytes: usize,
}

impl Skips {
    fn get(&self, from: &TrustedSet) -> Option<SignedHeader> {
        lock(&self.0).ends.get(&(from.height, from.validators.hash())).cloned()
    }

    fn insert(&self, from: &TrustedSet, end: SignedHeader) {
        let mut table = lock(&self.0);
        if table.bytes > SKIPS_BYTES_MAX {
            *table = SkipTable::default();
        }
        let added = encoded_len(&end);
        let removed = table.ends.insert((from.height, from.validators.hash()), end).as_ref().map_or(0, encoded_len);
        table.bytes = table.bytes.saturating_add(added).saturating_sub(removed);
    }

    /// Returns a path as [`path_to`] does, but searches only beyond the cached skips.
    pub fn path_to(
        &self,
        height: Height,
        first: &TrustedSet,
        checkpoint: Option<Height>,
        ledger: &Overlay,
        block: impl Fn(Height) -> Result<Option<Arc<CommittedBlock>>, StoreError>,
    ) -> Result<Vec<SignedHeader>, StoreError> {
        let missing = |height| StoreFile::Blocks.corrupt(format!("block {height} is missing"));
        let header_at = |height: Height| {
            let mut signed = signed_header(ledger, &*block(height)?.ok_or_else(|| missing(height))?)?;
            // Add the late precommits from the next block to this header's commit. A light client accepts the header
            // only if enough of the validators that it already trusts have signed, and a bare quorum may consist
            // largely of others. That cannot happen while the set is still `first`, which the client trusts.
            if signed.next_validators != first.validators
                && let Ok(Some(child)) = block(height.next())
                && let Some(later) = &child.block.parent_commit
            {
                enlarge(&mut signed.commit, later);
            }
            Ok(signed)
        };
        if let Some(checkpoint) = checkpoint.filter(|checkpoint| checkpoint.0 > 0) {
            let known = header_at(checkpoint)?;
            let path = self.search(known.names(), height, &[], &header_at)?;
            return Ok([known].into_iter().chain(path).collect());
        }
        let stored = StoreFile::Ledger.read(|| ledger.base().path_below(height))?;
        if stored.last().is_some_and(|last| height < last.header.height) {
            return Err(missing(height));
        }
        self.search(first.clone(), height, &stored, &header_at)
    }

    /// Returns the path from `trusted` to `height`. The `stored` path stands in for blocks that were pruned or never
    /// fetched, and ends with the first one that `header_at` has.
    fn search(
        &self,
        mut trusted: TrustedSet,
        height: Height,
        stored: &[SignedHeader],
        header_at: &dyn Fn(Height) -> Result<SignedHeader, StoreError>,
    ) -> Result<Vec<SignedHeader>, StoreError> {
        let begin = stored.last().map_or(Height(0), |last| last.header.height);
        // Use a cached header only if the path can continue from it. Below `begin` the node has no blocks, so only the
        // headers in `stored` are sure to lead on.
        let leads_on = |end: &SignedHeader| {
            end.header.height >= begin || stored.iter().any(|signed| signed.header.height == end.header.height)
        };
        let parent = Height(height.0.saturating_sub(1));
        let mut path = Vec::new();
        while let Some(end) = self.get(&trusted).filter(|end| end.header.height < height && leads_on(end)) {
            // Each cached header is the farthest one that enough of the trusted validators had signed at the time. If
            // some were offline then and have signed again since, a longer skip is now possible. So at the last cached
            // header, try to skip to just before the target instead.
            if parent > begin && self.get(&end.names()).is_none() {
                let farther = header_at(parent)?;
                if trusted.can_skip_to(&farther) {
                    self.insert(&trusted, farther);
                    break;
                }
            }
            trusted = end.names();
            path.push(end);
        }

        let ahead: Vec<_> = stored.iter().filter(|signed| signed.header.height > trusted.height).collect();
        let led = u64::try_from(ahead.len()).unwrap_or(u64::MAX);
        let below = begin.max(trusted.height).0;
        let rest = trusted.path(led.saturating_add(height.0.saturating_sub(below)), |number| {
            match ahead.get(usize::try_from(number.saturating_sub(1)).unwrap_or(usize::MAX)) {
                Some(signed) => Ok(SignedHeader::clone(signed)),
                None => header_at(Height(below.saturating_add(number.saturating_sub(led)))),
            }
        })?;
        for end in rest.iter().take_while(|end| end.header.height.0.saturating_add(END_BLOCKS) < height.0) {
            if self.get(&trusted).filter(leads_on).is_none_or(|known| known.header.height < end.header.height) {
                self.insert(&trusted, end.clone());
            }
            trusted = end.names();
        }
        path.extend(rest);
        Ok(path)
    }
}

#[cfg(test)]
mod tests;
