//! The connections with one peer, of which only one is needed (`SPEC.md` N-38).

use crate::bounds::{CONNECT_TIMEOUT_MS, PING_INTERVAL_MS, PING_TIMEOUT_MS};
use crate::network::transport::is_unsupported;
use libp2p::swarm::{CloseConnection, ConnectionId};
use libp2p::{Multiaddr, ping};
use std::time::{Duration, Instant};

/// Time since the last answer from which a ping's timeout closes the connection, in milliseconds: that of the third
/// ping. TCP alone takes minutes.
const PING_SILENCE_MS_MAX: u64 = 2 * PING_INTERVAL_MS + 3 * PING_TIMEOUT_MS;
/// Time within which a working connection answers a ping.
pub(super) const PROBE_TIME: Duration = Duration::from_millis(PING_INTERVAL_MS + PING_TIMEOUT_MS);
/// Maximum time between two connections whose dials have overlapped.
const OVERLAP_MAX: Duration = Duration::from_millis(CONNECT_TIMEOUT_MS);

#[derive(Debug)]
struct Link {
    id: ConnectionId,
    is_inbound: bool,
    /// Its address, if it leads through a relay.
    circuit: Option<Multiaddr>,
    since: Instant,
    /// Time of the last answer to a ping.
    answered: Option<Instant>,
}

impl Link {
    fn is_silent(&self, now: Instant) -> bool {
        self.silence(now) >= PROBE_TIME
    }

    fn silence(&self, now: Instant) -> Duration {
        now.saturating_duration_since(self.answered.unwrap_or(self.since))
    }
}

/// The connections with one peer, oldest first.
#[derive(Debug, Default)]
pub(super) struct Links(Vec<Link>);

impl Links {
    pub(super) fn add(&mut self, id: ConnectionId, is_inbound: bool, circuit: Option<Multiaddr>, now: Instant) {
        self.0.push(Link { id, is_inbound, circuit, since: now, answered: None });
    }

    pub(super) const fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn oldest_circuit(&self) -> Option<&Multiaddr> {
        self.0.iter().find_map(|link| link.circuit.as_ref())
    }

    pub(super) fn answered(&mut self, id: ConnectionId, now: Instant) {
        self.0.iter_mut().filter(|link| link.id == id).for_each(|link| link.answered = Some(now));
    }

    /// Returns whether no connection has answered a ping for longer than a working one takes.
    pub(super) fn are_silent(&self, now: Instant) -> bool {
        self.0.iter().all(|link| link.is_silent(now))
    }

    /// Returns whether the failure of a ping shows that its connection is dead (N-18).
    pub(super) fn is_dead(&self, id: ConnectionId, failure: &ping::Failure, now: Instant) -> bool {
        let limit = Duration::from_millis(PING_SILENCE_MS_MAX);
        match failure {
            ping::Failure::Timeout => self.0.iter().any(|link| link.id == id && link.silence(now) >= limit),
            ping::Failure::Other { error } => !error.downcast_ref().is_some_and(is_unsupported),
            ping::Failure::Unsupported => false,
        }
    }

    /// Removes a closed connection. Returns whether it has been dead since a newer one was made.
    pub(super) fn remove(&mut self, id: ConnectionId) -> bool {
        let was_stale = self.0.iter().any(|link| link.id == id && self.is_unanswered(link));
        self.0.retain(|link| link.id != id);
        was_stale
    }

    /// Returns the connections to close: one of two that were dialled at the same time, or all if the peer has replaced a
    /// dead one, so that both sides start afresh. `is_lower` tells whether this node has the lower peer id.
    pub(super) fn excess(&self, is_lower: bool, now: Instant) -> Option<CloseConnection> {
        let [.., older, newest] = self.0.as_slice() else { return None };
        let is_long_ago = |time: Instant| now.saturating_duration_since(time) >= PROBE_TIME;
        let is_dead = |link: &Link| self.is_unanswered(link) && link.is_silent(now);
        newest.answered?;
        if self.0.iter().any(is_dead) {
            return Some(CloseConnection::All);
        }
        // Close a duplicate only if both connections were made at about the same time, by simultaneous dials. A much
        // later connection beside a working one means that a second node is using the peer's key. Keep both in that
        // case, so that the second node cannot displace the first (N-38).
        let has_overlapped = newest.since.saturating_duration_since(older.since) <= OVERLAP_MAX;
        if !has_overlapped || !is_long_ago(newest.since) {
            return None;
        }
        // Both sides must agree on which connection stays, or each could close a different one. So each closes only its
        // own dials, and of two opposite dials, the one made by the lower peer id stays.
        match (older.is_inbound, newest.is_inbound) {
            (false, false) => Some(newest.id),
            (true, false) if !is_lower => Some(newest.id),
            (false, true) if !is_lower => Some(older.id),
            _ => None,
        }
        .map(CloseConnection::One)
    }

    /// Returns whether a connection has answered no ping since a newer one was made.
    fn is_unanswered(&self, link: &Link) -> bool {
        self.0.last().is_some_and(|newest| newest.id != link.id && link.answered < Some(newest.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: usize = 1;
    const SECOND: usize = 2;

    fn id(number: usize) -> ConnectionId {
        ConnectionId::new_unchecked(number)
    }

    /// Returns two connections, of which the second has answered, and the time of the second.
    fn two(is_inbound: [bool; 2], distance_seconds: u64) -> (Links, Instant) {
        let (mut links, start) = (Links::default(), Instant::now());
        let second = start + Duration::from_secs(distance_seconds);
        links.add(id(FIRST), is_inbound[0], None, start);
        links.answered(id(FIRST), start);
        links.add(id(SECOND), is_inbound[1], None, second);
        links.answered(id(SECOND), second);
        (links, second)
    }

    #[test]
    fn a_dead_connection_beside_a_new_one_ends_both_n_38() {
        let (mut links, since) = two([true, true], 60);
        let last_answer = since - Duration::from_secs(2);
        links.answered(id(FIRST), last_answer);
        assert!(links.excess(true, last_answer + PROBE_TIME / 2).is_none());
        assert!(matches!(links.excess(true, last_answer + PROBE_TIME), Some(CloseConnection::All)));
        assert!(links.remove(id(FIRST)), "also if it closes by itself");
    }

    #[test]
    fn a_connection_is_dead_at_the_third_timeout_and_never_for_lack_of_the_protocol_n_18() {
        let (links, answered) = two([true, true], 0);
        let is_dead = |failure, pings| links.is_dead(id(FIRST), &failure, answered + PROBE_TIME * pings);
        let other = |error: std::io::Error| ping::Failure::Other { error: Box::new(error) };
        assert_eq!([2, 3].map(|pings| is_dead(ping::Failure::Timeout, pings)), [false, true]);
        assert!(!is_dead(other(libp2p::core::upgrade::NegotiationError::Failed.into()), 9));
        assert!(is_dead(other(std::io::ErrorKind::BrokenPipe.into()), 0));
    }

    #[test]
    fn a_copy_of_a_node_does_not_displace_the_original_n_38() {
        let (mut links, since) = two([false, true], 60);
        links.answered(id(FIRST), since + PROBE_TIME);
        assert!([true, false].iter().all(|is_lower| links.excess(*is_lower, since + PROBE_TIME).is_none()));
        assert!(!links.remove(id(SECOND)));
    }

    #[test]
    fn of_two_crossing_dials_exactly_one_is_closed_in_any_order_n_38() {
        for (is_inbound, own_dial) in [([false, true], FIRST), ([true, false], SECOND)] {
            let (mut links, since) = two(is_inbound, 1);
            links.answered(id(FIRST), since + PROBE_TIME);
            assert!(links.excess(true, since + PROBE_TIME).is_none());
            let closed = links.excess(false, since + PROBE_TIME);
            assert!(matches!(closed, Some(CloseConnection::One(link)) if link == id(own_dial)));
            assert!(!links.remove(id(own_dial)));
        }
    }
}
