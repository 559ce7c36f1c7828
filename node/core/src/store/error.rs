//! Storage errors, with advice for the operator.

use super::Heights;
use crate::bounds::{DISK_FREE_BYTES_MIN, HISTORY_FREE_BYTES_MIN};
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use timecoin_common::exit::Exit;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::GenesisError;
use timecoin_protocol::validator::Height;

/// A storage error.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another process holds the directory.
    #[error(
        "the data directory {} is in use by another node; stop that node, or give this one another directory. \
         If it is already stopping, wait until it has ended",
        dir.display()
    )]
    InUse {
        /// The directory.
        dir: PathBuf,
    },
    /// The directory is neither empty nor a TimeCoin data directory.
    #[error(
        "the directory {} is not a TimeCoin data directory: it holds {found:?}, but no database, blocks or snapshots. \
         Correct node.data_dir if the data is elsewhere; for a new node, choose an empty or new directory",
        dir.display()
    )]
    Foreign {
        /// The directory.
        dir: PathBuf,
        /// One of the files in it.
        found: String,
    },
    /// The directory holds no data.
    #[error("the directory {} has no files of a node; choose the right one with --config or --data-dir", dir.display())]
    NoData {
        /// The directory.
        dir: PathBuf,
    },
    /// The data belongs to another network.
    #[error(
        "{file} belongs to the network with genesis {found}, this node is for {expected}; choose the right genesis \
         file{}. If that network was reset or given up, follow \"A testnet is reset\" in RECOVERY.md",
        if *file == StoreFile::History { "" } else { ", or another data directory" }
    )]
    OtherGenesis {
        /// The file.
        file: StoreFile,
        /// The network of the data.
        found: GenesisHash,
        /// The network of this node.
        expected: GenesisHash,
    },
    /// The data has an unsupported layout version.
    #[error(
        "{file} has layout version {found}, this program knows version {supported}; {}",
        file.version_advice(found > supported)
    )]
    OtherVersion {
        /// The file.
        file: StoreFile,
        /// Version of the data.
        found: u32,
        /// Version of this program.
        supported: u32,
    },
    /// Another process holds the vote history.
    #[error(
        "the vote history {} is in use: a node runs with this validator key; stop it first, and never run two nodes \
         with one key",
        path.display()
    )]
    HistoryInUse {
        /// The file.
        path: PathBuf,
    },
    /// The vote history belongs to another key.
    #[error(
        "the vote history {} belongs to validator {found}, this node's key is {expected}; copy the validator key \
         that belongs to it, or set validator.history_file to another file (a missing file is created); \
         if it is left over from a key that this node no longer uses, remove it",
        path.display()
    )]
    OtherKey {
        /// The file.
        path: PathBuf,
        /// The history's key.
        found: PublicKey,
        /// This node's key.
        expected: PublicKey,
    },
    /// The history was exported.
    #[error(
        "the vote history {} was exported and ended: the validator continues where the export was imported. To bring it \
         back, export it there and run `timed history import FILE` here; for a node without a vote, empty \
         validator.key_file; without any history, remove this file: the key then waits for a new epoch. But if \
         `timed relaunch export` ended it on this machine, continue with `timed relaunch switch`",
        path.display()
    )]
    Retired {
        /// The file.
        path: PathBuf,
    },
    /// There is a history already.
    #[error("there is a vote history at {} already, and it is left as it is (`timed history show`)", path.display())]
    HistoryExists {
        /// The file.
        path: PathBuf,
    },
    /// There is no history.
    #[error("there is no vote history at {}", path.display())]
    NoHistory {
        /// The file.
        path: PathBuf,
    },
    /// The existing history is newer than the one being imported.
    #[error(
        "the vote history {} is newer than the one to be imported; a history must never be rolled back: \
         keep the existing one",
        path.display()
    )]
    HistoryFurther {
        /// The file.
        path: PathBuf,
    },
    /// The export file already exists.
    #[error("{} exists and is left as it is; export to a new file", path.display())]
    ExportExists {
        /// The file.
        path: PathBuf,
    },
    /// Not an exported history, or damaged.
    #[error(
        "{} is not an exported vote history, or it is damaged; make one with `timed history export` of this version on the old \
         machine",
        path.display()
    )]
    NotExported {
        /// The file.
        path: PathBuf,
    },
    /// The journal is a vote history, but the node has no validator key.
    #[error(
        "journal.log is the vote history of validator {0}; set validator.key_file and validator.history_file if this node is that \
         validator, else move the file away"
    )]
    IsHistory(PublicKey),
    /// A file is damaged, or does not match the others.
    #[error("{file} is damaged ({reason}); {}", file.advice())]
    Corrupt {
        /// The file.
        file: StoreFile,
        /// Description of the damage.
        reason: String,
    },
    /// A database's free list is wrong, so it could overwrite live pages.
    #[error("{file} has a wrong list of free pages; `timed db repair` rebuilds it")]
    FreePages {
        /// The file.
        file: StoreFile,
    },
    /// The disk is nearly full, so the node stopped or did not start.
    #[error(
        "only {} MB are left on the disk with {}; a node needs {} MB for its data, and {} MB for a vote history on \
         another disk. No file is damaged: free some space and start it again. To remove old blocks for good, run \
         `timed db prune --keep-epochs 12`",
        free_bytes / 1_000_000, path.display(), DISK_FREE_BYTES_MIN.div_ceil(1_000_000),
        HISTORY_FREE_BYTES_MIN.div_ceil(1_000_000)
    )]
    DiskFull {
        /// A file or directory on the disk.
        path: PathBuf,
        /// Free space, in bytes.
        free_bytes: u64,
    },
    /// An I/O error outside the databases.
    #[error("cannot {what} {}: {source}{}", path.display(), full_disk_advice(source).unwrap_or_default())]
    Io {
        /// The failed operation, such as "create the directory".
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// One block is damaged (D-27).
    #[error("cannot read a block from {}: block {height} is damaged ({cause}){}", path.display(), among_advice(among.as_ref()))]
    DamagedBlock {
        /// The name of its file in the data directory.
        path: PathBuf,
        /// The block.
        height: Height,
        /// The fault.
        cause: String,
        /// All damaged blocks, and whether they are listed for the node to fetch, once [that is known](Self::among).
        among: Option<(Heights, bool)>,
    },
    /// Files were deleted or overwritten under a running node (D-32).
    #[error("cannot run on with {}: {text}", dir.display())]
    Lost {
        /// The data directory.
        dir: PathBuf,
        /// The mishap, what was saved, and the remedy.
        text: String,
    },
    /// The vote history is an old copy (D-33).
    #[error("cannot use the vote history {}: {text}", path.display())]
    Stale {
        /// The vote history.
        path: PathBuf,
        /// The proof, and the remedy.
        text: String,
    },
    /// A database error, usually from a failing or full disk.
    #[error("{file} failed: {source}{}", database_advice(source))]
    Database {
        /// The file.
        file: StoreFile,
        /// The database's error.
        source: Box<redb::Error>,
    },
    /// An attempt to store a block out of order. This is a bug.
    #[error("cannot store block {found}: expected block {expected}")]
    BlockOrder {
        /// The next height.
        expected: Height,
        /// The height of the block.
        found: Height,
    },
    /// An attempt to publish a block before it was durable (D-1). This is a bug.
    #[error("block {0} is not in the journal and cannot be shown yet")]
    NotDurable(Height),
    /// The ledger failed earlier, in a read or a checkpoint, and accepts no more changes.
    #[error("{0}")]
    Ledger(Arc<StoreError>),
    /// A new directory cannot be initialized, because the genesis description is invalid.
    #[error("the genesis description is unusable: {0}")]
    Genesis(#[from] GenesisError),
}

/// Returns the end of a message if `error` means that a disk has no room, for bytes or for files.
fn full_disk_advice(error: &io::Error) -> Option<&'static str> {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded).then_some(
        "; its disk is full. No file is damaged: free some space or inodes (`df`, `df -i`), but never delete the vote \
         history, and start again",
    )
}

fn database_advice(error: &redb::Error) -> &'static str {
    let redb::Error::Io(error) = error else { return "" };
    full_disk_advice(error).unwrap_or("; check its disk (`dmesg`), keep the file, and start again")
}

fn among_advice(among: Option<&(Heights, bool)>) -> String {
    let Some((all, is_listed)) = among else { return String::new() };
    let others = if all.len() > 1 { format!("; in all, {all} are damaged") } else { String::new() };
    let advice = match is_listed {
        true => "start the node: it asks its peers for a copy, for which old blocks need an archive peer",
        false => StoreFile::Blocks.advice(),
    };
    format!("{others}; {advice}")
}

impl StoreError {
    /// Returns the process exit code for this error.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::InUse { .. } | Self::HistoryInUse { .. } => Exit::InUse,
            Self::OtherKey { .. }
            | Self::Retired { .. }
            | Self::HistoryExists { .. }
            | Self::NoHistory { .. }
            | Self::HistoryFurther { .. }
            | Self::ExportExists { .. }
            | Self::NotExported { .. }
            | Self::IsHistory(_)
            | Self::Foreign { .. }
            | Self::NoData { .. }
            | Self::OtherGenesis { .. }
            | Self::OtherVersion { .. }
            | Self::Stale { .. }
            | Self::Genesis(_) => Exit::Usage,
            Self::Ledger(error) => error.exit(),
            _ => Exit::Database,
        }
    }

    /// Returns whether the files may be those of another node, so that no repair may touch them.
    pub const fn forbids_repair(&self) -> bool {
        matches!(self, Self::OtherGenesis { .. } | Self::HistoryInUse { .. })
    }

    /// Returns the error about one block of the file with this `name` in the data directory.
    pub(super) fn damaged_block(name: impl Into<PathBuf>, height: Height, cause: impl fmt::Display) -> Self {
        Self::DamagedBlock { path: name.into(), height, cause: cause.to_string(), among: None }
    }

    /// Returns the fault of one damaged block as that of `all`, with the remedy. Blocks that are
    /// listed for the node to fetch need no repair.
    pub(super) fn among(self, all: &Heights, is_listed: bool) -> Self {
        let Self::DamagedBlock { path, height, cause, .. } = self else { return self };
        Self::DamagedBlock { path, height, cause, among: Some((all.clone(), is_listed)) }
    }

    /// Returns whether the advice for this fault of the blocks is a repair.
    pub const fn needs_repair(&self) -> bool {
        matches!(self, Self::Corrupt { .. } | Self::DamagedBlock { among: Some((_, false)), .. })
    }

    /// Returns whether this is damage that a repair of the blocks fixes (D-27).
    pub fn is_of_blocks(&self) -> bool {
        self.damaged() == Some(StoreFile::Blocks) && !matches!(self, Self::OtherVersion { .. })
    }

    /// Returns the damaged file, if this error is about one.
    pub(crate) fn damaged(&self) -> Option<StoreFile> {
        match self {
            Self::Corrupt { file, .. } => Some(*file),
            Self::DamagedBlock { .. } => Some(StoreFile::Blocks),
            // We cannot read a format that is too old, so treat that file as damaged: a repair rebuilds it or syncs
            // again. A format that is too new only needs a newer program, so no repair should replace that file.
            Self::OtherVersion { file, found, supported } if found < supported => Some(*file),
            Self::Ledger(error) => error.damaged(),
            _ => None,
        }
    }
}

/// One of the node's storage files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFile {
    /// Records that must be durable before messages are sent.
    Journal,
    /// Committed blocks.
    Blocks,
    /// UTXO set and indexes, as of the last checkpoint.
    Ledger,
    /// The journal of a validator, beside its key.
    History,
}

impl StoreFile {
    /// Returns the file name in the data directory, or a description for the vote history, whose
    /// path is configurable.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Journal => "journal.log",
            Self::Blocks => "blocks.redb",
            Self::Ledger => "ledger.redb",
            Self::History => "the vote history",
        }
    }

    const fn advice(self) -> &'static str {
        match self {
            Self::Journal => {
                "check the disk, then run `timed db repair`: a node without a validator key begins a new one"
            }
            Self::Blocks => {
                "check the disk, then run `timed db repair`: it keeps the intact blocks, and the node fetches the others"
            }
            Self::History => {
                "check the disk and validator.history_file, then remove the file that this names, and any NAME.rescued-N \
                 beside it: signing is disabled until an \
                 epoch begins in which the key cannot have voted"
            }
            Self::Ledger => {
                "check the disk, then run `timed db repair`: it rebuilds the ledger from the blocks, or says \
                 how to fetch both"
            }
        }
    }

    /// Returns the advice for a file of a later or an earlier version.
    const fn version_advice(self, is_later: bool) -> &'static str {
        match self {
            _ if is_later => "install a newer program and keep all files",
            Self::History => {
                "use the program that wrote it, and keep the file: it protects the validator from signing twice"
            }
            Self::Journal => "use the program that wrote it, or run `timed db repair` to rebuild this file",
            // Advise a new sync, since only peers can supply the missing data: old-format blocks are unreadable, and an
            // old-format ledger causes this error only if the node lacks the blocks from which to rebuild it.
            Self::Blocks | Self::Ledger => {
                "use the program that wrote it, or run `timed db repair --delete-blocks` to sync again from peers"
            }
        }
    }

    pub(super) fn corrupt(self, reason: impl Into<String>) -> StoreError {
        StoreError::Corrupt { file: self, reason: reason.into() }
    }
}

impl fmt::Display for StoreFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_to_a_full_disk_has_a_remedy_d_23() {
        let message = StoreFile::History.failed(io::Error::from(ErrorKind::StorageFull)).to_string();
        assert!(message.contains("its disk is full. No file is damaged: free some space"), "{message}");
    }

    /// The advice was to remove the vote history, and `timed db repair` deleted the other files.
    #[test]
    fn files_of_a_later_version_are_never_given_up_d_8() {
        for file in [StoreFile::History, StoreFile::Journal, StoreFile::Blocks, StoreFile::Ledger] {
            let error = file.other_version(u32::MAX);
            assert!(error.to_string().ends_with("install a newer program and keep all files"), "{error}");
            assert_eq!(error.damaged(), None);
        }
    }
}
