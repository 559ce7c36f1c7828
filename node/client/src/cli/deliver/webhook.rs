//! Posts a payment to a shop, and tells a shop that is down from one that refuses the payment.

use super::url::WebhookUrl;
use crate::chain::watch::Declined;
use crate::chain::watch::signature::{Secret, signature};
use crate::locks::locked;
use crate::system::{ProxyChoice, Sender, tls_error, tls_for};
use crate::text::printable;
use rustls::AlertDescription;
use serde_json::Value;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use ureq::http::header::{DATE, RETRY_AFTER};
use ureq::http::{HeaderMap, Response};
use ureq::{Agent, Body, SendBody, Timeout};

/// Statuses with which a server, or the gateway before it, says that it takes no requests now.
const UNAVAILABLE_STATUSES: [u16; 4] = [429, 502, 503, 504];
/// Longest pause that a shop can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

pub(super) struct Webhook {
    pub sender: Arc<Sender>,
    proxy: ProxyChoice,
    url: WebhookUrl,
    secret: Secret,
    /// End of the pause that the shop asked for.
    paused_until: Mutex<Option<Instant>>,
}

impl Webhook {
    /// Creates a webhook that has `time_limit` to answer, and a quarter of that to connect.
    pub fn new(url: WebhookUrl, secret: Secret, proxy: ProxyChoice, time_limit: Duration) -> Self {
        let uri = url.uri.to_string();
        let usable = proxy.as_ref().ok().and_then(Option::as_ref);
        let sender = Sender::new(&uri, usable, |proxy| {
            // The proxy may speak TLS although the shop does not.
            let tls = tls_for(if proxy.is_some() { "https" } else { &uri });
            // Do not follow redirects, which may drop the body.
            let config = Agent::config_builder().max_redirects(0).http_status_as_error(false);
            let config = config.timeout_global(Some(time_limit)).timeout_connect(Some(time_limit / 4));
            config.proxy(proxy).tls_config(tls).build().into()
        });
        Self { sender: Arc::new(sender), proxy, url, secret, paused_until: Mutex::new(None) }
    }

    pub async fn deliver(&self, id: &str, payment: &Value) -> Result<(), Declined> {
        // Sleeping here would count as the receiver's time, by which the watcher delays retries.
        let pause = locked(&self.paused_until).map(|end| end.saturating_duration_since(Instant::now()));
        if let Some(pause) = pause.filter(|pause| !pause.is_zero()) {
            let reason = format!("{} asked for a pause, which ends in {} s", self.url.shown, seconds(pause));
            return Err(Declined::Unavailable(reason));
        }
        let body = payment.to_string();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let headers = [
            ("content-type", "application/json".to_owned()),
            ("content-length", body.len().to_string()),
            ("webhook-id", id.to_owned()),
            ("webhook-timestamp", now.to_string()),
            ("webhook-signature", signature(&self.secret, id, now, &body)),
        ];
        let authorization = self.url.authorization.clone();
        let sender = Arc::clone(&self.sender);
        let uri = self.url.uri.clone();
        let sent = tokio::task::spawn_blocking(move || {
            // The body is read only once the connection stands, with its tunnel and its TLS.
            let mut unsent = body.as_bytes();
            let result = sender.send(|agent| {
                let request = headers.iter().fold(agent.post(&uri), |post, (name, value)| post.header(*name, value));
                let request = authorization.iter().fold(request, |post, value| post.header("authorization", value));
                request.send(SendBody::from_reader(&mut unsent))
            });
            (result, unsent.len() < body.len())
        });
        match sent.await.map_err(|error| Declined::Refused(error.to_string()))? {
            (Ok(response), _) => self.classify_answer(&response),
            (Err(error), was_sent) => Err(self.classify_failure(&error, was_sent)),
        }
    }

    fn classify_answer(&self, response: &Response<Body>) -> Result<(), Declined> {
        let status = response.status();
        if status.is_success() {
            return Ok(());
        }
        let reason = format!("{} answered {status}", self.url.shown);
        if !UNAVAILABLE_STATUSES.contains(&status.as_u16()) {
            return Err(Declined::Refused(reason));
        }
        let Some(pause) = retry_after(response.headers(), SystemTime::now()) else {
            return Err(Declined::Unavailable(reason));
        };
        let mut paused_until = locked(&self.paused_until);
        *paused_until = paused_until.max(Some(Instant::now() + pause));
        Err(Declined::Unavailable(format!("{reason} with Retry-After, so the next request waits {} s", seconds(pause))))
    }

    /// Blames the payment only if the shop may have seen it.
    fn classify_failure(&self, error: &ureq::Error, was_sent: bool) -> Declined {
        let shown = &self.url.shown;
        let cause = printable(&cause(error));
        // In TLS 1.3, the demand for a client certificate arrives after the request has left.
        let needs_certificate =
            matches!(tls_error(error), Some(rustls::Error::AlertReceived(AlertDescription::CertificateRequired)));
        let is_invalid_request = matches!(error, ureq::Error::Http(_));
        let is_barred = matches!(error, ureq::Error::ConnectProxyFailed(_));
        if was_sent && !needs_certificate && !is_barred || is_invalid_request {
            return Declined::Refused(format!("{shown}: {cause}"));
        }
        Declined::Unavailable(match &self.proxy {
            Ok(None) => format!("cannot reach {shown}: {cause}"),
            Ok(Some(proxy)) => {
                format!("cannot reach {shown} through the proxy {}:{}: {cause}", proxy.host(), proxy.port())
            }
            Err(unused) => format!("cannot reach {shown}: {cause}; {unused}"),
        })
    }
}

/// Returns a duration in seconds, rounded up.
pub(super) const fn seconds(duration: Duration) -> u128 {
    duration.as_nanos().div_ceil(1_000_000_000)
}

/// Returns the pause that a `Retry-After` header asks for, in seconds or as a date.
pub(super) fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let value = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let pause = if !value.is_empty() && value.bytes().all(|byte| byte.is_ascii_digit()) {
        value.parse().map_or(RETRY_AFTER_MAX, Duration::from_secs)
    } else {
        // The date is on the shop's clock, which may differ from ours.
        let shop_now = headers.get(DATE).and_then(|date| httpdate::parse_http_date(date.to_str().ok()?).ok());
        httpdate::parse_http_date(value).ok()?.duration_since(shop_now.unwrap_or(now)).ok()?
    };
    Some(pause.min(RETRY_AFTER_MAX)).filter(|pause| !pause.is_zero())
}

/// Returns the cause of a failed request, for people.
fn cause(error: &ureq::Error) -> String {
    match (tls_error(error), error) {
        (Some(error @ rustls::Error::InvalidCertificate(_)), _) => {
            format!("{error}; to trust a private certificate authority, name its PEM file in SSL_CERT_FILE")
        }
        (Some(error @ rustls::Error::InvalidMessage(_)), _) => format!("TLS failed: {error}; does it speak https?"),
        (Some(error), _) => format!("TLS failed: {error}"),
        (None, ureq::Error::HostNotFound | ureq::Error::Timeout(Timeout::Resolve)) => {
            "the host name does not resolve".to_owned()
        }
        (None, ureq::Error::Timeout(Timeout::Connect)) => "timed out while connecting".to_owned(),
        (None, ureq::Error::Timeout(_)) => "timed out without an answer".to_owned(),
        (None, ureq::Error::Io(error)) => error.to_string(),
        (None, error) => error.to_string(),
    }
}
