//! A cache of valid signatures, shared by gossip, responses and block sync so that each is verified
//! only once.

use crate::mutex::lock;
use crate::recent::Recent;
use std::sync::Mutex;
use timecoin_protocol::keys::{SignatureCache, SignatureCheck};

/// Number of valid signatures that are remembered, about 8 MB.
const SIGNATURES_CACHED_MAX: usize = 50_000;

/// The latest verified (key, digest, signature) triples, stored in full to rule out collisions.
#[derive(Debug, Default)]
pub struct CheckedSignatures(Mutex<Recent<SignatureCheck, (), SIGNATURES_CACHED_MAX>>);

impl SignatureCache for CheckedSignatures {
    fn contains(&self, check: &SignatureCheck) -> bool {
        lock(&self.0).get(check).is_some()
    }

    fn insert(&self, check: &SignatureCheck) {
        lock(&self.0).insert(*check, ());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::keys::{PublicKey, Signature};

    fn check(number: u8) -> SignatureCheck {
        SignatureCheck { key: PublicKey([1; 32]), digest: [number; 32], signature: Signature([3; 64]) }
    }

    #[test]
    fn another_signature_for_the_same_digest_is_another_check() {
        let cache = CheckedSignatures::default();
        cache.insert(&check(1));
        let forged = SignatureCheck { signature: Signature([4; 64]), ..check(1) };
        assert!(cache.contains(&check(1)) && !cache.contains(&forged));
    }
}
