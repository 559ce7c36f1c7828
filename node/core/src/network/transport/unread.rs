//! A limit on the bytes that yamux buffers for one connection (`SPEC.md` N-19).
//!
//! yamux grants each of 512 streams 256 KiB and has no smaller limit for all of them together. So
//! bytes are counted as they leave the socket and as they leave the streams, and the socket is not
//! read while the difference is too large. A connection that stays stuck fails its pings (N-18).

use futures::{AsyncRead, AsyncWrite, ready};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

/// Bytes of a TCP connection that no stream has read. When reached: the socket is not read.
pub(super) const UNREAD_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Bytes per millisecond that leave [`UNREAD_BYTES_MAX`] unread: frame headers and dropped streams.
pub(super) const UNREAD_BYTES_FORGIVEN_PER_MS: usize = 128;
/// Pause before a connection at its limit is checked again.
const PAUSE: Duration = Duration::from_millis(2);

/// Bytes of one connection that no stream has read yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Unread(Arc<AtomicUsize>);

impl Unread {
    /// Wraps the socket of the connection.
    pub(super) fn socket<T>(&self, inner: T) -> Metered<T> {
        Metered { inner, unread: self.clone(), side: Side::Socket { forgiven_at: Instant::now(), pause: None } }
    }

    /// Wraps a stream of the connection.
    pub(super) fn stream<T>(&self, inner: T) -> Metered<T> {
        Metered { inner, unread: self.clone(), side: Side::Stream }
    }

    /// Subtracts `bytes` and returns the rest.
    fn release(&self, bytes: usize) -> usize {
        let less = |unread: usize| Some(unread.saturating_sub(bytes));
        self.0.fetch_update(Ordering::Relaxed, Ordering::Relaxed, less).unwrap_or_default().saturating_sub(bytes)
    }
}

/// A socket or stream whose reads are counted.
#[derive(Debug)]
pub(super) struct Metered<T> {
    inner: T,
    unread: Unread,
    side: Side,
}

#[derive(Debug)]
enum Side {
    Socket { forgiven_at: Instant, pause: Option<Pin<Box<Sleep>>> },
    Stream,
}

impl<T> Metered<T> {
    /// Waits until the socket may be read.
    fn poll_capacity(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Side::Socket { forgiven_at, pause } = &mut self.side else { return Poll::Ready(()) };
        while self.unread.0.load(Ordering::Relaxed) >= UNREAD_BYTES_MAX {
            if let Some(pause) = pause {
                ready!(pause.as_mut().poll(cx));
            }
            // Reduce the count of unread bytes as time passes. The count includes frame headers and the data of dropped
            // streams, which nobody reads. These bytes would otherwise add up and block the connection forever.
            let waited = std::mem::replace(forgiven_at, Instant::now()).elapsed();
            let waited_ms = usize::try_from(waited.as_millis()).unwrap_or(usize::MAX);
            let rest = self.unread.release(waited_ms.saturating_mul(UNREAD_BYTES_FORGIVEN_PER_MS));
            *pause = (rest >= UNREAD_BYTES_MAX).then(|| Box::pin(sleep(PAUSE)));
        }
        Poll::Ready(())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for Metered<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_capacity(cx));
        let bytes = ready!(Pin::new(&mut self.inner).poll_read(cx, buffer))?;
        match self.side {
            Side::Socket { .. } => self.unread.0.fetch_add(bytes, Ordering::Relaxed),
            Side::Stream => self.unread.release(bytes),
        };
        Poll::Ready(Ok(bytes))
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Metered<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
