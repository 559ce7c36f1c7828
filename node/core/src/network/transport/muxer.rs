//! yamux with a close timeout. Plain yamux waits until all data is flushed, so a peer that stops
//! reading could never be disconnected.

use super::corked::Corked;
use super::unread::{Metered, Unread};
use futures::future::{Ready, ready};
use futures::{AsyncRead, AsyncWrite};
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p::yamux;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Sleep, sleep};

/// Timeout for closing a connection.
const CLOSE_MAX: Duration = Duration::from_secs(1);

/// A yamux configuration that adds the close timeout.
#[derive(Clone, Debug, Default)]
pub(super) struct Yamux(yamux::Config);

/// A connection with a close timeout.
#[derive(Debug)]
pub(super) struct InTime<M> {
    muxer: M,
    unread: Unread,
    /// The close timer, once started.
    closing: Option<Pin<Box<Sleep>>>,
}

impl<M> InTime<M> {
    const fn new(muxer: M, unread: Unread) -> Self {
        Self { muxer, unread, closing: None }
    }
}

impl<M: StreamMuxer<Substream: Unpin> + Unpin> StreamMuxer for InTime<M> {
    type Substream = Metered<M::Substream>;
    type Error = M::Error;

    fn poll_inbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.muxer).poll_inbound(cx).map_ok(|stream| self.unread.stream(stream))
    }

    fn poll_outbound(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<Self::Substream, M::Error>> {
        Pin::new(&mut self.muxer).poll_outbound(cx).map_ok(|stream| self.unread.stream(stream))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<(), M::Error>> {
        if let Poll::Ready(closed) = Pin::new(&mut self.muxer).poll_close(cx) {
            return Poll::Ready(closed);
        }
        let closing = self.closing.get_or_insert_with(|| Box::pin(sleep(CLOSE_MAX)));
        closing.as_mut().poll(cx).map(Ok)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, M::Error>> {
        Pin::new(&mut self.muxer).poll(cx)
    }
}

impl UpgradeInfo for Yamux {
    type Info = <yamux::Config as UpgradeInfo>::Info;
    type InfoIter = <yamux::Config as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        self.0.protocol_info()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for Yamux {
    type Output = InTime<yamux::Muxer<Corked<Metered<C>>>>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Output>>;

    fn upgrade_inbound(self, socket: C, info: Self::Info) -> Self::Future {
        let unread = Unread::default();
        let muxer = self.0.upgrade_inbound(Corked::new(unread.socket(socket)), info).into_inner();
        ready(muxer.map(|muxer| InTime::new(muxer, unread)))
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for Yamux {
    type Output = InTime<yamux::Muxer<Corked<Metered<C>>>>;
    type Error = io::Error;
    type Future = Ready<io::Result<Self::Output>>;

    fn upgrade_outbound(self, socket: C, info: Self::Info) -> Self::Future {
        let unread = Unread::default();
        let muxer = self.0.upgrade_outbound(Corked::new(unread.socket(socket)), info).into_inner();
        ready(muxer.map(|muxer| InTime::new(muxer, unread)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::unread::{UNREAD_BYTES_FORGIVEN_PER_MS, UNREAD_BYTES_MAX};
    use super::*;
    use futures::AsyncReadExt;
    use futures::io::Cursor;
    use libp2p::core::muxing::StreamMuxerExt;

    /// A connection whose remote side never reads.
    struct Stuck;

    impl StreamMuxer for Stuck {
        type Substream = Cursor<Vec<u8>>;
        type Error = io::Error;

        fn poll_inbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Self::Substream>> {
            Poll::Pending
        }

        fn poll_outbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<Self::Substream>> {
            Poll::Pending
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Pending
        }

        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
            Poll::Pending
        }
    }

    /// yamux buffered 64 MiB for streams that the node had not accepted yet.
    #[tokio::test]
    async fn a_peer_cannot_fill_memory_through_unread_streams_n_19() {
        const WINDOW: u32 = 256 * 1024;
        let mut frames = Vec::new();
        for stream in 0..256_u32 {
            // A yamux data frame with the SYN flag, which opens a stream and fills its whole receive window.
            frames.extend([[0, 0, 0, 1], (2 * stream + 1).to_be_bytes(), WINDOW.to_be_bytes()].concat());
            frames.extend_from_slice(&vec![0; WINDOW as usize]);
        }
        let begin = std::time::Instant::now();
        let socket = Script(Cursor::new(frames));
        let mut muxer = Yamux::default().upgrade_inbound(socket, "/yamux/1.0.0").await.unwrap();
        let mut cx = Context::from_waker(std::task::Waker::noop());
        let mut streams = Vec::new();
        while let Poll::Ready(Ok(stream)) = muxer.poll_inbound_unpin(&mut cx) {
            streams.push(stream);
        }
        let forgiven = UNREAD_BYTES_FORGIVEN_PER_MS * usize::try_from(begin.elapsed().as_millis()).unwrap();
        assert!((streams.len() - 1) * WINDOW as usize <= UNREAD_BYTES_MAX + forgiven, "{}", streams.len());

        for stream in &mut streams {
            stream.read_exact(&mut vec![0; WINDOW as usize]).await.unwrap();
        }
        assert!(matches!(muxer.poll_inbound_unpin(&mut cx), Poll::Ready(Ok(_))), "reading makes room");
    }

    /// A socket that delivers prepared bytes and discards all writes.
    struct Script(Cursor<Vec<u8>>);

    impl AsyncRead for Script {
        fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.0).poll_read(cx, buffer)
        }
    }

    impl AsyncWrite for Script {
        fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            Poll::Ready(Ok(bytes.len()))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Regression test: the connection stayed open forever. A full node kept trying to evict that
    /// same peer, so the peer limit had no effect.
    #[tokio::test]
    async fn a_connection_with_a_peer_that_does_not_read_closes_in_time_n_19() {
        let closed = tokio::time::timeout(2 * CLOSE_MAX, InTime::new(Stuck, Unread::default()).close()).await;
        assert!(matches!(closed, Ok(Ok(()))), "{closed:?}");
    }
}
