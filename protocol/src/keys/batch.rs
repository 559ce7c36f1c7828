//! Checks many signatures with one equation (`SPEC.md` K-3).
//!
//! Half of that work is decompressing two points for each signature, its key `A` and its nonce `R`. A nonce comes only
//! once, but validators and busy payers sign again and again, so their keys are cached.

use super::{PublicKey, SignatureCheck};
use alloc::vec::Vec;
use curve25519_dalek::constants::ED25519_BASEPOINT_POINT;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::{IsIdentity, VartimeMultiscalarMul};
use hashbrown::HashMap;
use rand_core::CryptoRng;

/// Maximum number of cached keys. They fill a table of 0.8 MB.
const KEYS_MAX: usize = 3_500;

/// The points of recent keys. It saves time, and never changes a verdict. Public only for the node.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct KeyCache(HashMap<PublicKey, EdwardsPoint>);

impl KeyCache {
    /// Returns the point of a key, or `None` if the key is no point.
    fn point(&mut self, key: &PublicKey) -> Option<EdwardsPoint> {
        if let Some(point) = self.0.get(key) {
            return Some(*point);
        }
        let point = CompressedEdwardsY(key.0).decompress()?;
        // Frequent keys return at once, at the price of one decompression each.
        if self.0.len() >= KEYS_MAX {
            self.0.clear();
        }
        self.0.insert(*key, point);
        Some(point)
    }

    /// Returns whether `[8](-[sum z s]B + sum [z]R + sum [z k]A) = 0` for random coefficients `z`.
    pub(super) fn batch_holds(&mut self, checks: &[SignatureCheck], rng: &mut impl CryptoRng) -> bool {
        self.terms(checks, rng).is_some_and(|terms| {
            let (factors, points) = (terms.iter().map(|term| &term.0), terms.iter().map(|term| &term.1));
            EdwardsPoint::vartime_multiscalar_mul(factors, points).mul_by_cofactor().is_identity()
        })
    }

    /// Returns the terms of the equation, or `None` if a key or a signature does not decode (K-2).
    fn terms(&mut self, checks: &[SignatureCheck], rng: &mut impl CryptoRng) -> Option<Vec<(Scalar, EdwardsPoint)>> {
        let mut terms = Vec::with_capacity(2 * checks.len() + 1);
        let mut key_factors = Vec::with_capacity(checks.len());
        let mut base_factor = Scalar::ZERO;
        for check in checks {
            let (r, s, k) = check.decode()?;
            let z = coefficient(rng);
            base_factor -= z * s;
            terms.push((z, r));
            key_factors.push((&check.key, z * k));
        }
        // Signatures of one key share its term.
        key_factors.sort_unstable_by_key(|(key, _)| *key);
        for of_key in key_factors.chunk_by(|(one, _), (other, _)| one == other) {
            let (key, _) = of_key.first()?;
            terms.push((of_key.iter().map(|(_, factor)| factor).sum(), self.point(key)?));
        }
        terms.push((base_factor, ED25519_BASEPOINT_POINT));
        Some(terms)
    }
}

/// Returns 128 random bits. With coefficients that signers could predict, two forgeries could cancel each other.
fn coefficient(rng: &mut impl CryptoRng) -> Scalar {
    let mut bytes = [0; 16];
    rng.fill_bytes(&mut bytes);
    Scalar::from(u128::from_le_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::super::{SecretKey, verify};
    use super::*;
    use rand_chacha::ChaCha20Rng;
    use rand_core::{Rng, SeedableRng};

    fn signed(key: u8, digest: u8) -> SignatureCheck {
        let key = SecretKey::from_seed(&[key; 32]);
        SignatureCheck { key: key.public(), digest: [digest; 32], signature: key.sign(&[digest; 32]) }
    }

    fn zebra_holds(checks: &[SignatureCheck], rng: &mut ChaCha20Rng) -> bool {
        let mut batch = ed25519_zebra::batch::Verifier::new();
        for SignatureCheck { key, digest, signature } in checks {
            batch.queue((key.0.into(), signature.0.into(), digest));
        }
        batch.verify(rng).is_ok()
    }

    #[test]
    fn a_used_cache_gives_the_verdicts_of_single_checks_and_of_another_batch_verifier_k_3() {
        let (mut keys, mut rng) = (KeyCache::default(), ChaCha20Rng::seed_from_u64(1));
        let mut verdicts = [0; 2];
        for _ in 0..200 {
            let mut draw = |bound: u8| rng.next_u32().to_le_bytes()[0] % bound;
            let mut checks: Vec<_> = (0..=draw(8)).map(|_| signed(draw(6), draw(255))).collect();
            let (last, bit) = (checks.last_mut().unwrap(), 1 << draw(8));
            match draw(8) {
                0 => last.signature.0[usize::from(draw(64))] ^= bit,
                1 => last.key.0[usize::from(draw(32))] ^= bit,
                2 => last.digest[usize::from(draw(32))] ^= bit,
                3 => last.key = signed(draw(6), 0).key,
                _ => {}
            }
            let expected = checks.iter().all(verify);
            assert_eq!([keys.batch_holds(&checks, &mut rng), zebra_holds(&checks, &mut rng)], [expected; 2]);
            verdicts[usize::from(expected)] += 1;
        }
        assert!(verdicts.iter().all(|count| *count > 50), "{verdicts:?}");
    }

    /// Two signatures with opposite errors would pass a batch equation whose coefficients are equal.
    #[test]
    fn two_forgeries_that_cancel_each_other_fail_k_3() {
        for other_key in [1, 2] {
            let mut checks = [signed(1, 1), signed(other_key, 2)];
            for (check, shift) in checks.iter_mut().zip([Scalar::ONE, -Scalar::ONE]) {
                let s = check.signature.0.last_chunk_mut().unwrap();
                *s = (Scalar::from_bytes_mod_order(*s) + shift).to_bytes();
            }
            assert!(!KeyCache::default().batch_holds(&checks, &mut ChaCha20Rng::seed_from_u64(1)));
        }
    }

    #[test]
    fn the_cache_is_bounded_and_returns_the_same_point_before_and_after_it_forgets() {
        let (mut keys, mut rng) = (KeyCache::default(), ChaCha20Rng::seed_from_u64(1));
        let frequent = signed(1, 1).key;
        let point = CompressedEdwardsY(frequent.0).decompress();
        let mut points = 0;
        while points <= KEYS_MAX {
            let mut key = PublicKey([0; 32]);
            rng.fill_bytes(&mut key.0);
            points += usize::from(keys.point(&key).is_some());
            assert_eq!(keys.point(&frequent), point);
            assert!(keys.0.len() <= KEYS_MAX);
        }
    }
}
