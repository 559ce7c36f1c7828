//! The QUIC transport, whose dials start late.
//!
//! A small message costs less CPU time over TCP, so near peers should use that. Distant ones still
//! use QUIC, whose handshake takes fewer round trips.

use futures::FutureExt;
use futures::future::BoxFuture;
use libp2p::core::transport::{DialOpts, ListenerId, TransportError, TransportEvent};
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
pub(super) struct Quic(quic::tokio::Transport);

impl Quic {
    pub(super) fn new(keypair: &Keypair) -> Self {
        let mut config = quic::Config::new(keypair);
        config.max_idle_timeout = IDLE_TIMEOUT_MS;
        config.keep_alive_interval = KEEP_ALIVE;
        config.max_stream_data = STREAM_BYTES_MAX;
        config.max_connection_data = CONNECTION_BYTES_MAX;
        Self(quic::tokio::Transport::new(config))
    }
}

impl Transport for Quic {
    type Output = (PeerId, quic::Connection);
    type Error = quic::Error;
    type ListenerUpgrade = quic::Connecting;
    type Dial = BoxFuture<'static, Result<Self::Output, Self::Error>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<Self::Error>> {
        self.0.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.0.remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<Self::Error>> {
        let dial = self.0.dial(address, options)?; // sends nothing until it is polled
        Ok(tokio::time::sleep(TCP_HEAD_START).then(|()| dial).boxed())
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, Self::Error>> {
        Pin::new(&mut self.0).poll(cx)
    }
}
