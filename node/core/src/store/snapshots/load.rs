//! Writes the outputs of a snapshot into the tables of a ledger (a bulk load).
//!
//! Each page should be written once, which takes two things:
//!
//! - Keys must come in order. Outputs have the order of `utxos`, which is random for the index by owner, so those rows
//!   are sorted first.
//! - Transactions must fit the cache, since redb's commit rewrites each page that has left it. So the rows go to *staged*
//!   tables in batches, and one last transaction gives those tables their real names.

use super::file::{Output, SnapshotError, check_running};
use crate::store::database::durable_write;
use crate::store::ledger::index::{Batch, Staged};
use crate::store::ledger::tables::{OWNER_UTXOS, Rank, UTXOS, outpoint_key, owner_key};
use crate::store::{LongWork, Sorter, StoreError, StoreFile};
use redb::{Database, ReadableDatabase, TableHandle, WriteTransaction};
use std::path::Path;
use std::sync::atomic::AtomicBool;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::Utxo;

/// Disk space that a load needs, for the tables and for sorting, as a multiple of the snapshot's size.
pub(super) const SPACE_PER_BYTE: u64 = 4;
/// Number of rows in a transaction: up to 14 MB of pages.
const BATCH_ROWS: usize = 131_072;

/// The outputs of a snapshot, in tables that are not in use yet.
pub(super) struct StagedOutputs(Staged<36>, Staged<64>);

/// Stages the outputs in `pieces`, and sorts them in `dir`. `count` is their number, or 0 if it is unknown.
pub(super) fn stage(
    ledger: &Database,
    pieces: &mut dyn Iterator<Item = Result<Vec<Output>, SnapshotError>>,
    count: u64,
    dir: &Path,
    stopped: &AtomicBool,
) -> Result<StagedOutputs, SnapshotError> {
    let work = LongWork::counted("writing the ledger of the snapshot", count.saturating_mul(2));
    discard_staged(ledger)?;
    let mut by_owner =
        Sorter::new(dir, |(outpoint, utxo): &Output| (*utxo.output.lock.owner(), Rank::of(*outpoint, utxo)));
    let mut loader = Loader { ledger, table: Staged::new(UTXOS), rows: Batch::default(), work: &work };
    for piece in pieces {
        check_running(stopped)?;
        for (outpoint, utxo) in piece? {
            loader.push(outpoint_key(&outpoint), utxo)?;
            if !outpoint.is_id() {
                by_owner.push((outpoint, utxo))?;
            }
        }
    }
    let by_outpoint = loader.finish()?;
    let mut loader = Loader { ledger, table: Staged::new(OWNER_UTXOS), rows: Batch::default(), work: &work };
    by_owner.finish().for_each(|(outpoint, utxo)| {
        loader.push(owner_key(utxo.output.lock.owner(), &Rank::of(outpoint, &utxo)), utxo)?;
        check_running(stopped)
    })?;
    Ok(StagedOutputs(by_outpoint, loader.finish()?))
}

impl StagedOutputs {
    /// Replaces all outputs with these.
    pub(super) fn adopt(self, transaction: &WriteTransaction) -> Result<(), redb::Error> {
        self.0.adopt(transaction)?;
        self.1.adopt(transaction)
    }
}

/// Deletes the tables that an interrupted load has left, if there are any.
pub(in crate::store) fn discard_staged(ledger: &Database) -> Result<(), StoreError> {
    let names = [Staged::new(UTXOS).name(), Staged::new(OWNER_UTXOS).name()];
    StoreFile::Ledger.tried(|| {
        let mut left: Vec<_> = ledger.begin_read()?.list_tables()?.collect();
        left.retain(|table| names.iter().any(|name| name == table.name()));
        if !left.is_empty() {
            let transaction = durable_write(ledger)?;
            left.into_iter().try_for_each(|table| transaction.delete_table(table).map(drop))?;
            transaction.commit()?;
        }
        Ok::<_, redb::Error>(())
    })
}

/// A staged table, with its next rows.
struct Loader<'a, const N: usize> {
    ledger: &'a Database,
    table: Staged<N>,
    rows: Batch<N>,
    work: &'a LongWork,
}

impl<const N: usize> Loader<'_, N> {
    fn push(&mut self, key: [u8; N], utxo: Utxo) -> Result<(), StoreError> {
        self.rows.push(key, &encode(&utxo));
        if self.rows.len() < BATCH_ROWS { Ok(()) } else { self.write() }
    }

    fn write(&mut self) -> Result<(), StoreError> {
        self.work.advance(self.rows.len());
        StoreFile::Ledger.tried(|| {
            let transaction = durable_write(self.ledger)?;
            self.table.extend(&transaction, &self.rows)?;
            self.rows.clear();
            Ok::<_, redb::Error>(transaction.commit()?)
        })
    }

    fn finish(mut self) -> Result<Staged<N>, StoreError> {
        self.write().map(|()| self.table)
    }
}
