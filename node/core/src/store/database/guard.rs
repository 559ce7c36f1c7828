//! Turns redb's errors and panics, and the errors of a disk, into errors about a file.

use crate::store::{StoreError, StoreFile};
use std::cell::Cell;
use std::io::{self, ErrorKind};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

thread_local! {
    static PANICS_CAUGHT: Cell<bool> = const { Cell::new(false) };
    static IS_READING: Cell<bool> = const { Cell::new(false) };
}

/// Returns the error of a disk that cannot read at `offset` as damage, which a repair can fix.
pub fn unreadable(offset: u64, error: io::Error) -> io::Error {
    match error.raw_os_error() {
        Some(_) => io::Error::new(ErrorKind::InvalidData, format!("byte {offset} is unreadable: {error}")),
        None => error,
    }
}

/// Returns whether this thread is in [`StoreFile::read`].
pub(super) fn is_reading() -> bool {
    IS_READING.get()
}

/// Fails a read of a database. redb refuses all further work once it has seen an error, so within
/// [`StoreFile::read`] the error unwinds past it, and fails only that call.
pub(super) fn fail_read(error: io::Error) -> io::Error {
    if is_reading() { resume_unwind(Box::new(error)) } else { error }
}

/// Returns whether a panic on this thread will be caught and turned into a [`StoreError`], so that
/// it need not be printed.
#[must_use]
pub fn is_panic_caught() -> bool {
    PANICS_CAUGHT.get()
}

impl StoreFile {
    /// Runs `work`, converting errors and redb's panics on damaged pages to errors about this file.
    pub(in crate::store) fn tried<T, E: Into<redb::Error>>(
        self,
        work: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, StoreError> {
        let before = PANICS_CAUGHT.replace(true);
        let outcome = catch_unwind(AssertUnwindSafe(work));
        PANICS_CAUGHT.set(before);
        match outcome.map_err(|panic| panic.downcast::<io::Error>()) {
            Ok(result) => result.map_err(|error| self.failed(error)),
            Err(Ok(error)) => Err(self.failed(*error)),
            Err(Err(_)) => Err(self.corrupt("a page is corrupt")),
        }
    }

    /// Runs `work` like [`tried`](Self::tried). The database stays usable if it meets damage.
    ///
    /// `work` must not write: unwinding would poison the locks of a write transaction.
    pub(in crate::store) fn read<T, E: Into<redb::Error>>(
        self,
        work: impl FnOnce() -> Result<T, E>,
    ) -> Result<T, StoreError> {
        let before = IS_READING.replace(true);
        let outcome = self.tried(work);
        IS_READING.set(before);
        outcome
    }

    /// Converts a database error to an error about this file.
    pub(in crate::store) fn failed(self, error: impl Into<redb::Error>) -> StoreError {
        match error.into() {
            redb::Error::Corrupted(reason) => self.corrupt(reason),
            redb::Error::Io(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) => {
                self.corrupt(error.to_string())
            }
            // All tables are created with the file, and keep their types within a layout version. So a missing table or
            // a wrong type means that the file is damaged.
            error @ (redb::Error::TableDoesNotExist(_)
            | redb::Error::TableTypeMismatch { .. }
            | redb::Error::TypeDefinitionChanged { .. }
            | redb::Error::TableIsMultimap(_)
            | redb::Error::UpgradeRequired(_)
            | redb::Error::LockPoisoned(_)) => self.corrupt(error.to_string()),
            error => StoreError::Database { file: self, source: Box::new(error) },
        }
    }
}
