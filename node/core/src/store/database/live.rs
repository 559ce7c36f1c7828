//! Reads a database while another process may write it (`FORMATS.md` D-31).
//!
//! The header fixes all pages of a commit by their checksums. A read that meets an overwritten page
//! starts again from the newer header, so it needs no lock.

use super::header::Header;
use super::page::{Page, Pointer, field};
use super::raw::{self, WrongPage};
use super::schema::META;
use crate::store::directory::failed;
use crate::store::{LongWork, StoreError, StoreFile};
use redb::backends::FileBackend;
use redb::{StorageBackend, TableHandle};
use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::path::Path;

/// Maximum number of commits that one read tries.
const ATTEMPTS_MAX: usize = 100;

/// A database that is open only for reading.
#[derive(Debug)]
pub struct LiveFile {
    file: StoreFile,
    disk: FileBackend,
}

impl LiveFile {
    /// Opens a database of the data directory `dir`.
    pub fn open(file: StoreFile, dir: &Path) -> Result<Self, StoreError> {
        let path = dir.join(file.name());
        let opened = File::open(&path).map_err(failed("read", &path))?;
        Ok(Self { file, disk: file.tried(|| FileBackend::new(opened))? })
    }

    /// Returns the number of the last commit, which only grows; 0 for an empty file, and `None` if it is unreadable.
    pub fn last_commit(&self) -> Option<u64> {
        match Header::read(&self.disk) {
            Some(header) => header.candidates().first()?.number(),
            None => self.disk.len().ok().filter(|bytes| *bytes == 0),
        }
    }

    /// Returns a value of the table `meta`.
    pub fn meta(&self, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.read(|header| {
            let mut found = None;
            let Ok(is_intact) = raw::rows::<Infallible>(&self.disk, header, META.name(), &mut |name, value| {
                if name == key.as_bytes() {
                    found = Some(value.to_vec());
                }
                Ok(())
            });
            is_intact.then_some(found).ok_or(WrongPage)
        })
    }

    /// Returns a value of a table whose keys are `u64`.
    pub fn get(&self, table: &str, key: u64) -> Result<Option<Vec<u8>>, StoreError> {
        self.in_leaf(table, key, |leaf| Some(leaf.rows().find(|(found, _)| *found == key.to_le_bytes())?.1.to_vec()))
    }

    /// Returns the highest key of a table whose keys are `u64`.
    pub fn last(&self, table: &str) -> Result<Option<u64>, StoreError> {
        self.in_leaf(table, u64::MAX, |leaf| field(leaf.rows().last()?.0, 0).map(u64::from_le_bytes))
    }

    fn in_leaf<T>(&self, table: &str, key: u64, find: impl Fn(Page<'_>) -> Option<T>) -> Result<Option<T>, StoreError> {
        self.read(|header| {
            let Some(mut pointer) = raw::root_of(&self.disk, header, table)? else { return Ok(None) };
            let mut buffer = Vec::new();
            loop {
                let page = pointer.read(&self.disk, &mut buffer).ok_or(WrongPage)?;
                let Some(child) = page.child_for(key) else { return Ok(find(page)) };
                pointer = child;
            }
        })
    }

    /// Copies one commit into a new file, and syncs it.
    pub(crate) fn copy_to(&self, path: &Path) -> Result<(), StoreError> {
        let _work = LongWork::begin(&format!("copying {}", self.file));
        let created = File::create_new(path).map_err(failed("create", path))?;
        let copy = self.file.tried(|| FileBackend::new(created))?;
        let copied = self.read(|header| match self.copy_commit(header, &copy) {
            Ok(false) => Err(WrongPage),
            result => Ok(result),
        })?;
        copied.map(drop).map_err(failed("write", path))
    }

    /// Returns `false` if the writer has overtaken the commit.
    fn copy_commit(&self, header: Header, copy: &FileBackend) -> io::Result<bool> {
        // The node may commit and shorten the file at any time. So read the length first, and then confirm that
        // `header` is still the latest commit. Only then is the length sure to cover that commit's pages.
        let bytes = self.disk.len()?;
        if Header::read(&self.disk).is_none_or(|now| ![header, header.swapped()].contains(&now))
            || !self.copy_trees(&mut header.roots().into_iter().flatten(), copy)?
        {
            return Ok(false);
        }
        copy.set_len(bytes)?;
        header.commit(copy).map(|()| true)
    }

    /// Copies each page after those below it, so that a further attempt skips the finished trees.
    /// Returns whether all were intact.
    fn copy_trees(&self, trees: &mut dyn Iterator<Item = Pointer>, copy: &FileBackend) -> io::Result<bool> {
        let mut buffer = Vec::new();
        let mut is_complete = true;
        for tree in trees {
            if tree.read(copy, &mut buffer).is_some() {
                continue;
            }
            match tree.read(&self.disk, &mut buffer) {
                Some(page) if self.copy_trees(&mut page.pointers(), copy)? => copy.write(tree.offset, page.bytes)?,
                _ => is_complete = false,
            }
        }
        Ok(is_complete)
    }

    /// Runs `work` on the last commit. A wrong page is damage only if the header has not changed since.
    fn read<T>(&self, work: impl Fn(Header) -> Result<T, WrongPage>) -> Result<T, StoreError> {
        let mut before = None;
        for _ in 0..ATTEMPTS_MAX {
            let header = Header::read(&self.disk);
            if header == before {
                break;
            }
            if let Some(result) = header.into_iter().flat_map(Header::candidates).find_map(|commit| work(commit).ok()) {
                return Ok(result);
            }
            before = header;
        }
        Err(self.file.corrupt("a page is unreadable or has a wrong checksum"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::blocks::table::BLOCKS;
    use crate::store::database::{DatabaseFile, durable_write};
    use std::cell::Cell;

    #[test]
    fn a_copy_that_the_writer_overtakes_ends_at_a_later_commit_d_31() {
        let [dir, other] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let file = StoreFile::Blocks;
        let database = DatabaseFile::create(file, &dir.path().join(file.name())).unwrap();
        let write = |rows: u64, byte: u8| {
            let transaction = durable_write(&database).unwrap();
            for key in 1..=rows {
                transaction.open_table(BLOCKS).unwrap().insert(key, [byte; 600].as_slice()).unwrap();
            }
            transaction.commit().unwrap();
        };
        write(2_000, 0);
        let live = LiveFile::open(file, dir.path()).unwrap();
        let copy = FileBackend::new(File::create_new(other.path().join(file.name())).unwrap()).unwrap();
        let attempts = Cell::new(0);
        let attempt = |header: Header| {
            if attempts.replace(attempts.get() + 1) == 0 {
                assert!(live.copy_trees(&mut header.roots().into_iter().flatten(), &copy).unwrap());
                (1..=5).for_each(|byte| write(500, byte));
            }
            live.copy_commit(header, &copy).unwrap().then_some(()).ok_or(WrongPage)
        };
        live.read(attempt).unwrap();
        assert_eq!(attempts.get(), 2);

        DatabaseFile::look_at(file, other.path()).unwrap().unwrap().check().unwrap();
        let copy = LiveFile::open(file, other.path()).unwrap();
        assert_eq!(copy.last("blocks").unwrap(), Some(2_000));
        for key in 0..=2_001 {
            let expected = (1..=2_000).contains(&key).then(|| vec![if key <= 500 { 5 } else { 0 }; 600]);
            assert_eq!(copy.get("blocks", key).unwrap(), expected, "{key}");
        }
    }
}
