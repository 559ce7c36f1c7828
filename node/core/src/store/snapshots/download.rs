//! The files of a snapshot that is being fetched (`SPEC.md` D-21).
//!
//! No header says how long a part is, and its hash can be checked only at its end. So each peer's copy of a part grows in
//! a file of its own, and is limited by the free space: a part that the node could not load is of no use anyway. The
//! checked parts are finally joined into one snapshot file.

use super::adoption::{DOWNLOAD, FINISHED, UNFINISHED};
use super::file::{END_OF_PART, Output, SnapshotError, check_room, check_running, write_head, write_value};
use super::load::SPACE_PER_BYTE;
use super::part::PartCheck;
use crate::mutex::lock;
use crate::store::directory::remove;
use crate::store::rename::rename_durably;
use crate::store::{LongWork, StoreFile};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use timecoin_protocol::snapshot::Handover;
use timecoin_protocol::wire::SnapshotPiece;

/// The checked parts of a snapshot. A start removes those that a stop has left.
#[derive(Debug)]
pub(crate) struct DownloadFiles {
    /// The data directory.
    dir: PathBuf,
    handover: Arc<Handover>,
    /// The number of outputs in each checked part, until the download ends. A write that has begun cannot be
    /// cancelled, so it holds this lock.
    checked: Mutex<Option<BTreeMap<u8, u64>>>,
}

/// One peer's copy of a part. Dropping it deletes its file.
#[derive(Debug)]
pub(crate) struct PartFile {
    path: PathBuf,
    check: PartCheck,
    outputs: u64,
}

impl Drop for PartFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.path);
    }
}

impl DownloadFiles {
    /// Begins a download into the data directory `dir`.
    pub(crate) fn begin(dir: &Path, handover: Arc<Handover>) -> Result<Self, SnapshotError> {
        let folder = dir.join(UNFINISHED);
        remove(&folder)?;
        std::fs::create_dir(&folder).map_err(SnapshotError::of_file("make", &folder))?;
        Ok(Self { dir: dir.to_owned(), handover, checked: Mutex::new(Some(BTreeMap::new())) })
    }

    fn path_of(&self, part: u8) -> PathBuf {
        self.dir.join(UNFINISHED).join(format!("{part:02x}"))
    }

    /// Returns an empty copy of a part.
    pub(crate) fn new_copy(&self, part: u8) -> PartFile {
        PartFile {
            path: self.path_of(part).with_extension(rand::random::<u64>().to_string()),
            check: PartCheck::new(part),
            outputs: 0,
        }
    }

    /// Adds the next piece to a copy. With the last one, the part is checked and kept.
    ///
    /// # Errors
    /// [`SnapshotError::Forged`] if the sender is at fault.
    pub(crate) fn append(&self, copy: &mut PartFile, piece: Vec<Output>, is_last: bool) -> Result<(), SnapshotError> {
        copy.check.add(&piece)?;
        copy.outputs += piece.len() as u64;
        if is_last {
            copy.check.finish(&self.handover.parts)?;
        }
        let mut checked = lock(&self.checked);
        let checked = checked.as_mut().ok_or(SnapshotError::Stopped)?;
        let writing = SnapshotError::of_file("write", &copy.path);
        let mut file = File::options().append(true).create(true).open(&copy.path).map_err(&writing)?;
        write_value(&mut file, &SnapshotPiece::Outputs(piece)).map_err(&writing)?;
        check_room(&self.dir, file.metadata().map_err(&writing)?.len().saturating_mul(SPACE_PER_BYTE))?;
        if is_last {
            std::fs::rename(&copy.path, self.path_of(copy.check.part)).map_err(&writing)?;
            checked.insert(copy.check.part, copy.outputs);
        }
        Ok(())
    }

    /// Fails unless the ledger's disk has room to load the checked parts.
    pub(crate) fn check_loadable(&self) -> Result<(), SnapshotError> {
        let parts = (0..=u8::MAX).filter_map(|part| self.path_of(part).metadata().ok());
        let bytes: u64 = parts.map(|part| part.len()).sum();
        check_room(&self.dir.join(StoreFile::Ledger.name()), bytes.saturating_mul(SPACE_PER_BYTE))
    }

    /// Joins all parts into the file that the next start adopts, and returns the number of outputs.
    pub(crate) fn finish(&self, stopped: &AtomicBool) -> Result<u64, SnapshotError> {
        let checked = lock(&self.checked).take().unwrap_or_default();
        let work = LongWork::counted("joining the parts of the snapshot", self.handover.parts.len() as u64);
        let path = self.dir.join(UNFINISHED).join(DOWNLOAD);
        let writing = SnapshotError::of_file("write", &path);
        let mut file = File::create_new(&path).map_err(&writing)?;
        write_head(&mut file, Handover::clone(&self.handover)).map_err(&writing)?;
        for number in 0..=u8::MAX {
            check_running(stopped)?;
            // A part without outputs was never fetched, so it has no file and gets only its end marker.
            if checked.contains_key(&number) {
                let part = self.path_of(number);
                File::open(&part).and_then(|mut pieces| io::copy(&mut pieces, &mut file)).map_err(&writing)?;
                remove(&part)?;
            }
            file.write_all(&END_OF_PART).map_err(&writing)?;
            work.advance(1);
        }
        file.sync_all().map_err(&writing)?;
        drop(file);
        remove(&self.dir.join(FINISHED))?;
        rename_durably(&self.dir.join(UNFINISHED), &self.dir.join(FINISHED)).map_err(&writing)?;
        Ok(checked.values().sum())
    }

    /// Deletes all parts.
    pub(crate) fn abandon(&self) {
        *lock(&self.checked) = None;
        let _ = remove(&self.dir.join(UNFINISHED));
    }
}
