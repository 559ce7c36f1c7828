//! The block explorer: read-only web pages that need neither scripts nor a password.
//!
//! A request passes the `Host` check against DNS rebinding, is routed by [`pages`], and is answered
//! from the [`View`] and storage through [`query`](crate::query). The work a visitor can
//! cause is limited ([`bounds`]): lists are paginated, few requests read the database at once, and
//! everything runs on low-priority threads. All URLs are relative ([`root`]), so a proxy can serve
//! the pages under any path.

mod activity;
mod bounds;
mod live;
mod pages;
mod plot;
mod root;
mod text;

use crate::config::WebConfig;
use crate::http_server::{self, Hosts};
use crate::query::{Reader, RpcError};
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

/// Content security policy: pages load only the node's own files and cannot be embedded.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// Default response headers.
const HEADERS: [(HeaderName, &str); 4] = [
    (CONTENT_SECURITY_POLICY, POLICY),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (REFERRER_POLICY, "no-referrer"),
    (CACHE_CONTROL, "no-cache"),
];

/// Parts of the node that pages read.
#[derive(Debug)]
struct Site {
    context: Reader,
    activity: Arc<Activity>,
    waiting: Semaphore,
    /// The latest overview, with its version.
    overview: Mutex<(String, Bytes)>,
}

/// Serves the pages until `stop`; returns the bound address.
///
/// # Errors
/// The address cannot be listened on.
pub async fn serve(options: WebConfig, view: Arc<View>, stop: CancellationToken) -> Result<SocketAddr, std::io::Error> {
    let listener = TcpListener::bind(options.listen).await?;
    let address = listener.local_addr()?;
    let activity = Arc::new(Activity::default());
    tokio::spawn(Arc::clone(&activity).follow(Arc::downgrade(&view), view.follow(), stop.clone()));
    let context = Reader::new(view, stop.clone(), STORAGE_READS_MAX);
    let waiting = Semaphore::new(WAITING_MAX);
    let site = Site { context, activity, waiting, overview: Mutex::default() };
    let hosts = Arc::new(Hosts::new(address, &options.allowed_hosts));
    let router = pages::router(Arc::new(site)).layer(from_fn_with_state(hosts, guard));
    tokio::spawn(http_server::run(listener, router, stop));
    Ok(address)
}

/// Checks the `Host` header and adds the default response headers.
async fn guard(State(hosts): State<Arc<Hosts>>, request: Request, next: Next) -> Response {
    let mut response = match hosts.check(request.headers(), request.uri().host(), &[]) {
        Ok(()) => next.run(request).await,
        Err(refusal) => (StatusCode::FORBIDDEN, format!("{refusal} (web.allowed_hosts)\n")).into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Serves a static file embedded in the program.
fn file(kind: &'static str, content: &'static [u8]) -> axum::routing::MethodRouter<Arc<Site>> {
    // Cache forever, since a file's URL changes with its content.
    let headers = [(CONTENT_TYPE, kind), (CACHE_CONTROL, "public, max-age=31536000, immutable")];
    get(move || async move { (headers, content) })
}

/// Renders a page as a response.
fn page(status: StatusCode, template: &impl Template) -> Response {
    match template.render() {
        Ok(text) => html(status, text.into()),
        Err(error) => failed(&error),
    }
}

fn html(status: StatusCode, text: Bytes) -> Response {
    (status, [(CONTENT_TYPE, "text/html; charset=utf-8")], text).into_response()
}

/// Returns the response for an internal error.
fn failed(error: &dyn std::error::Error) -> Response {
    tracing::error!(%error, "cannot render a web page");
    (StatusCode::INTERNAL_SERVER_ERROR, "This page cannot be shown; see the node's log.\n").into_response()
}

impl IntoResponse for RpcError {
    fn into_response(self) -> Response {
        failed(&self)
    }
}
