//! Notes of a key's last signature, which expose an old copy of its vote history (`FORMATS.md` D-33).
//!
//! The machine keeps one note for each key and network, outside the node's directories, so no copy or restore of those
//! sets it back. The data directory has a duplicate, which travels with the blocks to another machine. A devnet has
//! only the duplicate, since each copy of a devnet is a network of its own.
//!
//! A note is written between the history's sync and the release of the vote, but is not synced: that would double the
//! wait of each vote. So it is never ahead of the real history, and only a power failure can set it back.

use crate::platform::{anchored, boot_id, file_id, link_target, ownership};
use crate::store::StoreError;
use crate::store::directory::create_durably;
use crate::store::file_lock::FileLock;
use crate::store::open_file::id_at;
use serde::{Deserialize, Serialize};
use std::fs::{File, TryLockError};
use std::io::{Seek, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use timecoin_common::files::directory_of;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::Height;

/// Directory for notes that the Debian unit, the image and the Helm chart provide. It is fixed, so that a command
/// outside the service finds it too.
const SYSTEM_DIRECTORY: &str = "/var/cache/timecoin";

/// The tip of a vote history and the number of its last entry, which grow with each write.
pub(in crate::store) type Progress = (Height, u64);

/// The place in which a signature was made. Paths have no links, so they lead from a copy back to the original.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::store) struct Origin {
    pub dir: PathBuf,
    pub history: PathBuf,
    boot: Option<String>,
    /// The last vouching that a start has acted on. A copy of its history must not void the notes again.
    pub vouching: Option<u64>,
}

/// The content of a note.
#[derive(Debug)]
pub(in crate::store) struct Note {
    pub progress: Progress,
    pub origin: Option<Origin>,
    /// The machine's uptime at the signature, in seconds.
    uptime_s: Option<u64>,
}

/// The files with the notes of one key and network.
#[derive(Debug)]
pub struct Notes {
    pub(in crate::store) key: PublicKey,
    pub(in crate::store) network: GenesisHash,
    /// The data directory.
    pub(in crate::store) dir: PathBuf,
    /// The key of the checksum, so that a note of another validator or network counts as none.
    owner: [u8; 32],
    /// The machine's note is the first of these that the node may write.
    pub(in crate::store) machine: Vec<PathBuf>,
}

impl Notes {
    /// Returns the directories in which this machine may have notes for a `kind` of network.
    pub fn directories(kind: NetworkKind) -> Vec<PathBuf> {
        if kind == NetworkKind::Devnet {
            return Vec::new();
        }
        let of_user = std::env::home_dir().map(|home| home.join(".cache").join("timecoin"));
        std::iter::once(PathBuf::from(SYSTEM_DIRECTORY)).filter(|dir| dir.exists()).chain(of_user).collect()
    }

    /// Returns the notes in the data directory `dir` and in the machine's `directories`.
    pub fn of(key: PublicKey, network: GenesisHash, dir: &Path, directories: &[PathBuf]) -> Self {
        let owner = blake3::keyed_hash(&network.0, &key.0);
        let machine = directories.iter().map(|place| place.join(format!("{owner}.signed"))).collect();
        Self { key, network, owner: owner.into(), dir: dir.to_owned(), machine }
    }

    /// Returns all files to read. Version 0.7.0 left one in the shared directories when it stopped for lost files.
    fn files(&self) -> impl Iterator<Item = PathBuf> {
        let left = [anchored(&self.dir), resolved(&self.dir)].into_iter().flat_map(|dir| {
            let id = blake3::keyed_hash(&self.owner, dir.as_os_str().as_encoded_bytes());
            let name = format!("timecoin-{:.16}.signed", id.to_hex().as_str());
            [Path::new(SYSTEM_DIRECTORY).join(&name), std::env::temp_dir().join(name)]
        });
        // Anybody can write to the temporary directory, and a forged note would disable signing.
        let is_ours = |file: &PathBuf| {
            file.symlink_metadata().is_ok_and(|it| ownership(&it).is_none_or(|it| it.owner.uid == it.process.uid))
        };
        let left = left.filter(move |file| !self.machine.is_empty() && is_ours(file));
        left.chain([self.dir.join("last.signed")]).chain(self.machine.iter().cloned())
    }

    fn fields(&self, (tip, number): Progress) -> Vec<u8> {
        let numbers = [tip.0.to_le_bytes(), number.to_le_bytes()].concat();
        numbers.iter().chain(blake3::keyed_hash(&self.owner, &numbers).as_bytes().iter().take(8)).copied().collect()
    }

    fn read(&self, file: &Path) -> Option<Note> {
        let content = std::fs::read(file).ok()?;
        let number = |at: usize| Some(u64::from_le_bytes(*content.get(at..)?.first_chunk()?));
        let progress = (Height(number(0)?), number(8)?);
        let rest = content.strip_prefix(self.fields(progress).as_slice())?;
        // A note is overwritten without truncation, so old bytes may follow its values.
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter();
        let origin = values.next().and_then(Result::ok);
        Some(Note { progress, origin, uptime_s: number(content.len() - rest.len() + values.byte_offset()) })
    }

    /// Returns the note of the latest signature.
    pub(in crate::store) fn latest(&self) -> Option<Note> {
        self.files().filter_map(|file| self.read(&file)).max_by_key(|note| note.progress)
    }

    /// Returns whether the machine's note shows a signature within the last `time`, measured without its date.
    pub(in crate::store) fn has_signed_within(&self, time: Duration) -> bool {
        self.machine.iter().filter_map(|file| self.read(file)).any(|note| {
            let age_s = note.uptime_s.and_then(|then| sysinfo::System::uptime().checked_sub(then));
            note.origin.is_some_and(|it| it.boot.is_some() && it.boot == boot_id())
                && age_s.is_some_and(|age_s| age_s <= time.as_secs())
        })
    }

    /// Returns the vote history of a node that runs with this key on this machine.
    pub(in crate::store) fn holder(&self) -> Option<PathBuf> {
        let is_held = |file: File| matches!(FileLock(file).0.try_lock_shared(), Err(TryLockError::WouldBlock));
        let note = self.machine.iter().find(|file| File::open(file).is_ok_and(is_held))?;
        // A node that has signed nothing yet has not named its history.
        Some(self.read(note).and_then(|note| note.origin).map_or_else(|| note.clone(), |it| it.history))
    }

    /// Opens the notes for a node that runs with `history`, and holds the machine's until it stops. A `vouching` says
    /// that the key's earlier signatures no longer count, and so voids them.
    pub(in crate::store) fn hold(self, history: &Path, vouching: Option<u64>) -> Result<OpenNotes, StoreError> {
        if vouching.is_some() {
            self.files().for_each(|file| _ = std::fs::remove_file(file));
        }
        let vouching = vouching.or_else(|| self.latest()?.origin?.vouching);
        let machine = self.machine.iter().find_map(|path| Some((path.clone(), open(path)?)));
        match &machine {
            Some((path, file)) if matches!(file.0.try_lock(), Err(TryLockError::WouldBlock)) => {
                return Err(StoreError::HistoryInUse { path: path.clone() });
            }
            None if !self.machine.is_empty() => tracing::warn!(
                "this machine cannot remember the validator's last signature, so each start listens, and only peers can \
                 expose a restore; create {SYSTEM_DIRECTORY} for the node's user"
            ),
            _ => {}
        }
        let history = resolved(&link_target(history));
        let origin = Origin { dir: resolved(&self.dir), history, boot: boot_id(), vouching };
        Ok(OpenNotes {
            machine,
            duplicate: open(&self.dir.join("last.signed")),
            notes: self,
            // JSON cannot hold a path that is not Unicode. The numbers then stand alone.
            origin: serde_json::to_vec(&origin).unwrap_or_default(),
            opened: (Instant::now(), sysinfo::System::uptime()),
            last: None,
        })
    }
}

fn open(path: &Path) -> Option<FileLock> {
    create_durably(directory_of(path)).ok()?;
    File::options().write(true).create(true).truncate(false).open(path).ok().map(FileLock)
}

/// The notes of a running validator.
#[derive(Debug)]
pub(in crate::store) struct OpenNotes {
    notes: Notes,
    machine: Option<(PathBuf, FileLock)>,
    duplicate: Option<FileLock>,
    origin: Vec<u8>,
    /// A moment, and the machine's uptime then in seconds.
    opened: (Instant, u64),
    /// The last signature, and the uptime then.
    last: Option<(Progress, u64)>,
}

impl OpenNotes {
    /// Notes a durable entry with a signature of this validator.
    pub(super) fn write(&mut self, progress: Progress) {
        let uptime_s = self.opened.1.saturating_add(self.opened.0.elapsed().as_secs());
        let before = self.last.replace((progress, uptime_s));
        if before.is_some_and(|(_, before_s)| before_s == uptime_s) { self.store() } else { self.renew() }
    }

    /// Stores the last signature, in a new file if the machine's has gone, as when a cache is cleaned.
    pub(super) fn renew(&mut self) {
        if let Some((path, file)) = &mut self.machine
            && (!path.exists() || id_at(path) != file.0.metadata().ok().as_ref().and_then(file_id))
            && let Some(new) = open(path).filter(|new| new.0.try_lock().is_ok())
        {
            *file = new;
        }
        self.store();
    }

    fn store(&self) {
        let Some((progress, uptime_s)) = self.last else { return };
        let content = [&self.notes.fields(progress), &self.origin, uptime_s.to_le_bytes().as_slice()].concat();
        for mut file in self.machine.iter().map(|(_, file)| file).chain(&self.duplicate).map(|file| &file.0) {
            // Ignore a failure: a note that lags exposes fewer copies, and makes the next start listen.
            let _ = file.rewind().and_then(|()| file.write_all(&content));
        }
    }
}

/// Returns `path` without links. A rescued history may have left no file there.
fn resolved(path: &Path) -> PathBuf {
    let in_directory = || Some(directory_of(path).canonicalize().ok()?.join(path.file_name()?));
    path.canonicalize().ok().or_else(in_directory).unwrap_or_else(|| anchored(path))
}
