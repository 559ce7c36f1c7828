//! The kinds of addresses: loopback, private, public, and those that cannot be dialled.

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Returns whether an address refers to the local machine.
pub fn is_loopback(address: &Multiaddr) -> bool {
    address.iter().any(|part| match part {
        Protocol::Ip4(ip) => ip.is_loopback(),
        Protocol::Ip6(ip) => ip.to_canonical().is_loopback(),
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => {
            name.trim_end_matches('.').rsplit('.').next().is_some_and(|last| last.eq_ignore_ascii_case("localhost"))
        }
        _ => false,
    })
}

/// Returns an address's subnet: /24 for IPv4, /48 for IPv6. One operator can usually obtain all
/// addresses in it.
pub(in crate::network) fn subnet(address: &Multiaddr) -> Option<IpAddr> {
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

/// Returns whether an address is link-local IPv6. A dial would need the interface, which it lacks.
pub(in crate::network) fn is_link_local(address: &Multiaddr) -> bool {
    matches!(address.iter().next(), Some(Protocol::Ip6(ip)) if ip.is_unicast_link_local())
}

/// Returns whether an address without a peer id is worth announcing and believing.
pub(super) fn is_dialable(address: &Multiaddr) -> bool {
    why_undialable(address).is_none() && !matches!(address.iter().last(), Some(Protocol::P2p(_)))
}

/// Returns whether an address leads through a relay.
pub(crate) fn is_circuit(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Splits `ADDRESS/p2p/RELAY/p2p-circuit` into the address and the relay.
pub(crate) fn split_circuit(address: &Multiaddr) -> Option<(Multiaddr, PeerId)> {
    let mut rest = address.clone();
    rest.pop().filter(|last| *last == Protocol::P2pCircuit)?;
    let (place, relay) = split_peer(rest);
    Some((place, relay?))
}

/// Returns whether an address is one of QUIC.
pub(in crate::network) fn is_quic(address: &Multiaddr) -> bool {
    address.iter().any(|part| matches!(part, Protocol::Udp(_)))
}

/// Returns whether an address is in a private range.
pub(in crate::network) fn is_private(address: &Multiaddr) -> bool {
    ip(address).and_then(private_range).is_some()
}

/// Returns the wrong part of an address that does not lead to one node, if it has one.
pub(crate) fn why_undialable(address: &Multiaddr) -> Option<&'static str> {
    use Protocol::{Dns, Dns4, Dns6, Dnsaddr, Ip4, Ip6, QuicV1, Tcp, Udp};
    const UNSPECIFIED: &str = "0.0.0.0 and :: are for listening, and name no machine";
    const GROUP: &str = "a multicast or broadcast address names no single machine";
    let plain = split_peer(address.clone()).0;
    let parts: Vec<_> = plain.iter().collect();
    match parts.as_slice() {
        [Ip4(ip), ..] if ip.is_unspecified() => Some(UNSPECIFIED),
        [Ip6(ip), ..] if ip.to_canonical().is_unspecified() => Some(UNSPECIFIED),
        [Ip4(ip), ..] if ip.is_multicast() || ip.is_broadcast() => Some(GROUP),
        [Ip6(ip), ..] if ip.is_multicast() => Some(GROUP),
        _ if is_link_local(address) => Some("a link-local IPv6 address cannot be dialled"),
        [Dnsaddr(_), ..] => Some("/dnsaddr is for bootstrap addresses only"),
        [_, Tcp(0) | Udp(0), ..] => Some("port 0 cannot be dialled"),
        [Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_), Tcp(_)]
        | [Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_), Udp(_), QuicV1] => None,
        _ => Some("not a TCP or QUIC address"),
    }
}

/// Splits the trailing `/p2p/<peer id>` off an address.
pub fn split_peer(mut address: Multiaddr) -> (Multiaddr, Option<PeerId>) {
    let peer = match address.iter().last() {
        Some(Protocol::P2p(peer)) => Some(peer),
        _ => None,
    };
    if peer.is_some() {
        address.pop();
    }
    (address, peer)
}

/// Returns the IP address at the start of an address.
pub(super) fn ip(address: &Multiaddr) -> Option<IpAddr> {
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.to_canonical()),
        _ => None,
    }
}

/// Returns the transport and port of an address at another IP address.
pub(super) fn with_ip(address: &Multiaddr, ip: IpAddr) -> Multiaddr {
    std::iter::once(ip.into()).chain(address.iter().skip(1)).collect()
}

/// A range of IP addresses that the internet does not route, by its name.
pub(super) type PrivateRange = &'static str;

/// Returns the private range of an IP address, if it is in one.
pub(super) fn private_range(ip: IpAddr) -> Option<PrivateRange> {
    match ip {
        IpAddr::V4(ip) => match ip.octets() {
            [10, ..] => Some("10.0.0.0/8"),
            [100, 64..128, ..] => Some("100.64.0.0/10"),
            [169, 254, ..] => Some("169.254.0.0/16"),
            [172, 16..32, ..] => Some("172.16.0.0/12"),
            [192, 168, ..] => Some("192.168.0.0/16"),
            _ => None,
        },
        IpAddr::V6(ip) if ip.is_unique_local() => Some("fc00::/7"),
        IpAddr::V6(ip) => ip.is_unicast_link_local().then_some("fe80::/10"),
    }
}

/// Returns whether an IP address can be that of a machine on the internet.
pub(super) fn is_public(ip: IpAddr) -> bool {
    private_range(ip).is_none() && !ip.is_loopback() && !ip.is_unspecified() && !ip.is_multicast()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wrong_part_of_an_undialable_address_is_named() {
        let why = |text: &str| why_undialable(&text.parse().unwrap());
        assert_eq!(why("/dns/seed.test/udp/1/quic-v1"), None);
        assert!(why("/ip4/0.0.0.0/tcp/1").unwrap().contains("0.0.0.0"));
        assert!(why("/ip6/fe80::1/tcp/1").unwrap().contains("link-local"));
        assert!(why("/ip4/192.0.2.1/tcp/0").unwrap().contains("port 0"));
    }
}
