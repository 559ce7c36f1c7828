//! Advice for files that cannot be used: another owner, a dangling link, a read-only mount.

use super::Failure;
use crate::cli::installation::{Installation, SERVICE_DIRECTORIES, SERVICE_USER, is_service_user, ownership_of};
use crate::cli::program::quoted;
use crate::cli::remedy::{installation, is_validator_key};
use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::Path;
use timecoin_common::files::PrivateFileError;
use timecoin_core::config::ConfigError;
use timecoin_core::node::StartError;
use timecoin_core::platform::{Ownership, ownership};
use timecoin_core::store::{LOCK_FILE, StoreError};

/// The contents of a directory from `timed init`, which may be a disk of its own.
const NODE_FILES: [&str; 8] = [
    ".gitignore",
    "config.toml",
    "genesis.toml",
    "node.key",
    "validator.key",
    "validator.key.history",
    "data",
    "lost+found",
];

/// Inspects the file that `failure` is about, and returns the likely cause with its remedy.
pub(super) fn advice(failure: &Failure) -> Option<String> {
    let (path, kind) = match failure {
        Failure::Io { path, source, .. }
        | Failure::File(PrivateFileError::Io { path, source, .. })
        | Failure::Store(StoreError::Io { path, source, .. })
        | Failure::Start(StartError::Store(StoreError::Io { path, source, .. }))
        | Failure::Config(ConfigError::Unreadable { path, source } | ConfigError::GenesisUnreadable { path, source }) => {
            (path, source.kind())
        }
        Failure::File(PrivateFileError::Missing(path)) if is_validator_key(path) => {
            return dangling_link(path).or_else(|| Some(missing_validator_key(path)));
        }
        Failure::File(PrivateFileError::Missing(path)) | Failure::Config(ConfigError::NoGenesis(path)) => {
            (path, ErrorKind::NotFound)
        }
        Failure::Store(StoreError::InUse { dir }) | Failure::Start(StartError::Store(StoreError::InUse { dir })) => {
            return link_note(dir);
        }
        _ => return None,
    };
    let path = std::path::absolute(path).ok()?;
    match kind {
        ErrorKind::PermissionDenied => {
            let (found, metadata) = path.ancestors().find_map(|part| Some((part, part.metadata().ok()?)))?;
            Some(denied(&path, found, &ownership(&metadata)?, installation()))
        }
        ErrorKind::ReadOnlyFilesystem => Some(
            "use a writable place: a volume in a container, /var/lib/timecoin or /srv/timecoin with the Debian service"
                .to_owned(),
        ),
        ErrorKind::AlreadyExists if path.is_file() => Some("a file has this name".to_owned()),
        _ => dangling_link(&path),
    }
}

fn missing_validator_key(path: &Path) -> String {
    format!(
        "restore this validator key from its backup, create a new one with `timed keys --generate --validator-key {}`, \
         or empty validator.key_file to follow without voting",
        quoted(&path.to_string_lossy())
    )
}

/// Returns a remark if `path` is a link, which may have been taken for a copy.
pub(in crate::cli) fn link_note(path: &Path) -> Option<String> {
    Some(format!("{} is a link to {}, not a copy", path.display(), path.read_link().ok()?.display()))
}

fn dangling_link(path: &Path) -> Option<String> {
    // A trailing slash would make the system follow the link.
    let mut missing = path.components().as_path().ancestors().take_while(|part| !part.exists());
    let (link, target) = missing.find_map(|part| Some((part, part.read_link().ok()?)))?;
    Some(format!("{} is a link to {}, which does not exist; is its disk mounted?", link.display(), target.display()))
}

/// Returns the advice for a denied `path`, of which `found` is the longest existing part.
///
/// Either the files have the wrong owner, or this process has the wrong user. In the second case `chown` would take
/// the files from a node that may be running, so it is not offered for those of another account.
fn denied(path: &Path, found: &Path, ownership: &Ownership, installation: Installation) -> String {
    let Ownership { owner, mode, process } = ownership;
    if owner.uid == process.uid {
        let word = quoted(&found.to_string_lossy());
        return format!("{} has mode {mode:o}; give its owner access with `chmod u+rwX {word}`", found.display());
    }
    let is_in_own_directory = found.ancestors().filter_map(ownership_of).any(|above| above.owner.uid == process.uid);
    let may_be_stray = is_in_own_directory && !is_service_user(owner);
    let remedy = match &owner.name {
        _ if is_service_user(process) => for_service(found),
        Some(name) if owner.uid != 0 && !may_be_stray => {
            format!("run it as that user, with `sudo -u {}` before the command", quoted(name))
        }
        _ => {
            let sudo = if installation == Installation::Image { "" } else { "sudo " };
            let files = files_to_take(path, found, may_be_stray);
            let files = files.map_or("NODE_DIRECTORY".to_owned(), |files| quoted(&files.to_string_lossy()));
            format!(
                "run it as that user, or, if no node runs as that user, use `{sudo}chown -R {} {files}`",
                process.uid
            )
        }
    };
    format!("timed runs as {process}, but {} belongs to {owner}: {remedy}", found.display())
}

/// Returns the remedy for a file that is denied to the service. Only its own directories may be given to it.
fn for_service(file: &Path) -> String {
    let file = file.canonicalize().unwrap_or_default();
    let mut directories = SERVICE_DIRECTORIES.iter().filter_map(|directory| std::fs::canonicalize(directory).ok());
    match directories.find(|directory| file.starts_with(directory)) {
        Some(directory) => format!("use `sudo chown -R {SERVICE_USER}: {}`", quoted(&directory.to_string_lossy())),
        None => format!("use a place below {} that belongs to {SERVICE_USER}", SERVICE_DIRECTORIES.join(" or ")),
    }
}

/// Returns the file or directory that may get a new owner. A mere ancestor, or a directory with unknown contents, may
/// be one of the system.
fn files_to_take<'a>(path: &'a Path, found: &Path, is_in_own_directory: bool) -> Option<&'a Path> {
    let lock = path.with_file_name(LOCK_FILE);
    let is_beside_config =
        path.with_file_name("config.toml").exists() && path.parent().is_some_and(has_only_node_files);
    let files = if path == lock || lock.exists() || is_beside_config { path.parent()? } else { path };
    let is_known =
        is_in_own_directory || files.is_file() || files.join(LOCK_FILE).exists() || has_only_node_files(files);
    (found.starts_with(files) && is_known).then_some(files)
}

/// Returns whether a directory can be listed, and holds no unrelated file.
fn has_only_node_files(directory: &Path) -> bool {
    let is_own = |entry: std::io::Result<DirEntry>| {
        entry.is_ok_and(|entry| NODE_FILES.iter().any(|name| entry.file_name() == *name))
    };
    directory.read_dir().is_ok_and(|mut entries| entries.all(is_own))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use timecoin_core::platform::User;

    /// Returns the advice for a process that owns nothing, about a file of `owner`.
    fn advice_about(path: &Path, found: &Path, (uid, name): (u32, &str)) -> String {
        let owner = User { uid, name: Some(name.to_owned()) };
        let ownership = Ownership { owner, mode: 0o700, process: User { uid: 54_399, name: None } };
        denied(path, found, &ownership, Installation::Plain)
    }

    const ROOT: (u32, &str) = (0, "root");

    #[test]
    fn chown_is_advised_for_the_data_directory_but_not_for_its_ancestors() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("my data");
        let said = advice_about(&data, directory.path(), ROOT);
        assert!(said.starts_with("timed runs as uid 54399, but") && said.ends_with("NODE_DIRECTORY`"), "{said}");
        std::fs::create_dir(&data).unwrap();
        for path in [data.clone(), data.join("LOCK")] {
            let said = advice_about(&path, &data, ROOT);
            assert!(said.ends_with(&format!("chown -R 54399 '{}'`", data.display())), "{said}");
        }
    }

    /// Regression test: after `sudo timed init`, each start named one more file.
    #[test]
    fn chown_is_advised_for_the_directory_of_a_node_unless_it_holds_other_files() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path().join("config.toml");
        for (added, advised) in [("config.toml", directory.path()), ("notes.txt", &config)] {
            std::fs::write(directory.path().join(added), "").unwrap();
            let said = advice_about(&config, &config, ROOT);
            assert!(said.ends_with(&format!(" {}`", quoted(&advised.to_string_lossy()))), "{said}");
        }
        let said = advice_about(directory.path(), directory.path(), ROOT);
        assert!(said.ends_with("NODE_DIRECTORY`"), "{said}");
    }

    #[test]
    fn the_files_of_another_account_are_not_taken() {
        let directory = tempfile::tempdir().unwrap();
        let said = advice_about(directory.path(), directory.path(), (54_398, "bob"));
        assert!(said.ends_with("with `sudo -u bob` before the command") && !said.contains("chown"), "{said}");
    }
}
