//! JSON-RPC over HTTP and WebSocket, on one port.
//!
//! A request passes through [`http`] (access control, old dialects), is looked up in [`table`], and
//! is answered from the [`View`]. Methods are grouped into files by topic. Database reads run on a
//! bounded number of blocking threads.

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
mod error;
mod finality;
mod headers;
mod history;
mod http;
mod network;
mod outputs;
mod pool;
mod pool_view;
mod progress;
mod receipts;
mod shape;
mod standing;
mod subscriptions;
pub mod table;
mod transactions;
mod unknown_method;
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
pub(crate) use standing::{Place, Standing, bonded};

use crate::http_server;
use crate::view::View;
use args::Args;
use bounds::{
    BATCH_REQUESTS_MAX, CONNECTION_MESSAGES_MAX, CONNECTIONS_MAX, REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX,
    SUBSCRIPTIONS_PER_CONNECTION_MAX, UNREAD_BYTES_MAX,
};
use cookie::Cookie;
use http::FrontLayer;
use jsonrpsee::RpcModule;
use jsonrpsee::core::RegisterMethodError;
use jsonrpsee::server::middleware::rpc::RpcServiceBuilder;
use jsonrpsee::server::{BatchRequestConfig, PingConfig, Server, ServerConfig, ServerHandle, stop_channel};
use jsonrpsee::types::{ErrorObjectOwned, Params};
use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use table::{Access, Answer, Handler, Method};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use unknown_method::Explain;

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
    let module = module(context).map_err(Error::other)?;
    let service = Server::builder()
        .set_config(config())
        .set_rpc_middleware(RpcServiceBuilder::new().layer_fn(Explain))
        .set_http_middleware(tower::ServiceBuilder::new().layer(FrontLayer::new(gate)))
        .to_service_builder();
    let (stopped, handle) = stop_channel();
    let connect = move |stream: TcpStream| {
        let service = service.clone().build(module.clone(), stopped.clone());
        http_server::connection(stream, service, stopped.clone().shutdown())
    };
    tokio::spawn(dispatcher);
    let task = tokio::spawn(async move {
        http_server::accept(listener, CONNECTIONS_MAX as usize, connect, &stop).await;
        end(handle, cookie).await;
    });
    Ok(RpcServer { address, task })
}

/// Binds a listener with a small send buffer. By default the OS buffers megabytes for a stalled
/// client, and the node takes a minute to notice.
fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    #[cfg(unix)] // as standard listeners do
    socket.set_reuseaddr(true)?;
    // Each connection inherits it.
    socket.set_send_buffer_size(UNREAD_BYTES_MAX)?;
    socket.bind(address)?;
    socket.listen(CONNECTIONS_MAX)
}

/// Waits for the last answers.
async fn end(handle: ServerHandle, cookie: Option<Cookie>) {
    // It fails only if the server has stopped already.
    let _ = handle.stop();
    handle.stopped().await;
    if let Some(cookie) = cookie
        && tokio::task::spawn_blocking(move || cookie.remove()).await.is_err()
    {
        tracing::warn!("the cookie file may be left behind");
    }
}

fn config() -> ServerConfig {
    ServerConfig::builder()
        .max_request_body_size(REQUEST_BYTES_MAX)
        .max_response_body_size(RESPONSE_BYTES_MAX)
        .max_connections(CONNECTIONS_MAX)
        .max_subscriptions_per_connection(SUBSCRIPTIONS_PER_CONNECTION_MAX)
        .set_batch_request_config(BatchRequestConfig::Limit(BATCH_REQUESTS_MAX))
        .set_message_buffer_capacity(CONNECTION_MESSAGES_MAX)
        .enable_ws_ping(PingConfig::new())
        .build()
}

/// Registers every method of the table.
fn module(context: Context) -> Result<RpcModule<Context>, RegisterMethodError> {
    let mut module = RpcModule::new(context);
    for method in table::methods() {
        if let Handler::Subscription { notification, unsubscribe, topic } = method.handler {
            module.register_subscription(
                method.name,
                notification,
                unsubscribe,
                move |params, pending, context, _| {
                    subscriptions::serve(topic, parse(method, &params), pending, context)
                },
            )?;
        } else {
            module.register_async_method(method.name, move |params, context, _| async move {
                let (started, calls) = (Instant::now(), context.calls.clone());
                let answer = call(method, &params, context).await;
                calls.note(method, &answer, started.elapsed());
                answer.map_err(ErrorObjectOwned::from)
            })?;
        }
    }
    Ok(module)
}

fn parse(method: &'static Method, params: &Params<'_>) -> Result<Args, RpcError> {
    Args::parse(method, params.as_str())
}

async fn call(method: &'static Method, params: &Params<'_>, context: Arc<Context>) -> Answer {
    if method.access == Access::Unsafe && !context.unsafe_methods {
        let text = format!("{} is an unsafe method, and this node does not allow them over RPC", method.name);
        let hint = "allow unsafe methods in the node's configuration, or do it on the node's machine";
        return Err(RpcError::new(code::METHOD_NOT_FOUND, text, "unsafe-method", hint));
    }
    tracing::debug!(method = method.name, "called over RPC");
    let args = parse(method, params)?;
    match method.handler {
        Handler::Memory(answer) => answer(&context, &args),
        Handler::Storage(answer) => context.blocking(move |context| answer(context, &args)).await,
        Handler::Waiting(answer) => answer(context, args).await,
        // Registered as a subscription; never called this way.
        Handler::Subscription { .. } => Err(RpcError::internal("a subscription was called as a method")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use std::collections::BTreeSet;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::engine::Time;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_testkit::{bond, devnet};

    fn context(dir: &std::path::Path) -> Context {
        let genesis = devnet("table", 60, [bond(PublicKey([1; 32]), BOND_UNITS_MIN)]);
        let opened = Store::open(dir, &genesis).unwrap();
        let peer_id = libp2p::identity::Keypair::generate_ed25519().public().to_peer_id();
        let calls = tokio::sync::mpsc::channel(1).0;
        let view = View::new(Arc::new(genesis), None, peer_id, opened.state, opened.reader, Time(0), calls);
        Context::new(Arc::new(view), Calls::default(), CancellationToken::new(), false)
    }

    #[test]
    fn what_is_registered_is_what_the_table_describes() {
        let dir = tempfile::tempdir().unwrap();
        let module = module(context(&dir.path().join("data"))).unwrap();
        let registered: BTreeSet<&str> = module.method_names().collect();
        let description = table::discover();
        let described: BTreeSet<&str> = description["methods"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|method| [&method["name"], &method["x-unsubscribe"]])
            .filter_map(|name| name.as_str())
            .collect();
        assert_eq!(registered, described);
        for name in table::methods().map(|method| method.name) {
            assert!(table::overview().contains(&format!("{name}(")), "{name} is missing in help");
        }
    }
}
