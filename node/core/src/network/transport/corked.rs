//! Sends all frames that yamux has ready in one packet.
//!
//! yamux flushes after each frame, and reads from the socket once it has no more to send. So a
//! flush is put off until that read, which follows in the same poll.

use futures::{AsyncRead, AsyncWrite, ready};
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A buffered socket that is flushed by reading from it.
#[derive(Debug)]
pub(super) struct Corked<T> {
    inner: T,
    has_unflushed: bool,
}

impl<T> Corked<T> {
    pub(super) const fn new(inner: T) -> Self {
        Self { inner, has_unflushed: false }
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Corked<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        // Read even if the flush is pending. If both sides had full send buffers and neither read, they would deadlock.
        if self.has_unflushed {
            self.has_unflushed = Pin::new(&mut self.inner).poll_flush(cx)?.is_pending();
        }
        Pin::new(&mut self.inner).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Corked<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.has_unflushed = true;
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.inner).poll_flush(cx))?;
        Pin::new(&mut self.inner).poll_close(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::super::muxer::Yamux;
    use super::*;
    use futures::AsyncWriteExt;
    use libp2p::core::muxing::StreamMuxerExt;
    use libp2p::core::upgrade::OutboundConnectionUpgrade;
    use std::future::poll_fn;
    use std::sync::mpsc;

    /// A silent socket that reports the bytes of each flush.
    struct Packets(Vec<u8>, mpsc::Sender<Vec<u8>>);

    impl AsyncRead for Packets {
        fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut [u8]) -> Poll<io::Result<usize>> {
            Poll::Pending
        }
    }

    impl AsyncWrite for Packets {
        fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            Pin::new(&mut self.0).poll_write(cx, bytes)
        }

        fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            let packet = std::mem::take(&mut self.0);
            Poll::Ready(self.1.send(packet).map_err(io::Error::other))
        }

        fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// Also fails if a later yamux no longer reads after it has written.
    #[tokio::test]
    async fn frames_of_two_streams_leave_in_one_packet_within_one_poll() {
        let (sender, packets) = mpsc::channel();
        let mut muxer = Yamux::default().upgrade_outbound(Packets(Vec::new(), sender), "/yamux/1.0.0").await.unwrap();
        let mut streams = Vec::new();
        for text in ["payment", "vote"] {
            let mut stream = poll_fn(|cx| muxer.poll_outbound_unpin(cx)).await.unwrap();
            stream.write_all(text.as_bytes()).await.unwrap();
            streams.push(stream);
        }
        assert!(muxer.poll_unpin(&mut Context::from_waker(std::task::Waker::noop())).is_pending());
        let packet = String::from_utf8_lossy(&packets.try_recv().unwrap()).into_owned();
        assert!(packet.contains("payment") && packet.contains("vote"), "{packet:?}");
    }
}
