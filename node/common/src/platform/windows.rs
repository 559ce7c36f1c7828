//! Windows. New files inherit the access list of their directory.

use super::{Permissions, open_lock_file};
use std::fs::File;
use std::io::{self, stdin};
use std::os::windows::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use winapi_util::console;
use windows_sys::Win32::Foundation::{
    ERROR_ACCESS_DENIED, ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_SHARING_VIOLATION, WIN32_ERROR,
};
use windows_sys::Win32::Storage::FileSystem::{FILE_FLAG_BACKUP_SEMANTICS, FILE_SHARE_DELETE, FILE_SHARE_READ};
use windows_sys::Win32::System::Console::ENABLE_ECHO_INPUT;

fn is_one_of(error: &io::Error, codes: &[WIN32_ERROR]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

pub(super) fn sync_directory(directory: &Path) -> io::Result<()> {
    let opened = File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(directory);
    match opened.and_then(|directory| directory.sync_all()) {
        // Network drives cannot flush a directory, and users cannot flush a drive's root.
        Err(error) if is_one_of(&error, &[ERROR_INVALID_FUNCTION, ERROR_NOT_SUPPORTED, ERROR_ACCESS_DENIED]) => Ok(()),
        result => result,
    }
}

/// Creates a directory with its parents.
pub(super) fn create_private_directory(path: &Path) -> io::Result<()> {
    std::fs::create_dir_all(path)
}

/// Does nothing, since dumps are a setting of the whole system.
pub(super) const fn forbid_core_dumps() {}

/// Returns a directory among the temporary files, which are each user's own.
pub fn temporary_directory(create: bool) -> Option<PathBuf> {
    let path = std::env::temp_dir().join("timecoin");
    if create {
        create_private_directory(&path).ok()?;
    }
    path.is_dir().then_some(path)
}

/// Waits for a directory's lock, which lasts until the returned file is dropped.
pub fn lock_directory(directory: &Path) -> io::Result<File> {
    // Windows locks only files.
    let file = open_lock_file(&directory.join(".timecoin.lock"))?;
    file.lock().map(|()| file)
}

/// Opens a file as its only writer, for appending. Returns `None` if it has a writer. Other
/// processes can still read it.
pub fn claim(path: &Path) -> io::Result<Option<File>> {
    // A lock would keep readers out, too.
    match File::options().append(true).share_mode(FILE_SHARE_READ | FILE_SHARE_DELETE).open(path) {
        Err(error) if is_one_of(&error, &[ERROR_SHARING_VIOLATION]) => Ok(None),
        opened => opened.map(Some),
    }
}

/// Returns `None`, since files have no Unix permissions.
pub(crate) fn permissions(_file: &File) -> io::Result<Option<Permissions>> {
    Ok(None)
}

/// Hides typed text while `read` runs.
pub fn without_echo<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let before = console::mode(stdin())?;
    console::set_mode(stdin(), before & !ENABLE_ECHO_INPUT)?;
    let result = read();
    console::set_mode(stdin(), before)?;
    result
}

/// Quotes a word for PowerShell.
pub fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', "''"))
}
