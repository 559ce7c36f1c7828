//! The format of a segment: an index, then the blocks of one range of heights (`FORMATS.md` D-26).

use crate::store::database::guard::unreadable;
use crate::store::ledger::tables::ROW_BYTES_MAX;
use redb::StorageBackend;
use std::io::{self, ErrorKind};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::validator::Height;

/// Number of heights in a segment of `blocks/`. It is part of the file format (D-26).
pub(super) const SEGMENT_BLOCKS: u64 = 1_024;
/// Step by which the last segment grows, in bytes.
const SEGMENT_GROWTH_BYTES: u64 = 256 * 1024;
/// Unit of all writes, in bytes. Writing a whole page never needs to read it.
pub const PAGE_BYTES: usize = 4_096;
const SLOT_BYTES: usize = 32;
const INDEX_BYTES: usize = SLOT_BYTES * SEGMENT_BLOCKS as usize;
const _: () = assert!(INDEX_BYTES.is_multiple_of(PAGE_BYTES) && SEGMENT_GROWTH_BYTES.is_multiple_of(PAGE_BYTES as u64));

/// A block as it is stored.
#[derive(Debug)]
pub struct Stored {
    pub height: Height,
    /// First height of the turn that wrote it (D-3), if known.
    pub batch: Option<Height>,
    /// The canonical `CommittedBlock`.
    pub bytes: Vec<u8>,
}

impl Stored {
    /// Returns the slot of this block at `offset`.
    fn slot(&self, offset: u64, network: GenesisHash) -> Slot {
        let place = self.batch.map_or(0, |batch| self.height.next().0.saturating_sub(batch.0));
        let place = u32::try_from(place).unwrap_or(u32::MAX);
        let mut hasher = blake3::Hasher::new_keyed(&network.0);
        hasher.update(&self.height.0.to_le_bytes()).update(&place.to_le_bytes()).update(&self.bytes);
        let mut checksum = [0; 16];
        hasher.finalize_xof().fill(&mut checksum);
        Slot { offset, length: u32::try_from(self.bytes.len()).unwrap_or(u32::MAX), place, checksum }
    }
}

/// An entry of the index. All zeros mean that there is no block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Slot {
    offset: u64,
    length: u32,
    /// Place of the block in its turn, from 1; 0 for a block that was fetched again.
    place: u32,
    checksum: [u8; 16],
}

impl Slot {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (offset, rest) = bytes.split_first_chunk()?;
        let (length, rest) = rest.split_first_chunk()?;
        let (place, rest) = rest.split_first_chunk()?;
        Some(Self {
            offset: u64::from_le_bytes(*offset),
            length: u32::from_le_bytes(*length),
            place: u32::from_le_bytes(*place),
            checksum: *rest.first_chunk()?,
        })
    }

    fn encode(&self) -> Vec<u8> {
        [&self.offset.to_le_bytes()[..], &self.length.to_le_bytes(), &self.place.to_le_bytes(), &self.checksum].concat()
    }

    /// Returns the end of the block, unless it cannot be in a file of this length.
    fn end(&self, file_bytes: u64) -> Option<u64> {
        let end = self.offset.checked_add(u64::from(self.length))?;
        (self.offset >= INDEX_BYTES as u64 && self.length as usize <= ROW_BYTES_MAX && end <= file_bytes).then_some(end)
    }
}

/// Returns the number of the segment with a height.
pub(crate) const fn number_of(height: Height) -> u64 {
    height.0 / SEGMENT_BLOCKS
}

const fn slot_of(height: Height) -> usize {
    (height.0 % SEGMENT_BLOCKS) as usize
}

fn read_at(file: &dyn StorageBackend, offset: u64, length: usize) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length];
    file.read(offset, &mut bytes).map_err(|error| unreadable(offset, error))?;
    Ok(bytes)
}

fn damaged(cause: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, cause)
}

/// Reads the slot of a block, if the segment has one.
fn read_slot(file: &dyn StorageBackend, height: Height) -> io::Result<Option<Slot>> {
    let at = (slot_of(height) * SLOT_BYTES) as u64;
    let file_bytes = file.len()?;
    if at + SLOT_BYTES as u64 > file_bytes {
        return Ok(None);
    }
    let slot = Slot::decode(&read_at(file, at, SLOT_BYTES)?);
    let Some(slot) = slot.filter(|slot| *slot != Slot::default()) else { return Ok(None) };
    slot.end(file_bytes).ok_or_else(|| damaged("its offset is outside the file"))?;
    Ok(Some(slot))
}

/// Returns whether the index places a block within the file, without reading the block.
pub(crate) fn has_place(file: &dyn StorageBackend, height: Height) -> bool {
    matches!(read_slot(file, height), Ok(Some(_)))
}

/// Returns whether the index is readable, and has no trace of a block.
pub(crate) fn is_vacant(file: &dyn StorageBackend, height: Height) -> bool {
    matches!(read_slot(file, height), Ok(None))
}

/// Takes a block out of the index for good.
pub(super) fn forget(file: &dyn StorageBackend, height: Height) -> io::Result<()> {
    file.write((slot_of(height) * SLOT_BYTES) as u64, &[0; SLOT_BYTES])?;
    file.sync_data()
}

/// Reads a block and checks it. Returns `None` if the segment does not have it.
pub fn read(file: &dyn StorageBackend, height: Height, network: GenesisHash) -> io::Result<Option<Stored>> {
    let Some(slot) = read_slot(file, height)? else { return Ok(None) };
    let batch = slot.place.checked_sub(1).map(|before| Height(height.0.saturating_sub(u64::from(before))));
    let stored = Stored { height, batch, bytes: read_at(file, slot.offset, slot.length as usize)? };
    if stored.slot(slot.offset, network) == slot { Ok(Some(stored)) } else { Err(damaged("wrong checksum")) }
}

/// A segment that is open for writing.
#[derive(Debug)]
pub struct Writer {
    file: Box<dyn StorageBackend>,
    slots: Vec<Slot>,
    /// Start of the page in which the next block begins.
    page: u64,
    /// The used bytes of that page.
    tail: Vec<u8>,
    file_bytes: u64,
    /// Whether the index on the disk may differ from `slots` in any page.
    is_index_stale: bool,
}

impl Writer {
    /// Opens a segment to continue the chain. Later blocks stay until they are overwritten, since they
    /// may be waiting for a damaged one (D-27).
    pub(crate) fn for_chain(file: Box<dyn StorageBackend>) -> io::Result<Self> {
        let slots = index_pages(&*file)?.into_iter().collect::<io::Result<Vec<_>>>()?.concat();
        Self::with(file, slots, 0)
    }

    /// Opens a segment to replace damaged blocks. Unreadable parts of its index are given up. No block
    /// is overwritten, even if the index has lost it.
    pub(crate) fn for_repair(file: Box<dyn StorageBackend>) -> io::Result<Self> {
        let pages = index_pages(&*file)?.into_iter();
        let slots = pages.flat_map(|page| page.unwrap_or_else(|_| slots_of(&[0; PAGE_BYTES]))).collect();
        let kept_bytes = file.len()?;
        Self::with(file, slots, kept_bytes)
    }

    fn with(file: Box<dyn StorageBackend>, mut slots: Vec<Slot>, kept_bytes: u64) -> io::Result<Self> {
        slots.resize(SEGMENT_BLOCKS as usize, Slot::default());
        let file_bytes = file.len()?;
        let end = slots.iter().filter_map(|slot| slot.end(file_bytes)).max().unwrap_or(INDEX_BYTES as u64);
        let page = end.max(kept_bytes).next_multiple_of(PAGE_BYTES as u64);
        Ok(Self { file, slots, page, tail: Vec::new(), file_bytes, is_index_stale: true })
    }

    /// Appends blocks of this segment, and makes them durable with one sync.
    pub fn append(&mut self, blocks: &[Stored], network: GenesisHash) -> io::Result<()> {
        let mut data = std::mem::take(&mut self.tail);
        for block in blocks {
            if let Some(slot) = self.slots.get_mut(slot_of(block.height)) {
                *slot = block.slot(self.page + data.len() as u64, network);
            }
            data.extend_from_slice(&block.bytes);
        }
        let start = self.page;
        let whole_bytes = data.len() / PAGE_BYTES * PAGE_BYTES;
        self.page += whole_bytes as u64;
        self.tail = data.get(whole_bytes..).unwrap_or_default().to_vec();

        let mut end = start + data.len().next_multiple_of(PAGE_BYTES) as u64;
        if end > self.file_bytes {
            // Grow the file in large steps of zeros, because syncing an overwrite is faster than syncing growth.
            end = end.next_multiple_of(SEGMENT_GROWTH_BYTES);
            self.file.set_len(end)?;
            self.file_bytes = end;
        }
        data.resize((end - start) as usize, 0);
        self.file.write(start, &data)?;
        self.write_index(blocks)?;
        self.file.sync_data()
    }

    /// Writes the pages of the index that have changed.
    fn write_index(&mut self, blocks: &[Stored]) -> io::Result<()> {
        let page_slots = PAGE_BYTES / SLOT_BYTES;
        for (page, slots) in self.slots.chunks(page_slots).enumerate() {
            if self.is_index_stale || blocks.iter().any(|block| slot_of(block.height) / page_slots == page) {
                let bytes: Vec<u8> = slots.iter().flat_map(Slot::encode).collect();
                self.file.write((page * PAGE_BYTES) as u64, &bytes)?;
            }
        }
        self.is_index_stale = false;
        Ok(())
    }

    /// Returns the size of the file, in bytes.
    pub const fn bytes(&self) -> u64 {
        self.file_bytes
    }

    /// Cuts off the unused end of the file.
    pub fn close(self) -> io::Result<()> {
        self.file.set_len(self.page + self.tail.len() as u64)
    }
}

/// Returns whether the disk can read the whole index.
pub(crate) fn is_index_readable(file: &dyn StorageBackend) -> bool {
    index_pages(file).is_ok_and(|pages| pages.iter().all(Result::is_ok))
}

/// Reads the slots of each page of the index that the file has.
fn index_pages(file: &dyn StorageBackend) -> io::Result<Vec<io::Result<Vec<Slot>>>> {
    let bytes = file.len()?.min(INDEX_BYTES as u64) as usize;
    let page = |at: usize| read_at(file, at as u64, PAGE_BYTES.min(bytes - at)).map(|page| slots_of(&page));
    Ok((0..bytes).step_by(PAGE_BYTES).map(page).collect())
}

fn slots_of(bytes: &[u8]) -> Vec<Slot> {
    bytes.chunks(SLOT_BYTES).filter_map(Slot::decode).collect()
}
