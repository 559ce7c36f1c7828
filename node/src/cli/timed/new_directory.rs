//! Writes all files of `timed init` or none, and overwrites nothing.
//!
//! A new directory is filled under another name and renamed. An existing one may be a mount point, so
//! its files are completed in a folder inside it, and then moved up.

use crate::cli::devnet::{SECRET_FILES, hide_from_git};
use crate::cli::failure::Failure;
use std::ffi::OsString;
use std::io;
use std::path::Path;
use timecoin_common::files::directory_of;
use timecoin_common::platform::sync_directory;

/// The folder with complete files that have not all been moved up.
const COMPLETE: &str = ".timed-init";

/// Adds everything that `fill` writes to `directory`, which is created if needed.
pub(super) fn create(directory: &Path, fill: impl FnOnce(&Path) -> Result<(), Failure>) -> Result<(), Failure> {
    let target = if directory.exists() { directory.join(COMPLETE) } else { directory.to_owned() };
    let parent = directory_of(&target);
    std::fs::create_dir_all(parent).map_err(failed(directory))?;
    let unfinished = tempfile::Builder::new().prefix(".timed-init-").tempdir_in(parent).map_err(failed(directory))?;
    fill(unfinished.path())?;
    vacant_names(unfinished.path(), directory)?;
    std::fs::rename(unfinished.path(), &target).map_err(failed(directory))?;
    let _renamed = unfinished.keep();
    sync_directory(parent).map_err(failed(directory))?;
    finish(directory)?;
    hide_from_git(directory, &SECRET_FILES);
    Ok(())
}

/// Moves complete files up, also after an interruption. Returns whether there were any.
pub(super) fn finish(directory: &Path) -> Result<bool, Failure> {
    let folder = directory.join(COMPLETE);
    if !folder.exists() {
        return Ok(false);
    }
    let mut names = vacant_names(&folder, directory)?;
    // A node must not start before all its files are there.
    names.sort_by_key(|name| name == "config.toml");
    for name in names {
        let moved = std::fs::rename(folder.join(&name), directory.join(&name));
        moved.and_then(|()| sync_directory(directory)).map_err(failed(directory))?;
    }
    hide_from_git(directory, &SECRET_FILES);
    std::fs::remove_dir(folder).map_err(failed(directory))?;
    Ok(true)
}

/// Returns the names in `folder`. Fails if `directory` has one of them.
fn vacant_names(folder: &Path, directory: &Path) -> Result<Vec<OsString>, Failure> {
    let entries = folder.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>).map_err(failed(directory))?;
    let mut names: Vec<OsString> = entries.iter().map(std::fs::DirEntry::file_name).collect();
    names.sort_unstable();
    let taken = names.iter().filter(|name| directory.join(name).symlink_metadata().is_ok());
    let taken: Vec<_> = taken.map(|name| name.to_string_lossy()).collect();
    if taken.is_empty() {
        return Ok(names);
    }
    Err(Failure::input(format!(
        "{} holds no complete node or network, but has files that would be overwritten: {}. Nothing was changed; \
         choose another directory, or move them away",
        directory.display(),
        taken.join(", ")
    )))
}

fn failed(directory: &Path) -> impl FnOnce(io::Error) -> Failure {
    |source| Failure::Io { action: "create", path: directory.to_owned(), source }
}
