//! TCP servers on free ports, and a link between two programs that can be slow or fail.

use crate::RUNTIME;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep_until};

/// The result of one read from either end of a [`link`].
pub struct Chunk<'a> {
    /// The bytes. There are none if that end has closed the connection.
    pub bytes: &'a [u8],
    /// Whether the bytes come from the link's target.
    pub is_answer: bool,
    /// The time since the connection was opened.
    pub age: Duration,
}

/// The treatment of a [`Chunk`].
pub enum Fate {
    /// It arrives after this time, and after all earlier chunks.
    Delayed(Duration),
    /// It never arrives, and neither end is told.
    Lost,
    /// It never arrives, and both ends are closed.
    HangUp,
}

/// Listens on a free port of 127.0.0.1, and runs `serve` for each connection until the test program ends.
pub fn listen<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output: Send> + Send + 'static,
{
    // Bound without a runtime, so that both synchronous and asynchronous tests can call this.
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    RUNTIME.spawn(async move {
        let listener = TcpListener::from_std(listener).unwrap();
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream));
        }
    });
    address
}

/// Returns an address whose connections are forwarded to `target`, each chunk as `fate` decides.
pub fn link(target: SocketAddr, fate: impl Fn(Chunk<'_>) -> Fate + Send + Sync + 'static) -> SocketAddr {
    let fate = Arc::new(fate);
    listen(move |near| {
        let fate = Arc::clone(&fate);
        async move {
            let far = TcpStream::connect(target).await?;
            near.set_nodelay(true)?;
            far.set_nodelay(true)?;
            let (from_near, to_near) = near.into_split();
            let (from_far, to_far) = far.into_split();
            tokio::try_join!(carry(from_near, to_far, false, &*fate), carry(from_far, to_near, true, &*fate))
        }
    })
}

/// Forwards one direction of a connection. An error ends the other direction too.
async fn carry(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    is_answer: bool,
    fate: &impl Fn(Chunk<'_>) -> Fate,
) -> io::Result<()> {
    let opened = Instant::now();
    let (sender, mut in_flight) = tokio::sync::mpsc::unbounded_channel::<(Instant, Vec<u8>)>();
    tokio::spawn(async move {
        while let Some((due, bytes)) = in_flight.recv().await {
            // Tokio's timer rounds up to a millisecond, even for a time that has passed.
            if due > Instant::now() {
                sleep_until(due).await;
            }
            to.write_all(&bytes).await?;
        }
        to.shutdown().await
    });
    let mut buffer = vec![0; 1 << 16];
    loop {
        let length = from.read(&mut buffer).await.unwrap_or(0);
        let bytes = &buffer[..length];
        match fate(Chunk { bytes, is_answer, age: opened.elapsed() }) {
            Fate::Delayed(delay) => drop(sender.send((Instant::now() + delay, bytes.to_vec()))),
            // Returning would close the other end, which must not learn that this one has gone.
            Fate::Lost if length == 0 => std::future::pending().await,
            Fate::Lost => {}
            Fate::HangUp => return Err(io::ErrorKind::ConnectionAborted.into()),
        }
        if length == 0 {
            return Ok(());
        }
    }
}
