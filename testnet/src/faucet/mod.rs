//! A faucet: a web page that gives out small amounts of test money.
//!
//! A request is checked by [`limits`], paid by [`payer`], and answered by [`page`].

pub mod limits;
pub mod page;
pub mod payer;

use axum::Router;
use axum::extract::{ConnectInfo, DefaultBodyLimit, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::routing::get;
use limits::{Limits, Refusal};
use page::Page;
use payer::Payer;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use timecoin_node::cli::Failure as NodeFailure;
use timecoin_node::wallet::BuildError;
use timecoin_protocol::address::parse_address;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

/// Maximum size of a request body, in bytes. It holds only an address.
const REQUEST_BYTES_MAX: usize = 1_024;
/// Maximum number of requests that wait for their payment; further ones are refused.
const WAITING_MAX: usize = 64;

/// A faucet that is open to the public.
#[derive(Debug)]
pub struct Faucet {
    payer: Payer,
    hours: u64,
    /// Proxies whose `X-Forwarded-For` is trusted.
    proxies: Vec<IpAddr>,
    limits: Mutex<Limits>,
    waiting: Semaphore,
}

impl Faucet {
    /// Creates a faucet that pays each address and IP address once every `hours` hours.
    #[must_use]
    pub fn new(payer: Payer, hours: u64, proxies: Vec<IpAddr>) -> Self {
        let limits = Mutex::new(Limits::new(Duration::from_secs(hours * 3_600)));
        Self { payer, hours, proxies, limits, waiting: Semaphore::new(WAITING_MAX) }
    }

    /// Serves the page until `stop` resolves.
    ///
    /// # Errors
    /// An I/O error occurred.
    pub async fn serve(
        self,
        listener: TcpListener,
        stop: impl Future<Output = ()> + Send + 'static,
    ) -> std::io::Result<()> {
        let router = Router::new()
            .route("/", get(show).post(claim))
            .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
            .with_state(Arc::new(self));
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        axum::serve(listener, service).with_graceful_shutdown(stop).await
    }

    /// Pays the address in a form, at the request of `ip`.
    async fn claim(&self, form: &str, ip: IpAddr) -> (StatusCode, String) {
        let text = form.strip_prefix("address=").unwrap_or_default().replace('+', " ");
        let owner = match parse_address(text.trim(), self.payer.kind()) {
            Ok(owner) => owner,
            Err(error) => return (StatusCode::BAD_REQUEST, error.to_string()),
        };
        let Ok(_place) = self.waiting.try_acquire() else {
            return (StatusCode::SERVICE_UNAVAILABLE, "too many requests at once; try again in a minute".to_owned());
        };
        if let Err(refusal) = self.limits().claim(owner, ip, Instant::now()) {
            let status = match refusal {
                Refusal::Full => StatusCode::SERVICE_UNAVAILABLE,
                Refusal::Address(_) | Refusal::Line(_) => StatusCode::TOO_MANY_REQUESTS,
            };
            return (status, refusal.to_string());
        }
        match self.payer.pay(owner).await {
            Ok(txid) => (StatusCode::OK, format!("{} sent to {}: payment {txid}", self.payer.amount(), text.trim())),
            Err(failure) => {
                self.limits().release(owner, ip);
                eprintln!("error: a payment failed: {failure}");
                let reason = match failure {
                    NodeFailure::Build(BuildError::Coins(_)) => "the faucet is empty",
                    _ => "the faucet cannot pay at the moment; try again later",
                };
                (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned())
            }
        }
    }

    fn limits(&self) -> std::sync::MutexGuard<'_, Limits> {
        self.limits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn page(&self, answer: Option<&str>) -> String {
        let (amount, interval, refill) =
            (self.payer.amount().to_string(), format!("{} h", self.hours), self.payer.address());
        Page { amount: &amount, interval: &interval, refill: &refill, answer }.html()
    }
}

type Response = (StatusCode, [(HeaderName, &'static str); 1], String);

fn html(status: StatusCode, page: String) -> Response {
    (status, [(CONTENT_TYPE, "text/html; charset=utf-8")], page)
}

async fn show(State(faucet): State<Arc<Faucet>>) -> Response {
    html(StatusCode::OK, faucet.page(None))
}

/// Answers a browser with the page, and any other program with one line.
async fn claim(
    State(faucet): State<Arc<Faucet>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    form: String,
) -> Response {
    let ip = client_ip(peer.ip(), &headers, &faucet.proxies);
    // Spawn a task, so that a disconnect cannot cancel a payment whose claim is already recorded.
    let claim = tokio::spawn({
        let faucet = Arc::clone(&faucet);
        async move { faucet.claim(&form, ip).await }
    });
    let failed = |_| (StatusCode::INTERNAL_SERVER_ERROR, "the faucet failed; its operator can see why".to_owned());
    let (status, answer) = claim.await.unwrap_or_else(failed);
    let is_browser = headers.get(ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    if is_browser {
        return html(status, faucet.page(Some(&answer)));
    }
    (status, [(CONTENT_TYPE, "text/plain; charset=utf-8")], format!("{answer}\n"))
}

/// Returns the client's IP address: the last hop that is not a trusted proxy.
fn client_ip(peer: IpAddr, headers: &HeaderMap, proxies: &[IpAddr]) -> IpAddr {
    let values = headers.get_all("x-forwarded-for").iter().filter_map(|value| value.to_str().ok());
    let way: Vec<&str> = values.flat_map(|value| value.split(',')).collect();
    let mut ip = peer.to_canonical();
    for text in way.into_iter().rev() {
        let Some(before) = text.trim().parse::<IpAddr>().ok().filter(|_| proxies.contains(&ip)) else { break };
        ip = before.to_canonical();
    }
    ip
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_proxies_are_believed() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        let mut headers = HeaderMap::new();
        headers.append("x-forwarded-for", "203.0.113.9, 192.0.2.1".parse().unwrap());
        headers.append("x-forwarded-for", "10.0.0.2".parse().unwrap());
        let from = |peer: &str, proxies: &[&str]| {
            client_ip(ip(peer), &headers, &proxies.iter().map(|text| ip(text)).collect::<Vec<_>>())
        };
        assert_eq!(from("::ffff:127.0.0.1", &[]), ip("127.0.0.1"));
        assert_eq!(from("127.0.0.1", &["127.0.0.1"]), ip("10.0.0.2"));
        assert_eq!(from("127.0.0.1", &["127.0.0.1", "10.0.0.2"]), ip("192.0.2.1"), "what a client claims is not used");
        assert_eq!(from("198.51.100.7", &["127.0.0.1"]), ip("198.51.100.7"));
        headers.clear();
        assert_eq!(client_ip(ip("127.0.0.1"), &headers, &[ip("127.0.0.1")]), ip("127.0.0.1"));
    }
}
