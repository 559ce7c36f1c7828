//! Renaming that survives a power failure.

use crate::wallet::{directory_of, sync_directory};
use std::io;
use std::path::Path;

/// Renames a file or directory, and syncs the directories of both names.
pub(super) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    sync_directory(directory_of(to))?;
    if directory_of(from) != directory_of(to) {
        sync_directory(directory_of(from))?;
    }
    Ok(())
}
