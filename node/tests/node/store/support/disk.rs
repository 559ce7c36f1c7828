//! A disk in memory that can lose its power.

use redb::StorageBackend;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use timecoin_core::store::SegmentFolder;

/// One write, or change of length, that no sync has made durable yet.
#[derive(Clone, Debug)]
enum Unsynced {
    Write(u64, Vec<u8>),
    Len(u64),
}

#[derive(Debug, Default)]
struct State {
    durable: Vec<u8>,
    current: Vec<u8>,
    unsynced: Vec<Unsynced>,
    /// Writes and syncs until the power fails; `None` for never.
    left: Option<u64>,
    /// Syncs until one fails.
    syncs_left: Option<u64>,
    /// Writes and syncs until a single one fails.
    left_once: Option<u64>,
    written_bytes: u64,
    /// Number of syncs that have begun.
    syncs: u64,
    gate: Arc<Mutex<()>>,
}

/// A handle on the disk; clones share it.
#[derive(Clone, Debug, Default)]
pub struct Disk(Arc<Mutex<State>>);

impl Disk {
    /// Creates a disk with these bytes.
    pub fn of(bytes: Vec<u8>) -> Self {
        Self(Arc::new(Mutex::new(State { durable: bytes.clone(), current: bytes, ..State::default() })))
    }

    /// Returns the bytes as a process reads them.
    pub fn bytes(&self) -> Vec<u8> {
        self.0.lock().unwrap().current.clone()
    }

    /// Returns the sum of all writes, in bytes.
    pub fn written_bytes(&self) -> u64 {
        self.0.lock().unwrap().written_bytes
    }

    /// Returns the number of syncs that have begun.
    pub fn syncs(&self) -> u64 {
        self.0.lock().unwrap().syncs
    }

    /// Returns a lock that every sync waits for.
    pub fn gate(&self) -> Arc<Mutex<()>> {
        Arc::clone(&self.0.lock().unwrap().gate)
    }

    /// Lets `operations` more writes and syncs succeed, and no more.
    pub fn fail_after(&self, operations: u64) {
        self.0.lock().unwrap().left = Some(operations);
    }

    /// Lets one write or sync fail after `operations` more, and those after it succeed.
    pub fn fail_once_after(&self, operations: u64) {
        self.0.lock().unwrap().left_once = Some(operations);
    }

    /// Returns whether the scheduled single failure has happened.
    pub fn has_failed_once(&self) -> bool {
        self.0.lock().unwrap().left_once.is_none()
    }

    /// Fails one sync after `syncs` more. As on Linux, the error is reported once, and the data
    /// stays readable in the page cache but is never written.
    pub fn fail_sync_after(&self, syncs: u64) {
        self.0.lock().unwrap().syncs_left = Some(syncs);
    }

    /// Returns the disk after a power failure: all synced data, plus any unsynced writes that
    /// `survives` selects, to model reordering.
    pub fn after_power_loss(&self, mut survives: impl FnMut() -> bool) -> Self {
        let state = self.0.lock().unwrap();
        let mut bytes = state.durable.clone();
        for change in &state.unsynced {
            if matches!(change, Unsynced::Len(_)) || survives() {
                change.apply(&mut bytes);
            }
        }
        Self::of(bytes)
    }
}

impl Unsynced {
    fn apply(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Write(offset, data) => write(bytes, *offset, data),
            Self::Len(len) => bytes.resize(*len as usize, 0),
        }
    }
}

impl State {
    fn spend(&mut self) -> io::Result<()> {
        let fails_now = self.left_once == Some(0);
        self.left_once = self.left_once.and_then(|left| left.checked_sub(1));
        if fails_now {
            return Err(io::Error::other("the disk failed once"));
        }
        match &mut self.left {
            Some(0) => Err(io::Error::other("the disk has no power")),
            Some(left) => {
                *left -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

fn write(bytes: &mut Vec<u8>, offset: u64, data: &[u8]) {
    let start = offset as usize;
    bytes.resize(bytes.len().max(start + data.len()), 0);
    bytes[start..start + data.len()].copy_from_slice(data);
}

impl StorageBackend for Disk {
    fn len(&self) -> io::Result<u64> {
        Ok(self.0.lock().unwrap().current.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let state = self.0.lock().unwrap();
        let start = offset as usize;
        let bytes = state.current.get(start..start + out.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let mut state = self.0.lock().unwrap();
        state.spend()?;
        state.current.resize(len as usize, 0);
        state.unsynced.push(Unsynced::Len(len));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.0.lock().unwrap().syncs += 1;
        drop(self.gate().lock());
        let mut state = self.0.lock().unwrap();
        state.spend()?;
        let unsynced = std::mem::take(&mut state.unsynced);
        let has_failed = state.syncs_left == Some(0);
        state.syncs_left = state.syncs_left.and_then(|left| left.checked_sub(1));
        if has_failed {
            return Err(io::Error::other("the disk failed to write"));
        }
        unsynced.iter().for_each(|change| change.apply(&mut state.durable));
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut state = self.0.lock().unwrap();
        state.spend()?;
        write(&mut state.current, offset, data);
        state.written_bytes += data.len() as u64;
        state.unsynced.push(Unsynced::Write(offset, data.to_vec()));
        Ok(())
    }
}

/// Disks in place of `blocks/`; clones share them.
#[derive(Clone, Debug, Default)]
pub struct Folder(pub Arc<Mutex<BTreeMap<u64, Disk>>>);

impl Folder {
    /// Returns the disk of a segment, which is created if needed.
    pub fn disk(&self, number: u64) -> Disk {
        self.0.lock().unwrap().entry(number).or_default().clone()
    }

    /// Returns the folder after a power failure.
    pub fn after_power_loss(&self, mut survives: impl FnMut() -> bool) -> Self {
        let disks = self.0.lock().unwrap();
        let disks = disks.iter().map(|(number, disk)| (*number, disk.after_power_loss(&mut survives)));
        Self(Arc::new(Mutex::new(disks.collect())))
    }
}

impl SegmentFolder for Folder {
    fn open(&self, number: u64) -> io::Result<Option<Box<dyn StorageBackend>>> {
        Ok(self.0.lock().unwrap().get(&number).map(|disk| Box::new(disk.clone()) as _))
    }

    fn create(&self, number: u64) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.disk(number)))
    }

    fn remove(&self, number: u64) -> io::Result<()> {
        self.0.lock().unwrap().remove(&number);
        Ok(())
    }

    fn numbers(&self) -> io::Result<Vec<u64>> {
        Ok(self.0.lock().unwrap().keys().copied().collect())
    }
}
