//! Copy-on-write access to files, for inspecting them without changes.

use super::guard::unreadable;
use crate::mutex::lock;
use crate::store::StoreError;
use crate::store::directory::is_missing;
use crate::store::file_lock::FileLock;
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;
use std::sync::Mutex;

const PAGE_BYTES: u64 = 4_096;

/// A file whose changes stay in memory. This is needed because opening a database or journal always
/// writes to it.
#[derive(Debug)]
pub struct Scratch {
    file: FileBackend,
    changes: Mutex<Changes>,
    _lock: FileLock,
}

#[derive(Debug)]
struct Changes {
    /// Length of the file as the database sees it.
    len: u64,
    /// Length of the prefix still backed by the file. Later pages are zero until written.
    of_file: u64,
    /// Pages that were written, by number.
    pages: BTreeMap<u64, Vec<u8>>,
}

impl Scratch {
    /// Opens a file for inspection, if it exists.
    ///
    /// # Errors
    /// The file is in use, or cannot be read.
    pub fn open(path: &Path) -> Result<Option<Self>, StoreError> {
        if is_missing(path) {
            return Ok(None);
        }
        let failed = |source| StoreError::Io { what: "read", path: path.to_owned(), source };
        let file = File::open(path).map_err(failed)?;
        match file.try_lock_shared() {
            Ok(()) => Self::of(file).map(Some).map_err(failed),
            Err(TryLockError::WouldBlock) => Err(StoreError::HistoryInUse { path: path.to_owned() }),
            Err(TryLockError::Error(source)) => Err(failed(source)),
        }
    }

    fn of(file: File) -> io::Result<Self> {
        let len = file.metadata()?.len();
        let lock = FileLock(file.try_clone()?);
        let file = FileBackend::new(file).map_err(io::Error::other)?;
        Ok(Self { file, changes: Mutex::new(Changes { len, of_file: len, pages: BTreeMap::new() }), _lock: lock })
    }

    /// Returns the current content of a page.
    fn page(&self, changes: &Changes, number: u64) -> io::Result<Vec<u8>> {
        if let Some(page) = changes.pages.get(&number) {
            return Ok(page.clone());
        }
        let mut page = vec![0; index(PAGE_BYTES)];
        let start = number * PAGE_BYTES;
        let left = index(changes.of_file.saturating_sub(start).min(PAGE_BYTES));
        if let Some(part) = page.get_mut(..left).filter(|part| !part.is_empty()) {
            self.file.read(start, part).map_err(|error| unreadable(start, error))?;
        }
        Ok(page)
    }
}

/// Splits a byte range into page numbers and their subranges.
fn parts(offset: u64, length: usize) -> impl Iterator<Item = (u64, std::ops::Range<usize>)> {
    let end = offset.saturating_add(length as u64);
    let numbers = offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
    numbers.map(move |number| {
        let start = number * PAGE_BYTES;
        let from = offset.saturating_sub(start);
        (number, index(from)..index((end - start).min(PAGE_BYTES)))
    })
}

fn index(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl StorageBackend for Scratch {
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.changes).len)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let changes = lock(&self.changes);
        let end = offset.saturating_add(out.len() as u64);
        if end > changes.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        // If no page of the range was changed in memory, read it straight from the file.
        if end <= changes.of_file && changes.pages.range(offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES)).next().is_none()
        {
            drop(changes);
            return self.file.read(offset, out);
        }
        let mut rest = out;
        for (number, part) in parts(offset, rest.len()) {
            let page = self.page(&changes, number)?;
            let bytes = page.get(part).unwrap_or_default();
            let (now, later) = rest.split_at_mut(bytes.len());
            now.copy_from_slice(bytes);
            rest = later;
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut changes = lock(&self.changes);
        if len < changes.len {
            let cut = len / PAGE_BYTES;
            let mut last = self.page(&changes, cut)?;
            if let Some(gone) = last.get_mut(index(len % PAGE_BYTES)..) {
                gone.fill(0);
            }
            changes.pages.split_off(&cut);
            changes.pages.insert(cut, last);
            changes.of_file = changes.of_file.min(len);
        }
        changes.len = len;
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut changes = lock(&self.changes);
        let mut rest = data;
        for (number, part) in parts(offset, data.len()) {
            // Do not read a page that is overwritten whole, since the old one may be on an unreadable sector.
            let is_whole = part.len() == index(PAGE_BYTES);
            let mut page = if is_whole { vec![0; part.len()] } else { self.page(&changes, number)? };
            let (now, later) = rest.split_at(part.len());
            if let Some(bytes) = page.get_mut(part) {
                bytes.copy_from_slice(now);
            }
            rest = later;
            changes.pages.insert(number, page);
        }
        changes.len = changes.len.max(offset.saturating_add(data.len() as u64));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[derive(Clone, Debug)]
    enum Change {
        Write(usize, Vec<u8>),
        Len(usize),
    }

    fn change() -> impl Strategy<Value = Change> {
        prop_oneof![
            (0_usize..20_000, prop::collection::vec(1_u8.., 1..9_000)).prop_map(|(at, bytes)| Change::Write(at, bytes)),
            (0_usize..30_000).prop_map(Change::Len),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn changes_are_seen_and_the_file_stays_as_it_is(
            length in 0_usize..15_000,
            changes in prop::collection::vec(change(), 0..12),
        ) {
            let original: Vec<u8> = (0..length).map(|at| (at % 251) as u8 + 1).collect();
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), &original).unwrap();
            let disk = Scratch::of(File::open(file.path()).unwrap()).unwrap();
            let mut expected = original.clone();
            for change in changes {
                match change {
                    Change::Write(at, bytes) => {
                        expected.resize(expected.len().max(at + bytes.len()), 0);
                        expected[at..at + bytes.len()].copy_from_slice(&bytes);
                        disk.write(at as u64, &bytes).unwrap();
                    }
                    Change::Len(len) => {
                        expected.resize(len, 0);
                        disk.set_len(len as u64).unwrap();
                    }
                }
                prop_assert_eq!(disk.len().unwrap(), expected.len() as u64);
                for start in [0, expected.len() / 3, expected.len() / 2] {
                    let mut seen = vec![0; expected.len() - start];
                    disk.read(start as u64, &mut seen).unwrap();
                    prop_assert!(seen == expected[start..], "from {start}");
                }
            }
            prop_assert!(disk.read(expected.len() as u64, &mut [0]).is_err());
            prop_assert!(std::fs::read(file.path()).unwrap() == original);
        }
    }
}
