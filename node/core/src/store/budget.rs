//! Prunes by size, as Bitcoin Core does (`SPEC.md` D-24).
//!
//! A limit in epochs must allow for spam, and so leaves an idle network with hours of history in room for months. With
//! a *budget*, the oldest blocks go only when the blocks and their index rows exceed it, or when the node would
//! otherwise stop for a full disk. A removal cannot be undone, so then no more go than needed, and none in vain.
//!
//! The size of the rows is estimated from their number, and is charged to the blocks in proportion to their own size.
//! That is wrong for a chain whose load has changed, so pruning measures again after each cut.

use super::StoreError;
use super::blocks::BlockStore;
use super::disks::free_beside_blocks;
use super::ledger::published::Published;
use super::ledger::sweep::sweep_waiting;
use super::prune::prune;
use crate::bounds::{DISK_FREE_BYTES_MIN, DISK_FREE_BYTES_PRUNED};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::validator::Height;

/// A cut frees this fraction of the budget beyond the excess, since removing rows takes a read of all indexes.
const SLACK_DIVISOR: u64 = 16;

/// The limits of pruning by size.
pub(super) struct Budget<'a> {
    /// Room for the blocks and their index rows, in bytes.
    pub(super) bytes: u64,
    /// The first block that stays in any case.
    pub(super) floor: Height,
    /// The data directory. The disk of its blocks must not be full.
    pub(super) dir: Option<&'a Path>,
}

impl Budget<'_> {
    /// Removes the oldest blocks until the rest fits.
    pub(super) fn enforce(
        &self,
        published: &Published,
        blocks: &BlockStore,
        genesis: &Genesis,
        stopped: &AtomicBool,
    ) -> Result<(), StoreError> {
        while !stopped.load(Ordering::Relaxed) {
            let free_bytes = self.dir.and_then(free_beside_blocks).unwrap_or(u64::MAX);
            let ledger = published.overlay();
            let pieces = blocks.files().sizes()?;
            // A restart replays the blocks above the checkpoint.
            let shortage_bytes = shortage_bytes(&pieces, self.floor.min(ledger.base().height()), free_bytes);
            let mut usage = Usage { pieces, rows_bytes: ledger.base().block_rows_bytes(), shortage_bytes };
            drop(ledger); // an open reader prevents the reuse of freed pages
            // Pruned blocks leave index rows behind, which count against the budget. Delete those first, so that fewer
            // blocks have to be pruned. That is slow, so skip it if the disk is nearly full. Also skip it if the stored
            // chain has a gap, since it would delete the rows of the blocks that are still kept below the gap (D-28).
            let has_gap = blocks.kept().ranges().count() > 1;
            if usage.cut(self.bytes).is_some() && usage.shortage_bytes == 0 && !has_gap {
                sweep_waiting(published, blocks.first(), stopped)?;
                usage.rows_bytes = published.overlay().base().block_rows_bytes();
            }
            if stopped.load(Ordering::Relaxed) {
                break;
            }
            let Some(cut) = usage.cut(self.bytes) else { break };
            let before = blocks.kept();
            // If the stored chain has a gap, `prune` removes the blocks below it all at once or not at all (D-28). So
            // raise the cut to `blocks.first()`, which is the first block after the last gap.
            prune(published, blocks, cut.max(blocks.first()).min(self.floor), genesis, stopped)?;
            let removed = before.without(&blocks.kept());
            if removed.is_empty() {
                break;
            }
            if usage.shortage_bytes > 0 {
                tracing::warn!(
                    "the disk is nearly full, so old blocks were removed for good: {removed}; free some space"
                );
            }
        }
        Ok(())
    }
}

/// Returns the size of the blocks that must go for a disk with `free_bytes`. Only `pieces` below `floor` can.
fn shortage_bytes(pieces: &[(Height, u64)], floor: Height, free_bytes: u64) -> u64 {
    let removable_bytes: u64 = pieces.iter().filter(|(end, _)| *end <= floor).map(|(_, bytes)| bytes).sum();
    let can_go_on = free_bytes.saturating_add(removable_bytes) >= DISK_FREE_BYTES_MIN;
    if can_go_on { DISK_FREE_BYTES_PRUNED.saturating_sub(free_bytes).min(removable_bytes) } else { 0 }
}

/// The space that the blocks take.
struct Usage {
    /// The size of each run of blocks in bytes, by the height after its last one, in ascending order.
    pieces: Vec<(Height, u64)>,
    rows_bytes: u64,
    /// Free space that a low disk lacks.
    shortage_bytes: u64,
}

impl Usage {
    /// Returns the first block to keep, or `None` if all may stay.
    fn cut(&self, budget_bytes: u64) -> Option<Height> {
        let blocks_bytes: u64 = self.pieces.iter().map(|(_, bytes)| bytes).sum();
        let used_bytes = blocks_bytes.saturating_add(self.rows_bytes);
        let mut surplus_bytes = 0;
        if used_bytes > budget_bytes {
            let excess_bytes = used_bytes - budget_bytes + budget_bytes / SLACK_DIVISOR;
            surplus_bytes = (u128::from(excess_bytes) * u128::from(blocks_bytes)).div_ceil(u128::from(used_bytes));
        }
        // Deleting index rows does not shrink the ledger's file, so blocks alone must make up for a low disk.
        surplus_bytes = surplus_bytes.max(self.shortage_bytes.into());
        let mut cut = None;
        for (end, bytes) in &self.pieces {
            if surplus_bytes == 0 {
                break;
            }
            surplus_bytes = surplus_bytes.saturating_sub((*bytes).into());
            cut = Some(*end);
        }
        cut
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// Regression test: 1.9 GB of free space, and a start that was refused anyway, cost all but 12 epochs.
    #[test]
    fn a_disk_costs_blocks_only_near_its_limit_and_only_if_the_node_then_goes_on_d_24() {
        for seed in 0..2_000 {
            let mut rng = StdRng::seed_from_u64(seed);
            let pieces: Vec<(Height, u64)> = (1..40).map(|end| (Height(end), rng.random_range(1..9_000_000))).collect();
            let floor = Height(rng.random_range(0..40));
            let free_bytes = rng.random_range(0..2 * DISK_FREE_BYTES_PRUNED);
            let below = |cut: Height| pieces.iter().take(cut.0 as usize).map(|(_, bytes)| bytes).sum::<u64>();
            let shortage_bytes = shortage_bytes(&pieces, floor, free_bytes);
            match (Usage { pieces: pieces.clone(), rows_bytes: 0, shortage_bytes }).cut(u64::MAX) {
                Some(cut) => {
                    assert!(cut <= floor && free_bytes + below(cut) >= DISK_FREE_BYTES_MIN, "seed {seed}");
                    assert!(free_bytes + below(Height(cut.0 - 1)) < DISK_FREE_BYTES_PRUNED, "seed {seed}");
                }
                None => {
                    let is_in_vain = floor.0 == 0 || free_bytes + below(floor) < DISK_FREE_BYTES_MIN;
                    assert!(is_in_vain || free_bytes >= DISK_FREE_BYTES_PRUNED, "seed {seed}");
                }
            }
        }
    }

    #[test]
    fn a_cut_removes_enough_and_at_most_one_piece_more_d_24() {
        for seed in 0..2_000 {
            let mut rng = StdRng::seed_from_u64(seed);
            let pieces: Vec<(Height, u64)> =
                (1..=rng.random_range(1..40)).map(|end| (Height(end), rng.random_range(1..1_000_000))).collect();
            let sum_after = |cut: u64| pieces.iter().skip(cut as usize).map(|(_, bytes)| bytes).sum::<u64>();
            let rows_per_byte = rng.random_range(0..4);
            let shortage_bytes = if rng.random_bool(0.3) { rng.random_range(1..=sum_after(0)) } else { 0 };
            let usage = Usage { pieces: pieces.clone(), rows_bytes: rows_per_byte * sum_after(0), shortage_bytes };
            let budget = rng.random_range(1..100_000_000);
            let fits = |cut: u64, room: u64| {
                sum_after(cut) * (1 + rows_per_byte) <= room && sum_after(0) - sum_after(cut) >= shortage_bytes
            };
            match usage.cut(budget) {
                None => assert!(fits(0, budget), "seed {seed}"),
                Some(Height(cut)) => {
                    assert!(!fits(0, budget) && fits(cut, budget), "seed {seed}");
                    assert!(!fits(cut - 1, budget - budget / SLACK_DIVISOR), "seed {seed}");
                }
            }
        }
    }
}
