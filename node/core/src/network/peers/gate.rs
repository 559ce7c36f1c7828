//! Limits on pending handshakes and on their rate (`SPEC.md` N-19). They keep an attacker
//! from blocking others with stalled handshakes or flooding the node with connections.

use crate::bounds::HANDSHAKES_MAX;
use crate::network::Bucket;
use crate::network::address_book::{is_quic, subnet};
use crate::platform::Visitor;
use libp2p::core::Endpoint;
use libp2p::core::transport::PortUse;
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent, THandlerOutEvent, ToSwarm,
    dummy,
};
use libp2p::{Multiaddr, PeerId};
use std::collections::HashMap;
use std::convert::Infallible;
use std::net::IpAddr;
use std::task::{Context, Poll};
use std::time::Instant;

/// Maximum number of incoming handshakes per public subnet. Further ones are refused.
const HANDSHAKES_PER_SUBNET_MAX: usize = 32;
/// New connections allowed per second, public subnet and transport, with a burst of twice that.
/// Others are refused before the handshake, which costs 0.5 ms of CPU time.
const SUBNET_CONNECTIONS_PER_SECOND_MAX: u32 = 4;

/// Tracks incoming handshakes.
#[derive(Debug)]
pub struct Gate {
    /// Whether connections are allowed at all.
    is_open: bool,
    pending: HashMap<ConnectionId, Caller>,
    /// Connection rate limit of each public subnet.
    recent: HashMap<Caller, Bucket>,
}

/// The origin of an incoming connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Caller {
    /// The caller's subnet. `None` for an address that all callers may share, such as a container
    /// engine's gateway.
    subnet: Option<IpAddr>,
    /// UDP source addresses can be spoofed, so QUIC and TCP have separate limits.
    is_quic: bool,
}

impl Caller {
    fn at(address: &Multiaddr) -> Self {
        Self { subnet: subnet(address).filter(|subnet| !may_be_gateway(*subnet)), is_quic: is_quic(address) }
    }
}

/// One of the limits is reached.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("too many connections")]
struct Crowded;

impl Gate {
    /// Creates a gate. A closed gate refuses all connections.
    pub(in crate::network) fn new(is_open: bool) -> Self {
        Self { is_open, pending: HashMap::new(), recent: HashMap::new() }
    }

    /// Opens or closes the gate.
    pub(in crate::network) const fn set_open(&mut self, is_open: bool) {
        self.is_open = is_open;
    }

    /// Returns whether a caller is within its limits.
    fn admits(&mut self, caller: Caller, now: Instant) -> bool {
        let count = |alike: &dyn Fn(&Caller) -> bool| self.pending.values().filter(|other| alike(other)).count();
        if count(&|other| other.is_quic == caller.is_quic) >= HANDSHAKES_MAX {
            return false;
        }
        if caller.subnet.is_none() {
            return true;
        }
        if count(&|other| *other == caller) >= HANDSHAKES_PER_SUBNET_MAX {
            return false;
        }
        if self.recent.len() >= HANDSHAKES_MAX {
            self.recent.clear();
        }
        let rate = f64::from(SUBNET_CONNECTIONS_PER_SECOND_MAX);
        self.recent.entry(caller).or_insert(Bucket::full(2.0 * rate, now)).take(now, rate, 2.0 * rate)
    }
}

/// Returns whether a subnet may be that of a gateway in front of all callers. Of loopback, only the
/// usual addresses count, so that `testnet abuse` can use the others to simulate public subnets.
const fn may_be_gateway(subnet: IpAddr) -> bool {
    match subnet {
        IpAddr::V4(ip) => ip.is_private() || ip.is_link_local() || matches!(ip.octets(), [127, 0, 0, _]),
        IpAddr::V6(ip) => ip.is_unique_local() || ip.is_unicast_link_local() || matches!(ip.segments(), [0, 0, 0, ..]),
    }
}

impl NetworkBehaviour for Gate {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let caller = Caller::at(remote);
        let has_file = caller.is_quic || Visitor::Peer.has_capacity();
        if !self.is_open || !has_file || !self.admits(caller, Instant::now()) {
            return Err(ConnectionDenied::new(Crowded));
        }
        self.pending.insert(id, caller);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.pending.remove(&id);
        Ok(dummy::ConnectionHandler)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: Option<PeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        if self.is_open { Ok(Vec::new()) } else { Err(ConnectionDenied::new(Crowded)) }
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: PeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::ListenFailure(failure) = event {
            self.pending.remove(&failure.connection_id);
        }
    }

    fn on_connection_handler_event(&mut self, _: PeerId, _: ConnectionId, event: THandlerOutEvent<Self>) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    //! Tests of connection limits (N-19).

    use super::*;
    use std::time::Duration;

    fn caller(address: &str) -> Caller {
        Caller::at(&address.parse().unwrap())
    }

    /// Counts the callers admitted when they arrive one second apart.
    fn admitted(gate: &mut Gate, callers: impl Iterator<Item = String>) -> usize {
        let mut now = Instant::now();
        let mut next = gate.pending.len();
        callers
            .filter(|address| {
                let caller = caller(address);
                now += Duration::from_secs(1);
                next += 1;
                let admits = gate.admits(caller, now);
                if admits {
                    gate.pending.insert(ConnectionId::new_unchecked(next), caller);
                }
                admits
            })
            .count()
    }

    #[test]
    fn a_subnet_has_a_part_of_the_handshakes_and_quic_does_not_use_up_those_of_tcp() {
        let mut gate = Gate::new(true);
        let crowd = (0..200).map(|host| format!("/ip4/9.1.1.{host}/tcp/1"));
        assert_eq!(admitted(&mut gate, crowd), HANDSHAKES_PER_SUBNET_MAX);
        let container = (0..200).map(|_| "/ip4/172.17.0.1/tcp/1".to_owned());
        assert_eq!(admitted(&mut gate, container), 200, "a container engine stands for many");
        let spoofed = (0..3_000).map(|n| format!("/ip4/11.{}.{}.1/udp/1/quic-v1", n / 250, n % 250));
        assert_eq!(admitted(&mut gate, spoofed), HANDSHAKES_MAX);
        assert_eq!(admitted(&mut gate, std::iter::once("/ip4/9.1.3.1/tcp/1".to_owned())), 1);
    }

    /// Regression test: 300 identities in one subnet reconnected constantly, at 0.5 ms per
    /// handshake. Spoofed QUIC packets could also lock out a chosen subnet.
    #[test]
    fn a_subnet_opens_few_connections_in_a_second_and_others_do_not_suffer() {
        let (mut gate, start) = (Gate::new(true), Instant::now());
        let mut opened = |address: &str| {
            let times = (0..1_000).map(|number| start + Duration::from_millis(10) * number);
            times.filter(|now| gate.admits(caller(address), *now)).count()
        };
        let most = 12 * SUBNET_CONNECTIONS_PER_SECOND_MAX as usize;
        assert!((most - 1..=most).contains(&opened("/ip4/9.1.1.1/udp/1/quic-v1")));
        assert!((most - 1..=most).contains(&opened("/ip4/9.1.1.2/tcp/1")), "over TCP from the same subnet");
        assert_eq!(opened("/ip4/10.0.0.1/tcp/1"), 1_000, "a gateway stands for many");
    }

    #[test]
    fn no_dial_is_made_while_the_gate_is_closed() {
        let id = ConnectionId::new_unchecked(1);
        let dial = |is_open| Gate::new(is_open).handle_pending_outbound_connection(id, None, &[], Endpoint::Dialer);
        assert!(dial(true).is_ok() && dial(false).is_err());
    }
}
