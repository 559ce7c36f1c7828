//! The ledger as of one checkpoint, read through one transaction of the database.

use super::index::{Order, View};
use super::summaries::Summary;
use super::tables::{
    self, BLOCK_HASHES, EPOCHS, MEMOS, META_BEGIN, META_COMMIT, META_EARLIER, META_FIRST_RULES, META_MEMOS, META_PATH,
    META_SPARSE, META_STATE, META_SUMMARIES, META_UNDO, OWNER_TRANSACTIONS, OWNER_UTXOS, Place, Rank, SUMMARIES,
    TRANSACTIONS, UTXOS, VALIDATOR_SETS, outpoint_key, outpoint_of, owner_key, owner_transaction_key, place_key,
    place_of_key,
};
use super::totals::{Total, Totals};
use super::undo::Undo;
use crate::store::blocks::{BlockFiles, BlockStore, Heights};
use crate::store::database::schema::{META, rules_after};
use crate::store::{StoreError, StoreFile};
use redb::{Database, ReadOnlyTable, ReadableDatabase};
use std::fmt;
use std::ops::{Bound, Range};
use std::sync::{Arc, OnceLock};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::Commit;
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::SignedHeader;
use timecoin_protocol::validator::{Epoch, Height, ValidatorSet};

/// The first height of an epoch, and its validators.
#[derive(Clone, Debug)]
pub struct StoredEpoch {
    /// Height of its first block, which may not exist yet.
    pub first: Height,
    /// The validators that vote in it.
    pub validators: Arc<ValidatorSet>,
}

impl From<&ChainState> for StoredEpoch {
    fn from(state: &ChainState) -> Self {
        Self { first: state.epoch_start, validators: Arc::clone(&state.validators) }
    }
}

/// Consecutive blocks that were kept when a snapshot replaced the outputs (D-28).
#[derive(Clone, Debug, Encode, Decode)]
pub struct EarlierRun {
    /// The header path from the genesis validators to its first block; empty for block 1.
    pub path: Vec<SignedHeader>,
    /// Height of its last block.
    pub last: Height,
}

/// Returns the height of the block to which a stored path leads.
pub(crate) fn first_of(path: &[SignedHeader]) -> Height {
    path.last().map_or(Height(1), |last| last.header.height)
}

fn height_in(meta: &ReadOnlyTable<&'static str, &'static [u8]>, key: &str) -> Result<Height, redb::Error> {
    let height = meta.get(key)?;
    let bytes = height.as_ref().and_then(|height| height.value().first_chunk());
    Ok(Height(bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))))
}

/// An immutable view of the tables, unaffected by later writes.
pub struct Base {
    state: ChainState,
    begin: Height,
    pub(in crate::store) totals: Totals,
    /// Cached, because the path that holds it can be long.
    first_block_ms: OnceLock<Option<u64>>,
    meta: ReadOnlyTable<&'static str, &'static [u8]>,
    pub utxos: View<36, &'static [u8]>,
    pub owner_utxos: View<64, &'static [u8]>,
    pub transactions: View<32, Place>,
    pub owner_transactions: View<32, &'static [u8; 32]>,
    pub memos: View<32, ()>,
    pub summaries: View<12, &'static [u8]>,
    pub block_hashes: View<32, u64>,
    epochs: ReadOnlyTable<u64, (u64, &'static [u8; 32])>,
    validator_sets: ReadOnlyTable<&'static [u8; 32], &'static [u8]>,
}

impl Base {
    /// Opens the last checkpoint. It shares the filters that an `earlier` one of the same open database has read.
    pub fn open(database: &Database, earlier: Option<&Self>) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        let meta = transaction.open_table(META)?;
        let state = meta.get(META_STATE)?.ok_or_else(|| redb::Error::Corrupted("it has no checkpoint".to_owned()))?;
        let state = tables::decode(state.value())?;
        Ok(Self {
            state,
            begin: height_in(&meta, META_BEGIN)?,
            totals: Totals::default(),
            first_block_ms: OnceLock::new(),
            meta,
            utxos: View::open(&transaction, UTXOS, earlier.map(|base| &base.utxos))?,
            owner_utxos: View::open(&transaction, OWNER_UTXOS, earlier.map(|base| &base.owner_utxos))?,
            transactions: View::open(&transaction, TRANSACTIONS, earlier.map(|base| &base.transactions))?,
            owner_transactions: View::open(
                &transaction,
                OWNER_TRANSACTIONS,
                earlier.map(|base| &base.owner_transactions),
            )?,
            memos: View::open_or_empty(&transaction, MEMOS, earlier.map(|base| &base.memos))?,
            summaries: View::open_or_empty(&transaction, SUMMARIES, None)?,
            block_hashes: View::open(&transaction, BLOCK_HASHES, None)?,
            epochs: transaction.open_table(EPOCHS)?,
            validator_sets: transaction.open_table(VALIDATOR_SETS)?,
        })
    }

    /// Returns the chain state at the checkpoint.
    pub fn state(&self) -> &ChainState {
        &self.state
    }

    /// Opens the last checkpoint for reading.
    pub fn of(database: &Database) -> Result<Self, StoreError> {
        StoreFile::Ledger.read(|| Self::open(database, None))
    }

    fn value<T: Encode + Decode<()>>(&self, key: &str) -> Result<Option<T>, redb::Error> {
        self.meta.get(key)?.map(|value| tables::decode(value.value())).transpose()
    }

    /// Returns the header path from the genesis validators to the block from which on all are kept.
    /// Empty if that is block 1.
    pub fn path(&self) -> Result<Vec<SignedHeader>, redb::Error> {
        Ok(self.value(META_PATH)?.unwrap_or_default())
    }

    /// Returns the header path to the first block of the run that contains `height`.
    pub(crate) fn path_below(&self, height: Height) -> Result<Vec<SignedHeader>, redb::Error> {
        match self.earlier()?.into_iter().find(|run| height <= run.last) {
            Some(run) => Ok(run.path),
            None => self.path(),
        }
    }

    /// Returns the runs of blocks from before snapshots, in ascending order.
    pub fn earlier(&self) -> Result<Vec<EarlierRun>, redb::Error> {
        Ok(self.value(META_EARLIER)?.unwrap_or_default())
    }

    /// Returns the height from which on all blocks are kept.
    pub fn first_block(&self) -> Result<Height, redb::Error> {
        Ok(first_of(&self.path()?))
    }

    /// Returns the time of the block to which the [path](Self::path) leads, unless that is empty.
    pub fn first_block_ms(&self) -> Result<Option<u64>, redb::Error> {
        if let Some(time_ms) = self.first_block_ms.get() {
            return Ok(*time_ms);
        }
        let time_ms = self.path()?.last().map(|last| last.header.time_ms);
        Ok(*self.first_block_ms.get_or_init(|| time_ms))
    }

    /// Estimates the size of the index rows that pruning removes with their blocks, in bytes.
    pub(crate) fn block_rows_bytes(&self) -> u64 {
        // Multiply each table's rows by its key and value sizes. A typical payment's summary has 80 bytes.
        let content_bytes = self.transactions.rows * (32 + 12)
            + self.owner_transactions.rows * (32 + 32)
            + self.memos.rows * 32
            + self.summaries.rows * (12 + 80)
            + self.block_hashes.rows * (32 + 8);
        // Pages are about two thirds full: those of a B-tree anyway, and those of runs once pruning has thinned them.
        content_bytes * 3 / 2
    }

    /// Returns the height up to which the table `memos` is complete.
    pub(crate) fn memos_end(&self) -> Result<Height, redb::Error> {
        height_in(&self.meta, META_MEMOS)
    }

    /// Returns the height after which the indexes know of every payment, if only by a marker. It is that of the last
    /// snapshot that this ledger took, or of the last marker that pruning has removed, or 0 (D-24).
    pub fn begin(&self) -> Height {
        self.begin
    }

    /// Returns the undo data of the checkpoint's block, if it has any.
    pub(crate) fn undo(&self) -> Result<Option<Undo>, redb::Error> {
        // Ignore undo data that belongs to another block. An earlier release, or the loading of a snapshot, changes the
        // ledger's height without updating this row.
        Ok(self.value::<Undo>(META_UNDO)?.filter(|undo| undo.state.height.next() == self.height()))
    }

    /// Returns whether pruning has left most of the file unused.
    pub(crate) fn is_sparse(&self) -> Result<bool, redb::Error> {
        Ok(self.meta.get(META_SPARSE)?.is_some())
    }

    /// Returns the heights of the [earlier](Self::earlier) runs. Version 0.2.0 prunes a run, but leaves
    /// it in that list. Unlike a damaged block, a pruned one has also lost its index row.
    pub fn earlier_blocks(&self, files: &BlockFiles) -> Result<Heights, StoreError> {
        let mut heights = Heights::default();
        for run in StoreFile::Ledger.read(|| self.earlier())? {
            let first = first_of(&run.path);
            // A range of blocks was pruned if its first block is gone and its second is not indexed. The first block's
            // index row would prove nothing: a block that came with a snapshot never has one.
            let is_pruned = matches!(files.read(first), Ok(None))
                && !StoreFile::Ledger.read(|| self.is_indexed(first.next().min(run.last)))?;
            if !is_pruned {
                heights.insert(first..=run.last);
            }
        }
        Ok(heights)
    }

    /// Returns whether the hash of a block is known. May read the whole table.
    fn is_indexed(&self, height: Height) -> Result<bool, redb::Error> {
        for row in self.block_hashes.all()? {
            if row?.1.value() == height.0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the blocks that belong to this ledger, up to `tip`.
    pub fn blocks(&self, files: BlockFiles, tip: Height) -> Result<Arc<BlockStore>, StoreError> {
        let first = StoreFile::Ledger.read(|| self.first_block())?;
        let earlier = self.earlier_blocks(&files)?;
        Ok(Arc::new(BlockStore::new(files, earlier, first, tip)))
    }

    /// Returns the state at the checkpoint with its rules, and the commit of its block. Both come
    /// from that block, or from the ledger's copy if the block is damaged. Another block at that
    /// height means that the files do not belong together (D-8).
    pub fn resume(&self, blocks: &BlockStore) -> Result<(ChainState, Option<Commit>), StoreError> {
        let state = &self.state;
        if state.height.0 == 0 {
            let number = StoreFile::Ledger.read(|| self.value(META_FIRST_RULES))?;
            let rules = number.map_or(Some(RuleSet::FIRST), RuleSet::new);
            let rules = rules.ok_or_else(|| StoreFile::Ledger.corrupt("its first rule set is unknown"))?;
            return Ok((ChainState { rules, ..state.clone() }, None));
        }
        let (commit, rules) = match blocks.block(state.height) {
            Ok(Some(block)) if block.block.header.hash() == state.hash => (block.commit.clone(), rules_after(&block)?),
            Ok(_) => return Err(self.block_gone()),
            Err(error) if error.damaged().is_none() => return Err(error),
            Err(error) => {
                let saved = StoreFile::Ledger.read(|| self.value::<(Commit, u32)>(META_COMMIT))?;
                let saved = saved.filter(|(commit, _)| commit.block == state.hash);
                let saved = saved.and_then(|(commit, rules)| Some((commit, RuleSet::new(rules)?)));
                saved.ok_or_else(|| StoreFile::Ledger.corrupt(format!("it needs its last block: {error}")))?
            }
        };
        Ok((ChainState { rules, ..state.clone() }, Some(commit)))
    }

    /// Returns the error for blocks that do not belong to this ledger.
    pub(crate) fn block_gone(&self) -> StoreError {
        StoreFile::Blocks.corrupt(format!(
            "it does not have block {} ({}), which ledger.redb was built from: \
             the files are from different points in time",
            self.state.height, self.state.hash
        ))
    }

    /// Returns the height of the checkpoint.
    pub fn height(&self) -> Height {
        self.state.height
    }

    /// Returns all outputs, in order of outpoint.
    pub fn outputs(&self) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), redb::Error>>, redb::Error> {
        Ok(self.utxos.all()?.map(|row| {
            let (key, utxo) = row?;
            Ok((tables::outpoint(&key), tables::utxo(utxo.value())?))
        }))
    }

    pub fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, redb::Error> {
        self.utxos.get(&outpoint_key(outpoint))?.map(|bytes| tables::utxo(bytes.value())).transpose()
    }

    pub fn place_of(&self, txid: &Txid) -> Result<Option<(Height, u32)>, redb::Error> {
        let place = self.transactions.get(&txid.0)?.map(|place| place.value());
        Ok(place.map(|(height, position)| (Height(height), position)))
    }

    /// Returns the txid that begins with `start`, among those of the block at `height`.
    pub(crate) fn txid_from(&self, start: &[u8; 20], height: Height) -> Result<Option<Txid>, redb::Error> {
        let [first, last] = [0, u8::MAX].map(|rest| std::array::from_fn(|at| start.get(at).copied().unwrap_or(rest)));
        for row in self.transactions.range((Bound::Included(&first), Bound::Included(&last)), Order::Ascending)? {
            let (txid, place) = row?;
            if place.value().0 == height.0 {
                return Ok(Some(Txid(txid)));
            }
        }
        Ok(None)
    }

    pub fn height_of(&self, hash: &BlockHash) -> Result<Option<Height>, redb::Error> {
        Ok(self.block_hashes.get(&hash.0)?.map(|height| Height(height.value())))
    }

    pub fn epoch(&self, epoch: Epoch) -> Result<Option<StoredEpoch>, redb::Error> {
        let Some(row) = self.epochs.get(epoch.0)? else { return Ok(None) };
        let (first, hash) = row.value();
        let set = self.validator_sets.get(hash)?;
        let set = set.ok_or_else(|| redb::Error::Corrupted(format!("it lacks the validators of epoch {epoch}")))?;
        Ok(Some(StoredEpoch { first: Height(first), validators: Arc::new(tables::decode(set.value())?) }))
    }

    /// Returns the outputs of an owner after `after`, in order of rank.
    pub fn utxos_of(
        &self,
        owner: &Owner,
        after: Option<Rank>,
    ) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), redb::Error>>, redb::Error> {
        let first = owner_key(owner, &Rank::new(Amount(u64::MAX), OutPoint { txid: Txid([0; 32]), index: 0 }));
        let last = owner_key(owner, &Rank::new(Amount(0), OutPoint { txid: Txid([u8::MAX; 32]), index: u32::MAX }));
        let after = after.map(|rank| owner_key(owner, &rank));
        let start = after.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
        let rows = self.owner_utxos.range((start, Bound::Included(&last)), Order::Ascending)?;
        Ok(rows.map(|row| {
            let (key, utxo) = row?;
            Ok((outpoint_of(&key), tables::decode(utxo.value())?))
        }))
    }

    /// Returns the number and sum of an owner's outputs.
    pub(in crate::store) fn total_of(&self, owner: &Owner) -> Result<Total, redb::Error> {
        if let Some(total) = self.totals.get(owner) {
            return Ok(total);
        }
        let mut total = Total::default();
        for row in self.utxos_of(owner, None)? {
            total = total.plus(Total::of(&row?.1));
        }
        self.totals.remember(*owner, total);
        Ok(total)
    }

    /// Returns the first height at or above `from` with a transaction that involves `owner`.
    pub fn next_block_of(&self, owner: &Owner, from: Height) -> Result<Option<Height>, redb::Error> {
        let (first, last) =
            (owner_transaction_key(owner, from, 0), owner_transaction_key(owner, Height(u64::MAX), u32::MAX));
        let keys = (Bound::Included(&first), Bound::Included(&last));
        let row = self.owner_transactions.range(keys, Order::Ascending)?.next().transpose()?;
        Ok(row.map(|(key, _)| place_of_key(&key).0))
    }

    /// Returns the transactions of an owner below `before`, newest first.
    pub(crate) fn transactions_of(
        &self,
        owner: &Owner,
        before: Option<(Height, u32)>,
    ) -> Result<impl Iterator<Item = Result<(Height, u32, Txid), redb::Error>>, redb::Error> {
        let first = owner_transaction_key(owner, Height(0), 0);
        let last = owner_transaction_key(owner, Height(u64::MAX), u32::MAX);
        let before = before.map(|(height, position)| owner_transaction_key(owner, height, position));
        let end = before.as_ref().map_or(Bound::Included(&last), Bound::Excluded);
        let rows = self.owner_transactions.range((Bound::Included(&first), end), Order::Descending)?;
        Ok(rows.map(|row| {
            let (key, txid) = row?;
            let (height, position) = place_of_key(&key);
            Ok((height, position, Txid(*txid.value())))
        }))
    }

    /// Returns the transaction at a place in the chain, if it involves `owner`.
    pub(crate) fn transaction_of(
        &self,
        owner: &Owner,
        height: Height,
        position: u32,
    ) -> Result<Option<Txid>, redb::Error> {
        let row = self.owner_transactions.get(&owner_transaction_key(owner, height, position))?;
        Ok(row.map(|txid| Txid(*txid.value())))
    }

    pub(in crate::store) fn summary(&self, height: Height, position: u32) -> Result<Option<Summary>, redb::Error> {
        self.summaries.get(&place_key(height, position))?.map(|row| tables::decode(row.value())).transpose()
    }

    /// Visits the owners of each transaction from the block `from` on, while `visit` returns `true`. Returns whether it
    /// has visited all.
    pub(super) fn visit_active(&self, from: Height, visit: &mut dyn FnMut(Owner) -> bool) -> Result<bool, redb::Error> {
        let run: Option<(Height, Height)> = self.value(META_SUMMARIES)?;
        if from <= self.height() && !run.is_some_and(|(first, last)| first <= from && last == self.height()) {
            return Ok(false);
        }
        for row in self.summaries.range((Bound::Included(&place_key(from, 0)), Bound::Unbounded), Order::Ascending)? {
            let summary: Summary = tables::decode(row?.1.value())?;
            if !summary.flows.iter().all(|flow| visit(flow.owner)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the table `memos` has a key.
    pub(crate) fn has_memo_key(&self, key: &[u8; 32]) -> Result<bool, redb::Error> {
        Ok(self.memos.get(key)?.is_some())
    }

    /// Returns the heights and positions in a range of the table `memos`, newest first.
    pub(crate) fn memo_places(
        &self,
        keys: Range<&[u8; 32]>,
    ) -> Result<impl Iterator<Item = Result<(Height, u32), redb::Error>>, redb::Error> {
        let rows = self.memos.range((Bound::Included(keys.start), Bound::Excluded(keys.end)), Order::Descending)?;
        Ok(rows.map(|row| Ok(place_of_key(&row?.0))))
    }
}

impl fmt::Debug for Base {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Base").field("height", &self.height()).finish_non_exhaustive()
    }
}
