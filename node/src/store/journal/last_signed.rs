//! A note in the data directory of how far the vote history had come at its last signature (`STORE.md` D-33).
//!
//! The blocks expose a copy of the history only if it is two turns with blocks behind. Peers expose a later one
//! (D-18), but a validator that is a quorum by itself asks none. The note exposes a copy that lacks a single vote.
//!
//! It is written between the history's sync and the release of the vote, but not synced: that would double the
//! wait of each vote. So it is never ahead of the real history, and only a power failure can set it back.
//!
//! A restore sets it back too, and may delete a rescued history or deny the node all writes. So a node that stops for
//! lost files leaves a second note in the system's temporary directory (D-32).

use super::{Provenance, StoredJournal};
use crate::platform::{anchored, ownership};
use crate::store::StoreError;
use crate::store::directory::failed;
use redb::StorageBackend;
use redb::backends::FileBackend;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Name of the note in the data directory.
const LAST_SIGNED_FILE: &str = "last.signed";

/// The history's tip, the entry's number, and a checksum.
type Fields = [[u8; 8]; 3];

/// The open note.
#[derive(Debug)]
pub(in crate::store) struct LastSigned {
    file: FileBackend,
    owner: [u8; 32],
    outside: PathBuf,
}

impl LastSigned {
    /// Opens or creates the note. If the operator has vouched for `history`, earlier signatures no longer count.
    pub(in crate::store) fn open(
        dir: &Path,
        key: PublicKey,
        network: GenesisHash,
        history: &StoredJournal,
    ) -> Result<Self, StoreError> {
        let path = dir.join(LAST_SIGNED_FILE);
        let is_void = history.provenance() == Some(Provenance::Vouched);
        let owner = owner(key, network);
        let outside = outside(dir, &owner);
        let open = || {
            let file = File::options().read(true).write(true).create(true).truncate(is_void).open(&path)?;
            if is_void {
                file.sync_all()?;
                let _ = std::fs::remove_file(&outside);
            }
            FileBackend::new(file).map_err(io::Error::other)
        };
        Ok(Self { file: open().map_err(failed("open", &path))?, owner, outside })
    }

    /// Notes a durable entry with a signature of this validator.
    pub(super) fn write(&self, tip: Height, number: u64) {
        // An older note is still true, and the next block reports a failing disk.
        let _ = self.file.write(0, fields(&self.owner, tip, number).as_flattened());
    }

    /// Notes the last entry where no restore reaches. A rename follows no link that another user has put there.
    pub(super) fn write_outside(&self, tip: Height, number: u64) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new()?;
        file.write_all(fields(&self.owner, tip, number).as_flattened())?;
        file.persist(&self.outside)?.sync_all()
    }
}

/// Returns the path of the second note.
fn outside(dir: &Path, owner: &[u8; 32]) -> PathBuf {
    let id = blake3::keyed_hash(owner, anchored(dir).as_os_str().as_encoded_bytes());
    std::env::temp_dir().join(format!("timecoin-{:.16}.signed", id.to_hex().as_str()))
}

/// Returns the key of the checksum, so that a note of another validator or network counts as none.
fn owner(key: PublicKey, network: GenesisHash) -> [u8; 32] {
    blake3::keyed_hash(&network.0, &key.0).into()
}

fn fields(owner: &[u8; 32], tip: Height, number: u64) -> Fields {
    let (tip, number) = (tip.0.to_le_bytes(), number.to_le_bytes());
    let hash = blake3::keyed_hash(owner, [tip, number].as_flattened());
    [tip, number, hash.as_bytes().first_chunk().copied().unwrap_or_default()]
}

/// Returns the tip of the real history, if `history` would sign although it lacks the entry that is noted in `dir`.
pub(in crate::store) fn exposed_tip(dir: &Path, history: &StoredJournal, network: GenesisHash) -> Option<Height> {
    let head = history.head.as_ref().filter(|_| history.provenance() != Some(Provenance::Vouched))?;
    let owner = owner(head.history().filter(|_| history.is_complete())?.key, network);
    // Anybody can create a file there, and could disable signing with it.
    let is_ours = |file| ownership(&file).is_none_or(|it| it.owner.uid == it.process.uid);
    let outside = Some(outside(dir, &owner)).filter(|note| note.symlink_metadata().is_ok_and(is_ours));
    std::iter::once(dir.join(LAST_SIGNED_FILE)).chain(outside).find_map(|note| {
        let mut found = Fields::default();
        File::open(note).ok()?.read_exact(found.as_flattened_mut()).ok()?;
        let [tip, number, _] = found.map(u64::from_le_bytes);
        let tip = Height(tip);
        // A history that was begun anew has low numbers too, but it is complete only from a later block on.
        let is_behind = head.tip <= tip && history.last_number() < number;
        (found == fields(&owner, tip, number) && is_behind).then_some(tip)
    })
}
