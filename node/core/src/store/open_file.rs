//! Tells whether a path still leads to a file that is open, and if not, where the file is.

use crate::platform::{anchored, file_id, present_name};
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Beginnings of the names under which NFS and FUSE keep a deleted file until it is closed.
const DOOMED_NAMES: [&str; 2] = [".nfs", ".fuse_hidden"];

/// The whereabouts of an open file.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    AtPath,
    /// The file has this name, because it or a directory above it was renamed, or a link has changed.
    Elsewhere(PathBuf),
    /// The file has no known name, and ends when it is closed. `mv` to another disk has this effect too.
    Nowhere,
}

/// An open file, with the path at which the next start will look for it.
#[derive(Debug)]
pub(super) struct OpenFile {
    pub file: File,
    pub path: PathBuf,
    id: Option<(u64, u64)>,
    /// Whether the file system does not identify its files. Such a file is never reported.
    is_anonymous: bool,
}

pub(super) fn id_at(path: &Path) -> Option<(u64, u64)> {
    file_id(&path.metadata().ok()?)
}

impl OpenFile {
    /// Watches a file that belongs at `path`, and was just opened as `name`.
    pub(super) fn new(file: File, path: &Path, name: &Path) -> Self {
        let id = file.metadata().ok().as_ref().and_then(file_id);
        // Turn off the detection of moves if the file system has no file ids (inodes), or reports different ones for
        // the open file and its path. Leave it on if `name` is missing: that is a deletion, and must be reported.
        let is_anonymous =
            name.metadata().is_ok_and(|named| file_id(&named).is_none_or(|named| id.is_some_and(|id| id != named)));
        Self { file, path: anchored(path), id, is_anonymous }
    }

    /// Returns whether `name` leads to the file. It reads both ids, since some file systems renumber open files.
    pub(super) fn has_name(&self, name: &Path) -> bool {
        id_at(name).is_some_and(|id| self.file.metadata().is_ok_and(|file| file_id(&file) == Some(id)))
    }

    /// Looks for the file. Usually this costs one system call, and it never needs a descriptor.
    pub(super) fn place(&self) -> Place {
        let is_at_path = match self.path.metadata() {
            Ok(found) => file_id(&found) == self.id || self.has_name(&self.path),
            // Other errors, as of a failing disk, do not mean that the file was moved. The next write reports them.
            Err(error) => !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        if is_at_path || self.is_anonymous {
            return Place::AtPath;
        }
        // Try twice, since the file may be renamed again between reading its name and checking that name.
        let name = (0..2).find_map(|_| present_name(&self.file).filter(|name| self.has_name(name) && !is_doomed(name)));
        name.map_or(
            Place::Nowhere,
            |name| if self.has_name(&self.path) { Place::AtPath } else { Place::Elsewhere(name) },
        )
    }

    /// Returns the warning about a file that now has `name`. It names a directory if that was moved as a whole.
    pub(super) fn moved_to(&self, name: &Path) -> String {
        let is_top =
            |(from, to): &(&Path, &Path)| from.file_name() != to.file_name() || from.parent().is_some_and(Path::exists);
        let (from, to) = self.path.ancestors().zip(name.ancestors()).find(is_top).unwrap_or((&self.path, name));
        let (from, to) = (from.display(), to.display());
        format!(
            "{from} was moved to {to}; the node runs on with it. Move it back, or correct the settings, before the next start"
        )
    }
}

fn is_doomed(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    DOOMED_NAMES.iter().any(|start| name.starts_with(start))
}

#[cfg(all(test, target_os = "linux"))]
mod tests;
