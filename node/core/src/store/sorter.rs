//! An external merge sort, for more rows than memory holds.
//!
//! Rows gather in memory. Each full batch is sorted and appended to a nameless file as a *run*, and reading merges all
//! runs. So each row is written once, a killed process leaves no file, and a few rows need no disk at all. A run
//! consists of chunks with checksums, since its rows become a ledger's index or a new network's balances (D-25).

use super::StoreError;
use super::database::checksum;
use super::directory::failed;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::{Path, PathBuf};
use timecoin_protocol::codec::{Decode, Encode, decode_trusted, encode};

/// Number of rows in a run: 31 MB of outputs.
const RUN_ROWS: usize = 262_144;
/// Number of rows in a chunk. A merge holds one chunk of each run, and so a thousandth of all rows.
const CHUNK_ROWS: usize = 256;
/// The action that an error names.
const ACTION: &str = "use a temporary file in";

/// Rows that are to be sorted by a key.
#[derive(Debug)]
pub(crate) struct Sorter<T, K> {
    key: fn(&T) -> K,
    dir: PathBuf,
    run_rows: usize,
    /// The rows that are in no run.
    latest: Vec<T>,
    file: Option<File>,
    /// The place of each run in the file.
    runs: Vec<Range<u64>>,
}

/// Sorted rows, which can be read any number of times.
#[derive(Debug)]
pub struct Sorted<T, K>(Sorter<T, K>);

/// The rest of one run.
struct Cursor<T> {
    chunk: std::vec::IntoIter<T>,
    unread: Range<u64>,
}

impl<T: Clone + Encode + Decode<()>, K: Ord> Sorter<T, K> {
    /// Creates a sorter that takes its disk space in `dir`. The system's temporary directory is often in memory.
    pub(crate) fn new(dir: &Path, key: fn(&T) -> K) -> Self {
        Self { key, dir: dir.to_owned(), run_rows: RUN_ROWS, latest: Vec::new(), file: None, runs: Vec::new() }
    }

    pub(crate) fn push(&mut self, row: T) -> Result<(), StoreError> {
        if self.latest.len() == self.run_rows {
            self.write_run().map_err(failed(ACTION, &self.dir))?;
        }
        self.latest.push(row);
        Ok(())
    }

    fn write_run(&mut self) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            none => none.insert(tempfile::tempfile_in(&self.dir)?),
        };
        self.latest.sort_unstable_by_key(self.key);
        let start = file.stream_position()?;
        for chunk in self.latest.chunks(CHUNK_ROWS) {
            let bytes = encode(&chunk);
            file.write_all(
                &[&(bytes.len() as u64).to_le_bytes()[..], &checksum(&bytes).to_le_bytes(), &bytes].concat(),
            )?;
        }
        self.runs.push(start..file.stream_position()?);
        self.latest.clear();
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Sorted<T, K> {
        self.latest.sort_unstable_by_key(self.key);
        Sorted(self)
    }
}

impl<T: Clone + Decode<()>, K: Ord> Sorted<T, K> {
    /// Calls `visit` with each row, in ascending order.
    pub fn for_each<E: From<StoreError>>(&self, mut visit: impl FnMut(T) -> Result<(), E>) -> Result<(), E> {
        let on_disk = self.0.runs.iter().map(|run| Cursor { chunk: Vec::new().into_iter(), unread: run.clone() });
        let mut cursors: Vec<_> =
            on_disk.chain([Cursor { chunk: self.0.latest.clone().into_iter(), unread: 0..0 }]).collect();
        let mut heads = BinaryHeap::new();
        for (number, cursor) in cursors.iter_mut().enumerate() {
            heads.extend(self.next_key(cursor)?.map(|key| Reverse((key, number))));
        }
        while let Some(Reverse((_, number))) = heads.pop()
            && let Some(cursor) = cursors.get_mut(number)
        {
            cursor.chunk.next().map_or(Ok(()), &mut visit)?;
            heads.extend(self.next_key(cursor)?.map(|key| Reverse((key, number))));
        }
        Ok(())
    }

    /// Returns the key of a run's next row, which is then in memory.
    fn next_key(&self, cursor: &mut Cursor<T>) -> Result<Option<K>, StoreError> {
        if let Some(file) = &self.0.file
            && cursor.chunk.len() == 0
            && !cursor.unread.is_empty()
        {
            cursor.chunk = read_chunk(file, &mut cursor.unread).map_err(failed(ACTION, &self.0.dir))?.into_iter();
        }
        Ok(cursor.chunk.as_slice().first().map(self.0.key))
    }
}

/// Takes the first chunk from a range of the file.
fn read_chunk<T: Decode<()>>(mut file: &File, unread: &mut Range<u64>) -> io::Result<Vec<T>> {
    let mut length = [0; 8];
    let mut expected = [0; 16];
    file.seek(SeekFrom::Start(unread.start))?;
    file.read_exact(&mut length)?;
    file.read_exact(&mut expected)?;
    let length = u64::from_le_bytes(length).min(unread.end - unread.start);
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_exact(&mut bytes)?;
    if checksum(&bytes).to_le_bytes() != expected {
        return Err(io::Error::other("it has a wrong checksum; check the disk"));
    }
    unread.start = file.stream_position()?;
    decode_trusted(&bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    impl<T: Clone + Decode<()>, K: Ord> Sorted<T, K> {
        pub(crate) fn to_vec(&self) -> Result<Vec<T>, StoreError> {
            let mut rows = Vec::new();
            self.for_each(|row| {
                rows.push(row);
                Ok(())
            })
            .map(|()| rows)
        }
    }

    fn sorted(rows: &[u16], run_rows: usize) -> Sorted<u16, u16> {
        let mut sorter = Sorter { run_rows, ..Sorter::new(&std::env::temp_dir(), |row: &u16| *row) };
        rows.iter().for_each(|row| sorter.push(*row).unwrap());
        assert!(sorter.latest.len() <= run_rows);
        sorter.finish()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn any_runs_merge_into_the_sorted_rows(mut rows in prop::collection::vec(0_u16..900, 0..2_000), run_rows in 1_usize..800) {
            let sorted = sorted(&rows, run_rows);
            rows.sort_unstable();
            prop_assert_eq!([(); 2].map(|()| sorted.to_vec().unwrap()), [rows.clone(), rows]);
        }
    }

    #[test]
    fn a_damaged_run_is_an_error_d_25() {
        for at in 0..28 {
            let sorted = sorted(&[4, 3, 2, 1], 3);
            let mut file = sorted.0.file.as_ref().unwrap();
            file.seek(SeekFrom::Start(at)).unwrap();
            file.write_all(&[9, 9]).unwrap();
            assert!(sorted.to_vec().is_err(), "{at}");
        }
    }
}
