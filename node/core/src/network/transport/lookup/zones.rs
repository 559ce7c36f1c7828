//! Lets hickory reach a DNS server at a link-local address, as IPv6 routers announce it.
//!
//! Such an address is complete only with its *zone*, the interface after the `%` in `fe80::1%en0`. Hickory drops the
//! zone when it reads the configuration, so these sockets put it back.

use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use hickory_resolver::net::runtime::{DnsUdpSocket, RuntimeProvider, TokioHandle, TokioRuntimeProvider, TokioTime};
use std::io;
use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::UdpSocket;

/// A source of sockets that knows the zones of the system's servers.
#[derive(Clone)]
pub(super) struct Zones {
    tokio: TokioRuntimeProvider,
    servers: Vec<SocketAddr>,
}

/// A socket for the questions to one server.
pub(super) struct ZonedSocket {
    socket: UdpSocket,
    server: SocketAddr,
}

impl Zones {
    /// Reads `/etc/resolv.conf`, which blocks. macOS keeps that file current too.
    pub(super) fn read() -> Self {
        let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
        let hosts = text.lines().filter_map(|line| line.strip_prefix("nameserver")?.split_whitespace().next());
        let has_zone = |host: &&str| host.split_once('%').is_some_and(|(ip, _)| ip.parse::<Ipv6Addr>().is_ok());
        // For an IP address with a zone, `to_socket_addrs` asks no server. It only finds the interface's index.
        let servers = hosts.filter(has_zone).flat_map(|host| (host, 53).to_socket_addrs()).flatten().collect();
        Self { tokio: TokioRuntimeProvider::default(), servers }
    }

    fn complete(&self, server: SocketAddr) -> SocketAddr {
        let is_same = |zoned: &SocketAddr| zoned.ip() == server.ip() && zoned.port() == server.port();
        self.servers.iter().copied().find(is_same).unwrap_or(server)
    }
}

impl RuntimeProvider for Zones {
    type Handle = TokioHandle;
    type Timer = TokioTime;
    type Udp = ZonedSocket;
    type Tcp = <TokioRuntimeProvider as RuntimeProvider>::Tcp;

    fn create_handle(&self) -> TokioHandle {
        self.tokio.create_handle()
    }

    fn connect_tcp(
        &self,
        server: SocketAddr,
        local: Option<SocketAddr>,
        timeout: Option<Duration>,
    ) -> BoxFuture<'static, io::Result<Self::Tcp>> {
        self.tokio.connect_tcp(self.complete(server), local, timeout)
    }

    fn bind_udp(&self, local: SocketAddr, server: SocketAddr) -> BoxFuture<'static, io::Result<ZonedSocket>> {
        let server = self.complete(server);
        self.tokio.bind_udp(local, server).map_ok(move |socket| ZonedSocket { socket, server }).boxed()
    }
}

impl DnsUdpSocket for ZonedSocket {
    type Time = TokioTime;

    fn poll_recv_from(&self, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<(usize, SocketAddr)>> {
        DnsUdpSocket::poll_recv_from(&self.socket, cx, buffer)
    }

    fn poll_send_to(&self, cx: &mut Context<'_>, message: &[u8], _: SocketAddr) -> Poll<io::Result<usize>> {
        self.socket.poll_send_to(cx, message, self.server)
    }
}
