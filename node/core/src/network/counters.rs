//! Counts of what the swarm task dropped or refused, for metrics.

use prometheus_client::metrics::counter::Counter;

/// Counters of dropped and refused messages.
#[derive(Clone, Debug, Default)]
pub struct Counters {
    /// Votes ignored because their sender had too many awaiting verification.
    pub gossip_dropped: Counter,
    /// Gossip messages ignored because their verdict was overdue.
    pub verdicts_overdue: Counter,
    /// Requests refused because of too many pending requests or unread responses.
    pub requests_dropped: Counter,
    /// Requests refused because the peer exceeded its quota.
    pub requests_over_quota: Counter,
    /// Messages that could not be published to any peer.
    pub publish_failed: Counter,
    /// Peers banned for their penalties.
    pub bans: Counter,
}
