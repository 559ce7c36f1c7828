//! Durable state (`STORE.md`).
//!
//! | Room | Content |
//! |---|---|
//! | `database` | redb files with checked reads, and their layout versions |
//! | `blocks` | committed blocks, in `blocks.redb` and `blocks/` |
//! | `ledger` | unspent outputs and indexes: `ledger.redb` as of a checkpoint, and later blocks as layers in memory |
//! | `journal` | records that must be durable before messages leave; a validator's journal is its *vote history* |
//! | `snapshots` | files with the unspent outputs after one block, for nodes that join |
//! | `open`, `maintenance` | the start of a node, and `timed db` |
//!
//! A block's way: `LedgerStore::push` (consensus sees it) → `JournalFile::append` (durable) →
//! `LedgerStore::publish` (a [`ChainReader`] sees it) → checkpoint (it leaves memory).

mod block_repair;
mod blocks;
mod database;
mod directory;
mod disks;
#[cfg(test)]
mod document;
mod error;
mod file_lock;
mod journal;
mod ledger;
mod maintenance;
mod open;
mod prune;
mod reader;
mod remains;
mod rename;
mod snapshots;

#[doc(no_inline)]
pub use crate::compat::store::{Upkeep, UpkeepReport};
pub use blocks::Heights;
pub use blocks::folder::SegmentFolder;
pub(crate) use blocks::{damage::DAMAGE_FILE, folder::FOLDER as SEGMENT_FOLDER, folder::segment_files};
pub use database::guard::is_panic_caught;
pub use directory::{DirectoryLock, LOCK_FILE};
pub(crate) use disks::{disks_of, fullest_disk};
pub use error::{StoreError, StoreFile};
pub use journal::JournalFile;
pub use journal::history::{HistoryAt, HistoryHead, Voted};
pub use journal::history_files::{
    HistorySummary, create_history, create_history_on, export_history, import_history, show_history, vouch,
};
pub(crate) use journal::history_files::{check_history, peek_history};
pub(crate) use journal::retirement::OldHistory;
pub use journal::sync_times::SyncTimes;
pub use ledger::LedgerStore;
pub use ledger::base::StoredEpoch;
pub use ledger::tables::Rank;
pub(crate) use ledger::totals::Total;
pub(crate) use ledger::{Changes, FrozenLedger, LedgerPublisher};
pub(crate) use maintenance::{Backup, BackupError, back_up};
pub use maintenance::{FileUse, Maintenance, MaintenanceReport, Remedy, Repair, Statistics, TableUse};
pub use open::{Disks, Opened, Store};
pub(crate) use open::{confirm_last_block, is_unused, suspect_ledger};
pub use reader::{ChainReader, StoredTransaction};
pub(crate) use remains::{LINKED_EPOCHS, Remains, last_block};
pub use snapshots::adoption::{import_snapshot, remove_unfinished};
pub use snapshots::file::{SnapshotError, Summary as SnapshotSummary};
pub use snapshots::retained::{KeptSnapshots, export_snapshot};
pub use snapshots::trust::Trust;
