//! Rate limit for signature recovery requests (`SPEC.md` N-6, N-16, D-18). Their responses can take
//! megabytes, while other status responses take kilobytes.

use crate::bounds::{PEER_TAGS_MAX, VOTER_REQUESTS_PER_SECOND_MAX};
use crate::mutex::lock;
use crate::network::Bucket;
use libp2p::PeerId;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Instant;

const PER_SECOND: f64 = VOTER_REQUESTS_PER_SECOND_MAX as f64;
const BURST: f64 = 2.0 * PER_SECOND;

/// Per-peer quotas for signature recovery requests.
#[derive(Debug, Default)]
pub struct RecoveryQuota(Mutex<HashMap<PeerId, Bucket>>);

impl RecoveryQuota {
    /// Counts a request against the peer's quota, and returns whether it is allowed.
    pub fn allow(&self, peer: PeerId, now: Instant) -> bool {
        let mut buckets = lock(&self.0);
        if buckets.len() >= PEER_TAGS_MAX && !buckets.contains_key(&peer) {
            // The table already has as many peers as can be connected. Refuse, to keep its size bounded.
            return false;
        }
        buckets.entry(peer).or_insert_with(|| Bucket::full(BURST, now)).take(now, PER_SECOND, BURST)
    }

    /// Forgets a disconnected peer.
    pub fn forget(&self, peer: &PeerId) {
        lock(&self.0).remove(peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_validator_that_listens_is_always_answered_and_whoever_asks_more_often_is_not_n_16() {
        let (listeners, start) = (RecoveryQuota::default(), Instant::now());
        let (honest, greedy) = (PeerId::random(), PeerId::random());
        let mut answered = 0;
        for ms in (0..10_000).step_by(10) {
            let now = start + Duration::from_millis(ms);
            answered += u32::from(listeners.allow(greedy, now));
            // A restarted validator asks for its own signatures twice a second (D-18), and must not be refused.
            assert!(ms % 500 != 0 || listeners.allow(honest, now), "{ms}");
        }
        let most = VOTER_REQUESTS_PER_SECOND_MAX * (10 + 2);
        assert!(answered <= most, "{answered} in ten seconds");
    }

    #[test]
    fn a_peer_that_is_gone_costs_nothing() {
        let (listeners, peer) = (RecoveryQuota::default(), PeerId::random());
        assert!(listeners.allow(peer, Instant::now()));
        listeners.forget(&peer);
        assert!(lock(&listeners.0).is_empty());
    }
}
