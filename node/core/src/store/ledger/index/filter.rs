//! A blocked Bloom filter, which spares a search the runs that lack a key.
//!
//! It holds the *subject* of each key, which is its first 20 bytes: an owner, or most of a hash. So it also serves the
//! range of one owner's rows.

use twox_hash::XxHash3_128;

const SUBJECT_BYTES: usize = 20;
const SEED_BYTES: usize = 8;
/// Size of the part in which a subject has all its bits, in bytes. It is a line of the processor's cache.
const BLOCK_BYTES: usize = 64;
/// Minimum number of bits for each row. About one in a hundred absent subjects then passes.
const BITS_PER_ROW: u64 = 10;

/// The subjects of a run, as they are stored: a seed, and then the blocks.
pub(super) struct Filter(Vec<u8>);

/// Returns the part of a key that filters hold.
#[inline]
pub(super) fn subject(key: &[u8]) -> &[u8] {
    key.get(..SUBJECT_BYTES).unwrap_or(key)
}

impl Filter {
    /// Returns an empty filter. Whoever chose the keys must not have known the `seed`, or could have made them fill it.
    pub(super) fn new(rows: u64, seed: u64) -> Self {
        // redb rounds the size of a value up to a power of two. One block less leaves room for the seed and its header.
        let page_bytes = ((rows * BITS_PER_ROW / 8) as usize + 2 * BLOCK_BYTES).next_power_of_two();
        let mut bytes = seed.to_le_bytes().to_vec();
        bytes.resize(SEED_BYTES + page_bytes - BLOCK_BYTES, 0);
        Self(bytes)
    }

    pub(super) fn parse(bytes: &[u8]) -> Result<Self, redb::Error> {
        if bytes.len() < BLOCK_BYTES || bytes.len() % BLOCK_BYTES != SEED_BYTES {
            return Err(redb::Error::Corrupted("a filter is malformed".to_owned()));
        }
        Ok(Self(bytes.to_vec()))
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.0
    }

    pub(super) fn insert(&mut self, key: &[u8]) {
        for (at, bit) in self.bits(key) {
            self.0.get_mut(at).into_iter().for_each(|byte| *byte |= bit);
        }
    }

    /// Returns `false` only if no inserted key has the subject of this one.
    pub(super) fn may_have(&self, key: &[u8]) -> bool {
        self.bits(key).into_iter().all(|(at, bit)| self.0.get(at).is_none_or(|byte| byte & bit != 0))
    }

    /// Returns the positions and masks of a key's bits: one in each eighth of its block.
    fn bits(&self, key: &[u8]) -> [(usize, u8); 8] {
        let seed = self.0.first_chunk().map_or(0, |seed| u64::from_le_bytes(*seed));
        let hash = XxHash3_128::oneshot_with_seed(seed, subject(key));
        let blocks = (self.0.len() / BLOCK_BYTES) as u128;
        let start = SEED_BYTES + BLOCK_BYTES * (((hash >> 64) * blocks) >> 64) as usize;
        std::array::from_fn(|word| {
            let bit = (hash as u64 >> (6 * word)) % 64;
            (start + 8 * word + (bit / 8) as usize, 1 << (bit % 8))
        })
    }
}
