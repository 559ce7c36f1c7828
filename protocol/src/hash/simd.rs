//! BLAKE3 for many short inputs or much output, eight blocks at a time.
//!
//! The `blake3` crate fills the lanes of a vector with the chunks of one long input. A node has other work: Merkle
//! trees over votes and txids, whose nodes are one block each (`SPEC.md` H-3), and 32 blocks of extended output for
//! each coin that is created or spent (H-4). Without AVX-512 the crate computes those one after the other, which
//! took 7 % of a busy node's time. Here each lane computes one block.
//!
//! The names are those of the BLAKE3 specification. Tests compare every length with the crate.
//!
//! Only code that is inlined into `dispatch!` may use the detected instructions, hence the `inline(always)`.

use super::{Domain, hash_of};
use crate::codec::{Encode, append};
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u32x8};

/// The lengths of input that [`extend`] takes. Longer input has several chunks, and needs a tree.
pub(super) const EXTENDED_INPUT_BYTES: RangeInclusive<usize> = 1..=1_024;
const BLOCK_BYTES: usize = 64;
/// Number of blocks that are computed together.
const LANES: usize = 8;

const IV: [u32; 4] = [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a];
const CHUNK_START: u32 = 1;
const CHUNK_END: u32 = 1 << 1;
const ROOT: u32 = 1 << 3;
const DERIVE_KEY_MATERIAL: u32 = 1 << 6;
/// The order in which each round reads the words of a block.
const SCHEDULE: [[u8; 16]; 7] = [
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15],
    [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8],
    [3, 4, 10, 12, 13, 2, 7, 14, 6, 5, 9, 0, 11, 15, 8, 1],
    [10, 7, 12, 9, 14, 3, 13, 15, 4, 0, 11, 2, 5, 8, 1, 6],
    [12, 13, 9, 11, 15, 10, 14, 8, 7, 2, 5, 3, 0, 1, 6, 4],
    [9, 14, 11, 5, 8, 12, 15, 1, 13, 3, 0, 10, 2, 6, 4, 7],
    [11, 15, 5, 0, 1, 9, 8, 6, 14, 10, 2, 12, 3, 4, 7, 13],
];

/// The same word of eight blocks.
type Word<S> = u32x8<S>;

/// The inputs of the compression function, except the counter.
struct Node<S: Simd> {
    chaining_value: [Word<S>; 8],
    block: [Word<S>; 16],
    block_len: usize,
    flags: u32,
}

/// Returns [`hash_of`] each value.
pub(super) fn hash_each<T: Encode>(domain: Domain, values: &[T]) -> Vec<[u8; 32]> {
    let mut hashes = Vec::with_capacity(values.len());
    let mut encoded = Vec::new();
    for values in values.chunks(LANES) {
        // Eight lanes take as long as three single hashes.
        match (values.len() >= 3).then(|| blocks(values, &mut encoded)).flatten() {
            Some((blocks, length)) => hashes.extend(hash_lanes(domain, &blocks, length).into_iter().take(values.len())),
            None => hashes.extend(values.iter().map(|value| hash_of(domain, value))),
        }
    }
    hashes
}

/// Runs [`hash_blocks`] with the best instructions. It is not generic, since each copy of it takes seconds to compile.
#[inline(never)]
fn hash_lanes(domain: Domain, blocks: &[[u8; BLOCK_BYTES]; LANES], length: usize) -> [[u8; 32]; LANES] {
    dispatch!(Level::new(), simd => hash_blocks(simd, domain, blocks, length))
}

/// Encodes each value into a block, and returns their length. Returns `None` unless they fit and are equally long.
fn blocks<T: Encode>(values: &[T], encoded: &mut Vec<u8>) -> Option<([[u8; BLOCK_BYTES]; LANES], usize)> {
    let mut blocks = [[0; BLOCK_BYTES]; LANES];
    let mut length = None;
    for (block, value) in blocks.iter_mut().zip(values) {
        encoded.clear();
        append(value, encoded);
        if *length.get_or_insert(encoded.len()) != encoded.len() {
            return None;
        }
        block.get_mut(..encoded.len())?.copy_from_slice(encoded);
    }
    Some((blocks, length?))
}

/// Writes the same bytes as [`DomainHasher::fill`](super::DomainHasher::fill) after `input`.
pub(super) fn extend(domain: Domain, input: &[u8], output: &mut [u8; 2_048]) {
    dispatch!(Level::new(), simd => extend_with(simd, domain, input, output));
}

/// Returns the hashes of eight inputs of `length` bytes each, which are padded with zeros.
#[inline(always)]
fn hash_blocks<S: Simd>(
    simd: S,
    domain: Domain,
    blocks: &[[u8; BLOCK_BYTES]; LANES],
    length: usize,
) -> [[u8; 32]; LANES] {
    let mut halves = [[Word::splat(simd, 0); LANES]; 2];
    for (lane, block) in blocks.iter().enumerate() {
        for (half, bytes) in halves.iter_mut().zip(block.as_chunks::<32>().0) {
            if let Some(row) = half.get_mut(lane) {
                *row = Word::from_slice(simd, &words::<LANES>(bytes));
            }
        }
    }
    let mut block = [Word::splat(simd, 0); 16];
    for (words, half) in block.as_chunks_mut().0.iter_mut().zip(halves) {
        *words = transposed(half);
    }
    let flags = DERIVE_KEY_MATERIAL | CHUNK_START | CHUNK_END | ROOT;
    let node = Node { chaining_value: splat(simd, domain.context_key()), block, block_len: length, flags };
    let [hash, _] = compress(simd, &node, Word::splat(simd, 0));
    let mut hashes = [[0; 32]; LANES];
    for (bytes, words) in hashes.iter_mut().zip(transposed(hash)) {
        store(words, bytes);
    }
    hashes
}

#[inline(always)]
fn extend_with<S: Simd>(simd: S, domain: Domain, input: &[u8], output: &mut [u8; 2_048]) {
    let (earlier, last) = input.split_at((input.len() - 1) / BLOCK_BYTES * BLOCK_BYTES);
    let mut chaining_value = splat(simd, domain.context_key());
    let mut flags = DERIVE_KEY_MATERIAL | CHUNK_START;
    for block in earlier.chunks(BLOCK_BYTES) {
        let node = Node { chaining_value, block: splat(simd, block), block_len: BLOCK_BYTES, flags };
        [chaining_value, _] = compress(simd, &node, Word::splat(simd, 0));
        flags = DERIVE_KEY_MATERIAL;
    }
    // The blocks of output differ only in the counter.
    let root =
        Node { chaining_value, block: splat(simd, last), block_len: last.len(), flags: flags | CHUNK_END | ROOT };
    let mut counters = Word::from_slice(simd, &[0, 1, 2, 3, 4, 5, 6, 7]);
    let (halves, _) = output.as_chunks_mut::<32>();
    for blocks in halves.as_chunks_mut::<2>().0.as_chunks_mut::<LANES>().0 {
        let [low, high] = compress(simd, &root, counters);
        for (([first, second], low), high) in blocks.iter_mut().zip(transposed(low)).zip(transposed(high)) {
            store(low, first);
            store(high, second);
        }
        counters += LANES as u32;
    }
}

/// Returns both halves of the 16 words of output.
#[inline(always)]
#[expect(clippy::indexing_slicing, reason = "the index is a remainder of the length")]
fn compress<S: Simd>(simd: S, node: &Node<S>, counters: Word<S>) -> [[Word<S>; 8]; 2] {
    let h = &node.chaining_value;
    let [mut v0, mut v1, mut v2, mut v3, mut v4, mut v5, mut v6, mut v7] = *h;
    let (mut v8, mut v9) = (Word::splat(simd, IV[0]), Word::splat(simd, IV[1]));
    let (mut v10, mut v11) = (Word::splat(simd, IV[2]), Word::splat(simd, IV[3]));
    let (mut v12, mut v13) = (counters, Word::splat(simd, 0));
    let (mut v14, mut v15) = (Word::splat(simd, node.block_len as u32), Word::splat(simd, node.flags));
    let m = |word: u8| &node.block[usize::from(word % 16)];
    for order in &SCHEDULE {
        mix([&mut v0, &mut v4, &mut v8, &mut v12], m(order[0]), m(order[1]));
        mix([&mut v1, &mut v5, &mut v9, &mut v13], m(order[2]), m(order[3]));
        mix([&mut v2, &mut v6, &mut v10, &mut v14], m(order[4]), m(order[5]));
        mix([&mut v3, &mut v7, &mut v11, &mut v15], m(order[6]), m(order[7]));
        mix([&mut v0, &mut v5, &mut v10, &mut v15], m(order[8]), m(order[9]));
        mix([&mut v1, &mut v6, &mut v11, &mut v12], m(order[10]), m(order[11]));
        mix([&mut v2, &mut v7, &mut v8, &mut v13], m(order[12]), m(order[13]));
        mix([&mut v3, &mut v4, &mut v9, &mut v14], m(order[14]), m(order[15]));
    }
    [
        [v0 ^ v8, v1 ^ v9, v2 ^ v10, v3 ^ v11, v4 ^ v12, v5 ^ v13, v6 ^ v14, v7 ^ v15],
        [v8 ^ h[0], v9 ^ h[1], v10 ^ h[2], v11 ^ h[3], v12 ^ h[4], v13 ^ h[5], v14 ^ h[6], v15 ^ h[7]],
    ]
}

/// The function G.
#[inline(always)]
fn mix<S: Simd>([a, b, c, d]: [&mut Word<S>; 4], x: &Word<S>, y: &Word<S>) {
    *a = *a + *x + *b;
    *d = rotated(*d ^ *a, 16);
    *c += *d;
    *b = rotated(*b ^ *c, 12);
    *a = *a + *y + *b;
    *d = rotated(*d ^ *a, 8);
    *c += *d;
    *b = rotated(*b ^ *c, 7);
}

/// Rotates each lane to the right.
#[inline(always)]
fn rotated<S: Simd>(word: Word<S>, bits: u32) -> Word<S> {
    (word >> bits) | (word << (32 - bits))
}

/// Turns the same eight words of eight blocks from one vector per word into one per block, or back.
#[inline(always)]
fn transposed<S: Simd>(mut rows: [u32x8<S>; LANES]) -> [u32x8<S>; LANES] {
    // Three perfect shuffles transpose a matrix of 2^3 rows.
    for _ in 0..3 {
        let [a, b, c, d, e, f, g, h] = rows;
        let ((a, e), (b, f), (c, g), (d, h)) = (a.interleave(e), b.interleave(f), c.interleave(g), d.interleave(h));
        rows = [a, e, b, f, c, g, d, h];
    }
    rows
}

/// Returns each word of `bytes` in all lanes.
#[inline(always)]
fn splat<S: Simd, const N: usize>(simd: S, bytes: &[u8]) -> [Word<S>; N] {
    let mut vectors = [Word::splat(simd, 0); N];
    for (vector, word) in vectors.iter_mut().zip(words::<N>(bytes)) {
        *vector = Word::splat(simd, word);
    }
    vectors
}

#[inline(always)]
fn store<S: Simd>(words: u32x8<S>, bytes: &mut [u8; 32]) {
    bytes.copy_from_slice(<[u32; LANES]>::from(words).map(u32::to_le_bytes).as_flattened());
}

/// Reads little-endian words, and pads them with zeros.
#[inline(always)]
fn words<const N: usize>(bytes: &[u8]) -> [u32; N] {
    let mut padded = [[0; 4]; N];
    padded.as_flattened_mut().split_at_mut(bytes.len()).0.copy_from_slice(bytes);
    padded.map(u32::from_le_bytes)
}

/// Validators with other processors must agree, so the oldest instructions are tested beside the newest.
#[cfg(test)]
mod tests {
    use super::super::{DomainHasher, hash_bytes, hash_extended};
    use super::*;

    fn bytes(count: usize) -> Vec<u8> {
        (1..251).cycle().take(count).collect()
    }

    #[test]
    fn every_length_gives_the_extended_output_of_blake3_h_4() {
        for length in 0..EXTENDED_INPUT_BYTES.end() + 3 {
            let input = bytes(length);
            let [mut expected, mut newest, mut oldest] = [[0; 2_048]; 3];
            DomainHasher::new(Domain::Utxo).update(&input).fill(&mut expected);
            hash_extended(Domain::Utxo, &input, &mut newest);
            assert_eq!(newest, expected, "{length} bytes");
            if EXTENDED_INPUT_BYTES.contains(&length) {
                dispatch!(Level::baseline(), simd => extend_with(simd, Domain::Utxo, &input, &mut oldest));
                assert_eq!(oldest, expected, "{length} bytes");
            }
        }
    }

    #[test]
    fn each_lane_gives_the_hash_of_blake3_for_every_length_h_3() {
        for length in 1..=BLOCK_BYTES {
            let inputs = bytes(LANES * length);
            let mut blocks = [[0; BLOCK_BYTES]; LANES];
            blocks.iter_mut().zip(inputs.chunks(length)).for_each(|(to, from)| to[..length].copy_from_slice(from));
            let expected = blocks.map(|block| hash_bytes(Domain::VoteLeaf, &block[..length]));
            let newest = dispatch!(Level::new(), simd => hash_blocks(simd, Domain::VoteLeaf, &blocks, length));
            assert_eq!(newest, expected, "{length} bytes");
            let oldest = dispatch!(Level::baseline(), simd => hash_blocks(simd, Domain::VoteLeaf, &blocks, length));
            assert_eq!(oldest, expected, "{length} bytes");
        }
    }

    #[test]
    fn values_of_any_number_and_lengths_get_their_own_hashes_h_3() {
        for lengths in [[32, 32], [63, 63], [64, 64], [32, 33], [0, 200]] {
            for count in 0..=2 * LANES + 1 {
                let value = |at: usize| bytes(at + lengths[at / 5 % 2]).split_off(at);
                let values: Vec<Vec<u8>> = (0..count).map(value).collect();
                let expected: Vec<_> = values.iter().map(|value| hash_of(Domain::MerkleLeaf, value)).collect();
                assert_eq!(hash_each(Domain::MerkleLeaf, &values), expected, "{count} of {lengths:?} bytes");
            }
        }
    }
}
