//! Group keys: money that `m` of `n` members must sign for (`SPEC.md` K-5, K-6).
//!
//! As in Bitcoin's pay-to-script-hash, an address commits to a condition, which only the spender reveals. The
//! commitment has the 32 bytes of a public key, and stands among a transaction's signers like any other. So bodies,
//! txids, addresses and receipts know nothing of groups. Only the list of signatures grows: in the place of one slot,
//! a group has an *entry* with its members and their signatures.
//!
//! ```text
//! signers:     | key  | group key of 2 of 3                       |
//! short list:  | sig  | zeros |
//! long list:   | sig  | A, B  | C, zeros | sig A | zeros | sig C  |
//! ```
//!
//! The short list is the only one that programs from before rule set 4 can decode. It is never valid for a group, since
//! nobody knows a secret for a hash.
//!
//! # Invariants
//!
//! - The key states `n`, and an absent signature keeps its slot. So the txid fixes the length, and with it the fee.
//! - Members sign a digest of their own, which covers the group. Otherwise a signature that a member has given for its
//!   own coins, perhaps with a wallet that knows no groups, could be copied into an entry.
//! - Whether an entry is valid needs no chain state. It is part of the signature check, so the engine never sees a bad
//!   one, and cannot hold it against a txid.

use crate::codec::first_bytes;
use crate::keys::{PublicKey, Signature, SignatureCheck};
use alloc::vec::Vec;

/// Maximum number of members.
pub const MEMBERS_MAX: usize = 16;
/// The slot of a member that has not signed.
pub const ABSENT: Signature = Signature([0; 64]);
/// The first bytes of a group key.
pub(crate) const MARKER: [u8; 8] = *b"timegrp1";
/// A signature that is valid for no key, since its scalar is out of range (K-2).
const NEVER_VALID: Signature = Signature([0xff; 64]);

/// The numbers that a group key states.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold {
    /// Number of members that must sign.
    pub need: usize,
    /// Number of members.
    pub members: usize,
}

impl Threshold {
    /// Returns the numbers of a group key, or `None` for any other key (K-5).
    #[must_use]
    pub const fn of(key: &PublicKey) -> Option<Self> {
        match key.0.split_first_chunk() {
            Some((&MARKER, [need, members, ..])) => Self::new(*need as usize, *members as usize),
            _ => None,
        }
    }

    const fn new(need: usize, members: usize) -> Option<Self> {
        if 1 <= need && need <= members && 2 <= members && members <= MEMBERS_MAX {
            Some(Self { need, members })
        } else {
            None
        }
    }
}

impl core::fmt::Display for Threshold {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "{} of {}", self.need, self.members)
    }
}

/// The members of a group, and the number of them that must sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    need: usize,
    members: Vec<PublicKey>,
}

impl Group {
    /// Returns the group, unless its numbers are out of range, its members do not ascend strictly, or one has small
    /// order. Anybody can sign for such a member, so it would lower the threshold (K-5).
    #[must_use]
    pub fn new(need: usize, members: Vec<PublicKey>) -> Option<Self> {
        Threshold::new(need, members.len())?;
        let is_sound = members.is_sorted_by(|left, right| left < right) && !members.iter().any(has_small_order);
        is_sound.then_some(Self { need, members })
    }

    /// Returns the key that commits to the group.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        // Both are at most `MEMBERS_MAX`.
        let numbers = [self.need, self.members.len()].map(|number| u8::try_from(number).unwrap_or_default());
        let mut hashed = Vec::from(numbers);
        hashed.extend(self.members.iter().flat_map(|member| member.0));
        let hash = blake3::derive_key("timecoin 1 group", &hashed);
        PublicKey(first_bytes(MARKER.into_iter().chain(numbers).chain(hash)))
    }

    /// Returns the group's numbers.
    #[must_use]
    pub const fn threshold(&self) -> Threshold {
        Threshold { need: self.need, members: self.members.len() }
    }

    /// Returns the members, in ascending order.
    #[must_use]
    pub fn members(&self) -> &[PublicKey] {
        &self.members
    }
}

/// A group with the signatures of some of its members, which are not verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    group: Group,
    /// One slot for each member.
    signatures: Vec<Signature>,
}

impl Entry {
    /// Returns the entry with the signature that `signature_of` gives for each member, or [`ABSENT`].
    pub fn new(group: Group, signature_of: impl FnMut(&PublicKey) -> Signature) -> Self {
        let signatures = group.members.iter().map(signature_of).collect();
        Self { group, signatures }
    }

    /// Reads the slots of a signer. Returns `None` unless they name the very group that `key` commits to (K-6).
    #[must_use]
    pub fn read(key: &PublicKey, slots: &[Signature]) -> Option<Self> {
        let threshold = Threshold::of(key)?;
        let (pairs, signatures) = slots.split_at_checked(threshold.members.div_ceil(2))?;
        let mut halves = pairs.iter().flat_map(|pair| pair.0.as_chunks::<32>().0).map(|half| PublicKey(*half));
        let group = Group::new(threshold.need, halves.by_ref().take(threshold.members).collect())?;
        let is_padded = halves.all(|padding| padding.0 == [0; 32]);
        let is_sound = is_padded && signatures.len() == threshold.members && group.key() == *key;
        is_sound.then(|| Self { group, signatures: signatures.to_vec() })
    }

    /// Returns the slots that stand for the entry in a transaction.
    #[must_use]
    pub fn slots(&self) -> Vec<Signature> {
        let pack = |pair: &[PublicKey]| Signature(first_bytes(pair.iter().flat_map(|member| member.0)));
        self.group.members.chunks(2).map(pack).chain(self.signatures.iter().copied()).collect()
    }

    /// Returns the group.
    #[must_use]
    pub const fn group(&self) -> &Group {
        &self.group
    }

    /// Returns the members whose signatures are present, with those.
    pub fn signed(&self) -> impl Iterator<Item = (PublicKey, Signature)> {
        let pairs = self.group.members.iter().copied().zip(self.signatures.iter().copied());
        pairs.filter(|(_, signature)| *signature != ABSENT)
    }

    /// Returns the signature of a member, if it is present.
    #[must_use]
    pub fn signature_of(&self, member: &PublicKey) -> Option<Signature> {
        self.signed().find(|(key, _)| key == member).map(|(_, signature)| signature)
    }

    /// Returns whether as many signatures are present as the group needs.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.signed().count() >= self.group.need
    }
}

/// Returns the digest that the members of the group with this key sign, where an ordinary signer signs `spend` (K-6).
#[must_use]
pub fn member_digest(spend: &[u8; 32], group: &PublicKey) -> [u8; 32] {
    blake3::derive_key("timecoin 1 group member", [*spend, group.0].as_flattened())
}

/// Returns the number of slots that a signer has in the long list.
#[must_use]
pub const fn slot_count(signer: &PublicKey) -> usize {
    match Threshold::of(signer) {
        Some(threshold) => threshold.members.div_ceil(2) + threshold.members,
        None => 1,
    }
}

/// Returns each signer with its slots, or `None` if `signatures` is neither the short list nor the long one (L-1).
#[must_use]
pub fn slots_by_signer<'a>(
    signers: &'a [PublicKey],
    mut signatures: &'a [Signature],
) -> Option<impl Iterator<Item = (&'a PublicKey, &'a [Signature])>> {
    let is_short = signatures.len() == signers.len();
    if !is_short && signatures.len() != signers.iter().map(slot_count).sum::<usize>() {
        return None;
    }
    Some(signers.iter().map(move |signer| {
        let count = if is_short { 1 } else { slot_count(signer) };
        (signer, signatures.split_off(..count).unwrap_or_default())
    }))
}

/// Appends the checks that `signatures` must pass (K-6). Anything malformed appends one that fails, since a caller
/// takes the absence of checks for success.
pub(crate) fn append_checks(
    signers: &[PublicKey],
    signatures: &[Signature],
    digest: [u8; 32],
    checks: &mut Vec<SignatureCheck>,
) {
    let failing = SignatureCheck { key: PublicKey([0; 32]), digest, signature: NEVER_VALID };
    let Some(by_signer) = slots_by_signer(signers, signatures) else { return checks.push(failing) };
    for (signer, slots) in by_signer {
        if let [signature] = slots {
            checks.push(SignatureCheck { key: *signer, digest, signature: *signature });
            continue;
        }
        match Entry::read(signer, slots) {
            Some(entry) if entry.is_complete() => {
                let digest = member_digest(&digest, signer);
                checks.extend(entry.signed().map(|(key, signature)| SignatureCheck { key, digest, signature }));
            }
            _ => checks.push(failing),
        }
    }
}

/// Returns whether a key decodes to one of the eight points of small order (K-2). A comparison of bytes is far cheaper
/// than decoding the point, which an absent member would not pay for with a signature.
fn has_small_order(key: &PublicKey) -> bool {
    /// The y of the points of order 8.
    const ORDER_8: [[u8; 32]; 2] = [
        *b"\x26\xe8\x95\x8f\xc2\xb2\x27\xb0\x45\xc3\xf4\x89\xf2\xef\x98\xf0\xd5\xdf\xac\x05\xd3\xc6\x33\x39\xb1\x38\x02\x88\x6d\x53\xfc\x05",
        *b"\xc7\x17\x6a\x70\x3d\x4d\xd8\x4f\xba\x3c\x0b\x76\x0d\x10\x67\x0f\x2a\x20\x53\xfa\x2c\x39\xcc\xc6\x4e\xc7\xfd\x77\x92\xac\x03\x7a",
    ];
    let mut y = key.0;
    y[31] &= 0x7f; // the sign of x does not change the order
    match y {
        [0 | 1, rest @ ..] if rest == [0; 31] => true,
        // The values p - 1, p and p + 1. The last two are non-canonical encodings of 0 and 1.
        [0xec..=0xee, middle @ .., 0x7f] if middle == [0xff; 30] => true,
        _ => ORDER_8.contains(&y),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use curve25519_dalek::constants::EIGHT_TORSION;
    use curve25519_dalek::edwards::CompressedEdwardsY;

    #[test]
    fn the_comparison_finds_exactly_the_encodings_of_small_order_k_5() {
        let mut found = alloc::collections::BTreeSet::new();
        // Changes of the first and the last byte reach both signs, and every y from p on.
        for point in EIGHT_TORSION {
            for (first, last) in (0..=u8::MAX).flat_map(|first| [(first, 0), (first, 0x80), (first, 1)]) {
                let mut bytes = point.compress().0;
                bytes[0] = first;
                bytes[31] ^= last;
                let is_small = CompressedEdwardsY(bytes).decompress().is_some_and(|point| point.is_small_order());
                assert_eq!(has_small_order(&PublicKey(bytes)), is_small, "{bytes:?}");
                if is_small {
                    found.insert(bytes);
                }
            }
        }
        assert_eq!(found.len(), 14, "the number in ZIP-215");
    }
}
