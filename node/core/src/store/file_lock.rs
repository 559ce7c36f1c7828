//! Releases the locks of files at once.

use std::fs::File;

/// A locked file, which is unlocked on drop. Closing it would not release the lock while a child process that is being
/// started has a copy of the descriptor.
#[derive(Debug)]
pub(super) struct FileLock(pub(super) File);

impl Drop for FileLock {
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
