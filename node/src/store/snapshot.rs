//! The ledger as of one checkpoint, read through one transaction of the database.

use super::tables::{
    self, BLOCK_HASHES, EPOCHS, HISTORY, META, META_BEGIN, META_PATH, META_STATE, OWNER_UTXOS, Rank, TRANSACTIONS,
    UTXOS, VALIDATOR_SETS, history_key, history_position, outpoint_key, outpoint_of, owner_key,
};
use super::totals::{Total, Totals};
use redb::{Database, ReadOnlyTable, ReadableDatabase};
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::ledger::ChainState;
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

/// An immutable view of the tables, unaffected by later writes.
pub struct Snapshot {
    state: ChainState,
    pub(super) totals: Totals,
    meta: ReadOnlyTable<&'static str, &'static [u8]>,
    utxos: ReadOnlyTable<&'static [u8; 36], &'static [u8]>,
    owner_utxos: ReadOnlyTable<&'static [u8; 64], &'static [u8]>,
    transactions: ReadOnlyTable<&'static [u8; 32], (u64, u32)>,
    history: ReadOnlyTable<&'static [u8; 32], &'static [u8; 32]>,
    block_hashes: ReadOnlyTable<&'static [u8; 32], u64>,
    epochs: ReadOnlyTable<u64, (u64, &'static [u8; 32])>,
    validator_sets: ReadOnlyTable<&'static [u8; 32], &'static [u8]>,
}

impl Snapshot {
    /// Opens the last checkpoint.
    pub fn open(database: &Database) -> Result<Self, redb::Error> {
        let transaction = database.begin_read()?;
        let meta = transaction.open_table(META)?;
        let state = meta.get(META_STATE)?.ok_or_else(|| redb::Error::Corrupted("it has no checkpoint".to_owned()))?;
        let state = tables::decode(state.value())?;
        Ok(Self {
            state,
            totals: Totals::default(),
            meta,
            utxos: transaction.open_table(UTXOS)?,
            owner_utxos: transaction.open_table(OWNER_UTXOS)?,
            transactions: transaction.open_table(TRANSACTIONS)?,
            history: transaction.open_table(HISTORY)?,
            block_hashes: transaction.open_table(BLOCK_HASHES)?,
            epochs: transaction.open_table(EPOCHS)?,
            validator_sets: transaction.open_table(VALIDATOR_SETS)?,
        })
    }

    /// Returns the chain state at the checkpoint.
    pub fn state(&self) -> &ChainState {
        &self.state
    }

    /// Returns the header path from the genesis validators to the first stored block. Empty if all
    /// blocks are stored.
    pub fn path(&self) -> Result<Vec<SignedHeader>, redb::Error> {
        self.meta.get(META_PATH)?.map_or(Ok(Vec::new()), |path| tables::decode(path.value()))
    }

    /// Returns the height of the first stored block.
    pub fn first_block(&self) -> Result<Height, redb::Error> {
        Ok(self.path()?.last().map_or(Height(1), |last| last.header.height))
    }

    /// Returns the height of the snapshot that this ledger started from, or 0. The indexes cover
    /// later blocks, unless pruned.
    pub fn begin(&self) -> Result<Height, redb::Error> {
        let begin = self.meta.get(META_BEGIN)?;
        let bytes = begin.as_ref().and_then(|height| height.value().first_chunk());
        Ok(Height(bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes))))
    }

    /// Returns the height of the checkpoint.
    pub fn height(&self) -> Height {
        self.state.height
    }

    /// Returns all outputs, in order of outpoint.
    pub fn outputs(&self) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), redb::Error>>, redb::Error> {
        let rows = self.utxos.range::<&[u8; 36]>(..)?;
        Ok(rows.map(|row| {
            let (key, utxo) = row?;
            Ok((tables::outpoint(key.value()), tables::decode(utxo.value())?))
        }))
    }

    pub fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, redb::Error> {
        self.utxos.get(&outpoint_key(outpoint))?.map(|bytes| tables::decode(bytes.value())).transpose()
    }

    pub fn place_of(&self, txid: &Txid) -> Result<Option<(Height, u32)>, redb::Error> {
        let place = self.transactions.get(&txid.0)?.map(|place| place.value());
        Ok(place.map(|(height, position)| (Height(height), position)))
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
        let rows = self.owner_utxos.range::<&[u8; 64]>((start, Bound::Included(&last)))?;
        Ok(rows.map(|row| {
            let (key, utxo) = row?;
            Ok((outpoint_of(key.value()), tables::decode(utxo.value())?))
        }))
    }

    /// Returns the number and sum of an owner's outputs.
    pub(super) fn total_of(&self, owner: &Owner) -> Result<Total, redb::Error> {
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
        let (first, last) = (history_key(owner, from, 0), history_key(owner, Height(u64::MAX), u32::MAX));
        let row = self.history.range::<&[u8; 32]>(&first..=&last)?.next().transpose()?;
        Ok(row.map(|(key, _)| history_position(key.value()).0))
    }

    /// Returns the transactions of an owner below `before`, newest first.
    pub fn history_of(
        &self,
        owner: &Owner,
        before: Option<(Height, u32)>,
    ) -> Result<impl Iterator<Item = Result<(Height, u32, Txid), redb::Error>>, redb::Error> {
        let first = history_key(owner, Height(0), 0);
        let last = history_key(owner, Height(u64::MAX), u32::MAX);
        let before = before.map(|(height, position)| history_key(owner, height, position));
        let end = before.as_ref().map_or(Bound::Included(&last), Bound::Excluded);
        let rows = self.history.range::<&[u8; 32]>((Bound::Included(&first), end))?;
        Ok(rows.rev().map(|row| {
            let (key, txid) = row?;
            let (height, position) = history_position(key.value());
            Ok((height, position, Txid(*txid.value())))
        }))
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Snapshot").field("height", &self.height()).finish_non_exhaustive()
    }
}
