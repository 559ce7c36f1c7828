//! Ports for servers that must know theirs before they start.

use std::hash::{BuildHasher, RandomState};
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::TcpSocket;

/// First port that is handed out. All lie below those that systems assign, and below the node's defaults.
const FIRST: u16 = 10_000;
/// Number of ports that can be reserved at once.
const COUNT: u64 = 3_000;

/// A reserved TCP port on 127.0.0.1, which no other test gets while this is held.
///
/// Only Linux lets a node bind a port to which another socket is bound. So the port itself, an even one, stays free,
/// and the socket holds the next one, as a lock among all test programs.
pub struct Port(TcpSocket);

fn bind(port: u16, is_shared: bool) -> Option<TcpSocket> {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(is_shared).unwrap();
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).ok().map(|()| socket)
}

impl Port {
    /// Reserves a free port.
    pub fn reserve() -> Self {
        // At random, since the peers of an earlier test may still dial its port.
        let random = RandomState::new();
        let mut ports = (0..COUNT).map(|draw| FIRST + 2 * (random.hash_one(draw) % COUNT) as u16);
        // The probe is shared, since a child that is just being started keeps a copy of it for a moment.
        let lock = ports.find_map(|port| bind(port + 1, false).filter(|_| bind(port, cfg!(unix)).is_some()));
        Self(lock.expect("a free port"))
    }

    /// Returns the address with the port.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.0.local_addr().unwrap().port() - 1).into()
    }

    /// Returns the address as a multiaddr.
    pub fn listen(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}", self.address().port())
    }
}
