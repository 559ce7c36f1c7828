//! A write of any size that is atomic, and still writes each page only once.
//!
//! redb computes checksums at the commit. For that it reads back every page that has left its cache, and writes it a
//! second time. So a large write commits in *steps* that fit the cache. Only the last commit is durable: a crash
//! returns to the state before the first step, whose pages redb keeps until then. From the first step on, the pages are
//! [deferred](super::deferred), so that no reader waits for them.

use super::{DatabaseFile, durable_write};
use redb::{Durability, WriteTransaction};
use std::ops::Deref;

/// Number of rows that end a step. Each can dirty three pages, and half of the cache is for those.
pub(crate) const STEP_ROWS: usize = 2_048;

/// A write that is under way. Read transactions that begin meanwhile see its finished steps.
pub struct SteppedWrite<'a> {
    database: &'a DatabaseFile,
    /// The present step. `None` only while it commits.
    step: Option<WriteTransaction>,
    rows: usize,
    /// Whether redb holds steps that are not durable.
    is_partial: bool,
}

impl<'a> SteppedWrite<'a> {
    pub fn begin(database: &'a DatabaseFile) -> Result<Self, redb::Error> {
        Ok(Self { database, step: Some(durable_write(database)?), rows: 0, is_partial: false })
    }

    /// Calls `write` with all `rows`, a part at a time.
    pub(crate) fn in_steps<T>(
        &mut self,
        rows: &[T],
        mut write: impl FnMut(&WriteTransaction, &[T]) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        for part in rows.chunks(STEP_ROWS) {
            if self.rows + part.len() > STEP_ROWS {
                self.next_step()?;
            }
            self.rows += part.len();
            write(self, part)?;
        }
        Ok(())
    }

    fn next_step(&mut self) -> Result<(), redb::Error> {
        if let Some(mut step) = self.step.take() {
            self.is_partial = true;
            self.database.disk.defer(true);
            step.set_quick_repair(false);
            step.set_durability(Durability::None)?;
            step.commit()?;
            self.database.disk.drain()?;
        }
        self.step = Some(durable_write(self.database)?);
        self.rows = 0;
        Ok(())
    }

    /// Makes all steps durable.
    pub fn commit(mut self) -> Result<(), redb::Error> {
        self.step.take().map_or(Ok(()), WriteTransaction::commit)?;
        self.database.disk.defer(false);
        self.is_partial = false;
        Ok(())
    }
}

impl Deref for SteppedWrite<'_> {
    type Target = WriteTransaction;

    fn deref(&self) -> &WriteTransaction {
        match &self.step {
            Some(step) => step,
            None => unreachable!("a write ends at its first error"),
        }
    }
}

impl Drop for SteppedWrite<'_> {
    fn drop(&mut self) {
        // If this write is dropped halfway, block all further writes to the database. Its first parts are committed but
        // not yet durable. Any later commit, even the one on closing, would make half of the write durable.
        if self.is_partial {
            self.database.abandon();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreFile;
    use redb::backends::InMemoryBackend;
    use redb::{ReadableDatabase, ReadableTable, ReadableTableMetadata, StorageBackend, TableDefinition};
    use std::io;
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::sync::{Arc, Mutex};
    use std::thread::{ThreadId, current};
    use std::time::Duration;

    const TABLE: TableDefinition<'static, u64, ()> = TableDefinition::new("table");

    fn write_rows(database: &DatabaseFile, first: u64) -> SteppedWrite<'_> {
        let rows: Vec<u64> = (first..).take(3 * STEP_ROWS).collect();
        let mut write = SteppedWrite::begin(database).unwrap();
        let insert = |step: &WriteTransaction, rows: &[u64]| {
            let mut table = step.open_table(TABLE)?;
            rows.iter().try_for_each(|row| Ok(table.insert(row, ()).map(drop)?))
        };
        write.in_steps(&rows, insert).unwrap();
        write
    }

    #[test]
    fn a_write_that_fails_after_some_steps_leaves_none_of_them_d_9() {
        let dir = tempfile::tempdir().unwrap();
        let open = || DatabaseFile::create(StoreFile::Ledger, &dir.path().join("ledger.redb")).unwrap();
        let database = open();
        write_rows(&database, 0).commit().unwrap();
        drop(write_rows(&database, 1_000_000));
        assert!(SteppedWrite::begin(&database).and_then(SteppedWrite::commit).is_err());
        drop(database);

        let mut database = open();
        database.check().unwrap();
        let rows = database.begin_read().unwrap().open_table(TABLE).unwrap().len().unwrap();
        assert_eq!(rows, 3 * STEP_ROWS as u64);
    }

    /// A disk on which the writer's every hundredth write lasts until a reader has read all rows.
    #[derive(Debug, Default)]
    struct SlowDisk {
        bytes: InMemoryBackend,
        stall: Arc<Mutex<Option<Stall>>>,
    }

    #[derive(Debug)]
    struct Stall {
        writer: ThreadId,
        writes: usize,
        start: Sender<()>,
        finished: Receiver<()>,
    }

    impl StorageBackend for SlowDisk {
        fn len(&self) -> io::Result<u64> {
            self.bytes.len()
        }

        fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
            self.bytes.read(offset, out)
        }

        fn set_len(&self, len: u64) -> io::Result<()> {
            self.bytes.set_len(len)
        }

        fn sync_data(&self) -> io::Result<()> {
            self.bytes.sync_data()
        }

        fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
            if let Some(stall) = self.stall.try_lock().expect("a reader writes").as_mut() {
                assert_eq!(current().id(), stall.writer, "a reader writes");
                stall.writes += 1;
                if stall.writes % 100 == 0 {
                    stall.start.send(()).unwrap();
                    stall.finished.recv_timeout(Duration::from_secs(30)).expect("a reader waits for a write");
                }
            }
            self.bytes.write(offset, data)
        }
    }

    /// Regression test: the driver wrote a part of each checkpoint, and payments waited as long as the disk did.
    #[test]
    fn a_reader_neither_writes_nor_waits_while_steps_are_written() {
        const LARGE: TableDefinition<'static, u64, [u8; 1_000]> = TableDefinition::new("large");
        let disk = SlowDisk::default();
        let stall = Arc::clone(&disk.stall);
        let database = DatabaseFile::on(StoreFile::Blocks, disk).unwrap();
        // Use more rows than fit the cache, so that the reader has to evict the pages that the writer has dirtied.
        let rows: Vec<u64> = (0..(crate::bounds::BLOCKS_CACHE_BYTES / 500) as u64).collect();
        let fill = |rows: &[u64], byte: u8, stall_from_row: u64, arm: &mut dyn FnMut()| {
            let mut write = SteppedWrite::begin(&database).unwrap();
            let insert = |step: &WriteTransaction, rows: &[u64]| {
                if rows[0] == stall_from_row {
                    arm();
                }
                let mut table = step.open_table(LARGE)?;
                rows.iter().try_for_each(|row| Ok(table.insert(row, [byte; 1_000]).map(drop)?))
            };
            write.in_steps(rows, insert).unwrap();
            write.commit().unwrap();
        };
        let has_only = |table: &redb::ReadOnlyTable<u64, [u8; 1_000]>, byte: u8| {
            table.iter().unwrap().take(3 * STEP_ROWS).all(|row| row.unwrap().1.value()[999] == byte)
        };
        fill(&rows, 1, u64::MAX, &mut || {});
        let before = database.begin_read().unwrap().open_table(LARGE).unwrap();

        let (start, started) = channel();
        let (finish, finished) = channel();
        let mut armed = Some(Stall { writer: current().id(), writes: 0, start, finished });
        let reader = std::thread::spawn(move || {
            let read = |()| {
                assert!(before.iter().unwrap().all(|row| row.unwrap().1.value()[999] == 1));
                finish.send(()).unwrap();
            };
            started.iter().map(read).count()
        });
        fill(&rows[..3 * STEP_ROWS], 2, STEP_ROWS as u64, &mut || *stall.lock().unwrap() = armed.take());
        *stall.lock().unwrap() = None;
        assert!(reader.join().unwrap() > 5);
        assert!(has_only(&database.begin_read().unwrap().open_table(LARGE).unwrap(), 2));
    }
}
