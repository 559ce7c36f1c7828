//! Files and terminals, where they differ between operating systems.
//!
//! `unix.rs` and `windows.rs` have the same functions. No other module asks which system it runs on.

#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub(crate) use system::permissions;
pub use system::{claim, lock_directory, quote, temporary_directory, without_echo};

use std::fs::File;
use std::io;
use std::path::Path;

/// The byte that Ctrl-C leaves in the input during `without_echo`.
pub const CTRL_C: u8 = 3;

/// The Unix permissions of an open file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Permissions {
    pub(crate) mode: u32,
    pub(crate) is_read_only_mount: bool,
    /// Whether this process runs in a Kubernetes pod, and is a member of the file's group.
    pub(crate) has_pod_group: bool,
}

/// Makes the creation, renaming or removal of files in a directory survive a power failure.
///
/// # Errors
/// The system refused.
pub fn sync_directory(directory: &Path) -> io::Result<()> {
    system::sync_directory(directory)
}

/// Creates a directory with its parents. On Unix, only their owner can enter the new ones.
///
/// # Errors
/// The system refused.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    system::create_private_directory(path)
}

/// Keeps a crash of this process from writing its memory, and so its keys, to a file or to a crash reporter.
pub fn forbid_core_dumps() {
    system::forbid_core_dumps();
}

/// Opens or creates a file that exists only to be locked.
pub fn open_lock_file(path: &Path) -> io::Result<File> {
    // Windows may refuse to truncate a file that another process has locked.
    File::options().write(true).create(true).truncate(false).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_claimed_file_has_one_writer_and_stays_readable_and_removable() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("payment");
        std::fs::write(&path, "first").unwrap();
        let mut owner = claim(&path).unwrap().unwrap();
        owner.write_all(b", second").and_then(|()| owner.sync_data()).unwrap();
        assert!(claim(&path).unwrap().is_none());
        assert_eq!(std::fs::read(&path).unwrap(), b"first, second");
        drop(owner);
        let owner = claim(&path).unwrap().unwrap();
        std::fs::remove_file(&path).unwrap();
        drop(owner);
        assert_eq!(claim(&path).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_directory_can_be_synced_and_locked_if_it_exists() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("deep/state");
        assert!(sync_directory(&path).is_err() && lock_directory(&path).is_err());
        create_private_directory(&path).unwrap();
        sync_directory(&path).unwrap();
        lock_directory(&path).unwrap();
    }
}
