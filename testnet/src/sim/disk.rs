//! The disk of a simulated node: it loses power, fills up, and forgets what was not synced.
//!
//! Its files implement [`StorageBackend`]. As with an OS page cache, a write is visible at once but
//! durable only after a sync. After a power failure, any prefix of each unsynced write may survive.

use redb::StorageBackend;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use timecoin_core::store::{Disks, SegmentFolder};

/// One of a node's files. The segments belong to `Blocks`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FileName {
    /// The vote history.
    Journal,
    Blocks,
    Ledger,
    /// The journal of a run without the key.
    FollowerJournal,
}

impl FileName {
    pub const ALL: [Self; 4] = [Self::Journal, Self::Blocks, Self::Ledger, Self::FollowerJournal];
}

/// A file, or the number of one of its segments.
pub(super) type Name = (FileName, Option<u64>);

/// The fate of unsynced writes in a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// All survive: only the process died.
    Nothing,
    /// All are gone.
    Everything,
    /// Each survives fully, partly or not at all.
    Torn,
}

#[derive(Clone, Debug)]
enum Unsynced {
    Write(usize, Vec<u8>),
    Len(usize),
}

/// A file's durable content, its current content, and the unsynced writes between them.
#[derive(Clone, Debug, Default)]
struct Image {
    durable: Vec<u8>,
    current: Vec<u8>,
    unsynced: Vec<Unsynced>,
}

#[derive(Debug, Default)]
struct State {
    images: BTreeMap<Name, Image>,
    /// Restart counter, which invalidates older handles.
    incarnation: u64,
    /// Writes and syncs until the power fails.
    left: Option<u64>,
    /// Progress of [`Disk::fail_power_after_block`]: it awaits a write of the blocks, then one of the journal.
    awaited_write: Option<FileName>,
    without_power: bool,
    is_full: bool,
    forgets_syncs: bool,
    syncs: u64,
    writes: u64,
}

/// A node's disk; clones are the same disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk(Arc<Mutex<State>>);

/// The durable bytes of all files at one moment.
#[derive(Clone, Debug, Default)]
pub(super) struct Backup(pub BTreeMap<Name, Vec<u8>>);

impl Disk {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens the files for a new process, invalidating earlier handles.
    pub fn files(&self) -> Disks<File> {
        let mut state = self.state();
        state.incarnation += 1;
        let file = |name| File { disk: self.clone(), name: (name, None), incarnation: state.incarnation };
        Disks { journal: file(FileName::Journal), blocks: file(FileName::Blocks), ledger: file(FileName::Ledger) }
    }

    /// Lets `operations` more writes and syncs succeed; then the power fails.
    pub fn fail_power_after(&self, operations: u64) {
        self.state().left = Some(operations);
    }

    /// Lets the power fail at the journal entry that follows the next block.
    pub fn fail_power_after_block(&self) {
        self.state().awaited_write = Some(FileName::Blocks);
    }

    /// Cancels a scheduled power failure.
    pub fn keep_power(&self) {
        let mut state = self.state();
        (state.left, state.awaited_write) = (None, None);
    }

    /// Returns whether the power has failed.
    pub fn is_without_power(&self) -> bool {
        self.state().without_power
    }

    /// Invalidates the handles of a dead process.
    pub fn detach(&self) {
        self.state().incarnation += 1;
    }

    /// Recovers from a crash, applying `loss` to the unsynced writes.
    pub fn recover(&self, loss: Loss, mut below: impl FnMut(u64) -> u64) {
        let mut state = self.state();
        state.incarnation += 1;
        (state.left, state.awaited_write, state.without_power) = (None, None, false);
        for image in state.images.values_mut() {
            image.recover(loss, &mut below);
        }
    }

    /// While a disk is full, files do not grow and some writes fail.
    pub fn set_full(&self, is_full: bool) {
        self.state().is_full = is_full;
    }

    /// Returns whether it is full.
    pub fn is_full(&self) -> bool {
        self.state().is_full
    }

    /// Makes syncs succeed without persisting anything, like a broken controller. The checks must
    /// detect the resulting violations.
    pub fn forget_syncs(&self) {
        self.state().forgets_syncs = true;
    }

    /// Returns the number of syncs so far.
    pub fn syncs(&self) -> u64 {
        self.state().syncs
    }

    /// Returns whether everything written to a file is durable. Its length may not be: redb cuts
    /// off free space after the sync of a commit.
    pub fn is_synced(&self, name: FileName) -> bool {
        let state = self.state();
        let images = state.images.iter().filter(|((file, _), _)| *file == name);
        !images.flat_map(|(_, image)| &image.unsynced).any(|change| matches!(change, Unsynced::Write(..)))
    }

    /// Copies all files.
    pub fn backup(&self) -> Backup {
        Backup(self.state().images.iter().map(|(name, image)| (*name, image.durable.clone())).collect())
    }

    /// Restores some files from a backup.
    pub fn restore(&self, backup: &Backup, files: &[FileName]) {
        self.lose(files);
        let restored = backup.0.iter().filter(|((file, _), _)| files.contains(file));
        self.state().images.extend(restored.map(|(name, bytes)| (*name, Image::of(bytes.clone()))));
    }

    /// Deletes some files.
    pub fn lose(&self, files: &[FileName]) {
        self.state().images.retain(|(file, _), _| !files.contains(file));
    }
}

impl Image {
    fn of(bytes: Vec<u8>) -> Self {
        Self { durable: bytes.clone(), current: bytes, unsynced: Vec::new() }
    }

    fn sync(&mut self) {
        for change in std::mem::take(&mut self.unsynced) {
            match change {
                Unsynced::Write(at, bytes) => write(&mut self.durable, at, &bytes),
                Unsynced::Len(len) => self.durable.resize(len, 0),
            }
        }
    }

    fn recover(&mut self, loss: Loss, below: &mut impl FnMut(u64) -> u64) {
        match loss {
            Loss::Nothing => self.sync(),
            Loss::Everything => self.unsynced.clear(),
            Loss::Torn => {
                for change in std::mem::take(&mut self.unsynced) {
                    match (change, below(3)) {
                        (_, 0) => {}
                        (Unsynced::Len(len), _) => self.durable.resize(len, 0),
                        (Unsynced::Write(at, bytes), 1) => write(&mut self.durable, at, &bytes),
                        (Unsynced::Write(at, bytes), _) => {
                            let end = usize::try_from(below(bytes.len() as u64 + 1)).unwrap_or_default();
                            write(&mut self.durable, at, &bytes[..end]);
                        }
                    }
                }
            }
        }
        self.current.clone_from(&self.durable);
    }
}

fn write(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    let end = at + bytes.len();
    if file.len() < end {
        file.resize(end, 0);
    }
    file[at..end].copy_from_slice(bytes);
}

impl State {
    fn image(&mut self, name: Name) -> &mut Image {
        self.images.entry(name).or_default()
    }

    /// Counts one write or sync towards the power failure. The failing operation stays unsynced.
    fn spend(&mut self) -> io::Result<()> {
        match &mut self.left {
            Some(0) => {
                self.without_power = true;
                Err(io::Error::other("the power failed"))
            }
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns whether a full disk refuses this write. Deterministically true about one time in
    /// four.
    fn is_refused(&self) -> bool {
        self.is_full && self.writes % 4 == 3
    }
}

/// One process's handle to a file.
#[derive(Clone, Debug)]
pub(super) struct File {
    disk: Disk,
    name: Name,
    incarnation: u64,
}

impl File {
    /// Returns the same process's handle to another file.
    pub fn beside(&self, file: FileName) -> Self {
        Self { name: (file, None), ..self.clone() }
    }

    fn with<T>(&self, act: impl FnOnce(&mut State, Name) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.disk.state();
        if state.without_power || state.incarnation != self.incarnation {
            return Err(io::Error::other("the process is gone"));
        }
        act(&mut state, self.name)
    }
}

impl SegmentFolder for File {
    fn open(&self, number: u64) -> io::Result<Option<Box<dyn StorageBackend>>> {
        let exists = self.with(|state, (file, _)| Ok(state.images.contains_key(&(file, Some(number)))))?;
        exists.then(|| self.create(number)).transpose()
    }

    fn create(&self, number: u64) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(Self { name: (self.name.0, Some(number)), ..self.clone() }))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        self.with(|state, (file, _)| state.spend().map(|()| drop(state.images.remove(&(file, Some(number))))))
    }

    fn numbers(&self) -> io::Result<Vec<u64>> {
        self.with(|state, _| Ok(state.images.keys().filter_map(|(_, number)| *number).collect()))
    }
}

fn place(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(io::Error::other)
}

impl StorageBackend for File {
    fn len(&self) -> io::Result<u64> {
        self.with(|state, file| Ok(state.image(file).current.len() as u64))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.with(|state, file| {
            let start = place(offset)?;
            let bytes = state.image(file).current.get(start..start + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
            out.copy_from_slice(bytes);
            Ok(())
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.with(|state, file| {
            let len = place(len)?;
            if state.is_full && len > state.image(file).current.len() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let spent = state.spend();
            state.image(file).unsynced.push(Unsynced::Len(len));
            spent?;
            state.image(file).current.resize(len, 0);
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.with(|state, file| {
            state.spend()?;
            state.syncs += 1;
            if !state.forgets_syncs {
                state.image(file).sync();
            }
            Ok(())
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.with(|state, file| {
            let start = place(offset)?;
            state.writes += 1;
            if state.is_refused() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            match state.awaited_write.take_if(|awaited| *awaited == file.0) {
                Some(FileName::Blocks) => state.awaited_write = Some(FileName::Journal),
                Some(_) => state.left = Some(0),
                None => {}
            }
            let spent = state.spend();
            let image = state.image(file);
            image.unsynced.push(Unsynced::Write(start, data.to_vec()));
            spent?;
            write(&mut image.current, start, data);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests;
