//! Creates, opens, shows, exports and imports vote history files (`SPEC.md` D-14, D-16, D-19).

use super::history::{HistoryAt, HistoryHead};
use super::open_history::{current_history, discard_copy};
use super::{Exported, JournalHead, Owner, StoredJournal};
use crate::platform::with_suffix;
use crate::store::database::Scratch;
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use redb::StorageBackend;
use redb::backends::InMemoryBackend;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Read, Write};
use std::path::Path;
use timecoin_common::files::{PrivateFileError, directory_of, read_private};
use timecoin_protocol::engine::{Cause, Suspension};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;

/// A summary of a vote history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistorySummary {
    /// Its head.
    pub head: HistoryHead,
    /// The suspension in effect after its last record, if any.
    pub suspension: Option<Suspension>,
}

/// Creates a complete history for a newly generated key, which has signed nothing (D-16).
///
/// # Errors
/// The file exists, or an I/O error occurred.
pub fn create_history(at: &HistoryAt) -> Result<(), StoreError> {
    create_file(&current_history(&at.path), at.key, None)
}

/// Creates a complete history for a key on an empty storage backend.
///
/// # Errors
/// Storage failed.
pub fn create_history_on(disk: impl StorageBackend, key: PublicKey) -> Result<(), StoreError> {
    begin(&mut StoredJournal::read(StoreFile::History, disk)?, key, None)
}

/// Creates a complete history for an existing key, whose owner confirms that none of its signatures
/// still counts. It continues at whatever blocks the node has. Never replaces a history that has votes.
///
/// # Errors
/// The file belongs to another key, is in use, is retired or has votes; or an I/O error occurred.
pub fn vouch(at: &HistoryAt) -> Result<(), StoreError> {
    let at = &at.current();
    if !at.path.exists() {
        create_history(at)?;
    }
    let mut history = open_file(&at.path)?;
    if head_of(&history, at)?.is_some_and(|found| found.voted.is_some() || found.is_retired) {
        return Err(StoreError::HistoryExists { path: at.path.clone() });
    }
    history.begin_vouched(at.key)
}

/// Returns a summary of a history, or `None` if there is no history.
///
/// # Errors
/// It belongs to another key, is in use, or is damaged.
pub fn show_history(at: &HistoryAt) -> Result<Option<HistorySummary>, StoreError> {
    let at = &at.current();
    if !at.path.exists() {
        return Ok(None);
    }
    let history = open_file(&at.path)?;
    let head = head_of(&history, at)?;
    Ok(head.map(|head| HistorySummary { head, suspension: history.suspension() }))
}

/// Returns the head of any key's history without changing the file, if it can be read.
pub fn peek_history(path: &Path) -> Option<HistoryHead> {
    peek(&current_history(path)).ok()??.head?.history().cloned()
}

/// Reads a history without changing its file, if that exists.
pub(in crate::store) fn peek(path: &Path) -> Result<Option<StoredJournal>, StoreError> {
    Scratch::open(path)?.map(|disk| StoredJournal::read(StoreFile::History, disk)).transpose()
}

/// Returns a state that a journal has durably reached, or `None` if it cannot be read.
///
/// A lock would keep the node from starting, so this reads a copy. A running node may be changing the file
/// meanwhile, but entries have checksums, so the copy is at worst old or unreadable.
pub(in crate::store) fn durable_head(path: &Path) -> Option<JournalHead> {
    durable_copy(&current_history(path))?.head
}

/// Reads a journal without its lock; see [`durable_head`].
fn durable_copy(path: &Path) -> Option<StoredJournal> {
    // Windows syncs only files that are open for writing.
    let mut file = File::options().read(true).write(true).open(path).or_else(|_| File::open(path)).ok()?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).ok()?;
    // The running node may not have synced its last entry yet. Sync it here, so that all that was read is durable.
    file.sync_data().ok()?;
    let copy = InMemoryBackend::new();
    copy.set_len(bytes.len() as u64).and_then(|()| copy.write(0, &bytes)).ok()?;
    StoredJournal::read(StoreFile::Journal, copy).ok()
}

/// Exports a history to a new file and retires the original permanently.
///
/// The export is first synced under a `.part` name and read back. Then the original is retired, and
/// finally the export is renamed. So two usable copies never exist, and repeating the call
/// completes a failed rename.
///
/// # Errors
/// The history is missing, retired or in use, `to` exists, or an I/O error occurred.
pub fn export_history(at: &HistoryAt, to: &Path) -> Result<HistoryHead, StoreError> {
    let configured = &at.path;
    let at = &at.current();
    if to.exists() {
        return Err(StoreError::ExportExists { path: to.to_owned() });
    }
    let part = with_suffix(to, ".part");
    let mut history = open_file(&at.path)?;
    let Some(head) = head_of(&history, at)? else { return Err(StoreError::NoHistory { path: at.path.clone() }) };
    if head.is_retired {
        // The history is marked as unusable, perhaps by an export that was interrupted just before its last step. If
        // the `.part` file matches this history, finish that export by renaming it.
        return match read_exported(&part) {
            Ok((exported, found)) if (found.key, exported.number) == (head.key, history.last_number()) => {
                name_export(&part, to, head)
            }
            _ => Err(StoreError::Retired { path: at.path.clone() }),
        };
    }
    let exported = history.export()?;
    let written = tempfile::NamedTempFile::new_in(directory_of(to)).and_then(|mut file| {
        file.write_all(&exported)?;
        file.as_file().sync_all()?;
        // Overwrite any `.part` file that an earlier, failed export has left.
        file.persist(&part).map_err(|error| error.error)
    });
    written.map_err(|source| failed("write", &part, source))?;
    sync_parent(&part)?;
    read_exported(&part)?;
    discard_copy(configured, &at.path, &history);
    history.update(HistoryHead { is_retired: true, ..head.clone() })?;
    name_export(&part, to, head)
}

fn name_export(part: &Path, to: &Path, head: HistoryHead) -> Result<HistoryHead, StoreError> {
    rename_durably(part, to).map_err(|source| failed("give its name to", part, source))?;
    Ok(head)
}

/// Imports an exported history and deletes the export file.
///
/// # Errors
/// It is damaged or belongs to another key or network, the existing history is newer, or an I/O
/// error occurred.
pub fn import_history(at: &HistoryAt, genesis: GenesisHash, from: &Path) -> Result<HistoryHead, StoreError> {
    let at = &at.current();
    let (exported, head) = read_exported(from)?;
    check_key(&head, &HistoryAt { path: from.to_owned(), key: at.key })?;
    if let Some(found) = head.genesis.filter(|found| *found != genesis) {
        return Err(StoreError::OtherGenesis { file: StoreFile::History, found, expected: genesis });
    }
    if !at.path.exists() {
        create_file(&at.path, at.key, Some(Cause::Missing))?;
    }
    let mut history = open_file(&at.path)?;
    if let Some(here) = head_of(&history, at)?
        && (here.voted, history.last_number()) > (head.voted, exported.number)
    {
        return Err(StoreError::HistoryFurther { path: at.path.clone() });
    }
    history.import(exported)?;
    sync_parent(&at.path)?;
    std::fs::remove_file(from).map_err(|source| failed("remove, after it was imported,", from, source))?;
    sync_parent(from)?;
    Ok(head)
}

/// Returns an exported history and its head.
pub(in crate::store) fn read_exported(from: &Path) -> Result<(Exported, HistoryHead), StoreError> {
    let bytes = read_private(from).map_err(|error| match error {
        PrivateFileError::Io { source, .. } => failed("read", from, source),
        error => failed("read", from, std::io::Error::other(error.to_string())),
    })?;
    let exported = Exported::read(bytes.to_vec());
    let found = exported.and_then(|exported| Some((exported.head.history()?.clone(), exported)));
    found.map(|(head, exported)| (exported, head)).ok_or_else(|| StoreError::NotExported { path: from.to_owned() })
}

/// Returns a history's head, after checking its key.
fn head_of(history: &StoredJournal, at: &HistoryAt) -> Result<Option<HistoryHead>, StoreError> {
    let head = history.head.as_ref().and_then(JournalHead::history).cloned();
    head.as_ref().map_or(Ok(()), |head| check_key(head, at))?;
    Ok(head)
}

fn check_key(found: &HistoryHead, at: &HistoryAt) -> Result<(), StoreError> {
    if found.key == at.key {
        return Ok(());
    }
    Err(StoreError::OtherKey { path: at.path.clone(), found: found.key, expected: at.key })
}

/// Creates the file atomically, readable only by its owner.
pub(in crate::store) fn create_file(path: &Path, key: PublicKey, doubt: Option<Cause>) -> Result<(), StoreError> {
    let directory = directory_of(path);
    std::fs::create_dir_all(directory).map_err(|source| failed("create the directory", directory, source))?;
    let making = |source| failed("create the vote history", path, source);
    let temporary = tempfile::NamedTempFile::new_in(directory).map_err(making)?; // temporary files have mode 0600
    let file = temporary.reopen().map_err(making)?;
    begin(&mut StoredJournal::read_file(StoreFile::History, file)?, key, doubt)?;
    temporary.as_file().sync_all().map_err(making)?;
    temporary.persist_noclobber(path).map_err(|error| match error.error.kind() {
        std::io::ErrorKind::AlreadyExists => StoreError::HistoryExists { path: path.to_owned() },
        _ => making(error.error),
    })?;
    sync_parent(path)
}

/// Resets a history to an empty one for `key`.
fn begin(history: &mut StoredJournal, key: PublicKey, doubt: Option<Cause>) -> Result<(), StoreError> {
    history.begin(Owner::Validator(HistoryHead::new(key, doubt)))
}

/// Opens and reads the file, which stays locked until the result is dropped.
pub(in crate::store) fn open_file(path: &Path) -> Result<StoredJournal, StoreError> {
    StoredJournal::read_file(StoreFile::History, lock_file(path)?)
}

/// Opens and locks the file.
pub(in crate::store) fn lock_file(path: &Path) -> Result<File, StoreError> {
    let opening = |source| failed("open the vote history", path, source);
    let file = OpenOptions::new().read(true).write(true).open(path).map_err(|source| match source.kind() {
        std::io::ErrorKind::NotFound => StoreError::NoHistory { path: path.to_owned() },
        _ => opening(source),
    })?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(StoreError::HistoryInUse { path: path.to_owned() }),
        Err(TryLockError::Error(source)) => Err(opening(source)),
    }
}

/// Syncs a new file's directory, so that its name survives a power failure.
pub(in crate::store) fn sync_parent(path: &Path) -> Result<(), StoreError> {
    let directory = directory_of(path);
    let synced = timecoin_common::platform::sync_directory(directory);
    synced.map_err(|source| failed("sync the directory", directory, source))
}

/// Binds the history to `network`. A new history counts as incomplete, since the key may have
/// signed elsewhere (D-16).
pub(in crate::store) fn prepare(
    history: &mut StoredJournal,
    at: &HistoryAt,
    network: GenesisHash,
) -> Result<(), StoreError> {
    let mut head = usable_head(history, at, network)?;
    if head.genesis.replace(network).is_some() { Ok(()) } else { history.update(head) }
}

/// Fails if a history cannot be read, or cannot be used on `network`. Changes nothing, and works while it is in use.
pub(crate) fn check_history(at: &HistoryAt, network: GenesisHash) -> Result<(), StoreError> {
    let at = &at.current();
    let history = match peek(&at.path) {
        Err(StoreError::HistoryInUse { .. }) => durable_copy(&at.path),
        history => history?,
    };
    history.map_or(Ok(()), |history| usable_head(&history, at, network).map(drop))
}

fn usable_head(history: &StoredJournal, at: &HistoryAt, network: GenesisHash) -> Result<HistoryHead, StoreError> {
    let head = head_of(history, at)?.unwrap_or_else(|| HistoryHead::new(at.key, Some(Cause::Missing)));
    if head.is_retired {
        return Err(StoreError::Retired { path: at.path.clone() });
    }
    match head.genesis.filter(|found| *found != network) {
        Some(found) => Err(StoreError::OtherGenesis { file: StoreFile::History, found, expected: network }),
        None => Ok(head),
    }
}

fn failed(what: &'static str, path: &Path, source: std::io::Error) -> StoreError {
    StoreError::Io { what, path: path.to_owned(), source }
}
