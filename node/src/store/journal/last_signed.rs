//! Notes of how far the vote history had come at its last signature, and of where it was (`STORE.md` D-33).
//!
//! The blocks expose a copy of the history only if it is two turns with blocks behind. Peers expose a later one
//! (D-18), but a validator that is a quorum by itself asks none. A note exposes a copy that lacks a single vote.
//!
//! The note in the data directory is written between the history's sync and the release of the vote, but not synced:
//! that would double the wait of each vote. So it is never ahead of the real history, and only a power failure can set
//! it back. It also names the paths of that moment, which lead from a copy of the directory back to the original.
//!
//! A restore sets it back too, and may delete a rescued history or deny the node all writes. So a node that stops for
//! lost files repeats the note outside its own directories (D-32).

use super::{Provenance, StoredJournal};
use crate::platform::{anchored, link_target, ownership};
use crate::store::directory::failed;
use crate::store::{HistoryAt, Role, StoreError};
use crate::wallet::{directory_of, sync_directory};
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Name of the note in the data directory.
const LAST_SIGNED_FILE: &str = "last.signed";
/// Directory for notes that the Debian unit, the Compose files and the Helm chart provide. They have no temporary
/// directory that lasts. It is fixed, so that a command outside the service finds it too.
const CACHE_DIRECTORY: &str = "/var/cache/timecoin";

/// The history's tip, the entry's number, and a checksum.
type Fields = [[u8; 8]; 3];

/// The open note.
#[derive(Debug)]
pub(in crate::store) struct LastSigned {
    file: FileBackend,
    owner: [u8; 32],
    /// The fields, and then the paths as JSON.
    content: Vec<u8>,
    outside: Vec<PathBuf>,
}

impl LastSigned {
    /// Opens or creates the note. If the operator has vouched for `history`, earlier signatures no longer count.
    pub(in crate::store) fn open(
        dir: &Path,
        configured: &HistoryAt,
        network: GenesisHash,
        history: &StoredJournal,
    ) -> Result<Self, StoreError> {
        let path = dir.join(LAST_SIGNED_FILE);
        let is_void = history.provenance() == Some(Provenance::Vouched);
        let owner = owner(configured.key, network);
        let outside = outside(dir, &owner);
        // Save the real paths, without symbolic links. If this data directory is ever copied, a node started on the
        // copy can then find the original vote history, and check whether that is newer (D-33).
        let role = Role { dir: resolved(dir), history: Some(resolved(&link_target(&configured.path))) };
        let content = with_role(Fields::default().as_flattened(), &role);
        let open = || {
            let mut file = File::options().read(true).write(true).create(true).truncate(is_void).open(&path)?;
            if is_void {
                file.write_all(&content)?;
                file.sync_all()?;
                outside.iter().for_each(|note| _ = std::fs::remove_file(note));
            }
            FileBackend::new(file).map_err(io::Error::other)
        };
        Ok(Self { file: open().map_err(failed("open", &path))?, owner, content, outside })
    }

    /// Notes a durable entry with a signature of this validator.
    pub(super) fn write(&mut self, tip: Height, number: u64) {
        self.content.splice(..size_of::<Fields>(), fields(&self.owner, tip, number).into_iter().flatten());
        // Ignore a failure. This file only helps to detect old copies of the vote history, and if it lags, fewer are
        // detected. A failing disk is reported when the next block is written.
        let _ = self.file.write(0, &self.content);
    }

    /// Notes the last entry where no restore reaches, in each of those places that the node may write to.
    pub(super) fn write_outside(&self, tip: Height, number: u64) {
        let write = |note: &Path, directory: &Path| {
            let mut file = tempfile::NamedTempFile::new_in(directory)?;
            file.write_all(fields(&self.owner, tip, number).as_flattened())?;
            // Another user of this shared directory could plant a symbolic link at the path. Opening the path would
            // write through that link, whereas a rename replaces it.
            file.persist(note)?.sync_all()?;
            sync_directory(directory)
        };
        for note in &self.outside {
            let _ = write(note, directory_of(note));
        }
    }
}

/// Returns the paths of the notes outside the data directory `dir`. Version 0.6.0 knows it only by its configured name.
fn outside(dir: &Path, owner: &[u8; 32]) -> Vec<PathBuf> {
    let mut notes = Vec::new();
    for dir in BTreeSet::from([anchored(dir), resolved(dir)]) {
        let id = blake3::keyed_hash(owner, dir.as_os_str().as_encoded_bytes());
        let name = format!("timecoin-{:.16}.signed", id.to_hex().as_str());
        notes.extend([Path::new(CACHE_DIRECTORY).join(&name), std::env::temp_dir().join(name)]);
    }
    notes
}

/// Returns `path` without links. A rescued history may have left no file there.
fn resolved(path: &Path) -> PathBuf {
    let in_directory = || Some(directory_of(path).canonicalize().ok()?.join(path.file_name()?));
    path.canonicalize().ok().or_else(in_directory).unwrap_or_else(|| anchored(path))
}

/// Returns the content of a note. JSON cannot hold a path that is not Unicode, and the fields then stand alone.
fn with_role(fields: &[u8], role: &Role) -> Vec<u8> {
    [fields, &serde_json::to_vec(role).unwrap_or_default()].concat()
}

/// Returns the key of the checksum, so that a note of another validator or network counts as none.
fn owner(key: PublicKey, network: GenesisHash) -> [u8; 32] {
    blake3::keyed_hash(&network.0, &key.0).into()
}

fn fields(owner: &[u8; 32], tip: Height, number: u64) -> Fields {
    let tip = tip.0.to_le_bytes();
    let number = number.to_le_bytes();
    let hash = blake3::keyed_hash(owner, [tip, number].as_flattened());
    [tip, number, hash.as_bytes().first_chunk().copied().unwrap_or_default()]
}

/// Returns the paths with which the data in `dir` was last used to sign.
pub(in crate::store) fn noted_role(dir: &Path) -> Option<Role> {
    let content = std::fs::read(dir.join(LAST_SIGNED_FILE)).ok()?;
    // The note is overwritten without truncation, so parse only the first JSON value: old bytes may follow it.
    serde_json::Deserializer::from_slice(content.get(size_of::<Fields>()..)?).into_iter().next()?.ok()
}

/// Adds the paths of the last start to a note that has none, as before the first signature or after version 0.6.0.
/// This start may sign nothing, and would then erase the only way back to the real history.
pub(in crate::store) fn keep_origin(dir: &Path) -> io::Result<()> {
    let role = Role::at_last_start(dir).filter(|role| role.history.is_some() && noted_role(dir).is_none());
    let Some(role) = role else { return Ok(()) };
    let path = dir.join(LAST_SIGNED_FILE);
    let mut fields = std::fs::read(&path).unwrap_or_default();
    fields.resize(size_of::<Fields>(), 0);
    File::options().write(true).create(true).truncate(false).open(path)?.write_all(&with_role(&fields, &role))
}

/// Makes a copied data directory independent of its original. That is safe only if it belongs to a network of its own.
pub(crate) fn forget_origin(dir: &Path) {
    for (name, role) in [(LAST_SIGNED_FILE, noted_role(dir)), (Role::FILE, Role::at_last_start(dir))] {
        if role.is_some_and(|role| role.dir != resolved(dir)) {
            // Ignore a failure: if the directory is not writable, the node's start reports that.
            let _ = std::fs::remove_file(dir.join(name));
        }
    }
}

/// Returns the tips and entry numbers that are noted for `key` in and outside the data directory `dir`. `history` is
/// the file that they are compared with.
pub(in crate::store) fn noted_entries(
    dir: &Path,
    history: &Path,
    key: PublicKey,
    network: GenesisHash,
) -> Vec<(Height, u64)> {
    let owner = owner(key, network);
    // Read a last-signature file outside the data directory only if this process's user or the vote history's owner
    // owns it. Anybody can write to the temporary directory, and a forged file there would disable signing.
    let validator = history.metadata().ok().as_ref().and_then(ownership).map(|it| it.owner.uid);
    let is_ours =
        |file| ownership(&file).is_none_or(|it| [Some(it.process.uid), validator].contains(&Some(it.owner.uid)));
    let outside = outside(dir, &owner).into_iter().filter(|note| note.symlink_metadata().is_ok_and(is_ours));
    let read = |note: PathBuf| {
        let mut found = Fields::default();
        File::open(note).ok()?.read_exact(found.as_flattened_mut()).ok()?;
        let [tip, number, _] = found.map(u64::from_le_bytes);
        (found == fields(&owner, Height(tip), number)).then_some((Height(tip), number))
    };
    std::iter::once(dir.join(LAST_SIGNED_FILE)).chain(outside).filter_map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_paths_of_a_stored_note_are_read_also_before_the_rest_of_longer_ones_d_33() {
        let dir = tempfile::tempdir().unwrap();
        let note = include_bytes!("../../../tests/data/last-with-paths.signed").as_slice();
        std::fs::write(dir.path().join(LAST_SIGNED_FILE), [note, b"history\"}"].concat()).unwrap();
        let old = Path::new("/srv/timecoin/old");
        let role = Role { dir: old.join("data"), history: Some(old.join("validator.key.history")) };
        assert_eq!(noted_role(dir.path()), Some(role));
    }
}
