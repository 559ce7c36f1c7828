//! The HTTP side of the server: access control, limits, and the upgrade to WebSocket.

mod gate;
mod websocket;

pub use gate::{FromPage, Gate, Pages};

use super::bounds::{CONNECTIONS_MAX, REQUEST_BYTES_MAX, REQUEST_MS_MAX};
use super::context::Context;
use super::dispatch::Caller;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_MAX_AGE,
    ALLOW, CONTENT_TYPE, ORIGIN, VARY, WWW_AUTHENTICATE,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Response as HttpResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Some Bitcoin clients compare this verbatim, so it has no charset.
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// State shared by all connections.
pub(super) struct Endpoint {
    gate: Gate,
    context: Arc<Context>,
    /// One permit per active request or WebSocket connection.
    places: Arc<Semaphore>,
}

impl Endpoint {
    pub(super) fn new(gate: Gate, context: Context) -> Self {
        Self { gate, context: Arc::new(context), places: Arc::new(Semaphore::new(CONNECTIONS_MAX as usize)) }
    }

    /// Resolves when no request or WebSocket connection is active.
    pub(super) async fn idle(&self) {
        drop(self.places.acquire_many(CONNECTIONS_MAX).await);
    }
}

/// Answers any HTTP request.
pub(super) async fn handle(State(endpoint): State<Arc<Endpoint>>, request: Request) -> HttpResponse {
    let page = match endpoint.gate.admit(request.headers(), request.uri().host()) {
        Ok(page) => page,
        Err(refusal) => {
            tracing::info!(%refusal, "an RPC request was refused");
            return refused(&refusal);
        }
    };
    let origin = page.and_then(|_| request.headers().get(ORIGIN).cloned());
    let Ok(place) = Arc::clone(&endpoint.places).try_acquire_owned() else {
        let text = format!("{CONNECTIONS_MAX} requests and connections are active; try again later\n");
        return readable_by(plain(StatusCode::TOO_MANY_REQUESTS, text), origin);
    };
    let query = request.uri().query().unwrap_or_default();
    let amount_texts = match query.split('&').find_map(|pair| pair.strip_prefix("amounts=")) {
        None => false,
        Some("text") => true,
        Some(_) => {
            let text = "unknown value of `amounts` in the URL; use amounts=text, or omit it\n";
            return readable_by(plain(StatusCode::BAD_REQUEST, text.to_owned()), origin);
        }
    };
    let caller = Caller { context: Arc::clone(&endpoint.context), page, amount_texts, subscriptions: None };
    let response = match *request.method() {
        Method::POST => post(request, &caller).await,
        Method::GET if request.headers().contains_key("upgrade") => websocket::accept(request, caller, place),
        Method::OPTIONS if origin.is_some() => preflight(),
        _ => only_post(),
    };
    readable_by(response, origin)
}

async fn post(request: Request, caller: &Caller) -> HttpResponse {
    let (parts, body) = request.into_parts();
    if let Some(kind) = refused_content(&parts.headers) {
        let text = format!(
            "{kind} is not a JSON-RPC request; send JSON, such as curl --data-binary does with\n  -H 'Content-Type: application/json'\n"
        );
        return plain(StatusCode::UNSUPPORTED_MEDIA_TYPE, text);
    }
    let read = tokio::time::timeout(Duration::from_millis(REQUEST_MS_MAX), to_bytes(body, REQUEST_BYTES_MAX as usize));
    let Ok(read) = read.await else {
        let text = format!("the request did not arrive within {} s\n", REQUEST_MS_MAX / 1_000);
        return plain(StatusCode::REQUEST_TIMEOUT, text);
    };
    let Ok(body) = read else {
        let text = format!("the request is longer than {REQUEST_BYTES_MAX} bytes, or incomplete\n");
        return plain(StatusCode::PAYLOAD_TOO_LARGE, text);
    };
    match caller.answer(&body, &mut Vec::new()).await {
        Some(response) => json(response.status, response.text.into_bytes()),
        None => StatusCode::NO_CONTENT.into_response(),
    }
}

/// Returns an error for content types that cannot be JSON-RPC. All others count as JSON, since
/// clients send text/plain or no type.
fn refused_content(headers: &HeaderMap) -> Option<String> {
    let kind = headers.get(CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim().to_ascii_lowercase();
    matches!(kind.as_str(), "application/x-www-form-urlencoded" | "multipart/form-data").then_some(kind)
}

fn refused(refusal: &gate::Refused) -> HttpResponse {
    let mut response = json(refusal.status(), refusal.body().into_bytes());
    if refusal.status() == StatusCode::UNAUTHORIZED {
        response
            .headers_mut()
            .insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"timed\", charset=\"UTF-8\""));
    }
    response
}

/// Answers a CORS preflight request.
fn preflight() -> HttpResponse {
    let mut response = StatusCode::NO_CONTENT.into_response();
    let headers = response.headers_mut();
    headers.insert(ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static("POST"));
    headers.insert(ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static("content-type"));
    headers.insert(ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("3600"));
    // Browsers require this when a public page calls a private network address.
    headers.insert("access-control-allow-private-network", HeaderValue::from_static("true"));
    response
}

/// Adds the CORS headers that let `origin` read the response.
fn readable_by(mut answer: HttpResponse, origin: Option<HeaderValue>) -> HttpResponse {
    if let Some(origin) = origin {
        answer.headers_mut().insert(ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        answer.headers_mut().insert(VARY, HeaderValue::from_static("origin"));
    }
    answer
}

fn only_post() -> HttpResponse {
    let text = "JSON-RPC requests are sent by POST, or over WebSocket; `help` lists the methods\n";
    let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, text.to_owned());
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
    response
}

fn json(status: StatusCode, body: Vec<u8>) -> HttpResponse {
    respond(status, JSON, body)
}

fn plain(status: StatusCode, body: String) -> HttpResponse {
    respond(status, HeaderValue::from_static("text/plain; charset=utf-8"), body.into_bytes())
}

fn respond(status: StatusCode, kind: HeaderValue, body: Vec<u8>) -> HttpResponse {
    let mut response = HttpResponse::new(Body::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
