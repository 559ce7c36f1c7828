//! Checks the vector code that this processor chooses for signatures (`SPEC.md` K-2, K-3).
//!
//! Nodes must agree on every signature, whichever instructions they have. The expected verdicts come from the way in
//! which each case is made, with portable arithmetic alone.

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::edwards::{CompressedEdwardsY, EdwardsPoint};
use curve25519_dalek::scalar::Scalar;
use curve25519_dalek::traits::VartimeMultiscalarMul;
use rand_chacha::ChaCha20Rng;
use rand_core::{Rng, SeedableRng};
use sha2::{Digest, Sha512};
use timecoin_protocol::keys::{PublicKey, Signature, SignatureCheck, verify, verify_batch};

fn bytes<const N: usize>(rng: &mut ChaCha20Rng) -> [u8; N] {
    let mut bytes = [0; N];
    rng.fill_bytes(&mut bytes);
    bytes
}

/// Returns a secret and its point. One in four is tiny, and one in four has a part of small order, as ZIP-215 allows.
fn secret(rng: &mut ChaCha20Rng) -> (Scalar, [u8; 32]) {
    let [size, order] = bytes(rng).map(usize::from);
    let secret = if size < 64 { Scalar::from(size as u64) } else { Scalar::from_bytes_mod_order_wide(&bytes(rng)) };
    let torsion = EIGHT_TORSION[if order < 64 { order % 8 } else { 0 }];
    (secret, (EdwardsPoint::mul_base(&secret) + torsion).compress().0)
}

/// Returns a signature whose `s` is off by `error`, so that it is valid only for zero.
fn signed(rng: &mut ChaCha20Rng, error: Scalar) -> SignatureCheck {
    let ((a, key), (r, nonce), digest) = (secret(rng), secret(rng), bytes(rng));
    let hash = Sha512::new().chain_update(nonce).chain_update(key).chain_update(digest).finalize();
    let s = r + Scalar::from_bytes_mod_order_wide(&hash.into()) * a + error;
    SignatureCheck {
        key: PublicKey(key),
        digest,
        signature: Signature([nonce, s.to_bytes()].concat().try_into().unwrap()),
    }
}

/// `.ci/long signatures` draws a million.
#[test]
fn drawn_signatures_get_their_verdicts_singly_and_in_batches_of_any_size_k_3() {
    let mut left: usize = std::env::var("SIGNATURE_CASES").map_or(2_000, |cases| cases.parse().unwrap());
    let mut rng = ChaCha20Rng::seed_from_u64(1);
    while left > 0 {
        // The library changes its method at 190, 500 and 800 points, and a signature has two.
        let size = (1 + rng.next_u32() as usize % (1 << (rng.next_u32() % 10))).min(left);
        let mut batch: Vec<_> = (0..size).map(|_| signed(&mut rng, Scalar::ZERO)).collect();
        assert!(batch.iter().all(verify) && verify_batch(&batch, &mut rng), "{left} cases before the end");
        let error = Scalar::from(1 + u128::from(rng.next_u64()));
        let forged = signed(&mut rng, error);
        batch[rng.next_u32() as usize % size] = forged;
        assert!(!verify(&forged) && !verify_batch(&batch, &mut rng), "{left} cases before the end");
        left -= size;
    }
}

/// With AVX-512 IFMA, curve25519-dalek 5.0.0 got no point of the curve here. The points are from its issue 934.
#[test]
fn the_vector_code_adds_the_points_that_once_made_a_limb_underflow() {
    let points = [
        "9fcf3efa6d9a76544361721c251451d40f9b8ddfb6e5fa7f2f259511cb593cdf",
        "bf3f1a1b1eeffe7b314612bc48d227fe6b4af13d7ee2e4abe3466ecda70ba0d0",
        "35d9a062e4f3baf9f2c050e43bd9acf67781133c5ce256e7f5abdc29419164de",
    ];
    let points =
        points.map(|text| CompressedEdwardsY::from_slice(&hex::decode(text).unwrap()).unwrap().decompress().unwrap());
    let sum = EdwardsPoint::vartime_multiscalar_mul([Scalar::ONE; 3], points);
    assert_eq!(sum.compress(), points.iter().sum::<EdwardsPoint>().compress());
}
