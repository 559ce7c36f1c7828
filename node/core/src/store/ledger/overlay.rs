//! The ledger as readers see it: layers of blocks above a snapshot of the last checkpoint.
//!
//! An overlay is immutable. A new block or checkpoint replaces it atomically, so no reader misses
//! an output or sees it twice (`SPEC.md` D-9).

use super::base::{Base, StoredEpoch};
use super::checkpoint::{Net, net_changes};
use super::layer::{Layer, OwnerChanges, first_change};
use super::summaries::Summary;
use super::tables::{Rank, decode, memo_key, place_key, place_of_key};
use crate::bounds::{LAYERS_MAX, ROWS_MAX};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::{Epoch, Height};

/// Layers above a snapshot.
#[derive(Debug)]
pub struct Overlay {
    /// Consecutive blocks, starting right after the snapshot.
    layers: Vec<Arc<Layer>>,
    base: Arc<Base>,
}

impl Overlay {
    pub fn new(base: Base) -> Self {
        Self { layers: Vec::new(), base: Arc::new(base) }
    }

    /// Returns this overlay with one more block.
    pub fn with(&self, layer: &Arc<Layer>) -> Self {
        let layers = self.layers.iter().chain([layer]).cloned().collect();
        Self { layers, base: Arc::clone(&self.base) }
    }

    /// Returns this overlay on a later snapshot, dropping the layers that the snapshot covers.
    pub(crate) fn rebased(&self, base: &Arc<Base>) -> Self {
        let (covered, layers): (Vec<_>, Vec<_>) =
            self.layers.iter().cloned().partition(|layer| layer.changes().height() <= base.height());
        base.totals.carry(&self.base.totals, &covered);
        Self { layers, base: Arc::clone(base) }
    }

    /// Returns the ledger after an earlier block, unless the checkpoint is later.
    pub fn at(&self, height: Height) -> Option<Self> {
        let layers: Vec<_> = self.layers.iter().filter(|layer| layer.changes().height() <= height).cloned().collect();
        let ledger = Self { layers, base: Arc::clone(&self.base) };
        (ledger.tip() == height).then_some(ledger)
    }

    /// Returns the ledger after the fewest layers that have `rows` rows, or after all.
    pub fn oldest(&self, rows: usize) -> Self {
        let mut missing = rows;
        let is_needed = |layer: &&Arc<Layer>| {
            let was_short = missing > 0;
            missing = missing.saturating_sub(layer.changes().rows());
            was_short
        };
        Self { layers: self.layers.iter().take_while(is_needed).cloned().collect(), base: Arc::clone(&self.base) }
    }

    /// Returns the size of the layers as a share of their limits, of which 1 makes the writer wait (D-10).
    pub fn fill(&self) -> f64 {
        (self.layers.len() as f64 / LAYERS_MAX as f64).max(self.rows() as f64 / ROWS_MAX as f64)
    }

    /// Returns the chain state after the last block.
    pub fn state(&self) -> &ChainState {
        self.layers.last().map_or_else(|| self.base.state(), |layer| &layer.changes().delta().state)
    }

    /// Returns all outputs, in order of outpoint.
    pub fn outputs(&self) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), redb::Error>>, redb::Error> {
        let mut base = self.base.outputs()?.peekable();
        let mut changes = net_changes(&self.layers).into_iter().peekable();
        Ok(std::iter::from_fn(move || {
            loop {
                let is_next = |(changed, _): &(&OutPoint, Net<'_>)| match base.peek() {
                    Some(Ok((outpoint, _))) => *changed <= outpoint,
                    Some(Err(_)) => false,
                    None => true,
                };
                match changes.next_if(is_next) {
                    Some((outpoint, Net::Made(utxo))) => return Some(Ok((*outpoint, *utxo))),
                    Some((_, Net::Spent(_))) => drop(base.next()),
                    None => return base.next(),
                }
            }
        }))
    }

    /// Returns the last checkpoint.
    pub fn base(&self) -> &Arc<Base> {
        &self.base
    }

    pub fn layers(&self) -> &[Arc<Layer>] {
        &self.layers
    }

    /// Returns the total number of rows in all layers.
    pub fn rows(&self) -> usize {
        self.layers.iter().map(|layer| layer.changes().rows()).sum()
    }

    /// Returns the height of the last block.
    pub fn tip(&self) -> Height {
        self.layers.last().map_or(self.base.height(), |layer| layer.changes().height())
    }

    pub fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, redb::Error> {
        match first_change(self.newest_first().map(|layer| layer.changes()), outpoint) {
            Some(output) => Ok(output),
            None => self.base.utxo(outpoint),
        }
    }

    pub fn place_of(&self, txid: &Txid) -> Result<Option<(Height, u32)>, redb::Error> {
        let place = |layer: &Arc<Layer>| Some((layer.changes().height(), layer.changes().position(txid)?));
        match self.newest_first().find_map(place) {
            Some(place) => Ok(Some(place)),
            None => self.base.place_of(txid),
        }
    }

    /// Returns the txid that begins with `start`, among those of the block at `height`.
    pub(crate) fn txid_from(&self, start: &[u8; 20], height: Height) -> Result<Option<Txid>, redb::Error> {
        match self.newest_first().find(|layer| layer.changes().height() == height) {
            Some(layer) => Ok(layer.changes().delta().txids.iter().find(|txid| txid.0.starts_with(start)).copied()),
            None => self.base.txid_from(start, height),
        }
    }

    pub fn height_of(&self, hash: &BlockHash) -> Result<Option<Height>, redb::Error> {
        match self.newest_first().find(|layer| layer.changes().delta().state.hash == *hash) {
            Some(layer) => Ok(Some(layer.changes().height())),
            None => self.base.height_of(hash),
        }
    }

    pub fn epoch(&self, epoch: Epoch) -> Result<Option<StoredEpoch>, redb::Error> {
        let states = self.newest_first().map(|layer| &layer.changes().delta().state);
        match states.chain([self.base.state()]).find(|state| state.epoch == epoch) {
            Some(state) => Ok(Some(state.into())),
            None => self.base.epoch(epoch),
        }
    }

    /// Returns up to `limit` outputs of an owner after `after`, in order of rank.
    pub fn utxos_of(
        &self,
        owner: &Owner,
        after: Option<Rank>,
        limit: usize,
    ) -> Result<Vec<(OutPoint, Utxo)>, redb::Error> {
        // Only layers with an entry for this owner create or spend its outputs, so the other layers can be skipped.
        let layers: Vec<_> =
            self.layers.iter().filter_map(|layer| Some((layer.changes(), layer.owner(owner)?))).collect();
        let is_changed_from = |at: usize, outpoint: &OutPoint| {
            layers.iter().skip(at).any(|(changes, _)| changes.output(outpoint).is_some())
        };
        let mut found = BTreeMap::new();
        for (at, (changes, OwnerChanges { created, .. })) in layers.iter().enumerate() {
            let start = after.map_or(0, |after| created.partition_point(|index| changes.rank(*index) <= after));
            let made = created.iter().skip(start).map(|index| changes.created(*index));
            let unspent = made.filter(|(outpoint, _)| !is_changed_from(at + 1, outpoint));
            found.extend(unspent.take(limit).map(|(outpoint, utxo)| (Rank::of(outpoint, &utxo), (outpoint, utxo))));
        }
        let mut from_base = 0;
        for output in self.base.utxos_of(owner, after)? {
            if from_base == limit {
                break;
            }
            let (outpoint, utxo) = output?;
            if !is_changed_from(0, &outpoint) {
                found.insert(Rank::of(outpoint, &utxo), (outpoint, utxo));
                from_base += 1;
            }
        }
        Ok(found.into_values().take(limit).collect())
    }

    /// Returns up to `limit` transactions of an owner below `before`, newest first.
    pub(crate) fn transactions_of(
        &self,
        owner: &Owner,
        before: Option<(Height, u32)>,
        limit: usize,
    ) -> Result<Vec<(Height, u32, Txid)>, redb::Error> {
        let before_bound = before.map_or(Bound::Unbounded, Bound::Excluded);
        let is_before =
            |place: (Height, u32)| std::ops::RangeBounds::contains(&(Bound::Unbounded, before_bound), &place);
        let from_layers = self.newest_first().flat_map(|layer| {
            let height = layer.changes().height();
            let owned = layer.owner(owner).map_or(&[][..], |changes| &changes.transactions);
            owned.iter().rev().map(move |(position, txid)| (height, *position, *txid))
        });
        let mut found: Vec<_> =
            from_layers.filter(|(height, position, _)| is_before((*height, *position))).take(limit).collect();
        let rest = limit - found.len();
        for entry in self.base.transactions_of(owner, before)?.take(rest) {
            found.push(entry?);
        }
        Ok(found)
    }

    /// Returns up to `limit` transactions of an owner with a memo, from height `lowest` to below
    /// `before`, newest first. The index must be complete (D-29).
    pub(crate) fn transactions_with_memo(
        &self,
        owner: &Owner,
        memo: &[u8],
        lowest: Height,
        before: Option<(Height, u32)>,
        limit: usize,
    ) -> Result<Vec<(Height, u32, Txid)>, redb::Error> {
        let (height, position) = before.unwrap_or((Height(u64::MAX), u32::MAX));
        let (start, end) = (memo_key(owner, memo, lowest, 0), memo_key(owner, memo, height, position));
        let from_layers = self.newest_first().flat_map(|layer| {
            let keys = layer.memo_keys();
            let (below, _) = keys.split_at(keys.partition_point(|key| *key < end));
            below.iter().rev().take_while(|key| **key >= start).map(|key| Ok(place_of_key(key)))
        });
        let mut found = Vec::new();
        for place in from_layers.chain(self.base.memo_places(&start..&end)?) {
            if found.len() == limit {
                break;
            }
            let (height, position) = place?;
            // Skip transactions that are not in the owner's payment history. The memo index also lists those that the
            // owner signed only to consent to a bond (L-7), and those in the block that came with a snapshot.
            found.extend(self.transaction_of(owner, height, position)?.map(|txid| (height, position, txid)));
        }
        Ok(found)
    }

    /// Returns the transaction at a place in the chain, if it involves `owner`.
    fn transaction_of(&self, owner: &Owner, height: Height, position: u32) -> Result<Option<Txid>, redb::Error> {
        let Some(layer) = self.layers.iter().find(|layer| layer.changes().height() == height) else {
            return self.base.transaction_of(owner, height, position);
        };
        let owned = layer.owner(owner).map_or(&[][..], |changes| &changes.transactions);
        let at = owned.binary_search_by_key(&position, |(position, _)| *position).ok();
        Ok(at.and_then(|at| owned.get(at)).map(|(_, txid)| *txid))
    }

    /// Returns the summary of a transaction, unless an earlier program has indexed its block.
    pub(in crate::store) fn summary(&self, height: Height, position: u32) -> Result<Option<Summary>, redb::Error> {
        match self.layers.iter().find(|layer| layer.changes().height() == height) {
            Some(layer) => layer.summaries().get(&place_key(height, position)).map(decode).transpose(),
            None => self.base.summary(height, position),
        }
    }

    /// Visits owners as [`Base::visit_active`] does, also in the layers.
    pub(in crate::store) fn visit_active(
        &self,
        from: Height,
        visit: &mut dyn FnMut(Owner) -> bool,
    ) -> Result<bool, redb::Error> {
        let recent = self.layers.iter().filter(|layer| layer.changes().height() >= from);
        Ok(self.base.visit_active(from, visit)?
            && recent.flat_map(|layer| layer.owners()).all(|(owner, _)| visit(*owner)))
    }

    pub fn next_block_of(&self, owner: &Owner, from: Height) -> Result<Option<Height>, redb::Error> {
        if let Some(height) = self.base.next_block_of(owner, from)? {
            return Ok(Some(height));
        }
        let concerns = |layer: &&Arc<Layer>| layer.changes().height() >= from && layer.owner(owner).is_some();
        Ok(self.layers.iter().find(concerns).map(|layer| layer.changes().height()))
    }

    fn newest_first(&self) -> impl Iterator<Item = &Arc<Layer>> {
        self.layers.iter().rev()
    }
}
