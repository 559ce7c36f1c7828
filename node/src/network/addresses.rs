//! Filters the addresses that peers advertise.

use crate::bounds::{ADDRESS_BYTES_MAX, ADDRESSES_PER_PEER_MAX};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Returns whether an address refers to the local machine.
pub(crate) fn is_loopback(address: &Multiaddr) -> bool {
    address.iter().any(|part| match part {
        Protocol::Ip4(ip) => ip.is_loopback(),
        Protocol::Ip6(ip) => ip.is_loopback(),
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => name == "localhost",
        _ => false,
    })
}

/// Returns an address's subnet: /24 for IPv4, /48 for IPv6. One operator can usually obtain all
/// addresses in it.
pub(super) fn subnet(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => {
            let [a, b, c, _] = ip.octets();
            Some(Ipv4Addr::new(a, b, c, 0).into())
        }
        Protocol::Ip6(ip) => {
            let [a, b, c, ..] = ip.segments();
            Some(Ipv6Addr::new(a, b, c, 0, 0, 0, 0, 0).into())
        }
        _ => None,
    }
}

/// Returns whether this node's transports can dial an address.
fn is_dialable(address: &Multiaddr) -> bool {
    let mut parts = address.iter();
    let host = match parts.next() {
        Some(Protocol::Ip4(ip)) => !ip.is_unspecified() && !ip.is_multicast() && !ip.is_broadcast(),
        Some(Protocol::Ip6(ip)) => !ip.is_unspecified() && !ip.is_multicast(),
        Some(Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)) => true,
        _ => false,
    };
    let port = match parts.next() {
        Some(Protocol::Tcp(port)) => port != 0,
        Some(Protocol::Udp(port)) => port != 0 && parts.next() == Some(Protocol::QuicV1),
        _ => false,
    };
    host && port && parts.next().is_none()
}

/// Splits the trailing `/p2p/<peer id>` off an address.
pub(super) fn split_peer(mut address: Multiaddr) -> (Multiaddr, Option<PeerId>) {
    let peer = match address.iter().last() {
        Some(Protocol::P2p(peer)) => Some(peer),
        _ => None,
    };
    if peer.is_some() {
        address.pop();
    }
    (address, peer)
}

/// Returns a few short, dialable addresses among those that `peer` claims. Loopback addresses count
/// only if `remote` is loopback too. Private addresses always count, since whole networks run on
/// them.
pub(super) fn usable(peer: PeerId, claimed: Vec<Multiaddr>, remote: Option<&Multiaddr>) -> Vec<Multiaddr> {
    let local = remote.is_none_or(is_loopback);
    let mut kept: Vec<Multiaddr> = Vec::new();
    for address in claimed {
        if address.len() > ADDRESS_BYTES_MAX || kept.len() >= ADDRESSES_PER_PEER_MAX {
            continue;
        }
        let (address, named) = split_peer(address);
        let right_peer = named.is_none_or(|named| named == peer);
        let reachable = is_dialable(&address) && (local || !is_loopback(&address));
        if right_peer && reachable && !kept.contains(&address) {
            kept.push(address);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(texts: &[&str]) -> Vec<Multiaddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn only_addresses_that_can_be_dialled_are_kept() {
        let remote = "/ip4/10.0.0.7/tcp/4000".parse().unwrap();
        let good = parse(&["/ip4/10.0.0.7/tcp/4001", "/ip6/2001:db8::1/udp/4001/quic-v1", "/dns4/node.example/tcp/1"]);
        let bad = parse(&[
            "/ip4/0.0.0.0/tcp/1",
            "/ip4/10.0.0.7/tcp/0",
            "/ip4/10.0.0.7/udp/9",
            "/ip4/10.0.0.7/tcp/1/ws",
            "/ip4/127.0.0.1/tcp/4001",
            "/unix/socket",
        ]);
        let claimed = bad.into_iter().chain(good.clone()).collect();
        assert_eq!(usable(PeerId::random(), claimed, Some(&remote)), good);
    }

    #[test]
    fn loopback_is_kept_from_a_peer_on_this_machine() {
        let claimed = parse(&["/ip4/127.0.0.1/tcp/4001"]);
        let remote = "/ip4/127.0.0.1/tcp/50000".parse().unwrap();
        assert_eq!(usable(PeerId::random(), claimed.clone(), Some(&remote)), claimed);
    }

    #[test]
    fn addresses_of_somebody_else_and_repetitions_are_dropped() {
        let peer = PeerId::random();
        let plain: Multiaddr = "/ip4/10.0.0.7/tcp/4001".parse().unwrap();
        let own = plain.clone().with(Protocol::P2p(peer));
        let foreign = "/ip4/10.0.0.8/tcp/4001".parse::<Multiaddr>().unwrap().with(Protocol::P2p(PeerId::random()));
        assert_eq!(usable(peer, vec![own, foreign, plain.clone()], None), vec![plain]);
    }

    #[test]
    fn a_long_list_is_cut_off() {
        let claimed = (1..100_u16).map(|port| format!("/ip4/10.0.0.7/tcp/{port}").parse().unwrap()).collect();
        assert_eq!(usable(PeerId::random(), claimed, None).len(), ADDRESSES_PER_PEER_MAX);
    }
}
