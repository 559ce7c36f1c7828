//! Spares an idle node most of its status requests (`SPEC.md` N-22). They repair lost gossip, and
//! nothing is lost while blocks arrive on time.

use std::time::Duration;
use timecoin_protocol::engine::{Destination, Effect, Gauges, RequestId, Signing};
use timecoin_protocol::wire::Request;

/// Time for which an idle node sends no status request after a peer was in sync with it, in
/// milliseconds (N-22).
const IDLE_STATUS_PAUSE_MS: u64 = 2_000;
/// Time beyond the block interval after which a node no longer counts as idle, in milliseconds.
const IDLE_BLOCK_DELAY_MS_MAX: u64 = 250;

/// The signs by which a node knows that it is idle.
#[derive(Clone, Copy, Debug)]
pub(super) struct Activity {
    pub(super) gauges: Gauges,
    /// Whether the epoch is being sealed. Seals are requested with the status (E-4).
    pub(super) is_sealing: bool,
    /// Time since the next block was due, in milliseconds.
    pub(super) block_delay_ms: u64,
    /// Time since the peers were last seen to have no newer block.
    pub(super) caught_up_since: Option<Duration>,
}

impl Activity {
    pub(super) fn is_idle(&self) -> bool {
        self.gauges.round == 0
            && self.gauges.pool_transactions == 0
            && !matches!(self.gauges.signing, Signing::Recovering { .. })
            && !self.is_sealing
            && self.block_delay_ms <= IDLE_BLOCK_DELAY_MS_MAX
            && self.caught_up_since.is_some_and(|since| since < Duration::from_millis(IDLE_STATUS_PAUSE_MS))
    }
}

/// Returns the id of a periodic status request. Those for a missing proposal (B-13) or for own
/// signatures (D-18) go to a certain validator.
pub(super) const fn periodic_request(effect: &Effect) -> Option<RequestId> {
    match effect {
        Effect::Request(id, Destination::Any, Request::Status(_)) => Some(*id),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::validator::Weight;

    #[test]
    fn any_sign_of_work_or_of_loss_ends_the_pause_n_22() {
        let gauges = Gauges::default();
        let idle = Activity { gauges, is_sealing: false, block_delay_ms: 0, caught_up_since: Some(Duration::ZERO) };
        assert!(idle.is_idle());
        let listening = Signing::Recovering { heard: Weight(1), total: Weight(1) };
        for activity in [
            Activity { gauges: Gauges { round: 1, ..gauges }, ..idle },
            Activity { gauges: Gauges { pool_transactions: 1, ..gauges }, ..idle },
            Activity { block_delay_ms: IDLE_BLOCK_DELAY_MS_MAX + 1, ..idle },
            Activity { caught_up_since: Some(Duration::from_millis(IDLE_STATUS_PAUSE_MS)), ..idle },
            Activity { is_sealing: true, ..idle },
            Activity { gauges: Gauges { signing: listening, ..gauges }, ..idle },
            Activity { caught_up_since: None, ..idle },
        ] {
            assert!(!activity.is_idle(), "{activity:?}");
        }
    }
}
