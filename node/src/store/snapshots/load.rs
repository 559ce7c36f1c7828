//! Writes the outputs of a snapshot into the tables of a ledger (a bulk load).
//!
//! Each page should be written once, which takes two things:
//!
//! - Keys must come in order. Outputs have the order of `utxos`, which is random for the index by owner: once that index
//!   outgrew the cache, each row would cost a page. So those rows are sorted first.
//! - Transactions must fit the cache, since redb's commit rewrites each page that has left it. So the rows go to *staged*
//!   tables in batches, and one last transaction gives those tables their real names.

use super::file::{Output, SnapshotError, check_running};
use crate::store::database::durable_write;
use crate::store::ledger::index;
use crate::store::ledger::tables::{OWNER_UTXOS, Rank, UTXOS, outpoint_key, owner_key};
use crate::store::{LongWork, Sorter, StoreError, StoreFile};
use redb::{Database, ReadableDatabase, TableDefinition, TableHandle, WriteTransaction};
use std::path::Path;
use std::sync::atomic::AtomicBool;
use timecoin_protocol::codec::encode;
use timecoin_protocol::transaction::Utxo;

/// Disk space that a load needs, for the tables and for sorting, as a multiple of the snapshot's size.
pub(super) const SPACE_PER_BYTE: u64 = 4;
/// Number of rows in a transaction: up to 14 MB of pages.
const BATCH_ROWS: usize = 131_072;

type Table<const N: usize> = TableDefinition<'static, &'static [u8; N], &'static [u8]>;

const STAGED_UTXOS: Table<36> = TableDefinition::new("next_utxos");
const STAGED_OWNER_UTXOS: Table<64> = TableDefinition::new("next_owner_utxos");

/// Stages the outputs in `pieces`, and sorts them in `dir`. `count` is their number, or 0 if it is unknown.
pub(super) fn stage(
    ledger: &Database,
    pieces: &mut dyn Iterator<Item = Result<Vec<Output>, SnapshotError>>,
    count: u64,
    dir: &Path,
    stopped: &AtomicBool,
) -> Result<(), SnapshotError> {
    let work = LongWork::counted("writing the ledger of the snapshot", count.saturating_mul(2));
    discard_staged(ledger)?;
    let mut by_owner =
        Sorter::new(dir, |(outpoint, utxo): &Output| (*utxo.output.lock.owner(), Rank::of(*outpoint, utxo)));
    let mut batch = Batch { ledger, table: STAGED_UTXOS, rows: Vec::new(), work: &work };
    for piece in pieces {
        check_running(stopped)?;
        for (outpoint, utxo) in piece? {
            batch.push(outpoint_key(&outpoint), utxo)?;
            if !outpoint.is_id() {
                by_owner.push((outpoint, utxo))?;
            }
        }
    }
    batch.write()?;
    let mut batch = Batch { ledger, table: STAGED_OWNER_UTXOS, rows: Vec::new(), work: &work };
    by_owner.finish().for_each(|(outpoint, utxo)| {
        batch.push(owner_key(utxo.output.lock.owner(), &Rank::of(outpoint, &utxo)), utxo)?;
        check_running(stopped)
    })?;
    Ok(batch.write()?)
}

/// Replaces all outputs with the staged ones.
pub(super) fn adopt_staged(transaction: &WriteTransaction) -> Result<(), redb::Error> {
    transaction.delete_table(UTXOS)?;
    index::delete(transaction, OWNER_UTXOS)?;
    transaction.rename_table(STAGED_UTXOS, UTXOS)?;
    Ok(transaction.rename_table(STAGED_OWNER_UTXOS, OWNER_UTXOS)?)
}

/// Deletes the tables that an interrupted load has left, if there are any.
pub(in crate::store) fn discard_staged(ledger: &Database) -> Result<(), StoreError> {
    StoreFile::Ledger.tried(|| {
        if ledger.begin_read()?.list_tables()?.any(|table| table.name() == STAGED_UTXOS.name()) {
            let transaction = durable_write(ledger)?;
            transaction.delete_table(STAGED_UTXOS)?;
            transaction.delete_table(STAGED_OWNER_UTXOS)?;
            transaction.commit()?;
        }
        Ok::<_, redb::Error>(())
    })
}

/// The next rows of a staged table.
struct Batch<'a, const N: usize> {
    ledger: &'a Database,
    table: Table<N>,
    rows: Vec<([u8; N], Utxo)>,
    work: &'a LongWork,
}

impl<const N: usize> Batch<'_, N> {
    fn push(&mut self, key: [u8; N], utxo: Utxo) -> Result<(), StoreError> {
        self.rows.push((key, utxo));
        if self.rows.len() < BATCH_ROWS { Ok(()) } else { self.write() }
    }

    fn write(&mut self) -> Result<(), StoreError> {
        self.work.advance(self.rows.len());
        StoreFile::Ledger.tried(|| {
            let transaction = durable_write(self.ledger)?;
            let mut table = transaction.open_table(self.table)?;
            for (key, utxo) in std::mem::take(&mut self.rows) {
                table.insert(&key, encode(&utxo).as_slice())?;
            }
            drop(table);
            Ok::<_, redb::Error>(transaction.commit()?)
        })
    }
}
