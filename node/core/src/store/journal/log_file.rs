//! An append-only log in one file (`SPEC.md` D-6). Each entry overwrites preallocated space and
//! takes one sync.
//!
//! Entries are page-aligned, so no write touches data that is already durable. To replace the log,
//! its successor is written beside it, then a new head that points to it. Entry content is opaque
//! to this module.

use crate::store::database::guard::unreadable;
use crate::store::database::schema::{JOURNAL_VERSION, JOURNAL_VERSION_GROUPS};
use crate::store::{StoreError, StoreFile};
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::fs::File;
use std::io;
use timecoin_protocol::codec::{self, Decode, Encode};

const PAGE_BYTES: u64 = 4_096;
/// Offset of the entry area, after the two head pages.
const ENTRIES_START: u64 = 2 * PAGE_BYTES;
/// Checksum key for heads.
const HEAD_KEY: [u8; 32] = *b"timecoin journal: head of a log ";
/// Checksum key for exported entries.
const EXPORT_KEY: [u8; 32] = *b"timecoin journal: exported entry";
/// First bytes of the files that earlier versions wrote.
const OLD_MAGIC: [u8; 4] = *b"redb";
const OLD_VERSION: u32 = 6;
/// Size of an entry's header: number, length and checksum.
const ENTRY_HEADER_BYTES: usize = 8 + 8 + 32;
/// Number of zero bytes added to the file when an entry does not fit. On a busy disk, a sync took
/// 0.12 ms after an overwrite, but 4.1 ms after an append, which also changes file system metadata.
const GROWTH_BYTES: u64 = 256 * 1024;

/// Locates the current log in the file.
#[derive(Clone, Copy, Debug)]
struct Head {
    /// The layout version, which comes first in every version.
    version: u32,
    /// Number of logs that were replaced before this one.
    generation: u64,
    /// Offset of the first entry.
    start: u64,
    /// Checksum key, random for each log, so that neither old entries nor peer-supplied bytes in
    /// them can pass as current entries.
    key: [u8; 32],
}

impl Head {
    /// Encodes the head page: an entry holding the layout version and the head.
    fn page(&self) -> Vec<u8> {
        let mut entry = Entry::new();
        entry.add(&self.version);
        entry.add(&(self.generation, self.start, self.key));
        whole_pages(entry.seal(self.generation, &HEAD_KEY))
    }
}

/// Values that become durable together, and the layout version that they need.
#[derive(Debug)]
pub(in crate::store) struct Entry {
    bytes: Vec<u8>,
    pub(super) version: u32,
}

impl Entry {
    /// Creates an empty entry.
    pub(in crate::store) fn new() -> Self {
        Self { bytes: vec![0; ENTRY_HEADER_BYTES], version: JOURNAL_VERSION }
    }

    pub(in crate::store) fn add(&mut self, value: &impl Encode) {
        let length_at = self.bytes.len();
        self.bytes.extend([0; 4]);
        codec::append(value, &mut self.bytes);
        let length = u32::try_from(self.bytes.len() - length_at - 4).unwrap_or(u32::MAX);
        if let Some(place) = self.bytes.get_mut(length_at..length_at + 4) {
            place.copy_from_slice(&length.to_le_bytes());
        }
    }

    /// Fills in the entry's number, length and checksum, and returns its bytes.
    fn seal(mut self, number: u64, key: &[u8; 32]) -> Vec<u8> {
        let (header, content) = self.bytes.split_at_mut(ENTRY_HEADER_BYTES);
        let length = content.len() as u64;
        let sum = checksum(key, number, length, content);
        let fields = number.to_le_bytes().into_iter().chain(length.to_le_bytes()).chain(sum);
        header.iter_mut().zip(fields).for_each(|(to, from)| *to = from);
        self.bytes
    }

    /// Encodes this entry as a standalone file, fully covered by a checksum.
    pub(in crate::store) fn export(self, number: u64) -> Vec<u8> {
        self.seal(number, &EXPORT_KEY)
    }
}

/// An entry that was read back, with its header.
#[derive(Debug)]
pub(in crate::store) struct Content(Vec<u8>);

impl Content {
    /// Returns the content and number of an entry, if its bytes are intact.
    fn unseal(bytes: Vec<u8>, key: &[u8; 32]) -> Option<(u64, Self)> {
        let (header, content) = bytes.split_at_checked(ENTRY_HEADER_BYTES)?;
        let (number, rest) = header.split_first_chunk::<8>()?;
        let (length, sum) = rest.split_first_chunk::<8>()?;
        let number = u64::from_le_bytes(*number);
        let length = u64::from_le_bytes(*length);
        let is_whole = length == content.len() as u64 && checksum(key, number, length, content) == sum;
        is_whole.then_some((number, Self(bytes)))
    }

    /// Returns the entry of a file that [`Entry::export`] made, and its number.
    pub(in crate::store) fn import(bytes: Vec<u8>) -> Option<(u64, Self)> {
        Self::unseal(bytes, &EXPORT_KEY)
    }

    /// Returns the values, in the order in which they were added.
    pub(in crate::store) fn values(&self) -> Values<'_> {
        Values(self.0.get(ENTRY_HEADER_BYTES..).unwrap_or_default())
    }
}

/// The values of an entry that are not decoded yet.
#[derive(Debug)]
pub(in crate::store) struct Values<'a>(&'a [u8]);

impl Values<'_> {
    /// Decodes the next value; `None` after the last one.
    pub(in crate::store) fn decode<T: Decode<()>>(&mut self) -> Result<Option<T>, redb::Error> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let short = || redb::Error::Corrupted("an entry is shorter than its stated length".to_owned());
        let (length, rest) = self.0.split_first_chunk::<4>().ok_or_else(short)?;
        let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX);
        let (value, rest) = rest.split_at_checked(length).ok_or_else(short)?;
        self.0 = rest;
        let decoded = codec::decode_trusted(value).map(Some);
        decoded.map_err(|error| redb::Error::Corrupted(format!("a value is unreadable: {error}")))
    }
}

/// The open file.
#[derive(Debug)]
pub(in crate::store) struct LogFile {
    name: StoreFile,
    disk: Box<dyn StorageBackend>,
    /// The current log; `None` before the first entry.
    head: Option<Head>,
    /// Offset of the next entry.
    end: u64,
    /// Number of the next entry.
    next_number: u64,
    /// Length of the file.
    len: u64,
    /// Whether a write has failed, leaving the disk's content unknown until the file is reopened.
    has_failed: bool,
    /// The entries of a vote history's log by offset, for the case that its file is lost. Compaction bounds them (D-4).
    written: Vec<(u64, Vec<u8>)>,
}

impl LogFile {
    /// Opens the file and reads the present log.
    ///
    /// # Errors
    /// The disk failed, or the file is damaged or has another layout.
    pub(in crate::store) fn open(
        name: StoreFile,
        disk: Box<dyn StorageBackend>,
    ) -> Result<(Self, Vec<Content>), StoreError> {
        let mut file = Self {
            name,
            disk,
            head: None,
            end: ENTRIES_START,
            next_number: 0,
            len: 0,
            has_failed: false,
            written: Vec::new(),
        };
        let contents = file.read()?;
        Ok((file, contents))
    }

    /// Returns a number that all copies of this log share until it is replaced.
    pub(super) fn id(&self) -> Option<u64> {
        Some(u64::from_le_bytes(*blake3::hash(&self.head?.key).as_bytes().first_chunk()?))
    }

    /// Returns the number of the last entry. Numbering continues when the log is replaced.
    pub(in crate::store) const fn last_number(&self) -> u64 {
        self.next_number.saturating_sub(1)
    }

    /// Returns the layout version.
    pub(super) fn version(&self) -> u32 {
        self.head.map_or(JOURNAL_VERSION, |head| head.version)
    }

    /// Returns the size of the current log, in bytes.
    pub(in crate::store) fn bytes(&self) -> u64 {
        self.head.map_or(0, |head| self.end.saturating_sub(head.start))
    }

    /// Appends an entry, which is durable when this returns.
    ///
    /// # Errors
    /// The disk failed, now or earlier. On reopening, the entry is either complete or absent.
    pub(in crate::store) fn append(&mut self, entry: Entry) -> Result<(), StoreError> {
        let Some(head) = self.head else { return self.replace(entry) };
        self.attempt(|file| {
            // Raise the file's version before appending an entry of a newer format. An older program then refuses the
            // file, instead of taking the entry for damage.
            if entry.version > head.version {
                let raised = Head { version: entry.version, ..head };
                file.write_head(&raised)?;
                file.head = Some(raised);
            }
            let bytes = file.put(entry, &head.key, file.end)?;
            file.disk.sync_data()?;
            file.took(file.end, bytes);
            Ok(())
        })
    }

    /// Atomically replaces all entries with one.
    ///
    /// # Errors
    /// The disk failed, now or earlier. On reopening, the file has either the old entries or the
    /// new one.
    pub(in crate::store) fn replace(&mut self, entry: Entry) -> Result<(), StoreError> {
        self.attempt(|file| {
            let needed = pages(entry.bytes.len() as u64);
            // The old entries must stay intact until the new head is durable, so write before or after them.
            let is_room_below = file.head.is_none_or(|head| ENTRIES_START + needed <= head.start);
            let start = if is_room_below { ENTRIES_START } else { file.end };
            let generation = file.head.map_or(0, |head| head.generation.wrapping_add(1));
            let head = Head { version: file.version().max(entry.version), generation, start, key: rand::random() };
            let bytes = file.put(entry, &head.key, start)?;
            file.disk.sync_data()?;
            file.write_head(&head)?;
            file.head = Some(head);
            file.written.clear();
            file.took(start, bytes);
            Ok(())
        })
    }

    /// Replaces all entries with one that keeps its number from another file.
    ///
    /// # Errors
    /// As [`replace`](Self::replace).
    pub(in crate::store) fn replace_numbered(&mut self, entry: Entry, number: u64) -> Result<(), StoreError> {
        self.next_number = number;
        self.replace(entry)
    }

    /// Returns whether another program has undone a write. It reads two entries, since the last may have come after that.
    pub(super) fn is_overwritten(&self) -> bool {
        self.written.iter().rev().take(2).any(|(at, bytes)| {
            let mut header = [0; ENTRY_HEADER_BYTES];
            let read = self.disk.read(*at, &mut header);
            read.map_or_else(|error| error.kind() == io::ErrorKind::UnexpectedEof, |()| !bytes.starts_with(&header))
        })
    }

    /// Writes the log of a vote history into an empty file, and continues there.
    pub(super) fn move_to(&mut self, file: &File) -> io::Result<()> {
        self.disk = Box::new(FileBackend::new(file.try_clone()?).map_err(io::Error::other)?);
        self.written.iter().try_for_each(|(at, bytes)| self.disk.write(*at, bytes))?;
        self.disk.sync_data()?;
        self.len = self.disk.len()?;
        self.head.map_or(Ok(()), |head| self.write_head(&head))
    }

    /// Writes the two copies of the head in turn, so that one is always intact.
    fn write_head(&self, head: &Head) -> io::Result<()> {
        [0, PAGE_BYTES].into_iter().try_for_each(|at| {
            self.disk.write(at, &head.page())?;
            self.disk.sync_data()
        })
    }

    /// Rewrites the last entry and the head. After a failed sync in an earlier run, they may exist
    /// only in the page cache, and no later sync would write them.
    fn write_again(&self, head: &Head, last: u64) -> Result<(), StoreError> {
        let bytes = self.read_at(last, self.end.min(self.len) - last)?.unwrap_or_default();
        let written = self.disk.write(last, &bytes).and_then(|()| self.disk.sync_data());
        written.and_then(|()| self.write_head(head)).map_err(|error| self.failed(error))
    }

    fn took(&mut self, at: u64, mut bytes: Vec<u8>) {
        self.end = pages(at + bytes.len() as u64);
        if self.name == StoreFile::History {
            if bytes.len() < PAGE_BYTES as usize {
                // A vote history's entries stay in memory, so free the padding that fills most of a small entry's page.
                bytes.shrink_to_fit();
            }
            self.written.push((at, bytes));
        }
        self.next_number = self.next_number.saturating_add(1);
    }

    fn attempt(&mut self, write: impl FnOnce(&mut Self) -> io::Result<()>) -> Result<(), StoreError> {
        let earlier = || io::Error::other("an earlier write failed, and the state of the file is unknown");
        let written = if self.has_failed { Err(earlier()) } else { write(self) };
        self.has_failed |= written.is_err();
        written.map_err(|error| self.failed(error))
    }

    /// Writes an entry without syncing, and returns its bytes without the padding.
    fn put(&mut self, entry: Entry, key: &[u8; 32], at: u64) -> io::Result<Vec<u8>> {
        let length = entry.bytes.len();
        let mut bytes = whole_pages(entry.seal(self.next_number, key));
        let end = at + bytes.len() as u64;
        if end > self.len {
            let len = end + GROWTH_BYTES;
            self.disk.set_len(len)?;
            // `set_len` allocates no pages, and allocating one later slows the sync of its entry. So write real zeros.
            self.disk.write(end, &vec![0; usize::try_from(GROWTH_BYTES).unwrap_or_default()])?;
            self.len = len;
        }
        self.disk.write(at, &bytes)?;
        bytes.truncate(length);
        Ok(bytes)
    }

    fn failed(&self, error: io::Error) -> StoreError {
        self.name.failed(redb::Error::Io(error))
    }

    fn read(&mut self) -> Result<Vec<Content>, StoreError> {
        self.len = self.disk.len().map_err(|error| self.failed(error))?;
        self.head = self.read_head()?;
        let Some(head) = self.head else { return Ok(Vec::new()) };
        let mut contents = Vec::new();
        let mut at = head.start;
        let mut last = head.start;
        while let Some((number, content)) = self.read_entry(&head.key, at)? {
            if !contents.is_empty() && number != self.next_number {
                break;
            }
            self.next_number = number;
            self.took(at, content.0.clone());
            (last, at) = (at, self.end);
            contents.push(content);
        }
        if contents.is_empty() {
            return Err(self.name.corrupt("its first entry is unreadable"));
        }
        self.check_rest(&head)?;
        self.write_again(&head, last)?;
        Ok(contents)
    }

    /// Returns the newest head, or `None` if the first log was never completed.
    fn read_head(&self) -> Result<Option<Head>, StoreError> {
        let (first, second) = (self.head_at(0)?, self.head_at(PAGE_BYTES)?);
        if let Some(newest) = [first, second].into_iter().flatten().max_by_key(|head| head.generation) {
            return Ok(Some(newest));
        }
        if self.read_at(0, OLD_MAGIC.len() as u64)?.is_some_and(|bytes| bytes == OLD_MAGIC) {
            return Err(self.other_version(OLD_VERSION));
        }
        // The file has no valid header. Treat it as new if a crash interrupted its creation, and otherwise as damaged.
        // After such a crash, the first 8 bytes and the page for the header's second copy are still zeros.
        let heads = self.read_at(0, self.len.min(ENTRIES_START))?.unwrap_or_default();
        let is_unfinished = heads.iter().take(8).chain(heads.iter().skip(PAGE_BYTES as usize)).all(|byte| *byte == 0);
        if is_unfinished {
            Ok(None)
        } else {
            Err(self.name.corrupt("it is not a journal, or its headers are unreadable"))
        }
    }

    fn head_at(&self, at: u64) -> Result<Option<Head>, StoreError> {
        let Some((_, content)) = self.read_entry(&HEAD_KEY, at)? else { return Ok(None) };
        let mut values = content.values();
        match values.decode().map_err(|error| self.name.failed(error))? {
            Some(version @ (JOURNAL_VERSION | JOURNAL_VERSION_GROUPS)) => {
                let fields = values.decode().map_err(|error| self.name.failed(error))?;
                Ok(fields.map(|(generation, start, key)| Head { version, generation, start, key }))
            }
            found => Err(self.other_version(found.unwrap_or_default())),
        }
    }

    const fn other_version(&self, found: u32) -> StoreError {
        StoreError::OtherVersion { file: self.name, found, supported: JOURNAL_VERSION_GROUPS }
    }

    /// Returns the entry at `at` and its number, if it is intact and belongs to this log.
    fn read_entry(&self, key: &[u8; 32], at: u64) -> Result<Option<(u64, Content)>, StoreError> {
        let Some(length) = self.read_at(at + 8, 8)? else { return Ok(None) };
        let length = length.first_chunk::<8>().map_or(u64::MAX, |length| u64::from_le_bytes(*length));
        let Some(bytes) = self.read_at(at, length.saturating_add(ENTRY_HEADER_BYTES as u64))? else { return Ok(None) };
        Ok(Content::unseal(bytes, key))
    }

    /// Checks that no valid entry follows an unreadable one. Each entry was durable before the next
    /// was written, so a gap means disk damage, and later votes must not be dropped silently.
    fn check_rest(&self, head: &Head) -> Result<(), StoreError> {
        let most = self.next_number.saturating_add((self.len - self.end.min(self.len)) / PAGE_BYTES);
        let mut at = self.end;
        while let Some(number) = self.read_at(at, 8)? {
            let number = number.first_chunk::<8>().map_or(0, |number| u64::from_le_bytes(*number));
            if (self.next_number..=most).contains(&number) && self.read_entry(&head.key, at)?.is_some() {
                return Err(self.name.corrupt("an entry in the middle is unreadable"));
            }
            at += PAGE_BYTES;
        }
        Ok(())
    }

    /// Reads `length` bytes, or returns `None` if the file is too short.
    fn read_at(&self, at: u64, length: u64) -> Result<Option<Vec<u8>>, StoreError> {
        if at.checked_add(length).is_none_or(|end| end > self.len) {
            return Ok(None);
        }
        let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
        self.disk.read(at, &mut bytes).map_err(|error| self.failed(unreadable(at, error)))?;
        Ok(Some(bytes))
    }
}

/// Rounds up to whole pages.
const fn pages(bytes: u64) -> u64 {
    bytes.next_multiple_of(PAGE_BYTES)
}

fn whole_pages(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.resize(usize::try_from(pages(bytes.len() as u64)).unwrap_or(usize::MAX), 0);
    bytes
}

fn checksum(key: &[u8; 32], number: u64, length: u64, content: &[u8]) -> [u8; 32] {
    let mut hasher = blake3::Hasher::new_keyed(key);
    hasher.update(&number.to_le_bytes()).update(&length.to_le_bytes()).update(content);
    *hasher.finalize().as_bytes()
}
