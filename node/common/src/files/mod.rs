//! Owner-only files (mode 0600), written atomically.

mod key;

pub use key::{create_key, read_key};

use crate::platform::{Permissions, permissions, sync_directory};
use crate::text::{directory_error, read_from};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Mode that Kubernetes gives a private file whenever it mounts its volume under `fsGroup`. It is
/// accepted only in a pod, where the group stands for the pod's containers and `chmod` would not last.
const FS_GROUP_MODE: u32 = 0o660;

/// An error from reading or writing a private file.
#[derive(Debug, thiserror::Error)]
pub enum PrivateFileError {
    /// The file already exists and was left unchanged.
    #[error("{} exists already and is not overwritten; move it away first", .0.display())]
    Exists(PathBuf),
    /// The file does not exist.
    #[error("{} does not exist", .0.display())]
    Missing(PathBuf),
    /// The file is readable by other users.
    #[error("{} is readable by others (mode {mode:o}); run `chmod 600 {}`", path.display(), crate::text::quoted(&path.to_string_lossy()))]
    Open {
        /// The file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The content is malformed.
    #[error("{} does not hold {expected}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// Description of the expected content.
        expected: &'static str,
    },
    /// An I/O error.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The failed operation: "read" or "write".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> PrivateFileError {
    move |source| PrivateFileError::Io { action, path: path.to_owned(), source }
}

/// Writes a new file, creating its directory if needed. Never overwrites, not even in a race.
///
/// # Errors
/// [`PrivateFileError`]: it exists, or an I/O error occurred.
pub fn create_private(path: &Path, content: &[u8]) -> Result<(), PrivateFileError> {
    let target = &link_target(path);
    // A link into a missing directory may point to a disk that is not mounted.
    if target != path && !directory_of(target).exists() {
        return Err(PrivateFileError::Missing(directory_of(target).to_owned()));
    }
    let path = target;
    let temporary = write_beside(path, content)?;
    temporary.persist_noclobber(path).map_err(|error| match error.error.kind() {
        io::ErrorKind::AlreadyExists => PrivateFileError::Exists(path.to_owned()),
        _ => failed("write", path)(error.error),
    })?;
    sync_directory(directory_of(path)).map_err(failed("write", path))
}

/// Atomically replaces a file: a crash leaves either the old or the new content.
///
/// # Errors
/// An I/O error occurred.
pub fn replace_private(path: &Path, content: &[u8]) -> Result<(), PrivateFileError> {
    let path = &link_target(path);
    let temporary = write_beside(path, content)?;
    temporary.persist(path).map_err(|error| failed("write", path)(error.error))?;
    sync_directory(directory_of(path)).map_err(failed("write", path))
}

/// Refuses a path whose replacement would destroy anything but an earlier file of the same kind.
///
/// # Errors
/// [`PrivateFileError::Exists`]: there is something that is neither an empty file nor a text that `is_same_kind`.
pub fn check_kind(path: &Path, is_same_kind: impl FnOnce(&str) -> bool) -> Result<(), PrivateFileError> {
    let is_replaceable = |text: String| text.is_empty() || is_same_kind(&text);
    // Reading a pipe would block.
    if !path.exists() || (path.is_file() && std::fs::read_to_string(path).is_ok_and(is_replaceable)) {
        return Ok(());
    }
    Err(PrivateFileError::Exists(path.to_owned()))
}

/// Checks as [`check_kind`] does, for a JSON object with these fields, or a list of such objects.
///
/// # Errors
/// As [`check_kind`].
pub fn check_json_kind(path: &Path, fields: &[&str]) -> Result<(), PrivateFileError> {
    check_kind(path, |text| {
        let Ok(value) = serde_json::from_str::<serde_json::Value>(text) else { return false };
        let object = value.get(0).unwrap_or(&value);
        !fields.is_empty() && fields.iter().all(|field| object.get(field).is_some())
    })
}

/// Writes and syncs a temporary file with mode 0600 in the directory of `path`.
fn write_beside(path: &Path, content: &[u8]) -> Result<tempfile::NamedTempFile, PrivateFileError> {
    let directory = directory_of(path);
    std::fs::create_dir_all(directory).map_err(failed("write", directory))?;
    let write = || {
        let mut temporary = tempfile::NamedTempFile::new_in(directory)?;
        temporary.write_all(content)?;
        temporary.as_file().sync_all()?;
        Ok(temporary)
    };
    write().map_err(failed("write", path))
}

/// Follows symbolic links to the file, which need not exist. Renaming onto a link would replace it.
pub fn link_target(path: &Path) -> PathBuf {
    const LINKS_MAX: usize = 40;
    let next = |link: &PathBuf| link.read_link().ok().map(|target| directory_of(link).join(target));
    std::iter::successors(Some(path.to_owned()), next).take(LINKS_MAX).last().unwrap_or_default()
}

/// Returns the state directory of a keystore or progress file: its name with `.state` added.
#[must_use]
pub fn state_beside(file: &Path) -> PathBuf {
    let mut name = link_target(file).into_os_string();
    name.push(".state");
    name.into()
}

/// Returns the directory of a file, which is `.` for a bare name.
#[must_use]
pub fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Reads a private file, refusing one that other users can read.
///
/// # Errors
/// [`PrivateFileError`]: it is missing or readable by others, or an I/O error occurred.
pub fn read_private(path: &Path) -> Result<Zeroizing<Vec<u8>>, PrivateFileError> {
    let mut content = Zeroizing::new(Vec::new());
    open(path)?.read_to_end(&mut content).map_err(failed("read", path))?;
    Ok(content)
}

/// Reads a private file as [`read_text`](crate::text::read_text) does.
///
/// # Errors
/// The file is too large or is not text, or [`read_private`] fails.
pub fn read_private_text(path: &Path) -> Result<Zeroizing<String>, PrivateFileError> {
    read_from(open(path)?).map(Zeroizing::new).map_err(failed("read", path))
}

fn open(path: &Path) -> Result<File, PrivateFileError> {
    if path.is_dir() {
        return Err(failed("read", path)(directory_error()));
    }
    let file = File::open(path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => PrivateFileError::Missing(path.to_owned()),
        _ => failed("read", path)(source),
    })?;
    if let Some(Permissions { mode, is_read_only_mount, has_pod_group }) =
        permissions(&file).map_err(failed("read", path))?
        && !(has_pod_group && mode == FS_GROUP_MODE)
    {
        check_mode(path, mode, is_read_only_mount)?;
    }
    Ok(file)
}

/// Allows the group to read a file on a read-only mount: secrets of Kubernetes belong to root, and
/// reach other users only through their group.
fn check_mode(path: &Path, mode: u32, is_read_only_mount: bool) -> Result<(), PrivateFileError> {
    match (mode & 0o077, is_read_only_mount) {
        (0, _) | (0o040, true) => Ok(()),
        (_, false) => Err(PrivateFileError::Open { path: path.to_owned(), mode }),
        (_, true) => Err(failed("use", path)(io::Error::other(format!(
            "it is readable by others (mode {mode:o}) on a read-only mount. Set mode 0400 or 0440 at its source: \
             chmod on the host, `mode` of a Docker secret, or `defaultMode` with `fsGroup` in Kubernetes"
        )))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_never_overwrites() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("deep/secret");
        create_private(&path, b"first").unwrap();
        assert!(matches!(create_private(&path, b"second"), Err(PrivateFileError::Exists(_))));
        assert_eq!(read_private(&path).unwrap().as_slice(), b"first");
        replace_private(&path, b"third").unwrap();
        assert_eq!(read_private(&path).unwrap().as_slice(), b"third");
        assert_eq!(std::fs::read_dir(path.parent().unwrap()).unwrap().count(), 1, "no temporary file is left");
    }

    #[cfg(unix)]
    #[test]
    fn the_target_of_a_symbolic_link_is_written() {
        let directory = tempfile::tempdir().unwrap();
        let link = directory.path().join("link");
        std::os::unix::fs::symlink("target", &link).unwrap();
        create_private(&link, b"first").unwrap();
        replace_private(&link, b"second").unwrap();
        assert!(link.is_symlink());
        assert_eq!(std::fs::read(directory.path().join("target")).unwrap(), b"second");
    }

    #[test]
    fn advice_fits_read_only_mounts_and_directories() {
        let path = Path::new(".");
        assert!(check_mode(path, 0o444, true).unwrap_err().to_string().contains("defaultMode"));
        assert!(check_mode(path, 0o440, true).is_ok() && check_mode(path, 0o440, false).is_err());
        assert!(read_private(path).unwrap_err().to_string().contains("a directory, not a file"));
    }

    #[cfg(unix)]
    #[test]
    fn files_are_private_and_must_stay_so() {
        use std::os::unix::fs::PermissionsExt;
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("secret");
        create_private(&path, b"x").unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
        let error = read_private(&path).unwrap_err();
        assert!(error.to_string().contains("chmod 600"), "{error}");
    }
}
