//! Writes the outputs of a snapshot into the tables of a ledger (a bulk load).
//!
//! A B-tree that gets its keys in order writes each page once. Outputs come in the order of `utxos`, which is random for
//! the index by owner: once that index outgrew the cache, each row would cost a page. So those rows are sorted first.

use super::file::{Output, SnapshotError, check_running};
use crate::store::ledger::tables::{OWNER_UTXOS, Rank, UTXOS, outpoint_key, owner_key};
use crate::store::{LongWork, Sorter, StoreFile};
use redb::WriteTransaction;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use timecoin_protocol::codec::encode;

/// Disk space that a load needs, for the tables and for sorting, as a multiple of the snapshot's size.
pub(super) const SPACE_PER_BYTE: u64 = 4;

/// Replaces all outputs with those in `pieces`, and sorts them in `dir`. `count` is their number, or 0 if it is unknown.
pub(super) fn replace_outputs(
    transaction: &WriteTransaction,
    pieces: &mut dyn Iterator<Item = Result<Vec<Output>, SnapshotError>>,
    count: u64,
    dir: &Path,
    stopped: &AtomicBool,
) -> Result<(), SnapshotError> {
    let file = StoreFile::Ledger;
    let work = LongWork::counted("writing the ledger of the snapshot", count.saturating_mul(2));
    file.tried(|| transaction.delete_table(UTXOS).and_then(|_| transaction.delete_table(OWNER_UTXOS)))?;
    let mut by_owner =
        Sorter::new(dir, |(outpoint, utxo): &Output| (*utxo.output.lock.owner(), Rank::of(*outpoint, utxo)));
    let mut utxos = file.tried(|| transaction.open_table(UTXOS))?;
    for piece in pieces {
        check_running(stopped)?;
        for (outpoint, utxo) in piece? {
            file.tried(|| utxos.insert(&outpoint_key(&outpoint), encode(&utxo).as_slice()).map(drop))?;
            by_owner.push((outpoint, utxo))?;
            work.advance(1);
        }
    }
    let mut owner_utxos = file.tried(|| transaction.open_table(OWNER_UTXOS))?;
    by_owner.finish().for_each(|(outpoint, utxo)| {
        let key = owner_key(utxo.output.lock.owner(), &Rank::of(outpoint, &utxo));
        file.tried(|| owner_utxos.insert(&key, encode(&utxo).as_slice()).map(drop))?;
        work.advance(1);
        check_running(stopped)
    })
}
