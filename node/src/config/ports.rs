//! Finds servers of one node that are configured with the same port.

use super::error::Fault;
use super::parse::NodeConfig;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use std::net::{IpAddr, SocketAddr};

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
        let (ip, other_ip, port) = (self.address.ip(), other.address.ip(), self.address.port());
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
    ];
    let servers =
        servers.into_iter().filter_map(|(key, address)| Some(Listener { key, address: address?, is_udp: false }));
    let (mut earlier, mut faults) = (Vec::<Listener>::new(), Vec::new());
    for listener in config.listen.iter().filter_map(Listener::for_peers).chain(servers) {
        if let Some(other) = earlier.iter().find(|other| listener.covers(other) || other.covers(&listener)) {
            faults.push((listener.key, Fault::SamePort { address: listener.address, other: other.key }));
        }
        earlier.push(listener);
    }
    faults
}
