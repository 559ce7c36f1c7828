//! Advice for files that cannot be used: another owner, a dangling link, a read-only mount.

use super::Failure;
use crate::cli::program::quoted;
use crate::cli::remedy::is_validator_key;
use crate::config::ConfigError;
use crate::node::StartError;
use crate::platform::{Ownership, ownership};
use crate::store::StoreError;
use crate::wallet::PrivateFileError;
use std::fs::DirEntry;
use std::io::ErrorKind;
use std::path::Path;

/// The contents of a directory from `timed init`.
const NODE_FILES: [&str; 6] =
    ["config.toml", "genesis.toml", "node.key", "validator.key", "validator.key.history", "data"];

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
            Some(denied(&path, found, &ownership(&metadata)?))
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
fn denied(path: &Path, found: &Path, Ownership { owner, mode, process }: &Ownership) -> String {
    if owner.uid == process.uid {
        let word = quoted(&found.to_string_lossy());
        return format!("{} has mode {mode:o}; give its owner access with `chmod u+rwX {word}`", found.display());
    }
    // A mere ancestor may be a system directory, which must keep its owner.
    let lock = path.with_file_name(crate::store::LOCK_FILE);
    let is_among_own = path == lock || lock.exists() || path.parent().is_some_and(is_node_directory);
    let own = if is_among_own { path.parent() } else { (found == path).then_some(path) };
    let own = own.map_or("NODE_DIRECTORY".to_owned(), |own| quoted(&own.to_string_lossy()));
    format!(
        "timed runs as {process}, but {} belongs to {owner}: run it as that user, or use `sudo chown -R {} {own}`",
        found.display(),
        process.uid
    )
}

/// Returns whether a directory holds the configuration of a node, and no unrelated file.
fn is_node_directory(directory: &Path) -> bool {
    let is_own = |entry: std::io::Result<DirEntry>| {
        entry.is_ok_and(|entry| NODE_FILES.iter().any(|name| entry.file_name() == *name))
    };
    directory.join("config.toml").exists() && directory.read_dir().is_ok_and(|mut entries| entries.all(is_own))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use crate::platform::User;

    #[test]
    fn chown_is_advised_for_the_data_directory_but_not_for_its_ancestors() {
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join("my data");
        let process = User { uid: 54_321, name: None };
        let stranger = Ownership { process, ..ownership(&directory.path().metadata().unwrap()).unwrap() };
        let said = denied(&data, directory.path(), &stranger);
        assert!(said.starts_with("timed runs as uid 54321, but") && said.ends_with("NODE_DIRECTORY`"), "{said}");
        std::fs::create_dir(&data).unwrap();
        for path in [data.clone(), data.join("LOCK")] {
            let said = denied(&path, &data, &stranger);
            assert!(said.ends_with(&format!("chown -R 54321 '{}'`", data.display())), "{said}");
        }
    }

    /// Regression test: after `sudo timed init`, each start named one more file.
    #[test]
    fn chown_is_advised_for_the_directory_of_a_node_unless_it_holds_other_files() {
        let directory = tempfile::tempdir().unwrap();
        let config = directory.path().join("config.toml");
        let process = User { uid: 54_321, name: None };
        let stranger = Ownership { process, ..ownership(&directory.path().metadata().unwrap()).unwrap() };
        for (added, advised) in [("config.toml", directory.path()), ("notes.txt", &config)] {
            std::fs::write(directory.path().join(added), "").unwrap();
            let said = denied(&config, &config, &stranger);
            assert!(said.ends_with(&format!(" {}`", quoted(&advised.to_string_lossy()))), "{said}");
        }
    }
}
