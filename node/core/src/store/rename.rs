//! Renaming that survives a power failure.

use std::io;
use std::path::Path;
use timecoin_common::files::directory_of;
use timecoin_common::platform::sync_directory;

/// Renames a file or directory, and syncs the directories of both names.
pub(super) fn rename_durably(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::rename(from, to)?;
    sync_directory(directory_of(to))?;
    if directory_of(from) != directory_of(to) {
        sync_directory(directory_of(from))?;
    }
    Ok(())
}
