//! The ports of a node: those that overlap, and those that it also opens on IPv6.

use super::{Fault, NodeConfig};
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

const PEERS: &str = "network.listen";

struct Listener {
    key: &'static str,
    address: SocketAddr,
    is_udp: bool,
}

impl Listener {
    fn for_peers(address: &Multiaddr) -> Option<Self> {
        let mut parts = address.iter();
        let ip = match parts.next()? {
            Protocol::Ip4(ip) => IpAddr::V4(ip),
            Protocol::Ip6(ip) => IpAddr::V6(ip),
            _ => return None,
        };
        let (port, is_udp) = match parts.next()? {
            Protocol::Tcp(port) => (port, false),
            Protocol::Udp(port) => (port, true),
            _ => return None,
        };
        Some(Self { key: PEERS, address: SocketAddr::new(ip, port), is_udp })
    }

    /// Returns whether this listener takes the address of `other`.
    fn covers(&self, other: &Self) -> bool {
        let ip = self.address.ip();
        let other_ip = other.address.ip();
        let port = self.address.port();
        // libp2p shares TCP ports among its listeners, and keeps IPv6 sockets off IPv4.
        let is_shared = self.key == other.key && !self.is_udp;
        let same_version = ip.is_ipv4() == other_ip.is_ipv4() || (ip.is_ipv6() && self.key != PEERS);
        let same_port = port != 0 && port == other.address.port() && self.is_udp == other.is_udp;
        same_port && !is_shared && (ip == other_ip || (ip.is_unspecified() && same_version))
    }
}

/// Returns each key whose address overlaps with an earlier one.
pub(super) fn overlaps(config: &NodeConfig) -> Vec<(&'static str, Fault)> {
    let servers = [
        ("rpc.listen", config.rpc.as_ref().map(|rpc| rpc.listen)),
        ("metrics.listen", config.metrics),
        ("web.listen", config.web.as_ref().map(|web| web.listen)),
        ("rpc.public_listen", config.public_rpc.as_ref().map(|public| public.listen)),
    ];
    let servers =
        servers.into_iter().filter_map(|(key, address)| Some(Listener { key, address: address?, is_udp: false }));
    let mut earlier = Vec::<Listener>::new();
    let mut faults = Vec::new();
    for listener in config.listen.iter().filter_map(Listener::for_peers).chain(servers) {
        if let Some(other) = earlier.iter().find(|other| listener.covers(other) || other.covers(&listener)) {
            faults.push((listener.key, Fault::SamePort { address: listener.address, other: other.key }));
        }
        earlier.push(listener);
    }
    faults
}

/// Returns the IPv6 addresses to listen on as well, if the machine has IPv6. There are some only if
/// `network.listen` has its default form: TCP and QUIC on one port of 0.0.0.0, and nothing else.
pub fn implied_ipv6(config: &NodeConfig) -> Vec<Multiaddr> {
    let Some(first) = config.listen.first().and_then(Listener::for_peers) else { return Vec::new() };
    let port = first.address.port();
    let both = |any: Multiaddr| {
        vec![any.clone().with(Protocol::Tcp(port)), any.with(Protocol::Udp(port)).with(Protocol::QuicV1)]
    };
    let servers =
        [config.rpc.as_ref().map(|rpc| rpc.listen), config.metrics, config.web.as_ref().map(|web| web.listen)];
    let is_free = port != 0 && servers.into_iter().flatten().all(|server| server.port() != port);
    if is_free && config.listen == both(Ipv4Addr::UNSPECIFIED.into()) {
        both(Ipv6Addr::UNSPECIFIED.into())
    } else {
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Override, Sources, load, parse};

    fn implied(key: &str, text: &str) -> Vec<String> {
        let flags = vec![Override { key: key.into(), text: text.into(), flag: "--set".into() }];
        let config = parse(&load(&Sources { flags, ..Sources::default() }).unwrap()).unwrap();
        implied_ipv6(&config).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_the_default_form_of_listen_implies_ipv6() {
        assert_eq!(implied("log.level", "info"), ["/ip6/::/tcp/24100", "/ip6/::/udp/24100/quic-v1"]);
        let other_port = implied(PEERS, "/ip4/0.0.0.0/tcp/7,/ip4/0.0.0.0/udp/7/quic-v1");
        assert_eq!(other_port, ["/ip6/::/tcp/7", "/ip6/::/udp/7/quic-v1"]);
        for (key, text) in [
            (PEERS, "/ip4/0.0.0.0/tcp/7"),
            (PEERS, "/ip4/127.0.0.1/tcp/7,/ip4/127.0.0.1/udp/7/quic-v1"),
            (PEERS, "/ip4/0.0.0.0/tcp/0,/ip4/0.0.0.0/udp/0/quic-v1"),
            ("rpc.listen", "[::1]:24100"),
        ] {
            assert!(implied(key, text).is_empty(), "{text}");
        }
    }
}
