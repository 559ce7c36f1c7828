//! Parses the pages of a redb file, as its `docs/design.md` describes version 3 of the format.
//!
//! Every page is named by a pointer with its checksum: in the file's header, in the list of tables,
//! or in the branch page above it.

use redb::StorageBackend;
use std::ops::Range;
use twox_hash::XxHash3_128;

/// Size of the smallest page, and of the file's header, in bytes.
pub const PAGE_BYTES: u64 = 4_096;
/// Size of a region, the unit in which pages are numbered, in bytes.
const REGION_BYTES: u64 = PAGE_BYTES << 20;

const LEAF: u8 = 1;
const BRANCH: u8 = 2;

/// The row format of a tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    /// Width of a key in bytes, if it is fixed.
    key: Option<usize>,
    /// Width of a value in bytes, if it is fixed.
    value: Option<usize>,
    /// Whether the rows describe tables.
    lists_tables: bool,
}

/// The place and the expected content of a page.
#[derive(Clone, Copy, Debug)]
pub struct Pointer {
    pub offset: u64,
    pub bytes: u64,
    pub checksum: u128,
    pub shape: Shape,
}

impl Pointer {
    fn new(number: u64, checksum: u128, shape: Shape) -> Self {
        let order = number >> 59;
        let region = (number >> 20) & 0xf_ffff;
        let bytes = PAGE_BYTES << order;
        let offset = PAGE_BYTES + region * REGION_BYTES + (number & (0xf_ffff >> order)) * bytes;
        Self { offset, bytes, checksum, shape }
    }

    /// Returns the root of a tree, given as a page number and a checksum at `at`.
    fn root(bytes: &[u8], at: usize, shape: Shape) -> Option<Self> {
        Some(Self::new(u64::from_le_bytes(field(bytes, at)?), u128::from_le_bytes(field(bytes, at + 8)?), shape))
    }

    /// Returns the two lists of tables that a slot of the header names.
    pub(crate) fn of_slot(slot: &[u8]) -> [Option<Self>; 2] {
        let shape = Shape { key: None, value: None, lists_tables: true };
        [(1, 8), (2, 40)].map(|(flag, root)| if is_set(slot, flag) { Self::root(slot, root, shape) } else { None })
    }

    /// Reads the page into `buffer`. Returns `None` if it is unreadable or has other content.
    pub fn read<'a>(self, disk: &dyn StorageBackend, buffer: &'a mut Vec<u8>) -> Option<Page<'a>> {
        // A pointer from a damaged header can claim any size, so bound it before allocating the buffer.
        if self.bytes > PAGE_BYTES && self.bytes > disk.len().ok()?.saturating_sub(self.offset).min(REGION_BYTES) {
            return None;
        }
        buffer.resize(usize::try_from(self.bytes).ok()?, 0);
        disk.read(self.offset, buffer).ok()?;
        Some(Page { bytes: buffer, shape: self.shape }).filter(|page| page.checksum() == Some(self.checksum))
    }

    /// Returns the root of the table that a row of a list of tables describes, unless it is empty.
    pub(crate) fn of_table(row: &[u8]) -> Option<Self> {
        let width = |at| if is_set(row, at) { number(row, at + 1) } else { None };
        let shape = Shape { key: width(42), value: width(47), lists_tables: false };
        if is_set(row, 9) { Self::root(row, 10, shape) } else { None }
    }
}

/// The bytes of a page, which may be damaged.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    pub bytes: &'a [u8],
    pub shape: Shape,
}

impl<'a> Page<'a> {
    /// Returns the checksum of the used bytes, or `None` if they do not form a page.
    pub fn checksum(self) -> Option<u128> {
        let last = self.count().checked_sub(1)?;
        let end = match *self.bytes.first()? {
            LEAF => self.value(last)?.end,
            BRANCH => {
                let keys = 8 + (last + 2) * 24;
                self.shape
                    .key
                    .map_or_else(|| number(self.bytes, keys + 4 * last), |key| Some(keys + key * (last + 1)))?
            }
            _ => return None,
        };
        Some(checksum(self.bytes.get(..end)?))
    }

    /// Returns the pages below a branch.
    pub fn children(self) -> impl Iterator<Item = Pointer> {
        let count = if self.bytes.first() == Some(&BRANCH) { self.count() + 1 } else { 0 };
        (0..count).filter_map(move |at| {
            let checksum = u128::from_le_bytes(field(self.bytes, 8 + 16 * at)?);
            Some(Pointer::new(u64::from_le_bytes(field(self.bytes, 8 + 16 * count + 8 * at)?), checksum, self.shape))
        })
    }

    /// Returns the page below a branch that would hold `key`. The table's keys must be `u64`.
    pub(crate) fn child_for(self, key: u64) -> Option<Pointer> {
        let keys = 8 + 24 * (self.count() + 1);
        let is_below = |at: &usize| field(self.bytes, keys + 8 * at).map(u64::from_le_bytes) < Some(key);
        self.children().nth((0..self.count()).take_while(is_below).count())
    }

    /// Returns all pages that this one names: those below a branch, or the roots of tables.
    pub(crate) fn pointers(self) -> impl Iterator<Item = Pointer> {
        let tables = self.rows().take_while(move |_| self.shape.lists_tables);
        self.children().chain(tables.filter_map(|(_, row)| Pointer::of_table(row)))
    }

    /// Returns the keys and values of a leaf.
    pub fn rows(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let count = if self.bytes.first() == Some(&LEAF) { self.count() } else { 0 };
        (0..count).filter_map(move |row| Some((self.bytes.get(self.key(row)?)?, self.bytes.get(self.value(row)?)?)))
    }

    /// Returns the number of keys.
    fn count(self) -> usize {
        field(self.bytes, 2).map_or(0, |count| usize::from(u16::from_le_bytes(count)))
    }

    /// Returns the size of the list of ends that a column of variable width has.
    fn ends_bytes(self, width: Option<usize>) -> usize {
        if width.is_some() { 0 } else { 4 * self.count() }
    }

    fn key(self, row: usize) -> Option<Range<usize>> {
        let start = 4 + self.ends_bytes(self.shape.key) + self.ends_bytes(self.shape.value);
        self.cell(row, self.shape.key, 4, start)
    }

    fn value(self, row: usize) -> Option<Range<usize>> {
        let start = self.key(self.count().checked_sub(1)?)?.end;
        self.cell(row, self.shape.value, 4 + self.ends_bytes(self.shape.key), start)
    }

    /// Locates a cell of the column that begins at `start` and has its list of ends at `ends`.
    fn cell(self, row: usize, width: Option<usize>, ends: usize, start: usize) -> Option<Range<usize>> {
        let end = |row: usize| match width {
            Some(width) => Some(start + width * (row + 1)),
            None => number(self.bytes, ends + 4 * row),
        };
        Some(row.checked_sub(1).map_or(Some(start), end)?..end(row)?)
    }
}

/// Returns redb's checksum of some bytes.
pub fn checksum(bytes: &[u8]) -> u128 {
    XxHash3_128::oneshot(bytes)
}

/// Returns the `N` bytes at an offset.
pub fn field<const N: usize>(bytes: &[u8], at: usize) -> Option<[u8; N]> {
    bytes.get(at..)?.first_chunk().copied()
}

fn number(bytes: &[u8], at: usize) -> Option<usize> {
    usize::try_from(u32::from_le_bytes(field(bytes, at)?)).ok()
}

fn is_set(bytes: &[u8], at: usize) -> bool {
    bytes.get(at).is_some_and(|flag| *flag != 0)
}
