//! Keeps the files that a repair replaces, as `NAME.saved-N` on the same disk (`STORE.md` D-22).

use super::Maintenance;
use crate::platform::{link_target, with_suffix};
use crate::store::directory::{STORE_FILES, failed, remove};
use crate::store::rename::rename_durably;
use crate::store::{SEGMENT_FOLDER, StoreError};
use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use timecoin_common::files::directory_of;
use timecoin_common::platform::sync_directory;

/// The text between the name of a file and the number of its saved version.
const MARK: &str = ".saved-";

impl Maintenance {
    /// Returns the files that this repair and earlier ones have kept.
    pub fn saved_files(&self) -> BTreeSet<PathBuf> {
        let beside = STORE_FILES.map(|file| directory_of(&link_target(&self.path(file))).to_owned());
        let directories = beside.into_iter().chain([self.lock.dir().join(SEGMENT_FOLDER)]);
        let mut seen = BTreeSet::new();
        let directories = directories.filter(|directory| seen.insert(directory.canonicalize().ok()));
        let files = directories.flat_map(|directory| directory.read_dir()).flatten().flatten();
        files.filter(|file| file.file_name().to_string_lossy().contains(MARK)).map(|file| file.path()).collect()
    }
}

/// Gives a file a second name, unless it is missing or empty. The first name stays until it is
/// replaced, so that an interruption does not look like a lost file.
pub(in crate::store) fn save(path: &Path) -> Result<(), StoreError> {
    let path = link_target(path);
    if !path.metadata().is_ok_and(|file| file.len() > 0) {
        return Ok(());
    }
    let name = |number: u32| with_suffix(&path, &format!("{MARK}{number}"));
    let saved = (1..u32::MAX).map(name).find(|name| !name.exists()).unwrap_or_default();
    // Fall back to a copy, since some file systems have no hard links.
    let copy = |_| std::fs::copy(&path, &saved).and_then(|_| File::options().write(true).open(&saved)?.sync_all());
    let made = std::fs::hard_link(&path, &saved).or_else(copy).inspect_err(|_| _ = remove(&saved));
    made.and_then(|()| sync_directory(directory_of(&path))).map_err(failed("keep a copy of", &path))
}

/// Deletes a file durably. A link stays, and leads to an empty file, which counts as new.
pub(super) fn delete(path: &Path) -> Result<(), StoreError> {
    let deleted = if path.is_symlink() {
        let target = link_target(path);
        let empty = target.with_extension("part");
        File::create(&empty).and_then(|_| rename_durably(&empty, &target))
    } else {
        remove(path)?;
        sync_directory(directory_of(path))
    };
    deleted.map_err(failed("delete", path))
}
