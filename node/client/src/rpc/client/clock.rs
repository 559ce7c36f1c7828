//! The network's time, for deadlines. A phone's clock may be minutes off, whereas a node compares its own with those
//! of the validators.
//!
//! As in NTP, each answer to `getblockchaininfo` bounds the error of this machine's clock: the node read its clock
//! between the request and the answer. A node that lies can make a wallet refuse a request, or pay it late.

use super::Client;
use std::sync::atomic::Ordering;

/// Returns the smallest correction of this machine's clock that agrees with a node's. So a slow answer, or a process
/// that was suspended while it waited, does not shift a clock that is right.
fn correction_ms(sent_ms: u64, node_ms: u64, received_ms: u64) -> i64 {
    let local_ms = node_ms.max(sent_ms).min(received_ms);
    i64::try_from(i128::from(node_ms) - i128::from(local_ms)).unwrap_or_default()
}

impl Client {
    /// Notes the time that a node has just stated, in answer to a request of `sent_ms`.
    pub(super) fn note_node_time(&self, sent_ms: u64, node_ms: u64) {
        self.clock_correction_ms.store(correction_ms(sent_ms, node_ms, self.host.now_ms()), Ordering::Relaxed);
    }

    /// Returns the present by the clock of the node that answered last, in milliseconds since 1970 UTC.
    pub(crate) fn network_time_ms(&self) -> u64 {
        self.host.now_ms().saturating_add_signed(self.clock_correction_ms.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_time_outside_of_the_round_trip_corrects_the_clock() {
        assert_eq!(correction_ms(5_000, 5_020, 600_000), 0);
        assert_eq!(correction_ms(5_000, 105_020, 5_040), 99_980);
        assert_eq!(correction_ms(105_000, 5_020, 105_040), -99_980);
    }
}
