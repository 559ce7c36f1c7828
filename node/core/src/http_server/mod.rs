//! Serves HTTP connections, limiting their number and lifetime.

mod hosts;
mod proxies;

pub(crate) use hosts::{Foreign, Hosts};
pub use proxies::forwarded_for;
pub(crate) use proxies::{FORWARDED_FOR, is_proxy};

use crate::bounds::HTTP_LAST_ANSWER_MS_MAX;
use crate::platform::{Visitor, open_files_max};
use axum::serve::Listener;
use axum::{BoxError, Router};
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Maximum number of connections to each of the web and metrics servers. Further ones are closed at
/// once.
const HTTP_CONNECTIONS_MAX: usize = 1_024;
/// Time to wait for request headers before closing the connection, in milliseconds. Also applies
/// between requests.
const HTTP_HEADERS_MS_MAX: u64 = 20_000;
/// Maximum lifetime of a web or metrics connection, in milliseconds. The request in progress may
/// finish.
const HTTP_CONNECTION_MS_MAX: u64 = 600_000;
/// Buffer for the headers of a request, in bytes. Longer headers are refused.
const HTTP_HEADERS_BYTES_MAX: usize = 16 * 1024;

/// The answer to a client for which no descriptor is left.
const TOO_MANY_REQUESTS: &[u8] = b"HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\nConnection: close\r\n\
    Content-Type: text/plain\r\n\r\nthis node has too many connections for its limit on open files; try again later\n";
/// Maximum number of a listener's clients that are getting [`TOO_MANY_REQUESTS`]. Each holds a descriptor meanwhile.
const REFUSALS_MAX: usize = 4;
/// Time that a refused client has to finish its request.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(100);

/// Serves `router` until `stop`.
pub async fn run(listener: TcpListener, router: Router, stop: CancellationToken) {
    run_for(Visitor::Client, listener, router, stop).await;
}

/// Like [`run`], with the share of descriptors that `visitor` has.
pub(crate) async fn run_for(visitor: Visitor, listener: TcpListener, router: Router, stop: CancellationToken) {
    let connect = |stream| {
        let router = router.clone();
        let stop = stop.clone();
        async move {
            let life = timeout(Duration::from_millis(HTTP_CONNECTION_MS_MAX), stop.cancelled());
            connection(stream, router, life).await;
        }
    };
    // Visitors must leave file descriptors for the other servers and for peers.
    accept_from(visitor, listener, HTTP_CONNECTIONS_MAX.min(open_files_max() / 8), connect, &stop).await;
}

/// Serves up to `most` concurrent connections with `connect` until `stop`. Closes new connections
/// beyond that. When file descriptors run low, they get HTTP 429.
pub async fn accept<C: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    most: usize,
    connect: impl Fn(TcpStream) -> C,
    stop: &CancellationToken,
) {
    accept_from(Visitor::Client, listener, most, connect, stop).await;
}

async fn accept_from<C: Future<Output = ()> + Send + 'static>(
    visitor: Visitor,
    mut listener: TcpListener,
    most: usize,
    connect: impl Fn(TcpStream) -> C,
    stop: &CancellationToken,
) {
    let permits = Arc::new(Semaphore::new(most));
    let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
    loop {
        let (stream, _) = tokio::select! {
            () = stop.cancelled() => return,
            accepted = Listener::accept(&mut listener) => accepted,
        };
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };
        if !visitor.has_capacity() {
            // Further connections wait in the listener's backlog, where they need no descriptor.
            if let Ok(permit) = Arc::clone(&refusals).acquire_owned().await {
                tokio::spawn(refuse(stream, permit));
            }
            continue;
        }
        let _ = stream.set_nodelay(true);
        let connection = connect(stream);
        tokio::spawn(async move {
            connection.await;
            drop(permit);
        });
    }
}

/// Sends [`TOO_MANY_REQUESTS`]. It also reads the request, since closing with unread bytes resets the connection.
async fn refuse(mut stream: TcpStream, permit: OwnedSemaphorePermit) {
    let answer = async {
        stream.write_all(TOO_MANY_REQUESTS).await?;
        stream.shutdown().await?;
        copy(&mut stream, &mut sink()).await
    };
    let _ = timeout(REFUSAL_TIMEOUT, answer).await;
    drop(permit);
}

/// Serves one connection, accepting no new requests after `life`. Errors are the client's: it
/// disconnected, was too slow, or does not speak HTTP.
pub async fn connection<S, B>(stream: TcpStream, service: S, life: impl Future)
where
    S: tower::Service<Request<Incoming>, Response = Response<B>, Future: Send> + Clone + Send + 'static,
    S::Error: Into<BoxError>,
    B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
{
    let mut builder = http1::Builder::new();
    builder.timer(TokioTimer::new()).header_read_timeout(Duration::from_millis(HTTP_HEADERS_MS_MAX));
    builder.max_buf_size(HTTP_HEADERS_BYTES_MAX);
    let served = builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
    let mut served = pin!(served.with_upgrades());
    tokio::select! {
        _ = served.as_mut() => return,
        _ = life => {}
    }
    served.as_mut().graceful_shutdown();
    let _ = timeout(Duration::from_millis(HTTP_LAST_ANSWER_MS_MAX), served).await;
}
