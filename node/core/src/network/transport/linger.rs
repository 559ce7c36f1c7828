//! Keeps a QUIC stream that was only written to until the peer has finished with it, like a lingering close in TCP.
//!
//! With lazy negotiation, a message leaves together with the name of its protocol. A protocol that expects no answer,
//! such as identify's push, then drops its stream before the peer has confirmed that name. QUIC would tell the peer to
//! stop sending, so its confirmation would fail, and it would discard the message unread. yamux ignores late data.

use futures::{AsyncRead, AsyncReadExt, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::quic;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;

/// Longest time for which a dropped stream is kept. libp2p allows as much for a negotiation.
const LINGER_MAX: Duration = Duration::from_secs(10);
/// Maximum number of bytes that are read from a dropped stream. A confirmation only repeats two names.
const LINGER_BYTES_MAX: u64 = 1024;

/// A QUIC connection whose streams linger.
pub(super) struct Lingering(pub(super) quic::Connection);

impl StreamMuxer for Lingering {
    type Substream = Stream;
    type Error = quic::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, quic::Error>> {
        Pin::new(&mut self.0).poll_inbound(cx).map_ok(Stream::new)
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Stream, quic::Error>> {
        Pin::new(&mut self.0).poll_outbound(cx).map_ok(Stream::new)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), quic::Error>> {
        Pin::new(&mut self.0).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, quic::Error>> {
        Pin::new(&mut self.0).poll(cx)
    }
}

/// A stream that lingers if its owner has closed it without ever reading.
///
/// An abandoned request has been read from, so its response is still stopped at once. So has each stream that a peer
/// opens, which therefore cannot make any linger.
pub(super) struct Stream {
    /// `None` only during the drop.
    inner: Option<quic::Stream>,
    is_read: bool,
    is_closed: bool,
}

impl Stream {
    const fn new(inner: quic::Stream) -> Self {
        Self { inner: Some(inner), is_read: false, is_closed: false }
    }

    fn inner(&mut self) -> io::Result<Pin<&mut quic::Stream>> {
        self.inner.as_mut().map(Pin::new).ok_or_else(|| io::ErrorKind::NotConnected.into())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        if self.is_closed
            && !self.is_read
            && let Some(stream) = self.inner.take()
            && let Ok(runtime) = Handle::try_current()
        {
            runtime.spawn(async move {
                let mut rest = stream.take(LINGER_BYTES_MAX);
                let _ = tokio::time::timeout(LINGER_MAX, rest.read_to_end(&mut Vec::new())).await;
            });
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        self.is_read = true;
        self.inner()?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.inner()?.poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner()?.poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_closed = true;
        self.inner()?.poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::super::{lazy_swarm_config, transport};
    use futures::StreamExt;
    use libp2p::identity::Keypair;
    use libp2p::swarm::SwarmEvent;
    use libp2p::{Multiaddr, Swarm, identify};
    use timecoin_harness::WAIT_TIMEOUT;

    fn swarm() -> Swarm<identify::Behaviour> {
        let key = Keypair::generate_ed25519();
        let behaviour = identify::Behaviour::new(identify::Config::new("test".into(), key.public()));
        Swarm::new(transport(&key).unwrap(), behaviour, key.public().to_peer_id(), lazy_swarm_config())
    }

    /// Returns once a seed has learnt an address that its peer got after the first identification.
    async fn push_address(listen: &str) {
        let (mut seed, mut node) = (swarm(), swarm());
        let public: Multiaddr = "/memory/7".parse().unwrap();
        seed.listen_on(listen.parse().unwrap()).unwrap();
        loop {
            let event = tokio::select! {
                event = seed.select_next_some() => event,
                _ = node.select_next_some() => continue,
            };
            match event {
                SwarmEvent::NewListenAddr { address, .. } => node.dial(address).unwrap(),
                SwarmEvent::Behaviour(identify::Event::Received { info, .. }) => {
                    if info.listen_addrs.contains(&public) {
                        return;
                    }
                    node.add_external_address(public.clone());
                    node.behaviour_mut().push([*seed.local_peer_id()]);
                }
                _ => {}
            }
        }
    }

    /// Regression test: nodes behind 1:1 NAT whose seed used QUIC never found one another.
    #[tokio::test]
    async fn a_pushed_address_arrives_over_each_transport() {
        for listen in ["/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"] {
            tokio::time::timeout(WAIT_TIMEOUT, push_address(listen)).await.expect(listen);
        }
    }
}
