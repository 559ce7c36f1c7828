//! The block explorer: pages for people, made by the node itself. They only read, and need neither a script nor a password.
//!
//! A request passes the guard (`Host` against DNS rebinding, as for RPC), finds its page in [`pages`], and is answered from
//! [`View`] and storage with the helpers of [`rpc`](crate::rpc). The work that a stranger can cause is bounded ([`bounds`]): lists are
//! cut into pages, few requests read the database at once, and all of it runs on threads that stand back behind consensus.

mod activity;
mod bounds;
mod live;
mod pages;
mod plot;
mod text;

use crate::http_server;
use crate::rpc::{Calls, Context, Gate, Pages, RpcError};
use crate::view::View;
use activity::Activity;
use askama::Template;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bounds::{STORAGE_READS_MAX, WAITING_MAX};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Semaphore};
use tokio_util::sync::CancellationToken;

/// How the block explorer is served.
#[derive(Clone, Debug)]
pub struct WebOptions {
    /// Address; port 0 lets the system choose.
    pub listen: SocketAddr,
    /// Host names accepted in the `Host` header besides loopback names and the listening address.
    pub allowed_hosts: Vec<String>,
}

/// Security policy of every page. Nothing but files of the node is loaded, and nobody embeds its pages.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// Headers of every answer, unless a page has its own.
const HEADERS: [(HeaderName, &str); 4] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "no-referrer"),
    (CACHE_CONTROL, "no-cache"),
];

/// Parts of the node that pages read.
#[derive(Debug)]
struct Site {
    context: Arc<Context>,
    activity: Arc<Activity>,
    waiting: Semaphore,
    /// The latest overview, with its version.
    overview: Mutex<(String, Bytes)>,
}

/// Serves the pages until `stop`; returns the real address.
///
/// # Errors
/// The address cannot be listened on.
pub async fn serve(
    options: WebOptions,
    view: Arc<View>,
    stop: CancellationToken,
) -> Result<SocketAddr, std::io::Error> {
    let listener = TcpListener::bind(options.listen).await?;
    let address = listener.local_addr()?;
    let activity = Arc::new(Activity::default());
    tokio::spawn(Arc::clone(&activity).follow(Arc::downgrade(&view), view.subscribe(), stop.clone()));
    let context = Context::new(view, Calls::default(), stop.clone(), false).with_reads(STORAGE_READS_MAX);
    let waiting = Semaphore::new(WAITING_MAX);
    let site = Site { context: Arc::new(context), activity, waiting, overview: Mutex::default() };
    let gate = Arc::new(Gate::new(address, &options.allowed_hosts, Pages::default(), None));
    let router = pages::router(Arc::new(site)).layer(from_fn_with_state(gate, guard));
    tokio::spawn(http_server::run(listener, router, stop));
    Ok(address)
}

/// Lets in who calls the node by one of its names, and adds the headers of every answer.
async fn guard(State(gate): State<Arc<Gate>>, request: Request, next: Next) -> Response {
    let mut response = match gate.admit(request.headers(), request.uri().host()) {
        Ok(_) => next.run(request).await,
        Err(refusal) => (refusal.status(), format!("{refusal} (web.allowed_hosts)\n")).into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// A file that pages need, part of the program.
fn file(kind: &'static str, content: &'static [u8]) -> axum::routing::MethodRouter<Arc<Site>> {
    // The address of a file changes with its content.
    let headers = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "public, max-age=31536000, immutable")];
    get(move || async move { (headers, content) })
}

/// Returns the answer with a page.
fn page(status: StatusCode, template: &impl Template) -> Response {
    match template.render() {
        Ok(text) => html(status, text.into()),
        Err(error) => failed(&error),
    }
}

fn html(status: StatusCode, text: Bytes) -> Response {
    (status, [(CONTENT_TYPE, "text/html; charset=utf-8")], text).into_response()
}

/// Returns the answer when the node itself is at fault.
fn failed(error: &dyn std::error::Error) -> Response {
    tracing::error!(%error, "cannot render a web page");
    (StatusCode::INTERNAL_SERVER_ERROR, "This page cannot be shown; see the node's log.\n").into_response()
}

impl IntoResponse for RpcError {
    fn into_response(self) -> Response {
        failed(&self)
    }
}
