//! Keys, signing and signature verification (`SPEC.md` K-1…K-4).
//!
//! Signing follows RFC 8032 (ed25519-dalek). Verification follows ZIP-215 (`check.rs` and `batch.rs`), the only
//! rules under which single and batch checks are known to agree on every input. The checks of
//! ed25519-dalek are not used: they disagree on small-order and mixed-order points, so one crafted
//! signature could split the network. The tests hold both checks against ed25519-zebra. That crate has no cache of keys,
//! and would force 38 kB of tables into the WebAssembly modules.

mod batch;
mod check;
mod verified;

pub use batch::KeyCache;
pub use check::{SignatureCheck, verify, verify_batch, verify_groups};
pub use verified::{NoCache, SignatureCache, Signed, Verified, verify_all};

use crate::hash::hex_newtype;
use ed25519_dalek::Signer;

hex_newtype!(
    /// A 32-byte ed25519 public key. If it is not a curve point, no signature is valid for it.
    PublicKey, 32
);
hex_newtype!(
    /// A 64-byte ed25519 signature.
    Signature, 64
);

/// An ed25519 secret key. Wiped from memory when dropped; never shown.
#[derive(Clone)]
pub struct SecretKey(ed25519_dalek::SigningKey);

impl core::fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "SecretKey(of {})", self.public())
    }
}

impl SecretKey {
    /// Creates a key from a 32-byte RFC 8032 seed.
    #[must_use]
    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self(ed25519_dalek::SigningKey::from_bytes(seed))
    }

    /// Returns the 32-byte seed, which is as secret as the key itself.
    #[must_use]
    pub fn seed(&self) -> [u8; 32] {
        self.0.to_bytes()
    }

    /// Returns the public key.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key().to_bytes())
    }

    /// Signs a digest (K-1); deterministic.
    #[must_use]
    pub fn sign(&self, digest: &[u8; 32]) -> Signature {
        Signature(self.0.sign(digest).to_bytes())
    }
}

#[cfg(test)]
mod tests {
    //! Tests of signing (K-1).

    use super::*;

    /// Based on RFC 8032, section 7.1, test 3, except that messages here are always 32 bytes.
    #[test]
    fn keys_are_those_of_rfc_8032_k_1() {
        let seed = "c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7";
        let public = "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025";
        let key = SecretKey::from_seed(&crate::hash::parse_hex(seed).unwrap());
        assert_eq!(key.public(), public.parse().unwrap());
        assert_eq!(key.seed(), crate::hash::parse_hex(seed).unwrap());
    }

    #[test]
    fn signing_is_deterministic_k_1() {
        assert_eq!(SecretKey::from_seed(&[1; 32]).sign(&[5; 32]), SecretKey::from_seed(&[1; 32]).sign(&[5; 32]));
    }

    #[test]
    fn a_secret_key_is_not_shown() {
        let shown = alloc::format!("{:?}", SecretKey::from_seed(&[1; 32]));
        assert_eq!(shown, alloc::format!("SecretKey(of {})", SecretKey::from_seed(&[1; 32]).public()));
    }
}
