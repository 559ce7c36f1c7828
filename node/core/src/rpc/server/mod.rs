//! The two listeners: the operator's port and the public endpoint.
//!
//! A request passes through [`http`] and the [`gate`] to [`dispatch`], which parses it with
//! [`message`] and calls its method. [`websocket`] feeds the same dispatcher, and runs each
//! subscription as a [`subscriber`].

mod cookie;
mod credentials;
mod dispatch;
mod encoding;
mod files;
mod gate;
mod http;
mod message;
mod sink;
mod subscriber;
mod websocket;

pub(crate) use credentials::Credentials;
pub use files::WalletPages;

use super::bounds::{CONNECTIONS_MAX, PUBLIC_POINTS_PER_SECOND, UNREAD_BYTES_MAX};
use super::calls::Calls;
use super::context::{Audience, Context};
use super::limits::{Limits, Quota, client_address, guest_connections};
use crate::config::{PublicRpcConfig, RpcConfig};
use crate::http_server::{self, Hosts};
use crate::view::View;
use axum::handler::Handler;
use cookie::Cookie;
use gate::{Gate, Service};
use http::Connection;
use std::io::{Error, ErrorKind};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A running RPC server.
#[derive(Debug)]
pub struct RpcServer {
    /// The bound address.
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl RpcServer {
    /// Resolves when the server has ended: calls in progress are answered, the cookie file is gone.
    pub async fn ended(self) {
        if let Err(error) = self.task.await {
            tracing::error!(%error, "the RPC server ended badly");
        }
    }
}

/// Starts the server, which accepts `credentials` besides its cookie, and counts calls in `calls`. It runs until the
/// `stop` token is cancelled, which the `stop` method does.
///
/// # Errors
/// The address cannot be listened on, the cookie file cannot be written, or it would be open to
/// other machines without a password.
pub async fn serve(
    options: RpcConfig,
    mut credentials: Option<Credentials>,
    view: Arc<View>,
    calls: Calls,
    stop: CancellationToken,
) -> Result<RpcServer, Error> {
    let has_password = options.cookie.is_some() || credentials.is_some();
    let is_open = !has_password && !options.listen.ip().is_loopback();
    if is_open && !options.may_be_open {
        let text = format!(
            "RPC on {} would let every machine that reaches it use this node without a password; configure a cookie \
             file, or listen on 127.0.0.1",
            options.listen
        );
        return Err(Error::new(ErrorKind::InvalidInput, text));
    }
    let listener = listen(options.listen)?;
    let address = listener.local_addr()?;
    // Bind first, so that a second node that fails to start does not replace the first one's cookie.
    let mut cookie = None;
    if let Some(path) = &options.cookie {
        let lines = match cookie::supplied(path) {
            Some(supplied) => supplied.0,
            None => vec![cookie.insert(Cookie::create(path)?).content.clone()],
        };
        credentials.get_or_insert_default().0.extend(lines);
    }
    let service = |audience, limits| Service {
        context: Arc::new(Context::start(audience, &view, calls.clone(), &stop, options.unsafe_methods)),
        limits: Arc::new(limits),
    };
    let RpcConfig { allowed_origins: origins, origins_may_send: may_send, .. } = options;
    let gate = Gate::Private {
        hosts: Hosts::new(address, &options.allowed_hosts),
        credentials,
        operator: service(Audience::Operator, Limits::of_operator()),
        strangers: is_open
            .then(|| (address.ip(), service(Audience::Public, Limits::of_public(PUBLIC_POINTS_PER_SECOND)))),
        pages: (!origins.is_empty()).then(|| (origins, service(Audience::Pages { may_send }, Limits::of_pages()))),
    };
    let task = tokio::spawn(async move {
        run(listener, gate, stop).await;
        if let Some(cookie) = cookie
            && tokio::task::spawn_blocking(move || cookie.remove()).await.is_err()
        {
            tracing::warn!("the cookie file may be left behind");
        }
    });
    Ok(RpcServer { address, task })
}

/// Starts the public endpoint, counting calls in `calls`. It runs until `stop` is cancelled.
///
/// # Errors
/// The address cannot be listened on.
pub async fn serve_public(
    options: PublicRpcConfig,
    view: Arc<View>,
    calls: Calls,
    stop: CancellationToken,
) -> Result<RpcServer, Error> {
    let listener = listen(options.listen)?;
    let address = listener.local_addr()?;
    let public = Service {
        context: Arc::new(Context::start(Audience::Public, &view, calls, &stop, false)),
        limits: Arc::new(Limits::of_public(options.points_per_second)),
    };
    let gate = Gate::Public { proxies: options.proxies, public };
    Ok(RpcServer { address, task: tokio::spawn(run(listener, gate, stop)) })
}

/// Serves a listener until `stop`, and then waits for its connections.
async fn run(listener: TcpListener, gate: Gate, stop: CancellationToken) {
    let gate = Arc::new(gate);
    let tasks = TaskTracker::new();
    let guests = Quota::new(guest_connections(), usize::MAX);
    let connect = |stream: TcpStream| {
        let peer = stream.peer_addr().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.ip());
        let evicted = CancellationToken::new();
        let guest = Mutex::new(guests.take(client_address(peer), 1, &evicted));
        let connection =
            Connection { gate: Arc::clone(&gate), tasks: tasks.clone(), peer, evicted: evicted.clone(), guest };
        let service = http::handle.with_state(Arc::new(connection));
        let served = http_server::connection(stream, service, stop.clone().cancelled_owned());
        tasks.track_future(async move { evicted.run_until_cancelled(served).await.unwrap_or_default() })
    };
    // Evicted connections need a moment to close.
    let connections_max = CONNECTIONS_MAX as usize + 2 * guest_connections();
    http_server::accept(listener, connections_max, connect, &stop).await;
    tasks.close();
    tasks.wait().await;
}

/// Binds a listener with a small send buffer. By default the OS buffers megabytes for a stalled
/// client, and the node takes a minute to notice.
fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    crate::platform::reuse_address(&socket)?;
    // Each connection inherits it.
    socket.set_send_buffer_size(UNREAD_BYTES_MAX)?;
    socket.bind(address)?;
    socket.listen(CONNECTIONS_MAX)
}
