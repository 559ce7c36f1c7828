//! The connection to nodes: JSON-RPC over HTTP or HTTPS, and subscriptions over WebSocket.
//!
//! A client stays with one node until that fails, and then turns to the next. It reads a cookie
//! file again when its password is refused, because a node makes a new one at each start.

use crate::Error;
use crate::rpc_failure::{Rejection, RpcFailure};
use crate::text::{clean_text, printable, read_text};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use jsonrpsee::core::ClientError;
use jsonrpsee::ws_client::{HeaderMap, HeaderValue, PingConfig, WsClient, WsClientBuilder};
use rustls::pki_types::CertificateDer;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;
use ureq::Agent;
use ureq::http::header::RETRY_AFTER;
use ureq::http::{Response, Uri};
use ureq::tls::{Certificate, TlsConfig};

/// Longest time to establish a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between WebSocket pings. A connection that is silent for two of them is dead.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of calls in flight on one WebSocket. Further ones wait.
const CALLS_MAX: usize = 4_096;
/// Maximum number of unread notifications. Beyond it the subscription ends.
const NOTIFICATIONS_MAX: usize = 65_536;
/// Maximum number of characters shown of an HTTP error page.
const REASON_CHARS_MAX: usize = 300;
/// Timeout of a call, on top of any wait that the call requests.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of times that a call is repeated because the node limits its rate.
const RETRIES_MAX: usize = 3;
/// Longest `Retry-After` that a call waits for.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(10);
/// Maximum response size in bytes, enough for the history or outputs of a busy address.
const ANSWER_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Root certificates of the system, or of `SSL_CERT_FILE`. If there are none, Mozilla's are used.
static ROOTS: LazyLock<Vec<CertificateDer<'static>>> = LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// Returns the TLS settings for HTTP requests to a URL.
pub(crate) fn tls_for(url: &str) -> TlsConfig {
    if !url.starts_with("https") || ROOTS.is_empty() {
        return TlsConfig::default();
    }
    TlsConfig::builder().root_certs(ROOTS.iter().map(|root| Certificate::from_der(root)).into()).build()
}

fn tls_for_socket() -> Result<rustls::ClientConfig, rustls::Error> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(ROOTS.iter().cloned());
    if roots.is_empty() {
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    }
    let builder = rustls::ClientConfig::builder_with_provider(rustls::crypto::ring::default_provider().into());
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// One node.
#[derive(Debug)]
struct Endpoint {
    /// The URL without user and password.
    url: String,
    agent: Agent,
    cookie: Option<PathBuf>,
    authorization: Mutex<Option<HeaderValue>>,
}

fn basic(credentials: &[u8]) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(&format!("Basic {}", BASE64_STANDARD.encode(credentials))).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// Returns the time after which a call that was over the node's rate is worth repeating.
fn retry_delay<B>(response: &Response<B>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    Some(Duration::from_secs(seconds)).filter(|delay| response.status() == 429 && *delay <= RETRY_DELAY_MAX)
}

impl Endpoint {
    fn new(given: &str, cookie: Option<&Path>, timeout: Duration) -> Result<Self, RpcFailure> {
        let malformed = |why: &str| RpcFailure::Url { url: printable(given), why: why.to_owned() };
        let uri = clean_text(given).parse::<Uri>().map_err(|error| malformed(&error.to_string()))?;
        let scheme = match uri.scheme_str() {
            Some("http" | "ws") => "http",
            Some("https" | "wss") => "https",
            _ => return Err(malformed("it must begin with http:// or https://")),
        };
        let authority = uri.authority().map_or("", |authority| authority.as_str());
        let (user, host) = authority.rsplit_once('@').map_or((None, authority), |(user, host)| (Some(user), host));
        if uri.port().is_none() && uri.host() != Some(host) {
            return Err(malformed("the port is not a number up to 65535"));
        }
        let path = uri.path_and_query().map(|path| path.as_str()).filter(|path| *path != "/").unwrap_or_default();
        let url = format!("{scheme}://{host}{path}");
        let config = Agent::config_builder().proxy(None).max_redirects(0).http_status_as_error(false);
        let config = config.timeout_connect(Some(CONNECT_TIMEOUT)).timeout_global(Some(timeout));
        let authorization =
            user.and_then(|user| basic(&percent_encoding::percent_decode_str(user).collect::<Vec<_>>()));
        let agent = config.tls_config(tls_for(&url)).build().into();
        Ok(Self { url, agent, cookie: cookie.map(Path::to_owned), authorization: Mutex::new(authorization) })
    }

    /// Returns the `Authorization` header. The cookie file is read at first, and if `is_stale`.
    fn authorization(&self, is_stale: bool) -> Result<Option<HeaderValue>, RpcFailure> {
        let mut known = self.authorization.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cookie) = self.cookie.as_ref().filter(|_| is_stale || known.is_none()) {
            let unusable =
                |why: &str| self.forbidden(format!("cannot use the cookie file {}: {why}", cookie.display()));
            let text = read_text(cookie).map_err(|error| match error.kind() {
                std::io::ErrorKind::NotFound => RpcFailure::NoCookie(cookie.clone()),
                _ => unusable(&error.to_string()),
            })?;
            if !text.contains(':') || text.trim().contains(char::is_whitespace) {
                return Err(unusable("it must hold user:password, on one line and nothing else"));
            }
            *known = basic(text.trim().as_bytes());
        }
        Ok(known.clone())
    }

    fn forbidden(&self, why: String) -> RpcFailure {
        RpcFailure::Forbidden { url: self.url.clone(), why }
    }

    fn unreachable(&self, why: impl ToString) -> RpcFailure {
        RpcFailure::Unreachable { url: self.url.clone(), why: printable(why.to_string().trim_start_matches("io: ")) }
    }

    /// Sends a request and blocks until it is answered.
    fn call(&self, request: &str) -> Result<Value, RpcFailure> {
        let send = |authorization: Option<&HeaderValue>| {
            let post = self.agent.post(&self.url).content_type("application/json");
            authorization.into_iter().fold(post, |post, value| post.header("authorization", value)).send(request)
        };
        let post = |authorization: Option<HeaderValue>| {
            let mut response = send(authorization.as_ref())?;
            for _ in 0..RETRIES_MAX {
                let Some(delay) = retry_delay(&response) else { break };
                std::thread::sleep(delay);
                response = send(authorization.as_ref())?;
            }
            let body = response.body_mut().with_config().limit(ANSWER_BYTES_MAX.into()).read_to_vec()?;
            Ok((response.status().as_u16(), body))
        };
        let mut response = post(self.authorization(false)?);
        // The node may have closed a connection that was kept for reuse.
        if matches!(response, Err(ureq::Error::Io(_))) {
            response = post(self.authorization(false)?);
        }
        if matches!(response, Ok((401, _))) && self.cookie.is_some() {
            response = post(self.authorization(true)?);
        }
        let (status, body) = response.map_err(|error| self.unreachable(error))?;
        let mut answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        let message = answer.pointer("/error/message").and_then(Value::as_str).map(printable);
        let page = || {
            let text: String = String::from_utf8_lossy(&body).trim().chars().take(REASON_CHARS_MAX).collect();
            format!("{} (HTTP status {status})", message.clone().unwrap_or_else(|| printable(&text)))
        };
        match (status, message.clone()) {
            (401, _) => Err(RpcFailure::Access { url: self.url.clone(), status }),
            (403, _) => Err(self.forbidden(page())),
            (200, Some(message)) => {
                let code = answer.pointer("/error/code").and_then(Value::as_i64).and_then(|code| code.try_into().ok());
                let data = answer.pointer_mut("/error/data").map(Value::take).unwrap_or_default();
                Err(Rejection { code: code.unwrap_or_default(), message, data }.into())
            }
            (200, None) => {
                answer.get_mut("result").map(Value::take).ok_or_else(|| self.unreachable("the answer is not JSON-RPC"))
            }
            _ => Err(self.unreachable(page())),
        }
    }
}

/// A connection to one or more nodes. Clones share it.
#[derive(Clone, Debug)]
pub struct Client {
    first: Arc<Endpoint>,
    others: Vec<Arc<Endpoint>>,
    /// Number of times that the client has turned to the next node.
    turns: Arc<AtomicUsize>,
    timeout: Duration,
}

impl Client {
    /// A client for the node at `url`, with the user and password of a cookie file if one is given.
    ///
    /// # Errors
    /// The URL is malformed, or the cookie file cannot be used.
    pub fn new(url: &str, cookie: Option<&Path>) -> Result<Self, Error> {
        Self::waiting(url, cookie, Duration::ZERO)
    }

    /// Returns a client whose calls may take `wait` longer than the usual 30 seconds.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn waiting(url: &str, cookie: Option<&Path>, wait: Duration) -> Result<Self, Error> {
        let client = Self::with_nodes([(url, cookie)], wait)?;
        client.first.authorization(false)?;
        Ok(client)
    }

    /// Returns a client for several nodes, each a URL and a cookie file that need not exist yet.
    /// Its calls may take `wait` longer than the usual 30 seconds.
    ///
    /// # Errors
    /// There is no node, or a URL is malformed.
    pub fn with_nodes<'a>(
        nodes: impl IntoIterator<Item = (&'a str, Option<&'a Path>)>,
        wait: Duration,
    ) -> Result<Self, RpcFailure> {
        let timeout = CALL_TIMEOUT.saturating_add(wait);
        let mut nodes = nodes.into_iter().map(|(url, cookie)| Endpoint::new(url, cookie, timeout).map(Arc::new));
        let first =
            nodes.next().ok_or_else(|| RpcFailure::Url { url: String::new(), why: "it is empty".to_owned() })??;
        Ok(Self { first, others: nodes.collect::<Result<_, _>>()?, turns: Arc::default(), timeout })
    }

    pub(crate) const fn node_count(&self) -> usize {
        self.others.len() + 1
    }

    /// Returns the number that selects the present node.
    pub(crate) fn turn(&self) -> usize {
        self.turns.load(Ordering::Relaxed)
    }

    /// Turns to the next node, unless that has happened since `turn`.
    pub(crate) fn leave(&self, turn: usize) {
        self.turns.fetch_max(turn + 1, Ordering::Relaxed);
    }

    /// Turns to the next node, and returns the URL of the one that is left.
    pub(crate) fn distrust(&self) -> String {
        self.node(self.turns.fetch_add(1, Ordering::Relaxed)).url.clone()
    }

    fn node(&self, turn: usize) -> &Arc<Endpoint> {
        (turn % self.node_count()).checked_sub(1).and_then(|at| self.others.get(at)).unwrap_or(&self.first)
    }

    /// Returns the URL of the present node.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.node(self.turn()).url
    }

    /// Calls a method; `params` is a list or an object.
    ///
    /// # Errors
    /// A node's refusal, or the failure of the last node if none answers.
    pub async fn call(&self, method: &str, params: Value) -> Result<Value, RpcFailure> {
        let request = json!({"jsonrpc": "2.0", "id": 0, "method": method, "params": params}).to_string();
        let (client, start) = (self.clone(), self.turn());
        let called = tokio::task::spawn_blocking(move || {
            let mut answer = client.node(start).call(&request);
            for turn in start..start + client.others.len() {
                if matches!(answer, Ok(_) | Err(RpcFailure::Refused(_))) {
                    break;
                }
                client.leave(turn);
                answer = client.node(turn + 1).call(&request);
            }
            answer
        });
        called.await.map_err(|error| self.node(start).unreachable(error))?
    }

    /// Calls a method and parses its answer.
    pub(crate) async fn ask<T: DeserializeOwned>(&self, method: &'static str, params: Value) -> Result<T, RpcFailure> {
        serde_json::from_value(self.call(method, params).await?)
            .map_err(|_| RpcFailure::Answer { method, what: "a field" })
    }

    /// Opens a WebSocket that closes when the node stops answering pings.
    ///
    /// # Errors
    /// [`RpcFailure`]
    pub async fn subscriptions(&self) -> Result<WsClient, RpcFailure> {
        // A call finds a node that answers, renews the cookie, and explains a refusal.
        self.call("getblockcount", json!([])).await?;
        self.socket(Some(PING_INTERVAL)).await
    }

    /// Opens a WebSocket to the present node, for subscriptions and for many calls at once.
    ///
    /// # Errors
    /// [`RpcFailure`]
    pub async fn socket(&self, ping_interval: Option<Duration>) -> Result<WsClient, RpcFailure> {
        let node = self.node(self.turn());
        let mut headers = HeaderMap::new();
        headers.extend(node.authorization(false)?.map(|value| (ureq::http::header::AUTHORIZATION, value)));
        let mut builder = WsClientBuilder::default()
            .set_headers(headers)
            // The number of tries: a redirection would carry the password to another server.
            .max_redirections(1)
            .connection_timeout(CONNECT_TIMEOUT)
            .request_timeout(self.timeout)
            .max_concurrent_requests(CALLS_MAX)
            .max_buffer_capacity_per_subscription(NOTIFICATIONS_MAX)
            .max_response_size(ANSWER_BYTES_MAX);
        if let Some(interval) = ping_interval {
            builder = builder.enable_ws_ping(PingConfig::new().ping_interval(interval).inactive_limit(interval * 2));
        }
        if node.url.starts_with("https") {
            builder = builder.with_custom_cert_store(tls_for_socket().map_err(|error| node.unreachable(error))?);
        }
        // http becomes ws, and https wss.
        let opened =
            tokio::time::timeout(self.timeout, Box::pin(builder.build(node.url.replacen("http", "ws", 1)))).await;
        opened.map_err(|error| node.unreachable(error))?.map_err(|error| self.failure(error))
    }

    /// Converts a transport or node error to a failure.
    #[must_use]
    pub fn failure(&self, error: ClientError) -> RpcFailure {
        let ClientError::Call(error) = error else { return self.node(self.turn()).unreachable(error) };
        let data = error.data().and_then(|data| serde_json::from_str(data.get()).ok()).unwrap_or_default();
        Rejection { code: error.code(), message: printable(error.message()), data }.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Exit;

    #[tokio::test]
    async fn a_node_that_is_not_there_is_unreachable() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let client = Client::new(&format!("http://{free}"), None).unwrap();
        let failure = client.call("getblockcount", json!([])).await.unwrap_err();
        assert_eq!(failure.exit(), Exit::Unreachable);
        assert!(failure.to_string().contains(&free.to_string()), "{failure}");
    }

    #[tokio::test]
    async fn a_server_that_is_no_node_gets_advice_that_fits() {
        use std::io::Write as _;
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = server.local_addr().unwrap();
        std::thread::spawn(move || {
            let answer = |mut stream: std::net::TcpStream| {
                stream.peek(&mut [0]).unwrap();
                stream.write_all(b"HTTP/1.1 405 No\r\nContent-Length: 0\r\n\r\n").unwrap();
                stream
            };
            // The connections stay open, since a close would reset them.
            server.incoming().flatten().map(answer).collect::<Vec<_>>()
        });
        for (scheme, advice) in [("http", "check its port and its path"), ("https", "try http://")] {
            let client = Client::new(&format!("{scheme}://{address}"), None).unwrap();
            let failure = client.call("getblockcount", json!([])).await.unwrap_err();
            assert!(failure.hint().unwrap().contains(advice), "{failure}");
        }
    }

    #[test]
    fn a_cookie_file_with_something_else_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("rpc.cookie");
        std::fs::write(&path, "hello world").unwrap();
        assert!(matches!(
            Client::new("http://127.0.0.1:1", Some(&path)),
            Err(Error::Rpc(RpcFailure::Forbidden { .. }))
        ));
        std::fs::write(&path, "__cookie__:abc\n").unwrap();
        assert!(Client::new("http://127.0.0.1:1", Some(&path)).is_ok());
    }

    /// Regression test: the message used to blame an unreachable node, although none was contacted.
    #[test]
    fn a_missing_cookie_file_is_named() {
        let Err(Error::Rpc(failure)) = Client::new("http://127.0.0.1:1", Some(Path::new("/none/rpc.cookie"))) else {
            panic!()
        };
        assert_eq!(failure.to_string(), "there is no cookie file /none/rpc.cookie");
        assert_eq!(failure.exit(), Exit::Unreachable);
    }

    #[test]
    fn what_is_not_a_url_is_the_users_mistake() {
        let Err(Error::Rpc(failure)) = Client::new("localhost:24101", None) else { panic!() };
        assert_eq!(failure.exit(), Exit::Usage);
    }
}
