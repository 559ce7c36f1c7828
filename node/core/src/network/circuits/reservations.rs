//! A validator's reservations with relays, and what their probes show (`SPEC.md` N-39, N-40).

use crate::bounds::{CONNECT_TIMEOUT_MS, RELAYS_WANTED};
use crate::network::address_book::Reach;
use libp2p::core::transport::ListenerId;
use libp2p::swarm::ListenOpts;
use libp2p::{Multiaddr, PeerId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Maximum pause before a relay that has refused is asked again, in milliseconds.
const RESERVE_PAUSE_MS_MAX: u64 = 30_000;
/// Time after a reservation by which its first probe has arrived, in milliseconds.
const PROBE_TIMEOUT_MS: u64 = CONNECT_TIMEOUT_MS + 3_000;
/// Time for which a probe shows a node to be reachable, in milliseconds. One probe may be lost.
const PROBE_VALID_MS: u64 = 2 * super::PROBE_INTERVAL_MS + PROBE_TIMEOUT_MS;

/// A connected peer that offers to relay.
#[derive(Debug)]
struct Relay {
    /// This node's address at the relay.
    circuit: Multiaddr,
    failures: u32,
    /// Earliest time of the next request.
    retry_at: Option<Instant>,
}

/// A reservation that was asked for. It ends with its listener.
#[derive(Debug)]
struct Reservation {
    listener: ListenerId,
    accepted_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct Reservations {
    relays: BTreeMap<PeerId, Relay>,
    asked: BTreeMap<PeerId, Reservation>,
    /// Arrival of the last probe.
    probed_at: Option<Instant>,
}

impl Reservations {
    /// Sets this node's address at a relay, or withdraws the relay.
    pub(super) fn offer(&mut self, peer: PeerId, circuit: Option<Multiaddr>) {
        match (circuit, self.relays.get_mut(&peer)) {
            (Some(circuit), Some(relay)) => relay.circuit = circuit,
            (Some(circuit), None) => _ = self.relays.insert(peer, Relay { circuit, failures: 0, retry_at: None }),
            (None, _) => _ = self.relays.remove(&peer),
        }
    }

    /// Asks one more relay if there are too few: of those with the fewest failures, the lowest in `rank`.
    pub(super) fn reserve<R: Ord>(&mut self, rank: impl Fn(&PeerId) -> R, now: Instant) -> Option<ListenOpts> {
        if self.asked.keys().filter(|peer| self.relays.contains_key(peer)).count() >= RELAYS_WANTED {
            return None;
        }
        let is_free = |peer: &PeerId, relay: &Relay| !self.asked.contains_key(peer) && relay.retry_at <= Some(now);
        let free = self.relays.iter().filter(|(peer, relay)| is_free(peer, relay));
        let (peer, relay) = free.min_by_key(|(peer, relay)| (relay.failures, rank(peer)))?;
        let options = ListenOpts::new(relay.circuit.clone());
        self.asked.insert(*peer, Reservation { listener: options.listener_id(), accepted_at: None });
        Some(options)
    }

    pub(super) fn accepted(&mut self, peer: &PeerId, now: Instant) {
        if let Some(reservation) = self.asked.get_mut(peer) {
            reservation.accepted_at = Some(now);
        }
    }

    pub(super) fn owns(&self, listener: ListenerId) -> bool {
        self.asked.values().any(|reservation| reservation.listener == listener)
    }

    /// Ends the reservation of a listener. Its relay is asked again after a growing pause.
    pub(super) fn ended(&mut self, listener: ListenerId, now: Instant) {
        self.asked.retain(|peer, reservation| {
            if reservation.listener == listener
                && let Some(relay) = self.relays.get_mut(peer)
            {
                let pause = Duration::from_secs(2_u64.saturating_pow(relay.failures));
                relay.retry_at = Some(now + pause.min(Duration::from_millis(RESERVE_PAUSE_MS_MAX)));
                relay.failures = relay.failures.saturating_add(1);
            }
            reservation.listener != listener
        });
    }

    pub(super) fn probed(&mut self, now: Instant) {
        self.probed_at = Some(now);
    }

    /// Returns this node's address at each relay that has accepted it, with the time of that.
    fn held(&self) -> impl Iterator<Item = (&Multiaddr, Instant)> {
        self.asked.iter().filter_map(|(peer, asked)| Some((&self.relays.get(peer)?.circuit, asked.accepted_at?)))
    }

    /// Returns this node's addresses at its relays.
    pub(super) fn circuits(&self) -> Vec<Multiaddr> {
        self.held().map(|(circuit, _)| circuit.clone()).collect()
    }

    /// Returns what the probes show, or `None` while no relay has had the time for one.
    pub(super) fn reach(&self, now: Instant) -> Option<Reach> {
        let is_older = |time: Instant, ms: u64| now.saturating_duration_since(time) >= Duration::from_millis(ms);
        if self.probed_at.is_some_and(|at| !is_older(at, PROBE_VALID_MS)) {
            return Some(Reach::Reachable);
        }
        self.held().any(|(_, since)| is_older(since, PROBE_TIMEOUT_MS)).then_some(Reach::Unreachable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn later(now: Instant, ms: u64) -> Instant {
        now + Duration::from_millis(ms)
    }

    /// Returns reservations with an offer of each of `count` peers, whose ports are their places.
    fn offered(count: usize) -> (Reservations, Vec<PeerId>) {
        let mut reservations = Reservations::default();
        let mut peers: Vec<PeerId> = (0..count).map(|_| PeerId::random()).collect();
        peers.sort_unstable();
        for (place, peer) in peers.iter().enumerate() {
            reservations.offer(*peer, Some(circuit(place)));
        }
        (reservations, peers)
    }

    fn circuit(place: usize) -> Multiaddr {
        format!("/ip4/192.0.2.1/tcp/{place}/p2p-circuit").parse().unwrap()
    }

    #[test]
    fn two_relays_are_asked_and_one_that_refuses_or_withdraws_is_replaced_n_39() {
        let ((mut reservations, peers), now) = (offered(4), Instant::now());
        let first = reservations.reserve(|peer| *peer, now).unwrap();
        assert_eq!(*reservations.reserve(|peer| *peer, now).unwrap().address(), circuit(1));
        assert!(reservations.reserve(|peer| *peer, now).is_none());
        reservations.accepted(&peers[1], now);
        assert_eq!(reservations.circuits(), [circuit(1)]);

        reservations.ended(first.listener_id(), now);
        assert_eq!(*reservations.reserve(|peer| *peer, later(now, 60_000)).unwrap().address(), circuit(2));
        reservations.offer(peers[1], None);
        assert_eq!(reservations.circuits(), []);
        assert_eq!(*reservations.reserve(|peer| *peer, now).unwrap().address(), circuit(3));
    }

    #[test]
    fn a_relay_that_refuses_is_asked_again_after_growing_pauses_n_39() {
        let ((mut reservations, _), mut now) = (offered(1), Instant::now());
        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            let listener = reservations.reserve(|_| (), now).unwrap().listener_id();
            reservations.ended(listener, now);
            assert!(reservations.reserve(|_| (), later(now, seconds * 1_000 - 1)).is_none());
            now = later(now, seconds * 1_000);
        }
    }

    /// Without a relay, no peer probes the node (N-40).
    #[test]
    fn a_node_is_unreachable_only_if_a_relay_had_the_time_for_a_probe_n_40() {
        let ((mut reservations, peers), now) = (offered(1), Instant::now());
        reservations.reserve(|_| (), now);
        assert_eq!(reservations.reach(later(now, PROBE_VALID_MS)), None);
        reservations.accepted(&peers[0], now);
        assert_eq!(reservations.reach(later(now, PROBE_TIMEOUT_MS - 1)), None);
        assert_eq!(reservations.reach(later(now, PROBE_TIMEOUT_MS)), Some(Reach::Unreachable));
        reservations.probed(now);
        assert_eq!(reservations.reach(later(now, PROBE_VALID_MS - 1)), Some(Reach::Reachable));
        assert_eq!(reservations.reach(later(now, PROBE_VALID_MS)), Some(Reach::Unreachable));
    }
}
