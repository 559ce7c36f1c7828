//! One node, reached by HTTP or HTTPS and by WebSocket.

use super::login::Login;
use super::route::{Route, Routes};
use super::{Sender, tunnel};
use crate::host::Reply;
use crate::text::{clean_text, printable, seconds};
use crate::{Cause, Rejection, RpcFailure};
use jsonrpsee::core::{BoxError, ClientError};
use jsonrpsee::ws_client::{HeaderMap, HeaderValue, PingConfig, WsClient, WsClientBuilder};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, SystemTime};
use ureq::http::header::RETRY_AFTER;
use ureq::http::{Response, Uri};
use ureq::tls::{Certificate, TlsConfig};
use ureq::{Agent, Proxy, Timeout};

/// Maximum number of calls in flight on one WebSocket. Further ones wait.
const CALLS_MAX: usize = 4_096;
/// Maximum number of unread notifications. Beyond it the subscription ends.
const NOTIFICATIONS_MAX: usize = 65_536;
/// Maximum response size in bytes, enough for the history or outputs of a busy address.
const ANSWER_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Number of connections that stay open. Each payment under way has one, and a new one would cost it a round trip.
const IDLE_MAX: usize = 128;

/// Root certificates of the system, or of `SSL_CERT_FILE`. If there are none, Mozilla's are used.
static ROOTS: LazyLock<Vec<CertificateDer<'static>>> = LazyLock::new(|| rustls_native_certs::load_native_certs().certs);

/// Returns the cryptography of TLS.
#[expect(deprecated, reason = "with a second provider, rustls would have no default in programs that use ring")]
pub(crate) fn tls_provider() -> Arc<CryptoProvider> {
    rustls::crypto::ring::default_provider().into()
}

/// Returns the TLS settings for HTTP requests to a URL.
pub(crate) fn tls_for(url: &str) -> TlsConfig {
    let config = TlsConfig::builder().unversioned_rustls_crypto_provider(tls_provider());
    if !url.starts_with("https") || ROOTS.is_empty() {
        return config.build();
    }
    config.root_certs(ROOTS.iter().map(|root| Certificate::from_der(root)).into()).build()
}

fn tls_for_socket() -> Result<rustls::ClientConfig, rustls::Error> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(ROOTS.iter().cloned());
    if roots.is_empty() {
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    }
    let builder = rustls::ClientConfig::builder_with_provider(tls_provider());
    Ok(builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth())
}

/// One node.
#[derive(Debug)]
pub(super) struct Endpoint {
    /// The URL without user and password.
    pub(super) url: String,
    routes: Routes,
    direct: Sender,
    proxied: Option<Sender>,
    pub(super) login: Login,
}

fn agent(proxy: Option<Proxy>, tls: TlsConfig) -> Agent {
    let config = Agent::config_builder().proxy(proxy).max_redirects(0).http_status_as_error(false).tls_config(tls);
    config.max_idle_connections(IDLE_MAX).max_idle_connections_per_host(IDLE_MAX).build().into()
}

/// Returns the delay in `Retry-After`, which holds seconds or a date.
fn retry_after<B>(response: &Response<B>) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?;
    let date = || httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).ok();
    text.parse().ok().map(Duration::from_secs).or_else(date)
}

/// Returns the error of TLS behind a failed request.
pub(crate) fn tls_error(error: &ureq::Error) -> Option<&rustls::Error> {
    match error {
        ureq::Error::Rustls(error) => Some(error),
        ureq::Error::Io(error) => error.get_ref()?.downcast_ref(),
        _ => None,
    }
}

/// Returns the fault of TLS in an error, if a user can mend it.
fn tls_fault(error: &ureq::Error) -> Option<Cause> {
    match tls_error(error)? {
        rustls::Error::InvalidCertificate(_) | rustls::Error::NoCertificatesPresented => Some(Cause::Certificate),
        rustls::Error::InvalidMessage(_) => Some(Cause::NoTls),
        _ => None,
    }
}

/// Returns a URL, valid or not, without its user and password.
fn without_password(url: &str) -> String {
    let Some((before, host)) = url.rsplit_once('@') else { return url.to_owned() };
    before.split_once("://").map_or_else(|| format!("…@{host}"), |(scheme, _)| format!("{scheme}://…@{host}"))
}

impl Endpoint {
    pub(super) fn new(given: &str, cookie: Option<&Path>) -> Result<Self, RpcFailure> {
        let malformed = |why: &str| RpcFailure::Url { url: printable(&without_password(given)), why: why.to_owned() };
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
        // A cookie passes only with a user or to loopback, which has no proxy.
        let routes = Routes::new(scheme, &uri, user.is_some());
        let login = Login::new(&url, &routes.host, user, cookie);
        let direct = Sender::new(&url, None, |_| agent(None, tls_for(&url)));
        // The proxy may speak TLS although the node does not.
        let proxied =
            routes.proxy.as_ref().map(|proxy| Sender::new(&url, Some(proxy), |proxy| agent(proxy, tls_for("https"))));
        Ok(Self { url, routes, direct, proxied, login })
    }

    pub(super) fn unreachable(&self, why: impl ToString) -> RpcFailure {
        RpcFailure::Unreachable { url: self.url.clone(), why: printable(why.to_string().trim_start_matches("io: ")) }
    }

    /// Returns the failure of all routes. `tls` is the fault of TLS on one of them.
    fn exhausted(&self, failures: &[(Route, String)], tls: Option<Cause>) -> RpcFailure {
        let why = printable(self.routes.explain(failures).trim_start_matches("io: "));
        let url = self.url.clone();
        match tls {
            Some(cause) => RpcFailure::Unusable { url, why, cause },
            None if self.routes.involves_proxy(failures) => RpcFailure::Unusable { url, why, cause: Cause::Proxy },
            None => RpcFailure::Unreachable { url, why },
        }
    }

    /// Sends a request and blocks until it is answered.
    pub(super) fn post(&self, request: &str, timeout: Duration) -> Result<Reply, RpcFailure> {
        let mut failures = Vec::new();
        let mut tls = None;
        for &route in self.routes.order() {
            match self.post_by(route, request, timeout)? {
                Ok(reply) => {
                    self.routes.remember((reply.status == 200).then_some(route));
                    return Ok(reply);
                }
                Err(error) => {
                    let why = match error {
                        // The library says "timeout: global".
                        ureq::Error::Timeout(Timeout::Global) => format!("timeout after {} s", seconds(timeout)),
                        _ => error.to_string(),
                    };
                    failures.push((route, why));
                    if tls != Some(Cause::Certificate) {
                        tls = tls_fault(&error).or(tls);
                    }
                    // Another route mends neither a node that hangs nor an answer that is too long.
                    if route != Route::Proxy
                        && matches!(error, ureq::Error::Timeout(Timeout::Global) | ureq::Error::BodyExceedsLimit(_))
                    {
                        break;
                    }
                }
            }
        }
        self.routes.remember(None);
        Err(self.exhausted(&failures, tls))
    }

    /// Sends a request by one route. The outer error is that of the cookie file.
    fn post_by(
        &self,
        route: Route,
        request: &str,
        timeout: Duration,
    ) -> Result<Result<Reply, ureq::Error>, RpcFailure> {
        let sender = match &self.proxied {
            Some(proxied) if route == Route::Proxy => proxied,
            _ => &self.direct,
        };
        let limit = Some(route.connect_timeout());
        let post = |authorization: Option<HeaderValue>| {
            let mut response = sender.send(|agent| {
                let config = agent.post(&self.url).config().timeout_global(Some(timeout)).timeout_connect(limit);
                let post = config.timeout_resolve(if route == Route::Quick { limit } else { None }).build();
                let post = authorization.iter().fold(post, |post, value| post.header("authorization", value));
                post.content_type("application/json").send(request)
            })?;
            let body = response.body_mut().with_config().limit(ANSWER_BYTES_MAX.into()).read_to_vec()?;
            Ok(Reply { status: response.status().as_u16(), retry_after: retry_after(&response), body })
        };
        let mut reply = post(self.login.header(false)?);
        // The node may have closed a connection that was kept for reuse.
        if matches!(reply, Err(ureq::Error::Io(_))) {
            reply = post(self.login.header(false)?);
        }
        if matches!(reply, Ok(Reply { status: 401, .. })) && self.login.has_cookie() {
            reply = post(self.login.header(true)?);
        }
        Ok(reply)
    }

    /// Opens a WebSocket whose calls time out after `timeout`.
    pub(super) async fn socket(
        self: &Arc<Self>,
        ping_interval: Option<Duration>,
        timeout: Duration,
    ) -> Result<WsClient, RpcFailure> {
        let node = Arc::clone(self);
        let read_files = move || {
            let needs_tls = node.url.starts_with("https") || node.routes.proxy.is_some();
            let tls = needs_tls.then(tls_for_socket).transpose();
            Ok::<_, RpcFailure>((node.login.header(false)?, tls.map_err(|error| node.unreachable(error))?))
        };
        let (authorization, tls) =
            tokio::task::spawn_blocking(read_files).await.map_err(|error| self.unreachable(error))??;
        let mut headers = HeaderMap::new();
        headers.extend(authorization.map(|value| (ureq::http::header::AUTHORIZATION, value)));
        let mut builder = WsClientBuilder::default()
            .set_headers(headers)
            // The number of tries: a redirection would carry the password to another server.
            .max_redirections(1)
            .request_timeout(timeout)
            .max_concurrent_requests(CALLS_MAX)
            .max_buffer_capacity_per_subscription(NOTIFICATIONS_MAX)
            .max_response_size(ANSWER_BYTES_MAX);
        if let Some(interval) = ping_interval {
            builder = builder.enable_ws_ping(PingConfig::new().ping_interval(interval).inactive_limit(interval * 2));
        }
        if let Some(tls) = &tls {
            builder = builder.with_custom_cert_store(tls.clone());
        }
        let mut failures = Vec::new();
        for &route in self.routes.order() {
            let limit = if route == Route::Direct { timeout } else { timeout.min(route.connect_timeout()) };
            match tokio::time::timeout(limit, Box::pin(self.socket_by(route, builder.clone(), tls.as_ref()))).await {
                Ok(Ok(socket)) => return Ok(socket),
                Ok(Err(error)) => failures.push((route, error.to_string())),
                Err(elapsed) => failures.push((route, elapsed.to_string())),
            }
        }
        Err(self.exhausted(&failures, None))
    }

    async fn socket_by(
        &self,
        route: Route,
        builder: WsClientBuilder,
        tls: Option<&rustls::ClientConfig>,
    ) -> Result<WsClient, BoxError> {
        // http becomes ws, and https wss.
        let url = self.url.replacen("http", "ws", 1);
        let Routes { host, port, proxy, .. } = &self.routes;
        let (Route::Proxy, Some(proxy), Some(tls)) = (route, proxy, tls) else {
            return Ok(builder.connection_timeout(route.connect_timeout()).build(url).await?);
        };
        let mut stream = tunnel::open(proxy, host, *port, tls).await?;
        if url.starts_with("wss") {
            stream = tunnel::encrypt(stream, host, tls).await?;
        }
        Ok(builder.build_with_stream(url, stream).await?)
    }
}

/// Converts an error of a WebSocket.
pub(super) fn failure(url: &str, error: ClientError) -> RpcFailure {
    let ClientError::Call(error) = error else {
        return RpcFailure::Unreachable { url: url.to_owned(), why: printable(&error.to_string()) };
    };
    let data = error.data().and_then(|data| serde_json::from_str(data.get()).ok()).unwrap_or_default();
    Rejection { code: error.code(), message: printable(error.message()), data }.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exit::Exit;
    use crate::{Client, Error};
    use serde_json::json;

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
    fn a_refused_certificate_is_told_from_other_faults() {
        let refused = || rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        assert_eq!(tls_fault(&refused().into()), Some(Cause::Certificate));
        assert_eq!(tls_fault(&std::io::Error::other(refused()).into()), Some(Cause::Certificate));
        assert_eq!(tls_fault(&std::io::Error::other("certificate").into()), None);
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

    #[test]
    fn a_malformed_url_is_shown_without_its_password() {
        for url in
            ["ann:secret@host:1", "http://ann:secret@host:port", "http://ann:sec ret@host", "http://ann:se/cret@host"]
        {
            let error = Client::new(url, None).unwrap_err().to_string();
            assert!(error.contains("…@host") && !error.contains("ret"), "{error}");
        }
    }
}
