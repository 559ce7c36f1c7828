//! JSON-RPC over HTTP and WebSocket, on one port.
//!
//! A request passes through [`http`] (access control) and [`dispatch`], which parses it with
//! [`message`] and looks it up in [`table`]. Methods answer from the [`View`] and are grouped into
//! files by topic. Database reads run on a bounded number of blocking threads.

mod addresses;
mod args;
pub mod bounds;
mod build;
mod calls;
mod chain;
mod consensus;
mod context;
mod control;
mod cookie;
mod dispatch;
mod error;
mod finality;
mod headers;
mod history;
mod http;
mod message;
mod network;
mod outputs;
mod own_status;
mod pool;
mod pool_view;
mod progress;
mod receipts;
mod rejection;
mod schema;
mod shape;
mod subscriptions;
pub mod table;
mod transactions;
mod unique_names;
mod vote_fee;
mod waiters;

pub use calls::Calls;
pub use cookie::COOKIE_USER;
pub use error::{RpcError, code, reject_kind};
pub use finality::{fallback_name, path_name};
pub use http::Pages;

// Shared with the block explorer.
pub(crate) use addresses::balance_of;
pub(crate) use context::{Context, now};
pub(crate) use finality::status_name;
pub(crate) use history::{Entry, Extent, History, history_of};
pub(crate) use http::Gate;
pub(crate) use progress::{Cause, Progress, Step, duration, percent};
pub(crate) use receipts::{Issued, receipt};
pub(crate) use shape::memo_text;

use crate::http_server;
use crate::view::View;
use axum::handler::Handler;
use bounds::{CONNECTIONS_MAX, UNREAD_BYTES_MAX};
use cookie::Cookie;
use http::Endpoint;
use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Options of the RPC server.
#[derive(Clone, Debug)]
pub struct RpcOptions {
    /// Address; port 0 lets the system choose.
    pub listen: SocketAddr,
    /// Path of the cookie file (user `__cookie__`, a random password, mode 0600). `None` disables
    /// authentication, which is allowed only on loopback.
    pub cookie: Option<PathBuf>,
    /// Whether `stop` and the like are allowed.
    pub unsafe_methods: bool,
    /// Host names accepted in the `Host` header besides loopback names and the listening address.
    pub allowed_hosts: Vec<String>,
    /// Allowed cross-origin pages.
    pub pages: Pages,
}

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

/// Starts the server, counting calls in `calls`. It runs until the `stop` token is cancelled, which
/// the `stop` method does.
///
/// # Errors
/// The address cannot be listened on, the cookie file cannot be written, or it would be open to
/// other machines without a password.
pub async fn serve(
    options: RpcOptions,
    view: Arc<View>,
    calls: Calls,
    stop: CancellationToken,
) -> Result<RpcServer, Error> {
    if options.cookie.is_none() && !options.listen.ip().is_loopback() {
        let text = format!(
            "RPC on {} would let every machine that reaches it use this node without a password; configure a cookie \
             file, or listen on 127.0.0.1",
            options.listen
        );
        return Err(Error::new(ErrorKind::InvalidInput, text));
    }
    serve_on_any_address(options, view, calls, stop).await
}

/// Like [`serve`], but does not require a password on addresses other than loopback.
pub(crate) async fn serve_on_any_address(
    options: RpcOptions,
    view: Arc<View>,
    calls: Calls,
    stop: CancellationToken,
) -> Result<RpcServer, Error> {
    let listener = listen(options.listen)?;
    let address = listener.local_addr()?;
    // Bind first, so that a second node that fails to start does not replace the first one's
    // cookie.
    let cookie = options.cookie.as_deref().map(Cookie::create).transpose()?;
    let gate = Gate::new(address, &options.allowed_hosts, options.pages, cookie.as_ref().map(Cookie::authorization));

    let context = Context::new(Arc::clone(&view), calls, stop.clone(), options.unsafe_methods);
    let dispatcher = waiters::dispatch(Arc::clone(&view), Arc::clone(&context.waiters), view.subscribe(), stop.clone());
    tokio::spawn(Arc::clone(&context.router).run(Arc::clone(&view), view.subscribe(), stop.clone()));
    let endpoint = Arc::new(Endpoint::new(gate, context));
    tokio::spawn(dispatcher);
    let task = tokio::spawn(async move {
        let connections = TaskTracker::new();
        let connect = |stream: TcpStream| {
            let service = http::handle.with_state(Arc::clone(&endpoint));
            connections.track_future(http_server::connection(stream, service, stop.clone().cancelled_owned()))
        };
        http_server::accept(listener, CONNECTIONS_MAX as usize, connect, &stop).await;
        connections.close();
        connections.wait().await;
        endpoint.idle().await;
        if let Some(cookie) = cookie
            && tokio::task::spawn_blocking(move || cookie.remove()).await.is_err()
        {
            tracing::warn!("the cookie file may be left behind");
        }
    });
    Ok(RpcServer { address, task })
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
