//! Webhooks against servers on loopback.

use super::*;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::time::{Instant, UNIX_EPOCH};
use ureq::http::HeaderMap;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};

/// Starts a server that passes each connection to `handle`.
fn listen(mut handle: impl FnMut(TcpStream) + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    std::thread::spawn(move || listener.incoming().flatten().for_each(&mut handle));
    address
}

fn read_request(stream: &TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let mut request = String::new();
    while reader.read_line(&mut request).unwrap() > 2 {}
    let length = request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.take(length.unwrap_or(0)).read_to_string(&mut request).unwrap();
    request
}

/// Starts a server that answers with a status and further header lines. Returns its requests too.
fn shop(answer: &'static str) -> (SocketAddr, mpsc::Receiver<String>) {
    let (sender, requests) = mpsc::channel();
    let address = listen(move |mut stream| {
        let _ = sender.send(read_request(&stream));
        let answer = format!("HTTP/1.1 {answer}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        stream.write_all(answer.as_bytes()).unwrap();
    });
    (address, requests)
}

fn webhook(url: &str, proxy: Option<ureq::Proxy>, time_limit: Duration) -> Webhook {
    Webhook::new(WebhookUrl::parse(url).unwrap(), vec![7; 32].into(), Ok(proxy), time_limit)
}

fn receiver(url: &str) -> Receiver {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secret");
    crate::keys::create_private(&file, signature::new_secret().as_bytes()).unwrap();
    Receiver::webhook(url, &file).unwrap()
}

async fn post(url: &str) -> Result<(), Declined> {
    receiver(url).deliver("id", &json!({})).await
}

#[track_caller]
fn assert_unavailable(result: Result<(), Declined>, cause: &str) {
    assert!(matches!(&result, Err(Declined::Unavailable(reason)) if reason.contains(cause)), "{cause}: {result:?}");
}

/// Regression test: after a redirect to https, the request had no body but got a 200, so the
/// payment was never booked.
#[tokio::test]
async fn a_redirection_accepts_nothing() {
    let (address, requests) = shop("302 Found\r\nlocation: /login");
    let url = format!("http://{address}/paid");
    assert_eq!(post(&url).await, Err(Declined::Refused(format!("{url} answered 302 Found"))));
    assert_eq!(requests.try_iter().count(), 1);
}

/// Regression test: all payments were set aside as refused while the shop was down.
#[tokio::test]
async fn an_overloaded_shop_is_unavailable() {
    for answer in ["429 Too Many Requests", "502 Bad Gateway", "503 Service Unavailable", "504 Gateway Timeout"] {
        assert_unavailable(post(&format!("http://{}", shop(answer).0)).await, answer);
    }
}

#[tokio::test]
async fn a_shop_that_fails_on_a_payment_refuses_it() {
    let drops = listen(|stream| drop(read_request(&stream)));
    for address in [shop("500 Oops\r\nretry-after: 9").0, shop("404 Not Found").0, drops] {
        let result = post(&format!("http://{address}")).await;
        assert!(matches!(result, Err(Declined::Refused(_))), "{result:?}");
    }
    let hangs = listen(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    let result = webhook(&format!("http://{hangs}"), None, Duration::from_secs(3)).deliver("id", &json!({})).await;
    assert!(matches!(&result, Err(Declined::Refused(reason)) if reason.contains("timed out")), "{result:?}");
}

#[tokio::test]
async fn a_shop_that_takes_no_connection_is_unavailable() {
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    assert_unavailable(post(&format!("http://{}", closed.local_addr().unwrap())).await, "cannot reach");
    let silent = listen(|mut stream| drop(stream.read_to_end(&mut Vec::new())));
    let stalled = webhook(&format!("https://{silent}"), None, Duration::from_secs(2));
    assert_unavailable(stalled.deliver("id", &json!({})).await, "timed out while connecting");
}

#[tokio::test]
async fn a_shop_whose_name_does_not_resolve_is_unavailable() {
    /// Fails as the system's resolver does, with an I/O error of no particular kind.
    #[derive(Debug)]
    struct NoNames;
    impl Resolver for NoNames {
        fn resolve(
            &self,
            _: &ureq::http::Uri,
            _: &ureq::config::Config,
            _: NextTimeout,
        ) -> Result<ResolvedSocketAddrs, ureq::Error> {
            Err(std::io::Error::other("failed to lookup address information").into())
        }
    }
    let mut webhook = webhook("http://shop.invalid", None, WAIT_TIMEOUT);
    let agent = &mut Arc::get_mut(&mut webhook.sender).unwrap().agent;
    *agent = ureq::Agent::with_parts(agent.config().clone(), DefaultConnector::new(), NoNames);
    assert_unavailable(webhook.deliver("id", &json!({})).await, "failed to lookup");
}

#[tokio::test]
async fn a_failed_handshake_is_unavailable_and_names_its_cause() {
    let plain = listen(|mut stream| {
        stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").unwrap();
        let _ = stream.read_to_end(&mut Vec::new());
    });
    assert_unavailable(post(&format!("https://{plain}")).await, "TLS failed");

    // An Ed25519 key in PKCS #8, and a certificate that no client accepts.
    let key = [hex::decode("302e020100300506032b657004220420").unwrap(), vec![7; 32]].concat();
    let key = rustls::crypto::ring::sign::any_eddsa_type(&key.into()).unwrap();
    let certified = rustls::sign::CertifiedKey::new(vec![vec![0; 8].into()], key);
    let config = rustls::ServerConfig::builder_with_provider(crate::system::tls_provider());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config = Arc::new(config.with_cert_resolver(Arc::new(rustls::sign::SingleCertAndKey::from(certified))));
    let untrusted = listen(move |mut stream| {
        let _ = rustls::ServerConnection::new(Arc::clone(&config)).unwrap().complete_io(&mut stream);
    });
    assert_unavailable(post(&format!("https://{untrusted}")).await, "SSL_CERT_FILE");
}

#[tokio::test]
async fn a_failing_proxy_is_unavailable_and_named_without_its_password() {
    let (address, requests) = shop("407 Proxy Authentication Required");
    let proxy = crate::system::parse_proxy(&format!("http://ann:secret@{address}")).unwrap();
    let result = webhook("http://shop.invalid", Some(proxy), WAIT_TIMEOUT).deliver("id", &json!({})).await;
    assert_unavailable(result, &format!("through the proxy {address}: CONNECT proxy failed"));
    assert!(requests.recv().unwrap().starts_with("CONNECT shop.invalid:80 "));
}

/// Regression test: behind a proxy that tunnels only to port 443, no payment arrived.
#[tokio::test]
async fn a_proxy_that_refuses_a_tunnel_forwards_and_its_own_answers_refuse_no_payment() {
    for (answer, expected) in [
        ("204 No Content", "Ok"),
        ("400 Bad Request", "Err(Refused"),
        ("403 Forbidden", "Err(Unavailable"),
        ("407 Proxy Authentication Required", "Err(Unavailable"),
        ("500 Oops\r\nx-squid-error: ERR_CANNOT_FORWARD 0", "Err(Unavailable"),
    ] {
        let address = listen(move |mut stream| {
            let is_forwarded = read_request(&stream).starts_with("POST http://shop.invalid/");
            let answer = if is_forwarded { answer } else { "403 Forbidden" };
            write!(stream, "HTTP/1.1 {answer}\r\ncontent-length: 0\r\nconnection: close\r\n\r\n").unwrap();
        });
        let proxy = crate::system::parse_proxy(&address.to_string()).ok();
        let result = webhook("http://shop.invalid", proxy, WAIT_TIMEOUT).deliver("id", &json!({})).await;
        assert!(format!("{result:?}").starts_with(expected), "{answer}: {result:?}");
    }
}

#[tokio::test]
async fn no_request_is_sent_before_the_time_of_retry_after() {
    let (address, requests) = shop("429 Too Many Requests\r\nretry-after: 1");
    let receiver = receiver(&format!("http://{address}"));
    let started = Instant::now();
    assert_unavailable(receiver.deliver("id", &json!({})).await, "waits 1 s");
    requests.recv().unwrap();
    while requests.try_recv().is_err() {
        assert!(started.elapsed() < WAIT_TIMEOUT, "the pause never ends");
        tokio::time::sleep(Duration::from_millis(20)).await;
        assert_unavailable(receiver.deliver("other", &json!({})).await, "1 s");
    }
    assert!(started.elapsed() >= Duration::from_secs(1));
}

/// Regression test: in its last millisecond, a pause "ends in 0 s".
#[test]
fn a_pause_is_rounded_up() {
    assert_eq!([1, 1_000_000, 1_000_001].map(|micros| webhook::seconds(Duration::from_micros(micros))), [1, 1, 2]);
}

#[test]
fn retry_after_is_seconds_or_a_date_and_at_most_ten_minutes() {
    let date = |seconds| httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(seconds));
    let pause = |value: &str, shop_now: Option<u64>| {
        let mut headers = HeaderMap::new();
        headers.insert("retry-after", value.parse().unwrap());
        if let Some(seconds) = shop_now {
            headers.insert("date", date(seconds).parse().unwrap());
        }
        webhook::retry_after(&headers, UNIX_EPOCH + Duration::from_secs(100)).map(|pause| pause.as_secs())
    };
    assert_eq!(pause("30", None), Some(30));
    assert_eq!(pause(&date(130), None), Some(30));
    assert_eq!(pause(&date(50), Some(20)), Some(30));
    for long in ["601", "99999999999999999999999", &date(9_999)] {
        assert_eq!(pause(long, None), Some(600), "{long}");
    }
    for useless in ["", "0", "-5", "soon", &date(50)] {
        assert_eq!(pause(useless, None), None, "{useless}");
    }
}

/// Regression test: the password was logged with each failure, and sent without decoding.
#[tokio::test]
async fn password_and_query_reach_the_shop_but_no_message() {
    let (address, requests) = shop("401 Unauthorized");
    let result = post(&format!("HTTP://ann:p%40ss@{address}/paid?token=t0p")).await;
    assert_eq!(result, Err(Declined::Refused(format!("http://{address}/paid answered 401 Unauthorized"))));
    let request = requests.recv().unwrap();
    assert!(request.starts_with("POST /paid?token=t0p ") && request.ends_with("\r\n\r\n{}"), "{request}");
    assert!(request.contains(&format!("authorization: Basic {}\r\n", BASE64_STANDARD.encode("ann:p@ss"))));
}
