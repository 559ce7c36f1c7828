//! The incremental hash of the UTXO set (`SPEC.md` H-4): 256 multiset hashes, LtHash16 over BLAKE3.
//!
//! The construction and its parameters (1,024 lanes of 16 bits, more than 200 bits of security) are
//! those of Lewi, Kim, Maykov and Weis, "Securing Update Propagation with Homomorphic Hashing"
//! (2019), with BLAKE3's extended output instead of BLAKE2's.

use crate::codec::{Decode, Encode, append};
use crate::hash::{Domain, Hash, hash_bytes, hash_extended, hash_of};
use crate::transaction::{OutPoint, Utxo};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// 1,024 little-endian sums modulo 2^16. They depend only on the entries in the set, not on the
/// order of insertions and removals.
type Sums = [u8; 2_048];

/// The sums of a part without entries.
const EMPTY: Sums = [0; _];

/// The hash of a UTXO set, in 256 parts by the first byte of the outpoint. Defaults to the empty
/// set.
///
/// Clones share their parts, which take 2 kB each and half a megabyte in total.
#[derive(Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct UtxoSetHash(Arc<BTreeMap<u8, Part>>);

/// The hash of a part that is not empty.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
struct Part {
    sums: Arc<Sums>,
    /// Hash of the sums, kept because most blocks change few parts.
    hash: Hash,
}

impl UtxoSetHash {
    /// Returns the hash after adding `created` and removing `spent`. The result is meaningful only
    /// if the set contains all of `spent` and none of `created`.
    #[must_use]
    pub fn after(&self, created: &[(OutPoint, Utxo)], spent: &[(OutPoint, Utxo)]) -> Self {
        let added = created.iter().map(|entry| (entry, 1));
        let removed = spent.iter().map(|entry| (entry, u16::MAX)); // -1 modulo 2^16
        // Finishing one part after the other keeps its sums in the processor's cache.
        let mut changes: Vec<_> = added.chain(removed).map(|(entry, factor)| (part_of(entry), entry, factor)).collect();
        changes.sort_unstable_by_key(|(first, ..)| *first);
        let mut parts = BTreeMap::clone(&self.0);
        let mut encoded = Vec::new();
        let mut element = EMPTY;
        for changes in changes.chunk_by(|(one, ..), (other, ..)| one == other) {
            let Some(&(first, ..)) = changes.first() else { continue };
            let mut sums = parts.get(&first).map_or(EMPTY, |part| *part.sums);
            for (_, entry, factor) in changes {
                encoded.clear();
                append(entry, &mut encoded);
                hash_extended(Domain::Utxo, &encoded, &mut element);
                add(&mut sums, &element, *factor);
            }
            if sums == EMPTY {
                parts.remove(&first);
            } else {
                let hash = Hash(hash_bytes(Domain::UtxoPart, &sums));
                parts.insert(first, Part { sums: Arc::new(sums), hash });
            }
        }
        Self(Arc::new(parts))
    }

    /// Returns the hash of each part, which allows parts to be verified independently.
    #[must_use]
    pub fn parts(&self) -> [Hash; 256] {
        let mut hashes = [Hash([0; 32]); 256];
        for (first, hash) in (0..=u8::MAX).zip(&mut hashes) {
            if let Some(part) = self.0.get(&first) {
                *hash = part.hash;
            }
        }
        hashes
    }

    /// Returns this hash combined with `other`, which must cover different parts.
    #[must_use]
    pub fn joined(&self, other: &Self) -> Self {
        let mut parts = BTreeMap::clone(&self.0);
        parts.extend(other.0.iter().map(|(first, part)| (*first, part.clone())));
        Self(Arc::new(parts))
    }

    /// Returns the commitment to all parts, as stored in headers (H-4).
    #[must_use]
    pub fn commitment(&self) -> Hash {
        Hash(hash_of(Domain::UtxoSet, &self.parts()))
    }
}

/// Prints only the commitment, since the sums take up to half a megabyte.
impl core::fmt::Debug for UtxoSetHash {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_tuple("UtxoSetHash").field(&self.commitment()).finish()
    }
}

/// Uses the cached hash, which identifies the sums.
impl core::hash::Hash for Part {
    fn hash<H: core::hash::Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

/// Returns the number of an entry's part.
const fn part_of((outpoint, _): &(OutPoint, Utxo)) -> u8 {
    let [first, ..] = outpoint.txid.0;
    first
}

/// Adds an entry's element to the sums of its part, `factor` times (H-4).
fn add(sums: &mut Sums, element: &Sums, factor: u16) {
    for (sum, lane) in sums.as_chunks_mut().0.iter_mut().zip(element.as_chunks().0) {
        let lane = u16::from_le_bytes(*lane).wrapping_mul(factor);
        *sum = u16::from_le_bytes(*sum).wrapping_add(lane).to_le_bytes();
    }
}
