//! Prometheus metrics and health over HTTP.
//!
//! Existing values are read at scrape time ([`gauges`], [`process`]). Activity between scrapes is
//! counted from events ([`events`], [`own`]). Nothing here can block consensus.

mod events;
mod exposition;
mod families;
mod gauges;
mod own;
mod process;
pub mod replay;
pub mod watched;

use crate::http_server;
use crate::network::Counters;
use crate::platform::Visitor;
use crate::status::health::Report;
pub use crate::status::health::warnings;
use crate::view::View;
use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::routing::get;
use events::{Events, Feed};
use exposition::Format;
use gauges::Gauges;
use own::OwnValidator;
pub use process::Databases;
use process::{DatabaseFigures, ProcessFigures};
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::Registry;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

const TEXT: &str = "text/plain; charset=utf-8";
/// Duration of a start after which probes are answered. Scripts take the open port of a small node for the start's end.
const QUICK_START: Duration = Duration::from_secs(3);

/// Number of lines of output that this process could not write.
pub static LOG_LINES_DROPPED: AtomicU64 = AtomicU64::new(0);

/// Registers the metrics of the view, the swarm and the databases. Must be called within a tokio
/// runtime, since it spawns a task that counts events until the view is dropped.
pub fn register(root: &mut Registry, view: &Arc<View>, network: Counters, databases: Databases) {
    let process = root.sub_registry_with_prefix("process");
    process.register_collector(Box::new(ProcessFigures::new(view.started_at)));
    let registry = root.sub_registry_with_prefix("timecoin");
    let build = vec![
        ("version", env!("CARGO_PKG_VERSION").to_owned()),
        ("network", view.genesis.name.clone()),
        ("genesis_hash", view.genesis_hash.to_string()),
    ];
    registry.register("build", "The running program and its network", Info::new(build));
    if let Some(key) = view.validator {
        let info = Info::new(vec![("validator", key.to_string())]);
        registry.register("own_validator", "The key of this validator", info);
    }
    registry.register_collector(Box::new(Gauges::new(Arc::clone(view), network)));
    registry.register_collector(Box::new(DatabaseFigures::new(databases, Arc::clone(&view.chain))));
    view.work.register(registry);
    view.swarm.gossip_bytes.register(registry);
    let state = view.state.load();
    let own = view.validator.map(|key| OwnValidator::register(registry, key, &state));
    let feed = Feed::new(Events::register(registry, state.time_ms, view.genesis.params.block_interval_ms, own), view);
    root.register_collector(Box::new(feed.clone()));
    tokio::spawn(feed.run());
}

/// The header of each answer that tells which node gave it.
pub const IDENTITY_HEADER: &str = "timecoin-node";

/// Returns the two words of [`IDENTITY_HEADER`]. Either identifies a node: a flag may have named another key than the
/// configuration, and a container sees the configuration under another path than its host.
pub fn identity(peer: libp2p::PeerId, config_file: &Path) -> [String; 2] {
    [peer.to_string(), blake3::hash(config_file.as_os_str().as_encoded_bytes()).to_string()]
}

/// State shared by the handlers.
#[derive(Debug)]
struct Shared {
    registry: Registry,
    view: Arc<View>,
}

/// Serves `/metrics`, `/livez`, `/readyz` and `/healthz` until `stop`. Returns the bound address.
///
/// # Errors
/// The address cannot be listened on.
pub async fn serve(
    listen: SocketAddr,
    registry: Registry,
    view: Arc<View>,
    stop: CancellationToken,
) -> Result<SocketAddr, std::io::Error> {
    let listener = TcpListener::bind(listen).await?;
    let address = listener.local_addr()?;
    let identity = identity(view.peer_id, view.config_file.get().map_or(Path::new(""), PathBuf::as_path));
    let router = Router::new()
        .route("/metrics", get(metrics))
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .route("/healthz", get(healthz))
        .with_state(Arc::new(Shared { registry, view }));
    tokio::spawn(http_server::run_for(Visitor::Probe, listener, identified(router, &identity), stop));
    Ok(address)
}

/// Answers probes while a start takes long, until this is dropped. An orchestrator would otherwise kill the node in
/// the middle of its work, and again at each later start.
pub(crate) async fn serve_starting(listen: Option<SocketAddr>, identity: [String; 2]) -> Infallible {
    tokio::time::sleep(QUICK_START).await;
    // The start itself reports an address that cannot be used.
    if let Some(listen) = listen
        && let Ok(listener) = TcpListener::bind(listen).await
    {
        const REASON: &str = "starting: the node is preparing its data; its log shows the progress\n";
        let router = Router::new().route("/livez", get(livez)).fallback(async |RawQuery(query): RawQuery| {
            text(
                StatusCode::SERVICE_UNAVAILABLE,
                if is_verbose(query) { format!("[!] {REASON}") } else { REASON.to_owned() },
            )
        });
        let stop = CancellationToken::new();
        let _ends_connections = stop.clone().drop_guard();
        http_server::run_for(Visitor::Probe, listener, identified(router, &identity), stop).await;
    }
    std::future::pending().await
}

/// Adds the [`IDENTITY_HEADER`] to all answers.
fn identified(router: Router, identity: &[String; 2]) -> Router {
    let identity = identity.join(" ");
    router.layer(axum::middleware::map_response(move |response: axum::response::Response| {
        std::future::ready(([(IDENTITY_HEADER, identity.clone())], response))
    }))
}

type Response = (StatusCode, [(HeaderName, &'static str); 1], String);

fn text(status: StatusCode, body: String) -> Response {
    (status, [(CONTENT_TYPE, TEXT)], body)
}

/// Returns the metrics, in the format that the client prefers.
async fn metrics(State(shared): State<Arc<Shared>>, headers: HeaderMap) -> Response {
    let format = Format::wanted(headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default());
    // Some metrics wait briefly for the disk.
    let encoded = tokio::task::spawn_blocking(move || {
        let mut body = String::new();
        prometheus_client::encoding::text::encode(&mut body, &shared.registry).map(|()| format.text(body))
    });
    match encoded.await {
        Ok(Ok(body)) => (StatusCode::OK, [(CONTENT_TYPE, format.content_type())], body),
        _ => text(StatusCode::INTERNAL_SERVER_ERROR, "the metrics cannot be written\n".to_owned()),
    }
}

/// Liveness probe: succeeds whenever the process can answer.
async fn livez() -> Response {
    text(StatusCode::OK, "ok\n".to_owned())
}

/// Readiness probe: reports whether clients should use this node.
async fn readyz(State(shared): State<Arc<Shared>>) -> Response {
    let report = report(shared).await;
    text(report.status(), report.summary())
}

/// Like `/readyz`. With `?verbose`, prints one line per check.
async fn healthz(State(shared): State<Arc<Shared>>, RawQuery(query): RawQuery) -> Response {
    let report = report(shared).await;
    text(report.status(), if is_verbose(query) { report.lines() } else { report.summary() })
}

fn is_verbose(query: Option<String>) -> bool {
    query.is_some_and(|query| query.split('&').any(|part| part == "verbose" || part == "verbose=true"))
}

async fn report(shared: Arc<Shared>) -> Report {
    let checked = tokio::task::spawn_blocking(move || Report::of(&shared.view)).await;
    checked.unwrap_or_else(|_| Report::failed("the checks did not finish"))
}
