//! Linux and macOS.

use super::{CTRL_C, Permissions};
use rustix::fs::{StatVfsMountFlags, fstatvfs};
use rustix::process::{
    Resource, Rlimit, Signal, getegid, geteuid, getgroups, getrlimit, kill_current_process_group, setrlimit,
};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use std::fs::{DirBuilder, File, TryLockError};
use std::io::{self, stdin};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

pub(super) fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

/// Creates a directory that only its owner can enter, with its parents.
pub(super) fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).recursive(true).create(path)
}

/// Limits a core dump to one byte. With a limit of 0, Linux would still pipe it to a crash reporter.
///
/// `PR_SET_DUMPABLE` would do too, but would close `/proc/PID` to the user's own tools.
pub(super) fn forbid_core_dumps() {
    let maximum = getrlimit(Resource::Core).maximum;
    // This fails only where the hard limit is 0.
    let _ = setrlimit(Resource::Core, Rlimit { current: Some(1), maximum });
    // For that case, and for reporters behind a socket, Linux can leave all memory out.
    let _ = std::fs::write("/proc/self/coredump_filter", "0");
}

/// Returns this user's directory among the system's temporary files, if nobody else can enter it.
pub fn temporary_directory(create: bool) -> Option<PathBuf> {
    let user = geteuid().as_raw();
    let path = std::env::temp_dir().join(format!("timecoin-{user}"));
    if create {
        create_private_directory(&path).ok()?;
    }
    let metadata = path.symlink_metadata().ok()?;
    (metadata.is_dir() && metadata.uid() == user && metadata.mode() & 0o077 == 0).then_some(path)
}

/// Waits for a directory's lock, which lasts until the returned file is dropped.
pub fn lock_directory(directory: &Path) -> io::Result<File> {
    let file = File::open(directory)?;
    file.lock().map(|()| file)
}

/// Opens a file as its only writer, for appending. Returns `None` if it has a writer. Other
/// processes can still read it.
pub fn claim(path: &Path) -> io::Result<Option<File>> {
    let file = File::options().read(true).append(true).open(path)?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Ok(None),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Returns the permissions of an open file.
pub(crate) fn permissions(file: &File) -> io::Result<Option<Permissions>> {
    let metadata = file.metadata()?;
    let mode = metadata.permissions().mode() & 0o777;
    let is_read_only_mount = fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY));
    // The kubelet sets this variable in every container.
    let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
    let has_pod_group = is_in_pod && is_member_of(metadata.gid())?;
    Ok(Some(Permissions { mode, is_read_only_mount, has_pod_group }))
}

fn is_member_of(group: u32) -> io::Result<bool> {
    Ok(getgroups()?.into_iter().chain([getegid()]).any(|own| own.as_raw() == group))
}

/// Hides typed text while `read` runs. Ctrl-C only ends the line, and `read` then fails as interrupted.
/// Its signal follows once the terminal is restored.
pub fn without_echo<T>(read: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let before = tcgetattr(stdin())?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    silent.special_codes[SpecialCodeIndex::VEOL] = CTRL_C;
    tcsetattr(stdin(), OptionalActions::Flush, &silent)?;
    let result = read();
    tcsetattr(stdin(), OptionalActions::Flush, &before)?;
    if result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {
        kill_current_process_group(Signal::INT)?;
    }
    result
}

/// Quotes a word for the shell.
pub fn quote(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}
