//! Removes the index rows of pruned blocks (`SPEC.md` D-24).
//!
//! Removing a block's rows by their keys would cost a page for each. Every row names its height, so a *sweep* reads each
//! index in order instead, and the rows that go share pages. Such rows are still true, and readers know which blocks
//! are gone. So a sweep can wait until it pays, and can be interrupted anywhere.
//!
//! Each owner's last pruned row stays in the history as a *marker*. Without it, a replay of the owner's payments from an
//! earlier block would look complete. When the markers are too many, the ledger gives up the oldest blocks as one from a
//! snapshot has, by raising `begin`. It then refuses every such replay that starts there, and needs no marker to know.

use super::base::Base;
use super::index::{self, Order, View};
use super::published::Published;
use super::tables::{META_BEGIN, META_SPARSE, place_key, place_of_key};
use crate::store::database::schema::META;
use crate::store::{StoreError, StoreFile};
use redb::Value;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use timecoin_protocol::validator::Height;

/// Number of kept blocks for each pruned one whose rows may wait. It bounds the rows that sweeps read for each they remove.
const KEPT_PER_WAITING: u64 = 16;
/// Number of markers that any ledger may keep, about 1.5 MB. A larger one keeps as many as it has unspent outputs.
const MARKERS_MIN: u64 = 16_384;
/// Number of ranges of heights in which markers are counted.
const MARKER_RANGES: u64 = 4_096;
/// Number of rows that one read transaction visits. No page that is freed meanwhile can be used again.
const READ_ROWS: usize = 262_144;
/// Number of rows that one write removes.
const ERASED_ROWS: usize = 8 * PRUNED_TRANSACTIONS;
/// Size of a batch in which pruning removes index rows, in transactions of eight rows. Checkpoints wait meanwhile.
const PRUNED_TRANSACTIONS: usize = 4_096;

/// Removes the rows of the blocks below `first`, if they are worth it.
pub fn sweep(published: &Published, first: Height, stopped: &AtomicBool) -> Result<(), StoreError> {
    sweep_if(published, first, stopped, |waiting, kept| waiting * KEPT_PER_WAITING >= kept)
}

/// Removes the rows of the blocks below `first`, however few those blocks are.
pub(crate) fn sweep_waiting(published: &Published, first: Height, stopped: &AtomicBool) -> Result<(), StoreError> {
    sweep_if(published, first, stopped, |_, _| true)
}

/// Sweeps if any rows wait, and `is_due` for the numbers of the waiting and of the kept blocks.
fn sweep_if(
    published: &Published,
    first: Height,
    stopped: &AtomicBool,
    is_due: fn(u64, u64) -> bool,
) -> Result<(), StoreError> {
    let (kept, waiting, markers_max) = {
        let ledger = published.overlay();
        let base = ledger.base();
        let kept = base.height().next().0.saturating_sub(first.max(base.begin().next()).0);
        (kept, base.block_hashes.rows.saturating_sub(kept), base.state().utxo_count.max(MARKERS_MIN))
    };
    if waiting == 0 || !is_due(waiting, kept) {
        return Ok(());
    }
    // redb reuses freed pages, so ask the next start to compact the file only if most of the rows are removed.
    if waiting > kept {
        write_meta(published, META_SPARSE, &[])?;
    }
    let sweep = Sweep { published, first, stopped };
    sweep.index(|base| &base.summaries, Some(place_key(first, 0)), |_, _| true)?;
    sweep.index(|base| &base.transactions, None, |_, (height, _)| height < first.0)?;
    sweep.index(|base| &base.memos, None, |key, ()| place_of_key(key).0 < first)?;
    let markers = sweep.history()?;
    if let Some(begin) = last_to_forget(&markers, markers_max) {
        write_meta(published, META_BEGIN, &begin.0.to_le_bytes())?;
        sweep.history()?;
    }
    // Delete the block hashes last. Surplus rows in that table are what triggers this cleanup, so it will run again if
    // it is interrupted before this point.
    sweep.index(|base| &base.block_hashes, None, |_, height| height < first.0)
}

fn write_meta(published: &Published, key: &str, value: &[u8]) -> Result<(), StoreError> {
    published.change(|write| Ok(write.open_table(META)?.insert(key, value).map(drop)?))
}

/// Returns the height up to which markers must go, if any. Half of the limit stays, so that the next sweeps need no
/// second pass.
fn last_to_forget(markers: &BTreeMap<Height, u64>, max: u64) -> Option<Height> {
    if markers.values().sum::<u64>() <= max {
        return None;
    }
    let mut later = 0;
    markers.iter().rev().find_map(|(last, count)| {
        later += count;
        (later > max / 2).then_some(*last)
    })
}

struct Sweep<'a> {
    published: &'a Published,
    /// The first block that is kept.
    first: Height,
    stopped: &'a AtomicBool,
}

impl Sweep<'_> {
    /// Sweeps the history. Returns the number of markers in each range of heights, by the range's last height.
    fn history(&self) -> Result<BTreeMap<Height, u64>, StoreError> {
        let begin = self.published.overlay().base().begin();
        let range_blocks = self.first.0.saturating_sub(begin.0) / MARKER_RANGES + 1;
        let mut markers = BTreeMap::new();
        let mut marked_owner = None;
        let mut is_obsolete = |key: &[u8; 32]| {
            let (height, _) = place_of_key(key);
            let owner = key.first_chunk::<20>().copied();
            if height >= self.first {
                return false;
            }
            if height <= begin || owner == marked_owner {
                return true;
            }
            marked_owner = owner;
            let last = height.0.next_multiple_of(range_blocks).min(self.first.0 - 1);
            *markers.entry(Height(last)).or_default() += 1;
            false
        };
        self.index(|base| &base.owner_transactions, None, |key, _| is_obsolete(key))?;
        Ok(markers)
    }

    /// Visits the rows of an index below the key `end`, in descending order, and removes the obsolete ones.
    fn index<const N: usize, V: Value + 'static>(
        &self,
        view_of: fn(&Base) -> &View<N, V>,
        mut end: Option<[u8; N]>,
        mut is_obsolete: impl FnMut(&[u8; N], V::SelfType<'_>) -> bool,
    ) -> Result<(), StoreError> {
        let mut is_done = false;
        while !is_done && !self.stopped.load(Ordering::Relaxed) {
            let base = Arc::clone(self.published.overlay().base());
            let index = view_of(&base).index;
            let mut obsolete = Vec::new();
            is_done = StoreFile::Ledger.read(|| {
                let keys = (Bound::Unbounded, end.as_ref().map_or(Bound::Unbounded, Bound::Excluded));
                for (count, row) in view_of(&base).range(keys, Order::Descending)?.enumerate() {
                    if count == READ_ROWS || obsolete.len() == ERASED_ROWS {
                        return Ok(false);
                    }
                    let (key, value) = row?;
                    if is_obsolete(&key, value.value()) {
                        obsolete.push(key);
                    }
                    end = Some(key);
                }
                Ok::<_, redb::Error>(true)
            })?;
            drop(base);
            if !obsolete.is_empty() {
                self.published.change(|write| index::erase(write, index, obsolete))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::database::DatabaseFile;
    use crate::store::ledger::checkpoint::write_genesis;
    use crate::store::ledger::index::Batch;
    use crate::store::ledger::tables::{BLOCK_HASHES, OWNER_TRANSACTIONS, owner_transaction_key};
    use redb::backends::InMemoryBackend;
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::ledger::{ChainState, genesis_state};
    use timecoin_testkit::{bond, devnet, key};

    const BLOCKS: u64 = 100;
    /// Number of new owners in each block. Each is paid there, and in the next block.
    const OWNERS: u64 = 200;

    fn owner(height: u64, number: u64) -> Owner {
        Owner(*blake3::hash(&(height * OWNERS + number).to_le_bytes()).as_bytes().first_chunk().unwrap())
    }

    fn ledger() -> Published {
        let genesis = devnet("sweep", 60, [bond(key(1, 0).public(), BOND_UNITS_MIN)]);
        let state = ChainState { height: Height(BLOCKS), ..genesis_state(&genesis).unwrap() };
        let database = DatabaseFile::on(StoreFile::Ledger, InMemoryBackend::new()).unwrap();
        write_genesis(&database, &genesis, &state).unwrap();
        let base = Base::of(&database).unwrap();
        let published = Published::new(database, base);
        let written = published.change(|write| {
            (1..=BLOCKS).try_for_each(|height| {
                write.open_table(BLOCK_HASHES)?.insert(&[height as u8; 32], height)?;
                let mut batch = Batch::default();
                for (number, at) in (0..OWNERS).flat_map(|number| [(number, height), (number, height + 1)]) {
                    batch.push(owner_transaction_key(&owner(height, number), Height(at), 1), &[0; 32]);
                }
                index::insert(write, OWNER_TRANSACTIONS, batch)
            })
        });
        written.map(|()| published).unwrap()
    }

    #[test]
    #[ignore = "in the full tier"]
    fn markers_are_bounded_and_no_payment_after_begin_is_forgotten_d_24() {
        let published = ledger();
        for (first, is_over_limit) in [(50, false), (95, true)] {
            sweep(&published, Height(first), &AtomicBool::new(false)).unwrap();
            let base = Arc::clone(published.overlay().base());
            let begin = base.begin().0;
            assert!((begin > 0) == is_over_limit && begin + 30 < first, "{begin}");
            let kept_rows = (2 * (BLOCKS - first) + 3) * OWNERS;
            let markers = base.owner_transactions.rows - kept_rows;
            assert!(markers <= MARKERS_MIN && markers <= (first - begin) * OWNERS, "{markers}");
            assert_eq!(base.block_hashes.rows, BLOCKS + 1 - first);
            for height in begin.max(1)..=BLOCKS {
                let next = base.next_block_of(&owner(height, 7), Height(height + 1)).unwrap();
                assert_eq!(next, Some(Height(height + 1)));
            }
        }
    }
}
