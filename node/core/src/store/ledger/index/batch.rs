//! Rows in memory, and the order of their keys.

use std::cmp::Ordering;
use std::ops::Range;

/// Rows in memory, with their values in one buffer.
#[derive(Debug, Default)]
pub struct Batch<const N: usize> {
    /// Each key with the place of its value. Narrow numbers leave less to move in a sort.
    rows: Vec<([u8; N], Range<u32>)>,
    values: Vec<u8>,
}

impl<const N: usize> Batch<N> {
    /// Creates an empty batch with room for `rows` whose values have about `value_bytes` each.
    pub fn with_capacity(rows: usize, value_bytes: usize) -> Self {
        Self { rows: Vec::with_capacity(rows), values: Vec::with_capacity(rows * value_bytes) }
    }

    /// Adds a row, whose value is in redb's encoding.
    #[inline]
    pub fn push(&mut self, key: [u8; N], value: &[u8]) {
        let start = self.values.len();
        self.values.extend_from_slice(value);
        match (u32::try_from(start), u32::try_from(self.values.len())) {
            (Ok(start), Ok(end)) => self.rows.push((key, start..end)),
            _ => unreachable!("no batch has more than the rows of one checkpoint"),
        }
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    pub fn clear(&mut self) {
        self.rows.clear();
        self.values.clear();
    }

    /// Removes the first rows. Their values keep their memory.
    pub(super) fn remove_first(&mut self, count: usize) {
        self.rows.drain(..count);
    }

    pub fn sort(&mut self) {
        self.rows.sort_unstable_by(|(one, _), (other, _)| order(one, other));
    }

    /// Returns the value of a key. The rows must be in order.
    pub fn get(&self, key: &[u8; N]) -> Option<&[u8]> {
        let at = self.rows.binary_search_by(|(other, _)| order(other, key)).ok()?;
        self.row(at).map(|(_, value)| value)
    }

    pub(super) fn key(&self, at: usize) -> Option<&[u8; N]> {
        self.rows.get(at).map(|(key, _)| key)
    }

    #[inline]
    pub(super) fn row(&self, at: usize) -> Option<(&[u8; N], &[u8])> {
        let (key, place) = self.rows.get(at)?;
        Some((key, self.values.get(place.start as usize..place.end as usize)?))
    }

    /// Returns the rows at some positions.
    pub(super) fn rows(&self, positions: Range<usize>) -> impl Iterator<Item = (&[u8; N], &[u8])> + Clone {
        positions.map_while(|at| self.row(at))
    }
}

/// Returns the first bytes of a key as a number. Sorting compares these first, which nearly always
/// decides, and spares it a call of `memcmp` or a pointer into another block's memory.
#[inline]
pub fn prefix<const N: usize>(key: &[u8; N]) -> u64 {
    key.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// Compares two keys, by their [`prefix`] first.
#[inline]
pub fn order<const N: usize>(one: &[u8; N], other: &[u8; N]) -> Ordering {
    prefix(one).cmp(&prefix(other)).then_with(|| one.cmp(other))
}
