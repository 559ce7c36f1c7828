//! Ports for servers that must know theirs before they start.

use std::net::SocketAddr;
use tokio::net::TcpSocket;

/// A reserved TCP port on 127.0.0.1. While it is held, the OS does not assign it elsewhere, but a
/// node can bind it explicitly.
pub struct Port(TcpSocket);

impl Port {
    /// Reserves a free port.
    pub fn reserve() -> Self {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        Self(socket)
    }

    /// Returns the address with the port.
    pub fn address(&self) -> SocketAddr {
        self.0.local_addr().unwrap()
    }

    /// Returns the address as a multiaddr.
    pub fn listen(&self) -> String {
        format!("/ip4/127.0.0.1/tcp/{}", self.address().port())
    }
}
