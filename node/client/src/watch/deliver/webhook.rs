//! Posts a payment to a shop, and tells a shop that is down from one that refuses the payment.

use super::url::WebhookUrl;
use crate::system::tls_for;
use crate::text::printable;
use crate::watch::Declined;
use crate::watch::signature::{Secret, signature};
use rustls::AlertDescription;
use serde_json::Value;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use ureq::http::header::{DATE, RETRY_AFTER};
use ureq::http::{HeaderMap, Response};
use ureq::{Agent, Body, Proxy, SendBody, Timeout};

/// Statuses with which a server, or the gateway before it, says that it takes no requests now.
const UNAVAILABLE_STATUSES: [u16; 4] = [429, 502, 503, 504];
/// Longest pause that a shop can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

pub(super) struct Webhook {
    pub agent: Agent,
    url: WebhookUrl,
    secret: Option<Secret>,
    /// End of the pause that the shop asked for.
    paused_until: Mutex<Option<Instant>>,
}

impl Webhook {
    /// Creates a webhook that has `time_limit` to answer, and a quarter of that to connect.
    pub fn new(url: WebhookUrl, secret: Option<Secret>, proxy: Option<Proxy>, time_limit: Duration) -> Self {
        // Do not follow redirects, which may drop the body.
        let config = Agent::config_builder().max_redirects(0).http_status_as_error(false);
        let config = config.timeout_global(Some(time_limit)).timeout_connect(Some(time_limit / 4));
        let agent = config.proxy(proxy).tls_config(tls_for(&url.uri.to_string())).build().into();
        Self { agent, url, secret, paused_until: Mutex::new(None) }
    }

    pub async fn deliver(&self, id: &str, payment: &Value) -> Result<(), Declined> {
        // Sleeping here would count as the receiver's time, by which the watcher delays retries.
        let pause = self.paused_until().map(|end| end.saturating_duration_since(Instant::now()));
        if let Some(pause) = pause.filter(|pause| !pause.is_zero()) {
            let reason = format!("{} asked for a pause, which ends in {} s", self.url.shown, seconds(pause));
            return Err(Declined::Unavailable(reason));
        }
        let body = payment.to_string();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut request = self
            .agent
            .post(&self.url.uri)
            .header("content-type", "application/json")
            .header("content-length", body.len())
            .header("webhook-id", id)
            .header("webhook-timestamp", now);
        if let Some(secret) = &self.secret {
            request = request.header("webhook-signature", signature(secret, id, now, &body));
        }
        if let Some(authorization) = &self.url.authorization {
            request = request.header("authorization", authorization);
        }
        let sent = tokio::task::spawn_blocking(move || {
            // The body is read only once the connection stands, with its tunnel and its TLS.
            let mut unsent = body.as_bytes();
            let result = request.send(SendBody::from_reader(&mut unsent));
            (result, unsent.len() < body.len())
        });
        match sent.await.map_err(|error| Declined::Refused(error.to_string()))? {
            (Ok(response), _) => self.classify_answer(&response),
            (Err(error), was_sent) => Err(self.classify_failure(&error, was_sent)),
        }
    }

    fn paused_until(&self) -> MutexGuard<'_, Option<Instant>> {
        self.paused_until.lock().unwrap_or_else(PoisonError::into_inner)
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
        let mut paused_until = self.paused_until();
        *paused_until = paused_until.max(Some(Instant::now() + pause));
        Err(Declined::Unavailable(format!("{reason} with Retry-After, so the next request waits {} s", seconds(pause))))
    }

    /// Blames the payment only if the shop may have seen it.
    fn classify_failure(&self, error: &ureq::Error, was_sent: bool) -> Declined {
        let (shown, cause) = (&self.url.shown, printable(&cause(error)));
        // In TLS 1.3, the demand for a client certificate arrives after the request has left.
        let needs_certificate =
            matches!(tls_error(error), Some(rustls::Error::AlertReceived(AlertDescription::CertificateRequired)));
        let is_invalid_request = matches!(error, ureq::Error::Http(_));
        if was_sent && !needs_certificate || is_invalid_request {
            return Declined::Refused(format!("{shown}: {cause}"));
        }
        let proxy = self.agent.config().proxy();
        let route = proxy.map(|proxy| format!(" through the proxy {}:{}", proxy.host(), proxy.port()));
        Declined::Unavailable(format!("cannot reach {shown}{}: {cause}", route.unwrap_or_default()))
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

fn tls_error(error: &ureq::Error) -> Option<&rustls::Error> {
    match error {
        ureq::Error::Rustls(error) => Some(error),
        ureq::Error::Io(error) => error.get_ref()?.downcast_ref(),
        _ => None,
    }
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
