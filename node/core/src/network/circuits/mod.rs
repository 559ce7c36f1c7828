//! Circuits: connections between validators that cannot dial each other (`SPEC.md` N-39, N-40).
//!
//! A validator keeps reservations with two peers, its relays. Each relay probes the validator's
//! addresses. If no probe arrives, the validator announces its addresses at the relays, and other
//! validators dial those. A circuit is encrypted end to end, like any connection.

mod probe;
mod reservations;
mod server;
mod setup;

pub(super) use probe::Probes;
pub(super) use server::Server;

use super::address_book::{Reach, is_circuit, is_loopback, is_private, split_peer};
use super::config::NetworkError;
use super::peers::{Action, PeerManager, Proof};
use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::ListenOpts;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId, identify};
use libp2p_relay::{HOP_PROTOCOL_NAME, client};
use reservations::Reservations;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use timecoin_protocol::bounds::ANNOUNCED_ADDRESS_BYTES_MAX;

/// Interval between direct dials of a peer that is connected through a relay, in milliseconds.
const DIRECT_RETRY_MS: u64 = 30_000;
/// Interval between a relay's probes of a validator, in milliseconds (N-40).
const PROBE_INTERVAL_MS: u64 = 30_000;

/// A validator that has a reservation with this node.
#[derive(Debug)]
struct Guest {
    /// The addresses of the last probe.
    probed: Vec<Multiaddr>,
    next_probe: Instant,
}

/// This node's part in circuits, as a validator and as a relay.
pub(super) struct Circuits {
    pub(super) probes: Probes,
    reservations: Reservations,
    guests: HashMap<PeerId, Guest>,
    /// Time of the next direct dial of each peer that is connected through a relay.
    next_direct: HashMap<PeerId, Instant>,
}

impl Circuits {
    pub(super) fn new() -> Result<Self, NetworkError> {
        let reservations = Reservations::default();
        Ok(Self { probes: Probes::new()?, reservations, guests: HashMap::new(), next_direct: HashMap::new() })
    }

    /// Notes whether a node of this network can be a relay of this one.
    pub(super) fn on_identified(&mut self, manager: &PeerManager, peer: PeerId, info: &identify::Info) {
        let address = if info.protocols.contains(&HOP_PROTOCOL_NAME) { relay_address(manager, peer) } else { None };
        let circuit = address.map(|address| address.with(Protocol::P2p(peer)).with(Protocol::P2pCircuit));
        self.reservations.offer(peer, circuit.filter(|circuit| circuit.len() <= ANNOUNCED_ADDRESS_BYTES_MAX));
    }

    pub(super) fn on_client_event(&mut self, manager: &mut PeerManager, event: &client::Event, now: Instant) {
        match *event {
            client::Event::ReservationReqAccepted { relay_peer_id, renewal: false, .. } => {
                self.reservations.accepted(&relay_peer_id, now);
                manager.book.own.circuits = self.reservations.circuits();
                manager.publish_local_addresses();
            }
            // Drop a relay when our reservation with it is renewed. Each renewal can add to the swarm's list of our
            // addresses, so frequent ones could fill our memory. Honest relays grant reservations for a year.
            client::Event::ReservationReqAccepted { relay_peer_id, .. } => manager.drop_peer(relay_peer_id),
            _ => {}
        }
    }

    pub(super) fn on_server_event(&mut self, event: &libp2p_relay::Event, now: Instant) {
        if let libp2p_relay::Event::ReservationReqAccepted { src_peer_id, .. } = *event {
            self.guests.entry(src_peer_id).or_insert(Guest { probed: Vec::new(), next_probe: now });
        }
    }

    /// Notes that a probe has reached this node.
    pub(super) fn on_probed(&mut self, now: Instant) {
        self.reservations.probed(now);
    }

    /// Returns whether a listener is that of a reservation.
    pub(super) fn owns(&self, listener: ListenerId) -> bool {
        self.reservations.owns(listener)
    }

    /// Notes that a reservation was refused or has ended.
    pub(super) fn on_listener_closed(&mut self, listener: ListenerId, now: Instant) {
        self.reservations.ended(listener, now);
    }

    /// Forgets a peer that has gone.
    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.reservations.offer(*peer, None);
        self.guests.remove(peer);
        self.next_direct.remove(peer);
    }

    /// Runs periodic maintenance.
    pub(super) fn on_tick(&mut self, manager: &mut PeerManager, now: Instant) {
        self.probe_guests(manager, now);
        self.dial_directly(manager, now);
        let own = &mut manager.book.own;
        own.circuits = self.reservations.circuits();
        if !own.is_hidden()
            && let Some(reach) = self.reservations.reach(now)
        {
            match (std::mem::replace(&mut own.reach, reach), own.warning()) {
                (Reach::Unreachable, None) => tracing::info!("other nodes can dial this validator again"),
                (Reach::Unknown | Reach::Reachable, Some(warning)) => tracing::warn!("{warning}"),
                _ => {}
            }
        }
    }

    /// Returns the listener for one more reservation, if this node is a validator that lacks one.
    pub(super) fn reserve(&mut self, manager: &PeerManager, now: Instant) -> Option<ListenOpts> {
        let rank = |peer: &PeerId| {
            let ping = manager.peers.get(peer).and_then(|known| known.ping).unwrap_or(Duration::MAX);
            (!manager.is_reserved(peer), !manager.is_validator(peer), ping)
        };
        manager.is_validating().then(|| self.reservations.reserve(rank, now))?
    }

    /// Probes each guest periodically, and when its addresses change (N-40).
    fn probe_guests(&mut self, manager: &PeerManager, now: Instant) {
        for (peer, guest) in self.guests.iter_mut().filter(|(peer, _)| manager.is_validator(peer)) {
            // Probe only the addresses that the validator itself lists in identify, since the probe is meant to tell it
            // whether those work. A probe through another address, such as one from the genesis file, would succeed
            // even if the listed ones are wrong.
            let mut addresses = manager.peers.get(peer).map(|known| known.listed.clone()).unwrap_or_default();
            addresses.retain(|address| manager.book.own.is_for_all(address));
            let is_due = now >= guest.next_probe || addresses != guest.probed;
            if is_due && self.probes.start(*peer, &addresses) {
                *guest = Guest { probed: addresses, next_probe: now + Duration::from_millis(PROBE_INTERVAL_MS) };
            }
        }
    }

    /// Tries to replace circuits by direct connections.
    fn dial_directly(&mut self, manager: &mut PeerManager, now: Instant) {
        for (&peer, known) in &manager.peers {
            let is_relayed = known.is_relayed() && known.takes_part_in_gossip();
            if !is_relayed || self.next_direct.get(&peer).is_some_and(|at| now < *at) {
                continue;
            }
            self.next_direct.insert(peer, now + Duration::from_millis(DIRECT_RETRY_MS));
            let direct = manager.book.addresses(peer).into_iter().filter(|address| !is_circuit(address)).collect();
            let options = DialOpts::peer_id(peer).condition(PeerCondition::NotDialing).addresses(direct);
            manager.actions.push_back(Action::Dial(options.allocate_new_port().build()));
        }
    }
}

/// Returns the address at which other validators can dial a peer, if it is fit to be a relay.
///
/// Only a dial shows that a peer can be reached, but the operator vouches for reserved peers.
fn relay_address(manager: &PeerManager, peer: PeerId) -> Option<Multiaddr> {
    let known = manager.peers.get(&peer).filter(|known| !known.is_relayed())?;
    let dialled = (known.proof == Proof::Dialled).then(|| split_peer(known.address.clone()).0);
    let is_proved = dialled.as_ref().is_some_and(|address| manager.book.own.is_for_all(address));
    if !is_proved && !manager.is_reserved(&peer) {
        return None;
    }
    let direct = dialled.into_iter().chain(manager.book.addresses(peer)).filter(|address| !is_circuit(address));
    direct.min_by_key(|address| (is_loopback(address), is_private(address)))
}
