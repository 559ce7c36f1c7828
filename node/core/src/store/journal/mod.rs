//! The journal: records that must be durable before messages are sent (`SPEC.md` D-1…D-4).

pub(super) mod history;
pub(super) mod history_files;
mod log_file;
pub(super) mod notes;
pub(super) mod open_history;
pub(super) mod replay;
pub(super) mod retirement;
pub(super) mod sync_times;
#[cfg(test)]
mod tests;

use crate::store::blocks::BlockStore;
use crate::store::database::schema::JOURNAL_VERSION_GROUPS;
use crate::store::directory::DirectoryLock;
use crate::store::{StoreError, StoreFile, SyncTimes};
use history::{HistoryHead, is_own_vote};
use log_file::{Content, Entry, LogFile};
use notes::{OpenNotes, Progress};
use open_history::OpenHistory;
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::fs::File;
use std::sync::Arc;
use std::time::Instant;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::engine::{Cause, Journal, Record, Suspension};
use timecoin_protocol::hash::{BlockHash, GenesisHash};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Height, Round};

/// A record of the log as it is read back (D-2).
#[derive(Debug, Encode, Decode)]
pub(super) enum LogItem {
    /// The record itself.
    Record(Box<Record>),
    /// A block's position among the records. The block itself is in the block file.
    Block(Height),
}

/// A record of the log as it is written; the same bytes as [`LogItem`].
#[derive(Clone, Copy, Debug, Encode)]
enum NewItem<'a> {
    Record(&'a Record),
    Block(Height),
}

impl<'a> NewItem<'a> {
    fn of(record: &'a Record) -> Self {
        match record {
            Record::Block(block) => Self::Block(block.block.header.height),
            record => Self::Record(record),
        }
    }
}

impl<'a> From<&'a LogItem> for NewItem<'a> {
    fn from(item: &'a LogItem) -> Self {
        match item {
            LogItem::Record(record) => Self::Record(record),
            LogItem::Block(height) => Self::Block(*height),
        }
    }
}

/// The owner of a journal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) enum Owner {
    /// A node without a validator key, in this network.
    Node(GenesisHash),
    /// A validator: the journal is its vote history.
    Validator(HistoryHead),
}

/// The mark of a vote history for which the operator has vouched, until a node has opened it (D-19). It has a text in
/// place of a hash. Height 0 has no prevotes, so the engine ignores it.
const VOUCHED: Record =
    Record::Prevotes(Height(0), Round(0), BlockHash(*b"timecoin history: was vouched   "), Vec::new());

fn is_vouching(item: &LogItem) -> bool {
    matches!(item, LogItem::Record(record) if **record == VOUCHED)
}

/// The journal's state, stored at the start of each entry.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct JournalHead {
    /// The owner.
    pub owner: Owner,
    /// Height of the last durable block.
    pub tip: Height,
}

impl JournalHead {
    /// Returns the vote history's head, if this journal is a vote history.
    pub(super) const fn history(&self) -> Option<&HistoryHead> {
        match &self.owner {
            Owner::Validator(head) => Some(head),
            Owner::Node(_) => None,
        }
    }

    fn after(&self, records: &[Record], tip: Height) -> Self {
        let owner = match &self.owner {
            Owner::Node(network) => Owner::Node(*network),
            Owner::Validator(head) => Owner::Validator(head.after(records)),
        };
        Self { owner, tip }
    }

    /// Returns the head of a log that starts again at `tip`, having lost its records for `cause`.
    fn reset(&self, tip: Height, cause: Cause) -> Self {
        let mut owner = self.owner.clone();
        if let Owner::Validator(history) = &mut owner {
            history.doubt = Some(history.doubt.filter(|before| *before != Cause::NewerThanBlocks).unwrap_or(cause));
        }
        Self { owner, tip }
    }
}

/// A journal file and the content read from it.
#[derive(Debug)]
pub(super) struct StoredJournal {
    name: StoreFile,
    file: LogFile,
    /// The state after the last entry; `None` for a new file.
    pub(super) head: Option<JournalHead>,
    /// All records of the log, in order.
    pub(super) items: Vec<LogItem>,
}

impl StoredJournal {
    /// Opens and reads a journal. `name` identifies it in errors.
    pub(super) fn read(name: StoreFile, disk: impl StorageBackend) -> Result<Self, StoreError> {
        let (file, contents) = LogFile::open(name, Box::new(disk))?;
        let mut stored = Self { name, file, head: None, items: Vec::new() };
        contents.iter().try_for_each(|content| stored.take(content)).map_err(|error| name.failed(error))?;
        Ok(stored)
    }

    /// Opens and reads a journal from a regular file.
    pub(super) fn read_file(name: StoreFile, file: File) -> Result<Self, StoreError> {
        Self::read(name, FileBackend::new(file).map_err(|error| name.failed(error))?)
    }

    fn take(&mut self, content: &Content) -> Result<(), redb::Error> {
        let (head, items) = decoded(content)?;
        self.head = head;
        self.items.extend(items);
        Ok(())
    }

    /// Returns the journal's state, or an error if it was never initialized.
    pub(super) fn filled_head(&self) -> Result<&JournalHead, StoreError> {
        self.head.as_ref().ok_or_else(|| self.name.corrupt("it was never filled"))
    }

    /// Returns the number of the last entry, which is higher in the newer copy of a history (D-19).
    pub(super) const fn last_number(&self) -> u64 {
        self.file.last_number()
    }

    /// Returns the layout version.
    pub(super) fn version(&self) -> u32 {
        self.file.version()
    }

    /// Returns the size of the log, in bytes.
    pub(super) fn bytes(&self) -> u64 {
        self.file.bytes()
    }

    /// Returns the signing suspension in effect at the end of the log.
    pub(super) fn suspension(&self) -> Option<Suspension> {
        self.items.iter().rev().find_map(|item| match item {
            LogItem::Record(record) => match record.as_ref() {
                Record::Suspension(suspension) => Some(*suspension),
                _ => None,
            },
            LogItem::Block(_) => None,
        })?
    }

    /// Returns whether this is a vote history with which a validator would sign.
    pub(super) fn is_complete(&self) -> bool {
        let head = self.head.as_ref().and_then(JournalHead::history);
        head.is_some_and(|head| head.doubt.is_none() && !head.is_retired) && self.suspension().is_none()
    }

    /// Returns whether this vote history takes the place of `other`, which was rescued from its path (D-32).
    fn supersedes(&self, other: &Self) -> bool {
        let [Some(own), Some(theirs)] = [self, other].map(|it| it.head.as_ref()?.history()) else { return false };
        let is_foreign = own.key != theirs.key || own.genesis.zip(theirs.genesis).is_some_and(|(a, b)| a != b);
        // If `other` is an empty stand-in for a lost history, do not compare progress: even an old backup would win.
        let is_comparable = theirs.voted.is_some() || other.is_complete();
        // Do not count the entry that marked this file as unusable when `other` replaced it: it records no vote.
        let number = self.last_number().saturating_sub(u64::from(own.is_retired));
        is_foreign || (is_comparable && (own.voted, number) > (theirs.voted, other.last_number()))
    }

    /// Returns the records of the log, without blocks.
    pub(super) fn records(&self) -> impl Iterator<Item = &Record> + Clone {
        self.items.iter().filter_map(|item| match item {
            LogItem::Record(record) => Some(record.as_ref()),
            LogItem::Block(_) => None,
        })
    }

    /// Returns how far the journal has come.
    pub(super) fn progress(&self) -> Progress {
        (self.head.as_ref().map_or(Height(0), |head| head.tip), self.last_number())
    }

    /// Returns the id of the operator's vouching for this history, unless a node has opened it since.
    pub(super) fn vouching(&self) -> Option<u64> {
        if self.items.iter().any(is_vouching) { self.file.id() } else { None }
    }

    /// Removes the mark of vouching, so that it excuses no backup of a history in use.
    pub(super) fn forget_vouching(&mut self) -> Result<(), StoreError> {
        if self.vouching().is_none() {
            return Ok(());
        }
        self.items.retain(|item| !is_vouching(item));
        self.rewrite(self.filled_head()?.clone())
    }

    /// Moves the tip up to blocks that this journal did not write. All records stay (D-5).
    pub(super) fn continue_at(&mut self, tip: Height) -> Result<(), StoreError> {
        self.items.retain(|item| matches!(item, LogItem::Record(_)) && !is_vouching(item));
        self.rewrite(JournalHead { tip, ..self.filled_head()?.clone() })
    }

    /// Updates the head of a vote history, keeping its records.
    pub(super) fn update(&mut self, history: HistoryHead) -> Result<(), StoreError> {
        let tip = self.head.as_ref().map_or(Height(0), |head| head.tip);
        let head = JournalHead { owner: Owner::Validator(history), tip };
        self.file.append(entry(&head, NOTHING))?;
        self.head = Some(head);
        Ok(())
    }

    /// Initializes an empty journal at genesis.
    pub(super) fn begin(&mut self, owner: Owner) -> Result<(), StoreError> {
        self.items.clear();
        self.rewrite(JournalHead { owner, tip: Height(0) })
    }

    /// Replaces the content with a complete history for `key`, for which the operator has vouched (D-19).
    pub(super) fn begin_vouched(&mut self, key: PublicKey) -> Result<(), StoreError> {
        self.items = vec![LogItem::Record(Box::new(VOUCHED))];
        self.rewrite(JournalHead { owner: Owner::Validator(HistoryHead::new(key, None)), tip: Height(0) })
    }

    /// Resets the journal to `tip`, keeping only a signing suspension. A vote history is in doubt
    /// afterwards, for `cause` unless it has a weightier one.
    pub(super) fn reset(&mut self, tip: Height, cause: Cause) -> Result<(), StoreError> {
        self.keep_only_suspension();
        self.rewrite(self.filled_head()?.reset(tip, cause))
    }

    fn keep_only_suspension(&mut self) {
        let record = self.suspension().map(|suspension| Record::Suspension(Some(suspension)));
        self.items = record.into_iter().map(|record| LogItem::Record(Box::new(record))).collect();
    }

    /// Atomically replaces the log with `head` and the items.
    fn rewrite(&mut self, head: JournalHead) -> Result<(), StoreError> {
        self.file.replace(entry(&head, &self.items))?;
        self.head = Some(head);
        Ok(())
    }

    /// Returns the content of an export file. It takes the number of the entry that will retire
    /// this journal, so that neither counts as newer (D-19).
    pub(super) fn export(&self) -> Result<Vec<u8>, StoreError> {
        Ok(entry(self.filled_head()?, &self.items).export(self.last_number().saturating_add(1)))
    }

    /// Replaces the content with an exported journal.
    pub(super) fn import(&mut self, Exported { head, items, number }: Exported) -> Result<(), StoreError> {
        self.file.replace_numbered(entry(&head, &items), number)?;
        (self.head, self.items) = (Some(head), items);
        Ok(())
    }

    /// Returns the open journal of a node, and the records that apply to its blocks.
    pub(super) fn opened(
        mut self,
        blocks: Arc<BlockStore>,
        lock: Option<Arc<DirectoryLock>>,
        notes: Option<OpenNotes>,
    ) -> Result<(JournalFile, Vec<LogItem>), StoreError> {
        let head = self.filled_head()?.clone();
        let is_ahead = head.tip > blocks.tip();
        let ahead = is_ahead.then(|| (self.records().cloned().collect(), self.suspension()));
        if is_ahead {
            self.keep_only_suspension();
        }
        Ok((
            JournalFile {
                file: self.file,
                head,
                ahead,
                blocks,
                syncs: Arc::default(),
                notes,
                history: None,
                _lock: lock,
            },
            self.items,
        ))
    }
}

/// A journal read from the output of [`StoredJournal::export`].
#[derive(Debug)]
pub(super) struct Exported {
    /// Its state.
    pub head: JournalHead,
    items: Vec<LogItem>,
    /// Number of its last entry.
    pub number: u64,
}

impl Exported {
    /// Parses an export file. Returns `None` if even one bit was changed.
    pub(super) fn read(bytes: Vec<u8>) -> Option<Self> {
        let (number, content) = Content::import(bytes)?;
        let (head, items) = decoded(&content).ok()?;
        Some(Self { head: head?, items, number })
    }
}

/// The open journal, owned by the driver.
#[derive(Debug)]
pub struct JournalFile {
    file: LogFile,
    head: JournalHead,
    /// The records and the suspension of a vote history that is ahead of the blocks, until taken.
    ahead: Option<(Vec<Record>, Option<Suspension>)>,
    blocks: Arc<BlockStore>,
    syncs: Arc<SyncTimes>,
    notes: Option<OpenNotes>,
    pub(super) history: Option<OpenHistory>,
    _lock: Option<Arc<DirectoryLock>>,
}

impl JournalFile {
    /// Takes the tip and the records of a vote history that is ahead of the blocks (D-16). The log
    /// then stays as it is while the missing blocks are appended; do not compact it meanwhile.
    pub(crate) fn take_ahead(&mut self) -> Option<(Height, Vec<Record>)> {
        self.ahead.take().map(|(records, _)| (self.head.tip, records))
    }

    /// Atomically replaces the log with `live` (D-4). Blocks are unaffected.
    ///
    /// # Errors
    /// Storage failed, and the node must stop. On reopening, the file has either the old log or the
    /// new one.
    pub fn compact(&mut self, live: &[Record]) -> Result<(), StoreError> {
        self.write(live, LogFile::replace)
    }

    /// Returns the size of the log, in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.file.bytes()
    }

    /// Returns the sync time statistics.
    #[must_use]
    pub fn syncs(&self) -> Arc<SyncTimes> {
        Arc::clone(&self.syncs)
    }

    /// Makes sure that the next start finds the vote history (D-32). Returns a warning while it has another name.
    pub(super) fn secure(&mut self) -> Result<Option<String>, StoreError> {
        self.history.as_mut().map_or(Ok(None), |history| history.secure(&mut self.file))
    }

    /// Writes the notes of the last signature again, since a restore may have reached them too (D-32).
    pub(super) fn renew_notes(&mut self) {
        self.notes.iter_mut().for_each(OpenNotes::renew);
    }

    fn write(
        &mut self,
        records: &[Record],
        write: fn(&mut LogFile, Entry) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let started = Instant::now();
        if let Some((_, suspension)) = self.ahead.take() {
            // The log has votes for blocks that we lack, and nobody called `take_ahead` to replay them once those
            // arrive. Drop them, and disable signing, since a new vote could contradict a dropped one (D-16).
            self.head = self.head.reset(self.blocks.tip(), Cause::NewerThanBlocks);
            let record = suspension.map(|suspension| Record::Suspension(Some(suspension)));
            self.file.replace(entry(&self.head, record.iter().map(NewItem::of)))?;
        }
        let tip = self.tip_after(records)?;
        if tip > self.blocks.tip() {
            // Write the blocks first, so that after a crash the log never names a block that is missing (D-3).
            self.blocks.files().write(&blocks_of(records).map(Arc::as_ref).collect::<Vec<_>>())?;
        }
        // Do not log a block twice. It is in the log already if it was lost from the disk and fetched again (D-16).
        let is_new = |item: &NewItem<'_>| !matches!(item, NewItem::Block(height) if *height <= self.head.tip);
        let items: Vec<NewItem<'_>> = records.iter().map(NewItem::of).filter(is_new).collect();
        if !items.is_empty() || records.is_empty() {
            let head = self.head.after(records, tip.max(self.head.tip));
            // This syncs the entry. The caller sends its votes once we return, so they must be durable by then (D-1).
            write(&mut self.file, entry(&head, items))?;
            self.head = head;
            self.secure()?;
        }
        blocks_of(records).for_each(|block| self.blocks.accept(block));
        self.syncs.note(started.elapsed());
        Ok(())
    }

    /// Returns the tip after these records. Fails if a block would be replaced or skipped (D-3).
    fn tip_after(&self, records: &[Record]) -> Result<Height, StoreError> {
        blocks_of(records).try_fold(self.blocks.tip(), |tip, block| {
            let (expected, found) = (tip.next(), block.block.header.height);
            if expected == found { Ok(found) } else { Err(StoreError::BlockOrder { expected, found }) }
        })
    }
}

impl Journal for JournalFile {
    type Error = StoreError;

    fn append(&mut self, records: &[Record]) -> Result<(), StoreError> {
        self.write(records, LogFile::append)?;
        if let Some((notes, history)) = self.notes.as_mut().zip(self.head.history())
            && records.iter().any(|record| is_own_vote(record, &history.key))
        {
            notes.write((self.head.tip, self.file.last_number()));
        }
        Ok(())
    }
}

/// An empty list of records.
const NOTHING: [NewItem<'static>; 0] = [];

/// Decodes a log entry into its state and records.
fn decoded(content: &Content) -> Result<(Option<JournalHead>, Vec<LogItem>), redb::Error> {
    let mut values = content.values();
    let mut items = Vec::new();
    let head = values.decode()?;
    while let Some(item) = values.decode()? {
        items.push(item);
    }
    Ok((head, items))
}

/// Encodes a log entry: the resulting state, then the records.
fn entry<'a>(head: &JournalHead, items: impl IntoIterator<Item = impl Into<NewItem<'a>>>) -> Entry {
    let mut entry = Entry::new();
    entry.add(head);
    for item in items.into_iter().map(Into::into) {
        if matches!(item, NewItem::Record(Record::Transaction(transaction)) if transaction.has_entries()) {
            entry.version = JOURNAL_VERSION_GROUPS;
        }
        entry.add(&item);
    }
    entry
}

fn blocks_of(records: &[Record]) -> impl Iterator<Item = &Arc<CommittedBlock>> {
    records.iter().filter_map(|record| match record {
        Record::Block(block) => Some(block),
        _ => None,
    })
}
