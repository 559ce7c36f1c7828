//! Answers HTTP requests: admission, the request's body, CORS, and the upgrade to WebSocket.

use super::dispatch::{Caller, Exchange};
use super::encoding::{GZIP, accepts, gzip};
use super::files::{File, with_fragment};
use super::gate::{Admission, Gate, Refused};
use super::sink::Held;
use super::websocket;
use crate::mutex::lock;
use crate::rpc::bounds::{COMPRESSED_BYTES, DISCARDED_BYTES_MAX, REQUEST_MS_MAX};
use crate::rpc::context::Audience;
use crate::rpc::limits::{Client, Lease, client_address};
use crate::status::health::why_not_current;
use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use axum::extract::{Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS, ACCESS_CONTROL_ALLOW_ORIGIN,
    ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE, ALLOW, CONTENT_ENCODING, CONTENT_TYPE, EXPECT, ORIGIN,
    RETRY_AFTER, VARY, WWW_AUTHENTICATE,
};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Redirect, Response as HttpResponse};
use flate2::Compression;
use futures::StreamExt as _;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Some Bitcoin clients compare this verbatim, so it has no charset.
const JSON: HeaderValue = HeaderValue::from_static("application/json");

/// An accepted connection.
pub(super) struct Connection {
    pub(super) gate: Arc<Gate>,
    /// The tasks that the server waits for when it stops.
    pub(super) tasks: TaskTracker,
    pub(super) peer: IpAddr,
    /// Cancelled when the connection is evicted.
    pub(super) evicted: CancellationToken,
    /// Its place among the connections of guests, until it shows the password.
    pub(super) guest: Mutex<Option<Lease>>,
}

/// The body of a request.
struct Upload {
    data: BodyDataStream,
    /// The announced length in bytes, if there is one.
    length: Option<usize>,
    deadline: Instant,
}

impl Upload {
    fn of(request: &mut Request) -> Self {
        let body = std::mem::take(request.body_mut());
        let length = body.size_hint().exact().map(|length| length.try_into().unwrap_or(usize::MAX));
        Self { data: body.into_data_stream(), length, deadline: Instant::now() + Duration::from_millis(REQUEST_MS_MAX) }
    }

    /// Passes up to `bytes_max` bytes to `take`. Fails with the status for a longer or slower body.
    async fn read(&mut self, bytes_max: usize, mut take: impl FnMut(&[u8])) -> Result<(), StatusCode> {
        if self.length.is_some_and(|length| length > bytes_max) {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        let mut left = bytes_max;
        while let Some(chunk) =
            timeout_at(self.deadline, self.data.next()).await.map_err(|_| StatusCode::REQUEST_TIMEOUT)?
        {
            let chunk = chunk.map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)?;
            left = left.checked_sub(chunk.len()).ok_or(StatusCode::PAYLOAD_TOO_LARGE)?;
            take(&chunk);
        }
        Ok(())
    }
}

/// Answers any HTTP request.
pub(super) async fn handle(State(connection): State<Arc<Connection>>, mut request: Request) -> HttpResponse {
    let mut upload = Upload::of(&mut request);
    let awaits_permission = request.headers().contains_key(EXPECT);
    let response = match connection.gate.admit(&request, connection.peer) {
        Ok(admission) => {
            let response = admitted(&connection, &admission, request, &mut upload).await;
            readable_by(response, admission.origin)
        }
        Err(refusal) => {
            tracing::info!(%refusal, "an RPC request was refused");
            refused(&refusal)
        }
    };
    // A client that is still sending would see a broken pipe in place of the refusal.
    if response.status().is_client_error() && !awaits_permission {
        let _ = upload.read(DISCARDED_BYTES_MAX, |_| {}).await;
    }
    response
}

async fn admitted(
    connection: &Connection,
    admission: &Admission<'_>,
    request: Request,
    upload: &mut Upload,
) -> HttpResponse {
    let context = &admission.service.context;
    if context.audience == Audience::Operator {
        lock(&connection.guest).take();
    }
    let limits = Arc::clone(&admission.service.limits);
    let client = Client { limits, address: client_address(admission.address), evicted: connection.evicted.clone() };
    let Some(place) = client.place() else {
        let text = "too many requests and connections are active; try again later\n";
        return retry_after(plain(StatusCode::TOO_MANY_REQUESTS, text.to_owned()), Some(1));
    };
    let query = request.uri().query().unwrap_or_default();
    let amount_texts = match query.split('&').find_map(|pair| pair.strip_prefix("amounts=")) {
        None => false,
        Some("text") => true,
        Some(_) => {
            let text = "unknown value of `amounts` in the URL; use amounts=text, or omit it\n";
            return plain(StatusCode::BAD_REQUEST, text.to_owned());
        }
    };
    let context = match context.is_public() {
        true => Arc::new(context.for_client(client.clone(), Arc::clone(&place.client_lock))),
        false => Arc::clone(context),
    };
    let caller = Caller { context, client, amount_texts, subscriptions: None };
    match *request.method() {
        Method::POST => post(request.into_parts().0.headers, upload, &caller).await,
        Method::GET if request.headers().contains_key("upgrade") => {
            websocket::accept(request, caller, place, &connection.tasks)
                .unwrap_or_else(|error| plain(StatusCode::BAD_REQUEST, format!("not a WebSocket handshake: {error}\n")))
        }
        Method::GET | Method::HEAD if caller.context.is_public() && request.uri().path().ends_with("/readyz") => {
            readiness(&caller)
        }
        Method::GET | Method::HEAD if caller.context.is_public() => file(request.into_parts().0, &caller).await,
        Method::OPTIONS if admission.origin.is_some() => preflight(),
        _ => only_post(),
    }
}

/// Tells a load balancer whether to send wallets here. It costs no points, so a proxy's clients cannot
/// make the node look down.
fn readiness(caller: &Caller) -> HttpResponse {
    match why_not_current(&caller.context.view) {
        None => plain(StatusCode::OK, "ok\n".to_owned()),
        Some(reason) => plain(StatusCode::SERVICE_UNAVAILABLE, format!("this node is not current: {reason}\n")),
    }
}

/// Serves a file of the JavaScript package. It costs as much as a response of its size.
async fn file(request: Parts, caller: &Caller) -> HttpResponse {
    if request.uri.path() == "/wallet" {
        return Redirect::to("wallet/").into_response();
    }
    if let Some(link) = request.uri.path_and_query().and_then(|target| with_fragment(target.as_str())) {
        return Redirect::to(&link).into_response();
    }
    let Some(file) = File::find(request.uri.path(), &caller.context.view).await else { return only_post() };
    // A refusal would leave a browser without a page.
    caller.client.pay_when_able(1).await;
    let response = file.response(&request.headers);
    caller.client.charge_response(response.body().size_hint().lower().try_into().unwrap_or(usize::MAX));
    response
}

async fn post(headers: HeaderMap, upload: &mut Upload, caller: &Caller) -> HttpResponse {
    if let Some(kind) = refused_content(&headers) {
        let text = format!(
            "{kind} is not a JSON-RPC request; send JSON, such as curl --data-binary does with\n  -H 'Content-Type: application/json'\n"
        );
        return plain(StatusCode::UNSUPPORTED_MEDIA_TYPE, text);
    }
    let bytes_max = caller.client.limits.request_bytes;
    let _memory = caller.client.hold_request(upload.length.unwrap_or(bytes_max).min(bytes_max));
    let mut body = Vec::new();
    if let Err(status) = upload.read(bytes_max, |chunk| body.extend_from_slice(chunk)).await {
        let text = match status {
            StatusCode::REQUEST_TIMEOUT => format!("the request did not arrive within {} s\n", REQUEST_MS_MAX / 1_000),
            _ => format!("the request is longer than {bytes_max} bytes, or incomplete\n"),
        };
        return plain(status, text);
    }
    let mut exchange = Exchange::default();
    let Some(response) = caller.answer(&body, &mut exchange).await else {
        return StatusCode::NO_CONTENT.into_response();
    };
    // Phones have slow lines. Programs name no origin, and would only spend time on it.
    let is_browser = caller.context.is_public() && headers.contains_key(ORIGIN) && accepts(&headers, GZIP);
    let plain = response.text.into_bytes();
    let is_worthwhile = is_browser && COMPRESSED_BYTES.contains(&plain.len());
    let compressed = if is_worthwhile { gzip(&plain, Compression::new(3)) } else { None };
    let encoding = compressed.as_ref().map(|_| (CONTENT_ENCODING, HeaderValue::from_static(GZIP)));
    let body = Bytes::from_owner(Unsent { bytes: compressed.unwrap_or(plain), _held: exchange.held });
    let mut answer = respond(response.status, JSON, body);
    answer.headers_mut().extend(encoding);
    retry_after(answer, response.retry_after)
}

/// A response body that counts against the limits until it is written.
struct Unsent {
    bytes: Vec<u8>,
    _held: Held,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

fn retry_after(mut response: HttpResponse, seconds: Option<u64>) -> HttpResponse {
    if let Some(seconds) = seconds {
        response.headers_mut().insert(RETRY_AFTER, seconds.into());
        response.headers_mut().insert(ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static("retry-after"));
    }
    response
}

/// Returns the content type if it cannot be JSON-RPC. All others count as JSON, since
/// clients send text/plain or no type.
fn refused_content(headers: &HeaderMap) -> Option<String> {
    let kind = headers.get(CONTENT_TYPE)?.to_str().ok()?.split(';').next()?.trim().to_ascii_lowercase();
    matches!(kind.as_str(), "application/x-www-form-urlencoded" | "multipart/form-data").then_some(kind)
}

fn refused(refusal: &Refused) -> HttpResponse {
    let mut response = respond(refusal.status(), JSON, refusal.body());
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
        answer.headers_mut().append(VARY, HeaderValue::from_static("origin"));
    }
    answer
}

fn only_post() -> HttpResponse {
    let text = "JSON-RPC requests are sent by POST, or over WebSocket; `help` lists the methods\n";
    let mut response = plain(StatusCode::METHOD_NOT_ALLOWED, text.to_owned());
    response.headers_mut().insert(ALLOW, HeaderValue::from_static("POST"));
    response
}

fn plain(status: StatusCode, body: String) -> HttpResponse {
    respond(status, HeaderValue::from_static("text/plain; charset=utf-8"), body)
}

fn respond(status: StatusCode, kind: HeaderValue, body: impl Into<Body>) -> HttpResponse {
    let mut response = HttpResponse::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}
