//! Durable state. `FORMATS.md` beside this file has the formats and their D rules, `node/docs/STORE.md` the files and
//! rules that concern operators, and `protocol/SPEC.md` the D rules that bind every node.
//!
//! Each vote waits for a small write to the disk, while the ledger has millions of rows with
//! several indexes. No one structure does both well: a commit in redb costs two syncs, and writes 45 kB
//! plus 128 KiB for each GiB of the file. So storage works like a database with a write-ahead log:
//!
//! - The *journal* is that log. Appending a turn's records costs one sync. It is compacted to the
//!   records that a restart still needs. A validator's journal is its *vote history*.
//! - *Blocks* are appended to flat segment files, also with one sync.
//! - The *ledger* is a B-tree in redb as of a *checkpoint*. Each later block is a layer in memory, like
//!   a memtable. A checkpoint writes many layers at once, without the outputs that they both made and spent.
//!   Its indexes are leveled LSM trees within that file, so that their random keys do not cost a page each.
//!
//! ```text
//! driver                 writer                                          checkpoint
//! LedgerStore::push ─► sync the block ─► sync the journal ─► publish ─► write the layers to redb
//! the engine sees it                     it is durable       a ChainReader sees it
//! ```
//!
//! A start opens the ledger at its checkpoint, and replays the later blocks and the journal. The driver
//! reads the ledger, the writer owns the journal, and the checkpoint has a thread of low priority.
//! Readers on any thread share immutable layers and read transactions.
//!
//! # Invariants
//!
//! - A block is durable before the journal entry that makes it the tip. Blocks above the tip are
//!   ignored, since they may hold a signature of ours that the journal lacks (D-3).
//!   A start with a complete vote history removes them.
//! - Readers see only durable blocks, and the checkpoint is never above them.
//! - Every block, database page, journal entry and piece of a snapshot is checked against a checksum when it is
//!   read (D-25). For redb, the node checks redb's own page checksums. One for each row would miss a damaged
//!   branch page, which hides rows, and would need a new file format.
//! - The ledger can be rebuilt from the blocks, and blocks can be fetched again. Only the vote history
//!   cannot be replaced, so no repair changes it.
//!
//! | Module | Content |
//! |---|---|
//! | `database` | redb files with checked reads, and their layout versions |
//! | `blocks` | committed blocks, in `blocks.redb` and `blocks/` |
//! | `ledger` | unspent outputs and indexes: `ledger.redb`, and the layers |
//! | `journal` | the write-ahead log, and the commands for vote histories |
//! | `staleness` | the one decision whether a vote history is an old copy |
//! | `snapshots` | files with the unspent outputs after one block, for nodes that join |
//! | `open`, `maintenance` | the start of a node, and `timed db` |
//! | `sorter`, `long_work` | bounded memory and progress messages, for work on all outputs |
//! | `watched_files`, `rescued` | files that are moved or deleted while the node runs, and the data that it saves then |

mod block_repair;
mod blocks;
mod budget;
mod database;
mod directory;
mod disks;
#[cfg(test)]
mod document;
mod error;
mod file_lock;
mod journal;
mod ledger;
mod long_work;
mod maintenance;
mod open;
mod open_file;
mod prune;
mod reader;
mod remains;
mod rename;
mod rescued;
mod snapshots;
mod sorter;
mod staleness;
mod watched_files;

pub use blocks::Heights;
pub use blocks::folder::FOLDER as SEGMENT_FOLDER;
pub use blocks::folder::SegmentFolder;
pub(crate) use blocks::listing::SegmentListing;
pub use blocks::{damage::DAMAGE_FILE, folder::segment_files};
pub use database::guard::is_panic_caught;
pub use directory::{DirectoryLock, LOCK_FILE};
pub(crate) use disks::disks_of;
pub use disks::fullest_disk;
pub use error::{StoreError, StoreFile};
pub use journal::JournalFile;
pub use journal::history::{HistoryAt, HistoryHead, Voted};
pub(crate) use journal::history_files::check_history;
pub use journal::history_files::peek_history;
pub use journal::history_files::{
    HistorySummary, create_history, create_history_on, export_history, import_history, show_history, vouch,
};
pub use journal::notes::Notes;
pub use journal::open_history::current_history;
pub use journal::retirement::OldHistory;
pub use journal::sync_times::SyncTimes;
pub use ledger::LedgerStore;
pub(crate) use ledger::backlog::Pressure;
pub(crate) use ledger::base::StoredEpoch;
pub(crate) use ledger::summaries::Summary;
pub use ledger::tables::Rank;
pub(crate) use ledger::totals::Total;
pub(crate) use ledger::{Changes, FrozenLedger, LedgerPublisher};
pub use long_work::LongWork;
pub use maintenance::{Backup, BackupError, back_up};
pub use maintenance::{FileUse, Maintenance, MaintenanceReport, Remedy, Repair, Statistics};
pub(crate) use open::suspect_ledger;
pub use open::{Disks, Opened, Store};
pub use open::{confirm_last_block, is_unused};
pub use reader::ChainReader;
pub(crate) use reader::StoredTransaction;
pub(crate) use remains::LINKED_EPOCHS;
pub use remains::{Remains, last_block};
pub(crate) use rescued::forget_rescued;
pub use rescued::{RESCUED_BLOCKS, adopt_waiting};
pub(crate) use snapshots::adoption::prepare_download;
pub use snapshots::adoption::{import_snapshot, remove_unfinished};
pub(crate) use snapshots::download::{DownloadFiles, PartFile};
pub use snapshots::file::{SnapshotError, Summary as SnapshotSummary};
pub use snapshots::retained::{KeptSnapshots, export_snapshot};
pub use snapshots::trust::Trust;
pub(crate) use sorter::{Sorted, Sorter};
pub use staleness::staleness;
pub use staleness::{Candidate, Stale};
pub(crate) use watched_files::WatchedFiles;
