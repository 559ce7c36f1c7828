//! A write of any size that is atomic, and still writes each page only once.
//!
//! redb computes checksums at the commit. For that it reads back every page that has left its cache, and writes it a
//! second time. So a large write commits in *steps* that fit the cache. Only the last commit is durable: a crash
//! returns to the state before the first step, whose pages redb keeps until then.

use super::{DatabaseFile, durable_write};
use redb::{Durability, WriteTransaction};
use std::ops::Deref;

/// Number of rows that end a step. Each can dirty three pages, and half of the cache is for those.
pub const STEP_ROWS: usize = 2_048;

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
    pub fn in_steps<T>(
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
            step.set_quick_repair(false);
            step.set_durability(Durability::None)?;
            step.commit()?;
        }
        self.step = Some(durable_write(self.database)?);
        self.rows = 0;
        Ok(())
    }

    /// Makes all steps durable.
    pub fn commit(mut self) -> Result<(), redb::Error> {
        self.step.take().map_or(Ok(()), WriteTransaction::commit)?;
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
        // The next commit would make half a write durable, and closing the database is one.
        if self.is_partial {
            self.database.abandon();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreFile;
    use redb::{ReadableDatabase, ReadableTableMetadata, TableDefinition};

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
}
