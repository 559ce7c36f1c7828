//! The QUIC transport, whose dials start late and share a socket.
//!
//! A small message costs less CPU time over TCP, so near peers should use that. Distant ones still
//! use QUIC, whose handshake takes fewer round trips.

use futures::FutureExt;
use futures::future::BoxFuture;
use libp2p::core::Endpoint;
use libp2p::core::transport::{DialOpts, ListenerId, PortUse, TransportError, TransportEvent};
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId, Transport, quic};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

/// Delay of each dial.
const TCP_HEAD_START: Duration = Duration::from_millis(200);
/// Idle timeout of a connection, in milliseconds. It is short because a killed peer's stale
/// connection swallows gossip and requests, even after the peer reconnects.
const IDLE_TIMEOUT_MS: u32 = 5_000;
/// Interval between keep-alive packets.
const KEEP_ALIVE: Duration = Duration::from_millis(1_500);
/// Receive window per stream, in bytes: 10 MB/s at a 100 ms round trip. It is small because
/// out-of-order data is buffered until the gap fills, which may never happen.
const STREAM_BYTES_MAX: u32 = 1024 * 1024;
/// Receive window per connection, in bytes.
const CONNECTION_BYTES_MAX: u32 = 2 * STREAM_BYTES_MAX;

/// libp2p's QUIC transport with delayed dials.
pub(super) struct Quic {
    listener: quic::tokio::Transport,
    /// Makes the dials that must not use a listening port. Each socket zeroes megabytes of buffers,
    /// even if TCP then wins, so they share one.
    dialler: Option<quic::tokio::Transport>,
}

impl Quic {
    pub(super) fn new(keypair: &Keypair) -> Self {
        let mut config = quic::Config::new(keypair);
        config.max_idle_timeout = IDLE_TIMEOUT_MS;
        config.keep_alive_interval = KEEP_ALIVE;
        config.max_stream_data = STREAM_BYTES_MAX;
        config.max_connection_data = CONNECTION_BYTES_MAX;
        Self {
            listener: quic::tokio::Transport::new(config.clone()),
            dialler: Some(quic::tokio::Transport::new(config)),
        }
    }

    /// Gives each dial a port of its own, which no firewall remembers from an earlier one.
    pub(super) fn with_new_ports(self) -> Self {
        Self { dialler: None, ..self }
    }
}

impl Transport for Quic {
    type Output = (PeerId, quic::Connection);
    type Error = quic::Error;
    type ListenerUpgrade = quic::Connecting;
    type Dial = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.listener.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.listener.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        // The dial sends nothing until it is polled. So it can be created here, and still wait for `TCP_HEAD_START`.
        let dial = match (&mut self.dialler, options.role, options.port_use) {
            (Some(dialler), Endpoint::Dialer, PortUse::New) => {
                dialler.dial(address, DialOpts { port_use: PortUse::Reuse, ..options })?
            }
            _ => self.listener.dial(address, options)?,
        };
        Ok(tokio::time::sleep(TCP_HEAD_START).then(|()| dial).boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        Pin::new(&mut self.listener).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::UdpSocket;

    /// Returns the port from which a dial arrives. The dial goes on, so its port stays in use.
    async fn source_port(quic: &mut Quic) -> u16 {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = format!("/ip4/127.0.0.1/udp/{}/quic-v1", socket.local_addr().unwrap().port());
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        tokio::spawn(quic.dial(address.parse().unwrap(), options).unwrap());
        socket.recv_from(&mut [0; 2_048]).await.unwrap().1.port()
    }

    #[tokio::test]
    async fn dials_share_a_socket_unless_they_need_new_ports() {
        let mut quic = Quic::new(&Keypair::generate_ed25519());
        assert_eq!(source_port(&mut quic).await, source_port(&mut quic).await);
        let mut quic = quic.with_new_ports();
        assert_ne!(source_port(&mut quic).await, source_port(&mut quic).await);
    }
}
