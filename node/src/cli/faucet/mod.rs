//! A faucet: a web page that gives out test money.
//!
//! A request is checked by [`limits`], paid by [`payer`] together with all that wait, and answered by [`page`].

mod claims_file;
mod command;
pub mod limits;
pub mod page;
pub mod payer;
mod payouts;

pub use command::FaucetArgs;

use super::Failure;
use super::output::Output;
use axum::Router;
use axum::extract::{ConnectInfo, DefaultBodyLimit, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE, LOCATION};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use axum::routing::get;
use claims_file::ClaimsFile;
use ipnet::IpNet;
use limits::{Limits, Refusal};
use page::{Offer, Page};
use payer::{Funds, Payer};
use payouts::{Outcome, Payouts};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};
use timecoin_client::wallet::Voucher;
use timecoin_common::text::clean_text;
use timecoin_core::http_server::forwarded_for;
use timecoin_core::mutex::lock;
use timecoin_core::node::random_key;
use timecoin_protocol::address::{Owner, parse_address};
use timecoin_protocol::amount::Amount;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;

/// Maximum size of a request body, in bytes. It holds only an address.
const REQUEST_BYTES_MAX: usize = 1_024;
/// Maximum number of requests that wait for their payment; further ones are refused. They and the change fit one transaction.
const WAITING_MAX: usize = timecoin_protocol::bounds::OUTPUTS_MAX - 1;
/// Time for which the page relies on the last balance, so that visitors cause no load at the node.
const BALANCE_AGE_MAX: Duration = Duration::from_secs(2);

/// A faucet that is open to the public.
#[derive(Debug)]
pub struct Faucet {
    payer: Payer,
    hours: u64,
    /// Proxies whose `X-Forwarded-For` is trusted.
    proxies: Vec<IpNet>,
    limits: Mutex<Limits>,
    file: Option<ClaimsFile>,
    waiting: Semaphore,
    payouts: Payouts,
    /// The time of the last look at the balance, and its result.
    last_funds: tokio::sync::Mutex<Option<(Instant, Funds)>>,
}

impl Faucet {
    /// Creates a faucet that pays each address and IP address once every `hours` hours.
    #[must_use]
    pub fn new(payer: Payer, hours: u64, proxies: Vec<IpAddr>) -> Self {
        let limits = Mutex::new(Limits::new(Duration::from_secs(hours * 3_600)));
        let proxies = proxies.into_iter().map(|proxy| proxy.to_canonical().into()).collect();
        let waiting = Semaphore::new(WAITING_MAX);
        Self {
            payer,
            hours,
            proxies,
            limits,
            file: None,
            waiting,
            payouts: Payouts::default(),
            last_funds: tokio::sync::Mutex::default(),
        }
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
            .route("/readyz", get(readiness))
            .layer(DefaultBodyLimit::max(REQUEST_BYTES_MAX))
            .with_state(Arc::new(self));
        let service = router.into_make_service_with_connect_info::<SocketAddr>();
        axum::serve(listener, service).with_graceful_shutdown(stop).await
    }

    /// Pays the address in a form, at the request of `ip`. The address `wallet` asks for a voucher, and
    /// the answer is then a redirection to its link.
    async fn claim(&self, form: &str, ip: IpAddr) -> (StatusCode, String) {
        let Some((_, text)) =
            form_urlencoded::parse(form.as_bytes()).find(|(name, text)| name == "address" && !text.is_empty())
        else {
            return (StatusCode::BAD_REQUEST, "send a form with address=YOUR_ADDRESS, as `curl -d` does".to_owned());
        };
        let text = clean_text(&text);
        if text == "wallet"
            && let Some(page) = &self.payer.page
        {
            let voucher = Voucher::new(random_key());
            let gross = self.payer.amount().checked_add(Voucher::FEE).unwrap_or(self.payer.amount());
            return match self.give(voucher.owner(), gross, "a voucher", ip).await {
                (StatusCode::OK, _) => (StatusCode::SEE_OTHER, voucher.link(page)),
                refusal => refusal,
            };
        }
        match parse_address(text, self.payer.kind()) {
            Ok(owner) => self.give(owner, self.payer.amount(), text, ip).await,
            Err(error) => (StatusCode::BAD_REQUEST, error.to_string()),
        }
    }

    /// Pays an owner within the limits. `text` names it in the answer.
    async fn give(&self, owner: Owner, amount: Amount, text: &str, ip: IpAddr) -> (StatusCode, String) {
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
        let (txid, doubt) = match self.pay_out((owner, amount)).await {
            Outcome::Final(txid) => (txid, ""),
            Outcome::Pending(txid) => (txid, ", but not final yet; the network may be paused"),
            Outcome::Failed { is_empty, reason } => {
                self.limits().release(owner, ip);
                // If this fails too, the claim returns at a restart, which is the safe side.
                let _ = self.save();
                log(&format!("a payment failed: {reason}; it was for {text}"));
                let reason = if is_empty {
                    "the faucet is empty"
                } else {
                    "the faucet cannot pay at the moment; try again later"
                };
                return (StatusCode::SERVICE_UNAVAILABLE, reason.to_owned());
            }
        };
        let answer = format!("{} sent to {text}{doubt}: payment {txid}", self.payer.amount());
        log(&answer);
        (StatusCode::OK, answer)
    }

    fn save(&self) -> Result<(), Failure> {
        self.file.as_ref().map_or(Ok(()), |file| tokio::task::block_in_place(|| file.save(&self.limits())))
    }

    fn limits(&self) -> std::sync::MutexGuard<'_, Limits> {
        lock(&self.limits)
    }

    async fn funds(&self) -> Funds {
        let mut last = self.last_funds.lock().await;
        if let Some((_, funds)) = last.filter(|(at, _)| at.elapsed() < BALANCE_AGE_MAX) {
            return funds;
        }
        let funds = self.payer.funds().await;
        *last = Some((Instant::now(), funds));
        funds
    }

    fn page(&self, funds: Funds, answer: Option<&str>) -> String {
        let offer = match self.payer.page {
            _ if funds == Funds::Empty => Offer::Nothing,
            Some(_) => Offer::MoneyOrWallet,
            None => Offer::Money,
        };
        let amount = self.payer.amount().to_string();
        let interval = format!("{} h", self.hours);
        let refill = self.payer.address();
        Page { amount: &amount, interval: &interval, refill: &refill, answer }.offering(offer)
    }
}

/// Logs a payout or its failure. The line has neither the visitor's IP address nor a voucher's key.
fn log(payout: &str) {
    Output { json: false }.detail(&format!("{} {payout}", humantime::format_rfc3339_seconds(SystemTime::now())));
}

type Response = (StatusCode, [(HeaderName, String); 1], String);

fn html(status: StatusCode, page: String) -> Response {
    (status, [(CONTENT_TYPE, "text/html; charset=utf-8".to_owned())], page)
}

async fn show(State(faucet): State<Arc<Faucet>>) -> Response {
    let funds = faucet.funds().await;
    // Health checks and uptime monitors also ask for the page.
    let status = if funds == Funds::Empty { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    html(status, faucet.page(funds, None))
}

/// Answers `timed healthcheck`.
async fn readiness(State(faucet): State<Arc<Faucet>>) -> (StatusCode, String) {
    let problem = match faucet.funds().await {
        Funds::Enough => return (StatusCode::OK, "ok\n".to_owned()),
        Funds::Empty => format!("the faucet is empty; refill it at {}\n", faucet.payer.address()),
        Funds::Unknown => "the faucet's node does not tell the balance\n".to_owned(),
    };
    (StatusCode::SERVICE_UNAVAILABLE, problem)
}

/// Answers a browser with the page, and any other program with one line.
async fn claim(
    State(faucet): State<Arc<Faucet>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    headers: HeaderMap,
    form: String,
) -> Response {
    let ip = forwarded_for(&headers, peer.ip(), &faucet.proxies).to_canonical();
    // Spawn a task, so that a disconnect cannot cancel a payment whose claim is already recorded.
    let claim = tokio::spawn({
        let faucet = Arc::clone(&faucet);
        async move { faucet.claim(&form, ip).await }
    });
    let failed = |_| (StatusCode::INTERNAL_SERVER_ERROR, "the faucet failed; its operator can see why".to_owned());
    let (status, answer) = claim.await.unwrap_or_else(failed);
    if status == StatusCode::SEE_OTHER {
        return (status, [(LOCATION, answer.clone())], format!("{answer}\n"));
    }
    let is_browser = headers.get(ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"));
    if is_browser {
        return html(status, faucet.page(faucet.funds().await, Some(&answer)));
    }
    (status, [(CONTENT_TYPE, "text/plain; charset=utf-8".to_owned())], format!("{answer}\n"))
}
