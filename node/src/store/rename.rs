//! Renaming that survives a power failure.

use crate::wallet::sync_directory;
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

/// Returns the directory of a file, which is `.` for a bare name.
pub(super) fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
