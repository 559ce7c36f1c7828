//! Durable state in three files (`SPEC.md` D-*).
//!
//! `journal.log`, or a validator's vote history beside its key, is a log of the records that must be durable before
//! messages leave; each turn is one entry of it ([`JournalFile`]). The database `blocks.redb` holds the committed blocks.
//! The database `ledger.redb` holds the UTXO set and the indexes as of a checkpoint. Blocks above the checkpoint lie over it as layers in
//! memory ([`LedgerStore`] for consensus, [`ChainReader`] for everybody else) until a thread in
//! the background moves them into the tables; after a crash they are replayed.
//!
//! A block's way: `LedgerStore::push` (consensus sees it) → `JournalFile::append` (durable) →
//! `LedgerStore::publish` (readers see it) → checkpoint (it leaves memory).

mod block_file;
mod checkpoint;
mod database;
mod directory;
#[cfg(test)]
mod document;
mod error;
mod headers;
mod history;
mod history_files;
mod journal;
mod kept_snapshots;
mod layer;
mod ledger_store;
mod log_file;
mod open;
mod overlay;
mod prune;
mod published;
mod reader;
mod rebuild;
mod remains;
mod rename;
mod replay;
mod retirement;
mod schema;
mod snapshot;
mod snapshot_file;
mod sync_times;
mod tables;
mod take_over;
pub(crate) mod totals;
mod upkeep;

pub use directory::{DirectoryLock, LOCK_FILE};
pub use error::{StoreError, StoreFile, is_panic_caught};
pub use history::{HistoryAt, HistoryHead, Voted};
pub use history_files::{
    HistorySummary, create_history, create_history_on, export_history, import_history, show_history, vouch,
};
pub use journal::JournalFile;
pub use kept_snapshots::{KeptSnapshots, export_snapshot};
pub use ledger_store::LedgerStore;
pub use open::{Disks, Opened, Store};
pub use reader::{ChainReader, StoredTransaction};
pub(crate) use remains::{LINKED_EPOCHS, Remains, last_block};
pub(crate) use retirement::OldHistory;
pub use snapshot::StoredEpoch;
pub use snapshot_file::{SnapshotError, Summary as SnapshotSummary};
pub use sync_times::SyncTimes;
pub use tables::Rank;
pub use take_over::{Trust, import_snapshot, remove_unfinished};
pub use upkeep::{FileUse, Remedy, Statistics, TableUse, Upkeep, UpkeepReport};

use redb::{Database, Durability, WriteTransaction};

/// Begins a write transaction whose commit is on the disk when it returns.
///
/// Quick-repair (which implies a commit in two phases) saves the state of the allocator with each
/// commit. So reopening after a kill takes milliseconds instead of a walk over the whole file
/// (360 to 790 ms with a million outputs), and relies on no checksum to tell a torn commit.
/// Measured, a turn with a handful of votes takes 0.43 ms with it, and 0.25 ms without.
fn durable_write(database: &Database) -> Result<WriteTransaction, redb::Error> {
    let mut transaction = database.begin_write()?;
    transaction.set_durability(Durability::Immediate)?;
    transaction.set_quick_repair(true);
    Ok(transaction)
}
