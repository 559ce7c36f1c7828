//! Signature verification, with identical results for single and batch checks (`SPEC.md` K-2…K-4).

use super::{KeyCache, PublicKey, Signature};
use alloc::vec;
use alloc::vec::Vec;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::IsIdentity;
use rand_core::CryptoRng;
use sha2::{Digest, Sha512};

/// One signature to check: `signature` by `key` over `digest`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SignatureCheck {
    /// Key of the claimed signer.
    pub key: PublicKey,
    /// The digest that was signed (see [`crate::hash::signing_digest`]).
    pub digest: [u8; 32],
    /// The signature.
    pub signature: Signature,
}

impl SignatureCheck {
    /// Returns `R`, `s` and `k` of the equation, or `None` if the signature does not decode (K-2).
    pub(super) fn decode(&self) -> Option<(EdwardsPoint, Scalar, Scalar)> {
        let (r, s) = (self.signature.0.first_chunk::<32>()?, self.signature.0.last_chunk::<32>()?);
        let s = Option::<Scalar>::from(Scalar::from_canonical_bytes(*s))?;
        // The hash covers the bytes as they were sent, even if they are not canonical.
        let hash = Sha512::new().chain_update(r).chain_update(self.key.0).chain_update(self.digest).finalize();
        Some((CompressedEdwardsY(*r).decompress()?, s, Scalar::from_bytes_mod_order_wide(&hash.into())))
    }
}

/// Returns whether one signature is valid by ZIP-215 (K-2): `[8]([s]B - [k]A - R) = 0`.
#[must_use]
pub fn verify(check: &SignatureCheck) -> bool {
    let (Some(key), Some((r, s, k))) = (CompressedEdwardsY(check.key.0).decompress(), check.decode()) else {
        return false;
    };
    (EdwardsPoint::vartime_double_scalar_mul_basepoint(&k, &-key, &s) - r).mul_by_cofactor().is_identity()
}

/// Returns whether all signatures are valid, with the same result as calling [`verify`] on
/// each (K-3). `rng` must be unpredictable to the signers.
#[must_use]
pub fn verify_batch(checks: &[SignatureCheck], rng: &mut impl CryptoRng) -> bool {
    KeyCache::default().verify_batch(checks, rng)
}

/// Returns, for each group, whether all its signatures are valid. Checks all groups as one batch,
/// and in parts if that fails. Never searches a group for the bad signature (K-4).
#[must_use]
pub fn verify_groups(groups: &[&[SignatureCheck]], rng: &mut impl CryptoRng) -> Vec<bool> {
    KeyCache::default().verify_groups(groups, rng)
}

impl KeyCache {
    fn verify_batch(&mut self, checks: &[SignatureCheck], rng: &mut impl CryptoRng) -> bool {
        if checks.len() < BATCH_MIN { checks.iter().all(verify) } else { self.batch_holds(checks, rng) }
    }

    pub(super) fn verify_groups(&mut self, groups: &[&[SignatureCheck]], rng: &mut impl CryptoRng) -> Vec<bool> {
        sift(groups, |part| self.verify_batch(&part.concat(), rng))
    }
}

/// Finds the bad groups with few calls of `holds`. A forgery costs single checks only within its
/// part, and many forgeries cost little more than checking each group alone.
fn sift<T>(groups: &[T], mut holds: impl FnMut(&[T]) -> bool) -> Vec<bool> {
    let all = holds(groups);
    if all || groups.len() == 1 {
        return vec![all; groups.len()];
    }
    let mut tries = if groups.len() > PART_GROUPS * FAILED_PARTS_MAX { FAILED_PARTS_MAX } else { 0 };
    let mut verdicts = Vec::with_capacity(groups.len());
    for part in groups.chunks(PART_GROUPS) {
        let is_good = tries > 0 && holds(part);
        tries = tries.saturating_sub(usize::from(!is_good));
        verdicts.extend(part.chunks(1).map(|group| is_good || holds(group)));
    }
    verdicts
}

/// Number of groups in each part of a failed batch. Larger batches are hardly cheaper per
/// signature.
const PART_GROUPS: usize = 16;
/// Number of failed parts after which the remaining groups are checked singly.
const FAILED_PARTS_MAX: usize = 2;

/// Below this many signatures a batch is no faster than single checks.
const BATCH_MIN: usize = 2;

#[cfg(test)]
mod tests {
    //! Tests of single (K-2), batch (K-3) and group (K-4) verification.

    use super::super::SecretKey;
    use super::*;
    use proptest::prelude::*;
    use rand_chacha::ChaCha20Rng;
    use rand_core::SeedableRng;

    fn key(index: u8) -> SecretKey {
        SecretKey::from_seed(&[index; 32])
    }

    fn rng() -> ChaCha20Rng {
        ChaCha20Rng::seed_from_u64(1)
    }

    /// Returns checks signed by seven keys in turn. Those at `bad` have a flipped signature bit.
    fn checks(count: usize, bad: &[usize]) -> Vec<SignatureCheck> {
        let check = |at: usize| {
            let digest = [at as u8; 32];
            let signer = key((at % 7) as u8);
            let mut signature = signer.sign(&digest);
            signature.0[at % 32] ^= u8::from(bad.contains(&at));
            SignatureCheck { key: signer.public(), digest, signature }
        };
        (0..count).map(check).collect()
    }

    #[test]
    fn a_signature_holds_for_its_key_and_digest_only_k_2() {
        let check = SignatureCheck { key: key(1).public(), digest: [5; 32], signature: key(1).sign(&[5; 32]) };
        assert!(verify(&check));
        assert!(!verify(&SignatureCheck { key: key(2).public(), ..check }));
        assert!(!verify(&SignatureCheck { digest: [6; 32], ..check }));
        for at in 0..64 {
            let mut signature = check.signature;
            signature.0[at] ^= 1;
            assert!(!verify(&SignatureCheck { signature, ..check }), "byte {at}");
        }
    }

    #[test]
    fn a_batch_holds_only_if_every_signature_does_k_3() {
        for bad in [&[][..], &[0], &[63], &[31, 32], &[0, 1, 2, 3], &[5, 20, 21, 40, 63]] {
            assert_eq!(verify_batch(&checks(64, bad), &mut rng()), bad.is_empty(), "{bad:?}");
        }
    }

    #[test]
    fn a_group_with_a_bad_signature_fails_as_a_whole_and_spoils_no_other_k_4() {
        for bad in [&[][..], &[0], &[19], &[5, 12, 13]] {
            let checks = checks(20, bad);
            // Groups of one to eight signatures, and an empty group.
            let bounds = [0, 1, 3, 3, 12, 20];
            let groups: Vec<_> = bounds.windows(2).map(|ends| &checks[ends[0]..ends[1]]).collect();
            let holds = |ends: &[usize]| !bad.iter().any(|at| (ends[0]..ends[1]).contains(at));
            let expected: Vec<bool> = bounds.windows(2).map(holds).collect();
            assert_eq!(verify_groups(&groups, &mut rng()), expected);
            assert_eq!(verify_groups(&[&checks], &mut rng()), [bad.is_empty()]);
        }
        assert!(verify_groups(&[], &mut rng()).is_empty());
    }

    #[test]
    fn a_key_that_is_no_point_spoils_only_its_own_group_k_4() {
        let mut checks = checks(20, &[]);
        checks[9].key = PublicKey([2; 32]);
        assert!(ed25519_zebra::VerificationKey::try_from([2; 32]).is_err());
        let groups: Vec<_> = checks.chunks(5).collect();
        assert_eq!(verify_groups(&groups, &mut rng()), [true, false, true, true]);
    }

    #[test]
    fn one_forgery_among_256_messages_costs_16_single_checks_k_4() {
        let cost = |groups: &[bool]| {
            let (mut single, mut batched) = (0, 0);
            let verdicts = sift(groups, |part| {
                *(if part.len() == 1 { &mut single } else { &mut batched }) += part.len();
                !part.contains(&false)
            });
            assert_eq!(verdicts, groups);
            (single, batched)
        };
        assert_eq!(cost(&[true; 256]), (0, 256));
        for bad in 0..256 {
            assert_eq!(cost(&core::array::from_fn::<_, 256, _>(|at| at != bad)), (16, 512));
        }
        assert_eq!(cost(&core::array::from_fn::<_, 256, _>(|at| at % 16 != 0)), (256, 288));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]
        #[test]
        fn a_batch_says_what_single_checks_say_k_3(count in 0_usize..40, bad in prop::collection::vec(0_usize..40, 0..40), seed: u64) {
            let checks = checks(count, &bad);
            let single: Vec<bool> = checks.iter().map(verify).collect();
            let mut rng = ChaCha20Rng::seed_from_u64(seed);
            prop_assert_eq!(verify_batch(&checks, &mut rng), single.iter().all(|holds| *holds));
            let groups: Vec<_> = checks.chunks(1).collect();
            prop_assert_eq!(verify_groups(&groups, &mut rng), single);
        }
    }
}
