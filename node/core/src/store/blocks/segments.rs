//! The segments of a node: files with [`SEGMENT_BLOCKS`] heights each, so that a write costs the
//! same at any age of the chain, and pruning deletes files (`FORMATS.md` D-26).

use super::folder::{FOLDER, SegmentFolder, name_of};
use super::segment::{self, SEGMENT_BLOCKS, Stored, Writer, number_of};
use crate::mutex::lock;
use crate::store::StoreError;
use crate::store::directory::failed;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Mutex;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::validator::Height;

/// Reads and writes blocks in segments.
#[derive(Debug)]
pub struct Segments {
    folder: Box<dyn SegmentFolder>,
    network: GenesisHash,
    writing: Mutex<Writing>,
}

#[derive(Debug, Default)]
struct Writing {
    /// The segment in which the chain grows, with its number.
    open: Option<(u64, Writer)>,
    /// Size of all other segments in bytes, if it was counted.
    closed_bytes: Option<u64>,
    /// Number of changes to the other segments, which outdate a count in progress.
    changes: u64,
}

impl Writing {
    const fn note_change(&mut self) {
        self.closed_bytes = None;
        self.changes += 1;
    }
}

impl Segments {
    pub fn new(folder: Box<dyn SegmentFolder>, network: GenesisHash) -> Self {
        Self { folder, network, writing: Mutex::default() }
    }

    fn path_of(&self, number: u64) -> PathBuf {
        self.folder.dir().join(name_of(number))
    }

    /// Returns whether a block has a place in its segment, without reading it.
    pub(crate) fn has_place(&self, height: Height) -> bool {
        self.folder
            .open(number_of(height))
            .is_ok_and(|file| file.is_some_and(|file| segment::has_place(&*file, height)))
    }

    /// Reads and checks a block.
    pub fn read(&self, height: Height) -> Result<Option<Stored>, StoreError> {
        let number = number_of(height);
        let file = self.folder.open(number).map_err(failed("open", &self.path_of(number)))?;
        let stored = file.map_or(Ok(None), |file| segment::read(&*file, height, self.network));
        stored.map_err(|error| match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
                StoreError::damaged_block(name_of(number), height, error)
            }
            _ => failed("read", &name_of(number))(error),
        })
    }

    /// Continues the chain with consecutive blocks. They are durable when this returns.
    pub fn append(&self, blocks: &[Stored]) -> Result<(), StoreError> {
        let mut writing = lock(&self.writing);
        for (first, blocks) in by_segment(blocks) {
            let number = number_of(first);
            let mut append = || {
                let mut writer = match writing.open.take() {
                    Some((open, writer)) if open == number => writer,
                    other => {
                        writing.note_change();
                        other.map_or(Ok(()), |(_, full)| full.close())?;
                        Writer::for_chain(self.folder.create(number)?)?
                    }
                };
                writer.append(blocks, self.network)?;
                writing.open = Some((number, writer));
                Ok(())
            };
            append().map_err(failed("write to", &self.path_of(number)))?;
        }
        Ok(())
    }

    /// Removes a block. No segment may be open for appending, since its index in memory would bring the block back.
    pub(super) fn forget(&self, height: Height) -> Result<(), StoreError> {
        let number = number_of(height);
        if !self.has_place(height) {
            return Ok(());
        }
        let forgotten = self.folder.create(number).and_then(|file| segment::forget(&*file, height));
        forgotten.map_err(failed("write to", &self.path_of(number)))
    }

    /// Stores blocks in place of damaged or missing ones.
    pub fn replace(&self, blocks: &[Stored]) -> Result<(), StoreError> {
        by_segment(blocks).try_for_each(|(first, blocks)| self.repair(number_of(first), blocks))
    }

    /// Rewrites the index of a segment, which gives up its unreadable parts, and adds `blocks`.
    fn repair(&self, number: u64, blocks: &[Stored]) -> Result<(), StoreError> {
        let mut writing = lock(&self.writing);
        // If this segment is open for appending, close it: its index in memory would be outdated after the repair.
        writing.open.take_if(|(open, _)| *open == number);
        writing.note_change();
        let repair = || {
            let mut writer = Writer::for_repair(self.folder.create(number)?)?;
            writer.append(blocks, self.network)?;
            writer.close()
        };
        repair().map_err(failed("write to", &self.path_of(number)))
    }

    /// Returns the numbers of all segments, in ascending order.
    pub fn numbers(&self) -> Result<Vec<u64>, StoreError> {
        let mut numbers = self.folder.numbers().map_err(failed("list", &self.folder.dir().join(FOLDER)))?;
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Returns the lowest height at or above `from` that has a block, even a damaged one.
    pub(crate) fn first_from(&self, from: Height) -> Result<Option<Height>, StoreError> {
        let is_stored = |height: &Height| *height >= from && !matches!(self.read(*height), Ok(None));
        if is_stored(&from) {
            return Ok(Some(from));
        }
        let numbers = self.numbers()?.into_iter().filter(|number| *number >= number_of(from));
        Ok(numbers.flat_map(heights_of).find(is_stored))
    }

    /// Returns the highest height at which a read gives a result that `counts`.
    pub fn last(&self, counts: impl Fn(Result<Stored, StoreError>) -> bool) -> Result<Option<Height>, StoreError> {
        let heights = self.numbers()?.into_iter().flat_map(heights_of);
        Ok(heights.rev().find(|height| self.read(*height).transpose().is_some_and(&counts)))
    }

    /// Deletes the segments with these numbers.
    pub fn remove(&self, numbers: impl IntoIterator<Item = u64>) -> Result<(), StoreError> {
        for number in numbers {
            self.folder.remove(number).map_err(failed("delete", &self.path_of(number)))?;
            lock(&self.writing).note_change();
        }
        Ok(())
    }

    /// Returns the size of each segment in bytes, by the height after its last one.
    pub fn sizes(&self) -> Result<Vec<(Height, u64)>, StoreError> {
        let size = |number: u64| {
            let bytes = self.folder.open(number).ok()??.len().ok()?;
            Some((heights_of(number).next_back()?.next(), bytes))
        };
        Ok(self.numbers()?.into_iter().filter_map(size).collect())
    }

    /// Returns the size of all segments, in bytes. Looks at each file only after a change.
    pub fn bytes(&self) -> u64 {
        let writing = lock(&self.writing);
        let open = writing.open.as_ref().map(|(number, writer)| (*number, writer.bytes()));
        let counted = writing.closed_bytes;
        let changes = writing.changes;
        drop(writing);
        let closed_bytes = counted.unwrap_or_else(|| {
            let numbers = self.numbers().unwrap_or_default().into_iter();
            let closed = numbers.filter(|number| open.is_none_or(|(open, _)| open != *number));
            closed.filter_map(|number| self.folder.open(number).ok()??.len().ok()).sum()
        });
        let mut writing = lock(&self.writing);
        if writing.changes == changes {
            writing.closed_bytes = Some(closed_bytes);
        }
        closed_bytes + open.map_or(0, |(_, bytes)| bytes)
    }
}

/// Splits blocks in ascending order by segment. Returns each part with its first height.
fn by_segment(blocks: &[Stored]) -> impl Iterator<Item = (Height, &[Stored])> {
    let parts = blocks.chunk_by(|a, b| number_of(a.height) == number_of(b.height));
    parts.filter_map(|part| Some((part.first()?.height, part)))
}

/// Returns the heights of a segment.
pub(crate) fn heights_of(number: u64) -> impl DoubleEndedIterator<Item = Height> {
    let first = number.saturating_mul(SEGMENT_BLOCKS);
    (first..first.saturating_add(SEGMENT_BLOCKS)).map(Height)
}
