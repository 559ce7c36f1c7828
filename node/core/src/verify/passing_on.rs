//! Per-validator quotas for relayed votes (`SPEC.md` N-36), so that a validator that floods votes
//! burdens only its direct peers.

use crate::bounds::RELAYED_BYTES_PER_SECOND_MAX;
use crate::mutex::lock;
use crate::network::Bucket;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Instant;
use timecoin_protocol::bounds::VALIDATORS_MAX;
use timecoin_protocol::keys::PublicKey;

const RATE: f64 = RELAYED_BYTES_PER_SECOND_MAX as f64;
/// Maximum number of quotas: enough for the validators of two epochs.
const VOTERS_MAX: usize = 2 * VALIDATORS_MAX;

/// The relay quota of each validator.
#[derive(Debug, Default)]
pub struct VoterQuotas(Mutex<HashMap<PublicKey, Bucket>>);

impl VoterQuotas {
    /// Charges `bytes` to a validator's quota, and returns whether they may be relayed.
    pub fn allow(&self, voter: PublicKey, bytes: usize, now: Instant) -> bool {
        let mut buckets = lock(&self.0);
        if buckets.len() >= VOTERS_MAX && !buckets.contains_key(&voter) {
            buckets.clear(); // the validator set has changed
        }
        let bytes = f64::from(u32::try_from(bytes).unwrap_or(u32::MAX));
        buckets.entry(voter).or_insert_with(|| Bucket::full(RATE * 2.0, now)).take_many(bytes, now, RATE, RATE * 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use timecoin_protocol::bounds::SEAL_TXIDS_MAX;

    #[test]
    fn a_validator_that_signs_without_end_is_passed_on_at_a_rate_and_others_are_not_held_up_n_36() {
        let (quotas, start) = (VoterQuotas::default(), Instant::now());
        let (honest, greedy) = (PublicKey([1; 32]), PublicKey([2; 32]));
        let mut passed_on = 0;
        for ms in 0..10_000 {
            let now = start + Duration::from_millis(ms);
            passed_on += if quotas.allow(greedy, 10_000, now) { 10_000 } else { 0 };
            assert!(ms % 20 != 0 || quotas.allow(honest, 26_400, now), "votes for 20,000 payments a second");
        }
        let most = 12 * RELAYED_BYTES_PER_SECOND_MAX;
        assert!(passed_on <= most && passed_on > most / 2, "{passed_on} of 100 MB");
        let later = start + Duration::from_secs(20);
        assert!(quotas.allow(greedy, SEAL_TXIDS_MAX * 32 + 200, later), "the largest seal");
    }
}
