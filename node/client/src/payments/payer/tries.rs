//! The traces of commands that try to pay an id, which the journal knows only once they have signed.
//!
//! An id has a directory in `tries/` until it is paid. Paying commands share its lock, and `cancel --id` takes it alone,
//! so an id is never given up while a command still waits for a node or for coins. The other files are empty, and named
//! after the keys of the orders that were tried. They are not synced, since `cancel` is only more cautious without them.

use crate::Error;
use crate::codec::digest;
use crate::platform::{create_private_directory, open_lock_file};
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use timecoin_protocol::address::Owner;

/// The note of an order whose amount is not fixed, so that any payment may fit it.
pub(crate) const ANY_ORDER: &str = "any";
const LOCK: &str = "lock";
/// The note of a command that may have failed before it knew its order.
const BEGUN: &str = "begun";

/// The locks that this process holds until it ends.
static HELD: Mutex<Vec<File>> = Mutex::new(Vec::new());

/// The tries of one id.
pub(crate) struct Tries(PathBuf);

impl Tries {
    pub(crate) fn of(state: &Path, home: Owner, id: &str) -> Self {
        Self(state.join("tries").join(format!("{home}-{}", digest(&id))))
    }

    fn lock(&self, take: fn(&File) -> Result<(), TryLockError>) -> Result<(), TryLockError> {
        let file = create_private_directory(&self.0).and_then(|()| open_lock_file(&self.0.join(LOCK)));
        let file = file.map_err(TryLockError::Error)?;
        take(&file)?;
        HELD.lock().unwrap_or_else(PoisonError::into_inner).push(file);
        Ok(())
    }

    /// Makes this process one of the tries.
    pub(crate) fn join(&self) -> Result<(), Error> {
        match self.lock(File::try_lock_shared) {
            Err(TryLockError::WouldBlock) => {
                Err(Error::Limit("another process is cancelling this id; nothing was sent".to_owned()))
            }
            // Another try may have just paid the id and removed the directory. The journal reports a faulty disk.
            Ok(()) | Err(TryLockError::Error(_)) => {
                self.note(BEGUN);
                Ok(())
            }
        }
    }

    /// Fails if a try is running, and lets none begin until this process ends.
    pub(crate) fn exclude(&self) -> Result<(), Error> {
        self.lock(File::try_lock).map_err(|error| match error {
            TryLockError::WouldBlock => {
                Error::input("another process is paying or cancelling this id; stop that first")
            }
            TryLockError::Error(error) => Error::io("lock", &self.0)(error),
        })
    }

    /// Notes the key of an order that is tried.
    pub(crate) fn note(&self, key: &str) {
        let _ = File::create(self.0.join(key));
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        let entries = self.0.read_dir().into_iter().flatten().flatten();
        entries
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| name != LOCK && name != BEGUN)
            .collect()
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.0.join(BEGUN).exists()
    }

    /// Removes the traces of an id that is paid.
    pub(crate) fn end(&self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
