//! Adjacent rows as one value of redb, which then spends its work on a page and not on each row.
//!
//! ```text
//! count, 2 LE │ keys │ end of each value but the last, 2 LE │ values
//! ```

use super::batch::{Batch, order};
use std::ops::{Bound, Range};

/// Size of a chunk and its key that fills one page of redb, in bytes.
const PAGE_ROOM_BYTES: usize = 4_096 - 8;
/// Size of the count, and of the end of a value, in bytes.
const NUMBER_BYTES: usize = 2;

/// Rows in ascending order of their keys.
#[derive(Clone, Copy)]
pub(super) struct Chunk<'a, const N: usize> {
    /// The key under which it is stored. No row is above it, and all rows of later chunks are.
    pub(super) limit: &'a [u8; N],
    pub(super) keys: &'a [[u8; N]],
    ends: &'a [[u8; NUMBER_BYTES]],
    values: &'a [u8],
}

impl<'a, const N: usize> Chunk<'a, N> {
    /// Returns the row of a plain table as a chunk.
    pub(super) const fn single(key: &'a [u8; N], value: &'a [u8]) -> Self {
        Self { limit: key, keys: std::slice::from_ref(key), ends: &[], values: value }
    }

    pub(super) fn parse(limit: &'a [u8; N], bytes: &'a [u8]) -> Result<Self, redb::Error> {
        let parsed = bytes.split_first_chunk().and_then(|(count, rest)| {
            let count = usize::from(u16::from_le_bytes(*count));
            let (keys, rest) = rest.split_at_checked(count * N)?;
            let (ends, values) = rest.split_at_checked(count.checked_sub(1)? * NUMBER_BYTES)?;
            Some(Self { limit, keys: keys.as_chunks().0, ends: ends.as_chunks().0, values })
        });
        parsed.ok_or_else(malformed)
    }

    #[inline]
    pub(super) fn row(&self, at: usize) -> Result<(&'a [u8; N], &'a [u8]), redb::Error> {
        let end = |at: usize| self.ends.get(at).map_or(self.values.len(), |end| u16::from_le_bytes(*end).into());
        let value = self.values.get(at.checked_sub(1).map_or(0, end)..end(at));
        self.keys.get(at).zip(value).ok_or_else(malformed)
    }

    /// Returns the positions of the rows between two bounds.
    pub(super) fn within(&self, start: Bound<&[u8; N]>, end: Bound<&[u8; N]>) -> Range<usize> {
        let below = |key| self.keys.partition_point(|other| order(other, key).is_lt());
        let up_to = |key| self.keys.partition_point(|other| order(other, key).is_le());
        let first = match start {
            Bound::Included(key) => below(key),
            Bound::Excluded(key) => up_to(key),
            Bound::Unbounded => 0,
        };
        first..match end {
            Bound::Included(key) => up_to(key),
            Bound::Excluded(key) => below(key),
            Bound::Unbounded => self.keys.len(),
        }
    }
}

fn malformed() -> redb::Error {
    redb::Error::Corrupted("a chunk of rows is malformed".to_owned())
}

/// Divides rows that are in order, each with a value far below a page, into chunks that fill their pages.
pub(super) fn divide<const N: usize>(batch: &Batch<N>) -> Vec<Range<usize>> {
    let mut chunks = Vec::new();
    let mut first = 0;
    let mut bytes = N;
    for (at, (_, value)) in batch.rows(0..batch.len()).enumerate() {
        let row_bytes = N + NUMBER_BYTES + value.len();
        if bytes + row_bytes > PAGE_ROOM_BYTES {
            chunks.push(first..at);
            first = at;
            bytes = N;
        }
        bytes += row_bytes;
    }
    chunks.push(first..batch.len());
    chunks
}

/// Replaces `bytes` by some rows as one chunk, and returns their last key, unless there are none.
pub(super) fn encode<'a, const N: usize>(
    batch: &'a Batch<N>,
    positions: Range<usize>,
    bytes: &mut Vec<u8>,
) -> Option<&'a [u8; N]> {
    let count = positions.len();
    let last = batch.key(positions.clone().next_back()?)?;
    let number = |number: usize| match u16::try_from(number) {
        Ok(number) => number.to_le_bytes(),
        Err(_) => unreachable!("a chunk is no longer than a page"),
    };
    let rows = batch.rows(positions);
    bytes.clear();
    bytes.extend(number(count));
    rows.clone().for_each(|(key, _)| bytes.extend_from_slice(key));
    let mut end = 0;
    for (_, value) in rows.clone().take(count - 1) {
        end += value.len();
        bytes.extend(number(end));
    }
    rows.for_each(|(_, value)| bytes.extend_from_slice(value));
    Some(last)
}
